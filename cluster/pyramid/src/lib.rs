//! Partitions of a database: rows with their history and provable records.
//!
//! A [`Pyramid`] contains the partitions of one node in a [`KvDatabase`](pyralog_kv::KvDatabase).
//! Each partition is a set of rows and index entries that changes only by
//! [commands](pyralog_types::command). Every change of a row appends a
//! [record](pyralog_records) to the record log of the partition.
//!
//! # Path of a command
//!
//! ```text
//! Pyramid::commit     validates the command, and queues it
//! committer::run      takes all queued commands as a group (group commit)
//! CommitGroup::apply  checks each one against the rows and the commands before it
//! CommitGroup::finish hashes all new records, and builds one batch
//! KvDatabase::write     writes the batch with one sync
//! Pyramid::commit     returns the version after the command
//! ```
//!
//! If the partition is [replicated](CommandLog), `commit` passes the command to a log instead, and every
//! member applies it by `Pyramid::apply`.
//!
//! # Reading
//!
//! [`Pyramid::snapshot`] returns a snapshot of a partition, from which rows can be read as they are
//! now or as they were at any [retained](Pyramid::prune) version. A *version* is a length of the
//! record log. Old versions of rows may be in an [archive](Pyramid::archive_history).
//!
//! Invariants:
//! - a command is applied completely or not at all, and once, however often it is sent;
//! - a commit that was acknowledged is durable; readers see no commit that is not;
//! - after any crash, rows, index entries, history and record log agree;
//! - the same commands in the same order give the same rows and record log on every machine.
//!
//! Failure model: that of [`pyralog_kv`]. After a failed write the pyramid accepts no
//! commands any more; reads continue.
//!
//! The rows on disk are specified on the page "Partitions on disk" of the book.

mod anchors;
mod archive;
mod commit_group;
mod committer;
mod erasure;
mod error;
mod header;
mod history;
mod latest_records;
mod overlay;
mod proof;
mod prune;
mod purge;
mod pyramid;
mod replication;
mod row_proof;
mod rows;
mod schemas;
mod snapshot;
mod storage;
mod tamper;
mod verify;

pub use archive::{ArchiveDifference, ArchiveGuard, ArchiveRun, ArchivingError};
pub use erasure::{ColumnErasure, ErasedColumns, Erasure};
pub use error::{CommitError, MaintenanceError, OpenError, Rejection, SnapshotError};
pub use header::{ClusterId, PartitionId};
pub use latest_records::{LatestBits, commit_to_latest};
pub use pyralog_archive::Location;
pub use pyramid::{Applied, Pyramid};
pub use replication::{CommandLog, LogError};
pub use row_proof::{ProofScope, ProveError};
pub use rows::StoredRow;
pub use schemas::{SequenceState, insert_schema, set_oldest_version};
pub use snapshot::{Change, ErasedRecords, KeyedRow, PartitionSnapshot};
pub use verify::{
    AuditProblem, AuditReport, ErasedRows, LateAnchor, PartitionSummary, VerifyError,
};
