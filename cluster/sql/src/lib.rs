//! SQL as in PostgreSQL 15: definitions, expressions and queries, without any IO.
//!
//! | part | does |
//! |---|---|
//! | [`catalog`] | defines tables, indexes, types, views and sequences |
//! | [`expression`] | finds types, functions and operators, and evaluates them |
//! | [`query`] | prepares queries and runs them over a [`Storage`](pyralog_types::storage::Storage) |
//! | [`lock`] | names the locks that statements need |
//! | [`columnar`] | translates queries for an engine that reads columns |
//! | [`estimate`] | estimates rows and orders joins, for both engines |
//! | [`shared`] | executes the commands of databases that a chain orders |
//! | [`deparse`] | shows stored expressions and queries as PostgreSQL does |
//!
//! A statement gets its clock, settings, randomness and system tables from an [`Environment`], so
//! it has the same result on each machine.
//!
//! Values are in [`pyralog_types`]. `docs/src/spec/sql.md` lists the differences from PostgreSQL.

mod builtin;
pub mod catalog;
pub mod columnar;
pub mod ddl;
pub mod deparse;
pub mod estimate;
pub mod expression;
pub mod lock;
mod position;
mod privilege;
pub mod query;
mod session;
pub mod shared;
mod sql_type;
mod stack;
mod statement;
pub mod write;

pub use privilege::{Required, Route, SECRET_RELATIONS};
pub use pyralog_parser::ast::{
    CopyCommand, CopySource, CursorMove, DiscardTarget, DoBlock, DoStatement, ExceptionHandler,
    IsolationLevel, LockStrength, LockWait, SessionCommand, Syntax, TableLockMode,
    TransactionModes,
};
pub use pyralog_parser::{find_parameter, parse_statements, parse_statements_in};
pub use session::{
    ConnectedClient, CursorStatus, Environment, NoSystemRelations, Session, SettingInfo,
    StatementStatus, SystemCatalog, SystemRelation, VirtualRelation, VirtualRows,
};
pub use sql_type::{Field, SqlType, TypeModifier};
pub use statement::{
    CommandTag, PreparedStatement, StatementKind, StatementResult, execute, insert_rows,
    prepare_arguments, prepare_statement,
};
