//! ABCI 2.0, the interface between `CometBFT` and its applications, in both directions.
//!
//! | direction | socket | logic |
//! |---|---|---|
//! | `CometBFT` drives our ledger | [`serve`] | [`LedgerApp`], [`snapshot`] |
//! | our engines drive an external application | [`Client`] | [`ExternalApp`] |
//!
//! The messages are those of `CometBFT` 0.38. As a server, the crate also works with version 1: see `codec.rs`.
//!
//! Invariant: an external application never commits a block that is not durable in our store, and our ledger never
//! commits a block before `CometBFT` asks for it. So after a crash, the consensus side can always replay the rest.
//!
//! Failure model: the other end of the socket is a part of the same node, and is trusted. ABCI has no
//! authentication. Transactions and snapshots come from untrusted peers, and are verified.

mod client;
mod codec;
mod cometbft_home;
mod convert;
mod external_app;
mod ledger_app;
mod server;
pub mod snapshot;
mod text_fields;
mod uncommitted;

pub use client::{Client, ClientError};
pub use cometbft_home::{cometbft_genesis, cometbft_validator_key};
pub use convert::consensus_address;
pub use external_app::{AppError, AppSettings, ExternalApp, app_state_hash};
pub use ledger_app::{LedgerApp, LedgerAppError, check_init_chain, check_tx_error};
pub use server::{PendingRequest, dispatch, serve};
pub use tendermint_abci::Application;
/// Messages of ABCI.
pub use tendermint_proto::v0_38::abci as proto;
