//! Graceful shutdown, on a signal or after a fatal error.

use std::sync::Arc;
use std::time::Duration;

use pyralog_core::chain::Halt;
use pyralog_io::exit::Exit;
use pyralog_server::ServerError;
use pyralog_store::Store;
use pyralog_terminal::CommandError;
use tokio::runtime;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::task::{JoinError, JoinSet};

use crate::error::NodeError;
use crate::node::Node;
use crate::roles::network::Network;
use crate::run::End;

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

/// Runs until a signal, an error or the end of its member stops the node, then shuts down.
pub(crate) async fn run_until_stopped(
    mut node: Node,
    signals: &mut Signals,
    watch: &mut Watchdog,
    on_hang_up: impl Fn(),
    member_ended: impl Future<Output = Result<End, NodeError>>,
) -> Result<End, NodeError> {
    let mut threads = JoinSet::new();
    for (name, handle) in node
        .network
        .iter_mut()
        .flat_map(|network| std::mem::take(&mut network.threads))
    {
        threads.spawn_blocking(move || -> ThreadResult {
            let panicked = |_| Err(Halt::Panic { thread: name });
            (name, handle.join().unwrap_or_else(panicked))
        });
    }
    let mut first_halt = None;
    let mut member_ended = Box::pin(member_ended);
    let mut database = JoinSet::new();
    database.extend(node.database.take().map(|database| database.task));
    let (mut member_error, mut end) = (None, End::Exit);
    loop {
        tokio::select! {
            ended = &mut member_ended => {
                member_error = ended.map(|next| end = next).err();
                watch.on_halt(member_error.as_ref().map_or(Exit::Ok, CommandError::exit_code));
                break;
            }
            action = signals.next() => match action {
                SignalAction::HangUp => on_hang_up(),
                SignalAction::Stop(signal) => {
                    tracing::info!(signal, "stopping; a second signal stops at once");
                    break;
                }
            },
            // An operator has drained the member, or it has failed.
            Some(ended) = database.join_next() => {
                member_error = server_error(ended.flatten());
                watch.on_halt(member_error.as_ref().map_or(Exit::Ok, CommandError::exit_code));
                break;
            }
            Some(ended) = threads.join_next() => {
                first_halt = thread_error(ended);
                if let Some(halt) = &first_halt {
                    tracing::error!("fatal error, stopping: {halt}");
                }
                watch.on_halt(first_halt.as_ref().map_or(Exit::Ok, Halt::exit_code));
                break;
            }
        }
    }
    // It may have handles of the parts that stop now.
    drop(member_ended);
    // If this takes too long, or after another signal, the watchdog ends the process.
    node.tasks.stop.send_replace(true);
    let stopped = async {
        database
            .join_next()
            .await
            .and_then(|ended| server_error(ended.flatten()))
    };
    let (later_halt, later_error) = shut_down(node, stopped, &mut threads, watch).await;
    let error = first_halt
        .map(NodeError::from)
        .or(member_error)
        .or(later_halt.map(NodeError::from))
        .or(later_error);
    error.map_or(Ok(end), Err)
}

/// Returns the error with which the database has ended.
fn server_error(ended: Result<Result<(), ServerError>, JoinError>) -> Option<NodeError> {
    ended.map_or(Some(Halt::Panic { thread: "sql" }.into()), |ended| {
        ended.err().map(NodeError::from)
    })
}

/// Stops each component, servers first, so that acknowledged data becomes durable and
/// durable blocks are reported.
async fn shut_down(
    mut node: Node,
    database: impl Future<Output = Option<NodeError>>,
    threads: &mut JoinSet<ThreadResult>,
    watch: &mut Watchdog,
) -> (Option<Halt>, Option<NodeError>) {
    let Some(Network {
        server,
        store,
        feed,
        pool,
        swarm,
        health,
        ..
    }) = node.network
    else {
        let error = database.await;
        while node.tasks.running.join_next().await.is_some() {}
        tracing::info!("stopped");
        return (None, error);
    };
    let ways_in = async {
        server.stop().await;
        let error = database.await;
        while node.tasks.running.join_next().await.is_some() {}
        drop((feed, pool, health));
        error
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
    let (error, halt) = tokio::join!(ways_in, work);
    if let Some(swarm) = swarm {
        swarm.handle().close().await;
    }
    (halt.or(close_store(store)), error)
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
fn thread_error(ended: Result<ThreadResult, JoinError>) -> Option<Halt> {
    match ended {
        Ok((_, Ok(()))) => None,
        Ok((_, Err(halt))) => Some(halt),
        Err(_) => Some(Halt::Panic { thread: "joining" }),
    }
}
