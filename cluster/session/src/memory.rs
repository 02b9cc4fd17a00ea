//! Budgets that follow the memory limit of the process.
//!
//! `docs/src/spec/sql.md` lists them with those of the stores. Together they leave a third of the limit to the
//! committer, which copies the changes of a transaction, and to the allocator.

use std::path::PathBuf;

use pyralog_io::memory::memory_limit;
use pyralog_query::{Options, QUERY_COUNT_MAX};
use pyralog_sql::query::Limits;
use pyralog_types::MemoryPool;

/// Creates the pool for the statements, transactions and connections of all databases.
pub(crate) fn new_pool() -> MemoryPool {
    MemoryPool::new(memory_limit() / 4)
}

/// Returns the limits of a statement. The pool has room for a call with the longest value, and its scratch space.
pub(crate) fn statement_limits(pool: &MemoryPool) -> Limits {
    let default = Limits::default();
    Limits {
        value_bytes: default.value_bytes.min(pool.limit() / 8),
        pool: Some(pool.clone()),
        ..default
    }
}

/// Returns the limits of large reads, which take their memory from the pool. The column cache does not.
pub(crate) fn large_read_options(pool: &MemoryPool, spill_dir: PathBuf) -> Options {
    let default = Options::new(spill_dir);
    Options {
        memory_bytes_max: default
            .memory_bytes_max
            .clamp(pool.limit() / QUERY_COUNT_MAX, pool.limit() / 2),
        cache_bytes_max: pool.limit() / 2,
        limits: statement_limits(pool),
        ..default
    }
}
