use std::pin::pin;
use std::task::{Context, Poll, Waker};

use jsonrpsee::server::{Extensions, ResponsePayload};
use tokio::sync::{Semaphore, mpsc};

use super::*;

type Queue = mpsc::Receiver<Box<serde_json::value::RawValue>>;

const LONG: &str = "pyralog_block";

/// Returns a WebSocket whose queue has this capacity.
fn web_socket(capacity: usize) -> (Arc<FlowControl>, InFlight, Queue) {
    let flow = FlowControl::new();
    let (sink, queue) = mpsc::channel(capacity);
    flow.queue.set(MethodSink::new(sink)).unwrap();
    let web_socket = InFlight::Upgrade(Arc::clone(&flow)).clone();
    (flow, web_socket, queue)
}

fn response() -> MethodResponse {
    MethodResponse::response(Id::Number(1), ResponsePayload::success(1), usize::MAX)
}

fn empty_share() -> MemoryShare {
    let nothing = || Arc::new(Semaphore::new(0)).try_acquire_many_owned(0);
    MemoryShare {
        of_total: nothing().unwrap(),
        of_address: nothing().unwrap(),
    }
}

fn poll<T>(future: std::pin::Pin<&mut impl Future<Output = T>>) -> Poll<T> {
    future.poll(&mut Context::from_waker(Waker::noop()))
}

#[test]
fn reading_stops_at_the_limit_of_requests_in_flight() {
    let (flow, web_socket, _queue) = web_socket(1);
    let mut messages: Vec<InFlight> = (1..REQUEST_COUNT_MAX).map(|_| web_socket.clone()).collect();
    // jsonrpsee copies the extensions of a message for each request in it.
    let requests: Vec<InFlight> = messages.clone();
    assert!(flow.can_read());
    messages.push(web_socket.clone());
    assert!(!flow.can_read());
    drop(messages);
    assert!(flow.can_read(), "one message has ended altogether");
    drop(requests);
    assert_eq!(flow.request_count.load(Ordering::SeqCst), 0);
}

#[test]
fn reading_stops_at_the_limit_of_bytes_in_flight() {
    let (flow, web_socket, _queue) = web_socket(1);
    flow.on_read(usize::try_from(REQUEST_BYTES_MAX).unwrap());
    assert!(flow.can_read(), "or a long message would never be read");
    let message = web_socket.clone();
    assert!(!flow.can_read());
    let mut readable = pin!(Arc::clone(&flow).wait_until_readable());
    assert!(poll(readable.as_mut()).is_pending());
    drop(message);
    assert!(flow.can_read());
    assert!(poll(readable).is_ready());
}

#[tokio::test]
async fn reading_stops_while_the_response_queue_is_full() {
    let (flow, _web_socket, mut queue) = web_socket(1);
    let returned = flow.send(response(), empty_share()).await;
    assert!(returned.is_notification(), "or jsonrpsee would send it too");
    assert!(!flow.can_read());
    let mut readable = pin!(Arc::clone(&flow).wait_until_readable());
    assert!(poll(readable.as_mut()).is_pending());
    queue.recv().await.unwrap();
    readable.await;
    assert!(flow.can_read());
    drop(queue);
    flow.send(response(), empty_share()).await;
    assert!(flow.can_read(), "reading shows that the connection ended");
}

#[tokio::test]
async fn long_responses_are_built_one_after_the_other() {
    let (flow, _web_socket, _queue) = web_socket(1);
    let first = flow.serial_permit(LONG).await;
    let mut second = pin!(flow.serial_permit(LONG));
    assert!(poll(second.as_mut()).is_pending());
    for method in CONCURRENT_METHODS {
        assert!(flow.serial_permit(method).await.is_none(), "{method}");
    }
    drop(first);
    assert!(second.await.is_some());
}

#[tokio::test]
async fn subscription_response_is_not_sent_twice() {
    let (flow, _web_socket, mut queue) = web_socket(1);
    let payload = ResponsePayload::success(1);
    let sent = MethodResponse::subscription_response(Id::Number(1), payload, usize::MAX);
    assert!(flow.send(sent, empty_share()).await.is_subscription());
    assert!(queue.try_recv().is_err());
}

#[tokio::test]
async fn response_keeps_its_memory_share_until_it_is_sent() {
    let budget = Arc::new(Semaphore::new(100));
    let share = |length| {
        let of_total = Arc::clone(&budget).try_acquire_many_owned(length);
        MemoryShare {
            of_total: of_total.unwrap(),
            ..empty_share()
        }
    };
    let (flow, web_socket, _queue) = web_socket(3);
    for length in [30, 40, 0] {
        flow.send(response(), share(length)).await;
    }
    assert_eq!(budget.available_permits(), 30);
    flow.on_sent(40);
    assert_eq!(budget.available_permits(), 70);
    // A message without a share.
    flow.on_sent(10);
    assert_eq!(budget.available_permits(), 70);
    drop((flow, web_socket));
    assert_eq!(budget.available_permits(), 100);
}

#[test]
fn extensions_count_requests_in_flight() {
    let flow = FlowControl::new();
    let mut upgrade = Extensions::new();
    upgrade.insert(InFlight::Upgrade(Arc::clone(&flow)));
    let web_socket = upgrade.clone();
    assert_eq!(flow.request_count.load(Ordering::SeqCst), 0);
    let message = web_socket.clone();
    assert_eq!(flow.request_count.load(Ordering::SeqCst), 1);
    drop(message);
    assert_eq!(flow.request_count.load(Ordering::SeqCst), 0);
}
