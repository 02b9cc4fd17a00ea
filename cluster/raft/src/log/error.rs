//! Error of opening the logs.

use std::io;
use std::path::{Path, PathBuf};

use pyralog_primitives::Hash;

use super::segment::FORMAT;
use crate::types::MemberId;

/// Error of opening the logs. The operator must act; no entry or vote has changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// Another process has the logs open.
    #[error("{} is in use by another process; stop that process first", .0.display())]
    InUse(PathBuf),
    /// The logs were written by a release with another format.
    #[error(
        "{} has Raft log format {format}, but this release reads format {FORMAT}; start the member with the release that \
         wrote it, or see the changelog for how to upgrade",
        path.display()
    )]
    UnsupportedFormat {
        /// Segment file, or the directory.
        path: PathBuf,
        /// Format of the logs.
        format: u8,
    },
    /// The logs belong to another member or cluster.
    #[error(
        "{} belongs to member {member} of cluster {cluster}; do not mix the files of different members",
        path.display()
    )]
    WrongOwner {
        /// Segment file.
        path: PathBuf,
        /// Cluster that the file names.
        cluster: Hash,
        /// Member that the file names.
        member: MemberId,
    },
    /// Data that was durable is missing or has changed.
    #[error(
        "{} is corrupt: {cause}; remove this member from the cluster, and add a new one",
        path.display()
    )]
    Corrupt {
        /// Segment file, or the directory.
        path: PathBuf,
        /// Cause.
        cause: String,
    },
    /// A file system operation failed.
    #[error("cannot open the Raft log at {}: {source}; check the disk and the permissions", path.display())]
    Io {
        /// File or directory.
        path: PathBuf,
        /// Cause.
        source: io::Error,
    },
}

impl OpenError {
    pub(super) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io {
            path: path.to_owned(),
            source,
        }
    }

    pub(super) fn corrupt(path: &Path, cause: impl Into<String>) -> Self {
        Self::Corrupt {
            path: path.to_owned(),
            cause: cause.into(),
        }
    }
}
