//! Messages between validators.

use std::collections::BTreeSet;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::certificate::CertificateError;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, ValidatorSet};
use pyralog_primitives::vote::{Prepared, SignedProposal, Vote, VoteKind};
use pyralog_primitives::{
    Address, BadSignature, GenesisHash, Height, PublicKey, Round, Signature, VotingPower,
};

use crate::quorum::QuorumCertificate;
use crate::statement::Statement;
use crate::verify::{SignatureClaim, Verified, Verifier};

/// A message between validators. New kinds are added at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Message {
    /// The proposed block of a round, from its proposer.
    Proposal(Proposal),
    /// A vote on a proposal.
    Vote(Vote),
    /// A request to enter a round (PBFT).
    ViewChange {
        /// The signed request.
        view_change: ViewChange,
        /// The quorum of prevotes that proves the prepared block in the request.
        quorum_certificate: Option<QuorumCertificate>,
    },
    /// A quorum of prevotes, for validators that miss some of them (Tendermint).
    Polka(QuorumCertificate),
    /// The proof that a round has ended (Tendermint).
    RoundCertificate(RoundCertificate),
    /// A vote for the leader of a term (Raft).
    LeaderVote(LeaderVote),
}

/// A validator's signed vote for the leader of a Raft term. The vote of a candidate for
/// itself is its request for votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct LeaderVote {
    /// The height.
    pub height: Height,
    /// The term.
    pub term: Round,
    /// The validator that is to lead the term.
    pub candidate: Address,
    /// The latest term in which the candidate acknowledged a block of this height.
    pub entry_term: Option<Round>,
    /// The validator that signed the vote.
    pub validator: Address,
    /// The signature over the [`Statement`] of the same name.
    pub signature: Signature,
}

/// Votes that end a round: they allow every validator to enter the next one.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct RoundCertificate {
    /// The height.
    pub height: Height,
    /// The round of the votes.
    pub round: Round,
    /// The reason why the votes end this round, or the rounds before it.
    pub end: RoundEnd,
    /// The votes, each of a different validator.
    pub votes: List<Vote, VALIDATOR_COUNT_MAX>,
}

/// The reason why votes end a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum RoundEnd {
    /// Validators with more than a third of the power are already in this round: earlier
    /// rounds have ended.
    Skipped,
    /// A quorum sent precommits, but no block got a quorum of them.
    Precommitted,
}

/// A proposal. The block itself is sent alongside.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Proposal {
    /// The proposal, signed by its proposer.
    pub signed_proposal: SignedProposal,
    /// The proof that the proposer may propose this block, after the first round (PBFT).
    pub justification: Option<Justification>,
}

/// Proof that a proposer may propose a block in a round after the first: the new-view
/// certificate of PBFT.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Justification {
    /// View changes of a quorum for this round, in order of address.
    pub view_changes: List<ViewChange, VALIDATOR_COUNT_MAX>,
    /// The quorum of prevotes for the latest prepared block among them. The other
    /// prepared blocks need no proof, because they do not affect the choice.
    pub prepared_proof: Option<QuorumCertificate>,
}

/// A validator's signed request to enter a round.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ViewChange {
    /// The height.
    pub height: Height,
    /// The round to enter.
    pub round: Round,
    /// The latest block that the validator has prepared.
    pub prepared: Option<Prepared>,
    /// The validator that signed the request.
    pub validator: Address,
    /// The signature over the [`Statement`] of the same name.
    pub signature: Signature,
}

impl Canonical for ViewChange {
    const ENCODED_BYTES_MAX: usize = 8 + 4 + 1 + 36 + Address::BYTES + Signature::BYTES;
}

impl Canonical for Proposal {
    const ENCODED_BYTES_MAX: usize = SignedProposal::ENCODED_BYTES_MAX
        + 1
        + 4
        + VALIDATOR_COUNT_MAX * ViewChange::ENCODED_BYTES_MAX
        + 1
        + QuorumCertificate::ENCODED_BYTES_MAX;
}

