//! Finality certificates.
//!
//! A certificate contains the precommits of validators with more than two thirds of the
//! voting power. A bitmap over the validator set, in index order, marks the signers;
//! their signatures follow in the same order. Verification needs only the validator set,
//! so a light client can do it.
//!
//! Where blocks become final after others were built on them, the certificate contains the headers of
//! those descendants, and the attestations or the work at their end. A [`FinalityRule`] says which
//! certificates a network accepts.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attestation::QuorumLink;
use crate::batch::{BatchItem, verify_batch};
use crate::block::{Header, Seal};
use crate::codec::{Bytes, Canonical, List};
use crate::finality::FinalityRule;
use crate::hash::Domain;
use crate::ids::{BlockId, CertificateHash, GenesisHash};
use crate::keys::{BadSignature, PublicKey, Signature};
use crate::numbers::{BlockCount, Era, HashCount, Height, Round, VotingPower};
use crate::sign_bytes::SignBytes;
use crate::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorIndex, ValidatorSet};
use crate::vote::{Vote, VoteKind};

/// Maximum number of blocks of a branch that are not final. Too low: the chain stops when finality is a
/// little late. Too high: certificates and the memory of nodes grow.
pub const UNFINALIZED_COUNT_MAX: usize = 64;

/// Headers that follow a block, in order of height.
pub type Descendants = List<Header, UNFINALIZED_COUNT_MAX>;

/// Proof that a block is final. New variants are appended at the end.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Certificate {
    /// Signature of the only validator of a development network.
    Solo {
        /// Height of the block.
        height: Height,
        /// Id of the block.
        value: BlockId,
        /// Signature of the validator.
        signature: Signature,
    },
    /// Precommits of a quorum (quorum certificate).
    Quorum {
        /// Height of the block.
        height: Height,
        /// Round in which the quorum precommitted.
        round: Round,
        /// Id of the block.
        value: BlockId,
        /// Bitmap of the signers.
        signers: Signers,
        /// Signatures in index order.
        signatures: List<Signature, VALIDATOR_COUNT_MAX>,
    },
    /// Attestations of a quorum that finalize the block or one of its descendants.
    Attested {
        /// Height of the block.
        height: Height,
        /// Id of the block.
        value: BlockId,
        /// Headers up to the source of the link; none if the block itself is the source.
        descendants: Descendants,
        /// The link that finalizes its source.
        quorum: Box<QuorumLink>,
    },
    /// Mined blocks on top of the block.
    Work {
        /// Height of the block.
        height: Height,
        /// Id of the block.
        value: BlockId,
        /// Headers up to the last confirmation.
        descendants: Descendants,
    },
}

impl Canonical for Certificate {
    const ENCODED_BYTES_MAX: usize =
        Self::DIRECT_BYTES_MAX + UNFINALIZED_COUNT_MAX * Header::ENCODED_BYTES_MAX;
}

/// Bitmap of validators: validator `i` is bit `i % 8` (least significant first) of byte
/// `i / 8`.
#[derive(
    Clone,
    Debug,
    Default,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(transparent)]
pub struct Signers(Bytes<{ VALIDATOR_COUNT_MAX / 8 }>);

impl Signers {
    /// Creates the bitmap of the members of `set` for which `signed` returns `true`.
    pub fn of(set: &ValidatorSet, mut signed: impl FnMut(&Validator) -> bool) -> Self {
        let mut bitmap = vec![0u8; set.count().div_ceil(8)];
        for (index, validator) in set.iter().enumerate() {
            if signed(validator) {
                bitmap[index / 8] |= 1 << (index % 8);
            }
        }
        Self(Bytes::new(bitmap).expect("a set has at most VALIDATOR_COUNT_MAX members"))
    }

    /// Reports whether the bit of a validator is set.
    pub fn contains(&self, index: ValidatorIndex) -> bool {
        self.has_bit(index.get())
    }

    /// Returns the total power of the marked members of `set`.
    pub fn power(&self, set: &ValidatorSet) -> VotingPower {
        let marked = set
            .iter()
            .enumerate()
            .filter(|(index, _)| self.has_bit(*index));
        // Cannot overflow: the members are distinct and the total power of a set is bounded.
        VotingPower::new(marked.map(|(_, member)| member.power.get()).sum())
    }

