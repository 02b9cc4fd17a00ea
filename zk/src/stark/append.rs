//! Append batch: a batch of records extends a log from one head to the next.
//!
//! A log is an append-only list of records. Its [`LogHead`] summarizes it: a digest of
//! its whole content, the number of records, the last sequence number, and two running
//! totals.
//!
//! Relation: there are `count` records, each with a sequence number, two amounts below
//! 2³² and a content digest, such that
//!
//! - the sequence numbers strictly increase from the last one of the old head, each by at
//!   most 2³²;
//! - the totals grow by the sums of the amounts;
//! - the records hash to the digest of the batch;
//! - the old digest, the digest of the batch and the new numbers hash to the new digest.
//!
//! Public: both heads and the digest of the batch. The count, and thus the shape of the
//! trace, is the difference of the heads. Witness: the records. The proof is **not
//! zero-knowledge**: it hides nothing.
//!
//! ```text
//! record = sequence │ amount │ amount │ tag │ content 4          8 elements
//! batch  = Rescue Prime as a sponge over the records: capacity
//!          (elements, 0, 0, 0); each record *replaces* the rate, then one
//!          permutation
//! head   = Rp64_256(digest 4 │ batch 4 │ count │ last │ totals 2 │ tag)
//! ```
//!
//! A sponge that overwrites its rate is as collision-resistant as one that adds to it
//! (Bertoni, Daemen, Peeters, Van Assche, *Duplexing the sponge*, 2011): 128 bits for a
//! capacity of 256. The verifier computes the last line outside of the proof.
//!
//! An amount of 64 bits uses both amount fields, as its low and high halves: its sum is
//! `totals[0] + 2³² · totals[1]`.
//!
//! The relation has two implementations: a native one ([`append`]), and constraints over
//! a trace (`air`). Tests compare them.

mod air;
mod log_head;
mod trace;

use winterfell::TraceInfo;
use winterfell::crypto::hashers::Rp64_256;
use winterfell::math::fields::f64::BaseElement;

use self::air::{AppendAir, WIDTH};
use super::digest::TreeDigest;
use super::options::{OptionsId, ROWS_MAX, rows_for};
use super::prover::{self, ProverError};
use super::rescue::{self, LEFT, RATE_WIDTH, STATE_WIDTH, State};
use super::verifier::{self, StarkError};
use crate::progress::{Cancelled, ProgressCallback, Step, never_cancel, report_step};

pub use log_head::{Append, ClaimError, LogHead, LogHeadError, RecordCount, Sequence, Totals};

/// Maximum number of records in a batch. Too high: the longer trace has fewer than
/// [`PROVEN_BITS_MIN`](super::PROVEN_BITS_MIN) bits of proven security. Too low: a long
/// batch needs several proofs.
pub const RECORD_COUNT_MAX: usize = 131_072;
const _: () = assert!(RECORD_COUNT_MAX * ROWS_PER_RECORD == ROWS_MAX);

/// Maximum increase of the sequence number. Too high: the range check needs more columns.
/// Too low: sparse logs cannot be proved.
pub const SEQUENCE_STEP_MAX: u64 = 1 << 32;

const ROWS_PER_RECORD: usize = rescue::ROWS_PER_PERMUTATION;
/// Domain tag of record hashes.
const RECORD_TAG: u32 = 0x4150_0001;

/// Record of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Record {
    /// Sequence number, higher than that of the previous record.
    pub sequence: Sequence,
    /// Amounts that are added to the running totals.
    pub amounts: [u32; 2],
    /// Digest of all other content, computed by the creator of the record.
    pub content: TreeDigest,
}

/// Reason why records cannot be appended. The caller must provide others.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AppendError {
    /// The number of records is out of range.
    #[error("{found} records in a batch, 1 to {RECORD_COUNT_MAX} are allowed")]
    Count {
        /// Number of records.
        found: usize,
    },
    /// The sequence number does not increase, or by more than [`SEQUENCE_STEP_MAX`].
    #[error("invalid sequence number of record {index}: {found} after {before}")]
    Sequence {
        /// Index of the record.
        index: usize,
        /// Previous sequence number.
        before: Sequence,
        /// Sequence number of the record.
        found: Sequence,
    },
    /// A number of the log has reached its maximum.
    #[error(transparent)]
    LogHead(#[from] LogHeadError),
}

