//! Keywords, and quoting of identifiers.

use std::collections::BTreeMap;
use std::sync::LazyLock;

/// Words of PostgreSQL 15 with their categories: *unreserved*, *column name*, *type or function*,
/// *reserved*; and whether they can be a column label without `AS`.
static KEYWORDS: LazyLock<BTreeMap<&str, (char, bool)>> = LazyLock::new(|| {
    let lines = include_str!("keywords.txt").lines();
    let keywords = lines.filter_map(|line| {
        let mut parts = line.split(' ');
        let word = parts.next()?;
        let category = parts.next()?.chars().next()?;
        Some((word, (category, parts.next()? == "t")))
    });
    keywords.collect()
});

/// Returns the keywords with their categories, and whether they can be labels without `AS`.
pub fn keywords() -> impl Iterator<Item = (&'static str, char, bool)> {
    let keywords = KEYWORDS.iter();
    keywords.map(|(word, (category, is_bare))| (*word, *category, *is_bare))
}

/// Quotes an identifier, if it needs quotes.
pub fn quote_identifier(name: &str) -> String {
    let is_start = |first: char| first.is_ascii_lowercase() || first == '_';
    let is_plain = name.starts_with(is_start)
        && name
            .chars()
            .all(|next| is_start(next) || next.is_ascii_digit())
        && KEYWORDS
            .get(name)
            .is_none_or(|(category, _)| *category == 'U');
    if is_plain {
        name.to_owned()
    } else {
        format!("\"{}\"", name.replace('"', "\"\""))
    }
}

/// Reports whether a keyword can be the name of a function, but not of a column.
pub(crate) fn is_function_keyword(word: &str) -> bool {
    matches!(KEYWORDS.get(word), Some(('T', _)))
}

/// Reports whether a word in lower case is a keyword of the grammar, but not of PostgreSQL 15.
#[rustfmt::skip]
pub(crate) fn is_later_keyword(word: &[u8]) -> bool {
    matches!(
        word,
        b"absent" | b"conditional" | b"empty" | b"enforced" | b"error" | b"format" | b"indent" | b"json"
            | b"json_array" | b"json_arrayagg" | b"json_exists" | b"json_object" | b"json_objectagg"
            | b"json_query" | b"json_scalar" | b"json_serialize" | b"json_table" | b"json_value" | b"keep"
            | b"keys" | b"merge_action" | b"nested" | b"objects" | b"omit" | b"path" | b"period" | b"plan"
            | b"quotes" | b"scalar" | b"source" | b"string" | b"system_user" | b"target" | b"unconditional"
            | b"virtual"
    )
}
