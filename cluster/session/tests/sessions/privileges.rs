//! Roles, privileges, settings and the system catalogue as in `PostgreSQL` 15.
//!
//! Each line of a script in `testdata` has a statement and, after a tab, the answer of
//! `PostgreSQL`: the rows, or the SQLSTATE with the message. To add a statement, add a line without
//! an answer. Then run `make oracle`, or only this recorder:
//!
//! ```text
//! scripts/postgres.sh make t P=session T=sessions F=record_privileges FLAGS=--run-ignored=only
//! ```

use std::fmt::Write as _;
use std::path::PathBuf;

use tokio_postgres::{Client, Config, NoTls};

use crate::{Server, rows};

/// Statements with other answers than those of `PostgreSQL`, and the reasons.
const EXCEPTIONS: &[(&str, &str)] = &[
    (
        "with c as (select * from children) select * from parents",
        "a WITH query that nothing uses needs its privileges too",
    ),
    (
        "declare c cursor for select * from children",
        "privileges are checked before the transaction block",
    ),
    (
        "drop role \"ann\"",
        "a table has a smaller id than the sequences of its columns",
    ),
];

fn path(script: &str) -> PathBuf {
    PathBuf::from(format!("testdata/{script}.txt"))
}

/// Runs a statement, and returns its rows or its error in one line.
async fn ask(client: &Client, sql: &str) -> String {
    let answer = match rows(client, sql).await {
        Ok(rows) => rows,
        Err(error) => {
            let error = error.as_db_error().unwrap();
            let detail = error.detail().map(|detail| format!(" ({detail})"));
            let (code, message) = (error.code().code(), error.message());
            format!("{code} {message}{}", detail.unwrap_or_default())
        }
    };
    answer.replace('\n', " / ")
}

#[tokio::test(flavor = "multi_thread")]
async fn privileges_are_those_of_postgresql() {
    replay("privileges").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_those_of_postgresql() {
    replay("settings").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn catalogue_functions_are_those_of_postgresql() {
    replay("catalog").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn views_and_errors_hide_what_postgresql_hides() {
    replay("leaks").await;
}

async fn replay(script: &str) {
    let text = std::fs::read_to_string(path(script)).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let mut differences = Vec::new();
    for line in text.lines().filter(|line| !line.is_empty()) {
        if line.starts_with('#') {
            continue;
        }
        let (sql, expected) = line.split_once('\t').unwrap();
        let found = ask(&client, sql).await;
        let exception = EXCEPTIONS.iter().find(|(exception, _)| *exception == sql);
        if let Some((sql, reason)) = exception {
            assert_ne!(found, expected, "no longer an exception: {sql} ({reason})");
        } else if found != expected {
            differences.push(format!("{sql}\n  expected {expected}\n     found {found}"));
        }
    }
    let count = differences.len();
    assert!(count == 0, "{count} differ\n{}", differences.join("\n"));
    server.stop().await;
}

#[tokio::test]
#[ignore = "asks a PostgreSQL server"]
async fn record_privileges() {
    for script in ["privileges", "settings", "catalog", "leaks"] {
        record(script).await;
    }
}

async fn record(script: &str) {
    let mut config = Config::new();
    config.host(std::env::var("PGHOST").unwrap());
    config.user(std::env::var("PGUSER").unwrap());
    let (server, connection) = config.connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    for sql in [
        "drop database if exists pyralog with (force)",
        "create database pyralog",
    ] {
        server.batch_execute(sql).await.unwrap();
    }
    let (client, connection) = config.dbname("pyralog").connect(NoTls).await.unwrap();
    tokio::spawn(connection);
    let mut content = String::new();
    for line in std::fs::read_to_string(path(script)).unwrap().lines() {
        if line.is_empty() || line.starts_with('#') {
            writeln!(content, "{line}").unwrap();
            continue;
        }
        let sql = line.split('\t').next().unwrap();
        let answer = ask(&client, sql).await;
        writeln!(content, "{sql}\t{answer}").unwrap();
    }
    std::fs::write(path(script), content).unwrap();
}
