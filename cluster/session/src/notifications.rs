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
use pyralog_types::{SqlError, SqlState};
use tokio::sync::Notify;

use crate::leader::PeerNotification;

/// Maximum length of a payload, as in `PostgreSQL`.
const PAYLOAD_BYTES_MAX: usize = 7_999;
/// Notifications of a transaction, and those that a client has not received yet. Too low: `NOTIFY` fails
/// while a client is in a long transaction. Too high: such clients take much memory.
const QUEUE_LENGTH_MAX: usize = 10_000;

/// Command that runs after the commit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChannelCommand {
    Listen(Name),
    /// All channels without a name.
    Unlisten(Option<Name>),
    /// Channel and payload.
    Notify(Name, String),
}

/// Notifications for a session.
#[derive(Debug, Default)]
pub(crate) struct Inbox {
    queue: Mutex<VecDeque<Notification>>,
    signal: Arc<Notify>,
}

/// Sessions that listen, by their process ids.
#[derive(Debug, Default)]
pub(crate) struct Notifications(Mutex<BTreeMap<i32, Listener>>);

#[derive(Debug)]
struct Listener {
    channels: BTreeSet<Name>,
    inbox: Arc<Inbox>,
}

impl Listener {
    fn receive(&self, notifications: &[PeerNotification]) {
        for notification in notifications {
            let channel = Name::new(&notification.channel);
            if channel.is_ok_and(|channel| self.channels.contains(&channel)) {
                self.inbox.queue().push_back(Notification {
                    process_id: notification.process_id,
                    channel: notification.channel.clone(),
                    payload: notification.payload.clone(),
                });
                self.inbox.signal.notify_one();
            }
        }
    }
}

/// Returns the notifications of a transaction, without duplicates.
pub(crate) fn collect_notifications(
    commands: &[ChannelCommand],
    process_id: i32,
) -> Vec<PeerNotification> {
    let mut seen = BTreeSet::new();
    let notifications = commands.iter().filter_map(|command| match command {
        ChannelCommand::Notify(channel, payload) if seen.insert((channel, payload)) => {
            Some(PeerNotification {
                process_id,
                channel: channel.to_string(),
                payload: payload.clone(),
            })
        }
        _ => None,
    });
    notifications.collect()
}

impl Inbox {
    fn queue(&self) -> MutexGuard<'_, VecDeque<Notification>> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn take(&self) -> Vec<Notification> {
        self.queue().drain(..).collect()
    }

    pub(crate) fn signal(&self) -> Arc<Notify> {
        Arc::clone(&self.signal)
    }
}

impl Notifications {
    fn listeners(&self) -> MutexGuard<'_, BTreeMap<i32, Listener>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Checks that there is room for another notification of a transaction.
    pub(crate) fn check_room(
        &self,
        payload: &str,
        commands: &[ChannelCommand],
    ) -> Result<(), SqlError> {
        if payload.len() > PAYLOAD_BYTES_MAX {
            let message = "payload string too long";
            return Err(SqlError::new(SqlState::INVALID_PARAMETER, message));
        }
        let listeners = self.listeners();
        let mut inboxes = listeners.values().map(|listener| &listener.inbox);
        if commands.len() >= QUEUE_LENGTH_MAX
            || inboxes.any(|inbox| inbox.queue().len() >= QUEUE_LENGTH_MAX)
        {
            let message = "too many notifications in the NOTIFY queue";
            let hint = "A client that listens must end its transaction.";
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message).with_hint(hint));
        }
        Ok(())
    }

    /// Runs the commands of a transaction that has committed. Returns whether the session listens afterwards.
    pub(crate) fn run(
        &self,
        commands: Vec<ChannelCommand>,
        process_id: i32,
        inbox: &Arc<Inbox>,
    ) -> bool {
        let notifications = collect_notifications(&commands, process_id);
        let mut listeners = self.listeners();
        for command in commands {
            match command {
                ChannelCommand::Listen(channel) => {
                    let listener = listeners.entry(process_id).or_insert_with(|| Listener {
                        channels: BTreeSet::new(),
                        inbox: Arc::clone(inbox),
                    });
                    listener.channels.insert(channel);
                }
                ChannelCommand::Unlisten(None) => {
                    listeners.remove(&process_id);
                }
                ChannelCommand::Unlisten(Some(channel)) => {
                    if let Some(listener) = listeners.get_mut(&process_id) {
                        listener.channels.remove(&channel);
                    }
                }
                ChannelCommand::Notify(..) => {}
            }
        }
        for listener in listeners.values() {
            listener.receive(&notifications);
        }
        let own = listeners.get(&process_id);
        own.is_some_and(|listener| !listener.channels.is_empty())
    }

    /// Delivers notifications from other members. Their senders have committed already, so listeners whose queue
    /// is full are removed instead. Returns their process ids.
    pub(crate) fn deliver(&self, notifications: &[PeerNotification]) -> Vec<i32> {
        let mut listeners = self.listeners();
        let full = listeners.extract_if(.., |_, listener| {
            listener.receive(notifications);
            listener.inbox.queue().len() > 2 * QUEUE_LENGTH_MAX
        });
        full.map(|(process_id, _)| process_id).collect()
    }

    /// Removes a session that has ended.
    pub(crate) fn remove(&self, process_id: i32) {
        self.listeners().remove(&process_id);
    }
}
