//! Candidate blocks: building, fetching, checking and finalizing them.
//!
//! The path of a proposed block: [`Driver::on_compact`] receives the ids of its
//! transactions, and [`Driver::search_mempool`] looks them up. [`Driver::start_fetch`]
//! requests the rest from peers, one after the other. [`Driver::continue_check`] has the complete
//! block executed, once a validator has proposed it. [`Driver::on_checked`] passes the
//! result to the engine, which votes. [`Driver::log_body`] writes the block to the log once
//! a quorum has prevoted for it. [`Driver::finalize_decided`] passes the decided block to
//! the ledger. A block with [short ids](super::short_ids) is reconstructed first.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_chain::FullBlock;
use pyralog_consensus::{Engine, FreshProposal, Input, Verdict};
use pyralog_genesis::ConsensusKind;
use pyralog_p2p::PeerId;
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::{TRANSACTION_BYTES_MAX, Transaction};
use pyralog_primitives::{BlockId, DurationMs, Hash, Height, LeafIndex};
use pyralog_safety::disk::Disk;

use super::{Driver, Stage};
use crate::candidates::{AddOutcome, BodyState, Candidate, Check, Fetch, Validity};
use crate::error::{Halt, Violation};
use crate::events::{DriverCommand, Recipients};
use crate::logs::Entry;
use crate::message::{BlockMessage, CompactBlock, TRANSACTIONS_RESPONSE_BYTES_MAX};
use crate::signer::Signer;

