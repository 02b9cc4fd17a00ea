//! Votes of owners for a change of the catalogue.
//!
//! The state has the id of each owner's latest vote, and its content in chunks, so that others can read and repeat it.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::VALUE_BYTES_MAX;
use pyralog_primitives::{Address, Hash, LeafCount};
use pyralog_types::SqlError;
use pyralog_types::storage::StorageError;

use crate::command::{Read, Step};
use crate::overlay::Overlay;
use crate::private::{Purpose, derive};
use crate::state::{DatabaseReader, VOTES, decode, encode, read, system_key};

/// Vote of an owner. It counts until the catalogue changes.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Vote {
    /// Version of the catalogue to which the steps apply.
    pub catalog_version: LeafCount,
    /// Conditions of the proposal, which an owner that approves it repeats.
    pub reads: Vec<Read>,
    /// Proposed changes.
    pub steps: Vec<Step>,
}

fn id_key(owner: Address) -> Vec<u8> {
    system_key(VOTES, owner.as_bytes())
}

fn chunk_key(owner: Address, number: u8) -> Vec<u8> {
    [id_key(owner), vec![number]].concat()
}

impl Vote {
    /// Returns the hash by which votes are compared. Reads do not count: they differ between two runs of the same statements.
    pub fn id(&self) -> Hash {
        Hash::new(derive(
            Purpose::Vote,
            &encode(&(self.catalog_version, &self.steps)),
        ))
    }

    /// Reads the latest vote of an owner.
    pub fn read(reader: &dyn DatabaseReader, owner: Address) -> Result<Option<Self>, StorageError> {
        let mut encoded = Vec::new();
        for number in 0..=u8::MAX {
            let Some(chunk) = reader.get(&chunk_key(owner, number))? else {
                break;
            };
            encoded.extend_from_slice(&chunk);
        }
        (!encoded.is_empty()).then(|| decode(&encoded)).transpose()
    }

    /// Replaces the vote of the sender. Returns the number of these other owners that have the same one.
    pub(crate) fn cast(
        &self,
        sender: Address,
        others: impl Iterator<Item = Address>,
        reader: &dyn DatabaseReader,
        ballot: &mut Overlay<'_>,
    ) -> Result<usize, SqlError> {
        let (id, mut count) = (self.id(), 0);
        ballot.clear(&id_key(sender))?;
        ballot.set(id_key(sender), Some(encode(&id)))?;
        for (chunk, number) in encode(self).chunks(VALUE_BYTES_MAX).zip(0..=u8::MAX) {
            ballot.set(chunk_key(sender, number), Some(chunk.to_vec()))?;
        }
        for owner in others {
            // The cost must not grow with votes that arrive after the sender has estimated it.
            ballot.meter.charge_access(size_of::<Hash>())?;
            count += usize::from(read(reader, &id_key(owner))? == Some(id));
        }
        Ok(count)
    }
}