    fn has_bit(&self, index: usize) -> bool {
        self.0
            .get(index / 8)
            .is_some_and(|byte| byte >> (index % 8) & 1 == 1)
    }

    fn count(&self) -> usize {
        self.0.iter().map(|byte| byte.count_ones() as usize).sum()
    }

    /// Reports whether this is the canonical bitmap for `set`: exact length, and no bit
    /// beyond the last member.
    fn is_canonical_for(&self, set: &ValidatorSet) -> bool {
        let inside = (0..set.count())
            .filter(|index| self.has_bit(*index))
            .count();
        self.0.len() == set.count().div_ceil(8) && inside == self.count()
    }
}

/// Error for an invalid certificate. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CertificateError {
    /// A solo certificate for a set of several validators.
    #[error("a solo certificate needs a set of exactly one validator; this set has {count}")]
    NotSolo {
        /// Number of validators.
        count: usize,
    },
    /// The bitmap does not fit the validator set.
    #[error("the signer bitmap does not fit a set of {count} validators")]
    BadBitmap {
        /// Number of validators.
        count: usize,
    },
    /// The number of signers and signatures differ.
    #[error("the certificate has {signers} signers but {signatures} signatures")]
    SignatureCount {
        /// Number of bits set.
        signers: usize,
        /// Number of signatures.
        signatures: usize,
    },
    /// The signers do not form a quorum.
    #[error(
        "no quorum: signers have voting power {signed} of {total}; more than two thirds are needed"
    )]
    NoQuorum {
        /// Voting power of the signers.
        signed: VotingPower,
        /// Total voting power.
        total: VotingPower,
    },
    /// The signers are no majority.
    #[error("no quorum: signers have voting power {signed} of {total}; more than half is needed")]
    NoMajority {
        /// Voting power of the signers.
        signed: VotingPower,
        /// Total voting power.
        total: VotingPower,
    },
    /// The certificate has signatures where work is needed.
    #[error("the certificate has signatures, but this network needs proof of work")]
    WorkNeeded,
    /// The certificate has work where signatures are needed.
    #[error(
        "the block is final by proof of work only, but signatures of the validators are needed"
    )]
    SignaturesNeeded,
    /// The descendants are no chain from the block to the finalized checkpoint.
    #[error("the headers in the certificate do not lead from the block to a finalized checkpoint")]
    BrokenChain,
    /// The header has height 0.
    #[error("the certified header has height 0, but the first block has height 1")]
    BeforeFirstBlock,
    /// The certificate is of another consensus than its block.
    #[error("the kind of the certificate does not match the seal of the block")]
    WrongKind,
    /// The attestations are of another era than a header that they certify.
    #[error("the attestations are of era {found}, but the block is of era {expected}")]
    WrongEra {
        /// Era of the header.
        expected: Era,
        /// Era of the link.
        found: Era,
    },
    /// Too few descendants have valid work.
    #[error("the block has {found} confirmations with valid work, {needed} are needed")]
    TooFewConfirmations {
        /// Number of consecutive headers with valid work at the end.
        found: BlockCount,
        /// Number that the network needs.
        needed: BlockCount,
    },
    /// A signature is invalid.
    #[error(transparent)]
    BadSignature(#[from] BadSignature),
}

impl Certificate {
    /// Maximum length of a certificate without descendants, such as that of a block's parent.
    pub const DIRECT_BYTES_MAX: usize = 1 + 8 + 32 + 4 + QuorumLink::ENCODED_BYTES_MAX;

    /// Returns the height of the certified block.
    pub fn height(&self) -> Height {
        match self {
            Self::Solo { height, .. }
            | Self::Quorum { height, .. }
            | Self::Attested { height, .. }
            | Self::Work { height, .. } => *height,
        }
    }

    /// Returns the id of the certified block.
    pub fn block_id(&self) -> BlockId {
        match self {
            Self::Solo { value, .. }
            | Self::Quorum { value, .. }
            | Self::Attested { value, .. }
            | Self::Work { value, .. } => *value,
        }
    }

    /// Returns the headers after the block on which the certificate relies.
    pub fn descendants(&self) -> &[Header] {
        match self {
            Self::Solo { .. } | Self::Quorum { .. } => &[],
            Self::Attested { descendants, .. } | Self::Work { descendants, .. } => descendants,
        }
    }

