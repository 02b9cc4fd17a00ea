//! Functions and operators of `jsonb` and `json`.

mod build;
mod change;
mod source;

use std::sync::Arc;

pub(super) use pyralog_types::scalar::json::to_text;
use pyralog_types::scalar::json::{find_key, has_key, kind};
use pyralog_types::size::{jsonb_bytes, jsonb_text_bytes};
use pyralog_types::{Datum, Jsonb, JsonbArray, JsonbObject, JsonbTooDeep, SqlError, Text};

pub(super) use self::build::{aggregate_array, key_text, to_json, to_jsonb};
pub(super) use self::change::remove;

use self::build::{build_array, build_object, object_of_texts, value_to_json};
use self::change::{Change, change};
use self::source::JsonText;
use super::array::array;
use super::{Functions, bool, int4, integer, text, text_datum, unexpected};
use crate::expression::evaluate::{Evaluator, Invocation};
use crate::query::BYTES_PER_UNIT;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("->", get),
    ("->>", get),
    ("#>", get_path),
    ("#>>", get_path),
    ("json_extract_path", get_path),
    ("json_extract_path_text", get_path),
    ("jsonb_extract_path", get_path),
    ("jsonb_extract_path_text", get_path),
    ("#-", |_, arguments| {
        change(&arguments[0], &arguments[1], &Change::Delete)
    }),
    ("?", |_, arguments| {
        Ok(Datum::Bool(has_key(
            jsonb(&arguments[0])?,
            text(&arguments[1])?,
        )))
    }),
    ("?|", has_keys),
    ("?&", has_keys),
    ("to_json", value_to_json),
    ("row_to_json", value_to_json),
    ("array_to_json", value_to_json),
    ("to_jsonb", |invocation, arguments| {
        let environment = invocation.evaluator.environment;
        let value = to_jsonb(&arguments[0], &invocation.types.arguments[0], environment)?;
        Ok(jsonb_datum(value))
    }),
    ("json_build_array", build_array),
    ("jsonb_build_array", build_array),
    ("json_build_object", build_object),
    ("jsonb_build_object", build_object),
    ("json_object", object_of_texts),
    ("jsonb_object", object_of_texts),
    ("json_array_length", array_length),
    ("jsonb_array_length", array_length),
    ("json_typeof", |_, arguments| {
        text_datum(source::kind(text(&arguments[0])?))
    }),
    ("jsonb_typeof", |_, arguments| {
        text_datum(kind(jsonb(&arguments[0])?))
    }),
    ("json_strip_nulls", |invocation, arguments| {
        Jsonb::check_strings(text(&arguments[0])?)?;
        text_datum(source::strip_nulls(
            text(&arguments[0])?,
            invocation.evaluator,
        )?)
    }),
    ("jsonb_strip_nulls", |_, arguments| {
        Ok(jsonb_datum(strip_nulls(jsonb(&arguments[0])?)?))
    }),
    ("jsonb_pretty", |_, arguments| {
        let mut pretty = String::new();
        write_pretty(jsonb(&arguments[0])?, 0, &mut pretty);
        text_datum(pretty)
    }),
    ("jsonb_set", |_, arguments| {
        let change = Change::Set {
            value: jsonb(&arguments[2])?,
            can_create: bool(&arguments[3])?,
        };
        change::change(&arguments[0], &arguments[1], &change)
    }),
    ("jsonb_insert", |_, arguments| {
        let change = Change::Insert {
            value: jsonb(&arguments[2])?,
            is_after: bool(&arguments[3])?,
        };
        change::change(&arguments[0], &arguments[1], &change)
    }),
];

fn jsonb(datum: &Datum) -> Result<&Jsonb, SqlError> {
    match datum {
        Datum::Jsonb(value) => Ok(value),
        other => Err(unexpected(other)),
    }
}

pub(super) fn jsonb_datum(value: Jsonb) -> Datum {
    Datum::Jsonb(Arc::new(value))
}

fn too_deep(_: JsonbTooDeep) -> SqlError {
    pyralog_types::InputError::Depth.into()
}

