//! Errors of the service. The operator must act.

use std::path::{Path, PathBuf};

use crate::id::WorkerId;
use crate::scarab_window::ClockError;

/// Error of issuing ids.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IssueError {
    /// The clock is wrong.
    #[error(transparent)]
    Clock(#[from] ClockError),
    /// A write or sync failed. The state of the files is unknown, so the worker issues
    /// nothing until it restarts.
    #[error("the worker stopped: {cause}; check the disk, then restart it")]
    Stopped {
        /// Failed operation, its file and the reason.
        cause: String,
    },
}

/// Error of opening a directory. Nothing in the directory was
/// overwritten. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory contains files of another program.
    #[error(
        "{} is not a directory of the ID service: it contains {found}; use another directory",
        dir.display()
    )]
    NotObelisk {
        /// Path that the caller passed.
        dir: PathBuf,
        /// Name of an unknown file in the directory.
        found: String,
    },
    /// The directory was copied, moved to another file system or restored from a backup.
    #[error(
        "{} is a copy: the original of worker {worker} may have issued more ids since; use the \
         original, or create a database from the copy: pyralog-node data restore FROM TO",
        dir.display()
    )]
    Copied {
        /// Path that the caller passed.
        dir: PathBuf,
        /// Worker id in the identity file.
        worker: WorkerId,
    },
    /// The directory belongs to another worker.
    #[error(
        "{} belongs to worker {found}, not to {expected}: use another directory or worker id",
        dir.display()
    )]
    OtherWorker {
        /// Path that the caller passed.
        dir: PathBuf,
        /// Worker id in the identity file.
        found: WorkerId,
        /// Worker id that the caller passed.
        expected: WorkerId,
    },
    /// A newer version of this program wrote the directory.
    #[error(
        "{} has format {found}, this program supports format {ours}: update the program",
        dir.display()
    )]
    NewerFormat {
        /// Path that the caller passed.
        dir: PathBuf,
        /// Format version in the identity file.
        found: u32,
        /// Format version of this program.
        ours: u32,
    },
    /// Another process uses the directory.
    #[error(
        "{} is in use by {}: stop it first",
        dir.display(),
        pid.map_or_else(|| "another process".to_owned(), |pid| format!("process {pid}"))
    )]
    InUse {
        /// Path that the caller passed.
        dir: PathBuf,
        /// Process id in the file `LOCK`.
        pid: Option<u32>,
    },
    /// A file was changed or removed.
    #[error(
        "{} is corrupt: {cause}; check the disk, and start with a new directory and a worker id \
         that was never used",
        path.display()
    )]
    CorruptFile {
        /// Path of the corrupt or missing file.
        path: PathBuf,
        /// Failed check, as part of the error message.
        cause: &'static str,
    },
    /// A file operation failed.
    #[error("{doing} {} failed: {source}", path.display())]
    Io {
        /// Name of the operation, such as "opening".
        doing: &'static str,
        /// Path of the file or directory.
        path: PathBuf,
        /// Error of the operating system.
        source: std::io::Error,
    },
}

/// Returns a function that adds the operation and the path to a file system error.
pub(crate) fn io_error(
    doing: &'static str,
    path: &Path,
) -> impl FnOnce(std::io::Error) -> OpenError {
    move |source| OpenError::Io {
        doing,
        path: path.to_owned(),
        source,
    }
}
