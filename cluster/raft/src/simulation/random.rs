//! Random choices of a simulation.

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pyralog_seeds::{Rng, Seed};

/// Generator that all tasks of a run share through clones.
#[derive(Clone)]
pub(crate) struct Random(Arc<Mutex<Rng>>);

impl Random {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Arc::new(Mutex::new(Rng::new(Seed::new(seed)))))
    }

    fn rng(&self) -> MutexGuard<'_, Rng> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a number below `end`, or 0.
    pub(crate) fn below(&self, end: usize) -> usize {
        self.rng().index(end)
    }

    /// Returns true in this percentage of the calls.
    pub(crate) fn percent(&self, percentage: usize) -> bool {
        self.below(100) < percentage
    }

    /// Returns a duration in a range of microseconds.
    pub(crate) fn micros(&self, range: Range<u64>) -> Duration {
        Duration::from_micros(self.rng().within(range))
    }

    /// Returns one of the items.
    pub(crate) fn choose<'a, T>(&self, items: &'a [T]) -> Option<&'a T> {
        items.get(self.below(items.len()))
    }
}
