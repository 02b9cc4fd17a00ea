//! Creates, signs and submits transactions, and waits for their result.
//!
//! ```text
//! actions ─ fee limit, simulate ─▶ draft ─ sign ─▶ transaction ─ submit ─▶ wait
//! ```
//!
//! Invariants:
//! - a transaction that fails in the node's simulation is not signed;
//! - if no response arrives, the error says that the transaction may have been submitted, never that it failed.

mod draft;
mod error;
mod reason;
mod submit;
mod wait;

pub use draft::{Draft, TransactionRequest};
pub use error::SendError;
pub use reason::{failure_sentence, hint, pending_reason, unknown_reason};
pub use submit::submit;
pub use wait::{WaitOptions, check_outcome, wait};
