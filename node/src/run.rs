//! Runs the node from its command-line arguments to its exit.

use std::io::{IsTerminal, Write};
use std::sync::Arc;

use pyralog_config::{LoadedConfig, LogFormat, Settings};
use pyralog_core::chain::ValidatorKey;
use pyralog_light::Checkpoint;
use pyralog_members::{JoinToken, MemberDir};
use pyralog_primitives::Address;
use pyralog_safety::guard::guard_path;
use pyralog_telemetry::logs::{self, Format, LogControl};
use pyralog_terminal::{Console, Exit};
use tokio::runtime;

use crate::abci::{self, AbciArgs, AbciCommand, AbciError};
use crate::args::{Args, Command, ConfigCommand};
use crate::banner::{Banner, development_text};
use crate::checkpoint::{self, CheckpointError};
use crate::cluster::Member;
use crate::cluster::growth::{self, Founder};
use crate::cluster::join::accept_invitation;
use crate::cluster::recovery;
use crate::error::NodeError;
use crate::file_limits::FileLimits;
use crate::home::{Home, write_text};
use crate::inputs::{
    ChainSpec, account_key, check_consensus, check_roles, load_settings, validator_key, write_files,
};
use crate::node::{Node, NodeSetup};
use crate::progress::show_progress;
use crate::roles::network::{ConsensusMode, NetworkSetup, Signing};
use crate::roles::{RoleError, pyramid};
use crate::shutdown::{self, Signals, Watchdog, run_until_stopped};
use crate::ticker::log_chain_status;
use crate::validator::guard_home;
use crate::{data, light, sequencer};

/// Number of threads for peer connections. They are separate from those of RPC, so that
/// RPC load does not delay votes. Too high: each message wakes several threads.
const P2P_THREAD_COUNT: usize = 1;
/// Number of threads for the Raft groups of a member. Too low: one group delays the heartbeats of the others. Too high: each message
/// wakes several threads.
const RAFT_THREAD_COUNT: usize = 2;

/// Executes the command line; returns when the node has stopped.
pub fn run(args: &Args, console: &Console) -> Result<Exit, NodeError> {
    args.check_subcommand()?;
    match &args.command {
        Some(Command::Data(data)) => return data::run(args, data, console),
        Some(Command::Light(light)) => light::run(args, light, console)?,
        Some(Command::Sequencer(sequencer)) => sequencer::run(args, sequencer, console)?,
        Some(Command::Config(_) | Command::Abci(_)) | None => match &args.join {
            Some(text) => {
                let (args, token) = accept_invitation(text)?;
                run_node(&args, Some(&token))?;
            }
            None => run_node(args, None)?,
        },
    }
    Ok(Exit::Ok)
}

/// Inputs of the role `network` that last as long as the process.
struct Participant<'a> {
    spec: ChainSpec,
    key: Option<ValidatorKey>,
    /// Address of a recovered validator that may not sign yet.
    waiting: Option<Address>,
    /// Set if `CometBFT` drives the ledger.
    abci: Option<&'a AbciArgs>,
}

