//! Prints results as tables, records, JSON or CSV.

use std::fmt::Write as _;
use std::io::{self, IsTerminal as _};

use pyralog_pgwire::{Oid, write_json_value};
use pyralog_terminal::Console;

use super::report::notice_text;
use super::table::Layout;
use crate::describe::{is_hidden, sanitize};
use crate::error::CliError;
use pyralog_client::{Column, Results, Row, ServerMessage};

/// Rows that decide the widths of a table, and that are printed at once. Too low: later rows are
/// wrapped although there is space. Too high: memory, and the first row appears late.
const BATCH_ROWS: usize = 1_000;
/// Length of the values of such rows. Too low and too high: as above.
const BATCH_BYTES: usize = 8 << 20;

/// Form of the rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Table,
    /// Records with a line for each column.
    Expanded,
    Json,
    Csv,
}

/// Printer of the results of statements.
pub(crate) struct Printer<'c> {
    console: &'c Console,
    pub(super) form: Form,
    /// Columns of the current result; `None` for a statement without rows.
    columns: Option<Vec<Column>>,
    /// Layout of the table, once rows were printed.
    layout: Option<Layout>,
    rows: Vec<Row>,
    bytes: usize,
    row_count: u64,
}

impl<'c> Printer<'c> {
    pub(crate) fn new(console: &'c Console, form: Form) -> Self {
        Self {
            console,
            form,
            columns: None,
            layout: None,
            rows: Vec::new(),
            bytes: 0,
            row_count: 0,
        }
    }

    /// Forgets a result that an error has ended.
    pub(super) fn reset(&mut self) {
        *self = Self::new(self.console, self.form);
    }

    /// Prints the rows so far.
    fn flush(&mut self) -> Result<(), CliError> {
        let rows = std::mem::take(&mut self.rows);
        self.bytes = 0;
        let Some(columns) = &self.columns else {
            return Ok(());
        };
        let is_first = self.layout.is_none();
        let layout = self.layout.get_or_insert_with(|| match self.form {
            Form::Expanded => Layout::Records(terminal_width()),
            _ => Layout::choose(columns, &rows, terminal_width()),
        });
        let mut out = String::new();
        match self.form {
            Form::Table | Form::Expanded => {
                if is_first {
                    layout.write_header(columns, &mut out);
                }
                for row in &rows {
                    self.row_count += 1;
                    layout.write_row(columns, row, self.row_count, &mut out);
                }
            }
            Form::Json => rows
                .iter()
                .for_each(|row| write_json(columns, row, &mut out)),
            Form::Csv => {
                if is_first {
                    let names = columns.iter().map(|column| Some(column.name.as_str()));
                    write_csv(names, &mut out);
                }
                for row in &rows {
                    write_csv(row.iter().map(Option::as_deref), &mut out);
                }
                if io::stdout().is_terminal() {
                    let lines = out.split('\n').map(sanitize);
                    out = lines.collect::<Vec<_>>().join("\n");
                }
            }
        }
        Ok(self.console.print_raw(out.as_bytes())?)
    }

    fn is_for_people(&self) -> bool {
        matches!(self.form, Form::Table | Form::Expanded)
    }
}

/// Returns the number of columns of the terminal; `None` if the output goes elsewhere.
pub(super) fn terminal_width() -> Option<usize> {
    if !io::stdout().is_terminal() {
        return None;
    }
    terminal_size::terminal_size().map(|(width, _)| width.0.into())
}

