//! Evidence that a validator signed a forged header for a light client.
//!
//! A light client does not execute blocks. So validators with a third of the power in its trusted set
//! can make it accept a header with any state root and any validators. They need not double-sign for
//! that: they choose a round or a height in which they have not voted. `CometBFT` calls this a lunatic
//! attack.
//!
//! Failure model: while less than a third of the power is faulty, no honest validator signs such a
//! header. After a fork, which needs more, each branch takes the signers of the other for attackers.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::block::Header;
use crate::ids::GenesisHash;
use crate::keys::PublicKey;
use crate::numbers::Height;
use crate::vote::{EvidenceError, Offence, Vote, VoteKind};

/// Proof that a validator precommitted a header that cannot be part of the chain.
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
pub struct LightClientAttack {
    /// Precommit of the accused for the forged header.
    pub vote: Vote,
    /// The forged header.
    pub forged: Header,
    /// Header of the chain that contradicts it.
    pub canonical: Header,
    /// Height at which the accused was a validator; at most that of the canonical header.
    pub bonded_height: Height,
}

/// Reports whether no valid block on the chain of `canonical` can have the header `forged`.
///
/// At the same height, that holds if they differ in a field that follows from the parent. At a greater
/// height, it holds if the forged header is not later.
pub fn contradicts(canonical: &Header, forged: &Header) -> bool {
    let derived = |header: &Header| {
        let results = (header.state_root, header.receipts_root, header.parameters);
        let sets = (header.validators_root, header.next_validators_root);
        (header.genesis, header.parent, results, sets)
    };
    if forged.height == canonical.height {
        derived(forged) != derived(canonical)
    } else {
        forged.height > canonical.height && forged.time <= canonical.time
    }
}

impl LightClientAttack {
    /// Returns the offence, which counts as committed at the bonded height.
    pub fn offence(&self) -> Offence {
        Offence {
            validator: self.vote.validator,
            height: self.bonded_height,
            round: self.vote.round,
            kind: self.vote.kind,
        }
    }

    /// Verifies that the holder of `key` signed a header that contradicts the canonical one. The caller
    /// must check that the chain has the canonical header.
    pub fn verify(&self, genesis: GenesisHash, key: &PublicKey) -> Result<(), EvidenceError> {
        let vote = &self.vote;
        let is_attack = matches!(vote.kind, VoteKind::Precommit | VoteKind::Solo)
            && (vote.height, vote.value) == (self.forged.height, Some(self.forged.id()))
            && self.bonded_height <= self.canonical.height
            && contradicts(&self.canonical, &self.forged);
        if !is_attack {
            return Err(EvidenceError::NoConflict);
        }
        Ok(vote.verify(genesis, key)?)
    }
}
