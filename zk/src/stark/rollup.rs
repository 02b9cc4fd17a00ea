//! STARK of a batch of a rollup. [`crate::rollup`] describes the relation.
//!
//! Public: both roots and all transitions. Witness: the accounts and their Merkle paths. The proof does
//! **not** cover signatures; the acceptor must verify them.

mod air;
mod trace;

use pyralog_primitives::Hash;
use winterfell::TraceInfo;
use winterfell::math::fields::f64::BaseElement;

use self::air::{ROWS_PER_UPDATE, RollupAir, WIDTH};
use super::options::OptionsId;
use super::verifier::{self, StarkError};
use super::{TreeDigest, prover};
use crate::progress::never_cancel;
use crate::rollup::{BatchWitness, RollupSystem, Transition};

/// Public data of the update of one leaf.
#[derive(Clone, Copy, Debug)]
struct Update {
    index: u32,
    /// Change of the balance.
    delta: BaseElement,
    nonce: u64,
    is_signed: bool,
    is_forced: bool,
}

/// Public inputs of a batch.
#[derive(Clone, Debug)]
struct BatchClaim {
    old_root: TreeDigest,
    new_root: TreeDigest,
    /// Two updates for each transition; their number is a power of two.
    updates: Vec<Update>,
}

impl BatchClaim {
    fn new(roots: [Hash; 2], transitions: &[Transition]) -> Option<Self> {
        let [old_root, new_root] = roots.map(|root| TreeDigest::from_bytes(*root.as_bytes()).ok());
        let updates = RollupSystem::Stark
            .pad(transitions)
            .into_iter()
            .flat_map(|transition| {
                let debit = Update {
                    index: transition.from,
                    delta: -BaseElement::new(transition.debit()),
                    nonce: transition.nonce,
                    is_signed: transition.is_signed,
                    is_forced: transition.is_forced,
                };
                let credit = Update {
                    index: transition.to,
                    delta: BaseElement::new(transition.credit()),
                    nonce: 0,
                    is_signed: false,
                    is_forced: false,
                };
                [debit, credit]
            });
        Some(Self {
            old_root: old_root?,
            new_root: new_root?,
            updates: updates.collect(),
        })
    }

    fn of(witness: &BatchWitness) -> Option<Self> {
        let transitions = witness.transitions();
        Self::new([witness.old_root, witness.new_root], &transitions)
    }

    fn row_count(&self) -> usize {
        self.updates.len() * ROWS_PER_UPDATE
    }
}

/// Proves a batch on the thread of the caller. Returns `None` if the witness is not of a STARK rollup, or
/// the proof library fails.
pub fn prove(witness: &BatchWitness) -> Option<Vec<u8>> {
    let claim = BatchClaim::of(witness)?;
    let columns = trace::columns(&claim, witness)?;
    prover::prove::<RollupAir>(claim, columns, OptionsId::Standard, &never_cancel).ok()
}

/// Verifies that the transitions change the first root into the second.
///
/// # Panics
///
/// Panics if the batch exceeds [`RollupSystem::batch_capacity`].
pub fn verify(
    roots: [Hash; 2],
    transitions: &[Transition],
    proof: &[u8],
) -> Result<(), StarkError> {
    let claim = BatchClaim::new(roots, transitions).ok_or(StarkError::InvalidProof)?;
    let shape = TraceInfo::new(WIDTH, claim.row_count());
    verifier::verify::<RollupAir>(proof, shape, claim, OptionsId::Standard)
}

#[cfg(test)]
mod tests;
