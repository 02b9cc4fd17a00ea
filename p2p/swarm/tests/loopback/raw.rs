//! A raw libp2p peer that follows or breaks the protocol as a test requires.

use std::convert::Infallible;
use std::task::{Context, Poll};

use futures::{AsyncWriteExt, StreamExt};
use libp2p::core::transport::PortUse;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::identity::Keypair;
use libp2p::swarm::handler::{ConnectionEvent, FullyNegotiatedInbound, FullyNegotiatedOutbound};
use libp2p::swarm::{
    ConnectionDenied, ConnectionHandler, ConnectionHandlerEvent, ConnectionId, FromSwarm,
    NetworkBehaviour, SubstreamProtocol, SwarmEvent, THandler, THandlerInEvent, THandlerOutEvent,
    ToSwarm,
};
use libp2p::{
    PeerId as LibPeerId, Stream, StreamProtocol, Swarm as LibSwarm, SwarmBuilder, noise, tcp, yamux,
};
use pyralog_p2p::Channel;
use pyralog_swarm::{ChannelUpgrade, PeerAddress};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::{WAIT_TIMEOUT, genesis, key};

/// An event of the connection.
pub(crate) enum RawPeerEvent {
    Opened(Stream),
    Accepted,
    Connected,
    Closed,
    Rejected,
}

/// A peer with one connection.
pub(crate) struct RawPeer {
    events: mpsc::Receiver<RawPeerEvent>,
    task: JoinHandle<()>,
}

impl RawPeer {
    /// Dials a node and opens this many consensus streams.
    pub(crate) fn dial(number: u8, address: &PeerAddress, streams: usize) -> Self {
        let keypair = Keypair::ed25519_from_bytes(*key(number).to_seed()).unwrap();
        let (sender, happened) = mpsc::channel(64);
        let behaviour = Behaviour {
            sender: sender.clone(),
            streams,
        };
        let mut swarm = raw_swarm(keypair, |_| behaviour);
        swarm.dial(multiaddr(address)).unwrap();
        let task = tokio::spawn(async move {
            loop {
                let happened = match swarm.select_next_some().await {
                    SwarmEvent::ConnectionEstablished { .. } => RawPeerEvent::Connected,
                    SwarmEvent::ConnectionClosed { .. } => RawPeerEvent::Closed,
                    SwarmEvent::OutgoingConnectionError { .. } => RawPeerEvent::Rejected,
                    _ => continue,
                };
                if sender.send(happened).await.is_err() {
                    return;
                }
            }
        });
        Self {
            events: happened,
            task,
        }
    }

    pub(crate) async fn next_event(&mut self) -> RawPeerEvent {
        let happened = timeout(WAIT_TIMEOUT, self.events.recv()).await;
        happened.expect("something happens").unwrap()
    }

    /// Returns the next stream that it opened.
    pub(crate) async fn next_stream(&mut self) -> Stream {
        loop {
            if let RawPeerEvent::Opened(stream) = self.next_event().await {
                return stream;
            }
        }
    }

    /// Waits until the connection is closed or rejected. Fails after the timeout.
    pub(crate) async fn wait_until_closed(&mut self) {
        while !matches!(
            self.next_event().await,
            RawPeerEvent::Closed | RawPeerEvent::Rejected
        ) {}
    }
}

impl Drop for RawPeer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns the name of a protocol of the network.
pub(crate) fn protocol(name: &str) -> StreamProtocol {
    let genesis = genesis().to_string();
    StreamProtocol::try_from_owned(format!("/pyralog/{}/{name}/1", &genesis[..16])).unwrap()
}

/// Returns the listen address of a node as a multiaddress.
pub(crate) fn multiaddr(address: &PeerAddress) -> Multiaddr {
    let at = address.socket_address;
    format!("/ip4/{}/tcp/{}", at.ip(), at.port())
        .parse()
        .unwrap()
}

/// Creates a libp2p swarm with only this behaviour.
pub(crate) fn raw_swarm<B: NetworkBehaviour>(
    keypair: Keypair,
    behave: impl FnOnce(&Keypair) -> B,
) -> LibSwarm<B> {
    let builder = SwarmBuilder::with_existing_identity(keypair)
        .with_tokio()
        .with_tcp(
            tcp::Config::default(),
            noise::Config::new,
            yamux::Config::default,
        )
        .unwrap();
    builder.with_behaviour(behave).unwrap().build()
}

/// Returns a handshake message without a proof.
pub(crate) fn hello() -> Vec<u8> {
    [&[0][..], genesis().get().as_bytes(), &[0; 12]].concat()
}

pub(crate) async fn write_frame(stream: &mut Stream, word: &[u8]) {
    let length = u32::try_from(word.len()).unwrap();
    stream.write_all(&length.to_le_bytes()).await.unwrap();
    stream.write_all(word).await.unwrap();
    stream.flush().await.unwrap();
}

struct Behaviour {
    sender: mpsc::Sender<RawPeerEvent>,
    streams: usize,
}

struct Handler {
    sender: mpsc::Sender<RawPeerEvent>,
    streams_to_open: usize,
    accepted: Vec<Stream>,
}

impl Behaviour {
    fn handler(&self) -> Handler {
        Handler {
            sender: self.sender.clone(),
            streams_to_open: self.streams,
            accepted: Vec::new(),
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
        SubstreamProtocol::new(ChannelUpgrade::new(genesis(), &Channel::ALL), ())
    }

    fn connection_keep_alive(&self) -> bool {
        true
    }

    fn poll(
        &mut self,
        _: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<ChannelUpgrade, (), Infallible>> {
        if self.streams_to_open == 0 {
            return Poll::Pending;
        }
        self.streams_to_open -= 1;
        let upgrade = ChannelUpgrade::new(genesis(), &[Channel::Consensus]);
        let protocol = SubstreamProtocol::new(upgrade, ());
        Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol })
    }

    fn on_behaviour_event(&mut self, event: Infallible) {
        match event {}
    }

    fn on_connection_event(&mut self, event: ConnectionEvent<'_, ChannelUpgrade, ChannelUpgrade>) {
        match event {
            // Kept open and never read.
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol, ..
            }) => {
                self.accepted.push(protocol.stream);
                self.sender.try_send(RawPeerEvent::Accepted).unwrap();
            }
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound {
                protocol, ..
            }) => self
                .sender
                .try_send(RawPeerEvent::Opened(protocol.stream))
                .unwrap(),
            _ => {}
        }
    }
}
