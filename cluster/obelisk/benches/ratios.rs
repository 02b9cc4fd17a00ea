//! Rate of the ID service relative to the limit of its format and to Redis.
//!
//! Redis (`redis-server`) increments a durable counter: `INCR` with `appendfsync always`.
//! If it is not installed, its rows are missing.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use pyralog_kit::measure::{Clock, Comparison, Limit, compare_by, compare_to_limit, report_time};
use pyralog_obelisk::{BatchSize, Client, Obelisk, SystemClock, WorkerId, serve};
use tokio::runtime::Runtime;

/// Time for one id at the full rate of the format.
const FORMAT_TIME_PER_ID: Duration = Duration::from_nanos(122);
/// Full rate of the format: 8,192 ids in a millisecond.
const IDS_PER_SECOND: u32 = 8_192_000;
const BATCH: u32 = 1_024;
/// Increments in one measured call.
const INCREMENT_COUNT: u32 = 64;

fn main() {
    let dir = tempfile::tempdir().expect("there is a directory for temporary files");
    let runtime = Runtime::new().expect("threads can be started");
    let id = WorkerId::new(0).expect("0 is a valid id");
    let obelisk = Obelisk::open(&dir.path().join("ids"), id, Box::new(SystemClock));
    let obelisk = Arc::new(obelisk.expect("the directory is new"));

    measure_in_process(&runtime, &obelisk);
    let Some(redis) = Redis::start(&dir.path().join("redis")) else {
        eprintln!("redis-server is missing: install it to compare with it");
        return;
    };
    measure_over_loopback(&runtime, obelisk, &redis);
}

fn measure_in_process(runtime: &Runtime, obelisk: &Obelisk) {
    let issue = |size, count| {
        runtime.block_on(async {
            for _ in 0..count {
                obelisk
                    .issue_scarab_ids(size)
                    .await
                    .expect("the disk works");
            }
        });
    };
    let batch = BatchSize::new(BATCH).expect("the batch is small");
    // After a start, ids have the maximum lead over the clock, so this is the durable rate.
    let start = Instant::now();
    let units = 5 * IDS_PER_SECOND;
    issue(batch, units / BATCH);
    let limit = Limit {
        name: "8.19 M durable ids in process: a second of the format, and 2 %",
        units: 5,
        time: Duration::from_millis(1_020),
        goal: Some(1.0),
    };
    report_time(&limit, start.elapsed());
    let limit = Limit {
        name: "CPU time of one id in process, one by one",
        units: BATCH,
        time: FORMAT_TIME_PER_ID,
        goal: Some(1.0),
    };
    compare_to_limit(&limit, || issue(BatchSize::ONE, BATCH));
}

fn measure_over_loopback(runtime: &Runtime, obelisk: Arc<Obelisk>, redis: &Redis) {
    let listener = runtime.block_on(tokio::net::TcpListener::bind("127.0.0.1:0"));
    let listener = listener.expect("loopback has a free port");
    let address = listener.local_addr().expect("the listener is bound");
    runtime.spawn(serve(listener, obelisk));
    let client = runtime.block_on(async { Client::new(&[address]) });
    let issue = || {
        runtime.block_on(async {
            for _ in 0..INCREMENT_COUNT {
                client.issue_scarab_id().await.expect("the server works");
            }
        });
    };
    let mut connection = redis.connect();
    let claim = |reference, goal| Comparison {
        name: "durable ids over loopback, one client",
        reference,
        units: INCREMENT_COUNT,
        floor: None,
        goal,
    };
    let one_by_one = claim("Redis INCR, appendfsync always", Some(50.0));
    compare_by(Clock::Wall, &one_by_one, issue, || {
        for _ in 0..INCREMENT_COUNT {
            connection.increment(1);
        }
    });
    let pipelined = claim("the same, 64 in a pipeline", None);
    compare_by(Clock::Wall, &pipelined, issue, || {
        connection.increment(INCREMENT_COUNT);
    });
}

/// Redis server, ended when dropped.
struct Redis {
    process: Child,
    port: u16,
}

impl Redis {
    /// Starts a server; `None` if it is not installed.
    fn start(dir: &Path) -> Option<Self> {
        std::fs::create_dir_all(dir).expect("the directory is writable");
        let free = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr());
        let port = free.expect("loopback has a free port").port();
        let process = Command::new("redis-server")
            .args(["--bind", "127.0.0.1", "--port", &port.to_string(), "--dir"])
            .arg(dir)
            .args([
                "--save",
                "",
                "--appendonly",
                "yes",
                "--appendfsync",
                "always",
            ])
            .stdout(Stdio::null())
            .spawn();
        Some(Self {
            process: process.ok()?,
            port,
        })
    }

    fn connect(&self) -> RedisConnection {
        let deadline = Instant::now() + Duration::from_secs(10);
        loop {
            match TcpStream::connect(("127.0.0.1", self.port)) {
                Ok(stream) => {
                    stream.set_nodelay(true).expect("TCP has this option");
                    return RedisConnection(BufReader::new(stream));
                }
                Err(error) => assert!(Instant::now() < deadline, "Redis did not start: {error}"),
            }
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Redis {
    fn drop(&mut self) {
        // It may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

struct RedisConnection(BufReader<TcpStream>);

impl RedisConnection {
    /// Increments a counter `count` times, with all requests in one write.
    fn increment(&mut self, count: u32) {
        let requests = b"*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n".repeat(count as usize);
        let sent = self.0.get_mut().write_all(&requests);
        sent.expect("Redis reads requests");
        let mut reply = String::new();
        for _ in 0..count {
            reply.clear();
            self.0.read_line(&mut reply).expect("Redis replies");
            assert!(reply.starts_with(':'), "{reply}");
        }
    }
}
