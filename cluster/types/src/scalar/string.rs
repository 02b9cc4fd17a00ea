//! Functions of texts and byte strings, in the collation `C`.

use super::{Outcome, int4, integer, text, text_datum, to_usize};
use crate::{Datum, SqlError, SqlState, Text};

/// Steps of `LIKE` after which it asks whether the statement is canceled: about a millisecond.
const STEPS_BETWEEN_CHECKS: u32 = 1 << 18;

/// Units that `LIKE` compares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LikeMode {
    /// Bytes.
    Bytes,
    /// Characters.
    Text,
    /// Characters, in either case.
    IgnoreCase,
}

/// Removes the characters beyond a length, as a cast does.
pub fn cut(datum: &Datum, length: usize) -> Datum {
    let shorten = |text: &Text| match text.char_indices().nth(length) {
        Some((end, _)) => Text::new(&text[..end]).expect("a part of a text has no NUL"),
        None => text.clone(),
    };
    match datum {
        Datum::Text(text) => Datum::Text(shorten(text)),
        Datum::Char(text) => Datum::Char(shorten(text)),
        other => other.clone(),
    }
}

/// Returns the byte at which a character begins; the length if there are fewer.
pub fn byte_at(subject: &str, character: usize) -> usize {
    let found = subject.char_indices().nth(character);
    found.map_or(subject.len(), |(byte, _)| byte)
}

/// Returns the end of the first `count` characters, or of all but the last `-count`.
fn signed_end(subject: &str, count: i64) -> usize {
    if count >= 0 {
        return byte_at(subject, to_usize(count));
    }
    let length = subject.chars().count();
    byte_at(
        subject,
        length.saturating_sub(to_usize(count.saturating_neg())),
    )
}

/// Returns the position of a part of a text or `bytea`, from 1; 0 if it is missing.
pub fn find(subject: &Datum, part: &Datum) -> Outcome {
    if let (Datum::Bytea(subject), Datum::Bytea(part)) = (subject, part) {
        let found = memchr::memmem::find(subject, part);
        return int4(found.map_or(0, |found| found + 1));
    }
    let subject = text(subject)?;
    let found = subject.find(text(part)?);
    int4(found.map_or(0, |byte| subject[..byte].chars().count() + 1))
}

/// Returns the error of a substring that ends before it begins.
pub fn negative_length() -> SqlError {
    SqlError::new(SqlState::SUBSTRING, "negative substring length not allowed")
}

/// Returns the range of items from `start`, counted from 1, with a length.
fn item_range(start: i64, length: Option<i64>) -> Result<std::ops::Range<usize>, SqlError> {
    let end = match length {
        Some(length) if length < 0 => return Err(negative_length()),
        Some(length) => to_usize(start.saturating_add(length) - 1),
        None => usize::MAX,
    };
    Ok(to_usize(start - 1).min(end)..end)
}

/// Returns the number of characters of a text, or of bytes of a `bytea`.
pub fn length(arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Bytea(bytes)] => int4(bytes.len()),
        [subject] => int4(text(subject)?.chars().count()),
        _ => Err(SqlError::unsupported("length with an encoding")),
    }
}

/// Returns the part of a text or `bytea` from a position, with an optional length.
pub fn substring(arguments: &[Datum]) -> Outcome {
    let length = arguments.get(2).map(integer).transpose()?;
    let range = item_range(integer(&arguments[1])?, length)?;
    match &arguments[0] {
        Datum::Bytea(bytes) => {
            let end = range.end.min(bytes.len());
            Ok(Datum::Bytea(bytes[range.start.min(end)..end].into()))
        }
        subject => {
            let subject = text(subject)?;
            let start = byte_at(subject, range.start);
            let rest = &subject[start..];
            text_datum(&rest[..byte_at(rest, range.end - range.start)])
        }
    }
}

/// Returns the first characters.
pub fn left(arguments: &[Datum]) -> Outcome {
    let subject = text(&arguments[0])?;
    text_datum(&subject[..signed_end(subject, integer(&arguments[1])?)])
}

