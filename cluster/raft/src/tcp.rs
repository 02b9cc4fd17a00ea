//! Network between members: TLS 1.3 over TCP, authenticated by the keys of both members.
//!
//! A member connects to another one when it has a message for it, with one connection for each
//! [class](Class) of messages. Requests and responses are frames with a number: a response has that of
//! its request, so many requests can be under way.
//!
//! Failure model: a broken connection loses its requests and their responses, which openraft expects.
//! After a failed attempt to connect, requests fail at once until the next attempt.
//!
//! Bounded resources: the length of a frame; the requests under way on a connection, on both sides; the
//! number of connections. Unauthenticated connections evict each other, so a flood from few addresses cannot lock members out.

mod connection;
mod server;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use pyralog_primitives::codec;
use pyralog_primitives::{PublicKey, SecretKey};
use tokio::runtime::Handle;
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::message::{Message, Response};
use crate::transport::{CallError, Class, ConnectionClass, Peer, Transport};
use crate::types::{Member, MemberId};
use connection::Call;
use pyralog_members::tls::Tls;

/// Memory for the requests under way on a connection. Too low: long commands wait for each other. Too
/// high: an unreachable member takes much memory.
const REQUEST_KIBIBYTES_MAX: u32 = 128 * 1024;
/// Maximum number of queued requests on a connection. Too low: groups wait for each other. Too high:
/// nothing, since [`REQUEST_KIBIBYTES_MAX`] limits the memory.
const REQUEST_COUNT_MAX: usize = 4 * 1024;

/// Network of one member. Clones share it.
#[derive(Clone)]
pub struct TcpNetwork(Arc<Inner>);

struct Inner {
    tls: Tls,
    /// Members that may connect.
    allowed: RwLock<BTreeMap<PublicKey, MemberId>>,
    /// Other keys that may connect, for requests of the layer above only.
    guests: RwLock<BTreeMap<PublicKey, MemberId>>,
    /// Set when a connection with an unknown key is refused.
    has_refused_unknown_key: AtomicBool,
    connections: Mutex<BTreeMap<(MemberId, Class), Connection>>,
    /// Runtime of the connections, which all groups share.
    runtime: Option<Handle>,
}

/// Outgoing connection.
#[derive(Clone)]
struct Connection {
    member: Member,
    calls: mpsc::Sender<Call>,
    memory: Arc<Semaphore>,
}

impl TcpNetwork {
    /// Creates the network of the member with this key. Its connections use the current runtime, if there is one.
    pub fn new(key: &SecretKey) -> Self {
        Self(Arc::new(Inner {
            tls: Tls::new(key),
            allowed: RwLock::default(),
            guests: RwLock::default(),
            has_refused_unknown_key: AtomicBool::new(false),
            connections: Mutex::default(),
            runtime: Handle::try_current().ok(),
        }))
    }

    /// Allows these members to connect, and no others. Requests of others on existing connections are
    /// ignored.
    pub fn set_members(&self, members: impl IntoIterator<Item = (MemberId, PublicKey)>) {
        let members = members.into_iter().map(|(id, key)| (key, id)).collect();
        let mut allowed = (self.0.allowed.write()).unwrap_or_else(PoisonError::into_inner);
        *allowed = members;
    }

    /// Allows these keys to [send requests](Self::send_request), and nothing else. The handler gets their ids, which
    /// no member may have.
    pub fn set_guests(&self, guests: impl IntoIterator<Item = (MemberId, PublicKey)>) {
        let guests = guests.into_iter().map(|(id, key)| (key, id)).collect();
        *(self.0.guests.write()).unwrap_or_else(PoisonError::into_inner) = guests;
    }

    /// Reports whether an unknown key was refused since the last call. It may be that of a member that was
    /// added while this one was down.
    pub fn take_refused_unknown_key(&self) -> bool {
        self.0
            .has_refused_unknown_key
            .swap(false, Ordering::Relaxed)
    }

