//! Tiered storage: the content of old versions of rows moves to Parquet files in an archive.
//!
//! An archived version stays in the history as a [stub](rows::Stub): its head, and its position in a
//! file. So searches by key, version and time read no file. The family `meta` lists the files with their
//! hashes.
//!
//! # Path of a file
//!
//! ```text
//! Pyramid::archive_step      collects replaced versions of a table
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
//! next archiving or erasure deletes it then.
//!
//! In a cluster, only the leader holds the lock and changes files. Its [writes](write) reach all members through the log,
//! and each member reads the files itself. A holder of the lock first applies all earlier entries of the log, and then writes
//! in that term only. So it never acts on a list or a history that another leader has changed.

mod cache;
mod read;
mod recall;
pub(crate) mod rows;
pub(crate) mod write;

use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::sync::OnceLock;
use std::sync::{Arc, Mutex};

use borsh::{BorshDeserialize, BorshSerialize};
use futures::executor::block_on;
use pyralog_archive::{
    Archive, ArchiveFile, ArchivedVersion, Cause, Location, VERSION_COUNT_MAX, encode_file,
};
use pyralog_kv::{ReadError, ScanKind};
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_types::command::TableId;
use tokio::sync::OwnedMutexGuard;

use self::cache::FileCache;
use self::rows::{FileEntry, FileKey, FileState, Stub, list_files, to_archived};
use crate::archive::write::{ArchiveWrite, HistoryWrite};
use crate::error::CommitError;
use crate::error::SnapshotError;
use crate::header::PartitionId;
use crate::pyramid::{Pyramid, Shared};
use crate::replication::CommandLog;
use crate::rows::{History, RowHead};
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
    /// Another member of the cluster cannot use the location.
    #[error("{0}; all members need the same folder or bucket at this location")]
    NotShared(String),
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
    /// A write failed.
    #[error(transparent)]
    Commit(CommitError),
}

impl From<CommitError> for ArchivingError {
    fn from(error: CommitError) -> Self {
        match error {
            CommitError::Read(error) => error.into(),
            error => Self::Commit(error),
        }
    }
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
    /// Set in a cluster.
    pub(crate) log: OnceLock<Arc<dyn CommandLog>>,
}

/// Progress of moving the versions of rows that were replaced before a record to an archive.
#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub struct ArchiveRun {
    location: Location,
    before: LeafCount,
    /// Number that its files share; `None` before the first step.
    number: Option<u64>,
    /// Key at which the next step begins; `None` after the last one.
    next: Option<Vec<u8>>,
    count: u64,
}

impl ArchiveRun {
    /// Describes a run over the versions that records below `before` have replaced.
    pub const fn new(location: Location, before: LeafCount) -> Self {
        Self {
            location,
            before,
            number: None,
            next: Some(Vec::new()),
            count: 0,
        }
    }

    /// Reports whether no step is left.
    pub const fn is_complete(&self) -> bool {
        self.next.is_none()
    }

    /// Returns the number of versions that it has moved.
    pub const fn count(&self) -> u64 {
        self.count
    }
}

/// Files on which a database and its archive disagree.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ArchiveDifference {
    /// Files with versions that the database needs, and the archive lacks.
    pub missing: BTreeSet<String>,
    /// Files that the database does not know. No erasure reaches them.
    pub unlisted: BTreeSet<String>,
}

/// Guard of the [archive lock](Pyramid::lock_archive).
pub struct ArchiveGuard {
    _held: OwnedMutexGuard<()>,
    /// Term in which the holder may change the archive of a cluster.
    pub(crate) term: Option<u64>,
}

impl ArchiveState {
    async fn lock(&self) -> ArchiveGuard {
        let held = Arc::clone(&self.lock).lock_owned().await;
        ArchiveGuard {
            _held: held,
            term: None,
        }
    }

