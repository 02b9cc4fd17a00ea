//! The consensus in force, and its changes by governance.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_genesis::{Consensus, ConsensusKind, ParameterError};
use pyralog_primitives::Height;
use pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX;
use pyralog_primitives::governance::ConsensusParameter;
use serde::Serialize;

use crate::action_error::ActionError;

/// Distance that the start of an era must exceed, so that its schedule is final before any branch reaches it.
pub(crate) const NOTICE_BLOCKS_MIN: u64 = 2 * UNFINALIZED_COUNT_MAX as u64;

/// Maximum distance of a change. Too low: a busy chain passes it during the vote. Too high: a typing error goes unnoticed.
const NOTICE_BLOCKS_MAX: u64 = 100_000_000;

/// A consensus with the first height that it decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct ConsensusChange {
    /// The first height.
    pub height: Height,
    /// The consensus.
    pub consensus: Consensus,
}

/// Consensus of the last block, of the next one, and of the future.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct ConsensusSchedule {
    /// Consensus of the next block.
    pub current: Consensus,
    /// First height of the current consensus.
    pub since: Height,
    /// Consensus before that height; the same if it has never changed.
    pub previous: Consensus,
    /// Change whose height is above that of the next block.
    pub scheduled: Option<ConsensusChange>,
    /// Number of changes so far.
    pub change_count: u32,
}

impl ConsensusSchedule {
    /// Maximum length of the encoding.
    pub(crate) const BYTES_MAX: usize = 3 * Consensus::BYTES_MAX + 8 + 1 + 8 + 4;

    /// Returns the schedule of a new network.
    pub const fn new(consensus: Consensus) -> Self {
        Self {
            current: consensus,
            since: Height::FIRST,
            previous: consensus,
            scheduled: None,
            change_count: 0,
        }
    }

    /// Returns the consensus of the last block or the next one.
    pub fn at(&self, height: Height) -> &Consensus {
        if height < self.since {
            &self.previous
        } else {
            &self.current
        }
    }

    /// Schedules a change during the block of height `now`.
    pub(crate) fn schedule(
        &mut self,
        now: Height,
        height: Height,
        kind: &str,
        parameters: &[ConsensusParameter],
    ) -> Result<(), ActionError> {
        // Verifiers know only genesis, so a new consensus must not accept less than the first one did.
        let is_allowed = |kind: &ConsensusKind| match kind {
            ConsensusKind::Solo | ConsensusKind::Pow => false,
            ConsensusKind::Raft => self.current.kind() == ConsensusKind::Raft,
            // The clusters of zones do not replicate the slashing protection for attestations.
            _ => !(kind.has_forks() && self.current.kind() == ConsensusKind::Zoned),
        };
        let kind = ConsensusKind::from_name(kind).filter(is_allowed);
        let consensus =
            Consensus::with_parameters(kind.ok_or(ActionError::UnsupportedConsensus)?, parameters);
        let consensus = consensus.map_err(|error| match error {
            ParameterError::Unknown | ParameterError::Immutable => ActionError::UnknownParameter,
            ParameterError::Malformed(_) | ParameterError::OutOfBounds { .. } => {
                ActionError::ParameterOutOfBounds
            }
            ParameterError::Inconsistent(_) => ActionError::ParameterInconsistent,
        })?;
        if self.scheduled.is_some() {
            return Err(ActionError::ConsensusChangeScheduled);
        }
        let notice = height.get().saturating_sub(now.get());
        if notice > NOTICE_BLOCKS_MAX {
            return Err(ActionError::ConsensusChangeTooLate);
        }
        if notice <= NOTICE_BLOCKS_MIN {
            return Err(ActionError::ConsensusChangeTooSoon);
        }
        self.scheduled = Some(ConsensusChange { height, consensus });
        Ok(())
    }

    /// Applies the scheduled change if it is due after the block of this height.
    pub(crate) fn advance(&mut self, height: Height) {
        if let Some(change) = self
            .scheduled
            .take_if(|change| Some(change.height) <= height.next())
        {
            self.previous = std::mem::replace(&mut self.current, change.consensus);
            self.since = change.height;
            self.change_count = self.change_count.saturating_add(1);
        }
    }
}
