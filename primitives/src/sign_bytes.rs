//! Messages for signing, with domain separation.
//!
//! Invariant: signatures for different purposes, networks or contents are over different
//! bytes. Each message starts with a tag that ends in a zero byte, so no tag is a prefix
//! of another. The canonical encoding of the content follows, or, for text, the text
//! itself.
//!
//! The constructors are next to the signed types: votes, transactions and keys.

use borsh::BorshSerialize;

use crate::codec::encoded_length;

/// Message to sign. Only constructors of this crate create one, so no caller signs bytes
/// of unknown meaning.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignBytes(Vec<u8>);

/// Purpose of a signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// A transaction body.
    Transaction,
    /// A validator's vote.
    Vote,
    /// A proposer's block proposal.
    Proposal,
    /// A validator's request to enter another round.
    ViewChange,
    /// A validator's vote for the leader of a Raft term.
    LeaderVote,
    /// A validator's attestation.
    Attestation,
    /// The header of a block for a slot.
    SlotHeader,
    /// A proof of possession of a validator's secret key.
    Possession,
    /// All fields of a validator in genesis.
    Gentx,
    /// A consensus key's consent to its registration as a validator.
    Registration,
    /// A validator's confirmation that a node belongs to it.
    NodeOfValidator,
    /// A server's statement about the record log of its database.
    TreeHead,
    /// A transaction of a STARK rollup.
    RollupTransaction,
    /// Any text or file signed by a user.
    Text,
}

impl Purpose {
    const fn tag(self) -> &'static [u8] {
        match self {
            Self::Transaction => b"pyralog transaction v1\0",
            Self::Vote => b"pyralog vote v1\0",
            Self::Proposal => b"pyralog proposal v1\0",
            Self::ViewChange => b"pyralog view change v1\0",
            Self::LeaderVote => b"pyralog leader vote v1\0",
            Self::Attestation => b"pyralog attestation v1\0",
            Self::SlotHeader => b"pyralog slot header v1\0",
            Self::Possession => b"pyralog validator possession v1\0",
            Self::Gentx => b"pyralog gentx v1\0",
            Self::Registration => b"pyralog validator registration v1\0",
            Self::NodeOfValidator => b"pyralog node of validator v1\0",
            Self::TreeHead => b"pyralog tree head v1\0",
            Self::RollupTransaction => b"pyralog zk rollup transaction v1\0",
            Self::Text => b"pyralog text v1\0",
        }
    }
}

impl SignBytes {
    /// Returns the message for any text or file that a user signs, valid on no network.
    pub fn text(text: &[u8]) -> Self {
        Self([Purpose::Text.tag(), text].concat())
    }

    /// Returns the message with the canonical encoding of `fields`.
    pub(crate) fn from_fields(purpose: Purpose, fields: &impl BorshSerialize) -> Self {
        let tag = purpose.tag();
        let mut bytes = Vec::with_capacity(tag.len() + encoded_length(fields));
        bytes.extend_from_slice(tag);
        fields
            .serialize(&mut bytes)
            .expect("memory accepts every byte, and lengths are within u32");
        Self(bytes)
    }

    /// Returns the bytes that ed25519 signs.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the message of an external test vector.
    #[cfg(test)]
    pub(crate) fn from_test_vector(bytes: &[u8]) -> Self {
        Self(bytes.to_vec())
    }
}
