//! `LISTEN` and `NOTIFY`: short messages between sessions.
//!
//! A transaction collects these commands, and they run after its commit: first the changes of its own
//! channels, then its notifications. Clients receive them outside of transaction blocks.
//!
//! Invariant: a listener gets the notifications of a transaction in their order, without duplicates.
//!
//! Failure model: notifications are not stored. A client that was disconnected has missed them. In a cluster, the
//! leader relays them to the other members, and a failover ends the sessions that listen.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pyralog_pgwire::session::Notification;
use pyralog_sql::catalog::Name;
use pyralog_types::{MemoryPool, PoolShare, SqlError, SqlState};
use tokio::sync::Notify;

use crate::context::Client;
use crate::leader::PeerNotification;

/// Maximum length of a payload, as in `PostgreSQL`.
const PAYLOAD_BYTES_MAX: usize = 7_999;
/// Notifications of a transaction, and those that a client has not received yet. Too low: `NOTIFY` fails
/// while a client is in a long transaction. Too high: such clients take much memory.
const QUEUE_LENGTH_MAX: usize = 10_000;
/// Notifications that a connection takes at a time. Too low: more calls. Too high: each listener copies much.
const BATCH_LENGTH_MAX: usize = 16;
/// Estimated size of a channel, and of a notification without its payload.
const ENTRY_BYTES: usize = 256;

/// Command that runs after the commit.
#[derive(Debug)]
pub(crate) enum ChannelCommand {
    Listen(Name, PoolShare),
    /// All channels without a name.
    Unlisten(Option<Name>),
    Notify(Arc<QueuedNotification>),
}

/// Notification that all its listeners share.
#[derive(Debug)]
pub(crate) struct QueuedNotification {
    content: PeerNotification,
    _memory: PoolShare,
}

/// Notifications for a session.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    queue: Mutex<VecDeque<Arc<QueuedNotification>>>,
    signal: Arc<Notify>,
}

/// Sessions that listen, by their process ids.
#[derive(Debug, Default)]
pub(crate) struct Notifications(Mutex<BTreeMap<i32, Listener>>);

#[derive(Debug)]
struct Listener {
    channels: BTreeMap<String, PoolShare>,
    inbox: Arc<Inbox>,
}

impl Listener {
    fn receive(&self, notification: &Arc<QueuedNotification>) {
        if self.channels.contains_key(&notification.content.channel) {
            self.inbox.queue().push_back(Arc::clone(notification));
            self.inbox.signal.notify_one();
        }
    }
}

impl QueuedNotification {
    fn new(content: PeerNotification, pool: &MemoryPool) -> Result<Arc<Self>, SqlError> {
        // The commit sends a copy to the leader.
        let memory = pool.reserve(ENTRY_BYTES + 2 * content.payload.len())?;
        Ok(Arc::new(Self {
            content,
            _memory: memory,
        }))
    }
}

impl ChannelCommand {
    pub(crate) fn listen(channel: &Name, client: &Client) -> Result<Self, SqlError> {
        Ok(Self::Listen(
            channel.clone(),
            client.memory.reserve(ENTRY_BYTES)?,
        ))
    }

    /// Creates a notification, if there is room for it after the other commands of its transaction.
    pub(crate) fn notify(
        channel: &Name,
        payload: String,
        commands: &[Self],
        client: &Client,
    ) -> Result<Self, SqlError> {
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(SqlError::parameter("payload string too long"));
        }
        check_command_count(commands.len())?;
        for listener in client.database.notifications().listeners().values() {
            check_command_count(listener.inbox.queue().len())?;
        }
        let content = PeerNotification {
            process_id: client.process_id,
            channel: channel.to_string(),
            payload,
        };
        QueuedNotification::new(content, &client.memory).map(Self::Notify)
    }
}

