//! Values in one line of the formats `text` and `csv`.

use super::{CsvFormat, TextFormat};
use crate::error::SqlError;

/// Text of a value; `None` for NULL.
pub(super) type Field = Option<Vec<u8>>;

/// Iterator over the values of a line of the format `text`.
pub(super) struct TextFields<'line> {
    format: &'line TextFormat,
    /// `None` after the last value.
    rest: Option<&'line [u8]>,
}

impl<'line> TextFields<'line> {
    pub(super) fn new(line: &'line [u8], format: &'line TextFormat) -> Self {
        Self {
            format,
            rest: Some(line),
        }
    }
}

impl Iterator for TextFields<'_> {
    type Item = Result<Field, SqlError>;

    fn next(&mut self) -> Option<Self::Item> {
        let rest = self.rest?;
        let mut is_escaped = false;
        let end = rest.iter().position(|byte| {
            let is_end = *byte == self.format.delimiter && !is_escaped;
            is_escaped = *byte == b'\\' && !is_escaped;
            is_end
        });
        let raw = &rest[..end.unwrap_or(rest.len())];
        self.rest = end.map(|end| &rest[end + 1..]);
        Some(Ok(if raw == self.format.null.as_bytes() {
            None
        } else {
            Some(unescape(raw))
        }))
    }
}

/// Replaces `\n`, `\101`, `\x41` and the like.
fn unescape(raw: &[u8]) -> Vec<u8> {
    let mut text = Vec::with_capacity(raw.len());
    let mut rest = raw;
    while let [byte, after @ ..] = rest {
        rest = after;
        let [kind, after @ ..] = rest else {
            text.push(*byte);
            break;
        };
        if *byte != b'\\' {
            text.push(*byte);
            continue;
        }
        rest = after;
        text.push(match kind {
            b'b' => 0x08,
            b'f' => 0x0c,
            b'n' => b'\n',
            b'r' => b'\r',
            b't' => b'\t',
            b'v' => 0x0b,
            b'0'..=b'7' => take_number(&mut rest, kind - b'0', 8, 2),
            b'x' if rest.first().is_some_and(u8::is_ascii_hexdigit) => {
                take_number(&mut rest, 0, 16, 2)
            }
            other => *other,
        });
    }
    text
}

/// Appends up to `length_max` digits to a number.
fn take_number(rest: &mut &[u8], mut number: u8, radix: u8, length_max: usize) -> u8 {
    for _ in 0..length_max {
        let Some((digit, after)) = rest.split_first().and_then(|(digit, after)| {
            let digit = char::from(*digit).to_digit(radix.into())?;
            Some((u8::try_from(digit).ok()?, after))
        }) else {
            break;
        };
        number = number.wrapping_mul(radix).wrapping_add(digit);
        *rest = after;
    }
    number
}

/// Iterator over the values of a line of the format `csv`.
pub(super) struct CsvFields<'line> {
    format: &'line CsvFormat,
    /// `None` after the last value.
    rest: Option<&'line [u8]>,
}

impl<'line> CsvFields<'line> {
    pub(super) fn new(line: &'line [u8], format: &'line CsvFormat) -> Self {
        Self {
            format,
            rest: Some(line),
        }
    }
}

impl Iterator for CsvFields<'_> {
    type Item = Result<Field, SqlError>;

    fn next(&mut self) -> Option<Self::Item> {
        let CsvFormat {
            delimiter,
            quote,
            escape,
            ..
        } = *self.format;
        let mut rest = self.rest.take()?;
        let mut text = Vec::new();
        let mut is_quoted = false;
        let mut had_quotes = false;
        while let [byte, after @ ..] = rest {
            rest = after;
            if is_quoted {
                match after.first() {
                    Some(next) if *byte == escape && (*next == quote || *next == escape) => {
                        text.push(*next);
                        rest = &after[1..];
                    }
                    _ if *byte == quote => is_quoted = false,
                    _ => text.push(*byte),
                }
            } else if *byte == delimiter {
                self.rest = Some(rest);
                break;
            } else if *byte == quote {
                is_quoted = true;
                had_quotes = true;
            } else {
                text.push(*byte);
            }
        }
        if is_quoted {
            let message = "unterminated CSV quoted field";
            return Some(Err(SqlError::new("22P04", message)));
        }
        let is_null = !had_quotes && text == self.format.null.as_bytes();
        Some(Ok((!is_null).then_some(text)))
    }
}
