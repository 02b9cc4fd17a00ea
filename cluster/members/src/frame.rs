//! Frames: a length, a number, and an encoded message or response.

use std::io;

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};

/// Length of the number.
const NUMBER_BYTES: usize = 8;
const LENGTH_BYTES: usize = 4;
/// Memory that is reserved for the rest of a frame, at least and at most. Too low: many calls of the
/// system. Too high: a member that announces a long frame takes memory before it sends it.
const READ_BYTES: (usize, usize) = (16 * 1024, 1024 * 1024);

/// Number of a request on its connection, and its encoded message or response.
pub type Frame = (u64, BytesMut);

/// Reader of frames.
pub struct FrameReader<R> {
    stream: R,
    buffer: BytesMut,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    /// Wraps a stream.
    pub fn new(stream: R) -> Self {
        Self {
            stream,
            buffer: BytesMut::new(),
        }
    }

    /// Returns the next frame, or `None` at the end. If the future is dropped, nothing is lost.
    pub async fn next(&mut self, body_bytes_max: usize) -> io::Result<Option<Frame>> {
        loop {
            let missing = match self.buffer.first_chunk::<LENGTH_BYTES>() {
                None => LENGTH_BYTES,
                Some(length) => {
                    let length = u32::from_be_bytes(*length) as usize;
                    if !(NUMBER_BYTES..=NUMBER_BYTES + body_bytes_max).contains(&length) {
                        let cause = format!("a frame of {length} bytes");
                        return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
                    }
                    let end = LENGTH_BYTES + length;
                    if self.buffer.len() >= end {
                        let mut frame = self.buffer.split_to(end);
                        frame.advance(LENGTH_BYTES);
                        return Ok(Some((frame.get_u64(), frame)));
                    }
                    end - self.buffer.len()
                }
            };
            self.buffer
                .reserve(missing.clamp(READ_BYTES.0, READ_BYTES.1));
            if self.stream.read_buf(&mut self.buffer).await? == 0 {
                return if self.buffer.is_empty() {
                    Ok(None)
                } else {
                    Err(io::ErrorKind::UnexpectedEof.into())
                };
            }
        }
    }
}

/// Writes a frame. The caller flushes.
pub async fn write_frame(
    stream: &mut (impl AsyncWrite + Unpin),
    number: u64,
    body: &[u8],
) -> io::Result<()> {
    let length = u32::try_from(NUMBER_BYTES + body.len()).map_err(io::Error::other)?;
    let (length, number) = (length.to_be_bytes(), number.to_be_bytes());
    // Write the header and the body in one vectored call, so that the header is not sent in a packet of its own.
    let mut frame = Buf::chain(&length[..], &number[..]).chain(body);
    stream.write_all_buf(&mut frame).await
}
