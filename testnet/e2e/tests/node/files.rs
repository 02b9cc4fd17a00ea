//! Limits on open files: connections must leave file descriptors for the store.

use std::time::Duration;

use pyralog_testnet::{Account, NodeCommand, Sandbox};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::connections::wait_for_connection_count;
use crate::hostile::pay;
use crate::wire::get;

/// Timeout after which a connection counts as not accepted.
const CONNECT_TIME: Duration = Duration::from_secs(1);

#[tokio::test]
async fn connections_leave_file_descriptors_for_the_store() {
    /// Limit on open files: more than a node without connections needs, fewer than the
    /// connections that it would accept.
    const OPEN_FILES_MAX: usize = 256;
    /// Minimum number of file descriptors left for the store, its merges and health
    /// checks.
    const FREE_FILES_MIN: usize = 64;
    const CHECK_COUNT: usize = 20;
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox)
        .set("node.roles=network")
        .with_files_max(OPEN_FILES_MAX);
    let node = command.start().await.unwrap();
    let mut silent = Vec::new();
    for _ in 0..2 * OPEN_FILES_MAX {
        // Connecting times out once the accept queue of the operating system is full.
        let connected = timeout(CONNECT_TIME, TcpStream::connect(node.endpoint()));
        let Ok(stream) = connected.await else { break };
        silent.push(stream.unwrap());
    }
    let log = node.stderr();
    let (_, served) = log.split_once("served=").expect(&log);
    let served = served.split_whitespace().next().unwrap().parse().unwrap();
    for _ in 0..CHECK_COUNT {
        wait_for_connection_count(&node, silent.len().min(served)).await;
        let open = node.open_files();
        assert!(
            open + FREE_FILES_MIN <= OPEN_FILES_MAX,
            "{open} of {OPEN_FILES_MAX} files are open"
        );
    }
    // Health checks still work.
    let page = get(node.metrics(), "/livez").await;
    assert_eq!(page.status, 200, "{page:?}");
    drop(silent);
    let accounts = [Account::development(0)];
    pay(&node, &accounts, 1).await;
    let ended = node.stop().await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    assert!(ended.stderr.contains("ulimit -n"), "{ended:?}");
}

#[tokio::test]
async fn node_does_not_start_with_too_few_file_descriptors() {
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox).with_files_max(128);
    let ended = command.run().await;
    assert_eq!(ended.code, Some(78), "{ended:?}");
    for printed in ["128 files", "ulimit -n 65536", "LimitNOFILE=65536"] {
        assert!(ended.stderr.contains(printed), "{ended:?}");
    }
}
