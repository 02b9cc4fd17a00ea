//! Time of an engine.

use pyralog_primitives::{DurationMs, TimestampMs};

/// The current time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Now {
    /// Monotonic time.
    pub tick: Tick,
    /// Wall-clock time.
    pub time: TimestampMs,
}

/// Microseconds since the engine started, by a monotonic clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Tick(u64);

impl Tick {
    /// Creates a tick from microseconds since the start.
    pub const fn new(micros: u64) -> Self {
        Self(micros)
    }

    /// Returns the microseconds since the start.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the tick that is a duration later.
    #[must_use]
    pub const fn after(self, duration: DurationMs) -> Self {
        Self(self.0.saturating_add(duration.get().saturating_mul(1_000)))
    }
}
