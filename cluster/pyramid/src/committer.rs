//! The thread that applies commands: [group commit](crate::commit_group).
//!
//! Clients that wait for a sync send their next commands shortly after it. A group that began
//! with the first of them would sync without the others, and they would wait for two syncs. So a
//! group waits for them, if clients have shared a sync before, and as long as commands keep
//! arriving.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, TryRecvError};
use std::time::{Duration, Instant};

use pyralog_kv::{Durability, ReadError};
use pyralog_primitives::Hash;
use pyralog_types::command::Command;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::archive::ArchiveGuard;
use crate::commit_group::CommitGroup;
use crate::error::{CommitError, Rejection};
use crate::header::PartitionId;
use crate::pyramid::{Applied, Partition, Shared, hash_command};

/// Maximum length of the commands of a group. Too low: more syncs. Too high: the first command of
/// a group waits for all others.
const GROUP_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Length that counts for the shortest command, so that a group ends.
const COMMAND_BYTES_MIN: usize = 256;
/// Share of the time of a sync that a group waits for its next command. Too low: commands that
/// could share a sync need two. Too high: clients wait for others that don't come.
const NEXT_COMMAND_WAIT: f64 = 1.0 / 16.0;
/// Share of the time of a sync that a group waits for all its commands. Too low: like above. Too
/// high: the first client waits longer than a sync of its own would take.
const GROUP_WAIT: f64 = 0.5;

/// Queued command.
pub(crate) struct Request {
    pub(crate) partition: PartitionId,
    pub(crate) command: Command,
    pub(crate) hash: Hash,
    /// Encoded length.
    pub(crate) bytes: usize,
    pub(crate) reply: oneshot::Sender<Result<Applied, CommitError>>,
    /// Share of the memory for queued commands.
    pub(crate) _memory: OwnedSemaphorePermit,
    /// Held by an erasure until it is written.
    pub(crate) archive: Option<ArchiveGuard>,
}

/// Command whose client waits until the group is durable.
struct Waiting {
    reply: oneshot::Sender<Result<Applied, CommitError>>,
    /// `None` if the group ended before the command was applied.
    result: Option<Result<Applied, Rejection>>,
    _archive: Option<ArchiveGuard>,
}

/// Commands that arrive, and what is known about their clients.
struct Queue {
    requests: Receiver<Request>,
    /// Duration of the last sync.
    sync_time: Duration,
    /// Whether several clients were waiting at the end of the last group.
    is_shared: bool,
    /// Command that needs a group of its own: it erases versions that must be on the disk.
    held: Option<Request>,
}

impl Queue {
    /// Returns the first command of a group. `None` if all senders are dropped.
    fn first(&mut self) -> Option<Request> {
        if let Some(request) = self.held.take() {
            return Some(request);
        }
        match self.requests.try_recv() {
            Ok(request) => {
                self.is_shared = true;
                Some(request)
            }
            Err(TryRecvError::Empty) => self.requests.recv().ok(),
            Err(TryRecvError::Disconnected) => None,
        }
    }

    /// Returns the next command of a group that began at `start`, if there is one soon that can
    /// belong to it.
    fn next(&mut self, start: Instant) -> Option<Request> {
        let request = self.receive(start)?;
        if request.command.has_erasure() {
            self.held = Some(request);
            return None;
        }
        Some(request)
    }

    fn receive(&self, start: Instant) -> Option<Request> {
        if let Ok(request) = self.requests.try_recv() {
            return Some(request);
        }
        let rest = self.sync_time.mul_f64(GROUP_WAIT);
        let rest = rest.checked_sub(start.elapsed())?;
        let wait = rest.min(self.sync_time.mul_f64(NEXT_COMMAND_WAIT));
        let request = self.is_shared.then(|| self.requests.recv_timeout(wait));
        request?.ok()
    }
}

/// Applies commands until all senders are dropped.
pub(crate) fn run(shared: &Shared, requests: Receiver<Request>) {
    let mut queue = Queue {
        requests,
        sync_time: Duration::ZERO,
        is_shared: false,
        held: None,
    };
    while let Some(first) = queue.first() {
        let mut waiting = Vec::new();
        let committed = commit_group(shared, first, &mut queue, &mut waiting);
        queue.is_shared = waiting.len() > 1;
        for Waiting { reply, result, .. } in waiting {
            let result = match (&committed, result) {
                (Ok(()), Some(result)) => result.map_err(CommitError::Rejected),
                (Err(error), _) => Err(error.clone()),
                (Ok(()), None) => unreachable!("a group commits only if all its commands ended"),
            };
            // Fails only if the client no longer waits.
            let _ = reply.send(result);
        }
    }
}

/// Applies a command and those that are queued behind it. After an error, none is applied.
fn commit_group(
    shared: &Shared,
    first: Request,
    queue: &mut Queue,
    waiting: &mut Vec<Waiting>,
) -> Result<(), CommitError> {
    let start = Instant::now();
    let mut partitions = shared.partitions();
    let mut group = CommitGroup::new(&shared.database);
    let (mut next, mut bytes) = (Some(first), 0);
    while let Some(request) = next {
        bytes += request.bytes.max(COMMAND_BYTES_MIN);
        waiting.push(Waiting {
            reply: request.reply,
            result: None,
            _archive: request.archive,
        });
        let is_full = bytes >= GROUP_BYTES_MAX || request.command.has_erasure();
        if is_full {
            group.begin_last(request.bytes);
        }
        let id = request.partition;
        let result: Result<_, ReadError> = match partitions.get(&id) {
            Some(partition) => group.apply(id, partition, &request.command, request.hash),
            None => Ok(Err(Rejection::UnknownPartition(id))),
        };
        if let Some(waiting) = waiting.last_mut() {
            waiting.result = Some(result?);
        }
        next = if is_full { None } else { queue.next(start) };
    }
    if let Some(sync_time) = write_group(shared, &mut partitions, group, Durability::Synced)? {
        queue.sync_time = sync_time;
    }
    Ok(())
}

/// Applies a valid command at once, while the caller holds the partitions.
pub(crate) fn commit_alone(
    shared: &Shared,
    partitions: &mut BTreeMap<PartitionId, Partition>,
    id: PartitionId,
    command: &Command,
) -> Result<(), CommitError> {
    let partition = partitions.get(&id);
    let partition = partition.ok_or(Rejection::UnknownPartition(id))?;
    let hash = hash_command(command);
    let mut group = CommitGroup::new(&shared.database);
    group.apply(id, partition, command, hash)??;
    write_group(shared, partitions, group, Durability::Synced)?;
    Ok(())
}

/// Writes a group. Returns the duration of the write, if the group has changed anything.
pub(crate) fn write_group(
    shared: &Shared,
    partitions: &mut BTreeMap<PartitionId, Partition>,
    mut group: CommitGroup<'_>,
    durability: Durability,
) -> Result<Option<Duration>, CommitError> {
    let erased = group.take_erased();
    let (batch, updates) = group.finish();
    // Before the write, so that a snapshot always has the schemas of its rows.
    for (id, update) in updates.iter().filter(|(_, update)| update.has_new_schemas) {
        shared.publish_schemas(*id, Arc::clone(&update.partition.schemas));
    }
    if updates.is_empty() {
        return Ok(None);
    }
    let start = Instant::now();
    shared.write(batch, durability, "committing commands")?;
    let sync_time = start.elapsed();
    shared.purge.add(erased, &shared.database);
    let updates = updates.into_iter();
    partitions.extend(updates.map(|(id, update)| (id, update.partition)));
    Ok(Some(sync_time))
}
