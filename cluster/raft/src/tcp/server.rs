//! Incoming connections of other members.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use pyralog_io::listener::{accept, client_prefix};
use pyralog_primitives::codec::Canonical as _;
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{sleep, timeout};

use super::TcpNetwork;
use super::connection::configure;
use crate::host::RaftHost;
use crate::message::{MESSAGE_BYTES_MAX, Message, Response, SERVICE_BYTES_MAX};
use pyralog_members::frame::{FrameReader, write_frame};
use pyralog_members::tls::peer_key;

/// Maximum number of connections. Too low: large clusters fail. Too high: they take more memory.
const CONNECTION_COUNT_MAX: usize = 512;
/// Maximum number of connections of peers that have not authenticated as members; a further one evicts another. Too low:
/// a flood from few addresses evicts members during their handshake. Too high: no room is left for members.
const UNAUTHENTICATED_COUNT_MAX: usize = 128;
/// Time for the handshake. Too low: distant members are refused. Too high: unauthenticated peers keep
/// connections.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(3);
/// Maximum number of requests of a connection that are handled at once. Too low: groups wait for each
/// other. Too high: nothing, since their length is limited too.
const REQUEST_COUNT_MAX: usize = 1024;
/// Length of these requests after which no other is read. Too low: like above. Too high: each member
/// takes more memory.
const REQUEST_BYTES_MAX: usize = MESSAGE_BYTES_MAX;
/// Maximum length of a message of a peer that is not a member: a request of the layer above, with its envelope.
const GUEST_MESSAGE_BYTES_MAX: usize = SERVICE_BYTES_MAX + 16;
/// Time after which an idle connection of such a peer is closed. Too low: slow guests fail. Too high:
/// unauthenticated peers keep connections.
const GUEST_IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// Connection whose peer has not authenticated as a member so far.
struct Unauthenticated {
    ip: IpAddr,
    task: AbortHandle,
    is_member: Arc<AtomicBool>,
}

/// Returns the position of the oldest connection from the addresses that have the most.
pub(super) fn select_victim(ips: impl Iterator<Item = IpAddr>) -> Option<usize> {
    let mut peers = BTreeMap::new();
    for (position, ip) in ips.enumerate() {
        peers
            .entry(client_prefix(ip))
            .or_insert((0, Reverse(position)))
            .0 += 1;
    }
    peers.into_values().max().map(|(_, Reverse(oldest))| oldest)
}

impl TcpNetwork {
    /// Accepts connections of other members for the groups of a host. Ends all of them when the future
    /// is dropped.
    pub async fn serve(self, listener: TcpListener, host: RaftHost) {
        let mut connections = JoinSet::new();
        let mut unauthenticated = Vec::<Unauthenticated>::new();
        loop {
            while connections.len() >= CONNECTION_COUNT_MAX {
                connections.join_next().await;
            }
            while connections.try_join_next().is_some() {}
            let (stream, address) = accept(&listener).await;
            let (network, host) = (self.clone(), host.clone());
            unauthenticated
                .retain(|peer| !peer.task.is_finished() && !peer.is_member.load(Ordering::Relaxed));
            if unauthenticated.len() >= UNAUTHENTICATED_COUNT_MAX
                && let Some(evicted) = select_victim(unauthenticated.iter().map(|peer| peer.ip))
            {
                unauthenticated.remove(evicted).task.abort();
            }
            let is_member = Arc::<AtomicBool>::default();
            let task_is_member = Arc::clone(&is_member);
            let task = connections.spawn(async move {
                if let Err(error) = serve_connection(&network, stream, &host, &task_is_member).await
                {
                    tracing::debug!(%address, %error, "peer connection closed");
                }
            });
            let ip = address.ip();
            unauthenticated.push(Unauthenticated {
                ip,
                task,
                is_member,
            });
        }
    }
}

async fn serve_connection(
    network: &TcpNetwork,
    stream: TcpStream,
    host: &RaftHost,
    is_authenticated: &AtomicBool,
) -> io::Result<()> {
    configure(&stream)?;
    let stream = timeout(HANDSHAKE_TIMEOUT, network.0.tls.acceptor.accept(stream)).await??;
    let key = peer_key(stream.get_ref().1)?;
    let forbidden = || {
        io::Error::new(
            io::ErrorKind::PermissionDenied,
            format!("unknown key {key}"),
        )
    };
    let (reader, writer) = tokio::io::split(stream);
    let (mut frames, mut writer) = (FrameReader::new(reader), BufWriter::new(writer));
    let (mut requests, mut bytes) = (FuturesUnordered::new(), 0);
    loop {
        let is_member = network.member(&key).is_some();
        is_authenticated.store(is_member, Ordering::Relaxed);
        let (count_max, message_bytes_max) = if is_member {
            (REQUEST_COUNT_MAX, MESSAGE_BYTES_MAX)
        } else {
            (1, GUEST_MESSAGE_BYTES_MAX)
        };
        let has_room = requests.len() < count_max && bytes < REQUEST_BYTES_MAX;
        tokio::select! {
            frame = frames.next(message_bytes_max), if has_room => {
                let Some((number, message)) = frame? else {
                    return Ok(());
                };
                let length = message.len();
                let message = Message::decode(&message).map_err(io::Error::other)?;
                // The member may have been removed meanwhile.
                let guest = || network.guest(&key).filter(|_| matches!(message, Message::Service(_)));
                let Some(member) = network.member(&key).or_else(guest) else {
                    network.on_unknown_key();
                    write_frame(&mut writer, number, &Response::UnknownMember.encode()).await?;
                    writer.flush().await?;
                    return Err(forbidden());
                };
                bytes += length;
                let response = host.clone().handle(member, message);
                requests.push(response.map(move |response| (number, length, response)));
            }
            () = async { sleep(GUEST_IDLE_TIMEOUT).await }, if !is_member && has_room => return Err(forbidden()),
            Some((number, length, response)) = requests.next() => {
                bytes -= length;
                write_frame(&mut writer, number, &response.encode()).await?;
                while let Some(Some((number, length, response))) = requests.next().now_or_never() {
                    bytes -= length;
                    write_frame(&mut writer, number, &response.encode()).await?;
                }
                writer.flush().await?;
            }
        }
    }
}
