//! Signed messages of validators, independent of their engines.

use pyralog_consensus::{
    Engine, Justification, LeaderVote, Message, Proposal, QuorumCertificate, ViewChange,
};
use pyralog_primitives::codec::List;
use pyralog_primitives::vote::{Prepared, SignedProposal, Vote, VoteKind, VotedValue};
use pyralog_primitives::{BlockId, Height, Round, SignBytes};

use crate::scripted::council::{Council, GENESIS, HEIGHT};

impl<E: Engine> Council<E> {
    /// Signs a vote at the height, for a block or nil, whatever the validator has signed
    /// before.
    pub fn vote(
        &self,
        seat: usize,
        kind: VoteKind,
        round: u32,
        value: impl Into<VotedValue>,
    ) -> Vote {
        self.vote_at(seat, kind, HEIGHT, round, value)
    }

    /// Signs a vote at any height.
    pub fn vote_at(
        &self,
        at: usize,
        kind: VoteKind,
        height: Height,
        round: u32,
        value: impl Into<VotedValue>,
    ) -> Vote {
        let (round, value) = (Round::new(round), value.into());
        let bytes = SignBytes::vote(GENESIS, kind, height, round, value);
        Vote {
            kind,
            height,
            round,
            value,
            validator: self.address(at),
            signature: self.seats[at].key.sign(&bytes),
        }
    }

    /// Signs a proposal, even if the validator is not the proposer.
    pub fn signed_proposal(
        &self,
        at: usize,
        round: u32,
        value: BlockId,
        valid_round: Option<Round>,
    ) -> SignedProposal {
        let (height, round) = (HEIGHT, Round::new(round));
        let bytes = SignBytes::proposal(GENESIS, height, round, value, valid_round);
        SignedProposal {
            height,
            round,
            value,
            valid_round,
            validator: self.address(at),
            signature: self.seats[at].key.sign(&bytes),
        }
    }

    /// Signs a request to enter a round.
    pub fn view_change(&self, at: usize, round: u32, prepared: Option<Prepared>) -> ViewChange {
        let (height, round) = (HEIGHT, Round::new(round));
        let bytes = SignBytes::view_change(GENESIS, height, round, prepared);
        ViewChange {
            height,
            round,
            prepared,
            validator: self.address(at),
            signature: self.seats[at].key.sign(&bytes),
        }
    }

    /// Signs the request of a Raft candidate for votes.
    pub fn vote_request(&self, at: usize, term: u32, entry_term: Option<Round>) -> Message {
        let (height, term, candidate) = (HEIGHT, Round::new(term), self.address(at));
        let bytes = SignBytes::leader_vote(GENESIS, height, term, candidate, entry_term);
        Message::LeaderVote(LeaderVote {
            height,
            term,
            candidate,
            entry_term,
            validator: candidate,
            signature: self.seats[at].key.sign(&bytes),
        })
    }

    /// Returns a quorum certificate of the prevotes of these validators for a block.
    pub fn prevote_certificate(
        &self,
        round: u32,
        value: BlockId,
        seats: &[usize],
    ) -> QuorumCertificate {
        let vote = |at: &usize| self.vote(*at, VoteKind::Prevote, round, value);
        let votes: Vec<Vote> = seats.iter().map(vote).collect();
        QuorumCertificate::assemble(
            VoteKind::Prevote,
            HEIGHT,
            Round::new(round),
            value,
            |voter| votes.iter().find(|vote| vote.validator == *voter),
            &self.validators,
        )
    }

    /// Returns a proposal with the view changes and the proof that justify it.
    pub fn proposal(
        &self,
        at: usize,
        round: u32,
        value: BlockId,
        justification: Option<(Vec<ViewChange>, Option<QuorumCertificate>)>,
    ) -> Message {
        let justification = justification.map(|(wishes, proof)| Justification {
            view_changes: List::new(wishes).expect("a test network is small"),
            prepared_proof: proof,
        });
        Message::Proposal(Proposal {
            signed_proposal: self.signed_proposal(at, round, value, None),
            justification,
        })
    }
}
