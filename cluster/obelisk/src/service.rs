//! Worker: issues ids from memory, while the sync thread raises the high-water marks.

use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::Duration;

use tokio::sync::Notify;

use crate::clock::Clock;
use crate::clock::ScarabTime;
use crate::directory::{Directory, MarkIncrease};
use crate::error::{IssueError, OpenError, io_error};
use crate::id::{BatchSize, ScarabBatch, WorkerId};
use crate::identity::Identity;
use crate::scarab_window::{ScarabWindow, SyncAction};

/// Worker of the ID service. Dropping it waits for the last sync.
pub struct Obelisk {
    shared: Arc<Shared>,
    sync_thread: Option<JoinHandle<()>>,
}

/// State that requests share with the sync thread.
struct Shared {
    clock: Box<dyn Clock>,
    state: Mutex<State>,
    /// Wakes the sync thread.
    work: Condvar,
    /// Wakes requests that wait for a durable high-water mark.
    progress: Notify,
}

struct State {
    scarab: ScarabWindow,
    /// Set if the sync thread must check all high-water marks.
    has_work: bool,
    is_closing: bool,
    /// Error of the failed write or sync, after which the worker issues nothing.
    failure: Option<String>,
}

impl Obelisk {
    /// Starts a worker with its directory, which is created if it does not exist.
    ///
    /// The operator must assign each worker id to one directory only, for the lifetime of
    /// the cluster.
    pub fn open(dir: &Path, worker: WorkerId, clock: Box<dyn Clock>) -> Result<Self, OpenError> {
        let (directory, mark) = Directory::open(dir, worker)?;
        let shared = Arc::new(Shared::new(worker, clock, mark));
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
    fn new(worker: WorkerId, clock: Box<dyn Clock>, mark: ScarabTime) -> Self {
        let state = State {
            scarab: ScarabWindow::new(worker, mark, clock.reading()),
            has_work: false,
            is_closing: false,
            failure: None,
        };
        Self {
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

    fn wake_sync(&self, state: &mut State) {
        if !state.has_work {
            state.has_work = true;
            self.work.notify_one();
        }
    }

    /// Waits until a high-water mark must be raised, and returns its increase; `None` if
    /// the service is closing.
    fn next_increase(&self) -> Option<MarkIncrease> {
        let mut state = self.lock();
        loop {
            if state.is_closing {
                return None;
            }
            state.has_work = false;
            let action = state.scarab.next_sync_action(self.clock.reading());
            let from = state.scarab.mark();
            if let Ok(SyncAction::RaiseMark(to)) = action {
                return Some(MarkIncrease { from, to });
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
        match result {
            Ok(()) => state.scarab.on_durable(increase.to),
            Err(error) => state.failure = Some(error.to_string()),
        }
        self.progress.notify_waiters();
        state.failure.is_none()
    }
}

/// Raises high-water marks until the service closes or a write fails. A failed sync is not
/// repeated: the kernel may have discarded the change, and report success the next time.
fn sync_marks(shared: &Shared, mut directory: Directory) {
    while let Some(increase) = shared.next_increase() {
        let result = directory.raise_mark(increase);
        if !shared.on_increased(increase, result) {
            return;
        }
    }
    // An error has no effect: this only detects copies earlier than the next start.
    let _ = directory.renew_identity();
}
