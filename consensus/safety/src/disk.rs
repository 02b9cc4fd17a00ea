//! Disk interface for the write-ahead log and the signing guard: one file that is
//! appended to or replaced.
//!
//! A [`Disk`] is one file with one writer. There are two implementations: the real file
//! is in a crate of its own, so that the file formats do no IO; [`MemoryDisk`], in this
//! crate, crashes and fails on demand for tests and simulations.
//!
//! Invariants of every disk:
//! - data appended before a successful [`Disk::sync`] survives any crash, unchanged and
//!   at the same offset;
//! - [`Disk::replace`] leaves either the old content or the new one after a power loss,
//!   never a mixture, and the new one once it has returned;
//! - after a failed write or sync every later call fails ([`DiskError::Poisoned`]).
//!
//! Failure model: after a crash, the data appended since the last sync may be complete,
//! missing, or cut off, with garbage or zeros in place of the rest, but never longer than
//! what was appended. The readers of the file must detect a disk that changes synced
//! bytes.

mod interface;
mod memory;

pub use interface::{Disk, DiskError, DiskOperation};
pub use memory::{Crash, Fault, MemoryDisk};
