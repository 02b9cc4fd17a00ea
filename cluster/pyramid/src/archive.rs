//! Tiered storage: the content of old versions of rows moves to Parquet files in an archive.
//!
//! An archived version stays in the history as a [stub](rows::Stub): its head, and its position in a
//! file. So searches by key, version and time read no file. The family `meta` lists the files with their
//! hashes.
//!
//! # Path of a file
//!
//! ```text
//! Pyramid::archive_history   collects replaced versions of a table
//! Shared::archive_file       lists the file as unreferenced, uploads it, reads it back, and
//!                            replaces the versions by stubs in one batch
//! PartitionSnapshot::resolve reads the version of a stub
//! Shared::recall_file        replaces the stubs by their versions in one batch, and deletes the file
//! ```
//!
//! Invariants:
//! - a file is listed before its upload begins, and until it is deleted;
//! - each version in a referenced file has a stub, and each stub has a referenced file;
//! - an erasure is applied only after all files with versions of its rows were recalled, and all
//!   unreferenced files of its tables were deleted. So applying a command never reads the archive;
//! - only the holder of the [lock](Pyramid::lock_archive) changes or deletes entries of the history.
//!
//! Failure model: after a crash, a file is either referenced, or all its versions are in the history. The
//! next archiving or erasure deletes it then. A replicated partition has no archive.

mod cache;
mod read;
mod recall;
pub(crate) mod rows;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use futures::executor::block_on;
use pyralog_archive::{
    Archive, ArchiveFile, ArchivedVersion, Cause, Location, VERSION_COUNT_MAX, encode_file,
};
use pyralog_kv::{DatabaseMetadata as _, Durability, ReadError, Rows as _, ScanKind, StoreStopped};
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_types::command::TableId;
use tokio::sync::OwnedMutexGuard;

use self::cache::FileCache;
use self::rows::{FileEntry, FileKey, FileState, Files, Stub, list_files, to_archived};
use crate::error::SnapshotError;
use crate::header::PartitionId;
use crate::pyramid::{Pyramid, Shared};
use crate::rows::{History, HistoryKey, RowHead, ValueBytes};
use crate::snapshot::encode;

/// Length of the versions at which a file ends. Too low: many files and requests. Too high: reading or
/// erasing one version transfers much.
const FILE_CONTENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum length of an archived version; longer ones stay in the history. Too low: they take local
/// space. Too high: reading a file takes much memory.
const VERSION_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Number of entries of the history that one step reads. Too low: small files. Too high: erasures and
/// cancellation wait for long.
const STEP_ENTRIES_MAX: usize = VERSION_COUNT_MAX;

/// Error of archiving. The history is complete; some of it may be archived.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ArchivingError {
    /// The partition is replicated.
    #[error("a replicated database cannot archive its history")]
    Replicated,
    /// The caller has canceled it.
    #[error("archiving was canceled")]
    Canceled,
    /// Versions cannot be encoded. The operator must verify the database.
    #[error("cannot archive the history of table {table}: {cause}")]
    Encoding {
        /// Name of the table.
        table: String,
        /// Cause.
        cause: Cause,
    },
    /// The partition or the archive cannot be accessed. The operator must act.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// A write failed. The operator must act.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
}

impl From<ReadError> for ArchivingError {
    fn from(error: ReadError) -> Self {
        Self::Snapshot(error.into())
    }
}

/// State of the archive in memory.
#[derive(Default)]
pub(crate) struct ArchiveState {
    client: Archive,
    cache: Mutex<FileCache>,
    lock: Arc<tokio::sync::Mutex<()>>,
}

/// Guard of the [archive lock](Pyramid::lock_archive).
pub struct ArchiveGuard {
    _held: OwnedMutexGuard<()>,
}

impl ArchiveState {
    async fn lock(&self) -> ArchiveGuard {
        let held = Arc::clone(&self.lock).lock_owned().await;
        ArchiveGuard { _held: held }
    }
}

/// Versions for one file.
#[derive(Default)]
struct FileContent {
    versions: Vec<ArchivedVersion>,
    /// Key and stored form of each version.
    rows: Vec<(Vec<u8>, Vec<u8>)>,
}

/// Versions that one step has collected.
#[derive(Default)]
struct Step {
    /// Files by the record that introduced their schema.
    files: BTreeMap<LeafIndex, FileContent>,
    /// Key at which the next step begins; `None` after the last one.
    next: Option<Vec<u8>>,
}

