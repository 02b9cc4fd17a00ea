//! Handles one connection: performs the handshake, then carries the messages of all
//! channels.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use libp2p::Stream;
use libp2p::swarm::handler::{
    ConnectionEvent, DialUpgradeError, FullyNegotiatedInbound, FullyNegotiatedOutbound,
};
use libp2p::swarm::{
    ConnectionHandler, ConnectionHandlerEvent, StreamUpgradeError, SubstreamProtocol,
};
use pyralog_p2p::{Channel, PeerId};
use pyralog_primitives::codec::{Canonical, DecodeError};
use pyralog_primitives::{BadSignature, GenesisHash};
use tokio::time::{Sleep, sleep};

use super::frames::{FrameError, Reader, Writer};
use super::{ChannelStream, ChannelUpgrade, Hello};
use crate::admission::NotAdmitted;
use crate::peer_store::Severity;
use crate::queues::{Queues, Session, SessionClosed};

/// State shared by all connections of a node.
#[derive(Debug)]
pub(super) struct HandlerContext {
    pub(super) upgrade: ChannelUpgrade,
    pub(super) genesis: GenesisHash,
    pub(super) queues: Arc<Queues>,
    /// Time after which a stream that accepts no data fails.
    pub(super) stall_timeout: Duration,
}

/// An event of a connection.
#[derive(Debug)]
pub(crate) enum HandlerEvent {
    /// The handshake is complete. Contains the message of the peer, whose proof is verified.
    HandshakeDone(Hello),
    /// The connection carries no more messages.
    Failed(ConnectionFailure),
}

/// Reason why a connection failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ConnectionFailure {
    /// The peer does not support the protocols of this network.
    #[error("the peer does not support the {0} channel of this network")]
    Unsupported(Channel),
    /// A stream was closed or failed.
    #[error("a stream ended: {0}")]
    StreamClosed(String),
    /// The peer announced a frame that exceeds the limit.
    #[error("{0}")]
    TooLong(String),
    /// The first frame is not a valid handshake message.
    #[error("invalid handshake: {0}")]
    InvalidHello(#[source] DecodeError),
    /// The handshake message contains another genesis hash.
    #[error("the peer belongs to another network: genesis hash {0}")]
    OtherGenesis(GenesisHash),
    /// The validator proof does not verify.
    #[error("invalid validator proof")]
    InvalidProof(#[source] BadSignature),
    /// The peer opened a second stream for a channel.
    #[error("the peer opened a second stream for the {0} channel")]
    DuplicateStream(Channel),
    /// The peer responds to pings, but reads nothing from a channel.
    #[error("the peer reads nothing on the {0} channel")]
    Stalled(Channel),
    /// The peer does not meet the conditions of this node.
    #[error(transparent)]
    NotAdmitted(NotAdmitted),
}

impl ConnectionFailure {
    /// Reports whether only a peer that breaks the protocol causes the failure.
    pub(crate) fn is_violation(&self) -> bool {
        match self {
            Self::Unsupported(_)
            | Self::StreamClosed(_)
            | Self::OtherGenesis(_)
            | Self::Stalled(_)
            | Self::NotAdmitted(_) => false,
            Self::TooLong(_)
            | Self::InvalidHello(_)
            | Self::InvalidProof(_)
            | Self::DuplicateStream(_) => true,
        }
    }

    /// Returns the severity of the violation, if the peer loses reputation for it.
    pub(crate) fn severity(&self) -> Option<Severity> {
        match self {
            Self::Stalled(_) => Some(Severity::Severe),
            _ => self.is_violation().then_some(Severity::Fatal),
        }
    }
}

impl From<FrameError> for ConnectionFailure {
    fn from(error: FrameError) -> Self {
        match error {
            FrameError::TooLong { .. } => Self::TooLong(error.to_string()),
            FrameError::Ended | FrameError::Broken(_) | FrameError::SessionClosed => {
                Self::StreamClosed(error.to_string())
            }
        }
    }
}

impl From<SessionClosed> for FrameError {
    fn from(SessionClosed: SessionClosed) -> Self {
        Self::SessionClosed
    }
}

/// Progress of the handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum HandshakeState {
    /// The peer has not sent its handshake message.
    Awaited,
    /// The peer's handshake message is valid; some local streams are not open yet.
    Verified(Hello),
    /// The handshake is complete.
    Done,
}

