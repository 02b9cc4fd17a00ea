//! Queries have the same rows in both engines, and in PostgreSQL 15.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

#[path = "../../../sql/tests/queries/database.rs"]
mod database;
mod generated;
mod run;
#[path = "../../../sql/tests/queries/server.rs"]
mod server;
mod tpch;
mod tpch_data;
