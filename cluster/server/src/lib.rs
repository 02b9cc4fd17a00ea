//! Database server that several machines replicate.
//!
//! Each machine runs a [`Member`] with a complete copy of the database, and executes the SQL of its own clients
//! on it. One member, the leader, keeps the locks and sequences, and orders the commits. The sessions of each
//! member reach it through their *gateway*:
//!
//! | step | function | file |
//! |---|---|---|
//! | 1. get the read index from the leader, and wait until it is applied | `MemberGateway::wait_for_read` | `gateway.rs` |
//! | 2. execute the statement on the rows of this member | `ClientSession::execute` | `cluster/session` |
//! | 3. lock the rows that it changes | `MemberGateway::call` ⇒ `Leader::handle` | `gateway.rs`, `leader.rs` |
//! | 4. at `COMMIT`, the leader proposes the write set | `Leader::handle` → `RaftLog::propose` | `leader.rs`, `raft_log.rs` |
//! | 5. all members apply it | `Replica::apply` | `replica.rs` |
//!
//! Members also run parts of each other's large queries (`tasks.rs`). New machines join with a token (`join.rs`).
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
//! return under its old number: it could vote twice. Missing data are detected, also in a copy from before the
//! first start; older data are not.

mod access;
mod cluster_client;
mod forwarded;
mod gateway;
mod join;
mod leader;
mod leadership;
mod member;
mod member_dir;
mod membership;
mod message;
mod raft_log;
mod raft_member;
mod refuse;
mod registry;
mod replica;
mod tasks;

pub use access::{Access, AccessError, AccessOptions};
pub use cluster_client::{
    ChangeClusterError, ClusterClient, ClusterStatus, KnownMember, KnownObelisk,
};
pub use join::{InvalidToken, JoinError, JoinToken};
pub use leadership::LeaderTask;
pub use member::{Member, MemberError};
pub use member_dir::{
    ClusterMember, ClusterSettings, MemberDir, MemberDirError, create_empty_dir, load_keeper_key,
    parse_member_addresses,
};
pub use membership::{MemberEntry, MemberStatus};
pub use raft_member::RaftMember;
pub use registry::{JoinRole, ObeliskMember};
