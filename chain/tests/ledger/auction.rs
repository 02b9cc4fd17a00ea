//! Tests of sealed-bid auctions.

use std::sync::LazyLock;

use pyralog_chain::ActionError;
use pyralog_chain::auction::{AuctionState, bid_context};
use pyralog_primitives::action::{Action, Name};
use pyralog_primitives::auction::AuctionAction;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{Groth16Proof, StatementId};
use pyralog_primitives::{Amount, DurationMs, TimestampMs};
use pyralog_prover::{CircuitKey, DevCircuit, unsafe_setup};
use pyralog_zk::groth16::encode_field;
use pyralog_zk::sealed_bid::{Bid, BidRange, SealedBidCircuit};
use pyralog_zk::transfer::Units;
use rand_chacha::ChaCha8Rng;
use rand_core::SeedableRng;

use crate::action_chain::ActionChain;
use crate::fixtures::{address, key};

const LOT: Name = Name::from_static("lot");
const SELLER: u8 = 1;
const RESERVE: u64 = 10;
const COLLATERAL: u64 = 100;

static KEY: LazyLock<CircuitKey> = LazyLock::new(|| unsafe_setup(DevCircuit::SealedBid).unwrap());

fn units(count: u64) -> Amount {
    Amount::new(count.into())
}

fn open(statement: u32, reserve: u64, collateral: Amount, period: u64) -> AuctionAction {
    AuctionAction::Open {
        statement: StatementId::new(statement),
        reserve: units(reserve),
        collateral,
        bidding_period: DurationMs::new(60_000),
        reveal_period: DurationMs::new(period),
    }
}

struct Auction(ActionChain);

#[derive(Clone, Copy)]
struct Bidder {
    account: u8,
    amount: u64,
}

fn bidder(account: u8, amount: u64) -> Bidder {
    Bidder { account, amount }
}

impl Auction {
    fn open() -> Self {
        let mut auction = Self(ActionChain::new());
        auction
            .run(SELLER, open(2, RESERVE, units(COLLATERAL), 60_000))
            .unwrap();
        auction
    }

    fn run(&mut self, sender: u8, action: AuctionAction) -> Result<(), ActionError> {
        self.0.run(
            sender,
            Action::Auction {
                auction: LOT,
                action: Box::new(action),
            },
        )
    }

    fn state(&self) -> AuctionState {
        self.0.read(&StateKey::Auction { auction: LOT }).unwrap()
    }

    fn prove(&self, bidder: Bidder, [from, to]: [u64; 2]) -> (BidRange, Groth16Proof) {
        let external = bid_context(self.0.genesis.hash(), &LOT, address(bidder.account)).get();
        let bid = Bid::derive(&key(bidder.account), external, Units::new(bidder.amount));
        let range = BidRange {
            commitment: bid.commitment(),
            from: Units::new(from),
            to: Units::new(to),
            external,
        };
        let proof = KEY.prove(
            SealedBidCircuit::new(&range, &bid),
            &mut ChaCha8Rng::seed_from_u64(1),
        );
        (range, Groth16Proof::new(proof.unwrap()))
    }

    fn sealed(&self, bidder: Bidder, bounds: [u64; 2]) -> AuctionAction {
        let (range, proof) = self.prove(bidder, bounds);
        AuctionAction::Bid {
            commitment: encode_field(range.commitment),
            proof,
        }
    }

    fn bid(&mut self, bidder: Bidder) -> Result<(), ActionError> {
        self.run(bidder.account, self.sealed(bidder, [RESERVE, COLLATERAL]))
    }

    fn reveal(&mut self, bidder: Bidder) -> Result<(), ActionError> {
        let (_, proof) = self.prove(bidder, [bidder.amount; 2]);
        self.run(
            bidder.account,
            AuctionAction::Reveal {
                amount: units(bidder.amount),
                proof,
            },
        )
    }

    fn concede(&mut self, bidder: Bidder, bound: u64) -> Result<(), ActionError> {
        let (_, proof) = self.prove(bidder, [0, bound]);
        self.run(
            bidder.account,
            AuctionAction::Concede {
                bound: units(bound),
                proof,
            },
        )
    }
}

