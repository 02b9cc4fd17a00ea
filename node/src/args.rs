//! Command-line arguments of the node.

use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;

use clap::{ArgAction, ArgGroup, Parser, Subcommand};
use pyralog_driver::DiscardedRounds;
use pyralog_primitives::{Address, BlockId, Height};

use crate::abci::AbciArgs;
use crate::roles::{ObeliskArgs, PyramidArgs};

/// Heading of the options that the roles of a cluster refuse.
const NETWORK_NODE: &str = "Options of network nodes";

/// Run a Pyralog node
#[derive(Debug, Parser)]
#[command(
    name = "pyralog-node",
    version,
    arg_required_else_help = true,
    group(ArgGroup::new("network").args(["dev", "genesis"])),
    after_help = "\
Examples:
  pyralog-node --dev                          funded development network
  pyralog-node --genesis net.toml --validator-key alice \\
    --password-file alice.password
  pyralog-node --dev --with-unused-ports --home /tmp/try
  pyralog-node --dev config show --origin     all settings and their origins

The first start creates HOME/CHAIN/config.toml with all settings. Precedence:
flags, environment variables (PYRALOG_RPC__LISTEN for rpc.listen), the file,
defaults.

Exit codes: 0 clean shutdown, 1 runtime error, 2 invalid usage, 70 inconsistent
chain data, 73 data directory in use by another process, 74 I/O error or corrupt
files, 78 invalid configuration or genesis document, system limit too low,
upgrade needed, or validator key in use elsewhere.
Signals: SIGINT and SIGTERM shut down gracefully, a second one at once; SIGHUP
reloads the log filter."
)]
#[command(group = clap::ArgGroup::new("keys").multiple(true))]
pub struct Args {
    /// Start or continue a development network with a single validator; its keys and
    /// funds are publicly known
    #[arg(long, global = true)]
    pub(crate) dev: bool,
    /// Join the network of this genesis document
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) genesis: Option<PathBuf>,
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        help_heading = NETWORK_NODE,
        help = "Directory of keys and data [default: $PYRALOG_HOME, else pyralog in \
                $XDG_DATA_HOME or ~/.local/share]"
    )]
    pub(crate) home: Option<PathBuf>,
    /// Validate with this key from HOME/keys
    #[arg(long, value_name = "NAME", conflicts_with = "dev", group = "keys")]
    pub(crate) validator_key: Option<String>,
    /// Validate with the key of the pyralog-signer at this address
    #[arg(long, value_name = "IP:PORT", conflicts_with_all = ["dev", "validator_key", "failover"], requires = "signer_token_file")]
    pub(crate) signer: Option<SocketAddr>,
    /// Read the token of the signer from the first line of FILE
    #[arg(long, value_name = "FILE", requires = "signer")]
    pub(crate) signer_token_file: Option<PathBuf>,
    /// Sign the commits of shared databases with this key from HOME/keys
    #[arg(long, value_name = "NAME", group = "keys")]
    pub(crate) account_key: Option<String>,
    /// Read the password of the keys from the first line of FILE
    #[arg(long, value_name = "FILE", requires = "keys")]
    pub(crate) password_file: Option<PathBuf>,
    /// Run one validator on several machines: the leader signs, and another member takes over if it fails. DIR is
    /// a member directory from `pyralog cluster create`
    #[arg(long, value_name = "DIR", requires = "validator_key")]
    pub(crate) failover: Option<PathBuf>,
    /// Mine on N threads; with 0, only serve jobs to external miners
    #[arg(long, help_heading = NETWORK_NODE, value_name = "N", requires_all = ["mine_to", "genesis"], value_parser = clap::value_parser!(u16).range(0..=1024))]
    pub(crate) mine: Option<u16>,
    /// Pay the rewards of mined blocks to this account
    #[arg(long, help_heading = NETWORK_NODE, value_name = "ADDRESS", requires = "mine")]
    pub(crate) mine_to: Option<Address>,
    /// Limit each mining thread to this many hashes per second
    #[arg(long, help_heading = NETWORK_NODE, value_name = "HASHES", requires = "mine")]
    pub(crate) mine_rate_max: Option<NonZeroU64>,
    /// Ignore the upgrade that governance has scheduled for this height; all operators must agree on that, and pass it at each start
    #[arg(long, help_heading = NETWORK_NODE, value_name = "HEIGHT", requires = "genesis")]
    pub(crate) skip_upgrade: Option<Height>,
    /// Decide this height again, without its rounds up to ROUND, after they have decided an invalid block; all operators must agree on that
    #[arg(long, help_heading = NETWORK_NODE, value_name = "HEIGHT:ROUND", requires = "genesis")]
    pub(crate) discard_rounds: Option<DiscardedRounds>,
    /// Under pos-pow-fallback, trust the mined blocks up to this one, although the node has not seen the validators stall
    #[arg(long, help_heading = NETWORK_NODE, value_name = "ID", requires = "genesis")]
    pub(crate) fallback_checkpoint: Option<BlockId>,
    /// Override a setting, such as rpc.listen=0.0.0.0:26657
    #[arg(long, global = true, help_heading = NETWORK_NODE, value_name = "KEY=VALUE", action = ArgAction::Append)]
    pub(crate) set: Vec<String>,
    /// Run several nodes on one machine: node N has its own data, and its ports are 10·N
    /// higher
    #[arg(long, global = true, help_heading = NETWORK_NODE, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=99))]
    pub(crate) instance: u16,
    /// Listen on free ports chosen by the system; the banner and HOME/endpoint show them
    #[arg(long, global = true, help_heading = NETWORK_NODE)]
    pub(crate) with_unused_ports: bool,
    /// Increase log verbosity: -v debug, -vv trace
    #[arg(short, long, action = ArgAction::Count, conflicts_with = "quiet")]
    pub(crate) verbose: u8,
    /// Log warnings and errors only
    #[arg(short, long)]
    pub(crate) quiet: bool,
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

