//! Receives consensus messages and verifies them in batches.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_consensus::{Engine, Input, Message};
use pyralog_genesis::ConsensusKind;
use pyralog_p2p::PeerId;
use pyralog_pbft::{PaperRules, is_justified};
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, Height, Signature};
use pyralog_safety::disk::Disk;

use super::{Driver, Stage};
use crate::error::Violation;
use crate::events::Recipients;
use crate::relay::Source;
use crate::signer::Signer;

/// Maximum number of new relayed messages of one peer in a batch; an inventory brings the others. Too low: the votes of many
/// validators are late. Too high: a peer that forges them stalls the node until it is banned.
const RELAYED_COUNT_MAX: usize = 2 * VALIDATOR_COUNT_MAX;

/// Message that waits for its verification.
struct Received {
    from: PeerId,
    source: Source,
    validators: Arc<ValidatorSet>,
    message: Message,
}

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Receives messages of validators, verifies their signatures in one batch, and passes them to the relay and the engine.
    pub(super) fn on_consensus_messages(&mut self, messages: Vec<(Source, Message)>) {
        let (mut wanted, mut relayed_counts) = (Vec::new(), BTreeMap::<PeerId, usize>::new());
        for (source, message) in messages {
            let Some(from) = source.peer() else {
                continue;
            };
            let is_direct = source == Source::Signer(from);
            if is_direct && !self.admit_direct(from, message.height())
                || self.is_discarded(&message)
            {
                continue;
            }
            let is_for_engine = is_direct && self.is_engine_open(message.height());
            if !(is_for_engine || self.relay.is_wanted(&message, source, self.now.tick)) {
                continue;
            }
            let count = relayed_counts.entry(from).or_default();
            *count += usize::from(!is_direct);
            if let Some(validators) = self
                .relay
                .validators(message.height())
                .filter(|_| is_direct || *count <= RELAYED_COUNT_MAX)
            {
                let received = Received {
                    from,
                    source,
                    validators: Arc::clone(validators),
                    message,
                };
                // Relays have no rate limit, so all that is verified for them must take a slot.
                if is_direct || self.is_relayable(&received) {
                    wanted.push(received);
                }
            }
        }
        self.request_if_behind();
        if !wanted.is_empty() {
            self.verify_and_deliver(&wanted);
        }
    }

    /// Counts a message that a peer sends as its own, and notes the height of the peer. Returns whether it is within its rate.
    fn admit_direct(&mut self, from: PeerId, height: Height) -> bool {
        if self.peers.exceeds_message_rate(from, self.now.tick) {
            self.report(from, Violation::MessageRate);
            return false;
        }
        if height < self.current.height {
            self.send_status_to(from);
        } else {
            // A validator that sends a message about a height has the block two heights before durable.
            self.sync.on_status(
                from,
                height
                    .previous()
                    .and_then(Height::previous)
                    .unwrap_or_default(),
            );
        }
        true
    }

    fn verify_and_deliver(&mut self, received: &[Received]) {
        let is_new = |(_, signature): &(_, _)| !self.verifier.is_verified(signature);
        let blocks: Vec<_> = received
            .iter()
            .map(|one| signed_block(&one.message).filter(is_new))
            .collect();
        let messages = received
            .iter()
            .map(|one| (one.message.clone(), &*one.validators));
        let verified = Message::verify_all(messages, self.settings.genesis, &self.verifier);
        for ((one, block), verified) in received.iter().zip(blocks).zip(verified) {
            let message = match verified {
                Ok(message) => message,
                Err(error) => {
                    self.report(one.from, Violation::InvalidMessage(error));
                    continue;
                }
            };
            let is_open = self.is_engine_open(message.height());
            let is_new = self.is_relayable(one)
                && self
                    .relay
                    .insert(&message, one.source, is_open, self.now.tick);
            if is_open
                && (one.source == Source::Signer(one.from) || is_new && !self.is_own(&message))
            {
                if let Some((block, _)) = block {
                    self.record_holder(block, message.height(), one.from);
                }
                self.inputs.push_back(Input::Message(message));
            }
        }
    }

    /// Reports whether a valid message may take its slot in the relay. No signature covers the justification of a proposal, so
    /// any peer could send a false one first.
    fn is_relayable(&self, received: &Received) -> bool {
        let Message::Proposal(proposal) = &received.message else {
            return true;
        };
        let (signed, justification) = (&proposal.signed_proposal, proposal.justification.as_ref());
        if self.current.consensus.kind() == ConsensusKind::Pbft {
            is_justified::<PaperRules>(&received.validators, signed, justification)
        } else {
            justification.is_none()
        }
    }

    pub(super) fn is_own(&self, message: &Message) -> bool {
        self.signer
            .as_ref()
            .is_some_and(|signer| message.sender() == Some(signer.address()))
    }

    pub(super) fn is_discarded(&self, message: &Message) -> bool {
        self.settings
            .discarded_rounds
            .iter()
            .chain(&self.discarded_rounds)
            .any(|rounds| rounds.covers(message))
    }

    /// Reports whether the engine takes messages about a height.
    fn is_engine_open(&self, height: Height) -> bool {
        let is_waiting = matches!(self.stage, Stage::Waiting);
        height == self.current.height && matches!(self.stage, Stage::Deciding)
            || Some(height) == self.current.height.next() && !is_waiting
    }

    /// Sends the local height to a peer that is behind, so that it syncs.
    pub(super) fn send_status_to(&mut self, peer: PeerId) {
        if self.peers.may_send_status(peer, self.now.tick) {
            self.send(Recipients::Peer(peer), self.status_message());
        }
    }
}

/// Returns the block for which a validator signed a message, and the signature.
fn signed_block(message: &Message) -> Option<(BlockId, Signature)> {
    match message {
        Message::Proposal(proposal) => Some((
            proposal.signed_proposal.value,
            proposal.signed_proposal.signature,
        )),
        Message::Vote(vote) => Some((vote.value?, vote.signature)),
        Message::Polka(_)
        | Message::ViewChange { .. }
        | Message::RoundCertificate(_)
        | Message::LeaderVote(_) => None,
    }
}
