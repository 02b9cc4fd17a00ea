//! Conversions between Pyralog's types ("ours") and Malachite's ("theirs").

use arc_malachitebft_core_consensus::{MisbehaviorEvidence, SignedConsensusMsg};
use arc_malachitebft_core_types::{
    CommitCertificate, NilOrVal, PolkaCertificate, PolkaSignature, Round, RoundCertificate,
    RoundCertificateType, RoundSignature, SignedMessage, VoteType,
};
use pyralog_consensus::{
    Message, Proposal, QuorumCertificate, RoundCertificate as OurRoundCertificate, RoundEnd,
    Statement,
};
use pyralog_primitives::certificate::{Certificate, Signers};
use pyralog_primitives::codec::List;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{Evidence, SignedProposal, Vote, VoteKind, VotedValue};
use pyralog_primitives::{self as ours, Address, BlockId, Signature};

use crate::context::{self, Context};

pub(crate) type MalachiteVote = SignedMessage<Context, context::Vote>;
pub(crate) type MalachiteProposal = SignedMessage<Context, context::Proposal>;

/// Converts a defined round. Malachite uses the undefined round only before the first
/// one.
pub(crate) fn from_malachite_round(theirs: Round) -> ours::Round {
    theirs.as_u32().map_or(ours::Round::FIRST, ours::Round::new)
}

fn from_malachite_valid_round(theirs: Round) -> Option<ours::Round> {
    theirs.as_u32().map(ours::Round::new)
}

pub(crate) fn to_malachite_round(ours: ours::Round) -> Round {
    Round::new(ours.get())
}

fn to_malachite_valid_round(ours: Option<ours::Round>) -> Round {
    ours.map_or(Round::Nil, to_malachite_round)
}

const fn from_malachite_vote_type(theirs: VoteType) -> VoteKind {
    match theirs {
        VoteType::Prevote => VoteKind::Prevote,
        VoteType::Precommit => VoteKind::Precommit,
    }
}

const fn from_malachite_value(theirs: NilOrVal<BlockId>) -> VotedValue {
    match theirs {
        NilOrVal::Nil => None,
        NilOrVal::Val(block) => Some(block),
    }
}

pub(crate) const fn to_malachite_value(ours: VotedValue) -> NilOrVal<BlockId> {
    match ours {
        None => NilOrVal::Nil,
        Some(block) => NilOrVal::Val(block),
    }
}

/// Converts a vote; `None` for a kind that Tendermint does not have.
pub(crate) fn to_malachite_vote(vote: &Vote) -> Option<MalachiteVote> {
    let kind = match vote.kind {
        VoteKind::Prevote => VoteType::Prevote,
        VoteKind::Precommit => VoteType::Precommit,
        VoteKind::Solo | VoteKind::Proposal | VoteKind::Attestation => return None,
    };
    let message = context::Vote {
        kind,
        height: context::Height(vote.height),
        round: to_malachite_round(vote.round),
        value: to_malachite_value(vote.value),
        voter: context::Address(vote.validator),
    };
    Some(SignedMessage::new(message, vote.signature))
}

pub(crate) fn from_malachite_vote(theirs: &MalachiteVote) -> Vote {
    let vote = &theirs.message;
    Vote {
        kind: from_malachite_vote_type(vote.kind),
        height: vote.height.0,
        round: from_malachite_round(vote.round),
        value: from_malachite_value(vote.value),
        validator: vote.voter.0,
        signature: theirs.signature,
    }
}

pub(crate) fn to_malachite_proposal(proposal: &SignedProposal) -> MalachiteProposal {
    let message = context::Proposal {
        height: context::Height(proposal.height),
        round: to_malachite_round(proposal.round),
        value: context::Value(proposal.value),
        valid_round: to_malachite_valid_round(proposal.valid_round),
        proposer: context::Address(proposal.validator),
    };
    SignedMessage::new(message, proposal.signature)
}

pub(crate) fn from_malachite_proposal(theirs: &MalachiteProposal) -> SignedProposal {
    let proposal = &theirs.message;
    SignedProposal {
        height: proposal.height.0,
        round: from_malachite_round(proposal.round),
        value: proposal.value.0,
        valid_round: from_malachite_valid_round(proposal.valid_round),
        validator: proposal.proposer.0,
        signature: theirs.signature,
    }
}

/// Returns the statement to sign for a vote.
pub(crate) fn vote_statement(vote: &context::Vote) -> Statement {
    Statement::Vote {
        kind: from_malachite_vote_type(vote.kind),
        height: vote.height.0,
        round: from_malachite_round(vote.round),
        value: from_malachite_value(vote.value),
    }
}

/// Returns the statement to sign for a proposal.
pub(crate) fn proposal_statement(proposal: &context::Proposal) -> Statement {
    Statement::Proposal {
        height: proposal.height.0,
        round: from_malachite_round(proposal.round),
        value: proposal.value.0,
        valid_round: from_malachite_valid_round(proposal.valid_round),
    }
}

