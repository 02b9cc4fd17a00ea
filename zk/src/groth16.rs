//! Verifier for Groth16 proofs over BN254.
//!
//! ```text
//! key bytes ─▶ VerifyingKey::decode(hash, inputs, chain) ─┐
//! proof bytes ─▶ Proof::decode ───────────────────────────┼─▶ verify, or verify_batch
//! input bytes ─▶ PublicInput::from_bytes, each ───────────┘
//! ```
//!
//! Invariants:
//! - each value has one encoding: lengths are exact, points and inputs are canonical, and
//!   no bytes follow them;
//! - every point is on its curve and in its subgroup, and none is the identity;
//! - a verifying key has the hash and the number of inputs that the registry states, and
//!   its δ is neither ±γ nor ± the generator. With δ = ±γ anybody can forge proofs; the
//!   generator shows that nobody contributed to the key;
//! - unsafe keys, which are derived from a public seed and permit forgeries, are accepted
//!   only on networks whose chain id begins with `dev-`;
//! - a proof is verified with exactly as many inputs as its key has. The underlying
//!   library treats missing inputs as 0 and ignores extra ones;
//! - a batch accepts exactly the proofs that single verification accepts, and identifies
//!   the others.
//!
//! Assumptions: at least one contribution to the trusted setup was honest, and the
//! pairing of BN254 is secure, at about 100 to 110 bits rather than 128, and not at all
//! against a quantum computer.
//!
//! Proofs are malleable: anybody can turn a valid proof into other valid bytes. So never
//! use the bytes of a proof as an id; a public input, such as a nullifier, must prevent
//! replays.

mod batch;
mod cost;
mod key;
mod point;
mod proof;
mod unsafe_keys;

pub use batch::{BATCH_COUNT_MAX, BatchError, Claim, InvalidClaim};
pub use cost::{batch_compute, batch_compute_max, verify_compute};
pub use key::{
    Groth16Error, INPUT_COUNT_MAX, KEY_BYTES_MAX, KeyError, KeyHash, KeyPart, VerifyingKey,
};
pub use point::PointDecodeError;
pub use proof::{
    NotCanonical, PROOF_BYTES, Proof, ProofError, ProofPart, PublicInput, decode_field,
    encode_field,
};
pub use unsafe_keys::{UNSAFE_CHAIN_PREFIX, UNSAFE_KEYS, development_keys};

#[cfg(test)]
pub(crate) mod snarkjs;
#[cfg(test)]
mod tests;
