//! Peer addresses: the public key of a node and its TCP address.
//!
//! The text form is `KEY@HOST:PORT` with the key in 64 hex digits. The node at that address
//! must hold the key, so an address cannot lead to another peer. The libp2p form
//! `/ip4/IP/tcp/PORT/p2p/ID` is accepted too, because genesis documents use it.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use pyralog_p2p::PeerId;
use pyralog_primitives::PublicKey;

use crate::key::{peer_id_from_libp2p, peer_id_to_libp2p};

/// Maximum number of characters of an invalid text that an error repeats. Too high: a
/// wrong file fills the screen.
const EXCERPT_CHARS_MAX: usize = 80;

/// A peer and its TCP address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PeerAddress {
    /// The peer.
    pub peer: PeerId,
    /// Its TCP address.
    pub socket_address: SocketAddr,
}

impl fmt::Display for PeerAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.peer.get(), self.socket_address)
    }
}

/// Error: the text is not a peer address.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{text:?} is not a peer address; write KEY@HOST:PORT, with the public key of the node in \
     64 hex digits, or /ip4/IP/tcp/PORT/p2p/ID"
)]
pub struct InvalidPeerAddress {
    /// The first characters of the text.
    pub text: String,
}

impl FromStr for PeerAddress {
    type Err = InvalidPeerAddress;

    fn from_str(text: &str) -> Result<Self, InvalidPeerAddress> {
        let parse = || {
            if text.starts_with('/') {
                return parse_multiaddr(&text.parse().ok()?);
            }
            let (key, at) = text.split_once('@')?;
            let key: PublicKey = key.parse().ok()?;
            let at: SocketAddr = at.parse().ok()?;
            (at.port() != 0).then_some(Self {
                peer: PeerId::new(key),
                socket_address: at,
            })
        };
        parse().ok_or_else(|| InvalidPeerAddress::new(text))
    }
}

impl InvalidPeerAddress {
    pub(crate) fn new(text: &str) -> Self {
        Self {
            text: text.chars().take(EXCERPT_CHARS_MAX).collect(),
        }
    }
}

/// Converts a multiaddress. Returns `None` if it names no peer, or no direct TCP address.
fn parse_multiaddr(address: &Multiaddr) -> Option<PeerAddress> {
    let Some(Protocol::P2p(id)) = address.iter().last() else {
        return None;
    };
    let (peer, at) = (peer_id_from_libp2p(&id)?, to_socket_address(address)?);
    Some(PeerAddress {
        peer,
        socket_address: at,
    })
}

/// Converts a socket address to a multiaddress without a peer id.
pub(crate) fn to_multiaddr(at: SocketAddr) -> Multiaddr {
    Multiaddr::from(at.ip()).with(Protocol::Tcp(at.port()))
}

/// Returns the address of a circuit through a relay.
pub(crate) fn to_circuit(relay: PeerAddress) -> Multiaddr {
    to_multiaddr(relay.socket_address)
        .with(Protocol::P2p(peer_id_to_libp2p(relay.peer)))
        .with(Protocol::P2pCircuit)
}

/// Returns the relay of a circuit, or `None` for any other address.
pub(crate) fn to_relay(address: &Multiaddr) -> Option<PeerAddress> {
    let length = address
        .iter()
        .position(|part| part == Protocol::P2pCircuit)?;
    parse_multiaddr(&address.iter().take(length).collect())
}

/// Returns the TCP address of a multiaddress, or `None` for any other transport and for
/// relayed addresses.
pub(crate) fn to_socket_address(address: &Multiaddr) -> Option<SocketAddr> {
    let mut parts = address.iter();
    let ip: IpAddr = match parts.next()? {
        Protocol::Ip4(ip) => ip.into(),
        Protocol::Ip6(ip) => ip.into(),
        _ => return None,
    };
    let Protocol::Tcp(port) = parts.next()? else {
        return None;
    };
    match parts.next() {
        None => {}
        Some(Protocol::P2p(_)) if parts.next().is_none() => {}
        Some(_) => return None,
    }
    (port != 0).then(|| SocketAddr::new(ip, port))
}

/// Reports whether an address is publicly routable. By default the node neither announces
/// other addresses nor accepts them from peers: a peer could make the node connect to
/// hosts behind its own firewall.
pub(crate) fn is_public(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => is_public_v4(ip),
        IpAddr::V6(ip) => is_public_v6(ip),
    }
}

fn is_public_v4(ip: Ipv4Addr) -> bool {
    let [first, second, third, _] = ip.octets();
    let is_shared = first == 100 && (64..128).contains(&second);
    let is_benchmark = first == 198 && (18..20).contains(&second);
    let is_protocol = first == 192 && second == 0 && third == 0;
    !(first == 0
        || first >= 224
        || ip.is_private()
        || ip.is_loopback()
        || ip.is_link_local()
        || ip.is_documentation()
        || is_shared
        || is_benchmark
        || is_protocol)
}

