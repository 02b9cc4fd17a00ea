//! Layout of rows as a table, or as records with a line for each column.
//!
//! Control characters of the data are replaced, so it cannot control the terminal.

use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

use crate::describe::sanitize;
use pyralog_client::{Column, Row};

/// Least width to which a column is cut. If the columns of a row need more, it becomes a record.
const COLUMN_WIDTH_MIN: usize = 12;
/// Maximum number of lines of a cell in a table. Too low: values are cut. Too high: one value fills
/// several screens; a record shows all of it.
const CELL_LINES_MAX: usize = 10;
/// Text for NULL.
const NULL: &str = "NULL";
/// OIDs of the types whose values stand on the right.
const NUMBERS: [u32; 8] = [20, 21, 23, 26, 700, 701, 790, 1700];

/// Widths of the columns of a table, or records.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Layout {
    Table(Vec<usize>),
    /// Records that are at most this wide.
    Records(Option<usize>),
}

/// Splits a value into lines that can be shown.
fn lines(value: Option<&str>) -> Vec<String> {
    let value = value.unwrap_or(NULL).replace('\t', "    ");
    value.split('\n').map(sanitize).collect()
}

fn width(value: Option<&str>) -> usize {
    let widths = lines(value).iter().map(|line| line.width()).max();
    widths.unwrap_or_default()
}

/// Breaks lines that are too long, at a space if there is one.
fn wrap(lines: Vec<String>, width_max: usize) -> Vec<String> {
    let mut wrapped = Vec::new();
    for line in lines {
        let (mut start, mut used, mut space) = (0, 0, None);
        for (index, next) in line.char_indices() {
            let width = next.width().unwrap_or(0);
            let next_end = index + next.len_utf8();
            if next == ' ' {
                space = Some(next_end);
            }
            if used + width > width_max && index > start {
                // Breaks at a space only in the second half of the line.
                let is_late = |space: &usize| *space > start + (index - start) / 2;
                let space = space.filter(is_late);
                let end = space.unwrap_or(index);
                wrapped.push(line[start..end].trim_end().to_owned());
                start = end;
                used = line[start..next_end].width();
            } else {
                used += width;
            }
        }
        if start == 0 || start < line.len() {
            wrapped.push(line[start..].to_owned());
        }
    }
    wrapped
}

impl Layout {
    /// Chooses a layout for the first rows of a result. Without a width, no value is broken.
    pub(super) fn choose(columns: &[Column], rows: &[Row], width_max: Option<usize>) -> Self {
        let natural = columns.iter().enumerate().map(|(index, column)| {
            let cells = rows.iter().map(|row| width(row[index].as_deref()));
            cells.max().unwrap_or(0).max(width(Some(&column.name)))
        });
        let natural: Vec<usize> = natural.collect();
        let Some(width_max) = width_max else {
            return Self::Table(natural);
        };
        // A space on both sides of each column, and a line between two.
        let frame = (3 * columns.len()).saturating_sub(1);
        let total = |limit: usize| {
            natural
                .iter()
                .map(|width| (*width).min(limit))
                .sum::<usize>()
        };
        let Some(space) = width_max.checked_sub(frame) else {
            return Self::Records(Some(width_max));
        };
        if total(usize::MAX) <= space {
            return Self::Table(natural);
        }
        let limit = (COLUMN_WIDTH_MIN..=space)
            .rev()
            .find(|limit| total(*limit) <= space);
        match limit {
            Some(limit) => Self::Table(natural.iter().map(|width| (*width).min(limit)).collect()),
            None => Self::Records(Some(width_max)),
        }
    }

    /// Writes the names of the columns.
    pub(super) fn write_header(&self, columns: &[Column], out: &mut String) {
        let Self::Table(widths) = self else {
            return;
        };
        let names = columns.iter().map(|column| Some(column.name.as_str()));
        write_cells(columns, names, widths, out);
        let rules = widths.iter().map(|width| "-".repeat(width + 2));
        out.push_str(&rules.collect::<Vec<_>>().join("+"));
        out.push('\n');
    }

    /// Writes a row with its number.
    pub(super) fn write_row(&self, columns: &[Column], row: &Row, number: u64, out: &mut String) {
        match self {
            Self::Table(widths) => {
                let values = row.iter().map(Option::as_deref);
                write_cells(columns, values, widths, out);
            }
            Self::Records(width_max) => write_record(columns, row, number, *width_max, out),
        }
    }
}

