//! Malicious and slow RPC clients: unfinished requests, and subscribers that fall
//! behind.

use std::collections::BTreeSet;

use pyralog_api::{Cursor, EventItem, Hex, PyralogClient, SubmitOutcome, TransactionStatus};
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{DurationMs, Height, Nonce};
use pyralog_testnet::{
    Account, NodeCommand, NodeProcess, Sandbox, with_test_timeout, with_wait_timeout,
};
use serde_json::{Value, json};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;

use crate::wire::{WebSocket, call, get, parse_error};

/// Smallest receive buffer: hardly any data is in flight to a client that does not read.
pub(crate) const WINDOW: u32 = 4096;
const WAIT: DurationMs = DurationMs::new(30_000);

/// Request with incomplete headers.
const UNFINISHED_HEAD: &str = "POST / HTTP/1.1\r\nHost: node\r\n";
/// Request with an incomplete body.
const UNFINISHED_BODY: &str = "POST / HTTP/1.1\r\nHost: node\r\nContent-Type: application/json\r\n\
                               Content-Length: 1000\r\n\r\n{";
/// Request with an incomplete body and an `Upgrade` header.
const UNFINISHED_UPGRADE: &str = "POST / HTTP/1.1\r\nHost: node\r\nUpgrade: h2c\r\n\
                                  Content-Type: application/json\r\n\
                                  Content-Length: 1000\r\n\r\n{";

pub(crate) async fn open_and_send(node: &NodeProcess, request: &str) -> TcpStream {
    let mut stream = TcpStream::connect(node.endpoint()).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    stream
}

pub(crate) fn request(method: &str, parameters: &Value) -> Value {
    json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters})
}

/// Submits one transaction with many transfers for each account, and waits until all are
/// final. Returns the cursor of the first event and the receipt of each transaction.
pub(crate) async fn pay(
    node: &NodeProcess,
    accounts: &[Account],
    count: usize,
) -> Vec<(Cursor, Receipt)> {
    let (client, status) = (node.client(), node.status().await);
    let mut payments = Vec::new();
    for account in accounts {
        let nonce: Nonce = client.next_nonce(account.address()).await.unwrap();
        payments.push(account.sign_payments(&status, nonce, accounts[0].address(), count));
    }
    let ids: Vec<_> = payments.iter().map(Transaction::id).collect();
    let outcomes = client.submit_transactions(payments.into_iter().map(Hex).collect());
    for outcome in outcomes.await.unwrap() {
        assert!(matches!(outcome, SubmitOutcome::Accepted(_)), "{outcome:?}");
    }
    let mut done = Vec::new();
    for id in ids {
        match client.wait_transaction(id, WAIT, None).await.unwrap() {
            TransactionStatus::Final {
                height,
                position,
                receipt,
                ..
            } => {
                let event = 0;
                let first = Cursor {
                    height,
                    position,
                    event,
                };
                done.push((first, receipt));
            }
            other => panic!("{other:?}"),
        }
    }
    done
}

#[tokio::test]
async fn unfinished_requests_do_not_block_other_clients() {
    occupy_all_connections(UNFINISHED_BODY).await;
}

#[tokio::test]
async fn unfinished_upgrade_requests_do_not_block_other_clients() {
    occupy_all_connections(UNFINISHED_UPGRADE).await;
}

async fn occupy_all_connections(request: &str) {
    let sandbox = Sandbox::new();
    let node = start_with_few_connections(&sandbox).await;
    let mut unfinished = Vec::new();
    for _ in 0..CONNECTION_COUNT_MAX {
        unfinished.push(open_and_send(&node, request).await);
    }
    assert_connection_becomes_free(node).await;
}

/// Connection limit of the node in tests that use all its connections.
pub(crate) const CONNECTION_COUNT_MAX: usize = 4;

pub(crate) async fn start_with_few_connections(sandbox: &Sandbox) -> NodeProcess {
    let command = NodeCommand::development(sandbox);
    let command = command.set(&format!("rpc.connection_count_max={CONNECTION_COUNT_MAX}"));
    command.start().await.unwrap()
}