fn is_public_v6(ip: Ipv6Addr) -> bool {
    // 2000::/3 is the allocated space; 2001:db8::/32 of it is for documentation.
    let [first, second, ..] = ip.segments();
    first & 0xe000 == 0x2000 && !(first == 0x2001 && second == 0x0db8)
}

/// The addresses that one host typically controls: a single IPv4 address, or an IPv6 /64.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize,
)]
pub(crate) struct Host(IpAddr);

/// The addresses that one network operator typically controls: an IPv4 /24 or an IPv6
/// /48.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subnet(IpAddr);

impl Host {
    pub(crate) fn of(ip: IpAddr) -> Self {
        Self(masked(ip, 32, 64))
    }
}

impl Subnet {
    pub(crate) fn of(ip: IpAddr) -> Self {
        Self(masked(ip, 24, 48))
    }
}

fn masked(ip: IpAddr, v4_bits: u32, v6_bits: u32) -> IpAddr {
    match ip.to_canonical() {
        IpAddr::V4(ip) => Ipv4Addr::from_bits(ip.to_bits() & (u32::MAX << (32 - v4_bits))).into(),
        IpAddr::V6(ip) => Ipv6Addr::from_bits(ip.to_bits() & (u128::MAX << (128 - v6_bits))).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_text_round_trips() {
        let key = "ab".repeat(32);
        for at in ["127.0.0.1:26656", "[2a00::1]:1"] {
            let text = format!("{key}@{at}");
            let address: PeerAddress = text.parse().unwrap();
            assert_eq!(address.to_string(), text);
            assert_eq!(
                to_socket_address(&to_multiaddr(address.socket_address)),
                Some(address.socket_address)
            );
        }
        for wrong in ["", "127.0.0.1:1", "@127.0.0.1:1", "ab@127.0.0.1:1"] {
            assert!(wrong.parse::<PeerAddress>().is_err(), "{wrong}");
        }
        for at in ["127.0.0.1", "127.0.0.1:0", "example.org:1"] {
            assert!(format!("{key}@{at}").parse::<PeerAddress>().is_err());
        }
    }

    #[test]
    fn only_plain_tcp_addresses_are_accepted() {
        for text in [
            "/ip4/1.2.3.4/udp/1/quic-v1",
            "/ip4/1.2.3.4/tcp/1/ws",
            "/dns4/example.org/tcp/1",
            "/ip4/1.2.3.4/tcp/0",
            "/memory/1",
        ] {
            let address: Multiaddr = text.parse().unwrap();
            assert_eq!(to_socket_address(&address), None, "{text}");
        }
    }

    #[test]
    fn circuit_names_its_relay_and_is_no_direct_address() {
        let relay: PeerAddress = format!("{}@8.8.8.8:1", "ab".repeat(32)).parse().unwrap();
        let circuit = to_circuit(relay).with(Protocol::P2p(libp2p::PeerId::random()));
        assert_eq!(to_relay(&circuit), Some(relay));
        assert_eq!(to_socket_address(&circuit), None);
        assert_eq!(to_relay(&to_multiaddr(relay.socket_address)), None);
    }

    #[test]
    fn only_routable_addresses_are_public() {
        for public in ["8.8.8.8", "100.63.0.1", "2a00:1450::1", "::ffff:8.8.8.8"] {
            assert!(is_public(public.parse().unwrap()), "{public}");
        }
        for closed in [
            "0.0.0.0",
            "10.1.2.3",
            "100.64.0.1",
            "127.0.0.1",
            "169.254.1.1",
            "172.16.0.1",
            "192.0.0.1",
            "192.0.2.1",
            "192.168.0.1",
            "198.18.0.1",
            "224.0.0.1",
            "255.255.255.255",
            "::",
            "::1",
            "::ffff:10.0.0.1",
            "fe80::1",
            "fc00::1",
            "ff02::1",
            "2001:db8::1",
        ] {
            assert!(!is_public(closed.parse().unwrap()), "{closed}");
        }
    }

    #[test]
    fn subnets_and_ipv6_hosts_are_prefixes() {
        let ip = |text: &str| text.parse::<IpAddr>().unwrap();
        assert_ne!(Host::of(ip("1.2.3.4")), Host::of(ip("1.2.3.5")));
        assert_eq!(Subnet::of(ip("1.2.3.4")), Subnet::of(ip("1.2.3.5")));
        assert_ne!(Subnet::of(ip("1.2.3.4")), Subnet::of(ip("1.2.4.4")));
        assert_eq!(Host::of(ip("2a00::1")), Host::of(ip("2a00::2")));
        assert_ne!(Host::of(ip("2a00::1")), Host::of(ip("2a00:0:0:1::1")));
        assert_eq!(Subnet::of(ip("2a00::1")), Subnet::of(ip("2a00:0:0:1::1")));
        assert_eq!(Host::of(ip("::ffff:1.2.3.4")), Host::of(ip("1.2.3.4")));
    }
}
