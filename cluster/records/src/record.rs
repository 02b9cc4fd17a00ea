//! The record: head and field hashes.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::{Hash, LeafIndex, TimestampMs};

use crate::schema::SchemaHash;

/// Maximum number of fields: a record with as many is as long as the longest entry of a
/// journal, 65,536 bytes, so that proofs of journal entries can contain it.
pub const FIELD_COUNT_MAX: usize = 2_046;

/// Number of a transaction, unique in a cluster.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub struct TransactionNumber(u64);

impl TransactionNumber {
    /// Wraps a number.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// Salted hash of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct FieldHash(Hash);

impl FieldHash {
    /// Wraps a hash.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }
}

/// Kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Operation {
    /// The row did not exist before.
    Insert,
    /// The row has replaced an earlier version of itself.
    Update,
    /// The row was deleted. The record contains the values of its key, and NULL elsewhere.
    Delete,
}

/// Everything in a record except its fields. It is never hidden.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct RecordHead {
    /// Kind of the change.
    pub operation: Operation,
    /// Set in the last record of a transaction in this log.
    pub ends_transaction: bool,
    /// Schema of the row.
    pub schema: SchemaHash,
    /// Transaction that changed the row.
    pub transaction: TransactionNumber,
    /// Time of the transaction, according to the clock of the cluster. It never decreases
    /// within a log.
    pub time: TimestampMs,
    /// Index of the previous record of the same row, plus 1; 0 if there is none.
    previous: u64,
}

impl RecordHead {
    /// Length of an encoded head.
    pub const BYTES: usize = 1 + 1 + Hash::BYTES + 8 + 8 + 8;

    /// Creates a head.
    pub const fn new(
        operation: Operation,
        ends_transaction: bool,
        schema: SchemaHash,
        transaction: TransactionNumber,
        time: TimestampMs,
        previous: Option<LeafIndex>,
    ) -> Self {
        let previous = match previous {
            Some(index) => index.get() + 1,
            None => 0,
        };
        Self {
            operation,
            ends_transaction,
            schema,
            transaction,
            time,
            previous,
        }
    }

    /// Returns the start of the canonical encoding of a record: the head and the number of
    /// fields.
    pub(crate) fn to_bytes(self, field_count: usize) -> [u8; Self::BYTES + 4] {
        let field_count = u32::try_from(field_count).expect("fields are bounded");
        let mut bytes = [0; Self::BYTES + 4];
        bytes[0] = match self.operation {
            Operation::Insert => 0,
            Operation::Update => 1,
            Operation::Delete => 2,
        };
        bytes[1] = u8::from(self.ends_transaction);
        bytes[2..34].copy_from_slice(self.schema.get().as_bytes());
        bytes[34..42].copy_from_slice(&self.transaction.get().to_le_bytes());
        bytes[42..50].copy_from_slice(&self.time.get().to_le_bytes());
        bytes[50..58].copy_from_slice(&self.previous.to_le_bytes());
        bytes[58..].copy_from_slice(&field_count.to_le_bytes());
        bytes
    }

    /// Returns the index of the previous record of the same row.
    pub const fn previous(&self) -> Option<LeafIndex> {
        match self.previous.checked_sub(1) {
            Some(index) => Some(LeafIndex::new(index)),
            None => None,
        }
    }
}

/// A record, as the leaf of the record log commits to it.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Record {
    /// Head.
    pub head: RecordHead,
    /// Hashes of the fields, in the order of the schema.
    pub fields: List<FieldHash, FIELD_COUNT_MAX>,
}

impl Canonical for Record {
    const ENCODED_BYTES_MAX: usize = RecordHead::BYTES + 4 + FIELD_COUNT_MAX * Hash::BYTES;
}
