//! Lookups in `jsonb`.

use crate::{Datum, Jsonb, Text, compare_stored_keys};

/// Returns the result of `jsonb_typeof`.
pub fn kind(value: &Jsonb) -> &'static str {
    match value {
        Jsonb::Null => "null",
        Jsonb::Bool(_) => "boolean",
        Jsonb::Number(_) => "number",
        Jsonb::String(_) => "string",
        Jsonb::Array(_) => "array",
        Jsonb::Object(_) => "object",
    }
}

/// Returns the value of a key in an object.
pub fn find_key<'a>(value: &'a Jsonb, key: &str) -> Option<&'a Jsonb> {
    let Jsonb::Object(object) = value else {
        return None;
    };
    let entries = object.entries();
    let found = entries.binary_search_by(|(found, _)| compare_stored_keys(found, key));
    found.ok().map(|index| &entries[index].1)
}

/// Reports whether a document has a key or string at its top level: `?`.
pub fn has_key(value: &Jsonb, key: &str) -> bool {
    let is_key = |item: &Jsonb| matches!(item, Jsonb::String(text) if **text == *key);
    match value {
        Jsonb::Object(_) => find_key(value, key).is_some(),
        Jsonb::Array(array) => array.items().iter().any(is_key),
        value => is_key(value),
    }
}

/// Returns a value as text: strings without quotes, and nothing for `null`.
pub fn to_text(value: &Jsonb) -> Datum {
    match value {
        Jsonb::Null => Datum::Null,
        Jsonb::String(text) => Datum::Text(text.clone()),
        value => Datum::Text(Text::new(value.to_string()).expect("JSON has no NUL")),
    }
}
