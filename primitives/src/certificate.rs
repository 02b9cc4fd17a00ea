//! Finality certificates.
//!
//! A certificate contains the precommits of validators with more than two thirds of the
//! voting power. A bitmap over the validator set, in index order, marks the signers;
//! their signatures follow in the same order. Verification needs only the validator set,
//! so a light client can do it.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::batch::{BatchItem, verify_batch};
use crate::codec::{Bytes, Canonical, List};
use crate::hash::Domain;
use crate::ids::{BlockId, CertificateHash, GenesisHash};
use crate::keys::{BadSignature, PublicKey, Signature};
use crate::numbers::{Height, Round, VotingPower};
use crate::sign_bytes::SignBytes;
use crate::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorIndex, ValidatorSet};
use crate::vote::{Vote, VoteKind};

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
}

impl Canonical for Certificate {
    const ENCODED_BYTES_MAX: usize =
        1 + 8 + 4 + 32 + 4 + VALIDATOR_COUNT_MAX / 8 + 4 + VALIDATOR_COUNT_MAX * Signature::BYTES;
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
    /// A signature is invalid.
    #[error(transparent)]
    BadSignature(#[from] BadSignature),
}

impl Certificate {
    /// Returns the height of the certified block.
    pub fn height(&self) -> Height {
        match self {
            Self::Solo { height, .. } | Self::Quorum { height, .. } => *height,
        }
    }

    /// Returns the id of the certified block.
    pub fn block_id(&self) -> BlockId {
        match self {
            Self::Solo { value, .. } | Self::Quorum { value, .. } => *value,
        }
    }

    /// Returns the certificate hash, which the header of the child contains.
    pub fn hash(&self) -> CertificateHash {
        CertificateHash::new(Domain::Certificate.hash_encoded(self))
    }

    /// Returns the message that the signers signed.
    pub fn sign_bytes(&self, genesis: GenesisHash) -> SignBytes {
        match self {
            Self::Solo { height, value, .. } => {
                SignBytes::vote(genesis, VoteKind::Solo, *height, Round::FIRST, Some(*value))
            }
            Self::Quorum {
                height,
                round,
                value,
                ..
            } => SignBytes::vote(genesis, VoteKind::Precommit, *height, *round, Some(*value)),
        }
    }

    /// Verifies that `set`, the validators of this height, finalized the block. The
    /// caller compares height and block id with the expected ones.
    pub fn verify(&self, genesis: GenesisHash, set: &ValidatorSet) -> Result<(), CertificateError> {
        let message = self.sign_bytes(genesis);
        let items: Vec<BatchItem> = self
            .signatures(set)?
            .map(|(key, signature)| BatchItem::new(key, signature, &message))
            .collect();
        Ok(verify_batch(&items)?)
    }

    /// Returns the power that the signers, who are members of `set`, have in `other`. Does not verify
    /// their signatures. Returns zero if they are not a quorum of `set`.
    pub fn signed_power_in(&self, set: &ValidatorSet, other: &ValidatorSet) -> VotingPower {
        let signers = self.signatures(set).into_iter().flatten();
        let powers = signers.filter_map(|(key, _)| {
            let member = other.member(&key.address())?;
            (member.key == key).then_some(member.power.get())
        });
        // Cannot overflow: the signers are distinct, and the total power of a set is bounded.
        VotingPower::new(powers.sum())
    }

    /// Returns the votes of the signers; none if they are not a quorum of `set`. Does not verify them.
    pub fn votes(&self, set: &ValidatorSet) -> Vec<Vote> {
        let (kind, round) = match self {
            Self::Solo { .. } => (VoteKind::Solo, Round::FIRST),
            Self::Quorum { round, .. } => (VoteKind::Precommit, *round),
        };
        let vote = |(key, signature): (PublicKey, Signature)| Vote {
            kind,
            height: self.height(),
            round,
            value: Some(self.block_id()),
            validator: key.address(),
            signature,
        };
        self.signatures(set)
            .into_iter()
            .flatten()
            .map(vote)
            .collect()
    }

    /// Returns the keys and signatures over [`Self::sign_bytes`], after checking that the
    /// signers form a quorum. The signatures themselves are not verified: the caller may
    /// batch them.
    pub fn signatures<'a>(
        &'a self,
        set: &'a ValidatorSet,
    ) -> Result<Box<dyn Iterator<Item = (PublicKey, Signature)> + 'a>, CertificateError> {
        match self {
            Self::Solo { signature, .. } => {
                let mut members = set.iter();
                match (members.next(), members.next()) {
                    (Some(only), None) => Ok(Box::new(std::iter::once((only.key, *signature)))),
                    _ => Err(CertificateError::NotSolo { count: set.count() }),
                }
            }
            Self::Quorum {
                signers,
                signatures,
                ..
            } => Ok(Box::new(quorum_signatures(set, signers, signatures)?)),
        }
    }
}

/// Returns the keys and signatures marked by a bitmap over `set`, after checking that the
/// bitmap is valid and its members form a quorum. The signatures themselves are not
/// verified.
pub fn quorum_signatures<'a>(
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
    // Cannot overflow: the members are distinct and the total power of a set is bounded.
    let signed = VotingPower::new(members.clone().map(|member| member.power.get()).sum());
    if !set.is_quorum(signed) {
        return Err(CertificateError::NoQuorum {
            signed,
            total: set.total_power(),
        });
    }
    let keys = members.map(|member| member.key);
    Ok(keys.zip(signatures.iter().copied()))
}
