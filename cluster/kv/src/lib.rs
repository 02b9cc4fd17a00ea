//! Durable column families with atomic batches, on `RocksDB`.
//!
//! The store of a chain and the partitions of a cluster are each a [`KvDatabase`], with their own
//! [families](Family) and [row types](Rows).
//!
//! ```text
//! KvDatabase::open ─▶ writer ─▶ batch ─▶ write      one writer
//!               └─▶ reader, snapshot              many readers
//! ```
//!
//! Invariants:
//! - a batch that [`KvDatabase::write`] has synced is present after any crash, or the database
//!   does not open and reports the loss;
//! - a failed open changes nothing;
//! - no bytes on disk make this crate panic;
//! - after a failed write, nothing is written any more ([`StoreStopped`]).
//!
//! Failure model: processes can crash at any moment. Power can fail at any moment;
//! unsynced data is then present, absent, partial or garbage, in any order. Synced data
//! persists unless the disk corrupts it, which is detected and never repaired. A disk
//! that acknowledges a sync and loses the data is detected only if the count of
//! acknowledged writes survived.
//!
//! Bounded resources: the write-ahead log (128 MiB, after which memtables are flushed),
//! memtables (256 MiB), the block cache ([`Options::cache`]), the engine's info logs (16 MiB).

mod bounds;
mod checkpoint;
mod compaction;
mod database;
mod engine;
mod error;
mod family;
mod files;
mod import;
mod log_file;
mod options;
mod recovery;
mod rows;
mod space;
mod verify;

pub use bounds::KeyBounds;
pub use checkpoint::CheckpointError;
pub use database::{DatabaseKind, DatabaseMetadata, DiskSpace, KvDatabase, Meta, Writer};
pub use engine::{
    Batch, Cursor, Durability, KvSnapshot, MemoryRead, Reader, ScanKind, corrupt_row,
};
pub use error::{OpenError, ReadError, StoreStopped};
pub use family::{AccessPattern, Family};
pub use import::Import;
pub use options::Options;
pub use rows::{CanonicalValue, RowError, RowKey, RowValue, Rows};
pub use space::{DiskFull, SpaceClaim};
pub use verify::{RowCounts, VerifyError, count};
