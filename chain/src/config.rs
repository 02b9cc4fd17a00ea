//! Parameters and validator sets in force.
//!
//! A network with a membership stores both in its state. In other networks they are those of
//! genesis, unless an ABCI application changes the validators.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_genesis::{Genesis, Membership, MembershipParameters, Parameters};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::governance::{Release, Upgrade};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Amount, Height};
use serde::Serialize;

use crate::consensus_schedule::ConsensusSchedule;
use crate::deposit::state_deposit;

/// Parameters and upgrades that apply to the next block.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct ChainConfig {
    /// Limits of blocks and transactions.
    pub parameters: Parameters,
    /// Rules by which the validators change; `None` if they are fixed.
    pub membership: Option<Membership>,
    /// Upgrade whose height is above that of the next block.
    pub scheduled_upgrade: Option<Upgrade>,
    /// Latest upgrade whose height is reached.
    pub active_upgrade: Option<Upgrade>,
    /// Number of upgrades whose height is reached.
    pub upgrade_count: u32,
    /// Set if an ABCI application runs beside the ledger.
    pub has_application: bool,
    /// The consensus and its changes.
    pub consensus: ConsensusSchedule,
}

impl Canonical for ChainConfig {
    const ENCODED_BYTES_MAX: usize =
        Membership::ENCODED_BYTES_MAX + ConsensusSchedule::BYTES_MAX + 256;
}

impl ChainConfig {
    /// Returns the configuration of the first block.
    pub fn of(genesis: &Genesis) -> Self {
        Self {
            parameters: *genesis.parameters(),
            membership: genesis.membership().cloned(),
            scheduled_upgrade: None,
            active_upgrade: None,
            upgrade_count: 0,
            has_application: genesis.application().is_some(),
            consensus: ConsensusSchedule::new(*genesis.consensus()),
        }
    }

    /// Returns the upgrade that keeps this release from executing the next block.
    pub fn missing_upgrade(&self, running: Release) -> Option<Upgrade> {
        self.active_upgrade
            .filter(|upgrade| running < upgrade.release)
    }

    /// Returns the last height before a scheduled upgrade or change of the consensus.
    pub fn era_end(&self) -> Option<Height> {
        let starts = [
            self.scheduled_upgrade.map(|upgrade| upgrade.height),
            self.consensus.scheduled.map(|change| change.height),
        ];
        starts.into_iter().flatten().min()?.previous()
    }

    /// Returns the deposit of a shielded action: that of 1,000 bytes in five new keys, for two nullifiers, the action
    /// and two accounts. It never changes, so neither does the validity of a pending transaction.
    pub fn shielded_deposit(&self) -> Amount {
        state_deposit(&self.parameters, 5, 1_000)
    }

    /// Returns the number of transactions that an account may send in a block, if this limit
    /// replaces the base fee.
    pub(crate) fn free_transactions_per_block(&self) -> Option<u64> {
        match &self.membership.as_ref()?.parameters {
            MembershipParameters::Members(parameters) => {
                Some(parameters.free_transactions_per_block).filter(|count| *count > 0)
            }
            MembershipParameters::Stake(_) => None,
        }
    }
}

/// Validator sets after the block of height *h*. That block has elected `next`.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct ValidatorSets {
    /// Validators of height *h*.
    pub last: ValidatorSet,
    /// Validators of height *h* + 1.
    pub current: ValidatorSet,
    /// Validators of height *h* + 2.
    pub next: ValidatorSet,
    /// Number of changes of the set up to `last`.
    pub transition_count: u64,
}

impl Canonical for ValidatorSets {
    const ENCODED_BYTES_MAX: usize = 3 * ValidatorSet::ENCODED_BYTES_MAX + 8;
}

impl ValidatorSets {
    pub(crate) fn of(genesis: &Genesis) -> Self {
        let set = genesis.validator_set();
        Self {
            last: set.clone(),
            current: set.clone(),
            next: set,
            transition_count: 0,
        }
    }

    /// Returns the sets after one more block, which has elected a set or not.
    pub(crate) fn advance(&self, elected: Option<ValidatorSet>) -> Self {
        Self {
            last: self.current.clone(),
            current: self.next.clone(),
            next: elected.unwrap_or_else(|| self.next.clone()),
            transition_count: self.transition_count + u64::from(self.last != self.current),
        }
    }
}
