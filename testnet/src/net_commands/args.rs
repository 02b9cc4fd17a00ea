//! Arguments of the commands that manage networks of processes.

use std::path::PathBuf;

use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser};
use pyralog_genesis::ConsensusKind;
use pyralog_testnet::net::{Attack, NetName};

/// Argument that stands for every node.
pub(super) const ALL: &str = "all";

/// Arguments that select a network.
#[derive(Clone, Debug, Args)]
pub(crate) struct NetworkArgs {
    /// Name of the network
    #[arg(long, value_name = "NAME", default_value = NetName::DEFAULT)]
    pub(crate) net: NetName,
    #[arg(
        long,
        value_name = "DIR",
        help = "Directory of networks [default: pyralog/testnets in $XDG_STATE_HOME or ~/.local/state]"
    )]
    pub(crate) base: Option<PathBuf>,
}

/// Arguments of `up`.
#[derive(Clone, Debug, Args)]
pub(crate) struct UpArgs {
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Number of validators; of miners under pow, and of zones under zoned
    #[arg(short = 'n', long, value_name = "N", default_value_t = 4)]
    pub(crate) validators: u8,
    /// Run each validator as a cluster of N members with all roles; in a list, the last number holds for all further
    /// validators [default: 1, and 3 under zoned]
    #[arg(long, value_name = "N,…", value_delimiter = ',')]
    pub(crate) members: Vec<u8>,
    /// Run each node in its own network namespace; needs root and `ip` [default: with --members, if it is permitted]
    #[arg(long)]
    pub(crate) namespaces: bool,
    /// Run all nodes on loopback addresses, also with --members
    #[arg(long, conflicts_with = "namespaces")]
    pub(crate) loopback: bool,
    /// Number of full nodes
    #[arg(long, value_name = "M", default_value_t = 0)]
    pub(crate) full_nodes: u8,
    /// Consensus engine
    #[arg(long, default_value = ConsensusKind::Tendermint.as_str(), value_parser = engine())]
    pub(crate) engine: ConsensusKind,
    /// Override a setting of every node, such as log.filter=debug; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    #[arg(
        long,
        value_name = "FILE",
        help = "Path of the node program [default: pyralog-node beside this program, else the one \
                in $PATH]"
    )]
    pub(crate) program: Option<PathBuf>,
}

/// Arguments of `status`.
#[derive(Clone, Debug, Args)]
pub(crate) struct StatusArgs {
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Refresh the table every second, until Ctrl-C
    #[arg(long)]
    pub(crate) watch: bool,
}

/// Arguments of `kill`, `pause`, `resume` and `restart`.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodesArgs {
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Names of nodes, such as validator-0, or all
    #[arg(required = true, value_name = "NODE")]
    pub(crate) nodes: Vec<String>,
}

/// Arguments of `check`.
#[derive(Clone, Debug, Args)]
pub(crate) struct CheckArgs {
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Maximum time for all nodes to reach the highest height, and again to pass it, in
    /// seconds
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) seconds: u64,
}

/// Arguments of `upgrade`.
#[derive(Clone, Debug, Args)]
pub(crate) struct UpgradeArgs {
    #[command(flatten)]
    pub(crate) check: CheckArgs,
    /// Path of the new node program
    #[arg(value_name = "PROGRAM")]
    pub(crate) program: PathBuf,
}

/// Arguments of `attack`.
#[derive(Clone, Debug, Args)]
pub(crate) struct AttackArgs {
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Run only this attack; can be repeated [default: all attacks]
    #[arg(long, value_name = "NAME", value_parser = attack())]
    pub(crate) only: Vec<Attack>,
    /// Number of connections that the attack `connections` opens
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    pub(crate) connections: u32,
    /// Number of peer keys that the attack `identities` uses, from one address
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u32).range(1..=10_000))]
    pub(crate) identities: u32,
    /// Duration of the slow-reading attack, in seconds; from 360 on, the nodes must have
    /// banned the slow reader
    #[arg(long, default_value_t = 360, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub(crate) seconds: u64,
    /// Seed of the attackers' keys and addresses [default: random]
    #[arg(long)]
    pub(crate) seed: Option<u64>,
}

/// Arguments of `chaos`.
#[derive(Clone, Debug, Args)]
#[expect(clippy::struct_excessive_bools, reason = "each is a flag")]
pub(crate) struct ChaosArgs {
    /// Seed of the faults [default: random]
    #[arg(long)]
    pub(crate) seed: Option<u64>,
    /// Consensus engine
    #[arg(long, default_value = ConsensusKind::Tendermint.as_str(), value_parser = engine())]
    pub(crate) engine: ConsensusKind,
    /// Test a database cluster of three Pyramid and three Obelisk members, instead of a network
    #[arg(long, group = "database", conflicts_with_all = ["engine", "set", "base", "soak"])]
    pub(crate) cluster: bool,
    /// Test the failover of a participant with three members, in a Tendermint network of four
    #[arg(long, group = "database", conflicts_with_all = ["engine", "soak"])]
    pub(crate) participant: bool,
    /// Add pgbench to the load of the cluster or the participant
    #[arg(long, requires = "database")]
    pub(crate) pgbench: bool,
    /// Test three sites of multi-site replication, instead of a network
    #[arg(long, conflicts_with_all = ["engine", "set", "base", "soak", "database"])]
    pub(crate) multisite: bool,
    /// Time after which no further round starts, in seconds
    #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u64).range(1..=86_400))]
    pub(crate) seconds: u64,
    /// Stop after this many rounds, instead of after --seconds
    #[arg(long, value_name = "N", conflicts_with = "seconds", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) faults: Option<u16>,
    /// Run database, console, pruning and snapshots too; never restart the first node, and check that its memory, open
    /// files and disk use level off. Needs an hour or more
    #[arg(long)]
    pub(crate) soak: bool,
    /// Write the HTML report to this file [default: chaos-ENGINE-SEED.html]
    #[arg(long, value_name = "FILE")]
    pub(crate) report: Option<PathBuf>,
    /// Override a setting of every node, such as log.filter=debug; can be repeated
    #[arg(long, value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// Directory of networks, as for `up`
    #[arg(long, value_name = "DIR")]
    pub(crate) base: Option<PathBuf>,
    /// Path of the node program, as for `up`
    #[arg(long, value_name = "FILE")]
    pub(crate) program: Option<PathBuf>,
}

/// Arguments of `logs`.
#[derive(Clone, Debug, Args)]
pub(crate) struct LogsArgs {
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Name of the node, such as validator-0
    #[arg(value_name = "NODE")]
    pub(crate) node: String,
    /// Print new lines as they are written, until Ctrl-C
    #[arg(long, short)]
    pub(crate) follow: bool,
}

/// Arguments of `down`.
#[derive(Clone, Debug, Args)]
pub(crate) struct DownArgs {
    #[command(flatten)]
    pub(crate) network: NetworkArgs,
    /// Keep the directory with the chains, keys and logs
    #[arg(long)]
    pub(crate) keep: bool,
}

fn engine() -> impl TypedValueParser<Value = ConsensusKind> {
    PossibleValuesParser::new(ConsensusKind::ALL.map(ConsensusKind::as_str)).map(|text| {
        ConsensusKind::ALL
            .into_iter()
            .find(|kind| kind.as_str() == text)
            .expect("only the names of engines are possible")
    })
}

fn attack() -> impl TypedValueParser<Value = Attack> {
    PossibleValuesParser::new(Attack::ALL.map(Attack::as_str)).map(|text| {
        Attack::ALL
            .into_iter()
            .find(|attack| attack.as_str() == text)
            .expect("only the names of attacks are possible")
    })
}
