//! Time-lock encryption: a payload that opens after a known number of sequential
//! squarings.
//!
//! This is the puzzle of Rivest, Shamir and Wagner (1996). The sealer chooses two primes
//! and knows a shortcut to `base^(2^squarings) mod modulus`. The opener does not know the
//! primes, and no other method is known than repeated squaring. The result is the key of
//! an authenticated cipher.
//!
//! ```text
//! Sealer::new(rng) ─▶ Sealer::seal(payload, squarings) ─▶ TimeLock ─▶ bytes
//! bytes ─▶ TimeLock::decode ─▶ Opening::new ─▶ run, run, … ─▶ payload
//! ```
//!
//! Invariants:
//! - a lock opens to exactly the sealed payload, or with an error: the cipher
//!   authenticates the payload, the number of squarings and the puzzle;
//! - an opening performs at most [`SQUARING_COUNT_MAX`] squarings, in steps that the
//!   caller chooses, and keeps its progress between them;
//! - no bytes can cause a panic or allocations beyond the limits.
//!
//! Failure model: the sealer may be dishonest. A lock whose key is not the solution of
//! its puzzle costs all its squarings before the error is detected
//! ([`OpenError::NotAuthentic`]). Check [`TimeLock::squarings`] before you start.
//!
//! Security:
//! - this is a *puzzle*, not a verifiable delay function: the sealer can open it at once,
//!   and there is no proof for third parties;
//! - the delay is measured in squarings, not in seconds. A machine that squares ten times
//!   as fast opens in a tenth of the time, and such machines exist;
//! - the security rests on factoring: a quantum computer that factors 2,048 bits opens at
//!   once, and so does anybody who learns the primes.
//!
//! Wiped secrets: the primes and the numbers one less than each, before [`Sealer::new`]
//! returns; the exponent, the result and the key of the cipher, before [`Sealer::seal`]
//! returns; φ, when the [`Sealer`] is dropped. *Not* wiped: candidates for primes,
//! intermediate values of the arithmetic, and the copies that the compiler leaves when it
//! moves a value. The result of an [`Opening`] is not wiped either: it is no secret to
//! the opener.
//!
//! This module has no IO and no clock: the caller passes a random generator.

mod cipher;
mod error;
mod lock;
mod modulus;
mod opening;
mod sealer;

pub use error::{DecodeError, OpenError, SealError};
pub use lock::{LOCK_BYTES_MAX, PAYLOAD_BYTES_MAX, SQUARING_COUNT_MAX, Squarings, TimeLock};
pub use opening::{Opening, Progress};
pub use sealer::Sealer;
