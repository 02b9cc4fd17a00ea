//! `pyralog zk auction …`

use clap::{Args, Subcommand};
use pyralog_genesis::parse_period;
use pyralog_primitives::action::Name;
use pyralog_primitives::{Amount, DurationMs};

use super::{ProvingKeySource, SendOptions, parse_amount};

#[derive(Debug, Subcommand)]
pub(crate) enum AuctionCommand {
    /// Open a first-price auction, with the sender as its seller
    #[command(after_help = "\
Examples:
  pyralog zk auction open lot-1 --reserve 10 --collateral 100 \\
    --bidding-period 1d --reveal-period 1d --from alice --wait")]
    Open {
        /// Name of the auction
        auction: Name,
        /// Reserve price: the minimum bid
        #[arg(long, default_value = "0", value_name = "TOKENS")]
        reserve: Amount,
        /// Amount that each bidder locks; also the maximum bid
        #[arg(long, value_name = "TOKENS", value_parser = parse_amount)]
        collateral: Amount,
        /// Time for bids: 1s to 30d
        #[arg(long, value_name = "TIME", value_parser = parse_period)]
        bidding_period: DurationMs,
        /// Time to reveal them afterwards: 1h to 30d; from 1s on development networks
        #[arg(long, value_name = "TIME", value_parser = parse_period)]
        reveal_period: DurationMs,
        /// Statement of the sealed-bid circuit [default: that of the development key]
        #[arg(long, value_name = "ID")]
        statement: Option<u32>,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Lock the collateral and place a sealed bid
    #[command(after_help = "\
Remember the amount: `reveal` needs it, and nothing stores it.

Examples:
  pyralog zk auction bid lot-1 42 --collateral 100 --from bob --wait")]
    Bid {
        #[command(flatten)]
        bid: BidArgs,
        /// Collateral that you agree to lock; it must be that of the auction
        #[arg(long, value_name = "TOKENS")]
        collateral: Amount,
    },
    /// Reveal a bid if it is the highest so far; else recover the collateral and keep it hidden
    #[command(after_help = "\
After the reveal period, you recover the collateral only if a revealed bid is at
least as high as yours.

Examples:
  pyralog zk auction reveal lot-1 42 --from bob --wait")]
    Reveal(BidArgs),
    /// Pay the seller and refund the winner, after the reveal period
    #[command(after_help = "\
Examples:
  pyralog zk auction settle lot-1 --from alice --wait")]
    Settle {
        /// Name of the auction
        auction: Name,
        #[command(flatten)]
        sending: SendOptions,
    },
    /// Show the terms and the state of an auction
    #[command(after_help = "\
Examples:
  pyralog zk auction show lot-1")]
    Show {
        /// Name of the auction
        auction: Name,
    },
}

#[derive(Debug, Args)]
pub(crate) struct BidArgs {
    /// Name of the auction
    pub(crate) auction: Name,
    /// The bid in tokens
    pub(crate) amount: Amount,
    #[command(flatten)]
    pub(crate) proving_key: ProvingKeySource,
    #[command(flatten)]
    pub(crate) sending: SendOptions,
}
