//! Node binary: connects the components. The rules of the chain are in other crates.
//!
//! ```text
//! clients ─▶ rpc ─▶ pool ─▶ driver (engine) ─▶ execution (ledger) ─▶ committer ─▶ store
//!             ▲                                            │
//!             └──────────────── feed ◀─────────────────────┘
//! ```
//!
//! Invariants:
//! - the node reports something as final only once it is durable on this node;
//! - on a fatal error the node logs the cause and the required action, and exits with the
//!   matching code; it retries nothing silently;
//! - neither a shutdown nor a kill loses acknowledged data.

mod abci;
mod args;
mod banner;
mod chain;
mod chain_tables;
mod database;
mod development;
mod error;
mod exit;
mod file_limits;
mod health;
mod home;
mod inputs;
mod listener;
mod node;
mod peers;
mod pool;
mod progress;
mod roles;
mod rpc;
mod run;
mod shared_chain;
mod shutdown;
mod sql_metrics;
mod sync_status;
mod threads;
mod ticker;
mod traces;
mod tx_gossip;
mod web_console;

pub use abci::AbciError;
pub use args::Args;
pub use chain::{ConsensusDataError, Halt};
pub use error::NodeError;
pub use exit::Exit;
pub use run::run;

/// Global allocator. Threads constantly pass small values to each other: transactions are
/// allocated on one thread and dropped on another. The system allocator spends a fifth of
/// the CPU time of a busy node on that. It is set here so that benchmarks use it too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
