//! Tests of the ID service: issuing rules under simulated faults, its directory, and simulated
//! power failures.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(
    clippy::cast_possible_truncation,
    reason = "the numbers in tests are small"
)]

mod clock;
mod directory;
mod ids;

#[cfg(target_os = "linux")]
mod power_failure;
mod simulation;

use std::path::Path;

use pyralog_obelisk::{BatchSize, Obelisk, OpenError, WorkerId};

use clock::ManualClock;

fn worker(id: u16) -> WorkerId {
    WorkerId::new(id).unwrap()
}

fn size(count: u32) -> BatchSize {
    BatchSize::new(count).unwrap()
}

fn open(dir: &Path, id: u16, clock: &ManualClock) -> Result<Obelisk, OpenError> {
    Obelisk::open(dir, worker(id), Box::new(clock.clone()))
}

/// Runs a future without timers or network, which waits for the sync thread only.
fn wait_for<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().build();
    runtime.unwrap().block_on(future)
}
