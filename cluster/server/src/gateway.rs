//! The [`MemberGateway`]: connects the sessions on this member to the leader, which may be this member.
//!
//! The gateway registers with the leader, which begins an epoch, and keeps it alive. Any lost message ends the
//! epoch, because the gateway then no longer knows which locks its sessions hold.
//!
//! Invariant: the gateway ends an epoch before a leader that it cannot reach lets it expire, as long as their
//! clocks run at about the same rate.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use pyralog_raft::{FORWARDED_BYTES_MAX, Group, Peer, TcpNetwork};
use pyralog_session::{
    CallError, Database, Epoch, Gateway, Request, Response, TaskDispatcher, Unavailable,
};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use crate::leader::{EPOCH_TIMEOUT, LocalLeader};
use crate::membership::member_id;
use crate::message::{Forwarded, Message, Reply};
use crate::tasks::Coordinator;

/// Time that a client waits for a leader. Too low: clients fail during an election. Too high: they notice
/// late that the cluster has no quorum.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// Time that a statement waits for this member to apply committed transactions. Too low: statements fail after a
/// large import. Too high: clients of a member that is far behind turn to another one late.
const APPLY_TIMEOUT: Duration = Duration::from_mins(1);
/// Time after the last successful keep-alive message was sent, at which the gateway ends its epoch.
const KEEP_ALIVE_TIMEOUT: Duration = EPOCH_TIMEOUT.saturating_sub(Duration::from_millis(500));
/// Time that a stopping member waits for the leader to release its locks. Too low: they expire instead. Too high:
/// it stops late if the leader is down.
const UNREGISTER_TIMEOUT: Duration = Duration::from_secs(1);
/// Interval at which the gateway polls the Raft group for a new leader. Too low: CPU time. Too high: sessions
/// wait longer after an election.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Gateway of this member.
pub(crate) struct MemberGateway {
    number: u16,
    group: Group,
    network: TcpNetwork,
    local: LocalLeader,
    coordinator: Coordinator,
    state: watch::Sender<State>,
}

#[derive(Clone)]
enum State {
    Unregistered,
    Registered(Epoch, Arc<Peer>),
    /// The database closes.
    Closed,
}

impl State {
    /// Returns the leader of an epoch, if it is the current one.
    fn leader_of(&self, epoch: Epoch) -> Option<&Arc<Peer>> {
        match self {
            Self::Registered(current, leader) if *current == epoch => Some(leader),
            _ => None,
        }
    }
}

impl MemberGateway {
    pub(crate) fn new(number: u16, group: Group, network: TcpNetwork, local: LocalLeader) -> Self {
        Self {
            coordinator: Coordinator::new(network.clone()),
            number,
            group,
            network,
            local,
            state: watch::Sender::new(State::Unregistered),
        }
    }

    /// Registers with each new leader, until the gateway is closed.
    pub(crate) async fn run(self: Arc<Self>, database: Database) {
        let follow = async {
            loop {
                if let Some((term, leader)) = self.find_leader() {
                    let replaced = async {
                        while self
                            .find_leader()
                            .is_some_and(|(current, _)| current == term)
                        {
                            sleep(POLL_INTERVAL).await;
                        }
                    };
                    tokio::select! {
                        () = self.run_epoch(Arc::new(leader), &database) => {}
                        () = replaced => {}
                    }
                }
                self.set_state(State::Unregistered);
                sleep(POLL_INTERVAL).await;
            }
        };
        let mut state = self.state.subscribe();
        tokio::select! {
            () = follow => {}
            () = self.log_outages() => {}
            _ = state.wait_for(|state| matches!(state, State::Closed)) => {}
        }
    }

    /// Reports whether a leader with a majority has responded a moment ago.
    pub(crate) fn is_registered(&self) -> bool {
        matches!(*self.state.borrow(), State::Registered(..))
    }

