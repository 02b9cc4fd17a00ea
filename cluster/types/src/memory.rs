//! Memory pool of a server.
//!
//! Statements, transactions and connections take a share of the pool before they allocate much. Each session also has
//! a small allowance of its own, so its short statements still run while other sessions have exhausted the pool.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::{SqlError, SqlState};

/// Ratio of the pool to the allowance of a session. Too low: many sessions exceed the memory of the process. Too high:
/// ordinary statements fail beside a large one.
const ALLOWANCE_RATIO: usize = 2_048;

/// Memory that all statements and transactions of a server share.
#[derive(Clone, Debug)]
pub struct MemoryPool(Arc<Pool>);

#[derive(Debug)]
struct Pool {
    shared: Arc<Quota>,
    allowance: Quota,
}

#[derive(Debug)]
struct Quota {
    used: AtomicUsize,
    limit: usize,
}

impl Quota {
    const fn new(limit: usize) -> Self {
        Self {
            used: AtomicUsize::new(0),
            limit,
        }
    }

    fn try_acquire(&self, bytes: usize) -> bool {
        let add = |used: usize| used.checked_add(bytes).filter(|used| *used <= self.limit);
        self.used
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .is_ok()
    }

    fn release(&self, bytes: usize) {
        if bytes > 0 {
            self.used.fetch_sub(bytes, Ordering::Relaxed);
        }
    }
}

impl MemoryPool {
    /// Creates a pool with this number of bytes.
    pub fn new(limit: usize) -> Self {
        Self(Arc::new(Pool {
            shared: Arc::new(Quota::new(limit)),
            allowance: Quota::new(0),
        }))
    }

    /// Returns the same pool with a new allowance.
    #[must_use]
    pub fn for_session(&self) -> Self {
        Self(Arc::new(Pool {
            shared: Arc::clone(&self.0.shared),
            allowance: Quota::new(self.limit() / ALLOWANCE_RATIO),
        }))
    }

    /// Returns the number of bytes in use, without the allowances.
    pub fn used(&self) -> usize {
        self.0.shared.used.load(Ordering::Relaxed)
    }

    /// Returns the size of the pool.
    pub fn limit(&self) -> usize {
        self.0.shared.limit
    }

    /// Takes a share of this size.
    pub fn reserve(&self, bytes: usize) -> Result<PoolShare, SqlError> {
        let mut share = self.share();
        share.resize(bytes)?;
        Ok(share)
    }

    /// Takes a share for memory that is allocated already, even if the pool has no room.
    pub fn overdraw(&self, bytes: usize) -> PoolShare {
        self.0.shared.used.fetch_add(bytes, Ordering::Relaxed);
        PoolShare {
            pool: self.clone(),
            bytes,
            allowance_bytes: 0,
        }
    }

    /// Returns a share of no bytes.
    pub fn share(&self) -> PoolShare {
        PoolShare {
            pool: self.clone(),
            bytes: 0,
            allowance_bytes: 0,
        }
    }
}

/// Memory that a statement or transaction takes from a pool. It is free again when this value is
/// dropped. A clone takes as much again.
#[derive(Debug)]
pub struct PoolShare {
    pool: MemoryPool,
    bytes: usize,
    /// Part of the bytes that comes from the allowance.
    allowance_bytes: usize,
}

impl PoolShare {
    /// Returns the size of the share.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Takes more memory.
    pub fn grow(&mut self, bytes: usize) -> Result<(), SqlError> {
        self.resize(self.bytes.saturating_add(bytes))
    }

    /// Returns memory to the pool.
    pub fn shrink(&mut self, bytes: usize) {
        let bytes = bytes.min(self.bytes);
        let allowance_bytes = bytes.min(self.allowance_bytes);
        self.pool.0.allowance.release(allowance_bytes);
        self.pool.0.shared.release(bytes - allowance_bytes);
        self.allowance_bytes -= allowance_bytes;
        self.bytes -= bytes;
    }

    /// Takes or returns memory, until the share has this size.
    pub fn resize(&mut self, bytes: usize) -> Result<(), SqlError> {
        if bytes <= self.bytes {
            self.shrink(self.bytes - bytes);
            return Ok(());
        }
        let Pool { shared, allowance } = &*self.pool.0;
        let growth = bytes - self.bytes;
        if !shared.try_acquire(growth) {
            if !allowance.try_acquire(growth) {
                let message = format!(
                    "out of memory: all sessions together may use {} bytes",
                    shared.limit
                );
                let hint = "Close unused statements, cursors and transactions, or give the server more memory.";
                return Err(SqlError::new(SqlState::OUT_OF_MEMORY, message).with_hint(hint));
            }
            self.allowance_bytes += growth;
        }
        self.bytes = bytes;
        Ok(())
    }
}

impl Clone for PoolShare {
    fn clone(&self) -> Self {
        self.pool.overdraw(self.bytes)
    }
}

impl Drop for PoolShare {
    fn drop(&mut self) {
        self.shrink(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn session_cannot_take_the_allowance_of_another() {
        let pool = MemoryPool::new(1 << 20);
        let (greedy, other) = (pool.for_session(), pool.for_session());
        let all: Vec<_> = std::iter::from_fn(|| greedy.reserve(256).ok()).collect();
        assert_eq!(all.len(), 4_096 + 2);
        assert!(other.reserve(513).is_err());
        assert!(other.reserve(usize::MAX).is_err());
        drop(other.reserve(512).unwrap());
        let mut share = other.reserve(512).unwrap();
        drop(all);
        share.grow(1_000).unwrap();
        share.shrink(600);
        assert_eq!(pool.used(), 912);
    }
}
