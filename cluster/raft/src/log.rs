//! Logs of all groups of a member, in one set of append-only files.
//!
//! # Path of a log entry
//!
//! ```text
//! GroupLog::append  adds entries to the tail in memory, where they can be read at once
//! LogWriter::run    takes the queued writes of all groups
//! LogBatch::write   writes them with one sync, and reports each to openraft, in order
//! ```
//!
//! Votes take the same path, so they reach the disk in order with the entries.
//!
//! Invariants:
//! - the disk has a prefix of the writes of each group, in their order;
//! - a write is reported only after its sync;
//! - an entry that is not durable is in the tail, so a read from the disk never needs it.
//!
//! Failure model: the process can crash, or the power fail, at any moment; unsynced data is then present, absent,
//! partial or garbage. Synced data that the disk corrupts is [detected](recovery), and never repaired. After a failed
//! write or sync, all later writes fail, and openraft stops the groups. Nothing is retried: the system may have dropped
//! the unsynced data.
//!
//! Departures from openraft's defaults: the last committed position is not stored. After a restart a
//! state machine may be older than before, until the group has a leader. Linearizable reads wait for
//! this.

mod disk;
mod error;
mod group;
mod index;
mod recovery;
mod segment;
mod storage;
mod writer;

#[cfg(test)]
mod tests;

use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::atomic::AtomicUsize;
use std::sync::{Arc, Mutex, OnceLock, PoisonError, RwLock};
use std::thread::{Builder, JoinHandle};

use pyralog_primitives::Hash;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::applier::Applier;
use crate::blocking::run_blocking;
use crate::state_machine::StateMachine;
use crate::types::{Entry, GroupId, LogId, MemberId, Vote};
use disk::{Disk, SEGMENT_BYTES};
pub use error::OpenError;
pub(crate) use group::GroupLog;
use segment::Owner;
pub(crate) use writer::LogWriter;
#[cfg(test)]
pub(crate) use writer::{LogBatch, finish};
use writer::{Message, Request};

/// Maximum number of queued writes. Too low: groups wait for each other while the disk syncs. Too
/// high: nothing, since [`QUEUE_KIBIBYTES_MAX`] limits the memory.
const QUEUE_COUNT_MAX: usize = 4 * 1024;
/// Memory for entries that are not durable. Too low: long commands wait for each other. Too high: a
/// slow disk takes the memory of the process.
const QUEUE_KIBIBYTES_MAX: u32 = 256 * 1024;

/// Change of the log of a group.
pub(crate) enum Write {
    /// Adds entries at the end.
    Append(Vec<Entry>),
    /// Deletes the entries from this index on.
    Truncate(u64),
    /// Replaces the state of the group.
    SetState(GroupState),
    /// Replaces the state of the group, and deletes the entries up to an index, inclusive.
    Purge(GroupState, u64),
    /// Deletes the group.
    Delete,
}

/// State of a group besides its entries.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct GroupState {
    pub(crate) vote: Option<Vote>,
    /// Last deleted entry at the start of the log.
    pub(crate) purged: Option<LogId>,
}

/// Extent of a garbage collection.
#[derive(Clone, Copy, Debug)]
pub(crate) enum GcMode {
    /// Deletes the oldest segments that are at least half garbage.
    Incremental,
    /// Rewrites all segments, so that no file contains erased data.
    Full,
}

/// Logs on a disk: segment files, or a simulated disk in tests.
pub(crate) trait LogDisk: Send + Sync + 'static {
    /// Reads the state of a group, and the id of its last entry.
    fn load(&self, group: GroupId) -> io::Result<(GroupState, Option<LogId>)>;

    /// Reads entries from the start of a range: all, or as many as have `bytes_max` bytes, but at
    /// least one. Entries that do not exist are left out.
    fn read(&self, group: GroupId, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>>;

    /// Writes changes in order, and syncs.
    fn write(&self, writes: &[(GroupId, Write)]) -> io::Result<()>;

    /// Removes deleted entries from the files. Writes continue meanwhile.
    fn collect_garbage(&self, _: GcMode) -> io::Result<()> {
        Ok(())
    }
}

/// Disk that the groups share with the writer.
pub(crate) struct SharedDisk {
    /// `None` after the store was closed.
    disk: RwLock<Option<Arc<dyn LogDisk>>>,
    /// Cause of the first failed write.
    failure: OnceLock<String>,
}

/// Parts that all groups share. The writer ends when the last one is dropped.
struct Shared {
    disk: Arc<SharedDisk>,
    queue: mpsc::Sender<Message>,
    queue_memory: Arc<Semaphore>,
    /// Length of the entries that all groups keep in memory.
    total_tail_bytes: Arc<AtomicUsize>,
}

/// Logs of all groups of a member.
#[derive(Clone)]
pub struct LogStore {
    shared: Arc<Shared>,
    writer: Arc<Mutex<Option<JoinHandle<()>>>>,
}