/// Runs a node, or shows its configuration.
fn run_node(args: &Args, token: Option<&JoinToken>) -> Result<(), NodeError> {
    let spec = ChainSpec::find(args)?;
    let genesis = spec.as_ref().map(|spec| &spec.genesis);
    let home = Home::of(args, genesis.map(pyralog_genesis::Genesis::chain_id))?;
    let loaded = load_settings(args, &home)?;
    let mut settings = loaded.settings().clone();
    check_roles(args, &settings, spec.is_some())?;
    if let Some(Command::Config(ConfigCommand::Show { origin })) = &args.command {
        print_config(&loaded, *origin);
        return Ok(());
    }
    let roles = settings.node.roles;
    // Before anything is written into a wrong directory.
    let is_member = MemberDir::find(&home.data)
        .map_err(RoleError::Dir)?
        .is_some()
        || token.is_some();
    let mut participant = spec
        .clone()
        .filter(|_| roles.network)
        .map(|spec| Participant::new(args, &home, spec, &settings, is_member))
        .transpose()?;
    if let Some(participant) = &participant
        && let Some(AbciCommand::Init { dir }) =
            participant.abci.and_then(|abci| abci.command.as_ref())
    {
        abci::init_home(
            dir,
            &participant.spec.genesis,
            participant.key.as_ref().and_then(ValidatorKey::local),
        )?;
        print_text(&format!(
            "wrote {0}; next: cometbft init --home {0}\n",
            dir.display()
        ));
        return Ok(());
    }
    home.check_layout(args)?;
    write_files(&home, spec.as_ref())?;
    let _lock = home.lock()?;
    if let Some(participant) = &mut participant
        && recovery::is_pending(&home)?
    {
        participant.waiting = participant.key.take().map(|key| key.public_key().address());
    }
    let log = start_log(args, &loaded)?;
    let files = apply_file_limits(&mut settings)?;
    // Before the node handles signals: until here, they end it at once.
    if let Some((participant, checkpoint)) = participant
        .as_ref()
        .zip(args.checkpoint)
        .filter(|_| !is_member)
    {
        participant.start_from(checkpoint, &home, &settings)?;
    }
    // Dropped last, because the shutdown may hang until everything else is dropped.
    let mut watch =
        shutdown::start_watchdog().map_err(NodeError::io("start", "the watch".as_ref()))?;
    let p2p_runtime = start_runtime(
        runtime::Builder::new_multi_thread()
            .worker_threads(P2P_THREAD_COUNT)
            .thread_name("p2p"),
    )?;
    let raft_runtime = is_member
        .then(|| {
            start_runtime(
                runtime::Builder::new_multi_thread()
                    .worker_threads(RAFT_THREAD_COUNT)
                    .thread_name("raft"),
            )
        })
        .transpose()?;
    let runtime = start_runtime(&mut runtime::Builder::new_multi_thread())?;
    let sql_runtime = roles
        .pyramid
        .then(|| start_runtime(runtime::Builder::new_multi_thread().thread_name("sql")))
        .transpose()?;
    let setup = NodeSetup {
        args,
        home: &home,
        loaded: &loaded,
        settings,
        genesis,
        files,
        token,
        member: None,
        sql_runtime: sql_runtime.as_ref().map(|runtime| runtime.handle().clone()),
    };
    let process = Process {
        setup,
        participant,
        p2p_runtime: p2p_runtime.handle(),
        raft_runtime: raft_runtime.as_ref().unwrap_or(&runtime).handle(),
        log,
    };
    let ended = runtime.block_on(process.run(&mut watch));
    for runtime in [sql_runtime, raft_runtime].into_iter().flatten() {
        // A query that does not react must not keep the process.
        runtime.shutdown_background();
    }
    if ended? == End::Restart {
        return Err(growth::restart());
    }
    Ok(())
}

pub(crate) fn start_runtime(builder: &mut runtime::Builder) -> Result<runtime::Runtime, NodeError> {
    builder
        .enable_all()
        .build()
        .map_err(NodeError::io("start", "the runtime".as_ref()))
}

impl<'a> Participant<'a> {
    /// Gives a new node the state of a checkpoint.
    fn start_from(
        &self,
        checkpoint: Checkpoint,
        home: &Home,
        settings: &Settings,
    ) -> Result<(), NodeError> {
        if self.abci.is_some() {
            return Err(CheckpointError::Unsupported.into());
        }
        if home.store().exists() {
            return Ok(());
        }
        checkpoint::restore_store(
            checkpoint,
            &self.spec.genesis,
            home,
            settings,
            self.key.as_ref(),
        )
    }

