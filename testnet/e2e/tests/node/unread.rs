//! Clients that do not read responses: limits on their memory and connection time.

use std::time::Duration;

use pyralog_primitives::{DurationMs, Height};
use pyralog_testnet::{
    Account, LONG_VALUES, NodeCommand, NodeProcess, Sandbox, WAIT_TIMEOUT, eventually,
    store_long_values, with_test_timeout,
};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;

use crate::hostile::{
    CONNECTION_COUNT_MAX, WINDOW, assert_connection_becomes_free, open_and_send, pay, request,
    start_with_few_connections,
};
use crate::wire::{WebSocket, call, get, parse_error, post};

/// Time after which the node counts as no longer reading from a client. If the node is
/// only slow, a test sends fewer requests, but does not fail.
const SEND_TIME: Duration = Duration::from_secs(1);

#[tokio::test]
async fn client_that_never_reads_uses_bounded_memory_and_does_not_delay_shutdown() {
    with_test_timeout(ask_and_never_read()).await;
}

/// Requests whose responses are never read: `times` writes, each with `at_once` copies
/// of the message.
struct UnreadRequests {
    message: String,
    at_once: usize,
    times: usize,
}

impl UnreadRequests {
    fn new(message: impl Into<String>, at_once: usize, times: usize) -> Self {
        Self {
            message: message.into(),
            at_once,
            times,
        }
    }

    /// Returns floods of requests. Each would exceed the memory limit if the node
    /// buffered all requests or responses.
    fn all(height: Height) -> [Self; 5] {
        const MIB: usize = 1024 * 1024;
        let block = request("pyralog_block", &json!([height]));
        let blocks = json!(vec![&block; 20]).to_string();
        let transaction = "00".repeat(32);
        let wait = request(
            "pyralog_waitTransaction",
            &json!([transaction, DurationMs::new(60_000)]),
        );
        [
            Self::new(block.to_string(), 1, 1_000),
            Self::new(wait.to_string() + &" ".repeat(MIB / 2), 1, 300),
            Self::new(blocks, 1, 100),
            Self::new("{", 1_000, 1_000),
            Self::new("{".repeat(MIB), 1, 150),
        ]
    }

    /// Sends the requests until the node stops reading from this client.
    async fn send(&self, node: &NodeProcess) -> WebSocket {
        let mut deaf = WebSocket::open(node.endpoint(), Some(WINDOW)).await;
        for _ in 0..self.times {
            let sent = deaf.send_repeatedly(&self.message, self.at_once, SEND_TIME);
            if !sent.await {
                break;
            }
        }
        deaf
    }
}

