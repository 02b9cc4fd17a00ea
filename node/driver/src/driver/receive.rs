//! Receives consensus messages and verifies them in batches.

use pyralog_consensus::{Engine, Input, Message};
use pyralog_p2p::PeerId;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, Height, Signature};
use pyralog_safety::disk::Disk;

use super::{Driver, Stage};
use crate::error::Violation;
use crate::events::Recipients;
use crate::signer::Signer;

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Receives messages of validators, and verifies their signatures in one batch.
    pub(super) fn on_consensus_messages(&mut self, messages: Vec<(PeerId, Message)>) {
        let mut near = Vec::new();
        for (from, message) in messages {
            if self.peers.exceeds_message_rate(from, self.now.tick) {
                self.report(from, Violation::MessageRate);
                continue;
            }
            let height = message.height();
            if height < self.current.height {
                self.send_status_to(from);
                continue;
            }
            // A validator that sends a message about a height has the block two heights
            // before durable.
            let durable = height.previous().and_then(Height::previous);
            self.sync.on_status(from, durable.unwrap_or_default());
            let mut discarded = self
                .settings
                .discarded_rounds
                .iter()
                .chain(&self.discarded_rounds);
            if self.validators_at(height).is_some()
                && !discarded.any(|rounds| rounds.covers(&message))
            {
                near.push((from, message));
            }
        }
        self.request_if_behind();
        if near.is_empty() {
            return;
        }
        let senders: Vec<(PeerId, Option<(BlockId, Height)>)> = near
            .iter()
            .map(|(from, message)| {
                let is_new = |(_, signature): &(_, _)| !self.verifier.is_verified(signature);
                let block = signed_block(message).filter(is_new);
                (*from, block.map(|(block, _)| (block, message.height())))
            })
            .collect();
        let with_validators = near.into_iter().filter_map(|(_, message)| {
            let validators = self.validators_at(message.height())?;
            Some((message, validators))
        });
        let genesis = self.settings.genesis;
        let verified = Message::verify_all(with_validators, genesis, &self.verifier);
        for ((from, block), verified) in senders.into_iter().zip(verified) {
            match verified {
                Ok(message) => {
                    if let Some((block, height)) = block {
                        self.record_holder(block, height, from);
                    }
                    self.inputs.push_back(Input::Message(message));
                }
                Err(error) => self.report(from, Violation::InvalidMessage(error)),
            }
        }
    }

    /// Returns the validators of a height, if the engine accepts messages about it.
    fn validators_at(&self, height: Height) -> Option<&ValidatorSet> {
        let next = &self.current;
        let is_open = matches!(self.stage, Stage::Waiting | Stage::Deciding);
        let is_after = Some(height) == next.height.next();
        let is_begun = !matches!(self.stage, Stage::Waiting);
        if next.consensus.kind().has_forks() {
            None
        } else if height == next.height && is_open && !self.is_in_startup_sync() {
            Some(&next.validators)
        } else if is_after && is_begun {
            Some(&next.next_validators)
        } else {
            None
        }
    }

    /// Sends the local height to a peer that is behind, so that it syncs.
    fn send_status_to(&mut self, peer: PeerId) {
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
