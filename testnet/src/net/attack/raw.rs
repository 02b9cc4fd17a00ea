//! libp2p peer that sends arbitrary bytes, from a chosen source address.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{AsyncReadExt, AsyncWriteExt, StreamExt};
use libp2p::core::transport::{PortUse, Transport};
use libp2p::core::upgrade::Version as UpgradeVersion;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::handler::{ConnectionEvent, FullyNegotiatedInbound, FullyNegotiatedOutbound};
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
    NetworkBehaviour, SubstreamProtocol, SwarmEvent, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm,
};
use libp2p::{PeerId as LibPeerId, Stream, Swarm, noise, yamux};
use pyralog_p2p::{Channel, MESSAGE_BYTES_MAX};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{GenesisHash, PublicKey, SecretKey};
use pyralog_swarm::{ChannelStream, ChannelUpgrade, Hello};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::source_transport::SourceAddressTransport;

/// Timeout of a response. Too low: a busy machine looks like a node that refuses. Too
/// high: an attack on a silent node takes long.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum number of queued events of a connection. Streams beyond it are closed.
const EVENT_COUNT_MAX: usize = 64;

/// Identity of an attacker.
#[derive(Clone, Debug)]
pub(crate) struct Attacker {
    pub(crate) key: SecretKey,
    /// Source address.
    pub(crate) from: Ipv4Addr,
    pub(crate) genesis: GenesisHash,
    /// Channels of the streams that it opens: a correct peer opens one for each channel.
    pub(crate) channels: Vec<Channel>,
}

impl Attacker {
    pub(crate) fn peer(&self) -> PublicKey {
        self.key.public_key()
    }
}

/// Reason why a connection to a node ended.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum DisconnectReason {
    #[error("the node refused the connection")]
    Refused,
    #[error("the node closed the connection")]
    Closed,
    #[error("the node did not respond")]
    TimedOut,
}

impl From<std::io::Error> for DisconnectReason {
    fn from(_: std::io::Error) -> Self {
        Self::Closed
    }
}

enum Event {
    Opened(ChannelStream),
    Accepted(ChannelStream),
    Closed,
    Refused,
}

/// Peer with one connection.
pub(crate) struct RawPeer {
    attacker: Attacker,
    events: mpsc::Receiver<Event>,
    task: JoinHandle<()>,
    /// Unused streams. Closing one would end the connection before the node has read the
    /// bytes for which it is to report the peer.
    unused_streams: Vec<ChannelStream>,
}

/// Streams of a connection, by channel.
#[derive(Default)]
pub(crate) struct Streams {
    pub(crate) to_node: BTreeMap<Channel, Stream>,
    pub(crate) from_node: BTreeMap<Channel, Stream>,
}

impl Streams {
    /// Sends a message in a frame.
    pub(crate) async fn send(
        &mut self,
        channel: Channel,
        message: &[u8],
    ) -> Result<(), DisconnectReason> {
        self.write(channel, &frame(message)).await
    }

    /// Writes raw bytes without a frame.
    pub(crate) async fn write(
        &mut self,
        channel: Channel,
        bytes: &[u8],
    ) -> Result<(), DisconnectReason> {
        let stream = self
            .to_node
            .get_mut(&channel)
            .ok_or(DisconnectReason::Closed)?;
        write(stream, bytes).await
    }

    /// Receives the next message.
    pub(crate) async fn receive(&mut self, channel: Channel) -> Result<Vec<u8>, DisconnectReason> {
        let stream = self
            .from_node
            .get_mut(&channel)
            .ok_or(DisconnectReason::Closed)?;
        receive(stream).await
    }

    fn is_complete(&self) -> bool {
        let count = Channel::ALL.len();
        self.to_node.len() == count && self.from_node.len() == count
    }
}

