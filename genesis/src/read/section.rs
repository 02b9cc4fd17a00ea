//! Table of a document: looks up keys, and reports missing and unknown keys and wrong
//! types.

use toml::Spanned;
use toml::de::{DeArray, DeInteger, DeTable, DeValue};

use super::suggest::suggest;
use crate::collector::ErrorCollector;
use crate::errors::FieldPath;
use crate::limits::Limit;
use crate::problem::Problem;
use crate::quantity::{Unit, parse_duration, parse_size};

/// Maximum length of a text value. The longest valid ones are peer addresses and hex
/// signatures.
pub(crate) const TEXT_BYTES_MAX: usize = 1024;

/// Key with an example value for error messages.
#[derive(Clone, Copy)]
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) example: &'static str,
}

/// Table with its path in the document.
#[derive(Clone, Copy)]
pub(crate) struct Section<'t> {
    table: &'t DeTable<'t>,
    position: Position,
}

#[derive(Clone, Copy)]
enum Position {
    Root,
    Table(&'static str),
    Item(&'static str, usize),
}

impl<'t> Section<'t> {
    pub(crate) fn root(table: &'t DeTable<'t>) -> Self {
        let at = Position::Root;
        Self {
            table,
            position: at,
        }
    }

    /// Returns the path of a key. It is built on demand, because most documents have no
    /// errors.
    pub(crate) fn field_path(&self, key: impl Into<std::borrow::Cow<'static, str>>) -> FieldPath {
        let own = match self.position {
            Position::Root => FieldPath::root(),
            Position::Table(name) => FieldPath::of(name),
            Position::Item(list, index) => FieldPath::of(list).index(index),
        };
        own.key(key)
    }

    pub(crate) fn get(&self, key: &str) -> Option<&'t Spanned<DeValue<'t>>> {
        self.table.get(key)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &'t str> {
        self.table.keys().map(|key| key.get_ref().as_ref())
    }

    /// Reports the keys that are not in `known`.
    pub(crate) fn check_keys(&self, known: &[&'static str], report: &mut ErrorCollector<'_>) {
        self.check_keys_except(&[], known, report);
    }

    /// Reports the keys that are neither in `known` nor already reported.
    pub(crate) fn check_keys_except(
        &self,
        reported: &[&str],
        known: &[&'static str],
        report: &mut ErrorCollector<'_>,
    ) {
        let unknown = |key: &&str| !known.contains(key) && !reported.contains(key);
        for key in self.keys().filter(unknown) {
            let suggestion = suggest(key, known);
            report.report(
                &self.field_path(key.to_owned()),
                Problem::UnknownKey { suggestion },
            );
        }
    }

    /// Returns the value of a required key.
    pub(crate) fn required(
        &self,
        key: Key,
        report: &mut ErrorCollector<'_>,
    ) -> Option<&'t Spanned<DeValue<'t>>> {
        let value = self.get(key.name);
        if value.is_none() {
            let example = key.example;
            report.report(&self.field_path(key.name), Problem::MissingKey { example });
        }
        value
    }

    /// Returns the text of a required key.
    pub(crate) fn text(&self, key: Key, report: &mut ErrorCollector<'_>) -> Option<&'t str> {
        let value = self.required(key, report)?.get_ref();
        let text = as_text(value, key.example);
        text.map_err(|problem| report.report(&self.field_path(key.name), problem))
            .ok()
    }

    /// Returns the text of a required key, parsed with `parse`.
    pub(crate) fn parsed<T>(
        &self,
        key: Key,
        parse: impl Fn(&str) -> Result<T, Problem>,
        report: &mut ErrorCollector<'_>,
    ) -> Option<T> {
        let text = self.text(key, report)?;
        parse(text)
            .map_err(|problem| report.report(&self.field_path(key.name), problem))
            .ok()
    }

    /// Returns a table below the root, or `None` if it is missing.
    pub(crate) fn table(&self, key: Key, report: &mut ErrorCollector<'_>) -> Option<Section<'t>> {
        match self.get(key.name)?.get_ref() {
            DeValue::Table(table) => Some(Section {
                table,
                position: Position::Table(key.name),
            }),
            other => {
                report.report(&self.field_path(key.name), wrong_type(key.example, other));
                None
            }
        }
    }

    /// Returns a list, or an empty one if it is missing.
    pub(crate) fn list(
        &self,
        key: Key,
        report: &mut ErrorCollector<'_>,
    ) -> &'t [Spanned<DeValue<'t>>] {
        match self.get(key.name).map(Spanned::get_ref) {
            None => &[],
            Some(DeValue::Array(list)) => DeArray::as_ref(list),
            Some(other) => {
                report.report(&self.field_path(key.name), wrong_type(key.example, other));
                &[]
            }
        }
    }

    /// Returns the tables of a list below the root, with `None` for entries that are not
    /// tables.
    pub(crate) fn items(
        &self,
        key: Key,
        report: &mut ErrorCollector<'_>,
    ) -> Vec<Option<Section<'t>>> {
        let list = self.list(key, report).iter().enumerate();
        let item = |(index, value): (usize, &'t Spanned<DeValue<'t>>)| match value.get_ref() {
            DeValue::Table(table) => Some(Section {
                table,
                position: Position::Item(key.name, index),
            }),
            other => {
                let path = self.field_path(key.name).index(index);
                report.report(&path, wrong_type(key.example, other));
                None
            }
        };
        list.map(item).collect()
    }

    /// Returns the number for a limit, or its default if the key is missing.
    pub(crate) fn number(&self, limit: &Limit, report: &mut ErrorCollector<'_>) -> Option<u128> {
        match self.get(limit.key) {
            None => Some(limit.default_number()),
            Some(value) => read_number(limit.unit, value.get_ref())
                .map_err(|problem| report.report(&self.field_path(limit.key), problem))
                .ok(),
        }
    }
}

pub(crate) fn read_number(unit: Unit, value: &DeValue<'_>) -> Result<u128, Problem> {
    let example = match unit {
        Unit::Bytes => "\"64KiB\" or 65536",
        Unit::Milliseconds => "\"500ms\"",
        Unit::Plain => "1000",
        Unit::Period => "\"2d\"",
        Unit::Tokens => "\"1000.5\"",
        Unit::Percent => "\"5%\"",
        Unit::Choice(_) => "a name in quotes",
    };
    match (unit, value) {
        (Unit::Milliseconds, DeValue::String(_)) => parse_duration(as_text(value, example)?),
        (Unit::Period | Unit::Tokens | Unit::Percent | Unit::Choice(_), _) => {
            unit.parse(as_text(value, example)?)
        }
        (Unit::Bytes, DeValue::String(_)) => parse_size(as_text(value, example)?),
        (Unit::Bytes | Unit::Plain, DeValue::Integer(integer)) => read_integer(integer),
        _ => Err(wrong_type(example, value)),
    }
}

/// Reads an integer. On overflow it saturates, and every limit rejects it.
fn read_integer(integer: &DeInteger<'_>) -> Result<u128, Problem> {
    if integer.as_str().starts_with('-') {
        return Err(Problem::Negative);
    }
    Ok(u128::from_str_radix(integer.as_str(), integer.radix()).unwrap_or(u128::MAX))
}

/// Returns a text value that is not too long.
pub(crate) fn as_text<'v>(
    value: &'v DeValue<'_>,
    example: &'static str,
) -> Result<&'v str, Problem> {
    let text = value.as_str().ok_or_else(|| wrong_type(example, value))?;
    let found = text.len();
    if found > TEXT_BYTES_MAX {
        return Err(Problem::TextTooLong { found });
    }
    Ok(text)
}

pub(crate) fn wrong_type(example: &'static str, value: &DeValue<'_>) -> Problem {
    let found = match value {
        DeValue::String(_) => "a text",
        DeValue::Integer(_) => "an integer",
        DeValue::Float(_) => "a decimal number",
        DeValue::Boolean(_) => "true or false",
        DeValue::Datetime(_) => "a date or time",
        DeValue::Array(_) => "a list",
        DeValue::Table(_) => "a table",
    };
    Problem::WrongType { example, found }
}
