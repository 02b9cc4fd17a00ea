//! Queries that the members of a cluster run together.

use std::future::poll_fn;
use std::time::Instant;

use bytes::Bytes;
use futures::SinkExt as _;
use pyralog_fixtures::tpch;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_postgres::{AsyncMessage, Client, NoTls, SimpleQueryMessage};

use crate::cluster::{Cluster, TIMEOUT, client_config};

/// Session that distributes its queries whenever it can.
struct Session {
    client: Client,
    /// Number of tasks that other members have run, for each distributed query.
    remote_counts: mpsc::Receiver<usize>,
}

impl Session {
    async fn open(cluster: &Cluster, member: usize) -> Self {
        cluster.sql(member, "SELECT 1");
        let mut config = client_config(cluster.ports[member]);
        config.options(
            "-c pyralog.engine=datafusion -c pyralog.distribute=on -c client_min_messages=debug",
        );
        let (client, mut connection) = config.connect(NoTls).await.unwrap();
        let (sender, remote_counts) = mpsc::channel(100);
        tokio::spawn(async move {
            while let Some(Ok(message)) = poll_fn(|context| connection.poll_message(context)).await
            {
                if let AsyncMessage::Notice(notice) = message
                    && let Some(counts) = notice.message().strip_prefix("distributed query: ")
                {
                    let _ = sender.try_send(counts.split(' ').next().unwrap().parse().unwrap());
                }
            }
        });
        Self {
            client,
            remote_counts,
        }
    }

    async fn execute(&self, sql: &str) {
        self.client.batch_execute(sql).await.expect(sql);
    }

    /// Returns the rows of a query, and the number of tasks that other members have run.
    async fn query(&mut self, sql: &str) -> (Value, usize) {
        let messages = self.client.simple_query(sql).await.expect(sql);
        let rows = messages.iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => Some(
                (0..row.len())
                    .map(|column| json!(row.get(column)))
                    .collect::<Value>(),
            ),
            _ => None,
        });
        (
            rows.collect(),
            self.remote_counts
                .try_recv()
                .expect("the query was distributed"),
        )
    }

    /// Repeats a query until other members have run enough tasks: a slow worker loses its task to the coordinator.
    async fn expect_rows(&mut self, sql: &str, expected: &Value, remote_count_min: usize) {
        let start = Instant::now();
        loop {
            let (rows, remote_count) = self.query(sql).await;
            assert_eq!(rows, *expected, "{sql}");
            if remote_count >= remote_count_min {
                return;
            }
            assert!(
                start.elapsed() < TIMEOUT,
                "{remote_count} remote tasks: {sql}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tpch_queries_have_the_rows_of_postgresql_while_members_fail() {
    let mut cluster = Cluster::start(3);
    cluster.sql(0, "SELECT 1");
    let leader = cluster.leader();
    let [coordinator, worker] = [1, 2].map(|distance| (leader + distance) % 3);
    let import = Session::open(&cluster, leader).await;
    import.execute(&tpch::read("schema.sql")).await;
    for (table, lines) in tpch::tables() {
        for lines in lines.chunks(5_000) {
            let copy = format!("COPY {table} FROM STDIN WITH (DELIMITER '|')");
            let mut sink = Box::pin(import.client.copy_in(&copy).await.unwrap());
            sink.send(Bytes::from(lines.join("\n"))).await.unwrap();
            sink.as_mut().finish().await.unwrap();
        }
    }
    let (queries, answers) = (tpch::queries(), tpch::read("answers.txt"));
    let answers: Vec<Value> = answers
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let cases = [1, 3, 5, 6, 9, 12].map(|number| (&queries[number - 1], &answers[number - 1][1]));
    let mut session = Session::open(&cluster, coordinator).await;
    for (query, expected) in cases {
        session.expect_rows(query, expected, 2).await;
    }

    // A worker hangs, and later continues.
    cluster.signal(worker, "STOP");
    for (query, expected) in cases {
        session.expect_rows(query, expected, 1).await;
    }
    cluster.signal(worker, "CONT");
    session.expect_rows(cases[0].0, cases[0].1, 2).await;

    // The leader dies with a task: it is stopped first, so that it cannot finish.
    session
        .execute("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT * FROM region")
        .await;
    let leader = cluster.leader();
    let victim = if leader == coordinator {
        worker
    } else {
        leader
    };
    cluster.signal(victim, "STOP");
    let killing = async {
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        cluster.kill(victim);
    };
    tokio::join!(session.expect_rows(cases[0].0, cases[0].1, 0), killing);
    session.execute("COMMIT").await;
    for (query, expected) in cases {
        session.expect_rows(query, expected, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn workers_read_the_snapshot_of_the_coordinator() {
    const SUM: &str = "SELECT count(*), sum(n) FROM t";

    let cluster = Cluster::start(3);
    let (mut reader, mut writer) = (
        Session::open(&cluster, 0).await,
        Session::open(&cluster, 1).await,
    );
    writer
        .execute("CREATE TABLE t (id int PRIMARY KEY, n int)")
        .await;
    writer
        .execute("INSERT INTO t SELECT 2 * id, 1 FROM generate_series(1, 3000) id")
        .await;
    let (before, after) = (json!([["3000", "3000"]]), json!([["3150", "3750"]]));
    reader
        .execute("BEGIN ISOLATION LEVEL REPEATABLE READ")
        .await;
    reader.expect_rows(SUM, &before, 2).await;
    writer
        .execute("UPDATE t SET n = 3 WHERE id % 20 = 0; DELETE FROM t WHERE id % 40 = 2")
        .await;
    writer
        .execute("INSERT INTO t SELECT 20 * id + 1, 1 FROM generate_series(1, 300) id")
        .await;
    // Each version is read after the other one has filled the column caches.
    for _ in 0..2 {
        writer.expect_rows(SUM, &after, 2).await;
        reader.expect_rows(SUM, &before, 2).await;
    }

    // Workers no longer have the erased values, which the snapshot of the coordinator still has.
    writer
        .execute("ERASE n FROM t WHERE id IN (4, 3004, 5004)")
        .await;
    cluster.sql(2, "SELECT * FROM t LIMIT 1");
    assert_eq!(reader.query(SUM).await, (before, 0));
}
