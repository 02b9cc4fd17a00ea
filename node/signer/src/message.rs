//! Requests of a node, and responses of its signer. New variants are appended at the end.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_consensus::{Position, Statement, Step};
use pyralog_primitives::attestation::Link;
use pyralog_primitives::block::Header;
use pyralog_primitives::{Hash, Height, PublicKey, Round, Signature};
use pyralog_safety::guard::{SignedPosition, SigningRoot, StakeWatermark};

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) enum Request {
    /// Signs nothing.
    Status,
    /// Signs a vote or a proposal, if the guard still has this watermark.
    SignStatement {
        statement: Statement,
        watermark: Option<GuardRecord>,
    },
    /// Signs an attestation.
    SignAttestation(Link),
    /// Signs the block of a slot.
    SignBlock(Box<Header>),
    /// Confirms that the node with this key belongs to the validator.
    SignNodeKey(PublicKey),
}

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct Response {
    pub(crate) validator: PublicKey,
    /// Records of the last round of the guard after the request, in order.
    pub(crate) records: Vec<GuardRecord>,
    pub(crate) stake_watermark: StakeWatermark,
    pub(crate) outcome: Outcome,
}

#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) enum Outcome {
    Signed(Signature),
    /// The guard refused, or the request asked for no signature.
    NotSigned,
    /// The guard has another watermark than the request.
    GuardChanged,
}

/// Position at which the key has signed, with the hash of the message if it is known.
#[derive(Clone, Copy, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct GuardRecord {
    height: Height,
    round: Round,
    step: Step,
    root: Option<Hash>,
}

impl GuardRecord {
    pub(crate) const fn position(&self) -> Position {
        Position {
            height: self.height,
            round: self.round,
            step: self.step,
        }
    }

    pub(crate) fn root(&self) -> Option<SigningRoot> {
        self.root.map(SigningRoot::new)
    }
}

impl From<SignedPosition> for GuardRecord {
    fn from(signed: SignedPosition) -> Self {
        Self {
            height: signed.height,
            round: signed.round,
            step: signed.step,
            root: signed.signing_root.map(SigningRoot::get),
        }
    }
}
