//! Client puzzles: a server issues a challenge before it serves a costly request ([`Challenger`]), and
//! the client searches for a solution ([`Search`]). [`timelock`] has the puzzle that cannot be solved in
//! parallel.
//!
//! Invariants:
//! - the solution of a challenge is bound to network, client, subject, target, expiry and a nonce
//!   that only the server can create. So clients cannot work ahead, and cannot reuse it for another
//!   server. The work of a transaction has no challenge, and can be done in advance;
//! - each solution is accepted once: the server stores it until it expires, and rejects
//!   it if the replay cache is full;
//! - verification costs at most [`CHECK_COMPRESSIONS`] compressions of BLAKE3 for any
//!   input, and one lookup in a bounded set.
//!
//! Failure model: all client input is hostile. The clock is an input and may go back;
//! solutions evicted as expired stay expired, and later challenges expire relative to the
//! latest time ever seen. A client that solves as many cheap puzzles as the replay cache
//! can store ([`REPLAY_COUNT_MAX`] at most) fills it and blocks all others until the
//! solutions expire. So the target must make that expensive, or the caller must enforce a
//! quota per client.
//!
//! Limits: twenty bits take an estimated few tenths of a second on a core, and a
//! thousandth of that on a graphics card. Proof of work makes floods expensive. It does
//! not identify persons and does not prevent Sybil attacks.
//!
//! This crate has no IO, no clock and no randomness: secrets and times are inputs. A
//! search runs in steps, so that the caller can stop it.

mod challenge;
mod puzzle;
mod replay;
mod search;
mod target;
pub mod timelock;

pub use challenge::{
    CHECK_COMPRESSIONS, Challenge, Challenger, ChallengerSecret, ClientId, LIFETIME_MAX,
    ServerNonce, Solution, SolutionError,
};
pub use puzzle::{NotEnoughWork, Puzzle, Seed, Subject};
pub use replay::REPLAY_COUNT_MAX;
pub use search::{Progress, Search, StepCount};
pub use target::{Target, TargetError};