    /// Logs each time that this member has no leader for long, until the future is dropped.
    async fn log_outages(&self) {
        let mut state = self.state.subscribe();
        let is_registered = |state: &State| matches!(state, State::Registered(..));
        // The waits cannot fail: `self` has the sender.
        loop {
            let _ = state.wait_for(|state| !is_registered(state)).await;
            if timeout(LEADER_TIMEOUT, state.wait_for(is_registered))
                .await
                .is_err()
            {
                warn!(
                    member = self.number,
                    "no leader for {LEADER_TIMEOUT:?}: the cluster has no quorum, or this member is partitioned"
                );
                let _ = state.wait_for(is_registered).await;
            }
        }
    }

    /// Returns the term and the leader, as far as this member knows.
    fn find_leader(&self) -> Option<(u64, Peer)> {
        let mut status = self.group.status();
        let id = status.leader?;
        let member = status.members.remove(&id)?;
        Some((status.term, Peer { id, member }))
    }

    /// Begins an epoch, and keeps it alive until it fails.
    async fn run_epoch(&self, leader: Arc<Peer>, database: &Database) {
        let mut deadline = Instant::now() + KEEP_ALIVE_TIMEOUT;
        let registered = timeout_at(deadline, self.send(&leader, Message::Register));
        let Ok(Ok(Reply::Registered(epoch))) = registered.await else {
            return;
        };
        self.set_state(State::Registered(epoch, Arc::clone(&leader)));
        if leader.id != member_id(self.number) {
            info!(member = self.number, leader = %leader.id, "registered with the leader");
        }
        loop {
            let sent_at = Instant::now();
            let reply = timeout_at(deadline, self.send_in(epoch, Message::KeepAlive(epoch)));
            let Ok(Ok(Reply::Notifications(notifications))) = reply.await else {
                return;
            };
            database.deliver_notifications(&notifications);
            deadline = sent_at + KEEP_ALIVE_TIMEOUT;
        }
    }

    /// Changes the state, unless the gateway is closed. Returns the epoch that this ends, with its leader.
    fn set_state(&self, new: State) -> Option<(Epoch, Arc<Peer>)> {
        let mut ended = None;
        self.state.send_if_modified(|state| {
            if let (State::Closed, _) | (State::Unregistered, State::Unregistered) = (&*state, &new)
            {
                return false;
            }
            if let State::Registered(epoch, leader) = std::mem::replace(state, new) {
                ended = Some((epoch, leader));
            }
            true
        });
        ended
    }

    /// Ends an epoch, if it is the current one. [`Self::run`] begins the next one.
    fn end_epoch(&self, epoch: Epoch) {
        self.state.send_if_modified(|state| {
            let is_current = state.leader_of(epoch).is_some();
            if is_current {
                *state = State::Unregistered;
            }
            is_current
        });
    }

    /// Fails all requests from now on, and releases the locks of this member.
    pub(crate) async fn close(&self) {
        if let Some((epoch, leader)) = self.set_state(State::Closed) {
            let unregistered = self.send(&leader, Message::Unregister(epoch));
            // Otherwise, the epoch expires.
            let _ = timeout(UNREGISTER_TIMEOUT, unregistered).await;
        }
    }

    async fn send(&self, leader: &Peer, message: Message) -> Result<Reply, CallError> {
        if leader.id == member_id(self.number) {
            return Ok(self.local.on_message(self.number, message).await);
        }
        let class = message.class();
        let encoded =
            borsh::to_vec(&Forwarded::Leader(message)).map_err(|_| CallError::TooLarge)?;
        if encoded.len() > FORWARDED_BYTES_MAX {
            return Err(CallError::TooLarge);
        }
        let reply = self.network.forward(leader.clone(), class, encoded).await;
        let reply = reply.and_then(|reply| borsh::from_slice(&reply));
        reply.map_err(|_| CallError::EpochEnded)
    }

