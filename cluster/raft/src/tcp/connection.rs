//! Outgoing connection to a member.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use pyralog_io::listener::configure_socket;
use pyralog_primitives::codec::Canonical as _;
use rustix::net::sockopt;
use tokio::io::{AsyncWriteExt as _, BufWriter};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_rustls::client::TlsStream;

use crate::message::Response;
use crate::transport::{CallError, Peer};
use pyralog_members::frame::{FrameReader, write_frame};
use pyralog_members::tls::{Tls, peer_key, server_name};

/// Time to establish a connection. Too low: distant members are unreachable. Too high: requests wait
/// long for a member that is down.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Time between attempts to connect, first and at most. Too low: a member that is down causes traffic.
/// Too high: it takes part late after it is back.
const RETRY_INTERVAL: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// Time after which the system gives up a connection without acknowledgements. Too low: short
/// interruptions break connections. Too high: followers are out of date for long after one.
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// Request on its way to a member.
pub(super) struct Call {
    /// Encoded message.
    pub(super) message: Vec<u8>,
    pub(super) reply: oneshot::Sender<Result<Response, CallError>>,
    /// Share of the memory for requests.
    pub(super) memory: OwnedSemaphorePermit,
}

/// Sends requests until the queue is closed, and connects when there are some.
pub(super) async fn run(tls: Tls, peer: Peer, mut calls: mpsc::Receiver<Call>) {
    let mut interval = RETRY_INTERVAL.0;
    while let Some(first) = calls.recv().await {
        let connected = timeout(CONNECT_TIMEOUT, connect(&tls, &peer)).await;
        let cause = match connected
            .map_err(|_| io::ErrorKind::TimedOut.into())
            .flatten()
        {
            Ok(stream) => {
                interval = RETRY_INTERVAL.0;
                match exchange(stream, first, &mut calls).await {
                    Ok(()) => continue,
                    Err(error) => error.to_string(),
                }
            }
            Err(error) => {
                refuse(first, &peer, &error.to_string());
                error.to_string()
            }
        };
        tracing::debug!(member = %peer.id, cause, "no connection");
        let retry_at = Instant::now() + interval;
        while let Ok(Some(call)) = timeout_at(retry_at, calls.recv()).await {
            refuse(call, &peer, &cause);
        }
        interval = (interval * 2).min(RETRY_INTERVAL.1);
    }
}

fn refuse(call: Call, peer: &Peer, cause: &str) {
    // Fails only if the caller no longer waits.
    let _ = call.reply.send(Err(CallError::Unreachable {
        peer: peer.id,
        cause: cause.to_owned(),
    }));
}

async fn connect(tls: &Tls, peer: &Peer) -> io::Result<TlsStream<TcpStream>> {
    let stream = TcpStream::connect(peer.member.address()).await?;
    configure(&stream)?;
    let stream = tls.connector.connect(server_name(), stream).await?;
    let key = peer_key(stream.get_ref().1)?;
    if key == peer.member.key() {
        return Ok(stream);
    }
    let cause = format!("{} has key {key}", peer.member.address());
    Err(io::Error::new(io::ErrorKind::PermissionDenied, cause))
}

/// Makes the system notice a member that has lost its power.
pub(super) fn configure(stream: &TcpStream) -> io::Result<()> {
    configure_socket(stream, ACKNOWLEDGEMENT_TIMEOUT)?;
    sockopt::set_tcp_keepintvl(stream, ACKNOWLEDGEMENT_TIMEOUT)?;
    let milliseconds = u32::try_from(ACKNOWLEDGEMENT_TIMEOUT.as_millis());
    let milliseconds = milliseconds.expect("a few seconds");
    sockopt::set_tcp_user_timeout(stream, milliseconds)?;
    Ok(())
}

/// Sends requests and receives responses. Returns when the queue is closed, or the connection is.
///
/// Both run concurrently: the other member reads no request while it writes a long response.
async fn exchange(
    stream: TlsStream<TcpStream>,
    first: Call,
    calls: &mut mpsc::Receiver<Call>,
) -> io::Result<()> {
    let (reader, writer) = tokio::io::split(stream);
    let (mut frames, mut writer) = (FrameReader::new(reader), BufWriter::new(writer));
    let in_flight = Mutex::new(BTreeMap::new());
    let in_flight = || in_flight.lock().unwrap_or_else(PoisonError::into_inner);
    let send = async {
        let (mut number, mut next) = (0, Some(first));
        while let Some(call) = next {
            number += 1;
            // An abandoned request would only take time.
            if !call.reply.is_closed() {
                in_flight().insert(number, (call.reply, call.memory));
                write_frame(&mut writer, number, &call.message).await?;
            }
            drop(call.message);
            next = calls.try_recv().ok();
            if next.is_none() {
                writer.flush().await?;
                next = calls.recv().await;
            }
        }
        Ok(())
    };
    let receive = async {
        while let Some((number, response)) = frames.next(Response::ENCODED_BYTES_MAX).await? {
            let response = Response::decode(&response).map_err(io::Error::other)?;
            if let Some((reply, _)) = in_flight().remove(&number) {
                let _ = reply.send(Ok(response));
            }
        }
        Err(io::ErrorKind::ConnectionReset.into())
    };
    tokio::select! {
        ended = send => ended,
        ended = receive => ended,
    }
}
