//! `pyralog validator …`

use std::path::PathBuf;

use clap::{Args, Subcommand};
use pyralog_primitives::staking::Moniker;
use pyralog_primitives::{Amount, BasisPoints, GenesisHash};

use super::{PasswordSource, SendOptions};
use crate::account_ref::AccountRef;

#[derive(Debug, Subcommand)]
pub(crate) enum ValidatorCommand {
    /// Create a validator in a network with staking
    #[command(after_help = "\
The sender becomes the operator: it owns the stake, and receives the commission.
Start the node with the consensus key first, and let it catch up.

Examples:
  pyralog validator create --key validator --name Erin --stake 1000 \\
      --commission 5% --from operator --wait")]
    Create(CreateValidator),
    /// Change the name or the commission of a validator
    #[command(after_help = "\
Examples:
  pyralog validator edit validator --commission 4% --from operator")]
    Edit(EditValidator),
    /// Make a jailed or inactive validator a candidate again
    #[command(after_help = "\
Examples:
  pyralog validator unjail validator --from operator --wait")]
    Unjail {
        /// Validator: its address from `pyralog query validators`, or the name of the local consensus key
        validator: AccountRef,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Show the status, stake and voting power of a validator
    #[command(after_help = "\
`pyralog query validators` lists the validator set.

Examples:
  pyralog validator status pyr1…")]
    Status {
        /// Validator: its address from `pyralog query validators`, or the name of the local consensus key
        validator: AccountRef,
    },
    /// Sign a registration for joining a consortium
    #[command(after_help = "\
The file contains no secret. A member submits it with `pyralog gov propose`.

Examples:
  pyralog validator sign-registration erin.json --genesis net.toml \\
      --key validator --name Erin --operator operator")]
    SignRegistration(RegisterMember),
    /// Manage the slashing protection (signing guard) of validator keys
    #[command(subcommand)]
    Guard(GuardCommand),
    /// Delegate tokens to validators
    #[command(subcommand)]
    Stake(super::StakeCommand),
    /// Save, verify and report evidence of double-signing
    #[command(subcommand)]
    Evidence(super::EvidenceCommand),
}

#[derive(Debug, Args)]
pub(crate) struct CreateValidator {
    /// Local consensus key, with which the node signs
    #[arg(long, value_name = "NAME")]
    pub(crate) key: AccountRef,
    /// Read the password of the consensus key from FILE [default: --password-file]
    #[arg(long, value_name = "FILE")]
    pub(crate) key_password_file: Option<PathBuf>,
    /// Display name: up to 32 printable ASCII characters
    #[arg(long)]
    pub(crate) name: Moniker,
    /// Stake of the operator, in tokens
    #[arg(long, value_name = "TOKENS")]
    pub(crate) stake: Amount,
    /// Part of the rewards that the operator keeps, such as 5%
    #[arg(long, value_name = "PERCENT")]
    pub(crate) commission: BasisPoints,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

#[derive(Debug, Args)]
#[command(group(clap::ArgGroup::new("change").args(["name", "commission"]).required(true).multiple(true)))]
pub(crate) struct EditValidator {
    /// Validator: its address from `pyralog query validators`, or the name of the local consensus key
    pub(crate) validator: AccountRef,
    /// New display name
    #[arg(long)]
    pub(crate) name: Option<Moniker>,
    /// New commission, such as 5%
    #[arg(long, value_name = "PERCENT")]
    pub(crate) commission: Option<BasisPoints>,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}

#[derive(Debug, Args)]
pub(crate) struct RegisterMember {
    /// Output file
    pub(crate) file: PathBuf,
    /// Genesis document of the network
    #[arg(long, value_name = "FILE")]
    pub(crate) genesis: PathBuf,
    /// Local consensus key, with which the node signs
    #[arg(long, value_name = "NAME")]
    pub(crate) key: AccountRef,
    /// Display name: up to 32 printable ASCII characters
    #[arg(long)]
    pub(crate) name: Moniker,
    /// Account that proposes and votes for the member
    #[arg(long, value_name = "ACCOUNT")]
    pub(crate) operator: AccountRef,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
}

#[derive(Debug, Subcommand)]
pub(crate) enum GuardCommand {
    /// Show the highest height, round and step that each key has signed
    #[command(after_help = "\
Examples:
  pyralog validator guard show
  pyralog validator guard show alice --output json")]
    Show(ShowGuard),
    /// Export the slashing protection of a key, to move it to another machine
    #[command(after_help = "\
First stop the node that signs with the key, and never start it with this key
again: the export does not contain later signatures, so the other machine could
double-sign.

Examples:
  pyralog validator guard export alice alice.guard.json
  pyralog validator guard export alice |
    ssh elsewhere pyralog validator guard import alice -")]
    Export(ExportGuard),
    /// Import the slashing protection of a key from another machine
    #[command(after_help = "\
An import never lowers the slashing protection that this machine already has: it
only raises the height, round and step up to which nothing is signed again.

Examples:
  pyralog validator guard import alice alice.guard.json")]
    Import(ImportGuard),
}

#[derive(Debug, Args)]
pub(crate) struct ShowGuard {
    /// Show only this key: its name or its address, pyr1…
    pub(crate) key: Option<AccountRef>,
}

#[derive(Debug, Args)]
pub(crate) struct ExportGuard {
    /// Key: its name or its address, pyr1…
    pub(crate) key: AccountRef,
    /// Output file [default: standard output]
    pub(crate) file: Option<PathBuf>,
    /// Genesis hash of the network, if the key validates on several
    #[arg(long, value_name = "HASH")]
    pub(crate) genesis: Option<GenesisHash>,
    /// Replace FILE if it exists
    #[arg(long, requires = "file")]
    pub(crate) force: bool,
}

#[derive(Debug, Args)]
pub(crate) struct ImportGuard {
    /// Key: its name or its address, pyr1…
    pub(crate) key: AccountRef,
    /// Exported file, - for standard input
    pub(crate) file: PathBuf,
}
