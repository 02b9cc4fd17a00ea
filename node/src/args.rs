//! Command-line arguments of the node.

use std::net::SocketAddr;
use std::num::NonZeroU64;
use std::path::PathBuf;

use clap::{ArgAction, ArgGroup, Parser, Subcommand};
use pyralog_driver::DiscardedRounds;
use pyralog_light::Checkpoint;
use pyralog_members::MemberAddresses;
use pyralog_primitives::{Address, BlockId, Height};
use pyralog_terminal::Format;

use crate::abci::AbciArgs;
use crate::data::{DataArgs, DataCommand};
use crate::error::NodeError;
use crate::light::LightArgs;
use crate::sequencer::SequencerArgs;

const NETWORK: &str = "Role network";
const CLUSTER: &str = "Joining a cluster";

/// Run a Pyralog node
#[derive(Debug, Parser)]
#[command(
    name = "pyralog-node",
    version,
    arg_required_else_help = true,
    group(ArgGroup::new("network").args(["dev", "genesis"])),
    group(ArgGroup::new("chain").args(["genesis", "join"]).multiple(true)),
    after_help = "\
Examples:
  pyralog-node --dev                          funded development network
  pyralog-node --role pyramid                 SQL database without a network
  pyralog-node --genesis net.toml             full node with an SQL database
  pyralog-node --join TOKEN                   further member of its cluster
  pyralog-node --genesis net.toml --validator-key alice \\
    --password-file alice.password
  pyralog-node --dev --with-unused-ports --home /tmp/try
  pyralog-node --dev config show --origin     all settings and their origins