/// Reason why proving failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProveError {
    /// The records are invalid. The caller must provide others.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The caller cancelled the proof.
    #[error(transparent)]
    Cancelled(#[from] Cancelled),
    /// The proof library failed.
    #[error("the proof library failed to create a proof")]
    Library,
}

impl Record {
    /// Returns the field elements that are hashed for the record.
    fn elements(&self) -> [BaseElement; RATE_WIDTH] {
        let [low, high] = self.amounts.map(BaseElement::from);
        let sequence = BaseElement::new(self.sequence.get());
        let [a, b, c, d] = *self.content.elements();
        [sequence, low, high, RECORD_TAG.into(), a, b, c, d]
    }
}

/// Appends records to a log: the native implementation of the relation.
pub fn append(from: &LogHead, records: &[Record]) -> Result<Append, AppendError> {
    let found = records.len();
    if !(1..=RECORD_COUNT_MAX).contains(&found) {
        return Err(AppendError::Count { found });
    }
    let (mut last, mut sums) = (from.last_sequence(), [0; 2]);
    for (index, record) in records.iter().enumerate() {
        let (before, found) = (last, record.sequence);
        let step = found.get().checked_sub(before.get());
        if !step.is_some_and(|step| (1..=SEQUENCE_STEP_MAX).contains(&step)) {
            return Err(AppendError::Sequence {
                index,
                before,
                found,
            });
        }
        last = found;
        for (sum, amount) in sums.iter_mut().zip(record.amounts) {
            *sum += u64::from(amount);
        }
    }
    Ok(from.append_claim(batch_digest(records), records.len(), last, sums)?)
}

/// Computes the digest of a batch.
fn batch_digest(records: &[Record]) -> TreeDigest {
    let mut state = first_state(records.len());
    for record in records {
        state[LEFT..].copy_from_slice(&record.elements());
        Rp64_256::apply_permutation(&mut state);
    }
    TreeDigest::from_state(&state)
}

/// Returns the initial state of the sponge. As in the library's hash, the capacity
/// contains the number of elements.
fn first_state(records: usize) -> State {
    let mut state = [BaseElement::from(0u32); STATE_WIDTH];
    state[0] = BaseElement::new((records * RATE_WIDTH) as u64);
    state
}

impl Append {
    /// Returns the shape of the trace.
    fn trace_info(&self) -> TraceInfo {
        TraceInfo::new(WIDTH, rows_for(self.count() * ROWS_PER_RECORD))
    }
}

/// Appends records and proves it. The longest batch takes about a minute of one core and
/// gigabytes of memory. Proving runs on the thread of the caller.
pub fn prove(from: &LogHead, records: &[Record]) -> Result<(Append, Vec<u8>), ProveError> {
    prove_with_progress(from, records, &never_cancel)
}

/// Proves as [`prove`] does, reports each step and can be cancelled.
pub fn prove_with_progress(
    from: &LogHead,
    records: &[Record],
    watch: &ProgressCallback<'_>,
) -> Result<(Append, Vec<u8>), ProveError> {
    let claim = append(from, records)?;
    report_step(watch, Step::Checked)?;
    let columns = trace::columns(&claim, records, claim.trace_info().length());
    let proof = prover::prove::<AppendAir>(claim, columns, OptionsId::Standard, watch);
    let proof = proof.map_err(|problem| match problem {
        ProverError::Cancelled => Cancelled.into(),
        ProverError::Library => ProveError::Library,
    })?;
    Ok((claim, proof))
}

/// Verifies a proof of a claim. It shows that a batch extends the old head to the new
/// one; the caller must check that the old head is that of the log.
pub fn verify(claim: &Append, proof: &[u8]) -> Result<(), StarkError> {
    verifier::verify::<AppendAir>(proof, claim.trace_info(), *claim, OptionsId::Standard)
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
