//! The [`Leader`]: registers the gateways of all members, and handles their messages.
//!
//! Invariants:
//! - a member has one epoch at a time;
//! - the locks of an epoch are released only after its last commit has completed;
//! - each registration applies a no-op entry as a barrier. So every earlier command of the member is then applied
//!   or never will be, and the member can look up which.
//!
//! Failure model: a gateway that crashes or is cut off sends no keep-alive messages, and its epoch expires.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pyralog_members::SERVICE_BYTES_MAX;
use pyralog_raft::Group;
use pyralog_session::{Database, Epoch, LeaderService, PeerNotification, Request};
use tokio::sync::{Notify, RwLock, watch};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::message::{Message, Reply};
use crate::raft_log::RaftLog;

/// Time without a keep-alive message after which an epoch expires. Too low: transactions fail if the members are
/// very busy. Too high: the locks of a member that has crashed block others for long.
pub(crate) const EPOCH_TIMEOUT: Duration = Duration::from_secs(4);
/// Time that a keep-alive message waits for notifications. Too low: more messages. Too high: epochs expire.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_millis(250);
/// Number of notifications for a member above which further commits with notifications wait. Too low: they wait
/// often. Too high: a slow member takes much memory.
const QUEUE_LENGTH_MAX: usize = 10_000;
/// Time that a leader that stops waits for the transactions of other members. Too low: they fail. Too high: a long
/// one delays all new ones.
const LOCK_DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval at which the leader polls full queues, and locks while it drains.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// State of this member for one period of leadership.
pub(crate) struct Leader {
    /// Number of this member.
    number: u16,
    database: Database,
    service: LeaderService,
    log: Arc<RaftLog>,
    group: Group,
    /// Registrations by the numbers of their members.
    gateways: Mutex<BTreeMap<u16, Arc<Registration>>>,
    /// Held while an epoch begins or ends. `false` once the leadership has ended.
    is_open: tokio::sync::Mutex<bool>,
    /// Whether new transactions wait for the next leader.
    is_draining: AtomicBool,
}

