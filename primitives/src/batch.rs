//! Batch verification of signatures, and isolation of invalid ones.
//!
//! Verifying a batch costs less than half of verifying its signatures one by one, as long
//! as all are valid. A single invalid signature fails the whole batch, which is then
//! split until the invalid signature is found. An attacker could make that expensive.
//! Therefore every signature belongs to a *source* (its sender), splits follow the
//! boundaries between sources, and verification of a source stops at its first invalid
//! signature: the rest of that source stays unverified. The valid ones among them arrive
//! again from other peers.
//!
//! Invariants:
//! - single and batch verification agree on every input (ZIP-215, cofactored equations),
//!   except with a probability of 2⁻¹²⁸ per batch attempted: the coefficients are derived
//!   from a hash of the whole batch, so an attacker cannot choose the input to match
//!   them;
//! - a result does not depend on the other items in the batch, except that items after an
//!   invalid signature of the same source are [`SignatureStatus::Unverified`].

mod equation;
mod key_cache;

use std::ops::Range;

use crate::keys::BadSignature;

pub use equation::BatchItem;
pub use key_cache::KeyCache;

/// Maximum number of signatures verified in one equation. More: less than one percent is
/// gained per signature, while an invalid one fails a larger batch.
pub const BATCH_COUNT_MAX: usize = 1024;

/// Number of pieces into which a failed batch is split. With two, a single invalid
/// signature costs the same, but several cost more, because the large pieces fail again.
const PIECE_COUNT: usize = 16;

/// Maximum number of failed pieces before the rest is verified one by one: with many
/// invalid signatures, batches only add cost.
const FAILED_PIECE_COUNT_MAX: usize = PIECE_COUNT / 2;

/// Maximum group size that is verified one by one, which is cheaper than a batch that may
/// fail.
const SINGLES_COUNT_MAX: usize = 2;

/// Verification result of one item.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SignatureStatus {
    /// The signature is valid.
    Valid,
    /// The signature is invalid.
    Invalid,
    /// The signature was not verified, because the same source sent an invalid one before
    /// it.
    Unverified,
}

/// Verifies all items as one source; succeeds only if every signature is valid.
pub fn verify_batch(items: &[BatchItem]) -> Result<(), BadSignature> {
    let verdicts = verify_sources(&[items]);
    let bad = verdicts[0]
        .iter()
        .position(|verdict| *verdict != SignatureStatus::Valid);
    match bad {
        Some(index) => Err(BadSignature {
            signer: items[index].signer,
        }),
        None => Ok(()),
    }
}

/// Verifies the items of several sources. Returns a status for each item, in input order.
/// Verification of a source stops at its first invalid signature.
pub fn verify_sources(sources: &[&[BatchItem]]) -> Vec<Vec<SignatureStatus>> {
    verify_sources_cached(sources, &mut KeyCache::default())
}

/// Verifies like [`verify_sources`], and caches decompressed public keys in `keys`.
pub fn verify_sources_cached(
    sources: &[&[BatchItem]],
    keys: &mut KeyCache,
) -> Vec<Vec<SignatureStatus>> {
    let mut pool = SourceItems::new(sources, keys);
    for group in pool.groups() {
        pool.verify_group(group, Suspicion::None);
    }
    let mut verdicts = pool.statuses.into_iter();
    sources
        .iter()
        .map(|source| verdicts.by_ref().take(source.len()).collect())
        .collect()
}

/// Prior knowledge about a group of signatures.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Suspicion {
    /// No knowledge.
    None,
    /// The group contains an invalid signature, because the enclosing group does and the
    /// other pieces do not.
    Certain,
}

/// All items in one list, ordered by source.
struct SourceItems<'a> {
    items: Vec<&'a BatchItem>,
    statuses: Vec<SignatureStatus>,
    /// For each item, the index of the first item of its source.
    source_start: Vec<usize>,
    keys: &'a mut KeyCache,
}

