//! Queries have the results of PostgreSQL 15.
//!
//! The files in `testdata/queries` have statements with PostgreSQL's answers; see `record.rs`.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod clients;
mod extremes;
mod generate;
mod hostile;
mod prepared;
mod record;
mod recorded;
