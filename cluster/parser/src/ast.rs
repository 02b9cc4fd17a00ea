//! Syntax trees.
//!
//! The trees have the shape of PostgreSQL's raw parse trees: parentheses are gone, names are folded and
//! truncated, and special syntax such as `SUBSTRING(… FROM …)` is a call. They own their data.
//!
//! Invariant: a tree has a field for each clause that was not refused, so its consumer must use every field.

#![expect(
    missing_docs,
    reason = "most fields and variants have the names of their keywords"
)]

mod alter;
mod block;
mod ddl;
mod expression;
mod query;
mod role;
mod session;
mod statement;
mod table;
mod tuning;
mod write;

pub use self::{
    alter::*, block::*, ddl::*, expression::*, query::*, role::*, session::*, statement::*,
    table::*, tuning::*, write::*,
};

/// Position of a token in the text of a client, in characters from 1.
///
/// All positions are equal, so trees compare by their structure.
#[derive(Clone, Copy, Debug, Default)]
pub struct Position(pub(crate) u32);

impl Position {
    /// Position in a text that no client sent, such as the query of a view.
    pub const NONE: Self = Self(0);

    /// Returns the number for [`SqlError::at_position`](pyralog_types::SqlError::at_position); 0 if there is none.
    pub fn get(self) -> u64 {
        self.0.into()
    }
}

impl PartialEq for Position {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Position {}

/// Value with its position.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Located<T> {
    pub value: T,
    pub position: Position,
}
