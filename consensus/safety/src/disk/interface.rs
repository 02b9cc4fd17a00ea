//! The disk interface.

use std::fmt;

use pyralog_primitives::ByteCount;

/// A single file with a single writer. See the [module](super).
pub trait Disk {
    /// Reads the whole file; `None` if it does not exist. Returns an error, without
    /// reading, if the file has more than `bytes_max`.
    fn read(&mut self, bytes_max: ByteCount) -> Result<Option<Vec<u8>>, DiskError>;

    /// Appends to the file. Durable only after a [`Self::sync`]. A file that does not
    /// exist must be created with [`Self::replace`] first.
    fn append(&mut self, bytes: &[u8]) -> Result<(), DiskError>;

    /// Makes the whole content of the file durable, including unsynced writes of an
    /// earlier process.
    fn sync(&mut self) -> Result<(), DiskError>;

    /// Truncates the file to this length, which must not exceed the current one. Durable
    /// only after a [`Self::sync`].
    fn truncate(&mut self, length: ByteCount) -> Result<(), DiskError>;

    /// Replaces the whole content with `bytes`, atomically and durably. Creates the file
    /// if it does not exist.
    fn replace(&mut self, bytes: &[u8]) -> Result<(), DiskError>;
}

/// A disk operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskOperation {
    /// Reading the whole file.
    Reading,
    /// Appending to the file.
    Appending,
    /// Making the content durable.
    Syncing,
    /// Truncating the file.
    Truncating,
    /// Replacing the content.
    Replacing,
}

impl fmt::Display for DiskOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Reading => "reading",
            Self::Appending => "appending to",
            Self::Syncing => "syncing",
            Self::Truncating => "truncating",
            Self::Replacing => "replacing",
        })
    }
}

/// Error of a disk operation. The operator must always act, on the disk or the file. The
/// process stops and does not retry, because the state after a failed sync is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// The operating system returned an error.
    #[error("{doing} {file} failed: {cause}; check the disk, then restart")]
    Failed {
        /// The failed operation.
        doing: DiskOperation,
        /// The file.
        file: String,
        /// The error of the operating system.
        cause: String,
    },
    /// An earlier write failed, so the disk accepts no more operations.
    #[error("writes to {file} have stopped because {doing} it failed earlier; restart")]
    Poisoned {
        /// The operation that failed earlier.
        doing: DiskOperation,
        /// The file.
        file: String,
    },
    /// This process may no longer write the file.
    #[error("cannot write {file}: {cause}")]
    TakenOver {
        /// The file.
        file: String,
        /// Cause.
        cause: String,
    },
    /// The file is longer than any file that Pyralog writes here.
    #[error(
        "{file} has {bytes} bytes, the limit is {bytes_max}; this is not a file of Pyralog, \
         check which program wrote it"
    )]
    TooLarge {
        /// The file.
        file: String,
        /// The size of the file.
        bytes: ByteCount,
        /// The size limit.
        bytes_max: ByteCount,
    },
}