impl RawPeer {
    /// Dials a node.
    pub(crate) fn dial(attacker: Attacker, at: SocketAddrV4) -> Self {
        let (sender, events) = mpsc::channel(EVENT_COUNT_MAX);
        let swarm = swarm(&attacker, sender.clone());
        let task = tokio::spawn(run(swarm, at, sender));
        Self {
            attacker,
            events,
            task,
            unused_streams: Vec::new(),
        }
    }

    async fn event(&mut self) -> Result<Event, DisconnectReason> {
        let event = timeout(RESPONSE_TIMEOUT, self.events.recv()).await;
        match event
            .map_err(|_| DisconnectReason::TimedOut)?
            .ok_or(DisconnectReason::Closed)?
        {
            Event::Refused => Err(DisconnectReason::Refused),
            Event::Closed => Err(DisconnectReason::Closed),
            event => Ok(event),
        }
    }

    /// Returns the consensus stream that this peer opened, before anything is sent on it.
    pub(crate) async fn first_stream(&mut self) -> Result<Stream, DisconnectReason> {
        loop {
            match self.event().await? {
                Event::Opened(opened) if opened.channel == Channel::Consensus => {
                    return Ok(opened.stream);
                }
                other => self.keep(other),
            }
        }
    }

    /// Connects as a correct peer: with a hello message, and one stream for each channel.
    pub(crate) async fn connect(&mut self) -> Result<Streams, DisconnectReason> {
        let hello = Hello::new(self.attacker.genesis);
        let mut streams = Streams::default();
        while !streams.is_complete() {
            match self.event().await? {
                Event::Opened(ChannelStream {
                    channel,
                    mut stream,
                }) => {
                    if channel == Channel::Consensus {
                        write(&mut stream, &frame(&hello.encode())).await?;
                    }
                    streams.to_node.insert(channel, stream);
                }
                Event::Accepted(ChannelStream { channel, stream }) => {
                    streams.from_node.insert(channel, stream);
                }
                Event::Closed | Event::Refused => return Err(DisconnectReason::Closed),
            }
        }
        Ok(streams)
    }

    /// Waits until the node has closed the connection.
    pub(crate) async fn wait_until_closed(&mut self) -> DisconnectReason {
        loop {
            match self.event().await {
                Ok(event) => self.keep(event),
                Err(ended) => return ended,
            }
        }
    }

    fn keep(&mut self, event: Event) {
        match event {
            Event::Opened(stream) | Event::Accepted(stream) => self.unused_streams.push(stream),
            Event::Closed | Event::Refused => {}
        }
    }

    /// Reports whether the node has closed the connection.
    pub(crate) fn has_ended(&mut self) -> bool {
        loop {
            match self.events.try_recv() {
                Ok(Event::Closed | Event::Refused)
                | Err(mpsc::error::TryRecvError::Disconnected) => return true,
                Ok(stream) => self.keep(stream),
                Err(mpsc::error::TryRecvError::Empty) => return false,
            }
        }
    }
}

impl Drop for RawPeer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns a message in a frame.
pub(crate) fn frame(message: &[u8]) -> Vec<u8> {
    let length = u32::try_from(message.len()).unwrap_or(u32::MAX);
    [&length.to_le_bytes(), message].concat()
}

/// Writes bytes. Times out if the node does not read them.
pub(crate) async fn write(stream: &mut Stream, bytes: &[u8]) -> Result<(), DisconnectReason> {
    let write = async {
        stream.write_all(bytes).await?;
        stream.flush().await
    };
    let written = timeout(RESPONSE_TIMEOUT, write).await;
    Ok(written.map_err(|_| DisconnectReason::TimedOut)??)
}

/// Receives a message.
pub(crate) async fn receive(stream: &mut Stream) -> Result<Vec<u8>, DisconnectReason> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = usize::try_from(u32::from_le_bytes(length)).unwrap_or(usize::MAX);
    if length > MESSAGE_BYTES_MAX {
        return Err(DisconnectReason::Closed);
    }
    let mut message = vec![0; length];
    stream.read_exact(&mut message).await?;
    Ok(message)
}

