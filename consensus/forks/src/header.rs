//! Rules for headers: time, proposer and work. The ledger checks everything else.

use pyralog_consensus::{SignatureClaim, Turn, Verifier, proposer};
use pyralog_genesis::{Consensus, Slots};
use pyralog_primitives::block::{Header, Seal};
use pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX;
use pyralog_primitives::mining::WorkSeal;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::{BlockId, Height, TimestampMs, WorkNonce};

use crate::interface::Settings;
use crate::retarget::{MinedParent, next_seal};

/// Weight of a branch since the engine started. Work is compared first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Weight {
    /// Expected number of hashes.
    pub(crate) work: u128,
    /// Number of blocks that validators have proposed.
    pub(crate) proposed_count: u64,
}

/// The data of a block that its children are checked against.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Summary {
    pub(crate) id: BlockId,
    pub(crate) height: Height,
    pub(crate) time: TimestampMs,
    pub(crate) work: Option<WorkSeal>,
    /// Weight of the block and its ancestors.
    pub(crate) weight: Weight,
    /// Set if other validators sign the next block.
    pub(crate) changes_validators: bool,
}

/// Reason why a header is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HeaderError {
    /// The header names another network, or a height that does not follow its parent.
    #[error("wrong network or height")]
    NotChild,
    /// The timestamp is not later than that of the parent.
    #[error("the timestamp is not later than that of the parent")]
    TooEarly,
    /// The consensus does not allow this kind of seal here.
    #[error("the consensus does not allow this kind of seal here")]
    WrongSeal,
    /// The seal does not have the target and the base of the difficulty adjustment.
    #[error("the target does not follow from the difficulty adjustment")]
    WrongTarget,
    /// The nonce does not meet the target.
    #[error("the work hash is above the target")]
    InsufficientWork,
    /// The timestamp is not the start of a slot, or the slot has another proposer.
    #[error("the timestamp is not the start of a slot of the proposer")]
    WrongSlot,
    /// The signature of the proposer is invalid.
    #[error("invalid signature of the proposer")]
    BadSignature,
}

/// Returns the proposer of the slot that contains a time. It depends on no block, so no proposer can bias it.
pub fn slot_proposer<'a>(
    slots: &Slots,
    validators: &'a ValidatorSet,
    time: TimestampMs,
) -> &'a Validator {
    let turn = Turn::of_slot(time.get() / slots.slot_duration.get(), slots.epoch_slots);
    validators
        .get(proposer(validators, turn))
        .expect("the index is from the set")
}

impl Summary {
    /// Returns the summary of genesis.
    pub(crate) fn genesis(time: TimestampMs) -> Self {
        Self {
            id: BlockId::ZERO,
            height: Height::new(0),
            time,
            work: None,
            weight: Weight::default(),
            changes_validators: false,
        }
    }

    /// Returns the summary of a child of this block.
    pub(crate) fn child(&self, header: &Header) -> Self {
        let mut weight = self.weight;
        let work = if let Seal::Work(seal) = header.seal {
            weight.work = weight.work.saturating_add(seal.target.difficulty().get());
            Some(seal)
        } else {
            weight.proposed_count += 1;
            None
        };
        Self {
            id: header.id(),
            height: header.height,
            time: header.time,
            work,
            weight,
            changes_validators: header.validators_root != header.next_validators_root,
        }
    }

    pub(crate) fn next_height(&self) -> Height {
        Height::new(self.height.get() + 1)
    }
}

impl Settings {
    /// Reports whether a block is the last one of the era.
    pub(crate) fn ends_era(&self, block: &Summary) -> bool {
        block.changes_validators || self.last_height == Some(block.height)
    }

    /// Returns the maximum distance of a block from the last final one. Where miners may have to take over,
    /// validators leave room for their confirmations.
    pub(crate) const fn depth_max(&self, is_mined: bool) -> usize {
        match self.consensus {
            Consensus::PosPowFallback { .. } if !is_mined => UNFINALIZED_COUNT_MAX / 2,
            _ => UNFINALIZED_COUNT_MAX,
        }
    }

    /// Returns the slots, if validators propose in them.
    pub(crate) fn proposer_slots(&self) -> Option<&Slots> {
        let is_mined = matches!(self.consensus, Consensus::PowPos { .. });
        self.consensus.slots().filter(|_| !is_mined)
    }

    /// Returns the seal of a mined child with this timestamp; `None` if it may not be mined.
    pub(crate) fn work_seal(&self, parent: &Summary, time: TimestampMs) -> Option<WorkSeal> {
        if let Consensus::PosPowFallback { fallback_delay, .. } = self.consensus
            && parent.work.is_none()
            && time.get().saturating_sub(parent.time.get()) < fallback_delay.get()
        {
            return None;
        }
        let mined = parent.work.map(|seal| MinedParent {
            height: parent.height,
            time: parent.time,
            seal,
        });
        Some(next_seal(
            self.consensus.mining()?,
            mined,
            parent.next_height(),
            time,
        ))
    }

    /// Reports whether a header is too far ahead of the local clock. That is no fault of its sender.
    pub(crate) fn is_from_future(&self, header: &Header, now: TimestampMs) -> bool {
        // Otherwise a proposer could be accepted before the one of the previous slot.
        let half_slot = self
            .proposer_slots()
            .map(|slots| slots.slot_duration.get() / 2);
        let drift = self.drift_max.get().min(half_slot.unwrap_or(u64::MAX));
        header.time.get().saturating_sub(now.get()) > drift
    }

    /// Checks a header against its parent.
    pub(crate) fn check_header(
        &self,
        parent: &Summary,
        header: &Header,
        verifier: &impl Verifier,
    ) -> Result<(), HeaderError> {
        let require = |holds: bool, error| holds.then_some(()).ok_or(error);
        let is_child = header.genesis == self.genesis && header.height == parent.next_height();
        require(is_child, HeaderError::NotChild)?;
        require(header.time > parent.time, HeaderError::TooEarly)?;
        match (header.seal, self.proposer_slots()) {
            (Seal::Work(seal), _) => {
                let expected = self
                    .work_seal(parent, header.time)
                    .ok_or(HeaderError::WrongSeal)?;
                let nonce = WorkNonce::new(0);
                require(
                    WorkSeal { nonce, ..seal } == expected,
                    HeaderError::WrongTarget,
                )?;
                require(header.has_valid_work(), HeaderError::InsufficientWork)
            }
            (Seal::Slot(signature), Some(slots)) => {
                let key = slot_proposer(slots, &self.validators, header.time).key;
                let is_slot = slots.slot_start(header.time) == header.time;
                require(
                    is_slot && key.address() == header.proposer,
                    HeaderError::WrongSlot,
                )?;
                let bytes = header.slot_sign_bytes();
                let claim = SignatureClaim {
                    key,
                    bytes,
                    signature,
                };
                require(verifier.verify(&[claim]).is_ok(), HeaderError::BadSignature)
            }
            (Seal::Slot(_), None) | (Seal::Empty, _) => Err(HeaderError::WrongSeal),
        }
    }
}