impl Args {
    /// Reports whether the arguments name a validator key, here or in a signer.
    pub(crate) const fn is_validator(&self) -> bool {
        self.validator_key.is_some() || self.signer.is_some()
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the configuration
    #[command(subcommand)]
    Config(ConfigCommand),
    #[command(
        about = "Serve the ledger to CometBFT, which replaces the consensus and the peers",
        after_help = "\
Works with CometBFT 0.38 and 1. RPC clients work as usual, but get no proofs.

Examples:
  pyralog-node --genesis net.toml --validator-key alice \\
    --password-file alice.password abci init ./cometbft
  pyralog-node --genesis net.toml abci"
    )]
    Abci(AbciArgs),
    /// Run a Pyramid member of a cluster: a replica of its database, which executes SQL
    #[command(after_help = "\
Needs a directory from `pyralog cluster create` or `add`, or creates one with
--join. With --node, the leader anchors the database on the network that
--genesis or --dev selects, so that rows can be proved.

Examples:
  pyralog-node pyramid ./cluster/member-1
  pyralog-node pyramid ./data --join 10.0.0.1:9092 --token-file pyramid.token \\
    --member 10.0.0.2:5432,10.0.0.2:9092 --auth scram-sha-256 --no-tls")]
    Pyramid(Box<PyramidArgs>),
    /// Run an Obelisk member of a cluster: it issues unique ids to applications
    #[command(after_help = "\
The first start needs --join, and gets a worker id from the cluster. Later ones
do not contact the cluster. Clients are not authenticated: use a private
network.

Examples:
  pyralog-node obelisk ./ids --join 10.0.0.1:9092 --token-file obelisk.token \\
    --listen 10.0.0.4:7070")]
    Obelisk(Box<ObeliskArgs>),
}

#[derive(Debug, Subcommand)]
pub(crate) enum ConfigCommand {
    /// Print all settings
    Show {
        /// Also print the origin of each value
        #[arg(long)]
        origin: bool,
    },
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Args::command().debug_assert();
    }
}
