//! Arguments of the `load` command.

use std::path::PathBuf;

use clap::Args;
use pyralog_testnet::net::NetName;

/// Arguments of the `load` command.
#[derive(Clone, Debug, Args)]
pub(crate) struct LoadArgs {
    /// RPC endpoint of the node to load
    #[arg(
        long,
        value_name = "URL",
        default_value = "http://127.0.0.1:26657",
        conflicts_with = "net"
    )]
    pub(crate) node: String,
    /// Load a running network instead of one node: all its validators
    #[arg(long, value_name = "NAME")]
    pub(crate) net: Option<NetName>,
    #[arg(
        long,
        value_name = "DIR",
        requires = "net",
        help = "Directory of networks [default: pyralog/testnets in $XDG_STATE_HOME or ~/.local/state]"
    )]
    pub(crate) base: Option<PathBuf>,
    /// Send transfers only to these nodes of the network, such as validator-0
    #[arg(value_name = "NODE", requires = "net")]
    pub(crate) nodes: Vec<String>,
    /// Send this many transfers per second, and skip the closed-loop phase
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) rate: Option<u32>,
    /// Rates of the open-loop phases, in percent of the rate measured in the closed-loop
    /// phase
    #[arg(
        long,
        value_name = "PERCENT,…",
        value_delimiter = ',',
        default_values_t = [100, 200],
        conflicts_with = "rate",
        value_parser = clap::value_parser!(u32).range(1..=1000)
    )]
    pub(crate) levels: Vec<u32>,
    /// Also measure single-row inserts into a new shared database
    #[arg(long)]
    pub(crate) inserts: bool,
    /// Duration of each open-loop phase, in seconds
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=60))]
    pub(crate) seconds: u64,
    /// Concurrent clients of the closed-loop phase
    #[arg(long, default_value_t = 32, value_parser = clap::value_parser!(u32).range(1..=256))]
    pub(crate) callers: u32,
    /// Number of sending accounts
    #[arg(long, default_value_t = 40_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) accounts: u32,
    /// Maximum number of transfers per request
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..=1024))]
    pub(crate) batch: u32,
    /// Maximum number of transfers that are signed in advance for a phase
    #[arg(long, default_value_t = 600_000, value_parser = clap::value_parser!(u32).range(1..=2_000_000))]
    pub(crate) transfers: u32,
    /// Process id of the node, if it runs on this machine: also report its memory and CPU
    /// use
    #[arg(long, conflicts_with = "net")]
    pub(crate) pid: Option<u32>,
}
