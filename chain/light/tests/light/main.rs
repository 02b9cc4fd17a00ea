//! Tests of the light client against generated chains.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod attacks;
mod fixtures;
mod model_traces;
mod skipping;
mod timestamps;
mod witnesses;
