//! The streams of a connection: one for each [channel](pyralog_p2p::Channel) in each
//! direction.
//!
//! Each side opens its streams, and sends a [`Hello`] as the first frame of the
//! consensus stream. The peer is connected once all local streams are open and its
//! handshake message has been verified. Then each frame is a message. If a stream ends,
//! the connection ends.
//!
//! Two peers that dial each other at the same moment get two connections. Both keep the
//! same one: see [`Behaviour`].

mod behaviour;
mod frames;
mod handler;
mod hello;
mod upgrade;

pub(crate) use self::behaviour::{Behaviour, Event, has_channels};
pub(crate) use self::handler::ConnectionFailure;

pub use self::frames::{FrameError, frames};
pub use self::hello::{Hello, ValidatorProof};
pub use self::upgrade::{ChannelStream, ChannelUpgrade};
