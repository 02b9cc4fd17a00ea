//! Typed rows: each family has a key type and a value type.
//!
//! Numbers in keys are big-endian, so that rows sort by them.
//!
//! Invariant: decoding never panics, whatever the bytes are.

use pyralog_primitives::codec::{Canonical, DecodeError};
use pyralog_primitives::{BlockId, Hash, Height, TransactionId};

use crate::family::Family;

/// Cause of a corrupt row.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RowError {
    /// A row that other rows refer to is missing.
    #[error("the row is missing")]
    Missing,
    /// The row is too short or too long.
    #[error("the length is wrong")]
    Length,
    /// A name is invalid.
    #[error("a name is invalid")]
    Name,
    /// A field has an invalid value.
    #[error("a field has an invalid value")]
    Invalid,
    /// The row is not the canonical encoding of a value.
    #[error(transparent)]
    Encoding(#[from] DecodeError),
}

/// Key and value types of a family. The implementing types have no values.
pub trait Rows {
    /// Family of the rows.
    const FAMILY: Family;
    /// Key type.
    type Key<'a>: RowKey<'a>;
    /// Value type.
    type Value<'a>: RowValue<'a>;
}

/// Key of a row.
pub trait RowKey<'a>: Sized {
    /// Appends the encoded key.
    fn write(&self, row: &mut Vec<u8>);
    /// Decodes a key. It must not panic, whatever the bytes are.
    fn read(row: &'a [u8]) -> Result<Self, RowError>;
}

/// Value of a row.
pub trait RowValue<'a>: Sized {
    /// Appends the encoded value.
    fn write(&self, row: &mut Vec<u8>);
    /// Decodes a value. It must not panic, whatever the bytes are.
    fn read(row: &'a [u8]) -> Result<Self, RowError>;
}

/// Owned value with a canonical encoding.
pub struct CanonicalValue<T>(pub T);

impl<T: Canonical> RowValue<'_> for CanonicalValue<T> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(&self.0.encode());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        Ok(Self(T::decode(row)?))
    }
}

fn read_height(row: &[u8]) -> Result<Height, RowError> {
    let bytes = row.try_into().map_err(|_| RowError::Length)?;
    Ok(Height::new(u64::from_be_bytes(bytes)))
}

fn write_height(height: Height, row: &mut Vec<u8>) {
    row.extend_from_slice(&height.get().to_be_bytes());
}

fn read_hash(row: &[u8]) -> Result<Hash, RowError> {
    Ok(Hash::new(row.try_into().map_err(|_| RowError::Length)?))
}

impl RowKey<'_> for Height {
    fn write(&self, row: &mut Vec<u8>) {
        write_height(*self, row);
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        read_height(row)
    }
}

impl RowValue<'_> for Height {
    fn write(&self, row: &mut Vec<u8>) {
        write_height(*self, row);
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        read_height(row)
    }
}

impl RowKey<'_> for BlockId {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.get().as_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        read_hash(row).map(Self::new)
    }
}

impl RowKey<'_> for TransactionId {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.get().as_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        read_hash(row).map(Self::new)
    }
}
