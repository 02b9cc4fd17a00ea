//! SQL as in PostgreSQL 15: values, definitions, expressions and queries, without any IO.
//!
//! | part | does |
//! |---|---|
//! | [`catalog`] | defines tables, indexes, types, views and sequences |
//! | [`expression`] | finds types, functions and operators, and evaluates them |
//! | [`query`] | prepares queries and runs them over a [`query::Storage`] |
//! | [`columnar`] | translates queries for an engine that reads columns |
//! | [`command`] | describes writes |
//! | [`shared`] | executes the commands of databases that a chain orders |
//! | [`deparse`] | shows stored expressions and queries as PostgreSQL does |
//!
//! A statement gets its clock, settings, randomness and system tables from an [`Environment`], so
//! it has the same result on each machine.
//!
//! # Values
//!
//! A value of a [`ColumnType`] is a [`Datum`]. It has three forms outside of memory:
//!
//! | form | functions | properties |
//! |---|---|---|
//! | text | [`ColumnType::parse`], `Display` of [`Datum`] | as PostgreSQL 15 with default settings |
//! | cell | [`encode_cell`], [`decode_cell`] | stored and hashed; each value has one cell |
//! | key | [`KeyBuilder`] | sorts like `ORDER BY`; equal values have one key |
//!
//! The order of [`Datum`] is that of PostgreSQL's B-tree indexes, with the collation `C`.
//!
//! Invariants:
//! - no other bytes than the cell of a value decode to it;
//! - keys sort as the values they were made of, and no key is a prefix of another key of
//!   the same columns;
//! - text, bytes and keys from outside never cause a panic, and memory stays proportional to
//!   their length.
//!
//! `docs/src/spec/rows.md` specifies cells and keys byte by byte. Proofs contain their
//! hashes, so neither may ever change.
//!
//! Failure model: the crate does no IO. Invalid text is an [`InputError`] with an SQLSTATE;
//! an invalid cell or key means that the store is corrupt.
//!
//! Differences from PostgreSQL 15:
//! - `now`, `today`, `tomorrow` and `yesterday` need an [`Environment`];
//! - timestamps end with the year 294246, 30 years earlier, because they count from 1970;
//! - `jsonb` nests at most [`JSONB_DEPTH_MAX`] levels;
//! - floating-point numbers have no hexadecimal form.
//!
//! `docs/src/spec/sql.md` has those of expressions and queries.

mod array;
mod bytea;
pub mod catalog;
mod cell;
mod character;
mod column_type;
pub mod columnar;
pub mod command;
mod datetime;
mod datum;
pub mod definition;
pub mod deparse;
mod enumeration;
mod error;
pub mod expression;
mod float;
mod input;
mod integer;
mod jsonb;
mod key;
mod modifier;
mod numeric;
mod position;
mod privilege;
pub mod query;
mod session;
pub mod shared;
mod sql_error;
mod sql_type;
mod stack;
mod statement;
mod syntax;
mod uuid;
pub mod write;

pub use array::{Array, ArrayError, Dimension};
pub use cell::{CellError, decode_cell, encode_cell};
pub use character::{NulCharacter, Text};
pub use column_type::{ColumnType, ElementType};
pub use datetime::{Date, Interval, Time, TimeZone, Timestamp, ZoneOffset};
pub use datum::Datum;
pub use enumeration::{EnumError, EnumLabel, EnumType};
pub use error::{Excerpt, InputError, SqlState};
pub use jsonb::{JSONB_DEPTH_MAX, Jsonb, JsonbArray, JsonbNumber, JsonbObject, JsonbTooDeep};
pub use key::{
    ColumnOrder, IndexId, KeyBuilder, KeyError, KeyLayout, cell_text, key_column_text, parse_cell,
    prefix_end, scalar_type, split_key_column,
};
pub use modifier::{CharacterLimit, NumericModifier, SecondsPrecision};
pub use numeric::{NUMERIC_INTEGER_DIGITS_MAX, NUMERIC_SCALE_MAX, Numeric, NumericOverflow};
pub use session::{
    ConnectedClient, Environment, NoSystemRelations, Session, SystemCatalog, SystemRelation,
    VirtualRelation, VirtualRows,
};
pub use sql_error::{ErrorObject, SqlError};
pub use sql_type::{Field, SqlType, TypeModifier};
pub use statement::{
    CommandTag, PreparedStatement, StatementKind, StatementResult, execute, insert_rows,
    prepare_statement,
};
pub use syntax::{
    CopyCommand, CopySource, CursorMove, DiscardTarget, DoBlock, DoStatement, ExceptionHandler,
    IsolationLevel, LockStrength, LockWait, SessionCommand, Syntax, TransactionModes,
    find_parameter, parse_statements,
};
pub use uuid::Uuid;
