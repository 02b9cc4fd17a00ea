//! `archive_history`: the same results from Parquet files, and erasure from them.

use std::path::Path;

use tokio_postgres::Client;

use crate::erasure::contains;
use crate::{Server, failure, rows};

/// Archives all history, and returns the number of versions.
async fn archive(client: &Client, folder: &Path) -> u64 {
    let folder = folder.display();
    let sql = format!("SELECT archive_history('{folder}', current_version())");
    rows(client, &sql).await.unwrap().parse().unwrap()
}

async fn message(client: &Client, sql: &str) -> String {
    let error = rows(client, sql).await.expect_err(sql);
    error.as_db_error().unwrap().message().to_owned()
}

/// Returns the history of a table, and its rows at each version.
async fn read_past(client: &Client, table: &str) -> Vec<String> {
    let history = format!("SELECT * FROM history('{table}')");
    let mut found = vec![rows(client, &history).await.unwrap()];
    let versions = format!("SELECT DISTINCT _version FROM history('{table}') ORDER BY 1");
    for version in rows(client, &versions).await.unwrap().split(';') {
        for order in ["ASC", "DESC"] {
            let sql = format!("SELECT * FROM {table} AS OF VERSION {version} ORDER BY 1 {order}");
            found.push(rows(client, &sql).await.unwrap());
        }
    }
    found
}

