//! Threads of a node that decide, execute and commit blocks, with its mempool.
//!
//! ```text
//! clients ─▶ rpc ─▶ pool ─▶ driver (engine) ─▶ execution (ledger) ─▶ committer ─▶ store
//!             ▲                                            │
//!             └──────────────── feed ◀─────────────────────┘
//! ```
//!
//! [`chain`] and [`pool`] carry out the effects of the pure crates, and contain no rules of their own. Clients
//! submit to the pool, and read from the store and the [feed](chain::Feed).
//!
//! Failure model: a thread that fails returns a [`Halt`](chain::Halt), which stops the node.

pub mod chain;
pub mod development;
pub mod pool;
pub mod sync_status;
pub mod threads;
pub mod traces;
pub mod tx_gossip;

/// Global allocator. Threads constantly pass small values to each other: transactions are
/// allocated on one thread and dropped on another. The system allocator spends a fifth of
/// the CPU time of a busy node on that. It is set here so that benchmarks use it too.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;
