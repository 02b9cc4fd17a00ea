//! Requests, serves and uses final blocks (block sync).

use std::sync::Arc;

use crate::block_sync::{
    BlocksResponse, KnownValidators, RequestId, SyncMessage, VerifiedBlock, VerifiedResponse,
};
use pyralog_consensus::{Engine, Input};
use pyralog_p2p::PeerId;
use pyralog_primitives::certificate::{Certificate, CertificateError};
use pyralog_primitives::{BlockCount, ByteCount, DurationMs, Height};
use pyralog_safety::disk::Disk;

use super::{Driver, Stage, TimerKind};
use crate::error::{Halt, Violation};
use crate::events::{DriverCommand, Recipients};
use crate::signer::Signer;

/// Delay before the next block is requested from peers that are one block ahead. Too low:
/// blocks that are being decided anyway are sent twice. Too high: a node that missed a
/// vote stands still for longer.
const SYNC_DELAY: DurationMs = DurationMs::new(150);
impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Handles a message about final blocks.
    pub(super) fn on_sync_message(
        &mut self,
        from: PeerId,
        message: SyncMessage,
    ) -> Result<(), Halt> {
        match message {
            SyncMessage::Status { height } => {
                self.sync.on_status(from, height);
                self.request_if_behind();
                self.check_startup_sync()?;
            }
            SyncMessage::GetBlocks {
                request,
                from: height,
                count,
                bytes_max,
            } => self.serve_final_blocks(from, request, height, count, bytes_max),
            SyncMessage::Blocks { request, blocks } => {
                self.on_final_blocks(from, request, blocks.into_vec());
                self.request_if_behind();
                self.check_startup_sync()?;
            }
            SyncMessage::UnfinalizedBlock(block) => {
                self.step_forks(pyralog_forks::Input::Block(from, block.into()))?;
            }
            SyncMessage::Busy { request } => {
                self.sync.on_busy(from, request, self.now.tick);
                self.request_if_behind();
                self.check_startup_sync()?;
            }
        }
        Ok(())
    }

    /// Serves final blocks, unless the peer has exceeded its budget.
    fn serve_final_blocks(
        &mut self,
        to: PeerId,
        request: RequestId,
        from: Height,
        count: BlockCount,
        bytes_max: ByteCount,
    ) {
        if !self.peers.try_charge_blocks(to, self.now.tick) {
            self.send(Recipients::Peer(to), SyncMessage::Busy { request });
            return;
        }

        self.commands.push(DriverCommand::Serve {
            to,
            request,
            from,
            count,
            bytes_max,
        });
    }

    fn on_final_blocks(&mut self, from: PeerId, request: RequestId, blocks: Vec<u8>) {
        let bytes = ByteCount::new(blocks.len() as u64);
        let expected = self.sync.on_blocks(from, request, bytes, self.now.tick);
        if let Some((from, count)) = expected {
            self.commands.push(DriverCommand::Verify(BlocksResponse {
                request,
                from,
                count,
                genesis: self.settings.genesis,
                validators: self.known_validators(),
                blocks,
            }));
        }
    }

    fn known_validators(&self) -> KnownValidators {
        KnownValidators {
            height: self.current.height,
            current: Arc::clone(&self.current.validators),
            next: Arc::clone(&self.current.next_validators),
        }
    }

    /// Verifies the deferred responses whose validators are known by now.
    pub(super) fn resume_deferred(&mut self) {
        self.deferred_responses
            .retain(|request, _| self.sync.is_deferred(*request));
        let validators = self.known_validators();
        let due = self
            .deferred_responses
            .extract_if(.., |_, rest| rest.is_verifiable(&validators));
        for (request, rest) in due {
            self.sync.resume(request);
            self.commands.push(DriverCommand::Verify(BlocksResponse {
                validators: validators.clone(),
                ..rest.response
            }));
        }
    }

    /// Handles a verified response.
    pub(super) fn on_verified(&mut self, response: VerifiedResponse) -> Result<(), Halt> {
        let VerifiedResponse {
            request,
            valid_blocks: mut good,
            violation,
            mut deferred,
        } = response;
        // Work that the present consensus does not accept proves nothing, and may have cost nothing.
        let is_unproven = |block: &VerifiedBlock| {
            matches!(*block.certificate, Certificate::Work { .. })
                && self.check_rule(block).is_err()
        };
        if let Some(index) = good.iter().position(is_unproven) {
            good.truncate(index);
            deferred = None;
        }
        let good = good.into_iter().map(|one| (one.height, one.bytes, one));
        if let Some(rest) = deferred {
            let bytes = ByteCount::new(rest.response.blocks.len() as u64);
            self.sync.on_deferred(request, good.collect(), bytes);
            self.deferred_responses.insert(request, *rest);
            self.resume_deferred();
        } else {
            let (is_invalid, now) = (violation.is_some(), self.now.tick);
            let peer = self
                .sync
                .on_verified(request, good.collect(), is_invalid, now);
            if let (Some(peer), Some(violation)) = (peer, violation) {
                self.report(peer, Violation::Sync(violation));
            }
        }
        self.apply_synced_block()?;
        self.start_height_if_ready()?;
        self.request_if_behind();
        self.check_startup_sync()
    }

    /// Reports whether the chain is ahead of this node.
    pub(super) fn is_behind(&self) -> bool {
        self.sync.highest_known_height() >= self.current.height
    }

    /// Requests final blocks if peers have them: at once if they are several blocks
    /// ahead, otherwise after a delay.
    pub(super) fn request_if_behind(&mut self) {
        let highest = self.sync.highest_available(self.now.tick);
        if highest >= Some(self.current.height) {
            let is_far = highest > self.current.height.next() || self.is_in_startup_sync();
            if is_far {
                return self.request_final_blocks();
            }
            if self.sync.is_idle() && !self.timers.contains_key(&TimerKind::Sync) {
                self.set_timer(TimerKind::Sync, SYNC_DELAY);
            }
        }
    }

    /// Handles the sync timer: requests blocks, also from other peers after a timeout.
    pub(super) fn on_sync_timer(&mut self) -> Result<(), Halt> {
        self.sync.expire(self.now.tick);
        self.request_final_blocks();
        self.check_startup_sync()
    }

    fn request_final_blocks(&mut self) {
        let height = self.current.height;
        let is_finalizing = matches!(self.stage, Stage::Finalizing);
        let is_here = is_finalizing || self.certified_height == Some(height);
        let missing = if is_here { height.next() } else { Some(height) };
        self.sync.advance(missing.unwrap_or(height));
        for get in self.sync.poll_requests(self.now.tick) {
            self.send(Recipients::Peer(get.to), SyncMessage::from(get));
        }
        match self.sync.next_deadline() {
            Some(at) => self.timers.insert(TimerKind::Sync, at),
            None => self.timers.remove(&TimerKind::Sync),
        };
    }

    /// Uses the synced block of the next height, if it is ready and the stage permits it.
    pub(super) fn apply_synced_block(&mut self) -> Result<(), Halt> {
        let height = self.current.height;
        // The block may have been verified in advance, with a set that has been replaced since.
        let has_wrong_validators = |block: &VerifiedBlock| {
            block.body.block.header.validators_root != self.current.validators.root()
        };
        if let Some(peer) = self
            .sync
            .reject_if(height, self.now.tick, has_wrong_validators)
        {
            let violation = crate::block_sync::Violation::WrongValidators(height);
            self.report(peer, Violation::Sync(violation));
        }
        if let Some(violation) = self
            .sync
            .ready_block(height)
            .and_then(|block| self.check_rule(block).err())
            && let Some(peer) = self.sync.reject_if(height, self.now.tick, |_| true)
        {
            self.report(
                peer,
                Violation::Sync(crate::block_sync::Violation::Certificate(violation)),
            );
        }
        // Only the settings count here, so that a node that has discarded rounds by mistake can sync again.
        if let Some(rounds) = self.settings.discarded_rounds {
            self.sync.reject_if(height, self.now.tick, |block| {
                rounds.contains(height, block.certificate.round())
            });
        }
        let is_due = self.check_synced_block()?;
        if is_due == Some(false) && !matches!(self.stage, Stage::Finalizing) {
            self.sync.reject_if(height, self.now.tick, |_| true);
        }
        let is_open = is_due == Some(true)
            && match self.stage {
                Stage::Deciding => self.certified_height != Some(height),
                Stage::Decided(_) => true,
                Stage::Waiting => self.can_start_height(),
                Stage::Finalizing => false,
            };
        if is_open && let Some(block) = self.sync.take_block(height) {
            self.apply_final_block(block)?;
        }
        let highest = self.sync.highest_available(self.now.tick);
        let is_far = highest > Some(height) || self.is_in_startup_sync();
        if is_far && highest >= Some(height) {
            self.request_final_blocks();
        }
        Ok(())
    }

    /// Checks the certificate of a synced block against the consensus. Its signatures are valid.
    fn check_rule(&self, block: &VerifiedBlock) -> Result<(), CertificateError> {
        let rule = self
            .current
            .consensus
            .full_node_rule(&block.certificate, block.body.block.header.time);
        block
            .certificate
            .signatures(rule, &self.current.validators)
            .map(drop)
    }

    fn apply_final_block(&mut self, block: VerifiedBlock) -> Result<(), Halt> {
        let VerifiedBlock {
            body, certificate, ..
        } = block;
        self.on_block_synced(body.block.header.time);
        if self.current.consensus.kind().has_forks() {
            return self.finalize_fork(body, certificate.into_inner());
        }
        self.candidates.add_body(body);
        match self.stage {
            Stage::Deciding => {
                self.certified_height = Some(certificate.height());
                self.inputs.push_back(Input::Certified(certificate));
            }
            Stage::Decided(_) => self.finalize_decided()?,
            // The engine has not started this height and does not need it. The log
            // contains only records of a height that is over.
            Stage::Waiting | Stage::Finalizing => {
                self.logs.seal().map_err(Halt::Log)?;
                self.on_decided(certificate.into_inner())?;
            }
        }
        Ok(())
    }
}
