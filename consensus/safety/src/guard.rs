//! Slashing protection: prevents a validator key from double-signing.
//!
//! A [`Position`](pyralog_consensus::Position) is a height, round and step, in this
//! order. All signatures of a key go through its [`Guard`], which records them.
//!
//! ```text
//! Guard::open ─▶ restore ─▶ enable_signing ─▶ sign(position, bytes) ─▶ signature
//! ```
//!
//! Invariant: whatever the order of signing, crashes, restarts and imports, all
//! signatures that a guard returns for one position are over the same bytes.
//!
//! Rules:
//! - The highest signed position is the *watermark*. The guard signs anything above it
//!   and nothing new below it.
//! - For the round of the watermark, the guard stores every signed step with its hash and
//!   signature. A request for the same bytes returns the stored signature, so that a
//!   restarted validator can send it again. A request for other bytes is refused.
//! - A signature is durable before it is returned: in the guard file, or as an intent in
//!   a log of the caller, which restores it to the guard after a restart
//!   ([`Guard::sign_unsynced`], [`Guard::restore`]). So a signature waits for one disk
//!   sync, not two. After a failed write or sync the guard stops signing.
//! - Signing is disabled until the driver [enables](Guard::enable_signing) it: a node
//!   that has just started does not know the height of the chain yet, and must not vote
//!   at heights that are already decided. Enabling it too late costs some votes; enabling
//!   it too early could cost the stake.
//!
//! The file names its network and key, and only their guard opens it. It is not part of
//! the chain data: a store can be deleted and synced again, a guard cannot. Never restore
//! it from a backup, which would lower the watermark. To move a key, export its
//! [`Interchange`] and import it on the other machine: an import only raises the
//! watermark.
//!
//! Failure model: processes and power can fail at any moment. Everything on disk has two
//! copies, so a single changed byte loses nothing and is repaired. If both copies of a
//! durable record are corrupt, the guard is not opened, and never created anew. Only the
//! last four records may have two corrupt copies: they were being written when the power
//! failed, and their signatures were not returned, or the log of the caller has their
//! intents. The guard cannot detect: a disk that corrupts both copies of the last record;
//! a log that loses only its end in the same power loss as the guard; and signatures made
//! without the guard, because the key is in use on two machines, or the file was deleted
//! or restored. [`OpenReport::is_new`] reports whether there was a file.
//!
//! This is the *minimal* strategy of EIP-3076: storing only the watermark refuses some
//! harmless signatures at old heights, which no engine requests.

mod attestations;
mod error;
mod interchange;
mod location;
mod position;
mod record;
mod signed;
mod signing;

pub use attestations::{ATTESTATIONS_FILE_EXTENSION, AttestationGuard, LinkEpochs, StakeWatermark};
pub use error::{Damage, GuardError, ImportError, InterchangeError, OpenError};
pub use interchange::{
    INTERCHANGE_BYTES_MAX, INTERCHANGE_VERSION, ImportReport, Interchange, SIGNED_COUNT_MAX,
};
pub use location::{GUARD_DIRECTORY, GUARD_FILE_EXTENSION, RETIRED_FILE_EXTENSION, guard_path};
pub use position::PositionText;
pub use record::FILE_BYTES_MAX;
pub use signed::{SignedPosition, SigningRoot};
pub use signing::{Guard, OpenReport};