async fn ask_and_never_read() {
    /// More than the buffers of one connection hold, far less than the client sends.
    const GROWTH_MAX: u64 = 32 * 1024 * 1024;
    /// Number of seconds until free memory must be returned.
    const RELEASE_CHECKS_MAX: u32 = 10;
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let accounts: Vec<Account> = (0..10).map(Account::development).collect();
    let done = pay(&node, &accounts, 64).await;
    let (first, _) = done[0];
    let mut all_deaf = Vec::new();
    for unread in UnreadRequests::all(first.height) {
        let before = node.memory().get();
        all_deaf.push(unread.send(&node).await);
        wait_until_idle(&node).await;
        // The allocator returns free memory after a while. Buffered data would stay.
        let mut after = node.memory().get();
        for _ in 0..RELEASE_CHECKS_MAX {
            if after < before + GROWTH_MAX {
                break;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
            after = node.memory().get();
        }
        let start: String = unread.message.chars().take(60).collect();
        assert!(
            after < before + GROWTH_MAX,
            "{start}: {before} to {after} bytes"
        );
    }
    let ended = node.stop().await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
}

/// Returns the highest memory use, measured until it no longer rises.
async fn peak_memory(node: &NodeProcess) -> u64 {
    const MEASURE_INTERVAL: Duration = Duration::from_secs(2);
    let mut peak = 0;
    loop {
        tokio::time::sleep(MEASURE_INTERVAL).await;
        let now = node.memory().get();
        if now <= peak {
            return peak;
        }
        peak = now;
    }
}

/// Number of values of the maximum length that fit one response: 13 MB of text.
const VALUE_COUNT: u8 = 100;

async fn store(node: &NodeProcess) {
    let (client, owner) = (node.client(), Account::development(0));
    let stored = store_long_values(&client, &owner, VALUE_COUNT);
    stored.await.unwrap();
}

#[tokio::test]
async fn slow_readers_share_a_memory_budget() {
    const READERS: usize = 12;
    const REQUESTS: usize = 8;
    /// The default of `rpc.unsent_bytes_max`, and the same again for responses that are
    /// being built.
    const GROWTH_MAX: u64 = 512 * 1024 * 1024;
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    store(&node).await;
    let before = node.memory().get();
    let entries = request("pyralog_entries", &json!([LONG_VALUES])).to_string();
    let mut readers = Vec::new();
    for _ in 0..READERS {
        let mut reader = WebSocket::open(node.endpoint(), Some(WINDOW)).await;
        assert!(reader.send_repeatedly(&entries, REQUESTS, SEND_TIME).await);
        readers.push(reader);
    }
    let growth = peak_memory(&node).await.saturating_sub(before);
    assert!(
        growth < GROWTH_MAX,
        "{READERS} slow readers take {growth} bytes"
    );
    let ended = node.stop().await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
}

#[tokio::test]
async fn exhausted_response_memory_fails_as_busy_and_is_returned() {
    /// Memory for one long response.
    const BUDGET: &str = "rpc.unsent_bytes_max=16MiB";
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox).set(BUDGET);
    let node = command.start().await.unwrap();
    store(&node).await;
    let entries = request("pyralog_entries", &json!([LONG_VALUES])).to_string();
    let mut reader = WebSocket::open(node.endpoint(), Some(WINDOW)).await;
    reader.send(&entries).await;
    let busy = eventually("the response waits for its reader", async || {
        let response = call(node.endpoint(), &entries).await;
        response["error"]
            .is_object()
            .then(|| parse_error(&response))
    });
    let busy = busy.await;
    assert_eq!(busy.reason, "unsent_responses");
    assert!(busy.retryable);
    // Short responses do not count towards the budget.
    node.status().await;
    // Memory is free again once the response is read, by WebSocket and by HTTP.
    assert!(reader.next().await.unwrap()["result"].is_object());
    for _ in 0..2 {
        let response = call(node.endpoint(), &entries).await;
        assert!(response["result"].is_object(), "{}", response["error"]);
        reader.send(&entries).await;
        assert!(reader.next().await.unwrap()["result"].is_object());
    }
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn requests_above_the_concurrency_limit_of_a_connection_wait() {
    /// Maximum number of requests in flight per connection.
    const AT_ONCE: usize = 256;
    /// Maximum number of bytes that the node reads from a connection at once.
    const PIECE_BYTES: usize = 2048;
    const WAITS: usize = 300;
    const TIME: DurationMs = DurationMs::new(2_000);
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let mut socket = WebSocket::open(node.endpoint(), None).await;
    let transaction = "00".repeat(32);
    let wait = request("pyralog_waitTransaction", &json!([transaction, TIME])).to_string();
    assert!(socket.send_repeatedly(&wait, WAITS, WAIT_TIMEOUT).await);
    let health = request("pyralog_limits", &json!([])).to_string();
    socket.send(&health).await;
    let mut waited = 0;
    loop {
        let answer = socket.next().await.unwrap();
        assert_eq!(answer["error"], Value::Null);
        if answer["result"]["status"].is_null() {
            break;
        }
        waited += 1;
    }
    // Requests in the last chunk read, including one that began in the chunk before.
    let in_piece = PIECE_BYTES / wait.len() + 1;
    assert!(
        waited + AT_ONCE + in_piece > WAITS,
        "it was answered after {waited}"
    );
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn rejected_subscription_receives_one_response() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let mut socket = WebSocket::open(node.endpoint(), None).await;
    let wrong = request("pyralog_subscribeBlocks", &json!(["nothing"]));
    socket.send(&wrong.to_string()).await;
    let answer = socket.next().await.unwrap();
    assert_eq!(answer["error"]["code"], json!(-32602), "{answer}");
    let health = request("pyralog_limits", &json!([])).to_string();
    socket.send(&health).await;
    assert!(socket.next().await.unwrap()["result"].is_object());
    assert_eq!(node.stop().await.code, Some(0));
}

/// Waits until the node processes no more requests.
async fn wait_until_idle(node: &NodeProcess) {
    const LOOK_AGAIN: Duration = Duration::from_millis(500);
    let mut answered = None;
    loop {
        let page = get(node.metrics(), "/metrics").await.body;
        let is_wanted = |line: &&str| {
            line.starts_with("pyralog_rpc_requests_total") && line.contains("pyralog_block")
        };
        let line = page.lines().find(is_wanted).map(str::to_owned);
        if line.is_some() && line == answered {
            return;
        }
        answered = line;
        tokio::time::sleep(LOOK_AGAIN).await;
    }
}

#[tokio::test]
async fn clients_that_never_read_do_not_block_others() {
    /// Enough requests for several megabytes of responses, which exceed all buffers.
    const CALLS: usize = 3_000;
    let sandbox = Sandbox::new();
    let node = start_with_few_connections(&sandbox).await;
    let body = request("rpc.discover", &json!([])).to_string();
    let by_http = String::from_utf8(post("", &body)).unwrap();
    let by_http = by_http.replace("Connection: close\r\n", "");
    let mut deaf = Vec::new();
    for _ in 0..CONNECTION_COUNT_MAX / 2 {
        let mut socket = WebSocket::open(node.endpoint(), Some(WINDOW)).await;
        let mut stream = open_and_send(&node, &by_http).await;
        for _ in 0..CALLS {
            if !socket.send_with_timeout(&body, SEND_TIME).await {
                break;
            }
        }
        for _ in 0..CALLS {
            let sent = timeout(SEND_TIME, stream.write_all(by_http.as_bytes())).await;
            if !matches!(sent, Ok(Ok(()))) {
                break;
            }
        }
        deaf.push((socket, stream));
    }
    assert_connection_becomes_free(node).await;
}
