//! Encrypted connection between a node and its signer.
//!
//! Both sides prove in a Noise handshake that they have the token and the same genesis hash. Each frame is a 16-bit
//! big-endian length and a Noise message.

use std::io::{self, Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::GenesisHash;
use snow::{Builder, HandshakeState, TransportState};
use zeroize::Zeroizing;

const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";
/// Version of the protocol; the genesis hash follows it in the prologue.
const VERSION: &[u8] = b"pyralog signer v1";
/// Maximum size of a frame. Too low: a block header does not fit. Too high: more memory per connection.
const FRAME_BYTES_MAX: usize = 1024;
/// Timeout for connecting, for the handshake and for each response. Too low: a signer with a slow disk never
/// responds in time. Too high: the node notices a dead signer late, and stops late.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);

/// Secret that a node and its signer share.
#[derive(Clone)]
pub struct Token(Zeroizing<[u8; 32]>);

impl Token {
    /// Minimum length of the text. Anyone who records a handshake can guess the token offline.
    pub const BYTES_MIN: usize = 32;

    /// Derives the secret from random text; `None` if the text is too short.
    pub fn new(text: &str) -> Option<Self> {
        let key = blake3::derive_key("pyralog signer token v1", text.as_bytes());
        (text.len() >= Self::BYTES_MIN).then(|| Self(Zeroizing::new(key)))
    }
}

/// Error of a connection. It cannot be used afterwards.
#[derive(Debug, thiserror::Error)]
pub enum ChannelError {
    /// The socket failed.
    #[error(transparent)]
    Io(io::Error),
    /// The other side has closed the connection.
    #[error("the connection was closed")]
    Closed,
    /// The other side does not respond.
    #[error("no response within {} s", TIMEOUT.as_secs())]
    Timeout,
    /// The other side has ended the handshake, or cannot complete it.
    #[error("the handshake failed; check that both sides have the same token and genesis document")]
    Handshake,
    /// A frame is too long, was altered, or has an unknown content.
    #[error("received an invalid message")]
    InvalidMessage,
}

impl From<io::Error> for ChannelError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => Self::Closed,
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => Self::Timeout,
            _ => Self::Io(error),
        }
    }
}

/// Side of a connection.
#[derive(Clone, Copy)]
pub(crate) enum Side {
    Node,
    Signer,
}

/// Connection after the handshake.
pub(crate) struct Channel {
    stream: Arc<TcpStream>,
    noise: TransportState,
}

impl Channel {
    /// Runs the handshake. The first message of a node can be a replay: only its first request authenticates it.
    pub(crate) fn open(
        stream: Arc<TcpStream>,
        side: Side,
        token: &Token,
        genesis: GenesisHash,
    ) -> Result<Self, ChannelError> {
        stream.set_nodelay(true)?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let prologue = [VERSION, genesis.get().as_bytes()].concat();
        let builder = Builder::new(PATTERN.parse().expect("the pattern is valid"));
        let noise = builder
            .prologue(&prologue)
            .and_then(|builder| builder.psk(0, &token.0))
            .and_then(|builder| match side {
                Side::Node => builder.build_initiator(),
                Side::Signer => builder.build_responder(),
            });
        let noise = noise.expect("the features of snow include the algorithms of the pattern");
        match handshake(&stream, noise) {
            Ok(noise) => Ok(Self { stream, noise }),
            Err(ChannelError::Closed | ChannelError::InvalidMessage) => {
                Err(ChannelError::Handshake)
            }
            Err(error) => Err(error),
        }
    }

    pub(crate) fn send(&mut self, message: &impl BorshSerialize) -> Result<(), ChannelError> {
        let bytes = borsh::to_vec(message)?;
        let mut frame = [0; FRAME_BYTES_MAX];
        let length = self.noise.write_message(&bytes, &mut frame);
        let length = length.expect("each message fits into a frame");
        write_frame(&self.stream, &frame[..length])
    }

    pub(crate) fn receive<T: BorshDeserialize>(
        &mut self,
        timeout: Duration,
    ) -> Result<T, ChannelError> {
        let frame = read_frame(&self.stream, Instant::now() + timeout)?;
        let mut bytes = [0; FRAME_BYTES_MAX];
        let length = self.noise.read_message(&frame, &mut bytes);
        let length = length.map_err(|_| ChannelError::InvalidMessage)?;
        borsh::from_slice(&bytes[..length]).map_err(|_| ChannelError::InvalidMessage)
    }
}

fn handshake(
    stream: &TcpStream,
    mut noise: HandshakeState,
) -> Result<TransportState, ChannelError> {
    let deadline = Instant::now() + TIMEOUT;
    let failed = |_| ChannelError::Handshake;
    let mut buffer = [0; FRAME_BYTES_MAX];
    while !noise.is_handshake_finished() {
        if noise.is_my_turn() {
            let length = noise.write_message(&[], &mut buffer).map_err(failed)?;
            write_frame(stream, &buffer[..length])?;
        } else {
            let frame = read_frame(stream, deadline)?;
            noise.read_message(&frame, &mut buffer).map_err(failed)?;
        }
    }
    noise.into_transport_mode().map_err(failed)
}

fn write_frame(mut stream: &TcpStream, frame: &[u8]) -> Result<(), ChannelError> {
    let length = u16::try_from(frame.len()).expect("frames are short");
    Ok(stream.write_all(&[&length.to_be_bytes(), frame].concat())?)
}

fn read_frame(stream: &TcpStream, deadline: Instant) -> Result<Vec<u8>, ChannelError> {
    let mut length = [0; 2];
    read_exact(stream, &mut length, deadline)?;
    let length = usize::from(u16::from_be_bytes(length));
    if length > FRAME_BYTES_MAX {
        return Err(ChannelError::InvalidMessage);
    }
    let mut frame = vec![0; length];
    read_exact(stream, &mut frame, deadline)?;
    Ok(frame)
}

/// Fills a buffer before a deadline, however slowly the bytes arrive.
fn read_exact(
    mut stream: &TcpStream,
    mut buffer: &mut [u8],
    deadline: Instant,
) -> Result<(), ChannelError> {
    while !buffer.is_empty() {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(ChannelError::Timeout);
        }
        stream.set_read_timeout(Some(left))?;
        match stream.read(buffer) {
            Ok(0) => return Err(ChannelError::Closed),
            Ok(count) => buffer = &mut buffer[count..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}
