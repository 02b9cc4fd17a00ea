//! `LIKE`, `SIMILAR TO` and the operators of regular expressions.

use pyralog_types::regex::Flags;
use pyralog_types::scalar::string::{LikeMode, match_like};
use pyralog_types::{Datum, SqlError, SqlState};

use super::regex;
use super::{Functions, bytes, text, text_datum};
use crate::expression::evaluate::Invocation;

pub(super) const FUNCTIONS: Functions = &[
    ("~~", like),
    ("like", like),
    ("!~~", like),
    ("notlike", like),
    ("~~*", like),
    ("!~~*", like),
    ("!~", matches),
    ("~*", matches),
    ("!~*", matches),
    ("like_escape", like_escape),
    ("similar_to_escape", similar_to_escape),
    ("regexp_count", regex::count),
    ("regexp_instr", regex::position),
    ("regexp_like", regex::is_match),
    ("regexp_match", regex::first_match),
    ("regexp_replace", regex::replace),
    ("regexp_split_to_array", regex::split_to_array),
    ("regexp_substr", regex::substring_at),
];

/// Matches a regular expression, or inverts the bits of an integer: both are `~`.
pub(super) fn match_or_invert(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
) -> Result<Datum, SqlError> {
    match arguments {
        [Datum::Int2(number)] => Ok(Datum::Int2(!number)),
        [Datum::Int4(number)] => Ok(Datum::Int4(!number)),
        [Datum::Int8(number)] => Ok(Datum::Int8(!number)),
        _ => matches(invocation, arguments),
    }
}

fn matches(invocation: &Invocation<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let flags = Flags::of_operator(invocation.name.ends_with('*'));
    let subject: &str = match &arguments[0] {
        // Padding counts here.
        Datum::Char(subject) => subject,
        other => text(other)?,
    };
    let is_match = regex::has_match(invocation, subject, text(&arguments[1])?, flags)?;
    Ok(Datum::Bool(is_match != invocation.name.starts_with('!')))
}

fn like(invocation: &Invocation<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let mode = match arguments[0] {
        Datum::Bytea(_) => LikeMode::Bytes,
        _ if invocation.name.ends_with('*') => LikeMode::IgnoreCase,
        _ => LikeMode::Text,
    };
    let is_negated = invocation.name.starts_with(['!', 'n']);
    let (subject, pattern) = match arguments {
        [Datum::Bytea(subject), Datum::Bytea(pattern)] => (&**subject, &**pattern),
        // Padding counts here.
        [Datum::Char(subject), pattern] => (subject.as_bytes(), text(pattern)?.as_bytes()),
        _ => (
            text(&arguments[0])?.as_bytes(),
            text(&arguments[1])?.as_bytes(),
        ),
    };
    let cost = subject.len().saturating_mul(pattern.len()) / 1_024;
    let evaluator = invocation.evaluator;
    evaluator.charge(cost)?;
    let check = || evaluator.environment.session.check_canceled();
    let is_match = match_like(subject, pattern, mode, &check)?;
    Ok(Datum::Bool(is_match != is_negated))
}

pub(super) fn escape_character(escape: &str) -> Result<Option<char>, SqlError> {
    let mut characters = escape.chars();
    match (characters.next(), characters.next()) {
        (escape, None) => Ok(escape),
        _ => Err(
            SqlError::new(SqlState::ESCAPE_SEQUENCE, "invalid escape string")
                .with_hint("Escape string must be empty or one character."),
        ),
    }
}

/// Replaces the escape character of a pattern by a backslash.
fn like_escape(_: &Invocation<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    if matches!(arguments[0], Datum::Bytea(_)) {
        // Each byte counts as a character.
        let characters = |datum: &Datum| -> Result<String, SqlError> {
            Ok(bytes(datum)?.iter().map(|byte| char::from(*byte)).collect())
        };
        let escaped = replace_escape(&characters(&arguments[0])?, &characters(&arguments[1])?)?;
        let bytes = escaped
            .chars()
            .map(|next| u8::try_from(next).unwrap_or(b'?'));
        return Ok(Datum::Bytea(bytes.collect()));
    }
    text_datum(replace_escape(text(&arguments[0])?, text(&arguments[1])?)?)
}

fn replace_escape(pattern: &str, escape: &str) -> Result<String, SqlError> {
    let escape = escape_character(escape)?;
    if escape == Some('\\') {
        return Ok(pattern.to_owned());
    }
    let mut escaped = String::with_capacity(pattern.len());
    let mut is_escaped = false;
    for next in pattern.chars() {
        if Some(next) == escape && !is_escaped {
            escaped.push('\\');
            is_escaped = true;
            continue;
        }
        if next == '\\' && !is_escaped {
            escaped.push('\\');
        }
        escaped.push(next);
        is_escaped = false;
    }
    Ok(escaped)
}

/// Converts a pattern of `SIMILAR TO` to a regular expression.
fn similar_to_escape(_: &Invocation<'_>, arguments: &[Datum]) -> Result<Datum, SqlError> {
    let escape = match arguments.get(1) {
        Some(escape) => escape_character(text(escape)?)?,
        None => Some('\\'),
    };
    text_datum(similar_regex(text(&arguments[0])?, escape)?)
}

/// Converts a pattern of `SIMILAR TO`. The escape character before a quote ends a part, of which
/// `substring` returns the second.
pub(super) fn similar_regex(pattern: &str, escape: Option<char>) -> Result<String, SqlError> {
    let mut regex = String::from("^(?:");
    // Classes such as `[:alpha:]` nest in brackets. A `]` that comes first is a member.
    let (mut bracket_depth, mut members_start) = (0_usize, 0);
    let mut quotes = 0;
    let mut characters = pattern.chars();
    while let Some(next) = characters.next() {
        if Some(next) == escape {
            match characters.next() {
                Some('"') if bracket_depth == 0 => {
                    if quotes == 2 {
                        let message = "SQL regular expression may not contain more than two escape-double-quote separators";
                        return Err(SqlError::new(SqlState::ESCAPE_USE, message));
                    }
                    regex.push_str(if quotes == 0 { "){1,1}?(" } else { "){1,1}(?:" });
                    quotes += 1;
                }
                Some(literal) => {
                    regex.push('\\');
                    regex.push(literal);
                }
                None => {}
            }
        } else if bracket_depth > 0 {
            match next {
                '\\' => regex.push('\\'),
                '[' => bracket_depth += 1,
                ']' if !matches!(&regex[members_start..], "" | "^") => bracket_depth -= 1,
                _ => {}
            }
            regex.push(next);
        } else {
            match next {
                '[' => {
                    regex.push('[');
                    (bracket_depth, members_start) = (1, regex.len());
                }
                '%' => regex.push_str(".*"),
                '_' => regex.push('.'),
                '(' => regex.push_str("(?:"),
                '\\' | '.' | '^' | '$' => {
                    regex.push('\\');
                    regex.push(next);
                }
                next => regex.push(next),
            }
        }
    }
    Ok(regex + ")$")
}

#[cfg(test)]
mod tests {
    use super::{LikeMode, match_like};

    #[test]
    fn hostile_pattern_ends_soon() {
        let subject = "a".repeat(20_000);
        let pattern = "%a".repeat(50) + "b";
        assert!(
            !match_like(
                subject.as_bytes(),
                pattern.as_bytes(),
                LikeMode::Text,
                &|| Ok(())
            )
            .unwrap()
        );
    }
}
