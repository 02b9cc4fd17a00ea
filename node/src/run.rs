//! Runs the node from its command-line arguments to its exit.

use std::io::{IsTerminal, Write};
use std::path::Path;
use std::time::Duration;

use pyralog_config::{LoadedConfig, LogFormat, Settings};
use pyralog_core::chain::{ValidatorKey, retire_guard};
use pyralog_failover::ValidatorMember;
use pyralog_primitives::Address;
use pyralog_safety::guard::guard_path;
use pyralog_telemetry::logs::{self, Format, LogControl};
use tokio::runtime;
use tokio::time::{sleep, timeout};

use crate::abci::{self, AbciArgs, AbciCommand, AbciError};
use crate::args::{Args, Command, ConfigCommand};
use crate::banner::{Banner, development_text};
use crate::database::{self, SqlThreads};
use crate::error::NodeError;
use crate::file_limits::FileLimits;
use crate::home::{Home, write_text};
use crate::inputs::{ChainSpec, check_role, load_settings, validator_key, write_files};
use crate::node::{ConsensusMode, Node, guard_home};
use crate::progress::show_progress;
use crate::roles;
use crate::shutdown::{self, Signals, run_until_stopped};
use crate::ticker::log_chain_status;

/// Interval at which a member of a validator's cluster checks that it can continue. Too low: CPU time. Too high: it
/// stops late after it was removed.
const STANDBY_INTERVAL: Duration = Duration::from_millis(200);

/// Number of threads for peer connections. They are separate from those of RPC, so that
/// RPC load does not delay votes. Too high: each message wakes several threads.
const P2P_THREAD_COUNT: usize = 1;
/// Number of these threads with `--failover`. Too low: gossip delays the heartbeats of the cluster.
const FAILOVER_P2P_THREAD_COUNT: usize = 2;

/// Executes the command line; returns when the node has stopped.
pub fn run(args: &Args) -> Result<(), NodeError> {
    match &args.command {
        Some(Command::Pyramid(role)) => roles::run_pyramid(args, role),
        Some(Command::Obelisk(role)) => roles::run_obelisk(args, role),
        Some(Command::Config(_) | Command::Abci(_)) | None => run_node(args),
    }
}

