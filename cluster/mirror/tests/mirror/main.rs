//! Mirrors between a PostgreSQL server and a Pyralog server, which the tests start and crash.
//!
//! They need PostgreSQL 15 (or its programs in `PG_BIN`) and a built `pyralog`: next to the tests, or
//! in `PYRALOG_BIN`.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod changes;
mod crashes;
mod servers;

use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::TryStreamExt as _;
use pyralog_mirror::{Mirror, MirrorError, Progress};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_postgres::{Client, NoTls};

use servers::{Postgres, Pyralog};

/// Mirror that runs in the background.
struct Running {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), MirrorError>>,
}

impl Running {
    fn start(mirror: &Mirror) -> Self {
        let (stop, stopped) = oneshot::channel();
        let mirror = Arc::new(mirror.clone());
        let task = tokio::spawn(async move {
            let stopped = async { drop(stopped.await) };
            let result = mirror.run(stopped, |progress| {
                if !matches!(progress, Progress::Committed { .. }) {
                    println!("{progress:?}");
                }
            });
            let result = result.await;
            println!("the mirror returned {result:?}");
            result
        });
        Self { stop, task }
    }

    async fn stop(self) {
        drop(self.stop);
        self.task.await.unwrap().unwrap();
    }
}

fn mirror(source: &Postgres, target: &Pyralog, tables: &[&str]) -> Mirror {
    let tables = tables.iter().map(|table| table.parse().unwrap()).collect();
    Mirror::new(
        "test",
        endpoint(&source.config()),
        endpoint(&target.config()),
        tables,
    )
    .unwrap()
}

fn endpoint(config: &tokio_postgres::Config) -> pyralog_client::Endpoint {
    let (port, database) = (config.get_ports()[0], config.get_dbname().unwrap());
    let password = servers::PASSWORD.replace(' ', "%20");
    let url = format!("postgresql://postgres:{password}@127.0.0.1:{port}/{database}");
    url.parse::<pyralog_client::ServerUrl>().unwrap().into()
}

async fn connect(config: tokio_postgres::Config) -> Client {
    let (client, connection) = config.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Waits until the copy has all changes of the source, which has a table `markers`.
async fn catch_up(source: &Client, target: &Client, running: &Running) {
    let insert = "INSERT INTO markers DEFAULT VALUES RETURNING id";
    let marker: i32 = source.query_one(insert, &[]).await.unwrap().get(0);
    let deadline = Instant::now() + Duration::from_mins(2);
    let query =
        "SELECT FROM markers, pyralog_mirror.positions WHERE id = $1 AND phase = 'streaming'";
    // The table does not exist before the first copy.
    while !matches!(target.query_opt(query, &[&marker]).await, Ok(Some(_))) {
        assert!(!running.task.is_finished(), "the mirror has stopped");
        assert!(Instant::now() < deadline, "the mirror does not catch up");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Returns all rows as text.
async fn rows(client: &Client, query: &str) -> Vec<String> {
    let copy = format!("COPY ({query}) TO STDOUT");
    let chunks = client
        .copy_out(&copy)
        .await
        .unwrap()
        .try_collect::<Vec<_>>();
    let text = chunks.await.unwrap().concat();
    let text = String::from_utf8(text).unwrap();
    text.lines().map(str::to_owned).collect()
}

async fn assert_equal(source: &Client, target: &Client, queries: &[&str]) {
    for query in queries {
        let (expected, copied) = (rows(source, query).await, rows(target, query).await);
        assert!(!expected.is_empty(), "{query} compares nothing");
        assert_eq!(copied.len(), expected.len(), "{query}");
        for (copied, expected) in copied.iter().zip(&expected) {
            assert_eq!(copied, expected, "{query}");
        }
    }
}
