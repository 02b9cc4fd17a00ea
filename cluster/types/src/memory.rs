//! Memory pool of a server.
//!
//! Statements, transactions and connections take a share of the pool before they allocate much. Small shares may
//! overdraw it, so short statements still run while large ones have exhausted it.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::{SqlError, SqlState};

/// Ratio of the pool to the largest share that may overdraw it. Too low: a few sessions exhaust the overdraft. Too
/// high: ordinary statements fail beside a large one.
const SMALL_SHARE_RATIO: usize = 2_048;
/// Ratio of the pool to its overdraft. Too low: the process exceeds its memory. Too high: as above.
const OVERDRAFT_RATIO: usize = 8;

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

    /// Returns the size of the pool.
    pub fn limit(&self) -> usize {
        self.0.limit
    }

    /// Takes a share of this size.
    pub fn reserve(&self, bytes: usize) -> Result<PoolShare, SqlError> {
        let mut share = self.share();
        share.resize(bytes)?;
        Ok(share)
    }

    /// Returns a share of no bytes.
    pub fn share(&self) -> PoolShare {
        PoolShare {
            pool: self.clone(),
            bytes: 0,
        }
    }
}

/// Memory that a statement or transaction takes from a pool. It is free again when this value is
/// dropped. A clone takes as much again.
#[derive(Debug)]
pub struct PoolShare {
    pool: MemoryPool,
    bytes: usize,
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
        if bytes > 0 {
            self.pool.0.used.fetch_sub(bytes, Ordering::Relaxed);
            self.bytes -= bytes;
        }
    }

    /// Takes or returns memory, until the share has this size.
    pub fn resize(&mut self, bytes: usize) -> Result<(), SqlError> {
        if bytes <= self.bytes {
            self.shrink(self.bytes - bytes);
            return Ok(());
        }
        let Pool { used, limit } = &*self.pool.0;
        let is_small = bytes <= limit / SMALL_SHARE_RATIO;
        let used_max = limit.saturating_add(if is_small { limit / OVERDRAFT_RATIO } else { 0 });
        let add = |used: usize| {
            used.checked_add(bytes - self.bytes)
                .filter(|used| *used <= used_max)
        };
        if used
            .fetch_update(Ordering::Relaxed, Ordering::Relaxed, add)
            .is_err()
        {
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
        self.shrink(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_shares_overdraw_the_pool() {
        let pool = MemoryPool::new(1 << 20);
        let _all = pool.reserve(1 << 20).unwrap();
        assert!(pool.reserve(513).is_err());
        assert!(pool.reserve(usize::MAX).is_err());
        let small: Vec<_> = std::iter::from_fn(|| pool.reserve(512).ok()).collect();
        assert_eq!(small.len(), 256);
    }
}