    /// Reports whether validators have signed for the block itself, not for a descendant.
    pub fn is_direct(&self) -> bool {
        self.descendants().is_empty() && !matches!(self, Self::Work { .. })
    }

    /// Returns the bitmap of the signers; `None` for a single validator or proof of work.
    pub fn signers(&self) -> Option<&Signers> {
        match self {
            Self::Quorum { signers, .. } => Some(signers),
            Self::Attested { quorum, .. } => Some(&quorum.signers),
            Self::Solo { .. } | Self::Work { .. } => None,
        }
    }

    /// Returns the round of the votes; the first one if the consensus has no rounds.
    pub fn round(&self) -> Round {
        match self {
            Self::Quorum { round, .. } => *round,
            Self::Solo { .. } | Self::Attested { .. } | Self::Work { .. } => Round::FIRST,
        }
    }

    /// Returns the expected number of hashes for the descendants, if their work is valid.
    pub fn work(&self) -> HashCount {
        let jobs = self.descendants().iter().filter_map(Header::mining_job);
        // Cannot overflow: a difficulty is at most 2¹⁰⁴.
        HashCount::new(jobs.map(|job| job.target.difficulty().get()).sum())
    }

    /// Returns the certificate hash, which the header of the child contains.
    pub fn hash(&self) -> CertificateHash {
        CertificateHash::new(Domain::Certificate.hash_encoded(self))
    }

    /// Returns the message that the signers signed. Proof of work has no signers.
    pub fn sign_bytes(&self, genesis: GenesisHash) -> SignBytes {
        let kind = match self {
            Self::Attested { quorum, .. } => return quorum.link.sign_bytes(genesis),
            Self::Solo { .. } => VoteKind::Solo,
            Self::Quorum { .. } | Self::Work { .. } => VoteKind::Precommit,
        };
        let value = Some(self.block_id());
        SignBytes::vote(genesis, kind, self.height(), self.round(), value)
    }

    /// Checks that the certificate has the kind and the era of its block, and a height at which a chain has one. Other
    /// signatures would conflict with no honest ones.
    pub fn check_header(&self, header: &Header) -> Result<(), CertificateError> {
        if header.height < Height::FIRST {
            return Err(CertificateError::BeforeFirstBlock);
        }
        if matches!(self, Self::Solo { .. } | Self::Quorum { .. }) != (header.seal == Seal::Empty) {
            return Err(CertificateError::WrongKind);
        }
        if let Self::Attested {
            descendants,
            quorum,
            ..
        } = self
            && let Some(other) = descendants
                .iter()
                .chain([header])
                .find(|one| one.era != quorum.link.era)
        {
            return Err(CertificateError::WrongEra {
                expected: other.era,
                found: quorum.link.era,
            });
        }
        Ok(())
    }

    /// Verifies that the block is final by a rule, given `set`, the validators of its height. The
    /// caller compares height and block id with the expected ones, and calls [`Self::check_header`].
    pub fn verify(
        &self,
        genesis: GenesisHash,
        rule: FinalityRule,
        set: &ValidatorSet,
    ) -> Result<(), CertificateError> {
        let message = self.sign_bytes(genesis);
        let items: Vec<BatchItem> = self
            .signatures(rule, set)?
            .map(|(key, signature)| BatchItem::new(key, signature, &message))
            .collect();
        Ok(verify_batch(&items)?)
    }

    /// Returns the power that the signers, who are members of `set`, have in `other`. Does not verify
    /// their signatures. Returns zero if they are not a majority of `set`.
    pub fn signed_power_in(&self, set: &ValidatorSet, other: &ValidatorSet) -> VotingPower {
        let signers = self
            .signatures(FinalityRule::Majority, set)
            .into_iter()
            .flatten();
        let powers = signers.filter_map(|(key, _)| {
            let member = other.member(&key.address())?;
            (member.key == key).then_some(member.power.get())
        });
        // Cannot overflow: the signers are distinct, and the total power of a set is bounded.
        VotingPower::new(powers.sum())
    }

    /// Returns the votes of the signers; none if they are not a majority of `set`, or did not vote in a round. Does not verify them.
    pub fn votes(&self, set: &ValidatorSet) -> Vec<Vote> {
        let (kind, round) = match self {
            Self::Solo { .. } => (VoteKind::Solo, Round::FIRST),
            Self::Quorum { round, .. } => (VoteKind::Precommit, *round),
            Self::Attested { .. } | Self::Work { .. } => return Vec::new(),
        };
        let vote = |(key, signature): (PublicKey, Signature)| Vote {
            kind,
            height: self.height(),
            round,
            value: Some(self.block_id()),
            validator: key.address(),
            signature,
        };
        self.signatures(FinalityRule::Majority, set)
            .into_iter()
            .flatten()
            .map(vote)
            .collect()
    }

