//! Log of one group: its last entries in memory, and the rest on the disk.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::writer::Request;
use super::{GcMode, GroupState, Shared, Write};
use crate::blocking::run_blocking;
use crate::format::entry_bytes;
use crate::types::{Entry, GroupId, LogId, Vote};

/// Length of the durable entries that each group may keep in memory. Too low: entries that are about to
/// be sent and applied are read from the disk. Too high: many idle groups take much memory.
const TAIL_BYTES_MIN: usize = 64 * 1024;
/// Length that a group may keep while all groups together stay below [`TOTAL_TAIL_BYTES_MAX`]. Too low: a busy group reads
/// from the disk. Too high: a few groups take all of that memory.
const TAIL_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Length of all tails above which each is cut to [`TAIL_BYTES_MIN`]. Too low: busy groups read from the disk. Too high:
/// the tails take too much memory.
const TOTAL_TAIL_BYTES_MAX: usize = 64 * 1024 * 1024;

/// Log of one group. Clones share it.
#[derive(Clone)]
pub(crate) struct GroupLog {
    group: GroupId,
    shared: Arc<Shared>,
    state: Arc<Mutex<LogState>>,
}

/// State of the log, with all writes that are queued.
struct LogState {
    stored: GroupState,
    last: Option<LogId>,
    /// Last entries, without gaps.
    tail: VecDeque<TailEntry>,
    tail_bytes: usize,
    /// Sum of `tail_bytes` over all groups.
    total_tail_bytes: Arc<AtomicUsize>,
    /// Length of the entries that were added since the log was opened and are not purged,
    /// approximately.
    bytes: usize,
    /// Number of writes that added entries.
    append_count: u64,
    /// Number of these that are durable.
    durable_count: u64,
}

struct TailEntry {
    entry: Entry,
    bytes: usize,
    /// Number of the write that added the entry.
    append: u64,
}

/// Length of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogSize {
    /// Number of entries.
    pub(crate) count: u64,
    /// Length of the entries that were added since the start of the process, approximately.
    pub(crate) bytes: u64,
}

