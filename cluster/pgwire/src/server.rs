//! Accepts connections and ends them.

use std::future::Future;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use pgwire::messages::PgWireBackendMessage;
use pgwire::tokio::server::MaybeTls;
use pyralog_io::listener::{ConnectionLimit, accept, configure_socket};
use tokio::net::{TcpListener, UnixStream};
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, timeout, timeout_at};

use crate::clients::{Registration, Registry};
use crate::connection::Connection;
use crate::error::SqlError;
use crate::local::LocalListener;
use crate::pending::{Eviction, PendingConnections};
use crate::session::{Backend, Login, Session as _};
use crate::settings::Settings;
use crate::startup;
use crate::stream::{Failure, MessageStream};

/// Silence after which the system checks whether a client still exists. Too low: traffic. Too
/// high: a client that lost power keeps its locks.
const KEEPALIVE_IDLE: Duration = Duration::from_mins(1);
/// Connections without a session that even a server with few sessions keeps. Too low: clients that connect together
/// evict each other. Too high: more open files.
const PENDING_COUNT_MIN: usize = 16;
/// Address that stands for the tasks of this process. No client shares its limits.
const LOCAL_ADDRESS: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::UNSPECIFIED), 0);

/// State that all connections share.
pub(crate) struct Server<B> {
    pub(crate) backend: B,
    pub(crate) settings: Settings,
    pub(crate) registry: Arc<Registry>,
    sessions: ConnectionLimit,
    pending: PendingConnections,
    /// Whether sessions end as soon as they are idle.
    is_draining: watch::Sender<bool>,
}

/// Serves clients until `stop` completes. Then it waits for open transactions, at most for
/// [`Settings::drain_timeout`], interrupts all statements, and returns when
/// all sessions have ended, or after [`Settings::shutdown_timeout`].
pub async fn serve<B: Backend>(
    listener: TcpListener,
    backend: B,
    settings: Settings,
    stop: impl Future<Output = ()>,
) {
    let limits = settings.limits;
    let server = Arc::new(Server {
        backend,
        sessions: ConnectionLimit::new(
            limits.session_count_max,
            limits.session_count_per_address_max,
        ),
        pending: PendingConnections::new(limits.session_count_max.max(PENDING_COUNT_MIN)),
        registry: Arc::new(Registry::new(settings.server_number)),
        settings,
        is_draining: watch::Sender::new(false),
    });
    let mut tasks = JoinSet::new();
    let mut stop = std::pin::pin!(stop);
    loop {
        let (socket, address) = tokio::select! {
            () = &mut stop => break,
            Some(result) = tasks.join_next() => {
                log_panic(result);
                continue;
            }
            (socket, address) = accept(&listener) => (MaybeTls::Plain(socket), address),
            Some(socket) = accept_local(server.settings.local.as_ref()) => (MaybeTls::Unix(socket), LOCAL_ADDRESS),
        };
        // Registered here, so that a connection cannot miss the end of the server.
        let registration = match server.registry.register() {
            Ok(registration) => registration,
            Err(error) => {
                tracing::warn!(%error, "cannot accept a connection");
                continue;
            }
        };
        let eviction = server.pending.add(address.ip());
        let server = Arc::clone(&server);
        tasks.spawn(async move {
            serve_client(&server, socket, address, registration, eviction).await;
        });
        // The evicted connection closes before a flood takes further file descriptors.
        tokio::task::yield_now().await;
    }
    drop(listener);
    server.is_draining.send_replace(true);
    // The remaining sessions are interrupted.
    let _ = timeout(server.settings.drain_timeout, join_all(&mut tasks)).await;
    server.registry.shut_down();
    if timeout(server.settings.shutdown_timeout, join_all(&mut tasks))
        .await
        .is_err()
    {
        tracing::warn!("some sessions did not end in time");
        // Not awaited: they may be inside of a long computation.
        tasks.abort_all();
    }
}

async fn accept_local(listener: Option<&LocalListener>) -> Option<UnixStream> {
    listener?.accept().await
}

async fn join_all(tasks: &mut JoinSet<()>) {
    while let Some(result) = tasks.join_next().await {
        log_panic(result);
    }
}

fn log_panic(result: Result<(), JoinError>) {
    if let Err(error) = result {
        tracing::error!(%error, "a connection ended by a panic");
    }
}

async fn serve_client<B: Backend>(
    server: &Server<B>,
    socket: MaybeTls,
    address: SocketAddr,
    registration: Registration,
    mut eviction: Eviction,
) {
    if let MaybeTls::Plain(socket) = &socket
        && let Err(error) = configure_socket(socket, KEEPALIVE_IDLE)
    {
        tracing::debug!(%address, %error, "cannot configure a socket");
        return;
    }
    let deadline = Instant::now() + server.settings.startup_timeout;
    let opened = tokio::select! {
        opened = timeout_at(deadline, startup::open(server, socket)) => opened,
        _ = registration.interrupt.shutdown() => return,
        _ = &mut eviction => return,
    };
    let (mut stream, startup) = match opened {
        Ok(Ok(Some(opened))) => opened,
        Ok(Ok(None)) | Err(_) => return,
        Ok(Err(error)) => {
            tracing::debug!(%address, %error, "closed a connection");
            return;
        }
    };
    let process_id = registration.process_id;
    let login = tokio::select! {
        login = timeout_at(deadline, startup.log_in(server, &mut stream, address, process_id)) => {
            login.unwrap_or_else(|_| {
                let message = "canceling authentication due to timeout";
                Err(SqlError::fatal("57014", message).into())
            })
        }
        error = registration.interrupt.shutdown() => Err(error.into()),
        _ = eviction => return,
    };
    let result = match login {
        Ok(login) => serve_session(server, &mut stream, login, &registration).await,
        Err(failure) => Err(failure),
    };
    if let Err(failure) = result {
        tracing::debug!(%address, %failure, "closed a connection");
        let Failure::Sql(error) = failure else {
            return;
        };
        let response = error.into_fatal().into_error_response();
        if stream
            .put(&PgWireBackendMessage::ErrorResponse(response))
            .is_err()
        {
            return;
        }
    }
    // A client that does not read delays this.
    tokio::select! {
        biased;
        () = stream.close() => {}
        _ = async { server.pending.add(address.ip()).await } => {}
    }
}

async fn serve_session<B: Backend>(
    server: &Server<B>,
    stream: &mut MessageStream,
    login: Login,
    registration: &Registration,
) -> Result<(), Failure> {
    let _permit = server
        .sessions
        .acquire(login.address.ip())
        .ok_or_else(|| SqlError::fatal("53300", "sorry, too many clients already"))?;
    let interrupt = registration.interrupt.clone();
    let session = server.backend.connect(login, interrupt.clone()).await?;
    stream.set_memory_pool(session.memory_pool().as_ref());
    let is_draining = server.is_draining.subscribe();
    let mut connection = Connection::new(stream, session, interrupt, is_draining, &server.settings);
    connection
        .run(registration.process_id, registration.secret)
        .await
}
