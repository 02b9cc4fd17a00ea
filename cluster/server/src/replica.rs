//! Copy of the database on one member, as the state machine of its Raft group.
//!
//! Snapshots are copies of all files. A received one is complete and on the disk before it takes the place
//! of the database, by one atomic exchange of two directories.
//!
//! The registry is stored in the same row as the applied log position, so both are updated atomically.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::path::{Component, Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use borsh::BorshDeserialize as _;
use bytes::Bytes;
use pyralog_io::file::sync_dir;
use pyralog_kv::Options;
use pyralog_pyramid::{ClusterId, PartitionId, Pyramid};
use pyralog_raft::{Applied, SNAPSHOT_CHUNK_BYTES_MAX, Snapshot, SnapshotInstaller, StateMachine};
use pyralog_session::ROWS;
use rustix::fs::{CWD, RenameFlags, renameat_with};
use tokio::sync::watch;
use tokio::task::block_in_place;

use crate::member::MemberError;
use crate::raft_log::RaftLog;
use crate::registry::{Registry, RegistryCommand};

/// Partition with all tables.
const PARTITION: PartitionId = PartitionId::new(0);
/// Start of the names of directories with copies from and for other members. Each has its own number.
const SNAPSHOT: &str = "snapshot-";
/// Time that a snapshot waits for the sessions of this member to end. Too low: the member must restart. Too
/// high: it stays behind.
const SESSIONS_TIMEOUT: Duration = Duration::from_mins(1);

/// First byte of a chunk that begins a file. Its path follows.
const FILE: u8 = 0;
/// First byte of a chunk with content of the last file.
const CONTENT: u8 = 1;

/// Copy of the database on this member. Clones share it.
#[derive(Clone)]
pub(crate) struct PartitionCopy(Arc<Parts>);

struct Parts {
    dir: PathBuf,
    cluster: ClusterId,
    storage: Options,
    log: Arc<RaftLog>,
    /// `None` after a snapshot could not be opened. Locked while commands are applied, so that a snapshot
    /// has the position of its rows.
    pyramid: Mutex<Option<Arc<Pyramid>>>,
    /// Copy of the stored registry. Changes only while `pyramid` is locked.
    registry: watch::Sender<Registry>,
    next_snapshot: AtomicU64,
    /// Number of snapshots that have replaced the rows.
    installed_count: AtomicU64,
    /// Whether a snapshot waits for the database to be closed, or is replacing its rows.
    is_installing: watch::Sender<bool>,
}

impl PartitionCopy {
    /// Opens the copy in the directory of a member, or creates an empty one.
    pub(crate) fn open(
        dir: &Path,
        cluster: ClusterId,
        storage: Options,
        log: Arc<RaftLog>,
    ) -> Result<Self, MemberError> {
        delete_snapshots(dir).map_err(|error| MemberError::Stopped(error.to_string()))?;
        let replica = Parts {
            dir: dir.to_owned(),
            cluster,
            storage,
            log,
            pyramid: Mutex::default(),
            registry: watch::Sender::default(),
            next_snapshot: AtomicU64::new(0),
            installed_count: AtomicU64::new(0),
            is_installing: watch::Sender::new(false),
        };
        let pyramid = replica.open_rows()?;
        *replica.lock() = Some(pyramid);
        Ok(Self(Arc::new(replica)))
    }

    /// Returns the rows.
    pub(crate) fn pyramid(&self) -> io::Result<Arc<Pyramid>> {
        // A long command or a snapshot may hold the lock for seconds.
        let pyramid = block_in_place(|| self.0.lock().clone());
        pyramid.ok_or_else(not_open)
    }

    pub(crate) fn registry(&self) -> watch::Receiver<Registry> {
        self.0.registry.subscribe()
    }

    /// Returns whether a snapshot replaces the rows now. It needs the database to be closed.
    pub(crate) fn is_installing(&self) -> watch::Receiver<bool> {
        self.0.is_installing.subscribe()
    }

    /// Returns the number of snapshots that have replaced the rows since the start.
    pub(crate) fn installed_count(&self) -> u64 {
        self.0.installed_count.load(Ordering::Relaxed)
    }
}

/// Deletes the copies that an earlier process has left.
fn delete_snapshots(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry
            .file_name()
            .as_encoded_bytes()
            .starts_with(SNAPSHOT.as_bytes())
        {
            fs::remove_dir_all(entry.path())?;
        }
    }
    Ok(())
}