/// The two streams of a channel.
#[derive(Debug, Default)]
struct Streams {
    writer: Option<Writer<Stream>>,
    reader: Option<Reader<Stream>>,
    /// Timeout that runs while the peer accepts no data.
    stall_timer: Option<Pin<Box<Sleep>>>,
}

/// Handles one connection.
#[derive(Debug)]
pub(crate) struct Handler {
    context: Arc<HandlerContext>,
    peer: PeerId,
    session: Arc<Session>,
    /// Number of outbound streams that were requested.
    requested_stream_count: usize,
    streams: [Streams; Channel::ALL.len()],
    handshake: HandshakeState,
    /// Pending events. At most two: the handshake and a failure.
    events: VecDeque<HandlerEvent>,
    is_failed: bool,
    /// Encoded [`Hello`] of this node; `None` if the connection carries no channels.
    hello: Option<Arc<[u8]>>,
}

impl Handler {
    pub(super) fn new(
        common: Arc<HandlerContext>,
        peer: PeerId,
        session: Arc<Session>,
        hello: Option<Hello>,
    ) -> Self {
        Self {
            context: common,
            peer,
            session,
            requested_stream_count: 0,
            streams: Default::default(),
            handshake: HandshakeState::Awaited,
            events: VecDeque::new(),
            is_failed: hello.is_none(),
            hello: hello.map(|hello| hello.encode().into()),
        }
    }

    fn fail(&mut self, failure: ConnectionFailure) {
        if !self.is_failed {
            self.is_failed = true;
            self.streams = Default::default();
            self.events.push_back(HandlerEvent::Failed(failure));
        }
    }

    /// Writes to a stream until the queue is empty or the stream is full.
    fn write(&mut self, channel: Channel, context: &mut Context<'_>) {
        let session = &self.session;
        let streams = &mut self.streams[channel.index()];
        let Some(writer) = &mut streams.writer else {
            return;
        };
        let next =
            |context: &mut Context<'_>| session.poll_next(channel, context).map_err(Into::into);
        let before = writer.total_written();
        if let Poll::Ready(error) = writer.poll_write(context, next) {
            return self.fail(error.into());
        }
        if writer.total_written() > before || !writer.has_unwritten() {
            streams.stall_timer = None;
        }
        if writer.has_unwritten() {
            let after = self.context.stall_timeout;
            let stalled = streams
                .stall_timer
                .get_or_insert_with(|| Box::pin(sleep(after)));
            if stalled.as_mut().poll(context).is_ready() {
                self.fail(ConnectionFailure::Stalled(channel));
            }
        }
    }

    /// Reads from a stream until it has no more data or the queue is full.
    fn read(&mut self, channel: Channel, context: &mut Context<'_>) {
        loop {
            let Some(reader) = &mut self.streams[channel.index()].reader else {
                return;
            };
            let polled = match self.handshake {
                HandshakeState::Awaited if channel == Channel::Consensus => {
                    read_handshake(reader, self.context.genesis, self.peer, context)
                        .map_ok(|hello| self.handshake = HandshakeState::Verified(hello))
                }
                HandshakeState::Awaited | HandshakeState::Verified(_) => return,
                HandshakeState::Done => {
                    let queues = &self.context.queues;
                    read_message(reader, queues, channel, self.peer, &self.session, context)
                }
            };
            let bytes = reader.take_read_bytes();
            if bytes > 0 {
                self.session.on_received(channel, bytes);
            }
            match polled {
                Poll::Ready(Ok(())) => {}
                Poll::Ready(Err(failure)) => return self.fail(failure),
                Poll::Pending => return,
            }
            self.complete_handshake();
        }
    }

    /// Completes the handshake, once the peer's message is valid and all local streams
    /// are open.
    fn complete_handshake(&mut self) {
        if self.streams.iter().all(|streams| streams.writer.is_some())
            && let HandshakeState::Verified(hello) = self.handshake
        {
            self.handshake = HandshakeState::Done;
            self.events.push_back(HandlerEvent::HandshakeDone(hello));
        }
    }

    fn on_outbound_stream(&mut self, ChannelStream { channel, stream }: ChannelStream) {
        let hello = self
            .hello
            .as_ref()
            .filter(|_| channel == Channel::Consensus);
        self.streams[channel.index()].writer = Some(Writer::new(stream, hello));
        self.complete_handshake();
    }