impl Canonical for Message {
    const ENCODED_BYTES_MAX: usize = 1 + Proposal::ENCODED_BYTES_MAX;
}

const _: () = assert!(
    8 + 4 + 1 + 4 + VALIDATOR_COUNT_MAX * Vote::ENCODED_BYTES_MAX <= Proposal::ENCODED_BYTES_MAX,
    "a round certificate must not be longer than the longest message"
);

impl Canonical for Justification {
    const ENCODED_BYTES_MAX: usize = Proposal::ENCODED_BYTES_MAX;
}

/// Reason why a message is invalid. Its sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// The signer is not a validator of the height.
    #[error("{signer} is not a validator at height {height}")]
    UnknownSigner {
        /// The address of the signer.
        signer: Address,
        /// The height.
        height: Height,
    },
    /// A part of the message belongs to another height.
    #[error("a message of height {whole} contains a part of height {part}")]
    HeightMismatch {
        /// The height of the message.
        whole: Height,
        /// The height of the part.
        part: Height,
    },
    /// The message contains a vote of a kind that is not allowed in it.
    #[error("a vote of kind {found:?} is not allowed here")]
    WrongVoteKind {
        /// The kind.
        found: VoteKind,
    },
    /// The prepared block and its proof do not match, or one of them is missing.
    #[error("the view change of {validator} and the proof of its prepared block do not match")]
    PreparedProofMismatch {
        /// The validator that signed the view change.
        validator: Address,
    },
    /// The prevotes for a prepared block are no valid quorum.
    #[error("invalid proof of a prepared block: {0}")]
    InvalidQuorum(#[from] CertificateError),
    /// The votes of a round certificate are of several rounds, or several of them are of
    /// one validator.
    #[error("the votes of a round certificate must be of one round and of different validators")]
    InconsistentVotes,
    /// The votes have too little power to end a round.
    #[error("votes with power {power} are too few to end a round")]
    InsufficientPower {
        /// The power of their validators.
        power: VotingPower,
    },
    /// A signature is invalid.
    #[error(transparent)]
    BadSignature(#[from] BadSignature),
}

impl Message {
    /// Returns the height of the message.
    pub fn height(&self) -> Height {
        match self {
            Self::Proposal(proposal) => proposal.signed_proposal.height,
            Self::Vote(vote) => vote.height,
            Self::ViewChange {
                view_change: wish, ..
            } => wish.height,
            Self::Polka(polka) => polka.height,
            Self::RoundCertificate(over) => over.height,
            Self::LeaderVote(vote) => vote.height,
        }
    }

    /// Returns the round of the message; for a view change, the round to enter.
    pub fn round(&self) -> Round {
        match self {
            Self::Proposal(proposal) => proposal.signed_proposal.round,
            Self::Vote(vote) => vote.round,
            Self::ViewChange {
                view_change: wish, ..
            } => wish.round,
            Self::Polka(polka) => polka.round,
            Self::RoundCertificate(over) => over.round,
            Self::LeaderVote(vote) => vote.term,
        }
    }

    /// Returns the validator that signed the message; `None` for certificates, which
    /// anyone can assemble.
    pub fn sender(&self) -> Option<Address> {
        match self {
            Self::Proposal(proposal) => Some(proposal.signed_proposal.validator),
            Self::Vote(vote) => Some(vote.validator),
            Self::ViewChange {
                view_change: wish, ..
            } => Some(wish.validator),
            Self::LeaderVote(vote) => Some(vote.validator),
            Self::Polka(_) | Self::RoundCertificate(_) => None,
        }
    }

    /// Returns the signed statement and its signer; `None` for certificates, which anyone
    /// can assemble.
    pub fn statement(&self) -> Option<(Address, Statement)> {
        match self {
            Self::Proposal(proposal) => {
                let signed = &proposal.signed_proposal;
                Some((signed.validator, signed.into()))
            }
            Self::Vote(vote) => Some((vote.validator, vote.into())),
            Self::ViewChange {
                view_change: wish, ..
            } => Some((wish.validator, wish.statement())),
            Self::LeaderVote(vote) => Some((vote.validator, vote.statement())),
            Self::Polka(_) | Self::RoundCertificate(_) => None,
        }
    }

    /// Verifies that every signer of the message and of its parts is a validator of the
    /// height, and that all signatures are valid. The engine checks the content.
    pub fn verify(
        self,
        genesis: GenesisHash,
        validators: &ValidatorSet,
        verifier: &impl Verifier,
    ) -> Result<Verified<Self>, MessageError> {
        let claims = self.claims(&ClaimBuilder {
            genesis,
            validators,
            height: self.height(),
        })?;
        verifier.verify(&claims)?;
        Ok(Verified::new(self))
    }

    /// Verifies many messages, each against the validators of its height, in one batch of
    /// signatures. If one of them is invalid, they are verified one by one.
    pub fn verify_all<'a>(
        messages: impl IntoIterator<Item = (Self, &'a ValidatorSet)>,
        genesis: GenesisHash,
        verifier: &impl Verifier,
    ) -> Vec<Result<Verified<Self>, MessageError>> {
        let mut batch = Vec::new();
        let mut list = |(message, validators): (Self, &ValidatorSet)| {
            let height = message.height();
            let claims = message.claims(&ClaimBuilder {
                genesis,
                validators,
                height,
            })?;
            batch.extend(claims.iter().cloned());
            Ok((message, claims))
        };
        let listed: Vec<Result<(Self, Vec<SignatureClaim>), MessageError>> =
            messages.into_iter().map(&mut list).collect();
        let are_good = verifier.verify(&batch).is_ok();
        let verify = |(message, claims): (Self, Vec<SignatureClaim>)| {
            if !are_good {
                verifier.verify(&claims)?;
            }
            Ok(Verified::new(message))
        };
        let results = listed.into_iter();
        results.map(|listed| listed.and_then(verify)).collect()
    }

    fn claims(&self, roll: &ClaimBuilder<'_>) -> Result<Vec<SignatureClaim>, MessageError> {
        match self {
            Self::Proposal(proposal) => {
                let mut claims = vec![roll.proposal(&proposal.signed_proposal)?];
                if let Some(justification) = &proposal.justification {
                    for wish in justification.view_changes.iter() {
                        claims.push(roll.view_change(wish)?);
                    }
                    claims.extend(roll.prepared_proof(justification.prepared_proof.as_ref())?);
                }
                Ok(claims)
            }
            Self::Vote(vote) => Ok(vec![roll.vote(vote)?]),
            Self::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            } => {
                if wish.prepared != proof.as_ref().map(QuorumCertificate::prepared) {
                    let validator = wish.validator;
                    return Err(MessageError::PreparedProofMismatch { validator });
                }
                let mut claims = vec![roll.view_change(wish)?];
                claims.extend(roll.prepared_proof(proof.as_ref())?);
                Ok(claims)
            }
            Self::Polka(polka) => roll.prepared_proof(Some(polka)),
            Self::RoundCertificate(over) => roll.round_certificate(over),
            Self::LeaderVote(vote) => Ok(vec![roll.leader_vote(vote)?]),
        }
    }
}

