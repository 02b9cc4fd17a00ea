//! Cells and keys match `testdata/golden.txt`, and the specification shows the same bytes.
//!
//! A line has the type, the text form, the cell and the ascending key in hex, separated by
//! two or more spaces. These bytes are hashed into proofs and never change. To add a value,
//! add a line with type and text, and run with `PYRALOG_WRITE_GOLDEN=1`.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use pyralog_types::{ColumnOrder, ColumnType, IndexId, KeyBuilder, decode_cell, encode_cell};

use crate::samples::column_types;

const GOLDEN: &str = include_str!("../../testdata/golden.txt");

fn column_type(name: &str) -> ColumnType {
    column_types()
        .into_iter()
        .find(|column_type| column_type.to_string() == name)
        .unwrap_or_else(|| panic!("unknown type {name}"))
}

fn columns(line: &str) -> Vec<&str> {
    let columns = line.split("  ").map(str::trim);
    columns.filter(|column| !column.is_empty()).collect()
}

#[test]
fn cells_and_keys_match_the_golden_file() {
    let mut types = BTreeSet::new();
    let mut actual = String::new();
    for line in GOLDEN.lines() {
        let [name, text, ..] = columns(line)[..] else {
            panic!("{line}");
        };
        let column_type = column_type(name);
        let datum = column_type.parse(text).unwrap();
        let mut cell = Vec::new();
        encode_cell(&datum, &mut cell);
        assert_eq!(decode_cell(&column_type, &cell), Ok(datum.clone()));
        let mut key = KeyBuilder::new(IndexId { table: 0, index: 0 });
        key.push(&datum, ColumnOrder::ASCENDING);
        let (cell, key) = (hex::encode(cell), hex::encode(&key.as_bytes()[8..]));
        writeln!(actual, "{name:<27}  {text:<39}  {cell:<44}  {key}").unwrap();
        types.insert(name);
    }
    if std::env::var_os("PYRALOG_WRITE_GOLDEN").is_some() {
        let path = "testdata/golden.txt";
        std::fs::write(path, actual).unwrap();
        return;
    }
    assert!(actual == GOLDEN, "expected {GOLDEN}\nfound\n{actual}");
    assert!(types.len() >= 20, "only {types:?}");
}

#[test]
fn specification_shows_the_golden_bytes() {
    let page = include_str!("../../../../docs/src/spec/rows.md");
    let golden: BTreeSet<Vec<&str>> = GOLDEN.lines().map(columns).collect();
    let blocks = page.split("```text\ntype  ").skip(1);
    let mut shown = 0;
    for line in blocks.flat_map(|block| block.lines().skip(1).take_while(|line| *line != "```")) {
        assert!(golden.contains(&columns(line)), "not golden: {line}");
        shown += 1;
    }
    assert!(shown >= 20, "only {shown} lines");
}