#[tokio::test(flavor = "multi_thread")]
async fn values_of_all_types_and_definitions_return_from_the_archive() {
    let dir = tempfile::tempdir().unwrap();
    let [data, folder, backup] = ["data", "archive", "backup"].map(|name| dir.path().join(name));
    let server = Server::start(&data).await;
    let client = server.connect().await;
    for sql in [
        "CREATE TYPE mood AS ENUM ('sad', 'ok');
         CREATE TABLE t (id int PRIMARY KEY, a smallint, b bigint, c real, d float8, e numeric,
           f numeric(38,2), g bool, h text, i char(3), j bytea, k date, l time, m timestamp(3),
           n timestamptz, o interval, p uuid, q jsonb, r mood, s int[], u mood[], _salts text)",
        r#"INSERT INTO t VALUES
           (1, -2, -3, 1.5, 'NaN', 1.10, -1.28, true, 'café', 'a', '\x00ff', '2026-01-02', '24:00',
            '2026-01-02 03:04:05.678', '1969-12-31 23:59:59+00', '1 mon -1 day',
            'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '{"a": [1.50]}', 'ok', '{1,NULL}', '{sad}', 'x'),
           (2, 32767, 0, '-0', '-Infinity', 1e5000, 'NaN', false, '', '', '', '-infinity', '00:00',
            'infinity', '-infinity', '0', NULL, 'null', 'sad', '{}', NULL, '')"#,
        "INSERT INTO t (id, f) VALUES (3, NULL), (4, 0), (5, 1.28), (6, -1e35)",
        "UPDATE t SET b = id",
        "ALTER TABLE t DROP COLUMN h, ADD COLUMN v text DEFAULT 'new'",
        "DELETE FROM t WHERE id = 3",
        "INSERT INTO t (id) VALUES (3)",
        "UPDATE t SET v = 'newer'",
        "UPDATE t SET b = 7",
    ] {
        rows(&client, sql).await.unwrap();
    }
    let expected = read_past(&client, "t").await;
    let early = format!(
        "SELECT archive_history('{}', now() - interval '1 day')",
        folder.display()
    );
    assert_eq!(rows(&client, &early).await.unwrap(), "0");
    let replaced = "SELECT count(*) - 6 FROM history('t')";
    let replaced = rows(&client, replaced).await.unwrap();
    assert_eq!(archive(&client, &folder).await.to_string(), replaced);
    assert_eq!(read_past(&client, "t").await, expected);

    let copy = format!("SELECT backup('{}')", backup.display());
    rows(&client, &copy).await.unwrap();
    drop(client);
    server.stop().await;
    std::fs::remove_dir_all(&folder).unwrap();
    let server = Server::start(&data).await;
    let client = server.connect().await;
    let error = message(&client, "SELECT * FROM history('t')").await;
    let file = format!("{}/public.t/", folder.display());
    assert!(
        error.contains(&file) && error.contains("missing"),
        "{error}"
    );
    rows(&client, "UPDATE t SET b = 8").await.unwrap();
    drop(client);
    server.stop().await;

    let server = Server::start(&backup).await;
    assert_eq!(read_past(&server.connect().await, "t").await, expected);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_rows_and_columns_leave_the_archive() {
    const WORDS: [&str; 2] = ["Xq7Lr2Vn9TzKp4Wd", "Bm3Hs8Gy5JcFe1Ua"];
    let dir = tempfile::tempdir().unwrap();
    let [data, folder] = ["data", "archive"].map(|name| dir.path().join(name));
    let server = Server::start(&data).await;
    let (client, reader) = (server.connect().await, server.connect().await);
    let [first, second] = WORDS;
    let create = format!(
        "CREATE TABLE people (id int PRIMARY KEY, name text, age int);
         INSERT INTO people VALUES (1, '{first}', 10), (2, '{second}', 20), (3, 'eve', 30)"
    );
    rows(&client, &create).await.unwrap();
    rows(&client, "UPDATE people SET name = 'x'").await.unwrap();
    assert_eq!(archive(&client, &folder).await, 3);
    for word in WORDS.map(str::as_bytes) {
        assert!(contains(&folder, word) && !contains(&data, word));
    }

    let erase = "ERASE name FROM people WHERE id = 1";
    rows(&client, erase).await.unwrap();
    assert!(!contains(dir.path(), first.as_bytes()));
    assert_eq!(archive(&client, &folder).await, 4);
    let history = "SELECT id, name, age FROM history('people') WHERE _operation = 'INSERT'";
    let expected = format!("1|NULL|10;2|{second}|20;3|eve|30");
    assert_eq!(rows(&client, history).await.unwrap(), expected);

    // A transaction from before an erasure finds the other rows of the deleted file.
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM people";
    rows(&reader, begin).await.unwrap();
    let erase = "ERASE FROM people WHERE id = 2";
    rows(&client, erase).await.unwrap();
    assert!(!contains(&folder, second.as_bytes()));
    let other = "SELECT name FROM history('people', 3)";
    assert_eq!(rows(&reader, other).await.unwrap(), "eve;x");
    let error = message(&reader, "SELECT name FROM history('people', 2)").await;
    assert!(error.contains("repeat the transaction"), "{error}");
    assert_eq!(rows(&client, history).await.unwrap(), "1|NULL|10;3|eve|30");
    drop((client, reader));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn archiving_needs_a_superuser_and_a_location_of_its_own() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(&dir.path().join("data")).await;
    let client = server.connect().await;
    let call = |location: &str, version| format!("SELECT archive_history('{location}', {version})");
    let folder = dir.path().join("archive");
    let location = folder.to_str().unwrap();
    let spill = dir.path().join("data/./spill");
    for (location, version) in [
        (spill.to_str().unwrap(), 0),
        ("archive", 0),
        ("s3://", 0),
        ("s3://key:hunter2@bucket/history", 0),
        (location, -1),
        (location, 1_000_000),
    ] {
        let sql = call(location, version);
        assert_eq!(failure(&client, &sql).await, "22023", "{sql}");
        assert!(!message(&client, &sql).await.contains("hunter2"));
    }
    std::fs::create_dir_all(folder.join("public.t")).unwrap();
    std::fs::write(folder.join("public.t/other.parquet"), "").unwrap();
    let error = message(&client, &call(location, 0)).await;
    assert!(error.contains("this database has not written"), "{error}");
    rows(&client, "BEGIN READ ONLY").await.unwrap();
    assert_eq!(failure(&client, &call(location, 0)).await, "25006");
    rows(&client, "ROLLBACK").await.unwrap();
    rows(&client, "CREATE ROLE app").await.unwrap();
    rows(&client, "SET ROLE app").await.unwrap();
    assert_eq!(failure(&client, &call(location, 0)).await, "42501");
    drop(client);
    server.stop().await;
}
