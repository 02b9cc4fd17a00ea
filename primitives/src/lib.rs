//! Core types of Pyralog.
//!
//! Hashes, keys, amounts, heights, transactions, blocks, votes, certificates and proofs:
//! their definition, their encoding, and the checks that need no chain state.
//!
//! This crate does no IO, reads no clock and generates no randomness. Executing blocks is
//! the task of the chain; choosing the next block is that of consensus.
//!
//! Rules that hold for every type:
//! - one encoding, strict and bounded ([`codec`]); JSON is only a view;
//! - one hash function, with a domain for each purpose ([`Domain`]);
//! - one rule of signature verification, ZIP-215, single or in batches ([`batch`]);
//! - numbers and hashes have distinct types for distinct meanings.

pub mod action;
pub mod amount;
pub mod attestation;
pub mod auction;
mod basis_points;
pub mod batch;
pub mod block;
pub mod certificate;
pub mod chain_proof;
pub mod codec;
pub mod finality;
pub mod governance;
mod hash;
mod ids;
pub mod kernel;
mod keys;
mod label;
pub mod light_block;
pub mod light_client_attack;
pub mod merkle;
pub mod mining;
mod numbers;
pub mod receipt;
pub mod rollup;
mod schema;
mod sign_bytes;
pub mod staking;
pub mod state;
pub mod state_proof;
pub mod storage;
pub mod text;
pub mod transaction;
pub mod tree_head;
pub mod validator_set_proof;
pub mod validators;
pub mod vote;
pub mod write_set;
pub mod zk;

pub use amount::Amount;
pub use basis_points::BasisPoints;
pub use hash::{Domain, DomainHasher, Hash};
pub use ids::{
    BlockId, CertificateHash, GenesisHash, ParametersHash, ShortId, SignedTransactionId, StateRoot,
    TransactionId,
};
pub use keys::{Address, AddressError, BadSignature, PublicKey, SecretKey, Signature, WeakKey};
pub use label::Label;
pub use numbers::{
    BlockCount, ByteCount, Compute, DurationMs, Epoch, Era, FailureCode, HashCount, Height,
    LeafCount, LeafIndex, Nonce, NumberError, ParameterValue, ProposalId, RollupAccountId, Round,
    RulesVersion, TimestampMs, VotingPower, WorkNonce,
};
pub use sign_bytes::SignBytes;
