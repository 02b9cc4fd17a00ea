//! Client library of Pyralog: requests, transactions, and answers that are verified instead of trusted.
//!
//! | to | use |
//! |---|---|
//! | read from a node without trusting it | [`VerifyingClient`]; see `examples/verified_balance.rs` |
//! | send any request to a node | [`NodeClient`] |
//! | send a transaction, and wait for its result | [`sending`] |
//! | download the proof of a row | [`rows`] |
//! | follow a rollup, and submit its batches | [`rollup`] |
//!
//! Functions block, except those of [`rows`]. Do not call them on the threads of an async runtime.
//!
//! Failure model: a node may lie, stall or send too much. Each request has a timeout and a size limit, and text from
//! a node is sanitized in error messages.

mod development_key;
mod endpoint;
mod error;
pub mod http;
mod node;
pub mod proving_key;
pub mod queries;
mod randomness;
pub mod rollup;
pub mod rows;
pub mod sending;
mod timeout;
pub mod verifying;

pub use development_key::DevelopmentKey;
pub use endpoint::{ENDPOINT_FILE, NODE_VARIABLE, NodeEndpoint, NodeUrl, NodeUrlError, UrlSource};
pub use error::Error;
pub use node::{EventSubscription, NodeClient, REQUEST_TIMEOUT, RequestError, root_cause};
pub use randomness::system_rng;
pub use timeout::{Timeout, TimeoutError};
pub use verifying::VerifyingClient;
