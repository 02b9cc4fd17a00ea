//! Remote signer: holds a validator key and its slashing protection outside the node.
//!
//! ```text
//! pyralog-node ─ Client ══ Noise over TCP ══ Server ─ signing guard ─ key
//! ```
//!
//! Invariants:
//! - the signer builds every signed message itself, from a typed request and its own genesis hash, so a node cannot
//!   make it sign a transaction, or anything for another network;
//! - votes, proposals and attestations pass the same [guards](pyralog_safety::guard) as in a node, and their record is durable
//!   before the response is sent;
//! - a request names the watermark that its sender knows. If another node has signed meanwhile, or the guard was
//!   replaced, the signer refuses it;
//! - repeating a request after a lost response returns the same vote or proposal.
//!
//! Failure model: either side can crash, and the network can lose, alter or replay anything. An attacker with the token
//! can get votes for any block, also at future heights, which raises the watermark for good. It cannot get two votes
//! for one position, unless the operator resets the guard. Blocks for the slots of proof of stake have no guard.

mod channel;
mod client;
pub mod disk;
mod files;
mod message;
mod server;

pub use channel::{ChannelError, Token};
pub use client::{Client, ClientError, Endpoint};
pub use files::{FileError, read_first_line, read_text, read_token, unlock_key};
pub use server::{OpenError, Server};
