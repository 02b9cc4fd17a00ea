//! Header linkage: a chain of linked headers between two points.
//!
//! Relation: there are `count` headers, the first on top of `from`, each on top of the
//! previous one, such that
//!
//! - each contains the link of its parent, and its height is one more than that of its
//!   parent;
//! - the time of each is later than that of its parent, by at most [`TIME_STEP_MAX`]
//!   milliseconds;
//! - all contain the same digest of the validator set;
//! - the link, height and time of the last one are those of `to`; the first contains the
//!   first state, the last contains the last state.
//!
//! Public: both points, both states, the set. The count, and thus the shape of the trace,
//! is the difference of the heights. Witness: the times and states in between. The proof
//! is **not zero-knowledge**: it hides nothing.
//!
//! ```text
//! link = Rp64_256(parent 4 │ state 4 │ height │ time │ tag │ set 4)
//! ```
//!
//! **Limits.** Anybody can create headers without signatures, even a million of them. To
//! rely on `to`, a light client must verify a quorum certificate for it, by the validator
//! set of the claim, which it must know to be the right set at `from`. A claim ends at
//! each change of the set, where the client needs another certificate. The proof also
//! does not show that each state follows from the previous one.
//!
//! A link is not the hash of a header of the chain, which is BLAKE3 and too expensive to
//! prove. It is a second digest of the same chain: a block producer can include the link
//! in the header, and validators recompute it. The chain does not do so yet.
//!
//! The relation has two implementations: a native one ([`link`]), and constraints over a
//! trace (`air`). Tests compare them.

mod air;
mod claim;
mod trace;

use pyralog_primitives::{Height, TimestampMs};
use winterfell::TraceInfo;
use winterfell::math::fields::f64::BaseElement;

use self::air::{LinkageAir, WIDTH};
use super::digest::TreeDigest;
use super::options::{OptionsId, ROWS_MAX, rows_for};
use super::prover::{self, ProverError};
use super::rescue;
use super::verifier::{self, StarkError};
use crate::progress::{Cancelled, ProgressCallback, Step, never_cancel, report_step};

pub use claim::{BoundaryStates, ChainPoint, ChainPointError, ClaimError, Linkage};

/// Maximum number of headers. Too high: the longer trace has fewer than
/// [`PROVEN_BITS_MIN`](super::PROVEN_BITS_MIN) bits of proven security. Too low: a long
/// chain needs several proofs.
pub const HEADER_COUNT_MAX: usize = 65_536;
const _: () = assert!(HEADER_COUNT_MAX * ROWS_PER_HEADER == ROWS_MAX);

/// Minimum number of headers. A single header needs no proof: anybody who has it can
/// compute its link.
pub const HEADER_COUNT_MIN: usize = 2;

/// Maximum time between two headers in milliseconds, about 21 years: 7¹⁴. Too high: the
/// range check needs another column. Too low: a chain that was halted cannot be proved.
pub const TIME_STEP_MAX: u64 = 7u64.pow(14);

const ROWS_PER_HEADER: usize = 2 * rescue::ROWS_PER_PERMUTATION;
/// Domain tag of header hashes.
const HEADER_TAG: u32 = 0x484c_0001;

/// Content of a header besides its parent and its height.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Header {
    /// Digest of the state.
    pub state: TreeDigest,
    /// Time, later than that of the parent.
    pub time: TimestampMs,
    /// Digest of the validator set.
    pub validator_set: TreeDigest,
}

/// Reason why headers cannot be linked. The caller must provide others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LinkError {
    /// The number of headers is out of range.
    #[error("{found} headers, {HEADER_COUNT_MIN} to {HEADER_COUNT_MAX} are allowed")]
    Count {
        /// Number of headers.
        found: usize,
    },
    /// The time does not increase, or by more than [`TIME_STEP_MAX`].
    #[error("invalid time of header {index}: {found} ms after a parent at {before} ms")]
    Time {
        /// Index of the header.
        index: usize,
        /// Time of the parent.
        before: TimestampMs,
        /// Time of the header.
        found: TimestampMs,
    },
    /// The validator set changes; a claim must end there.
    #[error("header {index} has another validator set than the first header")]
    ValidatorSetChanged {
        /// Index of the header.
        index: usize,
    },
    /// A number of the chain has reached its maximum.
    #[error(transparent)]
    Point(#[from] ChainPointError),
}

