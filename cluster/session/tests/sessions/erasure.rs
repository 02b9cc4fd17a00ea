//! `ERASE`: who may use it, what it erases, and that nothing stays on the disk.

use std::path::Path;
use std::time::{Duration, Instant};

use tokio_postgres::Client;

use crate::{Server, rows};

/// Time until the server has purged its files after a restart.
const PURGE_TIMEOUT: Duration = Duration::from_mins(1);

async fn code(client: &Client, sql: &str) -> String {
    let error = rows(client, sql).await.expect_err(sql);
    error.code().unwrap().code().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_owners_erase() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "CREATE ROLE app; CREATE ROLE clerk;
        CREATE TABLE people (id int PRIMARY KEY, name text);
        CREATE TABLE orders (id int PRIMARY KEY, person int REFERENCES people ON DELETE CASCADE);
        GRANT ALL ON people, orders TO app;
        INSERT INTO people VALUES (1, 'ada'), (2, 'bob');
        INSERT INTO orders VALUES (10, 1), (20, 2)";
    rows(&client, create).await.unwrap();
    rows(&client, "SET ROLE app").await.unwrap();
    // The role may delete the row, but not its history.
    let erase = "ERASE FROM people WHERE id = 1";
    assert_eq!(code(&client, erase).await, "42501");
    rows(
        &client,
        "RESET ROLE; ALTER TABLE people OWNER TO app; SET ROLE app",
    )
    .await
    .unwrap();
    // It would also erase orders, which belong to someone else.
    assert_eq!(code(&client, erase).await, "42501");
    let history = "SELECT count(*) FROM history('orders')";
    assert_eq!(rows(&client, history).await.unwrap(), "2");
    rows(
        &client,
        "RESET ROLE; ALTER TABLE orders OWNER TO app; SET ROLE app",
    )
    .await
    .unwrap();
    rows(&client, erase).await.unwrap();
    rows(&client, "RESET ROLE").await.unwrap();
    assert_eq!(rows(&client, history).await.unwrap(), "1");
    drop(client);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn other_changes_of_a_statement_keep_their_history() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "CREATE TABLE a (id int PRIMARY KEY); CREATE TABLE b (id int PRIMARY KEY);
        INSERT INTO a VALUES (1), (2); INSERT INTO b VALUES (1), (2)";
    rows(&client, create).await.unwrap();
    for sql in [
        "WITH e AS (ERASE FROM a WHERE id = 1) DELETE FROM b WHERE id = 1",
        "WITH d AS (DELETE FROM b WHERE id = 1) ERASE FROM a WHERE id = 1",
    ] {
        assert_eq!(code(&client, sql).await, "0A000", "{sql}");
    }
    let sql =
        "WITH ids AS (SELECT min(id) AS id FROM b) ERASE FROM a WHERE id IN (SELECT id FROM ids)";
    rows(&client, sql).await.unwrap();
    let sql = "SELECT (SELECT count(*) FROM history('a')), (SELECT count(*) FROM history('b'))";
    assert_eq!(rows(&client, sql).await.unwrap(), "1|2");
    drop(client);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_from_before_a_change_of_the_key_type_are_erased() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "CREATE TABLE people (id int PRIMARY KEY, name text);
        INSERT INTO people VALUES (1, 'ada'), (2, 'bob')";
    rows(&client, create).await.unwrap();
    let alter = "ALTER TABLE people ALTER id TYPE bigint";
    rows(&client, alter).await.unwrap();
    rows(&client, "ERASE FROM people WHERE id = 1")
        .await
        .unwrap();
    let sql = "SELECT count(*) FROM history('people') WHERE name = 'ada'";
    assert_eq!(rows(&client, sql).await.unwrap(), "0");
    drop(client);
    server.stop().await;
}

pub(crate) fn contains(dir: &Path, word: &[u8]) -> bool {
    std::fs::read_dir(dir).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return contains(&path, word);
        }
        // The engine may delete the file meanwhile.
        let content = std::fs::read(path).unwrap_or_default();
        content.windows(word.len()).any(|part| part == word)
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_a_long_query_keeps_are_purged_after_a_restart() {
    const WORD: &str = "Xq7Lr2Vn9TzKp4Wd";
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = format!(
        "CREATE TABLE people (id int PRIMARY KEY, name text); INSERT INTO people VALUES (1, '{WORD}')"
    );
    rows(&client, &create).await.unwrap();
    let reader = server.connect().await;
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM people";
    rows(&reader, begin).await.unwrap();
    rows(&client, "ERASE FROM people").await.unwrap();
    assert_eq!(
        rows(&reader, "SELECT name FROM people").await.unwrap(),
        WORD
    );
    drop((client, reader));
    server.stop().await;
    assert!(contains(dir.path(), WORD.as_bytes()));

    let server = Server::start(dir.path()).await;
    let start = Instant::now();
    while contains(dir.path(), WORD.as_bytes()) {
        assert!(start.elapsed() < PURGE_TIMEOUT);
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn columns_are_erased_from_all_versions() {
    const WORD: &str = "Kq3Zr8Bn5TyWp1Sd";
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = format!(
        "CREATE TABLE orders (id int PRIMARY KEY, name text, email text NOT NULL, amount int,
            upper_name text GENERATED ALWAYS AS (upper(name)) STORED);
        CREATE INDEX ON orders (name);
        INSERT INTO orders VALUES (1, '{WORD}', 'a', 10), (2, '{WORD}', 'b', 20), (3, 'bob', 'c', 30)"
    );
    let update = "UPDATE orders SET amount = 11 WHERE id = 1";
    for sql in [&create, update, "DELETE FROM orders WHERE id = 2"] {
        rows(&client, sql).await.unwrap();
    }
    for (sql, expected) in [
        ("ERASE id FROM orders", "0A000"),
        ("ERASE email FROM orders", "23502"),
        ("ERASE upper_name FROM orders", "428C9"),
        ("ERASE phone FROM orders", "42703"),
    ] {
        assert_eq!(code(&client, sql).await, expected, "{sql}");
    }
    let erase = format!("ERASE name FROM orders WHERE name = '{WORD}'");
    rows(&client, &erase).await.unwrap();
    let sql = "SELECT id, name, upper_name, amount FROM orders ORDER BY id";
    assert_eq!(
        rows(&client, sql).await.unwrap(),
        "1|NULL|NULL|11;3|bob|BOB|30"
    );
    let sql = "SELECT id, name, upper_name, amount FROM history('orders') ORDER BY _record";
    let expected = "1|NULL|NULL|10;2|NULL|NULL|20;3|bob|BOB|30;1|NULL|NULL|11;2|NULL|NULL|NULL;1|NULL|NULL|11;2|NULL|NULL|NULL";
    assert_eq!(rows(&client, sql).await.unwrap(), expected);
    assert!(!contains(dir.path(), WORD.as_bytes()));
    assert!(!contains(dir.path(), WORD.to_uppercase().as_bytes()));
    drop(client);
    server.stop().await;
}
