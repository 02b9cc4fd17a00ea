//! Tests of the public interface of the crate.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod cases;
mod decoding;
mod errors;
mod golden;
mod hashing;
mod hostile;
mod membership;
mod support;
mod writing;
