//! Client puzzles: floods are slowed down, and clients that solve puzzles are served.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use jsonrpsee::core::ClientError;
use jsonrpsee::core::client::ClientT;
use pyralog_api::{PuzzleSolvingClient, PyralogClient, RpcError, WorkChallenge};
use pyralog_kit::scaled;
use pyralog_primitives::{TimestampMs, WorkNonce};
use pyralog_testnet::process_stats::cpu_time;
use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, with_test_timeout};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::JoinSet;

use crate::wire::post;

const FREE_RATE: u64 = 500;
const STATUS: &str = r#"{"jsonrpc":"2.0","id":1,"method":"pyralog_status"}"#;
const UPGRADE: &str = "GET / HTTP/1.1\r\nHost: node\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
                       Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
/// Number of connections of a flood.
const CONNECTION_COUNT: u64 = 64;

async fn start(sandbox: &Sandbox) -> NodeProcess {
    let command = NodeCommand::development(sandbox).set("rpc.puzzle_bits=16");
    command.start().await.unwrap()
}

/// Clients that send a request as fast as they can, and never solve a puzzle.
struct Flood {
    response_count: Arc<AtomicU64>,
    _clients: JoinSet<()>,
}

impl Flood {
    /// Starts a flood: each connection sends `head` and then repeats `request`. A client connects again
    /// when the node closes its connection. Responses are counted by a `marker` that each contains.
    fn start(node: &NodeProcess, head: &'static str, request: &[u8], marker: &'static str) -> Self {
        let response_count = Arc::new(AtomicU64::new(0));
        let mut clients = JoinSet::new();
        for _ in 0..CONNECTION_COUNT {
            let (endpoint, request) = (node.endpoint().to_owned(), request.to_vec());
            let response_count = Arc::clone(&response_count);
            clients.spawn(async move {
                let mut buffer = vec![0; 64 * 1024];
                while let Ok(mut stream) = TcpStream::connect(&endpoint).await {
                    if !head.is_empty() {
                        let _ = stream.write_all(head.as_bytes()).await;
                        let _ = stream.read(&mut buffer).await;
                    }
                    while stream.write_all(&request).await.is_ok()
                        && let Ok(length @ 1..) = stream.read(&mut buffer).await
                    {
                        let text = String::from_utf8_lossy(&buffer[..length]);
                        let count = text.matches(marker).count() as u64;
                        response_count.fetch_add(count, Ordering::Relaxed);
                    }
                }
            });
        }
        Self {
            response_count,
            _clients: clients,
        }
    }
}

fn rpc_error(error: &ClientError) -> RpcError {
    RpcError::from_client_error(error).unwrap()
}

fn keep_alive(request: Vec<u8>) -> Vec<u8> {
    let request = String::from_utf8(request).unwrap();
    request.replace("Connection: close\r\n", "").into_bytes()
}

/// A higher scale lengthens the floods, for a precise CPU share.
#[tokio::test]
async fn floods_are_bounded_and_clients_that_solve_puzzles_are_served() {
    let seconds = scaled(2, 2);
    let tiny_requests = b"GET / HTTP/1.1\r\n\r\n".repeat(50);
    let empty_frames = [0x81, 0].repeat(500);
    let floods = [
        ("requests", "", keep_alive(post("", STATUS)), "HTTP/1.1 "),
        ("connections", "", post("", STATUS), "HTTP/1.1 "),
        ("pipelined garbage", "", tiny_requests, "HTTP/1.1 "),
        ("empty frames", UPGRADE, empty_frames, "jsonrpc"),
    ];
    for (name, head, request, marker) in floods {
        let sandbox = Sandbox::new();
        let node = start(&sandbox).await;
        let (start, cpu_start) = (Instant::now(), cpu_time(node.pid()).unwrap());
        let flood = Flood::start(&node, head, &request, marker);
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        let count = flood.response_count.load(Ordering::Relaxed);
        let (elapsed, cpu) = (
            start.elapsed(),
            cpu_time(node.pid()).unwrap().saturating_sub(cpu_start),
        );
        // Each response costs at least a unit, of the burst or of the free rate. The factor allows for
        // the short pauses at the start. A slow machine only lowers the count.
        let count_max = 2 * FREE_RATE * (2 + elapsed.as_secs() + 1);
        assert!(count <= count_max, "{name}: {count} responses");

        let client = PuzzleSolvingClient(node.client());
        let start = Instant::now();
        with_test_timeout(async {
            for _ in 0..500 {
                client.validators().await.unwrap();
            }
            // Longer than the credit of one solution.
            let long = ["x".repeat(500_000)];
            let error = client
                .request::<(), _>("pyralog_block", long)
                .await
                .unwrap_err();
            assert_eq!(rpc_error(&error).reason, "wrong_parameters");
        })
        .await;
        println!(
            "flood of {name}: {count} responses, {:.1} % of a core; 500 paid requests took {:.1?}",
            100.0 * cpu.as_secs_f64() / elapsed.as_secs_f64(),
            start.elapsed()
        );
    }
}

#[tokio::test]
async fn solution_counts_once_and_only_for_the_challenge_as_issued() {
    with_test_timeout(async {
        let sandbox = Sandbox::new();
        let node = start(&sandbox).await;
        let client = node.subscriber().await;
        // Expensive requests empty the free budget.
        let error = loop {
            if let Err(error) = client.submit_transactions(Vec::new()).await {
                break rpc_error(&error);
            }
        };
        assert_eq!((&*error.reason, error.retryable), ("work_required", true));
        let challenge = WorkChallenge::from_error(&error).unwrap();
        assert_eq!(client.work_challenge().await.unwrap(), Some(challenge));
        let nonce = challenge.solve().await.unwrap();
        let expires_at = TimestampMs::new(challenge.expires_at.get() + 1);
        // The search returns the lowest solution.
        let wrong = WorkNonce::new(nonce.get().wrapping_sub(1));
        let id = challenge.mac;
        let forged = [
            (
                WorkChallenge {
                    expires_at,
                    ..challenge
                },
                nonce,
            ),
            (WorkChallenge { id, ..challenge }, nonce),
            (
                WorkChallenge {
                    bits: 0,
                    ..challenge
                },
                wrong,
            ),
            (challenge, wrong),
        ];
        for (challenge, nonce) in forged {
            let error = client.submit_work(challenge, nonce).await.unwrap_err();
            assert_eq!(rpc_error(&error).reason, "invalid_work");
        }
        assert_eq!(client.submit_work(challenge, nonce).await.unwrap(), 4_096);
        let replayed = client.submit_work(challenge, nonce).await.unwrap_err();
        assert!(rpc_error(&replayed).message.contains("already used"));
        // More than the free budget, less than the credit.
        for _ in 0..40 {
            client.submit_transactions(Vec::new()).await.unwrap();
        }
        let too_hard = WorkChallenge {
            bits: 27,
            ..challenge
        };
        assert_eq!(too_hard.solve().await, None);
    })
    .await;
}
