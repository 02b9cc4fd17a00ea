//! State that the sessions of all members of a cluster share: locks, sequences and object ids.
//!
//! The leader keeps it in a [`LeaderService`]. Each session sends its requests there by a `LeaderClient`: directly
//! on a single server, and through the [`Gateway`] of its member in a cluster.
//!
//! ```text
//! ClientSession ─▶ LeaderClient ─▶ Gateway::call ─ network ─▶ LeaderService::handle ─▶ LockTable, Pyramid::commit
//! ```
//!
//! Invariants:
//! - a transaction commits only in the [`Epoch`] in which it took its locks. The table locks of plain queries
//!   and of `nextval` are exempt, because no result depends on them;
//! - a session that holds advisory locks or listens to channels ends with its epoch.
//!
//! Failure model: the state is in memory, and is lost when the leader changes. Transactions with locks then fail
//! with `40001`; all other sessions continue.

mod client;
mod message;
mod service;

use futures::future::BoxFuture;

pub(crate) use self::client::{LeaderClient, unexpected_response, wait_blocking};
pub(crate) use self::message::{LockRequest, Operation, Output};
pub use self::message::{PeerNotification, Request, Response};
pub use self::service::{LeaderService, LeadershipLost};
use crate::distributed::TaskDispatcher;

/// Id of the registration of a gateway with a leader; random, not ordered. It ends if the leader changes, or a request is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, borsh::BorshSerialize, borsh::BorshDeserialize)]
pub struct Epoch(u64);

impl Epoch {
    /// Wraps a number that no other registration has.
    pub const fn new(number: u64) -> Self {
        Self(number)
    }
}

/// Connection of the sessions on one member of a cluster to its leader.
pub trait Gateway: Send + Sync {
    /// Returns the current epoch. Waits for a leader, but not for long.
    fn epoch(&self) -> BoxFuture<'_, Result<Epoch, Unavailable>>;

    /// Waits until an epoch has ended.
    fn wait_for_end(&self, epoch: Epoch) -> BoxFuture<'_, ()>;

    /// Waits until the rows of this member contain all transactions that were committed before the call. Then
    /// the commands of epochs that had ended before are either applied, or never will be.
    fn wait_for_read(&self) -> BoxFuture<'_, Result<(), Unavailable>>;

    /// Sends a request to the leader. If it [takes locks](Request::takes_locks), also waits until the rows of
    /// this member contain the changes of their previous holders.
    fn call(&self, epoch: Epoch, request: Request) -> BoxFuture<'_, Result<Response, CallError>>;

    /// Returns the members that may run the tasks of a distributed query.
    fn task_dispatcher(&self) -> Box<dyn TaskDispatcher>;
}

/// Error of a member that cannot serve clients now. They can try another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unavailable {
    /// The member reaches no leader.
    #[error(
        "cannot reach the leader: the cluster has no quorum, or this member is cut off from it"
    )]
    NoLeader,
    /// The member has not caught up with the leader in time.
    #[error("this member is too far behind the leader")]
    Lagging,
}

/// Error of [`Gateway::call`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The epoch has ended. The leader may have handled the request.
    EpochEnded,
    /// The request is too large, and was not sent.
    TooLarge,
}
