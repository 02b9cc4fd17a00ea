//! `SERIALIZABLE` transactions depend on all that they have read.

use tokio_postgres::Client;

use crate::{Server, failure, rows};

const TABLE: &str = "CREATE TABLE doctors (id int PRIMARY KEY, ward int, is_on_call bool);
    CREATE INDEX ON doctors (ward);
    INSERT INTO doctors SELECT i, i % 10, true FROM generate_series(1, 100) i";

/// Runs two transactions at the same time: both read, then both write, then both commit. Returns the
/// SQLSTATE of the second commit, or `None` if it succeeds.
async fn overlap(
    [first, second]: [&Client; 2],
    level: &str,
    reads: [&str; 2],
    writes: [&str; 2],
) -> Option<String> {
    let begin = format!("BEGIN ISOLATION LEVEL {level}");
    for (client, read) in [(first, reads[0]), (second, reads[1])] {
        rows(client, &begin).await.unwrap();
        rows(client, read).await.unwrap();
    }
    rows(first, writes[0]).await.unwrap();
    rows(second, writes[1]).await.unwrap();
    rows(first, "COMMIT").await.unwrap();
    let committed = rows(second, "COMMIT").await;
    committed
        .err()
        .map(|error| error.code().unwrap().code().to_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn write_skew_is_prevented() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    let clients = [&first, &second];
    rows(&first, TABLE).await.unwrap();
    let conflict = Some("40001".to_owned());
    let all = "SELECT count(*) FROM doctors WHERE is_on_call";
    let ward = "SELECT count(*) FROM doctors WHERE ward = 3";
    let leave = [
        "UPDATE doctors SET is_on_call = false WHERE id = 1",
        "DELETE FROM doctors WHERE id = 2",
    ];
    assert_eq!(
        overlap(clients, "REPEATABLE READ", [all, all], leave).await,
        None
    );
    let leave = [
        "UPDATE doctors SET is_on_call = false WHERE id = 3",
        "DELETE FROM doctors WHERE id = 4",
    ];
    assert_eq!(
        overlap(clients, "SERIALIZABLE", [all, all], leave).await,
        conflict
    );
    // A row enters the range of the index, and one leaves it.
    let enter = [
        "INSERT INTO doctors VALUES (200, 3, true)",
        "INSERT INTO doctors VALUES (201, 4, true)",
    ];
    assert_eq!(
        overlap(clients, "SERIALIZABLE", [ward, ward], enter).await,
        conflict
    );
    let leave = [
        "UPDATE doctors SET ward = 5 WHERE id = 13",
        "INSERT INTO doctors VALUES (202, 4, true)",
    ];
    assert_eq!(
        overlap(clients, "SERIALIZABLE", [ward, ward], leave).await,
        conflict
    );
    // A key that does not exist yet.
    let missing = "SELECT 1 FROM doctors WHERE id = 300";
    let insert = [
        "INSERT INTO doctors VALUES (300, 1, true)",
        "INSERT INTO doctors VALUES (301, 1, true)",
    ];
    assert_eq!(
        overlap(clients, "SERIALIZABLE", [missing, missing], insert).await,
        conflict
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_on_different_rows_commit() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    rows(&first, TABLE).await.unwrap();
    for (reads, writes) in [
        (["id = 1", "id = 2"], ["id = 1", "id = 2"]),
        (["id < 50", "id > 50"], ["id = 3", "id = 60"]),
        (["ward = 1", "ward = 2"], ["id = 11", "id = 12"]),
    ] {
        let reads = reads.map(|rows| format!("SELECT * FROM doctors WHERE {rows}"));
        let writes =
            writes.map(|rows| format!("UPDATE doctors SET is_on_call = false WHERE {rows}"));
        let (reads, writes) = ([&*reads[0], &*reads[1]], [&*writes[0], &*writes[1]]);
        let outcome = overlap([&first, &second], "SERIALIZABLE", reads, writes).await;
        assert_eq!(outcome, None, "{reads:?}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_of_cursors_count_and_readers_never_fail() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (first, second) = (server.connect().await, server.connect().await);
    rows(&first, TABLE).await.unwrap();
    rows(&first, "SET default_transaction_isolation = 'serializable'")
        .await
        .unwrap();
    let level = rows(&first, "SHOW transaction_isolation").await.unwrap();
    assert_eq!(level, "serializable");
    for (fetched, insert, outcome) in [
        ("1", "", None),
        ("1", "INSERT INTO doctors VALUES (500, 1, true)", None),
        ("ALL", "", None),
        (
            "ALL",
            "INSERT INTO doctors VALUES (501, 1, true)",
            Some("40001"),
        ),
    ] {
        let read = format!(
            "BEGIN; DECLARE c CURSOR FOR SELECT id FROM doctors ORDER BY id; FETCH {fetched} FROM c"
        );
        rows(&first, &read).await.unwrap();
        let change = "UPDATE doctors SET is_on_call = NOT is_on_call WHERE id = 90";
        rows(&second, change).await.unwrap();
        rows(&first, insert).await.unwrap();
        match outcome {
            None => assert_eq!(rows(&first, "COMMIT").await.unwrap(), ""),
            Some(code) => assert_eq!(failure(&first, "COMMIT").await, code),
        }
    }
    server.stop().await;
}
