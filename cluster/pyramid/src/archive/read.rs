//! Reads of archived versions.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard, PoisonError};

use pyralog_archive::{ArchiveError, ArchivedVersion};
use pyralog_kv::{ReadError, Reader, RowError, corrupt_row};
use pyralog_primitives::LeafIndex;
use tokio::task::block_in_place;

use super::ArchiveState;
use super::cache::FileCache;
use super::rows::{FileEntry, FileKey, FileState, Files, Stub, list_files, to_stored};
use crate::pyramid::Shared;
use crate::rows::{History, HistoryKey, Log, LogKey, PARTLY_ERASED};
use crate::schemas::{HashedSchema, Schemas};
use crate::snapshot::PartitionSnapshot;

#[allow(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
pub(super) fn archive_error(error: ArchiveError) -> ReadError {
    let cause = error.to_string();
    ReadError::Archive { cause }
}

impl ArchiveState {
    pub(super) fn cache(&self) -> MutexGuard<'_, FileCache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_file(
        &self,
        schemas: &Schemas,
        key: FileKey,
        entry: &FileEntry,
    ) -> Result<Vec<ArchivedVersion>, ReadError> {
        let schema = schemas.get(&[], Some(entry.schema));
        let schema = schema.map_err(|damage| corrupt_row::<Files>(&key, damage))?;
        let read = self.client.read(&entry.file, &schema.schema);
        read.map_err(archive_error)
    }

    /// Reads a file from the archive, not from the cache, and passes the key and the stored form of each
    /// version to `visit`. Fails unless each one has its stub.
    pub(crate) fn visit_file<E: From<ReadError>>(
        &self,
        reader: &Reader<'_>,
        schemas: &Schemas,
        key: FileKey,
        entry: &FileEntry,
        mut visit: impl FnMut(HistoryKey<'_>, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let FileKey { partition, number } = key;
        for (version, position) in self.read_file(schemas, key, entry)?.iter().zip(0..) {
            let index = version.record;
            let row_key = reader.get_required::<Log, _>(&LogKey { partition, index }, |entry| {
                entry.key.map(<[u8]>::to_vec).ok_or(RowError::Missing)
            })?;
            let at = HistoryKey {
                partition,
                key: &row_key,
                replaced_by: version.replaced_by,
            };
            let stored = reader.get_required::<History, _>(&at, |stub| {
                if Stub::find(stub.0)? != Some(Stub { number, position }) {
                    return Err(RowError::Invalid);
                }
                to_stored(stub.0, version)
            })?;
            visit(at, &stored)?;
        }
        Ok(())
    }
}

impl Shared {
    pub(super) fn file_schemas(&self, key: FileKey) -> Result<Arc<Schemas>, ReadError> {
        let schemas = self.schemas(key.partition);
        schemas.ok_or_else(|| corrupt_row::<Files>(&key, RowError::Missing))
    }

    pub(super) fn file_schema(
        &self,
        key: FileKey,
        record: LeafIndex,
    ) -> Result<Arc<HashedSchema>, ReadError> {
        let schema = self.file_schemas(key)?.get(&[], Some(record)).cloned();
        schema.map_err(|damage| corrupt_row::<Files>(&key, damage))
    }
}

impl PartitionSnapshot {
    /// Returns the stored version for an entry of the history, which may be a stub.
    pub(crate) fn resolve(
        &self,
        at: &HistoryKey<'_>,
        entry: Vec<u8>,
    ) -> Result<Vec<u8>, ReadError> {
        let resolved = self.read_stub(&self.reader(), at, entry);
        let (Err(ReadError::Archive { .. }), Some(shared)) = (&resolved, self.shared.upgrade())
        else {
            return resolved;
        };
        // An erasure may have recalled the file since this snapshot was taken.
        let (latest, _) = shared.database.snapshot()?;
        let latest = latest.reader();
        let stub = self
            .reader()
            .get_required::<History, _>(at, |stub| Stub::find(stub.0)?.ok_or(RowError::Invalid))?;
        let file = latest.get::<Files, _>(&self.file_key(stub), Ok)?;
        if file.is_some_and(|file| file.state != FileState::Unreferenced) {
            return resolved;
        }
        let entry = latest.get::<History, _>(at, |entry| Ok(entry.0.to_vec()))?;
        let stored = entry.map(|entry| self.read_stub(&latest, at, entry));
        let stored = stored.transpose()?;
        let stored = stored.filter(|stored| stored.first() != Some(&PARTLY_ERASED));
        stored.ok_or_else(|| ReadError::Archive {
            cause: "archived history was erased or pruned after this transaction began; repeat \
                    the transaction"
                .to_owned(),
        })
    }

    const fn file_key(&self, stub: Stub) -> FileKey {
        FileKey {
            partition: self.id,
            number: stub.number,
        }
    }

    fn read_stub(
        &self,
        reader: &Reader<'_>,
        at: &HistoryKey<'_>,
        entry: Vec<u8>,
    ) -> Result<Vec<u8>, ReadError> {
        let corrupt = |damage| corrupt_row::<History>(at, damage);
        let Some(stub) = Stub::find(&entry).map_err(corrupt)? else {
            return Ok(entry);
        };
        if let Some(version) = self.archive.cache().get(stub) {
            return to_stored(&entry, version).map_err(corrupt);
        }
        let key = self.file_key(stub);
        let file = reader.get_required::<Files, _>(&key, Ok)?;
        block_in_place(|| {
            let versions = self.archive.read_file(self.schemas(), key, &file)?;
            let files = list_files(reader, self.id)?.into_iter();
            let of_table = files.filter(|(_, other)| other.table == file.table);
            let runs: BTreeSet<_> = of_table
                .map(|(_, other)| (other.run, other.schema))
                .collect();
            let mut cache = self.archive.cache();
            let version = cache.insert(stub, versions, runs.len());
            let version = version.ok_or_else(|| corrupt(RowError::Missing))?;
            to_stored(&entry, version).map_err(corrupt)
        })
    }
}
