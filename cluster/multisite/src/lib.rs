//! Gossip replication: independent databases accept writes to the same tables, and converge.
//!
//! Each database is a *site*. Its [`Agent`] is an SQL client: it writes to its own database, and reads
//! those of its peers. The replicated state is in the schema `pyralog_gossip` of each database.
//!
//! # Path of a change
//!
//! | step | function | file |
//! |---|---|---|
//! | 1. a client commits; the agent reads the record | `Connection::records` | `sql/store.rs` |
//! | 2. it stamps the columns that changed | `capture` | `protocol/transaction.rs` |
//! | 3. the agent of a peer compares version vectors, and fetches the row | `pull` | `protocol/pull.rs` |
//! | or it finds the row by its Merkle tree | `Repair::step` | `protocol/repair.rs` |
//! | 4. it merges the row, column by column | `Row::merge` | `protocol/row.rs` |
//! | 5. it writes the result to its table | `merge` | `protocol/transaction.rs` |
//!
//! # Invariants
//!
//! - Sites that have merged the same changes have the same rows, in whichever order they got them.
//! - A committed change reaches each site that is connected, directly or through others. Only a
//!   concurrent or later write to the same column, or a delete of the row, replaces it.
//! - A deleted key returns only by an insert at a site where it was deleted.
//! - An agent has no state of its own. It may stop at any time, and several may run for a site.
//!
//! # Failure model
//!
//! Databases and agents crash, connections fail, and clocks differ by up to a minute. Sites trust each
//! other: a peer can write any row of the replicated tables. There is no order among the transactions
//! of different sites, and a peer may show a transaction in part for a while.

mod agent;
mod error;
mod protocol;
mod sql;

pub use agent::{Agent, Event, Status, check_site, init, status};
pub use error::MultisiteError;
pub use sql::TableSpec;