/// The validators that may sign messages of a height.
struct ClaimBuilder<'a> {
    genesis: GenesisHash,
    validators: &'a ValidatorSet,
    height: Height,
}

impl ClaimBuilder<'_> {
    fn key(&self, signer: Address) -> Result<PublicKey, MessageError> {
        let index = self.validators.find(&signer);
        let member = index.and_then(|index| self.validators.get(index));
        let height = self.height;
        let member = member.ok_or(MessageError::UnknownSigner { signer, height })?;
        Ok(member.key)
    }

    fn check_height(&self, part: Height) -> Result<(), MessageError> {
        if part == self.height {
            return Ok(());
        }
        let whole = self.height;
        Err(MessageError::HeightMismatch { whole, part })
    }

    fn proposal(&self, proposal: &SignedProposal) -> Result<SignatureClaim, MessageError> {
        Ok(SignatureClaim {
            key: self.key(proposal.validator)?,
            bytes: proposal.sign_bytes(self.genesis),
            signature: proposal.signature,
        })
    }

    fn vote(&self, vote: &Vote) -> Result<SignatureClaim, MessageError> {
        if !matches!(vote.kind, VoteKind::Prevote | VoteKind::Precommit) {
            return Err(MessageError::WrongVoteKind { found: vote.kind });
        }
        Ok(SignatureClaim {
            key: self.key(vote.validator)?,
            bytes: vote.sign_bytes(self.genesis),
            signature: vote.signature,
        })
    }

    fn round_certificate(
        &self,
        over: &RoundCertificate,
    ) -> Result<Vec<SignatureClaim>, MessageError> {
        let votes = over.votes.iter();
        let claims = votes
            .map(|vote| self.vote(vote))
            .collect::<Result<_, _>>()?;
        let mut seen = BTreeSet::new();
        let mut power = 0;
        for vote in over.votes.iter() {
            let fits = match over.end {
                RoundEnd::Skipped => true,
                RoundEnd::Precommitted => vote.kind == VoteKind::Precommit,
            };
            if !fits {
                return Err(MessageError::WrongVoteKind { found: vote.kind });
            }
            if (vote.height, vote.round) != (over.height, over.round)
                || !seen.insert(vote.validator)
            {
                return Err(MessageError::InconsistentVotes);
            }
            let index = self.validators.find(&vote.validator);
            let member = index.and_then(|index| self.validators.get(index));
            power += member.map_or(0, |member| member.power.get());
        }
        // Cannot overflow: distinct members of a set whose total is bounded.
        let power = VotingPower::new(power);
        let is_enough = match over.end {
            RoundEnd::Skipped => {
                u128::from(power.get()) * 3 > u128::from(self.validators.total_power().get())
            }
            RoundEnd::Precommitted => self.validators.is_quorum(power),
        };
        if !is_enough {
            return Err(MessageError::InsufficientPower { power });
        }
        Ok(claims)
    }

    fn view_change(&self, wish: &ViewChange) -> Result<SignatureClaim, MessageError> {
        self.check_height(wish.height)?;
        Ok(SignatureClaim {
            key: self.key(wish.validator)?,
            bytes: wish.statement().sign_bytes(self.genesis),
            signature: wish.signature,
        })
    }

    fn leader_vote(&self, vote: &LeaderVote) -> Result<SignatureClaim, MessageError> {
        Ok(SignatureClaim {
            key: self.key(vote.validator)?,
            bytes: vote.statement().sign_bytes(self.genesis),
            signature: vote.signature,
        })
    }

    fn prepared_proof(
        &self,
        proof: Option<&QuorumCertificate>,
    ) -> Result<Vec<SignatureClaim>, MessageError> {
        let Some(proof) = proof else {
            return Ok(Vec::new());
        };
        self.check_height(proof.height)?;
        if proof.kind != VoteKind::Prevote {
            return Err(MessageError::WrongVoteKind { found: proof.kind });
        }
        Ok(proof.claims(self.genesis, self.validators)?)
    }
}

impl ViewChange {
    /// Returns the statement that the validator signs.
    pub const fn statement(&self) -> Statement {
        Statement::ViewChange {
            height: self.height,
            round: self.round,
            prepared: self.prepared,
        }
    }
}

impl LeaderVote {
    /// Returns the statement that the validator signs.
    pub const fn statement(&self) -> Statement {
        Statement::LeaderVote {
            height: self.height,
            term: self.term,
            candidate: self.candidate,
            entry_term: self.entry_term,
        }
    }
}
