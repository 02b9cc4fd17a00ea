//! `pyralog-node light`: local proxies that verify all that they return.

mod rpc_proxy;
mod sql_proxy;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use clap::Args;
use futures::FutureExt as _;
use pyralog_client::ServerUrl;
use pyralog_primitives::action::Name;
use pyralog_telemetry::logs::Format;
use pyralog_terminal::Console;
use pyralog_terminal::trust::SyncOptions;
use tokio::runtime;

use crate::error::NodeError;
use crate::home::Home;
use crate::inputs::{ChainSpec, RemoteNode};
use crate::roles::pyramid::psql;
use crate::run::{init_log, start_runtime};
use crate::shutdown::Signals;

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
    let mut verifier = light.sync.open(genesis, light.node.connect(args)?, &home)?;
    let height = verifier.sync()?.header.height;
    light.sync.warn_unconfirmed(&verifier, console);
    let dir = verifier.dir().join("sql");
    // Dropped outside of the runtime, because its node clients have runtimes of their own.
    let verifier = Arc::new(Mutex::new(verifier));
    let tables = sql_proxy::read_tables(light, &verifier)?;
    let runtime = start_runtime(&mut runtime::Builder::new_multi_thread())?;
    let methods = rpc_proxy::methods(&verifier, light.node.connect(args)?);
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
