//! Application of the strategies of Byzantine validators.

use std::sync::Arc;

use pyralog_consensus::Message;
use pyralog_primitives::certificate::Certificate;

use super::{Event, World};
use crate::block::{Block, BlockContent};
use crate::byzantine::{Context, Envelope, Strategies};
use crate::group::{Group, ProcessId};
use crate::process::Behavior;
use crate::protocol::Protocol;

impl<P: Protocol> World<'_, P> {
    /// Calls the strategies of a process; `None` if it is honest or not running.
    fn with_strategies<T>(
        &mut self,
        who: ProcessId,
        act: impl FnOnce(&mut Strategies, &mut Context<'_>) -> T,
    ) -> Option<T> {
        let process = &mut self.processes[who.get()];
        let (tip, running) = (process.tip(), process.running.as_ref()?);
        let height = running.height;
        let Behavior::Byzantine(strategies) = &mut process.behavior else {
            return None;
        };
        let mut context = Context {
            validator: process.validator,
            height,
            tip,
            genesis: self.genesis,
            keyring: &self.keyring,
            rng: &mut process.rng,
            coalition: &mut self.coalition,
            coverage: &mut self.coverage,
            created_blocks: Vec::new(),
        };
        let result = act(strategies, &mut context);
        let made = context.created_blocks;
        for block in made {
            process.store_body(&block, true);
        }
        Some(result)
    }

    /// Returns the messages that replace a broadcast; `None` if the process is honest.
    pub(super) fn apply_strategies(
        &mut self,
        who: ProcessId,
        message: &Message,
    ) -> Option<Vec<Envelope>> {
        let block = self.body_of(who, message);
        let envelope = Envelope {
            to: Group::ALL,
            message: message.clone(),
            block,
        };
        self.with_strategies(who, |strategies, context| {
            strategies.on_receive(message);
            strategies.on_send(envelope, context)
        })
    }

    pub(super) fn observe(&mut self, who: ProcessId, message: &Message) {
        self.with_strategies(who, |strategies, _| strategies.on_receive(message));
    }

    pub(super) fn corrupt_content(&mut self, who: ProcessId, content: &mut BlockContent) {
        self.with_strategies(who, |strategies, context| {
            strategies.on_build(content, context);
        });
    }

    pub(super) fn ignores_requests(&self, who: ProcessId) -> bool {
        match &self.processes[who.get()].behavior {
            Behavior::Byzantine(strategies) => strategies.ignores_requests(),
            _ => false,
        }
    }

    pub(super) fn accepts_all_blocks(&self, who: ProcessId) -> bool {
        match &self.processes[who.get()].behavior {
            Behavior::Byzantine(strategies) => strategies.accepts_all_blocks(),
            _ => false,
        }
    }

    /// Replaces a finalized block that a peer requested.
    pub(super) fn replace_final_block(
        &mut self,
        who: ProcessId,
        block: &mut Arc<Block>,
        certificate: &mut Certificate,
    ) {
        let other = self.with_strategies(who, |strategies, context| {
            strategies.replace_final_block(block, context)
        });
        if let Some(other) = other.flatten() {
            match certificate {
                Certificate::Solo { value, .. }
                | Certificate::Quorum { value, .. }
                | Certificate::Attested { value, .. }
                | Certificate::Work { value, .. } => {
                    *value = other.id;
                }
            }
            *block = other;
        }
    }

    /// Handles the wake-up of a strategy.
    pub(super) fn on_strategy_wake_up(&mut self, who: ProcessId, index: usize) {
        self.trace.record(self.now, 6, who.get(), index as u64);
        let woken = self.with_strategies(who, |strategies, context| {
            (
                strategies.on_wake_up(index, context),
                strategies.resets_state(index),
            )
        });
        if let Some((envelopes, forgets)) = woken {
            for envelope in envelopes {
                self.send_envelope(who, envelope);
            }
            if forgets {
                self.restart_without_state(who);
            }
        }
        let process = &mut self.processes[who.get()];
        if let Behavior::Byzantine(strategies) = &mut process.behavior
            && let Some(span) = strategies.next_wake_up(index, &mut process.rng)
        {
            self.queue
                .push(self.now.after(span), Event::StrategyWakeUp { who, index });
        }
    }

    fn send_envelope(&mut self, who: ProcessId, envelope: Envelope) {
        let Envelope { to, message, block } = envelope;
        let packet = self.make_packet(message, block);
        self.send(who, to, &packet);
    }

    pub(super) fn send_envelopes(&mut self, who: ProcessId, envelopes: Vec<Envelope>) {
        for envelope in envelopes {
            self.send_envelope(who, envelope);
        }
    }

    /// Returns the body of a proposed block, if it is stored.
    pub(super) fn body_of(&self, who: ProcessId, message: &Message) -> Option<Arc<Block>> {
        let Message::Proposal(proposal) = message else {
            return None;
        };
        self.processes[who.get()]
            .body(proposal.signed_proposal.value)
            .cloned()
    }
}
