//! Queries have the same rows in both engines, and in PostgreSQL 15.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod generated;
mod run;
mod tpch;
