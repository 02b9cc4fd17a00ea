//! Socket that charges its meter for each read and write, and waits for the meter's pauses.

use std::io::{IoSlice, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use pyralog_api::READ_BYTES_PER_UNIT;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::Meter;

/// Cost of the longest read from a connection without credit. Too low: a short request takes several
/// reads. Too high: a pause outlasts the timeouts of the server.
const READ_PRICE_MAX: u32 = 8;
/// Number of written bytes that cost one unit. Each write costs at least one, which makes tiny
/// WebSocket frames expensive: the server responds to each.
const WRITE_BYTES_PER_UNIT: usize = 4_096;

type Pause = Option<Pin<Box<dyn Future<Output = ()> + Send>>>;

/// Socket with an optional meter.
pub(crate) struct Metered<Io> {
    io: Io,
    meter: Option<Arc<Meter>>,
    read_pause: Pause,
    write_pause: Pause,
}

impl<Io: Unpin> Metered<Io> {
    pub(crate) fn new(io: Io, meter: Option<Arc<Meter>>) -> Self {
        Self {
            io,
            meter,
            read_pause: None,
            write_pause: None,
        }
    }

    fn poll_write_with(
        &mut self,
        context: &mut Context<'_>,
        write: impl FnOnce(Pin<&mut Io>, &mut Context<'_>) -> Poll<Result<usize>>,
    ) -> Poll<Result<usize>> {
        let Some(meter) = &self.meter else {
            return write(Pin::new(&mut self.io), context);
        };
        ready!(poll_pause(meter, &mut self.write_pause, context));
        let count = ready!(write(Pin::new(&mut self.io), context))?;
        charge(meter, count, WRITE_BYTES_PER_UNIT);
        Poll::Ready(Ok(count))
    }
}

fn poll_pause(meter: &Arc<Meter>, pause: &mut Pause, context: &mut Context<'_>) -> Poll<()> {
    let wait = pause.get_or_insert_with(|| Box::pin(Arc::clone(meter).wait()));
    ready!(wait.as_mut().poll(context));
    *pause = None;
    Poll::Ready(())
}

fn charge(meter: &Meter, byte_count: usize, bytes_per_unit: usize) {
    if byte_count > 0 {
        meter.charge(u32::try_from(byte_count.div_ceil(bytes_per_unit)).unwrap_or(u32::MAX));
    }
}

impl<Io: AsyncRead + Unpin> AsyncRead for Metered<Io> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        let this = self.get_mut();
        let Some(meter) = &this.meter else {
            return Pin::new(&mut this.io).poll_read(context, buffer);
        };
        ready!(poll_pause(meter, &mut this.read_pause, context));
        let price_max = meter.credit().max(READ_PRICE_MAX) as usize;
        let bytes_max = price_max.saturating_mul(READ_BYTES_PER_UNIT);
        let bytes_max = bytes_max.min(buffer.remaining());
        let mut chunk = ReadBuf::new(buffer.initialize_unfilled_to(bytes_max));
        ready!(Pin::new(&mut this.io).poll_read(context, &mut chunk))?;
        let count = chunk.filled().len();
        buffer.advance(count);
        charge(meter, count, READ_BYTES_PER_UNIT);
        Poll::Ready(Ok(()))
    }
}

impl<Io: AsyncWrite + Unpin> AsyncWrite for Metered<Io> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        self.poll_write_with(context, |io, context| io.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        self.poll_write_with(context, |io, context| {
            io.poll_write_vectored(context, buffers)
        })
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}
