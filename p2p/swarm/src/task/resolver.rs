//! Resolves the names of the settings, at the start and whenever their addresses may have changed.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use super::Task;
use crate::address::{Host, PeerAddress};
use crate::dns::{DnsNames, HostName, PeerName};
use crate::peer_store::AddressSource;

/// Interval of lookups for a name that leads to no connection. Too low: traffic. Too high: a peer that has moved stays lost.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Interval of lookups for all other names.
const REFRESH_INTERVAL: Duration = Duration::from_mins(5);
/// Maximum number of names. Too high: a caller that keeps adding names causes more lookups.
const NAME_COUNT_MAX: usize = 1_024;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Name {
    Peer(PeerName, AddressSource),
    Own(HostName),
}

#[derive(Debug, Default)]
struct NameState {
    /// End of the last lookup.
    resolved_at: Option<Instant>,
    is_resolving: bool,
    has_failed: bool,
    addresses: Vec<PeerAddress>,
}

/// Names, and their lookups in progress.
#[derive(Debug)]
pub(super) struct Resolver {
    names: BTreeMap<Name, NameState>,
    lookups: JoinSet<(Name, io::Result<Vec<PeerAddress>>)>,
}

impl Resolver {
    pub(super) fn new(dns: DnsNames) -> Self {
        let bootstrap = dns
            .bootstrap_peers
            .into_iter()
            .map(|name| Name::Peer(name, AddressSource::Bootstrap));
        let persistent = dns
            .persistent_peers
            .into_iter()
            .map(|name| Name::Peer(name, AddressSource::Persistent));
        let names = bootstrap
            .chain(persistent)
            .chain(dns.external_addresses.into_iter().map(Name::Own));
        Self {
            names: names.map(|name| (name, NameState::default())).collect(),
            lookups: JoinSet::new(),
        }
    }
}

impl Task {
    /// Applies the lookups that have ended, and starts those that are due.
    pub(super) fn resolve_names(&mut self, now: Instant) {
        while let Some(Ok((name, result))) = self.resolver.lookups.try_join_next() {
            self.on_resolved(&name, result, now);
        }
        for name in self.shared.take_added_names() {
            if self.resolver.names.len() < NAME_COUNT_MAX {
                self.resolver.names.insert(
                    Name::Peer(name, AddressSource::Bootstrap),
                    NameState::default(),
                );
            }
        }
        let (peer, peer_store) = (self.shared.local_peer, self.shared.peer_store());
        for (name, state) in &mut self.resolver.names {
            let is_missed = match name {
                Name::Peer(PeerName::Host(other, _), AddressSource::Persistent) => {
                    *other != peer && !peer_store.connected.contains_key(other)
                }
                Name::Peer(..) => peer_store.connected.is_empty(),
                Name::Own(_) => false,
            };
            let interval = if is_missed || state.addresses.is_empty() {
                RETRY_INTERVAL
            } else {
                REFRESH_INTERVAL
            };
            if state.is_resolving || state.resolved_at.is_some_and(|last| now - last < interval) {
                continue;
            }
            state.is_resolving = true;
            let name = name.clone();
            self.resolver.lookups.spawn(async move {
                let result = match &name {
                    Name::Peer(name, _) => name.resolve().await,
                    Name::Own(host) => PeerName::Host(peer, host.clone()).resolve().await,
                };
                (name, result)
            });
        }
    }

    fn on_resolved(&mut self, name: &Name, result: io::Result<Vec<PeerAddress>>, now: Instant) {
        let Some(state) = self.resolver.names.get_mut(name) else {
            return;
        };
        (state.is_resolving, state.resolved_at) = (false, Some(now));
        let had_failed = std::mem::replace(&mut state.has_failed, result.is_err());
        let addresses = match (result, name) {
            (Ok(addresses), _) => addresses,
            (Err(_), _) if had_failed => return,
            (Err(error), Name::Peer(name, _)) => {
                return tracing::warn!("cannot resolve the peer {name}: {error}; retrying");
            }
            (Err(error), Name::Own(host)) => {
                return tracing::warn!(
                    "cannot resolve the external address {host}: {error}; retrying"
                );
            }
        };
        let before = std::mem::replace(&mut state.addresses, addresses.clone());
        let Name::Peer(_, source) = name else {
            let sockets = |addresses: &[PeerAddress]| -> Vec<SocketAddr> {
                addresses
                    .iter()
                    .map(|address| address.socket_address)
                    .collect()
            };
            return self.replace_external_addresses(&sockets(&before), &sockets(&addresses));
        };
        // The same addresses again must not reset the backoff.
        for address in addresses
            .iter()
            .rev()
            .filter(|address| !before.contains(address) && address.peer != self.shared.local_peer)
        {
            self.shared.operator_addresses().add(address.socket_address);
            let mut peer_store = self.shared.peer_store();
            peer_store
                .known_peers
                .add(*address, *source, self.shared.now());
            if *source == AddressSource::Persistent {
                let hosts = addresses
                    .iter()
                    .filter(|other| other.peer == address.peer)
                    .map(|other| Host::of(other.socket_address.ip()));
                peer_store
                    .resolved_hosts
                    .insert(address.peer, hosts.collect());
            }
        }
    }
}
