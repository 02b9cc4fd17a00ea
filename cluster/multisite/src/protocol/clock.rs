//! Hybrid logical clocks and version vectors.

use std::collections::BTreeMap;
use std::time::Duration;

use borsh::{BorshDeserialize, BorshSerialize};

/// Maximum clock skew of an accepted timestamp. Too low: ordinary clock skew stops
/// replication. Too high: a site with a fast clock wins conflicts for that long.
pub(crate) const CLOCK_DRIFT_MAX: Duration = Duration::from_mins(1);
/// Bits of the logical part of a timestamp.
const LOGICAL_BITS: u32 = 16;
/// Bound of milliseconds, in the year 6429. Timestamps fit a `bigint`.
const MILLIS_MAX: u64 = (1 << (63 - LOGICAL_BITS)) - 1;

/// Random id of a site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(crate) struct SiteId(pub(crate) i64);

/// Timestamp of a hybrid logical clock: milliseconds since 1970, then a logical counter.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub(crate) struct Time(pub(crate) u64);

impl Time {
    /// Converts a time since 1970.
    pub(crate) fn from_wall_clock(time: Duration) -> Self {
        let millis = u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self(millis.min(MILLIS_MAX) << LOGICAL_BITS)
    }

    /// Returns the time since 1970.
    pub(crate) fn to_wall_clock(self) -> Duration {
        Duration::from_millis(self.0 >> LOGICAL_BITS)
    }

    /// Returns the timestamp of an event that follows this one, and happened at `wall_clock`.
    pub(crate) fn next(self, wall_clock: Self) -> Self {
        wall_clock.max(Self(self.0 + 1))
    }

    /// Returns the timestamp for the values that a site had when it was set up at this time. It is below
    /// those of all writes since February 1970, and higher for older sites.
    pub(crate) fn for_imports(self) -> Self {
        Self(MILLIS_MAX.saturating_sub(self.0 >> LOGICAL_BITS))
    }
}

/// Time and origin of a write. The greater stamp wins a conflict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(crate) struct Stamp {
    pub(crate) time: Time,
    pub(crate) site: SiteId,
}

/// Version vector: the timestamp of the latest known change of each site.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct VersionVector(BTreeMap<SiteId, Time>);

impl VersionVector {
    /// Returns the entry of a site; zero if it has none.
    pub(crate) fn get(&self, site: SiteId) -> Time {
        self.0.get(&site).copied().unwrap_or_default()
    }

    /// Raises the entry of a site, unless it is higher.
    pub(crate) fn advance(&mut self, stamp: Stamp) {
        let time = self.0.entry(stamp.site).or_default();
        *time = stamp.time.max(*time);
    }

    pub(crate) fn stamps(&self) -> impl ExactSizeIterator<Item = Stamp> {
        self.0.iter().map(|(&site, &time)| Stamp { time, site })
    }
}