fn just_before(time: TimestampMs) -> TimestampMs {
    TimestampMs::new(time.get() - 1)
}

#[test]
fn highest_revealed_bid_pays_and_losers_are_refunded() {
    let mut auction = Auction::open();
    let bidders @ [outbid, winner, tied, hidden, absent] = [
        bidder(2, 20),
        bidder(3, 50),
        bidder(4, 50),
        bidder(5, 30),
        bidder(6, 70),
    ];
    for bidder in &bidders[..4] {
        auction.bid(*bidder).unwrap();
    }
    assert_eq!(auction.bid(bidder(2, 21)), Err(ActionError::BidExists));
    assert_eq!(auction.reveal(outbid), Err(ActionError::WrongAuctionPhase));
    assert_eq!(
        auction.concede(outbid, 20),
        Err(ActionError::BoundAbovePrice)
    );
    auction.0.time = just_before(auction.state().bidding_end);
    auction.bid(absent).unwrap();
    assert_eq!(
        auction.bid(bidder(7, 99)),
        Err(ActionError::WrongAuctionPhase)
    );

    auction.reveal(outbid).unwrap();
    assert_eq!(auction.concede(outbid, 20), Err(ActionError::NoBid));
    assert_eq!(
        auction.reveal(bidder(3, 21)),
        Err(ActionError::InvalidProof)
    );
    auction.reveal(winner).unwrap();
    assert_eq!(auction.reveal(tied), Err(ActionError::BidNotHighest));
    auction.concede(tied, 50).unwrap();
    assert_eq!(auction.concede(tied, 50), Err(ActionError::NoBid));
    auction.0.time = just_before(auction.state().reveal_end);
    assert_eq!(
        auction.run(SELLER, AuctionAction::Settle),
        Err(ActionError::WrongAuctionPhase)
    );

    assert_eq!(auction.reveal(absent), Err(ActionError::WrongAuctionPhase));
    auction.run(8, AuctionAction::Settle).unwrap();
    assert_eq!(
        auction.run(8, AuctionAction::Settle),
        Err(ActionError::WrongAuctionPhase)
    );
    auction.concede(hidden, 50).unwrap();
    assert_eq!(
        auction.concede(absent, 70),
        Err(ActionError::BoundAbovePrice)
    );
    assert_eq!(
        auction.concede(bidder(6, 40), 50),
        Err(ActionError::InvalidProof)
    );
    assert_eq!(
        [1, 2, 3, 4, 5, 6].map(|number| auction.0.gain(number)),
        [50, 0, -50, 0, 0, -100]
    );
}

#[test]
fn bid_must_be_within_the_terms_and_cannot_be_copied() {
    let mut auction = Auction::open();
    for (sender, bid) in [
        (3, auction.sealed(bidder(2, 20), [RESERVE, COLLATERAL])),
        (2, auction.sealed(bidder(2, 9), [9, COLLATERAL])),
        (2, auction.sealed(bidder(2, 101), [RESERVE, 101])),
    ] {
        assert_eq!(auction.run(sender, bid), Err(ActionError::InvalidProof));
    }
}

#[test]
fn terms_are_checked() {
    let mut auction = Auction(ActionChain::new());
    for (action, result) in [
        (AuctionAction::Settle, Err(ActionError::UnknownAuction)),
        (
            open(10, 1, units(1), 1000),
            Err(ActionError::UnknownStatement),
        ),
        (
            open(3, 1, units(1), 1000),
            Err(ActionError::WrongStatementKind),
        ),
        (
            open(2, 2, units(1), 1000),
            Err(ActionError::InvalidCollateral),
        ),
        (
            open(2, 1, Amount::new(1 << 64), 1000),
            Err(ActionError::InvalidCollateral),
        ),
        (open(2, 1, units(1), 999), Err(ActionError::InvalidPeriod)),
        (open(2, 1, units(1), 1000), Ok(())),
        (open(2, 1, units(1), 1000), Err(ActionError::AuctionExists)),
    ] {
        assert_eq!(auction.run(SELLER, action), result, "{action:?}");
    }
}
