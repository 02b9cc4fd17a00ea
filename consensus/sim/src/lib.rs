//! Deterministic simulator: a network of validators on one thread, with faults generated from
//! one seed.
//!
//! The simulator is the driver of the engines: it executes their effects in order, with
//! virtual clocks, links and disks. The seed determines all faults and all Byzantine
//! validators before the run starts. So a run is a function of its [`Options`], and every
//! violation is reproducible.
//!
//! ```text
//! Seed ─▶ plan ─▶ faults ─┐
//!                         ▼
//!   engines ◀─ inputs ─ World ─ effects ─▶ logs and guards on disks with torn writes
//!                         │        └─▶ links with loss, duplication, delay, partitions
//!                         └─▶ invariants, after every event
//! ```
//!
//! A run has two phases. In the first, faults start and end, and only safety is checked. Then
//! all links, disks and clocks work, all honest validators run, and each of them must finalize
//! a number of blocks within a bounded time.
//!
//! Invariants of the simulator:
//! - equal options give equal runs, with the same trace hash;
//! - [`Coverage`] counts only faults that had an effect;
//! - the queues and stores of every process are bounded.
//!
//! Failure model of the simulated network: less than a third of the voting power is Byzantine.
//! Every process may crash, lose unsynced data, pause, or have a wrong clock. Links may fail
//! in any way for a while. Signatures cannot be forged, and disks retain synced data. With
//! more twins or Byzantine validators, honest validators may disagree; then the simulator
//! checks that the faulty ones can be identified. A protocol whose quorum is a majority has no
//! Byzantine validators; instead, less than half of the voting power may stop permanently.

mod block;
mod bugs;
mod byzantine;
mod coverage;
mod fault;
mod group;
mod invariant;
mod keyring;
mod network;
mod options;
mod outcome;
mod packet;
mod plan;
mod process;
mod protocol;
mod queue;
pub mod scripted;
mod simulation;
mod statements;
mod stream;
mod time;
mod trace;
mod validator_sets;
mod world;

pub use coverage::{Coverage, CoveragePoint, FaultKind};
pub use fault::Fault;
pub use group::PROCESS_COUNT_MAX;
pub use invariant::{Invariant, ProvableFault};
pub use keyring::Signatures;
pub use options::{FaultChoice, FaultChoiceError, HEIGHT_COUNT, Options, Scenario};
pub use outcome::{Accused, BlockLatency, Disagreement, Outcome};
pub use protocol::Protocol;
pub use pyralog_seeds::Seed;
pub use simulation::{Simulation, Violation};
pub use time::{Moment, Span};
pub use trace::TraceSink;

#[cfg(test)]
mod tests;