/// Epoch of a gateway.
struct Registration {
    epoch: Epoch,
    has_ended: watch::Sender<bool>,
    /// Held shared by each request in flight.
    requests: RwLock<()>,
    last_contact: Mutex<Instant>,
    notifications: Mutex<VecDeque<PeerNotification>>,
    has_notifications: Notify,
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Leader {
    pub(crate) fn new(
        number: u16,
        database: Database,
        service: LeaderService,
        log: Arc<RaftLog>,
        group: Group,
    ) -> Self {
        Self {
            number,
            database,
            service,
            log,
            group,
            gateways: Mutex::default(),
            is_open: tokio::sync::Mutex::new(true),
            is_draining: AtomicBool::new(false),
        }
    }

    /// Handles a message of the gateway on a member. Returns `None` if the epoch or the leadership has ended.
    async fn handle(&self, member: u16, message: Message) -> Option<Reply> {
        let epoch = match &message {
            Message::Register => return self.register(member).await.map(Reply::Registered),
            Message::Unregister(epoch)
            | Message::KeepAlive(epoch)
            | Message::ReadIndex(epoch)
            | Message::Session(epoch, _) => *epoch,
        };
        let gateway = lock(&self.gateways).get(&member).cloned();
        let gateway = gateway.filter(|gateway| gateway.epoch == epoch)?;
        if let Message::Unregister(_) = message {
            let _open = self.is_open.lock().await;
            self.end_epoch(member, &gateway).await;
            return None;
        }
        let _in_flight = gateway.requests.read().await;
        if *gateway.has_ended.borrow() {
            return None;
        }
        // So no epoch is extended, and nothing is read, after the election of another leader.
        if !gateway.until_ended(self.log.wait_for_lease()).await? {
            return None;
        }
        match message {
            Message::KeepAlive(_) => gateway.until_ended(gateway.keep_alive()).await,
            Message::ReadIndex(_) if member == self.number => {
                Some(Reply::ReadIndex(self.group.local_read_index()))
            }
            Message::ReadIndex(_) => Some(Reply::ReadIndex(self.group.commit_index())),
            Message::Session(_, request)
                if request.takes_first_locks() && self.is_draining.load(Ordering::Relaxed) =>
            {
                gateway.until_ended(std::future::pending()).await
            }
            Message::Session(_, request) if request.is_commit() => {
                if !request.notifications.is_empty() {
                    gateway.until_ended(self.wait_for_queues()).await?;
                }
                self.on_request(member, request).await
            }
            Message::Session(_, request) => {
                gateway
                    .until_ended(self.on_request(member, request))
                    .await?
            }
            Message::Register | Message::Unregister(_) => None,
        }
    }

    async fn on_request(&self, member: u16, mut request: Request) -> Option<Reply> {
        let notifications = std::mem::take(&mut request.notifications);
        let response = self.service.handle(&self.database, member, request);
        let response = response.await.ok()?;
        if response.is_success() && !notifications.is_empty() {
            let gateways = lock(&self.gateways);
            for (_, gateway) in gateways.iter().filter(|(other, _)| **other != member) {
                lock(&gateway.notifications).extend(notifications.iter().cloned());
                gateway.has_notifications.notify_one();
            }
        }
        // A transaction releases its locks only after its commit is applied here.
        let index = self.group.applied_index();
        Some(Reply::Session { response, index })
    }

    /// Waits until all members have room for more notifications, or their epochs have expired.
    async fn wait_for_queues(&self) {
        let is_full = |gateway: &Arc<Registration>| {
            !*gateway.has_ended.borrow() && lock(&gateway.notifications).len() >= QUEUE_LENGTH_MAX
        };
        while lock(&self.gateways).values().any(is_full) {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn register(&self, member: u16) -> Option<Epoch> {
        let is_open = self.is_open.lock().await;
        if !*is_open {
            return None;
        }
        let previous = lock(&self.gateways).get(&member).cloned();
        if let Some(previous) = previous {
            self.end_epoch(member, &previous).await;
        }
        self.log.apply_earlier_commands().await.ok()?;
        let epoch = Epoch::new(getrandom::u64().ok()?);
        let registration = Registration {
            epoch,
            has_ended: watch::Sender::new(false),
            requests: RwLock::default(),
            last_contact: Mutex::new(Instant::now()),
            notifications: Mutex::default(),
            has_notifications: Notify::new(),
        };
        lock(&self.gateways).insert(member, Arc::new(registration));
        Some(epoch)
    }

    /// Ends an epoch, unless a later one has replaced it. The caller holds [`Self::is_open`].
    async fn end_epoch(&self, member: u16, gateway: &Registration) {
        gateway.has_ended.send_replace(true);
        let _no_requests = gateway.requests.write().await;
        let mut gateways = lock(&self.gateways);
        let current = gateways.get(&member);
        if current.is_some_and(|current| current.epoch == gateway.epoch) {
            gateways.remove(&member);
            drop(gateways);
            self.service.release_member(member);
        }
    }

    /// Ends the epochs of silent gateways, until the future is dropped.
    pub(crate) async fn expire_epochs(&self) {
        loop {
            sleep(KEEP_ALIVE_INTERVAL).await;
            let _open = self.is_open.lock().await;
            let gateways = lock(&self.gateways).clone();
            for (member, gateway) in gateways {
                if lock(&gateway.last_contact).elapsed() > EPOCH_TIMEOUT {
                    warn!(
                        peer = member,
                        "releasing the locks of a member that does not respond"
                    );
                    self.end_epoch(member, &gateway).await;
                }
            }
        }
    }

    /// Blocks new transactions, and waits for those that hold locks. So neither fail when the leader steps down.
    pub(crate) async fn drain(&self) {
        self.is_draining.store(true, Ordering::Relaxed);
        let start = Instant::now();
        loop {
            // Also lets requests that have passed the check acquire their locks.
            sleep(POLL_INTERVAL).await;
            if !self.service.has_transactions() || start.elapsed() > LOCK_DRAIN_TIMEOUT {
                return;
            }
        }
    }

    /// Ends all epochs. Afterwards, no request is in flight.
    pub(crate) async fn close(&self) {
        let mut is_open = self.is_open.lock().await;
        *is_open = false;
        let gateways = lock(&self.gateways).clone();
        for (member, gateway) in gateways {
            self.end_epoch(member, &gateway).await;
        }
    }
}

impl Registration {
    /// Waits for a future; returns `None` if the epoch ends first.
    async fn until_ended<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        let mut has_ended = self.has_ended.subscribe();
        tokio::select! {
            biased;
            output = future => Some(output),
            _ = has_ended.wait_for(|has_ended| *has_ended) => None,
        }
    }

    /// Extends the epoch, and returns as many notifications as fit into a reply.
    async fn keep_alive(&self) -> Reply {
        *lock(&self.last_contact) = Instant::now();
        if lock(&self.notifications).is_empty() {
            // Usually, there are none.
            let _ = timeout(KEEP_ALIVE_INTERVAL, self.has_notifications.notified()).await;
        }
        let mut queue = lock(&self.notifications);
        let mut bytes = 0;
        let fitting = queue.iter().take_while(|notification| {
            bytes += borsh::object_length(notification).unwrap_or(0);
            bytes < SERVICE_BYTES_MAX / 2
        });
        let count = fitting.count();
        Reply::Notifications(queue.drain(..count).collect())
    }
}

/// The [`Leader`], while this member leads the cluster. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct LocalLeader(Arc<Mutex<Option<Arc<Leader>>>>);

impl LocalLeader {
    pub(crate) fn set(&self, leader: Option<Arc<Leader>>) {
        *lock(&self.0) = leader;
    }

    pub(crate) fn get(&self) -> Option<Arc<Leader>> {
        lock(&self.0).clone()
    }

    /// Handles a message of the gateway on a member, which may be this one.
    pub(crate) async fn on_message(&self, member: u16, message: Message) -> Reply {
        let Some(leader) = self.get() else {
            return Reply::Ended;
        };
        leader.handle(member, message).await.unwrap_or(Reply::Ended)
    }
}
