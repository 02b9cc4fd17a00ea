//! Errors have the SQLSTATEs and positions of `PostgreSQL` 15.
//!
//! `testdata/errors.jsonl` has the schema in its first line. Each other line is a text of statements,
//! with the SQLSTATE and the position that `PostgreSQL` answers. To add one, add
//! `["statement", "", null]`.
//! Then run `make oracle`, or only this recorder:
//!
//! ```text
//! scripts/postgres.sh make t P=session T=sessions F=record_errors FLAGS=--run-ignored=only
//! ```

use std::fmt::Write as _;
use std::path::Path;

use tokio_postgres::error::ErrorPosition;
use tokio_postgres::{Client, Config, NoTls};

use crate::Server;

/// Statement with its SQLSTATE and position.
type Case = (String, String, Option<u32>);

/// Returns the schema and the cases.
fn read() -> (String, Vec<Case>) {
    let mut lines = include_str!("../../testdata/errors.jsonl").lines();
    let schema = serde_json::from_str(lines.next().unwrap()).unwrap();
    let cases = lines.map(|line| serde_json::from_str(line).unwrap());
    (schema, cases.collect())
}

/// Runs statements that must fail.
async fn ask(client: &Client, sql: &str) -> Case {
    let Err(error) = client.simple_query(sql).await else {
        return (sql.to_owned(), "00000".to_owned(), None);
    };
    let error = error.as_db_error().unwrap();
    let position = error.position().map(|position| match position {
        ErrorPosition::Original(position) | ErrorPosition::Internal { position, .. } => *position,
    });
    (sql.to_owned(), error.code().code().to_owned(), position)
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_have_the_positions_of_postgresql() {
    let (schema, cases) = read();
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    client.batch_execute(&schema).await.unwrap();
    let mut differences = Vec::new();
    for expected in &cases {
        let found = ask(&client, &expected.0).await;
        if found != *expected {
            differences.push(format!("expected {expected:?}\n   found {found:?}"));
        }
    }
    assert!(
        differences.is_empty(),
        "{} of {} differ\n{}",
        differences.len(),
        cases.len(),
        differences.join("\n")
    );
    server.stop().await;
}

#[tokio::test]
#[ignore = "asks a PostgreSQL server"]
async fn record_errors() {
    let (schema, cases) = read();
    let mut config = Config::new();
    config.host(std::env::var("PGHOST").unwrap());
    config.user(std::env::var("PGUSER").unwrap());
    let (client, connection) = config.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    let reset = "drop schema public cascade; create schema public;";
    client.batch_execute(reset).await.unwrap();
    client.batch_execute(&schema).await.unwrap();
    let mut content = serde_json::to_string(&schema).unwrap() + "\n";
    for (sql, ..) in cases {
        let answer = ask(&client, &sql).await;
        writeln!(content, "{}", serde_json::to_string(&answer).unwrap()).unwrap();
    }
    let path = Path::new("testdata/errors.jsonl");
    std::fs::write(path, content).unwrap();
}