/// Reason why proving failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProveError {
    /// The headers are invalid. The caller must provide others.
    #[error(transparent)]
    Link(#[from] LinkError),
    /// The caller cancelled the proof.
    #[error(transparent)]
    Cancelled(#[from] Cancelled),
    /// The proof library failed.
    #[error("the proof library failed to create a proof")]
    Library,
}

impl Header {
    /// Computes the link of this header on top of a parent.
    pub fn link(&self, parent: TreeDigest, height: Height) -> TreeDigest {
        let mut elements = Vec::with_capacity(HASHED_ELEMENT_COUNT);
        elements.extend(parent.elements());
        elements.extend(self.state.elements());
        elements.extend([height.get(), self.time.get()].map(BaseElement::new));
        elements.push(HEADER_TAG.into());
        elements.extend(self.validator_set.elements());
        TreeDigest::hash_elements(&elements)
    }
}

/// Number of hashed elements.
const HASHED_ELEMENT_COUNT: usize = 15;

/// Links headers on top of a point: the native implementation of the relation.
pub fn link(from: &ChainPoint, headers: &[Header]) -> Result<Linkage, LinkError> {
    let found = headers.len();
    let counts = HEADER_COUNT_MIN..=HEADER_COUNT_MAX;
    let (Some(first), Some(last)) = (headers.first(), headers.last()) else {
        return Err(LinkError::Count { found });
    };
    if !counts.contains(&found) {
        return Err(LinkError::Count { found });
    }
    let mut at = *from;
    for (index, header) in headers.iter().enumerate() {
        let (before, found) = (at.time(), header.time);
        let step = found.get().checked_sub(before.get());
        if !step.is_some_and(|step| (1..=TIME_STEP_MAX).contains(&step)) {
            return Err(LinkError::Time {
                index,
                before,
                found,
            });
        }
        if header.validator_set != first.validator_set {
            return Err(LinkError::ValidatorSetChanged { index });
        }
        at = at.next_point(header)?;
    }
    let states = BoundaryStates {
        first: first.state,
        last: last.state,
    };
    Ok(Linkage {
        from: *from,
        to: at,
        states,
        validator_set: first.validator_set,
    })
}

impl Linkage {
    /// Returns the shape of the trace.
    fn trace_info(&self) -> TraceInfo {
        TraceInfo::new(WIDTH, rows_for(self.count() * ROWS_PER_HEADER))
    }
}

/// Links headers and proves it. The longest chain takes about a minute of one core and
/// gigabytes of memory. Proving runs on the thread of the caller.
pub fn prove(from: &ChainPoint, headers: &[Header]) -> Result<(Linkage, Vec<u8>), ProveError> {
    prove_with_progress(from, headers, &never_cancel)
}

/// Proves as [`prove`] does, reports each step and can be cancelled.
pub fn prove_with_progress(
    from: &ChainPoint,
    headers: &[Header],
    watch: &ProgressCallback<'_>,
) -> Result<(Linkage, Vec<u8>), ProveError> {
    let claim = link(from, headers)?;
    report_step(watch, Step::Checked)?;
    let columns = trace::columns(&claim, headers, claim.trace_info().length());
    let proof = prover::prove::<LinkageAir>(claim, columns, OptionsId::Standard, watch);
    let proof = proof.map_err(|problem| match problem {
        ProverError::Cancelled => Cancelled.into(),
        ProverError::Library => ProveError::Library,
    })?;
    Ok((claim, proof))
}

/// Verifies a proof of a claim. It shows that headers lead from one point to the other;
/// the caller must check that both are points of the chain.
pub fn verify(claim: &Linkage, proof: &[u8]) -> Result<(), StarkError> {
    verifier::verify::<LinkageAir>(proof, claim.trace_info(), *claim, OptionsId::Standard)
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