pub(super) fn new_array(items: Vec<Jsonb>) -> Result<Jsonb, SqlError> {
    JsonbArray::new(items).map(Jsonb::Array).map_err(too_deep)
}

pub(super) fn new_object(entries: Vec<(Text, Jsonb)>) -> Result<Jsonb, SqlError> {
    JsonbObject::new(entries)
        .map(Jsonb::Object)
        .map_err(too_deep)
}

/// Returns the keys in an array, without nulls.
fn keys(datum: &Datum) -> Result<Vec<&str>, SqlError> {
    let keys = array(datum)?.elements().iter();
    keys.filter(|key| !key.is_null()).map(text).collect()
}

fn item_index(length: usize, index: i64) -> Option<usize> {
    let length = i64::try_from(length).ok()?;
    let index = if index < 0 { index + length } else { index };
    usize::try_from(index).ok().filter(|_| index < length)
}

fn find_index(value: &Jsonb, index: i64) -> Option<&Jsonb> {
    let Jsonb::Array(array) = value else {
        return None;
    };
    let items = array.items();
    item_index(items.len(), index).map(|index| &items[index])
}

/// Like [`to_text`], for a lookup, which has not been charged for the size of its argument.
fn found_text(invocation: &Invocation<'_>, value: &Jsonb) -> Outcome {
    if !matches!(value, Jsonb::String(_)) {
        invocation.charge_bytes(jsonb_text_bytes(value, 0))?;
    }
    Ok(to_text(value))
}

/// Returns the value at a key or index: `->` and `->>`.
fn get(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let is_text = invocation.name == "->>";
    let (key, index) = match &arguments[1] {
        Datum::Text(key) => (Some(&**key), None),
        index => (None, Some(integer(index)?)),
    };
    if let Datum::Text(source) = &arguments[0] {
        Jsonb::check_strings(source)?;
        let found = source::find(source, key, index);
        let found = found.and_then(|found| {
            if is_text {
                source::to_text(found)
            } else {
                Some(found.to_owned())
            }
        });
        return found.map_or(Ok(Datum::Null), text_datum);
    }
    let value = jsonb(&arguments[0])?;
    let found = match (key, index) {
        (Some(key), _) => find_key(value, key),
        (_, Some(index)) => match value {
            Jsonb::Array(_) => find_index(value, index),
            // A scalar counts as an array with one item.
            Jsonb::Object(_) => None,
            scalar => Some(scalar).filter(|_| matches!(index, -1 | 0)),
        },
        _ => None,
    };
    Ok(match found {
        None => Datum::Null,
        Some(found) if is_text => found_text(invocation, found)?,
        Some(found) => jsonb_datum(found.clone()),
    })
}

/// Returns the value at a path: `#>` and `#>>`.
fn get_path(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let is_text = invocation.name == "#>>" || invocation.name.ends_with("_text");
    let keys: Vec<&str> = if let [_, Datum::Array(array)] = arguments {
        if array.elements().iter().any(Datum::is_null) {
            return Ok(Datum::Null);
        }
        keys(&arguments[1])?
    } else {
        arguments[1..].iter().map(text).collect::<Result<_, _>>()?
    };
    if let Datum::Text(source) = &arguments[0] {
        Jsonb::check_strings(source)?;
        let mut found = Some(source.trim_matches([' ', '\t', '\n', '\r']));
        for key in keys {
            invocation
                .evaluator
                .charge(found.map_or(0, str::len) / BYTES_PER_UNIT)?;
            let index = key.trim_start().parse().ok();
            found = found.and_then(|found| source::find(found, Some(key), index));
        }
        let found = found.and_then(|found| {
            if is_text {
                source::to_text(found)
            } else {
                Some(found.to_owned())
            }
        });
        return found.map_or(Ok(Datum::Null), text_datum);
    }
    let mut found = Some(jsonb(&arguments[0])?);
    for key in keys {
        found = found.and_then(|found| match found {
            Jsonb::Array(_) => find_index(found, key.trim_start().parse().ok()?),
            found => find_key(found, key),
        });
    }
    Ok(match found {
        None => Datum::Null,
        Some(found) if is_text => found_text(invocation, found)?,
        Some(found) => jsonb_datum(found.clone()),
    })
}

