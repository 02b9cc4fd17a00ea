//! Access to `json`, which keeps the text of a value with its blanks, order and repeated keys.

use pyralog_types::{Jsonb, SqlError};

use crate::expression::Evaluator;
use crate::query::BYTES_PER_UNIT;

/// Value of a JSON text, divided once.
pub(super) enum JsonText<'text> {
    Object(Vec<(String, &'text str)>),
    Array(Vec<&'text str>),
    Scalar(&'text str),
}

/// Divides a valid JSON text into the parts of its outermost value.
pub(super) fn divide(text: &str) -> JsonText<'_> {
    let text = text.trim_matches([' ', '\t', '\n', '\r']);
    let inner = |open: char, close: char| text.strip_prefix(open)?.strip_suffix(close);
    if let Some(inner) = inner('[', ']') {
        return JsonText::Array(split_parts(inner, ','));
    }
    let Some(inner) = inner('{', '}') else {
        return JsonText::Scalar(text);
    };
    let entries = split_parts(inner, ',').into_iter().filter_map(|entry| {
        let (key, value) = match split_parts(entry, ':').as_slice() {
            [key, ..] => (*key, entry[key.len()..].trim_start()),
            [] => return None,
        };
        let value = value
            .strip_prefix(':')?
            .trim_matches([' ', '\t', '\n', '\r']);
        Some((string_value(key), value))
    });
    JsonText::Object(entries.collect())
}

/// Returns the name of the type of the outermost value.
pub(super) fn kind(text: &str) -> &'static str {
    match text.trim_start().chars().next() {
        Some('{') => "object",
        Some('[') => "array",
        Some('"') => "string",
        Some('t' | 'f') => "boolean",
        Some('n') => "null",
        _ => "number",
    }
}

/// Splits at separators that are in no string, array or object.
fn split_parts(text: &str, separator: char) -> Vec<&str> {
    let mut parts = Vec::new();
    let (mut depth, mut is_string, mut is_escaped, mut start) = (0_usize, false, false, 0);
    for (index, next) in text.char_indices() {
        if is_string {
            is_string = is_escaped || next != '"';
            is_escaped = !is_escaped && next == '\\';
            continue;
        }
        match next {
            '"' => is_string = true,
            '[' | '{' => depth += 1,
            ']' | '}' => depth = depth.saturating_sub(1),
            _ if next == separator && depth == 0 => {
                parts.push(text[start..index].trim_matches([' ', '\t', '\n', '\r']));
                start = index + 1;
            }
            _ => {}
        }
    }
    let last = text[start..].trim_matches([' ', '\t', '\n', '\r']);
    if !last.is_empty() || !parts.is_empty() {
        parts.push(last);
    }
    parts
}

/// Returns the characters of a JSON string.
pub(super) fn string_value(text: &str) -> String {
    match text.parse::<Jsonb>() {
        Ok(Jsonb::String(value)) => value.to_string(),
        _ => text.to_owned(),
    }
}

/// Returns a value as text: strings without quotes, and nothing for `null`.
pub(super) fn to_text(value: &str) -> Option<String> {
    match value {
        "null" => None,
        value if value.starts_with('"') => Some(string_value(value)),
        value => Some(value.to_owned()),
    }
}

/// Returns the value at a key or index.
pub(super) fn find<'text>(
    text: &'text str,
    key: Option<&str>,
    index: Option<i64>,
) -> Option<&'text str> {
    match (divide(text), key, index) {
        (JsonText::Object(entries), Some(key), _) => {
            let mut entries = entries.into_iter().rev();
            entries
                .find(|(found, _)| found == key)
                .map(|(_, value)| value)
        }
        (JsonText::Array(items), _, Some(index)) => {
            let length = i64::try_from(items.len()).ok()?;
            let index = if index < 0 { index + length } else { index };
            items.get(usize::try_from(index).ok()?).copied()
        }
        _ => None,
    }
}

/// Returns the value without entries that are `null`.
pub(super) fn strip_nulls(text: &str, evaluator: &Evaluator<'_>) -> Result<String, SqlError> {
    // Each level reads its text again.
    evaluator.charge(1 + text.len() / BYTES_PER_UNIT)?;
    let stripped = match divide(text) {
        JsonText::Scalar(value) if value.starts_with('"') => value.parse::<Jsonb>()?.to_string(),
        JsonText::Scalar(value) => value.to_owned(),
        JsonText::Array(items) => {
            let items = items.into_iter().map(|item| strip_nulls(item, evaluator));
            format!("[{}]", items.collect::<Result<Vec<_>, _>>()?.join(","))
        }
        JsonText::Object(entries) => {
            let entries = entries.into_iter().filter(|(_, value)| *value != "null");
            let entries = entries.map(|(key, value)| {
                let key = Jsonb::String(crate::expression::convert::new_text(&key));
                Ok::<_, SqlError>(format!("{key}:{}", strip_nulls(value, evaluator)?))
            });
            format!("{{{}}}", entries.collect::<Result<Vec<_>, _>>()?.join(","))
        }
    };
    evaluator.count_read(stripped.len())?;
    Ok(stripped)
}
