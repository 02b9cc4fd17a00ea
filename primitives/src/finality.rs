//! Rules for finality certificates, and the data with which a verifier starts.

use serde::Serialize;

use crate::ids::GenesisHash;
use crate::mining::Target;
use crate::numbers::{BlockCount, VotingPower};
use crate::validators::ValidatorSet;

/// Condition under which a certificate proves that a block is final. It follows from the consensus of the
/// network, never from the certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FinalityRule {
    /// Validators with more than two thirds of the power have signed.
    Supermajority,
    /// Validators with more than half of the power have signed.
    Majority,
    /// Mined blocks follow the block. A forger must repeat their work, and nothing else.
    Work {
        /// Easiest valid target.
        target_max: Target,
        /// Number of mined blocks.
        confirmations: BlockCount,
    },
}

impl FinalityRule {
    /// Reports whether signers with this power are a quorum of `set`.
    pub fn is_quorum(self, set: &ValidatorSet, power: VotingPower) -> bool {
        match self {
            Self::Supermajority => set.is_quorum(power),
            Self::Majority => power.get() > set.total_power().get() / 2,
            Self::Work { .. } => false,
        }
    }
}

/// The part of a genesis document that is needed to verify proofs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustRoot {
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// Validators of the first block.
    pub validators: ValidatorSet,
    /// Rule for certificates.
    pub rule: FinalityRule,
}

impl TrustRoot {
    /// Creates the root of a network whose certificates need more than two thirds of the power.
    pub fn byzantine(genesis: GenesisHash, validators: &ValidatorSet) -> Self {
        Self {
            genesis,
            validators: validators.clone(),
            rule: FinalityRule::Supermajority,
        }
    }
}
