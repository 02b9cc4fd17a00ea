//! Signed positions of one round.

use std::collections::BTreeMap;
use std::fmt;

use pyralog_consensus::{Position, Step};
use pyralog_primitives::{Hash, Height, Round, SignBytes, Signature};
use serde::{Deserialize, Deserializer, Serialize};

const ROOT_CONTEXT: &str = "pyralog 2026-11-21 guard signing root v1";

/// Hash of a signed message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SigningRoot(Hash);

impl SigningRoot {
    /// Creates a signing root from a hash.
    pub const fn new(hash: Hash) -> Self {
        Self(hash)
    }

    /// Returns the hash.
    pub const fn get(self) -> Hash {
        self.0
    }

    /// Returns the signing root of a message.
    pub fn of_message(bytes: &SignBytes) -> Self {
        Self(Hash::new(blake3::derive_key(
            ROOT_CONTEXT,
            bytes.as_bytes(),
        )))
    }
}

impl fmt::Display for SigningRoot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A position at which the key has signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedPosition {
    /// The height.
    pub height: Height,
    /// The round.
    pub round: Round,
    /// The step.
    #[serde(with = "crate::guard::position")]
    pub step: Step,
    /// The hash of the signed message; `None` if it is unknown. An unknown message counts
    /// as different from every other.
    #[serde(deserialize_with = "required")]
    pub signing_root: Option<SigningRoot>,
}

/// Deserializes an option whose field must be present, even if it is `null`.
fn required<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<SigningRoot>, D::Error> {
    Option::deserialize(deserializer)
}

impl SignedPosition {
    /// Returns the position.
    pub const fn position(&self) -> Position {
        Position {
            height: self.height,
            round: self.round,
            step: self.step,
        }
    }

    fn to_record(self) -> SignatureRecord {
        self.signing_root.map_or(
            SignatureRecord::UnknownMessage,
            SignatureRecord::SignedElsewhere,
        )
    }
}

/// Record of a signature at one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignatureRecord {
    /// This guard returned the signature, or was about to.
    Signed(SigningRoot, Signature),
    /// The message with this hash was signed elsewhere.
    SignedElsewhere(SigningRoot),
    /// An unknown message was signed elsewhere.
    UnknownMessage,
}

impl SignatureRecord {
    pub(crate) fn root(self) -> Option<SigningRoot> {
        match self {
            Self::Signed(root, _) | Self::SignedElsewhere(root) => Some(root),
            Self::UnknownMessage => None,
        }
    }

    /// Merges a record of a signature made elsewhere. Returns the merged entry, and
    /// whether the two contradict each other.
    fn merge(self, other: Option<SigningRoot>) -> (Self, bool) {
        if self.root() == other {
            return (self, false);
        }
        let differ = self.root().is_some() && other.is_some();
        // This applies even if the guard has a signature: it may have been written and
        // never returned, and returning it now would be double-signing.
        (Self::UnknownMessage, differ)
    }
}

/// The signed steps in the round of the watermark: everything that a guard must store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct SignedRound {
    height: Height,
    round: Round,
    /// Never empty: the last step is that of the watermark.
    steps: BTreeMap<Step, SignatureRecord>,
}

impl SignedRound {
    /// Creates a round with this position as its only entry.
    pub(crate) fn new(position: Position, known: SignatureRecord) -> Self {
        Self {
            height: position.height,
            round: position.round,
            steps: BTreeMap::from([(position.step, known)]),
        }
    }

    /// Creates a round from a position that was signed elsewhere.
    pub(crate) fn from_imported(signed: &SignedPosition) -> Self {
        Self::new(signed.position(), signed.to_record())
    }

    pub(crate) fn watermark(&self) -> Position {
        let step = self.steps.keys().next_back();
        self.position(*step.expect("a round is made with a step, and steps are never removed"))
    }

    const fn position(&self, step: Step) -> Position {
        Position {
            height: self.height,
            round: self.round,
            step,
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Position, SignatureRecord)> + '_ {
        let steps = self.steps.iter();
        steps.map(|(step, known)| (self.position(*step), *known))
    }

    /// Returns the record of a position in this round.
    pub(crate) fn get(&self, position: Position) -> Option<SignatureRecord> {
        let is_here = (position.height, position.round) == (self.height, self.round);
        self.steps.get(&position.step).copied().filter(|_| is_here)
    }

    /// Adds a position above the watermark, and discards the entries of earlier rounds.
    pub(crate) fn advance(&mut self, position: Position, known: SignatureRecord) {
        if (position.height, position.round) == (self.height, self.round) {
            self.steps.insert(position.step, known);
        } else {
            *self = Self::new(position, known);
        }
    }

    /// Merges a signature made elsewhere. Never lowers the watermark. Returns whether it
    /// contradicts an existing record.
    pub(crate) fn merge(&mut self, other: &SignedPosition) -> bool {
        let (position, foreign) = (other.position(), other.to_record());
        if (position.height, position.round) > (self.height, self.round) {
            *self = Self::new(position, foreign);
            return false;
        }
        if (position.height, position.round) < (self.height, self.round) {
            return false;
        }
        let Some(known) = self.steps.get_mut(&position.step) else {
            self.steps.insert(position.step, foreign);
            return false;
        };
        let (merged, differ) = known.merge(other.signing_root);
        *known = merged;
        differ
    }
}