    /// Sends a message of an epoch. Ends the epoch if there is no reply.
    async fn send_in(&self, epoch: Epoch, message: Message) -> Result<Reply, CallError> {
        let leader = self.state.borrow().leader_of(epoch).cloned();
        let leader = leader.ok_or(CallError::EpochEnded)?;
        let reply = if leader.id == member_id(self.number) {
            // A commit must not be dropped. The leader completes all requests when the epoch ends there.
            self.send(&leader, message).await
        } else {
            let reply = self.until_ended(epoch, self.send(&leader, message)).await;
            reply.unwrap_or(Err(CallError::EpochEnded))
        };
        if let Ok(Reply::Ended) | Err(CallError::EpochEnded) = reply {
            self.end_epoch(epoch);
            return Err(CallError::EpochEnded);
        }
        reply
    }

    /// Waits for a future; returns `None` if the epoch ends first.
    async fn until_ended<T>(&self, epoch: Epoch, future: impl Future<Output = T>) -> Option<T> {
        let mut state = self.state.subscribe();
        tokio::select! {
            biased;
            output = future => Some(output),
            _ = state.wait_for(|state| state.leader_of(epoch).is_none()) => None,
        }
    }

    /// Waits until this member has applied an entry. Returns `false` if the epoch ends first.
    async fn wait_until_applied(&self, epoch: Epoch, index: u64) -> Result<bool, Unavailable> {
        let applied = timeout(APPLY_TIMEOUT, self.group.wait_until_applied(index));
        match self.until_ended(epoch, applied).await {
            Some(applied) => applied.map(|()| true).map_err(|_| Unavailable::Lagging),
            None => Ok(false),
        }
    }

    async fn wait_for_epoch(&self, deadline: Instant) -> Result<Epoch, Unavailable> {
        let mut state = self.state.subscribe();
        let known = state.wait_for(|state| !matches!(state, State::Unregistered));
        match timeout_at(deadline, known).await {
            Ok(Ok(state)) => match *state {
                State::Registered(epoch, _) => Ok(epoch),
                State::Unregistered | State::Closed => Err(Unavailable::NoLeader),
            },
            _ => Err(Unavailable::NoLeader),
        }
    }
}

impl Gateway for MemberGateway {
    fn task_dispatcher(&self) -> Box<dyn TaskDispatcher> {
        Box::new(
            self.coordinator
                .select_participants(self.number, self.group.status()),
        )
    }

    fn epoch(&self) -> BoxFuture<'_, Result<Epoch, Unavailable>> {
        self.wait_for_epoch(Instant::now() + LEADER_TIMEOUT).boxed()
    }

    fn wait_for_end(&self, epoch: Epoch) -> BoxFuture<'_, ()> {
        let never = std::future::pending::<()>();
        self.until_ended(epoch, never).map(drop).boxed()
    }

    fn wait_for_read(&self) -> BoxFuture<'_, Result<(), Unavailable>> {
        async {
            let deadline = Instant::now() + LEADER_TIMEOUT;
            loop {
                let epoch = self.wait_for_epoch(deadline).await?;
                let reply = self.send_in(epoch, Message::ReadIndex(epoch)).await;
                if let Ok(Reply::ReadIndex(index)) = reply
                    && self.wait_until_applied(epoch, index).await?
                {
                    return Ok(());
                }
                self.end_epoch(epoch);
            }
        }
        .boxed()
    }

    fn call(&self, epoch: Epoch, request: Request) -> BoxFuture<'_, Result<Response, CallError>> {
        async move {
            let takes_locks = request.takes_locks();
            let reply = self
                .send_in(epoch, Message::Session(epoch, request))
                .await?;
            if let Reply::Session { response, index } = reply
                && (!takes_locks || self.wait_until_applied(epoch, index).await == Ok(true))
            {
                return Ok(response);
            }
            self.end_epoch(epoch);
            Err(CallError::EpochEnded)
        }
        .boxed()
    }
}
