//! Errors of the archive. The operator must act.

use std::io;

use crate::folder::MARKER;

/// Error of an operation on the archive.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("cannot {operation} {path}: {cause}")]
pub struct ArchiveError {
    /// Operation with the kind of its object, such as `read the archive file`.
    pub operation: &'static str,
    /// Path or URL of the file or location.
    pub path: String,
    /// Cause.
    pub cause: Cause,
}

/// Cause of an [`ArchiveError`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Cause {
    /// The file, or its folder, does not exist.
    #[error("it is missing; restore it from a copy of the archive")]
    Missing,
    /// The file has another length or hash than when it was written.
    #[error("it was changed; restore it from a copy of the archive")]
    Changed,
    /// A location that the database has not used before contains Parquet files.
    #[error(
        "it contains Parquet files that this database has not written there; choose another location"
    )]
    NotEmpty,
    /// The folder lacks the marker of an archive.
    #[error(
        "the folder has no file {MARKER}; mount its disk, or if it is gone for good, create the folder with an \
         empty file of this name"
    )]
    NotMounted,
    /// The bucket keeps deleted objects.
    #[error(
        "the bucket has versioning, so erased rows would stay in it; choose a bucket without \
         versioning"
    )]
    Versioned,
    /// The content is not that of an archive file, or cannot be encoded as one.
    #[error("invalid content: {0}")]
    Format(String),
    /// The file system or the server has failed.
    #[error("{0}")]
    Storage(String),
}

impl From<io::Error> for Cause {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::NotFound => Self::Missing,
            _ => Self::Storage(error.to_string()),
        }
    }
}

impl From<parquet::errors::ParquetError> for Cause {
    fn from(error: parquet::errors::ParquetError) -> Self {
        Self::Format(error.to_string())
    }
}
