//! Records of database changes: with proofs, selective disclosure and erasure.
//!
//! Each change of a row appends a [`Record`] to the *record log* of its partition. The log
//! is a Merkle list ([`pyralog_primitives::merkle`]); the leaf of a record commits to
//! everything in it:
//!
//! ```text
//! leaf ◀─ record ◀─ head: operation, schema, transaction, time, previous record of the row
//!                └─ fields ◀─ salt ‖ values of one or more columns
//! ```
//!
//! - Each field has its own salt. So a proof can show some fields and only the hashes of the
//!   others ([`DisclosedRecord`]), and nobody can guess the hidden values.
//! - All salts of a record derive from one [`RecordSecret`]. After an erasure of the content
//!   and the secret, the leaf remains, so all other proofs stay valid. Single fields can be erased
//!   too ([`RecordSalts`]).
//! - [`LatestRecords`] has a bit for each record: set while it is the latest one of its row.
//! - A *field* is one column, or several that proofs always show together.
//! - An [`Anchor`] is the state of the log on a blockchain. A [`RowProof`] is a file that shows
//!   versions of a row with their anchors, and can be verified offline.
//! - A [`MonitorState`] is the last verified state of a record log, which a monitor stores between checks.
//!
//! Invariants:
//! - a record has exactly one encoding, and one leaf;
//! - a disclosed record yields the leaf of the original one, or of no record of the log: to
//!   change a shown value, a salt or a hidden hash changes the leaf;
//! - the schema hash binds the cluster, the table, and the names, types and order of its
//!   columns.
//!
//! The page "Records" of the book specifies the format. It is frozen: proofs depend on its
//! bytes.

mod anchor;
mod disclosure;
mod latest;
mod leaf_hasher;
mod monitor;
mod record;
mod row_proof;
mod salts;
mod schema;
mod secret;
mod tree_head_update;
mod values;

pub use anchor::{Anchor, AnchorError, JournalFork};
pub use disclosure::{DisclosedField, DisclosedRecord, DisclosedValue, DisclosedValues};
pub use latest::{BITMAP_CHUNK_BYTES, BitmapChunk, LatestRecords, verify_latest};
pub use leaf_hasher::{LeafHasher, RecordContent};
pub use monitor::{AnchoredLog, MonitorProblem, MonitorState, Unanchored};
pub use record::{FIELD_COUNT_MAX, FieldHash, Operation, Record, RecordHead, TransactionNumber};
pub use row_proof::{
    LATEST_RECORDS_TABLE, LatestProof, PROVED_RECORD_COUNT_MAX, ProvedLatest, ProvedRecord,
    ProvedRow, ProvedValue, ProvedVersion, ROW_PROOF_BYTES_MAX, RowProof, RowProofError,
    long_values,
};
pub use salts::{RecordSalts, RemainingContent};
pub use schema::{BoundedText, Column, Field, Schema, SchemaHash, TableName};
pub use secret::{FieldSalt, RecordSecret, SecretSeed};
pub use tree_head_update::TreeHeadUpdate;
pub use values::{ColumnValues, ValuesError, push_value};