The first start creates config.toml with all settings in the data directory.
Precedence: flags, environment variables (PYRALOG_RPC__LISTEN for rpc.listen),
the file, defaults.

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
    /// Use the network of this genesis document: a file, or a URL
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) genesis: Option<PathBuf>,
    #[arg(
        long,
        global = true,
        value_name = "DIR",
        help = "Directory of keys and data [default: $PYRALOG_HOME, else pyralog in \
                $XDG_DATA_HOME or ~/.local/share]"
    )]
    pub(crate) home: Option<PathBuf>,
    /// Directory with the configuration and all data of this node [default: HOME/CHAIN, or HOME/standalone without a network]
    #[arg(long, global = true, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Run these parts: network (chain, peers, RPC), pyramid (SQL database), obelisk (ID service) [default: all]
    #[arg(long, value_name = "ROLE,…", value_delimiter = ',', value_parser = ["network", "pyramid", "obelisk"], hide_possible_values = true)]
    pub(crate) role: Vec<String>,
    /// Join a cluster with a token of `pyralog cluster token`, or with a file that has it. The token selects the network,
    /// the roles and the validator key; later starts need it only for that
    #[arg(long, help_heading = CLUSTER, value_name = "TOKEN", group = "keys")]
    pub(crate) join: Option<String>,
    /// Join with these addresses, for clients and for other members [default: database.listen, and port 26659 of this machine]
    #[arg(long, help_heading = CLUSTER, value_name = "HOST:PORT,HOST:PORT", requires = "join")]
    pub(crate) member: Option<MemberAddresses>,
    /// Start a new node from a snapshot of its peers, trusting this block; `pyralog node status` prints one
    #[arg(long, help_heading = NETWORK, value_name = "HEIGHT:ID", requires = "genesis", conflicts_with = "join")]
    pub(crate) checkpoint: Option<Checkpoint>,
    /// Validate with this key from HOME/keys; the members of a cluster take turns
    #[arg(long, help_heading = NETWORK, value_name = "NAME", conflicts_with = "dev", group = "keys")]
    pub(crate) validator_key: Option<String>,
    /// Validate with the key of the pyralog-signer at this address
    #[arg(long, help_heading = NETWORK, value_name = "IP:PORT", conflicts_with_all = ["dev", "validator_key"], requires = "signer_token_file")]
    pub(crate) signer: Option<SocketAddr>,
    /// Read the token of the signer from the first line of FILE
    #[arg(long, help_heading = NETWORK, value_name = "FILE", requires = "signer")]
    pub(crate) signer_token_file: Option<PathBuf>,
    /// Sign the commits of shared databases with this key from HOME/keys
    #[arg(long, help_heading = NETWORK, value_name = "NAME", group = "keys")]
    pub(crate) account_key: Option<String>,
    /// Read the password of the keys from the first line of FILE
    #[arg(long, help_heading = NETWORK, value_name = "FILE", requires = "keys")]
    pub(crate) password_file: Option<PathBuf>,
    /// Mine on N threads; with 0, only serve jobs to external miners
    #[arg(long, help_heading = NETWORK, value_name = "N", requires_all = ["mine_to", "chain"], value_parser = clap::value_parser!(u16).range(0..=1024))]
    pub(crate) mine: Option<u16>,
    /// Pay the rewards of mined blocks to this account
    #[arg(long, help_heading = NETWORK, value_name = "ADDRESS", requires = "mine")]
    pub(crate) mine_to: Option<Address>,
    /// Limit each mining thread to this many hashes per second
    #[arg(long, help_heading = NETWORK, value_name = "HASHES", requires = "mine")]
    pub(crate) mine_rate_max: Option<NonZeroU64>,
    /// Ignore the upgrade that governance has scheduled for this height; all operators must agree on that, and pass it at each start
    #[arg(long, help_heading = NETWORK, value_name = "HEIGHT", requires = "chain")]
    pub(crate) skip_upgrade: Option<Height>,
    /// Decide this height again, without its rounds up to ROUND, after they have decided an invalid block; all operators must agree on that
    #[arg(long, help_heading = NETWORK, value_name = "HEIGHT:ROUND", requires = "chain")]
    pub(crate) discard_rounds: Option<DiscardedRounds>,
    /// Under pos-pow-fallback, trust the mined blocks up to this one, although the node has not seen the validators stall
    #[arg(long, help_heading = NETWORK, value_name = "ID", requires = "chain")]
    pub(crate) fallback_checkpoint: Option<BlockId>,
    /// Override a setting, such as rpc.listen=0.0.0.0:26657
    #[arg(long, global = true, value_name = "KEY=VALUE", action = ArgAction::Append)]
    pub(crate) set: Vec<String>,
    /// Run several nodes on one machine: node N has its own data, and its ports are 10·N
    /// higher
    #[arg(long, global = true, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(0..=99))]
    pub(crate) instance: u16,
    /// Listen on free ports chosen by the system; the banner and HOME/endpoint show them
    #[arg(long, global = true)]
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
    /// Returns the format in which a subcommand prints its result.
    pub fn output_format(&self) -> Format {
        match &self.command {
            Some(Command::Data(args)) => args.output,
            Some(Command::Sequencer(args)) => args.output,
            _ => Format::Text,
        }
    }

    /// Returns a flag of the role `network` that is set, if there is one. Those that require another are left out.
    pub(crate) fn network_flag(&self) -> Option<&'static str> {
        first_set([
            ("--validator-key", self.validator_key.is_some()),
            ("--signer", self.signer.is_some()),
            ("--checkpoint", self.checkpoint.is_some()),
            ("--account-key", self.account_key.is_some()),
            ("--mine", self.mine.is_some()),
            ("--skip-upgrade", self.skip_upgrade.is_some()),
            ("--discard-rounds", self.discard_rounds.is_some()),
            ("--fallback-checkpoint", self.fallback_checkpoint.is_some()),
        ])
    }

    /// Refuses the flags that a subcommand would ignore.
    pub(crate) fn check_subcommand(&self) -> Result<(), NodeError> {
        let (needs_network, needs_dir) = match &self.command {
            None | Some(Command::Config(_) | Command::Abci(_)) => return Ok(()),
            Some(Command::Light(_)) => (true, false),
            Some(Command::Sequencer(_)) => (false, false),
            Some(Command::Data(args)) => match args.command {
                DataCommand::StateSync(_) => (true, true),
                DataCommand::Audit(_) => (true, false),
                _ => (false, false),
            },
        };
        let unused = self.network_flag().or(first_set([
            ("--role", !self.role.is_empty()),
            ("--join", self.join.is_some()),
            ("--set", !self.set.is_empty()),
            ("--with-unused-ports", self.with_unused_ports),
            ("--genesis", !needs_network && self.genesis.is_some()),
            ("--dev", !needs_network && self.dev),
            ("--data-dir", !needs_dir && self.data_dir.is_some()),
            ("--instance", !needs_dir && self.instance > 0),
        ]));
        unused.map_or(Ok(()), |flag| {
            Err(NodeError::Usage(format!(
                "{flag} does not apply to this command; remove it"
            )))
        })
    }

    /// Reports whether the arguments name a validator key, here or in a signer.
    pub(crate) const fn is_validator(&self) -> bool {
        self.validator_key.is_some() || self.signer.is_some()
    }
}

fn first_set(flags: impl IntoIterator<Item = (&'static str, bool)>) -> Option<&'static str> {
    flags
        .into_iter()
        .find_map(|(flag, is_set)| is_set.then_some(flag))
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Inspect, verify, audit, back up and restore the data of a node that is stopped
    Data(Box<DataArgs>),
    /// Run a light client: a local proxy that verifies all that it returns
    #[command(after_help = "\
Without the URL of a node, it asks the peers of the genesis document.
The proxy refuses the methods whose results cannot be proved. With --database,
the tables of that database are in the schema `verified`, where a query can look
up rows by their primary key.

Examples:
  pyralog-node light --genesis net.toml --node https://rpc.example.com
  pyralog query account alice --node http://127.0.0.1:26680")]
    Light(Box<LightArgs>),
    /// Run the sequencer of a rollup: accept transactions, and prove and submit batches
    #[command(after_help = "\
The sequencer stores nothing. It can be killed and restarted at any time.

Examples:
  pyralog-node sequencer pay --from operator --password-file operator.password")]
    Sequencer(Box<SequencerArgs>),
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
