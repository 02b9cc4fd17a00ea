//! System clocks.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use pyralog_consensus::Tick;
use pyralog_primitives::TimestampMs;

/// Access to the machine's clocks. Timeouts use the monotonic clock; block timestamps use
/// the wall clock, which people and time servers can set.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts a clock at tick 0.
    pub fn start() -> Self {
        Self {
            start: Instant::now(),
        }
    }

    /// Returns the time since the start, by the monotonic clock.
    pub fn tick(self) -> Tick {
        Tick::new(u64::try_from(self.start.elapsed().as_micros()).unwrap_or(u64::MAX))
    }

    /// Returns the duration until a tick.
    pub(crate) fn until(self, tick: Tick) -> Duration {
        Duration::from_micros(tick.get().saturating_sub(self.tick().get()))
    }

    /// Returns the current time, by the wall clock.
    pub fn now() -> TimestampMs {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH);
        // A clock before 1970 is behind every genesis time; block timestamps then follow
        // those of their parents.
        let millis = since_epoch.map_or(0, |duration| duration.as_millis());
        TimestampMs::new(u64::try_from(millis).unwrap_or(u64::MAX))
    }
}
