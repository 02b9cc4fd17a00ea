//! Multi-Raft: many Raft groups on each member, with one store for all logs.
//!
//! A [`RaftHost`] contains the groups of one member. Each [`Group`] has a [`StateMachine`], whose commands
//! and replies are opaque bytes. Groups share one [`LogStore`] and the connections of one
//! [`TcpNetwork`], unless they are [isolated](RaftHost::start_isolated_group). The consensus itself is that of [`openraft`].
//!
//! # Path of a command
//!
//! ```text
//! Group::propose        on the leader: queues the command
//! submit_batches        passes the queued commands to openraft when the previous batch is applied, or after 10 ms
//! GroupLog::append      queues it for the disk; Client::stream_append sends it to the followers
//! LogWriter::run        syncs the queued entries of all groups at once
//! RaftHost::handle      on a follower: passes it to openraft, which appends it in the same way
//! Applier::apply        on each member, once a quorum has it on the disk
//! Group::propose        returns the reply of the state machine of the leader
//! ```
//!
//! Invariants:
//! - a command that was acknowledged is on the disks of a quorum, and every state machine executes it,
//!   once and in the same order;
//! - a read after [`Group::wait_for_read`], on any member, sees every command acknowledged before the
//!   call;
//! - a log entry is purged only after the state machine has made its effects durable.
//!
//! Failure model: members can crash or lose power at any moment, and messages can be lost or late, as
//! long as a quorum of each group works again in the end. Synced data persists. Members do not lie: a
//! member that breaks the protocol can corrupt its groups. A member that has lost its log must not return
//! under its old [`MemberId`]. A command can be executed although its client got an error
//! ([`ProposeError::Unknown`]), so clients need a way to recognize repeated commands.
//!
//! Departures from openraft's defaults: one leader per term; elections begin with a vote that changes
//! nothing (pre-vote); logs are purged for all groups in turn, instead of by each group; the committed
//! position is not stored; groups with [`ElectionTiming::Normal`] share one timer. Every format on the
//! disk and between members is our own.
//!
//! The simulation in `src/simulation.rs` checks the invariants:
//! `PYRALOG_TEST_SCALE=30 make t P=raft F=simulation`.

mod applier;
mod blocking;
mod client;
mod compaction;
mod election;
mod error;
mod format;
mod group;
mod heartbeat;
mod host;
mod log;
mod message;
mod progress;
mod proposer;
mod server;
#[cfg(test)]
mod simulation;
mod state_machine;
mod tcp;
mod ticker;
mod transport;
mod types;

pub use error::{MembershipError, ProposeError, ReadError, StartError};
pub use format::{LogPosition, MEMBER_COUNT_MAX};
pub use group::{ElectionTiming, Group, GroupStatus, Role};
pub use host::{RaftHost, RequestHandler};
pub use log::{LogStore, OpenError};
pub use message::{FORWARDED_BYTES_MAX, FORWARDED_RESPONSE_BYTES_MAX};
pub use state_machine::{
    Applied, SNAPSHOT_CHUNK_BYTES_MAX, Snapshot, SnapshotInstaller, StateMachine,
};
pub use tcp::TcpNetwork;
pub use transport::{ConnectionClass, Peer};
pub use types::{COMMAND_BYTES_MAX, GroupId, Member, MemberId};