/// Fetch timeout of the first peer, after which others get the same request; it grows
/// with the number of peers. Too low: a slow link carries everything several times. Too
/// high: a peer that is gone costs a round.
pub(super) const FETCH_TIMEOUT: DurationMs = DurationMs::new(250);
/// Maximum delay of a proposal in the first round, and the increase in each later one.
/// Too low: a slow network decides nothing in early rounds. Too high: a proposer can
/// backdate its blocks by as much.
const MESSAGE_DELAY_MAX: DurationMs = DurationMs::new(10_000);
/// Maximum number of parallel requests for a block, after other peers did not respond.
/// Too low: peers that only pretend to have the block delay it for a round. Too high: a
/// slow link carries it more often.
const PARALLEL_REQUEST_COUNT_MAX: usize = 8;
/// Maximum number of transactions in one request. Too low: small ones do not fill a
/// response. Too high: a long request is sent for more than one response can hold.
pub(super) const REQUEST_TRANSACTION_COUNT_MAX: usize = 16_384;

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Handles a block that the ledger built and executed for this node.
    pub(super) fn on_built(&mut self, block: &Arc<Block>) -> Result<(), Halt> {
        let mut block = Arc::clone(block);
        if block.header.first_round != self.first_round() {
            Arc::make_mut(&mut block).header.first_round = self.first_round();
        }
        let (height, id) = (block.header.height, block.id());
        if height != self.current.height || !matches!(self.stage, Stage::Deciding) {
            return Ok(());
        }
        self.has_pending = false;
        let candidate = self.candidates.add_body(FullBlock::verified(block));
        candidate.validity = Validity::Known(true);
        // The block is not binding without a signature. So peers can look up its
        // transactions while this node makes its proposal durable.
        self.broadcast_block(id);
        self.log_body(id)?;
        let block = id;
        self.inputs.push_back(Input::Built { height, block });
        Ok(())
    }

    /// Writes a complete block to the log, so that a validator that precommits it has it
    /// after a restart.
    pub(super) fn log_body(&mut self, block: BlockId) -> Result<(), Halt> {
        let candidate = self.candidates.get(&block);
        let candidate = candidate.filter(|one| !one.is_logged && self.signer.is_some());
        let Some(body) = candidate.and_then(|candidate| candidate.body()) else {
            return Ok(());
        };
        let body = Arc::clone(&body.block);
        if self.write_log(Entry::Block(&body))?
            && let Some(candidate) = self.candidates.get_mut(&block)
        {
            candidate.is_logged = true;
        }
        Ok(())
    }

    /// Checks a block for the engine, which may request this again in each round.
    pub(super) fn check_block(&mut self, block: BlockId, fresh: Option<FreshProposal>) {
        self.candidates
            .get_or_create_needed(block, self.current.height)
            .check = Some(Check { fresh });
        self.continue_check(block);
    }

    /// Continues the check of a block that the engine requested.
    pub(super) fn continue_check(&mut self, block: BlockId) {
        let Some(candidate) = self.candidates.get(&block) else {
            return;
        };
        let Some(Check { fresh }) = candidate.check else {
            return;
        };
        let body = match &candidate.body_state {
            BodyState::Complete(body) => body.clone(),
            BodyState::TooLong => {
                self.complete_check(block, Verdict::InvalidBlock);
                return;
            }
            BodyState::Missing | BodyState::Partial(_) => {
                self.start_fetch(block);
                return;
            }
        };
        // A proposal names only an id, which may be that of a block of any height.
        if !self.current.is_parent_of(&body.block.header)
            || body.block.header.first_round != self.first_round()
        {
            self.complete_check(block, Verdict::InvalidBlock);
            return;
        }
        let validity = candidate.validity;
        if fresh.is_some_and(|fresh| !self.is_acceptable(&body.block, fresh)) {
            self.complete_check(block, Verdict::InvalidProposal);
            return;
        }
        // A Raft leader repeats a block that only it may have accepted, so no quorum vouches for the time.
        if fresh.is_some() || self.current.consensus.kind() == ConsensusKind::Raft {
            let early = self.time_ahead(&body.block);
            if early.get() > 0 {
                let until = self.deadline_after(early);
                self.candidates
                    .get_or_create_needed(block, self.current.height)
                    .early_until = Some(until);
                return;
            }
        }
        match validity {
            // The ledger is moving on to another parent.
            Validity::Unknown if matches!(self.stage, Stage::Finalizing) => {}
            Validity::Unknown => {
                self.candidates
                    .get_or_create_needed(block, self.current.height)
                    .validity = Validity::Executing;
                self.commands.push(DriverCommand::Check(body));
            }
            Validity::Executing => {}
            Validity::Known(true) => self.complete_check(block, Verdict::Valid),
            Validity::Known(false) => self.complete_check(block, Verdict::InvalidBlock),
        }
    }

    /// Reports whether a new block names its proposer and is not backdated.
    fn is_acceptable(&self, block: &Block, fresh: FreshProposal) -> bool {
        // Proposals arrive later in a network with longer rounds.
        let rounds = u64::from(fresh.round.get()) + 1;
        let age_max = self.settings.drift_max.get() + MESSAGE_DELAY_MAX.get() * rounds;
        let age = self.now.time.get().saturating_sub(block.header.time.get());
        block.header.proposer == fresh.proposer && age <= age_max
    }

    /// Returns how far a block is ahead of the clock, beyond the permitted drift.
    fn time_ahead(&self, block: &Block) -> DurationMs {
        let early = block.header.time.get().saturating_sub(self.now.time.get());
        DurationMs::new(early.saturating_sub(self.settings.drift_max.get()))
    }

    /// Handles the result of executing a block.
    pub(super) fn on_checked(&mut self, block: BlockId, is_valid: bool) {
        let Some(candidate) = self.candidates.get_mut(&block) else {
            return;
        };
        candidate.validity = Validity::Known(is_valid);
        if matches!(self.stage, Stage::Deciding) {
            self.continue_check(block);
        }
    }

    /// Handles the timer of a candidate: its time has come, or a peer has not responded.
    pub(super) fn on_candidate_timer(&mut self, block: BlockId) {
        let now = self.now.tick;
        let Some(candidate) = self.candidates.get_mut(&block) else {
            return;
        };
        if candidate.early_until.take_if(|at| *at <= now).is_some() {
            self.continue_check(block);
        } else {
            self.request_missing(block);
        }
    }

    fn complete_check(&mut self, block: BlockId, verdict: Verdict) {
        if let Some(candidate) = self.candidates.get_mut(&block) {
            candidate.check = None;
            candidate.early_until = None;
        }
        self.inputs.push_back(Input::Checked {
            height: self.current.height,
            block,
            verdict,
        });
    }

    /// Finalizes the decided block, once it is complete.
    pub(super) fn finalize_decided(&mut self) -> Result<(), Halt> {
        let Stage::Decided(certificate) = &self.stage else {
            return Ok(());
        };
        let block = certificate.block_id();
        let Some(body) = self.candidates.body(&block).cloned() else {
            self.start_fetch(block);
            return Ok(());
        };
        let certificate = certificate.clone();
        self.stage = Stage::Finalizing;
        // The block may have been decided without this validator's vote. The log must
        // contain it until it is durable.
        self.log_body(block)?;
        self.last_final_block = Some(block);
        self.pending_certificate = Some(certificate.clone());
        self.commands
            .push(DriverCommand::Finalize { body, certificate });
        Ok(())
    }

    /// Starts to fetch a block, until it is complete or its height is over.
    fn start_fetch(&mut self, block: BlockId) {
        let candidate = self
            .candidates
            .get_or_create_needed(block, self.current.height);
        if candidate.fetch.is_none() {
            candidate.fetch = Some(Fetch::default());
            self.request_missing(block);
        }
    }

    /// Requests the missing parts of a block from the next peers.
    pub(super) fn request_missing(&mut self, block: BlockId) {
        let Some(candidate) = self.candidates.get(&block) else {
            return;
        };
        let Some(Fetch {
            request_count: asked,
            ..
        }) = candidate.fetch
        else {
            // No validator has proposed the block yet: its sender gets one request for
            // one response.
            if let Some(sender) = candidate.holders.first().copied() {
                self.request_from(block, sender);
            }
            return;
        };
        let count = (asked + 1).min(PARALLEL_REQUEST_COUNT_MAX);
        let timeout = DurationMs::new(FETCH_TIMEOUT.get() * count as u64);
        let retry_at = self.deadline_after(timeout);
        if let Some(fetch) = self.candidates.fetch_mut(&block) {
            fetch.retry_at = retry_at;
        }
        for peer in self.next_holders(&block, asked, count) {
            // A reconstruction from short ids counts as the first request to its sender.
            let is_in_flight = asked == 0 && self.is_reconstructing(peer, block);
            // During the search of the mempool, no request is sent and no peer is
            // skipped.
            if (is_in_flight || self.request_from(block, peer))
                && let Some(fetch) = self.candidates.fetch_mut(&block)
            {
                fetch.request_count += 1;
            }
        }
    }

    /// Returns the next `count` peers to request a block from, after `asked` others:
    /// first those that mentioned it, then all others.
    fn next_holders(&self, block: &BlockId, asked: usize, count: usize) -> Vec<PeerId> {
        let holders = self.candidates.get(block).map(|one| &one.holders);
        let holders = holders.map_or(&[][..], Vec::as_slice);
        let others = self.peers.iter().filter(|peer| !holders.contains(peer));
        let all: Vec<PeerId> = holders.iter().copied().chain(others).collect();
        let next = all.iter().copied().cycle();
        let next = next.skip(asked % all.len().max(1));
        next.take(count.min(all.len())).collect()
    }

    /// Requests the missing parts of a block, unless the search of the mempool is in
    /// progress. Returns whether it sent a request.
    fn request_from(&mut self, block: BlockId, peer: PeerId) -> bool {
        let candidate = self.candidates.get(&block);
        let message = match candidate.and_then(Candidate::missing_indexes) {
            Some(mut indexes) => {
                indexes.truncate(REQUEST_TRANSACTION_COUNT_MAX);
                let indexes = List::new(indexes).expect("a block has no more indexes");
                BlockMessage::GetTransactions { block, indexes }
            }
            None if candidate.is_some_and(|one| one.transaction_ids().is_some()) => return false,
            None => BlockMessage::GetBlock { block },
        };
        self.send(Recipients::Peer(peer), message);
        true
    }

    /// Records that a peer was the first to send a message about a block, so probably has
    /// it. Repeated messages do not count, because any peer can copy them.
    pub(super) fn record_holder(&mut self, block: BlockId, height: Height, peer: PeerId) {
        if self.peers.is_known(&peer) {
            self.candidates.add_holder(block, height, peer);
        }
    }

    /// Handles a message about a candidate block.
    pub(super) fn on_block_message(
        &mut self,
        from: PeerId,
        message: BlockMessage,
    ) -> Result<(), Halt> {
        match message {
            BlockMessage::Forks(message) => self.on_forks_message(from, message)?,
            _ if self.forks.is_some() => {}
            BlockMessage::Compact(compact) => self.on_compact(*compact, from)?,
            BlockMessage::ShortCompact(compact) => self.on_short_compact(compact, from),
            BlockMessage::GetBlock { block } => self.serve_block(&block, from),
            BlockMessage::GetTransactions { block, indexes } => {
                self.serve_transactions(block, &indexes, from);
            }
            BlockMessage::Transactions {
                block,
                transactions,
            } => {
                self.resolve_from_response(from, block, &transactions)?;
                self.on_transactions(block, transactions.into_vec(), from)?;
            }
        }
        Ok(())
    }

    /// Reports whether a height is the current or the next one.
    pub(super) fn accepts_blocks_at(&self, height: Height) -> bool {
        height == self.current.height || Some(height) == self.current.height.next()
    }

    fn on_compact(&mut self, compact: CompactBlock, from: PeerId) -> Result<(), Halt> {
        let block = compact.header.id();
        if self.accepts_blocks_at(compact.header.height)
            && self.add_compact(block, compact, from)? == AddOutcome::Mismatch
        {
            self.report(from, Violation::BlockMismatch(block));
        }
        Ok(())
    }

    /// Adds a compact block if it matches its header, and searches the mempool for its transactions.
    pub(super) fn add_compact(
        &mut self,
        block: BlockId,
        compact: CompactBlock,
        from: PeerId,
    ) -> Result<AddOutcome, Halt> {
        let added = self.candidates.add_compact(compact, from);
        if added == AddOutcome::CompactBlockAdded {
            // The sender has the transactions too, so it gets the first request.
            if let Some(fetch) = self.candidates.fetch_mut(&block) {
                fetch.request_count = 0;
            }
            self.search_mempool(block)?;
        }
        Ok(added)
    }

    /// Searches the mempool for the transactions of a block.
    fn search_mempool(&mut self, block: BlockId) -> Result<(), Halt> {
        let ids = self.candidates.get(&block);
        let transactions = ids.and_then(Candidate::transaction_ids);
        let transactions = transactions.unwrap_or_default();
        if transactions.is_empty() {
            let added = self.candidates.add_from_mempool(&block, Vec::new());
            return self.on_content_added(block, &added);
        }
        self.commands.push(DriverCommand::SearchMempool {
            block,
            transactions,
        });
        Ok(())
    }

    /// Continues with a block after content was added.
    pub(super) fn on_content_added(
        &mut self,
        block: BlockId,
        added: &AddOutcome,
    ) -> Result<(), Halt> {
        match added {
            AddOutcome::Complete | AddOutcome::TooLong => {
                if let Some(candidate) = self.candidates.get_mut(&block) {
                    candidate.fetch = None;
                }
                self.continue_check(block);
                self.finalize_decided()?;
            }
            AddOutcome::Incomplete => self.request_missing(block),
            AddOutcome::Ignored | AddOutcome::CompactBlockAdded | AddOutcome::Mismatch => {}
        }
        Ok(())
    }

    fn on_transactions(
        &mut self,
        block: BlockId,
        mut transactions: Vec<(LeafIndex, Transaction)>,
        from: PeerId,
    ) -> Result<(), Halt> {
        // Repeated transactions do not extend the timeout.
        let mut seen = BTreeSet::new();
        transactions
            .retain(|(index, _)| seen.insert(*index) && self.candidates.is_missing(&block, *index));
        let is_full = is_response_full(&transactions);
        let retry_at = self.deadline_after(FETCH_TIMEOUT);
        let added = self.candidates.add_transactions(&block, transactions);
        match added {
            AddOutcome::Mismatch => self.report(from, Violation::BlockMismatch(block)),
            // More transactions were missing than fit into one response.
            AddOutcome::Incomplete if is_full => {
                if let Some(fetch) = self.candidates.fetch_mut(&block) {
                    fetch.retry_at = retry_at;
                    self.request_from(block, from);
                }
            }
            // A peer that sends less than fits has no more, or tries to get many
            // requests.
            AddOutcome::Incomplete => {}
            added => self.on_content_added(block, &added)?,
        }
        Ok(())
    }

    fn serve_block(&mut self, block: &BlockId, to: PeerId) {
        if !self.peers.try_charge_request(to, self.now.tick) {
            return;
        }
        if let Some(compact) = self.candidates.compact_block(block) {
            let bytes = Hash::BYTES * compact.transactions.len();
            self.peers.charge_response(to, bytes as u64, self.now.tick);
            let compact = CompactBlock::clone(&compact);
            self.send(
                Recipients::Peer(to),
                BlockMessage::Compact(Box::new(compact)),
            );
        }
    }

    /// Sends the requested transactions of a block, as many as fit into one response.
    fn serve_transactions(&mut self, block: BlockId, indexes: &[LeafIndex], to: PeerId) {
        if !self.peers.try_charge_request(to, self.now.tick) {
            return;
        }
        let Some(body) = self.candidates.body_including_last_final(&block) else {
            return;
        };
        let body = Arc::clone(&body.block);
        let (mut served, mut bytes, mut seen) = (Vec::new(), 0, BTreeSet::new());
        for index in indexes {
            let position = usize::try_from(index.get()).unwrap_or(usize::MAX);
            let Some(transaction) = body.transactions.get(position) else {
                continue;
            };
            bytes += transaction.encoded_bytes().get();
            let is_full = !served.is_empty() && bytes > TRANSACTIONS_RESPONSE_BYTES_MAX.get();
            if is_full || !seen.insert(*index) {
                break;
            }
            served.push((*index, transaction.clone()));
        }
        self.peers.charge_response(to, bytes, self.now.tick);
        let transactions = List::new(served).expect("a block has no more");
        let message = BlockMessage::Transactions {
            block,
            transactions,
        };
        self.send(Recipients::Peer(to), message);
    }
}

/// Reports whether these transactions fill a response, so that more may be missing.
fn is_response_full(transactions: &[(LeafIndex, Transaction)]) -> bool {
    let lengths = transactions.iter();
    let lengths = lengths.map(|(_, one)| one.encoded_bytes().get());
    transactions.len() >= REQUEST_TRANSACTION_COUNT_MAX
        || lengths.sum::<u64>() + TRANSACTION_BYTES_MAX as u64
            > TRANSACTIONS_RESPONSE_BYTES_MAX.get()
}
