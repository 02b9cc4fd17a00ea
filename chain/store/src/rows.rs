//! Encoding of rows: each family has a key type and a value type.
//!
//! Only this module, [`crate::state_row`], [`crate::receipt_row`] and [`crate::postings`]
//! define row formats. Numbers in keys are big-endian, so that rows sort by height.
//!
//! Invariant: decoding never panics, whatever the bytes are.

use pyralog_kv::{CanonicalValue, Family, KeyBounds, RowError, RowKey, RowValue, Rows};
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{BlockId, Hash, Height, StateRoot, TransactionId};

use crate::families;
use crate::postings::Postings;
use crate::receipt_row::ReceiptRow;
use crate::state_row::StateRow;
use crate::term::SearchTerm;

/// Declares the key and value types of each column family.
macro_rules! rows {
    ($($(#[$doc:meta])* $name:ident in $family:ident: $key:ty => $value:ty;)*) => {
        $(
            $(#[$doc])*
            pub(crate) enum $name {}

            impl Rows for $name {
                const FAMILY: Family = families::$family;
                type Key<'a> = $key;
                type Value<'a> = $value;
            }
        )*
    };
}

rows! {
    /// Blocks by height.
    Blocks in BLOCKS: Height => CanonicalValue<Block>;
    /// Certificates by block height.
    Certificates in CERTIFICATES: Height => CanonicalValue<Certificate>;
    /// Receipts by block height, all of a block in one row.
    Receipts in RECEIPTS: Height => ReceiptRow<'a>;
    /// Heights by block id.
    BlockIds in BLOCK_IDS: BlockId => Height;
    /// Transaction locations by transaction id.
    Transactions in TRANSACTIONS: TransactionId => TransactionLocation;
    /// Event index: positions of matching transactions by term and height.
    Events in EVENTS: EventKey => Postings<'a>;
    /// Current state values by state key.
    State in STATE: StateRow<'a> => ValueBytes<'a>;
    /// State history: the value before a height, by state key and height.
    Versions in VERSIONS: VersionKey<'a> => PreviousValue<'a>;
    /// Changed state keys by height.
    Changes in CHANGES: Height => ChangedRows<'a>;
    /// Block ids and state roots by height.
    Roots in ROOTS: Height => RootRow;
}

fn read_hash(row: &[u8]) -> Result<Hash, RowError> {
    Ok(Hash::new(row.try_into().map_err(|_| RowError::Length)?))
}

/// Location of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionLocation {
    /// Height of the block.
    pub height: Height,
    /// Position in the block, counted from 0.
    pub position: u32,
}

impl RowValue<'_> for TransactionLocation {
    fn write(&self, row: &mut Vec<u8>) {
        RowKey::write(&self.height, row);
        row.extend_from_slice(&self.position.to_be_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let (height, position) = row.split_last_chunk().ok_or(RowError::Length)?;
        Ok(Self {
            height: RowKey::read(height)?,
            position: u32::from_be_bytes(*position),
        })
    }
}

/// Key of the event index: a term and the height of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventKey {
    pub(crate) term: SearchTerm,
    pub(crate) height: Height,
}

impl RowKey<'_> for EventKey {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.term.as_bytes());
        RowKey::write(&self.height, row);
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let (term, height) = row.split_first_chunk().ok_or(RowError::Length)?;
        let (term, height) = (SearchTerm::from_bytes(*term), RowKey::read(height)?);
        Ok(Self { term, height })
    }
}

impl<'a> RowKey<'a> for StateRow<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

/// Encoded state value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValueBytes<'a>(pub(crate) &'a [u8]);

impl<'a> RowValue<'a> for ValueBytes<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

/// Key of the state history: a state row and a height that changed it.
///
/// The row is prefixed with its length. Without it, the versions of a key could be
/// interleaved with those of a longer key with the same prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct VersionKey<'a> {
    pub(crate) row: StateRow<'a>,
    pub(crate) height: Height,
}

impl<'a> RowKey<'a> for VersionKey<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        write_framed(self.row, row);
        RowKey::write(&self.height, row);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        let (key, rest) = read_framed(row)?;
        Ok(Self {
            row: key,
            height: RowKey::read(rest)?,
        })
    }
}

impl StateRow<'_> {
    /// Returns the bounds of the versions of rows with this prefix and a length.
    pub(crate) fn version_bounds(self, length: usize) -> KeyBounds {
        let mut prefix = self.first_version(length);
        prefix.truncate(size_of::<u16>() + self.0.len());
        KeyBounds::prefix(&prefix)
    }

    /// Returns the start of the versions of rows with this prefix and a length.
    pub(crate) fn first_version(self, length: usize) -> Vec<u8> {
        let mut start = self.0.to_vec();
        start.resize(length, 0);
        let mut key = Vec::new();
        write_framed(StateRow(&start), &mut key);
        key
    }
}

fn write_framed(key: StateRow<'_>, row: &mut Vec<u8>) {
    let length = u16::try_from(key.0.len()).expect("state keys are shorter than 512 bytes");
    row.extend_from_slice(&length.to_be_bytes());
    row.extend_from_slice(key.0);
}

fn read_framed(row: &[u8]) -> Result<(StateRow<'_>, &[u8]), RowError> {
    let (length, rest) = row.split_first_chunk().ok_or(RowError::Length)?;
    let length = usize::from(u16::from_be_bytes(*length));
    let (key, rest) = rest.split_at_checked(length).ok_or(RowError::Length)?;
    Ok((StateRow(key), rest))
}

/// Value that a height replaced; `None` if there was none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PreviousValue<'a>(pub(crate) Option<&'a [u8]>);

impl<'a> RowValue<'a> for PreviousValue<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.push(u8::from(self.0.is_some()));
        row.extend_from_slice(self.0.unwrap_or_default());
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        match row.split_first() {
            Some((0, [])) => Ok(Self(None)),
            Some((1, value)) => Ok(Self(Some(value))),
            Some(_) => Err(RowError::Invalid),
            None => Err(RowError::Length),
        }
    }
}

/// Concatenated state rows that one height changed, each prefixed with its length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ChangedRows<'a>(&'a [u8]);

impl<'a> ChangedRows<'a> {
    /// Concatenates rows.
    pub(crate) fn concat<'row>(rows: impl Iterator<Item = StateRow<'row>>) -> Vec<u8> {
        let mut joined = Vec::new();
        rows.for_each(|row| write_framed(row, &mut joined));
        joined
    }

    /// Wraps bytes produced by [`Self::concat`].
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Result<StateRow<'a>, RowError>> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let framed = read_framed(rest);
            rest = framed.as_ref().map_or(&[], |(_, rest)| rest);
            Some(framed.map(|(row, _)| row))
        })
    }
}

impl<'a> RowValue<'a> for ChangedRows<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

/// Block id of a height, and the state root after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RootRow {
    pub(crate) block: BlockId,
    pub(crate) root: StateRoot,
}

impl RowValue<'_> for RootRow {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.root.get().as_bytes());
        row.extend_from_slice(self.block.get().as_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let (root, block) = row.split_at_checked(Hash::BYTES).ok_or(RowError::Length)?;
        Ok(Self {
            root: StateRoot::new(read_hash(root)?),
            block: BlockId::new(read_hash(block)?),
        })
    }
}

#[cfg(test)]
mod tests;
