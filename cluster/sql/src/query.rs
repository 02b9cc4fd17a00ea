//! Queries: from SQL text to rows.
//!
//! ```text
//! prepare   text ─ parse ─▶ syntax tree ─ bind ─▶ Plan ─ optimize ─▶ Plan   once
//! Prepared::open   parameters ─▶ Portal                                     for each execution
//! Portal::next     Storage ─ cursors ─▶ rows                                one by one
//! ```
//!
//! - `bind` resolves names and types and creates a plan that follows the syntax;
//! - `optimize` moves conditions to the tables, chooses keys and indexes, and orders joins;
//! - `execute` has a cursor for each node of a plan. A cursor returns one row at a time, so `LIMIT`
//!   stops everything below it.
//!
//! A [`Prepared`] statement is immutable and can be shared between threads. A [`Portal`] keeps no
//! reference to the storage: each call gets the [`Environment`](crate::Environment), so it can wait in a session
//! while the client reads.
//!
//! # Bounds
//!
//! Statements are hostile. The parser and the binder limit nesting, and each execution has
//! [`Limits`] for its work and memory, which end it with an error. A statement never panics and
//! never takes memory without having reserved it.

mod as_of;
mod bind;
mod budget;
mod execute;
mod explain;
mod intermediates;
mod key_ranges;
mod memory_storage;
mod optimize;
pub(crate) mod plan;
mod prepare;
mod run;
mod scope;

pub(crate) use self::as_of::PointInTime;
pub(crate) use self::bind::{
    BoundQuery, CHANGE_COLUMN_COUNT, Context, CteScope, Locking, OutputColumn, ResolvedNames,
    bind_columns, bind_subquery, history_table_mut, output_name, project_sets, resolve_names,
    table_columns,
};
pub use self::budget::Limits;
pub(crate) use self::budget::{BYTES_PER_UNIT, Reservation};
pub(crate) use self::execute::sort_by;
pub(crate) use self::explain::{ExplainOptions, Explainer, Node};
pub(crate) use self::key_ranges::key_ranges;
pub use self::memory_storage::MemoryStorage;
pub(crate) use self::optimize::{
    measure, measure_expression, optimize_bounded, optimize_expression,
};
pub use self::plan::Plan;
pub(crate) use self::plan::{Cte, Frame, SYSTEM_COLUMN_COUNT, SetOperation, SortKey, Values};
pub use self::prepare::{
    AssignmentTarget, BoundExpression, Portal, Prepared, ResultColumn, bind_expression, prepare,
    prepare_assignment, prepare_query, prepare_view,
};
pub(crate) use self::prepare::{bind_unoptimized, prepare_new_view};
pub use self::run::Run;
pub(crate) use self::scope::{Level, Scope, ScopeColumn, ScopeRelation};
