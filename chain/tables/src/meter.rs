//! Compute costs of commands. A unit is about a nanosecond, as for other actions.

use std::cell::Cell;

use pyralog_primitives::Compute;
use pyralog_types::{SqlError, SqlState};

/// Cost of reading a key, or of keeping its new value.
const ACCESS_COST: usize = 1_000;
/// Cost of a byte that is read, copied or compared.
pub(crate) const BYTE_COST: usize = 4;
/// Cost of the start of a scan.
pub(crate) const SEEK_COST: usize = 10_000;
/// Cost of a changed key.
pub(crate) const WRITE_COST: usize = 4_000;
/// Cost of a byte that is stored, as for other actions.
pub(crate) const STORED_BYTE_COST: usize = 20;
/// Cost of evaluating a node of an expression. Checking it costs twice as much.
pub(crate) const NODE_COST: usize = 200;
/// Cost of a column of a row, or another step of constant time.
pub(crate) const STEP_COST: usize = 100;
/// Cost of checking an object of the catalogue.
pub(crate) const OBJECT_COST: usize = 2_000;
/// Cost of checking a byte of the catalogue, and of decoding a byte of an array or document.
pub(crate) const DECODED_BYTE_COST: usize = 40;
/// Cost of checking the key of a reader.
pub(crate) const READER_KEY_COST: usize = 50_000;

/// Compute of a command so far.
pub(crate) struct Meter {
    max: usize,
    used: Cell<usize>,
}

impl Meter {
    pub(crate) fn new(max: Compute) -> Self {
        Self {
            max: usize::try_from(max.get()).unwrap_or(usize::MAX),
            used: Cell::new(0),
        }
    }

    pub(crate) fn unlimited() -> Self {
        Self::new(Compute::new(u64::MAX))
    }

    pub(crate) fn used(&self) -> usize {
        self.used.get()
    }

    /// Returns the compute so far, at most the limit.
    pub(crate) fn compute(&self) -> Compute {
        Compute::new(self.used().min(self.max) as u64)
    }

    /// Runs work that has a limit of its own. Returns `None` if it exceeds that limit.
    pub(crate) fn with_limit<T>(
        &self,
        max: usize,
        work: impl FnOnce(&Self) -> Result<T, SqlError>,
    ) -> Result<Option<T>, SqlError> {
        let inner = Self {
            max: max.min(self.max.saturating_sub(self.used())),
            used: Cell::new(0),
        };
        let result = work(&inner);
        self.charge(inner.used())?;
        (inner.used() <= max).then_some(result).transpose()
    }

    /// Adds a cost. Once the limit is exceeded, all calls fail.
    pub(crate) fn charge(&self, cost: usize) -> Result<(), SqlError> {
        self.used.set(self.used().saturating_add(cost));
        if self.used() > self.max {
            let message = format!(
                "the transaction needs more than {} units of compute",
                self.max
            );
            return Err(SqlError::new(SqlState::LIMIT_EXCEEDED, message)
                .with_hint("Change fewer rows in one transaction."));
        }
        Ok(())
    }

    pub(crate) fn charge_access(&self, bytes: usize) -> Result<(), SqlError> {
        self.charge(ACCESS_COST + BYTE_COST * bytes)
    }
}
