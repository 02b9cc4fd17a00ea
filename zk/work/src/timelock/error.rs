//! Errors of time-locks, with who must act.

use crate::timelock::lock::{LOCK_BYTES_MAX, PAYLOAD_BYTES_MAX, SQUARING_COUNT_MAX, Squarings};

/// Reason why sealing failed. The caller must change its arguments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The payload is too long.
    #[error(
        "the payload has {bytes} bytes, the maximum is {PAYLOAD_BYTES_MAX}; seal a key instead, and encrypt the payload with it"
    )]
    PayloadTooLong {
        /// Length of the payload in bytes.
        bytes: usize,
    },
    /// The number of squarings is out of range.
    #[error("{squarings} squarings are out of range: 1 to {SQUARING_COUNT_MAX} are allowed")]
    Squarings {
        /// Requested number of squarings.
        squarings: Squarings,
    },
}

/// Error from decoding a time-lock. Its sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The length is out of range.
    #[error("the time-lock has {found} bytes, expected {min} to {LOCK_BYTES_MAX}")]
    Length {
        /// Minimum length.
        min: usize,
        /// Actual length.
        found: usize,
    },
    /// The version is unknown, or the bytes are not a time-lock.
    #[error("unknown time-lock version {found}, expected {known}")]
    Version {
        /// Supported version.
        known: u8,
        /// First byte of the input.
        found: u8,
    },
    /// The number of squarings is zero, or too high to ever finish.
    #[error("{squarings} squarings are out of range: 1 to {SQUARING_COUNT_MAX} are allowed")]
    Squarings {
        /// Number of squarings in the lock.
        squarings: Squarings,
    },
    /// The modulus is even or has fewer than 2,048 bits.
    #[error("the modulus is not an odd number of 2048 bits")]
    Modulus,
    /// The base is 0, 1, modulus − 1 or above, for which squaring is trivial or
    /// undefined.
    #[error("the base is out of range: it must be from 2 to the modulus minus 2")]
    Base,
}

/// Reason why a lock does not open after all squarings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The sealer used a wrong key, or the lock was modified afterwards.
    #[error(
        "decryption failed after all squarings: the lock was sealed with a wrong key, or modified in transit"
    )]
    NotAuthentic,
}
