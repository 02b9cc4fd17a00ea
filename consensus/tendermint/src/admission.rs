//! Admission control for messages to the Malachite core.
//!
//! The library stores its input until the height is over. This module limits that input:
//! per validator and round, two different votes of each kind and two proposals, and only
//! for rounds near the current one. So at a height that does not end, memory grows with
//! the rounds, as time passes, and not with the messages that arrive.

use std::collections::BTreeMap;

use pyralog_consensus::Message;
use pyralog_primitives::vote::{Vote, VoteKind};
use pyralog_primitives::{Address, BlockId, Round};

/// Number of rounds after the current one whose messages are admitted.
const ROUND_COUNT_AHEAD: u32 = 10;
/// Number of rounds before the current one whose messages are admitted. Older votes are
/// not needed: a certificate proves an old quorum of prevotes.
const ROUND_COUNT_BEHIND: u32 = 32;
/// Maximum number of different messages per validator, round and kind. The second one
/// proves that the sender is faulty; a third proves nothing more.
const CONTENT_COUNT_MAX: usize = 2;
/// Maximum number of stored messages per validator: prevotes, precommits and proposals.
pub(crate) const ADMITTED_COUNT_MAX: usize =
    (ROUND_COUNT_BEHIND + 1 + ROUND_COUNT_AHEAD) as usize * 3 * CONTENT_COUNT_MAX;

/// Admitted messages of the rounds near the current one.
#[derive(Debug, Default)]
pub(crate) struct Admission {
    admitted: BTreeMap<(Round, Kind, Address), Vec<MessageContent>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    Proposal,
    Prevote,
    Precommit,
}

impl Kind {
    fn of(vote: &Vote) -> Self {
        match vote.kind {
            VoteKind::Prevote => Self::Prevote,
            _ => Self::Precommit,
        }
    }
}

/// The voted or proposed block, and the valid round of a proposal.
type MessageContent = (Option<BlockId>, Option<Round>);

impl Admission {
    /// Discards rounds that are no longer near the current one.
    pub(crate) fn enter_round(&mut self, current: Round) {
        let first = first_admitted_round(current);
        self.admitted.retain(|(round, ..), _| *round >= first);
    }

    /// Reports whether to pass this message to the core, and records it if so.
    pub(crate) fn try_admit(&mut self, message: &Message, current: Round) -> bool {
        let round = message.round();
        let last = current.get().saturating_add(ROUND_COUNT_AHEAD);
        let (kind, sender, content) = match message {
            Message::Proposal(proposal) => {
                let signed = &proposal.signed_proposal;
                let content = (Some(signed.value), signed.valid_round);
                (Kind::Proposal, signed.validator, content)
            }
            Message::Vote(vote) => (Kind::of(vote), vote.validator, (vote.value, None)),
            // The core stores one of each per round, and discards the others after one
            // look.
            Message::Polka(_) | Message::RoundCertificate(_) => return true,
            Message::ViewChange { .. } | Message::LeaderVote(_) => return false,
        };
        if round < first_admitted_round(current) || round.get() > last {
            return false;
        }
        let seen = self.admitted.entry((round, kind, sender)).or_default();
        if seen.contains(&content) || seen.len() >= CONTENT_COUNT_MAX {
            return false;
        }
        seen.push(content);
        true
    }

    /// Returns the validators that cast the same vote.
    pub(crate) fn voters(&self, like: &Vote) -> impl Iterator<Item = Address> {
        let (round, kind) = (like.round, Kind::of(like));
        let content = (like.value, None);
        let seen = self.admitted.iter();
        seen.filter(move |((of, other, _), contents)| {
            (*of, *other) == (round, kind) && contents.contains(&content)
        })
        .map(|((.., voter), _)| *voter)
    }

    /// Returns the first proposal of a round: its proposer, block and valid round.
    pub(crate) fn first_proposal(&self, round: Round) -> Option<(Address, BlockId, Option<Round>)> {
        let mut proposals = self.proposals();
        let found = proposals.find(|(of, ..)| *of == round);
        let (_, proposer, contents) = found?;
        let (block, valid_round) = *contents.first()?;
        Some((proposer, block?, valid_round))
    }

    /// Returns the first round in which a block was proposed.
    pub(crate) fn round_of_proposal(&self, block: BlockId) -> Option<Round> {
        let mut proposals = self.proposals();
        let has_block =
            |contents: &[MessageContent]| contents.iter().any(|(value, _)| *value == Some(block));
        let found = proposals.find(|(.., contents)| has_block(contents));
        found.map(|(round, ..)| round)
    }

    fn proposals(&self) -> impl Iterator<Item = (Round, Address, &[MessageContent])> {
        let seen = self.admitted.iter();
        let proposals = seen.filter(|((_, kind, _), _)| *kind == Kind::Proposal);
        proposals.map(|((round, _, proposer), contents)| (*round, *proposer, contents.as_slice()))
    }

    /// Returns the number of admitted messages.
    pub(crate) fn count(&self) -> usize {
        self.admitted.values().map(Vec::len).sum()
    }
}

fn first_admitted_round(current: Round) -> Round {
    Round::new(current.get().saturating_sub(ROUND_COUNT_BEHIND))
}
