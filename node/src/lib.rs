//! Node program: reads its inputs, and starts the [chain](pyralog_core), the database and the
//! [interfaces](pyralog_rpc). The rules of the chain are in other crates.
//!
//! Invariants:
//! - the node reports something as final only once it is durable on this node;
//! - on a fatal error the node logs the cause and the required action, and exits with the
//!   matching code; it retries nothing silently;
//! - neither a shutdown nor a kill loses acknowledged data.

mod abci;
mod args;
mod banner;
mod chain_tables;
mod database;
mod error;
mod file_limits;
mod home;
mod inputs;
mod listener;
mod node;
mod peers;
mod progress;
mod roles;
mod run;
mod shared_chain;
mod shutdown;
mod ticker;

pub use abci::AbciError;
pub use args::Args;
pub use error::NodeError;
pub use run::run;