impl LogStore {
    /// Opens the logs in a directory, or creates them if it is empty. Logs belong to one member of one
    /// cluster.
    pub fn open(dir: &Path, cluster: Hash, member: MemberId) -> Result<Self, OpenError> {
        let disk = Disk::open(dir, Owner { cluster, member }, SEGMENT_BYTES)?;
        let (logs, writer) = Self::new(Arc::new(disk));
        let thread = Builder::new()
            .name("raft-log".to_owned())
            .spawn(move || writer.run())
            .expect("the system allows a few threads");
        *logs.writer.lock().unwrap_or_else(PoisonError::into_inner) = Some(thread);
        Ok(logs)
    }

    /// Creates the store of logs on a disk. The caller must drive the writer.
    pub(crate) fn new(disk: Arc<dyn LogDisk>) -> (Self, LogWriter) {
        let (queue, requests) = mpsc::channel(QUEUE_COUNT_MAX);
        let disk = Arc::new(SharedDisk {
            disk: RwLock::new(Some(disk)),
            failure: OnceLock::new(),
        });
        let writer = LogWriter::new(Arc::clone(&disk), requests);
        let shared = Shared {
            disk,
            queue,
            queue_memory: Arc::new(Semaphore::new(QUEUE_KIBIBYTES_MAX as usize)),
            total_tail_bytes: Arc::default(),
        };
        let logs = Self {
            shared: Arc::new(shared),
            writer: Arc::default(),
        };
        (logs, writer)
    }

    /// Opens the log of a group, which may be empty.
    pub(crate) fn group(&self, group: GroupId) -> io::Result<GroupLog> {
        GroupLog::open(group, Arc::clone(&self.shared))
    }

    /// Returns the index of the last entry of a group that does not run.
    pub fn last_index(&self, group: GroupId) -> io::Result<Option<u64>> {
        Ok(self.group(group)?.last().map(|last| last.index))
    }

    /// Applies the rest of the log of a group that will never run again, also the entries that are not known to be
    /// committed: any of them may have been acknowledged.
    pub fn replay(&self, group: GroupId, machine: Arc<dyn StateMachine>) -> io::Result<()> {
        Applier::new(machine)?.replay(&self.group(group)?)
    }

    /// Returns the cause if a write has failed. The process should stop: no group can continue.
    pub fn failure(&self) -> Option<&str> {
        self.shared.disk.failure.get().map(String::as_str)
    }

    /// Frees the disk space of purged entries.
    pub(crate) async fn collect_garbage(&self, mode: GcMode) {
        self.shared.collect_garbage(mode).await;
    }

    /// Writes what is queued, and closes the files. Later writes fail.
    pub async fn close(self) {
        // Fails only if the writer has stopped.
        let _ = self.shared.queue.send(Message::Close).await;
        let mut writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(writer) = writer.take() {
            // A panic was reported by the thread itself.
            let _ = run_blocking(|| writer.join());
        }
    }
}

impl SharedDisk {
    fn get(&self) -> io::Result<Arc<dyn LogDisk>> {
        let disk = self.disk.read().unwrap_or_else(PoisonError::into_inner);
        disk.clone().ok_or_else(closed)
    }

    /// Collects garbage. Returns `false` if the disk is closed, or has failed.
    fn collect_garbage(&self, mode: GcMode) -> bool {
        // Held, so that closing waits until the files are released.
        let disk = self.disk.read().unwrap_or_else(PoisonError::into_inner);
        let collected = disk.as_ref().map(|disk| disk.collect_garbage(mode));
        if let Some(Err(error)) = &collected {
            tracing::error!(%error, "garbage collection of the Raft log failed; all groups stop");
            let _ = self.failure.set(error.to_string());
        }
        matches!(collected, Some(Ok(())))
    }

    /// Closes the disk, also for groups that have not ended yet.
    fn close(&self) {
        *self.disk.write().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

fn closed() -> io::Error {
    io::Error::other("the log is closed")
}

impl Shared {
    /// Waits for the queued writes, then reclaims the space of deleted entries. Returns `false` on failure.
    async fn collect_garbage(&self, mode: GcMode) -> bool {
        // Write barrier: the append is empty, so the group is irrelevant.
        let synced = self.write_durably(GroupId::new(0), Write::Append(Vec::new()));
        synced.await.is_ok() && run_blocking(|| self.disk.collect_garbage(mode))
    }

    /// Queues a write, and waits until it is durable.
    async fn write_durably(&self, group: GroupId, write: Write) -> io::Result<()> {
        let (finish, finished) = oneshot::channel();
        self.write(Request {
            group,
            write,
            bytes: 0,
            // Fails only if the caller no longer waits.
            on_finish: Box::new(|written| drop(finish.send(written))),
            memory: None,
        })
        .await?;
        finished.await.map_err(|_| closed())?
    }

    /// Queues a write. Returns before it is durable.
    async fn write(&self, mut request: Request) -> io::Result<()> {
        let kibibytes = u32::try_from(request.bytes / 1024 + 1).unwrap_or(u32::MAX);
        let memory = Arc::clone(&self.queue_memory);
        let memory = memory.acquire_many_owned(kibibytes.min(QUEUE_KIBIBYTES_MAX));
        request.memory = memory.await.ok();
        let sent = self.queue.send(Message::Write(request)).await;
        sent.map_err(|_| closed())
    }
}
