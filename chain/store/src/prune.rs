//! Pruning of old heights, and reclaiming of their disk space.
//!
//! First the lowest retained height is made durable; from then on no reader accesses
//! heights below it. Then the rows are deleted, one height per step; commits run between
//! the steps. Each step records its progress, so an interrupted pruning resumes at the
//! same height.

use pyralog_kv::{Batch, Durability, Family, ReadError, Reader};
use pyralog_primitives::Height;

use crate::Store;
use crate::error::PruneError;
use crate::families;
use crate::height_rows::{delete_block, delete_versions};
use crate::metadata::Metadata;
use crate::rows::Roots;

/// Families with rows that belong to single heights.
const PRUNED_FAMILIES: [Family; 9] = [
    families::BLOCKS,
    families::CERTIFICATES,
    families::RECEIPTS,
    families::BLOCK_IDS,
    families::TRANSACTIONS,
    families::EVENTS,
    families::VERSIONS,
    families::CHANGES,
    families::ROOTS,
];

impl Store {
    /// Prunes all blocks below a height, and the state history before it.
    ///
    /// The store retains blocks, receipts and indexes from `keep_from` on, and the state
    /// after each of these heights. Heights that are already pruned stay pruned.
    pub fn prune(&self, keep_from: Height) -> Result<(), PruneError> {
        self.raise_oldest(keep_from)?;
        while self.prune_step()? {}
        self.database.reclaim_space(&PRUNED_FAMILIES)
    }

    fn raise_oldest(&self, keep_from: Height) -> Result<(), PruneError> {
        let mut writer = self.database.writer()?;
        let metadata = self.database.metadata();
        let head = metadata.head.ok_or(PruneError::NotInitialized)?.height;
        if keep_from > head {
            return Err(PruneError::AboveHead { keep_from, head });
        }
        if keep_from <= metadata.oldest {
            return Ok(());
        }
        let next = Metadata {
            oldest: keep_from,
            ..metadata
        };
        let batch = self.database.batch();
        Ok(self
            .database
            .write(&mut writer, batch, next, Durability::Synced, || {
                format!("pruning below height {keep_from}")
            })?)
    }

    /// Deletes the rows of one height. Returns whether more heights may follow.
    fn prune_step(&self) -> Result<bool, PruneError> {
        let mut writer = self.database.writer()?;
        let metadata = self.database.metadata();
        let height = metadata.pruned_below;
        if height >= metadata.oldest {
            return Ok(false);
        }
        let mut batch = self.database.batch();
        let rows = delete_height(&self.database.reader(), &mut batch, &metadata, height)?;
        let next = Metadata {
            pruned_below: height.next().expect("it is below another height"),
            ..metadata
        };
        self.database
            .write(&mut writer, batch, next, Durability::WithNextSync, || {
                format!("pruning height {height}")
            })?;
        writer.count_removed_rows(rows);
        Ok(true)
    }
}

/// Deletes the rows that only this height and earlier ones need. Returns the number of
/// rows.
fn delete_height(
    reader: &Reader<'_>,
    batch: &mut Batch<'_>,
    metadata: &Metadata,
    height: Height,
) -> Result<usize, ReadError> {
    let mut rows = 1;
    if height > metadata.base {
        rows += delete_block(reader, batch, metadata, height)?;
    }
    batch.delete::<Roots>(&height);
    // The history rows of the next height contain the state of this one.
    let next = height.next().expect("it is below another height");
    rows += delete_versions(reader, batch, next, |_, _, _| {})?;
    Ok(rows)
}
