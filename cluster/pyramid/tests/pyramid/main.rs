//! Tests of the public interface of the pyramid.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(
    clippy::cast_possible_truncation,
    reason = "the numbers in tests are small"
)]

mod anchors;
mod archive;
mod crashes;
mod errors;
mod kill;
mod model;
mod partitions;
mod table;
