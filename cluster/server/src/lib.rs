//! Database server, on one machine or replicated on several. [`Server::start`] is the only way to start one.
//!
//! In a cluster, each machine runs a member with a complete copy of the database, and executes the SQL of its own clients
//! on it. One member, the leader, keeps the locks and sequences, and orders the commits. The sessions of each
//! member reach it through their *gateway*:
//!
//! | step | function | file |
//! |---|---|---|
//! | 1. get the read index from the leader, and wait until it is applied | `MemberGateway::wait_for_read` | `gateway.rs` |
//! | 2. execute the statement on the rows of this member | `ClientSession::execute` | `cluster/session` |
//! | 3. lock the rows that it changes | `MemberGateway::call` ⇒ `Leader::handle` | `gateway.rs`, `leader.rs` |
//! | 4. at `COMMIT`, the leader proposes the write set | `Leader::handle` → `RaftLog::propose` | `leader.rs`, `raft_log.rs` |
//! | 5. all members apply it | `PartitionCopy::apply` | `replica.rs` |
//!
//! Members also run parts of each other's large queries (`tasks.rs`). New machines join with a token (`join.rs`). The
//! database is one of the groups of the [`RaftMember`], which the node starts for all its roles.
//!
//! If the leader fails, the others elect a new one within a few seconds. Their sessions continue; transactions
//! that held locks fail with `40001`.
//!
//! Invariants:
//! - a transaction that was acknowledged is on the disks of a majority of the members;
//! - on each member, a statement sees everything that any client knew to be committed before it was sent;
//! - all members have the same rows, history and record log.
//!
//! Failure model: a minority of the members can crash, or be cut off. Their clocks may be wrong, but must
//! run at about the same rate. A member that has lost its data, or has older ones from a backup, must not
//! return under its old number: it could vote twice. A member that responds detects both (`progress.rs`).

mod access;
mod file_snapshot;
mod forwarded;
mod gateway;
mod group_change;
mod ids;
mod join;
mod leader;
mod leaders;
mod leadership;
mod member;
mod membership;
mod message;
mod progress;
mod raft_log;
mod raft_member;
mod recovery;
mod refuse;
mod registry;
mod replica;
mod server;
mod small_machine;
mod survey;
mod tasks;

pub use access::{Access, AccessError, AccessOptions};
pub use file_snapshot::{receive_files, send_files};
pub use join::MemberNode;
pub use member::MemberError;
pub use raft_member::{CHAIN, CHAIN_FILE, RaftMember, SIGNING};
pub use recovery::{SurvivingDatabase, end_recovery, has_log_entries, replay_log};
pub use server::{LeaderTask, Server, ServerError, ServerHandle, ServerServices, ServerSettings};
pub use small_machine::{SmallMachine, SmallState};
pub use survey::GroupHealth;
