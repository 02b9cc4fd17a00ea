//! Creates, signs and submits transactions, and waits for their result.
//!
//! ```text
//! actions ─ fee limit, simulate ─▶ draft ─ sign ─▶ transaction ─ submit ─▶ wait
//! ```
//!
//! Invariants:
//! - a transaction that fails in the node's simulation is not signed;
//! - a public development key neither signs nor receives tokens, unless the genesis
//!   document shows that the network is for development;
//! - the id of a transaction is printed before it is submitted. If no response arrives,
//!   the error says that the transaction may have been submitted, never that it failed;
//! - a transaction is signed again with another nonce only after the node rejected the
//!   first, or already had an identical one from another program.

mod draft;
mod error;
mod network;
mod signer;
mod submit;
mod wait;

pub(crate) use draft::{Draft, TransactionRequest};
pub(crate) use error::SendError;
pub(crate) use network::{Network, fetch_genesis};
pub(crate) use signer::Signer;
pub(crate) use submit::submit;
pub(crate) use wait::{WaitOptions, check_outcome, wait};
