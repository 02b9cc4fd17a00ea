//! Zero-knowledge and STARK proofs: statements, verifiers and circuits.
//!
//! The senders of proofs are untrusted and profit from an accepted forgery. This crate
//! defines all checks that a proof must pass: a verifier for each proof system, and the
//! statements themselves.
//!
//! ```text
//! groth16: key, proof, inputs ─▶ verify, verify_batch
//! stark:   public inputs, proof ─▶ verify
//! ```
//!
//! Invariants of both verifiers:
//! - the maximum verification cost, as estimated, is known before a byte of the proof is
//!   read;
//! - a proof has one encoding of exactly one length, or of the length that follows from
//!   the public inputs; each violation has its own error;
//! - the number and format of public inputs are checked, and missing inputs are never
//!   filled in;
//! - no bytes can cause a panic, abort the process, or cause allocations beyond a few
//!   times their own length.
//!
//! The verifiers know no registry: the caller looks up the [`statement`] and charges its cost.
//!
//! Failure model: proofs, inputs and keys are hostile until verified. The proof libraries
//! are trusted to compute correctly, but not to decode untrusted bytes: strict checks
//! guard their decoders.
//!
//! Properties of the proof systems:
//!
//! | | Groth16 over BN254 | STARK by Winterfell |
//! |---|---|---|
//! | hides the witness | yes | **no**: not zero-knowledge |
//! | setup | one for each circuit, trusted | none |
//! | assumption | pairing, about 100 to 110 bits | hashes, 110 proven bits or more |
//! | with a quantum computer | broken | integrity holds, with fewer bits |
//! | proof | 128 bytes | tens of kilobytes |
//!
//! [`poseidon`], [`baby_jubjub`] and [`eddsa`] are native implementations of a hash, a
//! curve and a signature scheme that are cheap in circuits. [`transfer`], [`sealed_bid`],
//! [`column_range`], [`rollup`] and [`quorum`] are circuits, each with a native implementation of the
//! same relation.
//! Their development keys are rejected on all other networks.
//!
//! A caller can follow the steps of a long proof and cancel it ([`progress`]).
//!
//! This crate has no IO, no clock, no randomness and no threads.

pub mod baby_jubjub;
pub mod column_range;
pub mod eddsa;
mod field;
mod gadget;
pub mod groth16;
pub mod poseidon;
pub mod progress;
pub mod quorum;
pub mod rollup;
pub mod sealed_bid;
pub mod stark;
pub mod statement;
pub mod transfer;

#[cfg(test)]
mod tests;
