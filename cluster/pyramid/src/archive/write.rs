//! Changes of the list of files and of the stubs, which a cluster replicates.
//!
//! Invariant: a change is applied once, although the log may repeat it after a crash. Otherwise a recall could restore
//! erased content.

use borsh::{BorshDeserialize, BorshSerialize};
use futures::executor::block_on;
use pyralog_kv::{Durability, ReadError, Rows as _};
use pyralog_primitives::LeafIndex;

use super::ArchiveGuard;
use super::rows::{FileEntry, FileKey, FileState, Files};
use crate::error::CommitError;
use crate::header::PartitionId;
use crate::pyramid::Shared;
use crate::replication::LogError;
use crate::replication::{ARCHIVE, propose};
use crate::rows::{History, HistoryKey, Mark, MarkValue, Marks, ValueBytes};
use crate::snapshot::encode;

/// Atomic change of one file.
#[derive(BorshSerialize, BorshDeserialize)]
pub(crate) struct ArchiveWrite {
    pub(super) partition: PartitionId,
    pub(super) file: u64,
    /// `None` removes the file from the list.
    pub(super) entry: Option<FileEntry>,
    /// Stubs or recalled versions, in the order of their keys.
    pub(super) history: Vec<HistoryWrite>,
}

/// New value of an entry of the history.
#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct HistoryWrite {
    pub(super) key: Vec<u8>,
    pub(super) replaced_by: LeafIndex,
    pub(super) value: Vec<u8>,
}

impl ArchiveWrite {
    pub(super) const fn of_file(key: FileKey, entry: Option<FileEntry>) -> Self {
        Self {
            partition: key.partition,
            file: key.number,
            entry,
            history: Vec::new(),
        }
    }
}

impl Shared {
    /// Returns a number above those of all files and changes so far.
    pub(super) fn next_archive_number(&self) -> Result<u64, ReadError> {
        Ok(self
            .database
            .reader()
            .get::<Marks, _>(&Mark::ArchiveWrite, Ok)?
            .map_or(0, |last| last.0)
            + 1)
    }

    /// Applies a change durably, on all members.
    pub(super) fn write_archive(
        &self,
        guard: &ArchiveGuard,
        write: ArchiveWrite,
    ) -> Result<(), CommitError> {
        let number = self.next_archive_number()?;
        match self.archive.log.get() {
            Some(log) => block_on(propose(
                &**log,
                guard.term.ok_or(LogError::NotLeader)?,
                ARCHIVE,
                &(number, write),
            ))
            .map(drop),
            None => self.apply_archive(number, &write, Durability::Synced),
        }
    }

    /// Applies the change with this number, unless it was applied before.
    pub(crate) fn apply_archive(
        &self,
        number: u64,
        write: &ArchiveWrite,
        durability: Durability,
    ) -> Result<(), CommitError> {
        if number < self.next_archive_number()? {
            return Ok(());
        }
        let (partition, mut batch) = (write.partition, self.database.batch());
        let keys: Vec<_> = write
            .history
            .iter()
            .map(|one| HistoryKey {
                partition,
                key: &one.key,
                replaced_by: one.replaced_by,
            })
            .collect();
        for (key, one) in keys.iter().zip(&write.history) {
            batch.put::<History>(key, &ValueBytes(&one.value));
        }
        let key = FileKey {
            partition,
            number: write.file,
        };
        match &write.entry {
            Some(entry) => batch.put::<Files>(&key, entry),
            None => batch.delete::<Files>(&key),
        }
        batch.put::<Marks>(&Mark::ArchiveWrite, &MarkValue(number));
        self.write(batch, durability, "changing the archive")?;
        if write
            .entry
            .as_ref()
            .is_some_and(|entry| entry.state == FileState::Referenced)
        {
            let range = keys
                .first()
                .zip(keys.last())
                .map(|(first, last)| (History::FAMILY, encode(first), encode(last)));
            self.purge.add(range.into_iter().collect(), &self.database);
        } else {
            self.archive.cache().remove(write.file);
        }
        Ok(())
    }
}
