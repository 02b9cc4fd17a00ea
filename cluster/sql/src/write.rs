//! Writes: from statements to the changes that a transaction commits.
//!
//! ```text
//! statement ─ bind ─▶ BoundWrite ─ run ─▶ WriteSet ─ to_parts ─▶ Command ─▶ partition
//!                                            ▲
//!                     later statements read it over the snapshot: WriteSet::over
//! ```
//!
//! A statement first finds all rows that it changes, then changes them one by one, and then checks
//! foreign keys. So it never sees its own changes.
//!
//! Locks and conditions share the work. A session locks what a statement names in
//! [`WriteSet::locks`], so that transactions wait for each other instead of failing. The conditions
//! of the command decide at the commit, also if locks were lost.

mod bind;
mod check;
mod deferred;
mod errors;
mod explain;
mod merged;
mod read_set;
mod rewrite;
mod row;
mod rules;
mod run;
mod scan;
mod schema;
mod truncate;
mod write_set;
mod writer;

pub use self::deferred::{check_deferred, set_constraints};
pub use self::merged::MergedStorage;
pub use self::read_set::{ReadSet, RecordedStorage};
pub use self::write_set::{
    CommandParts, LockPurpose, LockState, Origin, RowLock, Savepoint, WriteSet,
};
pub(crate) use self::{
    bind::{BoundWrite, bind_write},
    row::{decode_row, encode_row},
    rules::{TableRules, bind_rule, find_parent_key, find_table},
    run::{BoundCopy, bind_copy},
    schema::table_schema,
    truncate::truncate,
    write_set::{ChangedRow, OnCommit},
    writer::Writer,
};
