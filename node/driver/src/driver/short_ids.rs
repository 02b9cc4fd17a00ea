//! Reconstruction of a compact block from short ids.
//!
//! The mempool resolves the short ids, and the sender of the block supplies unknown transactions.
//! If the full ids match the header, the block continues like any [compact block](super::blocks).
//! Otherwise the node requests the full ids.
//!
//! Invariants:
//! - the header does not commit to short ids, so each peer has its own reconstruction: a false
//!   list cannot displace the true one;
//! - a peer starts at most one reconstruction per height;
//! - a mismatch is not a protocol violation, because a collision in the local mempool causes one too.
//!
//! Unlike in BIP-152, short ids have no salt, so the mempool can index them. A collision costs up
//! to two extra round trips.

use std::collections::BTreeMap;

use pyralog_consensus::Engine;
use pyralog_p2p::PeerId;
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{BlockId, Height, LeafIndex, ShortId, SignedTransactionId};
use pyralog_safety::disk::Disk;

use super::Driver;
use super::blocks::REQUEST_TRANSACTION_COUNT_MAX;
use crate::candidates::BodyState;
use crate::error::Halt;
use crate::events::{DriverCommand, Recipients};
use crate::message::{BlockMessage, CompactBlock};
use crate::signer::Signer;

/// Maximum number of reconstructions of the current and the next height. Too low: a few peers
/// force the node to request full ids. Too high: memory; each takes up to 3 MiB.
const RECONSTRUCTION_COUNT_MAX: usize = 16;

/// Reconstructions by height and sender; `None` for a finished one.
#[derive(Debug, Default)]
pub(super) struct Reconstructions(BTreeMap<(Height, PeerId), Option<Reconstruction>>);

#[derive(Debug)]
struct Reconstruction {
    block: BlockId,
    compact: Box<CompactBlock<ShortId>>,
    /// Known full ids, in order; `None` until the mempool has responded.
    ids: Option<Vec<Option<SignedTransactionId>>>,
}

impl Reconstructions {
    /// Removes all reconstructions up to a height.
    pub(super) fn prune(&mut self, through: Height) {
        self.0.retain(|(height, _), _| *height > through);
    }

    fn slot(&mut self, from: PeerId, block: BlockId) -> Option<&mut Option<Reconstruction>> {
        self.0.iter_mut().find_map(|((_, peer), slot)| {
            (*peer == from && slot.as_ref()?.block == block).then_some(slot)
        })
    }

    fn get_mut(&mut self, from: PeerId, block: BlockId) -> Option<&mut Reconstruction> {
        self.slot(from, block)?.as_mut()
    }
}

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Starts a reconstruction. At a limit, drops the message; the node requests the block once it is
    /// proposed.
    pub(super) fn on_short_compact(&mut self, compact: Box<CompactBlock<ShortId>>, from: PeerId) {
        let (height, block) = (compact.header.height, compact.header.id());
        let started = &self.reconstructions.0;
        let has_capacity =
            started.len() < RECONSTRUCTION_COUNT_MAX && !started.contains_key(&(height, from));
        if !(has_capacity && self.accepts_blocks_at(height) && self.is_body_missing(block)) {
            return;
        }
        self.record_holder(block, height, from);
        let ids = compact.transactions.to_vec();
        self.commands
            .push(DriverCommand::ResolveShortIds { from, block, ids });
        let reconstruction = Reconstruction {
            block,
            compact,
            ids: None,
        };
        self.reconstructions
            .0
            .insert((height, from), Some(reconstruction));
    }

    /// Handles the response of the mempool, and requests the transactions that it lacks.
    pub(super) fn on_short_ids_resolved(
        &mut self,
        from: PeerId,
        block: BlockId,
        ids: Vec<Option<SignedTransactionId>>,
    ) -> Result<(), Halt> {
        let Some(reconstruction) = self.reconstructions.get_mut(from, block) else {
            return Ok(());
        };
        let missing = ids.iter().zip(0..).filter(|(id, _)| id.is_none());
        let missing: Vec<_> = missing.map(|(_, index)| LeafIndex::new(index)).collect();
        reconstruction.ids = Some(ids);
        let can_request = (1..=REQUEST_TRANSACTION_COUNT_MAX).contains(&missing.len());
        if !(can_request && self.is_body_missing(block)) {
            return self.finish_reconstruction(from, block);
        }
        let indexes = List::new(missing).expect("at most one index per transaction");
        self.send(
            Recipients::Peer(from),
            BlockMessage::GetTransactions { block, indexes },
        );
        Ok(())
    }

    /// Finishes a reconstruction with the transactions that its sender has responded with.
    pub(super) fn resolve_from_response(
        &mut self,
        from: PeerId,
        block: BlockId,
        transactions: &[(LeafIndex, Transaction)],
    ) -> Result<(), Halt> {
        let Some(Reconstruction { ids: Some(ids), .. }) = self.reconstructions.get_mut(from, block)
        else {
            return Ok(());
        };
        for (index, transaction) in transactions {
            if let Some(id) = ids.get_mut(usize::try_from(index.get()).unwrap_or(usize::MAX)) {
                id.get_or_insert_with(|| transaction.signed_id());
            }
        }
        self.finish_reconstruction(from, block)
    }

    /// Reports whether the node expects to learn the ids of a block from the short ids of a peer.
    pub(super) fn is_reconstructing(&mut self, from: PeerId, block: BlockId) -> bool {
        self.is_body_missing(block) && self.reconstructions.get_mut(from, block).is_some()
    }

    fn finish_reconstruction(&mut self, from: PeerId, block: BlockId) -> Result<(), Halt> {
        let finished = self
            .reconstructions
            .slot(from, block)
            .and_then(Option::take);
        if let Some(Reconstruction {
            compact,
            ids: Some(ids),
            ..
        }) = finished
            && let Some(ids) = ids.into_iter().collect()
        {
            self.add_compact(block, compact.with_ids(ids), from)?;
        }
        // Fall back to full ids. A fetch exists only once the block is proposed.
        if self.is_body_missing(block) && self.candidates.fetch_mut(&block).is_some() {
            self.send(Recipients::Peer(from), BlockMessage::GetBlock { block });
        }
        Ok(())
    }

    fn is_body_missing(&self, block: BlockId) -> bool {
        let candidate = self.candidates.get(&block);
        candidate.is_none_or(|candidate| matches!(candidate.body_state, BodyState::Missing))
    }
}
