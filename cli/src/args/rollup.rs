//! `pyralog zk rollup …`

use clap::{Args, Subcommand, ValueEnum};
use pyralog_genesis::parse_period;
use pyralog_primitives::action::Name;
use pyralog_primitives::{Amount, DurationMs};

use super::{PasswordSource, ProvingKeySource, SendOptions, parse_amount};
use crate::account_ref::AccountRef;
use pyralog_sdk::NodeUrl;
use pyralog_sdk::Timeout;

#[derive(Debug, Subcommand)]
pub(crate) enum RollupCommand {
    /// Create a rollup, with the sender as its sequencer
    #[command(after_help = "\
The sequencer and the terms never change.

Examples:
  pyralog zk rollup create pay --kind stark --from operator --wait")]
    Create {
        /// Name of the rollup
        rollup: Name,
        /// Proof system; the rollup uses the statement of this kind with the highest id
        #[arg(long, value_enum)]
        kind: RollupKind,
        /// Time after which anybody can settle a request: 1s to 30d
        #[arg(long, default_value = "1h", value_name = "TIME", value_parser = parse_period)]
        inclusion_delay: DurationMs,
        /// Fee of a deposit or a forced withdrawal, for the account that settles it
        #[arg(long, default_value = "1", value_name = "TOKENS")]
        request_fee: Amount,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Register an account in a rollup, so that it can receive transfers
    #[command(after_help = "\
Examples:
  pyralog zk rollup register pay --from bob --wait")]
    Register {
        /// Name of the rollup
        rollup: Name,
        #[command(flatten)]
        sending: RequestOptions,
    },
    /// Request a deposit into a rollup; registers the account if necessary
    #[command(after_help = "\
The sender also pays the request fee, which `pyralog zk rollup show` prints. The
balance changes with the batch that processes the request.

Examples:
  pyralog zk rollup deposit pay 100 --from alice --wait")]
    Deposit {
        /// Name of the rollup
        rollup: Name,
        /// Amount in tokens
        #[arg(value_parser = parse_amount)]
        amount: Amount,
        #[command(flatten)]
        sending: RequestOptions,
    },
    /// Transfer tokens within a rollup, and wait until the chain has settled it
    #[command(after_help = "\
Examples:
  pyralog zk rollup transfer pay bob 30 --from alice \\
    --sequencer http://127.0.0.1:26670")]
    Transfer {
        /// Name of the rollup
        rollup: Name,
        /// Recipient: an address, the name of a local key, or dev-0 … dev-9
        to: AccountRef,
        #[command(flatten)]
        payment: RollupPayment,
    },
    /// Withdraw tokens through the sequencer, and wait until they are paid out
    #[command(after_help = "\
Examples:
  pyralog zk rollup withdraw pay 10 --from bob --sequencer http://127.0.0.1:26670")]
    Withdraw {
        /// Name of the rollup
        rollup: Name,
        #[command(flatten)]
        payment: RollupPayment,
    },
    /// Request the withdrawal of a whole balance, which the sequencer cannot censor
    #[command(after_help = "\
The sender pays the request fee. If the sequencer has not processed the request
after the inclusion delay, run `pyralog zk rollup settle`.

Examples:
  pyralog zk rollup force-withdraw pay --from bob --wait")]
    ForceWithdraw {
        /// Name of the rollup
        rollup: Name,
        #[command(flatten)]
        sending: RequestOptions,
    },
    /// Prove and submit batches for overdue requests, without the sequencer
    #[command(after_help = "\
The sender pays for the batches, and receives the fees of their requests.

Examples:
  pyralog zk rollup settle pay --from bob")]
    Settle(SubmitBatches),
    /// Show the balance of an account in a rollup
    #[command(after_help = "\
Examples:
  pyralog zk rollup balance pay alice")]
    Balance {
        /// Name of the rollup
        rollup: Name,
        /// Owner: an address, the name of a local key, or dev-0 … dev-9
        owner: AccountRef,
    },
    /// Show the terms and the state of a rollup
    #[command(after_help = "\
Examples:
  pyralog zk rollup show pay")]
    Show {
        /// Name of the rollup
        rollup: Name,
    },
}

/// Proof system of a rollup.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum RollupKind {
    /// Groth16: small proofs; needs a trusted setup
    Snark,
    /// STARK: large proofs; needs no setup
    Stark,
}

impl RollupKind {
    /// Returns the kind of its statements.
    pub(crate) const fn relation_kind(self) -> &'static str {
        match self {
            Self::Snark => pyralog_sdk::rollup::SNARK_KIND,
            Self::Stark => "stark_rollup",
        }
    }
}

/// Options of a transaction that pays the request fee, now or to exit later.
#[derive(Debug, Args)]
pub(crate) struct RequestOptions {
    /// Abort if the rollup's fee for a deposit or a forced withdrawal exceeds this
    #[arg(long, default_value = "1", value_name = "TOKENS")]
    pub(crate) request_fee_max: Amount,
    #[command(flatten)]
    pub(crate) transaction: SendOptions,
}

#[derive(Debug, Args)]
pub(crate) struct SubmitBatches {
    /// Name of the rollup
    pub(crate) rollup: Name,
    /// Account that signs and pays: the name of a local key, or dev-0 … dev-9
    #[arg(long, value_name = "KEY")]
    pub(crate) from: AccountRef,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
    #[command(flatten)]
    pub(crate) proving_key: ProvingKeySource,
}

#[derive(Debug, Args)]
pub(crate) struct RollupPayment {
    /// Amount in tokens
    #[arg(value_parser = parse_amount)]
    pub(crate) amount: Amount,
    /// Sender: the name of a local key, or dev-0 … dev-9
    #[arg(long, value_name = "KEY")]
    pub(crate) from: AccountRef,
    #[command(flatten)]
    pub(crate) password: PasswordSource,
    /// URL of the sequencer
    #[arg(long, default_value = "http://127.0.0.1:26670", value_name = "URL")]
    pub(crate) sequencer: NodeUrl,
    /// Fee for the sequencer
    #[arg(long, default_value = "0", value_name = "TOKENS")]
    pub(crate) fee: Amount,
    /// Maximum time to wait, such as 500ms, 30s or 5m
    #[arg(long, default_value = "2m", value_name = "TIME")]
    pub(crate) timeout: Timeout,
}
