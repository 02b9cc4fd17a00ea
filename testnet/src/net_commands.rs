//! Commands that manage networks of processes: they connect the command line and the
//! terminal to [`pyralog_testnet::net`].
//!
//! `SIGINT`, `SIGTERM` and `SIGHUP` interrupt every wait. A network that has not started
//! by then is removed; a running one stays as it is.

mod args;
pub(crate) mod chaos;
mod watch;

use std::io::{self, Write};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use pyralog_testnet::net::{
    Attack, AttackOutcome, Isolation, Net, NetError, NetName, NodeName, Options, Strength,
};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal, SignalKind, signal};

use self::args::{ALL, NetworkArgs};
pub(crate) use self::args::{
    AttackArgs, ChaosArgs, CheckArgs, DownArgs, LogsArgs, NodesArgs, StatusArgs, UpArgs,
    UpgradeArgs,
};

/// Interval at which a followed log is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Error of a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CommandError {
    /// The operation on the network failed.
    #[error(transparent)]
    Net(#[from] NetError),
    /// A check of the network failed.
    #[error("a check of the network {0} failed; the report shows the reason")]
    CheckFailed(NetName),
    /// A check of a chaos test failed.
    #[error("the chaos test failed; its logs and data are in {}; delete that directory before you rerun the seed", .0.display())]
    ChaosFailed(std::path::PathBuf),
    /// A signal interrupted the command.
    #[error("interrupted")]
    Interrupted,
    /// Standard output cannot be written, or the runtime cannot be created.
    #[error("{0}")]
    Io(#[from] io::Error),
}

/// Runs a command until it completes or a signal interrupts it.
pub(crate) fn run<T>(
    verb: impl Future<Output = Result<T, CommandError>>,
) -> Result<T, CommandError> {
    run_on(&Builder::new_current_thread().enable_all().build()?, verb)
}

/// Like [`run`], on a given runtime.
fn run_on<T>(
    runtime: &Runtime,
    verb: impl Future<Output = Result<T, CommandError>>,
) -> Result<T, CommandError> {
    runtime.block_on(async {
        let mut signals = Signals::new()?;
        tokio::select! {
            // An interrupted command is dropped, and cleans up in its destructors.
            biased;
            () = signals.any() => Err(CommandError::Interrupted),
            done = verb => done,
        }
    })
}

/// Signals that ask a program to terminate.
struct Signals([Signal; 3]);

impl Signals {
    fn new() -> io::Result<Self> {
        Ok(Self([
            signal(SignalKind::interrupt())?,
            signal(SignalKind::terminate())?,
            signal(SignalKind::hangup())?,
        ]))
    }

    async fn any(&mut self) {
        let [interrupt, terminate, hangup] = &mut self.0;
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
    }
}

pub(crate) fn up(args: UpArgs) -> Result<(), CommandError> {
    let isolation = if args.namespaces {
        Isolation::Namespaces
    } else if !args.loopback && args.members.iter().any(|count| *count > 1) {
        Isolation::NamespacesIfPermitted
    } else {
        Isolation::Loopback
    };
    let options = Options {
        base: args.network.base,
        validators: args.validators,
        members: args.members,
        isolation,
        full_nodes: args.full_nodes,
        consensus: args.engine,
        settings: args.set,
        program: args.program,
        ..Options::new(args.network.net)
    };
    let net = run(async { Ok(Net::up(&options).await?) })?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    write_stdout(&runtime.block_on(net.status())?.to_string())?;
    let first = net.nodes().next().map(|node| node.to_string());
    let first = first.unwrap_or_default();
    let flag = match net.name().as_str() {
        NetName::DEFAULT => String::new(),
        name => format!(" --net {name}"),
    };
    let url = net.url(&first)?;
    let addresses = match (net.has_namespaces(), isolation) {
        (true, _) => "Each node runs in its own network namespace.",
        (false, Isolation::Loopback) => "Each node has its own loopback address.",
        (false, _) => {
            "Each node has its own loopback address: network namespaces need root and `ip`."
        }
    };
    write_stdout(&format!(
        "
{addresses}
The network runs until you stop it with `down`. Its directory is {directory}

Try:
  export PYRALOG_NODE={url}
  pyralog node status
  pyralog tx transfer dev-1 5 --from dev-0 --wait
  pyralog-testnet status{flag} --watch
  pyralog-testnet kill{flag} {first}
  pyralog-testnet restart{flag} {first}
  pyralog-testnet check{flag}
  pyralog-testnet down{flag}
",
        directory = net.directory().display(),
    ))?;
    Ok(())
}

pub(crate) async fn status(args: StatusArgs) -> Result<(), CommandError> {
    let NetworkArgs { net, base } = args.network;
    if args.watch {
        return watch::watch(base.as_deref(), &net).await;
    }
    let net = Net::open(base.as_deref(), &net)?;
    write_stdout(&net.status().await?.to_string())?;
    Ok(())
}

/// Action on the process of a node.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NodeAction {
    Kill,
    Pause,
    Resume,
    Restart,
}

