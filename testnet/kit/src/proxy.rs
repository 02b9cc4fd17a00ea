//! TCP proxies between processes, which partition, delay and reset their links. For tests on Linux; needs no privileges.
//!
//! Invariants:
//! - Bytes arrive unchanged and in order, as over TCP. So a lost packet is a delay: that of its retransmission.
//! - Each direction of a connection buffers a bounded number of bytes; beyond it, the sender blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until};

/// Maximum size of a segment, which is delayed or lost as a whole.
const SEGMENT_BYTES: usize = 16 * 1024;
/// Maximum number of segments in flight. Too low: a delay limits the bandwidth. Too high: no backpressure.
const WINDOW_SEGMENTS: usize = 256;
/// Delay of a lost segment: the minimum retransmission timeout of Linux.
const RETRANSMISSION_DELAY: Duration = Duration::from_millis(200);

/// Proxies in front of the peer addresses of several members.
#[derive(Clone, Default)]
pub struct Proxies(watch::Sender<Links>);

/// Delay, jitter and packet loss of all links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkConditions {
    /// Minimum one-way delay.
    pub delay: Duration,
    /// Maximum random addition to the delay.
    pub jitter: Duration,
    /// Percentage of the segments that are lost, below 100. Each further loss of a segment doubles its delay.
    pub loss_percent: u32,
}

impl LinkConditions {
    fn draw_delay(self, rng: &mut ChaCha8Rng) -> Duration {
        /// Too high: a single segment stalls a link for minutes.
        const LOSS_COUNT_MAX: u32 = 4;
        let mut delay = self.delay + self.jitter * (rng.next_u32() % 1_001) / 1_000;
        for loss in (0..LOSS_COUNT_MAX).take_while(|_| rng.next_u32() % 100 < self.loss_percent) {
            delay += RETRANSMISSION_DELAY * (1 << loss);
        }
        delay
    }
}

#[derive(Clone, Default)]
struct Links {
    /// Process of each member.
    pids: BTreeMap<usize, u32>,
    isolated: BTreeSet<usize>,
    /// Blocked directions: sender and receiver.
    blocked: BTreeSet<[usize; 2]>,
    conditions: LinkConditions,
    /// Number of resets so far.
    reset_count: u64,
}

impl Links {
    fn is_open(&self, direction: [usize; 2]) -> bool {
        !self.blocked.contains(&direction)
            && !direction
                .iter()
                .any(|member| self.isolated.contains(member))
    }
}

impl Proxies {
    /// Forwards the connections to a member, until the current runtime stops.
    pub fn forward(&self, member: usize, listen: SocketAddr, target: SocketAddr) -> io::Result<()> {
        let listener = std::net::TcpListener::bind(listen)?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let links = self.0.subscribe();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, member, target, links.clone()));
            }
        });
        Ok(())
    }

    /// Names the process of a member. The proxies refuse connections of unknown processes.
    pub fn set_pid(&self, member: usize, pid: u32) {
        self.0.send_modify(|links| {
            links.pids.insert(member, pid);
        });
    }

    /// Holds back all bytes from and to a member. Its connections stay open, as in a real partition.
    pub fn isolate(&self, member: usize) {
        self.0.send_modify(|links| {
            links.isolated.insert(member);
        });
    }

    /// Holds back the bytes from one member to another, but not those in the opposite direction.
    pub fn block(&self, from: usize, to: usize) {
        self.0.send_modify(|links| {
            links.blocked.insert([from, to]);
        });
    }

    /// Sets the delay and loss of all links.
    pub fn set_conditions(&self, conditions: LinkConditions) {
        self.0.send_modify(|links| links.conditions = conditions);
    }

    /// Closes all connections, and drops their bytes in flight.
    pub fn reset(&self) {
        self.0.send_modify(|links| links.reset_count += 1);
    }

    /// Ends all partitions and delays, and delivers the bytes that were held back.
    pub fn heal(&self) {
        self.0.send_modify(|links| {
            links.isolated.clear();
            links.blocked.clear();
            links.conditions = LinkConditions::default();
        });
    }
}

async fn serve(
    client: TcpStream,
    to: usize,
    target: SocketAddr,
    mut links: watch::Receiver<Links>,
) -> io::Result<()> {
    let Links {
        pids, reset_count, ..
    } = links.borrow().clone();
    let socket = client_socket(&client)?;
    // The client may have exited.
    let from = pids
        .into_iter()
        .find(|(_, pid)| has_open_file(*pid, &socket));
    let (from, _) = from.ok_or(io::ErrorKind::NotFound)?;
    // Limits and bans by address must see the address of the client.
    let server = TcpSocket::new_v4()?;
    server.bind(SocketAddr::new(client.peer_addr()?.ip(), 0))?;
    let server = server.connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (client, server) = (client.into_split(), server.into_split());
    tokio::select! {
        ended = copy(client.0, server.1, [from, to], links.clone()) => ended,
        ended = copy(server.0, client.1, [to, from], links.clone()) => ended,
        _ = links.wait_for(|links| links.reset_count != reset_count) => Ok(()),
    }
}

