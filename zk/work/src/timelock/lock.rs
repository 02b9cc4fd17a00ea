//! Canonical encoding of time-locks for transport and storage.
//!
//! ```text
//! version 1 │ squarings 8 │ modulus 256 │ base 256 │ ciphertext 16 + payload
//! ```
//!
//! Modulus and base are big-endian; the number of squarings is little-endian.

use std::fmt;

use crypto_bigint::U2048;

use crate::timelock::error::DecodeError;
use crate::timelock::modulus::{MODULUS_BYTES, Modulus, number_bytes};

/// Maximum payload length. Too high: locks serve as file storage. Too low: a key does not
/// fit.
pub const PAYLOAD_BYTES_MAX: usize = 64 * 1024;

/// Maximum number of squarings. Too high: opening takes years (a core performs an
/// estimated half a million squarings per second). Too low: useful delays are impossible.
pub const SQUARING_COUNT_MAX: u64 = 1 << 44;

pub(crate) const VERSION: u8 = 1;
const HEADER_BYTES: usize = 1 + 8 + 2 * MODULUS_BYTES;
pub(crate) const TAG_BYTES: usize = 16;

/// Maximum length of an encoded lock.
pub const LOCK_BYTES_MAX: usize = HEADER_BYTES + TAG_BYTES + PAYLOAD_BYTES_MAX;

/// Number of sequential squarings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Squarings(u64);

impl Squarings {
    /// Creates a number of squarings.
    pub const fn new(raw: u64) -> Self {
        Self(raw)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Reports whether the number is from 1 to the maximum.
    pub(crate) const fn is_within_bounds(self) -> bool {
        self.0 >= 1 && self.0 <= SQUARING_COUNT_MAX
    }
}

impl fmt::Display for Squarings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Encrypted payload with its puzzle. The format is valid; only solving the puzzle shows
/// whether the payload decrypts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeLock {
    pub(crate) squarings: Squarings,
    pub(crate) modulus: Modulus,
    pub(crate) base: U2048,
    pub(crate) ciphertext: Vec<u8>,
}

impl TimeLock {
    /// Returns the number of squarings needed to open the lock.
    pub const fn squarings(&self) -> Squarings {
        self.squarings
    }

    /// Encodes the lock.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = self.header().to_vec();
        bytes.extend_from_slice(&self.ciphertext);
        bytes
    }

    /// Decodes a lock.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (min, found) = (HEADER_BYTES + TAG_BYTES, bytes.len());
        if !(min..=LOCK_BYTES_MAX).contains(&found) {
            return Err(DecodeError::Length { min, found });
        }
        if bytes[0] != VERSION {
            let (known, found) = (VERSION, bytes[0]);
            return Err(DecodeError::Version { known, found });
        }
        let (head, ciphertext) = bytes.split_at(HEADER_BYTES);
        let (squarings, numbers) = head[1..].split_first_chunk().expect("the head is longer");
        let squarings = Squarings(u64::from_le_bytes(*squarings));
        if !squarings.is_within_bounds() {
            return Err(DecodeError::Squarings { squarings });
        }
        let (modulus, base) = numbers.split_at(MODULUS_BYTES);
        let modulus = Modulus::new(U2048::from_be_slice(modulus)).ok_or(DecodeError::Modulus)?;
        let base = U2048::from_be_slice(base);
        modulus.to_residue(base).ok_or(DecodeError::Base)?;
        Ok(Self {
            squarings,
            modulus,
            base,
            ciphertext: ciphertext.to_vec(),
        })
    }

    /// Returns the header: everything but the ciphertext. The cipher authenticates it as
    /// associated data.
    pub(crate) fn header(&self) -> [u8; HEADER_BYTES] {
        encode_header(self.squarings, &self.modulus, &self.base)
    }
}

pub(crate) fn encode_header(
    squarings: Squarings,
    modulus: &Modulus,
    base: &U2048,
) -> [u8; HEADER_BYTES] {
    let mut head = [0; HEADER_BYTES];
    head[0] = VERSION;
    head[1..9].copy_from_slice(&squarings.0.to_le_bytes());
    head[9..9 + MODULUS_BYTES].copy_from_slice(&number_bytes(&modulus.number()));
    head[9 + MODULUS_BYTES..].copy_from_slice(&number_bytes(base));
    head
}
