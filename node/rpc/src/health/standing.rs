//! Standing of the validator of this node on a chain with staking.

use std::fmt;

use pyralog_chain::JAILINGS;
use pyralog_chain::membership::{ValidatorState, ValidatorStatus};
use pyralog_core::chain::ChainHead;
use pyralog_genesis::MembershipParameters;
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::{Address, Amount, BlockCount, LeafIndex};
use pyralog_store::Store;

/// Status of a validator, with its downtime in the current window.
#[derive(Clone, Copy, Debug)]
pub(super) struct Standing {
    validator: Address,
    status: ValidatorStatus,
    pub(super) missed: BlockCount,
    /// Number of blocks that it may miss in any case.
    pub(super) missed_max: BlockCount,
}

/// Trouble of a validator, the mildest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Trouble {
    /// It has used up half of the blocks that it may miss.
    AtRisk,
    Jailed,
}

impl Standing {
    /// Reads the standing; `None` without staking, or if the validator is not registered.
    pub(super) fn read(store: &Store, head: &ChainHead, validator: Address) -> Option<Self> {
        let MembershipParameters::Stake(parameters) =
            &head.rules.config.membership.as_ref()?.parameters
        else {
            return None;
        };
        // The check `store` reports a failed read.
        let record =
            ValidatorState::decode(&store.get(&StateKey::Validator { validator }).ok()??).ok()?;
        let missed_max = parameters
            .downtime_missed_max
            .of(Amount::new(parameters.downtime_window_blocks.get().into()));
        Some(Self {
            validator,
            status: record.status,
            missed: record.missed_at(head.height, parameters),
            missed_max: BlockCount::new(u64::try_from(missed_max.get()).unwrap_or(u64::MAX)),
        })
    }

    pub(super) const fn trouble(&self) -> Option<Trouble> {
        match self.status {
            ValidatorStatus::Jailed { .. } | ValidatorStatus::Tombstoned => Some(Trouble::Jailed),
            _ if 2 * self.missed.get() > self.missed_max.get() => Some(Trouble::AtRisk),
            _ => None,
        }
    }
}

impl fmt::Display for Standing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            validator,
            missed,
            missed_max,
            ..
        } = self;
        match self.status {
            ValidatorStatus::Jailed { .. } => write!(
                f,
                "the validator {validator} is jailed for downtime; see pyralog validator status, and then pyralog validator unjail"
            ),
            ValidatorStatus::Tombstoned => write!(
                f,
                "the validator {validator} has double-signed, and is removed for good"
            ),
            _ => write!(
                f,
                "the validator {validator} has missed {missed} blocks in this window, and can be jailed after {missed_max}"
            ),
        }
    }
}

/// Logs the validators that were jailed since `logged_count`. The past of a node that starts or syncs is no news.
pub(super) fn log_jailings(store: &Store, logged_count: &mut Option<u64>, is_syncing: bool) {
    let read = |key| store.get(&key).ok().flatten();
    let journal = read(StateKey::Journal { journal: JAILINGS })
        .and_then(|value| JournalState::decode(&value).ok());
    let count = journal.map_or(0, |journal| journal.entries.count().get());
    for index in logged_count
        .replace(count)
        .filter(|_| !is_syncing)
        .unwrap_or(count)..count
    {
        let entry = read(StateKey::JournalEntry {
            journal: JAILINGS,
            index: LeafIndex::new(index),
        })
        .unwrap_or_default();
        if let [height, validator, cause] = String::from_utf8_lossy(&entry)
            .split(' ')
            .collect::<Vec<_>>()[..]
        {
            tracing::warn!(%validator, %height, %cause, "validator jailed");
        }
    }
}
