//! Counters of sequences.
//!
//! A sender takes a range of numbers with [`Step::Advance`](crate::Step::Advance), so no two senders get the same one. As
//! in PostgreSQL, a column may also have values that no sequence gave.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::LeafCount;
use pyralog_types::ObjectId;
use pyralog_types::storage::StorageError;

use crate::form::Sequence;
use crate::state::{COUNTERS, DatabaseReader, read, system_key};

/// State of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Counter {
    /// Last number, or the next one if `is_called` is unset.
    pub last_value: i64,
    /// Whether a sender has taken the number.
    pub is_called: bool,
    /// Version of the database after the last `setval` or `RESTART`. Earlier ranges are void.
    pub reset_version: LeafCount,
}

impl Counter {
    pub(crate) fn key(sequence: ObjectId) -> Vec<u8> {
        system_key(COUNTERS, &sequence.get().to_be_bytes())
    }

    /// Returns the counter of a sequence that was never used.
    pub const fn new(sequence: &Sequence) -> Self {
        Self {
            last_value: sequence.start,
            is_called: false,
            reset_version: LeafCount::new(0),
        }
    }

    /// Reads the counter of a sequence; `None` if it was never used.
    pub fn read(
        reader: &dyn DatabaseReader,
        sequence: ObjectId,
    ) -> Result<Option<Self>, StorageError> {
        read(reader, &Self::key(sequence))
    }

    /// Takes the next number; `None` at the end of the sequence.
    pub fn advance(&mut self, sequence: &Sequence) -> Option<i64> {
        let Sequence {
            min,
            max,
            increment,
            ..
        } = *sequence;
        let next = self
            .last_value
            .checked_add(if self.is_called { increment } else { 0 });
        let restart = sequence
            .is_cyclic
            .then_some(if increment > 0 { min } else { max });
        self.last_value = next.filter(|next| (min..=max).contains(next)).or(restart)?;
        self.is_called = true;
        Some(self.last_value)
    }
}
