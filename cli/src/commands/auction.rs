//! `pyralog zk auction …`: sealed-bid auctions.

use pyralog_api::PyralogClient;
use pyralog_chain::auction::{AuctionState, bid_context};
use pyralog_genesis::format_time;
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::auction::AuctionAction;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{FieldElement, Groth16Proof, StatementId};
use pyralog_primitives::{Amount, SecretKey};
use pyralog_prover::DevCircuit;
use pyralog_terminal::format_table;
use pyralog_zk::groth16::encode_field;
use pyralog_zk::sealed_bid::{Bid, BidRange, SealedBidCircuit};
use pyralog_zk::transfer::Units;
use serde_json::json;

use super::transactions::{send, send_all};
use crate::args::{AuctionCommand, BidArgs};
use crate::context::Context;
use crate::error::CliError;
use crate::sending::Signer;
use pyralog_sdk::NodeClient;
use pyralog_sdk::proving_key::{ProvingKey, has_development_key};
use pyralog_sdk::queries::{decode_value, fetch_statement, fetch_value, find_statement};

/// Error of a bidder's command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AuctionError {
    #[error("the bid must be from {reserve} to {collateral} tokens")]
    OutOfRange { reserve: Amount, collateral: Amount },
    #[error("this is not the amount of your bid; pass the same one as to `pyralog zk auction bid`")]
    AmountMismatch,
    #[error("bids cannot be revealed before the bidding period ends at {0}")]
    TooEarly(String),
    #[error(
        "the reveal period has ended, and no revealed bid is as high as yours; the collateral is lost"
    )]
    TooLate,
    #[error("this auction locks {0} tokens of each bidder; to accept that, pass --collateral {0}")]
    CollateralMismatch(Amount),
    #[error("the bidding period ended at {0}")]
    BiddingEnded(String),
    #[error(
        "this account has already bid, and a bid cannot be changed; reveal the amount of its first bid"
    )]
    AlreadyBid,
    #[error(
        "this account has no sealed bid in the auction: it has already revealed or conceded, or never bid"
    )]
    NoSealedBid,
    #[error("cannot settle the auction: {0}")]
    CannotSettle(&'static str),
}

pub(super) fn run(verb: &AuctionCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        AuctionCommand::Open {
            auction,
            reserve,
            collateral,
            bidding_period,
            reveal_period,
            statement,
            sending,
        } => {
            let statement = if let Some(id) = statement {
                StatementId::new(*id)
            } else {
                let what = "development key for sealed bids, so pass --statement";
                find_statement(&context.node()?, what, |statement| {
                    has_development_key(statement, DevCircuit::SealedBid)
                })?
                .id
            };
            let open = AuctionAction::Open {
                statement,
                reserve: *reserve,
                collateral: *collateral,
                bidding_period: *bidding_period,
                reveal_period: *reveal_period,
            };
            send(action(auction, open), None, sending, context)
        }
        AuctionCommand::Bid { bid, collateral } => Bidder::new(bid, context)?.bid(*collateral),
        AuctionCommand::Reveal(args) => Bidder::new(args, context)?.reveal(),
        AuctionCommand::Settle { auction, sending } => {
            check_settlement(&context.node()?, auction)?;
            send(
                action(auction, AuctionAction::Settle),
                None,
                sending,
                context,
            )
        }
        AuctionCommand::Show { auction } => show(auction, context),
    }
}

fn action(name: &Name, action: AuctionAction) -> Action {
    Action::Auction {
        auction: name.clone(),
        action: Box::new(action),
    }
}

fn fetch(node: &NodeClient, auction: &Name) -> Result<AuctionState, CliError> {
    Ok(fetch_value(
        node,
        StateKey::Auction {
            auction: auction.clone(),
        },
        &format!("auction '{auction}'"),
    )?)
}

/// Checks that an auction can be settled, because the chain's failure code does not name the cause.
fn check_settlement(node: &NodeClient, name: &Name) -> Result<(), CliError> {
    let auction = fetch(node, name)?;
    let cause = if auction.is_settled {
        "it is settled already"
    } else if node.request(PyralogClient::node_status)?.time < auction.reveal_end {
        "the reveal period has not ended; `pyralog zk auction show` prints its end"
    } else if auction.highest.is_none() {
        "no bid was revealed, so it has no winner"
    } else {
        return Ok(());
    };
    Err(AuctionError::CannotSettle(cause).into())
}

fn show(name: &Name, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let auction = fetch(&node, name)?;
    let time = node.request(PyralogClient::node_status)?.time;
    let phase = if auction.is_settled {
        "settled"
    } else if time < auction.bidding_end {
        "bidding"
    } else if time < auction.reveal_end {
        "revealing"
    } else {
        "ended"
    };
    let highest = auction.highest.map_or("none revealed".to_owned(), |bid| {
        format!("{} tokens by {}", bid.amount, bid.bidder)
    });
    let text = format_table(&[
        ("phase", &phase),
        ("seller", &auction.seller),
        ("statement", &auction.statement),
        ("reserve", &format!("{} tokens", auction.reserve)),
        ("collateral", &format!("{} tokens", auction.collateral)),
        ("bids until", &format_time(auction.bidding_end)),
        ("reveals until", &format_time(auction.reveal_end)),
        ("locked", &format!("{} tokens", auction.balance)),
        ("highest bid", &highest),
    ]);
    let mut view = json!(auction);
    view["phase"] = json!(phase);
    Ok(context.console.print(&text, &view)?)
}

