//! File-backed disk for the write-ahead log and the signing guard.
//!
//! [`FileDisk`] implements [`Disk`](pyralog_safety::disk::Disk) on a file system. A file `NAME`
//! has these companions in its directory:
//!
//! ```text
//! NAME        the file, accessible to its owner only
//! NAME.lock   locked by the process that uses the file; contains its process id
//! NAME.new    a replacement that is being written; deleted when the file is opened
//! ```
//!
//! The lock is a separate file, because a replacement renames a new file over the old
//! one, and a lock would stay with the old file.
//!
//! Invariants, in addition to those of a disk:
//! - only one process uses the file, as long as all of them take the lock;
//! - a file name is durable before anything relies on its content: directories are synced
//!   when the file is opened and after each replacement.
//!
//! Failure model: that of the file system. Data that it reports as synced is assumed to
//! be on disk. A failed write or sync is never retried: the kernel may have discarded the
//! data that it could not write, and report success the next time.

mod error;
mod file_disk;

pub use error::OpenError;
pub use file_disk::FileDisk;
