//! Several sessions at once.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;

use crate::{Server, failure, rows};

/// Polls a statement until its session waits for a lock. Panics if the statement ends.
async fn run_until_blocked(server: &Server, mut statement: impl Future + Unpin) {
    let blocked = async {
        while server.database.waiting_session_count() == 0 {
            let early = timeout(Duration::from_millis(1), &mut statement).await;
            assert!(early.is_err(), "the statement must wait");
        }
    };
    timeout(Duration::from_mins(1), blocked).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn concurrent_updates_lose_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let server = Arc::new(Server::start(dir.path()).await);
    let client = server.connect().await;
    rows(
        &client,
        "CREATE TABLE accounts (id int PRIMARY KEY, balance int NOT NULL);
         INSERT INTO accounts SELECT i, 100 FROM generate_series(0, 4) i",
    )
    .await
    .unwrap();
    let tasks = (0..4).map(|task| {
        let server = Arc::clone(&server);
        tokio::spawn(async move {
            let client = server.connect().await;
            let mut committed = 0;
            for round in 0..30 {
                let (from, to) = ((task + round) % 5, (task * 3 + round * 2 + 1) % 5);
                let transfer = format!(
                    "BEGIN; UPDATE accounts SET balance = balance - 1 WHERE id = {from};
                     UPDATE accounts SET balance = balance + 1 WHERE id = {to}; COMMIT"
                );
                match rows(&client, &transfer).await {
                    Ok(_) => committed += 1,
                    // Two transfers in opposite directions.
                    Err(error) => {
                        assert_eq!(error.code().unwrap().code(), "40P01", "{error:?}");
                        rows(&client, "ROLLBACK").await.unwrap();
                    }
                }
            }
            committed
        })
    });
    let mut committed = 0;
    for task in tasks.collect::<Vec<_>>() {
        committed += task.await.unwrap();
    }
    assert!(committed > 0);
    let sum = rows(&client, "SELECT sum(balance) FROM accounts")
        .await
        .unwrap();
    assert_eq!(sum, "500");
    // Without blocks there are no deadlocks, so none fails.
    let tasks = (0..4).map(|_| {
        let server = Arc::clone(&server);
        tokio::spawn(async move {
            let client = server.connect().await;
            for _ in 0..25 {
                let add = "UPDATE accounts SET balance = balance + 1 WHERE id = 0";
                rows(&client, add).await.unwrap();
            }
        })
    });
    for task in tasks.collect::<Vec<_>>() {
        task.await.unwrap();
    }
    let sum = rows(&client, "SELECT sum(balance) FROM accounts")
        .await
        .unwrap();
    assert_eq!(sum, "600");
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_insert_sees_the_duplicate() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    rows(&first, "CREATE TABLE t (a int PRIMARY KEY, b int UNIQUE)")
        .await
        .unwrap();
    rows(&first, "BEGIN; INSERT INTO t VALUES (1, 1)")
        .await
        .unwrap();
    let mut waiting = std::pin::pin!(failure(&second, "INSERT INTO t VALUES (2, 1)"));
    run_until_blocked(&server, &mut waiting).await;
    rows(&first, "COMMIT").await.unwrap();
    assert_eq!(waiting.await, "23505");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn isolation_levels_differ_in_what_statements_see() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    rows(
        &first,
        "CREATE TABLE t (a int PRIMARY KEY, b int); INSERT INTO t VALUES (1, 1)",
    )
    .await
    .unwrap();
    for (level, seen, outcome) in [
        ("READ COMMITTED", "2", Ok("3")),
        ("REPEATABLE READ", "1", Err("40001")),
    ] {
        rows(&second, "UPDATE t SET b = 1").await.unwrap();
        let begin = format!("BEGIN ISOLATION LEVEL {level}; SELECT b FROM t");
        assert_eq!(rows(&first, &begin).await.unwrap(), "1");
        rows(&second, "UPDATE t SET b = 2").await.unwrap();
        assert_eq!(rows(&first, "SELECT b FROM t").await.unwrap(), seen);
        let update = "UPDATE t SET b = b + 1 RETURNING b";
        match outcome {
            Ok(value) => assert_eq!(rows(&first, update).await.unwrap(), value),
            Err(code) => assert_eq!(failure(&first, update).await, code),
        }
        rows(&first, "ROLLBACK").await.unwrap();
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn locked_rows_can_be_skipped_or_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    rows(
        &first,
        "CREATE TABLE jobs (id int PRIMARY KEY); INSERT INTO jobs VALUES (1), (2)",
    )
    .await
    .unwrap();
    let take = "SELECT id FROM jobs ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
    assert_eq!(rows(&first, &format!("BEGIN; {take}")).await.unwrap(), "1");
    assert_eq!(rows(&second, &format!("BEGIN; {take}")).await.unwrap(), "2");
    let refused = failure(
        &second,
        "SELECT id FROM jobs WHERE id = 1 FOR UPDATE NOWAIT",
    );
    assert_eq!(refused.await, "55P03");
    assert_eq!(
        rows(&first, "SELECT pg_try_advisory_lock(7)")
            .await
            .unwrap(),
        "t"
    );
    rows(&second, "ROLLBACK").await.unwrap();
    assert_eq!(
        rows(&second, "SELECT pg_try_advisory_lock(7)")
            .await
            .unwrap(),
        "f"
    );
    drop(first);
    // The session ends a moment after its connection.
    let lock = rows(&second, "SELECT pg_advisory_lock(7)");
    timeout(Duration::from_secs(30), lock)
        .await
        .unwrap()
        .unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn workers_take_each_job_once_without_restarts() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let create = "CREATE TABLE jobs (id int PRIMARY KEY, is_done bool);
        INSERT INTO jobs SELECT i, false FROM generate_series(0, 100) i";
    let holder = server.connect().await;
    rows(&holder, create).await.unwrap();
    // So each statement skips a row, however the workers interleave.
    rows(&holder, "BEGIN; SELECT FROM jobs WHERE id = 0 FOR UPDATE")
        .await
        .unwrap();
    let next = "SELECT id FROM jobs WHERE NOT is_done ORDER BY id LIMIT 1 FOR UPDATE SKIP LOCKED";
    let mut workers = tokio::task::JoinSet::new();
    for take in [
        format!("UPDATE jobs SET is_done = true WHERE id = ({next}) RETURNING id"),
        format!("DELETE FROM jobs WHERE id IN ({next}) RETURNING id"),
        format!("DELETE FROM jobs USING ({next}) q WHERE q.id = jobs.id RETURNING q.id"),
        format!(
            "WITH q (n) AS ({next}) UPDATE jobs SET is_done = true FROM q WHERE id = n RETURNING id"
        ),
    ] {
        let client = server.connect().await;
        workers.spawn(async move {
            let mut taken = Vec::new();
            while let Ok(id) = rows(&client, &take).await.unwrap().parse::<u32>() {
                taken.push(id);
            }
            taken
        });
    }
    let mut taken = workers.join_all().await.concat();
    taken.sort_unstable();
    assert_eq!(taken, (1..=100).collect::<Vec<u32>>());
    assert_eq!(server.database.usage().restart_count, 0);

    // The counter counts: a write restarts after it has waited for an update.
    let (writer, update) = (
        server.connect().await,
        "UPDATE jobs SET is_done = true WHERE id = 0",
    );
    rows(&holder, update).await.unwrap();
    let mut waiting = std::pin::pin!(rows(&writer, update));
    run_until_blocked(&server, &mut waiting).await;
    rows(&holder, "COMMIT").await.unwrap();
    waiting.await.unwrap();
    assert_eq!(server.database.usage().restart_count, 1);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn serializable_insert_of_a_key_that_was_read_as_free_can_be_retried() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    rows(&first, "CREATE TABLE t (a int PRIMARY KEY)")
        .await
        .unwrap();
    for (key, query, code) in [(1, "SELECT * FROM t", "40001"), (2, "SELECT", "23505")] {
        rows(
            &first,
            &format!("BEGIN ISOLATION LEVEL SERIALIZABLE; {query}"),
        )
        .await
        .unwrap();
        let insert = format!("INSERT INTO t VALUES ({key})");
        rows(&second, &insert).await.unwrap();
        assert_eq!(failure(&first, &insert).await, code);
        rows(&first, "ROLLBACK").await.unwrap();
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statement_timeout_ends_computations_and_waits() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    // The failure also rolls back the setting, so no other statement can time out.
    let endless =
        "SET statement_timeout = '100ms'; SELECT count(*) FROM generate_series(1, 1000000000)";
    assert_eq!(failure(&first, endless).await, "57014");
    rows(
        &second,
        "SELECT pg_advisory_lock(1), pg_advisory_xact_lock(1)",
    )
    .await
    .unwrap();
    let wait = "SET statement_timeout = '100ms'; SELECT pg_advisory_lock(1)";
    assert_eq!(failure(&first, wait).await, "57014");
    rows(&first, "SET lock_timeout = '100ms'").await.unwrap();
    assert_eq!(failure(&first, "SELECT pg_advisory_lock(1)").await, "55P03");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn definitions_wait_for_actions_of_foreign_keys() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    rows(
        &first,
        "CREATE TABLE parent (id int PRIMARY KEY); INSERT INTO parent VALUES (1), (2);
         CREATE TABLE child (id int PRIMARY KEY,
                             p int DEFAULT 2 REFERENCES parent ON DELETE SET DEFAULT);
         INSERT INTO child VALUES (1, 1), (2, 2)",
    )
    .await
    .unwrap();
    rows(&first, "BEGIN; CREATE UNIQUE INDEX ON child (p)")
        .await
        .unwrap();
    let delete = failure(&second, "DELETE FROM parent WHERE id = 1");
    let mut delete = std::pin::pin!(delete);
    run_until_blocked(&server, &mut delete).await;
    rows(&first, "COMMIT").await.unwrap();
    assert_eq!(delete.await, "23505");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sequences_of_concurrent_definitions_are_separate() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    let draft = "BEGIN; CREATE TABLE draft (id serial); SELECT setval('draft_id_seq', 100)";
    rows(&first, draft).await.unwrap();
    rows(&second, "CREATE TABLE orders (id serial, x int)")
        .await
        .unwrap();
    let insert = "INSERT INTO orders (x) VALUES (0), (0) RETURNING id";
    assert_eq!(rows(&second, insert).await.unwrap(), "1;2");
    assert_eq!(
        failure(&first, "SELECT setval('draft_id_seq', 1, false)").await,
        "40001"
    );
    assert_eq!(rows(&second, insert).await.unwrap(), "3;4");
    server.stop().await;
}

/// As `pg_restore --jobs` does.
#[tokio::test(flavor = "multi_thread")]
async fn concurrent_definitions_of_several_sessions_succeed() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let mut tasks = Vec::new();
    for session in 0..4 {
        let client = server.connect().await;
        tasks.push(tokio::spawn(async move {
            for number in 0..10 {
                let create = format!("CREATE TABLE t{session}_{number} (id int PRIMARY KEY)");
                rows(&client, &create).await.unwrap();
            }
        }));
    }
    for task in tasks {
        task.await.unwrap();
    }
    let client = server.connect().await;
    let count = "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'";
    assert_eq!(rows(&client, count).await.unwrap(), "40");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nested_and_numerous_statements_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let nested = "EXPLAIN ".repeat(3_000) + "SELECT 1";
    assert_eq!(failure(&client, &nested).await, "42601");
    assert_eq!(failure(&client, &"SELECT 1;".repeat(20_000)).await, "54000");
    assert_eq!(rows(&client, "SELECT 1").await.unwrap(), "1");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_commit_after_definitions_of_other_tables() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    let create = "CREATE TABLE parent (id int PRIMARY KEY); CREATE TABLE other (p int);
        INSERT INTO parent VALUES (1), (2), (3)";
    rows(&first, create).await.unwrap();
    for (id, definition) in [
        (1, "CREATE TABLE third (id int)"),
        (2, "CREATE INDEX ON other (p)"),
    ] {
        let delete = format!("BEGIN; DELETE FROM parent WHERE id = {id}");
        rows(&first, &delete).await.unwrap();
        rows(&second, definition).await.unwrap();
        assert_eq!(rows(&first, "COMMIT").await.unwrap(), "", "{definition}");
    }
    // The deleted rows could be referred to from now on.
    rows(&first, "BEGIN; DELETE FROM parent").await.unwrap();
    let definition = "ALTER TABLE other ADD FOREIGN KEY (p) REFERENCES parent";
    let mut waiting = std::pin::pin!(rows(&second, definition));
    run_until_blocked(&server, &mut waiting).await;
    rows(&first, "COMMIT").await.unwrap();
    waiting.await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lock_table_keeps_writers_out() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (holder, writer) = (server.connect().await, server.connect().await);
    let create = "CREATE TABLE t (a int); CREATE SEQUENCE s; SET lock_timeout = '100ms'";
    rows(&writer, create).await.unwrap();
    let write = "INSERT INTO t VALUES (1)";
    for (mode, is_exclusive) in [
        ("", true),
        ("IN SHARE MODE", true),
        ("IN ROW EXCLUSIVE MODE", false),
        ("IN ACCESS SHARE MODE", false),
    ] {
        let lock = format!("BEGIN; LOCK TABLE ONLY t {mode}");
        rows(&holder, &lock).await.unwrap();
        if is_exclusive {
            assert_eq!(failure(&writer, write).await, "55P03", "{mode}");
            let at_once = "BEGIN; LOCK t NOWAIT";
            assert_eq!(failure(&writer, at_once).await, "55P03", "{mode}");
            rows(&writer, "ROLLBACK").await.unwrap();
        } else {
            rows(&writer, write).await.unwrap();
        }
        let read = rows(&writer, "SELECT count(*) FROM t").await;
        assert_eq!(read.is_err(), mode.is_empty(), "{mode}");
        rows(&holder, "COMMIT").await.unwrap();
        rows(&writer, write).await.unwrap();
    }
    for (statement, code) in [
        ("LOCK TABLE t", "25P01"),
        ("BEGIN; LOCK TABLE nope", "42P01"),
        ("BEGIN; LOCK TABLE s", "42809"),
        ("BEGIN; LOCK TABLE t IN NO MODE", "42601"),
    ] {
        assert_eq!(failure(&holder, statement).await, code, "{statement}");
        rows(&holder, "ROLLBACK").await.unwrap();
    }
    let reader = "CREATE ROLE reader; GRANT SELECT ON t TO reader; SET ROLE reader";
    rows(&holder, reader).await.unwrap();
    let shared = "BEGIN; LOCK TABLE t IN ACCESS SHARE MODE; ROLLBACK";
    rows(&holder, shared).await.unwrap();
    let exclusive = "BEGIN; LOCK TABLE t";
    assert_eq!(failure(&holder, exclusive).await, "42501");
    server.stop().await;
}
