//! Limits of a statement.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use pyralog_types::{Datum, SqlError, SqlState};

/// Memory that all statements and transactions of a server share.
#[derive(Clone, Debug)]
pub struct MemoryPool(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    used: AtomicUsize,
    limit: usize,
}

impl MemoryPool {
    /// Creates a pool with this number of bytes.
    pub fn new(limit: usize) -> Self {
        let used = AtomicUsize::new(0);
        Self(Arc::new(Pool { used, limit }))
    }

    /// Returns the number of bytes in use.
    pub fn used(&self) -> usize {
        self.0.used.load(Ordering::Relaxed)
    }

    /// Returns a share of no bytes.
    pub(crate) fn share(&self) -> PoolShare {
        PoolShare {
            pool: self.clone(),
            bytes: 0,
        }
    }
}

/// Memory that a statement or transaction takes from a pool. It is free again when this value is
/// dropped. A clone takes as much again.
#[derive(Debug)]
pub(crate) struct PoolShare {
    pool: MemoryPool,
    bytes: usize,
}

impl PoolShare {
    /// Takes or returns memory, until the share has this size.
    pub(crate) fn resize(&mut self, bytes: usize) -> Result<(), SqlError> {
        let Pool { used, limit } = &*self.pool.0;
        if bytes <= self.bytes {
            used.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
            self.bytes = bytes;
            return Ok(());
        }
        let added = bytes - self.bytes;
        if used.fetch_add(added, Ordering::Relaxed) + added > *limit {
            used.fetch_sub(added, Ordering::Relaxed);
            let message = format!("out of memory: all sessions together may use {limit} bytes");
            return Err(SqlError::new(SqlState::OUT_OF_MEMORY, message));
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Clone for PoolShare {
    fn clone(&self) -> Self {
        self.pool.0.used.fetch_add(self.bytes, Ordering::Relaxed);
        Self {
            pool: self.pool.clone(),
            bytes: self.bytes,
        }
    }
}

impl Drop for PoolShare {
    fn drop(&mut self) {
        self.pool.0.used.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Limits of an execution.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Maximum work: about one unit for each row that a plan node handles, and for each function call.
    /// Too low: large reports end with an error. Too high: one statement keeps a processor busy.
    pub work_units: usize,
    /// Maximum memory for sorted, grouped and joined rows. Too low: as above. Too high: a few
    /// statements take the memory of the node.
    pub memory_bytes: usize,
    /// Maximum length of a value that a function creates. Too low: documents cannot be built. Too
    /// high: one call takes much memory.
    pub value_bytes: usize,
    /// Memory that the statement shares with others.
    pub pool: Option<MemoryPool>,
    /// Work of all finished executions with these limits, which counts towards `work_units`. A definition has
    /// several executions.
    pub total_work: Option<Arc<AtomicUsize>>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            work_units: 1_000_000_000,
            memory_bytes: 256 << 20,
            value_bytes: 64 << 20,
            pool: None,
            total_work: None,
        }
    }
}

/// Work after which a statement asks whether it is canceled.
const UNITS_BETWEEN_CHECKS: usize = 1 << 14;

/// Rest of the limits of an execution.
#[derive(Debug)]
pub(crate) struct Budget {
    work: Cell<usize>,
    /// Work at which the session is asked next.
    next_check: Cell<usize>,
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

fn exceeded(what: &str, limit: usize) -> SqlError {
    let message = format!("statement exceeds the limit of {limit} {what}");
    SqlError::new(SqlState::LIMIT_EXCEEDED, message)
}

impl Budget {
    pub(crate) fn new(mut limits: Limits) -> Self {
        if let Some(total) = &limits.total_work {
            limits.work_units = limits
                .work_units
                .saturating_sub(total.load(Ordering::Relaxed));
        }
        Self {
            work: Cell::new(0),
            next_check: Cell::new(UNITS_BETWEEN_CHECKS),
            memory: Arc::default(),
            limits,
        }
    }

    /// Reports whether someone pays for the work, so that costs must be those of the worst case.
    pub(crate) fn is_metered(&self) -> bool {
        self.limits.total_work.is_some()
    }

    pub(crate) fn set_work_limit(&mut self, units: usize) {
        self.limits.work_units = units;
    }

    /// Charges work.
    pub(crate) fn charge(&self, units: usize) -> Result<(), SqlError> {
        let work = self.work.get().saturating_add(units);
        self.work.set(work);
        if work > self.limits.work_units {
            return Err(exceeded("units of work", self.limits.work_units));
        }
        Ok(())
    }

    /// Reports whether it is time to ask the session if the statement is canceled.
    pub(crate) fn needs_check(&self) -> bool {
        let is_due = self.work.get() >= self.next_check.get();
        if is_due {
            self.next_check.set(self.work.get() + UNITS_BETWEEN_CHECKS);
        }
        is_due
    }

    /// Charges for a value that a function is about to create.
    pub(crate) fn charge_value(&self, bytes: usize) -> Result<(), SqlError> {
        self.check_value(bytes)?;
        self.charge(bytes / 64)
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

impl Drop for Budget {
    fn drop(&mut self) {
        if let Some(total) = &self.limits.total_work {
            let work = self
                .work
                .get()
                .min(self.limits.work_units.saturating_add(1));
            total.fetch_add(work, Ordering::Relaxed);
        }
    }
}

impl Reservation {
    /// Reserves more memory.
    pub(crate) fn add(&mut self, bytes: usize) -> Result<(), SqlError> {
        self.bytes += bytes;
        let used = self.memory.fetch_add(bytes, Ordering::Relaxed) + bytes;
        if used > self.limit {
            return Err(exceeded("bytes of memory", self.limit));
        }
        match &mut self.share {
            Some(share) => share.resize(self.bytes),
            None => Ok(()),
        }
    }

    /// Reserves memory for a row.
    pub(crate) fn add_row(&mut self, row: &[Datum]) -> Result<(), SqlError> {
        let bytes = row.iter().map(datum_bytes).sum::<usize>();
        self.add(bytes + size_of::<Vec<Datum>>())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// Returns the approximate memory of a value.
pub fn datum_bytes(datum: &Datum) -> usize {
    let content = match datum {
        Datum::Text(text) | Datum::Char(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        Datum::Numeric(number) => number.heap_bytes(),
        Datum::Array(array) => array.elements().iter().map(datum_bytes).sum(),
        Datum::Record(fields) => fields.iter().map(datum_bytes).sum(),
        Datum::Jsonb(value) => jsonb_bytes(value),
        _ => 0,
    };
    size_of::<Datum>() + content
}

fn jsonb_bytes(value: &pyralog_types::Jsonb) -> usize {
    let content = match value {
        pyralog_types::Jsonb::String(text) => text.len(),
        pyralog_types::Jsonb::Array(array) => array.items().iter().map(jsonb_bytes).sum(),
        pyralog_types::Jsonb::Object(object) => {
            let entries = object.entries().iter();
            entries
                .map(|(key, value)| key.len() + jsonb_bytes(value))
                .sum()
        }
        _ => 0,
    };
    size_of::<pyralog_types::Jsonb>() + content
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
