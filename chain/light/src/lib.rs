//! Light client: verifies headers, and proofs against them, without executing blocks.
//!
//! The protocol is that of `CometBFT`. It needs only headers, certificates and validator sets, so it is the
//! same for all consensus engines. [`timestamp`] and [`witness`] verify statements of outsiders about headers.
//!
//! | step | function | file |
//! |---|---|---|
//! | Start from genesis or from a checkpoint. | [`TrustedState::from_genesis`], [`TrustedState::from_checkpoint`] | `verifier.rs` |
//! | Skip to a header that enough trusted validators have signed. | [`verify_step`] | `verifier.rs` |
//! | If too few have, verify a header in between first. | `bisect` | `provider.rs` |
//! | Compare the result with witnesses. | `cross_check` | `detector.rs` |
//! | Verify older headers through the journal of block ids. | [`LightClient::verify_header`] | `client.rs` |
//!
//! Invariants:
//! - the trusted state only moves forward, and only to a header that no witness refutes;
//! - one operation makes a bounded number of requests, whatever the providers return.
//!
//! Failure model: all providers may lie. A header is right if the trusted state was right, and less than a
//! third of the power in each trusted set is faulty during the trusting period. With more, the client
//! detects the attack if one witness is honest. A provider can always withhold the latest blocks: the caller
//! must judge the time of the header.
//!
//! Nothing here does IO or reads a clock: the caller passes the [`Provider`]s and the time.

mod client;
mod detector;
mod provider;
pub mod timestamp;
mod verifier;
pub mod witness;

pub use client::{LightClient, LightError};
pub use detector::Divergence;
pub use provider::{Provider, ProviderError};
pub use verifier::{
    Checkpoint, CheckpointError, Options, TrustLevel, TrustedState, VerifyError, verify_step,
};
