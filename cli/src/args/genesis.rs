//! `pyralog network genesis …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_genesis::{ChainId, ConsensusKind, MembershipKind, PeerAddress, ValidatorName};
use pyralog_primitives::{Amount, BasisPoints, PublicKey, Signature};

use super::{PasswordSource, enum_parser};
use crate::account_ref::AccountRef;
use crate::key_name::KeyName;

#[derive(Debug, Subcommand)]
pub(crate) enum GenesisCommand {
    /// Create a genesis document, with every default as a comment
    #[command(after_help = "\
Examples:
  pyralog network genesis new --chain-id my-net net.toml
  pyralog network genesis new --chain-id my-net --membership stake net.toml
  pyralog network genesis new --chain-id dev-local --consensus solo | less")]
    New(NewGenesis),
    /// Validate a genesis document and list all its errors
    #[command(after_help = "\
Examples:
  pyralog network genesis validate net.toml
  pyralog network genesis validate --output json - < net.toml")]
    Validate(ReadGenesis),
    /// Print the genesis hash, which identifies the network
    #[command(after_help = "\
All participants must get the same hash. Comments, order and bootstrap peers do
not change it.

Examples:
  pyralog network genesis hash net.toml")]
    Hash(ReadGenesis),
    /// Add an account with an initial balance
    #[command(after_help = "\
Examples:
  pyralog network genesis add-account net.toml alice 5
  pyralog network genesis add-account net.toml pyr1… 0.25")]
    AddAccount(AddAccount),
    /// Add a validator to the initial validator set
    #[command(after_help = "\
The stake is separate from the balance of any account. With --key, this command
creates the proof of possession. With --public-key and --possession, pass a
proof that `pyralog keys possession` created on another machine.

Examples:
  pyralog network genesis add-validator net.toml --name Alice --key alice --stake 1000
  pyralog network genesis add-validator net.toml --name Bob --stake 1000 \\
      --public-key … --possession …")]
    AddValidator(AddValidator),
    /// Write the entry of your validator, for whoever assembles the genesis document
    #[command(after_help = "\
The file contains no secret. Check your entry in the final document before you
start a node from it.

Examples:
  pyralog network genesis gentx bob.json --chain-id my-net --key validator --name Bob \\
      --stake 1000 --operator operator")]
    Gentx(WriteGentx),
    /// Add the validators of files from `pyralog network genesis gentx`
    #[command(after_help = "\
Examples:
  pyralog network genesis collect net.toml alice.json bob.json")]
    Collect {
        /// Genesis document
        file: PathBuf,
        /// Files of the validators
        #[arg(required = true)]
        gentx: Vec<PathBuf>,
    },
    /// Add a bootstrap peer, which new nodes dial first
    #[command(after_help = "\
Bootstrap peers do not change the genesis hash: add them at any time.

Examples:
  pyralog network genesis add-peer net.toml                    # the node on this machine
  pyralog network genesis add-peer net.toml KEY@203.0.113.7:26656")]
    AddPeer(AddBootstrapPeer),
    /// Download the genesis document of a running node
    #[command(after_help = "\
The hash identifies the network. Compare it with a hash from a source that you
trust: a node can send any document.

Examples:
  pyralog network genesis fetch net.toml
  pyralog network genesis fetch --node http://198.51.100.7:26657 | less")]
    Fetch(FetchGenesis),
}

#[derive(Debug, Args)]
pub(crate) struct NewGenesis {
    /// Chain id: 3 to 32 characters of a-z, 0-9 and '-'
    #[arg(long, value_name = "ID")]
    pub(crate) chain_id: ChainId,
    /// Consensus engine of the network
    #[arg(long, value_parser = enum_parser(ConsensusKind::ALL, ConsensusKind::as_str), default_value = "tendermint", value_name = "KIND")]
    pub(crate) consensus: ConsensusKind,
    /// Let the validators change: by vote of the members, or by stake [default: stake under proof of stake, else fixed validators]
    #[arg(long, value_parser = enum_parser(MembershipKind::ALL, MembershipKind::as_str), value_name = "KIND")]
    pub(crate) membership: Option<MembershipKind>,
    /// Genesis time, such as 2026-11-21T00:00:00Z [default: now]
    #[arg(long, value_name = "TIME")]
    pub(crate) time: Option<String>,
    /// Output file [default: standard output]
    pub(crate) file: Option<PathBuf>,
    /// Replace FILE if it exists
    #[arg(long, requires = "file")]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct WriteGentx {
    /// Output file
    pub(crate) file: PathBuf,
    /// Chain id of the network
    #[arg(long, value_name = "ID")]
    pub(crate) chain_id: ChainId,
    /// Name of the local consensus key
    #[arg(long, value_name = "NAME")]
    pub(crate) key: KeyName,
    /// Display name of the validator
    #[arg(long)]
    pub(crate) name: ValidatorName,
    /// Stake in tokens: one vote for each whole token
    #[arg(long, value_name = "TOKENS")]
    pub(crate) stake: Amount,
    /// Account that manages the validator, in a network with a membership [default: the consensus key]
    #[arg(long, value_name = "ACCOUNT")]
    pub(crate) operator: Option<AccountRef>,
    /// Part of the rewards that the operator keeps, in a network with staking
    #[arg(long, default_value = "0%", value_name = "PERCENT")]
    pub(crate) commission: BasisPoints,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

#[derive(Debug, Args)]
pub(crate) struct ReadGenesis {
    /// Genesis document, - for standard input
    pub(crate) file: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct AddAccount {
    /// Genesis document; - reads standard input and writes standard output
    pub(crate) file: PathBuf,
    /// Account: an address, or the name of a local key
    pub(crate) account: AccountRef,
    /// Initial balance in tokens, such as 500 or 0.25
    #[arg(value_name = "TOKENS")]
    pub(crate) balance: Amount,
}

#[derive(Debug, Args)]
pub(crate) struct AddValidator {
    /// Genesis document; - reads standard input and writes standard output
    pub(crate) file: PathBuf,
    /// Display name of the validator
    #[arg(long)]
    pub(crate) name: ValidatorName,
    /// Stake in tokens: one vote for each whole token
    #[arg(long, value_name = "TOKENS")]
    pub(crate) stake: Amount,
    /// Name of the validator's local key
    #[arg(
        long,
        value_name = "NAME",
        required_unless_present = "public_key",
        conflicts_with_all = ["public_key", "possession"],
    )]
    pub(crate) key: Option<KeyName>,
    /// Public key of the validator, if its secret key is on another machine
    #[arg(long, value_name = "HEX", requires = "possession")]
    pub(crate) public_key: Option<PublicKey>,
    /// Proof of possession of the secret key, from `pyralog keys possession`
    #[arg(long, value_name = "HEX", requires = "public_key")]
    pub(crate) possession: Option<Signature>,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

#[derive(Debug, Args)]
pub(crate) struct AddBootstrapPeer {
    /// Genesis document; - reads standard input and writes standard output
    pub(crate) file: PathBuf,
    /// Address of the peer: KEY@HOST:PORT [default: that of the running node]
    pub(crate) peer: Option<PeerAddress>,
}

#[derive(Debug, Args)]
pub(crate) struct FetchGenesis {
    /// Output file [default: standard output]
    pub(crate) file: Option<PathBuf>,
    /// Replace FILE if it exists
    #[arg(long, requires = "file")]
    pub(crate) force: bool,
}
