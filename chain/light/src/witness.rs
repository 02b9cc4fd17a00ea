//! Log of block headers whose checkpoints outside witnesses cosign.
//!
//! If one organisation runs all validators, it can show one history to one person and another
//! history to someone else. So it keeps an append-only log of block headers. A witness remembers
//! the last checkpoint of the log (its size and root), and cosigns a new one only if the log still
//! contains everything that it contained before:
//!
//! ```text
//! headers of a proof file ─ SHA-256 ─▶ log ─ Merkle path ─▶ checkpoint ─ cosignatures ─▶ witnesses
//! ```
//!
//! 1. [`Log::append`] adds the headers, and [`Log::checkpoint`] signs the new size and root.
//! 2. [`Submission`] creates the requests to a witness and decodes its responses.
//! 3. [`Log::prove`] creates the `.tlog-proof` file, and [`TlogProof::verify`] verifies it offline.
//!
//! Invariants:
//! - an entry of the log is the SHA-256 hash of all headers of a proof file, which a timestamp
//!   covers too ([`TimestampedHeaders`]). So one entry holds for every proof file with the same
//!   headers;
//! - if [`TlogProof::verify`] succeeds, the log contained the headers when the witnesses cosigned
//!   its checkpoint, and each of them has seen only one history of this log until then.
//!
//! The entries are hashes, so the log alone does not show whether all of its blocks belong to one
//! history. An auditor gets a proof file for each index below [`Cosigned::log_size`], and compares
//! the blocks.
//!
//! Failure model: the caller stores the log before it signs a checkpoint, and lets only one process
//! append at a time. If entries of a signed checkpoint are lost, for example because an old copy was
//! restored, witnesses refuse all later checkpoints, and the operator must create another log. The
//! same holds if the signing key leaks: a thief can get a fork cosigned.
//!
//! The formats are those of C2SP: signed-note, tlog-checkpoint, tlog-cosignature, tlog-witness and
//! tlog-proof. Departures: only Ed25519 keys are supported, signatures by others are ignored.
//! Checkpoints with extension lines and proofs with extra data are rejected, because no witness
//! confirms either.
//!
//! [`TimestampedHeaders`]: crate::timestamp::TimestampedHeaders

mod checkpoint;
mod key;
mod log;
mod malformed;
mod merkle;
mod note;
mod proof;
mod submission;

pub use checkpoint::SignedCheckpoint;
pub use key::{LogKey, LogSigningKey, VerifierKey, WitnessKey};
pub use log::{LOG_FILE_BYTES_MAX, Log, LogFull};
pub use malformed::Malformed;
pub use note::SignatureLine;
pub use proof::{Cosigned, Policy, TLOG_PROOF_BYTES_MAX, TlogProof, TlogProofError};
pub use submission::{RESPONSE_BYTES_MAX, Submission, SubmissionError};