pub(crate) fn from_malachite_message(theirs: &SignedConsensusMsg<Context>) -> Message {
    match theirs {
        SignedConsensusMsg::Vote(vote) => Message::Vote(from_malachite_vote(vote)),
        SignedConsensusMsg::Proposal(proposal) => Message::Proposal(Proposal {
            signed_proposal: from_malachite_proposal(proposal),
            justification: None,
        }),
    }
}

/// Returns one piece of evidence for each kind of message of which a validator signed
/// two.
pub(crate) fn from_malachite_evidence(
    theirs: &MisbehaviorEvidence<Context>,
) -> impl Iterator<Item = Evidence> {
    let proposals = theirs.proposals.iter().filter_map(|(_, pairs)| {
        let (one, other) = pairs.first()?;
        let (one, other) = (from_malachite_proposal(one), from_malachite_proposal(other));
        Some(Evidence::double_proposal(one, other))
    });
    let votes = theirs.votes.iter().filter_map(|(_, pairs)| {
        let (one, other) = pairs.first()?;
        Some(Evidence::double_vote(
            from_malachite_vote(one),
            from_malachite_vote(other),
        ))
    });
    proposals.chain(votes)
}

/// Converts a quorum of prevotes, for this validator set.
pub(crate) fn from_malachite_polka(
    theirs: &PolkaCertificate<Context>,
    validators: &ValidatorSet,
) -> QuorumCertificate {
    let (height, round) = (theirs.height.0, from_malachite_round(theirs.round));
    let vote = |signature: &PolkaSignature<Context>| Vote {
        kind: VoteKind::Prevote,
        height,
        round,
        value: Some(theirs.value_id),
        validator: signature.address.0,
        signature: signature.signature,
    };
    let votes: Vec<Vote> = theirs.polka_signatures.iter().map(vote).collect();
    let vote_of = |voter: &Address| votes.iter().find(|vote| vote.validator == *voter);

    QuorumCertificate::assemble(
        VoteKind::Prevote,
        height,
        round,
        theirs.value_id,
        vote_of,
        validators,
    )
}

/// Converts a quorum of prevotes to Malachite's form.
pub(crate) fn to_malachite_polka(
    ours: &QuorumCertificate,
    validators: &ValidatorSet,
) -> PolkaCertificate<Context> {
    let signature = |(address, signature)| PolkaSignature {
        address: context::Address(address),
        signature,
    };
    PolkaCertificate {
        height: context::Height(ours.height),
        round: to_malachite_round(ours.round),
        value_id: ours.value,
        polka_signatures: ours.signatures(validators).map(signature).collect(),
    }
}

pub(crate) fn from_malachite_round_certificate(
    theirs: &RoundCertificate<Context>,
) -> OurRoundCertificate {
    let (height, round) = (theirs.height.0, from_malachite_round(theirs.round));
    let vote = |signature: &RoundSignature<Context>| Vote {
        kind: from_malachite_vote_type(signature.vote_type),
        height,
        round,
        value: from_malachite_value(signature.value_id),
        validator: signature.address.0,
        signature: signature.signature,
    };
    let votes = theirs.round_signatures.iter().map(vote).collect();
    OurRoundCertificate {
        height,
        round,
        end: match theirs.cert_type {
            RoundCertificateType::Skip => RoundEnd::Skipped,
            RoundCertificateType::Precommit => RoundEnd::Precommitted,
        },
        votes: List::new(votes).expect("one vote of each validator of a bounded set"),
    }
}

pub(crate) fn to_malachite_round_certificate(
    ours: &OurRoundCertificate,
) -> RoundCertificate<Context> {
    let votes = ours.votes.iter().filter_map(to_malachite_vote).collect();
    let end = match ours.end {
        RoundEnd::Skipped => RoundCertificateType::Skip,
        RoundEnd::Precommitted => RoundCertificateType::Precommit,
    };
    let height = context::Height(ours.height);
    RoundCertificate::new_from_votes(height, to_malachite_round(ours.round), end, votes)
}

/// Converts a finality certificate, for this validator set.
pub(crate) fn from_malachite_certificate(
    theirs: &CommitCertificate<Context>,
    validators: &ValidatorSet,
) -> Certificate {
    let signature_of = |address: Address| -> Option<Signature> {
        let mut signatures = theirs.commit_signatures.iter();
        let found = signatures.find(|signature| signature.address.0 == address);
        found.map(|signature| signature.signature)
    };
    let mut signatures = Vec::new();
    let signers = Signers::of(validators, |validator| {
        let signature = signature_of(validator.key.address());
        signatures.extend(signature);
        signature.is_some()
    });
    Certificate::Quorum {
        height: theirs.height.0,
        round: from_malachite_round(theirs.round),
        value: theirs.value_id,
        signers,
        signatures: List::new(signatures).expect("a set has at most as many members"),
    }
}