fn next_index(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

impl LogState {
    fn push(&mut self, entry: Entry) {
        let bytes = entry_bytes(&entry);
        self.last = Some(entry.log_id);
        self.bytes += bytes;
        self.tail_bytes += bytes;
        self.total_tail_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.tail.push_back(TailEntry {
            entry,
            bytes,
            append: self.append_count,
        });
    }

    /// Removes durable entries from memory, down to a length.
    fn trim(&mut self, bytes_max: usize) {
        while self.tail_bytes > bytes_max
            && let Some(first) = self.tail.front()
            && first.append <= self.durable_count
        {
            self.pop_front();
        }
    }

    fn pop_front(&mut self) {
        let bytes = self.tail.pop_front().map_or(0, |first| first.bytes);
        self.release(bytes);
    }

    /// Accounts for entries that have left the tail.
    fn release(&mut self, bytes: usize) {
        self.tail_bytes -= bytes;
        self.total_tail_bytes.fetch_sub(bytes, Ordering::Relaxed);
    }

    /// Returns the indexes that exist in a range.
    fn clip(&self, range: &Range<u64>) -> Range<u64> {
        let start = range.start.max(next_index(self.stored.purged));
        start..range.end.min(next_index(self.last)).max(start)
    }

    /// Returns the entries in a range that are in memory.
    fn read_tail(&self, range: &Range<u64>, bytes_max: usize) -> Vec<Entry> {
        let start = (self.tail).partition_point(|entry| entry.entry.log_id.index < range.start);
        let mut bytes = 0;
        let entries = self.tail.range(start..).take_while(|next| {
            let is_taken = next.entry.log_id.index < range.end && bytes < bytes_max;
            bytes += next.bytes;
            is_taken
        });
        entries.map(|entry| entry.entry.clone()).collect()
    }
}

impl Drop for LogState {
    fn drop(&mut self) {
        self.release(self.tail_bytes);
    }
}

impl GroupLog {
    pub(super) fn open(group: GroupId, shared: Arc<Shared>) -> io::Result<Self> {
        let disk = shared.disk.get()?;
        let (stored, last) = run_blocking(|| disk.load(group))?;
        let state = LogState {
            stored,
            last: last.max(stored.purged),
            tail: VecDeque::new(),
            tail_bytes: 0,
            total_tail_bytes: Arc::clone(&shared.total_tail_bytes),
            bytes: 0,
            append_count: 0,
            durable_count: 0,
        };
        Ok(Self {
            group,
            shared,
            state: Arc::new(Mutex::new(state)),
        })
    }

    fn state(&self) -> MutexGuard<'_, LogState> {
        // No code panics between two changes that belong together.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn vote(&self) -> Option<Vote> {
        self.state().stored.vote
    }

    pub(crate) fn purged(&self) -> Option<LogId> {
        self.state().stored.purged
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        self.state().last
    }

    pub(crate) fn size(&self) -> LogSize {
        let state = self.state();
        LogSize {
            count: next_index(state.last) - next_index(state.stored.purged),
            bytes: state.bytes as u64,
        }
    }

    /// Reads entries from the start of a range: all, or as many as have `bytes_max` bytes, but at
    /// least one. Purged entries are left out.
    pub(crate) fn read(&self, range: &Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let (on_disk, in_memory) = {
            let state = self.state();
            let range = state.clip(range);
            let tail_start = state
                .tail
                .front()
                .map_or(range.end, |first| first.entry.log_id.index);
            let on_disk = range.start..tail_start.min(range.end);
            (on_disk, state.read_tail(&range, bytes_max))
        };
        if on_disk.is_empty() {
            return Ok(in_memory);
        }
        let disk = self.shared.disk.get()?;
        let mut entries = run_blocking(|| disk.read(self.group, on_disk.clone(), bytes_max))?;
        // Otherwise the limit is reached, or the entries were truncated meanwhile.
        if entries
            .last()
            .is_none_or(|last| last.log_id.index + 1 == on_disk.end)
        {
            let bytes: usize = entries.iter().map(entry_bytes).sum();
            let mut rest = bytes_max.saturating_sub(bytes);
            entries.extend(in_memory.into_iter().take_while(|entry| {
                let is_taken = rest > 0;
                rest = rest.saturating_sub(entry_bytes(entry));
                is_taken
            }));
        }
        Ok(entries)
    }

    /// Adds entries at the end. They can be read when this returns, and are durable when `on_finish` is
    /// called.
    pub(crate) async fn append(
        &self,
        entries: Vec<Entry>,
        on_finish: impl FnOnce(io::Result<()>) + Send + 'static,
    ) -> io::Result<()> {
        let append = {
            let mut state = self.state();
            state.append_count += 1;
            entries.iter().cloned().for_each(|entry| state.push(entry));
            state.append_count
        };
        let log = Arc::clone(&self.state);
        let bytes = entries.iter().map(entry_bytes).sum();
        let write = Write::Append(entries);
        self.write(write, bytes, move |written| {
            if written.is_ok() {
                let mut state = log.lock().unwrap_or_else(PoisonError::into_inner);
                state.durable_count = append;
                let has_room =
                    state.total_tail_bytes.load(Ordering::Relaxed) <= TOTAL_TAIL_BYTES_MAX;
                state.trim(if has_room {
                    TAIL_BYTES_MAX
                } else {
                    TAIL_BYTES_MIN
                });
            }
            on_finish(written);
        })
        .await
    }

    /// Deletes the entries after `last`.
    pub(crate) async fn truncate(&self, last: Option<LogId>) -> io::Result<()> {
        {
            let mut state = self.state();
            state.last = state.last.min(last).max(state.stored.purged);
            let end = next_index(last);
            while state
                .tail
                .back()
                .is_some_and(|entry| entry.entry.log_id.index >= end)
            {
                let bytes = state.tail.pop_back().map_or(0, |entry| entry.bytes);
                state.release(bytes);
                state.bytes = state.bytes.saturating_sub(bytes);
            }
        }
        self.write(Write::Truncate(next_index(last)), 0, |_| ())
            .await
    }

    /// Deletes the entries up to `upto`, inclusive.
    pub(crate) async fn purge(&self, upto: LogId) -> io::Result<()> {
        let stored = {
            let mut state = self.state();
            let count = next_index(state.last) - next_index(state.stored.purged);
            state.stored.purged = Some(upto);
            state.last = state.last.max(Some(upto));
            let rest = next_index(state.last) - next_index(Some(upto));
            state.bytes = scale(state.bytes, rest, count);
            while state
                .tail
                .front()
                .is_some_and(|entry| entry.entry.log_id.index <= upto.index)
            {
                state.pop_front();
            }
            state.stored
        };
        self.write(Write::Purge(stored, upto.index), 0, |_| ())
            .await
    }

    /// Removes purged entries from all files, by rewriting the live entries of all groups. Returns `false` on failure.
    pub(crate) async fn remove_purged(&self) -> bool {
        self.shared.collect_garbage(GcMode::Full).await
    }

    /// Evicts durable entries down to [`TAIL_BYTES_MIN`]. The host calls it periodically for all groups.
    pub(crate) fn shrink_tail(&self) {
        self.state().trim(TAIL_BYTES_MIN);
    }

    /// Saves a vote. It is durable when this returns.
    pub(crate) async fn save_vote(&self, vote: Vote) -> io::Result<()> {
        let stored = {
            let mut state = self.state();
            state.stored.vote = Some(vote);
            state.stored
        };
        self.write_durably(Write::SetState(stored)).await
    }

    /// Waits until all earlier writes are durable.
    pub(crate) async fn sync(&self) -> io::Result<()> {
        self.write_durably(Write::Append(Vec::new())).await
    }

    /// Deletes the log with the vote. The group must be stopped.
    pub(crate) async fn delete(self) -> io::Result<()> {
        self.write_durably(Write::Delete).await
    }

    async fn write_durably(&self, write: Write) -> io::Result<()> {
        self.shared.write_durably(self.group, write).await
    }

    async fn write(
        &self,
        write: Write,
        bytes: usize,
        on_finish: impl FnOnce(io::Result<()>) + Send + 'static,
    ) -> io::Result<()> {
        let request = Request {
            group: self.group,
            write,
            bytes,
            on_finish: Box::new(on_finish),
            memory: None,
        };
        self.shared.write(request).await
    }
}

/// Returns the share of `bytes` that belongs to `rest` of `count` entries.
fn scale(bytes: usize, rest: u64, count: u64) -> usize {
    let scaled = bytes as u128 * u128::from(rest) / u128::from(count.max(1));
    usize::try_from(scaled).unwrap_or(usize::MAX)
}
