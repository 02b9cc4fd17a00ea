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
use pyralog_types::SqlError;

pub use self::build::{build_commit, build_create};
pub(crate) use self::compile::define;
pub use self::compile::{compile_expression, compile_sequence};
pub use self::load::load_shared_catalog;
pub use self::memory::MemoryDatabase;
pub use self::print::{print_expression, print_steps};
pub use self::storage::SharedStorage;
use crate::expression::signature::{Function, Volatility};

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
