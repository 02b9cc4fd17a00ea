//! Tests of the engine for chains with forks.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]
#![allow(
    clippy::cast_precision_loss,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "statistics over small numbers"
)]

mod fixtures;
mod mining;
mod network;
mod retarget;
mod seeds;
mod stake;
