//! Deterministic simulation of a network of complete nodes on one thread: drivers,
//! ledgers and consensus engines, with simulated disks, links and clocks.
//!
//! The simulator of consensus (`pyralog-sim`) tests engines alone under all kinds of
//! faults, tens of thousands of times. This crate simulates everything in a node except
//! its threads: the driver writes its log to a disk that can tear writes, the ledger
//! executes blocks, blocks are sent as the ids of their transactions, and nodes that are
//! behind receive final blocks.
//!
//! Invariants, checked during the simulation:
//! - No two nodes finalize different blocks, or have different states after the same
//!   block.
//! - No validator signs two different statements for one height, round and step, over any
//!   number of power failures, of one node or of all at once.
//! - When a node sends a consensus message, the message and everything that its engine
//!   had logged by then is durable in its log, together with the block that the message
//!   refers to.
//! - As long as a block is not durable, a node that has signed something about it has
//!   that in a log; a node that signs something about the next block has the certificate
//!   of this one in a log.
//! - No validator loses what it had prepared, or is locked on: a validator without its
//!   logs signs nothing more at that height.
//! - An honest validator votes only for a child of its last final block.
//! - No honest node is accused, reports any other warning, or stops.
//! - After all faults have ended, all transactions of clients become final on all nodes.
//! - At the end, the tables of a shared database show each successful transaction once, and satisfy their
//!   constraints. Without staking and mining, balances and burned fees add up to the initial supply.
//!
//! All random choices come from one [`Seed`](pyralog_seeds::Seed), so a failed run can be replayed.

mod adversary;
mod bank;
mod checks;
mod fault;
mod genesis;
mod inclusion;
mod node;
mod recorded_engine;
mod store;
mod topology;
mod world;

pub use checks::InvariantViolation;
pub use topology::Topology;
pub use world::{Faults, NODE_COUNT_MAX, Options, Outcome, run};