impl<'a> SourceItems<'a> {
    fn new(sources: &[&'a [BatchItem]], keys: &'a mut KeyCache) -> Self {
        let items: Vec<&BatchItem> = sources.iter().flat_map(|source| source.iter()).collect();
        let mut source_start = Vec::with_capacity(items.len());
        for source in sources {
            let start = source_start.len();
            source_start.extend(std::iter::repeat_n(start, source.len()));
        }
        let verdicts = vec![SignatureStatus::Unverified; items.len()];
        Self {
            items,
            statuses: verdicts,
            source_start,
            keys,
        }
    }

    /// Splits all items into groups of at most [`BATCH_COUNT_MAX`].
    fn groups(&self) -> Vec<Range<usize>> {
        self.split_at_sources(&(0..self.items.len()), BATCH_COUNT_MAX, BATCH_COUNT_MAX)
    }

    /// Splits a group that failed verification. While it has several sources, it is split
    /// between them, so that one attacker costs the others little.
    fn pieces(&self, group: &Range<usize>) -> Vec<Range<usize>> {
        let count = group.len().div_ceil(PIECE_COUNT);
        let one_source = self.source_end(group) == group.end;
        self.split_at_sources(
            group,
            count,
            if one_source { count } else { BATCH_COUNT_MAX },
        )
    }

    /// Splits a group at source boundaries. Each piece contains as many sources as fit
    /// into `count` items, or a single larger source, up to `longest` items.
    fn split_at_sources(
        &self,
        group: &Range<usize>,
        count: usize,
        longest: usize,
    ) -> Vec<Range<usize>> {
        let mut pieces = Vec::new();
        let mut start = group.start;
        while start < group.end {
            let limit = group.end.min(start + count);
            let border = if limit < group.end {
                self.source_start[limit]
            } else {
                limit
            };
            let whole_source = self.source_end(&(start..group.end)).min(start + longest);
            let end = if border > start { border } else { whole_source };
            pieces.push(start..end);
            start = end;
        }
        pieces
    }

    /// Sets the status of every item of a group. Returns whether all are valid.
    fn verify_group(&mut self, group: Range<usize>, suspicion: Suspicion) -> bool {
        if self.source_has_invalid_item(group.start) {
            // The remaining items of this source stay unverified.
            let rest = self.source_end(&group);
            return rest == group.end || self.verify_group(rest..group.end, Suspicion::None);
        }
        if group.len() <= SINGLES_COUNT_MAX {
            return self.verify_individually(group);
        }
        if suspicion == Suspicion::None
            && equation::is_batch_valid(&self.items[group.clone()], self.keys)
        {
            self.statuses[group].fill(SignatureStatus::Valid);
            return true;
        }
        self.verify_pieces(&group)
    }

    fn verify_pieces(&mut self, group: &Range<usize>) -> bool {
        let mut bad_count = 0;
        for piece in self.pieces(group) {
            let last_suspect = piece.end == group.end && bad_count == 0;
            let good = if bad_count > FAILED_PIECE_COUNT_MAX {
                self.verify_individually(piece)
            } else if last_suspect {
                self.verify_group(piece, Suspicion::Certain)
            } else {
                self.verify_group(piece, Suspicion::None)
            };
            bad_count += usize::from(!good);
        }
        bad_count == 0
    }

    fn verify_individually(&mut self, group: Range<usize>) -> bool {
        let mut all_good = true;
        for index in group {
            if self.source_has_invalid_item(index) {
                continue;
            }
            let good = self.items[index].is_valid(self.keys);
            self.statuses[index] = if good {
                SignatureStatus::Valid
            } else {
                SignatureStatus::Invalid
            };
            all_good &= good;
        }
        all_good
    }

    /// Reports whether an earlier item of the same source is invalid.
    fn source_has_invalid_item(&self, index: usize) -> bool {
        self.statuses[self.source_start[index]..index].contains(&SignatureStatus::Invalid)
    }

    /// Returns the end of the first item's source within the group.
    fn source_end(&self, group: &Range<usize>) -> usize {
        let source = self.source_start[group.start];
        self.source_start[group.clone()].partition_point(|start| *start == source) + group.start
    }
}

#[cfg(test)]
#[allow(clippy::cast_possible_truncation, reason = "what tests count is small")]
mod tests;