/// Runs a node of a network, or shows its configuration.
#[expect(
    clippy::too_many_lines,
    reason = "the order of the steps matters, and reads best in one place"
)]
fn run_node(args: &Args) -> Result<(), NodeError> {
    let mut network = ChainSpec::of(args)?;
    let home = Home::of(args, network.genesis.chain_id())?;
    if let Some(Command::Config(ConfigCommand::Show { origin })) = &args.command {
        print_config(&load_settings(args, &home)?, *origin);
        return Ok(());
    }
    let loaded = load_settings(args, &home)?;
    let has_app = abci::app_address(&loaded.settings().consensus)?.is_some();
    check_role(args, &network.genesis, has_app)?;
    let key = validator_key(args, &home, (&network.genesis, has_app))?;
    network.account_key = crate::inputs::account_key(args, &home)?;
    let abci = match &args.command {
        Some(Command::Abci(_)) if args.signer.is_some() => {
            return Err(AbciError::Unsupported(
                "CometBFT cannot use pyralog-signer; remove --signer",
            )
            .into());
        }
        Some(Command::Abci(AbciArgs {
            command: Some(AbciCommand::Init { dir }),
            ..
        })) => {
            abci::init_home(
                dir,
                &network.genesis,
                key.as_ref().and_then(ValidatorKey::local),
            )?;
            print_text(&format!(
                "wrote {0}; next: cometbft init --home {0}\n",
                dir.display()
            ));
            return Ok(());
        }
        Some(Command::Abci(_)) if has_app || args.validator_key.is_some() => {
            let message = "CometBFT signs the votes and drives only the ledger; remove --validator-key and consensus.app";
            return Err(AbciError::Unsupported(message).into());
        }
        Some(Command::Abci(abci)) => Some(abci),
        _ => None,
    };
    write_files(&home, &network)?;
    let log = start_log(args, &loaded)?;
    let has_line = has_status_line(args, &loaded);
    let may_move = |key| {
        args.dev
            && loaded
                .origin(key)
                .is_some_and(|origin| !origin.is_explicit())
    };
    let tries_next_ports = may_move("database.listen");
    let may_move_console = may_move("console.listen");
    let mut settings = loaded.into_settings();
    let files = apply_file_limits(&mut settings)?;
    // Dropped last, because the shutdown may hang until everything else is dropped.
    let mut watch =
        shutdown::start_watchdog().map_err(NodeError::io("start", "the watch".as_ref()))?;
    let start = |builder: &mut runtime::Builder| {
        let runtime = builder.enable_all().build();
        runtime.map_err(NodeError::io("start", "the runtime".as_ref()))
    };
    let p2p_thread_count = match args.failover {
        Some(_) => FAILOVER_P2P_THREAD_COUNT,
        None => P2P_THREAD_COUNT,
    };
    let p2p_runtime = start(
        runtime::Builder::new_multi_thread()
            .worker_threads(p2p_thread_count)
            .thread_name("p2p"),
    )?;
    let runtime = start(&mut runtime::Builder::new_multi_thread())?;
    let has_database = settings.database.enabled;
    let sql_runtime = has_database
        .then(|| start(runtime::Builder::new_multi_thread().thread_name("sql")))
        .transpose()?;
    let sql_threads = sql_runtime.as_ref().map(|runtime| SqlThreads {
        runtime: runtime.handle().clone(),
        tries_next_ports,
    });
    let ended = runtime.block_on(async {
        let signals = Signals::new();
        let mut signals = signals.map_err(NodeError::io("listen for", "signals".as_ref()))?;
        let failover = join_cluster(args, p2p_runtime.handle()).await?;
        let served = async {
            loop {
                let is_standby = failover.as_ref().is_some_and(|member| !member.leads());
                let disks = match &failover {
                    Some(member) if !is_standby => Some(member.take_over().await?),
                    _ => None,
                };
                let signing_key = key.clone().filter(|_| !is_standby && abci.is_none());
                let validator = signing_key.as_ref().map(|key| key.public_key().address());
                let consensus = match abci {
                    Some(abci) => tokio::select! {
                        cometbft = abci::accept_cometbft(abci, &network.genesis, &home) => ConsensusMode::CometBft(Box::new(cometbft?)),
                        _ = signals.next_stop_signal() => return Ok(()),
                    },
                    None => ConsensusMode::BuiltIn(Box::new((signing_key, disks))),
                };
                let runtimes = (p2p_runtime.handle(), sql_threads.clone());
                let settings = (settings.clone(), files, may_move_console);
                let node = Node::start(network.clone(), consensus, &home, settings, runtimes).await;
                let mut node = node.map_err(|error| start_error(error, failover.is_some()))?;
                publish_addresses(&home, &node)?;
                print_text(&banner(&network, &home, &node, (validator, is_standby)));
                if args.dev {
                    print_text(&development_text());
                }
                let ticker = log_chain_status(
                    std::sync::Arc::clone(&node.feed),
                    node.pool.clone(),
                    std::sync::Arc::clone(&node.syncing),
                    node.stop.subscribe(),
                );
                node.tasks.spawn(ticker);
                node.tasks.spawn(show_progress(
                    std::sync::Arc::clone(&node.feed),
                    std::sync::Arc::clone(&node.syncing),
                    has_line.then(|| log.status_line()),
                    node.stop.subscribe(),
                ));
                let guard = key.as_ref().map(|key| {
                    let address = key.public_key().address();
                    guard_path(guard_home(&network, &home), network.genesis.hash(), address)
                });
                let interrupted = async {
                    match &failover {
                        Some(member) => stand_by(member, is_standby, guard.as_deref()).await,
                        None => std::future::pending().await,
                    }
                };
                let on_hang_up = || reload_filter(args, &home, &log);
                let events = (on_hang_up, interrupted);
                match run_until_stopped(node, &mut signals, &mut watch, events).await? {
                    Some(reason) => reason?,
                    None => return Ok(()),
                }
            }
        };
        let served = served.await;
        if let Some(member) = failover {
            member.stop().await;
        }
        served
    });
    if let Some(runtime) = sql_runtime {
        // A query that does not react must not keep the process.
        runtime.shutdown_background();
    }
    ended
}

/// Joins the cluster of a validator, if the arguments name one. The member runs on the threads for peers: on those
/// of RPC, large responses would delay its heartbeats, and cost it the leadership.
async fn join_cluster(
    args: &Args,
    p2p_runtime: &runtime::Handle,
) -> Result<Option<ValidatorMember>, NodeError> {
    let Some(dir) = args.failover.clone() else {
        return Ok(None);
    };
    let starting = p2p_runtime.spawn(async move { ValidatorMember::start(&dir).await });
    Ok(Some(starting.await.expect("starting does not panic")?))
}

/// Returns the error of a start. In a cluster, it can be over after a restart.
fn start_error(error: NodeError, is_in_cluster: bool) -> NodeError {
    match error {
        NodeError::ConsensusData(error) if is_in_cluster => {
            NodeError::ReplicatedConsensusData(error)
        }
        error => error,
    }
}

