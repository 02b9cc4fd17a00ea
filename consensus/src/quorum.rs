//! Quorum certificates: proofs that a quorum of the validators cast the same vote.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::certificate::{Certificate, CertificateError, Signers, quorum_signatures};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, ValidatorSet};
use pyralog_primitives::vote::{Prepared, Vote, VoteKind};
use pyralog_primitives::{Address, BlockId, GenesisHash, Height, Round, SignBytes, Signature};

use crate::verify::SignatureClaim;

/// A quorum of votes of one kind for one block in one round.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct QuorumCertificate {
    /// The kind of the votes.
    pub kind: VoteKind,
    /// The height of the votes.
    pub height: Height,
    /// The round of the votes.
    pub round: Round,
    /// The block that the votes are for.
    pub value: BlockId,
    signers: Signers,
    signatures: List<Signature, VALIDATOR_COUNT_MAX>,
}

impl Canonical for QuorumCertificate {
    const ENCODED_BYTES_MAX: usize =
        1 + 8 + 4 + 32 + 4 + VALIDATOR_COUNT_MAX / 8 + 4 + VALIDATOR_COUNT_MAX * Signature::BYTES;
}

impl QuorumCertificate {
    /// Assembles a certificate from the matching votes among `votes`. Verification of the
    /// certificate checks that they are a quorum.
    pub fn assemble<'a>(
        kind: VoteKind,
        height: Height,
        round: Round,
        value: BlockId,
        votes: impl Fn(&Address) -> Option<&'a Vote>,
        validators: &ValidatorSet,
    ) -> Self {
        let mut signatures = Vec::new();
        let signers = Signers::of(validators, |validator| {
            let vote = votes(&validator.key.address());
            let matching = vote.filter(|vote| {
                (vote.kind, vote.height, vote.round, vote.value)
                    == (kind, height, round, Some(value))
            });
            signatures.extend(matching.map(|vote| vote.signature));
            matching.is_some()
        });
        let signatures = List::new(signatures).expect("a set has at most as many members");
        Self {
            kind,
            height,
            round,
            value,
            signers,
            signatures,
        }
    }

    /// Returns the block that the signers have prepared, if these are prevotes.
    pub const fn prepared(&self) -> Prepared {
        Prepared {
            round: self.round,
            value: self.value,
        }
    }

    /// Converts the certificate into a finality certificate, if these are precommits.
    pub fn into_final(self) -> Certificate {
        Certificate::Quorum {
            height: self.height,
            round: self.round,
            value: self.value,
            signers: self.signers,
            signatures: self.signatures,
        }
    }

    /// Returns the signatures with their signers, by the validator set that the
    /// certificate was assembled for.
    pub fn signatures(
        &self,
        validators: &ValidatorSet,
    ) -> impl Iterator<Item = (Address, Signature)> {
        let signers = validators
            .indexes()
            .filter(|index| self.signers.contains(*index));
        let addresses = signers.filter_map(|index| validators.address(index));
        addresses.zip(self.signatures.iter().copied())
    }

    /// Returns the signatures to verify, if the signers are a quorum of `validators`.
    pub(crate) fn claims(
        &self,
        genesis: GenesisHash,
        validators: &ValidatorSet,
    ) -> Result<Vec<SignatureClaim>, CertificateError> {
        let bytes = SignBytes::vote(
            genesis,
            self.kind,
            self.height,
            self.round,
            Some(self.value),
        );
        let rule = FinalityRule::Supermajority;
        let pairs = quorum_signatures(rule, validators, &self.signers, &self.signatures)?;
        let claim = |(key, signature)| SignatureClaim {
            key,
            bytes: bytes.clone(),
            signature,
        };
        Ok(pairs.map(claim).collect())
    }
}
