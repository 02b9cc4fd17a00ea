//! Rollback to an earlier height.
//!
//! Each step reverts one height, from the head down, and lowers the head with it, so the
//! store is consistent after every step. The start of the rollback is made durable first:
//! an interrupted rollback is completed the next time the store is opened.

use pyralog_kv::{Batch, Durability, OpenError, ReadError, Writer};
use pyralog_primitives::Height;

use crate::Store;
use crate::error::RollbackError;
use crate::height_rows::{delete_block, delete_versions};
use crate::metadata::{Head, Metadata};
use crate::rows::{Roots, State, ValueBytes};

impl Store {
    /// Reverts all blocks above a height.
    ///
    /// Concurrent readers briefly see the heights in between.
    pub fn rollback(&self, to: Height) -> Result<(), RollbackError> {
        let mut writer = self.database.writer()?;
        let metadata = self.database.metadata();
        let head = metadata.head.ok_or(RollbackError::NotInitialized)?.height;
        if to > head {
            return Err(RollbackError::AboveHead { to, head });
        }
        if to < metadata.oldest {
            let oldest = metadata.oldest;
            return Err(RollbackError::Pruned { to, oldest });
        }
        if to == head {
            return Ok(());
        }
        let next = Metadata {
            rollback_to: Some(to),
            ..metadata
        };
        let batch = self.database.batch();
        self.database
            .write(&mut writer, batch, next, Durability::Synced, || {
                format!("starting a rollback to height {to}")
            })?;
        self.revert_blocks_above(&mut writer, to)
    }

    /// Completes an interrupted rollback.
    pub(crate) fn finish_rollback(&self) -> Result<(), OpenError> {
        let Some(to) = self.database.metadata().rollback_to else {
            return Ok(());
        };
        let finish = || self.revert_blocks_above(&mut *self.database.writer()?, to);
        finish().map_err(|error| OpenError::Interrupted {
            operation: format!("rollback to height {to}"),
            source: Box::new(error),
        })
    }

    fn revert_blocks_above(&self, writer: &mut Writer, to: Height) -> Result<(), RollbackError> {
        while self.database.metadata().rollback_to.is_some() {
            let metadata = self.database.metadata();
            let head = metadata.head.ok_or(RollbackError::NotInitialized)?.height;
            let mut batch = self.database.batch();
            let below = self.revert_height(&mut batch, &metadata, head)?;
            let is_last = below.height <= to;
            let next = Metadata {
                head: Some(below),
                rollback_to: (!is_last).then_some(to),
                ..metadata
            };
            let durability = if is_last {
                Durability::Synced
            } else {
                Durability::WithNextSync
            };
            self.database.write(writer, batch, next, durability, || {
                format!("rolling back height {head}")
            })?;
            self.state_cache.clear();
        }
        Ok(())
    }

    /// Reverts one height. Returns the new head.
    fn revert_height(
        &self,
        batch: &mut Batch<'_>,
        metadata: &Metadata,
        height: Height,
    ) -> Result<Head, ReadError> {
        let reader = self.database.reader();
        delete_versions(&reader, batch, height, |batch, row, before| {
            match before.0 {
                Some(value) => batch.put::<State>(&row, &ValueBytes(value)),
                None => batch.delete::<State>(&row),
            }
        })?;
        delete_block(&reader, batch, metadata, height)?;
        batch.delete::<Roots>(&height);
        let below = Height::new(height.get().saturating_sub(1));
        reader.get_required::<Roots, _>(&below, |row| {
            Ok(Head {
                height: below,
                block: row.block,
                root: row.root,
            })
        })
    }
}
