//! Attestation set: members with their keys and voting power.

use ark_bn254::Fr;
use pyralog_primitives::VotingPower;
use pyralog_primitives::validators::{TOTAL_POWER_MAX, VALIDATOR_COUNT_MAX};

use crate::baby_jubjub::Point;
use crate::eddsa::AttestationKey;
use crate::poseidon::{Poseidon, Purpose};

/// Maximum number of slots, equal to that of a validator set. Too low: some validator
/// sets cannot prove a quorum. Too high: the extra slots are never used, and each costs
/// the prover 5,100 constraints.
pub const SLOT_COUNT_MAX: usize = VALIDATOR_COUNT_MAX;

/// Number of member slots in a circuit. Each number is a separate circuit with its own
/// key; slots beyond the members stay empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlotCount(usize);

impl SlotCount {
    /// Creates a slot count. Returns `None` if it is not from 1 to [`SLOT_COUNT_MAX`].
    pub const fn new(raw: usize) -> Option<Self> {
        if 1 <= raw && raw <= SLOT_COUNT_MAX {
            Some(Self(raw))
        } else {
            None
        }
    }

    /// Returns the number.
    pub const fn get(self) -> usize {
        self.0
    }
}

/// Member of an attestation set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Attester {
    /// Attestation key.
    pub key: AttestationKey,
    /// Voting power.
    pub power: VotingPower,
}

/// Ordered members in a fixed number of slots, some of which may be empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AttestationSet {
    members: Vec<Attester>,
    slots: SlotCount,
}

/// Reason why members do not form a valid set. The caller must change them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SetError {
    /// The set has no members.
    #[error("the set has no members")]
    Empty,
    /// The set has more members than slots.
    #[error("the set has {members} members, but the circuit has only {slots} slots")]
    TooMany {
        /// Number of members.
        members: usize,
        /// Number of slots.
        slots: usize,
    },
    /// Two members have the same key.
    #[error("duplicate key: member {index} has the key of an earlier member")]
    DuplicateKey {
        /// Index of the second of both members.
        index: usize,
    },
    /// A member has no voting power.
    #[error("member {index} has no voting power")]
    ZeroPower {
        /// Index of the member.
        index: usize,
    },
    /// The total voting power is too high.
    #[error("the total voting power exceeds the maximum of {}", TOTAL_POWER_MAX.get())]
    TotalPowerTooHigh,
}

impl AttestationSet {
    /// Creates a set of these members in this order.
    pub fn new(members: Vec<Attester>, slots: SlotCount) -> Result<Self, SetError> {
        if members.is_empty() {
            return Err(SetError::Empty);
        }
        if members.len() > slots.get() {
            let (members, slots) = (members.len(), slots.get());
            return Err(SetError::TooMany { members, slots });
        }
        let mut total = 0u64;
        for (index, member) in members.iter().enumerate() {
            if members[..index].iter().any(|one| one.key == member.key) {
                return Err(SetError::DuplicateKey { index });
            }
            if member.power.get() == 0 {
                return Err(SetError::ZeroPower { index });
            }
            let sum = total.checked_add(member.power.get());
            let sum = sum.filter(|sum| *sum <= TOTAL_POWER_MAX.get());
            total = sum.ok_or(SetError::TotalPowerTooHigh)?;
        }
        Ok(Self { members, slots })
    }

    /// Returns the members in the order of their slots.
    pub fn members(&self) -> &[Attester] {
        &self.members
    }

    /// Returns the number of slots, including empty ones.
    pub const fn slots(&self) -> SlotCount {
        self.slots
    }

    /// Returns the total voting power.
    pub fn total(&self) -> VotingPower {
        VotingPower::new(self.members.iter().map(|member| member.power.get()).sum())
    }

    /// Returns the commitment to the set: a hash chain over all slots that starts with
    /// their number.
    pub fn commitment(&self) -> Fr {
        let mut hash = Poseidon::new(Purpose::Member);
        self.slot_values()
            .fold(first_link(self.slots), |link, (key, power)| {
                let inputs = [link, key.x(), key.y(), power];
                hash.hash(&inputs).expect("the purpose has four inputs")
            })
    }

    /// Returns the key and power of each slot. An empty slot has the identity as its key,
    /// which no member can have.
    pub(super) fn slot_values(&self) -> impl Iterator<Item = (Point, Fr)> {
        let members = self.members.iter();
        let members = members.map(|member| (member.key.get(), Fr::from(member.power.get())));
        let empty = std::iter::repeat((Point::IDENTITY, Fr::from(0)));
        members.chain(empty).take(self.slots.get())
    }
}

/// Returns the start of the hash chain over a set.
pub(super) fn first_link(slots: SlotCount) -> Fr {
    Fr::from(slots.get() as u64)
}
