//! Functions of texts. Case and character classes are those of the collation `C`: ASCII.

use std::collections::BTreeMap;

use pyralog_types::scalar::string::{self, byte_at, find, negative_length};
use pyralog_types::{Datum, SqlError, SqlState};

use super::{
    Functions, array, bytes, integer, is_null_spread, regex, text, text_datum, to_usize, variadic,
};
use crate::expression::convert::convert;
use crate::expression::evaluate::Invocation;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

/// Length of a text whose translation is one unit of work.
const CHUNK_BYTES: usize = 32;

pub(super) const FUNCTIONS: Functions = &[
    ("ascii", |_, arguments| {
        let first = text(&arguments[0])?.chars().next();
        Ok(Datum::Int4(
            first.map_or(0, |first| (first as u32).cast_signed()),
        ))
    }),
    ("btrim", trim),
    ("ltrim", trim),
    ("rtrim", trim),
    ("char_length", |_, arguments| string::length(arguments)),
    ("character_length", |_, arguments| string::length(arguments)),
    ("length", |_, arguments| string::length(arguments)),
    ("chr", character),
    ("concat", concat),
    ("concat_ws", concat),
    ("initcap", |_, arguments| {
        let mut is_inside = false;
        let capitalize = |next: char| {
            let changed = if is_inside {
                next.to_ascii_lowercase()
            } else {
                next.to_ascii_uppercase()
            };
            is_inside = next.is_ascii_alphanumeric();
            changed
        };
        text_datum(
            text(&arguments[0])?
                .chars()
                .map(capitalize)
                .collect::<String>(),
        )
    }),
    ("left", |_, arguments| string::left(arguments)),
    ("right", |_, arguments| string::right(arguments)),
    ("lower", |_, arguments| string::lower(arguments)),
    ("upper", |_, arguments| string::upper(arguments)),
    ("lpad", pad),
    ("rpad", pad),
    ("overlay", overlay),
    ("position", |_, arguments| {
        find(&arguments[0], &arguments[1])
    }),
    ("strpos", |_, arguments| find(&arguments[0], &arguments[1])),
    ("repeat", |invocation, arguments| {
        let (subject, count) = (text(&arguments[0])?, to_usize(integer(&arguments[1])?));
        invocation.charge_bytes(subject.len().saturating_mul(count))?;
        text_datum(subject.repeat(count))
    }),
    ("replace", |invocation, arguments| {
        let (subject, from) = (text(&arguments[0])?, text(&arguments[1])?);
        let to = text(&arguments[2])?;
        if from.is_empty() {
            return text_datum(subject);
        }
        let count = subject.matches(from).count();
        invocation.charge_bytes(subject.len() + count.saturating_mul(to.len()))?;
        text_datum(subject.replace(from, to))
    }),
    ("reverse", |_, arguments| {
        text_datum(text(&arguments[0])?.chars().rev().collect::<String>())
    }),
    ("split_part", split_part),
    ("starts_with", |_, arguments| {
        Ok(Datum::Bool(
            text(&arguments[0])?.starts_with(text(&arguments[1])?),
        ))
    }),
    ("^@", |_, arguments| {
        Ok(Datum::Bool(
            text(&arguments[0])?.starts_with(text(&arguments[1])?),
        ))
    }),
    ("string_to_array", |_, arguments| {
        match split_string(arguments)? {
            Some(parts) => array::build(parts),
            None => Ok(Datum::Null),
        }
    }),
    ("substr", substring),
    ("substring", substring),
    ("to_hex", |_, arguments| {
        text_datum(match &arguments[0] {
            Datum::Int4(number) => format!("{number:x}"),
            other => format!("{:x}", integer(other)?),
        })
    }),
    ("translate", |invocation, arguments| {
        let (from, to) = (text(&arguments[1])?, text(&arguments[2])?);
        let mut to = to.chars();
        let mut replacements = BTreeMap::new();
        for next in from.chars() {
            let replacement = to.next();
            // The first one counts.
            replacements.entry(next).or_insert(replacement);
        }
        let replace = |next: char| replacements.get(&next).copied().unwrap_or(Some(next));
        let mut rest = text(&arguments[0])?;
        let mut translated = String::new();
        while !rest.is_empty() {
            let (chunk, after) = rest.split_at(rest.floor_char_boundary(CHUNK_BYTES));
            translated.extend(chunk.chars().filter_map(replace));
            invocation.check_bytes(translated.len())?;
            rest = after;
        }
        text_datum(translated)
    }),
];

fn trim(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (is_left, is_right) = match invocation.name {
        "ltrim" => (true, false),
        "rtrim" => (false, true),
        _ => (true, true),
    };
    if let Datum::Bytea(subject) = &arguments[0] {
        let mut removed = [false; 256];
        for byte in bytes(&arguments[1])? {
            removed[usize::from(*byte)] = true;
        }
        let mut rest = &**subject;
        while let [first, after @ ..] = rest
            && is_left
            && removed[usize::from(*first)]
        {
            rest = after;
        }
        while let [before @ .., last] = rest
            && is_right
            && removed[usize::from(*last)]
        {
            rest = before;
        }
        return Ok(Datum::Bytea(rest.into()));
    }
    string::trim(arguments, is_left, is_right)
}

