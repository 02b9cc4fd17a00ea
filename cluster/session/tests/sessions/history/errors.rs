//! Points in time that cannot be read, and statements that cannot use them.

use pyralog_kv::Options;
use pyralog_primitives::LeafCount;
use pyralog_pyramid::{PartitionId, Pyramid};
use pyralog_session::ROWS;

use super::{error, start, version};
use crate::{Server, failure, rows};

/// Points in time with the SQLSTATE and the message of their errors.
const POINTS: &[(&str, &str, &str)] = &[
    ("VERSION 999999", "22023", "version 999999 does not exist"),
    ("VERSION -1", "22023", "version -1 does not exist"),
    (
        "VERSION 0",
        "42P01",
        "table \"accounts\" did not exist at version 0",
    ),
    (
        "VERSION NULL",
        "22004",
        "the point in time of AS OF must not be null",
    ),
    (
        "VERSION 'x'",
        "22P02",
        "invalid input syntax for type bigint: \"x\"",
    ),
    (
        "VERSION now()",
        "42804",
        "argument of AS OF VERSION must be type bigint, not type timestamp with time zone",
    ),
    (
        "TIMESTAMP 5",
        "42804",
        "argument of AS OF TIMESTAMP must be type timestamp with time zone, not type integer",
    ),
    (
        "TIMESTAMP '2999-01-01 00:00+00'",
        "22023",
        "time 2999-01-01 00:00:00+00 is in the future",
    ),
    (
        "TIMESTAMP 'infinity'",
        "22023",
        "time infinity is in the future",
    ),
    (
        "TIMESTAMP '-infinity'",
        "42P01",
        "table \"accounts\" did not exist at -infinity",
    ),
    (
        "VERSION accounts.id",
        "42P10",
        "argument of AS OF VERSION must not contain variables",
    ),
    (
        "VERSION 5 FOR UPDATE",
        "0A000",
        "FOR UPDATE cannot be applied to an earlier version of table \"accounts\"",
    ),
];

/// Statements with the SQLSTATE and the message of their errors.
const STATEMENTS: &[(&str, &str, &str)] = &[
    (
        "UPDATE accounts AS OF VERSION 5 SET balance = 0",
        "0A000",
        "cannot change an earlier version of table \"accounts\"",
    ),
    (
        "DELETE FROM accounts FOR SYSTEM_TIME AS OF VERSION 5",
        "0A000",
        "cannot change an earlier version of table \"accounts\"",
    ),
    (
        "SELECT * FROM (SELECT 1) AS OF VERSION 5",
        "42601",
        "syntax error at or near \"VERSION\"",
    ),
    (
        "WITH a AS (SELECT 1) SELECT * FROM a AS OF VERSION 5",
        "42809",
        "WITH query \"a\" has no earlier versions",
    ),
    (
        "SELECT * FROM history('nobody')",
        "42P01",
        "relation \"nobody\" does not exist",
    ),
    (
        "SELECT * FROM history('accounts_pkey')",
        "42809",
        "'accounts_pkey' is not a table",
    ),
    (
        "SELECT h.* FROM accounts a, history(a.owner) h",
        "0A000",
        "history takes the name of a table as a literal",
    ),
    (
        "SELECT * FROM history('accounts', 1, 2)",
        "42883",
        "wrong number of primary key values for the history of table \"accounts\"",
    ),
];

#[tokio::test(flavor = "multi_thread")]
async fn impossible_points_in_time_are_errors() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client, _) = start(dir.path()).await;
    let points = POINTS.iter().map(|(point, code, message)| {
        let sql = format!("SELECT * FROM accounts AS OF {point}");
        (sql, *code, *message)
    });
    let statements = STATEMENTS.iter();
    let statements = statements.map(|(sql, code, message)| ((*sql).to_owned(), *code, *message));
    for (sql, code, message) in points.chain(statements) {
        let [found_code, found, ..] = error(&client, &sql).await;
        assert_eq!((&*found_code, &*found), (code, message), "{sql}");
    }
    let latest = version(&client).await;
    let [_, _, detail, hint] = error(&client, "SELECT * FROM accounts AS OF VERSION 999999").await;
    assert_eq!(detail, format!("Versions 0 to {latest} can be read."));
    assert_eq!(hint, "current_version() returns the latest version.");
    assert!(client.prepare("SELECT * FROM history($1)").await.is_err());
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pruned_versions_are_errors() {
    let dir = tempfile::tempdir().unwrap();
    let (server, client, v) = start(dir.path()).await;
    drop(client);
    server.stop().await;
    let pyramid = Pyramid::open_existing(&dir.path().join(ROWS), Options::default()).unwrap();
    let kept = LeafCount::new(v.unsigned_abs());
    assert_eq!(pyramid.prune(PartitionId::new(0), kept), Ok(kept));
    drop(pyramid);

    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let old = format!("SELECT id, balance FROM accounts AS OF VERSION {v} ORDER BY id");
    assert_eq!(rows(&client, &old).await.unwrap(), "1|10;2|20");
    let before = v - 1;
    let older = format!("SELECT * FROM accounts AS OF VERSION {before}");
    let [code, message, _, hint] = error(&client, &older).await;
    assert_eq!(code, "72000");
    assert_eq!(message, format!("version {before} is no longer retained"));
    assert_eq!(hint, format!("Use AS OF VERSION {v} for the oldest rows."));
    let yesterday = "SELECT * FROM accounts AS OF TIMESTAMP now() - interval '1 day'";
    assert_eq!(failure(&client, yesterday).await, "72000");
    // Older changes have the oldest version, which still shows them.
    let first = "SELECT id, _version, _operation FROM history('accounts', 1) LIMIT 1";
    assert_eq!(rows(&client, first).await.unwrap(), format!("1|{v}|INSERT"));
    server.stop().await;
}
