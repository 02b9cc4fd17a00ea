//! Sealed bid: a range proof that a committed amount lies between two bounds.
//!
//! This is a *private predicate*: the data is private, the predicate is public and fixed
//! by the verifying key of the statement.
//!
//! The commitment to a bid is `H(bid, owner, amount, blinding)`, where the owner is
//! `H(owner, secret)`. Later the bidder proves `from ≤ amount ≤ to`, as often as
//! requested and with different bounds:
//! - from the reserve to the deposit, to enter the auction;
//! - from 0 to the price, as an outbid bidder;
//! - from the price to the price, as the winner: this reveals the amount.
//!
//! Public: the commitment, both bounds, and the hash of the external data
//! ([`external_data_hash`]). Hidden: the amount, the blinding, the bidder, and whether
//! two bids have the same bidder. Each proof reveals that the amount is within its
//! bounds.
//!
//! The proof does not cover these conditions, which the acceptor must check:
//! - the bounds are below 2⁶⁴, which their type guarantees, and are those of the auction;
//! - the commitment was submitted in time, by an eligible bidder. A copied commitment is
//!   useless: without the secret, nobody can prove anything about it;
//! - the bidder pays.

mod circuit;
mod relation;

pub use circuit::SealedBidCircuit;
pub use relation::{Bid, BidError, BidRange, check_relation, external_data_hash};

/// Number of public inputs.
pub const INPUT_COUNT: usize = 4;

#[cfg(test)]
mod tests;