/// Returns the value at subscripts: `value['key'][1]`.
pub(super) fn subscript(value: &Jsonb, subscripts: &[Datum]) -> Datum {
    let mut found = Some(value);
    for subscript in subscripts {
        found = found.and_then(|found| match subscript {
            Datum::Text(key) => match found {
                Jsonb::Array(_) => find_index(found, key.trim_start().parse().ok()?),
                found => find_key(found, key),
            },
            index => {
                let index = integer(index).ok()?;
                match found {
                    Jsonb::Array(_) => find_index(found, index),
                    found => find_key(found, &index.to_string()),
                }
            }
        });
    }
    found.map_or(Datum::Null, |found| jsonb_datum(found.clone()))
}

/// Reports whether a value has any of some keys, or all: `?|` and `?&`.
fn has_keys(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let value = jsonb(&arguments[0])?;
    let decisive = invocation.name == "?|";
    for key in keys(&arguments[1])? {
        let is_scan = matches!(value, Jsonb::Array(_));
        invocation.evaluator.charge(if is_scan {
            jsonb_bytes(value) / BYTES_PER_UNIT
        } else {
            1
        })?;
        if has_key(value, key) == decisive {
            return Ok(Datum::Bool(decisive));
        }
    }
    Ok(Datum::Bool(!decisive))
}

/// Reports whether a value contains another: `@>`.
pub(super) fn contains(
    value: &Jsonb,
    part: &Jsonb,
    evaluator: &Evaluator<'_>,
) -> Result<bool, SqlError> {
    match value {
        // An array contains a scalar that is one of its items, at the top only.
        Jsonb::Array(array) if !matches!(part, Jsonb::Array(_) | Jsonb::Object(_)) => {
            any_contains(array.items(), part, evaluator)
        }
        _ => contains_nested(value, part, evaluator),
    }
}

