//! The [`Store`] of a chain.

use std::path::Path;

use pyralog_kv::{
    CheckpointError, DiskSpace, Durability, KvDatabase, OpenError, Options, StoreStopped,
};
use pyralog_primitives::{GenesisHash, Height};

use crate::error::InitializeError;
use crate::metadata::{Head, Metadata};
use crate::state_cache::StateCache;

/// Blocks, receipts, indexes, state and state history of one chain on disk.
///
/// Any number of threads can read concurrently with one writer; writers are serialized.
pub struct Store {
    pub(crate) database: KvDatabase<Metadata>,
    /// Cache of state values, updated by every write.
    pub(crate) state_cache: StateCache,
}

impl Store {
    /// Opens the store of a chain, or creates it if the directory is empty.
    pub fn open(dir: &Path, genesis: GenesisHash, options: Options) -> Result<Self, OpenError> {
        let store = Self {
            database: KvDatabase::open(dir, Metadata::new(genesis), true, options)?,
            state_cache: StateCache::new(),
        };
        store.finish_rollback()?;
        Ok(store)
    }

    /// Returns the genesis hash of the chain.
    pub fn genesis(&self) -> GenesisHash {
        self.database.metadata().genesis
    }

    /// Returns the last block; `None` before the store is initialized.
    pub fn head(&self) -> Option<Head> {
        self.database.metadata().head
    }

    /// Returns the lowest height whose state is retained.
    pub fn oldest(&self) -> Height {
        self.database.metadata().oldest
    }

    /// Returns the directory of the store.
    pub fn dir(&self) -> &Path {
        self.database.dir().expect("a store is never in memory")
    }

    /// Returns the cause if the store has stopped writing.
    pub fn stopped(&self) -> Option<&StoreStopped> {
        self.database.stopped()
    }

    /// Returns the free space on the disk of the store.
    pub fn disk_space(&self) -> std::io::Result<DiskSpace> {
        self.database.disk_space()
    }

    /// Sets the genesis state, which is the state at height 0.
    pub fn initialize(
        &self,
        write_set: &pyralog_primitives::write_set::WriteSet,
        root: pyralog_primitives::StateRoot,
    ) -> Result<(), InitializeError> {
        let mut writer = self.database.writer()?;
        let metadata = self.database.metadata();
        if let Some(head) = metadata.head {
            return Err(InitializeError::Initialized { head });
        }
        let (batch, head) = self.genesis_batch(write_set, root);
        let next = Metadata {
            head: Some(head),
            ..metadata
        };
        let durability = Durability::Synced;
        self.database
            .write(&mut writer, batch, next, durability, || {
                "setting the genesis state".to_owned()
            })?;
        self.state_cache.clear();
        Ok(())
    }

    /// Creates an independent copy of the store; see [`KvDatabase::checkpoint`].
    pub fn checkpoint(&self, dir: &Path) -> Result<(), CheckpointError> {
        self.database.checkpoint(dir)
    }

    /// Flushes all memtables, so that the next start has no log to replay. A store that is
    /// dropped without this call loses nothing.
    pub fn close(self) -> Result<(), StoreStopped> {
        self.database.close()
    }
}
