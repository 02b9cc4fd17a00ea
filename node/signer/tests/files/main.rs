//! Tests of the real file: content, locking and power losses.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod behaviour;
#[cfg(target_os = "linux")]
mod power_cuts;
