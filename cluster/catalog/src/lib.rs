//! System catalogue as in PostgreSQL 15: `pg_catalog`, `information_schema` and their functions.
//!
//! Clients ask these relations which tables and columns exist. [`SystemTables`] answers from the
//! [`Catalog`](pyralog_sql::catalog::Catalog):
//!
//! | part | source |
//! |---|---|
//! | names, columns and types of all relations | `data/relations.txt`, exported from PostgreSQL |
//! | built-in types, functions, operators, casts | `data/rows.txt`, exported too |
//! | tables, columns, indexes, constraints, … of users | definitions, see `tables` |
//! | views, such as all of `information_schema` | `data/views.sql`, queries on the others |
//! | roles, settings, time zones | the [`Session`](pyralog_sql::Session) |
//!
//! Relations about what this database lacks, such as `pg_trigger`, exist and have no rows. Reading
//! any other relation without a source is an error.
//!
//! Invariants:
//! - an object has the same id in all relations, and keeps it as long as it exists. Defaults of
//!   columns and labels of enum types are numbered instead;
//! - rows that follow from definitions are built when a query first needs them, and live as long as
//!   that version of the catalogue. So their memory is proportional to the definitions.
//!
//! Differences from PostgreSQL 15:
//! - statistics are not collected, as with `track_counts = off`;
//! - `pg_class`, `pg_type` and `pg_proc` have only what exists here. Relations of the system have no
//!   indexes;
//! - row types have the ids of their tables, and no arrays;
//! - expressions are text, not trees: `pg_attrdef.adbin`, `pg_constraint.conbin` and similar columns.

mod constant;
mod definition;
mod functions;
mod index;
mod layout;
mod reference;
mod size;
mod system;
mod tables;
mod value;
mod views;

pub use system::SystemTables;
pub use tables::setting_description;
