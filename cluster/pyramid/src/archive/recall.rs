//! Recall: the versions of a file return to the history, and the file is deleted.
//!
//! Files never change. So erasure and pruning first recall the files that they concern, and a backup
//! recalls all files into its copy.

use std::collections::BTreeSet;

use pyralog_kv::{Durability, ReadError, ScanKind, StoreStopped};
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_types::command::{Command, ErasedContent};
use tokio::task::block_in_place;

use super::ArchiveGuard;
use super::read::archive_error;
use super::rows::{FileEntry, FileKey, FileState, Files, Stub, list_files};
use crate::error::{CommitError, MaintenanceError};
use crate::header::PartitionId;
use crate::pyramid::{Pyramid, Shared};
use crate::rows::{History, HistoryKey, ValueBytes};
use crate::snapshot::encode;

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
        let guard = self.shared.archive.lock().await;
        if !list_files(&self.shared.database.reader(), id)?.is_empty() {
            block_in_place(|| self.shared.recall_erased(id, command))?;
        }
        Ok(Some(guard))
    }

    /// Recalls the files with versions that are no longer retained, and returns the oldest version that is.
    /// The caller holds the lock.
    pub(crate) fn recall_unretained(&self, id: PartitionId) -> Result<LeafCount, MaintenanceError> {
        let partitions = self.shared.partitions();
        let oldest = partitions.get(&id).map(|partition| partition.header.oldest);
        drop(partitions);
        let oldest = oldest.unwrap_or_default();
        for (key, entry) in list_files(&self.shared.database.reader(), id)? {
            if entry.first_replaced_by.get() < oldest.get() {
                self.shared.recall_file(key, entry)?;
            }
        }
        Ok(oldest)
    }

    /// Copies all archived versions into a copy of a database, and leaves the files to the original.
    pub(crate) fn detach_archive(&self) -> Result<(), MaintenanceError> {
        let _guard = self.lock_archive();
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
            shared.recall_file(key, entry)?;
        }
        Ok(())
    }
}

impl Shared {
    fn recall_erased(&self, partition: PartitionId, command: &Command) -> Result<(), CommitError> {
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
            let mut cursor = reader.scan::<History>(&encode(&start), ScanKind::Cached);
            loop {
                let is_same = cursor.row::<History, _>(|found, value| {
                    let is_same = (found.partition, found.key) == (partition, start.key);
                    if is_same {
                        numbers.extend(Stub::find(value.0)?.map(|stub| stub.number));
                    }
                    Ok(is_same)
                })?;
                if is_same != Some(true) {
                    break;
                }
                cursor.next();
            }
        }
        for number in numbers {
            let key = FileKey { partition, number };
            self.recall_file(key, reader.get_required::<Files, _>(&key, Ok)?)?;
        }
        self.delete_unreferenced(partition, |entry| tables.contains(&entry.table))
    }

    /// Moves the versions of a file back into the history, and deletes the file unless it is borrowed.
    fn recall_file(&self, key: FileKey, mut entry: FileEntry) -> Result<(), CommitError> {
        if entry.state == FileState::Unreferenced {
            return self.delete_file(key, &entry);
        }
        let (reader, schemas) = (self.database.reader(), self.file_schemas(key)?);
        let mut batch = self.database.batch();
        let put = |at: HistoryKey<'_>, stored: &[u8]| {
            batch.put::<History>(&at, &ValueBytes(stored));
            Ok::<_, ReadError>(())
        };
        (self.archive).visit_file(&reader, &schemas, key, &entry, put)?;
        let is_own = entry.state == FileState::Referenced;
        if is_own {
            entry.state = FileState::Unreferenced;
            batch.put::<Files>(&key, &entry);
        } else {
            batch.delete::<Files>(&key);
        }
        self.write(batch, Durability::Synced, "recalling archived history")?;
        self.archive.cache().remove(key.number);
        if is_own {
            self.delete_file::<CommitError>(key, &entry)?;
        }
        Ok(())
    }

    /// Deletes the selected files among those that a crash or an error has left.
    pub(super) fn delete_unreferenced<E: From<ReadError> + From<StoreStopped>>(
        &self,
        id: PartitionId,
        is_selected: impl Fn(&FileEntry) -> bool,
    ) -> Result<(), E> {
        for (key, entry) in list_files(&self.database.reader(), id)? {
            if entry.state == FileState::Unreferenced && is_selected(&entry) {
                self.delete_file::<E>(key, &entry)?;
            }
        }
        Ok(())
    }

    /// Deletes an unreferenced file from the archive, and then from the list.
    pub(super) fn delete_file<E: From<ReadError> + From<StoreStopped>>(
        &self,
        key: FileKey,
        entry: &FileEntry,
    ) -> Result<(), E> {
        let deleted = self.archive.client.delete(&entry.file);
        deleted.map_err(archive_error)?;
        let mut batch = self.database.batch();
        batch.delete::<Files>(&key);
        Ok(self.write(batch, Durability::Synced, "deleting an archive file")?)
    }
}
