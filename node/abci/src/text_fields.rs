//! Repair of Protobuf strings that are not UTF-8.
//!
//! Go puts any bytes into a string, and `prost` rejects the whole message for them. Clients choose such bytes: logs
//! and events repeat parts of a transaction, and `CometBFT` passes on the path of a query. Without the repair, a
//! single transaction would stop every node.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// Field that is a string, or a message with strings.
pub(crate) enum Field {
    Text,
    Message(Schema),
}

/// Fields of a message that have strings, by field number.
pub(crate) type Schema = &'static [(u32, Field)];

use Field::{Message, Text};

/// Type, and attributes with key and value.
const EVENT: Schema = &[(1, Text), (2, Message(&[(1, Text), (2, Text)]))];
/// Log, info, events and codespace, in `ResponseCheckTx` and `ExecTxResult`.
const RESULT: Schema = &[(3, Text), (4, Text), (7, Message(EVENT)), (8, Text)];

/// Path of `Query`.
pub(crate) const REQUEST: Schema = &[(6, Message(&[(2, Text)]))];
/// `Exception`, `Info`, `Query`, `CheckTx` and `FinalizeBlock`.
pub(crate) const RESPONSE: Schema = &[
    (1, Message(&[(1, Text)])),
    (4, Message(&[(1, Text), (2, Text)])),
    (7, Message(&[(3, Text), (4, Text), (10, Text)])),
    (9, Message(RESULT)),
    (21, Message(&[(1, Message(EVENT)), (2, Message(RESULT))])),
];

/// Replaces each invalid byte in the strings of an encoded message with `?`. Stops at a malformed field, which the
/// decoder then reports.
pub(crate) fn repair_text(mut message: &mut [u8], schema: Schema) {
    while let Some((tag, start, end)) = next_field(message) {
        let (field, rest) = message.split_at_mut(end);
        match schema.iter().find(|(known, _)| *known == tag) {
            Some((_, Text)) => repair_string(&mut field[start..]),
            Some((_, Message(inner))) => repair_text(&mut field[start..], inner),
            None => {}
        }
        message = rest;
    }
}

/// Returns the number of the first field, and the start and end of its content. Only a length-delimited field has
/// content.
fn next_field(message: &[u8]) -> Option<(u32, usize, usize)> {
    let mut rest = message;
    let (tag, wire_type) = decode_key(&mut rest).ok()?;
    let length = if wire_type == WireType::LengthDelimited {
        usize::try_from(decode_varint(&mut rest).ok()?).ok()?
    } else {
        skip_field(wire_type, tag, &mut rest, DecodeContext::default()).ok()?;
        0
    };
    let start = message.len() - rest.len();
    (length <= rest.len()).then(|| (tag, start, start + length))
}

fn repair_string(mut text: &mut [u8]) {
    while let Err(error) = str::from_utf8(text) {
        text = &mut text[error.valid_up_to()..];
        text[0] = b'?';
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_invalid_bytes_of_strings_change() {
        // `CheckTx` with a code, data and a log.
        let mut response = *b"\x4a\x0b\x08\x01\x12\x01\xff\x1a\x04\xc3\xa9\xff\xc3";
        repair_text(&mut response, RESPONSE);
        assert_eq!(&response, b"\x4a\x0b\x08\x01\x12\x01\xff\x1a\x04\xc3\xa9??");
        for length in 0..response.len() {
            repair_text(&mut response[..length], RESPONSE);
        }
    }
}
