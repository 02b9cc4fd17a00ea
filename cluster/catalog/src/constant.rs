//! Rows that are the same in all databases: built-in types, functions, operators and casts.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock, OnceLock};

use pyralog_sql::SqlType;
use pyralog_sql::catalog::SystemRows;
use pyralog_types::{ColumnType, Datum, ElementType};

use crate::layout::{Layout, LayoutColumn};
use crate::value::{Row, text, vector};

/// Output of `data/rows.sql`.
const ROWS: &str = include_str!("../data/rows.txt");

/// Rows of a relation, which are parsed when a query needs them.
struct Section {
    lines: &'static str,
    rows: OnceLock<Arc<SystemRows>>,
}

static SECTIONS: LazyLock<BTreeMap<&str, Section>> = LazyLock::new(|| {
    let sections = ROWS.trim_start_matches("= ").trim_end_matches('\n');
    let sections = sections.split("\n= ").map(|section| {
        let (name, lines) = section.split_once('\n').unwrap_or((section, ""));
        let rows = OnceLock::new();
        (name, Section { lines, rows })
    });
    sections.collect()
});

/// Returns the constant rows of a relation of `pg_catalog`.
pub(crate) fn rows(relation: &str) -> Option<Arc<SystemRows>> {
    let section = SECTIONS.get(relation)?;
    let rows = section.rows.get_or_init(|| {
        let layout = Layout::of(relation);
        let mut lines = section.lines.split('\n');
        let frequent: Vec<_> = lines.next().unwrap_or_default().split('\t').collect();
        let frequent = frequent.iter().zip(&layout.columns);
        let frequent: Row = frequent.map(|(text, column)| parse(text, column)).collect();
        let rows = lines.map(|line| {
            let mut row = frequent.clone();
            for ((datum, text), column) in row.iter_mut().zip(line.split('\t')).zip(&layout.columns)
            {
                if !text.is_empty() {
                    *datum = parse(text, column);
                }
            }
            row
        });
        Arc::new(SystemRows::new(layout.id, rows.collect()))
    });
    Some(Arc::clone(rows))
}

fn invalid(field: &str) -> ! {
    panic!("rows.txt has an invalid value: {field}")
}

fn parse(field: &str, column: &LayoutColumn) -> Datum {
    match field {
        r"\N" => return Datum::Null,
        "\"\"" if column.sql_type() == SqlType::OidVector => return vector(Vec::new()),
        "\"\"" => return text(""),
        _ => {}
    }
    let number = |field: &str| field.parse::<i64>().unwrap_or_else(|_| invalid(field));
    let sql_type = column.sql_type();
    match &sql_type {
        SqlType::Bool => Datum::Bool(matches!(field, "t" | "true")),
        SqlType::Int2 => {
            Datum::Int2(i16::try_from(number(field)).unwrap_or_else(|_| invalid(field)))
        }
        SqlType::Int4 => {
            Datum::Int4(i32::try_from(number(field)).unwrap_or_else(|_| invalid(field)))
        }
        SqlType::Float4 => Datum::Float4(field.parse().unwrap_or_else(|_| invalid(field))),
        SqlType::Oid | SqlType::Regproc => Datum::Int8(number(field)),
        SqlType::OidVector => {
            let elements = field.split_whitespace();
            vector(elements.map(|id| Datum::Int8(number(id))).collect())
        }
        SqlType::Array(element) => {
            let element = match **element {
                SqlType::Oid => ColumnType::Int8,
                _ => ColumnType::Text,
            };
            let element = ElementType::new(element).unwrap_or_else(|| invalid(field));
            let parsed = ColumnType::Array(element).parse(field);
            parsed.unwrap_or_else(|_| invalid(field))
        }
        _ => text(&unescape(field)),
    }
}

/// Replaces `\n` and `\\`.
fn unescape(field: &str) -> String {
    let mut text = String::with_capacity(field.len());
    let mut characters = field.chars();
    while let Some(next) = characters.next() {
        match next {
            '\\' => match characters.next() {
                Some('n') => text.push('\n'),
                other => text.extend(other),
            },
            next => text.push(next),
        }
    }
    text
}
