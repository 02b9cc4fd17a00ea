//! Functions of byte strings: encodings, bits and hashes.

use md5::Md5;
use pyralog_types::{Datum, SqlError, SqlState};
use sha2::{Digest, Sha224, Sha256, Sha384, Sha512};

use super::{Functions, bytes, int4, integer, text, text_datum, to_usize};
use crate::expression::evaluate::Invocation;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("bit_count", |_, arguments| {
        let count = bytes(&arguments[0])?
            .iter()
            .map(|byte| u64::from(byte.count_ones()));
        Ok(Datum::Int8(count.sum::<u64>().cast_signed()))
    }),
    ("bit_length", |_, arguments| {
        int4(byte_length(&arguments[0])?.saturating_mul(8))
    }),
    ("octet_length", |_, arguments| {
        int4(byte_length(&arguments[0])?)
    }),
    ("convert_from", |_, arguments| {
        check_encoding(text(&arguments[1])?)?;
        let text = std::str::from_utf8(bytes(&arguments[0])?);
        text_datum(text.map_err(|error| {
            let message = format!("invalid byte sequence for encoding \"UTF8\": {error}");
            SqlError::new(SqlState::ENCODING, message)
        })?)
    }),
    ("convert_to", |_, arguments| {
        check_encoding(text(&arguments[1])?)?;
        Ok(Datum::Bytea(text(&arguments[0])?.as_bytes().into()))
    }),
    ("decode", decode),
    ("encode", encode),
    ("gen_random_uuid", |invocation, _| {
        let mut bytes = invocation.evaluator.environment.session.random_bytes()?;
        // Version 4, variant 1.
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Ok(Datum::Uuid(pyralog_types::Uuid::new(bytes)))
    }),
    ("get_bit", |_, arguments| {
        let bytes = bytes(&arguments[0])?;
        let (byte, bit) = bit_position(bytes, &arguments[1])?;
        Ok(Datum::Int4((bytes[byte] >> bit & 1).into()))
    }),
    ("get_byte", |_, arguments| {
        let bytes = bytes(&arguments[0])?;
        let index = byte_position(bytes, integer(&arguments[1])?, 1)?;
        Ok(Datum::Int4(bytes[index].into()))
    }),
    ("set_bit", |_, arguments| {
        let mut bytes = bytes(&arguments[0])?.to_vec();
        let (byte, bit) = bit_position(&bytes, &arguments[1])?;
        match integer(&arguments[2])? {
            0 => bytes[byte] &= !(1 << bit),
            1 => bytes[byte] |= 1 << bit,
            _ => return Err(SqlError::parameter("new bit must be 0 or 1")),
        }
        Ok(Datum::Bytea(bytes.into()))
    }),
    ("set_byte", |_, arguments| {
        let mut bytes = bytes(&arguments[0])?.to_vec();
        let index = byte_position(&bytes, integer(&arguments[1])?, 1)?;
        let new = integer(&arguments[2])? & 0xff;
        bytes[index] = u8::try_from(new).expect("it has 8 bits");
        Ok(Datum::Bytea(bytes.into()))
    }),
    ("md5", |_, arguments| {
        let digest = match &arguments[0] {
            Datum::Bytea(bytes) => Md5::digest(&**bytes),
            subject => Md5::digest(text(subject)?.as_bytes()),
        };
        text_datum(hex::encode(digest))
    }),
    ("sha224", hash::<Sha224>),
    ("sha256", hash::<Sha256>),
    ("sha384", hash::<Sha384>),
    ("sha512", hash::<Sha512>),
];

fn hash<D: Digest>(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let digest = D::digest(bytes(&arguments[0])?);
    Ok(Datum::Bytea(digest.to_vec().into()))
}

fn byte_length(datum: &Datum) -> Result<usize, SqlError> {
    match datum {
        Datum::Bytea(bytes) => Ok(bytes.len()),
        // The padding counts.
        Datum::Char(text) => Ok(text.len()),
        other => Ok(text(other)?.len()),
    }
}

fn check_encoding(name: &str) -> Result<(), SqlError> {
    let plain = name.to_ascii_lowercase().replace(['-', '_'], "");
    if matches!(plain.as_str(), "utf8" | "unicode") {
        Ok(())
    } else {
        Err(SqlError::unsupported(format!("the encoding \"{name}\"")))
    }
}

