//! `pyralog-node light`: local proxies that verify all that they return.

mod peer_bridge;
mod rpc_proxy;
mod sql_proxy;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::sync::{PoisonError, mpsc};
use std::time::Duration;

use clap::Args;
use futures::FutureExt as _;
use pyralog_client::ServerUrl;
use pyralog_primitives::action::Name;
use pyralog_sdk::NodeClient;
use pyralog_sdk::verifying::VerifyingClient;
use pyralog_telemetry::logs::Format;
use pyralog_terminal::Console;
use pyralog_terminal::trust::SyncOptions;
use tokio::runtime;

use crate::error::NodeError;
use crate::home::Home;
use crate::inputs::{ChainSpec, RemoteNode};
use crate::light::peer_bridge::PeerBridge;
use crate::roles::pyramid::psql;
use crate::run::{init_log, start_runtime};
use crate::shutdown::Signals;

/// Interval at which the client verifies the latest header. Too low: traffic. Too high: short trusting periods expire.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(5);

/// Number of attempts to start with peers. Too low: a few liars prevent the start. Too high: a wrong checkpoint is reported late.
const START_ATTEMPT_COUNT: usize = 12;
const START_RETRY_DELAY: Duration = Duration::from_millis(500);

#[derive(Debug, Args)]
pub(crate) struct LightArgs {
    #[command(flatten)]
    node: RemoteNode,
    #[command(flatten)]
    sync: SyncOptions,
    /// Address for JSON-RPC clients
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:26680")]
    listen: SocketAddr,
    /// Also serve proved rows of this SQL database
    #[arg(long, value_name = "URL", requires = "journal")]
    database: Option<ServerUrl>,
    /// Journal in which that database is anchored, from a source that you trust
    #[arg(long, value_name = "NAME", requires = "database")]
    journal: Option<Name>,
    /// File with the password of that database in its first line
    #[arg(long, value_name = "FILE", requires = "database")]
    password_file: Option<PathBuf>,
    /// Loopback address for SQL clients
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:25433")]
    sql_listen: SocketAddr,
}

pub(crate) fn run(
    args: &crate::args::Args,
    light: &LightArgs,
    console: &Console,
) -> Result<(), NodeError> {
    let genesis = ChainSpec::of(args)?.genesis;
    let home = Home::of(args, None)?.directory;
    let _log = init_log(args, Format::Pretty, "info")?;
    let runtime = start_runtime(&mut runtime::Builder::new_multi_thread())?;
    let uses_peers = !light.node.is_given(args)? && !genesis.bootstrap().is_empty();
    let peers = uses_peers
        .then(|| runtime.block_on(PeerBridge::start(&genesis, &home)))
        .transpose()?;
    let bridge = peers.as_ref().map(|(bridge, ..)| Arc::clone(bridge));
    let connect = || match &peers {
        Some((_, url, _)) => Ok(NodeClient::connect(url)?),
        None => light.node.connect(args),
    };
    let open = || -> Result<_, NodeError> {
        let mut verifier = light.sync.open(genesis.clone(), connect()?, &home)?;
        Ok((verifier.sync()?.header.height, verifier))
    };
    let mut opened = open();
    for _ in 1..START_ATTEMPT_COUNT {
        if let (Err(_), Some(bridge)) = (&opened, &bridge) {
            bridge.on_failure(true);
            std::thread::sleep(START_RETRY_DELAY);
            opened = open();
        }
    }
    let (height, verifier) = opened?;
    light.sync.warn_unconfirmed(&verifier, console);
    let dir = verifier.dir().join("sql");
    // Dropped outside of the runtime, because its node clients have runtimes of their own.
    let verifier = Arc::new(Mutex::new(verifier));
    let tables = sql_proxy::read_tables(light, &verifier)?;
    let (_is_running, stopped) = mpsc::sync_channel::<()>(0);
    let (followed, source) = (Arc::clone(&verifier), bridge.clone());
    std::thread::spawn(move || follow_chain(&followed, source.as_deref(), &stopped));
    let methods = rpc_proxy::methods(&verifier, connect()?, bridge);
    let served = runtime.block_on(async {
        let mut signals =
            Signals::new().map_err(NodeError::io("listen for", "signals".as_ref()))?;
        let stop = async move {
            signals.next_stop_signal().await;
        };
        let (address, server) = rpc_proxy::start(light.listen, methods.clone()).await?;
        console.info(format_args!(
            "verified height {height}; serving JSON-RPC at http://{address}"
        ));
        match tables {
            Some(tables) => {
                let (address, database) = sql_proxy::start(light.sql_listen, dir, tables).await?;
                console.info(format_args!("ready; connect with: {}", psql(address)));
                database.run(stop.boxed()).await?;
            }
            None => stop.await,
        }
        // Fails only if the server has stopped already.
        let _ = server.stop();
        Ok(())
    });
    runtime.shutdown_background();
    served
}

/// Verifies new headers until the sender of `stopped` is dropped, so that the trust of an idle client does not expire.
fn follow_chain(
    verifier: &Mutex<VerifyingClient>,
    bridge: Option<&PeerBridge>,
    stopped: &mpsc::Receiver<()>,
) {
    let mut has_failed = false;
    while stopped.recv_timeout(FOLLOW_INTERVAL) == Err(mpsc::RecvTimeoutError::Timeout) {
        let synced = verifier
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .sync();
        match (&synced, has_failed) {
            (Err(error), false) => tracing::warn!("cannot follow the chain: {error}"),
            (Ok(block), true) => {
                tracing::info!(height = %block.header.height, "following the chain again");
            }
            _ => {}
        }
        has_failed = synced.is_err();
        if let Some(bridge) = bridge.filter(|_| has_failed) {
            bridge.on_failure(true);
        }
    }
}
