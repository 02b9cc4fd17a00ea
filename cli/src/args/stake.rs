//! `pyralog validator stake …`

use clap::{Args, Subcommand};
use pyralog_primitives::Amount;

use super::SendOptions;
use crate::account_ref::AccountRef;

#[derive(Debug, Subcommand)]
pub(crate) enum StakeCommand {
    /// Bond tokens to a validator
    #[command(after_help = "\
Delegated tokens earn rewards, and are slashed if the validator misbehaves.

Examples:
  pyralog validator stake delegate pyr1… 500 --from alice --wait")]
    Delegate {
        /// Validator: its address from `pyralog query validators`
        validator: AccountRef,
        /// Amount in tokens
        amount: Amount,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Start unbonding; the tokens return when the unbonding period ends
    #[command(after_help = "\
If the operator keeps less than self_stake_min, its validator becomes inactive.

Examples:
  pyralog validator stake undelegate pyr1… 200 --from alice --wait
  pyralog validator stake undelegate pyr1… --all --from alice")]
    #[command(
        override_usage = "pyralog validator stake undelegate --from <KEY> <VALIDATOR> <AMOUNT|--all>"
    )]
    Undelegate {
        /// Validator: its address from `pyralog query validators`
        validator: AccountRef,
        #[command(flatten)]
        amount: StakeAmount,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Move stake to another validator without unbonding it
    #[command(after_help = "\
Until the unbonding period ends, the stake cannot move again, and offences of
both validators can slash it.

Examples:
  pyralog validator stake redelegate pyr1… pyr1… 200 --from alice --wait")]
    #[command(
        override_usage = "pyralog validator stake redelegate --from <KEY> <SOURCE> <DEST> <AMOUNT|--all>"
    )]
    Redelegate {
        /// Validator that has the stake
        source: AccountRef,
        /// Validator that receives it
        #[arg(value_name = "DEST")]
        destination: AccountRef,
        #[command(flatten)]
        amount: StakeAmount,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Withdraw the rewards of all delegations
    #[command(after_help = "\
Examples:
  pyralog validator stake withdraw --from alice --wait")]
    Withdraw(SendOptions),
    /// Show the delegations, rewards and unbondings of an account
    #[command(after_help = "\
Examples:
  pyralog validator stake show alice")]
    Show {
        /// Account: an address, or the name of a local key
        account: AccountRef,
    },
}

/// Part of a delegation, or all of it.
#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
pub(crate) struct StakeAmount {
    /// Amount in tokens
    pub(crate) amount: Option<Amount>,
    /// Take all stake that can be moved
    #[arg(long)]
    all: bool,
}