fn write_cells<'v>(
    columns: &[Column],
    values: impl Iterator<Item = Option<&'v str>>,
    widths: &[usize],
    out: &mut String,
) {
    let cells = values.zip(widths).map(|(value, width)| {
        let mut cell = wrap(lines(value), (*width).max(1));
        if cell.len() > CELL_LINES_MAX {
            cell.truncate(CELL_LINES_MAX);
            "…".clone_into(&mut cell[CELL_LINES_MAX - 1]);
        }
        cell
    });
    let cells: Vec<Vec<String>> = cells.collect();
    let height = cells.iter().map(Vec::len).max().unwrap_or(1);
    for line in 0..height {
        let mut text = String::new();
        for (index, (cell, width)) in cells.iter().zip(widths).enumerate() {
            text.push_str(if index == 0 { " " } else { " | " });
            let part = cell.get(line).map_or("", String::as_str);
            let space = " ".repeat(width.saturating_sub(part.width()));
            if NUMBERS.contains(&columns[index].type_oid) {
                text.push_str(&space);
                text.push_str(part);
            } else {
                text.push_str(part);
                text.push_str(&space);
            }
        }
        out.push_str(text.trim_end());
        out.push('\n');
    }
}

fn write_record(
    columns: &[Column],
    row: &Row,
    number: u64,
    width_max: Option<usize>,
    out: &mut String,
) {
    let names = columns.iter().map(|column| sanitize(&column.name));
    let names: Vec<String> = names.collect();
    let name_width = names.iter().map(|name| name.width()).max().unwrap_or(0);
    let title = format!("-[ RECORD {number} ]");
    let rule = "-".repeat((name_width + 3).saturating_sub(title.len()).max(4));
    out.extend([title.as_str(), &rule, "\n"]);
    for (name, value) in names.iter().zip(row) {
        let mut value = lines(value.as_deref());
        if let Some(width_max) = width_max {
            let rest = width_max.saturating_sub(name_width + 3);
            value = wrap(value, rest.max(COLUMN_WIDTH_MIN));
        }
        for (index, line) in value.iter().enumerate() {
            let name = if index == 0 { name } else { "" };
            let space = " ".repeat(name_width - name.width());
            out.push_str(format!("{name}{space} | {line}").trim_end());
            out.push('\n');
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn print(columns: &[(&str, u32)], rows: &[&[Option<&str>]], width: Option<usize>) -> String {
        let columns = columns.iter().map(|(name, type_oid)| Column {
            name: (*name).to_owned(),
            type_oid: *type_oid,
        });
        let columns: Vec<_> = columns.collect();
        let rows = rows.iter().map(|row| {
            let values = row.iter().map(|value| value.map(str::to_owned));
            values.collect::<Row>()
        });
        let rows: Vec<_> = rows.collect();
        let layout = Layout::choose(&columns, &rows, width);
        let mut out = String::new();
        layout.write_header(&columns, &mut out);
        for (number, row) in (1..).zip(&rows) {
            layout.write_row(&columns, row, number, &mut out);
        }
        out
    }

    #[test]
    fn numbers_stand_on_the_right_and_wide_characters_count_twice() {
        let table = print(
            &[("id", 23), ("name", 25)],
            &[&[Some("7"), Some("日本")], &[Some("12"), None]],
            Some(80),
        );
        let expected = " id | name\n----+------\n  7 | 日本\n 12 | NULL\n";
        assert_eq!(table, expected);
    }

    #[test]
    fn long_values_are_wrapped_to_the_terminal() {
        let value = "the quick brown fox jumps over the lazy dog";
        let table = print(
            &[("id", 23), ("text", 25)],
            &[&[Some("1"), Some(value)]],
            Some(32),
        );
        let expected = " id | text\n----+---------------------------\n  \
                        1 | the quick brown fox jumps\n    | over the lazy dog\n";
        assert_eq!(table, expected);
        assert!(table.lines().all(|line| line.width() <= 32), "{table}");
    }

    #[test]
    fn rows_that_do_not_fit_become_records() {
        let columns = [("a", 25); 9];
        let value = Some("a long value of the column");
        let table = print(&columns, &[&[value; 9]], Some(80));
        assert!(
            table.starts_with("-[ RECORD 1 ]----\na | a long value"),
            "{table}"
        );
        assert!(print(&columns, &[&[value; 9]], None).starts_with(" a "));
    }

    #[test]
    fn data_cannot_control_the_terminal() {
        let table = print(
            &[("\u{1b}[2J", 25)],
            &[&[Some("a\u{1b}]0;x\u{7}\r\nb\tc")]],
            Some(80),
        );
        assert!(
            table.chars().all(|next| next == '\n' || !next.is_control()),
            "{table}"
        );
        assert!(table.contains(" b    c"), "{table}");
    }
}
