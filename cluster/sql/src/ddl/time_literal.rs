//! Literals whose values depend on the clock or the time zone, such as `'today'` or `'2026-01-01'::timestamptz`.
//!
//! A definition keeps the values that they had in its statement. Its deparsed text has those values, so it is
//! stored instead.

use pyralog_parser::{parse_expression, parse_query};
use pyralog_types::SqlError;

use super::view::stored_query;
use crate::catalog::{Table, View};
use crate::deparse::{deparse_expression, deparse_view};
use crate::session::Environment;

/// Returns the deparsed form of a text, if it may have such literals.
fn deparse_if_needed(text: &str, deparse: impl FnOnce() -> String) -> Option<String> {
    if !text.contains('\'') {
        return None;
    }
    let (text, deparsed) = (text.to_ascii_lowercase(), deparse());
    let reads_clock = ["now", "today", "tomorrow", "yesterday"]
        .iter()
        .any(|word| {
            text.split('\'')
                .skip(1)
                .step_by(2)
                .any(|literal| literal.contains(word))
        });
    let has_time = deparsed.contains("'::time") || deparsed.contains("'::date");
    (has_time && (reads_clock || deparsed.contains(" with time zone"))).then_some(deparsed)
}

/// Fixes the literals in an expression of a table. The environment has the search path of the table.
pub(super) fn fix_expression_times(
    text: String,
    table: &Table,
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    match deparse_if_needed(&text, || {
        deparse_expression(&text, Some(table), false, environment)
    }) {
        Some(deparsed) => Ok(parse_expression(&deparsed)?.to_string()),
        None => Ok(text),
    }
}

/// Fixes the literals in the query of a view.
pub(super) fn fix_view_times(
    mut view: View,
    environment: &Environment<'_>,
) -> Result<View, SqlError> {
    if let Some(deparsed) =
        deparse_if_needed(&view.query, || deparse_view(&view, false, 0, environment))
    {
        let query = parse_query(deparsed.trim_end_matches(';'))?;
        view.query = stored_query(&query, environment)?;
    }
    Ok(view)
}
