//! Shared databases, on the side of senders and readers. [`pyralog_tables`] has the rules of validators.
//!
//! ```text
//! sender   definition ─ compile ─▶ changes of objects ─┐
//!          WriteSet ─────────────▶ changes of rows ────┴ build_commit ─▶ SharedCommand
//! reader   CompiledCatalog ─ load ─▶ Catalog;  state ─ SharedStorage ─▶ rows
//! people   SharedCommand ─ print_steps ─▶ SQL
//! ```
//!
//! The engine runs a definition as in a local database, and compiles the difference that it has made.
//!
//! Invariant: each expression that a reader binds or a person reads was printed from the compiled form. Only the query
//! of a view is a text of its sender.
//!
//! Failure model: nothing here is part of consensus. After a defect, validators refuse the command, or it prints as
//! what it does.

mod build;
mod compile;
mod load;
mod memory;
mod print;
mod storage;

use pyralog_tables::unsupported;
use pyralog_types::{SqlError, SqlState};

pub use self::build::{build_commit, build_create};
pub(crate) use self::compile::define;
pub use self::compile::{compile_expression, compile_sequence};
pub use self::load::load_shared_catalog;
pub use self::memory::MemoryDatabase;
pub use self::print::{print_expression, print_steps};
pub use self::storage::SharedStorage;
use crate::catalog::{Catalog, ObjectId, View};
use crate::expression::signature::{Function, Volatility};

/// Reports whether another member may have written the query of a view.
pub(crate) fn is_shared_view(view: &View, catalog: &Catalog) -> bool {
    catalog.is_shared() && view.id >= ObjectId::FIRST_USER && !view.id.is_temporary()
}

/// Checks a relation that a view reads. Its owner must not make others decrypt what it cannot read itself.
pub(crate) fn check_view_source(
    view: &View,
    relation: ObjectId,
    catalog: &Catalog,
) -> Result<(), SqlError> {
    let owner = catalog.access(view.id).owner;
    match catalog.table(relation) {
        Some(table)
            if catalog
                .private_columns(table)
                .any(|(_, readers)| !catalog.has_privileges_of(owner, readers)) =>
        {
            let message = format!(
                "the owner of view \"{}\" may not read the private columns of table \"{}\"",
                view.name, table.name
            );
            Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message))
        }
        _ => Ok(()),
    }
}

/// Checks a function in a view. Other members call it with their own rights and keys.
pub(crate) fn check_view_function(function: &Function) -> Result<(), SqlError> {
    let is_allowed = match function.name {
        "random" | "gen_random_uuid" | "clock_timestamp" => true,
        "current_setting" => false,
        _ => function.volatility != Volatility::Volatile,
    };
    is_allowed
        .then_some(())
        .ok_or_else(|| unsupported(format!("{}() in a view", function.name)))
}
