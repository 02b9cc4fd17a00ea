//! Proof of work: targets, the seal of a mined block, and the search for a nonce.
//!
//! The *work hash* of a header is one BLAKE3 compression of 64 bytes: the hash of the header with a zero
//! nonce, the nonce in little-endian order, and zeros. Read as a big-endian number, it must not exceed
//! the target.

use std::fmt;
use std::ops::Range;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::hash::{Domain, Hash};
use crate::kernel::{RawHash, RawPair, concat_hashes, hash_pairs};
use crate::numbers::{HashCount, Height, TimestampMs, WorkNonce};

/// Number of nonces that are hashed together. Too low: SIMD lanes stay empty. Too high: the inputs do not
/// fit into the processor's cache.
const BATCH_COUNT: usize = 64;
/// Largest mantissa of a target; the next bit is Bitcoin's sign.
const MANTISSA_MAX: u32 = 0x007f_ffff;

/// Upper bound of a work hash, in Bitcoin's compact form (`nBits`): one byte of length, and the three
/// leading bytes.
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
#[serde(transparent)]
pub struct Target(u32);

impl Target {
    /// Wraps a compact target.
    pub const fn from_bits(bits: u32) -> Self {
        Self(bits)
    }

    /// Returns the compact form.
    pub const fn bits(self) -> u32 {
        self.0
    }

    /// Rounds a big-endian number down to a target.
    pub fn from_bytes(number: &RawHash) -> Self {
        let digits = &number[number.iter().take_while(|byte| **byte == 0).count()..];
        let leading = |index: usize| digits.get(index).copied().unwrap_or(0);
        let length = u8::try_from(digits.len()).expect("a hash has 32 bytes");
        Self(u32::from_be_bytes(if leading(0) < 0x80 {
            [length, leading(0), leading(1), leading(2)]
        } else {
            [length + 1, 0, leading(0), leading(1)]
        }))
    }

    /// Returns the target as a big-endian number; zero if it is negative or has more than 256 bits.
    pub fn to_bytes(self) -> RawHash {
        let [length, mantissa @ ..] = self.0.to_be_bytes();
        let mut number = RawHash::default();
        if mantissa[0] >= 0x80 {
            return number;
        }
        for (index, byte) in mantissa.into_iter().enumerate() {
            match (Hash::BYTES + index).checked_sub(length.into()) {
                Some(position) if position < Hash::BYTES => number[position] = byte,
                None if byte != 0 => return RawHash::default(),
                _ => {}
            }
        }
        number
    }

    /// Returns the target that takes about this many hashes to meet.
    pub fn from_difficulty(difficulty: HashCount) -> Self {
        let mut number = RawHash::default();
        number[..16].copy_from_slice(&(u128::MAX / difficulty.get().max(1)).to_be_bytes());
        Self::from_bytes(&number)
    }

    /// Returns the expected number of hashes to meet the target, 2²⁵⁶ ÷ target. Saturates above 2¹⁰⁴, which
    /// nobody can compute.
    pub fn difficulty(self) -> HashCount {
        let shift = (Hash::BYTES + 3).saturating_sub(self.0.to_be_bytes()[0].into());
        let scale = 256u128.checked_pow(shift.try_into().unwrap_or(u32::MAX));
        let quotient = scale.and_then(|scale| scale.checked_div((self.0 & MANTISSA_MAX).into()));
        HashCount::new(quotient.unwrap_or(u128::MAX).min(1 << 104))
    }

    /// Reports whether more hashes meet this target than `other`.
    pub fn is_easier_than(self, other: Self) -> bool {
        self.to_bytes() > other.to_bytes()
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#010x}", self.0)
    }
}

/// Block from which the difficulty adjustment measures time. A seal repeats it, so that the next target
/// follows from the parent's header alone.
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
pub struct RetargetBase {
    /// Height of the block.
    pub height: Height,
    /// Timestamp of the block.
    pub time: TimestampMs,
    /// Target of the block.
    pub target: Target,
}

/// Proof of work of a block.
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
pub struct WorkSeal {
    /// Target that the work hash meets.
    pub target: Target,
    /// Base of the next difficulty adjustment.
    pub base: RetargetBase,
    /// The solution.
    pub nonce: WorkNonce,
}

