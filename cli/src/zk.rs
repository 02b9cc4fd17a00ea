//! `pyralog zk`: proofs of statements over files.
//!
//! ```text
//! claim (public) ──┐                       ┌─▶ proof
//! witness (secret) ┼─▶ complete ─▶ worker ─┤
//! proving key ─────┘                       └─▶ completed claim
//!
//! claim, proof, verifying key ─▶ admission ─▶ verifier ─▶ valid, or an error
//! ```
//!
//! Claim and witness are JSON documents ([`document`]). The proof is a binary file with a
//! short header ([`proof_file`]). A proof file does not contain its claim: verifiers must
//! know what is claimed, and might otherwise trust whatever claim comes with the file.
//! The header names the statement, to distinguish a proof of another statement from an
//! invalid proof.
//!
//! Invariants:
//! - a false claim is rejected before a key is read or proving starts, by running the
//!   relation as a program;
//! - an invalid proof is never written;
//! - a proof is created in memory, on a separate thread ([`worker`]). Files are written
//!   only when it is complete, so an interruption leaves no files;
//! - no message contains a value of the witness. The bytes of the witness file are wiped
//!   from memory; values parsed from them are not.
//!
//! Failure model: claims, proofs and keys may come from an attacker who profits from an
//! accepted proof. The witness is the user's own.

mod args;
mod catalog;
mod claim;
mod commands;
mod document;
mod error;
mod keys;
mod proof_file;
mod snark_claims;
mod stark_claims;
mod task;
mod value;
mod verify_error;
mod worker;

pub(crate) use self::args::ZkCommand;
pub(crate) use self::commands::run;
pub(crate) use self::error::ZkError;
