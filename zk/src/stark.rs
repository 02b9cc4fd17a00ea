//! Verifier for STARK proofs by Winterfell, and the statements proved with them.
//!
//! **These proofs are succinct and transparent, and rest only on hashes. They are not
//! zero-knowledge**: the opened trace rows may leak the witness. Never put a secret into
//! a trace.
//!
//! There are four statements: Merkle inclusion of a leaf ([`Inclusion`]), the extension
//! of a log by a batch of records ([`append`]), a chain of linked headers between two
//! points ([`linkage`]), and a batch of a [`rollup`].
//!
//! The library was not designed for hostile input: it asserts on decoded values,
//! allocates memory for declared lengths (and a failed allocation aborts the process),
//! and ignores trailing bytes. So the verifier processes a proof in these steps:
//!
//! ```text
//! length ─▶ strict check of the whole format, without allocations ─▶ the library's
//! decoder ─▶ re-encoding gives the same bytes? ─▶ verification, panics caught ─▶ second
//! strict check: exactly the queried rows are opened, and nothing else
//! ```
//!
//! Invariants:
//! - the shape of the trace follows from the public inputs; the proof must declare the
//!   same shape;
//! - the proof options are exactly those of the statement: 64 queries at blowup 8, a
//!   cubic extension and 16 bits of grinding, which gives at least [`PROVEN_BITS_MIN`]
//!   bits of proven security. Conjectured security does not count;
//! - every length in a proof is checked against the shape before any allocation; memory
//!   is at most a few times the size of the proof;
//! - a panic in the library rejects the proof.
//!
//! Assumptions: BLAKE3 and Rescue Prime behave as random functions (the security is that
//! of the random-oracle model); panics unwind, as configured in this workspace. 256-bit
//! hashes resist a quantum computer at about 85 bits.

pub mod append;
mod claim;
mod digest;
mod digits;
mod inclusion;
mod layout;
pub mod linkage;
mod options;
mod prover;
mod query_positions;
mod reader;
mod rescue;
pub mod rollup;
#[cfg(test)]
mod samples;
mod verifier;
#[cfg(test)]
mod violations;

pub use claim::StarkClaim;
pub use digest::{InvalidDigest, TreeDigest};
pub use inclusion::{
    DEPTHS, Inclusion, InclusionError, PathError, ProveError, compute_root, prove,
    prove_with_progress, verify,
};
pub use layout::{MalformedProof, ProofSection};
pub use options::{AirId, OptionsId, PROVEN_BITS_MIN, air_compute};
pub use verifier::{AIR_PROOF_BYTES_MAX, StarkError};

#[cfg(test)]
mod tests;