impl Results<CliError> for Printer<'_> {
    fn begin(&mut self, columns: Vec<Column>) -> Result<(), CliError> {
        self.flush()?;
        self.reset();
        self.columns = Some(columns);
        Ok(())
    }

    fn add(&mut self, mut row: Row) -> Result<(), CliError> {
        // A broken server could send another number of values.
        row.resize(self.columns.as_ref().map_or(0, Vec::len), None);
        self.bytes += row.iter().flatten().map(String::len).sum::<usize>();
        self.rows.push(row);
        if self.rows.len() >= BATCH_ROWS || self.bytes >= BATCH_BYTES {
            self.flush()?;
        }
        Ok(())
    }

    fn complete(&mut self, tag: &str) -> Result<(), CliError> {
        let has_rows = self.columns.is_some();
        if has_rows && (self.layout.is_none() || !self.rows.is_empty()) {
            self.flush()?;
        }
        if self.is_for_people() {
            let text = match (has_rows, self.row_count) {
                (false, _) => format!("{}\n", sanitize(tag)),
                (true, 1) => "(1 row)\n\n".to_owned(),
                (true, count) => format!("({count} rows)\n\n"),
            };
            self.console.print_raw(text.as_bytes())?;
        }
        self.reset();
        Ok(())
    }

    fn copy(&mut self, data: &[u8]) -> Result<(), CliError> {
        if !io::stdout().is_terminal() {
            return Ok(self.console.print_raw(data)?);
        }
        let text = String::from_utf8_lossy(data);
        let lines: Vec<_> = text.split('\n').map(sanitize).collect();
        Ok(self.console.print_raw(lines.join("\n").as_bytes())?)
    }

    fn notice(&mut self, notice: &ServerMessage) {
        self.console.info(notice_text(notice));
    }
}

/// Writes a string of JSON. Characters that could control a terminal are escaped.
fn write_string(text: &str, out: &mut String) {
    let quoted = serde_json::to_string(text).expect("a text can always be written");
    escape_hidden(&quoted, out);
}

/// Writes characters that could control a terminal as escapes of JSON.
fn escape_hidden(text: &str, out: &mut String) {
    for next in text.chars() {
        if is_hidden(next) {
            for unit in next.encode_utf16(&mut [0; 2]) {
                write!(out, "\\u{unit:04x}").expect("writing to a string cannot fail");
            }
        } else {
            out.push(next);
        }
    }
}

/// Writes a row as an object on a line. Numbers, booleans and JSON keep their types.
fn write_json(columns: &[Column], row: &Row, out: &mut String) {
    let mut json = String::new();
    for (index, (column, value)) in columns.iter().zip(row).enumerate() {
        out.push(if index == 0 { '{' } else { ',' });
        write_string(&column.name, out);
        out.push(':');
        json.clear();
        write_json_value(value.as_deref(), Oid(column.type_oid), &mut json);
        escape_hidden(&json, out);
    }
    out.push_str(if columns.is_empty() { "{}\n" } else { "}\n" });
}

/// Writes a line of CSV like `COPY`: NULL is empty, and an empty text is quoted.
fn write_csv<'v>(values: impl Iterator<Item = Option<&'v str>>, out: &mut String) {
    for (index, value) in values.enumerate() {
        if index > 0 {
            out.push(',');
        }
        let Some(value) = value else {
            continue;
        };
        if value.is_empty() || value.contains(['"', ',', '\n', '\r']) {
            out.push('"');
            out.push_str(&value.replace('"', "\"\""));
            out.push('"');
        } else {
            out.push_str(value);
        }
    }
    out.push('\n');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, type_oid: u32) -> Column {
        Column {
            name: name.to_owned(),
            type_oid,
        }
    }

    #[test]
    fn json_keeps_types_and_escapes_control_characters() {
        let columns = [
            column("id", 20),
            column("n", 1700),
            column("is", 16),
            column("j", 114),
            column("t\"", 25),
            column("none", 25),
        ];
        let row =
            ["-7", "NaN", "t", "{\"a\":\n 1}", "\u{1b}\u{9b}"].map(|value| Some(value.to_owned()));
        let row: Row = row.into_iter().chain([None]).collect();
        let mut out = String::new();
        write_json(&columns, &row, &mut out);
        let expected =
            r#"{"id":-7,"n":"NaN","is":true,"j":{"a":  1},"t\"":"\u001b\u009b","none":null}"#;
        assert_eq!(out, format!("{expected}\n"));
        let parsed: serde_json::Value = serde_json::from_str(&out).unwrap();
        assert_eq!(parsed["t\""], "\u{1b}\u{9b}");
    }

    #[test]
    fn csv_tells_null_from_an_empty_text() {
        let mut out = String::new();
        write_csv(
            [Some(""), None, Some("a \"b\", c"), Some("d")].into_iter(),
            &mut out,
        );
        assert_eq!(out, "\"\",,\"a \"\"b\"\", c\",d\n");
    }
}
