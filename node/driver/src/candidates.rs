//! Candidate blocks: one record for each block that is being decided.
//!
//! Invariants:
//! - there are at most [`CANDIDATE_COUNT_MAX`] records, and at most
//!   [`UNSOLICITED_COUNT_MAX`] unrequested bodies of each peer. A block that the engine
//!   needs always gets a record and keeps it: there is one for each proposal;
//! - a body is complete only if its header commits to all of its content, and each
//!   transaction without a verified signature is listed: the header alone identifies a
//!   block, so a peer that sends another body with it must not keep the true one out;
//! - verdicts, checks and fetches belong to one parent, and end with their height;
//! - no body exceeds the maximum block length, however small its portions are.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_chain::FullBlock;
use pyralog_consensus::{FreshProposal, Tick};
use pyralog_p2p::PeerId;
use pyralog_primitives::block::BLOCK_BYTES_MAX;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{BlockId, Height, LeafIndex, SignedTransactionId};

use crate::events::FoundTransaction;
use crate::message::CompactBlock;

/// Maximum number of records. Too low: the proposals of some rounds evict each other. Too
/// high: a validator that makes many blocks fills the memory.
pub(crate) const CANDIDATE_COUNT_MAX: usize = 32;
/// Maximum number of unrequested bodies of one peer. Too low: a block arrives later than
/// its proposal. Too high: one peer takes the capacity of all.
const UNSOLICITED_COUNT_MAX: usize = 4;

/// The record of a candidate block.
#[derive(Debug, Default)]
pub(crate) struct Candidate {
    /// Height at which the record is removed. Until the header arrives, it is only the claim of a message.
    height: Height,
    /// Position in the order of creation.
    sequence_number: u64,
    pub(crate) body_state: BodyState,
    /// The block without its transactions; cached, because peers request it often.
    compact: Option<Arc<CompactBlock>>,
    /// Peer that sent the body, if it was not requested.
    unsolicited_from: Option<PeerId>,
    /// Peers that mentioned the block, so probably have it, in order of arrival: the
    /// first is usually the proposer. A peer that sent the body comes first.
    pub(crate) holders: Vec<PeerId>,
    /// Fetch of the missing content, while the block is needed.
    pub(crate) fetch: Option<Fetch>,
    /// Pending check for the engine.
    pub(crate) check: Option<Check>,
    /// Time at which the block is no longer ahead of the clock.
    pub(crate) early_until: Option<Tick>,
    pub(crate) validity: Validity,
    pub(crate) is_logged: bool,
    pub(crate) is_broadcast: bool,
}

/// Availability of the body.
#[derive(Debug, Default)]
pub(crate) enum BodyState {
    #[default]
    Missing,
    Partial(Box<PartialBody>),
    Complete(FullBlock),
    /// The body exceeds the maximum block length, so the block is invalid.
    TooLong,
}

#[derive(Debug)]
pub(crate) struct PartialBody {
    compact_block: Arc<CompactBlock>,
    /// Received transactions, by index. Memory is allocated for what has arrived, not for
    /// what was announced.
    transactions: BTreeMap<usize, Transaction>,
    /// Length of the block with the received transactions.
    bytes: usize,
    unverified: BTreeSet<SignedTransactionId>,
    /// Set once the mempool was searched.
    is_mempool_searched: bool,
}

/// State of a fetch, which continues until the block is complete.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Fetch {
    /// Number of peers that were sent a request.
    pub(crate) request_count: usize,
    pub(crate) retry_at: Tick,
}

/// A check that the engine requested.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Check {
    pub(crate) fresh: Option<FreshProposal>,
}

/// Result of executing a block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Validity {
    #[default]
    Unknown,
    /// The ledger is executing the block.
    Executing,
    Known(bool),
}

/// Result of adding content to a body.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum AddOutcome {
    /// Ignored: the content is known, was not requested, or exceeds the limits.
    Ignored,
    /// The compact block was added. Next, search the mempool for its transactions.
    CompactBlockAdded,
    /// Transactions are missing.
    Incomplete,
    Complete,
    TooLong,
    /// The content contradicts the header, or is not what was requested.
    Mismatch,
}

/// All candidate blocks.
#[derive(Debug, Default)]
pub(crate) struct Candidates {
    records: BTreeMap<BlockId, Candidate>,
    /// The last final block, for peers that still request it.
    last_final: Option<(BlockId, Candidate)>,
    last_sequence_number: u64,
}

