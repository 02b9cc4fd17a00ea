//! Simulated disk of logs: a write is lost in a crash until its sync has ended.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use openraft::AsyncRuntime as _;
use openraft_rt_sim::SimRuntime;

use super::Mistake;
use super::checks::Checks;
use super::random::Random;
use crate::format::entry_bytes;
use crate::log::{GroupState, LogBatch, LogDisk, LogWriter, Write, finish};
use crate::types::{Entry, GroupId, LogId};

/// Disk of one member between two crashes.
pub(super) struct SimulatedDisk {
    content: Mutex<Content>,
    checks: Arc<Checks>,
}

#[derive(Default)]
struct Content {
    groups: BTreeMap<GroupId, StoredGroup>,
    /// Writes whose sync has not ended.
    unsynced: Vec<(GroupId, Write)>,
}

/// Log of a group. It is also the model for the tests of the real disk.
#[derive(Clone, Default)]
pub(crate) struct StoredGroup {
    pub(crate) state: GroupState,
    pub(crate) entries: BTreeMap<u64, Entry>,
}

impl SimulatedDisk {
    pub(super) fn new(checks: Arc<Checks>) -> Self {
        Self {
            content: Mutex::default(),
            checks,
        }
    }

    fn content(&self) -> MutexGuard<'_, Content> {
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the disk after a crash. The last write may have reached it.
    pub(super) fn crash(&self, random: &Random) -> Self {
        let mut content = self.content();
        let unsynced = std::mem::take(&mut content.unsynced);
        let mut groups = content.groups.clone();
        if random.percent(50) {
            apply(&mut groups, &unsynced, &self.checks);
        }
        Self {
            content: Mutex::new(Content {
                groups,
                unsynced: Vec::new(),
            }),
            checks: Arc::clone(&self.checks),
        }
    }

    /// Returns the entries of a group.
    pub(super) fn entries(&self, group: GroupId) -> BTreeMap<u64, Entry> {
        let content = self.content();
        let group = content.groups.get(&group);
        group.map(|group| group.entries.clone()).unwrap_or_default()
    }

    fn sync(&self) {
        let mut content = self.content();
        let unsynced = std::mem::take(&mut content.unsynced);
        apply(&mut content.groups, &unsynced, &self.checks);
    }

    /// Writes what the groups of a member queue.
    pub(super) async fn run(
        self: Arc<Self>,
        mut writer: LogWriter,
        random: Random,
        mistake: Option<Mistake>,
    ) {
        while let Some(batches) = writer.next_batches().await {
            for LogBatch {
                writes, waiting, ..
            } in batches
            {
                self.content().unsynced = writes;
                let is_early = mistake == Some(Mistake::EarlyAcknowledgement);
                let is_slow = is_early || random.percent(2);
                let micros = if is_slow { 10_000..300_000 } else { 50..5_000 };
                let sync = SimRuntime::sleep(random.micros(micros));
                if is_early {
                    finish(waiting, &writer.disk);
                    sync.await;
                    self.sync();
                } else {
                    sync.await;
                    self.sync();
                    finish(waiting, &writer.disk);
                }
            }
        }
    }
}

fn apply(
    groups: &mut BTreeMap<GroupId, StoredGroup>,
    writes: &[(GroupId, Write)],
    checks: &Checks,
) {
    for (id, write) in writes {
        if let Write::SetState(state) = write {
            checks.on_vote(*id, state.vote);
        }
        groups.entry(*id).or_default().apply(write);
    }
}

impl StoredGroup {
    pub(crate) fn apply(&mut self, write: &Write) {
        match write {
            Write::Append(entries) => {
                let entries = entries
                    .iter()
                    .map(|entry| (entry.log_id.index, entry.clone()));
                self.entries.extend(entries);
            }
            Write::Truncate(from) => drop(self.entries.split_off(from)),
            Write::SetState(state) => self.state = *state,
            Write::Purge(state, upto) => {
                self.state = *state;
                self.entries = self.entries.split_off(&(upto + 1));
            }
            Write::Delete => *self = Self::default(),
        }
    }
}

impl LogDisk for SimulatedDisk {
    fn load(&self, group: GroupId) -> io::Result<(GroupState, Option<LogId>)> {
        let content = self.content();
        let group = content.groups.get(&group).cloned().unwrap_or_default();
        let last = group.entries.values().next_back();
        Ok((group.state, last.map(|entry| entry.log_id)))
    }

    fn read(&self, group: GroupId, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let entries = self.entries(group);
        let mut bytes = 0;
        let entries = entries.range(range).map(|(_, entry)| entry.clone());
        let entries = entries.take_while(|entry| {
            let is_taken = bytes < bytes_max;
            bytes += entry_bytes(entry);
            is_taken
        });
        Ok(entries.collect())
    }

    fn write(&self, _: &[(GroupId, Write)]) -> io::Result<()> {
        Err(io::Error::other("the simulation writes with `run`"))
    }
}
