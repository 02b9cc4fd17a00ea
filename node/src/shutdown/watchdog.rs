//! Shutdown watchdog: ends the process if a graceful shutdown hangs.
//!
//! All threads that serve and commit may be stuck, and so may everything that waits for
//! them. So the watchdog is a separate thread with its own signal handlers, and uses no
//! lock of the others.
//!
//! `exit` may hang too: it runs exit handlers of libraries, and `RocksDB` then waits for
//! its own threads, which may be in a compaction or blocked on a disk that never
//! responds. So the watchdog starts a thread that kills the process before it calls
//! `exit`. In that case the exit code is lost, but the node ends.
//!
//! Invariant: after the shutdown timeout, or after a second signal, the process ends
//! within twice [`EXIT_TIMEOUT`].

use std::convert::Infallible;
use std::io::Write;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use pyralog_io::exit::Exit;
use rustix::process::{Signal, getpid, kill_process};
use tokio::runtime::Runtime;
use tokio::sync::{oneshot, watch};

use super::STOP_TIMEOUT;
use crate::error::NodeError;
use pyralog_terminal::CommandError as _;

/// Timeout for the final message, and then for `exit`. The reader of standard error and
/// the disk may be stuck. Too low: a machine under load loses the message and the exit
/// code. Too high: the service manager kills the node first.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Watches the shutdown until it is dropped.
pub(crate) struct Watchdog {
    /// Notifies the watchdog that the node is stopping by itself, with its exit code.
    halted: watch::Sender<Option<Exit>>,
    _running: oneshot::Sender<Infallible>,
}

/// Reason for ending the process at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ForcedExit {
    /// The graceful shutdown exceeded its timeout.
    Timeout {
        /// Exit code that the node would have had.
        exit: Exit,
    },
    /// A second signal arrived.
    SecondSignal {
        signal: &'static str,
        /// Exit code that the node would have had.
        exit: Exit,
    },
}

impl Watchdog {
    /// Starts the watchdog. `next_signal` waits for the next signal to stop the node; it
    /// runs on `runtime`, which must not be used for anything else.
    pub(super) fn start(
        runtime: Runtime,
        time: Duration,
        mut next_signal: impl AsyncFnMut() -> &'static str + Send + 'static,
        on_late: impl FnOnce(ForcedExit) + Send + 'static,
    ) -> std::io::Result<Self> {
        let (halted, has_halted) = watch::channel(None);
        let (running, has_ended) = oneshot::channel::<Infallible>();
        let work = move || {
            let late = runtime.block_on(async {
                tokio::select! {
                    late = wait(time, &mut next_signal, has_halted) => Some(late),
                    _ = has_ended => None,
                }
            });
            if let Some(late) = late {
                on_late(late);
            }
        };
        let builder = thread::Builder::new().name("watch".to_owned());
        builder.spawn(work)?;
        Ok(Self {
            halted,
            _running: running,
        })
    }

    /// Reports that the node is stopping by itself, or that the shutdown failed, with
    /// this exit code. The first error counts.
    pub(super) fn on_halt(&mut self, exit: Exit) {
        self.halted.send_if_modified(|known| {
            let is_news = matches!(known, None | Some(Exit::Ok));
            if is_news {
                *known = Some(exit);
            }
            is_news
        });
    }
}

/// Waits until the node starts to stop, and then until its timeout or a second signal.
async fn wait(
    time: Duration,
    next_signal: &mut impl AsyncFnMut() -> &'static str,
    mut has_halted: watch::Receiver<Option<Exit>>,
) -> ForcedExit {
    tokio::select! {
        // A fatal error takes precedence over a simultaneous signal.
        biased;
        Ok(_) = has_halted.wait_for(Option::is_some) => {}
        _ = next_signal() => {}
    }
    let signal = tokio::select! {
        () = tokio::time::sleep(time) => None,
        signal = next_signal() => Some(signal),
    };
    // Include errors that occurred meanwhile.
    let exit = has_halted.borrow().unwrap_or(Exit::Ok);
    match signal {
        None => ForcedExit::Timeout { exit },
        Some(signal) => ForcedExit::SecondSignal { signal, exit },
    }
}

impl ForcedExit {
    /// Returns the final message and the exit code.
    fn message_and_exit_code(self) -> (String, Exit) {
        match self {
            Self::Timeout { exit } => {
                let seconds = STOP_TIMEOUT.as_secs();
                let error = NodeError::ShutdownTimeout { seconds };
                let exit = match exit {
                    Exit::Ok => error.exit_code(),
                    // The exit code of the first error tells the operator what to do.
                    failed => failed,
                };
                (format!("error: {error}"), exit)
            }
            Self::SecondSignal { signal, exit } => (format!("{signal}: stopped at once"), exit),
        }
    }
}

/// Ends the process.
pub(super) fn force_exit(late: ForcedExit) {
    let (text, exit) = late.message_and_exit_code();
    let (writing, written) = mpsc::sync_channel::<Infallible>(0);
    let say = move || {
        // Ignore write errors: there is no other way to report them.
        let _ = writeln!(std::io::stderr().lock(), "{text}");
        drop(writing);
    };
    // If the thread cannot start, the message is lost.
    let _ = thread::Builder::new().spawn(say);
    // The process ends in any case.
    let _ = written.recv_timeout(EXIT_TIMEOUT);
    exit_or_kill(exit);
}

/// Exits, and kills the process if `exit` hangs.
#[expect(clippy::exit, reason = "whoever could return an exit code is stuck")]
fn exit_or_kill(exit: Exit) -> ! {
    let kill_later = || {
        thread::sleep(EXIT_TIMEOUT);
        kill()
    };
    if thread::Builder::new().spawn(kill_later).is_err() {
        // Without this thread, nothing would end a hanging `exit`.
        kill();
    }
    std::process::exit(exit.code().into());
}

/// Ends the process without anything that could block.
fn kill() -> ! {
    // This returns only in the first process of a container, which the system does not
    // allow to kill itself. That process may abort; others do not, since a core dump
    // could write keys to a file.
    let _ = kill_process(getpid(), Signal::KILL);
    std::process::abort()
}

#[cfg(test)]
mod tests;