pub(crate) async fn control_nodes(deed: NodeAction, args: NodesArgs) -> Result<(), CommandError> {
    let mut net = Net::open(args.network.base.as_deref(), &args.network.net)?;
    if args.nodes == [ALL] {
        if let NodeAction::Restart = deed {
            net.restart_all().await?;
            return Ok(write_stdout(&format!(
                "restarted all nodes of {}\n",
                net.name()
            ))?);
        }
        let nodes: Vec<String> = net.nodes().map(|node: NodeName| node.to_string()).collect();
        for node in &nodes {
            match apply_to_node(deed, &mut net, node).await {
                // `all` stands for the nodes that run; the others are skipped.
                Err(CommandError::Net(NetError::NotRunning { .. })) => {}
                told => told?,
            }
        }
        return Ok(());
    }
    // Validate all names before the first action.
    for node in &args.nodes {
        net.url(node)?;
    }
    for node in &args.nodes {
        apply_to_node(deed, &mut net, node).await?;
    }
    Ok(())
}

async fn apply_to_node(deed: NodeAction, net: &mut Net, node: &str) -> Result<(), CommandError> {
    let done = match deed {
        NodeAction::Kill => net.kill(node).await.map(|()| "killed"),
        NodeAction::Pause => net.pause(node).await.map(|()| "paused"),
        NodeAction::Resume => net.resume(node).await.map(|()| "resumed"),
        NodeAction::Restart => net.restart(node).await.map(|()| "restarted"),
    };
    Ok(write_stdout(&format!("{} {node}\n", done?))?)
}

pub(crate) async fn check(args: CheckArgs) -> Result<(), CommandError> {
    let net = Net::open(args.network.base.as_deref(), &args.network.net)?;
    let report = net.check(Duration::from_secs(args.seconds)).await?;
    write_stdout(&report.to_string())?;
    if report.has_passed() {
        Ok(())
    } else {
        Err(CommandError::CheckFailed(args.network.net))
    }
}

/// Restarts one node after the other with another program, full nodes first, and checks the network after each.
pub(crate) async fn upgrade(
    UpgradeArgs { check, program }: UpgradeArgs,
) -> Result<(), CommandError> {
    let mut net = Net::open(check.network.base.as_deref(), &check.network.net)?;
    net.set_program(&program).await?;
    let nodes: Vec<NodeName> = net.nodes().collect();
    for node in nodes.iter().rev() {
        net.restart(&node.to_string()).await?;
        let report = net.check(Duration::from_secs(check.seconds)).await?;
        if !report.has_passed() {
            write_stdout(&format!("upgraded {node}, but a check failed:\n{report}"))?;
            return Err(CommandError::CheckFailed(check.network.net));
        }
        write_stdout(&format!("upgraded {node}; all checks passed\n"))?;
    }
    Ok(())
}

pub(crate) async fn attack(args: AttackArgs) -> Result<(), CommandError> {
    let net = Net::open(args.network.base.as_deref(), &args.network.net)?;
    let strength = Strength {
        connections: args.connections,
        identities: args.identities,
        time: Duration::from_secs(args.seconds),
        seed: args.seed.unwrap_or_else(random_seed),
    };
    let attacks = if args.only.is_empty() {
        &Attack::ALL[..]
    } else {
        &args.only
    };
    let mut written = Ok(());
    let told = |outcome: &AttackOutcome| {
        let now = write_stdout(&format!("{outcome}\n"));
        written = std::mem::replace(&mut written, Ok(())).and(now);
    };
    let report = net.attack(attacks, strength, told).await?;
    written?;
    if report.has_passed() {
        Ok(())
    } else {
        Err(CommandError::CheckFailed(args.network.net))
    }
}

/// Returns a seed from the clock, most likely different in each run.
fn random_seed() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH);
    let nanos = since.unwrap_or_default().as_nanos();
    u64::try_from(nanos & u128::from(u64::MAX)).unwrap_or_default()
}

pub(crate) async fn logs(args: LogsArgs) -> Result<(), CommandError> {
    let net = Net::open(args.network.base.as_deref(), &args.network.net)?;
    let mut log = net.log(&args.node)?;
    loop {
        let piece = log.read_next()?;
        if !piece.is_empty() {
            let mut out = io::stdout().lock();
            if out.write_all(&piece).and_then(|()| out.flush()).is_err() {
                // The reader, such as `head`, has closed the pipe.
                return Ok(());
            }
        } else if args.follow {
            tokio::time::sleep(POLL_INTERVAL).await;
        } else {
            return Ok(());
        }
    }
}

pub(crate) async fn down(args: DownArgs) -> Result<(), CommandError> {
    let NetworkArgs { net: name, base } = args.network;
    let net = Net::open(base.as_deref(), &name)?;
    let directory = net.directory().display().to_string();
    net.down(args.keep).await?;
    write_stdout(&if args.keep {
        format!("stopped all nodes of {name}; kept {directory}, start them with `restart all`\n")
    } else {
        format!("stopped all nodes of {name}; removed {directory}\n")
    })?;
    Ok(())
}

fn write_stdout(text: &str) -> io::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(text.as_bytes())?;
    out.flush()
}
