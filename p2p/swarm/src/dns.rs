//! Peers that are named in the DNS.
//!
//! Host names go to the resolver of the system, so they mean what they mean to every other program. A *seed* follows
//! libp2p's `dnsaddr`: each TXT record `dnsaddr=ADDRESS` of `_dnsaddr.NAME` lists a peer.
//!
//! Failure model: the DNS may lie. The address of a host still leads to the named key or to no connection; a false seed
//! is like a false list of bootstrap peers.

use std::fmt;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::str::FromStr;

use hickory_resolver::TokioResolver;
use hickory_resolver::proto::rr::RData;
use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use pyralog_p2p::PeerId;

use crate::address::{InvalidPeerAddress, PeerAddress};
use crate::key::peer_id_from_libp2p;

/// Maximum number of addresses that the node uses of one host. Too high: one name displaces other addresses.
const HOST_ADDRESS_COUNT_MAX: usize = 4;
/// Maximum number of peers that the node takes from one seed. Too high: one seed fills the peer store.
const SEED_PEER_COUNT_MAX: usize = 32;

/// Host name and TCP port.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HostName {
    host: String,
    port: u16,
}

/// Name of a peer or of a seed in the DNS.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PeerName {
    /// `KEY@HOST:PORT`, or `/dns/HOST/tcp/PORT/p2p/ID`.
    Host(PeerId, HostName),
    /// `/dnsaddr/NAME`.
    Seed(String),
}

/// Settings that name hosts instead of IP addresses. The node resolves them again from time to time.
#[derive(Clone, Debug, Default)]
pub struct DnsNames {
    /// Bootstrap peers.
    pub bootstrap_peers: Vec<PeerName>,
    /// Persistent peers.
    pub persistent_peers: Vec<PeerName>,
    /// External addresses of this node.
    pub external_addresses: Vec<HostName>,
}

fn is_host_name(text: &str) -> bool {
    let is_label = |label: &str| {
        !label.is_empty()
            && label
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
    };
    // Otherwise a mistyped IP address would pass as a name.
    let is_numeric = text
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.');
    text.len() <= 253 && !is_numeric && text.split('.').all(is_label)
}

impl HostName {
    fn new(host: &str, port: u16) -> Option<Self> {
        (is_host_name(host) && port != 0).then(|| Self {
            host: host.to_owned(),
            port,
        })
    }

    pub(crate) async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let mut addresses: Vec<_> = tokio::net::lookup_host((self.host.as_str(), self.port))
            .await?
            .collect();
        // Both families, if the host has both.
        let other_family = |first: IpAddr| {
            addresses
                .iter()
                .position(|at| at.is_ipv4() != first.is_ipv4())
        };
        if let Some(index) = addresses.first().map(SocketAddr::ip).and_then(other_family) {
            addresses.swap(1, index);
        }
        addresses.truncate(HOST_ADDRESS_COUNT_MAX);
        Ok(addresses)
    }
}

impl FromStr for HostName {
    type Err = InvalidPeerAddress;

    fn from_str(text: &str) -> Result<Self, InvalidPeerAddress> {
        let parsed = text
            .split_once(':')
            .and_then(|(host, port)| Self::new(host, port.parse().ok()?));
        parsed.ok_or_else(|| InvalidPeerAddress::new(text))
    }
}

impl fmt::Display for HostName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl PeerName {
    fn parse(text: &str) -> Option<Self> {
        if let Some((key, host)) = text.split_once('@') {
            return Some(Self::Host(
                PeerId::new(key.parse().ok()?),
                host.parse().ok()?,
            ));
        }
        let address: Multiaddr = text.parse().ok()?;
        match address.iter().collect::<Vec<_>>().as_slice() {
            [Protocol::Dnsaddr(name)] if is_host_name(name) => Some(Self::Seed(name.to_string())),
            [
                Protocol::Dns(host) | Protocol::Dns4(host) | Protocol::Dns6(host),
                Protocol::Tcp(port),
                Protocol::P2p(id),
            ] => Some(Self::Host(
                peer_id_from_libp2p(id)?,
                HostName::new(host, *port)?,
            )),
            _ => None,
        }
    }

    pub(crate) async fn resolve(&self) -> io::Result<Vec<PeerAddress>> {
        match self {
            Self::Host(peer, host) => resolve_host(*peer, host).await,
            Self::Seed(name) => resolve_seed(name).await,
        }
    }
}

impl FromStr for PeerName {
    type Err = InvalidPeerAddress;

    fn from_str(text: &str) -> Result<Self, InvalidPeerAddress> {
        Self::parse(text).ok_or_else(|| InvalidPeerAddress::new(text))
    }
}

impl fmt::Display for PeerName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Host(peer, host) => write!(f, "{}@{host}", peer.get()),
            Self::Seed(name) => write!(f, "/dnsaddr/{name}"),
        }
    }
}

async fn resolve_host(peer: PeerId, host: &HostName) -> io::Result<Vec<PeerAddress>> {
    let addresses = host.resolve().await?.into_iter();
    Ok(addresses
        .map(|socket_address| PeerAddress {
            peer,
            socket_address,
        })
        .collect())
}

async fn resolve_seed(name: &str) -> io::Result<Vec<PeerAddress>> {
    let resolver = TokioResolver::builder_tokio()
        .map_err(io::Error::other)?
        .build()
        .map_err(io::Error::other)?;
    let lookup = resolver
        .txt_lookup(format!("_dnsaddr.{name}."))
        .await
        .map_err(io::Error::other)?;
    let texts = lookup
        .answers()
        .iter()
        .filter_map(|record| match &record.data {
            RData::TXT(text) => String::from_utf8(text.txt_data.concat()).ok(),
            _ => None,
        });
    let entries: Vec<_> = texts
        .filter_map(|text| Some(text.strip_prefix("dnsaddr=")?.to_owned()))
        .take(SEED_PEER_COUNT_MAX)
        .collect();
    let mut peers = Vec::new();
    for entry in entries {
        match PeerName::parse(&entry) {
            Some(PeerName::Host(peer, host)) => {
                peers.extend(resolve_host(peer, &host).await.unwrap_or_default());
            }
            _ => peers.extend(entry.parse::<PeerAddress>()),
        }
    }
    Ok(peers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_round_trip_and_mistyped_addresses_are_no_names() {
        let key = "ab".repeat(32);
        for text in [
            format!("{key}@node-1.example.org:26656"),
            "/dnsaddr/seed.example.org".to_owned(),
        ] {
            assert_eq!(text.parse::<PeerName>().unwrap().to_string(), text);
        }
        let id = "12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp";
        assert!(
            format!("/dns4/example.org/tcp/1/p2p/{id}")
                .parse::<PeerName>()
                .is_ok()
        );
        assert!(
            format!("/dns4/example.org/udp/1/p2p/{id}")
                .parse::<PeerName>()
                .is_err()
        );
        for host in ["1.2.3:1", "1.2.3.4:1", "a..b:1", "a b:1", "a:0", "a", ":1"] {
            assert!(
                format!("{key}@{host}").parse::<PeerName>().is_err(),
                "{host}"
            );
        }
    }
}