    fn on_inbound_stream(&mut self, ChannelStream { channel, stream }: ChannelStream) {
        let streams = &mut self.streams[channel.index()];
        if streams.reader.is_some() {
            self.fail(ConnectionFailure::DuplicateStream(channel));
        } else {
            streams.reader = Some(Reader::new(stream));
        }
    }
}

fn read_handshake(
    reader: &mut Reader<Stream>,
    genesis: GenesisHash,
    peer: PeerId,
    context: &mut Context<'_>,
) -> Poll<Result<Hello, ConnectionFailure>> {
    let capacity = |_, _: &mut Context<'_>| Poll::Ready(Ok(()));
    reader
        .poll_frame(context, Hello::ENCODED_BYTES_MAX, capacity)
        .map(|frame| {
            let hello = Hello::decode(&frame?).map_err(ConnectionFailure::InvalidHello)?;
            if hello.genesis != genesis {
                return Err(ConnectionFailure::OtherGenesis(hello.genesis));
            }
            if let Some(proof) = hello.proof {
                proof
                    .verify(genesis, peer)
                    .map_err(ConnectionFailure::InvalidProof)?;
            }
            Ok(hello)
        })
}

fn read_message(
    reader: &mut Reader<Stream>,
    queues: &Queues,
    channel: Channel,
    peer: PeerId,
    session: &Arc<Session>,
    context: &mut Context<'_>,
) -> Poll<Result<(), ConnectionFailure>> {
    let queue = queues.channel(channel);
    let capacity = |bytes_count, context: &mut Context<'_>| {
        let capacity = queue.poll_capacity(peer, session, bytes_count, context);
        capacity.map_err(Into::into)
    };
    let bytes_max = channel.limits().message_bytes_max;
    reader
        .poll_frame(context, bytes_max, capacity)
        .map(|message| {
            let put = queue.push_received(peer, session, message?);
            put.map_err(|over| FrameError::from(over).into())
        })
}

impl ConnectionHandler for Handler {
    type FromBehaviour = Infallible;
    type ToBehaviour = HandlerEvent;
    type InboundProtocol = ChannelUpgrade;
    type OutboundProtocol = ChannelUpgrade;
    type InboundOpenInfo = ();
    type OutboundOpenInfo = Channel;

    fn listen_protocol(&self) -> SubstreamProtocol<ChannelUpgrade> {
        SubstreamProtocol::new(self.context.upgrade.clone(), ())
    }

    /// Idle connections stay open; only the swarm closes them.
    fn connection_keep_alive(&self) -> bool {
        self.hello.is_some()
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<ConnectionHandlerEvent<ChannelUpgrade, Channel, HandlerEvent>> {
        if self.hello.is_some()
            && let Some(channel) = Channel::ALL.get(self.requested_stream_count).copied()
        {
            self.requested_stream_count += 1;
            let upgrade = self.context.upgrade.for_channel(channel);
            let protocol = SubstreamProtocol::new(upgrade, channel);
            return Poll::Ready(ConnectionHandlerEvent::OutboundSubstreamRequest { protocol });
        }
        for channel in Channel::ALL {
            self.write(channel, context);
            self.read(channel, context);
        }
        match self.events.pop_front() {
            Some(event) => Poll::Ready(ConnectionHandlerEvent::NotifyBehaviour(event)),
            None => Poll::Pending,
        }
    }

    fn on_behaviour_event(&mut self, event: Infallible) {
        match event {}
    }

    fn on_connection_event(
        &mut self,
        event: ConnectionEvent<'_, ChannelUpgrade, ChannelUpgrade, (), Channel>,
    ) {
        match event {
            // Events after a failure are ignored.
            _ if self.is_failed => {}
            ConnectionEvent::FullyNegotiatedInbound(FullyNegotiatedInbound {
                protocol, ..
            }) => self.on_inbound_stream(protocol),
            ConnectionEvent::FullyNegotiatedOutbound(FullyNegotiatedOutbound {
                protocol, ..
            }) => self.on_outbound_stream(protocol),
            ConnectionEvent::DialUpgradeError(DialUpgradeError {
                error,
                info: channel,
            }) => {
                self.fail(match error {
                    StreamUpgradeError::NegotiationFailed => {
                        ConnectionFailure::Unsupported(channel)
                    }
                    error => ConnectionFailure::StreamClosed(error.to_string()),
                });
            }
            _ => {}
        }
    }
}