impl Candidates {
    pub(crate) fn get(&self, block: &BlockId) -> Option<&Candidate> {
        self.records.get(block)
    }

    pub(crate) fn get_mut(&mut self, block: &BlockId) -> Option<&mut Candidate> {
        self.records.get_mut(block)
    }

    /// Returns the fetch of a block that is needed and incomplete.
    pub(crate) fn fetch_mut(&mut self, block: &BlockId) -> Option<&mut Fetch> {
        self.records.get_mut(block)?.fetch.as_mut()
    }

    /// Returns the record of a block that the engine or a decision needs. Creates it if
    /// necessary.
    pub(crate) fn get_or_create_needed(
        &mut self,
        block: BlockId,
        height: Height,
    ) -> &mut Candidate {
        let candidate = self.get_or_create(block, height);
        candidate.unsolicited_from = None;
        candidate
    }

    fn get_or_create(&mut self, block: BlockId, height: Height) -> &mut Candidate {
        if !self.records.contains_key(&block) {
            self.ensure_capacity();
        }
        self.last_sequence_number += 1;
        let arrival = self.last_sequence_number;
        self.records.entry(block).or_insert_with(|| Candidate {
            height,
            sequence_number: arrival,
            ..Candidate::default()
        })
    }

    /// Returns the body of a block, if it is complete.
    pub(crate) fn body(&self, block: &BlockId) -> Option<&FullBlock> {
        self.records.get(block)?.body()
    }

    /// Returns the body of a block, if it is complete, including the last final block.
    pub(crate) fn body_including_last_final(&self, block: &BlockId) -> Option<&FullBlock> {
        let last = self.last_final.as_ref().filter(|(last, _)| last == block);
        let last = last.and_then(|(_, candidate)| candidate.body());
        self.body(block).or(last)
    }

    /// Reports whether a block is complete, and the engine has asked for its check.
    pub(crate) fn is_complete_and_proposed(&self, block: &BlockId) -> bool {
        self.records.get(block).is_some_and(|one| {
            one.body().is_some() && (one.check.is_some() || one.validity != Validity::Unknown)
        })
    }

    /// Returns a complete block without its transactions.
    pub(crate) fn compact_block(&mut self, block: &BlockId) -> Option<Arc<CompactBlock>> {
        let last = self.last_final.as_mut().filter(|(last, _)| last == block);
        let candidate = self.records.get_mut(block);
        let candidate = candidate.or(last.map(|(_, candidate)| candidate))?;
        let BodyState::Complete(body) = &candidate.body_state else {
            return None;
        };
        let compact = &mut candidate.compact;
        let compact =
            compact.get_or_insert_with(|| Arc::new(CompactBlock::from_block(&body.block)));
        Some(Arc::clone(compact))
    }

    /// Records that a peer mentioned a block, if there is capacity for a record.
    pub(crate) fn add_holder(&mut self, block: BlockId, height: Height, peer: PeerId) {
        if self.records.contains_key(&block) || self.ensure_capacity() {
            let holders = &mut self.get_or_create(block, height).holders;
            if !holders.contains(&peer) {
                holders.push(peer);
            }
        }
    }

    /// Removes a peer from all records.
    pub(crate) fn remove_holder(&mut self, peer: &PeerId) {
        for candidate in self.records.values_mut() {
            candidate.holders.retain(|holder| holder != peer);
        }
    }

    /// Adds a block without its transactions.
    pub(crate) fn add_compact(&mut self, compact: CompactBlock, from: PeerId) -> AddOutcome {
        let id = compact.header.id();
        let known = self.records.get(&id);
        if known.is_some_and(|known| !matches!(known.body_state, BodyState::Missing)) {
            return AddOutcome::Ignored;
        }
        let is_needed = known.is_some_and(Candidate::is_needed);
        let theirs = self.records.values();
        let theirs = theirs.filter(|one| one.unsolicited_from == Some(from));
        if !is_needed && theirs.count() >= UNSOLICITED_COUNT_MAX {
            return AddOutcome::Ignored;
        }
        let empty = compact.with_transactions(Vec::new());
        let ids = compact.transactions.iter().copied();
        if empty.check_body_with_ids(ids).is_err() {
            return AddOutcome::Mismatch;
        }
        if known.is_none() && !self.ensure_capacity() {
            return AddOutcome::Ignored;
        }
        let candidate = self.get_or_create(id, compact.header.height);
        candidate.height = compact.header.height;
        candidate.unsolicited_from = (!is_needed).then_some(from);
        candidate.holders.retain(|holder| *holder != from);
        candidate.holders.insert(0, from);
        candidate.body_state = BodyState::Partial(Box::new(PartialBody {
            transactions: BTreeMap::new(),
            bytes: empty.encode().len(),
            compact_block: Arc::new(compact),
            unverified: BTreeSet::new(),
            is_mempool_searched: false,
        }));
        AddOutcome::CompactBlockAdded
    }

