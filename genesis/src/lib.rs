//! Genesis document, shared by all participants of a network.
//!
//! It defines the initial state and configuration: chain id and genesis time, consensus,
//! parameters, balances and validators. It is written in TOML and validated here. Its
//! hash identifies the network and is part of everything that is signed.
//!
//! Invariants:
//! - every [`Genesis`] value satisfies all rules, whether it was parsed from text,
//!   decoded from bytes or built from parts, because all three apply the same validation;
//! - equivalent documents have the same hash, however they are written; defaults are
//!   filled in before hashing.
//!
//! Failure model: an invalid document is a user error, never a bug. Validation reports
//! all errors at once, in order of line, each with a remedy.
//!
//! Nothing here does IO or reads a clock. The effects of the parameters are documented
//! where they apply: in the chain and in the consensus engines.

mod application;
mod checked_text;
mod collector;
mod consensus;
pub mod document;
mod draft;
mod encoding;
mod errors;
mod explanation;
mod genesis;
mod limits;
mod membership;
mod mining;
mod names;
mod parameters;
mod peer;
mod problem;
mod quantity;
mod read;
mod rules;
mod slots;
mod time;
pub mod toml_text;

pub use application::AbciApplication;
pub use consensus::{Consensus, ConsensusKind, RaftTiming, RoundTiming, SoloTiming};
pub use errors::{ERROR_COUNT_MAX, GenesisError, GenesisErrors};
pub use explanation::Explanation;
pub use genesis::{
    ACCOUNT_COUNT_MAX, Account, BOOTSTRAP_COUNT_MAX, Genesis, GenesisParts, GenesisValidator,
};
pub use limits::RULES_VERSION_MAX;
pub use membership::{
    MembersParameters, Membership, MembershipKind, MembershipParameters, ParameterEntry,
    ParameterError, ParameterRange, StakeParameters,
};
pub use mining::{Mining, Retarget};
pub use names::{CHAIN_ID_BYTES_MAX, CHAIN_ID_BYTES_MIN, ChainId, NAME_BYTES_MAX, ValidatorName};
pub use parameters::{BLOCK_OVERHEAD_BYTES, Parameters};
pub use peer::{PEER_BYTES_MAX, PeerAddress};
pub use problem::Problem;
pub use quantity::{Quantity, format_period, parse_period};
pub use read::GENESIS_BYTES_MAX;
pub use slots::Slots;
pub use time::{format_time, parse_time};
pub use toml_text::Line;