/// Returns the last characters.
pub fn right(arguments: &[Datum]) -> Outcome {
    let subject = text(&arguments[0])?;
    let count = integer(&arguments[1])?;
    let length = subject.chars().count();
    let skipped = if count < 0 {
        to_usize(count.saturating_neg())
    } else {
        length.saturating_sub(to_usize(count))
    };
    text_datum(&subject[byte_at(subject, skipped)..])
}

/// Converts the letters of ASCII to lower case.
pub fn lower(arguments: &[Datum]) -> Outcome {
    text_datum(text(&arguments[0])?.to_ascii_lowercase())
}

/// Converts the letters of ASCII to upper case.
pub fn upper(arguments: &[Datum]) -> Outcome {
    text_datum(text(&arguments[0])?.to_ascii_uppercase())
}

/// Removes spaces, or the characters of a second argument, from the ends of a text.
pub fn trim(arguments: &[Datum], is_left: bool, is_right: bool) -> Outcome {
    let mut rest = text(&arguments[0])?;
    let removed = arguments.get(1).map_or(Ok(" "), text)?;
    // Bitmap of the characters, up to the largest one.
    let mut bits = vec![
        0_u64;
        removed
            .chars()
            .max()
            .map_or(0, |last| last as usize / 64 + 1)
    ];
    for next in removed.chars() {
        bits[next as usize / 64] |= 1 << (next as usize % 64);
    }
    let is_removed = |next: char| {
        bits.get(next as usize / 64)
            .is_some_and(|word| word >> (next as usize % 64) & 1 == 1)
    };
    if is_left {
        rest = rest.trim_start_matches(is_removed);
    }
    if is_right {
        rest = rest.trim_end_matches(is_removed);
    }
    text_datum(rest)
}

/// Matches `LIKE`. After a difference, the last `%` takes one byte more, so the time is at most
/// the product of both lengths. Calls `check` from time to time.
pub fn match_like(
    subject: &[u8],
    pattern: &[u8],
    mode: LikeMode,
    check: &dyn Fn() -> Result<(), SqlError>,
) -> Result<bool, SqlError> {
    let is_insensitive = mode == LikeMode::IgnoreCase;
    let is_character_start = |byte: u8| mode == LikeMode::Bytes || byte & 0xc0 != 0x80;
    let (mut at, mut next) = (0, 0);
    let mut retry = None;
    let mut step_count = 0_u32;
    loop {
        step_count = step_count.wrapping_add(1);
        if step_count.is_multiple_of(STEPS_BETWEEN_CHECKS) {
            check()?;
        }
        let (literal, length) = match pattern.get(next) {
            Some(b'%') => {
                retry = Some((next + 1, at));
                next += 1;
                continue;
            }
            Some(b'_') if at < subject.len() => {
                at += 1;
                while subject
                    .get(at)
                    .is_some_and(|byte| !is_character_start(*byte))
                {
                    at += 1;
                }
                next += 1;
                continue;
            }
            Some(_) if at == subject.len() => return Ok(false),
            Some(b'\\') => {
                let literal = pattern.get(next + 1).ok_or_else(|| {
                    let message = "LIKE pattern must not end with escape character";
                    SqlError::new(SqlState::ESCAPE_SEQUENCE, message)
                })?;
                (Some(*literal), 2)
            }
            Some(literal) => (Some(*literal), 1),
            None if at == subject.len() => return Ok(true),
            None => (None, 0),
        };
        let is_same = match (literal, subject.get(at)) {
            (Some(literal), Some(byte)) if is_insensitive => literal.eq_ignore_ascii_case(byte),
            (Some(literal), Some(byte)) => literal == *byte,
            _ => false,
        };
        if is_same {
            at += 1;
            next += length;
            continue;
        }
        match &mut retry {
            Some((after, start)) if *start < subject.len() => {
                *start += 1;
                while subject
                    .get(*start)
                    .is_some_and(|byte| !is_character_start(*byte))
                {
                    *start += 1;
                }
                (next, at) = (*after, *start);
            }
            _ => return Ok(false),
        }
    }
}
