//! Cell of a `jsonb`: a tree whose parts have their length in front, so that a reader can
//! skip them.
//!
//! ```text
//! 0 null, 1 false, 2 true
//! 3 ‖ length u16 ‖ numeric cell
//! 4 ‖ length u32 ‖ text
//! 5 ‖ length u32 ‖ value ‖ …                             array
//! 6 ‖ length u32 ‖ key length u32 ‖ key ‖ value ‖ …      object
//! ```

use super::reader::{Reader, write_sized};
use super::{CellError, decode_text, numeric};
use crate::jsonb::{
    JSONB_DEPTH_MAX, Jsonb, JsonbArray, JsonbNumber, JsonbObject, compare_stored_keys,
};

const NULL: u8 = 0;
const FALSE: u8 = 1;
const TRUE: u8 = 2;
const NUMBER: u8 = 3;
const STRING: u8 = 4;
const ARRAY: u8 = 5;
const OBJECT: u8 = 6;

const TOO_DEEP: CellError = CellError::new("the jsonb value is nested too deeply");

pub(super) fn encode(value: &Jsonb, out: &mut Vec<u8>) {
    match value {
        Jsonb::Null => out.push(NULL),
        Jsonb::Bool(false) => out.push(FALSE),
        Jsonb::Bool(true) => out.push(TRUE),
        Jsonb::Number(number) => {
            out.push(NUMBER);
            let start = out.len();
            out.extend_from_slice(&[0; 2]);
            numeric::encode(number.get(), out);
            let length = u16::try_from(out.len() - start - 2)
                .expect("the cell of a number is at most 61,306 bytes long");
            out[start..start + 2].copy_from_slice(&length.to_le_bytes());
        }
        Jsonb::String(text) => {
            out.push(STRING);
            write_sized(out, |out| out.extend_from_slice(text.as_bytes()));
        }
        Jsonb::Array(array) => {
            out.push(ARRAY);
            write_sized(out, |out| {
                for item in array.items() {
                    encode(item, out);
                }
            });
        }
        Jsonb::Object(object) => {
            out.push(OBJECT);
            write_sized(out, |out| {
                for (key, value) in object.entries() {
                    write_sized(out, |out| out.extend_from_slice(key.as_bytes()));
                    encode(value, out);
                }
            });
        }
    }
}

pub(super) fn decode(cell: &[u8], digit_count_max: usize) -> Result<Jsonb, CellError> {
    let mut reader = Reader::new(cell);
    let value = decode_value(&mut reader, 0, digit_count_max)?;
    reader.finish()?;
    Ok(value)
}

fn decode_value(
    reader: &mut Reader<'_>,
    depth: u16,
    digit_count_max: usize,
) -> Result<Jsonb, CellError> {
    Ok(match reader.byte()? {
        NULL => Jsonb::Null,
        FALSE => Jsonb::Bool(false),
        TRUE => Jsonb::Bool(true),
        NUMBER => {
            let length = u16::from_le_bytes(reader.array()?);
            let number = numeric::decode(reader.bytes(length.into())?, digit_count_max)?;
            let number = JsonbNumber::new(number);
            Jsonb::Number(number.ok_or(CellError::new("a jsonb number is not finite"))?)
        }
        STRING => Jsonb::String(decode_text(reader.sized()?)?),
        ARRAY | OBJECT if depth == JSONB_DEPTH_MAX => return Err(TOO_DEEP),
        ARRAY => {
            let mut content = Reader::new(reader.sized()?);
            let mut items = Vec::new();
            while !content.is_empty() {
                items.push(decode_value(&mut content, depth + 1, digit_count_max)?);
            }
            Jsonb::Array(JsonbArray::new(items).map_err(|_| TOO_DEEP)?)
        }
        OBJECT => {
            let mut content = Reader::new(reader.sized()?);
            let mut entries = Vec::new();
            while !content.is_empty() {
                let key = decode_text(content.sized()?)?;
                entries.push((key, decode_value(&mut content, depth + 1, digit_count_max)?));
            }
            if !entries.is_sorted_by(|(one, _), (two, _)| compare_stored_keys(one, two).is_lt()) {
                return Err(CellError::new("the keys of an object are not sorted"));
            }
            Jsonb::Object(JsonbObject::new(entries).map_err(|_| TOO_DEEP)?)
        }
        _ => return Err(CellError::new("unknown kind of jsonb value")),
    })
}
