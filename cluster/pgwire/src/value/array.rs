//! Binary format of arrays.
//!
//! ```text
//! dimensions i32 ‖ has NULL i32 ‖ OID of the elements u32
//! ‖ (length i32 ‖ index of the first i32) for each dimension
//! ‖ (length i32 ‖ value) for each element; the length of NULL is −1
//! ```

use bytes::{BufMut, BytesMut};
use pyralog_types::{Array, Datum, Dimension};

use super::encode::{TooLong, write_part};
use super::{Reader, decode_binary};
use crate::error::SqlError;
use crate::type_info::TypeInfo;

/// Maximum number of dimensions, as in PostgreSQL.
const DIMENSION_COUNT_MAX: usize = 6;

pub(super) fn write(
    array: &Array,
    type_info: &TypeInfo,
    out: &mut BytesMut,
    length_max: usize,
) -> Result<(), TooLong> {
    let element_type = type_info.element();
    let element_type = element_type.as_ref().unwrap_or(type_info);
    let dimensions = array.dimensions();
    out.put_u32(to_u32(dimensions.len())?);
    out.put_u32(array.elements().iter().any(Datum::is_null).into());
    out.put_u32(element_type.oid.0);
    for dimension in dimensions {
        out.put_u32(dimension.length);
        out.put_i32(dimension.lower_bound);
    }
    for element in array.elements() {
        write_part(element, element_type, out, length_max)?;
    }
    Ok(())
}

pub(super) fn to_u32(length: usize) -> Result<u32, TooLong> {
    u32::try_from(length).map_err(|_| TooLong)
}

/// Returns the array, an error of an element, or `None` for another format.
pub(super) fn decode(message: &[u8], type_info: &TypeInfo) -> Option<Result<Array, SqlError>> {
    let element_type = type_info.element()?;
    let mut reader = Reader(message);
    let dimension_count = usize::try_from(reader.i32()?).ok()?;
    let has_null = reader.i32()?;
    let element_oid = reader.u32()?;
    if dimension_count > DIMENSION_COUNT_MAX || !matches!(has_null, 0 | 1) {
        return None;
    }
    if element_oid != element_type.oid.0 {
        return Some(Err(SqlError::new(
            "42804",
            format!(
                "binary data has array element type {element_oid} instead of expected {}",
                element_type.oid
            ),
        )));
    }
    let mut dimensions = Vec::with_capacity(dimension_count);
    for _ in 0..dimension_count {
        dimensions.push(Dimension {
            length: reader.u32()?,
            lower_bound: reader.i32()?,
        });
    }
    let element_count = match &dimensions[..] {
        [] => 0,
        dimensions => dimensions.iter().try_fold(1_usize, |count, dimension| {
            count.checked_mul(usize::try_from(dimension.length).ok()?)
        })?,
    };
    // Each element has a length of four bytes.
    if element_count > reader.0.len() / 4 {
        return None;
    }
    let mut elements = Vec::with_capacity(element_count);
    for _ in 0..element_count {
        let element = match reader.value()? {
            None => Datum::Null,
            Some(value) => match decode_binary(value, &element_type) {
                Ok(element) => element,
                Err(error) => return Some(Err(error)),
            },
        };
        elements.push(element);
    }
    reader.finish(())?;
    // Some drivers send an empty array as a dimension of length 0. PostgreSQL accepts this.
    if elements.is_empty() {
        dimensions.clear();
    }
    Array::new(dimensions, elements).ok().map(Ok)
}
