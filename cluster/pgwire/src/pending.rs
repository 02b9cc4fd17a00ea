//! Connections without a session: those that log in, cancel a statement, or close.
//!
//! The server never refuses a new connection because of them. At the limit, it closes the oldest one of the client
//! that has most. So silent or slow connections block neither logins nor cancel requests, even from their own address.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, PoisonError};

use pyralog_io::listener::client_prefix;
use tokio::sync::oneshot;

/// Bounded set of connections without a session.
pub(crate) struct PendingConnections {
    count_max: usize,
    /// Connections from the oldest to the newest. Dropping a sender evicts its connection.
    entries: Mutex<Vec<(IpAddr, oneshot::Sender<()>)>>,
}

/// Future that completes when its connection must close. Dropping it leaves the set.
pub(crate) type Eviction = oneshot::Receiver<()>;

impl PendingConnections {
    pub(crate) fn new(count_max: usize) -> Self {
        Self {
            count_max,
            entries: Mutex::default(),
        }
    }

    /// Adds a connection, and evicts another one if there are too many.
    pub(crate) fn add(&self, address: IpAddr) -> Eviction {
        let (sender, eviction) = oneshot::channel();
        let mut entries = self.entries.lock().unwrap_or_else(PoisonError::into_inner);
        entries.retain(|(_, sender)| !sender.is_closed());
        entries.push((client_prefix(address), sender));
        if entries.len() > self.count_max {
            // Count and oldest connection of each client.
            let mut clients = BTreeMap::new();
            for (index, (client, _)) in entries.iter().enumerate() {
                clients
                    .entry(*client)
                    .or_insert((0_usize, Reverse(index)))
                    .0 += 1;
            }
            if let Some((_, Reverse(oldest))) = clients.into_values().max() {
                entries.remove(oldest);
            }
        }
        eviction
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::error::TryRecvError;

    use super::*;

    #[test]
    fn client_with_most_connections_loses_its_oldest() {
        let pending = PendingConnections::new(3);
        let evictions = [1, 2, 2, 2, 3].map(|host| pending.add([192, 0, 2, host].into()));
        let is_evicted =
            evictions.map(|mut eviction| eviction.try_recv() == Err(TryRecvError::Closed));
        assert_eq!(is_evicted, [false, true, true, false, false]);
    }
}
