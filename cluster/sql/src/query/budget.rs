//! Limits of a statement: work, memory, and the interval of cancellation checks.
//!
//! | memory | reserved | limit |
//! |---|---|---|
//! | rows that a plan node keeps | while its [`Reservation`] exists | statement and pool |
//! | large values that are computed or read | while any row or expression has them | statement and pool |
//! | scratch space of a function | during the call | pool |

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use pyralog_types::size::row_bytes;
use pyralog_types::{Datum, MemoryPool, PoolShare, SqlError, SqlState};

use super::intermediates::Intermediates;

/// Limits of an execution.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum work: about one unit for each row that a plan node handles, for each function call, and
    /// for 64 bytes of its arguments and result.
    /// Too low: large reports end with an error. Too high: one statement keeps a processor busy.
    pub work_units: usize,
    /// Maximum memory for sorted, grouped and joined rows; as much again for intermediate values. Too low: as
    /// above. Too high: a few statements take the memory of the node.
    pub memory_bytes: usize,
    /// Maximum length of a value that a function creates. Too low: documents cannot be built. Too
    /// high: one call takes much memory.
    pub value_bytes: usize,
    /// Memory that the statement shares with others.
    pub pool: Option<MemoryPool>,
    /// Whether a call is charged for its worst case, because nothing can cancel it.
    pub is_metered: bool,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            work_units: 1_000_000_000,
            memory_bytes: 256 << 20,
            value_bytes: 64 << 20,
            pool: None,
            is_metered: false,
        }
    }
}

/// Steps after which a statement asks whether it is canceled. Too low: short statements hand over their thread. Too
/// high: cancellation is late.
const STEPS_BETWEEN_CHECKS: usize = 1 << 15;
/// Bytes of a value that count as one unit of work.
pub(crate) const BYTES_PER_UNIT: usize = 64;
/// Size from which an intermediate value is reserved. Too low: queries are slower. Too high: a statement with many
/// expressions takes memory that nobody counts.
const RESERVED_BYTES_MIN: usize = 2 << 10;
/// Copies of its result that a function may have at once: a buffer that doubles, and the value.
const SCRATCH_COPIES: usize = 3;
/// Unused capacity of a row and of its collection. Only the pool counts it.
const ROW_SLACK_BYTES: usize = 96;

/// Rest of the limits of an execution.
#[derive(Debug)]
pub(crate) struct Budget {
    work: Cell<usize>,
    /// Steps since the last cancellation check: units of work, and estimates that do not count as work.
    steps: Cell<usize>,
    intermediates: RefCell<Intermediates>,
    scratch: RefCell<Option<PoolShare>>,
    memory: Arc<AtomicUsize>,
    limits: Limits,
}

/// Memory that a plan node has reserved. It is free again when this value is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    memory: Arc<AtomicUsize>,
    bytes: usize,
    limit: usize,
    share: Option<PoolShare>,
}

pub(super) fn exceeded(what: &str, limit: usize) -> SqlError {
    let message = format!("statement exceeds the limit of {limit} {what}");
    SqlError::new(SqlState::LIMIT_EXCEEDED, message)
}

impl Budget {
    pub(crate) fn new(limits: Limits) -> Self {
        Self {
            work: Cell::new(0),
            steps: Cell::new(0),
            intermediates: RefCell::default(),
            scratch: RefCell::default(),
            memory: Arc::default(),
            limits,
        }
    }

    /// Reports whether costs must be those of the worst case.
    pub(crate) fn is_metered(&self) -> bool {
        self.limits.is_metered
    }

    pub(crate) fn set_work_limit(&mut self, units: usize) {
        self.limits.work_units = units;
    }

    /// Charges work.
    #[inline]
    pub(crate) fn charge(&self, units: usize) -> Result<(), SqlError> {
        let work = self.work.get().saturating_add(units);
        self.work.set(work);
        if work > self.limits.work_units {
            return Err(exceeded("units of work", self.limits.work_units));
        }
        Ok(())
    }

