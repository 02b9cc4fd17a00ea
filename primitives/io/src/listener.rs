//! Accepts TCP connections, and limits their number in total and per client.
//!
//! A client is an IPv4 address or an IPv6 /64 subnet, because a host with one address of a /64 usually has all of
//! them. All clients behind a reverse proxy count as one.
//!
//! Each server decides what happens at a limit: it [waits](ConnectionLimit::reserve) while new connections stay in
//! the backlog of the system, or it [refuses](ConnectionLimit::acquire) them.
//!
//! Invariant: memory grows with the number of clients that hold permits, not with the number that ever connected.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use rustix::net::sockopt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Pause after a failed accept. Too low: a process without file descriptors spends its time retrying. Too high: the
/// server stays unreachable longer than the error lasts.
const ACCEPT_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the next connection, and retries after errors. Dropping the future loses no connection.
pub async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    use ErrorKind::{ConnectionAborted, ConnectionReset};
    loop {
        match listener.accept().await {
            Ok(accepted) => return accepted,
            // The client has closed the connection. Other errors are local, and an immediate retry would fail too.
            Err(error) if matches!(error.kind(), ConnectionAborted | ConnectionReset) => {}
            Err(error) => {
                let port = listener.local_addr().ok().map(|address| address.port());
                tracing::warn!(port, %error, "cannot accept a connection; check the limit of open files");
                tokio::time::sleep(ACCEPT_RETRY_INTERVAL).await;
            }
        }
    }
}

/// Makes a socket send without delay, and probe its peer after `keepalive_idle` of silence. Without probes, nobody
/// notices a peer that has lost its power.
pub fn configure_socket(stream: &TcpStream, keepalive_idle: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    sockopt::set_socket_keepalive(stream, true)?;
    Ok(sockopt::set_tcp_keepidle(stream, keepalive_idle)?)
}

/// Returns the address that limits are counted by: the IPv4 address, or the /64 subnet of an IPv6 address.
pub fn client_prefix(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => IpAddr::V6((address.to_bits() >> 64 << 64).into()),
        address @ IpAddr::V4(_) => address,
    }
}

fn semaphore(permits: usize) -> Arc<Semaphore> {
    Arc::new(Semaphore::new(permits.min(Semaphore::MAX_PERMITS)))
}

/// Semaphores by client.
#[derive(Debug)]
pub struct AddressBudgets {
    permits_per_address: usize,
    /// Budgets in use, and those that were in use when the last one was added.
    budgets: Mutex<BTreeMap<IpAddr, Arc<Semaphore>>>,
}

impl AddressBudgets {
    /// Creates budgets of this size for each client.
    pub fn new(permits_per_address: usize) -> Self {
        Self {
            permits_per_address,
            budgets: Mutex::default(),
        }
    }

    /// Returns the budget of an address.
    pub fn get(&self, address: IpAddr) -> Arc<Semaphore> {
        let client = client_prefix(address);
        let mut budgets = self.budgets.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(budget) = budgets.get(&client) {
            return Arc::clone(budget);
        }
        // Permits keep a reference to their budget.
        budgets.retain(|_, budget| Arc::strong_count(budget) > 1);
        let budget = semaphore(self.permits_per_address);
        budgets.insert(client, Arc::clone(&budget));
        budget
    }
}

/// Limit of connections, in total and per client.
#[derive(Debug)]
pub struct ConnectionLimit {
    total: Arc<Semaphore>,
    addresses: AddressBudgets,
}

/// Share of one connection in the total limit, until it is dropped.
#[derive(Debug)]
pub struct Reservation {
    _of_total: OwnedSemaphorePermit,
}

/// Share of one connection in both limits, until it is dropped.
#[derive(Debug)]
pub struct Permit {
    // Released first, so that the connection that waits for the reservation finds room at its address.
    _of_address: OwnedSemaphorePermit,
    _reservation: Reservation,
}

impl ConnectionLimit {
    /// Creates a limit without connections.
    pub fn new(total_max: usize, per_address_max: usize) -> Self {
        Self {
            total: semaphore(total_max),
            addresses: AddressBudgets::new(per_address_max),
        }
    }

    /// Counts a connection; `None` if either limit is reached.
    pub fn acquire(&self, address: IpAddr) -> Option<Permit> {
        // In this order, a client at its own limit never takes from the total.
        Some(Permit {
            _of_address: self.addresses.get(address).try_acquire_owned().ok()?,
            _reservation: Reservation {
                _of_total: Arc::clone(&self.total).try_acquire_owned().ok()?,
            },
        })
    }

    /// Waits until the total limit has room for a connection.
    pub async fn reserve(&self) -> Reservation {
        let permit = Arc::clone(&self.total).acquire_owned().await;
        Reservation {
            _of_total: permit.expect("the semaphore is never closed"),
        }
    }

    /// Counts a reserved connection for its address. Returns the reservation if the address has reached its limit.
    pub fn assign(&self, reservation: Reservation, address: IpAddr) -> Result<Permit, Reservation> {
        match self.addresses.get(address).try_acquire_owned() {
            Ok(permit) => Ok(Permit {
                _of_address: permit,
                _reservation: reservation,
            }),
            Err(_) => Err(reservation),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn each_address_has_a_separate_budget() {
        let budgets = AddressBudgets::new(2);
        let take = |text| budgets.get(address(text)).try_acquire_owned().ok();
        let first = take("192.0.2.1").unwrap();
        let _second = take("::ffff:192.0.2.1").unwrap();
        assert!(take("192.0.2.1").is_none());
        assert!(take("192.0.2.2").is_some());
        drop(first);
        assert!(take("192.0.2.1").is_some());
    }

    #[test]
    fn ipv6_addresses_share_a_budget_per_64_bit_subnet() {
        let budgets = AddressBudgets::new(1);
        let take = |text| budgets.get(address(text)).try_acquire_owned().ok();
        let first = take("2001:db8:0:1::1").unwrap();
        assert!(take("2001:db8:0:1::2").is_none());
        assert!(take("2001:db8:0:2::1").is_some());
        drop(first);
        assert!(take("2001:db8:0:3::1").is_some());
        assert_eq!(budgets.budgets.lock().unwrap().len(), 1, "others are free");
    }

    #[test]
    fn limit_counts_by_address_and_in_total() {
        let limit = ConnectionLimit::new(3, 2);
        let acquire = |text| limit.acquire(address(text));
        let first = acquire("2001:db8::1").unwrap();
        let _second = acquire("2001:db8::2").unwrap();
        assert!(acquire("2001:db8::3").is_none());
        let _third = acquire("::ffff:10.0.0.1").unwrap();
        assert!(acquire("10.0.0.2").is_none());
        drop(first);
        assert!(acquire("10.0.0.1").is_some());
        assert_eq!(limit.total.available_permits(), 1);
    }

    #[tokio::test]
    async fn refused_connection_counts_until_its_reservation_is_dropped() {
        let limit = ConnectionLimit::new(2, 1);
        let (client, other) = (address("192.0.2.1"), address("192.0.2.2"));
        let _first = limit.assign(limit.reserve().await, client).unwrap();
        let refused = limit.assign(limit.reserve().await, client).unwrap_err();
        assert!(limit.acquire(other).is_none());
        drop(refused);
        assert!(limit.acquire(other).is_some());
    }
}