/// Waits until a member of the cluster of a validator must start its node again: because it has become the
/// leader, or with an error.
async fn stand_by(
    member: &ValidatorMember,
    is_standby: bool,
    guard: Option<&Path>,
) -> Result<(), NodeError> {
    let mut has_retired = false;
    loop {
        member.check()?;
        if let Some(guard) = guard.filter(|_| !has_retired && member.has_guard()) {
            retire_guard(guard)?;
            has_retired = true;
        }
        let takes_over = timeout(STANDBY_INTERVAL, member.wait_until_leader());
        if !is_standby {
            sleep(STANDBY_INTERVAL).await;
        } else if takes_over.await.is_ok() {
            tracing::info!("this machine takes over the validator");
            return Ok(());
        }
    }
}

/// Writes the addresses of the node to the files that clients read.
fn publish_addresses(home: &Home, node: &Node) -> Result<(), NodeError> {
    // Programs that wait for the banner read these files next.
    write_text(&home.endpoint(), &format!("http://{}\n", node.rpc))?;
    if let Some(address) = node.database {
        let url = database::url(address);
        write_text(&home.sql_endpoint(), &format!("{url}\n"))?;
    }
    Ok(())
}

fn banner(
    network: &ChainSpec,
    home: &Home,
    node: &Node,
    (validator, is_standby): (Option<Address>, bool),
) -> String {
    let banner = Banner {
        genesis: &network.genesis,
        consensus: node.feed.head().rules.config.consensus.current.kind(),
        miner: network.mining.map(|mining| mining.recipient),
        genesis_file: &home.genesis(),
        store: &home.store(),
        config: &home.config(),
        rpc: node.rpc,
        metrics: node.metrics,
        console: node.console,
        database: node.database,
        p2p: node.p2p,
        validator,
        is_standby,
        is_under_cometbft: node.is_under_cometbft,
        height: node.feed.head().height,
    };
    banner.text()
}

/// Raises the limit of open files, and lowers the number of connections if it is not
/// enough.
fn apply_file_limits(settings: &mut Settings) -> Result<FileLimits, NodeError> {
    let wanted = settings.rpc.connection_count_max;
    let database = settings.database.enabled;
    let database = database.then(database::connection_count_max);
    let files = FileLimits::allocate(wanted, database)?;
    let served = files.connection_count_max;
    if served < wanted {
        tracing::warn!(
            wanted,
            served,
            "the limit of open files (ulimit -n) allows fewer connections than \
             rpc.connection_count_max; further connections wait"
        );
        settings.rpc.connection_count_max = served;
    }
    Ok(files)
}

/// Prints to standard output; ignores errors, such as a closed pipe.
fn print_text(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
}

fn print_config(loaded: &LoadedConfig, with_origin: bool) {
    let mut text = String::new();
    for entry in loaded.entries() {
        let line = if with_origin {
            format!("{} = {}  # {}\n", entry.key, entry.value, entry.origin)
        } else {
            format!("{} = {}\n", entry.key, entry.value)
        };
        text.push_str(&line);
    }
    print_text(&text);
}

fn start_log(args: &Args, loaded: &LoadedConfig) -> Result<LogControl, NodeError> {
    let settings = &loaded.settings().log;
    let format = match settings.format {
        LogFormat::Pretty => Format::Pretty,
        LogFormat::Logfmt => Format::Logfmt,
        LogFormat::Json => Format::Json,
    };
    init_log(args, format, &settings.filter)
}

pub(crate) fn init_log(args: &Args, format: Format, filter: &str) -> Result<LogControl, NodeError> {
    let has_colour = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    logs::init(format, &log_filter(args, filter), has_colour).map_err(NodeError::Log)
}

/// Reports whether to show a status line: only with human-readable logs on a terminal
/// that supports it.
fn has_status_line(args: &Args, loaded: &LoadedConfig) -> bool {
    let is_pretty = matches!(loaded.settings().log.format, LogFormat::Pretty);
    let is_dumb = std::env::var_os("TERM").is_none_or(|term| term == "dumb");
    is_pretty && !args.quiet && !is_dumb && std::io::stderr().is_terminal()
}

/// Returns the log filter; flags override the settings.
fn log_filter(args: &Args, configured: &str) -> String {
    let filter = match (args.quiet, args.verbose) {
        (true, _) => "warn".to_owned(),
        (false, 0) => configured.to_owned(),
        (false, 1) => "info,pyralog=debug".to_owned(),
        (false, _) => "debug,pyralog=trace".to_owned(),
    };
    // The Raft library reports each message that is lost while a member is down. A later entry overrides this.
    format!("openraft=off,{filter}")
}

/// Reloads the log filter after SIGHUP.
fn reload_filter(args: &Args, home: &Home, log: &LogControl) {
    let loaded = match load_settings(args, home) {
        Ok(loaded) => loaded,
        Err(error) => {
            tracing::error!("log filter not changed: {error}");
            return;
        }
    };
    let filter = log_filter(args, &loaded.settings().log.filter);
    match log.set_filter(&filter) {
        Ok(()) => tracing::info!(filter, "log filter reloaded"),
        Err(error) => tracing::error!("log filter not changed: {error}"),
    }
}
