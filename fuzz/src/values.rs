//! Values of SQL types as text and as cells, and the commands that contain them.

use pyralog_fixtures::partition::Partition;
use pyralog_pgwire::{Oid, TypeInfo};
use pyralog_primitives::codec::{Bytes, Canonical, List, Version};
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{SchemaHash, SecretSeed, TransactionNumber};
use pyralog_types::command::{
    Command, CommandId, CommandNumber, Condition, ErasedContent, IndexWrite, Key, NewRow,
    ReadVersion, SessionId, Write, find_conflict,
};
use pyralog_types::{decode_cell, encode_cell};

/// Types as clients name them.
pub(crate) const TYPES: [u32; 26] = [
    16, 17, 20, 21, 23, 25, 26, 700, 701, 1042, 1043, 1082, 1083, 1114, 1184, 1186, 1700, 2950,
    3802, 1001, 1007, 1009, 1185, 1231, 3807, 22,
];

/// Reads a value as text and as a cell. The first byte selects its type.
pub fn check_value(bytes: &[u8]) {
    let Some((number, value)) = bytes.split_first() else {
        return;
    };
    let oid = Oid(TYPES[usize::from(*number) % TYPES.len()]);
    let column_type = TypeInfo::from_oid(oid)
        .expect("the type is built in")
        .column_type;
    let text = std::str::from_utf8(value).ok();
    if let Some(datum) = text.and_then(|text| column_type.parse(text).ok()) {
        let again = column_type.parse(&datum.to_string());
        assert_eq!(again.as_ref(), Ok(&datum), "the text means another value");
        let mut cell = Vec::new();
        encode_cell(&datum, &mut cell);
        assert_eq!(decode_cell(&column_type, &cell).as_ref(), Ok(&datum));
    }
    if let Ok(datum) = decode_cell(&column_type, value) {
        let mut cell = Vec::new();
        encode_cell(&datum, &mut cell);
        assert_eq!(cell, value, "two cells of one value");
    }
}

/// Returns a value of each type as text.
pub fn value_seeds() -> Vec<Vec<u8>> {
    let texts = [
        "true",
        "\\x00ff",
        "-9223372036854775808",
        "7",
        "1_000",
        "text",
        "1259",
        "1.5e-3",
        "-Infinity",
        "a ",
        "é",
        "2024-02-29 BC",
        "23:59:59.999999",
        "epoch",
        "2024-03-31 02:30:00 Europe/Berlin",
        "-1 year 2 mons -3 days 04:05:06.7",
        "-1.50e+10",
        "{a0eebc99-9c0b4ef8-bb6d6bb9-bd380a11}",
        r#"{"a": [1.0, null, "\u00e9"], "b": {}}"#,
        r#"{"\\x00",NULL}"#,
        "[0:1][-1:0]={{1,2},{3,4}}",
        r#"{"a b",c,"\"",NULL,"NULL"}"#,
        r#"{"2024-01-01 00:00:00+00"}"#,
        "{1.0,NaN}",
        r#"{"{\"a\": 1}"}"#,
        "1 2 3",
    ];
    let seeds = (0..).zip(texts);
    seeds
        .map(|(number, text)| [&[number], text.as_bytes()].concat())
        .collect()
}

/// Decodes a command and applies its conditions to an empty partition.
pub fn check_command(bytes: &[u8]) {
    let Ok(command) = Command::decode(bytes) else {
        return;
    };
    assert_eq!(command.encode(), bytes, "two encodings of one value");
    if command.validate().is_ok() {
        let conflict = find_conflict(&command, &mut Partition::default());
        conflict.expect("a partition in memory has no errors");
    }
}

/// Returns a command that uses every part.
pub fn command_seed() -> Vec<u8> {
    let key = |index: u32, column: u8| {
        let parts: [&[u8]; 3] = [&2_000_u32.to_be_bytes(), &index.to_be_bytes(), &[column; 5]];
        Key::new(parts.concat()).expect("the key is short")
    };
    let write = |column: u8, expected_version: Option<u64>| Write {
        key: key(0, column),
        expected_version: expected_version.map(LeafIndex::new),
        row: NewRow {
            schema: SchemaHash::new(Hash::ZERO),
            values: Bytes::new(vec![1, column]).expect("the row is short"),
        },
        is_deletion: expected_version.is_some(),
        erased: ErasedContent::Nothing,
    };
    let index_write = IndexWrite {
        key: key(1, 1),
        expected_row: None,
        row: Some(key(0, 1)),
    };
    let conditions = vec![
        Condition::Unchanged {
            start: key(0, 3),
            end: key(0, 4),
        },
        Condition::Exists(key(0, 4)),
        Condition::NoneWithPrefix(key(1, 5)),
    ];
    let command = Command {
        format: Version::V1,
        id: CommandId {
            session: SessionId::new(1),
            number: CommandNumber::new(2),
        },
        transaction: TransactionNumber::new(3),
        read_version: ReadVersion {
            version: LeafCount::new(4),
            last_leaf: Hash::ZERO,
        },
        catalog_version: LeafCount::new(1),
        time: TimestampMs::new(5),
        secret_seed: SecretSeed::new([6; 32]),
        writes: List::new(vec![write(1, None), write(2, Some(3))]).expect("few writes"),
        index_writes: List::new(vec![index_write]).expect("few writes"),
        conditions: List::new(conditions).expect("few conditions"),
    };
    command.encode()
}
