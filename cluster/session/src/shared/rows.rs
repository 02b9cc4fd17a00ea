//! Rows of a shared database in the state of the chain.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use pyralog_primitives::action::{Key, Name};
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Height, LeafCount, LeafIndex, TimestampMs};
use pyralog_sql::catalog::Catalog;
use pyralog_sql::shared::SharedStorage;
use pyralog_tables::{
    Commit, CompiledCatalog, DatabaseReader, Metadata, Read, ReaderSecret, SharedCommand, Step,
};
use pyralog_types::SqlError;
use pyralog_types::storage::{
    Direction, History, KeyRange, RetainedVersions, RowVersion, Storage, StorageError, StoredRow,
};

use super::{ChainView, SharedChain};

/// A cursor of `pyralog_changes` is a height, and in this many low bits the number of a change in its block.
pub(crate) const CURSOR_BITS: u32 = 20;

/// Keys and values of a database after a block.
#[derive(Clone)]
pub(crate) struct StateRows {
    view: Arc<dyn ChainView>,
    database: Name,
    /// Height of the block; `None` for the last one.
    height: Option<Height>,
}

impl StateRows {
    /// Returns the rows after the last final block.
    pub(crate) fn new(chain: &dyn SharedChain, database: Name) -> Result<Self, StorageError> {
        Ok(Self {
            view: chain.view()?,
            database,
            height: None,
        })
    }

    /// Returns the rows after an earlier block.
    pub(crate) fn at(&self, height: Height) -> Self {
        Self {
            height: Some(height),
            ..self.clone()
        }
    }

    pub(crate) fn head(&self) -> Height {
        self.view.head()
    }

    pub(crate) fn database(&self) -> &Name {
        &self.database
    }

    pub(crate) fn metadata(&self) -> Result<Option<Metadata>, StorageError> {
        Metadata::read(self)
    }

    /// Returns the key of the state; `None` if no row can have the key.
    pub(crate) fn state_key(&self, key: &[u8]) -> Option<StateKey> {
        let (database, key) = (self.database.clone(), Key::new(key.to_vec()).ok()?);
        Some(StateKey::Row { database, key })
    }
}

impl DatabaseReader for StateRows {
    fn get(&self, key: &[u8]) -> Result<Option<StateValue>, StorageError> {
        self.state_key(key)
            .map_or(Ok(None), |key| self.view.get(&key, self.height))
    }

    fn scan(&self, range: &KeyRange, visit: VisitRow<'_>) -> Result<(), StorageError> {
        let range = RowRange {
            database: &self.database,
            start: &range.start,
            end: &range.end,
            is_reverse: range.direction == Direction::Backward,
        };
        self.view.scan_rows(range, self.height, visit)
    }
}

/// Snapshot of a database, with the private values that the node can decrypt.
pub(crate) struct SharedRows {
    pub(crate) state: StateRows,
    pub(crate) metadata: Metadata,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) secret: Option<Arc<ReaderSecret>>,
}

impl SharedRows {
    /// Returns a command with steps for this catalogue.
    pub(super) fn commit(&self, reads: Vec<Read>, steps: Vec<Step>) -> SharedCommand {
        SharedCommand::Commit(Commit {
            catalog_version: self.catalog.version,
            catalog_hash: self.compiled().hash(),
            reads,
            steps,
        })
    }

    pub(super) fn compiled(&self) -> &CompiledCatalog {
        self.catalog
            .compiled
            .as_ref()
            .expect("the database is shared")
    }

    pub(crate) fn catalog_at(
        &self,
        height: Height,
    ) -> Result<Option<Arc<CompiledCatalog>>, SqlError> {
        let state = self.state.at(height);
        Ok(match state.metadata()? {
            Some(metadata) if metadata.catalog_version == self.catalog.version => {
                self.catalog.compiled.clone()
            }
            Some(metadata) => Some(Arc::new(CompiledCatalog::load(&state, &metadata)?)),
            None => None,
        })
    }

    pub(crate) fn storage(&self) -> SharedStorage<'_> {
        self.storage_of(&self.state)
    }

    fn storage_of<'a>(&'a self, state: &'a StateRows) -> SharedStorage<'a> {
        SharedStorage::new(state).with_secret(self.secret.as_deref(), &self.catalog)
    }
}

fn only_heights() -> StorageError {
    StorageError::new("a shared database has earlier versions only by height")
}

/// Versions of rows are heights. Versions of the database are cursors of `pyralog_changes`.
impl History for SharedRows {
    fn retained_versions(&self) -> RetainedVersions {
        let after = |height: Height| LeafCount::new((height.get() + 1) << CURSOR_BITS);
        let oldest = self.state.view.oldest();
        RetainedVersions {
            oldest: if oldest.get() == 0 {
                LeafCount::new(0)
            } else {
                after(oldest)
            },
            latest: after(self.state.head()),
            latest_time: TimestampMs::new(0),
        }
    }

    fn retained_heights(&self) -> Option<RangeInclusive<u64>> {
        Some(self.state.view.oldest().get()..=self.state.head().get())
    }

    fn complete_version(&self, _: LeafCount) -> Result<LeafCount, StorageError> {
        Err(only_heights())
    }

    fn version_at(&self, _: TimestampMs) -> Result<Option<LeafCount>, StorageError> {
        Err(only_heights())
    }

    fn get_row_at(
        &self,
        key: &[u8],
        height: LeafCount,
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        let state = self.state.at(Height::new(height.get()));
        self.storage_of(&state).get_row(key, visit)
    }

    fn scan_rows_at(
        &self,
        range: &KeyRange,
        height: LeafCount,
        visit: &mut dyn FnMut(&[u8], Option<StoredRow<'_>>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let state = self.state.at(Height::new(height.get()));
        self.storage_of(&state)
            .scan_rows(range, &mut |key, row| visit(key, Some(row)))
    }

    fn scan_versions(
        &self,
        _: &KeyRange,
        _: Option<LeafIndex>,
        _: &mut dyn FnMut(&[u8], RowVersion<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        Err(only_heights())
    }
}
