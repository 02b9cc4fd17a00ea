//! Sending and receiving of packets, and requests for blocks.

use std::sync::Arc;

use pyralog_consensus::{Input, Message, verify_certificate};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{BlockId, Height};

use super::{Completion, Event, World};
use crate::block::Block;
use crate::coverage::{CoveragePoint, FaultKind};
use crate::group::{Group, ProcessId};
use crate::packet::{CheckedMessage, Packet, Payload};
use crate::process::Purpose;
use crate::protocol::Protocol;
use crate::time::Span;

/// Minimum interval between finalized blocks sent to one peer. Too high: a peer that is behind
/// catches up slowly. Too low: each of its messages causes many responses.
const FINAL_BLOCK_INTERVAL_MIN: Span = Span::from_millis(10);
/// Interval between requests for the same block.
const REQUEST_INTERVAL: Span = Span::from_millis(100);
/// Number of peers that are asked for a body at once.
const REQUEST_PEER_COUNT: usize = 2;
/// Time that peers may be at the next height before a process requests the missing block.
/// Usually its own messages are only late.
const CATCH_UP_DELAY: Span = Span::from_millis(300);

impl<P: Protocol> World<'_, P> {
    /// Creates the packet of a message, and verifies its signatures once for all receivers.
    pub(super) fn make_packet(
        &mut self,
        message: Message,
        block: Option<Arc<Block>>,
    ) -> Arc<Packet> {
        let height = message.height();
        let verified = self.is_near(height).then(|| {
            let validators = self.validator_sets.at(height);
            let verified = message
                .clone()
                .verify(self.genesis, &validators, &self.keyring);
            if verified.is_ok() || !self.bugs.accepts_outsiders {
                return verified;
            }
            let validators = self.validator_sets.with_outsider(height, &self.keyring);
            message
                .clone()
                .verify(self.genesis, &validators, &self.keyring)
        });
        let heard = match verified {
            Some(Ok(verified)) => CheckedMessage::Valid(verified),
            _ => CheckedMessage::Invalid(message),
        };
        Packet::new(Payload::Message {
            heard: Box::new(heard),
            block,
        })
    }

    /// Reports whether any process may use a message of this height.
    fn is_near(&self, height: Height) -> bool {
        let tips = self
            .processes
            .iter()
            .map(|process| process.tip_height().get());
        height.get() <= tips.max().unwrap_or_default() + 2
    }

    /// Sends a packet to all other processes of a group.
    pub(super) fn send(&mut self, from: ProcessId, to: Group, packet: &Arc<Packet>) {
        for index in 0..self.processes.len() {
            let other = ProcessId::new(index);
            if other != from && to.contains(other) {
                self.send_to(from, other, packet);
            }
        }
    }

    fn send_to(&mut self, from: ProcessId, to: ProcessId, packet: &Arc<Packet>) {
        self.measurements.count_message();
        let info = packet.info();
        if !self.network.script_allows(from, to, info) {
            return;
        }
        let (first, again) = self
            .network
            .transmit(self.now, from, to, info, &mut self.coverage);
        for at in [first, again].into_iter().flatten() {
            let packet = Arc::clone(packet);
            self.queue.push(at, Event::Deliver { to, from, packet });
        }
    }

    /// Delivers a packet.
    pub(super) fn deliver(&mut self, to: ProcessId, from: ProcessId, packet: Arc<Packet>) {
        let process = &self.processes[to.get()];
        if process.running.is_none() {
            return;
        }
        if process.paused_until > self.now {
            let at = process.paused_until;
            self.coverage.count_fault(FaultKind::Pause);
            self.queue.push(at, Event::Deliver { to, from, packet });
            return;
        }
        let link = to.get() << 8 | from.get();
        self.trace.record(self.now, 7, link, packet.digest);
        self.trace
            .log(self.now, || format!("{to} ◀ {from}  {packet}"));
        match &packet.payload {
            Payload::Message { heard, block } => {
                self.observe(to, heard.message());
                if let Some(block) = block {
                    self.on_body(to, block);
                }
                let input = match &**heard {
                    CheckedMessage::Valid(verified) => {
                        if self.processes[to.get()].is_honest() && packet.mark_witnessed() {
                            self.record_message(verified);
                        }
                        Some(Input::Message(verified.clone()))
                    }
                    CheckedMessage::Invalid(_) => None,
                };
                self.on_message(to, from, heard.message().height(), input);
            }
            Payload::FinalBlock {
                block,
                certificate,
                verified,
            } => {
                let verified = verified.clone();
                let input = verified.map(|verified| Input::Certified(*verified));
                self.on_final_block(to, block, certificate, input);
            }
            Payload::RequestFinalBlock { height } => self.send_final_block(to, from, *height),
            Payload::RequestBody { block } => {
                let body = self.processes[to.get()].any_body(*block);
                if let Some(block) = body.filter(|_| !self.ignores_requests(to)) {
                    self.send_to(to, from, &Packet::new(Payload::Body { block }));
                }
            }
            Payload::Body { block } => {
                let running = self.processes[to.get()].running.as_ref();
                if running.is_some_and(|running| running.requested_bodies.contains_key(&block.id)) {
                    self.coverage.count_point(CoveragePoint::FetchedBody);
                    self.on_body(to, block);
                }
            }
        }
    }

    /// Handles a consensus message; `input` is `None` if its signatures are invalid.
    fn on_message(&mut self, to: ProcessId, from: ProcessId, height: Height, input: Option<Input>) {
        let now = self.now;
        let Some(running) = &mut self.processes[to.get()].running else {
            return;
        };
        if height < running.height {
            let last = running.last_sent.get(&from);
            if last.is_none_or(|last| now.since(*last) >= FINAL_BLOCK_INTERVAL_MIN) {
                running.last_sent.insert(from, now);
                self.send_final_block(to, from, height);
            }
            return;
        }
        if height > running.height {
            let since = running.ahead.map_or(now, |(since, _, _)| since);
            running.ahead = Some((since, from, height));
            let is_far = running.height.next().is_none_or(|next| height > next);
            if is_far || now.since(since) > CATCH_UP_DELAY {
                self.request_next_block(to);
            }
            if is_far {
                return;
            }
        }
        match input {
            Some(input) => self.push_input(to, input),
            None => self.coverage.count_point(CoveragePoint::Refused),
        }
    }

    /// Sends the finalized block of a height to a peer, if there is one.
    fn send_final_block(&mut self, who: ProcessId, peer: ProcessId, height: Height) {
        let Some(last) = self.processes[who.get()].final_block_at(height).cloned() else {
            return;
        };
        if self.ignores_requests(who) {
            return;
        }
        let (mut block, mut certificate) = (Arc::clone(&last.block), last.certificate.clone());
        self.replace_final_block(who, &mut block, &mut certificate);
        let validators = self.validator_sets.at(height);
        let verified = certificate.clone();
        let verified = verify_certificate(
            verified,
            self.genesis,
            self.protocol.finality_rule(),
            &validators,
            &self.keyring,
        );
        let packet = Packet::new(Payload::FinalBlock {
            block,
            certificate: Box::new(certificate),
            verified: verified.ok().map(Box::new),
        });
        self.send_to(who, peer, &packet);
    }

    fn on_final_block(
        &mut self,
        who: ProcessId,
        block: &Arc<Block>,
        certificate: &Certificate,
        input: Option<Input>,
    ) {
        let Some(running) = &self.processes[who.get()].running else {
            return;
        };
        if certificate.height() != running.height || certificate.block_id() != block.id {
            return;
        }
        let Some(input) = input else {
            self.coverage.count_point(CoveragePoint::Refused);
            return;
        };
        self.coverage.count_point(CoveragePoint::FetchedBlock);
        // If the block is already decided, only the body was missing.
        self.on_body(who, block);
        self.push_input(who, input);
    }

    /// Requests the block of the current height from a peer that is ahead, at a limited rate.
    fn request_next_block(&mut self, who: ProcessId) {
        let now = self.now;
        let Some(running) = &mut self.processes[who.get()].running else {
            return;
        };
        let Some((_, peer, _)) = running.ahead else {
            return;
        };
        if running
            .last_request
            .is_some_and(|last| now.since(last) < REQUEST_INTERVAL)
        {
            return;
        }
        running.last_request = Some(now);
        let height = running.height;
        self.send_to(
            who,
            peer,
            &Packet::new(Payload::RequestFinalBlock { height }),
        );
    }

    /// At the start of a height, immediately requests its block if a peer is already ahead.
    pub(super) fn request_next_block_if_behind(&mut self, who: ProcessId) {
        let now = self.now;
        let Some(running) = &mut self.processes[who.get()].running else {
            return;
        };
        running.ahead = running
            .ahead
            .filter(|(_, _, height)| *height > running.height);
        if let Some((since, _, _)) = &mut running.ahead {
            *since = now;
            running.last_request = None;
            self.request_next_block(who);
        }
    }

    /// Handles a received body. If it cannot be stored, it is requested again after the usual
    /// interval. An immediate request could loop forever.
    fn on_body(&mut self, who: ProcessId, block: &Arc<Block>) {
        let process = &mut self.processes[who.get()];
        process.store_body(block, false);
        if process.body(block.id).is_none() {
            return;
        }
        let Some(running) = &mut process.running else {
            return;
        };
        let height = running.height;
        let is_decided = running
            .decided_certificate
            .as_ref()
            .map(Certificate::block_id)
            == Some(block.id);
        if let Some(Purpose::Check(fresh)) = running.requested_bodies.remove(&block.id) {
            self.check_block(who, height, block.id, fresh);
        }
        if is_decided {
            self.try_to_commit(who);
        }
    }

    /// Requests a body repeatedly until it arrives or the height ends.
    pub(super) fn fetch_body(&mut self, who: ProcessId, block: BlockId, purpose: Purpose) {
        let Some(running) = &mut self.processes[who.get()].running else {
            return;
        };
        let is_new = !running.requested_bodies.contains_key(&block);
        let wanted = running.requested_bodies.entry(block).or_insert(purpose);
        if purpose != Purpose::Commit {
            *wanted = purpose;
        }
        if is_new {
            self.request_body(who, block);
        }
    }

    pub(super) fn request_body(&mut self, who: ProcessId, block: BlockId) {
        let count = self.processes.len();
        let process = &mut self.processes[who.get()];
        let is_wanted =
            |running: &crate::process::Running<_>| running.requested_bodies.contains_key(&block);
        if !process.running.as_ref().is_some_and(is_wanted) {
            return;
        }
        for _ in 0..REQUEST_PEER_COUNT {
            let peer = ProcessId::new(self.processes[who.get()].rng.index(count));
            if peer != who {
                self.send_to(who, peer, &Packet::new(Payload::RequestBody { block }));
            }
        }
        self.schedule_completion(who, REQUEST_INTERVAL, Completion::RetryRequest { block });
    }
}
