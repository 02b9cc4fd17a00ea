//! Clients that are connected: `pg_stat_activity`, `pg_cancel_backend`, `pg_terminate_backend`.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pyralog_pgwire::Interrupt;
use pyralog_sql::ConnectedClient;
use pyralog_sql::catalog::ObjectId;

use crate::database::now;
use crate::monitor::shown_text;
use crate::transaction::Transaction;

/// Row of `pg_stat_activity`, which its session updates and others read.
#[derive(Clone, Debug)]
pub(crate) struct Activity(Arc<Mutex<ConnectedClient>>);

impl Activity {
    pub(crate) fn new(client: ConnectedClient) -> Self {
        Self(Arc::new(Mutex::new(client)))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, ConnectedClient> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn on_statement(&self, text: &Arc<str>) {
        let (mut client, now) = (self.lock(), now().0);
        (client.state, client.state_changed_at) = ("active", now);
        (client.query, client.query_started_at) = (Arc::clone(text), Some(now));
        client.transaction_started_at.get_or_insert(now);
    }

    pub(crate) fn on_idle(&self, transaction: Option<&Transaction>) {
        let mut client = self.lock();
        client.state = match transaction {
            None => "idle",
            Some(open) if open.is_failed => "idle in transaction (aborted)",
            Some(_) => "idle in transaction",
        };
        client.state_changed_at = now().0;
        client.transaction_started_at = transaction.map(|open| open.time);
    }
}

/// Clients of a database by their process ids.
#[derive(Debug, Default)]
pub(crate) struct Clients(Mutex<BTreeMap<i32, (Activity, Interrupt)>>);

impl Clients {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<i32, (Activity, Interrupt)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, client: Activity, interrupt: Interrupt) {
        let process_id = client.lock().process_id;
        self.entries().insert(process_id, (client, interrupt));
    }

    pub(crate) fn remove(&self, process_id: i32) {
        self.entries().remove(&process_id);
    }

    pub(crate) fn list(&self) -> Vec<ConnectedClient> {
        let entries = self.entries();
        entries
            .values()
            .map(|(client, _)| {
                let client = client.lock().clone();
                ConnectedClient {
                    query: shown_text(&client.query).into(),
                    ..client
                }
            })
            .collect()
    }

    /// Returns the number of clients.
    pub(crate) fn total(&self) -> usize {
        self.entries().len()
    }

    /// Returns the role of a client.
    pub(crate) fn find_role(&self, process_id: i32) -> Option<ObjectId> {
        let entries = self.entries();
        entries
            .get(&process_id)
            .map(|(client, _)| client.lock().role)
    }

    /// Returns the number of clients of a role.
    pub(crate) fn count(&self, role: ObjectId) -> usize {
        let entries = self.entries();
        let own = entries
            .values()
            .filter(|(client, _)| client.lock().role == role);
        own.count()
    }

    /// Ends a session that has too many unread notifications.
    pub(crate) fn end_listener(&self, process_id: i32) {
        if let Some((_, interrupt)) = self.entries().get(&process_id) {
            interrupt.terminate_after_overflow();
        }
    }

    /// Stops the running statement of a client, or ends its session. Returns whether it exists.
    pub(crate) fn stop(&self, process_id: i32, is_end: bool) -> bool {
        let entries = self.entries();
        let interrupt = entries.get(&process_id).map(|(_, interrupt)| interrupt);
        match interrupt {
            Some(interrupt) if is_end => interrupt.terminate(),
            Some(interrupt) => interrupt.cancel(),
            None => {}
        }
        interrupt.is_some()
    }
}