/// Checks that a new client gets a response after the node has closed stalled
/// connections.
pub(crate) async fn assert_connection_becomes_free(node: NodeProcess) {
    let body = request("pyralog_limits", &json!([])).to_string();
    let answer = with_wait_timeout("a free connection slot", async {
        call(node.endpoint(), &body).await
    });
    assert!(answer.await["result"].is_object());
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn unfinished_requests_do_not_delay_shutdown() {
    for unfinished in [UNFINISHED_HEAD, UNFINISHED_BODY, UNFINISHED_UPGRADE] {
        let sandbox = Sandbox::new();
        let node = NodeCommand::development(&sandbox).start().await.unwrap();
        let _caller = open_and_send(&node, unfinished).await;
        node.status().await;
        let ended = node.stop().await;
        assert_eq!(ended.code, Some(0), "{unfinished:?}: {ended:?}");
        assert!(ended.stderr.contains("stopped"), "{ended:?}");
    }
}

#[tokio::test]
async fn slow_subscriber_is_notified_of_events_pruned_before_delivery() {
    with_test_timeout(fall_behind()).await;
}

async fn fall_behind() {
    /// Shortly before the first pruning, at height 256.
    const SUBSCRIBED_AT: Height = Height::new(230);
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox).set("store.keep_blocks=16");
    let node = command.start().await.unwrap();
    let accounts: Vec<Account> = (0..4).map(Account::development).collect();
    let mut done = Vec::new();
    while node.status().await.height < SUBSCRIBED_AT {
        done.extend(pay(&node, &accounts, 64).await);
    }
    // The past events exceed the buffers between the node and the subscriber.
    let mut slow = WebSocket::open(node.endpoint(), Some(WINDOW)).await;
    let ask = request("pyralog_subscribeEvents", &json!([null, "0.0.0"]));
    slow.send(&ask.to_string()).await;
    while node.status().await.oldest.get() == 0 {
        done.extend(pay(&node, &accounts, 64).await);
    }
    let expected = cursors_of(&done);
    let (received, lags) = read_up_to(&mut slow, expected[expected.len() - 1]).await;
    assert!(received.is_sorted_by(|one, next| one < next));
    let received: BTreeSet<Cursor> = received.into_iter().collect();
    let is_told = |cursor: &Cursor| {
        let covers = |(from, to): &(Height, Height)| (*from..=*to).contains(&cursor.height);
        received.contains(cursor) || lags.iter().any(covers)
    };
    let missing: Vec<&Cursor> = expected.iter().filter(|cursor| !is_told(cursor)).collect();
    assert!(
        missing.is_empty(),
        "{} events are neither sent nor said to be missing, {} to {}; lags: {lags:?}",
        missing.len(),
        missing[0],
        missing[missing.len() - 1],
    );
    assert_eq!(node.stop().await.code, Some(0));
}

/// Reads a subscription up to an event. Returns the cursors of all events, and the
/// ranges of skipped blocks.
async fn read_up_to(socket: &mut WebSocket, last: Cursor) -> (Vec<Cursor>, Vec<(Height, Height)>) {
    let (mut cursors, mut lags) = (Vec::new(), Vec::new());
    while cursors.last() != Some(&last) {
        let message = socket.next().await.expect("the node goes on");
        let item = &message["params"]["result"];
        if item.is_null() {
            continue; // the response to the request
        }
        match serde_json::from_value(item.clone()).unwrap() {
            EventItem::Event(happened) => cursors.push(happened.cursor),
            EventItem::Lagged { from, to } => lags.push((from, to)),
            EventItem::Ended { reason } => panic!("{reason}"),
        }
    }
    (cursors, lags)
}

fn cursors_of(done: &[(Cursor, Receipt)]) -> Vec<Cursor> {
    let mut all = Vec::new();
    for (first, receipt) in done {
        let Outcome::Applied { events } = &receipt.outcome else {
            panic!("{receipt:?}");
        };
        let numbers = (0..).take(events.len());
        all.extend(numbers.map(|event| Cursor { event, ..*first }));
    }
    all.sort_unstable();
    all
}

#[tokio::test]
async fn request_in_a_batch_fails_with_the_same_error_as_alone() {
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let calls = [
        request("pyralog_account", &json!([7])),
        request("pyralog_submitTransaction", &json!(["abc"])),
        request("pyralog_statu", &json!([])),
        request("pyralog_block", &json!(["999999"])),
    ];
    let together = call(node.endpoint(), &json!(calls).to_string()).await;
    for (one, answer) in calls.iter().zip(together.as_array().unwrap()) {
        let alone = call(node.endpoint(), &one.to_string()).await;
        let (alone, together) = (parse_error(&alone), parse_error(answer));
        assert_eq!(
            (alone.kind, &alone.reason, alone.retryable),
            (together.kind, &together.reason, together.retryable),
            "{one}: {together:?}"
        );
    }
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn open_connections_are_counted_in_metrics() {
    const SOCKETS: usize = 5;
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let mut sockets = Vec::new();
    for _ in 0..SOCKETS {
        let mut socket = WebSocket::open(node.endpoint(), None).await;
        // After a response, the node has counted the connection.
        socket
            .send(&request("pyralog_limits", &json!([])).to_string())
            .await;
        socket.next().await.unwrap();
        sockets.push(socket);
    }
    let page = get(node.metrics(), "/metrics").await.body;
    let line = format!("pyralog_rpc_connections {SOCKETS}");
    assert!(page.lines().any(|found| found == line), "{page}");
    assert_eq!(node.stop().await.code, Some(0));
}