    /// Checks the flags against the consensus, and unlocks the keys.
    fn new(
        args: &'a Args,
        home: &Home,
        mut spec: ChainSpec,
        settings: &Settings,
        is_member: bool,
    ) -> Result<Self, NodeError> {
        let has_app = abci::app_address(&settings.consensus)?.is_some();
        check_consensus(args, &spec.genesis, has_app, is_member)?;
        let key = validator_key(args, home, &spec.genesis, has_app)?;
        spec.account_key = account_key(args, home)?;
        let abci = match &args.command {
            Some(Command::Abci(_)) if args.signer.is_some() => {
                return Err(AbciError::Unsupported(
                    "CometBFT cannot use pyralog-signer; remove --signer",
                )
                .into());
            }
            Some(Command::Abci(abci))
                if abci.command.is_none() && (has_app || args.validator_key.is_some()) =>
            {
                let message = "CometBFT signs the votes and drives only the ledger; remove --validator-key and consensus.app";
                return Err(AbciError::Unsupported(message).into());
            }
            Some(Command::Abci(abci)) => Some(abci),
            _ => None,
        };
        Ok(Self {
            spec,
            key,
            waiting: None,
            abci,
        })
    }
}

/// Step after the roles of a node have stopped.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum End {
    Exit,
    /// The node has become a member, has received a snapshot of the chain, or may sign again.
    Restart,
}

/// Everything that outlasts the roles of a node.
struct Process<'a> {
    setup: NodeSetup<'a>,
    participant: Option<Participant<'a>>,
    p2p_runtime: &'a runtime::Handle,
    raft_runtime: &'a runtime::Handle,
    log: LogControl,
}

impl Process<'_> {
    /// Runs the member, if the node is one, and the roles.
    async fn run(self, watch: &mut Watchdog) -> Result<End, NodeError> {
        let signals = Signals::new().map_err(NodeError::io("listen for", "signals".as_ref()))?;
        let participant = self.participant.as_ref();
        let can_sign = participant.is_some_and(|participant| participant.key.is_some());
        let member = Member::start(
            &self.setup,
            participant.map(|participant| &participant.spec),
            can_sign,
            self.raft_runtime,
        )
        .await?;
        let process = Process {
            setup: NodeSetup {
                member: member.as_ref(),
                ..self.setup
            },
            ..self
        };
        let served = Box::pin(process.serve(signals, watch)).await;
        if let Some(member) = member {
            member.stop().await;
        }
        served
    }

    /// Shows the progress of the chain, if the node has one, in the log and the status line.
    fn report_progress(&self, node: &mut Node) {
        let Some(network) = &node.network else {
            return;
        };
        let (feed, syncing, tasks) = (&network.feed, &network.syncing, &mut node.tasks);
        let line =
            has_status_line(self.setup.args, self.setup.loaded).then(|| self.log.status_line());
        tasks.running.spawn(log_chain_status(
            Arc::clone(feed),
            network.pool.clone(),
            Arc::clone(syncing),
            tasks.stop.subscribe(),
        ));
        tasks.running.spawn(show_progress(
            Arc::clone(feed),
            Arc::clone(syncing),
            line,
            tasks.stop.subscribe(),
        ));
    }

    /// Runs the node until a signal or an error stops it.
    async fn serve(self, mut signals: Signals, watch: &mut Watchdog) -> Result<End, NodeError> {
        let (args, home, member) = (self.setup.args, self.setup.home, self.setup.member);
        let (mut network, mut validator, mut guard) = (None, None, None);
        if let Some(member) = member.filter(|_| self.setup.token.is_some()) {
            tokio::select! {
                () = member.wait_for_chain() => {}
                ended = member.watch(None) => return ended,
                _ = signals.next_stop_signal() => return Ok(End::Exit),
            }
        }
        if let Some(Participant {
            spec,
            key,
            waiting,
            abci,
        }) = &self.participant
        {
            let address = key.as_ref().map(|key| key.public_key().address());
            guard = address
                .or(*waiting)
                .map(|address| guard_path(guard_home(spec, home), spec.genesis.hash(), address));
            validator = address.filter(|_| abci.is_none());
            let consensus = match abci {
                Some(abci) => tokio::select! {
                    cometbft = abci::accept_cometbft(abci, &spec.genesis, home) => ConsensusMode::CometBft(Box::new(cometbft?)),
                    _ = signals.next_stop_signal() => return Ok(End::Exit),
                },
                None => ConsensusMode::BuiltIn(Box::new(Signing {
                    key: key.clone(),
                    member: member.cloned(),
                })),
            };
            network = Some(NetworkSetup {
                spec: spec.clone(),
                consensus,
                p2p_runtime: self.p2p_runtime,
            });
        }
        let mut node = Node::start(&self.setup, network).await?;
        publish_addresses(home, &node)?;
        let banner = Banner {
            node: &node,
            home,
            spec: self
                .participant
                .as_ref()
                .map(|participant| &participant.spec),
            validator,
            is_recovering: self
                .participant
                .as_ref()
                .is_some_and(|participant| participant.waiting.is_some()),
            member: member.map(|member| member.raft.dir().number),
        };
        print_text(&banner.text());
        if args.dev && node.network.is_some() {
            print_text(&development_text());
        }
        self.report_progress(&mut node);
        let founder = Founder::of(&node);
        let waiting = self
            .participant
            .as_ref()
            .and_then(|participant| participant.waiting);
        let chain = node
            .network
            .as_ref()
            .map(|network| (Arc::clone(&network.store), Arc::clone(&network.feed)));
        let ended = async {
            if let Some(member) = member {
                return member.watch(guard.as_deref()).await;
            }
            let cleared = async {
                match chain {
                    Some((store, feed)) => {
                        recovery::wait_until_cleared(
                            home,
                            waiting.zip(guard.as_deref()),
                            &store,
                            &feed,
                        )
                        .await
                    }
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                cleared = cleared => cleared?,
                () = founder.wait_until_founded(&self.setup) => {}
            }
            Ok(End::Restart)
        };
        let on_hang_up = || reload_filter(args, home, &self.log);
        run_until_stopped(node, &mut signals, watch, on_hang_up, ended).await
    }
}

