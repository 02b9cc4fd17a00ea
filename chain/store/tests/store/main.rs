//! Tests of the public interface of the store.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(
    clippy::cast_possible_truncation,
    reason = "the numbers in tests are small"
)]

mod chain;
mod corruption;
mod crashes;
mod failure;
mod history;
mod kill;
mod model;
mod pruning;
mod replica;
mod snapshots;
