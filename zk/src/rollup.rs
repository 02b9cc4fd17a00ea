//! Rollup batch: operations change the account tree from one root to another.
//!
//! Each operation is a [`Transition`], which debits one leaf and then credits one. Both proof systems
//! prove the same relation, whose native implementation is [`AccountTree::apply`]:
//!
//! - the debit does not exceed the balance; that of a forced withdrawal equals it;
//! - a signed transition has the nonce of the sender, and increments it;
//! - no other leaf changes.
//!
//! | | SNARK ([`RollupCircuit`]) | STARK ([`crate::stark::rollup`]) |
//! |---|---|---|
//! | tree | Poseidon, depth 20 | Rescue Prime, depth 32 |
//! | operations in a batch | 4 | 16 |
//! | signatures | EdDSA-Poseidon, verified in the circuit | ed25519, verified by the chain |
//!
//! Nothing is hidden: all operations are public. The acceptor must check that
//! - deposits and forced withdrawals were requested;
//! - each key is that of the sender, and has passed [`RollupSystem::is_valid_key`];
//! - the sum of all balances stays below [`NUMBER_LIMIT`]. The circuit does not check credits.

mod circuit;
mod keys;
mod transition;
mod tree;

pub use circuit::{INPUT_COUNT, RollupCircuit, snark_inputs};
pub use keys::{RollupSigner, SignerData};
pub(crate) use transition::NUMBER_BITS;
pub use transition::{NUMBER_LIMIT, Transition};
pub(crate) use tree::LeafWitness;
pub use tree::{Account, AccountTree, BatchWitness, TransitionError};

use pyralog_primitives::rollup::OPERATION_COUNT_MAX;

/// Proof system of a rollup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RollupSystem {
    /// Groth16.
    Snark,
    /// STARK.
    Stark,
}

impl RollupSystem {
    /// Returns the depth of the account tree. Too low: the rollup runs out of accounts. Too high: proving
    /// takes longer.
    pub const fn tree_depth(self) -> usize {
        match self {
            Self::Snark => 20,
            Self::Stark => 32,
        }
    }

    /// Returns the maximum number of operations in a batch. A circuit has a fixed size, so even its
    /// shortest batch takes the time of a full one.
    pub const fn batch_capacity(self) -> usize {
        match self {
            Self::Snark => 4,
            Self::Stark => OPERATION_COUNT_MAX,
        }
    }

    /// Returns the transitions of a batch, followed by the padding that its proof has.
    pub(crate) fn pad(self, transitions: &[Transition]) -> Vec<Transition> {
        assert!(
            transitions.len() <= self.batch_capacity(),
            "the batch is too long"
        );
        let count = match self {
            Self::Snark => self.batch_capacity(),
            Self::Stark => transitions.len().next_power_of_two(),
        };
        let mut padded = transitions.to_vec();
        padded.resize(count, Transition::PADDING);
        padded
    }
}

#[cfg(test)]
pub(crate) mod samples;