    /// In a cluster, applies all earlier entries of the log. Fails unless this member has led since the first call with this guard.
    async fn confirm_leadership(&self, guard: &mut ArchiveGuard) -> Result<(), CommitError> {
        if let Some(log) = self.log.get() {
            let term = guard.term.map_or_else(|| log.term(), Ok)?;
            log.propose(term, Vec::new()).await?;
            guard.term = Some(term);
        }
        Ok(())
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
    /// Moves some versions of a run to its archive. The catalog stays. Commits continue meanwhile; [`Self::purge_erased`]
    /// frees the disk space. In a cluster, only the leader can.
    ///
    /// `is_canceled` is called between the upload of a file and its use.
    pub fn archive_step(
        &self,
        id: PartitionId,
        run: &mut ArchiveRun,
        is_canceled: &mut dyn FnMut() -> bool,
    ) -> Result<(), ArchivingError> {
        let (shared, mut guard) = (&self.shared, self.lock_archive());
        block_on(shared.archive.confirm_leadership(&mut guard))?;
        if run.number.is_none() {
            self.prepare_archive(&guard, id, run)?;
            run.number = Some(shared.next_archive_number()?);
            run.next = Some(
                [id.get(), TableId::FIRST_USER.get()]
                    .map(u32::to_be_bytes)
                    .concat(),
            );
            return Ok(());
        }
        let Some(start) = &run.next else {
            return Ok(());
        };
        let step = shared.collect_versions(id, start, run.before)?;
        for (schema, content) in step.files {
            shared.archive_file(&mut guard, id, schema, run, &content, is_canceled)?;
            run.count += content.rows.len() as u64;
        }
        run.next = step.next;
        Ok(())
    }

    fn prepare_archive(
        &self,
        guard: &ArchiveGuard,
        id: PartitionId,
        run: &ArchiveRun,
    ) -> Result<(), ArchivingError> {
        let (asked, latest) = (run.before, self.snapshot(id)?.version());
        if asked > latest {
            return Err(SnapshotError::Future { asked, latest }.into());
        }
        self.shared.delete_unreferenced(guard, id, |_| true)?;
        let is_new = !self.archive_locations(id)?.contains(&run.location);
        self.shared
            .archive
            .client
            .prepare(&run.location, is_new)
            .map_err(read::archive_error)?;
        match self.log.get() {
            Some(log) if is_new => {
                block_on(log.check_archive(&run.location)).map_err(ArchivingError::NotShared)
            }
            _ => Ok(()),
        }
    }

    /// Returns the locations that have history of a partition.
    pub fn archive_locations(&self, id: PartitionId) -> Result<Vec<Location>, ReadError> {
        let mut locations = Vec::new();
        for (_, entry) in list_files(&self.shared.database.reader(), id)? {
            if !locations.contains(entry.file.location()) {
                locations.push(entry.file.location().clone());
            }
        }
        Ok(locations)
    }

    /// Compares the list of files with the content of their locations.
    pub fn compare_archive(&self, id: PartitionId) -> Result<ArchiveDifference, ReadError> {
        let _guard = self.lock_archive();
        let mut difference = ArchiveDifference::default();
        for location in self.archive_locations(id)? {
            difference.unlisted.extend(
                self.shared
                    .archive
                    .client
                    .list(&location)
                    .map_err(read::archive_error)?,
            );
        }
        for (_, entry) in list_files(&self.shared.database.reader(), id)? {
            let path = entry.file.to_string();
            if !difference.unlisted.remove(&path) && entry.state != FileState::Unreferenced {
                difference.missing.insert(path);
            }
        }
        Ok(difference)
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
        let mut cursor =
            reader.scan::<History>(id.bounds().starting_at(start.to_vec()), ScanKind::Bulk);
        let (mut step, mut table) = (Step::default(), None);
        let (mut bytes, mut entry_count) = (0, 0);
        loop {
            let has_more = cursor.row::<History, _>(|found, value| {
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
        guard: &mut ArchiveGuard,
        partition: PartitionId,
        schema_record: LeafIndex,
        run: &ArchiveRun,
        content: &FileContent,
        is_canceled: &mut dyn FnMut() -> bool,
    ) -> Result<(), ArchivingError> {
        let number = self.next_archive_number()?;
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
            file: ArchiveFile::new(&run.location, schema, number, &encoded),
            state: FileState::Unreferenced,
            table: schema.table_id,
            run: run.number.expect("the first step gives the run its number"),
            schema: schema_record,
            first_replaced_by: replacers.min().expect("a file has a version"),
        };
        self.write_archive(guard, ArchiveWrite::of_file(key, Some(entry.clone())))?;
        let client = &self.archive.client;
        let uploaded = client.write(&entry.file, encoded);
        if let Err(error) = block_on(self.archive.confirm_leadership(guard)) {
            // The next leader may have taken the file from the list before it arrived, and erased its rows.
            client.delete(&entry.file).map_err(read::archive_error)?;
            return Err(error.into());
        }
        let stored = uploaded.and_then(|()| client.read(&entry.file, schema));
        if stored.map_err(read::archive_error)? != content.versions {
            let cause = Cause::Format("the decoded versions differ".to_owned());
            return Err(encoding_error(cause));
        }
        if is_canceled() {
            self.delete_file(guard, key, &entry)?;
            return Err(ArchivingError::Canceled);
        }

        let rows = content.rows.iter().zip(&content.versions).zip(0..);
        let history = rows.map(|(((key, stored), version), position)| HistoryWrite {
            key: key.clone(),
            replaced_by: version.replaced_by,
            value: Stub { number, position }.encode(stored),
        });
        entry.state = FileState::Referenced;
        Ok(self.write_archive(
            guard,
            ArchiveWrite {
                history: history.collect(),
                ..ArchiveWrite::of_file(key, Some(entry))
            },
        )?)
    }
}
