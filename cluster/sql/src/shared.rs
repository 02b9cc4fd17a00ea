//! Shared databases: the chain orders their transactions, and their rows are part of its state.
//!
//! ```text
//! session    WriteSet ─ build_commit ─▶ SharedCommand ─ signed transaction ─▶ block
//! each node  SharedCommand ─ execute ─▶ changes of the state
//! reader     state ─ SharedStorage ─▶ rows for statements
//! ```
//!
//! A command has the new values of rows, and the text of definitions. Every node repeats the definitions,
//! checks the rows against types, constraints and privileges, and derives the index entries.
//!
//! Invariants:
//! - the result and the cost of [`execute()`] follow from its context, the command and the state. In
//!   particular, they do not depend on the [`CatalogCache`];
//! - all rows satisfy the validated constraints of their tables, whatever commands were sent;
//! - no command contains the plaintext of a private column.
//!
//! Failure model: the sender of a command may be malicious. A command that fails changes nothing.
//!
//! `docs/src/spec/shared.md` specifies the formats and rules.

mod build;
mod command;
mod execute;
mod members;
mod memory;
mod meter;
mod private;
mod proof;
mod schema;
mod state;

pub use self::build::{build_commit, build_create};
pub use self::command::{Commit, Definition, Read, RowWrite, SchemaChanges, SharedCommand, Step};
pub use self::execute::{
    CHANGE_BYTES_MAX, CHANGE_COUNT_MAX, CatalogCache, CommandContext, Effects, Outcome, execute,
};
pub use self::members::{MemberInfo, OWNERS, acting_role, list_members};
pub use self::memory::MemoryDatabase;
pub use self::private::{Disclosure, EncryptedValue, ReaderKey, ReaderSecret};
pub use self::proof::{ProvedCell, SharedProofError, SharedRow, SharedRowProof};
pub(crate) use self::schema::{check_stored_function, define, parse_stored_literal};
pub use self::state::{
    DatabaseReader, Metadata, RowState, SharedStorage, load_shared_catalog, read_schema, table_of,
};