/// Everything that a miner needs to search for the nonce of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MiningJob {
    /// Hash of the header with a zero nonce.
    pub seed: Hash,
    /// Target of the block.
    pub target: Target,
}

impl MiningJob {
    /// Reports whether a nonce meets the target.
    pub fn is_solved_by(&self, nonce: WorkNonce) -> bool {
        let mut input = self.input();
        set_nonce(&mut input, nonce.get());
        *Domain::BlockWork.hash(&input).as_bytes() <= self.target.to_bytes()
    }

    /// Returns the first nonce of a range that meets the target.
    ///
    /// Bare integer: a range of a newtype cannot be iterated.
    pub fn search(&self, nonces: Range<u64>) -> Option<WorkNonce> {
        let target = self.target.to_bytes();
        let prefix = |hash: &RawHash| u64::from_be_bytes(hash.as_chunks().0[0]);
        let target_prefix = prefix(&target);
        let mut inputs = [self.input(); BATCH_COUNT];
        let mut hashes = [RawHash::default(); BATCH_COUNT];
        for first in nonces.clone().step_by(BATCH_COUNT) {
            for (input, offset) in inputs.iter_mut().zip(0..) {
                set_nonce(input, first.wrapping_add(offset));
            }
            hash_pairs(Domain::BlockWork, &inputs, &mut hashes);
            let meets = |hash: &RawHash| prefix(hash) <= target_prefix && *hash <= target;
            if let Some(offset) = hashes.iter().position(meets) {
                let nonce = first.checked_add(offset as u64)?;
                return nonces.contains(&nonce).then_some(WorkNonce::new(nonce));
            }
        }
        None
    }

    fn input(&self) -> RawPair {
        concat_hashes(self.seed.as_bytes(), &RawHash::default())
    }
}

fn set_nonce(input: &mut RawPair, nonce: u64) {
    input[Hash::BYTES..][..8].copy_from_slice(&nonce.to_le_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Cases of `bignum_SetCompact` in Bitcoin Core's `arith_uint256_tests.cpp`.
    #[test]
    fn compact_form_matches_bitcoin() {
        for (bits, number, canonical) in [
            (0x0012_3456, 0u128, 0),
            (0x0112_3456, 0x12, 0x0112_0000),
            (0x0212_3456, 0x1234, 0x0212_3400),
            (0x0312_3456, 0x12_3456, 0x0312_3456),
            (0x0412_3456, 0x1234_5600, 0x0412_3456),
            (0x0500_9234, 0x9234_0000, 0x0500_9234),
        ] {
            let bytes = Target(bits).to_bytes();
            assert_eq!(bytes[..], [[0; 16], number.to_be_bytes()].concat());
            assert_eq!(Target::from_bytes(&bytes), Target(canonical));
        }
        assert_eq!(Target(0x2012_3456).to_bytes()[..4], [0x12, 0x34, 0x56, 0]);
        for negative_or_too_long in [0x0492_3456, 0xff12_3456, 0x2101_0000] {
            assert_eq!(Target(negative_or_too_long).to_bytes(), [0; 32]);
        }
    }

    #[test]
    fn difficulty_is_the_expected_number_of_hashes() {
        // The chain work of Bitcoin's first block.
        assert_eq!(Target(0x1d00_ffff).difficulty().get(), 0x1_0001_0001);
        for count in [1, 2, 1000, 1 << 40] {
            let back = Target::from_difficulty(HashCount::new(count)).difficulty();
            assert!((count..=count + (count >> 14)).contains(&back.get()));
        }
    }

    #[test]
    fn search_finds_the_first_solution_of_its_range() {
        let job = MiningJob {
            seed: Hash::new([7; 32]),
            target: Target::from_difficulty(HashCount::new(300)),
        };
        for range in [0..5000, 37..90, 1000..1001, u64::MAX - 2000..u64::MAX] {
            let mut nonces = range.clone().map(WorkNonce::new);
            let first = nonces.find(|nonce| job.is_solved_by(*nonce));
            assert_eq!(job.search(range), first);
        }
    }
}
