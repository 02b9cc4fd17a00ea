//! Connects the [relay](crate::relay) to the peers, the blocks and the engine.

use pyralog_consensus::{Engine, Input, Message};
use pyralog_p2p::PeerId;
use pyralog_primitives::DurationMs;
use pyralog_safety::disk::Disk;

use super::{Driver, Stage, TimerKind};
use crate::events::Recipients;
use crate::relay::{INVENTORY_INTERVAL, RelayMessage, RoundState, Source};
use crate::signer::Signer;

/// Interval at which the engine gets the stored messages of its height again. It drops those of later rounds, and counts on
/// their senders to repeat them, but peers relay each only once. Too low: CPU time. Too high: a validator that has fallen
/// behind by rounds rejoins late.
const REDELIVERY_INTERVAL: DurationMs = DurationMs::new(500);

/// Cost of a message in a response to an inventory, in the budget of the peer.
const MESSAGE_COST_BYTES: u64 = 2 * 1024;

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Returns the step that the current height waits in; `None` if only miners decide it.
    pub fn round_state(&self) -> Option<RoundState> {
        self.relay.round_state().or_else(|| self.epoch_state())
    }

    /// Handles a message of the relay. Adds forwarded messages to those that wait for their verification.
    pub(super) fn on_relay_message(
        &mut self,
        from: PeerId,
        message: RelayMessage,
        received: &mut Vec<(Source, Message)>,
    ) {
        match message {
            RelayMessage::Messages(messages) => received.extend(
                messages
                    .into_vec()
                    .into_iter()
                    .map(|message| (Source::Relay(from), message)),
            ),
            RelayMessage::Inventory(inventory) => {
                let now = self.now.tick;
                let may_respond = self.peers.try_charge_request(from, now);
                let count = self.relay.on_inventory(from, &inventory, may_respond, now);
                self.peers
                    .charge_response(from, count as u64 * MESSAGE_COST_BYTES, now);
                if inventory.height <= self.durable_height {
                    self.send_status_to(from);
                }
            }
            RelayMessage::Mute(validators) => self.relay.set_muted(from, &validators, true),
            RelayMessage::Unmute(validators) => self.relay.set_muted(from, &validators, false),
        }
    }

    pub(super) fn send_inventory(&mut self, to: Recipients) {
        if let Some(inventory) = self.relay.inventory() {
            self.send(to, RelayMessage::Inventory(inventory));
        }
    }

    pub(super) fn on_inventory_timer(&mut self) {
        self.send_inventory(Recipients::All);
        self.set_timer(TimerKind::Inventory, INVENTORY_INTERVAL);
    }

    /// Sends what the relay has queued. A proposal follows its block, once that is complete and the engine wants it.
    pub(super) fn flush_relay(&mut self) {
        let is_ready = |block: &_| {
            self.last_final_block == Some(*block) || self.candidates.is_complete_and_proposed(block)
        };
        for (block, peers) in self.relay.release_proposals(self.now.tick, is_ready) {
            if !peers.is_empty()
                && let Some(message) = self.block_announcement(&block)
            {
                for peer in peers {
                    self.send(Recipients::Peer(peer), message.clone());
                }
            }
        }
        for (peer, message) in self.relay.take_outgoing() {
            self.send(Recipients::Peer(peer), message);
        }
    }

    /// Passes stored messages of the current height to the engine: all, or those that came before it took them.
    pub(super) fn redeliver(&mut self, includes_delivered: bool) {
        if !matches!(self.stage, Stage::Deciding) || !self.settings.has_peers {
            return;
        }
        self.set_timer(TimerKind::Redelivery, REDELIVERY_INTERVAL);
        let mut messages = self.relay.redeliver(includes_delivered);
        messages.retain(|message| !self.is_discarded(message) && !self.is_own(message));
        let messages = messages
            .into_iter()
            .map(|message| (message, &*self.current.validators));
        // The signatures are in the cache.
        let verified = Message::verify_all(messages, self.settings.genesis, &self.verifier);
        self.inputs
            .extend(verified.into_iter().flatten().map(Input::Message));
    }
}
