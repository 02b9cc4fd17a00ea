//! Worker: issues ids from memory, while the sync thread raises the high-water marks.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::Notify;

use crate::clock::Clock;
use crate::directory::{Directory, HighWaterMarks, MarkIncrease};
use crate::error::{IssueError, OpenError, io_error};
use crate::id::{BatchSize, ScarabBatch, WorkerId};
use crate::identity::Identity;
use crate::scarab_window::{ScarabWindow, SyncAction};
use crate::sequence::{
    SEQUENCE_COUNT_MAX, SequenceMark, SequenceName, SequenceRange, SequenceWindow,
};

/// Worker of the ID service. Dropping it waits for the last sync.
pub struct Obelisk {
    shared: Arc<Shared>,
    sync_thread: Option<JoinHandle<()>>,
}

/// State that requests share with the sync thread.
struct Shared {
    worker: WorkerId,
    clock: Box<dyn Clock>,
    state: Mutex<State>,
    /// Wakes the sync thread.
    work: Condvar,
    /// Wakes requests that wait for a durable high-water mark.
    progress: Notify,
}

struct State {
    scarab: ScarabWindow,
    sequences: BTreeMap<SequenceName, Sequence>,
    /// Queue of the sequences whose high-water mark must be raised. Contains each name
    /// once, so that busy sequences do not starve others.
    low_sequences: VecDeque<SequenceName>,
    /// Set after the high-water mark of Scarab ids was raised, so that they do not starve
    /// the sequences.
    is_sequence_next: bool,
    /// Set if the sync thread must check all high-water marks.
    has_work: bool,
    is_closing: bool,
    /// Error of the failed write or sync, after which the worker issues nothing.
    failure: Option<String>,
}

struct Sequence {
    window: SequenceWindow,
    /// Set while the name is in [`State::low_sequences`].
    is_queued: bool,
}

impl Obelisk {
    /// Starts a worker with its directory, which is created if it does not exist.
    ///
    /// The operator must assign each worker id to one directory only, for the lifetime of
    /// the cluster.
    pub fn open(dir: &Path, worker: WorkerId, clock: Box<dyn Clock>) -> Result<Self, OpenError> {
        let (directory, marks) = Directory::open(dir, worker)?;
        let shared = Arc::new(Shared::new(worker, clock, marks));
        let for_thread = Arc::clone(&shared);
        let sync_thread = std::thread::Builder::new()
            .name("obelisk-sync".to_owned())
            .spawn(move || sync_marks(&for_thread, directory))
            .map_err(io_error("starting the sync thread of", dir))?;
        Ok(Self {
            shared,
            sync_thread: Some(sync_thread),
        })
    }

    /// Returns the worker id of a directory; `None` if no worker was ever started with it.
    pub fn find_worker(dir: &Path) -> Result<Option<WorkerId>, OpenError> {
        Ok(Identity::read(dir)?.map(|identity| identity.worker))
    }

    /// Assigns another worker id to a directory that was copied, moved or restored from a
    /// backup. The worker id must be one that was never used in the cluster.
    ///
    /// The directory then repeats no id, because each id contains its worker id.
    pub fn reassign_id(dir: &Path, worker: WorkerId) -> Result<(), OpenError> {
        Directory::reassign_id(dir, worker)
    }

    /// Issues Scarab ids. Waits for the disk if the reserved time is used up.
    pub async fn issue_scarab_ids(&self, size: BatchSize) -> Result<ScarabBatch, IssueError> {
        self.issue(|shared, state| {
            let now = shared.clock.time();
            let issued = state.scarab.issue(now, size);
            if issued.is_some() && !state.scarab.is_low(now) {
                return Ok(issued);
            }
            let now = shared.clock.reading();
            // The clock may have advanced since.
            let issued = issued.or_else(|| state.scarab.issue(now.time, size));
            match state.scarab.next_sync_action(now) {
                Ok(SyncAction::RaiseMark(_)) => shared.wake_sync(state),
                Ok(SyncAction::Wait(_)) if issued.is_none() => shared.wake_sync(state),
                Err(error) if issued.is_none() => return Err(error.into()),
                // The window suffices for now. A later request repeats the check.
                Ok(_) | Err(_) => {}
            }
            Ok(issued)
        })
        .await
    }

