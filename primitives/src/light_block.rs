//! Light blocks: final headers with everything that a light client needs to verify them.
//!
//! A validator set of 100 is as large as a certificate, and most of it is known to the client. So a
//! node sends a [`CompactLightBlock`], which has only the differences.
//!
//! Invariant: nothing here is trusted. The roots in the header decide whether a set is the right one.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::Name;
use crate::block::Header;
use crate::certificate::Certificate;
use crate::codec::{Canonical, List};
use crate::numbers::VotingPower;
use crate::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorSet};

/// Journal of all block ids in a network with a membership. Entry *i* is the id of block *i* + 1.
pub const BLOCK_HISTORY: Name = Name::from_static("pyralog.blocks");

/// Header with the proof that it is final.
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
pub struct LightBlock {
    /// The header.
    pub header: Header,
    /// Finality certificate of the header.
    pub certificate: Certificate,
    /// The set that signed the header.
    pub validators: ValidatorSet,
    /// The set of the next height.
    pub next_validators: ValidatorSet,
}

impl Canonical for LightBlock {
    const ENCODED_BYTES_MAX: usize = Header::ENCODED_BYTES_MAX
        + Certificate::ENCODED_BYTES_MAX
        + 2 * ValidatorSet::ENCODED_BYTES_MAX;
}

/// Light block whose validator sets are differences to a base set that the receiver has.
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
pub struct CompactLightBlock {
    /// The header.
    pub header: Header,
    /// Finality certificate of the header.
    pub certificate: Certificate,
    /// Changes from the base set to the set that signed the header.
    pub validators: ValidatorSetDiff,
    /// Changes from the set that signed the header to the set of the next height.
    pub next_validators: ValidatorSetDiff,
}

impl Canonical for CompactLightBlock {
    const ENCODED_BYTES_MAX: usize = Header::ENCODED_BYTES_MAX
        + Certificate::ENCODED_BYTES_MAX
        + 2 * (4 + VALIDATOR_COUNT_MAX * 9 + ValidatorSet::ENCODED_BYTES_MAX);
}

/// Changes from one validator set to another.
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
pub struct ValidatorSetDiff {
    /// Members of the first set whose power differs in the second.
    pub changed: List<PowerChange, VALIDATOR_COUNT_MAX>,
    /// Members of the second set that are not in the first.
    pub added: List<Validator, VALIDATOR_COUNT_MAX>,
}

/// New voting power of a validator.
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
pub struct PowerChange {
    /// Index of the validator in the first set.
    pub index: u8,
    /// New power; 0 removes the validator.
    pub power: VotingPower,
}

impl ValidatorSetDiff {
    /// Returns the changes from one set to another. `None` is the empty set.
    pub fn between(from: Option<&ValidatorSet>, to: &ValidatorSet) -> Self {
        let members = (0..=u8::MAX).zip(from.into_iter().flat_map(ValidatorSet::iter));
        let changed = members.filter_map(|(index, member)| {
            let after = to.member(&member.key.address());
            let power = after.map_or(VotingPower::new(0), |member| member.power);
            (power != member.power).then_some(PowerChange { index, power })
        });
        let is_new = |member: &&Validator| {
            from.is_none_or(|from| from.find(&member.key.address()).is_none())
        };
        let added = to.iter().filter(is_new).copied();
        Self {
            changed: List::new(changed.collect()).expect("a set is within the same bound"),
            added: List::new(added.collect()).expect("a set is within the same bound"),
        }
    }

    /// Applies the changes. Returns `None` if the result is not a valid set.
    pub fn apply(&self, from: Option<&ValidatorSet>) -> Option<ValidatorSet> {
        if self.changed.is_empty() && self.added.is_empty() {
            return from.cloned();
        }
        let mut members: Vec<Validator> = from
            .into_iter()
            .flat_map(ValidatorSet::iter)
            .copied()
            .collect();
        for change in self.changed.iter() {
            members.get_mut(usize::from(change.index))?.power = change.power;
        }
        members.retain(|member| member.power.get() > 0);
        members.extend(self.added.iter());
        ValidatorSet::new(members).ok()
    }
}

impl LightBlock {
    /// Returns the compact form for a receiver that has the set `base`.
    pub fn compact(self, base: Option<&ValidatorSet>) -> CompactLightBlock {
        CompactLightBlock {
            validators: ValidatorSetDiff::between(base, &self.validators),
            next_validators: ValidatorSetDiff::between(
                Some(&self.validators),
                &self.next_validators,
            ),
            header: self.header,
            certificate: self.certificate,
        }
    }
}

impl CompactLightBlock {
    /// Restores the validator sets. Returns `None` if one of them is not a valid set.
    pub fn expand(self, base: Option<&ValidatorSet>) -> Option<LightBlock> {
        let validators = self.validators.apply(base)?;
        Some(LightBlock {
            next_validators: self.next_validators.apply(Some(&validators))?,
            validators,
            header: self.header,
            certificate: self.certificate,
        })
    }
}
