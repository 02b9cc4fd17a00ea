//! Old history of a database as Parquet files in a folder or an S3 bucket.
//!
//! This crate has the [format](encode_file) of the files, and reads and writes them. The pyramid decides
//! which versions of rows go there, and keeps an [`ArchiveFile`] for each file.
//!
//! Invariants:
//! - [`Archive::read`] reads at most the known length of a file, and parses it only if it has the known
//!   hash;
//! - a decoded file has exactly the bytes of the versions that were encoded;
//! - no error contains credentials.
//!
//! Failure model: the storage can lose or change any file, or fail at any time. Each of these is an
//! error that names the file. All calls block.
//!
//! The files are specified on the page "Partitions on disk" of the book.

mod archive;
mod bucket;
mod column;
mod error;
mod folder;
mod format;
mod location;

pub use archive::{Archive, ArchiveFile};
pub use error::{ArchiveError, Cause};
pub use format::{ArchivedVersion, VERSION_COUNT_MAX, encode_file};
pub use location::{InvalidLocation, Location};