fn any_contains<'a>(
    values: impl IntoIterator<Item = &'a Jsonb>,
    part: &Jsonb,
    evaluator: &Evaluator<'_>,
) -> Result<bool, SqlError> {
    for value in values {
        if contains_nested(value, part, evaluator)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn contains_nested(
    value: &Jsonb,
    part: &Jsonb,
    evaluator: &Evaluator<'_>,
) -> Result<bool, SqlError> {
    evaluator.charge(1)?;
    match (value, part) {
        (Jsonb::Object(_), Jsonb::Object(part)) => {
            for (key, part) in part.entries() {
                evaluator.count_read(key.len())?;
                if !any_contains(find_key(value, key), part, evaluator)? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (Jsonb::Array(value), Jsonb::Array(part)) => {
            for part in part.items() {
                if !any_contains(value.items(), part, evaluator)? {
                    return Ok(false);
                }
            }
            Ok(true)
        }
        (Jsonb::Array(_) | Jsonb::Object(_), _) | (_, Jsonb::Array(_) | Jsonb::Object(_)) => {
            Ok(false)
        }
        (value, part) => {
            evaluator.count_read(jsonb_bytes(part))?;
            Ok(value == part)
        }
    }
}

/// Joins two values: `||`.
pub(super) fn concatenate(one: &Jsonb, two: &Jsonb) -> Outcome {
    if let (Jsonb::Object(one), Jsonb::Object(two)) = (one, two) {
        let entries = [one.entries(), two.entries()].concat();
        return new_object(entries).map(jsonb_datum);
    }
    let items = |value: &Jsonb| match value {
        Jsonb::Array(array) => array.items().to_vec(),
        value => vec![value.clone()],
    };
    new_array([items(one), items(two)].concat()).map(jsonb_datum)
}

fn strip_nulls(value: &Jsonb) -> Result<Jsonb, SqlError> {
    match value {
        Jsonb::Array(array) => new_array(
            array
                .items()
                .iter()
                .map(strip_nulls)
                .collect::<Result<_, _>>()?,
        ),
        Jsonb::Object(object) => {
            let entries = object.entries().iter();
            let entries = entries.filter(|(_, value)| !matches!(value, Jsonb::Null));
            let entries = entries.map(|(key, value)| Ok((key.clone(), strip_nulls(value)?)));
            new_object(entries.collect::<Result<_, SqlError>>()?)
        }
        value => Ok(value.clone()),
    }
}

fn write_pretty(value: &Jsonb, depth: usize, pretty: &mut String) {
    let line = |depth: usize, pretty: &mut String| {
        pretty.push('\n');
        pretty.push_str(&"    ".repeat(depth));
    };
    match value {
        Jsonb::Array(array) => {
            pretty.push('[');
            for (index, item) in array.items().iter().enumerate() {
                pretty.push_str(if index == 0 { "" } else { "," });
                line(depth + 1, pretty);
                write_pretty(item, depth + 1, pretty);
            }
            line(depth, pretty);
            pretty.push(']');
        }
        Jsonb::Object(object) => {
            pretty.push('{');
            for (index, (key, value)) in object.entries().iter().enumerate() {
                pretty.push_str(if index == 0 { "" } else { "," });
                line(depth + 1, pretty);
                pretty.push_str(&Jsonb::String(key.clone()).to_string());
                pretty.push_str(": ");
                write_pretty(value, depth + 1, pretty);
            }
            line(depth, pretty);
            pretty.push('}');
        }
        value => pretty.push_str(&value.to_string()),
    }
}

fn array_length(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (length, is_object) = match &arguments[0] {
        Datum::Text(source) => match source::divide(source) {
            JsonText::Array(items) => (Some(items.len()), false),
            JsonText::Object(_) => (None, true),
            JsonText::Scalar(_) => (None, false),
        },
        value => match jsonb(value)? {
            Jsonb::Array(array) => (Some(array.items().len()), false),
            value => (None, matches!(value, Jsonb::Object(_))),
        },
    };
    let kind = if is_object { "a non-array" } else { "a scalar" };
    let message = format!("cannot get array length of {kind}");
    int4(length.ok_or_else(|| SqlError::parameter(message))?)
}

/// Returns the items of an array, or the keys and values of an object, for a set.
pub(super) fn elements(name: &str, value: &Datum) -> Result<Vec<Datum>, SqlError> {
    let is_text = name.ends_with("_text");
    let plural = |what: &str| SqlError::parameter(format!("cannot call {name} on {what}"));
    if let Datum::Text(source) = value {
        if name != "json_array_elements" {
            Jsonb::check_strings(source)?;
        }
        let item = |item: &str| {
            let item = if is_text {
                source::to_text(item)
            } else {
                Some(item.to_owned())
            };
            item.map_or(Ok(Datum::Null), text_datum)
        };
        return match source::divide(source) {
            JsonText::Array(items) if name.contains("array") => {
                items.into_iter().map(item).collect()
            }
            JsonText::Object(entries) if name.contains("keys") => entries
                .into_iter()
                .map(|(key, _)| text_datum(key))
                .collect(),
            JsonText::Object(entries) if name.contains("each") => {
                let entries = entries.into_iter();
                let entries = entries
                    .map(|(key, value)| Ok(Datum::Record([text_datum(key)?, item(value)?].into())));
                entries.collect()
            }
            JsonText::Scalar(_) => Err(plural("a scalar")),
            JsonText::Array(_) => Err(plural("an array")),
            JsonText::Object(_) => Err(plural("a non-array")),
        };
    }
    let item = |item: &Jsonb| {
        if is_text {
            to_text(item)
        } else {
            jsonb_datum(item.clone())
        }
    };
    match jsonb(value)? {
        Jsonb::Array(array) if name.contains("array") => {
            Ok(array.items().iter().map(item).collect())
        }
        Jsonb::Object(object) if name.contains("keys") => Ok(object
            .entries()
            .iter()
            .map(|(key, _)| Datum::Text(key.clone()))
            .collect()),
        Jsonb::Object(object) if name.contains("each") => {
            let entries = object.entries().iter();
            let entries = entries
                .map(|(key, value)| Datum::Record([Datum::Text(key.clone()), item(value)].into()));
            Ok(entries.collect())
        }
        Jsonb::Array(_) => Err(plural("an array")),
        Jsonb::Object(_) => Err(plural("a non-array")),
        _ => Err(plural("a scalar")),
    }
}
