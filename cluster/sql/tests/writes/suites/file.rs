//! Parser of sqllogictest files.
//!
//! The crate `sqllogictest` has one too, but it refuses a comment after `skipif` and `onlyif`, which
//! SQLite's files have. It would also enable features of `rand` and `md-5` in every build.

/// Names of PostgreSQL behind `onlyif` and `skipif`.
const LABELS: &[&str] = &["postgres", "postgresql"];

/// Statement with its expected result.
#[derive(Debug)]
pub(crate) struct Record {
    pub(crate) line: usize,
    pub(crate) sql: String,
    pub(crate) expected: Expected,
}

#[derive(Debug)]
pub(crate) enum Expected {
    Success,
    Error,
    Rows(ExpectedRows),
}

#[derive(Debug)]
pub(crate) struct ExpectedRows {
    /// A letter for each column, such as `I` for integers.
    pub(crate) types: String,
    pub(crate) order: Order,
    pub(crate) lines: Vec<String>,
}

/// Order in which results are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Order {
    /// `nosort`: as the query returns them.
    Returned,
    /// `rowsort`
    Rows,
    /// `valuesort`: without regard to rows.
    Values,
}

/// Returns the records that apply to PostgreSQL.
pub(crate) fn parse(content: &str) -> Vec<Record> {
    let mut lines = (1..).zip(content.lines());
    let mut records = Vec::new();
    let mut is_skipped = false;
    while let Some((line, text)) = lines.next() {
        let words: Vec<_> = text.split_whitespace().collect();
        let expected = match words.as_slice() {
            [] | ["hash-threshold", _] => continue,
            [comment, ..] if comment.starts_with('#') => continue,
            ["skipif", label, ..] => {
                is_skipped |= LABELS.contains(label);
                continue;
            }
            ["onlyif", label, ..] => {
                is_skipped |= !LABELS.contains(label);
                continue;
            }
            ["statement", "ok"] => Expected::Success,
            ["statement", "error"] => Expected::Error,
            ["query", types, rest @ ..] => Expected::Rows(ExpectedRows {
                types: (*types).to_owned(),
                order: match rest {
                    ["rowsort", ..] => Order::Rows,
                    ["valuesort", ..] => Order::Values,
                    _ => Order::Returned,
                },
                lines: Vec::new(),
            }),
            _ => panic!("line {line}: unknown command `{text}`"),
        };
        let body = lines.by_ref().map(|(_, text)| text);
        let body: Vec<_> = body.take_while(|text| !text.is_empty()).collect();
        let mut parts = body.split(|text| *text == "----");
        let sql = parts.next().unwrap_or_default().join("\n");
        let mut record = Record {
            line,
            sql,
            expected,
        };
        if let Expected::Rows(rows) = &mut record.expected {
            let lines = parts.next().unwrap_or_default().iter();
            rows.lines = lines.map(|&line| line.to_owned()).collect();
        }
        if !std::mem::take(&mut is_skipped) {
            records.push(record);
        }
    }
    records
}
