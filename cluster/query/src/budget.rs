//! Cancellation and memory of a query. Its operators and expressions take their memory from the pool of the server.

use std::fmt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use arrow::array::{Array, ArrayRef};
use datafusion_common::{DataFusionError, Result};
use datafusion_execution::memory_pool::{
    self, FairSpillPool, MemoryConsumer, MemoryLimit, MemoryReservation,
};
use pyralog_sql::columnar::RowEvaluator;
use pyralog_sql::query::Limits;
use pyralog_types::{MemoryPool, PoolShare};

use crate::error::Failure;

/// Limits of a query, and the flag that ends it. DataFusion stops only between batches, and a join may compute many
/// before it returns the next one.
#[derive(Clone, Debug)]
pub(crate) struct Budget(Arc<State>);

#[derive(Debug)]
struct State {
    is_canceled: Arc<AtomicBool>,
    limits: Limits,
    pool: MemoryPool,
    /// Computed columns with their memory.
    columns: Mutex<Vec<(Weak<dyn Array>, PoolShare)>>,
}

impl Budget {
    pub(crate) fn new(limits: &Limits) -> Self {
        Self(Arc::new(State {
            is_canceled: Arc::default(),
            limits: limits.clone(),
            pool: limits
                .pool
                .clone()
                .unwrap_or_else(|| MemoryPool::new(usize::MAX)),
            columns: Mutex::default(),
        }))
    }

    pub(crate) fn cancel(&self) {
        self.0.is_canceled.store(true, Ordering::Relaxed);
    }

    /// Returns an error if the query is canceled. Nobody receives it.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self.0.is_canceled.load(Ordering::Relaxed) {
            return Err(Failure::Unsupported);
        }
        Ok(())
    }

    /// Returns an empty share of the pool.
    pub(crate) fn share(&self) -> PoolShare {
        self.0.pool.share()
    }

    /// Reserves the memory of a computed column while it is in use.
    pub(crate) fn track(&self, column: ArrayRef) -> Result<ArrayRef, Failure> {
        let mut columns = lock(&self.0.columns);
        columns.retain(|(column, _)| column.strong_count() > 0);
        let share = self.0.pool.reserve(column.get_array_memory_size())?;
        columns.push((Arc::downgrade(&column), share));
        Ok(column)
    }

    pub(crate) fn row_evaluator(&self) -> RowEvaluator {
        RowEvaluator::new(self.0.limits.clone(), Arc::clone(&self.0.is_canceled))
    }
}

/// Memory of the operators of a query. They spill or fail at the limit of the query, or at that of the server.
#[derive(Debug)]
pub(crate) struct OperatorPool {
    query: FairSpillPool,
    share: Mutex<PoolShare>,
}

impl OperatorPool {
    pub(crate) fn new(bytes_max: usize, budget: &Budget) -> Self {
        Self {
            query: FairSpillPool::new(bytes_max),
            share: Mutex::new(budget.share()),
        }
    }
}

impl fmt::Display for OperatorPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.query, f)
    }
}

impl memory_pool::MemoryPool for OperatorPool {
    fn name(&self) -> &str {
        self.query.name()
    }

    fn register(&self, consumer: &MemoryConsumer) {
        self.query.register(consumer);
    }

    fn unregister(&self, consumer: &MemoryConsumer) {
        self.query.unregister(consumer);
    }

    fn grow(&self, reservation: &MemoryReservation, additional: usize) {
        // This call must not fail. The next `try_grow` takes the bytes from the pool of the server.
        self.query.grow(reservation, additional);
    }

    fn shrink(&self, reservation: &MemoryReservation, shrink: usize) {
        let mut share = lock(&self.share);
        self.query.shrink(reservation, shrink);
        let excess = share.bytes().saturating_sub(self.reserved());
        share.shrink(excess);
    }

    fn try_grow(&self, reservation: &MemoryReservation, additional: usize) -> Result<()> {
        let mut share = lock(&self.share);
        self.query.try_grow(reservation, additional)?;
        share.resize(self.reserved()).map_err(|error| {
            self.query.shrink(reservation, additional);
            DataFusionError::ResourcesExhausted(error.to_string())
        })
    }

    fn reserved(&self) -> usize {
        self.query.reserved()
    }

    fn memory_limit(&self) -> MemoryLimit {
        self.query.memory_limit()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
