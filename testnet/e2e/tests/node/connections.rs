//! Limits on connections and subscriptions, and the memory that they use.

use pyralog_api::{Hex, PyralogClient};
use pyralog_primitives::Nonce;
use pyralog_testnet::{Account, NodeCommand, NodeProcess, Sandbox, eventually};
use serde_json::{Value, json};
use tokio::net::TcpStream;

use crate::wire::{WebSocket, exchange, get, parse_error, post};

/// Maximum growth in memory: far above normal use, far below use without limits.
const MEMORY_GROWTH_MAX: u64 = 200 * 1024 * 1024;

/// Waits until the node serves exactly this many RPC connections.
pub(crate) async fn wait_for_connection_count(node: &NodeProcess, count: usize) {
    let expected = format!("pyralog_rpc_connections {count}");
    eventually(&expected, async || {
        let page = get(node.metrics(), "/metrics").await.body;
        page.lines().any(|line| line == expected).then_some(())
    })
    .await;
}

#[track_caller]
fn assert_memory_is_bounded(node: &NodeProcess, before: u64) {
    let after = node.memory().get();
    assert!(
        after < before + MEMORY_GROWTH_MAX,
        "{before} to {after} bytes"
    );
}

fn subscribe(id: usize) -> String {
    let method = "pyralog_subscribeBlocks";
    json!({"jsonrpc": "2.0", "id": id, "method": method, "params": []}).to_string()
}

/// Requests this many subscriptions and returns how many were accepted. The others must
/// fail with `too_many_subscriptions`.
async fn subscribe_many(socket: &mut WebSocket, count: usize) -> usize {
    let mut given = 0;
    for id in 0..count {
        socket.send(&subscribe(id)).await;
        loop {
            let answer: Value = socket.next().await.unwrap();
            if answer["id"] != json!(id) {
                continue; // a block notification
            }
            if answer["result"].is_null() {
                let failure = parse_error(&answer);
                assert_eq!(failure.reason, "too_many_subscriptions", "{failure:?}");
                assert!(failure.retryable);
            } else {
                given += 1;
            }
            break;
        }
    }
    given
}

#[tokio::test]
async fn subscriptions_are_limited_per_connection_and_in_total() {
    const CONNECTIONS: usize = 100;
    const EACH: usize = 100;
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox);
    let command = command.set("rpc.subscription_total_max=3000");
    // Disable the limits per address: one address gets only a quarter of the
    // subscriptions.
    let command = command.set("rpc.connections_per_address_max=0");
    let node = command.start().await.unwrap();
    let before = node.memory().get();
    let mut sockets = Vec::new();
    let mut given = 0;
    for _ in 0..CONNECTIONS {
        let mut socket = WebSocket::open(node.endpoint(), None).await;
        let more = subscribe_many(&mut socket, EACH).await;
        assert!(more <= 64, "{more} for one connection");
        given += more;
        sockets.push(socket);
    }
    assert_eq!(given, 3000);
    node.status().await;
    assert_memory_is_bounded(&node, before);
    // Closed connections release their subscriptions.
    drop(sockets);
    eventually("a subscription is given", async || {
        let mut socket = WebSocket::open(node.endpoint(), None).await;
        (subscribe_many(&mut socket, 1).await == 1).then_some(())
    })
    .await;
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn subscriber_that_never_reads_blocks_nobody_and_uses_bounded_memory() {
    const ROUNDS: u64 = 60;
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let mut deaf = WebSocket::open(node.endpoint(), Some(4096)).await;
    let everything = json!({
        "jsonrpc": "2.0", "id": 1, "method": "pyralog_subscribeEvents", "params": [],
    });
    deaf.send(&everything.to_string()).await;
    let before = node.memory().get();
    let account = Account::development(0);
    let client = node.client();
    for nonce in 0..ROUNDS {
        let status = node.status().await;
        let payment = account.sign_payments(&status, Nonce::new(nonce), account.address(), 64);
        client
            .submit_transaction(Hex(payment.clone()))
            .await
            .unwrap();
        let wait = pyralog_primitives::DurationMs::new(30_000);
        let told = client
            .wait_transaction(payment.id(), wait, None)
            .await
            .unwrap();
        assert!(told.is_resolved(), "{told:?}");
    }
    assert_memory_is_bounded(&node, before);
    // The subscriber does not delay shutdown either.
    let ended = node.stop().await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
}

#[tokio::test]
async fn silent_connections_do_not_block_other_clients() {
    const SILENT: usize = 500;
    let sandbox = Sandbox::new();
    let node = NodeCommand::development(&sandbox).start().await.unwrap();
    let mut silent = Vec::new();
    for _ in 0..SILENT {
        silent.push(TcpStream::connect(node.endpoint()).await.unwrap());
    }
    node.status().await;
    drop(silent);
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn connections_above_the_limit_wait_until_others_close() {
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox).set("rpc.connection_count_max=16");
    let node = command.start().await.unwrap();
    let mut silent = Vec::new();
    for _ in 0..20 {
        silent.push(TcpStream::connect(node.endpoint()).await.unwrap());
    }
    wait_for_connection_count(&node, 16).await;
    let client = node.client();
    let asking = tokio::spawn(async move { client.node_status().await });
    // The node has the time to answer many other requests.
    for _ in 0..50 {
        wait_for_connection_count(&node, 16).await;
        assert!(!asking.is_finished(), "the connection limit is reached");
    }
    drop(silent);
    asking.await.unwrap().unwrap();
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn connections_beyond_the_address_limit_are_refused() {
    const LIMIT: usize = 3;
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox);
    let command = command.set(&format!("rpc.connections_per_address_max={LIMIT}"));
    let node = command.start().await.unwrap();
    let health = post("", r#"{"jsonrpc":"2.0","id":1,"method":"pyralog_limits"}"#);
    let send = async || exchange(node.endpoint(), &health).await;
    // The client that waited for the node to start may still be connected.
    wait_for_connection_count(&node, 0).await;
    let mut open = Vec::new();
    for _ in 0..LIMIT {
        open.push(TcpStream::connect(node.endpoint()).await.unwrap());
    }
    wait_for_connection_count(&node, LIMIT).await;
    let refused = send().await;
    assert_eq!(refused.status, 429);
    let refused = serde_json::from_str(&refused.body).unwrap();
    assert_eq!(parse_error(&refused).reason, "too_many_connections");
    drop(open);
    eventually("a connection is free", async || {
        (send().await.status == 200).then_some(())
    })
    .await;
    assert_eq!(node.stop().await.code, Some(0));
}