fn character(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let code = integer(&arguments[0])?;
    if code == 0 {
        let message = "null character not permitted";
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
    }
    let character = u32::try_from(code).ok().and_then(char::from_u32);
    let character = character.ok_or_else(|| {
        let message = if code < 0 {
            "character number must be positive".to_owned()
        } else if code > 0x10_ffff {
            format!("requested character too large for encoding: {code}")
        } else {
            format!("requested character not valid for encoding: {code}")
        };
        let state = if code < 0 {
            SqlState::INVALID_PARAMETER
        } else {
            SqlState::PROGRAM_LIMIT
        };
        SqlError::new(state, message)
    })?;
    text_datum(character.to_string())
}

fn concat(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    if is_null_spread(invocation, arguments) {
        return Ok(Datum::Null);
    }
    let (separator, first) = if invocation.name == "concat" {
        ("", 0)
    } else if arguments[0].is_null() {
        return Ok(Datum::Null);
    } else {
        (text(&arguments[0])?, 1)
    };
    let environment = invocation.evaluator.environment;
    let mut joined = String::new();
    let mut is_first = true;
    for (datum, from) in variadic(invocation, arguments, first) {
        if datum.is_null() {
            continue;
        }
        let part = match &datum {
            // Not `true`, unlike a cast.
            Datum::Bool(_) => datum.clone(),
            Datum::Char(padded) => Datum::Text(padded.clone()),
            _ => convert(&datum, &from, &SqlType::Text, environment)?,
        };
        let part = part.to_string();
        invocation.check_bytes(joined.len() + separator.len() + part.len())?;
        if !is_first {
            joined.push_str(separator);
        }
        joined.push_str(&part);
        is_first = false;
    }
    text_datum(joined)
}

fn pad(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let subject = text(&arguments[0])?;
    let length = to_usize(integer(&arguments[1])?);
    let fill = arguments.get(2).map_or(Ok(" "), text)?;
    let count = subject.chars().count();
    if count >= length || fill.is_empty() {
        return text_datum(&subject[..byte_at(subject, length)]);
    }
    let missing = length - count;
    invocation.charge_bytes(missing.saturating_mul(4) + subject.len())?;
    let padding: String = fill.chars().cycle().take(missing).collect();
    text_datum(if invocation.name == "lpad" {
        padding + subject
    } else {
        subject.to_owned() + &padding
    })
}

fn substring(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    if matches!(arguments[1], Datum::Text(_)) {
        return regex::substring(invocation, arguments);
    }
    string::substring(arguments)
}

fn overlay(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let start = integer(&arguments[2])?;
    if start <= 0 {
        return Err(negative_length());
    }
    let length = |own: usize| {
        let length = match arguments.get(3) {
            Some(length) => integer(length)?,
            None => i64::try_from(own).unwrap_or(i64::MAX),
        };
        if i32::try_from(start.saturating_add(length)).is_err() {
            return Err(SqlError::out_of_range("integer"));
        }
        Ok(length)
    };
    match (&arguments[0], &arguments[1]) {
        (Datum::Bytea(subject), Datum::Bytea(inserted)) => {
            let before = to_usize(start - 1).min(subject.len());
            let after = to_usize(start - 1 + length(inserted.len())?).min(subject.len());
            let joined = [&subject[..before], inserted, &subject[after..]].concat();
            Ok(Datum::Bytea(joined.into()))
        }
        (subject, inserted) => {
            let (subject, inserted) = (text(subject)?, text(inserted)?);
            let length = length(inserted.chars().count())?;
            let before = byte_at(subject, to_usize(start - 1));
            let after = byte_at(subject, to_usize((start - 1).saturating_add(length)));
            text_datum([&subject[..before], inserted, &subject[after..]].concat())
        }
    }
}

fn split_part(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (subject, separator) = (text(&arguments[0])?, text(&arguments[1])?);
    let number = integer(&arguments[2])?;
    if number == 0 {
        return Err(SqlError::parameter("field position must not be zero"));
    }
    if separator.is_empty() || subject.is_empty() {
        let is_whole = matches!(number, 1 | -1);
        return text_datum(if is_whole { subject } else { "" });
    }
    let index = to_usize(number.saturating_abs() - 1);
    let part = if number > 0 {
        subject.split(separator).nth(index)
    } else {
        // From the end, but with the same parts.
        let index = subject.split(separator).count().checked_sub(index + 1);
        index.and_then(|index| subject.split(separator).nth(index))
    };
    text_datum(part.unwrap_or_default())
}

/// Splits a text at a separator; at each character if that is NULL.
pub(super) fn split_string(arguments: &[Datum]) -> Result<Option<Vec<Datum>>, SqlError> {
    if arguments[0].is_null() {
        return Ok(None);
    }
    let subject = text(&arguments[0])?;
    let null = match arguments.get(2) {
        Some(Datum::Null) | None => None,
        Some(null) => Some(text(null)?),
    };
    let part = |part: &str| {
        if null == Some(part) {
            Ok(Datum::Null)
        } else {
            text_datum(part)
        }
    };
    if subject.is_empty() {
        return Ok(Some(Vec::new()));
    }
    let parts: Result<Vec<Datum>, SqlError> = match &arguments[1] {
        Datum::Null => {
            let characters = subject.chars();
            characters
                .map(|next| part(next.encode_utf8(&mut [0; 4])))
                .collect()
        }
        separator => match text(separator)? {
            "" => vec![part(subject)].into_iter().collect(),
            separator => subject.split(separator).map(part).collect(),
        },
    };
    parts.map(Some)
}
