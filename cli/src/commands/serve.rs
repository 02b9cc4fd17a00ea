//! `pyralog db serve`: serves a database to clients of `PostgreSQL`.

use std::io::{self, IsTerminal as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::Arc;

use futures::FutureExt as _;
use pyralog_anchor::AnchorSettings;
use pyralog_genesis::Genesis;
use pyralog_kv::Options;
use pyralog_pgwire::Settings;
use pyralog_primitives::{Address, SecretKey};
use pyralog_server::{Access, AccessOptions, LeaderTask, Member, MemberDir, load_keeper_key};
use pyralog_session::{Database, Users};
use pyralog_sql::catalog::Name;
use pyralog_terminal::{Console, genesis};
use tokio::net::TcpListener;
use tokio::runtime;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::JoinSet;
use tracing_subscriber::Layer as _;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::args::{AuthMethod, ServeDatabase};
use crate::context::Context;
use crate::error::CliError;
use crate::password;

/// Address for clients of a database on one machine.
const LISTEN: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 25432);

/// Serves clients until a signal stops the process.
pub(super) fn run(args: &ServeDatabase, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    let member = MemberDir::find(&args.dir)?;
    if args.peer_listen.is_some() && member.is_none() {
        return Err(CliError::NoMember(args.dir.clone()));
    }
    let address = match (args.listen, &member) {
        (Some(address), _) => address,
        (None, Some(member)) => member.client_address()?,
        (None, None) => LISTEN,
    };
    let options = ServerOptions::new(args, address, context)?;
    let runtime = runtime::Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(CliError::Runtime)?;
    // Before the directory is created, which a wrong port should not leave behind.
    let listener = runtime.block_on(TcpListener::bind(address));
    let listener = listener.map_err(|source| CliError::Listen { address, source })?;
    let served = if let Some(mut member) = member {
        member.peer_listen = args.peer_listen;
        log_to_stderr();
        runtime.block_on(serve_member(member, listener, options, console))
    } else {
        let name = Name::new("pyralog").expect("the name is short");
        if !args.dir.exists() {
            console.info(format_args!(
                "creating a new database in {}",
                args.dir.display()
            ));
        }
        let database = Database::open(&args.dir, name, Users::new(), Options::default())?;
        log_to_stderr();
        runtime.block_on(async {
            let settings = options.prepare(&database).await?;
            let anchoring = options.anchoring()?;
            let mut background = JoinSet::new();
            if let Some(start) = anchoring {
                background.spawn(start(&database));
            }
            let stop = stop_signal()?;
            print_ready(&listener, console)?;
            pyralog_pgwire::serve(listener, database, settings, stop).await;
            // It keeps the database open.
            background.shutdown().await;
            Ok(())
        })
    };
    // A session that does not react must not keep the process.
    runtime.shutdown_background();
    served
}

/// Serves clients as a member of a cluster.
async fn serve_member(
    member: MemberDir,
    listener: TcpListener,
    options: ServerOptions,
    console: &Console,
) -> Result<(), CliError> {
    let stop = stop_signal()?;
    let number = member.member().number;
    let member = Member::start(member).await?;
    console.info(format!(
        "started member {number}, which serves clients as soon as there is a leader"
    ));
    print_ready(&listener, console)?;
    let listener = listener.into_std().map_err(CliError::Runtime)?;
    let prepare = async |database: &Database| options.prepare(database).await;
    Box::pin(member.serve(listener, prepare, options.anchoring()?, stop)).await
}

/// Options of the server, from the command line.
struct ServerOptions {
    dir: PathBuf,
    access: Access,
    chain: Option<Chain>,
}

/// Chain on which the database is anchored.
#[derive(Clone)]
struct Chain {
    genesis: Genesis,
    journal_owner: Option<Address>,
    /// URL of the RPC API of a node.
    node: String,
}

impl ServerOptions {
    fn new(
        args: &ServeDatabase,
        address: SocketAddr,
        context: &Context<'_>,
    ) -> Result<Self, CliError> {
        let password = args.password_file.as_ref();
        let password = password.map(|path| password::read_first_line(context.console, path));
        let access = AccessOptions {
            address,
            needs_passwords: args.auth == AuthMethod::ScramSha256,
            password: password.transpose()?,
            tls_cert: args.tls_cert.clone(),
            tls_key: args.tls_key.clone(),
            allows_plaintext: args.no_tls,
        };
        Ok(Self {
            dir: args.dir.clone(),
            access: Access::new(access)?,
            chain: Chain::new(args, context)?,
        })
    }

    /// Returns the settings of the server. Sets the password of the superuser, and the key that signs tree heads.
    async fn prepare(&self, database: &Database) -> Result<Settings, CliError> {
        let settings = self.access.prepare(database, &self.dir).await?;
        if self.chain.is_some() {
            // Anchors name its public key.
            database.set_signing_key(load_keeper_key(&self.dir)?);
        }
        Ok(settings)
    }

    /// Returns the function that starts to anchor a database; `None` if there is no chain.
    fn anchoring(&self) -> Result<Option<LeaderTask>, CliError> {
        let Some(chain) = self.chain.clone() else {
            return Ok(None);
        };
        let keeper = load_keeper_key(&self.dir)?;
        Ok(Some(Arc::new(move |database: &Database| {
            let settings = chain.anchor_settings(keeper.clone());
            pyralog_anchor::run(database.start_anchoring(), settings).boxed()
        })))
    }
}

impl Chain {
    fn new(args: &ServeDatabase, context: &Context<'_>) -> Result<Option<Self>, CliError> {
        let Some(genesis) = &args.genesis else {
            return Ok(None);
        };
        Ok(Some(Self {
            genesis: genesis::read(genesis, context.console)?,
            journal_owner: args.journal_owner,
            node: context.endpoint()?.url.http(),
        }))
    }

    fn anchor_settings(&self, keeper: SecretKey) -> AnchorSettings {
        AnchorSettings {
            interval: AnchorSettings::INTERVAL,
            keeper,
            owner: self.journal_owner,
            genesis: self.genesis.clone(),
            node: self.node.clone(),
        }
    }
}

/// Prints the log of the server, such as slow statements, to standard error.
fn log_to_stderr() {
    // The Raft library reports each message that is lost while a member is down. Its failures end the
    // server.
    let levels = Targets::new()
        .with_default(LevelFilter::INFO)
        .with_target("openraft", LevelFilter::OFF);
    let lines = tracing_subscriber::fmt::layer()
        .with_writer(io::stderr)
        .with_ansi(io::stderr().is_terminal());
    tracing_subscriber::registry()
        .with(lines.with_filter(levels))
        .init();
}

pub(super) fn print_ready(listener: &TcpListener, console: &Console) -> Result<(), CliError> {
    let address = listener.local_addr().map_err(CliError::Runtime)?;
    let (ip, port) = (address.ip(), address.port());
    let host = if ip.is_unspecified() {
        "HOST".to_owned()
    } else {
        ip.to_string()
    };
    console.info(format!(
        "ready; connect with: psql -h {host} -p {port} -U postgres pyralog"
    ));
    Ok(())
}

/// Returns a future that completes when a signal asks the process to stop.
pub(super) fn stop_signal() -> Result<impl Future<Output = ()>, CliError> {
    let mut terminate = signal(SignalKind::terminate()).map_err(CliError::Runtime)?;
    Ok(async move {
        tokio::select! {
            _ = tokio::signal::ctrl_c() => {}
            _ = terminate.recv() => {}
        }
    })
}
