//! Attestations: the votes of Casper FFG, the finality rule of proof of stake.
//!
//! Once in each epoch, a validator attests to a link from the latest justified checkpoint (the source)
//! to a recent one (the target). A quorum for a link justifies its target. If the two epochs are
//! adjacent, it also finalizes the source.
//!
//! Invariant: if two checkpoints on different branches are final, validators with a third of the power
//! have signed [conflicting](Link::conflicts_with) links.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::batch::{BatchItem, verify_batch};
use crate::certificate::{CertificateError, Signers, UNFINALIZED_COUNT_MAX, quorum_signatures};
use crate::codec::{Canonical, List};
use crate::finality::FinalityRule;
use crate::hash::{Domain, Hash};
use crate::ids::{BlockId, GenesisHash};
use crate::keys::{Address, BadSignature, PublicKey, Signature};
use crate::numbers::{Epoch, Era, Height};
use crate::sign_bytes::{Purpose, SignBytes};
use crate::validators::{VALIDATOR_COUNT_MAX, ValidatorSet};

/// Last block of a branch before an epoch.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct EpochCheckpoint {
    /// The epoch.
    pub epoch: Epoch,
    /// Height of the block.
    pub height: Height,
    /// Id of the block.
    pub block: BlockId,
}

impl EpochCheckpoint {
    /// Source of the first link of an era. It stands for the last block of the previous era.
    pub const ERA_START: Self = Self {
        epoch: Epoch::new(0),
        height: Height::new(0),
        block: BlockId::ZERO,
    };
}

/// Content of an attestation.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Link {
    /// Era of the validator set that attests.
    pub era: Era,
    /// A justified checkpoint.
    pub source: EpochCheckpoint,
    /// A later checkpoint on the same branch.
    pub target: EpochCheckpoint,
}

impl Link {
    /// Length of the encoding.
    pub const BYTES: usize = 4 + 2 * (8 + 8 + 32);

    /// Returns the message that a validator signs.
    pub fn sign_bytes(&self, genesis: GenesisHash) -> SignBytes {
        SignBytes::from_fields(Purpose::Attestation, &(genesis, self))
    }

    /// Reports whether a quorum for this link finalizes its source. The height of the target must be plausible,
    /// because evidence takes its age from it.
    pub fn is_finalizing(&self) -> bool {
        let distance = self.target.height.since(self.source.height);
        self.source.epoch.get().checked_add(1) == Some(self.target.epoch.get())
            && distance.is_some_and(|blocks| blocks.get() <= UNFINALIZED_COUNT_MAX as u64)
    }

    /// Reports whether a validator that signs both links can be slashed: they are different links to the
    /// same epoch (double vote), or one starts before and ends after the other (surround vote).
    pub fn conflicts_with(&self, other: &Self) -> bool {
        let surrounds = |outer: &Self, inner: &Self| {
            outer.source.epoch < inner.source.epoch && inner.target.epoch < outer.target.epoch
        };
        let is_double = self != other && self.target.epoch == other.target.epoch;
        self.era == other.era && (is_double || surrounds(self, other) || surrounds(other, self))
    }
}

/// A validator's signed vote for a link.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Attestation {
    /// The link.
    pub link: Link,
    /// Address of the validator.
    pub validator: Address,
    /// The validator's signature over [`Link::sign_bytes`].
    pub signature: Signature,
}

impl Canonical for Attestation {
    const ENCODED_BYTES_MAX: usize = Link::BYTES + Address::BYTES + Signature::BYTES;
}

impl Attestation {
    /// Verifies that `key` signed the attestation.
    pub fn verify(&self, genesis: GenesisHash, key: &PublicKey) -> Result<(), BadSignature> {
        if key.address() != self.validator {
            return Err(BadSignature { signer: *key });
        }
        key.verify(&self.link.sign_bytes(genesis), &self.signature)
    }
}

/// Attestations of a quorum to one link (supermajority link).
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
#[serde(deny_unknown_fields)]
pub struct QuorumLink {
    /// The link.
    pub link: Link,
    /// Bitmap of the signers.
    pub signers: Signers,
    /// Signatures in index order.
    pub signatures: List<Signature, VALIDATOR_COUNT_MAX>,
}

impl Canonical for QuorumLink {
    const ENCODED_BYTES_MAX: usize =
        Link::BYTES + 4 + VALIDATOR_COUNT_MAX / 8 + 4 + VALIDATOR_COUNT_MAX * Signature::BYTES;
}

impl QuorumLink {
    /// Returns the hash to which a header commits.
    pub fn hash(&self) -> Hash {
        Domain::QuorumLink.hash_encoded(self)
    }

    /// Verifies that more than two thirds of the power of `set` have signed the link.
    pub fn verify(&self, genesis: GenesisHash, set: &ValidatorSet) -> Result<(), CertificateError> {
        let message = self.link.sign_bytes(genesis);
        let items: Vec<_> = self
            .signatures(FinalityRule::Supermajority, set)?
            .map(|(key, signature)| BatchItem::new(key, signature, &message))
            .collect();
        Ok(verify_batch(&items)?)
    }

    /// Collects the signatures of the members of `set` for a link. They need not be a quorum.
    pub fn assemble(
        link: Link,
        set: &ValidatorSet,
        signature_of: impl Fn(&Address) -> Option<Signature>,
    ) -> Self {
        let mut signatures = Vec::new();
        let signers = Signers::of(set, |member| {
            let signature = signature_of(&member.key.address());
            signatures.extend(signature);
            signature.is_some()
        });
        Self {
            link,
            signers,
            signatures: List::new(signatures).expect("a set has at most as many members"),
        }
    }

    /// Returns the keys and signatures, after checking that the signers form a quorum. Does not verify
    /// the signatures.
    pub fn signatures<'a>(
        &'a self,
        rule: FinalityRule,
        set: &'a ValidatorSet,
    ) -> Result<impl Iterator<Item = (PublicKey, Signature)> + 'a, CertificateError> {
        quorum_signatures(rule, set, &self.signers, &self.signatures)
    }
}
