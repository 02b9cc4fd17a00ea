//! Copy of the database on one member, as the state machine of its Raft group.
//!
//! Snapshots are copies of all files. A received one is complete and on the disk before it takes the place
//! of the database, by one atomic exchange of two directories.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use pyralog_io::file::sync_dir;
use pyralog_kv::Options;
use pyralog_pyramid::{ClusterId, PartitionId, Pyramid};
use pyralog_raft::{Applied, Snapshot, SnapshotInstaller, StateMachine};
use pyralog_session::ROWS;
use rustix::fs::{CWD, RenameFlags, renameat_with, statvfs};
use tokio::sync::watch;
use tokio::task::block_in_place;

use crate::file_snapshot::{receive_files, send_files};
use crate::member::MemberError;
use crate::raft_log::RaftLog;

/// Partition with all tables.
pub(crate) const PARTITION: PartitionId = PartitionId::new(0);
/// Time that a snapshot waits for the sessions of this member to end. Too low: the member must restart. Too
/// high: it stays behind.
const SESSIONS_TIMEOUT: Duration = Duration::from_mins(1);
/// Free disk space below which a follower refuses entries. It matters only until the leader knows that the
/// disk is full. Too low: a write fails, and the member exits. Too high: it falls behind on a small disk.
const FREE_BYTES_MIN: u64 = 8 << 20;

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
        let replica = Parts {
            dir: dir.to_owned(),
            cluster,
            storage,
            log,
            pyramid: Mutex::default(),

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

    /// Returns whether a snapshot replaces the rows now. It needs the database to be closed.
    pub(crate) fn is_installing(&self) -> watch::Receiver<bool> {
        self.0.is_installing.subscribe()
    }

    /// Returns the number of snapshots that have replaced the rows since the start.
    pub(crate) fn installed_count(&self) -> u64 {
        self.0.installed_count.load(Ordering::Relaxed)
    }
}

/// Returns the last applied log position.
fn read_position(pyramid: &Pyramid) -> io::Result<Option<Applied>> {
    let position = pyramid.position(PARTITION);
    (!position.is_empty())
        .then(|| borsh::from_slice(&position))
        .transpose()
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
        let log = Arc::clone(&self.log);
        pyramid.set_log(log);
        Ok(Arc::new(pyramid))
    }

    /// Replaces the rows by those of a received snapshot.
    fn install(&self, received: &Path, applied: &Applied) -> io::Result<()> {
        let rows = Pyramid::open_member(received, self.cluster, Options::default())
            .map_err(io::Error::other)?;
        // Fails if the partition is missing.
        rows.set_position(PARTITION, &borsh::to_vec(applied)?)
            .map_err(io::Error::other)?;
        drop(rows);
        self.is_installing.send_replace(true);
        let exchanged = self.exchange(received);
        self.is_installing.send_replace(false);
        exchanged
    }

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
        read_position(&*self.pyramid()?)
    }

    fn apply(&self, commands: &[Bytes], applied: &Applied) -> io::Result<Vec<Vec<u8>>> {
        let pyramid = self.0.lock();
        let pyramid = pyramid.as_ref().ok_or_else(not_open)?;
        pyramid
            .apply(PARTITION, commands, &borsh::to_vec(applied)?)
            .map_err(io::Error::other)
    }

    fn sync(&self) -> io::Result<()> {
        self.pyramid()?.sync().map_err(io::Error::other)
    }

    fn has_room(&self, bytes: usize) -> bool {
        // The entries go to the Raft log and to the write-ahead log of the rows.
        let needed = FREE_BYTES_MIN + 2 * bytes as u64;
        !statvfs(&self.0.dir).is_ok_and(|disk| {
            disk.f_blocks > 0 && disk.f_bavail.saturating_mul(disk.f_frsize) < needed
        })
    }

    fn snapshot(&self) -> io::Result<Snapshot> {
        let pyramid = self.0.lock();
        let pyramid = pyramid.as_ref().ok_or_else(not_open)?;
        let applied = read_position(pyramid)?.ok_or(io::ErrorKind::NotFound)?;
        send_files(&self.0.dir, applied, |dir| {
            pyramid.checkpoint(dir).map_err(io::Error::other)
        })
    }

    fn receive_snapshot(&self) -> io::Result<Box<dyn SnapshotInstaller>> {
        let parts = Arc::clone(&self.0);
        receive_files(&self.0.dir, move |received, applied| {
            parts.install(received, applied)
        })
    }
}
