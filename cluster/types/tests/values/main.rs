//! Tests of types, text forms, cells and keys.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod golden;
mod memcomparable;
mod postgres;
mod properties;
mod samples;
