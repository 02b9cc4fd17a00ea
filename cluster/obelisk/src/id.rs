//! Scarab ids, and batches of them.
//!
//! ```text
//! 63            23 22      13 12         0
//! milliseconds: 41 worker: 10 sequence: 13
//! ```

use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::clock::ScarabTime;

const SEQUENCE_BITS: u32 = 13;
const WORKER_BITS: u32 = 10;
const SEQUENCE_MAX: u64 = (1 << SEQUENCE_BITS) - 1;
const WORKER_MAX: u16 = (1 << WORKER_BITS) - 1;

/// Id of a worker, 0 to 1023. Unique in the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct WorkerId(u16);

impl WorkerId {
    /// Creates an id; `None` above 1023.
    pub const fn new(id: u16) -> Option<Self> {
        if id <= WORKER_MAX {
            Some(Self(id))
        } else {
            None
        }
    }

    /// Returns the id as an integer, 0 to 1023.
    pub const fn get(self) -> u16 {
        self.0
    }
}

impl fmt::Display for WorkerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// 64-bit id, unique in a cluster and roughly ordered by time.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize,
)]
pub struct ScarabId(u64);

impl ScarabId {
    /// Creates an id from an integer. All integers are valid.
    pub const fn new(id: u64) -> Self {
        Self(id)
    }

    /// Returns the id as an integer, for a `bigint` column.
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Returns the time in the id, which may be up to 10 seconds ahead of the time of
    /// issue.
    pub const fn time(self) -> ScarabTime {
        ScarabTime::new(self.0 >> (WORKER_BITS + SEQUENCE_BITS))
    }

    /// Returns the worker that issued the id.
    pub fn worker(self) -> WorkerId {
        let id = (self.0 >> SEQUENCE_BITS) & u64::from(WORKER_MAX);
        WorkerId(u16::try_from(id).expect("the mask leaves 10 bits"))
    }

    /// Returns the next id of the same worker: after the last sequence number, the time
    /// advances.
    const fn next(self) -> Self {
        if self.0 & SEQUENCE_MAX == SEQUENCE_MAX {
            let next_time = 1 << (WORKER_BITS + SEQUENCE_BITS);
            Self((self.0 & !SEQUENCE_MAX).wrapping_add(next_time))
        } else {
            Self(self.0 + 1)
        }
    }
}

impl fmt::Display for ScarabId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Time and sequence number of an id, as one number. The sequence carries into the time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tick(u64);

impl Tick {
    pub(crate) const fn first_of(time: ScarabTime) -> Self {
        Self(time.get() << SEQUENCE_BITS)
    }

    pub(crate) fn plus(self, count: BatchSize) -> Self {
        Self(self.0 + u64::from(count.get()))
    }

    pub(crate) const fn time(self) -> ScarabTime {
        ScarabTime::new(self.0 >> SEQUENCE_BITS)
    }

    /// Returns the time rounded up: the earliest high-water mark above all earlier ticks.
    pub(crate) const fn end_time(self) -> ScarabTime {
        ScarabTime::new(self.0.div_ceil(1 << SEQUENCE_BITS))
    }

    pub(crate) fn id(self, worker: WorkerId) -> ScarabId {
        let (time, sequence) = (self.0 >> SEQUENCE_BITS, self.0 & SEQUENCE_MAX);
        let time_and_worker = time << WORKER_BITS | u64::from(worker.get());
        ScarabId(time_and_worker << SEQUENCE_BITS | sequence)
    }
}

/// Number of ids in one request: 1 to 65,536.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize)]
pub struct BatchSize(u32);

impl BatchSize {
    /// Size of a batch with a single id.
    pub const ONE: Self = Self(1);
    /// Maximum size: a worker issues as many Scarab ids in 8 ms. Too low: bulk loads need
    /// many requests. Too high: one request uses up the reserved numbers.
    pub const MAX: Self = Self(65_536);

    /// Creates a size; `None` for 0 and above the maximum.
    pub const fn new(count: u32) -> Option<Self> {
        if count >= 1 && count <= Self::MAX.0 {
            Some(Self(count))
        } else {
            None
        }
    }

    /// Returns the size, 1 to 65,536.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl BorshDeserialize for BatchSize {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        let count = u32::deserialize_reader(reader)?;
        Self::new(count).ok_or_else(|| std::io::ErrorKind::InvalidData.into())
    }
}

/// Consecutive ids of one worker, as an iterator.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ScarabBatch {
    next: ScarabId,
    remaining: u32,
}

impl ScarabBatch {
    pub(crate) const fn new(first: ScarabId, size: BatchSize) -> Self {
        Self {
            next: first,
            remaining: size.get(),
        }
    }
}

impl Iterator for ScarabBatch {
    type Item = ScarabId;

    fn next(&mut self) -> Option<ScarabId> {
        self.remaining = self.remaining.checked_sub(1)?;
        let id = self.next;
        self.next = id.next();
        Some(id)
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        let remaining = self.remaining as usize;
        (remaining, Some(remaining))
    }
}

impl ExactSizeIterator for ScarabBatch {}
