//! Loopback addresses for servers that cannot choose their own port, or that restart.
//!
//! A reservation is a UDP socket that stays open. It excludes other tests, and leaves the TCP port free.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;

/// Ports that neither outgoing connections, nor the guides, nor the defaults of a node use.
const PORTS: Range<u16> = 12_000..20_000;

/// Loopback addresses `127.200.X.*`, which belong to one test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subnet(u8);

impl Subnet {
    /// Returns the address of a host.
    pub fn address(self, host: u8) -> Ipv4Addr {
        Ipv4Addr::new(127, 200, self.0, host)
    }
}

/// Returns a free TCP port of 127.0.0.1, which no other call returns until this process ends.
pub fn reserve_port() -> u16 {
    let ip = Ipv4Addr::LOCALHOST;
    rotated(PORTS)
        .find(|&port| try_reserve(ip, port) && TcpListener::bind((ip, port)).is_ok())
        .expect("tests use few of the ports")
}

/// Returns a subnet that no other call returns until this process ends.
pub fn reserve_subnet() -> Subnet {
    rotated(0..=u8::MAX)
        .map(Subnet)
        .find(|subnet| try_reserve(subnet.address(1), PORTS.start))
        .expect("tests use few of the subnets")
}

/// Starts at a position that depends on the process, because the servers of the last test may still be stopping.
fn rotated<I: ExactSizeIterator + Clone>(candidates: I) -> impl Iterator<Item = I::Item> {
    let count = candidates.len();
    let start = std::process::id() as usize % count;
    candidates.cycle().skip(start).take(count)
}

fn try_reserve(ip: Ipv4Addr, port: u16) -> bool {
    UdpSocket::bind((ip, port)).map(std::mem::forget).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservations_are_exclusive_and_leave_tcp_free() {
        assert_ne!(reserve_subnet(), reserve_subnet());
        let port = reserve_port();
        assert_ne!(port, reserve_port());
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).unwrap();
    }
}
