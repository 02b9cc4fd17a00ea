//! Verification of the whole store by reading all rows.
//!
//! The Bloom filters of tables are not verified. The engine checks their checksums when it
//! uses them, and ignores a corrupt filter.

use std::path::PathBuf;

use crate::bounds::KeyBounds;
use crate::database::{DatabaseMetadata, KvDatabase, engine_error};
use crate::engine::{Engine, Reader, ScanKind};
use crate::error::{OpenError, ReadError};
use crate::family::Family;
use crate::files::Layout;
use crate::log_file::check_log;
use crate::options::SharedOptions;
use crate::recovery::engine_logs;
use crate::rows::{RowError, Rows};

/// Size of the block cache during verification. Small, because no block is read twice.
const CACHE_BYTES: usize = 8 * 1024 * 1024;

/// Number of rows in each family.
pub type RowCounts = Vec<(Family, u64)>;

/// Error of verifying a store. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// A log of the storage engine is corrupt.
    #[error("{} is corrupt at byte {at}: {cause}; restore the store", path.display())]
    Log {
        /// The corrupt file.
        path: PathBuf,
        /// Byte offset.
        at: u64,
        /// Cause.
        cause: &'static str,
    },
    /// The files cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A row cannot be read, or is corrupt.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl<M: DatabaseMetadata> KvDatabase<M> {
    /// Verifies the logs, then passes a reader to `read_rows` that reads all rows from the
    /// files, with their checksums. Writes are blocked only briefly at the start.
    pub fn verify_files<T>(
        &self,
        read_rows: impl FnOnce(&Reader<'_>) -> Result<T, ReadError>,
    ) -> Result<T, VerifyError> {
        let deletions_disabled = DeletionGuard::of(self)?;
        let engine = {
            // A stopped store can still be read, so ignore that error.
            let _writer = self.writer();
            verify_logs(&self.layout)?;
            let shared = SharedOptions::with_cache_bytes(&self.options, CACHE_BYTES);
            Engine::open_read_only(&self.layout.rocksdb_dir(), M::KIND.families, &shared)
                .map_err(|error| engine_error(&self.layout, &error))?
        };
        let read = read_rows(&engine.reader())?;
        drop((engine, deletions_disabled));
        Ok(read)
    }
}

fn verify_logs(layout: &Layout) -> Result<(), VerifyError> {
    for path in engine_logs(&layout.rocksdb_dir())? {
        let check = check_log(&path).map_err(|source| OpenError::Io {
            doing: "reading",
            path: path.clone(),
            source,
        })?;
        if let Some(disorder) = check.corruption {
            let (at, cause) = (disorder.at, disorder.cause);
            return Err(VerifyError::Log { path, at, cause });
        }
    }
    Ok(())
}

/// Guard that prevents the engine from deleting files.
struct DeletionGuard<'database, M: DatabaseMetadata>(&'database KvDatabase<M>);

impl<'database, M: DatabaseMetadata> DeletionGuard<'database, M> {
    fn of(database: &'database KvDatabase<M>) -> Result<Self, OpenError> {
        let disabled = database.engine.db().disable_file_deletions();
        disabled.map_err(|error| engine_error(&database.layout, &error))?;
        Ok(Self(database))
    }
}

impl<M: DatabaseMetadata> Drop for DeletionGuard<'_, M> {
    fn drop(&mut self) {
        // If this fails, the engine deletes obsolete files at the next start.
        let _ = self.0.engine.db().enable_file_deletions();
    }
}

/// Decodes and counts all rows of a family.
pub fn count<R: Rows>(
    reader: &Reader<'_>,
    check: impl Fn(R::Key<'_>, R::Value<'_>) -> Result<(), RowError>,
) -> Result<(Family, u64), ReadError> {
    let mut cursor = reader.scan::<R>(KeyBounds::whole_family(), ScanKind::Bulk);
    let mut rows = 0;
    while cursor.row::<R, ()>(&check)?.is_some() {
        rows += 1;
        cursor.next();
    }
    Ok((R::FAMILY, rows))
}