fn multiaddr(at: SocketAddrV4) -> Multiaddr {
    Multiaddr::from(*at.ip()).with(Protocol::Tcp(at.port()))
}

fn swarm(attacker: &Attacker, sender: mpsc::Sender<Event>) -> Swarm<Behaviour> {
    let keypair = Keypair::ed25519_from_bytes(*attacker.key.to_seed()).expect("any seed is a key");
    let behaviour = Behaviour {
        genesis: attacker.genesis,
        channels: attacker.channels.clone(),
        sender,
    };
    let own = keypair.public().to_peer_id();
    let noise = noise::Config::new(&keypair).expect("the key is one of Noise");
    let transport = SourceAddressTransport(attacker.from)
        .upgrade(UpgradeVersion::V1Lazy)
        .authenticate(noise)
        .multiplex(yamux::Config::default())
        .timeout(RESPONSE_TIMEOUT)
        .boxed();
    let config = libp2p::swarm::Config::with_tokio_executor();
    Swarm::new(transport, behaviour, own, config)
}

/// Dials, and reports how the connection ends.
async fn run(mut swarm: Swarm<Behaviour>, at: SocketAddrV4, sender: mpsc::Sender<Event>) {
    if swarm.dial(multiaddr(at)).is_err() {
        return;
    }
    let end = loop {
        match swarm.select_next_some().await {
            SwarmEvent::ConnectionClosed { .. } => break Event::Closed,
            SwarmEvent::OutgoingConnectionError { .. } => break Event::Refused,
            _ => {}
        }
    };
    // A closed channel means that the attack is over.
    let _ = sender.send(end).await;
}

/// libp2p behaviour that opens streams, and accepts those of the node.
struct Behaviour {
    genesis: GenesisHash,
    channels: Vec<Channel>,
    sender: mpsc::Sender<Event>,
}

struct Handler {
    genesis: GenesisHash,
    to_open: Vec<Channel>,
    sender: mpsc::Sender<Event>,
}

impl Behaviour {
    fn handler(&self) -> Handler {
        Handler {
            genesis: self.genesis,
            to_open: self.channels.clone(),
            sender: self.sender.clone(),
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = Infallible;

    fn handle_established_inbound_connection(
        &mut self,
        _: ConnectionId,
        _: LibPeerId,
        _: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn handle_established_outbound_connection(
        &mut self,
        _: ConnectionId,
        _: LibPeerId,
        _: &Multiaddr,
        _: Endpoint,
        _: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        Ok(self.handler())
    }

    fn on_swarm_event(&mut self, _: FromSwarm<'_>) {}

    fn on_connection_handler_event(
        &mut self,
        _: LibPeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        match event {}
    }

    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        Poll::Pending
    }
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Infallible;
    type ToBehaviour = Infallible;
    type InboundProtocol = ChannelUpgrade;
    type OutboundProtocol = ChannelUpgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = ();

    fn listen_protocol(&self) -> SubstreamProtocol<ChannelUpgrade> {
        SubstreamProtocol::new(ChannelUpgrade::new(self.genesis, &Channel::ALL), ())
    }

    fn connection_keep_alive(&self) -> bool {
        true
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<ChannelUpgrade, (), Infallible>> {
        let Some(channel) = self.to_open.pop() else {
            return Poll::Pending;
        };
        let upgrade = ChannelUpgrade::new(self.genesis, &[channel]);
        let protocol = SubstreamProtocol::new(upgrade, ());
        Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol })
    }

    fn on_behaviour_event(&mut self, event: Infallible) {
        match event {}
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, ChannelUpgrade, ChannelUpgrade>) {
        let event = match event {
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol, ..
            }) => Event::Accepted(protocol),
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound {
                protocol, ..
            }) => Event::Opened(protocol),
            _ => return,
        };
        // If the channel is full or closed, the event is dropped and its stream closes.
        let _ = self.sender.try_send(event);
    }
}
