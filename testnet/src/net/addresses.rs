//! Addresses of nodes: `127.0.X.Y`, or `10.201.X.Y` in network namespaces, with one X per network and one Y per node.
//!
//! All of 127.0.0.0/8 is this machine. So each node has its own address with the default
//! ports, as on separate machines. X is derived from the name of the network, so that a
//! network usually has the same addresses each time; if another program or network uses
//! them, the next X is tried. [`SubnetClaims`] keeps networks in different base directories apart.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::directory::{Lock, lock_directory, make_directory};
use super::error::NetError;
use super::names::NetName;

/// Port for peers.
pub(crate) const P2P_PORT: u16 = 26656;
/// Port for RPC.
pub(crate) const RPC_PORT: u16 = 26657;
/// Port for metrics and health.
pub(crate) const METRICS_PORT: u16 = 26660;
/// Port for SQL, if the database is enabled.
pub(crate) const SQL_PORT: u16 = 25432;
/// Port at which the members of a cluster reach each other.
pub(crate) const MEMBER_PORT: u16 = 26659;
/// Port for the web console, if it is enabled.
pub(crate) const CONSOLE_PORT: u16 = 1317;
/// Port on which a node listens for peers behind a proxy, which has the usual port.
pub(crate) const PROXIED_PORT: u16 = 26655;
/// Port on which a member of a network listens for other members behind a proxy.
pub(crate) const PROXIED_MEMBER_PORT: u16 = 26658;
const PORTS: [u16; 8] = [
    P2P_PORT,
    RPC_PORT,
    METRICS_PORT,
    SQL_PORT,
    MEMBER_PORT,
    CONSOLE_PORT,
    PROXIED_PORT,
    PROXIED_MEMBER_PORT,
];
/// Number of possible subnets. 0 is excluded, because 127.0.0.1 is the default address of
/// other programs.
const SUBNET_COUNT: u8 = 254;
const SUBNET_CONTEXT: &str = "pyralog 2026-11-30 testnet subnet v1";

/// Subnet of a network: the X in `127.0.X.Y`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Subnet(u8);

impl Subnet {
    /// Subnet that no network gets.
    pub(crate) const RESERVED: Self = Self(0);

    /// Returns the subnet of an address.
    pub(crate) fn of(ip: Ipv4Addr) -> Self {
        Self(ip.octets()[2])
    }

    /// Returns the address of the node at this index, counted from 0.
    pub(crate) fn address(self, index: u8) -> Ipv4Addr {
        Ipv4Addr::new(127, 0, self.0, index.saturating_add(1))
    }

    /// Like [`Self::address`], for a node in a network namespace.
    pub(crate) fn private_address(self, index: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 201, self.0, index.saturating_add(1))
    }

    /// Reports whether a node can have this address.
    pub(crate) fn is_node_address(ip: Ipv4Addr) -> bool {
        ip.is_loopback() || ip.octets()[..3] == Self::of(ip).private_address(0).octets()[..3]
    }

    /// Returns the first choice for a network, derived from its name.
    fn preferred(net: &NetName) -> Self {
        let hash = blake3::derive_key(SUBNET_CONTEXT, net.as_str().as_bytes());
        Self(1 + hash[0] % SUBNET_COUNT)
    }

    fn next(self) -> Self {
        Self(1 + self.0 % SUBNET_COUNT)
    }

    /// Returns the first free subnet, from the preferred one on.
    fn free(
        net: &NetName,
        node_count: u8,
        taken: &BTreeSet<Self>,
        is_free: impl Fn(SocketAddr) -> bool,
    ) -> Option<Self> {
        let fits = |subnet: &Self| {
            let nodes = (0..node_count).map(|index| subnet.address(index));
            let mut all = nodes.flat_map(|ip| PORTS.map(|port| socket(ip, port)));
            !taken.contains(subnet) && all.all(&is_free)
        };
        let all = std::iter::successors(Some(Self::preferred(net)), |subnet| Some(subnet.next()));
        all.take(usize::from(SUBNET_COUNT)).find(fits)
    }
}

/// Locked registry of the subnets of all networks of this user.
///
/// A claim is a symbolic link from X to the directory of a network. It holds while that
/// directory exists, even if no node listens.
pub(crate) struct SubnetClaims {
    directory: PathBuf,
    _lock: Lock,
}

