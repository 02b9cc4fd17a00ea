//! First-price sealed-bid auctions, in which losing bids can stay hidden.
//!
//! ```text
//! open ─▶ bidding period: bid ─▶ reveal period: reveal, concede ─▶ afterwards: settle, concede
//! ```
//!
//! Invariants:
//! - all bidders lock the same collateral, so it says nothing about a bid;
//! - a collateral is released once: when its bid is conceded, outbid after a reveal, or settled;
//! - a bid above the price that is not revealed in time can never be conceded. Its collateral stays
//!   locked, so nobody gains by suppressing a reveal, except by a lower price.
//!
//! The chain moves only the payment. It does not know what is sold.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::Name;
use pyralog_primitives::auction::AuctionAction;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::{FieldElement, Groth16Proof, StatementId};
use pyralog_primitives::{Address, Amount, Domain, DurationMs, GenesisHash, TimestampMs};
use pyralog_zk::groth16::{PublicInput, decode_field};
use pyralog_zk::sealed_bid::{self, BidRange, external_data_hash};
use pyralog_zk::transfer::Units;
use serde::Serialize;

use crate::action::{ActionExecutor, check_period, period_end};
use crate::action_error::{ActionError, ActionFailure};
use crate::events;
use crate::fees::expect_within_supply;
use crate::overlay::StateReader;

/// Minimum reveal period, except on development networks. Too low: a seller can make bidders lose their
/// collateral. Too high: auctions take long.
const REVEAL_PERIOD_MIN: DurationMs = DurationMs::new(3_600_000);

/// State of an auction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct AuctionState {
    /// Account that receives the price.
    pub seller: Address,
    /// Statement of the proofs.
    pub statement: StatementId,
    /// Reserve price: the minimum bid.
    pub reserve: Amount,
    /// Amount that each bidder locks; also the maximum bid.
    pub collateral: Amount,
    /// Block time at which the bidding period ends.
    pub bidding_end: TimestampMs,
    /// Block time at which the reveal period ends.
    pub reveal_end: TimestampMs,
    /// Collateral that the chain holds.
    pub balance: Amount,
    /// Highest revealed bid; of equal ones, the first.
    pub highest: Option<RevealedBid>,
    /// Set when the seller has been paid.
    pub is_settled: bool,
}

/// Revealed bid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct RevealedBid {
    /// The bidder.
    pub bidder: Address,
    /// The amount.
    pub amount: Amount,
}

impl Canonical for AuctionState {
    const ENCODED_BYTES_MAX: usize = 2 * Address::BYTES + 4 + 4 * 16 + 2 * 8 + 2;
}

/// Returns the public input that binds the proofs of a bid to a network, an auction and a bidder.
pub fn bid_context(genesis: GenesisHash, auction: &Name, bidder: Address) -> PublicInput {
    PublicInput::new(external_data_hash(
        genesis,
        Domain::BidContext.hash_encoded(&(auction, bidder)),
    ))
}