/// Copies the bytes of one direction, each segment after its delay and while the direction is open.
async fn copy(
    mut reader: OwnedReadHalf,
    mut writer: OwnedWriteHalf,
    direction: [usize; 2],
    mut links: watch::Receiver<Links>,
) -> io::Result<()> {
    let (segments, mut in_flight) = mpsc::channel::<(Option<Instant>, Vec<u8>)>(WINDOW_SEGMENTS);
    let settings = links.clone();
    let mut rng = ChaCha8Rng::seed_from_u64(reader.peer_addr()?.port().into());
    let send = async move {
        let mut buffer = vec![0; SEGMENT_BYTES];
        while let Ok(length @ 1..) = reader.read(&mut buffer).await {
            let delay = settings.borrow().conditions.draw_delay(&mut rng);
            // Even a timer that has expired costs a millisecond.
            let due = (!delay.is_zero()).then(|| Instant::now() + delay);
            segments
                .send((due, buffer[..length].to_vec()))
                .await
                .map_err(io::Error::other)?;
        }
        Ok(())
    };
    let deliver = async {
        loop {
            let segment = in_flight.recv().await;
            if let Some((Some(due), _)) = segment {
                sleep_until(due).await;
            }
            // A partition holds back the end of a connection too.
            links
                .wait_for(|links| links.is_open(direction))
                .await
                .map_err(io::Error::other)?;
            match segment {
                Some((_, bytes)) => writer.write_all(&bytes).await?,
                None => return io::Result::Ok(()),
            }
        }
    };
    tokio::try_join!(send, deliver).map(drop)
}

/// Returns the name of the socket at the other end of a connection, as `/proc/PID/fd` shows it. Nothing else
/// identifies the member that connects: all have the same source address, and TLS hides their keys.
fn client_socket(stream: &TcpStream) -> io::Result<PathBuf> {
    let format = |address| match address {
        SocketAddr::V4(address) => {
            let ip = u32::from_ne_bytes(address.ip().octets());
            format!("{ip:08X}:{:04X}", address.port())
        }
        SocketAddr::V6(_) => unreachable!("the proxies listen on IPv4 addresses"),
    };
    let (client, proxy) = (format(stream.peer_addr()?), format(stream.local_addr()?));
    let addresses = format!("{client} {proxy}");
    let sockets = fs::read_to_string("/proc/net/tcp")?;
    let row = sockets.lines().find(|row| row.contains(&addresses));
    let inode = row.and_then(|row| row.split_whitespace().nth(9));
    let inode = inode.ok_or(io::ErrorKind::NotFound)?;
    Ok(format!("socket:[{inode}]").into())
}

fn has_open_file(pid: u32, name: &Path) -> bool {
    let Ok(files) = fs::read_dir(format!("/proc/{pid}/fd")) else {
        return false;
    };
    let mut files = files.flatten();
    files.any(|file| fs::read_link(file.path()).is_ok_and(|target| target == name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delays_have_the_configured_jitter_and_loss() {
        let (delay, jitter) = (Duration::from_millis(50), Duration::from_millis(20));
        let conditions = LinkConditions {
            delay,
            jitter,
            loss_percent: 10,
        };
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let delays: Vec<_> = (0..10_000)
            .map(|_| conditions.draw_delay(&mut rng))
            .collect();
        let (lost, delivered): (Vec<_>, Vec<_>) = delays
            .into_iter()
            .partition(|drawn| *drawn >= RETRANSMISSION_DELAY);
        assert!((900..1_100).contains(&lost.len()), "{}", lost.len());
        assert_eq!(delivered.iter().min(), Some(&delay));
        assert_eq!(delivered.iter().max(), Some(&(delay + jitter)));
        assert_eq!(
            LinkConditions::default().draw_delay(&mut rng),
            Duration::ZERO
        );
    }

    #[test]
    fn blocked_link_stays_open_in_the_other_direction() {
        let proxies = Proxies::default();
        proxies.block(0, 1);
        proxies.isolate(2);
        let open = || {
            [[0, 1], [1, 0], [0, 2], [2, 0]].map(|direction| proxies.0.borrow().is_open(direction))
        };
        assert_eq!(open(), [false, true, false, false]);
        proxies.heal();
        assert_eq!(open(), [true; 4]);
    }
}