/// Checks that a transaction or inbox has room for another entry.
pub(crate) fn check_command_count(count: usize) -> Result<(), SqlError> {
    if count >= QUEUE_LENGTH_MAX {
        let message = "too many notifications in the NOTIFY queue";
        let hint = "A client that listens must end its transaction.";
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message).with_hint(hint));
    }
    Ok(())
}

fn distinct_notifications(
    commands: &[ChannelCommand],
) -> impl Iterator<Item = &Arc<QueuedNotification>> {
    let mut seen = BTreeSet::new();
    commands.iter().filter_map(move |command| match command {
        ChannelCommand::Notify(queued)
            if seen.insert((&queued.content.channel, &queued.content.payload)) =>
        {
            Some(queued)
        }
        _ => None,
    })
}

/// Returns the notifications of a transaction, without duplicates.
pub(crate) fn collect_notifications(commands: &[ChannelCommand]) -> Vec<PeerNotification> {
    distinct_notifications(commands)
        .map(|queued| queued.content.clone())
        .collect()
}

impl Inbox {
    fn queue(&self) -> MutexGuard<'_, VecDeque<Arc<QueuedNotification>>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn take(&self) -> Vec<Notification> {
        let mut queue = self.queue();
        let count = queue.len().min(BATCH_LENGTH_MAX);
        queue
            .drain(..count)
            .map(|queued| {
                let PeerNotification {
                    process_id,
                    channel,
                    payload,
                } = queued.content.clone();
                Notification {
                    process_id,
                    channel,
                    payload,
                }
            })
            .collect()
    }

    pub(crate) fn signal(&self) -> Arc<Notify> {
        Arc::clone(&self.signal)
    }
}

impl Notifications {
    fn listeners(&self) -> MutexGuard<'_, BTreeMap<i32, Listener>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Runs the commands of a transaction that has committed. Returns whether the session listens afterwards.
    pub(crate) fn run(
        &self,
        commands: Vec<ChannelCommand>,
        process_id: i32,
        inbox: &Arc<Inbox>,
    ) -> bool {
        let notifications: Vec<_> = distinct_notifications(&commands).cloned().collect();
        let mut listeners = self.listeners();
        for command in commands {
            match command {
                ChannelCommand::Listen(channel, memory) => {
                    let listener = listeners.entry(process_id).or_insert_with(|| Listener {
                        channels: BTreeMap::new(),
                        inbox: Arc::clone(inbox),
                    });
                    listener.channels.insert(channel.to_string(), memory);
                }
                ChannelCommand::Unlisten(None) => {
                    listeners.remove(&process_id);
                }
                ChannelCommand::Unlisten(Some(channel)) => {
                    if let Some(listener) = listeners.get_mut(&process_id) {
                        listener.channels.remove(&*channel);
                    }
                }
                ChannelCommand::Notify(..) => {}
            }
        }
        for listener in listeners.values() {
            for notification in &notifications {
                listener.receive(notification);
            }
        }
        let own = listeners.get(&process_id);
        own.is_some_and(|listener| !listener.channels.is_empty())
    }

    /// Delivers notifications from other members. Their senders have committed already, so listeners whose queue
    /// is full are removed instead. Returns their process ids.
    pub(crate) fn deliver(
        &self,
        notifications: &[PeerNotification],
        pool: &MemoryPool,
    ) -> Vec<i32> {
        let (mut listeners, mut removed) = (self.listeners(), Vec::new());
        for notification in notifications {
            let queued = QueuedNotification::new(notification.clone(), pool);
            let full = listeners.extract_if(.., |_, listener| {
                let Ok(queued) = &queued else {
                    return listener.channels.contains_key(&notification.channel);
                };
                listener.receive(queued);
                listener.inbox.queue().len() > 2 * QUEUE_LENGTH_MAX
            });
            removed.extend(full.map(|(process_id, _)| process_id));
        }
        removed
    }

    /// Removes a session that has ended.
    pub(crate) fn remove(&self, process_id: i32) {
        self.listeners().remove(&process_id);
    }
}