    /// Returns the keys and signatures over [`Self::sign_bytes`], after checking everything else. The
    /// signatures themselves are not verified: the caller may batch them.
    pub fn signatures<'a>(
        &'a self,
        rule: FinalityRule,
        set: &'a ValidatorSet,
    ) -> Result<Box<dyn Iterator<Item = (PublicKey, Signature)> + 'a>, CertificateError> {
        let last = self.last_descendant()?;
        match (self, rule) {
            (
                Self::Work { descendants, .. },
                FinalityRule::Work {
                    target_max,
                    confirmations: needed,
                },
            ) => {
                let is_confirmation = |header: &&Header| {
                    let target = header.mining_job().map(|job| job.target);
                    target.is_some_and(|target| !target.is_easier_than(target_max))
                        && header.has_valid_work()
                };
                let found = descendants.iter().rev().take_while(is_confirmation).count();
                let found = BlockCount::new(found as u64);
                if found < needed {
                    return Err(CertificateError::TooFewConfirmations { found, needed });
                }
                Ok(Box::new(std::iter::empty()))
            }
            (Self::Work { .. }, _) => Err(CertificateError::SignaturesNeeded),
            (_, FinalityRule::Work { .. }) => Err(CertificateError::WorkNeeded),
            (Self::Solo { signature, .. }, _) => {
                let mut members = set.iter();
                match (members.next(), members.next()) {
                    (Some(only), None) => Ok(Box::new(std::iter::once((only.key, *signature)))),
                    _ => Err(CertificateError::NotSolo { count: set.count() }),
                }
            }
            (
                Self::Quorum {
                    signers,
                    signatures,
                    ..
                },
                _,
            ) => Ok(Box::new(quorum_signatures(rule, set, signers, signatures)?)),
            (Self::Attested { quorum, .. }, _) => {
                let source = quorum.link.source;
                if !quorum.link.is_finalizing() || last != (source.height, source.block) {
                    return Err(CertificateError::BrokenChain);
                }
                Ok(Box::new(quorum.signatures(rule, set)?))
            }
        }
    }

    /// Checks that the descendants are a chain from the block; returns the height and id of its end.
    fn last_descendant(&self) -> Result<(Height, BlockId), CertificateError> {
        let mut descendants = self.descendants().iter();
        descendants.try_fold((self.height(), self.block_id()), |(height, id), header| {
            let is_child = header.parent == id && Some(header.height) == height.next();
            let child = is_child.then(|| (header.height, header.id()));
            child.ok_or(CertificateError::BrokenChain)
        })
    }
}

/// Returns the keys and signatures marked by a bitmap over `set`, after checking that the
/// bitmap is valid and its members form a quorum. The signatures themselves are not
/// verified.
pub fn quorum_signatures<'a>(
    rule: FinalityRule,
    set: &'a ValidatorSet,
    signers: &'a Signers,
    signatures: &'a [Signature],
) -> Result<impl Iterator<Item = (PublicKey, Signature)> + 'a, CertificateError> {
    if !signers.is_canonical_for(set) {
        return Err(CertificateError::BadBitmap { count: set.count() });
    }
    if signers.count() != signatures.len() {
        let (signers, signatures) = (signers.count(), signatures.len());
        return Err(CertificateError::SignatureCount {
            signers,
            signatures,
        });
    }
    let indexed = set.iter().enumerate();
    let members = indexed
        .filter(|(index, _)| signers.has_bit(*index))
        .map(|(_, member)| *member);
    let (signed, total) = (signers.power(set), set.total_power());
    if !rule.is_quorum(set, signed) {
        return Err(match rule {
            FinalityRule::Supermajority => CertificateError::NoQuorum { signed, total },
            FinalityRule::Majority => CertificateError::NoMajority { signed, total },
            FinalityRule::Work { .. } => CertificateError::WorkNeeded,
        });
    }
    let keys = members.map(|member| member.key);
    Ok(keys.zip(signatures.iter().copied()))
}
