//! Statements that write and define have the effects of PostgreSQL 15.
//!
//! `testdata/writes/cases.txt` has statements with PostgreSQL's answers; `generate.rs` and `mixed.rs`
//! create many more. `oracle.rs` records the answers. `suites.rs` runs tests that others wrote.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod cases;
mod clauses;
mod clients;
mod generate;
mod mixed;
mod oracle;
mod random;
mod session;
mod sessions;
mod shared;
mod suites;
