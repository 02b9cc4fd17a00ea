//! Deterministic simulation of a cluster: members that crash, disks that lose unsynced data, and a
//! network with delays, losses and partitions.
//!
//! Each seed gives one run, which is always the same. Clients append commands to lists, and read them.
//! The run checks:
//! - election safety: a term of a group has at most one leader;
//! - log matching: logs with a common entry are equal up to there;
//! - state machine safety: all members execute the same commands in the same order, each once;
//! - durability: no acknowledged command is lost;
//! - linearizability: an operation sees all operations that ended before it began;
//! - liveness: after all faults, each group has a leader and all its members are equal.

mod checks;
mod clients;
mod cluster;
pub(crate) mod disk;
mod faults;
pub(crate) mod machine;
mod network;
pub(crate) mod random;
mod tests;

/// Mistake in the simulated parts, to show that the simulation finds it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mistake {
    /// Disks report writes before they are durable.
    EarlyAcknowledgement,
    /// Clients read without asking whether the member still leads.
    UncheckedRead,
    /// State machines forget commands that they have reported as durable.
    ForgottenSync,
}
