//! Difficulty target.
//!
//! A hash is read as a big-endian number. It meets the target if it is not above it, so a
//! smaller target requires more work.

use std::fmt;

use pyralog_primitives::Hash;
use pyralog_primitives::text::encode_hex;

/// Upper bound on hashes, from 1 to 2²⁵⁶ − 1.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Target([u8; 32]);

/// Error for an invalid target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    /// The target is zero; only one hash in 2²⁵⁶ would meet it.
    #[error("the target is zero: no hash meets it")]
    Zero,
    /// The number of zero bits is not below the length of a hash.
    #[error("{bits} leading zero bits requested, the maximum is 255")]
    TooManyBits {
        /// Requested zero bits.
        bits: u32,
    },
}

impl Target {
    /// Target that every hash meets.
    pub const EASIEST: Self = Self([u8::MAX; 32]);

    /// Creates a target from its big-endian bytes.
    pub fn from_bytes(bytes: [u8; 32]) -> Result<Self, TargetError> {
        (bytes != [0; 32])
            .then_some(Self(bytes))
            .ok_or(TargetError::Zero)
    }

    /// Returns the target that requires this many leading zero bits.
    pub fn from_zero_bits(bits: u32) -> Result<Self, TargetError> {
        if bits >= 256 {
            return Err(TargetError::TooManyBits { bits });
        }
        let mut left = bits;
        Ok(Self(Self::EASIEST.0.map(|byte| {
            let zeros = left.min(u8::BITS);
            left -= zeros;
            byte.checked_shr(zeros).unwrap_or(0)
        })))
    }

    /// Returns the target as big-endian bytes.
    pub const fn to_bytes(self) -> [u8; 32] {
        self.0
    }

    /// Reports whether `hash` meets the target.
    pub fn accepts(self, hash: &Hash) -> bool {
        *hash.as_bytes() <= self.to_bytes()
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&encode_hex(&self.to_bytes()))
    }
}

impl fmt::Debug for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Target({self})")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_accepts_an_equal_hash_and_rejects_the_next() {
        let mut number = [0; 32];
        number[30] = 1;
        let target = Target::from_bytes(number).unwrap();
        assert!(target.accepts(&Hash::new(number)));
        number[31] = 1;
        assert!(!target.accepts(&Hash::new(number)));
        assert!(Target::EASIEST.accepts(&Hash::new([255; 32])));
    }

    #[test]
    fn zero_bits_are_counted_from_the_first_byte() {
        let target = Target::from_zero_bits(12).unwrap();
        assert_eq!(&target.to_string()[..6], "000fff");
        assert_eq!(Target::from_zero_bits(0), Ok(Target::EASIEST));
        assert!(Target::from_zero_bits(255).is_ok());
        let bits = 256;
        let refused = Err(TargetError::TooManyBits { bits });
        assert_eq!(Target::from_zero_bits(bits), refused);
    }

    #[test]
    fn zero_target_is_rejected() {
        assert_eq!(Target::from_bytes([0; 32]), Err(TargetError::Zero));
    }
}
