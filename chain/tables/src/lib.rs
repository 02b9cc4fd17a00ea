//! Rules of shared databases, whose transactions the chain orders and whose rows are part of its state.
//!
//! The SQL engine of the sender compiles a transaction to a [`SharedCommand`]: new values of rows, and changes of the
//! catalogue in a typed [`form`]. This crate has no parser or planner.
//!
//! | step | function | file |
//! |---|---|---|
//! | decode, check membership and reads | [`execute()`] | `execute.rs` |
//! | check the changed catalogue | `CompiledCatalog::new` | `catalog.rs` |
//! | check privileges, rebuild indexes | `Transaction::define` | `execute/define.rs` |
//! | check rows, derive index entries | `Transaction::write_rows` | `execute/rows.rs` |
//! | interpret expressions | `Program::evaluate` | `expression/evaluate.rs` |
//! | count votes | `Vote::cast` | `vote.rs` |
//!
//! Invariants:
//! - the result and the cost of [`execute()`] follow from its context, the command and the state. In particular, they
//!   do not depend on the [`CatalogCache`];
//! - all rows satisfy the validated constraints of their tables, and have exactly their index entries;
//! - time is proportional to the charged compute, and memory is bounded;
//! - no command contains the plaintext of a private column.
//!
//! Failure model: the sender of a command may be malicious. A command that fails changes nothing. A panic is a defect,
//! and nothing catches it.
//!
//! `docs/src/spec/shared.md` and `docs/src/spec/compiled-form.md` specify the formats and rules.

mod absence;
mod catalog;
mod command;
mod error;
mod execute;
mod expression;
pub mod form;
mod meter;
mod overlay;
mod private;
mod proof;
mod sequence;
mod state;
mod value;
mod vote;

pub use self::absence::{AbsenceProof, AbsentKey};
pub use self::catalog::{CompiledCatalog, OWNERS, Objects};
pub use self::command::{Commit, Definition, FORM_VERSION, Read, RowWrite, SharedCommand, Step};
pub use self::error::unsupported;
pub use self::execute::{CatalogCache, CommandContext, Effects, Outcome, execute};
pub use self::expression::NODE_COUNT_MAX;
pub use self::overlay::{CHANGE_BYTES_MAX, CHANGE_COUNT_MAX};
pub use self::private::{Disclosure, EncryptedValue, ReaderKey, ReaderSecret};
pub use self::proof::{ProvedCell, SharedProofError, SharedRow, SharedRowProof};
pub use self::sequence::Counter;
pub use self::state::{
    DatabaseReader, Metadata, RowState, TableState, read_reader_key, read_schema, table_of,
};
pub use self::vote::Vote;
pub use pyralog_types::SchemaChanges;
