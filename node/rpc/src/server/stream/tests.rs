use std::future::poll_fn;
use std::iter::repeat_with;

use jsonrpsee::server::{ServerHandle, stop_channel};

use super::*;

const SHORT: Duration = Duration::from_millis(1);
const NEVER: Duration = Duration::from_hours(24);

/// Simulated client: the results of successive write attempts.
struct Client(Box<dyn Iterator<Item = Poll<Result<usize>>>>);

impl AsyncWrite for Client {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, _: &[u8]) -> Poll<Result<usize>> {
        self.0.next().unwrap_or(Poll::Pending)
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<()>> {
        Poll::Ready(Ok(()))
    }
}

fn stream(
    interval: Duration,
    after_stop: Duration,
    writes: impl IntoIterator<Item = Poll<Result<usize>>> + 'static,
) -> (Stream<Client>, ServerHandle) {
    let (stop, handle) = stop_channel();
    let limits = WriteLimits {
        interval,
        after_stop,
        stop,
    };
    let client = Client(Box::new(writes.into_iter()));
    (Stream::new(client, FlowControl::new(), limits), handle)
}

async fn write(stream: &mut Stream<Client>) -> Result<usize> {
    poll_fn(|context| Pin::new(&mut *stream).poll_write(context, b"response")).await
}

fn poll_write(stream: &mut Stream<Client>) -> Poll<Result<usize>> {
    let context = &mut Context::from_waker(Waker::noop());
    Pin::new(stream).poll_write(context, b"response")
}

#[tokio::test]
async fn client_that_never_reads_is_closed() {
    let (mut stream, _node) = stream(SHORT, NEVER, []);
    for _ in 0..2 {
        let error = write(&mut stream).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
    }
}

/// Returns a stream whose client has read this number of bytes in the last interval.
async fn read_in_interval(bytes: usize) -> (Stream<Client>, ServerHandle) {
    let writes = [Poll::Pending, Poll::Ready(Ok(bytes))];
    let (mut stream, node) = stream(SHORT, NEVER, writes);
    assert!(poll_write(&mut stream).is_pending());
    assert!(matches!(poll_write(&mut stream), Poll::Ready(Ok(_))));
    tokio::time::sleep(2 * SHORT).await;
    (stream, node)
}

#[tokio::test]
async fn client_below_the_minimum_rate_is_closed() {
    let (mut stream, _node) = read_in_interval(WRITE_BYTES_MIN - 1).await;
    let error = write(&mut stream).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
}

#[tokio::test]
async fn client_at_the_minimum_rate_gets_another_interval() {
    let (mut stream, _node) = read_in_interval(WRITE_BYTES_MIN).await;
    assert!(poll_write(&mut stream).is_pending());
    assert_eq!(stream.window.unwrap().written_bytes, 0);
}

#[tokio::test]
async fn rate_is_not_measured_while_no_output_waits() {
    let (mut stream, _node) = read_in_interval(1).await;
    let flushed = poll_fn(|context| Pin::new(&mut stream).poll_flush(context)).await;
    flushed.unwrap();
    assert!(stream.window.is_none());
}

#[tokio::test]
async fn client_that_never_reads_is_closed_when_the_node_stops() {
    let (mut stream, node) = stream(NEVER, SHORT, []);
    assert!(poll_write(&mut stream).is_pending());
    node.stop().unwrap();
    let error = write(&mut stream).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::TimedOut);
}

#[tokio::test]
async fn client_that_reads_single_bytes_is_closed_when_the_node_stops() {
    let writes = repeat_with(|| Poll::Ready(Ok(1)));
    let (mut stream, node) = stream(NEVER, SHORT, writes);
    assert_eq!(write(&mut stream).await.unwrap(), 1);
    node.stop().unwrap();
    // This write starts the timer.
    assert_eq!(write(&mut stream).await.unwrap(), 1);
    tokio::time::sleep(2 * SHORT).await;
    for _ in 0..2 {
        let error = write(&mut stream).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::TimedOut);
    }
}
