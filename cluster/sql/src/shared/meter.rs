//! Compute costs of commands. A unit is about a nanosecond, as for other actions.

use std::cell::Cell;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use pyralog_primitives::Compute;
use pyralog_primitives::state::VisitRow;
use pyralog_primitives::write_set::StateValue;
use pyralog_types::storage::{KeyRange, StorageError};
use pyralog_types::{SqlError, SqlState};

use super::state::DatabaseReader;
use crate::query::Limits;

/// Cost of reading a key.
pub(super) const READ_COST: usize = 1_000;
/// Cost of the start of a scan.
const SEEK_COST: usize = 10_000;
/// Cost of a byte that is read.
const READ_BYTE_COST: usize = 4;
/// Cost of a changed key.
const WRITE_COST: usize = 4_000;
/// Cost of a byte that is stored, as for other actions.
const STORED_BYTE_COST: usize = 20;
/// Cost of a unit of work of the row engine.
const WORK_COST: usize = 200;
/// Cost of a definition, besides its text and the catalogue.
pub(super) const DEFINITION_COST: usize = 50_000;
/// Cost of parsing and binding a byte of a definition.
pub(super) const TEXT_BYTE_COST: usize = 200;
/// Cost of loading or copying a byte of the catalogue.
pub(super) const CATALOG_BYTE_COST: usize = 20;

/// Maximum memory of a statement. Too low: definitions fail for small tables. Too high: nodes need more.
const MEMORY_BYTES_MAX: usize = 32 << 20;
/// Maximum length of a value that a function creates. Too high: a short command takes long.
const VALUE_BYTES_MAX: usize = 1 << 20;

/// Reader that counts the compute of a command.
pub(super) struct Meter<'a> {
    pub(super) unmetered: &'a dyn DatabaseReader,
    max: usize,
    used: Cell<usize>,
    work: Arc<AtomicUsize>,
}

impl<'a> Meter<'a> {
    pub(super) fn new(unmetered: &'a dyn DatabaseReader, max: Compute) -> Self {
        Self {
            unmetered,
            max: usize::try_from(max.get()).unwrap_or(usize::MAX),
            used: Cell::new(0),
            work: Arc::default(),
        }
    }

    fn total(&self) -> usize {
        let work = self.work.load(Ordering::Relaxed);
        self.used
            .get()
            .saturating_add(work.saturating_mul(WORK_COST))
    }

    /// Returns the compute so far, at most the limit.
    pub(super) fn compute(&self) -> Compute {
        Compute::new(self.total().min(self.max) as u64)
    }

    /// Adds a cost. Once the limit is exceeded, all calls fail.
    pub(super) fn charge(&self, cost: usize) -> Result<(), SqlError> {
        self.used.set(self.used.get().saturating_add(cost));
        if self.total() > self.max {
            let message = format!(
                "the transaction needs more than {} units of compute",
                self.max
            );
            let hint = "Change fewer rows in one transaction.";
            return Err(SqlError::new(SqlState::LIMIT_EXCEEDED, message).with_hint(hint));
        }
        Ok(())
    }

    pub(super) fn charge_write(&self, bytes: usize) -> Result<(), SqlError> {
        self.charge(WRITE_COST + STORED_BYTE_COST * bytes)
    }

    fn charge_read(&self, bytes: usize) -> Result<(), StorageError> {
        self.charge(READ_COST + READ_BYTE_COST * bytes)
            .map_err(StorageError::new)
    }

    /// Returns the limits of a statement, whose work counts as compute.
    pub(super) fn limits(&self) -> Limits {
        Limits {
            work_units: self.max.saturating_sub(self.used.get()) / WORK_COST,
            memory_bytes: MEMORY_BYTES_MAX,
            value_bytes: VALUE_BYTES_MAX,
            pool: None,
            total_work: Some(Arc::clone(&self.work)),
        }
    }
}

impl DatabaseReader for Meter<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<StateValue>, StorageError> {
        let value = self.unmetered.get(key)?;
        self.charge_read(value.as_ref().map_or(0, |value| value.len()))?;
        Ok(value)
    }

    fn scan(&self, range: &KeyRange, visit: VisitRow<'_>) -> Result<(), StorageError> {
        self.charge(SEEK_COST).map_err(StorageError::new)?;
        let mut result = Ok(());
        self.unmetered.scan(range, &mut |key, value| {
            result = self.charge_read(value.len());
            match result {
                Ok(()) => visit(key, value),
                Err(_) => ControlFlow::Break(()),
            }
        })?;
        result
    }
}
