//! Validator sets: the validators of a height and their voting power.
//!
//! Invariants: validators are sorted by address without duplicates, each has a strong key
//! and non-zero power, and the total power is at most [`TOTAL_POWER_MAX`]. They hold by
//! construction, also for a decoded set.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::codec::{BoundError, Canonical, List};
use crate::keys::{Address, PublicKey, WeakKey};
use crate::merkle::{MerkleRoot, merkle_root};
use crate::numbers::VotingPower;

/// Maximum number of validators. Certificates contain a signature of each; with more,
/// headers would cost more to verify than blocks.
pub const VALIDATOR_COUNT_MAX: usize = 256;

/// Maximum total voting power. Three times this value fits a `u64`, so no threshold
/// comparison overflows, in this code or in that of a library.
pub const TOTAL_POWER_MAX: VotingPower = VotingPower::new(1 << 60);

/// Member of a validator set.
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
pub struct Validator {
    /// Public key that signs the validator's votes.
    pub key: PublicKey,
    /// Voting power.
    pub power: VotingPower,
}

/// Index of a validator in its set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ValidatorIndex(usize);

impl ValidatorIndex {
    /// Returns the index, counted from 0.
    pub const fn get(self) -> usize {
        self.0
    }
}

/// Validator set of a height.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, Serialize, JsonSchema)]
#[serde(transparent)]
pub struct ValidatorSet {
    members: List<Validator, VALIDATOR_COUNT_MAX>,
    #[borsh(skip)]
    #[serde(skip)]
    addresses: Vec<Address>,
    #[borsh(skip)]
    #[serde(skip)]
    total: VotingPower,
}

impl Canonical for ValidatorSet {
    const ENCODED_BYTES_MAX: usize = 4 + VALIDATOR_COUNT_MAX * (PublicKey::BYTES + 8);
}

/// Error for an invalid validator set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ValidatorSetError {
    /// The set is empty.
    #[error("the validator set is empty")]
    Empty,
    /// The set has too many members.
    #[error(transparent)]
    TooMany(#[from] BoundError),
    /// A validator appears twice.
    #[error("validator {0} appears twice")]
    Duplicate(Address),
    /// A validator has no voting power.
    #[error("validator {0} has no voting power")]
    ZeroPower(Address),
    /// A validator has a key for which anyone, or nobody, could sign.
    #[error("validator {0}: {1}")]
    WeakKey(Address, WeakKey),
    /// The total voting power is too large.
    #[error("the total voting power exceeds {}", TOTAL_POWER_MAX.get())]
    TotalPowerTooLarge,
}

impl ValidatorSet {
    /// Creates a set from validators in any order.
    pub fn new(mut members: Vec<Validator>) -> Result<Self, ValidatorSetError> {
        members.sort_by_cached_key(|validator| validator.key.address());
        Self::from_ordered(members)
    }

    fn from_ordered(members: Vec<Validator>) -> Result<Self, ValidatorSetError> {
        if members.is_empty() {
            return Err(ValidatorSetError::Empty);
        }
        let addresses: Vec<Address> = members.iter().map(|member| member.key.address()).collect();
        if let Some(pair) = addresses.windows(2).find(|pair| pair[0] == pair[1]) {
            return Err(ValidatorSetError::Duplicate(pair[0]));
        }
        for (member, address) in members.iter().zip(&addresses) {
            let strength = member.key.check_strength();
            strength.map_err(|weak| ValidatorSetError::WeakKey(*address, weak))?;
        }
        let powerless = members.iter().position(|member| member.power.get() == 0);
        if let Some(index) = powerless {
            return Err(ValidatorSetError::ZeroPower(addresses[index]));
        }
        let total = members
            .iter()
            .try_fold(0u64, |sum, member| sum.checked_add(member.power.get()))
            .filter(|total| *total <= TOTAL_POWER_MAX.get())
            .ok_or(ValidatorSetError::TotalPowerTooLarge)?;
        let members = List::new(members)?;
        Ok(Self {
            members,
            addresses,
            total: VotingPower::new(total),
        })
    }

    /// Returns the validators in address order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Validator> + Clone {
        self.members.iter()
    }

    /// Returns the number of validators.
    pub fn count(&self) -> usize {
        self.members.len()
    }

    /// Returns the validator at an index.
    pub fn get(&self, index: ValidatorIndex) -> Option<&Validator> {
        self.members.get(index.0)
    }

    /// Returns the address of the validator at an index.
    pub fn address(&self, index: ValidatorIndex) -> Option<Address> {
        self.addresses.get(index.0).copied()
    }

    /// Returns all indexes in order.
    pub fn indexes(&self) -> impl ExactSizeIterator<Item = ValidatorIndex> + use<> {
        (0..self.count()).map(ValidatorIndex)
    }

    /// Returns the index of the validator with this address.
    pub fn find(&self, address: &Address) -> Option<ValidatorIndex> {
        self.addresses
            .binary_search(address)
            .ok()
            .map(ValidatorIndex)
    }

    /// Returns the validator with this address.
    pub fn member(&self, address: &Address) -> Option<&Validator> {
        self.get(self.find(address)?)
    }

    /// Returns the total voting power.
    pub fn total_power(&self) -> VotingPower {
        self.total
    }

    /// Reports whether `power` is a quorum: more than two thirds of the total.
    pub fn is_quorum(&self, power: VotingPower) -> bool {
        // u128: `power` is unbounded, and three times its value must fit.
        u128::from(power.get()) * 3 > u128::from(self.total.get()) * 2
    }

    /// Reports whether `power` is at least one third of the total. Then it includes an
    /// honest validator, as long as less than a third is faulty.
    pub fn has_honest(&self, power: VotingPower) -> bool {
        u128::from(power.get()) * 3 >= u128::from(self.total.get())
    }

    /// Returns the commitment in the header: a Merkle root, so that a single validator
    /// can be proved to a light client.
    pub fn root(&self) -> MerkleRoot {
        let leaves: Vec<Vec<u8>> = self.iter().map(encode_member).collect();
        merkle_root(leaves.iter().map(Vec::as_slice))
    }
}

fn encode_member(validator: &Validator) -> Vec<u8> {
    borsh::to_vec(validator).expect("memory accepts every byte")
}

impl BorshDeserialize for ValidatorSet {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        let members = List::<Validator, VALIDATOR_COUNT_MAX>::deserialize_reader(reader)?;
        let addresses: Vec<Address> = members.iter().map(|member| member.key.address()).collect();
        if !addresses.is_sorted() {
            let rule = "validators stand in order of address";
            return Err(BoundError::Rule {
                what: "validator set",
                rule,
            }
            .into());
        }
        Self::from_ordered(members.into_vec())
            .map_err(|error| std::io::Error::new(std::io::ErrorKind::InvalidData, error))
    }
}

impl<'de> Deserialize<'de> for ValidatorSet {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let members: List<Validator, VALIDATOR_COUNT_MAX> = Deserialize::deserialize(deserializer)?;
        Self::new(members.into_vec()).map_err(serde::de::Error::custom)
    }
}