    /// Adds the transactions of a block that the mempool contains.
    pub(crate) fn add_from_mempool(
        &mut self,
        block: &BlockId,
        transactions: Vec<Option<FoundTransaction>>,
    ) -> AddOutcome {
        let Some(candidate) = self.records.get_mut(block) else {
            return AddOutcome::Ignored;
        };
        let BodyState::Partial(partial) = &mut candidate.body_state else {
            return AddOutcome::Ignored;
        };
        partial.is_mempool_searched = true;
        let ids = partial.compact_block.transactions.iter().enumerate();
        for ((index, id), found) in ids.zip(transactions) {
            if let Some(found) = found
                && let Entry::Vacant(slot) = partial.transactions.entry(index)
            {
                if !found.is_verified {
                    partial.unverified.insert(*id);
                }
                partial.bytes += encoded_length(&found.transaction);
                slot.insert(found.transaction);
            }
        }
        candidate.try_complete()
    }

    /// Reports whether a block lacks the transaction at an index.
    pub(crate) fn is_missing(&self, block: &BlockId, index: LeafIndex) -> bool {
        let Some(BodyState::Partial(partial)) = self.records.get(block).map(|one| &one.body_state)
        else {
            return false;
        };
        let index = usize::try_from(index.get()).unwrap_or(usize::MAX);
        !partial.transactions.contains_key(&index)
    }

    /// Adds transactions that a peer sent. Returns [`AddOutcome::Ignored`] if none of
    /// them was missing.
    pub(crate) fn add_transactions(
        &mut self,
        block: &BlockId,
        transactions: Vec<(LeafIndex, Transaction)>,
    ) -> AddOutcome {
        let Some(candidate) = self.records.get_mut(block) else {
            return AddOutcome::Ignored;
        };
        let BodyState::Partial(partial) = &mut candidate.body_state else {
            return AddOutcome::Ignored;
        };
        let mut missing = Vec::new();
        for (index, transaction) in transactions {
            let index = usize::try_from(index.get()).unwrap_or(usize::MAX);
            let Some(expected) = partial.compact_block.transactions.get(index) else {
                return AddOutcome::Mismatch;
            };
            if partial.transactions.contains_key(&index) {
                continue;
            }
            if transaction.signed_id() != *expected {
                return AddOutcome::Mismatch;
            }
            missing.push((index, *expected, transaction));
        }
        if missing.is_empty() {
            return AddOutcome::Ignored;
        }
        // Added only after all were checked, because every addition must be followed by a
        // completeness check.
        for (index, id, transaction) in missing {
            let bytes = encoded_length(&transaction);
            if partial.transactions.insert(index, transaction).is_none() {
                partial.unverified.insert(id);
                partial.bytes += bytes;
            }
        }
        candidate.try_complete()
    }

    /// Adds a complete block. The callers bound the number of such blocks.
    pub(crate) fn add_body(&mut self, body: FullBlock) -> &mut Candidate {
        let candidate = self.get_or_create_needed(body.block.id(), body.block.header.height);
        if !matches!(candidate.body_state, BodyState::Complete(_)) {
            candidate.body_state = BodyState::Complete(body);
        }
        candidate
    }