impl SubnetClaims {
    /// Locks the registry. Its path ignores `TMPDIR`, because all processes share the addresses.
    pub(crate) async fn lock() -> Result<Self, NetError> {
        let user = rustix::process::getuid().as_raw();
        let directory = PathBuf::from(format!("/tmp/pyralog-subnets-{user}"));
        make_directory(&directory)?;
        if !fs::symlink_metadata(&directory).is_ok_and(|found| found.uid() == user) {
            let error = io::Error::other("it belongs to another user; remove it");
            return Err(NetError::io("use", &directory)(error));
        }
        Ok(Self {
            _lock: lock_directory(&directory).await?,
            directory,
        })
    }

    /// Claims a free subnet. The directory `owner` must exist before the registry is dropped.
    pub(crate) fn claim(
        &self,
        net: &NetName,
        node_count: u8,
        mut taken: BTreeSet<Subnet>,
        owner: &Path,
    ) -> Result<Subnet, NetError> {
        let link = |subnet: Subnet| self.directory.join(subnet.0.to_string());
        let all = (1..=SUBNET_COUNT).map(Subnet);
        taken.extend(all.filter(|subnet| link(*subnet).exists()));
        let subnet =
            Subnet::free(net, node_count, &taken, is_free).ok_or(NetError::NoFreeAddress {
                node_count: node_count.into(),
            })?;
        let path = link(subnet);
        // Removes the link of a deleted network. If it stays, the next call fails.
        let _ = fs::remove_file(&path);
        symlink(owner, &path).map_err(NetError::io("create", &path))?;
        Ok(subnet)
    }
}

/// Returns the socket address of an IP address and a port.
pub(crate) fn socket(ip: Ipv4Addr, port: u16) -> SocketAddr {
    SocketAddrV4::new(ip, port).into()
}

/// Reports whether a program could listen on this address now.
fn is_free(address: SocketAddr) -> bool {
    TcpListener::bind(address).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(text: &str) -> NetName {
        text.parse().unwrap()
    }

    #[test]
    fn network_keeps_its_subnet_unless_it_is_taken() {
        let nobody = BTreeSet::new();
        let first = Subnet::free(&name("net"), 5, &nobody, |_| true).unwrap();
        assert_eq!(
            Subnet::free(&name("net"), 5, &nobody, |_| true),
            Some(first)
        );
        let taken = BTreeSet::from([first]);
        let second = Subnet::free(&name("net"), 5, &taken, |_| true).unwrap();
        assert_eq!(second, first.next());
        // One used port of one node is enough.
        let held = socket(second.address(4), METRICS_PORT);
        let third = Subnet::free(&name("net"), 5, &taken, |at| at != held);
        assert_eq!(third, Some(second.next()));
        let fewer = Subnet::free(&name("net"), 4, &taken, |at| at != held);
        assert_eq!(fewer, Some(second));
    }

    #[test]
    fn every_subnet_but_127_0_0_is_tried_once() {
        let mut taken = BTreeSet::new();
        while let Some(subnet) = Subnet::free(&name("net"), 1, &taken, |_| true) {
            assert!(taken.insert(subnet));
        }
        assert_eq!(taken.len(), 254);
        let thirds = taken.iter().map(|subnet| subnet.address(0).octets()[2]);
        assert!(thirds.eq(1..=254));
    }

    #[tokio::test]
    async fn subnet_is_claimed_while_its_directory_exists() {
        let claims = SubnetClaims::lock().await.unwrap();
        let claim = |owner: &Path| {
            claims
                .claim(&name("claims"), 1, BTreeSet::new(), owner)
                .unwrap()
        };
        let (first, second) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let subnet = claim(first.path());
        assert_ne!(claim(second.path()), subnet);
        drop(first);
        let others = (1..=SUBNET_COUNT)
            .map(Subnet)
            .filter(|other| *other != subnet);
        let again = claims.claim(&name("claims"), 1, others.collect(), second.path());
        assert_eq!(again.unwrap(), subnet);
    }

    #[test]
    fn port_in_use_is_not_free() {
        let at = socket(Ipv4Addr::LOCALHOST, pyralog_kit::reserve_port());
        let listener = TcpListener::bind(at).unwrap();
        assert!(!is_free(at));
        drop(listener);
        assert!(is_free(at));
    }

    #[test]
    fn each_node_has_its_own_address() {
        let subnet = Subnet::of(Ipv4Addr::new(127, 0, 37, 9));
        assert_eq!(subnet.address(0), Ipv4Addr::new(127, 0, 37, 1));
        assert_eq!(subnet.address(253), Ipv4Addr::new(127, 0, 37, 254));
    }
}