impl<R: StateReader> ActionExecutor<'_, R> {
    pub(crate) fn run_auction(
        &mut self,
        name: &Name,
        action: &AuctionAction,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let key = StateKey::Auction {
            auction: name.clone(),
        };
        let stored: Option<AuctionState> = self.state.read(&key)?;
        let mut state = match (*action, stored) {
            (AuctionAction::Open { .. }, Some(_)) => return Err(ActionError::AuctionExists.into()),
            (
                AuctionAction::Open {
                    statement,
                    reserve,
                    collateral,
                    bidding_period,
                    reveal_period,
                },
                None,
            ) => {
                check_period(bidding_period)?;
                check_period(reveal_period)?;
                if reveal_period < REVEAL_PERIOD_MIN && !self.rules.statements.is_development() {
                    return Err(ActionError::InvalidPeriod.into());
                }
                self.check_terms(statement, reserve, collateral)?;
                let bidding_end = period_end(self.time, bidding_period);
                AuctionState {
                    seller: self.sender,
                    statement,
                    reserve,
                    collateral,
                    bidding_end,
                    reveal_end: period_end(bidding_end, reveal_period),
                    balance: Amount::ZERO,
                    highest: None,
                    is_settled: false,
                }
            }
            (_, stored) => stored.ok_or(ActionError::UnknownAuction)?,
        };
        let (event, from, amount) = match action {
            AuctionAction::Open { .. } => ("open_auction", self.sender, None),
            AuctionAction::Bid { commitment, proof } => {
                self.bid(name, &mut state, *commitment, proof)?;
                ("bid", self.sender, None)
            }
            AuctionAction::Reveal { amount, proof } => {
                self.reveal(name, &mut state, *amount, proof)?;
                ("reveal_bid", self.sender, Some(*amount))
            }
            AuctionAction::Concede { bound, proof } => {
                if state.highest.is_none_or(|highest| highest.amount < *bound) {
                    return Err(ActionError::BoundAbovePrice.into());
                }
                self.remove_bid(name, &state, [Amount::ZERO, *bound], proof)?;
                self.release(&mut state, self.sender, Amount::ZERO)?;
                ("concede_bid", self.sender, None)
            }
            AuctionAction::Settle => {
                let is_due = self.time >= state.reveal_end && !state.is_settled;
                let winner = state
                    .highest
                    .filter(|_| is_due)
                    .ok_or(ActionError::WrongAuctionPhase)?;
                state.is_settled = true;
                self.release(&mut state, winner.bidder, winner.amount)?;
                ("settle_auction", winner.bidder, Some(winner.amount))
            }
        };
        self.state.put(key, &state);
        Ok(events::auction(event, name, from, amount))
    }

    fn check_terms(
        &self,
        statement: StatementId,
        reserve: Amount,
        collateral: Amount,
    ) -> Result<(), ActionError> {
        self.rules.statements.require(statement)?;
        let key = self.rules.statements.key(statement);
        if key.is_none_or(|key| key.input_count() != sealed_bid::INPUT_COUNT) {
            return Err(ActionError::WrongStatementKind);
        }
        if reserve > collateral || Units::from_amount(collateral).is_none() {
            return Err(ActionError::InvalidCollateral);
        }
        Ok(())
    }

    fn bid(
        &mut self,
        name: &Name,
        auction: &mut AuctionState,
        commitment: FieldElement,
        proof: &Groth16Proof,
    ) -> Result<(), ActionFailure<R::Error>> {
        if self.time >= auction.bidding_end {
            return Err(ActionError::WrongAuctionPhase.into());
        }
        let key = self.bid_key(name);
        if self.state.get(&key)?.is_some() {
            return Err(ActionError::BidExists.into());
        }
        self.debit(auction.collateral)?;
        auction.balance = expect_within_supply(auction.balance.checked_add(auction.collateral));
        self.verify_bid(
            name,
            auction,
            commitment,
            [auction.reserve, auction.collateral],
            proof,
        )?;
        self.state.put(key, &commitment);
        Ok(())
    }

    fn reveal(
        &mut self,
        name: &Name,
        auction: &mut AuctionState,
        amount: Amount,
        proof: &Groth16Proof,
    ) -> Result<(), ActionFailure<R::Error>> {
        if !(auction.bidding_end..auction.reveal_end).contains(&self.time) {
            return Err(ActionError::WrongAuctionPhase.into());
        }
        if auction
            .highest
            .is_some_and(|highest| amount <= highest.amount)
        {
            return Err(ActionError::BidNotHighest.into());
        }
        // Only a forged proof can show such an amount.
        if !(auction.reserve..=auction.collateral).contains(&amount) {
            return Err(ActionError::InvalidProof.into());
        }
        self.remove_bid(name, auction, [amount, amount], proof)?;
        let bidder = self.sender;
        match auction.highest.replace(RevealedBid { bidder, amount }) {
            Some(outbid) => self.release(auction, outbid.bidder, Amount::ZERO),
            None => Ok(()),
        }
    }

    /// Removes the sender's sealed bid, if the proof shows that it is within the bounds.
    fn remove_bid(
        &mut self,
        name: &Name,
        auction: &AuctionState,
        bounds: [Amount; 2],
        proof: &Groth16Proof,
    ) -> Result<(), ActionFailure<R::Error>> {
        let key = self.bid_key(name);
        let commitment = self.state.read(&key)?.ok_or(ActionError::NoBid)?;
        self.verify_bid(name, auction, commitment, bounds, proof)?;
        self.state.set(key, None);
        Ok(())
    }

    fn verify_bid(
        &self,
        name: &Name,
        auction: &AuctionState,
        commitment: FieldElement,
        bounds: [Amount; 2],
        proof: &Groth16Proof,
    ) -> Result<(), ActionError> {
        let (Ok(commitment), [Some(from), Some(to)]) =
            (decode_field(commitment), bounds.map(Units::from_amount))
        else {
            return Err(ActionError::InvalidPublicInputs);
        };
        let external = bid_context(self.rules.genesis, name, self.sender).get();
        let range = BidRange {
            commitment,
            from,
            to,
            external,
        };
        self.rules
            .statements
            .require(auction.statement)?
            .verify_groth16(proof, &range.inputs())
    }

    /// Releases the collateral of a bidder: the price to the seller, and the rest to the bidder.
    fn release(
        &mut self,
        auction: &mut AuctionState,
        bidder: Address,
        price: Amount,
    ) -> Result<(), ActionFailure<R::Error>> {
        let balance = auction.balance.checked_sub(auction.collateral);
        auction.balance = balance.expect("each bid has locked the collateral");
        let refund = auction.collateral.checked_sub(price);
        self.credit(
            bidder,
            refund.expect("a revealed bid is at most the collateral"),
        )?;
        Ok(self.credit(auction.seller, price)?)
    }

    fn bid_key(&self, name: &Name) -> StateKey {
        StateKey::Bid {
            auction: name.clone(),
            bidder: self.sender,
        }
    }
}
