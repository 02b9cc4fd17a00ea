//! Groth16 keys of circuits, for development or from a trusted setup, and proving with
//! them. [`notes`] is the wallet that builds shielded transfers.
//!
//! Each Groth16 circuit needs its own key, and anybody who knows the secrets of its setup
//! can forge proofs. So there are two kinds of keys:
//!
//! ```text
//! unsafe_setup(DevCircuit) ───────────────────────────────┐
//! Constraints::of ─▶ to_r1cs ─▶ a ceremony with snarkjs ─┐ ├─▶ CircuitKey ─▶ prove
//!                                    import(zkey) ◀──────┘─┘
//! ```
//!
//! - **unsafe keys** are derived from a public seed: everybody has the same keys, and
//!   anybody can forge proofs. They are for development. The verifier has a list of them
//!   and rejects them on every network whose chain id does not begin with `dev-`, see
//!   [`UNSAFE_KEYS`](pyralog_zk::groth16::UNSAFE_KEYS). No setting disables this check,
//!   and this crate cannot derive other keys from the public seed;
//! - **ceremony keys** come from a multi-party trusted setup: several people contribute,
//!   and one honest contribution is enough. The ceremony runs in snarkjs over the
//!   constraints in iden3's format. This crate imports the result.
//!
//! Invariants:
//! - a circuit has a hash ([`CircuitHash`]) over all its constraints. A test compares it
//!   with the hash recorded for each key, so a changed circuit cannot ship with an old
//!   key;
//! - the prover verifies each proof with its own key before it returns the proof;
//! - no bytes of a zkey or a key file can cause a panic, or allocations beyond a few
//!   times their length.
//!
//! The import of a zkey does *not* prove that the ceremony was honest, that anybody
//! contributed to it, or that the points of the key belong to the circuit. `snarkjs zkey
//! verify` checks the last from the first phase and the constraints; people must compare
//! its list of contributions. The import checks the constraints in the zkey (two of three
//! matrices; the third is only in its points), and a proof made with the key for one
//! witness.
//!
//! This crate has no IO and no clock: randomness is an input. Proving runs on the thread
//! of the caller and has no time limit.

mod circom;
mod constraints;
mod key;
mod key_file;
pub mod notes;
mod r1cs;
mod unsafe_setup;
mod zkey;
mod zkey_reader;

pub use constraints::{CircuitHash, Constraints};
pub use key::{Circuit, CircuitKey, ProveError};
pub use key_file::{KEY_FILE_BYTES_MAX, KeyFileError};
pub use unsafe_setup::{DevCircuit, ExpectedHashes, unsafe_setup};
pub use zkey::{ImportError, import_zkey};
pub use zkey_reader::ZkeyError;

#[cfg(test)]
mod tests;