    /// Issues consecutive numbers of a sequence, which is created if it does not exist.
    /// Waits for the disk if the reserved numbers are used up.
    ///
    /// Numbers are unique in the cluster and ascend within a worker. There are gaps after a
    /// restart. A sequence cannot be deleted or reset.
    pub async fn issue_sequence_numbers(
        &self,
        name: &SequenceName,
        size: BatchSize,
    ) -> Result<SequenceRange, IssueError> {
        self.issue(|shared, state| shared.try_issue_sequence_numbers(state, name, size))
            .await
    }

    /// Accepts the clock after [`ClockError::Ahead`](crate::ClockError::Ahead), when the
    /// operator has checked it.
    pub fn accept_clock(&self) {
        self.shared.lock().scarab.accept_clock();
    }

    /// Repeats `attempt` after each durable high-water mark, until it returns ids or an
    /// error.
    async fn issue<T>(
        &self,
        mut attempt: impl FnMut(&Shared, &mut State) -> Result<Option<T>, IssueError>,
    ) -> Result<T, IssueError> {
        let mut attempt = || {
            let mut state = self.shared.lock();
            match &state.failure {
                None => attempt(&self.shared, &mut state),
                Some(cause) => Err(IssueError::Stopped {
                    cause: cause.clone(),
                }),
            }
        };
        if let Some(issued) = attempt()? {
            return Ok(issued);
        }
        loop {
            // Created before the attempt, so that it misses no progress after it.
            let progress = self.shared.progress.notified();
            if let Some(issued) = attempt()? {
                return Ok(issued);
            }
            progress.await;
        }
    }
}

impl Sequence {
    fn new(worker: WorkerId, mark: SequenceMark) -> Self {
        Self {
            window: SequenceWindow::new(worker, mark),
            is_queued: false,
        }
    }
}

impl State {
    /// Returns the increase for the next sequence in the queue.
    fn next_sequence_increase(&mut self) -> Option<MarkIncrease> {
        while let Some(name) = self.low_sequences.pop_front() {
            let Some(sequence) = self.sequences.get_mut(&name) else {
                continue;
            };
            sequence.is_queued = false;
            let (from, to) = (sequence.window.mark(), sequence.window.next_mark());
            if from < to {
                return Some(MarkIncrease::Sequence { name, from, to });
            }
        }
        None
    }
}

