//! Checkpoints: copies of the whole store that share its files.

use std::path::{Path, PathBuf};

use rocksdb::checkpoint::Checkpoint;

use crate::database::{DatabaseMetadata, KvDatabase};
use crate::error::{OpenError, StoreStopped};
use crate::files::{Layout, make_dir};

/// Error of creating a checkpoint.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    /// The target directory exists. The caller must choose another one.
    #[error("{} exists already", dir.display())]
    Exists {
        /// Requested directory.
        dir: PathBuf,
    },
    /// The storage engine failed to create the checkpoint. The operator must act.
    #[error("cannot create the checkpoint: {cause}")]
    Engine {
        /// Cause reported by the storage engine.
        cause: String,
    },
    /// A file system operation failed. The operator must act.
    #[error(transparent)]
    Disk(#[from] OpenError),
    /// An earlier write failed.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
}

impl<M: DatabaseMetadata> KvDatabase<M> {
    /// Creates an independent copy of the database, as it is now, in a new directory.
    ///
    /// On the same file system the files are hard links, so it is fast and needs no extra
    /// space at first. Commits are blocked meanwhile.
    pub fn checkpoint(&self, dir: &Path) -> Result<(), CheckpointError> {
        let writer = self.writer()?;
        if std::fs::symlink_metadata(dir).is_ok() {
            let dir = dir.to_owned();
            return Err(CheckpointError::Exists { dir });
        }
        make_dir(dir)?;
        let layout = Layout::new(dir, M::KIND);
        layout.start_creation()?;
        let make = || {
            let checkpoint = Checkpoint::new(self.engine.db())?;
            checkpoint.create_checkpoint(layout.new_rocksdb_dir())
        };
        make().map_err(|error| CheckpointError::Engine {
            cause: error.to_string(),
        })?;
        let metadata = self.metadata();
        layout.finish_creation(metadata.id(), metadata.write_count())?;
        drop(writer);
        Ok(())
    }
}
