//! Duty of a node: alone, it always runs a driver; in a cluster, only while it is the active member.
//!
//! Only the driver comes and goes. The state tree, the mempool, the peers and the clients stay, so a takeover takes the
//! same time for any size of the state.

use pyralog_driver::ConsensusLogs;
use pyralog_failover::{NetworkGroups, Tenure};
use pyralog_genesis::Consensus;

use super::halt::Halt;

/// Parts of one driver.
pub struct Duty<E, S, D> {
    /// Consensus engine.
    pub engine: E,
    /// `None` for a node that does not validate.
    pub signer: Option<S>,
    /// Write-ahead logs of the engine.
    pub logs: ConsensusLogs<D>,
}

/// Function that returns the duty of a tenure; `None` if that has ended. It may block for a few Raft rounds.
pub type OpenDuty<E, S, D> =
    Box<dyn FnMut(&Consensus, Tenure) -> Result<Option<Duty<E, S, D>>, Halt> + Send>;

/// Source of the drivers of a node.
#[allow(clippy::large_enum_variant, reason = "a node has one")]
pub enum Duties<E, S, D> {
    /// The node runs one driver.
    Alone(Duty<E, S, D>),
    /// The node takes turns with the other members of its cluster.
    Member(NetworkGroups, OpenDuty<E, S, D>),
}