/// Writes the addresses of the node to the files that clients read.
fn publish_addresses(home: &Home, node: &Node) -> Result<(), NodeError> {
    // Programs that wait for the banner read these files next.
    let data = std::path::absolute(&home.data).map_err(NodeError::io("find", &home.data))?;
    write_text(&home.last_data_dir(), &format!("{}\n", data.display()))?;
    if let Some(network) = &node.network {
        write_text(&home.endpoint(), &format!("http://{}\n", network.rpc))?;
    }
    if let Some(database) = &node.database {
        write_text(
            &home.sql_endpoint(),
            &format!("{}\n", pyramid::url(database.address)),
        )?;
    }
    Ok(())
}

/// Raises the limit of open files, and lowers the number of connections if it is not
/// enough.
fn apply_file_limits(settings: &mut Settings) -> Result<FileLimits, NodeError> {
    let roles = settings.node.roles;
    let wanted = if roles.network {
        settings.rpc.connection_count_max
    } else {
        0
    };
    let database = roles.pyramid.then(pyramid::connection_count_max);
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
    for mut entry in loaded.entries() {
        if ["mirror.source", "multisite.peers"].contains(&entry.key) {
            entry.value = entry
                .value
                .split(',')
                .map(hide_password)
                .collect::<Vec<_>>()
                .join(",");
        }
        let line = if with_origin {
            format!("{} = {}  # {}\n", entry.key, entry.value, entry.origin)
        } else {
            format!("{} = {}\n", entry.key, entry.value)
        };
        text.push_str(&line);
    }
    print_text(&text);
}

/// Returns a URL of a database without its password.
fn hide_password(text: &str) -> String {
    match text.parse::<pyralog_client::ServerUrl>() {
        Ok(url) if url.password.is_some() => format!("{url} (with a password)"),
        Err(_) if !text.is_empty() => "(invalid URL)".to_owned(),
        _ => text.to_owned(),
    }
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
