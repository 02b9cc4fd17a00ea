//! Large messages, parameters and rows: they take their memory from the pool of the server, and a thread of their own.

use pyralog_types::size::parsed_bytes;
use pyralog_types::{ColumnType, Datum, MemoryPool, PoolShare};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;

use crate::error::SqlError;
use crate::type_info::{Oid, TypeInfo};

/// Size from which something counts as large. Too low: ordinary messages are slower. Too high: many connections
/// together take memory that nobody counts.
pub(crate) const LARGE_BYTES_MIN: usize = 64 << 10;
/// Size from which a conversion hands over its thread. Too low: as above. Too high: other sessions wait.
const BLOCKING_BYTES_MIN: usize = 1 << 20;
/// Copies of a value that exist while it is decoded.
pub(crate) const DECODING_COPIES: usize = 3;

/// Memory of a buffer. It has no limit if the session has no pool.
#[derive(Debug, Default)]
pub(crate) struct Reservation(Option<PoolShare>);

impl Reservation {
    pub(crate) fn new(pool: Option<&MemoryPool>) -> Self {
        Self(pool.map(MemoryPool::share))
    }

    pub(crate) fn resize(&mut self, bytes: usize) -> Result<(), SqlError> {
        if let Some(share) = &mut self.0 {
            share.resize(bytes)?;
        }
        Ok(())
    }

    pub(crate) fn release(&mut self) {
        if let Some(share) = &mut self.0 {
            share.shrink(share.bytes());
        }
    }
}

/// Reports whether values of a type have parts, and so can be much larger than their encoding.
pub(crate) fn is_container(type_info: &TypeInfo) -> bool {
    const JSON: Oid = Oid(114);
    type_info.oid == JSON
        || matches!(
            type_info.column_type,
            ColumnType::Array(_) | ColumnType::Jsonb
        )
}

/// Returns `n` of `char(n)`, to which decoding pads a value; 0 for other types.
pub(crate) fn padded_bytes(column_type: &ColumnType) -> usize {
    match column_type {
        ColumnType::Char(limit) => limit.get(),
        _ => 0,
    }
}

/// Estimates the size of a parameter after decoding.
pub(crate) fn decoded_bytes(encoded: &[u8], type_info: &TypeInfo) -> usize {
    if is_container(type_info) {
        // An element of a binary array takes at least four bytes.
        parsed_bytes(encoded).max(encoded.len() / 4 * size_of::<Datum>())
    } else {
        encoded.len()
    }
}

/// Encodes or decodes values of this size. If they are large, other threads run the other tasks meanwhile.
pub(crate) fn convert<T>(bytes: usize, code: impl FnOnce() -> T) -> T {
    if bytes >= BLOCKING_BYTES_MIN
        && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread
    {
        block_in_place(code)
    } else {
        code()
    }
}
