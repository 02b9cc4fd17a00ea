//! `pyralog network`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_genesis::PeerAddress;
use pyralog_genesis::{ChainId, ValidatorName};
use pyralog_primitives::PublicKey;
use pyralog_primitives::{Amount, BasisPoints};

use super::{GenesisCommand, PasswordSource};

#[derive(Debug, Subcommand)]
pub(crate) enum NetworkCommand {
    /// Create the keys and the configuration of a founding member, and write NAME.json for `network new`
    #[command(after_help = "\
Examples:
  pyralog network join freight --name harbor --address 192.0.2.1:26656
  pyralog network join demo --name alice --address 192.0.2.1:26656 --stake 5000")]
    Join(JoinNetwork),
    /// Write the genesis document NETWORK.toml from the files of the founding members
    #[command(after_help = "\
Example:
  pyralog network new freight harbor.json rail.json truck.json notary.json")]
    New(NewNetwork),
    /// List the members with their accounts
    Members,
    /// Report which members are missing, what still works, and what to do
    #[command(after_help = "Exits with 1 if a member is missing.")]
    Doctor,
    /// Create and validate genesis documents
    #[command(subcommand)]
    Genesis(GenesisCommand),
    /// Explain a network's fault tolerance, finality and cost
    #[command(after_help = "\
Describes the consensus and the validators of genesis. Governance may have
changed both since: `pyralog node status` shows the consensus in force.

Examples:
  pyralog network explain net.toml")]
    Explain {
        /// Genesis document
        genesis: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct JoinNetwork {
    /// Chain id of the network
    pub(crate) network: ChainId,
    /// Name of the member
    #[arg(long)]
    pub(crate) name: ValidatorName,
    /// Address at which the other members reach the node
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host)]
    pub(crate) address: String,
    /// Found a public network with staking and fees, with this stake [default: a consortium]
    #[arg(long, value_name = "TOKENS")]
    pub(crate) stake: Option<Amount>,
    /// Share of the rewards that the operator keeps
    #[arg(long, value_name = "PERCENT", default_value = "0%", requires = "stake")]
    pub(crate) commission: BasisPoints,
    /// Initial balance of the operator, which pays its fees
    #[arg(
        long,
        value_name = "TOKENS",
        default_value = "1000",
        requires = "stake"
    )]
    pub(crate) balance: Amount,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

#[derive(Debug, Args)]
pub(crate) struct NewNetwork {
    /// Chain id of the network
    pub(crate) network: ChainId,
    /// Files from `pyralog network join`, one for each member
    #[arg(required = true, value_name = "FILE")]
    pub(crate) members: Vec<PathBuf>,
}

fn parse_host(text: &str) -> Result<String, &'static str> {
    let peer = PeerAddress::new(format!("{}@{text}", PublicKey::new([1; PublicKey::BYTES])));
    peer.map(|_| text.to_owned())
        .map_err(|_| "write a host and a port, like 203.0.113.7:26656")
}