/// Bidder with the secrets of a bid.
struct Bidder<'a> {
    args: &'a BidArgs,
    context: &'a Context<'a>,
    node: NodeClient,
    auction: AuctionState,
    key: SecretKey,
    bid: Bid,
    /// Claim that the bid is between the reserve and the collateral.
    range: BidRange,
}

impl<'a> Bidder<'a> {
    fn new(args: &'a BidArgs, context: &'a Context<'a>) -> Result<Self, CliError> {
        let node = context.node()?;
        let auction = fetch(&node, &args.auction)?;
        let AuctionState {
            reserve,
            collateral,
            ..
        } = auction;
        let units = [reserve, args.amount, collateral].map(Units::from_amount);
        let ([Some(from), Some(amount), Some(to)], true) = (units, units.is_sorted()) else {
            return Err(AuctionError::OutOfRange {
                reserve,
                collateral,
            }
            .into());
        };
        let signer = Signer::find(&args.sending.from, || context.keyring())?;
        let key = signer.unlock(args.sending.password_file(), context.console)?;
        let genesis = node.request(PyralogClient::node_status)?.genesis;
        let external = bid_context(genesis, &args.auction, key.public_key().address()).get();
        let bid = Bid::derive(&key, external, amount);
        let range = BidRange {
            commitment: bid.commitment(),
            from,
            to,
            external,
        };
        Ok(Self {
            args,
            context,
            node,
            auction,
            key,
            bid,
            range,
        })
    }

    fn bid(self, collateral: Amount) -> Result<(), CliError> {
        if collateral != self.auction.collateral {
            return Err(AuctionError::CollateralMismatch(self.auction.collateral).into());
        }
        if self.node.request(PyralogClient::node_status)?.time >= self.auction.bidding_end {
            return Err(AuctionError::BiddingEnded(format_time(self.auction.bidding_end)).into());
        }
        if self.fetch_commitment()?.is_some() {
            return Err(AuctionError::AlreadyBid.into());
        }
        let [start, end] = [self.auction.bidding_end, self.auction.reveal_end].map(format_time);
        self.context
            .console
            .info(format_args!("reveal the bid between {start} and {end}"));
        let (commitment, proof) = (
            encode_field(self.range.commitment),
            self.prove(&self.range)?,
        );
        self.send(AuctionAction::Bid { commitment, proof })
    }

    fn reveal(self) -> Result<(), CliError> {
        // The simulation would show the amount to the node.
        let time = self.node.request(PyralogClient::node_status)?.time;
        if time < self.auction.bidding_end {
            return Err(AuctionError::TooEarly(format_time(self.auction.bidding_end)).into());
        }
        let commitment = self.fetch_commitment()?.ok_or(AuctionError::NoSealedBid)?;
        if commitment != encode_field(self.range.commitment) {
            return Err(AuctionError::AmountMismatch.into());
        }
        let amount = self.bid.amount;
        let price = self
            .auction
            .highest
            .and_then(|highest| Units::from_amount(highest.amount));
        let step = if let Some(to) = price.filter(|price| amount <= *price) {
            let proof = self.prove(&BidRange {
                from: Units::new(0),
                to,
                ..self.range
            })?;
            self.context
                .console
                .info("a revealed bid is at least as high; yours stays hidden");
            AuctionAction::Concede {
                bound: to.to_amount(),
                proof,
            }
        } else if time >= self.auction.reveal_end {
            return Err(AuctionError::TooLate.into());
        } else {
            let proof = self.prove(&BidRange {
                from: amount,
                to: amount,
                ..self.range
            })?;
            AuctionAction::Reveal {
                amount: amount.to_amount(),
                proof,
            }
        };
        self.send(step)
    }

    fn fetch_commitment(&self) -> Result<Option<FieldElement>, CliError> {
        let (auction, bidder) = (self.args.auction.clone(), self.key.public_key().address());
        let view = self
            .node
            .request(|client| client.state(StateKey::Bid { auction, bidder }, None))?;
        Ok(view
            .value
            .map(|value| decode_value(&value, "the bid"))
            .transpose()?)
    }

    fn prove(&self, range: &BidRange) -> Result<Groth16Proof, CliError> {
        let id = self.auction.statement;
        let statement = fetch_statement(&self.node, id)?;
        let key = ProvingKey::for_statement(
            DevCircuit::SealedBid,
            self.args.proving_key.proving_key.as_deref(),
            &statement,
        )?;
        crate::proving_key::prove(
            &key,
            SealedBidCircuit::new(range, &self.bid),
            self.context.console,
        )
    }

    fn send(self, bid: AuctionAction) -> Result<(), CliError> {
        send_all(
            vec![action(&self.args.auction, bid)],
            None,
            Some(self.key),
            &self.args.sending,
            self.context,
        )
    }
}