/// Returns the last applied log position, and the registry at that position.
fn read_position(pyramid: &Pyramid) -> io::Result<(Option<Applied>, Registry)> {
    let position = pyramid.position(PARTITION);
    let mut rest = position.as_slice();
    let applied = (!rest.is_empty())
        .then(|| Applied::deserialize(&mut rest))
        .transpose()?;
    // Earlier releases stored none.
    let registry = (!rest.is_empty())
        .then(|| borsh::from_slice(rest))
        .transpose()?;
    Ok((applied, registry.unwrap_or_default()))
}

fn not_open() -> io::Error {
    io::Error::other("the database could not be opened after it was copied from another member")
}

impl Parts {
    fn lock(&self) -> MutexGuard<'_, Option<Arc<Pyramid>>> {
        self.pyramid.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn open_rows(&self) -> Result<Arc<Pyramid>, MemberError> {
        let rows = self.dir.join(ROWS);
        let mut pyramid = Pyramid::open_member(&rows, self.cluster, self.storage)?;
        pyramid.start_purger();
        if pyramid.partition_ids().is_empty() {
            let created = pyramid.create_partition();
            created.map_err(|error| MemberError::Stopped(error.to_string()))?;
        }
        let (_, registry) =
            read_position(&pyramid).map_err(|error| MemberError::Stopped(error.to_string()))?;
        self.registry.send_replace(registry);
        let log = Arc::clone(&self.log);
        pyramid.set_log(log);
        Ok(Arc::new(pyramid))
    }

    /// Returns a new directory for a snapshot.
    fn snapshot_dir(&self) -> PathBuf {
        let number = self.next_snapshot.fetch_add(1, Ordering::Relaxed);
        self.dir.join(format!("{SNAPSHOT}{number}"))
    }

    /// Replaces the rows by those in the directory of a received snapshot.
    fn exchange(&self, received: &Path) -> io::Result<()> {
        let mut current = self.lock();
        if let Some(pyramid) = current.take() {
            close(pyramid)?;
        }
        let rows = self.dir.join(ROWS);
        renameat_with(CWD, received, CWD, &rows, RenameFlags::EXCHANGE)?;
        sync_dir(&self.dir)?;
        *current = Some(self.open_rows().map_err(io::Error::other)?);
        self.installed_count.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

/// Closes the rows as soon as no session uses them.
fn close(mut pyramid: Arc<Pyramid>) -> io::Result<()> {
    let start = Instant::now();
    loop {
        match Arc::try_unwrap(pyramid) {
            Ok(pyramid) => {
                drop(pyramid);
                return Ok(());
            }
            Err(shared) if start.elapsed() > SESSIONS_TIMEOUT => {
                drop(shared);
                return Err(io::Error::other("sessions still use the database"));
            }
            Err(shared) => pyramid = shared,
        }
        thread::sleep(Duration::from_millis(10));
    }
}

impl StateMachine for PartitionCopy {
    fn applied(&self) -> io::Result<Option<Applied>> {
        Ok(read_position(&*self.pyramid()?)?.0)
    }

    fn apply(&self, commands: &[Bytes], applied: &Applied) -> io::Result<Vec<Vec<u8>>> {
        let pyramid = self.0.lock();
        let pyramid = pyramid.as_ref().ok_or_else(not_open)?;
        let mut registry = self.0.registry.borrow().clone();
        let changes = commands.iter().enumerate();
        let changes =
            changes.filter_map(|(index, entry)| Some((index, RegistryCommand::decode(entry)?)));
        let outcomes: Vec<_> = changes
            .map(|(index, change)| (index, registry.apply(change)))
            .collect();
        let position = borsh::to_vec(&(applied, &registry))?;
        let mut replies = pyramid
            .apply(PARTITION, commands, &position)
            .map_err(io::Error::other)?;
        for (index, outcome) in &outcomes {
            replies[*index] = borsh::to_vec(outcome)?;
        }
        if !outcomes.is_empty() {
            self.0.registry.send_replace(registry);
        }
        Ok(replies)
    }

    fn sync(&self) -> io::Result<()> {
        self.pyramid()?.sync().map_err(io::Error::other)
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        let dir = self.0.snapshot_dir();
        let pyramid = self.0.lock();
        let pyramid = pyramid.as_ref().ok_or_else(not_open)?;
        let applied = read_position(pyramid)?.0.ok_or(io::ErrorKind::NotFound)?;
        // Deletes the directory also after an error.
        let mut sent = SentFiles {
            dir,
            files: Vec::new(),
            current: None,
        };
        pyramid.checkpoint(&sent.dir).map_err(io::Error::other)?;
        list_files(&sent.dir, Path::new(""), &mut sent.files)?;
        let chunks = Box::new(sent);
        Ok(Snapshot { applied, chunks })
    }

    fn receive_snapshot(&self) -> io::Result<Box<dyn SnapshotInstaller>> {
        let dir = self.0.snapshot_dir();
        fs::create_dir(&dir)?;
        Ok(Box::new(ReceivedFiles {
            replica: self.clone(),
            dir,
            current: None,
        }))
    }
}

/// Adds the paths of all files below `dir`, relative to it.
fn list_files(dir: &Path, below: &Path, files: &mut Vec<PathBuf>) -> io::Result<()> {
    for entry in fs::read_dir(dir.join(below))? {
        let entry = entry?;
        let path = below.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            list_files(dir, &path, files)?;
        } else {
            files.push(path);
        }
    }
    Ok(())
}

/// Makes the names of all files below a directory durable.
fn sync_dirs(dir: &Path) -> io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_dirs(&entry.path())?;
        }
    }
    sync_dir(dir)
}