    /// Counts steps, and reports whether it is time to ask the session if the statement is canceled.
    #[inline]
    pub(crate) fn advance(&self, steps: usize) -> bool {
        let steps = self.steps.get().saturating_add(steps);
        let is_due = steps >= STEPS_BETWEEN_CHECKS;
        self.steps.set(if is_due { 0 } else { steps });
        is_due
    }

    /// Reserves the memory of a value of this size until the statement drops its last clone.
    #[inline]
    pub(crate) fn track(&self, datum: &Datum, bytes: usize) -> Result<(), SqlError> {
        if bytes < RESERVED_BYTES_MIN {
            return Ok(());
        }
        self.intermediates
            .borrow_mut()
            .track(datum, bytes, &self.limits)
    }

    /// Reserves the space in which the running function builds a result of this size.
    pub(crate) fn reserve_scratch(&self, bytes: usize) -> Result<(), SqlError> {
        if bytes < RESERVED_BYTES_MIN {
            return Ok(());
        }
        if bytes > self.limits.memory_bytes {
            return Err(exceeded("bytes of memory", self.limits.memory_bytes));
        }
        if let Some(pool) = &self.limits.pool {
            let mut share = self.scratch.take().unwrap_or_else(|| pool.share());
            let missing = bytes
                .saturating_mul(SCRATCH_COPIES)
                .saturating_sub(share.bytes());
            self.intermediates.borrow_mut().sweep_if_due(missing);
            share.grow(missing)?;
            self.scratch.replace(Some(share));
        }
        Ok(())
    }

    /// Releases the scratch space after a call.
    #[inline]
    pub(crate) fn release_scratch(&self) {
        *self.scratch.borrow_mut() = None;
    }

    /// Returns an error if a value is too long.
    pub(crate) fn check_value(&self, bytes: usize) -> Result<(), SqlError> {
        if bytes > self.limits.value_bytes {
            let message = "requested length too large";
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        Ok(())
    }

    /// Reserves memory.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<Reservation, SqlError> {
        let mut reservation = Reservation {
            memory: Arc::clone(&self.memory),
            bytes: 0,
            limit: self.limits.memory_bytes,
            share: self.limits.pool.as_ref().map(MemoryPool::share),
        };
        reservation.add(bytes)?;
        Ok(reservation)
    }
}

impl Reservation {
    /// Reserves more memory.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), SqlError> {
        self.add_with_slack(bytes, 0)
    }

    fn add_with_slack(&mut self, bytes: usize, slack_bytes: usize) -> Result<(), SqlError> {
        self.bytes += bytes;
        let used = self.memory.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if used > self.limit {
            return Err(exceeded("bytes of memory", self.limit));
        }
        match &mut self.share {
            Some(share) => share.grow(bytes + slack_bytes),
            None => Ok(()),
        }
    }

    /// Reserves memory for a row.
    pub(crate) fn add_row(&mut self, row: &[Datum]) -> Result<(), SqlError> {
        self.add_with_slack(row_bytes(row) + size_of::<Vec<Datum>>(), ROW_SLACK_BYTES)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_share_the_memory_of_a_pool() {
        let pool = MemoryPool::new(100);
        let limits = Limits {
            pool: Some(pool.clone()),
            ..Limits::default()
        };
        let first = Budget::new(limits.clone()).reserve(60).unwrap();
        let second = Budget::new(limits);
        let error = second.reserve(60).unwrap_err();
        assert_eq!(error.state(), SqlState::OUT_OF_MEMORY);
        assert_eq!(pool.used(), 60);
        drop(first);
        let share = second.reserve(60).unwrap();
        assert_eq!(pool.used(), 60);
        drop(share);
        let mut share = pool.share();
        share.resize(70).unwrap();
        let copy = share.clone();
        assert_eq!(pool.used(), 140);
        share.resize(10).unwrap();
        drop(copy);
        assert_eq!(pool.used(), 10);
    }
}
