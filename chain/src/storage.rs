//! Storage audits: the keeper of a journal opens entries that a challenge samples.
//!
//! A response shows that the keeper could retrieve the sampled entries after the challenge. It is not a
//! proof of replication, and it publishes these entries.
//!
//! The samples follow from the auditor's salt and the block that includes the challenge. A keeper can
//! choose them by challenging itself, so a response convinces only those who trust its auditor.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::{Name, Writers};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::storage::{Opening, SAMPLE_COUNT, StorageAction};
use pyralog_primitives::{Domain, Hash, LeafCount, LeafIndex, TimestampMs};
use serde::Serialize;

use crate::action::ActionExecutor;
use crate::action_error::{ActionError, ActionFailure};
use crate::events;
use crate::overlay::StateReader;

/// Storage challenge.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct Challenge {
    /// Commitment to the entries at the time of the challenge.
    pub root: MerkleRoot,
    /// Number of these entries; never zero.
    pub count: LeafCount,
    /// Seed of the samples.
    pub seed: Hash,
    /// Block time of the challenge.
    pub issued_at: TimestampMs,
    /// Block time of the response.
    pub answered_at: Option<TimestampMs>,
}

impl Canonical for Challenge {
    const ENCODED_BYTES_MAX: usize = 2 * Hash::BYTES + 3 * 8 + 1;
}

impl Challenge {
    /// Iterates over the indexes of the sampled entries. They are independent, so they may repeat.
    pub fn samples(&self) -> impl Iterator<Item = LeafIndex> {
        (0..SAMPLE_COUNT as u64).filter_map(|number| {
            let hash = Domain::StorageSample.hash_encoded(&(self.seed, number));
            let random = u128::from_le_bytes(*hash.as_bytes().first_chunk()?);
            let index = random.checked_rem(self.count.get().into())?;
            u64::try_from(index).ok().map(LeafIndex::new)
        })
    }

    fn is_answered_by(&self, openings: &[Opening]) -> bool {
        let is_valid = |Opening { entry, proof }: &Opening| proof.verify(self.root, entry).is_ok();
        openings
            .iter()
            .map(|opening| opening.proof.index)
            .eq(self.samples())
            && openings.iter().all(is_valid)
    }
}

impl<R: StateReader> ActionExecutor<'_, R> {
    pub(crate) fn run_storage(
        &mut self,
        journal: &Name,
        action: &StorageAction,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let (_, state) = self.journal(journal)?;
        let Writers::Keeper(keeper) = state.writers else {
            return Err(ActionError::WrongJournalType.into());
        };
        let key = |auditor| StateKey::StorageChallenge {
            journal: journal.clone(),
            auditor,
        };
        match action {
            StorageAction::Challenge { salt } => {
                let (root, count) = (state.entries.root(), state.entries.count());
                if count.get() == 0 {
                    return Err(ActionError::EmptyJournal.into());
                }
                let seed = Domain::StorageSeed.hash_encoded(&(salt, self.height, self.time));
                let challenge = Challenge {
                    root,
                    count,
                    seed,
                    issued_at: self.time,
                    answered_at: None,
                };
                self.state.put(key(self.sender), &challenge);
                Ok(events::storage(
                    "storage_challenge",
                    journal,
                    self.sender,
                    keeper,
                ))
            }
            StorageAction::Respond { auditor, openings } => {
                if self.sender != keeper {
                    return Err(ActionError::ForeignJournal.into());
                }
                let challenge = self.state.read::<Challenge>(&key(*auditor))?;
                let challenge = challenge.filter(|challenge| challenge.answered_at.is_none());
                let mut challenge = challenge.ok_or(ActionError::NoChallenge)?;
                if !challenge.is_answered_by(openings) {
                    return Err(ActionError::InvalidOpening.into());
                }
                challenge.answered_at = Some(self.time);
                self.state.put(key(*auditor), &challenge);
                Ok(events::storage(
                    "storage_response",
                    journal,
                    keeper,
                    *auditor,
                ))
            }
        }
    }
}
