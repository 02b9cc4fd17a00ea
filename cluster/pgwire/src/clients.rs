//! Open connections, and the keys that cancel their statements.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::interrupt::{Cause, Interrupt};

/// Interrupts of all connections, by the process ids that clients know.
#[derive(Debug, Default)]
pub(crate) struct Registry {
    /// High bits of all process ids.
    prefix: i32,
    next_process_id: AtomicI32,
    entries: Mutex<BTreeMap<i32, (i32, Interrupt)>>,
}

/// Registered connection, until it is dropped.
#[derive(Debug)]
pub(crate) struct Registration {
    registry: Arc<Registry>,
    pub(crate) process_id: i32,
    pub(crate) secret: i32,
    pub(crate) interrupt: Interrupt,
}

/// Bits of a process id that count the connections of a server.
const COUNTER_BITS: u32 = 21;

impl Registry {
    pub(crate) fn new(server_number: u16) -> Self {
        Self {
            prefix: (i32::from(server_number) << COUNTER_BITS) & i32::MAX,
            ..Self::default()
        }
    }

    pub(crate) fn register(self: &Arc<Self>) -> Result<Registration, getrandom::Error> {
        let mut secret = [0; 4];
        getrandom::fill(&mut secret)?;
        let secret = i32::from_be_bytes(secret);
        let interrupt = Interrupt::default();
        let mut entries = lock(&self.entries);
        // After 2²¹ connections, some of the first may still be open.
        let process_id = loop {
            let count = self.next_process_id.fetch_add(1, Ordering::Relaxed);
            let process_id = self.prefix | (count & ((1 << COUNTER_BITS) - 1));
            if process_id != 0 && !entries.contains_key(&process_id) {
                break process_id;
            }
        };
        entries.insert(process_id, (secret, interrupt.clone()));
        Ok(Registration {
            registry: Arc::clone(self),
            process_id,
            secret,
            interrupt,
        })
    }

    /// Cancels the running statement of a connection, if the secret is right.
    pub(crate) fn cancel(&self, process_id: i32, secret: i32) {
        match lock(&self.entries).get(&process_id) {
            Some((expected, interrupt)) if *expected == secret => interrupt.cancel(),
            _ => tracing::debug!(process_id, "ignored a cancel request with a wrong key"),
        }
    }

    /// Tells all connections to end.
    pub(crate) fn shut_down(&self) {
        for (_, interrupt) in lock(&self.entries).values() {
            interrupt.raise(Cause::Shutdown);
        }
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        lock(&self.registry.entries).remove(&self.process_id);
    }
}

/// Locks a map that is consistent between any two statements, even after a panic.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cancel_needs_the_secret() {
        let registry = Arc::new(Registry::default());
        let client = registry.register().unwrap();
        registry.cancel(client.process_id, !client.secret);
        assert!(client.interrupt.check().is_ok());
        registry.cancel(client.process_id, client.secret);
        assert!(client.interrupt.check().is_err());
        drop(client);
        assert!(lock(&registry.entries).is_empty());
    }
}
