//! External tables: their rows are kept outside of the database, such as the blocks of a chain.
//!
//! The database has only their definitions. Statements read them like other tables, by keys and
//! ranges of keys, and cannot change them. A transaction that has read one sees all of them as they
//! were at that moment, unless it is `READ COMMITTED`.

use std::ops::{ControlFlow, Deref, RangeInclusive};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_pyramid::PartitionSnapshot;
use pyralog_sql::catalog::{ObjectId, SqlSchema, Table};
use pyralog_types::storage::{
    History, KeyRange, RetainedVersions, RowVersion, Storage, StorageError, StoredRow,
};

use crate::shared::SharedRows;

/// Schema with external tables. Their ids are [external](ObjectId::is_external).
#[derive(Clone, Debug)]
pub struct ExternalSchema {
    /// Schema.
    pub schema: SqlSchema,
    /// Tables. Their indexes have no expressions.
    pub tables: Vec<Table>,
}

/// Source of external tables.
pub trait ExternalTables: Send + Sync {
    /// Returns the definitions, which never change.
    fn schema(&self) -> &ExternalSchema;

    /// Returns the rows after a block, or as they are now. `log` is the record log of the reading transaction.
    fn rows(
        &self,
        log: &PartitionSnapshot,
        height: Option<u64>,
    ) -> Result<Arc<dyn ExternalRows>, StorageError>;
}

/// Function that gets a key and the values under it, until it breaks.
pub type VisitPair<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Rows of external tables at a moment, and at earlier heights of the chain.
///
/// Keys and values have the form of [`Storage`].
pub trait ExternalRows: Send + Sync {
    /// Returns the heights at which the rows can be read.
    fn heights(&self) -> RangeInclusive<u64>;

    /// Passes the values of the row with a key to `visit`, if there is one. Without a height, these are
    /// the latest ones.
    fn get_row(
        &self,
        key: &[u8],
        height: Option<u64>,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<(), StorageError>;

    /// Passes keys and values in the order of the range to `visit`, until it breaks.
    fn scan_rows(
        &self,
        range: &KeyRange,
        height: Option<u64>,
        visit: VisitPair<'_>,
    ) -> Result<(), StorageError>;

    /// Passes the keys of index entries, and of the rows that they lead to, to `visit` until it breaks.
    fn scan_entries(&self, range: &KeyRange, visit: VisitPair<'_>) -> Result<(), StorageError>;
}

/// Rows of a database with those of external tables.
#[derive(Clone)]
pub(crate) struct DatabaseRows {
    partition: PartitionSnapshot,
    external: Option<Arc<External>>,
    /// Rows of a shared database. They replace those of the partition, which belongs to the local database.
    shared: Option<Arc<SharedRows>>,
    has_history: bool,
}

/// External rows, which are taken when a statement needs them.
struct External {
    tables: Arc<dyn ExternalTables>,
    state: Mutex<ExternalState>,
}

#[derive(Default)]
struct ExternalState {
    rows: Option<Arc<dyn ExternalRows>>,
    /// Height of the rows that a statement has read first.
    height: Option<u64>,
}

impl External {
    fn lock(&self) -> MutexGuard<'_, ExternalState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl DatabaseRows {
    pub(crate) fn new(
        partition: PartitionSnapshot,
        external: Option<&Arc<dyn ExternalTables>>,
        shared: Option<SharedRows>,
    ) -> Self {
        let external = external.map(|tables| {
            Arc::new(External {
                tables: Arc::clone(tables),
                state: Mutex::default(),
            })
        });
        Self {
            partition,
            external,
            shared: shared.map(Arc::new),
            has_history: true,
        }
    }

    pub(crate) fn shared(&self) -> Option<&SharedRows> {
        self.shared.as_deref()
    }

    /// Returns a number that grows with each change.
    pub(crate) fn version(&self) -> LeafCount {
        self.shared().map_or_else(
            || self.partition.version(),
            |shared| shared.metadata.version,
        )
    }

    /// Returns the version after the last change of the catalogue.
    pub(crate) fn catalog_version(&self) -> LeafCount {
        self.shared().map_or_else(
            || self.partition.catalog_version(),
            |shared| shared.metadata.catalog_version,
        )
    }

    /// Returns the rows for a large read. Without a history they bypass the column cache, which belongs to the
    /// local database.
    pub(crate) fn for_columnar_engine(&self) -> Self {
        Self {
            has_history: self.shared.is_none(),
            ..self.clone()
        }
    }

    /// Calls `read` with the rows that are not external.
    fn read<T>(&self, read: impl FnOnce(&dyn Storage) -> T) -> T {
        match self.shared() {
            Some(shared) => read(&shared.storage()),
            None => read(&self.partition),
        }
    }

    fn versions(&self) -> &dyn History {
        match self.shared() {
            Some(shared) => shared,
            None => &self.partition,
        }
    }

    /// Returns the external rows if a key belongs to one.
    fn external(&self, key: &[u8]) -> Result<Option<Arc<dyn ExternalRows>>, StorageError> {
        let Some(external) = &self.external else {
            return Ok(None);
        };
        let table = key.first_chunk().map(|id| u32::from_be_bytes(*id));
        if !table.is_some_and(|table| ObjectId::new(table).is_external()) {
            return Ok(None);
        }
        let mut state = external.lock();
        if state.rows.is_none() {
            let rows = external.tables.rows(&self.partition, state.height)?;
            state.height = Some(*rows.heights().end());
            state.rows = Some(rows);
        }
        Ok(state.rows.clone())
    }

    /// Frees the memory and the snapshot of the external rows between two statements. The next one
    /// reads them at the same height.
    pub(crate) fn release_external(&self) {
        if let Some(external) = &self.external {
            external.lock().rows = None;
        }
    }
}

impl Deref for DatabaseRows {
    type Target = PartitionSnapshot;

    fn deref(&self) -> &PartitionSnapshot {
        &self.partition
    }
}

/// Returns an external row, which has no version of the database.
fn to_row(columns: &[u8]) -> StoredRow<'_> {
    let version = None;
    StoredRow {
        version,
        signer: None,
        columns,
    }
}

impl Storage for DatabaseRows {
    fn get_row(
        &self,
        key: &[u8],
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        match self.external(key)? {
            Some(rows) => rows.get_row(key, None, &mut |columns| visit(to_row(columns))),
            None => self.read(|rows| rows.get_row(key, visit)),
        }
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        match self.external(&range.start)? {
            Some(rows) => {
                rows.scan_rows(range, None, &mut |key, columns| visit(key, to_row(columns)))
            }
            None => self.read(|rows| rows.scan_rows(range, visit)),
        }
    }

