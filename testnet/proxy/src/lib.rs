//! TCP proxies between the members of a cluster, which can partition one from the others. For tests on Linux.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// Proxies in front of the Raft addresses of the members.
#[derive(Default)]
pub struct Proxies(watch::Sender<Links>);

#[derive(Clone, Default)]
struct Links {
    /// Process of each member.
    pids: BTreeMap<usize, u32>,
    isolated: BTreeSet<usize>,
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

    /// Ends all partitions, and delivers the bytes that were held back.
    pub fn heal(&self) {
        self.0.send_modify(|links| links.isolated.clear());
    }
}

async fn serve(
    client: TcpStream,
    to: usize,
    target: SocketAddr,
    links: watch::Receiver<Links>,
) -> io::Result<()> {
    let pids = links.borrow().pids.clone();
    let socket = client_socket(&client)?;
    // The client may have exited.
    let from = pids
        .into_iter()
        .find(|(_, pid)| has_open_file(*pid, &socket));
    let (from, _) = from.ok_or(io::ErrorKind::NotFound)?;
    let server = TcpStream::connect(target).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let (client, server) = (client.into_split(), server.into_split());
    tokio::select! {
        ended = copy(client.0, server.1, [from, to], links.clone()) => ended,
        ended = copy(server.0, client.1, [from, to], links) => ended,
    }
}

/// Copies bytes while neither of two members is isolated.
async fn copy(
    mut reader: OwnedReadHalf,
    mut writer: OwnedWriteHalf,
    members: [usize; 2],
    mut links: watch::Receiver<Links>,
) -> io::Result<()> {
    let mut buffer = vec![0; 16 * 1024];
    loop {
        let read = reader.read(&mut buffer).await;
        let is_open = |links: &Links| !members.iter().any(|member| links.isolated.contains(member));
        links.wait_for(is_open).await.map_err(io::Error::other)?;
        match read? {
            0 => return Ok(()),
            length => writer.write_all(&buffer[..length]).await?,
        }
    }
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
