//! Options of definitions that both syntax trees and the compiled form of shared databases contain.

use borsh::{BorshDeserialize, BorshSerialize};

/// Action on rows whose referenced row changes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum ReferentialAction {
    /// The statement fails, unless another change repairs the reference.
    #[default]
    NoAction,
    /// The statement fails.
    Restrict,
    /// The rows change or are deleted too.
    Cascade,
    /// The columns become NULL.
    SetNull,
    /// The columns get their defaults.
    SetDefault,
}

/// Moment at which a constraint is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Deferral {
    /// After each statement.
    #[default]
    NotDeferrable,
    /// After each statement, unless the transaction defers it.
    InitiallyImmediate,
    /// At the commit.
    InitiallyDeferred,
}

/// Rule for changes of the schema, the members and the privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum SchemaChanges {
    /// More than half of the owners must send the same change.
    ByVote,
    /// Changes need no vote, only the usual privileges.
    ByOwner,
}
