//! Sends forged messages.

use pyralog_consensus::{Justification, Message};
use pyralog_primitives::codec::List;
use pyralog_primitives::{Round, Signature};

use std::sync::Arc;

use super::{Context, Envelope, Misconduct, Strategy};
use crate::block::Block;

/// Sends each message a second time with a changed signature, content or sender.
#[derive(Debug)]
pub(super) struct Forge;

impl Strategy for Forge {
    fn on_send(&mut self, envelope: Envelope, context: &mut Context<'_>) -> Vec<Envelope> {
        let message = match envelope.message.clone() {
            Message::Vote(mut vote) => {
                match context.rng.index(3) {
                    0 => vote.signature = corrupt(vote.signature),
                    1 => vote.value = Some(context.random_block_id()),
                    _ => vote.validator = other_address(context),
                }
                Message::Vote(vote)
            }
            Message::ViewChange {
                view_change: mut wish,
                quorum_certificate: proof,
            } => {
                match context.rng.index(3) {
                    0 => wish.signature = corrupt(wish.signature),
                    1 => wish.validator = other_address(context),
                    _ => wish.prepared = None,
                }
                Message::ViewChange {
                    view_change: wish,
                    quorum_certificate: proof,
                }
            }
            Message::Proposal(mut proposal) => {
                match &proposal.justification {
                    Some(justification) => {
                        proposal.justification = Some(without_prepared(justification));
                    }
                    // Omit the justification in a round that requires one.
                    None => {
                        proposal.signed_proposal.round =
                            Round::new(proposal.signed_proposal.round.get() + 1);
                    }
                }
                Message::Proposal(proposal)
            }
            Message::Polka(mut polka) => {
                polka.value = context.random_block_id();
                Message::Polka(polka)
            }
            Message::RoundCertificate(mut over) => {
                over.round = Round::new(over.round.get() + 1);
                Message::RoundCertificate(over)
            }
            Message::LeaderVote(mut vote) => {
                vote.signature = corrupt(vote.signature);
                Message::LeaderVote(vote)
            }
        };
        context.record_fault(Misconduct::Forgery);
        let forged = Envelope {
            to: envelope.to,
            message,
            block: None,
        };
        vec![forged, envelope]
    }

    fn replace_final_block(
        &mut self,
        block: &Block,
        context: &mut Context<'_>,
    ) -> Option<Arc<Block>> {
        if context.rng.chance(50) {
            return None;
        }
        context.record_fault(Misconduct::Forgery);
        Some(context.sibling(block))
    }
}

/// Returns the address of another validator, or of an outsider.
fn other_address(context: &mut Context<'_>) -> pyralog_primitives::Address {
    let who = context.rng.index(context.keyring.count());
    let who = if who == context.validator {
        context.keyring.outsider()
    } else {
        who
    };
    context.keyring.address(who)
}

fn corrupt(signature: Signature) -> Signature {
    let mut bytes = *signature.as_bytes();
    bytes[0] ^= 1;
    Signature::new(bytes)
}

/// Removes the prepared blocks from the view changes of a justification.
fn without_prepared(justification: &Justification) -> Justification {
    let wishes = justification.view_changes.iter().map(|wish| {
        let mut wish = *wish;
        wish.prepared = None;
        if justification.prepared_proof.is_none() {
            wish.signature = corrupt(wish.signature);
        }
        wish
    });
    Justification {
        view_changes: List::new(wishes.collect()).expect("as many as there were"),
        prepared_proof: None,
    }
}
