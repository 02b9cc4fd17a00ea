//! Floods peers with useless messages.

use std::collections::VecDeque;
use std::sync::Arc;

use pyralog_consensus::{Message, Proposal, Statement, ViewChange};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Height, Round};
use pyralog_seeds::Rng;

use super::{Context, Envelope, Misconduct, Strategy};
use crate::block::{Block, BlockContent};
use crate::group::Group;
use crate::time::Span;

/// Maximum number of old messages to send again.
const OLD_MESSAGE_COUNT_MAX: usize = 64;
/// Maximum number of messages per wake-up.
const BURST_COUNT: u64 = 6;

/// Sends old messages again, votes and view changes for heights and rounds far in the future,
/// votes of an outsider, and proposals out of turn.
#[derive(Debug, Default)]
pub(super) struct Spam {
    old_messages: VecDeque<Message>,
    /// Value of the last received vote.
    value: pyralog_primitives::vote::VotedValue,
    round: Round,
}

impl Strategy for Spam {
    fn on_receive(&mut self, message: &Message) {
        if let Message::Vote(vote) = message {
            self.value = vote.value;
            self.round = vote.round;
        }
        if self.old_messages.len() == OLD_MESSAGE_COUNT_MAX {
            self.old_messages.pop_front();
        }
        self.old_messages.push_back(message.clone());
    }

    fn next_wake_up(&mut self, rng: &mut Rng) -> Option<Span> {
        Some(Span::from_millis(rng.within(5..=120)))
    }

    fn on_wake_up(&mut self, context: &mut Context<'_>) -> Vec<Envelope> {
        let burst = 0..context.rng.within(1..=BURST_COUNT);
        let envelopes =
            burst
                .filter_map(|_| self.random_message(context))
                .map(|(message, block)| Envelope {
                    to: Group::ALL,
                    message,
                    block,
                });
        envelopes.collect()
    }
}

impl Spam {
    fn random_message(&self, context: &mut Context<'_>) -> Option<(Message, Option<Arc<Block>>)> {
        context.record_fault(Misconduct::Spam);
        let kind = *context.rng.pick(&[VoteKind::Prevote, VoteKind::Precommit]);
        let message = match context.rng.index(7) {
            0 | 1 => {
                let index = context.rng.index(self.old_messages.len().max(1));
                self.old_messages.get(index).cloned()
            }
            2 => {
                let height = Height::new(context.height.get() + context.rng.below(1_000));
                let round = Round::new(small(context.rng.below(1_000)));
                let value = Some(context.random_block_id());
                Some(Message::Vote(context.vote(kind, height, round, value)))
            }
            3 => Some(view_change(context)),
            4 => {
                let outsider = context.keyring.outsider();

                Some(Message::Vote(context.vote_by(
                    outsider,
                    kind,
                    context.height,
                    self.round,
                    self.value,
                )))
            }
            // A nil vote in the current round, which honest PBFT validators never send.
            5 => Some(Message::Vote(context.vote(
                kind,
                context.height,
                self.round,
                None,
            ))),
            _ => return Some(out_of_turn(context)),
        };
        message.map(|message| (message, None))
    }
}

/// Creates a proposal with its block for one of the first rounds, regardless of whose turn it
/// is.
fn out_of_turn(context: &mut Context<'_>) -> (Message, Option<Arc<Block>>) {
    let block = Arc::new(Block::new(BlockContent {
        height: context.height,
        parent: context.tip,
        proposer: context.address(),
        salt: context.rng.next_u64(),
        has_transactions: false,
        is_executable: false,
    }));
    context.created_blocks.push(Arc::clone(&block));
    let round = Round::new(small(context.rng.below(5)));
    let proposal = Proposal {
        signed_proposal: context.proposal(context.height, round, block.id, None),
        justification: None,
    };
    (Message::Proposal(proposal), Some(block))
}

fn view_change(context: &mut Context<'_>) -> Message {
    let round = match context.rng.index(3) {
        0 => Round::new(u32::MAX),
        1 => Round::new(small(context.rng.below(4))),
        _ => Round::new(small(context.rng.below(1 << 20))),
    };
    let (height, prepared) = (context.height, None);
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

fn small(drawn: u64) -> u32 {
    u32::try_from(drawn).expect("it is drawn below 2^20")
}