impl Pyramid {
    /// Moves the versions of rows that records below `before` have replaced to an archive. Returns their
    /// number. The catalog stays. Commits continue meanwhile; [`Self::purge_erased`] frees the disk space.
    ///
    /// `is_canceled` is called before each step, and between the upload of a file and its use.
    pub fn archive_history(
        &self,
        id: PartitionId,
        location: &Location,
        before: LeafCount,
        is_canceled: &mut dyn FnMut() -> bool,
    ) -> Result<u64, ArchivingError> {
        if self.log.get().is_some() || !self.position(id).is_empty() {
            return Err(ArchivingError::Replicated);
        }
        let latest = self.snapshot(id)?.version();
        if before > latest {
            let asked = before;
            return Err(SnapshotError::Future { asked, latest }.into());
        }
        let shared = &self.shared;
        {
            let _guard = self.lock_archive();
            shared.delete_unreferenced::<ArchivingError>(id, |_| true)?;
            let files = list_files(&shared.database.reader(), id)?;
            let mut locations = files.iter().map(|(_, entry)| entry.file.location());
            let is_new = !locations.any(|known| known == location);
            let prepared = shared.archive.client.prepare(location, is_new);
            prepared.map_err(read::archive_error)?;
        }
        let mut next = Some(
            [id.get(), TableId::FIRST_USER.get()]
                .map(u32::to_be_bytes)
                .concat(),
        );
        let (run, mut count) = (shared.database.metadata().write_count(), 0);
        while let Some(start) = next {
            if is_canceled() {
                return Err(ArchivingError::Canceled);
            }
            let _guard = self.lock_archive();
            let step = shared.collect_versions(id, &start, before)?;
            for (schema, content) in step.files {
                shared.archive_file(id, schema, location, run, &content, is_canceled)?;
                count += content.rows.len() as u64;
            }
            next = step.next;
        }
        Ok(count)
    }

    /// Waits until no file is being archived or recalled. Archiving, pruning and erasures wait while the
    /// guard exists.
    pub fn lock_archive(&self) -> ArchiveGuard {
        block_on(self.shared.archive.lock())
    }
}

impl Shared {
    /// Collects versions of one table from a key of the history on.
    fn collect_versions(
        &self,
        id: PartitionId,
        start: &[u8],
        before: LeafCount,
    ) -> Result<Step, ReadError> {
        let reader = self.database.reader();
        let mut cursor = reader.scan::<History>(start, ScanKind::Bulk);
        let (mut step, mut table) = (Step::default(), None);
        let (mut bytes, mut entry_count) = (0, 0);
        loop {
            let has_more = cursor.row::<History, _>(|found, value| {
                if found.partition != id {
                    return Ok(false);
                }
                let row_table = found.key.first_chunk::<4>().copied();
                let is_full = bytes >= FILE_CONTENT_BYTES_MAX || entry_count == STEP_ENTRIES_MAX;
                if is_full || *table.get_or_insert(row_table) != row_table {
                    step.next = Some(encode(&found));
                    return Ok(false);
                }
                entry_count += 1;
                let is_due = found.replaced_by.get() < before.get()
                    && value.0.len() <= VERSION_BYTES_MAX
                    && Stub::find(value.0)?.is_none();
                if is_due && let Some(schema) = RowHead::read(value.0)?.schema {
                    let file = step.files.entry(schema).or_default();
                    file.versions.push(to_archived(value.0, found.replaced_by)?);
                    file.rows.push((found.key.to_vec(), value.0.to_vec()));
                    bytes += found.key.len() + value.0.len();
                }
                Ok(true)
            })?;
            if has_more != Some(true) {
                return Ok(step);
            }
            cursor.next();
        }
    }

    /// Uploads versions as a file, and replaces them by stubs.
    fn archive_file(
        &self,
        partition: PartitionId,
        schema_record: LeafIndex,
        location: &Location,
        run: u64,
        content: &FileContent,
        is_canceled: &mut dyn FnMut() -> bool,
    ) -> Result<(), ArchivingError> {
        // The write count only increases, so file numbers are unique.
        let number = self.database.metadata().write_count();
        let key = FileKey { partition, number };
        let schema = self.file_schema(key, schema_record)?;
        let schema = &schema.schema;
        let encoding_error = |cause| ArchivingError::Encoding {
            table: schema.table.as_str().to_owned(),
            cause,
        };
        let encoded = encode_file(schema, &content.versions).map_err(encoding_error)?;
        let replacers = content.versions.iter().map(|version| version.replaced_by);
        let mut entry = FileEntry {
            file: ArchiveFile::new(location, schema, number, &encoded),
            state: FileState::Unreferenced,
            table: schema.table_id,
            run,
            schema: schema_record,
            first_replaced_by: replacers.min().expect("a file has a version"),
        };
        let mut batch = self.database.batch();
        batch.put::<Files>(&key, &entry);
        self.write(batch, Durability::Synced, "listing an archive file")?;

        let client = &self.archive.client;
        let uploaded = client.write(&entry.file, encoded);
        let stored = uploaded.and_then(|()| client.read(&entry.file, schema));
        if stored.map_err(read::archive_error)? != content.versions {
            let cause = Cause::Format("the decoded versions differ".to_owned());
            return Err(encoding_error(cause));
        }
        if is_canceled() {
            self.delete_file::<ArchivingError>(key, &entry)?;
            return Err(ArchivingError::Canceled);
        }

        let mut batch = self.database.batch();
        let mut range = None;
        let rows = content.rows.iter().zip(&content.versions).zip(0..);
        for (((row_key, stored), version), position) in rows {
            let at = HistoryKey {
                partition,
                key: row_key,
                replaced_by: version.replaced_by,
            };
            let stub = Stub { number, position }.encode(stored);
            batch.put::<History>(&at, &ValueBytes(&stub));
            range.get_or_insert((at, at)).1 = at;
        }
        entry.state = FileState::Referenced;
        batch.put::<Files>(&key, &entry);
        self.write(batch, Durability::Synced, "archiving history")?;
        let range = range.map(|(first, last)| (History::FAMILY, encode(&first), encode(&last)));
        self.purge.add(range.into_iter().collect(), &self.database);
        Ok(())
    }
}
