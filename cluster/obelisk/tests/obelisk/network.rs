//! Clients and workers over loopback, with failures of workers.

use std::collections::HashSet;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use pyralog_kit::scale;
use pyralog_obelisk::{Client, ClientError, Obelisk, OpenError, SystemClock, serve};
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::task::AbortHandle;

use crate::{sequence, size, worker};

/// Maximum time of a failover on an idle machine.
const FAILOVER_TIME_MAX: Duration = Duration::from_millis(100);
/// Factor on the maximum time, because other programs may use the machine.
const LOAD_FACTOR: u32 = 10;

/// Worker that serves requests over loopback.
struct RunningWorker {
    dir: PathBuf,
    id: u16,
    address: SocketAddr,
    server: AbortHandle,
}

impl RunningWorker {
    async fn start(dir: &Path, id: u16, address: Option<SocketAddr>) -> Self {
        let address = address
            .unwrap_or_else(|| SocketAddr::from(([127, 0, 0, 1], pyralog_kit::reserve_port())));
        let listener = TcpListener::bind(address).await.unwrap();
        let obelisk = loop {
            match Obelisk::open(dir, worker(id), Box::new(SystemClock)) {
                Ok(obelisk) => break obelisk,
                // The tasks of the stopped worker have not ended yet.
                Err(OpenError::InUse { .. }) => tokio::time::sleep(Duration::from_millis(1)).await,
                Err(error) => panic!("{error}"),
            }
        };
        Self {
            dir: dir.to_owned(),
            id,
            address,
            server: tokio::spawn(serve(listener, Arc::new(obelisk))).abort_handle(),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_fails_over_from_a_stopped_worker() {
    let root = tempfile::tempdir().unwrap();
    let mut running = Vec::new();
    for id in 0..3 {
        running.push(RunningWorker::start(&root.path().join(id.to_string()), id, None).await);
    }
    let addresses: Vec<SocketAddr> = running.iter().map(|running| running.address).collect();
    let client = Client::new(&addresses);
    let mut ids = HashSet::new();
    let mut failover_time = Duration::ZERO;
    for _ in 0..12 {
        let mut used = 0;
        for _ in 0..30_000 {
            let start = Instant::now();
            let id = client.issue_scarab_id().await.unwrap();
            failover_time = failover_time.max(start.elapsed());
            assert!(ids.insert(id), "{id} was issued twice");
            used = id.worker().get();
        }
        // Stop the worker that the client uses, and start it after the client has continued
        // with another one.
        let stopped = running.remove(usize::from(used));
        stopped.server.abort();
        let start = Instant::now();
        while client.issue_scarab_id().await.unwrap().worker().get() == used {}
        failover_time = failover_time.max(start.elapsed());
        let restarted = RunningWorker::start(&stopped.dir, stopped.id, Some(stopped.address)).await;
        running.insert(usize::from(used), restarted);
    }
    println!(
        "longest failover: {failover_time:?}; maximum on an idle machine: {FAILOVER_TIME_MAX:?}"
    );
    // In both tiers other tests use the machine, and only the timeout of the client bounds a failover.
    assert!(
        scale() <= 1 || failover_time < FAILOVER_TIME_MAX * LOAD_FACTOR,
        "{failover_time:?}"
    );
}

#[tokio::test]
async fn client_fails_over_from_an_unresponsive_worker() {
    let root = tempfile::tempdir().unwrap();
    // The operating system accepts connections, but no worker responds.
    let unresponsive = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let running = RunningWorker::start(root.path(), 7, None).await;
    let client = Client::new(&[unresponsive.local_addr().unwrap(), running.address]);
    for _ in 0..1_000 {
        assert_eq!(client.issue_scarab_id().await.unwrap().worker(), worker(7));
    }
    let numbers = client
        .issue_sequence_numbers(&sequence("orders"), size(10))
        .await;
    let numbers = numbers.unwrap().numbers();
    assert_eq!(numbers, (7 << 53) + 1..(7 << 53) + 11);
    let next = client
        .issue_sequence_numbers(&sequence("orders"), size(10))
        .await;
    assert!(next.unwrap().numbers().start >= numbers.end);
}

#[tokio::test]
async fn client_without_workers_returns_an_error() {
    let none = Client::new(&[]).issue_scarab_id().await;
    assert_eq!(none, Err(ClientError::NoWorkers));
    // No other test gets the port while this socket has it, and it refuses connections.
    let unused = TcpSocket::new_v4().unwrap();
    unused.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let address = unused.local_addr().unwrap();
    let failed = Client::new(&[address]).issue_scarab_id().await;
    assert!(
        matches!(failed, Err(ClientError::Connection { .. })),
        "{failed:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_messages_end_the_connection() {
    let root = tempfile::tempdir().unwrap();
    let running = RunningWorker::start(root.path(), 0, None).await;
    let address = running.address;
    let response_to = move |bytes: &[u8]| {
        let mut stream = std::net::TcpStream::connect(address).unwrap();
        stream.write_all(bytes).unwrap();
        let mut response = Vec::new();
        // The server may also reset the connection.
        let _ = stream.read_to_end(&mut response);
        response
    };
    let responses = tokio::task::spawn_blocking(move || {
        let too_long = response_to(&[129, 0, 1]);
        let unknown_request = response_to(&[10, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 9]);
        let other_version = response_to(&[1, 0, 2]);
        [too_long, unknown_request, other_version]
    });
    let unsupported_version = vec![11, 0, 1, 0, 0, 0, 0, 0, 0, 0, 0, 2, 0];
    let expected = [vec![], vec![], unsupported_version];
    assert_eq!(responses.await.unwrap(), expected);
    assert!(Client::new(&[address]).issue_scarab_id().await.is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connections_do_not_lock_out_clients() {
    let root = tempfile::tempdir().unwrap();
    let running = RunningWorker::start(root.path(), 0, None).await;
    let orders = sequence("orders");
    let client = Client::new(&[running.address]);
    client
        .issue_sequence_numbers(&orders, size(1))
        .await
        .unwrap();
    // More than the limit for each address, which is 128.
    let mut idle = Vec::new();
    for _ in 0..200 {
        idle.push(TcpStream::connect(running.address).await.unwrap());
    }
    let new_client = Client::new(&[running.address]);
    assert!(new_client.issue_scarab_id().await.is_ok());
    // The server has closed the connection of the first client, which connects again.
    let numbers = client.issue_sequence_numbers(&orders, size(1)).await;
    assert!(numbers.is_ok());
    assert_eq!(idle[0].read(&mut [0]).await.unwrap(), 0);
}
