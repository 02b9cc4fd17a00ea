//! Text forms and order are those of PostgreSQL 15.
//!
//! `testdata/record.sh` recorded the files and describes them.

use std::path::Path;

use pyralog_types::{
    CharacterLimit, ColumnOrder, ColumnType, Datum, ElementType, EnumLabel, EnumType, IndexId,
    KeyBuilder, NumericModifier, SecondsPrecision, Text, decode_cell, encode_cell,
};
use serde_json::Value;

/// Returns the type of a file.
fn column_type(name: &str) -> ColumnType {
    if let Some(element) = name.strip_suffix("[]") {
        return ColumnType::Array(ElementType::new(column_type(element)).unwrap());
    }
    let characters = CharacterLimit::new(3).unwrap();
    let numeric = |precision, scale| {
        ColumnType::Numeric(Some(NumericModifier::new(precision, scale).unwrap()))
    };
    match name {
        "int2" => ColumnType::Int2,
        "int4" => ColumnType::Int4,
        "int8" => ColumnType::Int8,
        "float4" => ColumnType::Float4,
        "float8" => ColumnType::Float8,
        "numeric" => ColumnType::Numeric(None),
        "numeric(6,2)" => numeric(6, 2),
        "numeric(2,-3)" => numeric(2, -3),
        "numeric(3,5)" => numeric(3, 5),
        "bool" => ColumnType::Bool,
        "text" => ColumnType::Text,
        "varchar(3)" => ColumnType::Varchar(Some(characters)),
        "char(3)" => ColumnType::Char(characters),
        "bytea" => ColumnType::Bytea,
        "date" => ColumnType::Date,
        "time" => ColumnType::Time(None),
        "time(1)" => ColumnType::Time(SecondsPrecision::new(1)),
        "timestamp" => ColumnType::Timestamp(None),
        "timestamp(0)" => ColumnType::Timestamp(SecondsPrecision::new(0)),
        "timestamptz" => ColumnType::Timestamptz(None),
        "timestamptz(3)" => ColumnType::Timestamptz(SecondsPrecision::new(3)),
        "interval" => ColumnType::Interval(None),
        "uuid" => ColumnType::Uuid,
        "jsonb" => ColumnType::Jsonb,
        "mood" => ColumnType::Enum(mood().into()),
        _ => panic!("unknown type {name}"),
    }
}

/// Returns the type of `record.sql`, to which the label `new` was added later.
fn mood() -> EnumType {
    let text = |text: &str| Text::new(text).unwrap();
    let created = ["sad", "ok", "happy", "a b"].map(text);
    let mut labels = EnumType::new(text("mood"), created)
        .unwrap()
        .labels()
        .to_vec();
    let between = u32::midpoint(labels[0].position(), labels[1].position());
    labels.insert(1, EnumLabel::new(text("new"), between));
    EnumType::from_labels(text("mood"), labels).unwrap()
}

fn key(datum: &Datum, order: ColumnOrder) -> Vec<u8> {
    let mut key = KeyBuilder::new(IndexId { table: 1, index: 2 });
    key.push(datum, order);
    key.into_bytes()
}

/// Checks a file, and returns the number of accepted inputs and all differences.
fn check_file(lines: &str) -> (usize, Vec<String>) {
    let mut lines = lines
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    let column_type = column_type(lines.next().unwrap()["type"].as_str().unwrap());
    let mut differences = Vec::new();
    let mut last: Option<(u64, Datum)> = None;
    let mut accepted = 0;
    for line in lines {
        let input = line[1].as_str().unwrap();
        let parsed = column_type.parse(input);
        let (Some(rank), Some(output)) = (line[0].as_u64(), line[2].as_str()) else {
            let state = parsed.as_ref().map_err(|error| error.sql_state().code());
            if state.is_ok() || state.err() != line[0].as_str() {
                differences.push(format!("{line}: found {parsed:?}"));
            }
            continue;
        };
        let datum = match parsed {
            Ok(datum) if datum.to_string() == output => datum,
            other => {
                differences.push(format!(
                    "{line}: found {:?}",
                    other.map(|it| it.to_string())
                ));
                continue;
            }
        };
        accepted += 1;
        let again = column_type.parse(output).map(|datum| datum.to_string());
        if again.as_deref() != Ok(output) {
            differences.push(format!("{line}: parsed again: {again:?}"));
        }
        let mut cell = Vec::new();
        encode_cell(&datum, &mut cell);
        let decoded = decode_cell(&column_type, &cell).unwrap();
        assert_eq!(decoded.to_string(), output, "{line}");
        if let Some((last_rank, last)) = last {
            let expected = last_rank.cmp(&rank);
            let order = ColumnOrder::ASCENDING;
            let descending = ColumnOrder::DESCENDING;
            let compared = last.cmp(&datum);
            let by_key = key(&last, order).cmp(&key(&datum, order));
            let by_descending_key = key(&datum, descending).cmp(&key(&last, descending));
            if [compared, by_key, by_descending_key] != [expected; 3] {
                differences.push(format!("{line}: after {last}: {compared:?}, {by_key:?}"));
            }
        }
        last = Some((rank, datum));
    }
    (accepted, differences)
}

#[test]
fn text_and_order_match_postgresql() {
    let folder = Path::new("testdata/postgres");
    let mut accepted = 0;
    let mut differences = Vec::new();
    for file in std::fs::read_dir(folder).unwrap() {
        let path = file.unwrap().path();
        let (count, found) = check_file(&std::fs::read_to_string(&path).unwrap());
        let name = path.file_stem().unwrap().to_string_lossy();
        accepted += count;
        differences.extend(found.into_iter().map(|found| format!("{name} {found}")));
    }
    differences.sort();
    assert!(differences.is_empty(), "\n{}\n", differences.join("\n"));
    assert!(accepted > 2_500, "only {accepted} accepted inputs");
}
