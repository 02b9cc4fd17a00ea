//! Actions of sealed-bid auctions. These types are only encodings; `pyralog-chain` has the rules.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::numbers::DurationMs;
use crate::zk::{FieldElement, Groth16Proof, StatementId};

/// Action on an auction. New variants are appended at the end. An action with a proof must be the only
/// one of its transaction.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum AuctionAction {
    /// Opens the auction, with the sender as its seller.
    Open {
        /// Statement of the sealed-bid circuit.
        statement: StatementId,
        /// Reserve price: the minimum bid.
        reserve: Amount,
        /// Amount that each bidder locks; also the maximum bid.
        collateral: Amount,
        /// Length of the bidding period.
        bidding_period: DurationMs,
        /// Length of the reveal period, which follows it.
        reveal_period: DurationMs,
    },
    /// Locks the collateral and commits to a bid.
    Bid {
        /// Commitment to the bid.
        commitment: FieldElement,
        /// Proof that the bid is between the reserve and the collateral.
        proof: Groth16Proof,
    },
    /// Reveals a bid above the highest one so far.
    Reveal {
        /// The bid.
        amount: Amount,
        /// Proof that the commitment holds this amount.
        proof: Groth16Proof,
    },
    /// Recovers the collateral of a losing bid, which stays hidden.
    Concede {
        /// Upper bound of the bid; at most the highest revealed one.
        bound: Amount,
        /// Proof that the bid does not exceed the bound.
        proof: Groth16Proof,
    },
    /// Pays the seller, and refunds the rest of the winner's collateral.
    Settle,
}

impl AuctionAction {
    /// Reports whether the action has a proof.
    pub const fn has_proof(&self) -> bool {
        !matches!(self, Self::Open { .. } | Self::Settle)
    }
}
