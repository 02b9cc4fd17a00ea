//! Batch of transactions for the verification of signatures and shielded proofs.
//!
//! A batch owns its data, so any thread can verify it concurrently.

use std::sync::Arc;

use pyralog_primitives::batch::{BatchItem, KeyCache, SignatureStatus, verify_sources_cached};
use pyralog_primitives::transaction::TransactionBody;

use super::admission::Source;
use super::pool_transaction::Unverified;
use crate::shielded::are_proofs_valid;
use crate::statements::StatementRegistry;

/// Unverified transactions, grouped by source. Each batch must be completed by the
/// [`super::AdmissionQueue`] that it came from.
#[must_use = "what is in it waits until it is brought back"]
#[derive(Debug)]
pub struct Batch {
    pub(super) groups: Vec<Group>,
    pub(super) statements: Arc<StatementRegistry>,
}

/// Transactions of one source in a batch.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) source: Source,
    /// Set if the source recently sent a forged signature.
    pub(super) is_suspect: bool,
    pub(super) waiting: Vec<QueuedTransaction>,
}

/// Transaction that waits for signature verification.
#[derive(Clone, Debug)]
pub(super) struct QueuedTransaction {
    pub(super) transaction: Unverified,
    pub(super) signature: SignatureCheck,
}

impl QueuedTransaction {
    pub(super) fn is_shielded(&self) -> bool {
        self.body().shielded_action().is_some()
    }

    fn body(&self) -> &TransactionBody {
        self.transaction.pool_transaction().body()
    }

    /// Reports whether the transaction has a proof to verify, given the verdict on its signature.
    fn has_unverified_proof(&self, signature: SignatureStatus) -> bool {
        self.signature == SignatureCheck::Required
            && signature == SignatureStatus::Valid
            && self.is_shielded()
    }
}

/// Verification status of a signature and, in a shielded transaction, of the proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SignatureCheck {
    /// The signature must be verified.
    Required,
    /// The signature and any shielded proof are cached as valid.
    Cached,
    /// The pool already knows the transaction, perhaps with another signature; no
    /// verification is needed.
    NotNeeded,
}

/// Batch with a result for each signature.
#[must_use = "what is in it waits until it is brought back"]
#[derive(Debug)]
pub struct VerifiedBatch {
    pub(super) groups: Vec<VerifiedGroup>,
}

/// Verification results of one source's transactions.
#[derive(Debug)]
pub(super) struct VerifiedGroup {
    pub(super) source: Source,
    is_suspect: bool,
    pub(super) results: Vec<(QueuedTransaction, SignatureStatus)>,
}

impl Batch {
    /// Returns the number of transactions.
    pub fn len(&self) -> usize {
        self.groups.iter().map(|group| group.waiting.len()).sum()
    }

    /// Returns `true` if the batch is empty.
    pub fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Verifies all signatures and proofs. Stops at the first forgery of a source, to limit
    /// the cost for others. Sources that recently sent forgeries are verified in separate
    /// batches. `keys` caches decompressed public keys across batches.
    pub fn verify(self, keys: &mut KeyCache) -> VerifiedBatch {
        let items: Vec<Vec<BatchItem>> = self
            .groups
            .iter()
            .map(Group::signatures_to_verify)
            .collect();
        let groups = || self.groups.iter().zip(&items);
        let trusted = groups().filter(|(group, _)| !group.is_suspect);
        let together: Vec<&[BatchItem]> = trusted.map(|(_, items)| items.as_slice()).collect();
        let mut together = verify_sources_cached(&together, keys).into_iter();
        let verdicts: Vec<Vec<SignatureStatus>> = groups()
            .map(|(group, items)| {
                let alone = group
                    .is_suspect
                    .then(|| verify_sources_cached(&[items], keys).remove(0));
                alone.or_else(|| together.next()).unwrap_or_default()
            })
            .collect();
        let groups = self.groups.into_iter().zip(verdicts);
        let groups = groups.map(|(group, verdicts)| group.into_verified(verdicts));
        let mut groups: Vec<VerifiedGroup> = groups.collect();
        let trusted = groups.iter().filter(|group| !group.is_suspect);
        let together: Vec<_> = trusted.flat_map(VerifiedGroup::unverified_proofs).collect();
        let are_trusted_valid = are_proofs_valid(&self.statements, &together);
        for group in &mut groups {
            if group.is_suspect || !are_trusted_valid {
                group.verify_proofs_singly(&self.statements);
            }
        }
        VerifiedBatch { groups }
    }
}

impl VerifiedGroup {
    fn unverified_proofs(&self) -> impl Iterator<Item = &TransactionBody> {
        let results = self.results.iter();
        let unverified =
            results.filter(|(waiting, verdict)| waiting.has_unverified_proof(*verdict));
        unverified.map(|(waiting, _)| waiting.body())
    }

    /// Verifies proofs up to the first invalid one, and marks the later ones as unverified.
    fn verify_proofs_singly(&mut self, statements: &StatementRegistry) {
        let mut has_forged = false;
        for (waiting, verdict) in &mut self.results {
            if !waiting.has_unverified_proof(*verdict) {
                continue;
            }
            if has_forged {
                *verdict = SignatureStatus::Unverified;
            } else if !are_proofs_valid(statements, &[waiting.body()]) {
                (*verdict, has_forged) = (SignatureStatus::Invalid, true);
            }
        }
    }
}

impl Group {
    /// Returns the signatures that must be verified.
    fn signatures_to_verify(&self) -> Vec<BatchItem> {
        let is_unknown =
            |waiting: &&QueuedTransaction| waiting.signature == SignatureCheck::Required;
        let unknown = self.waiting.iter().filter(is_unknown);
        unknown
            .map(|waiting| waiting.transaction.batch_item())
            .collect()
    }

    fn into_verified(self, verdicts: Vec<SignatureStatus>) -> VerifiedGroup {
        let mut verdicts = verdicts.into_iter();
        let judge = |waiting: QueuedTransaction| {
            let verdict = match waiting.signature {
                SignatureCheck::Cached => SignatureStatus::Valid,
                SignatureCheck::NotNeeded => SignatureStatus::Unverified,
                SignatureCheck::Required => verdicts
                    .next()
                    .expect("there is a verdict for each item that was not known to be good"),
            };
            (waiting, verdict)
        };
        VerifiedGroup {
            source: self.source,
            is_suspect: self.is_suspect,
            results: self.waiting.into_iter().map(judge).collect(),
        }
    }
}
