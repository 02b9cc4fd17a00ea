//! Statements of one session.

use futures::{SinkExt, TryStreamExt};
use pyralog_kv::Options;
use pyralog_pyramid::Pyramid;
use pyralog_session::ROWS;

use crate::{Server, failure, rows};

#[tokio::test(flavor = "multi_thread")]
async fn rows_outlast_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(
        &client,
        "CREATE TABLE accounts (id serial PRIMARY KEY, owner text UNIQUE NOT NULL, balance numeric);
         INSERT INTO accounts (owner, balance) VALUES ('ada', 10), ('bob', 2.50);
         UPDATE accounts SET balance = balance + 1 WHERE owner = 'ada';",
    )
    .await
    .unwrap();
    let accounts = "SELECT * FROM accounts ORDER BY id DESC";
    assert_eq!(
        rows(&client, accounts).await.unwrap(),
        "2|bob|2.50;1|ada|11"
    );
    assert_eq!(
        failure(&client, "INSERT INTO accounts (owner) VALUES ('ada')").await,
        "23505"
    );
    drop(client);
    server.stop().await;

    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    assert_eq!(
        rows(&client, accounts).await.unwrap(),
        "2|bob|2.50;1|ada|11"
    );
    let id = rows(
        &client,
        "INSERT INTO accounts (owner) VALUES ('eve') RETURNING id > 2",
    );
    assert_eq!(id.await.unwrap(), "t");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_blocks_roll_back() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, "CREATE TABLE t (a int PRIMARY KEY)")
        .await
        .unwrap();
    rows(
        &client,
        "BEGIN; INSERT INTO t VALUES (1); SAVEPOINT s; INSERT INTO t VALUES (2);
         ROLLBACK TO s; INSERT INTO t VALUES (3); COMMIT",
    )
    .await
    .unwrap();
    assert_eq!(rows(&client, "SELECT * FROM t").await.unwrap(), "1;3");

    rows(
        &client,
        "BEGIN; SET LOCAL application_name = 'x'; CREATE TABLE u (a int)",
    )
    .await
    .unwrap();
    assert_eq!(failure(&client, "INSERT INTO t VALUES (1)").await, "23505");
    assert_eq!(failure(&client, "SELECT 1").await, "25P02");
    rows(&client, "COMMIT").await.unwrap();
    assert_eq!(failure(&client, "SELECT * FROM u").await, "42P01");
    assert_eq!(rows(&client, "SHOW application_name").await.unwrap(), "");

    // A string of statements without a block is one transaction.
    assert_eq!(
        failure(
            &client,
            "INSERT INTO t VALUES (4); INSERT INTO t VALUES (1)"
        )
        .await,
        "23505"
    );
    assert_eq!(rows(&client, "SELECT count(*) FROM t").await.unwrap(), "2");

    rows(&client, "BEGIN READ ONLY").await.unwrap();
    assert_eq!(failure(&client, "DELETE FROM t").await, "25006");
    rows(&client, "ROLLBACK").await.unwrap();
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prepared_statements_survive_changes_of_the_catalogue() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, "CREATE TABLE t (a int PRIMARY KEY, b text)")
        .await
        .unwrap();
    let insert = client
        .prepare("INSERT INTO t VALUES ($1, $2)")
        .await
        .unwrap();
    let select = client
        .prepare("SELECT b FROM t WHERE a = $1")
        .await
        .unwrap();
    client.execute(&insert, &[&1, &"one"]).await.unwrap();
    rows(
        &client,
        "ALTER TABLE t ADD COLUMN c int; CREATE INDEX ON t (b)",
    )
    .await
    .unwrap();
    client.execute(&insert, &[&2, &"two"]).await.unwrap();
    let row = client.query_one(&select, &[&2]).await.unwrap();
    assert_eq!(row.get::<_, &str>(0), "two");

    rows(
        &client,
        "PREPARE q (int) AS SELECT a, b FROM t WHERE a >= $1 ORDER BY a",
    )
    .await
    .unwrap();
    assert_eq!(rows(&client, "EXECUTE q (1)").await.unwrap(), "1|one;2|two");
    rows(
        &client,
        "BEGIN; DECLARE c CURSOR FOR SELECT a FROM t ORDER BY a",
    )
    .await
    .unwrap();
    assert_eq!(rows(&client, "FETCH 1 FROM c").await.unwrap(), "1");
    assert_eq!(rows(&client, "FETCH ALL FROM c").await.unwrap(), "2");
    rows(&client, "COMMIT").await.unwrap();
    assert_eq!(failure(&client, "FETCH c").await, "34000");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_loads_and_unloads_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, "CREATE TABLE t (a int PRIMARY KEY, b text)")
        .await
        .unwrap();
    let sink = client
        .copy_in("COPY t FROM STDIN (FORMAT csv)")
        .await
        .unwrap();
    let mut sink = std::pin::pin!(sink);
    let lines: Vec<_> = (0..20_000)
        .map(|number| {
            format!(
                "{number},row {number}
"
            )
        })
        .collect();
    let lines = lines.concat();
    sink.send(bytes::Bytes::from(lines)).await.unwrap();
    assert_eq!(sink.finish().await.unwrap(), 20_000);
    let found = rows(&client, "SELECT count(*), max(a), min(b) FROM t");
    assert_eq!(found.await.unwrap(), "20000|19999|row 0");
    let out = client
        .copy_out("COPY (SELECT * FROM t WHERE a < 2) TO STDOUT")
        .await
        .unwrap();
    let parts: Vec<bytes::Bytes> = out.try_collect().await.unwrap();
    assert_eq!(parts.concat(), b"0\trow 0\n1\trow 1\n");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sequence_starts_anew_after_a_rollback_and_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "BEGIN; CREATE SEQUENCE s; SELECT nextval('s')";
    assert_eq!(rows(&client, create).await.unwrap(), "1");
    rows(&client, "SELECT setval('s', 500); ROLLBACK")
        .await
        .unwrap();
    drop(client);
    server.stop().await;

    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    assert_eq!(rows(&client, create).await.unwrap(), "1");
    rows(&client, "COMMIT; ALTER SEQUENCE s MAXVALUE 2")
        .await
        .unwrap();
    assert_eq!(rows(&client, "SELECT nextval('s')").await.unwrap(), "2");
    assert_eq!(failure(&client, "SELECT nextval('s')").await, "2200H");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn texts_have_times_in_the_zone_of_the_session() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create =
        "SET timezone = 'Europe/Berlin'; CREATE TABLE t (at timestamptz, all_of timestamptz[])";
    rows(&client, create).await.unwrap();
    let sink = client.copy_in("COPY t FROM STDIN").await.unwrap();
    let mut sink = std::pin::pin!(sink);
    let line = "2024-07-01 12:00\t{2024-01-01 12:00+00}\n";
    sink.send(bytes::Bytes::from(line)).await.unwrap();
    sink.finish().await.unwrap();
    let found = rows(&client, "SELECT *, at AT TIME ZONE 'UTC' FROM t")
        .await
        .unwrap();
    let expected = "2024-07-01 12:00:00+02|{\"2024-01-01 13:00:00+01\"}|2024-07-01 10:00:00";
    assert_eq!(found, expected);
    let out = client.copy_out("COPY t TO STDOUT").await.unwrap();
    let parts: Vec<bytes::Bytes> = out.try_collect().await.unwrap();
    let copied = "2024-07-01 12:00:00+02\t{\"2024-01-01 13:00:00+01\"}\n";
    assert_eq!(parts.concat(), copied.as_bytes());
    server.stop().await;
}

