//! Changes of parts of a `jsonb` value.

use std::collections::BTreeSet;

use pyralog_types::{Datum, Jsonb, SqlError, SqlState};

use super::{item_index, jsonb, jsonb_datum, new_array, new_object};
use crate::expression::convert::new_text;
use crate::expression::functions::array::flat_elements;
use crate::expression::functions::{integer, text};

type Outcome = Result<Datum, SqlError>;

/// Removes keys or an item: `-`.
pub(in crate::expression::functions) fn remove(value: &Jsonb, key: &Datum) -> Outcome {
    let keys = match key {
        Datum::Text(key) => BTreeSet::from([&**key]),
        Datum::Array(_) => {
            let keys = flat_elements(key)?.iter().filter(|key| !key.is_null());
            keys.map(text).collect::<Result<_, _>>()?
        }
        index => return remove_item(value, integer(index)?),
    };
    let changed = match value {
        Jsonb::Object(object) => {
            let entries = object.entries().iter();
            let kept = entries.filter(|(key, _)| !keys.contains(&&**key));
            new_object(kept.cloned().collect())?
        }
        Jsonb::Array(array) => {
            let is_removed =
                |item: &Jsonb| matches!(item, Jsonb::String(text) if keys.contains(&&**text));
            let kept = array.items().iter().filter(|item| !is_removed(item));
            new_array(kept.cloned().collect())?
        }
        _ => return Err(SqlError::parameter("cannot delete from scalar")),
    };
    Ok(jsonb_datum(changed))
}

fn remove_item(value: &Jsonb, index: i64) -> Outcome {
    let Jsonb::Array(array) = value else {
        let message = match value {
            Jsonb::Object(_) => "cannot delete from object using integer index",
            _ => "cannot delete from scalar",
        };
        return Err(SqlError::parameter(message));
    };
    let mut items = array.items().to_vec();
    if let Some(index) = item_index(items.len(), index) {
        items.remove(index);
    }
    new_array(items).map(jsonb_datum)
}

/// Change of the value at a path.
pub(super) enum Change<'a> {
    Delete,
    Set { value: &'a Jsonb, can_create: bool },
    Insert { value: &'a Jsonb, is_after: bool },
}

impl Change<'_> {
    /// Returns the value for a key or index that does not exist yet.
    const fn created(&self) -> Option<&Jsonb> {
        match self {
            Change::Set {
                value,
                can_create: true,
            }
            | Change::Insert { value, .. } => Some(value),
            _ => None,
        }
    }
}

/// Changes the value at a path.
pub(super) fn change(value: &Datum, path: &Datum, change: &Change<'_>) -> Outcome {
    let (value, path) = (jsonb(value)?, flat_elements(path)?);
    let is_empty = match value {
        Jsonb::Array(array) => array.items().is_empty(),
        Jsonb::Object(object) => object.entries().is_empty(),
        _ => {
            let verb = match change {
                Change::Delete => "delete",
                _ => "set",
            };
            return Err(SqlError::parameter(format!("cannot {verb} path in scalar")));
        }
    };
    if is_empty && change.created().is_none() {
        return Ok(jsonb_datum(value.clone()));
    }
    change_at(value, path, 1, change).map(jsonb_datum)
}

/// Changes a value within the changed one. `position` is the number of the next path element.
fn change_at(
    value: &Jsonb,
    path: &[Datum],
    position: usize,
    change: &Change<'_>,
) -> Result<Jsonb, SqlError> {
    let Some((key, rest)) = path.split_first() else {
        return Ok(value.clone());
    };
    if key.is_null() {
        let message = format!("path element at position {position} is null");
        return Err(SqlError::new(SqlState::NULL_NOT_ALLOWED, message));
    }
    let key = text(key)?;
    let is_last = rest.is_empty();
    match value {
        Jsonb::Object(object) => {
            let mut entries = object.entries().to_vec();
            let found = entries.iter().position(|(found, _)| **found == *key);
            match (found, change) {
                (Some(found), _) if !is_last => {
                    entries[found].1 = change_at(&entries[found].1, rest, position + 1, change)?;
                }
                (Some(found), Change::Delete) => drop(entries.remove(found)),
                (Some(found), Change::Set { value, .. }) => entries[found].1 = (*value).clone(),
                (Some(_), Change::Insert { .. }) => {
                    return Err(SqlError::parameter("cannot replace existing key")
                        .with_hint("Try using the function jsonb_set to replace key value."));
                }
                (None, _) => {
                    let created = change.created().filter(|_| is_last);
                    entries.extend(created.map(|value| (new_text(key), value.clone())));
                }
            }
            new_object(entries)
        }
        Jsonb::Array(array) => {
            let index: i32 = key.trim_start().parse().map_err(|_| {
                let message =
                    format!("path element at position {position} is not an integer: \"{key}\"");
                SqlError::new(SqlState::INVALID_TEXT, message)
            })?;
            let mut items = array.items().to_vec();
            match (item_index(items.len(), index.into()), change) {
                (Some(found), _) if !is_last => {
                    items[found] = change_at(&items[found], rest, position + 1, change)?;
                }
                (Some(found), Change::Delete) => drop(items.remove(found)),
                (Some(found), Change::Set { value, .. }) => items[found] = (*value).clone(),
                (Some(found), Change::Insert { value, is_after }) => {
                    items.insert(found + usize::from(*is_after), (*value).clone());
                }
                (None, _) => {
                    if let Some(value) = change.created().filter(|_| is_last) {
                        let end = if index < 0 { 0 } else { items.len() };
                        items.insert(end, value.clone());
                    }
                }
            }
            new_array(items)
        }
        value => Ok(value.clone()),
    }
}
