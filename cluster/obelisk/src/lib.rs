//! Obelisk, the ID service of a cluster.
//!
//! An [`Obelisk`] is one *worker*, as in Snowflake. It issues [`ScarabId`]s: 64 bits of time, worker and sequence, which
//! no other worker of the cluster issues.
//!
//! ```text
//! Obelisk ─▶ ScarabWindow       issues from memory
//!    └─ sync thread ─▶ file size    reserves ahead
//! ```
//!
//! The durable state is the *size* of a sparse file: a high-water mark below which all
//! ids may have been issued. A size changes atomically, so it is never torn and needs
//! no checksum. A thread raises the high-water mark ahead of use, so that issuing an id
//! does not wait for the disk.
//!
//! Scarab ids are unique and roughly ordered. They are not a timestamp oracle: a later id
//! may be smaller than an earlier one of another worker, and the time in an id may be up to
//! [`LEAD_MS_MAX`] ahead of the clock.
//!
//! Invariants:
//! - a number is issued only if the high-water mark above it is durable;
//! - a high-water mark never decreases, and after a restart all numbers are above it;
//! - no Scarab id is more than [`LEAD_MS_MAX`] ahead of the clock at its issue, and each
//!   start skips as much. So a restored disk repeats no Scarab id if the clock is right;
//! - after a failed write or sync, a worker issues nothing until it restarts.
//!
//! Failure model: processes can crash and power failures can happen at any moment; clocks
//! can be set to any time. A worker refuses a directory that was copied or restored from a
//! backup. Not detected: two workers with the same id; an image of a running machine with its memory. The page
//! "Obelisk, the ID service" of the book has the details and the file formats.
//!
//! [`ScarabWindow`] contains all rules of issuing and does no IO, so that tests can simulate it.

mod clock;
mod directory;
mod error;
mod id;
mod identity;
mod scarab_window;
mod service;

pub use clock::{Clock, ClockReading, ScarabTime, SystemClock};
pub use error::{IssueError, OpenError};
pub use id::{BatchSize, ScarabBatch, ScarabId, WorkerId};
pub use scarab_window::{ClockError, LEAD_MS_MAX, ScarabWindow, SyncAction};
pub use service::Obelisk;
