//! Results as JSON, for programs.
//!
//! `pyralog sql --json` and the RPC method `pyralog_executeSql` follow the same rule:
//!
//! | value | JSON |
//! |---|---|
//! | NULL | `null` |
//! | `boolean` | `true` or `false` |
//! | numbers | the number with all its digits, as `to_json` of PostgreSQL writes it |
//! | `NaN`, `Infinity` | string |
//! | `json`, `jsonb` | the value itself |
//! | others | string with PostgreSQL's text |

use bytes::BytesMut;
use pyralog_types::{Datum, TimeZone};
use serde::de::IgnoredAny;

use crate::error::SqlError;
use crate::session::Column;
use crate::single::{ResultWriter, described_length, result_too_long};
use crate::type_info::Oid;
use crate::value::{TooLong, write_text};

const BOOL: Oid = Oid(16);
const JSON: Oid = Oid(114);
const JSONB: Oid = Oid(3802);
/// Types whose values are numbers in JSON, except `NaN` and `Infinity`.
const NUMBERS: [Oid; 7] = [
    Oid(20),
    Oid(21),
    Oid(23),
    Oid(26),
    Oid(700),
    Oid(701),
    Oid(1700),
];

/// Reports whether a text is a number of JSON, so not `NaN` or `Infinity`.
fn is_number(text: &str) -> bool {
    let is_part = |next: char| next.is_ascii_digit() || matches!(next, '-' | '+' | '.' | 'e' | 'E');
    text.chars().all(is_part) && text.ends_with(|last: char| last.is_ascii_digit())
}

fn is_json(text: &str) -> bool {
    serde_json::from_str::<IgnoredAny>(text).is_ok()
}

/// Writes a value as JSON on one line. `text` is its text format; `None` for NULL.
pub fn write_json_value(text: Option<&str>, type_oid: Oid, out: &mut String) {
    match (text, type_oid) {
        (None, _) => out.push_str("null"),
        (Some(text), BOOL) => out.push_str(if text == "t" { "true" } else { "false" }),
        (Some(text), type_oid) if NUMBERS.contains(&type_oid) && is_number(text) => {
            out.push_str(text);
        }
        (Some(text), JSON | JSONB) if is_json(text) => {
            // Line breaks within strings are escaped, and others mean nothing.
            out.extend(text.chars().map(|next| match next {
                '\n' | '\r' | '\t' => ' ',
                next => next,
            }));
        }
        (Some(text), _) => {
            let quoted = serde_json::to_string(text);
            out.push_str(&quoted.expect("a text can always be written"));
        }
    }
}

/// Writer of rows as a list of lists.
#[derive(Debug)]
pub struct JsonRows {
    columns: Vec<Column>,
    time_zone: TimeZone,
    text: String,
    /// Length of the description of the columns.
    columns_length: usize,
    bytes_max: usize,
    /// Text format of a value.
    value: BytesMut,
}

impl JsonRows {
    /// Creates a writer for a result of at most `bytes_max` bytes, with the columns.
    pub fn new(bytes_max: usize) -> Self {
        Self {
            columns: Vec::new(),
            time_zone: TimeZone::UTC,
            text: "[".to_owned(),
            columns_length: 0,
            bytes_max,
            value: BytesMut::new(),
        }
    }

    /// Returns the columns, and the rows as JSON.
    pub fn into_parts(self) -> (Vec<Column>, String) {
        (self.columns, self.text)
    }

    fn check_length(&self) -> Result<(), SqlError> {
        if self.columns_length + self.text.len() > self.bytes_max {
            return Err(result_too_long(self.bytes_max));
        }
        Ok(())
    }
}

impl ResultWriter for JsonRows {
    fn begin(&mut self, columns: Vec<Column>, time_zone: TimeZone) -> Result<(), SqlError> {
        self.columns_length = described_length(&columns);
        (self.columns, self.time_zone) = (columns, time_zone);
        self.check_length()
    }

    fn write_row(&mut self, row: &[Datum]) -> Result<(), SqlError> {
        self.text
            .push_str(if self.text.len() == 1 { "[" } else { ",[" });
        for (index, (datum, column)) in row.iter().zip(&self.columns).enumerate() {
            if index > 0 {
                self.text.push(',');
            }
            let type_info = &column.type_info;
            if datum.is_null() {
                write_json_value(None, type_info.oid, &mut self.text);
                continue;
            }
            self.value.clear();
            write_text(
                datum,
                type_info,
                &self.time_zone,
                &mut self.value,
                self.bytes_max,
            )
            .map_err(|TooLong| result_too_long(self.bytes_max))?;
            let text = str::from_utf8(&self.value).expect("texts are UTF-8");
            write_json_value(Some(text), type_info.oid, &mut self.text);
            self.check_length()?;
        }
        self.text.push(']');
        self.check_length()
    }

    fn finish(&mut self) -> Result<(), SqlError> {
        self.text.push(']');
        self.check_length()
    }
}

#[cfg(test)]
mod tests {
    use pyralog_types::Text;

    use super::*;
    use crate::type_info::TypeInfo;

    fn json(text: &str, type_oid: u32) -> String {
        let mut out = String::new();
        write_json_value(Some(text), Oid(type_oid), &mut out);
        out
    }

    #[test]
    fn numbers_booleans_and_json_keep_their_types() {
        for (text, type_oid, expected) in [
            ("9223372036854775807", 20, "9223372036854775807"),
            ("-0.10", 1700, "-0.10"),
            ("1e+30", 701, "1e+30"),
            ("NaN", 1700, "\"NaN\""),
            ("-Infinity", 701, "\"-Infinity\""),
            ("t", 16, "true"),
            ("{\"a\":\n 1}", 114, "{\"a\":  1}"),
            ("no json", 114, "\"no json\""),
            ("7", 25, "\"7\""),
            ("a\"\n", 25, "\"a\\\"\\n\""),
        ] {
            assert_eq!(json(text, type_oid), expected);
        }
    }

    #[test]
    fn result_ends_at_its_limit() {
        let text = |length: usize| Datum::Text(Text::new("x".repeat(length)).unwrap());
        let column = Column {
            name: "word".to_owned(),
            type_info: TypeInfo::from_oid(Oid(25)).unwrap(),
            source: None,
        };
        let mut rows = JsonRows::new(20 + described_length(std::slice::from_ref(&column)));
        rows.begin(vec![column], TimeZone::UTC).unwrap();
        rows.write_row(&[text(4)]).unwrap();
        rows.write_row(&[Datum::Null]).unwrap();
        assert_eq!(rows.write_row(&[text(4)]).unwrap_err().code(), "54000");
        let mut rows = JsonRows::new(20);
        rows.finish().unwrap();
        assert_eq!(rows.into_parts().1, "[]");
    }
}