    /// Evicts a record if the maximum is reached. Returns whether there is capacity for
    /// one more. The peer with the most unrequested blocks loses one first, so it cannot
    /// evict those of others.
    fn ensure_capacity(&mut self) -> bool {
        if self.records.len() < CANDIDATE_COUNT_MAX {
            return true;
        }
        let idle = self.records.iter().filter(|(_, one)| !one.is_protected());
        let count = |peer| {
            let records = self.records.values();
            records.filter(|one| one.unsolicited_from == peer).count()
        };
        let idle = idle.max_by_key(|(_, one)| {
            // Records without content go first, so votes for blocks that do not exist
            // evict no block.
            let is_missing = matches!(one.body_state, BodyState::Missing);
            let sent = one.unsolicited_from.map(|peer| count(Some(peer)));
            (is_missing, sent, Reverse(one.sequence_number))
        });
        let idle = idle.map(|(id, _)| *id);
        idle.is_some_and(|id| self.records.remove(&id).is_some())
    }

    /// Removes all blocks up to a height, except the last final one. The others keep their content, but
    /// nothing that was requested or concluded at that height.
    pub(crate) fn prune(&mut self, through: Height, last: Option<BlockId>) {
        self.last_final = last.and_then(|last| Some((last, self.records.remove(&last)?)));
        self.records.retain(|_, one| one.height > through);
        for one in self.records.values_mut() {
            (one.check, one.fetch, one.early_until) = (None, None, None);
            one.validity = Validity::Unknown;
        }
    }

    /// Returns the time of the next fetch retry, or of the next early block.
    pub(crate) fn next_wake(&self) -> Option<Tick> {
        self.records.values().filter_map(Candidate::next_wake).min()
    }

    /// Returns a block whose timer has expired.
    pub(crate) fn first_due(&self, now: Tick) -> Option<BlockId> {
        let is_due = |one: &Candidate| one.next_wake().is_some_and(|at| at <= now);
        let mut records = self.records.iter();
        records.find(|(_, one)| is_due(one)).map(|(id, _)| *id)
    }
}

impl Candidate {
    pub(crate) const fn body(&self) -> Option<&FullBlock> {
        match &self.body_state {
            BodyState::Complete(body) => Some(body),
            _ => None,
        }
    }

    /// Reports whether the engine or a decision waits for the body.
    const fn is_needed(&self) -> bool {
        self.check.is_some() || self.fetch.is_some()
    }

    /// Reports whether the record must not be evicted: a valid block may get votes.
    const fn is_protected(&self) -> bool {
        self.is_needed() || self.is_logged || !matches!(self.validity, Validity::Unknown)
    }

    fn next_wake(&self) -> Option<Tick> {
        let retry_at = self.fetch.map(|fetch| fetch.retry_at);
        retry_at.into_iter().chain(self.early_until).min()
    }

    /// Returns the ids of the transactions, while the body is partial.
    pub(crate) fn transaction_ids(&self) -> Option<Vec<SignedTransactionId>> {
        match &self.body_state {
            BodyState::Partial(partial) => Some(partial.compact_block.transactions.to_vec()),
            _ => None,
        }
    }

    /// Returns the indexes of missing transactions, once the mempool was searched.
    pub(crate) fn missing_indexes(&self) -> Option<Vec<LeafIndex>> {
        let BodyState::Partial(partial) = &self.body_state else {
            return None;
        };
        let indexes = (0..)
            .map(LeafIndex::new)
            .zip(0..partial.compact_block.transactions.len());
        let missing = indexes.filter(|(_, index)| !partial.transactions.contains_key(index));
        let missing = missing.map(|(index, _)| index).collect();
        partial.is_mempool_searched.then_some(missing)
    }

    fn try_complete(&mut self) -> AddOutcome {
        let BodyState::Partial(partial) = &mut self.body_state else {
            return AddOutcome::Ignored;
        };
        if partial.bytes > BLOCK_BYTES_MAX {
            self.body_state = BodyState::TooLong;
            return AddOutcome::TooLong;
        }
        if partial.transactions.len() < partial.compact_block.transactions.len() {
            return AddOutcome::Incomplete;
        }
        let transactions = std::mem::take(&mut partial.transactions);
        let transactions = transactions.into_values().collect();
        let block = Arc::new(partial.compact_block.with_transactions(transactions));
        let unchecked = Arc::new(std::mem::take(&mut partial.unverified));
        self.compact = Some(Arc::clone(&partial.compact_block));
        self.body_state = BodyState::Complete(FullBlock {
            block,
            unverified: unchecked,
        });
        AddOutcome::Complete
    }
}

fn encoded_length(transaction: &Transaction) -> usize {
    usize::try_from(transaction.encoded_bytes().get()).unwrap_or(usize::MAX)
}

#[cfg(test)]
pub(crate) mod tests;
