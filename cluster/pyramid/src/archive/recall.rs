//! Recall: the versions of a file return to the history, and the file is deleted.
//!
//! Files never change. So erasure and pruning first recall the files that they concern, and a backup
//! recalls all files into its copy.

use std::collections::BTreeSet;

use futures::executor::block_on;
use pyralog_kv::{Durability, ReadError, ScanKind};
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_types::command::{Command, ErasedContent};
use tokio::task::block_in_place;

use super::ArchiveGuard;
use super::read::archive_error;
use super::rows::{FileEntry, FileKey, FileState, Files, Stub, list_files};
use super::write::{ArchiveWrite, HistoryWrite};
use crate::error::{CommitError, MaintenanceError};
use crate::header::PartitionId;
use crate::pyramid::{Pyramid, Shared};
use crate::rows::{History, HistoryKey};

impl Pyramid {
    /// Removes all versions of the rows that a command erases from the archive. The guard blocks
    /// archiving until the erasure is written.
    pub(crate) async fn recall_erased(
        &self,
        id: PartitionId,
        command: &Command,
    ) -> Result<Option<ArchiveGuard>, CommitError> {
        if !command.has_erasure() {
            return Ok(None);
        }
        let mut guard = self.shared.archive.lock().await;
        self.shared.archive.confirm_leadership(&mut guard).await?;
        if !list_files(&self.shared.database.reader(), id)?.is_empty() {
            block_in_place(|| self.shared.recall_erased(&guard, id, command))?;
        }
        Ok(Some(guard))
    }

    /// Recalls the files with versions that are no longer retained, and returns the oldest version that is.
    pub(crate) fn recall_unretained(
        &self,
        guard: &mut ArchiveGuard,
        id: PartitionId,
    ) -> Result<LeafCount, MaintenanceError> {
        block_on(self.shared.archive.confirm_leadership(guard))?;
        let partitions = self.shared.partitions();
        let oldest = partitions.get(&id).map(|partition| partition.header.oldest);
        drop(partitions);
        let oldest = oldest.unwrap_or_default();
        for (key, entry) in list_files(&self.shared.database.reader(), id)? {
            if entry.first_replaced_by.get() < oldest.get() {
                self.shared.recall_file(guard, key, entry)?;
            }
        }
        Ok(oldest)
    }

    /// Copies all archived versions into a copy of a database, and leaves the files to the original.
    pub(crate) fn detach_archive(&self) -> Result<(), MaintenanceError> {
        let guard = self.lock_archive();
        let shared = &self.shared;
        let mut borrowed = Vec::new();
        // First, so that the copy deletes no file while it recalls them.
        let mut batch = shared.database.batch();
        for id in self.partition_ids() {
            for (key, mut entry) in list_files(&shared.database.reader(), id)? {
                if entry.state == FileState::Unreferenced {
                    batch.delete::<Files>(&key);
                } else {
                    entry.state = FileState::Borrowed;
                    batch.put::<Files>(&key, &entry);
                    borrowed.push((key, entry));
                }
            }
        }
        shared.write(batch, Durability::Synced, "detaching the archive")?;
        for (key, entry) in borrowed {
            shared.recall_file(&guard, key, entry)?;
        }
        Ok(())
    }
}

impl Shared {
    fn recall_erased(
        &self,
        guard: &ArchiveGuard,
        partition: PartitionId,
        command: &Command,
    ) -> Result<(), CommitError> {
        let reader = self.database.reader();
        let (mut numbers, mut tables) = (BTreeSet::new(), BTreeSet::new());
        let writes = command.writes.iter();
        for write in writes.filter(|write| write.erased != ErasedContent::Nothing) {
            tables.insert(write.key.table().get());
            let start = HistoryKey {
                partition,
                key: write.key.as_bytes(),
                replaced_by: LeafIndex::new(0),
            };
            let mut cursor = reader.scan::<History>(start.onward(), ScanKind::Cached);
            while let Some(stub) = cursor.row::<History, _>(|_, value| Stub::find(value.0))? {
                numbers.extend(stub.map(|stub| stub.number));
                cursor.next();
            }
        }
        for number in numbers {
            let key = FileKey { partition, number };
            self.recall_file(guard, key, reader.get_required::<Files, _>(&key, Ok)?)?;
        }
        self.delete_unreferenced(guard, partition, |entry| tables.contains(&entry.table))
    }

    /// Moves the versions of a file back into the history, and deletes the file unless it is borrowed.
    fn recall_file(
        &self,
        guard: &ArchiveGuard,
        key: FileKey,
        mut entry: FileEntry,
    ) -> Result<(), CommitError> {
        if entry.state == FileState::Unreferenced {
            return self.delete_file(guard, key, &entry);
        }
        let (reader, schemas) = (self.database.reader(), self.file_schemas(key)?);
        let mut history = Vec::new();
        let put = |at: HistoryKey<'_>, stored: &[u8]| {
            history.push(HistoryWrite {
                key: at.key.to_vec(),
                replaced_by: at.replaced_by,
                value: stored.to_vec(),
            });
            Ok::<_, ReadError>(())
        };
        (self.archive).visit_file(&reader, &schemas, key, &entry, put)?;
        let is_own = entry.state == FileState::Referenced;
        entry.state = FileState::Unreferenced;
        self.write_archive(
            guard,
            ArchiveWrite {
                history,
                ..ArchiveWrite::of_file(key, is_own.then(|| entry.clone()))
            },
        )?;
        if is_own {
            self.delete_file(guard, key, &entry)?;
        }
        Ok(())
    }

    /// Deletes the selected files among those that a crash or an error has left.
    pub(super) fn delete_unreferenced(
        &self,
        guard: &ArchiveGuard,
        id: PartitionId,
        is_selected: impl Fn(&FileEntry) -> bool,
    ) -> Result<(), CommitError> {
        for (key, entry) in list_files(&self.database.reader(), id)? {
            if entry.state == FileState::Unreferenced && is_selected(&entry) {
                self.delete_file(guard, key, &entry)?;
            }
        }
        Ok(())
    }

    /// Deletes an unreferenced file from the archive, and then from the list.
    pub(super) fn delete_file(
        &self,
        guard: &ArchiveGuard,
        key: FileKey,
        entry: &FileEntry,
    ) -> Result<(), CommitError> {
        let deleted = self.archive.client.delete(&entry.file);
        deleted.map_err(archive_error)?;
        self.write_archive(guard, ArchiveWrite::of_file(key, None))
    }
}
