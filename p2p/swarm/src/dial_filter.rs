//! Dial filter: the addresses that this node may dial.
//!
//! Peers announce addresses, and libp2p dials those from Kademlia responses without a
//! check by this crate. So the check is here, in the transport: the node dials private
//! addresses only if the operator gave or allowed them.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use libp2p::Multiaddr;
use libp2p::core::transport::{
    DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};

use crate::address::{is_public, to_socket_address};
use crate::shared::Shared;

/// Maximum number of addresses that the operator adds while the node runs; the oldest is
/// evicted. Too low: an address that was added long ago is no longer dialled. Too high: a
/// caller that keeps adding addresses takes more memory.
const ADDED_ADDRESSES_MAX: usize = 1_024;

/// Addresses from the operator.
#[derive(Debug, Default)]
pub(crate) struct OperatorAddresses {
    /// From the settings.
    configured: BTreeSet<SocketAddr>,
    /// Added while the node runs.
    added: VecDeque<SocketAddr>,
}

impl OperatorAddresses {
    pub(crate) fn new(at_start: impl Iterator<Item = SocketAddr>) -> Self {
        Self {
            configured: at_start.collect(),
            added: VecDeque::new(),
        }
    }

    /// Adds an address.
    pub(crate) fn add(&mut self, at: SocketAddr) {
        if self.contains(at) {
            return;
        }
        if self.added.len() >= ADDED_ADDRESSES_MAX {
            self.added.pop_front();
        }
        self.added.push_back(at);
    }

    pub(crate) fn contains(&self, at: SocketAddr) -> bool {
        self.configured.contains(&at) || self.added.contains(&at)
    }
}

/// A transport that dials only permitted addresses.
pub(crate) struct DialFilter<T> {
    pub(crate) inner: T,
    /// Set if all addresses may be dialled.
    pub(crate) allows_private: bool,
    /// Set if the node may be behind NAT.
    pub(crate) has_nat_traversal: bool,
    /// Contains the addresses from the operator.
    pub(crate) shared: Arc<Shared>,
}

impl<T> DialFilter<T> {
    fn may_dial(&self, address: &Multiaddr) -> bool {
        let Some(at) = to_socket_address(address) else {
            return false;
        };
        self.allows_private || is_public(at.ip()) || self.shared.operator_addresses().contains(at)
    }
}

impl<T> Transport for DialFilter<T>
where
    T: Transport<Error = io::Error> + Unpin,
{
    type Output = T::Output;
    type Error = io::Error;
    type ListenerUpgrade = T::ListenerUpgrade;
    type Dial = T::Dial;

    fn listen_on(
        &mut self,
        id: ListenerId,
        address: Multiaddr,
    ) -> Result<(), TransportError<io::Error>> {
        self.inner.listen_on(id, address)
    }

    fn remove_listener(&mut self, id: ListenerId) -> bool {
        self.inner.remove_listener(id)
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        mut options: DialOpts,
    ) -> Result<T::Dial, TransportError<io::Error>> {
        if !self.may_dial(&address) {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        // With the listener's port, a closed connection would block the next one between
        // the same two nodes for a while. Only hole punching needs it.
        if !self.has_nat_traversal || self.shared.knows_own_address() {
            options.port_use = PortUse::New;
        }
        self.inner.dial(address, options)
    }

    fn poll(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<TransportEvent<T::ListenerUpgrade, io::Error>> {
        Pin::new(&mut self.inner).poll(context)
    }
}

#[cfg(test)]
mod tests {
    use pyralog_p2p::PeerId;
    use pyralog_primitives::PublicKey;

    use super::*;
    use crate::peer_store::PeerStore;
    use crate::settings::Clock;

    fn at(text: &str) -> SocketAddr {
        text.parse().unwrap()
    }

    #[test]
    fn added_addresses_are_bounded_and_do_not_evict_those_of_the_settings() {
        let mut addresses = OperatorAddresses::new([at("10.0.0.1:7")].into_iter());
        let port = |port| SocketAddr::from(([10, 0, 0, 2], port));
        let count = u16::try_from(ADDED_ADDRESSES_MAX).unwrap();
        for number in 0..count {
            addresses.add(port(number));
            addresses.add(port(number));
        }
        assert!((0..count).all(|number| addresses.contains(port(number))));
        addresses.add(port(count));
        assert!(!addresses.contains(port(0)) && addresses.contains(port(count)));
        assert!(addresses.contains(at("10.0.0.1:7")));
        assert_eq!(addresses.added.len(), ADDED_ADDRESSES_MAX);
    }

    #[test]
    fn private_addresses_are_dialled_only_for_the_operator() {
        let address = |text: &str| text.parse::<Multiaddr>().unwrap();
        let own = PeerId::new(PublicKey::new([1; 32]));
        let mut shared = Shared::new(own, Clock::system(), PeerStore::default());
        shared.operator_addresses = OperatorAddresses::new([at("10.0.0.1:7")].into_iter()).into();
        let mut dial_filter = DialFilter {
            inner: (),
            allows_private: false,
            has_nat_traversal: false,
            shared: Arc::new(shared),
        };
        assert!(dial_filter.may_dial(&address("/ip4/8.8.8.8/tcp/1")));
        assert!(dial_filter.may_dial(&address("/ip4/10.0.0.1/tcp/7")));
        assert!(!dial_filter.may_dial(&address("/ip4/10.0.0.1/tcp/8")));
        assert!(!dial_filter.may_dial(&address("/ip4/127.0.0.1/tcp/22")));
        dial_filter
            .shared
            .operator_addresses()
            .add(at("10.0.0.1:8"));
        assert!(dial_filter.may_dial(&address("/ip4/10.0.0.1/tcp/8")));
        dial_filter.allows_private = true;
        assert!(dial_filter.may_dial(&address("/ip4/127.0.0.1/tcp/22")));
        assert!(!dial_filter.may_dial(&address("/dns4/localhost/tcp/22")));
    }
}
