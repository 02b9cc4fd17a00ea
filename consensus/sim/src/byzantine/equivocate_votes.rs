//! Sends different votes to two groups of validators.

use pyralog_consensus::Message;
use pyralog_primitives::BlockId;
use pyralog_primitives::vote::{Vote, VoteKind};

use super::{Context, Envelope, Misconduct, Strategy};

/// Votes for two blocks: those of the coalition if it has two, otherwise one of them does not
/// exist. Precommits both immediately, without waiting for a quorum.
#[derive(Debug)]
pub(super) struct EquivocateVotes;

impl Strategy for EquivocateVotes {
    fn on_send(&mut self, envelope: Envelope, context: &mut Context<'_>) -> Vec<Envelope> {
        let Message::Vote(vote) = &envelope.message else {
            return vec![envelope];
        };
        let Some(value) = vote.value else {
            return vec![envelope];
        };
        let pair = context.coalition.pair_of((vote.height, vote.round));
        let (inside, outside) = match pair {
            Some((one, other)) if one == value || other == value => (one, other),
            _ => (value, context.random_block_id()),
        };
        context.record_fault(Misconduct::EquivocatingVotes);
        let first_group = context.coalition.first_group;
        let mut envelopes = Vec::new();
        for (to, value) in [
            (envelope.to.intersection(first_group), inside),
            (envelope.to.difference(first_group), outside),
        ] {
            for message in both_votes(vote, value, context) {
                let block = None;
                envelopes.push(Envelope { to, message, block });
            }
        }
        envelopes
    }
}

fn both_votes(vote: &Vote, value: BlockId, context: &Context<'_>) -> [Message; 2] {
    [VoteKind::Prevote, VoteKind::Precommit]
        .map(|kind| Message::Vote(context.vote(kind, vote.height, vote.round, Some(value))))
}