/// The partition reads the rows of large commands with one cursor, and hashes them on several threads.
#[tokio::test(flavor = "multi_thread")]
async fn large_transactions_change_the_right_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    for statement in [
        "CREATE TABLE t (a int PRIMARY KEY, b int, c text); CREATE INDEX ON t (b)",
        "INSERT INTO t SELECT 2 * i, i, repeat('x', 1000) FROM generate_series(1, 6000) i",
        "BEGIN;
         DELETE FROM t WHERE a % 3 = 0;
         UPDATE t SET b = -b WHERE a % 5 = 0;
         INSERT INTO t SELECT i, i, 'new' FROM generate_series(1, 12000) i WHERE i % 2 = 1 OR i % 3 = 0;
         COMMIT",
        // Between two of these rows are others.
        "UPDATE t SET c = 'seventh' WHERE a % 7 = 0",
    ] {
        rows(&client, statement).await.unwrap();
    }
    let duplicate = "INSERT INTO t SELECT i, 0, '' FROM generate_series(12000, 14000) i";
    assert_eq!(failure(&client, duplicate).await, "23505");
    let counts = "SELECT count(*), sum(a), count(*) FILTER (WHERE b = a),
        count(*) FILTER (WHERE b = a / 2), count(*) FILTER (WHERE b = -a / 2) FROM t";
    let counts = rows(&client, counts).await.unwrap();
    assert_eq!(counts, "12000|72006000|8000|3200|800");
    let indexed = rows(&client, "SELECT count(*) FROM t WHERE b < 0").await;
    assert_eq!(indexed.unwrap(), "800");
    drop(client);
    server.stop().await;
    let pyramid = Pyramid::open_existing(&dir.path().join(ROWS), Options::default()).unwrap();
    pyramid.verify().unwrap();
}