/// Checks a position, of which there are `count` in each byte.
fn byte_position(bytes: &[u8], position: i64, count: usize) -> Result<usize, SqlError> {
    let index = usize::try_from(position).ok();
    let index = index.filter(|index| index / count < bytes.len());
    index.ok_or_else(|| {
        let last = (bytes.len() * count).checked_sub(1);
        let last = last.map_or_else(|| "-1".to_owned(), |last| last.to_string());
        let message = format!("index {position} out of valid range, 0..{last}");
        SqlError::new(SqlState::ARRAY_SUBSCRIPT, message)
    })
}

fn bit_position(bytes: &[u8], position: &Datum) -> Result<(usize, usize), SqlError> {
    let bit = byte_position(bytes, integer(position)?, 8)?;
    Ok((bit / 8, bit % 8))
}

const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// PostgreSQL breaks lines after this many characters.
const BASE64_LINE_CHARACTERS: usize = 76;

fn unknown_format(name: &str) -> SqlError {
    SqlError::parameter(format!("unrecognized encoding: \"{name}\""))
}

fn encode(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (input, format) = (bytes(&arguments[0])?, text(&arguments[1])?);
    invocation.charge_bytes(input.len().saturating_mul(4))?;
    text_datum(match format.to_ascii_lowercase().as_str() {
        "hex" => hex::encode(input),
        "base64" => encode_base64(input),
        "escape" => {
            let mut escaped = String::new();
            for byte in input {
                match byte {
                    0 | 0x80.. => {
                        let digits = [6, 3, 0].map(|shift| char::from(b'0' + (byte >> shift & 7)));
                        escaped.push('\\');
                        escaped.extend(digits);
                    }
                    b'\\' => escaped.push_str("\\\\"),
                    _ => escaped.push(char::from(*byte)),
                }
            }
            escaped
        }
        _ => return Err(unknown_format(format)),
    })
}

fn encode_base64(input: &[u8]) -> String {
    let mut encoded = String::new();
    for (index, group) in input.chunks(3).enumerate() {
        let byte = |index: usize| u32::from(group.get(index).copied().unwrap_or(0));
        let bits = byte(0) << 16 | byte(1) << 8 | byte(2);
        for position in 0..4 {
            let index = to_usize((bits >> (18 - 6 * position) & 63).into());
            let is_padding = position > group.len();
            encoded.push(if is_padding {
                '='
            } else {
                char::from(BASE64[index])
            });
        }
        if group.len() == 3 && ((index + 1) * 4).is_multiple_of(BASE64_LINE_CHARACTERS) {
            encoded.push('\n');
        }
    }
    encoded
}

fn decode(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let (input, format) = (text(&arguments[0])?, text(&arguments[1])?);
    let decoded = match format.to_ascii_lowercase().as_str() {
        "hex" => pyralog_types::parse_bytea(&format!("\\x{input}"))?,
        "base64" => decode_base64(input)?,
        "escape" if !input.starts_with("\\x") => pyralog_types::parse_bytea(input)?,
        "escape" => return Err(pyralog_types::InputError::syntax("bytea", input).into()),
        _ => return Err(unknown_format(format)),
    };
    Ok(Datum::Bytea(decoded.into()))
}

fn decode_base64(input: &str) -> Result<Vec<u8>, SqlError> {
    let invalid = |message: &str| SqlError::parameter(message);
    let mut decoded = Vec::with_capacity(input.len() / 4 * 3);
    let (mut bits, mut count, mut padding) = (0_u32, 0, 0);
    for next in input.bytes().filter(|byte| !byte.is_ascii_whitespace()) {
        let value = if next == b'=' {
            if padding == 0 && !matches!(count, 2 | 3) {
                return Err(invalid("unexpected \"=\" while decoding base64 sequence"));
            }
            padding += 1;
            0
        } else {
            let found = BASE64.iter().position(|known| *known == next);
            let found = found.filter(|_| padding == 0).ok_or_else(|| {
                let symbol = char::from(next);
                let message =
                    format!("invalid symbol \"{symbol}\" found while decoding base64 sequence");
                SqlError::parameter(message)
            })?;
            u32::try_from(found).expect("there are 64 symbols")
        };
        bits = bits << 6 | value;
        count += 1;
        if count == 4 {
            let group = bits.to_be_bytes();
            decoded.extend_from_slice(&group[1..4 - padding.min(2)]);
            (bits, count) = (0, 0);
        }
    }
    if count == 0 {
        Ok(decoded)
    } else {
        Err(invalid("invalid base64 end sequence"))
    }
}
