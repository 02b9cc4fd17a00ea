//! Votes for every block, ignoring its lock.

use std::collections::BTreeMap;

use pyralog_consensus::{Message, Statement, ViewChange};
use pyralog_primitives::vote::{VoteKind, VotedValue};
use pyralog_primitives::{Height, Round};
use pyralog_seeds::Rng;

use super::{Context, Envelope, Misconduct, Strategy};
use crate::group::Group;
use crate::time::Span;

/// Maximum number of remembered rounds.
const ROUND_COUNT_MAX: usize = 64;
/// Number of wake-ups without a block after which it votes nil in a round.
const NIL_VOTE_WAKE_UPS: u32 = 12;

/// Maximum number of times that it sends its messages of a round. It repeats them when it
/// receives new messages, because links lose some; without a limit, two such validators would
/// answer each other forever.
const SEND_COUNT_MAX: u32 = 4;

/// Prevotes and precommits every block that it receives a vote for, and joins every view
/// change without a prepared block. It never equivocates and answers no requests, so only a
/// comparison with its votes in earlier rounds reveals it.
#[derive(Debug, Default)]
pub(super) struct IgnoreLock {
    rounds: BTreeMap<(Height, Round), RoundState>,
}

/// Messages received and sent in a round.
#[derive(Debug, Default)]
struct RoundState {
    block: VotedValue,
    /// Number of wake-ups since the first received vote.
    wake_up_count: u32,
    has_vote: bool,
    has_view_change: bool,
    /// Value of its votes, once decided.
    voted: Option<VotedValue>,
    /// Set if messages were received since it last sent its own.
    is_due: bool,
    send_count: u32,
}

impl Strategy for IgnoreLock {
    fn on_receive(&mut self, message: &Message) {
        let position = (message.height(), message.round());
        let is_vote = match message {
            Message::Vote(_) => true,
            Message::ViewChange { .. } => false,
            Message::Proposal(_)
            | Message::Polka(_)
            | Message::RoundCertificate(_)
            | Message::LeaderVote(_) => return,
        };
        let first = self.rounds.first_key_value();
        if self.rounds.len() == ROUND_COUNT_MAX && first.is_some_and(|(first, _)| position < *first)
        {
            // Its votes in this round are forgotten, and it must not equivocate.
            return;
        }
        let heard = self.rounds.entry(position).or_default();
        if let Message::Vote(vote) = message {
            heard.block = heard.block.or(vote.value);
        }
        heard.has_vote |= is_vote;
        heard.has_view_change |= !is_vote;
        heard.is_due = true;
        if self.rounds.len() > ROUND_COUNT_MAX {
            self.rounds.pop_first();
        }
    }

    fn on_send(&mut self, envelope: Envelope, _context: &mut Context<'_>) -> Vec<Envelope> {
        match &envelope.message {
            // Suppress the votes of the honest engine.
            Message::Vote(_) | Message::ViewChange { .. } => Vec::new(),
            Message::Proposal(_)
            | Message::Polka(_)
            | Message::RoundCertificate(_)
            | Message::LeaderVote(_) => {
                vec![envelope]
            }
        }
    }

    fn next_wake_up(&mut self, rng: &mut Rng) -> Option<Span> {
        Some(Span::from_millis(rng.within(2..=15)))
    }

    fn on_wake_up(&mut self, context: &mut Context<'_>) -> Vec<Envelope> {
        let rounds = self.rounds.iter_mut();
        let messages = rounds.flat_map(|(&(height, round), heard)| {
            heard.decide_vote();
            heard.messages_to_send(height, round, context)
        });
        let messages: Vec<Message> = messages.collect();
        if !messages.is_empty() {
            context.record_fault(Misconduct::IgnoredLock);
        }
        let envelope = |message| Envelope {
            to: Group::ALL,
            message,
            block: None,
        };
        messages.into_iter().map(envelope).collect()
    }

    fn ignores_requests(&self) -> bool {
        true
    }
}

impl RoundState {
    /// Votes for a block immediately, or nil after a while.
    fn decide_vote(&mut self) {
        if self.has_vote && self.voted.is_none() {
            self.wake_up_count += 1;
            if self.block.is_some() || self.wake_up_count > NIL_VOTE_WAKE_UPS {
                self.voted = Some(self.block);
                self.is_due = true;
            }
        }
    }

    fn messages_to_send(
        &mut self,
        height: Height,
        round: Round,
        context: &Context<'_>,
    ) -> Vec<Message> {
        let mut messages = Vec::new();
        if !std::mem::take(&mut self.is_due) || self.send_count >= SEND_COUNT_MAX {
            return messages;
        }
        if self.has_view_change {
            messages.push(view_change(height, round, context));
        }
        if let Some(value) = self.voted {
            for kind in [VoteKind::Prevote, VoteKind::Precommit] {
                messages.push(Message::Vote(context.vote(kind, height, round, value)));
            }
        }
        self.send_count += u32::from(!messages.is_empty());
        messages
    }
}

/// Creates a view change to a round without a prepared block.
fn view_change(height: Height, round: Round, context: &Context<'_>) -> Message {
    let prepared = None;
    let statement = Statement::ViewChange {
        height,
        round,
        prepared,
    };
    let bytes = statement.sign_bytes(context.genesis);
    Message::ViewChange {
        view_change: ViewChange {
            height,
            round,
            prepared,
            validator: context.address(),
            signature: context.keyring.sign(context.validator, &bytes),
        },
        quorum_certificate: None,
    }
}
