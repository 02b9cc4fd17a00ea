//! SQL sessions of a database: transactions, locks, settings and sequences.
//!
//! A [`Database`] connects the parts of a cluster:
//!
//! ```text
//! pyralog_pgwire::serve ─▶ ClientSession ─▶ pyralog_sql       statements, on a snapshot
//!                              ├────────▶ LeaderService     locks and sequences; in a cluster, on the leader
//!                              ├────────▶ Pyramid::commit   changes, if their conditions hold
//!                              └────────▶ Obelisk           ids of transactions and rows
//! ```
//!
//! It gets its [`Services`] when it is opened. Local, replicated and shared databases differ only in the trait
//! `DatabaseKind` (`kind.rs`).
//!
//! # Path of a statement
//!
//! | step | function | file |
//! |---|---|---|
//! | 1. parse the text | `parse` | `session.rs` |
//! | 2. resolve names and types | `prepare_statement` | `prepare.rs` |
//! | 3. catch up with the leader, lock the tables, take a snapshot, and choose by the kind of statement | `execute_statement` → `dispatch` | `execute.rs` |
//! | 4. a query: return its rows in batches | `open`, `fetch_rows` | `execute.rs` |
//! | or a write: collect its changes, and lock their rows | `write` → `repeat_until_locked` → `collect_changes` | `write.rs` |
//! | or a command, such as `BEGIN` or `SET` | `execute_command` | `control.rs` |
//! | 5. commit | `commit` → `DatabaseKind::commit` | `commit.rs`, `kind.rs` |
//!
//! # Transactions
//!
//! A transaction collects its changes in memory, and commits them as one command. Until then,
//! only its own statements see them.
//!
//! | isolation level | snapshot | another transaction has changed a row |
//! |---|---|---|
//! | `READ COMMITTED` | a new one for each statement | a write is repeated on a new snapshot; `FOR UPDATE` rechecks the row |
//! | `REPEATABLE READ` | that of the first statement | the statement fails with `40001` |
//! | `SERIALIZABLE` | that of the first statement | the statement or `COMMIT` fails with `40001` |
//!
//! A serializable transaction that writes commits only if nothing that it has read has changed since
//! its snapshot, so it is serialized at its commit. A transaction that only reads is serialized
//! at its snapshot, and never fails.
//!
//! Unique and foreign keys are checked against the latest rows at each level, like in `PostgreSQL`. A
//! violation counts only if no other transaction is changing the row that causes it; otherwise the
//! statement waits for this transaction.
//!
//! Invariants:
//! - a client is told that a transaction has committed only when its changes are durable;
//! - a transaction that conflicts with a concurrent commit fails with `40001` and changes nothing.
//!   The partition checks this at the commit, so correctness does not depend on locks;
//! - commit and rollback release the locks of a transaction and close its cursors. An error or a
//!   rollback to a savepoint releases those that are newer than the savepoint.
//!
//! Failure model: a session that is dropped rolls back. If the store fails, commits fail and
//! reads go on; it is then unknown whether the last transactions are durable.
//!
//! # Threads
//!
//! A short statement runs on the thread that received it. One that takes longer, or waits for the disk
//! or a lock, hands the other tasks of the thread over to another one, by
//! [`tokio::task::block_in_place`]. So sessions need a runtime with several threads.

mod activity;
mod anchoring;
mod archive;
mod block;
mod changes;
mod commands;
mod commit;
mod context;
mod control;
mod copy;
mod cursor;
mod database;
mod disk;
mod distributed;
mod execute;
mod external;
mod kind;
mod large_read;
mod leader;
mod locking;
mod locks;
mod login;
mod memory;
mod monitor;
mod notifications;
mod prepare;
mod proofs;
mod sequences;
mod session;
mod settings;
mod shared;
mod statement;
mod transaction;
mod types;
mod write;

pub use anchoring::AnchorService;
pub use cursor::ClientCursor;
pub use database::{
    DATABASE_NAME, Database, IDS, IdSource, MemberStorage, OpenError, ROWS, Services, WeakDatabase,
};
pub use distributed::{QueryTask, TaskDispatcher};
pub use external::{ExternalRows, ExternalSchema, ExternalTables, VisitPair};
pub use leader::{
    CallError, Epoch, Gateway, LeaderService, LeadershipLost, PeerNotification, Request, Response,
    Unavailable,
};
pub use login::PasswordError;
pub use monitor::{Observer, StatementReport, StatementStep, StatementTrace, Usage};
pub use session::ClientSession;
pub use shared::{ChainView, SharedChain, Submitted};
pub use statement::Statement;
