//! Reads frames from a stream.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures::AsyncRead;

use super::{FrameError, HEADER_BYTES};

/// Number of bytes that are allocated at a time, before they have arrived. Too low: long
/// messages take many small reads. Too high: each peer can make the node allocate that
/// much with an announcement alone.
const READ_BYTES_MAX: usize = 64 * 1024;

/// Reads one frame after the other.
#[derive(Debug)]
pub(crate) struct Reader<S> {
    stream: S,
    state: State,
    /// Number of bytes of messages that were read since the last report.
    read_bytes: u64,
}

#[derive(Debug)]
enum State {
    Header {
        bytes: [u8; HEADER_BYTES],
        filled: usize,
    },
    Body {
        bytes_count: usize,
        /// Received bytes, and some capacity for more. Empty until the queue has capacity
        /// for the whole message.
        bytes: Vec<u8>,
        filled: usize,
    },
}

impl State {
    const BEGIN: Self = Self::Header {
        bytes: [0; HEADER_BYTES],
        filled: 0,
    };
}

impl<S: AsyncRead + Unpin> Reader<S> {
    pub(crate) fn new(stream: S) -> Self {
        Self {
            stream,
            state: State::BEGIN,
            read_bytes: 0,
        }
    }

    /// Returns the number of bytes of messages that were read since the last call.
    pub(crate) fn take_read_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.read_bytes)
    }

    /// Reads a frame of at most `bytes_max`, once `poll_capacity` reports capacity for a
    /// message of its length.
    pub(crate) fn poll_frame(
        &mut self,
        context: &mut Context<'_>,
        bytes_max: usize,
        mut poll_capacity: impl FnMut(usize, &mut Context<'_>) -> Poll<Result<(), FrameError>>,
    ) -> Poll<Result<Arc<[u8]>, FrameError>> {
        loop {
            match &mut self.state {
                State::Header { bytes, filled } if *filled < HEADER_BYTES => {
                    let stream = Pin::new(&mut self.stream);
                    let count = ready!(stream.poll_read(context, &mut bytes[*filled..]))?;
                    if count == 0 && *filled == 0 {
                        return Poll::Ready(Err(FrameError::Ended));
                    }
                    *filled += check_not_eof(count)?;
                }
                State::Header { bytes, .. } => {
                    let announced = u32::from_le_bytes(*bytes);
                    let bytes_count = usize::try_from(announced).unwrap_or(usize::MAX);
                    if bytes_count > bytes_max {
                        let error = FrameError::TooLong {
                            announced,
                            bytes_max,
                        };
                        return Poll::Ready(Err(error));
                    }
                    self.state = State::Body {
                        bytes_count,
                        bytes: Vec::new(),
                        filled: 0,
                    };
                }
                State::Body {
                    bytes_count,
                    bytes,
                    filled,
                } => {
                    if bytes.is_empty() {
                        ready!(poll_capacity(*bytes_count, context))?;
                    }
                    if filled == bytes_count {
                        let whole = std::mem::take(bytes).into();
                        self.state = State::BEGIN;
                        return Poll::Ready(Ok(whole));
                    }
                    // Grows only when the buffer is full: zeroing it for each byte of a
                    // peer that sends single bytes would be expensive.
                    if bytes.len() == *filled {
                        bytes.resize((*bytes_count).min(*filled + READ_BYTES_MAX), 0);
                    }
                    let stream = Pin::new(&mut self.stream);
                    let count = ready!(stream.poll_read(context, &mut bytes[*filled..]))?;
                    *filled += check_not_eof(count)?;
                    self.read_bytes += count as u64;
                }
            }
        }
    }
}

fn check_not_eof(count: usize) -> io::Result<usize> {
    if count == 0 {
        Err(io::ErrorKind::UnexpectedEof.into())
    } else {
        Ok(count)
    }
}