impl Drop for Obelisk {
    fn drop(&mut self) {
        let mut state = self.shared.lock();
        state.is_closing = true;
        self.shared.wake_sync(&mut state);
        drop(state);
        if let Some(thread) = self.sync_thread.take() {
            // The thread returns no error: a failure is in the state.
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn new(worker: WorkerId, clock: Box<dyn Clock>, marks: HighWaterMarks) -> Self {
        let open = |(name, mark)| (name, Sequence::new(worker, mark));
        let state = State {
            scarab: ScarabWindow::new(worker, marks.scarab, clock.reading()),
            sequences: marks.sequences.into_iter().map(open).collect(),
            low_sequences: VecDeque::new(),
            is_sequence_next: false,
            has_work: false,
            is_closing: false,
            failure: None,
        };
        Self {
            worker,
            clock,
            state: Mutex::new(state),
            work: Condvar::new(),
            progress: Notify::new(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state
            .lock()
            .expect("no code panics while it holds the lock")
    }

    /// Issues numbers of a sequence; `None` if its high-water mark must be raised first.
    fn try_issue_sequence_numbers(
        &self,
        state: &mut State,
        name: &SequenceName,
        size: BatchSize,
    ) -> Result<Option<SequenceRange>, IssueError> {
        let is_full = state.sequences.len() >= SEQUENCE_COUNT_MAX;
        let sequence = match state.sequences.entry(name.clone()) {
            Entry::Occupied(sequence) => sequence.into_mut(),
            Entry::Vacant(_) if is_full => return Err(IssueError::TooManySequences),
            Entry::Vacant(new) => new.insert(Sequence::new(self.worker, SequenceMark::ZERO)),
        };
        let issued = sequence.window.issue(size)?;
        if issued.is_none() || sequence.window.is_low() {
            if !sequence.is_queued {
                sequence.is_queued = true;
                state.low_sequences.push_back(name.clone());
            }
            self.wake_sync(state);
        }
        Ok(issued)
    }

    fn wake_sync(&self, state: &mut State) {
        if !state.has_work {
            state.has_work = true;
            self.work.notify_one();
        }
    }

    /// Waits until a high-water mark must be raised, and returns its increase; `None` if
    /// the service is closing. Alternates between Scarab ids and sequences, and serves the
    /// sequences in round robin.
    fn next_increase(&self) -> Option<MarkIncrease> {
        let mut state = self.lock();
        loop {
            if state.is_closing {
                return None;
            }
            state.has_work = false;
            let action = state.scarab.next_sync_action(self.clock.reading());
            let from = state.scarab.mark();
            let scarab = match action {
                Ok(SyncAction::RaiseMark(to)) => Some(MarkIncrease::Scarab { from, to }),
                _ => None,
            };
            let increase = if state.is_sequence_next {
                state.next_sequence_increase().or(scarab)
            } else {
                scarab.or_else(|| state.next_sequence_increase())
            };
            if let Some(increase) = increase {
                state.is_sequence_next = matches!(increase, MarkIncrease::Scarab { .. });
                return Some(increase);
            }
            let idle = |state: &mut State| !state.has_work;
            let woken = "no code panics while it holds the lock";
            state = if let Ok(SyncAction::Wait(milliseconds)) = action {
                let wait = Duration::from_millis(milliseconds);
                let woken_state = self.work.wait_timeout_while(state, wait, idle);
                woken_state.expect(woken).0
            } else {
                // Waiting requests retry, and return their ids or the error of the clock.
                self.progress.notify_waiters();
                self.work.wait_while(state, idle).expect(woken)
            };
        }
    }

    /// Applies the result of raising a high-water mark. Returns whether the service
    /// continues.
    fn on_increased(&self, increase: MarkIncrease, result: std::io::Result<()>) -> bool {
        let mut state = self.lock();
        match (result, increase) {
            (Ok(()), MarkIncrease::Scarab { to, .. }) => state.scarab.on_durable(to),
            (Ok(()), MarkIncrease::Sequence { name, to, .. }) => {
                if let Some(sequence) = state.sequences.get_mut(&name) {
                    sequence.window.on_durable(to);
                }
            }
            (Err(error), _) => state.failure = Some(error.to_string()),
        }
        self.progress.notify_waiters();
        state.failure.is_none()
    }
}

/// Raises high-water marks until the service closes or a write fails. A failed sync is not
/// repeated: the kernel may have discarded the change, and report success the next time.
fn sync_marks(shared: &Shared, mut directory: Directory) {
    while let Some(increase) = shared.next_increase() {
        let result = directory.raise_mark(&increase);
        if !shared.on_increased(increase, result) {
            return;
        }
    }
    // An error has no effect: this only detects copies earlier than the next start.
    let _ = directory.renew_identity();
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;
    use crate::clock::{ClockReading, ScarabTime};

    /// Milliseconds that a slow disk needs to sync a high-water mark.
    const SYNC_MS: u64 = 20;

    /// Clock that advances by [`SYNC_MS`] when the sync thread reads it.
    struct SlowDiskClock(AtomicU64);

    impl Clock for SlowDiskClock {
        fn time(&self) -> ScarabTime {
            ScarabTime::new(self.0.load(Ordering::SeqCst))
        }

        fn reading(&self) -> ClockReading {
            let time_ms = self.0.fetch_add(SYNC_MS, Ordering::SeqCst) + SYNC_MS;
            ClockReading {
                time: self.time(),
                uptime: Duration::from_millis(time_ms),
            }
        }
    }

    #[test]
    fn sync_thread_raises_marks_in_round_robin() {
        let marks = HighWaterMarks {
            scarab: ScarabTime::ZERO,
            sequences: BTreeMap::new(),
        };
        let clock = SlowDiskClock(AtomicU64::new(1));
        let worker = WorkerId::new(0).unwrap();
        let shared = Shared::new(worker, Box::new(clock), marks);
        let names = ["a", "b", "c"].map(|name| SequenceName::new(name).unwrap());
        let mut order = Vec::new();
        for _ in 0..12 {
            let mut state = shared.lock();
            // Requests use up all reserved numbers during each sync.
            for name in &names {
                let mut issue =
                    || shared.try_issue_sequence_numbers(&mut state, name, BatchSize::MAX);
                while issue().unwrap().is_some() {}
            }
            let now = shared.clock.time();
            while state.scarab.issue(now, BatchSize::MAX).is_some() {}
            drop(state);
            let increase = shared.next_increase().unwrap();
            order.push(match &increase {
                MarkIncrease::Scarab { .. } => "Scarab ids".to_owned(),
                MarkIncrease::Sequence { name, .. } => name.to_string(),
            });
            assert!(shared.on_increased(increase, Ok(())));
        }
        let turns = ["a", "Scarab ids", "b", "Scarab ids", "c", "Scarab ids"];
        assert_eq!(order, turns.repeat(2));
    }
}
