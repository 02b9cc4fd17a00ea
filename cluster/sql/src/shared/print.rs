//! SQL of compiled commands, which members read before they vote or sign.
//!
//! Invariants:
//! - each change of an object or row appears in a statement, or follows from a `DROP`;
//! - each statement is one line, and no text of the sender can end a literal, hide or reorder anything.
//!
//! The text describes the effect. It is not always a script that would run in this order.

mod definition;
mod expression;
mod table;

use std::collections::BTreeMap;
use std::fmt::Write as _;

use pyralog_parser::quote_identifier;
use pyralog_records::ColumnValues;
use pyralog_tables::form::{Object, ObjectId, Scalar, Type, is_invisible};
use pyralog_tables::{CompiledCatalog, RowWrite, Step, table_of};
use pyralog_types::command::KEY_PREFIX_BYTES;
use pyralog_types::{ColumnOrder, Datum, SqlError, key_column_text, split_key_column};

pub use self::expression::print_expression;

/// Returns the statements of steps, one in each line. Fails if their definitions are invalid in this catalogue.
pub fn print_steps(steps: &[Step], catalog: &CompiledCatalog) -> Result<String, SqlError> {
    let (mut changed, mut lines) = (None, Vec::new());
    // Whether each row exists after the steps so far.
    let mut written = BTreeMap::new();
    for step in steps {
        let names = Names(changed.as_ref().unwrap_or(catalog));
        let rows = match step {
            Step::Rows(rows) => &rows[..],
            Step::Definition(definition) => {
                let new = names.0.apply(&definition.changes)?;
                lines.extend(definition::print_changes(
                    &definition.changes,
                    names,
                    Names(&new),
                )?);
                changed = Some(new);
                &definition.rows
            }
            Step::Advance {
                sequence, count, ..
            } => {
                lines.push(format!(
                    "SELECT nextval({}) FROM generate_series(1, {count})",
                    quote(&names.object(*sequence))
                ));
                continue;
            }
            Step::SetValue {
                sequence,
                value,
                is_called,
            } => {
                lines.push(format!(
                    "SELECT setval({}, {value}, {is_called})",
                    quote(&names.object(*sequence))
                ));
                continue;
            }
        };
        for row in rows {
            let exists = written
                .insert(&row.key, row.values.is_some())
                .unwrap_or(row.expected_version.is_some());
            lines.push(print_row(
                row,
                exists,
                Names(changed.as_ref().unwrap_or(catalog)),
            )?);
        }
    }
    Ok(lines
        .into_iter()
        .map(|line| line + ";")
        .collect::<Vec<_>>()
        .join("\n"))
}

fn print_row(row: &RowWrite, exists: bool, names: Names<'_>) -> Result<String, SqlError> {
    let invalid = || SqlError::parameter("invalid command: a row does not fit its table");
    let id = table_of(&row.key).ok_or_else(invalid)?;
    let table = names.object(id);
    let condition = key_condition(&row.key, id, names)
        .unwrap_or_else(|| format!("_key = {}", literal(&Datum::Bytea(row.key[..].into()))));
    let Some(values) = &row.values else {
        return Ok(format!("DELETE FROM {table} WHERE {condition}"));
    };
    let (mut columns, mut texts) = (Vec::new(), Vec::new());
    for (((_, column), cell), position) in
        names.0.columns(id).zip(ColumnValues::new(values)).zip(0..)
    {
        let Object::Column(column) = column else {
            continue;
        };
        texts.push(
            match row.private.iter().find(|(private, _)| *private == position) {
                Some((_, Some(value))) => format!(
                    "'…' /* encrypted for {} */",
                    list(value.readers().map(|account| account.to_string()))
                ),
                None if column.readers.is_some() => continue,
                _ => literal(
                    &names
                        .0
                        .decode_cell(column.value_type, cell.map_err(|_| invalid())?)?,
                ),
            },
        );
        columns.push(quote_identifier(&column.name));
    }
    Ok(if exists {
        format!(
            "UPDATE {table} SET {} WHERE {condition}",
            list(
                columns
                    .iter()
                    .zip(texts)
                    .map(|(column, text)| format!("{column} = {text}"))
            )
        )
    } else {
        format!(
            "INSERT INTO {table} ({}) VALUES ({})",
            list(columns),
            list(texts)
        )
    })
}

