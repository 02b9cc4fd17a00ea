//! Runs long work on a separate thread, while the main thread shows progress and handles
//! signals.
//!
//! The libraries prove on the calling thread, and so use one core. The work runs in
//! memory and writes no files.
//!
//! On an interruption, the main thread closes the channel and the command exits at once,
//! which ends all threads of the process. The work stops at its next progress report.
//! Once the work is done, its files are written without handling signals: that takes
//! milliseconds.

use std::any::Any;
use std::fmt;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime;
use tokio::signal::unix::{SignalKind, signal};

use crate::zk::error::ZkError;
use crate::zk::task::Stage;
use pyralog_terminal::Console;

/// Interval between updates of the elapsed time. A shorter one is not visible.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// Capacity of the message queue. Too low: the work blocks on a progress report. There
/// are never more messages at once.
const MESSAGE_QUEUE_CAPACITY: usize = 16;

/// Stack size, that of a main thread: the libraries recurse over wires and layers.
const STACK_BYTES: usize = 8 * 1024 * 1024;

/// Signal that interrupted the work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interruption {
    /// SIGINT: the user pressed Ctrl-C.
    Interrupted,
    /// SIGTERM, from another process.
    Terminated,
    /// SIGHUP: the terminal was closed.
    HungUp,
}

impl Interruption {
    /// Returns the signal number.
    pub(crate) const fn signal(self) -> u8 {
        match self {
            Self::HungUp => 1,
            Self::Interrupted => 2,
            Self::Terminated => 15,
        }
    }
}

impl fmt::Display for Interruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Interrupted => "interrupted",
            Self::Terminated => "terminated by another process",
            Self::HungUp => "the terminal was closed",
        })
    }
}

enum WorkerMessage<T> {
    Stage(Stage),
    Done(Result<T, Box<dyn Any + Send>>),
    Interrupted(Interruption),
}

/// Reports the progress of the work.
pub(crate) struct Reporter<T> {
    messages: SyncSender<WorkerMessage<T>>,
}

impl<T> Reporter<T> {
    /// Reports the current stage. Returns whether to continue.
    pub(crate) fn report(&self, stage: Stage) -> ControlFlow<()> {
        match self.messages.send(WorkerMessage::Stage(stage)) {
            Ok(()) => ControlFlow::Continue(()),
            // The main thread closed the channel.
            Err(_) => ControlFlow::Break(()),
        }
    }
}

/// Runs long work and returns its result.
pub(crate) fn run<T: Send + 'static>(
    console: &Console,
    what: &str,
    work: impl FnOnce(&Reporter<T>) -> T + Send + 'static,
) -> Result<T, ZkError> {
    let (news, heard) = sync_channel(MESSAGE_QUEUE_CAPACITY);
    forward_signals(news.clone()).map_err(ZkError::Thread)?;
    let reporter = Reporter { messages: news };
    thread::Builder::new()
        .name("prover".to_owned())
        .stack_size(STACK_BYTES)
        .spawn(move || {
            // A panic of the worker resumes on the main thread.
            let done = catch_unwind(AssertUnwindSafe(|| work(&reporter)));
            let _ = reporter.messages.send(WorkerMessage::Done(done));
        })
        .map_err(ZkError::Thread)?;
    let outcome = wait_for_result(console, what, &heard);
    console.clear_progress();
    outcome
}

fn wait_for_result<T>(
    console: &Console,
    what: &str,
    heard: &Receiver<WorkerMessage<T>>,
) -> Result<T, ZkError> {
    let begun = Instant::now();
    let mut stage = None;
    loop {
        match heard.recv_timeout(PROGRESS_INTERVAL) {
            Ok(WorkerMessage::Stage(now)) => stage = Some(now),
            Ok(WorkerMessage::Done(Ok(done))) => return Ok(done),
            Ok(WorkerMessage::Done(Err(panic))) => resume_unwind(panic),
            Ok(WorkerMessage::Interrupted(by)) => return Err(ZkError::Interrupted(by)),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                unreachable!("the worker sends its result before it drops the channel")
            }
        }
        if let Some(stage) = stage {
            let seconds = begun.elapsed().as_secs();
            console.progress(format_args!("{what}: {stage}, {seconds}s; Ctrl-C to stop"));
        }
    }
}

/// Forwards signals to the channel from now on, instead of ending the program.
fn forward_signals<T: Send + 'static>(news: SyncSender<WorkerMessage<T>>) -> std::io::Result<()> {
    let runtime = runtime::Builder::new_current_thread().enable_io().build()?;
    let inside = runtime.enter();
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut hang_up = signal(SignalKind::hangup())?;
    drop(inside);
    let name = "signals".to_owned();
    let listener = thread::Builder::new().name(name).spawn(move || {
        let by = runtime.block_on(async {
            tokio::select! {
                _ = interrupt.recv() => Interruption::Interrupted,
                _ = terminate.recv() => Interruption::Terminated,
                _ = hang_up.recv() => Interruption::HungUp,
            }
        });
        let _ = news.send(WorkerMessage::Interrupted(by));
    });
    listener.map(drop)
}
