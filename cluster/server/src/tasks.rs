//! Transport for the tasks of distributed queries: the [`Coordinator`] sends them, and the [`QueryWorker`] runs them.
//!
//! Failure model: a task has no timeout. The query engine abandons it, and the coordinator then cancels it. A worker
//! gets no new tasks while a cancellation is in flight, so a hung one delays only the queries that it already has.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use pyralog_raft::{ConnectionClass, GroupStatus, MemberId, Peer, TcpNetwork};
use pyralog_session::{QueryTask, TaskDispatcher, WeakDatabase};
use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use crate::leader::lock;
use crate::membership::member_id;
use crate::message::Forwarded;

/// Id of the next task of this process.
static NEXT_TASK: AtomicU64 = AtomicU64::new(0);

/// Sender of the tasks of this member. Clones share it.
#[derive(Clone)]
pub(crate) struct Coordinator {
    network: TcpNetwork,
    /// Runtime of the network. The query engine has another one.
    runtime: Handle,
    /// Number of unacknowledged cancellations for each member.
    cancellations: Arc<Mutex<BTreeMap<MemberId, usize>>>,
}

/// Members that run the tasks of one query.
pub(crate) struct QueryParticipants {
    coordinator: Coordinator,
    peers: Vec<Peer>,
    own: MemberId,
}

impl Coordinator {
    pub(crate) fn new(network: TcpNetwork) -> Self {
        Self {
            network,
            runtime: Handle::current(),
            cancellations: Arc::default(),
        }
    }

    /// Returns this member and all voters. Skips other learners, which may still be catching up.
    pub(crate) fn select_participants(
        &self,
        number: u16,
        status: GroupStatus,
    ) -> QueryParticipants {
        let own = member_id(number);
        let members = status.members.into_iter();
        let members = members.filter(|(id, _)| *id == own || status.voters.contains(id));
        QueryParticipants {
            coordinator: self.clone(),
            peers: members.map(|(id, member)| Peer { id, member }).collect(),
            own,
        }
    }

    async fn send(&self, peer: &Peer, request: Forwarded) -> Option<Vec<u8>> {
        let response =
            self.network
                .forward(peer.clone(), ConnectionClass::Queries, request.encode());
        response.await.ok().filter(|response| !response.is_empty())
    }

    /// Sends a task, and passes on its result. Cancels it if the receiver is dropped.
    async fn run_task(
        self,
        peer: Peer,
        task: QueryTask,
        mut result: oneshot::Sender<Option<Vec<u8>>>,
    ) {
        let id = NEXT_TASK.fetch_add(1, Ordering::Relaxed);
        tokio::select! {
            // Fails if the query has just ended.
            response = self.send(&peer, Forwarded::RunTask(id, task)) => return drop(result.send(response)),
            () = result.closed() => {}
        }
        *lock(&self.cancellations).entry(peer.id).or_default() += 1;
        self.send(&peer, Forwarded::CancelTask(id)).await;
        *lock(&self.cancellations).entry(peer.id).or_default() -= 1;
    }

    fn is_unresponsive(&self, member: MemberId) -> bool {
        lock(&self.cancellations)
            .get(&member)
            .is_some_and(|count| *count > 0)
    }
}

impl TaskDispatcher for QueryParticipants {
    fn count(&self) -> usize {
        self.peers.len()
    }

    fn coordinator_index(&self) -> usize {
        self.peers
            .iter()
            .position(|peer| peer.id == self.own)
            .unwrap_or(0)
    }

    fn start_task(&self, index: usize, task: QueryTask) -> BoxFuture<'static, Option<Vec<u8>>> {
        let (coordinator, peer) = (&self.coordinator, &self.peers[index]);
        if peer.id == self.own || coordinator.is_unresponsive(peer.id) {
            return ready(None).boxed();
        }
        let (sender, result) = oneshot::channel();
        coordinator
            .runtime
            .spawn(coordinator.clone().run_task(peer.clone(), task, sender));
        result.map(|result| result.ok().flatten()).boxed()
    }
}

/// Number of a coordinator, and its id for a task.
type TaskId = (u16, u64);

/// Executor of the tasks of other members. Clones share it.
#[derive(Clone)]
pub(crate) struct QueryWorker {
    database: watch::Receiver<Option<WeakDatabase>>,
    /// Running tasks. Dropping a sender cancels the task.
    running: Arc<Mutex<BTreeMap<TaskId, oneshot::Sender<()>>>>,
}

impl QueryWorker {
    pub(crate) fn new(database: watch::Receiver<Option<WeakDatabase>>) -> Self {
        Self {
            database,
            running: Arc::default(),
        }
    }

    /// Runs a task until it is canceled, or the future is dropped with its connection.
    pub(crate) async fn run_task(&self, id: TaskId, task: QueryTask) -> Option<Vec<u8>> {
        let database = self.database.borrow().as_ref()?.upgrade()?;
        let (sender, canceled) = oneshot::channel();
        {
            let mut running = lock(&self.running);
            running.retain(|_, sender| !sender.is_closed());
            running.insert(id, sender);
        }
        // Spawned because it may block while it loads the catalog. Dropping the set aborts it.
        let mut set = JoinSet::new();
        set.spawn(async move { database.run_task(task).await });
        tokio::select! {
            result = set.join_next() => result?.ok()?,
            _ = canceled => None,
        }
    }

    pub(crate) fn cancel_task(&self, id: TaskId) {
        lock(&self.running).remove(&id);
    }

    /// Cancels all tasks, because they keep the database open.
    pub(crate) fn cancel_all(&self) {
        lock(&self.running).clear();
    }
}
