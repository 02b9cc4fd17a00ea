//! Clients that are connected: `pg_stat_activity`, `pg_cancel_backend`, `pg_terminate_backend`.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use pyralog_pgwire::Interrupt;
use pyralog_sql::ConnectedClient;
use pyralog_sql::catalog::ObjectId;

/// Clients of a database by their process ids.
#[derive(Debug, Default)]
pub(crate) struct Clients(Mutex<BTreeMap<i32, (ConnectedClient, Interrupt)>>);

impl Clients {
    fn entries(&self) -> MutexGuard<'_, BTreeMap<i32, (ConnectedClient, Interrupt)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, client: ConnectedClient, interrupt: Interrupt) {
        let process_id = client.process_id;
        self.entries().insert(process_id, (client, interrupt));
    }

    pub(crate) fn remove(&self, process_id: i32) {
        self.entries().remove(&process_id);
    }

    pub(crate) fn list(&self) -> Vec<ConnectedClient> {
        let entries = self.entries();
        entries.values().map(|(client, _)| client.clone()).collect()
    }

    /// Returns the number of clients.
    pub(crate) fn total(&self) -> usize {
        self.entries().len()
    }

    /// Returns the role of a client.
    pub(crate) fn find_role(&self, process_id: i32) -> Option<ObjectId> {
        let entries = self.entries();
        entries.get(&process_id).map(|(client, _)| client.role)
    }

    /// Returns the number of clients of a role.
    pub(crate) fn count(&self, role: ObjectId) -> usize {
        let entries = self.entries();
        let own = entries.values().filter(|(client, _)| client.role == role);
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
