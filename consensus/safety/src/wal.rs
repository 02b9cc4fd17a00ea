//! Write-ahead log of a consensus engine, so that a restart resumes at the same state.
//!
//! A [`Wal`] contains the records of one height at a time. Records are opaque bytes here;
//! the engine interprets them.
//!
//! ```text
//! Wal::open ─▶ recovered records ─▶ start_height(height) ─▶ append, append, sync ─▶ …
//! ```
//!
//! Invariants:
//! - records acknowledged by [`Wal::sync`] survive any crash, in order, until
//!   [`Wal::start_height`] drops them;
//! - starting a height costs no write: it is recorded with the first records of the
//!   height, behind those of the previous height. A crash leaves either the complete
//!   previous height, or the synced records of the new one;
//! - the records returned by [`Wal::open`] are durable, so the node never acts on records
//!   that the next power loss removes;
//! - after a failed write or sync every later call fails;
//! - no file content makes this module panic, and a failed open changes nothing.
//!
//! # Torn writes and damage
//!
//! All records appended between two syncs are written as one *frame*, which is synced
//! before the next one is written. So a power loss can leave only the last frame
//! incomplete: cut off, followed by garbage or zeros, and no longer than intended. This
//! is a *torn write*. It was never acknowledged, so the log removes it and reports its
//! size in [`Recovered::torn_bytes`].
//!
//! Everything that a power loss cannot cause is *damage*. The log then refuses to open,
//! because a validator that loses the record of a vote may double-sign:
//! - corrupt data followed by the head of another frame: that frame was written only
//!   after the corrupt one was durable. Heads have a checksum of their own that includes
//!   their offset, so they are found anywhere, and bytes of another log or another offset
//!   are not mistaken for one;
//! - corrupt data followed by more bytes than the head of the frame announces;
//! - an incomplete header: headers are written by replacing the file.
//!
//! One case is ambiguous: a byte of the *last* frame that changed after it was synced
//! looks like a torn write. The signing guard, a separate file, still has the signatures.
//! The driver therefore compares the two: a signature in the guard without an intent in
//! this log means that the log has lost records. Then the validator must neither vote at
//! this height nor append to this log.

mod error;
mod frame;
mod log;

pub use error::{Damage, OpenError, WalError};
pub use frame::{LOG_BYTES_MAX, RECORD_BYTES_MAX, RECORD_COUNT_MAX, Salt};
pub use log::{Recovered, Wal};