    fn scan_rows_bulk(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        match self.external(&range.start)? {
            Some(_) => self.scan_rows(range, visit),
            None => self.read(|rows| rows.scan_rows_bulk(range, visit)),
        }
    }

    fn scan_entries(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        match self.external(&range.start)? {
            Some(rows) => rows.scan_entries(range, visit),
            None => self.read(|rows| rows.scan_entries(range, visit)),
        }
    }

    fn get_entry(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), StorageError> {
        match self.external(key)? {
            Some(rows) => rows.scan_entries(&KeyRange::single(key), &mut |_, row| {
                visit(row);
                ControlFlow::Break(())
            }),
            None => self.read(|rows| rows.get_entry(key, visit)),
        }
    }

    fn history(&self) -> Option<&dyn History> {
        self.has_history.then_some(self)
    }
}

impl History for DatabaseRows {
    fn retained_versions(&self) -> RetainedVersions {
        self.versions().retained_versions()
    }

    fn retained_heights(&self) -> Option<RangeInclusive<u64>> {
        if let Some(shared) = self.shared() {
            return shared.retained_heights();
        }
        let key = ObjectId::FIRST_EXTERNAL.get().to_be_bytes();
        let rows = self.external(&key).ok()??;
        Some(rows.heights())
    }

    fn complete_version(&self, version: LeafCount) -> Result<LeafCount, StorageError> {
        self.versions().complete_version(version)
    }

    fn version_at(&self, time: TimestampMs) -> Result<Option<LeafCount>, StorageError> {
        self.versions().version_at(time)
    }

    fn visit_changes(
        &self,
        since: LeafCount,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, StorageError> {
        self.versions().visit_changes(since, visit)
    }

    fn get_row_at(
        &self,
        key: &[u8],
        version: LeafCount,
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        match self.external(key)? {
            Some(rows) => rows.get_row(key, Some(version.get()), &mut |columns| {
                visit(to_row(columns));
            }),
            None => self.versions().get_row_at(key, version, visit),
        }
    }

    fn scan_rows_at(
        &self,
        range: &KeyRange,
        version: LeafCount,
        visit: &mut dyn FnMut(&[u8], Option<StoredRow<'_>>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        match self.external(&range.start)? {
            Some(rows) => rows.scan_rows(range, Some(version.get()), &mut |key, columns| {
                visit(key, Some(to_row(columns)))
            }),
            None => self.versions().scan_rows_at(range, version, visit),
        }
    }

    fn scan_versions(
        &self,
        range: &KeyRange,
        after: Option<LeafIndex>,
        visit: &mut dyn FnMut(&[u8], RowVersion<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        self.versions().scan_versions(range, after, visit)
    }
}