    /// Sends a request to the [handler](crate::RequestHandler) of a member, and returns its response. Fails
    /// with [`io::ErrorKind::PermissionDenied`] if that member does not know this one.
    pub async fn send_request(&self, peer: Peer, request: Vec<u8>) -> io::Result<Vec<u8>> {
        let request = codec::Bytes::new(request).map_err(io::Error::other)?;
        self.call_handler(peer, Class::Control, Message::Service(request))
            .await
    }

    /// Like [`Self::send_request`], for the [handler of forwarded requests](crate::RaftHost::set_forwarded_handler).
    pub async fn forward(
        &self,
        peer: Peer,
        class: ConnectionClass,
        request: Vec<u8>,
    ) -> io::Result<Vec<u8>> {
        let request = codec::Bytes::new(request).map_err(io::Error::other)?;
        self.call_handler(peer, Class::Forwarded(class), Message::Forwarded(request))
            .await
    }

    async fn call_handler(
        &self,
        peer: Peer,
        class: Class,
        message: Message,
    ) -> io::Result<Vec<u8>> {
        let response = self.call(peer, class, message);
        match response.await.map_err(io::Error::other)? {
            Response::Service(response) => Ok(response.into_vec()),
            Response::Forwarded(response) => Ok(response.into_vec()),
            Response::UnknownMember => Err(io::ErrorKind::PermissionDenied.into()),
            _ => Err(io::Error::other(
                "the member has no handler for this request",
            )),
        }
    }

    fn member(&self, key: &PublicKey) -> Option<MemberId> {
        let allowed = (self.0.allowed.read()).unwrap_or_else(PoisonError::into_inner);
        allowed.get(key).copied()
    }

    fn guest(&self, key: &PublicKey) -> Option<MemberId> {
        let guests = (self.0.guests.read()).unwrap_or_else(PoisonError::into_inner);
        guests.get(key).copied()
    }

    fn on_unknown_key(&self) {
        self.0
            .has_refused_unknown_key
            .store(true, Ordering::Relaxed);
    }

    /// Returns the connection to a member, which is established when it is first used.
    fn connection(&self, peer: &Peer, class: Class) -> Connection {
        let connections = self.0.connections.lock();
        let mut connections = connections.unwrap_or_else(PoisonError::into_inner);
        let existing = connections.get(&(peer.id, class));
        if let Some(existing) = existing.filter(|existing| existing.member == peer.member) {
            return existing.clone();
        }
        let (calls, queue) = mpsc::channel(REQUEST_COUNT_MAX);
        let connection = Connection {
            member: peer.member.clone(),
            calls,
            memory: Arc::new(Semaphore::new(REQUEST_KIBIBYTES_MAX as usize)),
        };
        // Ends when the network is dropped, or the member has moved.
        self.0
            .runtime
            .clone()
            .unwrap_or_else(Handle::current)
            .spawn(connection::run(self.0.tls.clone(), peer.clone(), queue));
        connections.insert((peer.id, class), connection.clone());
        connection
    }
}

impl Transport for TcpNetwork {
    fn call(
        &self,
        peer: Peer,
        class: Class,
        message: Message,
    ) -> BoxFuture<'static, Result<Response, CallError>> {
        let connection = self.connection(&peer, class);
        async move {
            let closed = || CallError::NoResponse {
                peer: peer.id,
                cause: "the connection is closed".to_owned(),
            };
            // The message shares its commands with the log. Only its encoded form takes memory.
            let bytes = borsh::object_length(&message).expect("lengths are within u32");
            let kibibytes = u32::try_from(bytes / 1024 + 1).unwrap_or(u32::MAX);
            let memory = connection
                .memory
                .acquire_many_owned(kibibytes.min(REQUEST_KIBIBYTES_MAX));
            let memory = memory.await.map_err(|_| closed())?;
            let (reply, response) = oneshot::channel();
            let mut encoded = Vec::with_capacity(bytes);
            borsh::to_writer(&mut encoded, &message).expect("writing to memory cannot fail");
            let call = Call {
                message: encoded,
                reply,
                memory,
            };
            connection.calls.send(call).await.map_err(|_| closed())?;
            response.await.map_err(|_| closed())?
        }
        .boxed()
    }
}
