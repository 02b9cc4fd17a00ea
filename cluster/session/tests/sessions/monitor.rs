//! Reports for metrics, and the current use.

use pyralog_session::Services;
use std::sync::{Arc, Mutex};

use pyralog_session::{Observer, StatementReport};

use crate::{Server, failure, rows};

/// Observer that keeps everything.
#[derive(Default)]
struct Recorder {
    statements: Mutex<Vec<StatementReport>>,
    commits: Mutex<usize>,
    large_reads: Mutex<usize>,
}

impl Observer for Recorder {
    fn on_statement(&self, report: StatementReport) {
        self.statements.lock().unwrap().push(report);
    }

    fn on_commit(&self) {
        *self.commits.lock().unwrap() += 1;
    }

    fn on_large_read(&self) {
        *self.large_reads.lock().unwrap() += 1;
    }
}

impl Recorder {
    /// Returns the statements since the last call: kind, outcome and number of rows.
    fn take(&self) -> Vec<(&'static str, &'static str, usize)> {
        let reports = std::mem::take(&mut *self.statements.lock().unwrap());
        let reports = reports.iter();
        reports
            .map(|report| (report.kind, report.outcome, report.row_count))
            .collect()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_statement_is_reported_once_with_its_outcome() {
    let dir = tempfile::tempdir().unwrap();
    let recorder = Arc::new(Recorder::default());
    let services = Services {
        observer: Some(recorder.clone()),
        ..Services::default()
    };
    let server = Server::start_with_services(dir.path(), services).await;
    let client = server.connect().await;

    rows(&client, "CREATE TABLE t (a int PRIMARY KEY)")
        .await
        .unwrap();
    assert_eq!(recorder.take(), [("ddl", "ok", 0)]);
    let insert = "INSERT INTO t SELECT generate_series(1, 2500) RETURNING a";
    rows(&client, insert).await.unwrap();
    rows(&client, "SELECT a FROM t; SHOW search_path")
        .await
        .unwrap();
    let expected = [
        ("dml", "ok", 2500),
        ("query", "ok", 2500),
        ("utility", "ok", 1),
    ];
    assert_eq!(recorder.take(), expected);
    assert_eq!(*recorder.commits.lock().unwrap(), 3);

    assert_eq!(failure(&client, "SELEC 1").await, "42601");
    assert_eq!(failure(&client, "SELECT b FROM t").await, "42703");
    assert_eq!(failure(&client, "INSERT INTO t VALUES (1)").await, "23505");
    assert_eq!(failure(&client, "SELECT 1 / (a - 1) FROM t").await, "22012");
    let expected = [
        ("invalid", "error", 0),
        ("invalid", "error", 0),
        ("dml", "error", 0),
        ("query", "error", 0),
    ];
    assert_eq!(recorder.take(), expected);

    // The extended protocol, in which the commit comes after the rows.
    client.query("SELECT $1::int", &[&7]).await.unwrap();
    assert_eq!(recorder.take(), [("query", "ok", 1)]);

    rows(
        &client,
        "SET pyralog.engine = datafusion; SELECT sum(a) FROM t",
    )
    .await
    .unwrap();
    assert_eq!(*recorder.large_reads.lock().unwrap(), 1);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_commits_are_reported_as_serialization_failures() {
    let dir = tempfile::tempdir().unwrap();
    let recorder = Arc::new(Recorder::default());
    let services = Services {
        observer: Some(recorder.clone()),
        ..Services::default()
    };
    let server = Server::start_with_services(dir.path(), services).await;
    let (one, two) = (server.connect().await, server.connect().await);
    rows(&one, "CREATE TABLE t (a int); INSERT INTO t VALUES (1)")
        .await
        .unwrap();
    let update = "UPDATE t SET a = a + 1";
    rows(
        &one,
        "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT a FROM t",
    )
    .await
    .unwrap();
    let usage = server.database.usage();
    assert_eq!((usage.session_count, usage.transaction_count), (2, 1));
    rows(&two, update).await.unwrap();
    recorder.take();
    assert_eq!(failure(&one, update).await, "40001");
    assert_eq!(recorder.take(), [("dml", "serialization_failure", 0)]);
    rows(&one, "ROLLBACK").await.unwrap();
    assert_eq!(server.database.usage().transaction_count, 0);
    server.stop().await;
}