/// Returns a condition on the primary key; `None` if the key is hidden or not readable.
fn key_condition(key: &[u8], table: ObjectId, names: Names<'_>) -> Option<String> {
    let (mut rest, mut conditions) = (&key[KEY_PREFIX_BYTES..], Vec::new());
    for position in names.0.key_columns(table) {
        let column = names.0.column(table, *position).ok()?;
        let column_type = names.0.column_type(column.value_type).ok()?;
        let (own, after) = split_key_column(&column_type, ColumnOrder::ASCENDING, rest).ok()?;
        let value = column_type
            .parse(&key_column_text(&column_type, own)?)
            .ok()?;
        conditions.push(format!(
            "{} = {}",
            quote_identifier(&column.name),
            literal(&value)
        ));
        rest = after;
    }
    (rest.is_empty() && !conditions.is_empty()).then(|| conditions.join(" AND "))
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}

/// Returns a clause if it applies.
const fn clause(applies: bool, text: &str) -> &str {
    if applies { text } else { "" }
}

/// Returns a value without its type.
pub(super) fn literal(value: &Datum) -> String {
    match value {
        Datum::Bool(value) => value.to_string(),
        Datum::Null | Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_) => value.to_string(),
        Datum::Numeric(number) if number.is_finite() => number.to_string(),
        _ => quote(&value.to_string()),
    }
}

fn quote(text: &str) -> String {
    let text = text.replace('\'', "''");
    if !text.contains(is_invisible) {
        return format!("'{text}'");
    }
    let mut escaped = "E'".to_owned();
    for character in text.chars() {
        if is_invisible(character) || character == '\\' {
            write!(escaped, "\\u{:04x}", u32::from(character))
                .expect("writing to a string cannot fail");
        } else {
            escaped.push(character);
        }
    }
    escaped + "'"
}

/// Names of the objects of a catalogue, as SQL.
#[derive(Clone, Copy)]
struct Names<'a>(&'a CompiledCatalog);

impl Names<'_> {
    fn unqualified(self, id: ObjectId) -> String {
        match self.0.object(id).and_then(Object::name) {
            Some(name) => quote_identifier(name),
            None if id == ObjectId::SUPERUSER => "postgres".to_owned(),
            None => format!("/* unknown object {id} */"),
        }
    }

    fn qualified(self, id: ObjectId) -> String {
        let table = self.0.object(id).and_then(Object::table);
        match self.0.object(table.unwrap_or(id)).and_then(Object::header) {
            Some(header) => format!(
                "{}.{}",
                self.unqualified(header.schema),
                self.unqualified(id)
            ),
            None => self.unqualified(id),
        }
    }

    /// Returns a name with its schema, unless that is `public`.
    fn object(self, id: ObjectId) -> String {
        let name = self.qualified(id);
        name.strip_prefix("public.").unwrap_or(&name).to_owned()
    }

    fn columns(self, table: ObjectId, positions: &[u16]) -> Result<String, SqlError> {
        let names = positions
            .iter()
            .map(|position| Ok(quote_identifier(&self.0.column(table, *position)?.name)));
        Ok(list(names.collect::<Result<Vec<_>, SqlError>>()?))
    }

    fn type_name(self, value_type: Type) -> Result<String, SqlError> {
        let name = match value_type.scalar {
            Scalar::Enum(id) => self.qualified(id),
            Scalar::Char(None) => "bpchar".to_owned(),
            scalar => self.0.column_type(scalar.into())?.to_string(),
        };
        Ok(name + clause(value_type.is_array, "[]"))
    }
}
