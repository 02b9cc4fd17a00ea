//! Text form of `bytea`: `\x` and hex digits. Input may also use octal escapes.

use std::fmt;

use crate::error::InputError;

/// Parses a byte string.
pub fn parse_bytea(text: &str) -> Result<Vec<u8>, InputError> {
    match text.strip_prefix("\\x") {
        Some(digits) => parse_hex(digits),
        None => parse_escapes(text.as_bytes()).ok_or_else(|| InputError::syntax("bytea", text)),
    }
}

/// Parses pairs of hex digits; white space may separate pairs.
fn parse_hex(text: &str) -> Result<Vec<u8>, InputError> {
    let mut bytes = Vec::with_capacity(text.len() / 2);
    let mut rest = text.as_bytes();
    while let [first, after @ ..] = rest {
        if matches!(first, b' ' | b'\n' | b'\t' | b'\r') {
            rest = after;
            continue;
        }
        let pair = rest
            .get(..2)
            .ok_or(InputError::Hexadecimal("odd number of digits"))?;
        let mut byte = [0];
        hex::decode_to_slice(pair, &mut byte)
            .map_err(|_| InputError::Hexadecimal("invalid digit"))?;
        bytes.push(byte[0]);
        rest = &rest[2..];
    }
    Ok(bytes)
}

/// Parses `\\` and `\` with three octal digits; all other bytes are literal.
fn parse_escapes(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut bytes = Vec::with_capacity(rest.len());
    while let [first, after @ ..] = rest {
        rest = match (first, after) {
            (b'\\', [b'\\', after @ ..]) => {
                bytes.push(b'\\');
                after
            }
            (
                b'\\',
                [
                    high @ b'0'..=b'3',
                    middle @ b'0'..=b'7',
                    low @ b'0'..=b'7',
                    after @ ..,
                ],
            ) => {
                bytes.push((high - b'0') << 6 | (middle - b'0') << 3 | (low - b'0'));
                after
            }
            (b'\\', _) => return None,
            (literal, after) => {
                bytes.push(*literal);
                after
            }
        };
    }
    Some(bytes)
}

/// Writes a byte string.
pub(crate) fn write_bytea(bytes: &[u8], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "\\x{}", hex::encode(bytes))
}
