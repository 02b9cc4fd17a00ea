//! Graceful shutdown, on a signal or after a fatal error.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use pyralog_core::chain::Halt;
use pyralog_core::exit::Exit;
use pyralog_store::Store;
use tokio::runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::JoinSet;

use crate::error::NodeError;
use crate::node::Node;

mod watchdog;

pub(crate) use watchdog::Watchdog;

/// Timeout of a graceful shutdown. Too high: the service manager kills the node first.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// Name and result of a thread that has ended.
type ThreadResult = (&'static str, Result<(), Halt>);

/// Signals that the node handles.
pub(crate) struct Signals {
    interrupt: Signal,
    terminate: Signal,
    hang_up: Signal,
}

impl Signals {
    pub(crate) fn new() -> std::io::Result<Self> {
        // Tokio never removes the handler, so a write beyond `ulimit -f` fails as on a full disk instead of killing the process.
        drop(signal(SignalKind::from_raw(
            rustix::process::Signal::XFSZ.as_raw(),
        ))?);
        Ok(Self {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hang_up: signal(SignalKind::hangup())?,
        })
    }

    async fn next(&mut self) -> SignalAction {
        tokio::select! {
            _ = self.interrupt.recv() => SignalAction::Stop("SIGINT"),
            _ = self.terminate.recv() => SignalAction::Stop("SIGTERM"),
            _ = self.hang_up.recv() => SignalAction::HangUp,
        }
    }

    /// Waits for the next signal to stop the node.
    pub(crate) async fn next_stop_signal(&mut self) -> &'static str {
        loop {
            if let SignalAction::Stop(signal) = self.next().await {
                return signal;
            }
        }
    }
}

/// Action that a signal requests.
enum SignalAction {
    Stop(&'static str),
    HangUp,
}

/// Starts the watchdog, which enforces the shutdown timeout.
pub(crate) fn start_watchdog() -> std::io::Result<Watchdog> {
    let runtime = runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let mut signals = {
        let _inside = runtime.enter();
        Signals::new()?
    };
    let next = async move || signals.next_stop_signal().await;
    Watchdog::start(runtime, STOP_TIMEOUT, next, watchdog::force_exit)
}

/// Runs until a signal, an error or the future `interrupted` stops the node, then shuts down. Returns the output
/// of the future, if it was the reason.
pub(crate) async fn run_until_stopped<T>(
    mut node: Node,
    signals: &mut Signals,
    watch: &mut Watchdog,
    (on_hang_up, interrupted): (impl Fn(), impl Future<Output = T>),
) -> Result<Option<T>, NodeError> {
    let mut threads = JoinSet::new();
    for (name, handle) in std::mem::take(&mut node.threads) {
        threads.spawn_blocking(move || -> ThreadResult {
            let panicked = |_| Err(Halt::Panic { thread: name });
            (name, handle.join().unwrap_or_else(panicked))
        });
    }
    let (mut first_halt, mut interruption) = (None, None);
    let mut interrupted = pin!(interrupted);
    loop {
        tokio::select! {
            output = &mut interrupted => {
                interruption = Some(output);
                break;
            }
            said = signals.next() => match said {
                SignalAction::HangUp => on_hang_up(),
                SignalAction::Stop(signal) => {
                    tracing::info!(signal, "stopping; a second signal stops at once");
                    break;
                }
            },
            Some(ended) = threads.join_next() => {
                first_halt = thread_error(ended);
                if let Some(halt) = &first_halt {
                    tracing::error!("fatal error, stopping: {halt}");
                }
                watch.on_halt(first_halt.as_ref().map_or(Exit::Clean, Halt::exit_code));
                break;
            }
        }
    }
    // If this takes too long, or after another signal, the watchdog ends the process.
    let later_halt = shut_down(node, &mut threads, watch).await;
    match first_halt.or(later_halt) {
        None => Ok(interruption),
        Some(halt) => Err(halt.into()),
    }
}

/// Stops each component, servers first, so that acknowledged data becomes durable and
/// durable blocks are reported.
async fn shut_down(
    node: Node,
    threads: &mut JoinSet<ThreadResult>,
    watch: &mut Watchdog,
) -> Option<Halt> {
    let Node {
        stop,
        server,
        mut tasks,
        store,
        feed,
        pool,
        swarm,
        ..
    } = node;
    // There are no receivers if all tasks have ended.
    let _ = stop.send(true);
    let ways_in = async {
        server.stop().await;
        while tasks.join_next().await.is_some() {}
        drop((feed, pool));
    };
    // Concurrently, so that the watchdog learns of errors while slow clients delay the
    // servers.
    let work = async {
        let mut first = None;
        while let Some(ended) = threads.join_next().await {
            if let Some(halt) = thread_error(ended) {
                watch.on_halt(halt.exit_code());
                first = first.or(Some(halt));
            }
        }
        first
    };
    let ((), halt) = tokio::join!(ways_in, work);
    if let Some(swarm) = swarm {
        swarm.handle().close().await;
    }
    halt.or(close_store(store))
}

fn close_store(store: Arc<Store>) -> Option<Halt> {
    // Remaining references only read, and the next start replays the log.
    let store = Arc::into_inner(store)?;
    let height = store.head().map_or(0, |head| head.height.get());
    match store.close() {
        Ok(()) => {
            tracing::info!(height, "stopped");
            None
        }
        Err(stopped) => Some(Halt::Stopped(stopped)),
    }
}

/// Returns the error of a thread that ended unexpectedly.
fn thread_error(ended: Result<ThreadResult, tokio::task::JoinError>) -> Option<Halt> {
    match ended {
        Ok((_, Ok(()))) => None,
        Ok((_, Err(halt))) => Some(halt),
        Err(_) => Some(Halt::Panic { thread: "joining" }),
    }
}