/// Files of a snapshot, which are deleted in the end.
struct SentFiles {
    dir: PathBuf,
    files: Vec<PathBuf>,
    current: Option<File>,
}

impl SentFiles {
    fn read_next(&mut self) -> io::Result<Option<Bytes>> {
        if let Some(file) = &mut self.current {
            let mut chunk = vec![CONTENT];
            let rest = SNAPSHOT_CHUNK_BYTES_MAX as u64 - 1;
            if file.take(rest).read_to_end(&mut chunk)? > 0 {
                return Ok(Some(chunk.into()));
            }
        }
        let Some(path) = self.files.pop() else {
            return Ok(None);
        };
        self.current = Some(File::open(self.dir.join(&path))?);
        let path = path.to_str().ok_or(io::ErrorKind::InvalidData)?;
        Ok(Some([&[FILE], path.as_bytes()].concat().into()))
    }
}

impl Iterator for SentFiles {
    type Item = io::Result<Bytes>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read_next().transpose()
    }
}

impl Drop for SentFiles {
    fn drop(&mut self) {
        // Otherwise, the next start deletes them.
        let _ = fs::remove_dir_all(&self.dir);
    }
}

/// Files that another member sends.
struct ReceivedFiles {
    replica: PartitionCopy,
    dir: PathBuf,
    current: Option<File>,
}

impl ReceivedFiles {
    fn finish_file(&mut self) -> io::Result<()> {
        let file = self.current.take();
        file.map_or(Ok(()), |file| file.sync_all())
    }
}

impl SnapshotInstaller for ReceivedFiles {
    fn write(&mut self, chunk: Bytes) -> io::Result<()> {
        let invalid = || io::Error::from(io::ErrorKind::InvalidData);
        let (kind, content) = chunk.split_first().ok_or_else(invalid)?;
        if *kind == CONTENT {
            return self
                .current
                .as_mut()
                .ok_or_else(invalid)?
                .write_all(content);
        }
        self.finish_file()?;
        let path = Path::new(str::from_utf8(content).map_err(|_| invalid())?);
        let mut parts = path.components();
        if !parts.all(|part| matches!(part, Component::Normal(_))) {
            return Err(invalid());
        }
        let path = self.dir.join(path);
        fs::create_dir_all(path.parent().ok_or_else(invalid)?)?;
        self.current = Some(File::create_new(path)?);
        Ok(())
    }

    fn install(mut self: Box<Self>, applied: &Applied) -> io::Result<()> {
        self.finish_file()?;
        let received = Pyramid::open_member(&self.dir, self.replica.0.cluster, Options::default());
        let received = received.map_err(io::Error::other)?;
        let (_, registry) = read_position(&received)?;
        // Fails if the partition is missing.
        let stored = received.set_position(PARTITION, &borsh::to_vec(&(applied, registry))?);
        stored.map_err(io::Error::other)?;
        drop(received);
        sync_dirs(&self.dir)?;
        let replica = &self.replica.0;
        replica.is_installing.send_replace(true);
        let exchanged = replica.exchange(&self.dir);
        replica.is_installing.send_replace(false);
        exchanged
    }
}

impl Drop for ReceivedFiles {
    /// Deletes the files; after the installation, these are the replaced ones.
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.dir);
    }
}
