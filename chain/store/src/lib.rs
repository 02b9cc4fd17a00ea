//! Durable storage of blocks, receipts and state: one synced commit per block.
//!
//! A [`Store`] contains one chain: its blocks with certificates and receipts, their
//! indexes, the current state, and the state history. It receives finalized blocks and
//! stores them. It does not validate blocks or state roots, and does not decide what to
//! prune; its callers do. [`replica`] combines it with the ledger.
//!
//! ```text
//! Store::open ─▶ initialize ─▶ load_tree ─▶ commit, commit, …     one writer
//!                                └▶ view, get_at, block, events   many readers
//! ```
//!
//! All data is in the column families of `RocksDB`, one for each [family](families) of rows. A
//! commit is one batch over all of them, synced once, so after a power loss the store is
//! at one height, complete. There is no redundant copy of the state that could diverge:
//! - the state tree is not stored. A node builds it from the values at startup and
//!   compares its root with the committed one, so a running node has verified its state
//!   ([`Store::load_tree`]);
//! - the values that a height replaced are stored next to the new ones. They provide the
//!   state of earlier heights ([`View::get_at`]) and rollback ([`Store::rollback`]).
//!
//! Invariants:
//! - everything that [`Store::commit`] acknowledged is present after any crash, or the
//!   store does not open and reports the loss;
//! - after any crash the store is at one committed height: values, history, indexes and
//!   head are consistent;
//! - a failed open changes nothing;
//! - no bytes on disk make this crate panic;
//! - after a failed write, nothing is written any more ([`StoreStopped`](pyralog_kv::StoreStopped)).
//!
//! Failure model: that of [`pyralog_kv`].
//!
//! Bounded resources, besides those of the database: the cache of recent values (64 MiB), a
//! page of events ([`MATCH_COUNT_MAX`]), the batches of pruning and rollback. Only the state
//! itself and the retained heights take unbounded space.
//!
//! The row formats are specified on the page "The store on disk" of the book.

mod commit;
mod error;
pub mod families;
mod height_rows;
mod metadata;
mod postings;
mod prune;
mod read;
mod receipt_row;
pub mod replica;
mod rollback;
mod rows;
mod shared_rows;
mod snapshot;
mod state_cache;
mod state_row;
mod store;
mod term;
mod verify;
mod view;

pub use error::{
    CommitError, HistoryError, InitializeError, PruneError, RollbackError, TreeError, ViewError,
};
pub use metadata::Head;
pub use read::{EventQueryPage, MATCH_COUNT_MAX};
pub use rows::TransactionLocation;
pub use snapshot::{ExportError, ImportError, SNAPSHOT_VERSION, import};
pub use state_row::StateKind;
pub use store::Store;
pub use term::SearchTerm;
pub use verify::StoreVerifyError;
pub use view::{NamespaceEntry, View};
