//! Parameters, portals and `COPY`, as a hostile or unusual client uses them.

use std::error::Error;
use std::pin::pin;

use bytes::{Bytes, BytesMut};
use futures::SinkExt as _;
use tokio_postgres::types::{IsNull, ToSql, Type, to_sql_checked};

use crate::{Server, failure, rows};

/// Parameter in the binary format of any type.
#[derive(Debug)]
struct Binary<'a>(&'a [u8]);

impl ToSql for Binary<'_> {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        out.extend_from_slice(self.0);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

fn code(error: &tokio_postgres::Error) -> String {
    error.code().unwrap().code().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn parameters_are_checked_like_literals() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    for (sql_type, value, expected) in [
        (Type::JSON, &br#"1,"admin":true"#[..], "22P02"),
        (Type::JSON, b"[1]", "3"),
        (Type::NAME, &[b'a'; 70], "63"),
        (Type::BIT, b"101", "0A000"),
        (Type::DATE, &[0x7f, 0xff, 0xd5, 0x32], "22008"),
        (
            Type::NUMERIC,
            &[0, 1, 0x7f, 0xff, 0, 0, 0, 1, 0, 1],
            "131071",
        ),
    ] {
        let found = client
            .query_typed(
                "SELECT length($1::text)::text",
                &[(&Binary(value), sql_type)],
            )
            .await;
        assert_eq!(
            found.map_or_else(|error| code(&error), |rows| rows[0].get(0)),
            expected
        );
    }
    client
        .query("SELECT (repeat('9', 131072) || '.9')::numeric", &[])
        .await
        .unwrap();

    rows(&client, "CREATE TYPE e AS ENUM ('a')").await.unwrap();
    let statement = client.prepare("SELECT $1::e IS NULL").await.unwrap();
    rows(&client, "ALTER TYPE e ADD VALUE 'b'").await.unwrap();
    let error = client
        .query(&statement, &[&Binary(b"b")])
        .await
        .unwrap_err();
    assert_eq!(
        error.as_db_error().unwrap().routine(),
        Some("RevalidateCachedQuery")
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn portal_has_the_snapshot_and_the_savepoint_of_its_bind() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let mut client = server.connect().await;
    rows(&client, "CREATE TABLE t AS SELECT generate_series(1, 3)")
        .await
        .unwrap();
    for (statement, between, expected) in [
        ("TABLE t", "DELETE FROM t", "3"),
        ("TABLE t", "SAVEPOINT later; ROLLBACK TO later", "3"),
        ("TABLE t", "ROLLBACK TO s", "34000"),
        ("TABLE t", "CLOSE ALL", "34000"),
        ("TABLE t", "SELECT 1 / 0", "25P02"),
        ("DELETE FROM t", "ROLLBACK TO s", "34000"),
        ("DELETE FROM t", "ROLLBACK AND CHAIN", "34000"),
    ] {
        let transaction = client.transaction().await.unwrap();
        transaction.batch_execute("SAVEPOINT s").await.unwrap();
        let portal = transaction.bind(statement, &[]).await.unwrap();
        let _ = transaction.batch_execute(between).await;
        let found = transaction.query_portal(&portal, 0).await;
        assert_eq!(
            found.map_or_else(|error| code(&error), |rows| rows.len().to_string()),
            expected,
            "{between}"
        );
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copy_reserves_the_padding_of_its_values() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, "CREATE TABLE t (a char(10000000)[])")
        .await
        .unwrap();
    let mut sink = pin!(client.copy_in("COPY t FROM STDIN").await.unwrap());
    // Without the reservation, the row is only malformed.
    sink.send(Bytes::from("a,".repeat(100_000))).await.unwrap();
    assert_eq!(code(&sink.finish().await.unwrap_err()), "53200");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn definitions_of_a_transaction_do_not_hide_a_revoke() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (admin, client) = (server.connect().await, server.connect().await);
    rows(
        &admin,
        "CREATE TABLE secret (a int); CREATE ROLE eve; GRANT CREATE ON SCHEMA public TO eve",
    )
    .await
    .unwrap();
    for (kind, expected) in [("TEMP", "42501"), ("", "40001")] {
        rows(&admin, "GRANT SELECT ON secret TO eve").await.unwrap();
        rows(
            &client,
            &format!("BEGIN; SET ROLE eve; CREATE {kind} TABLE own (a int)"),
        )
        .await
        .unwrap();
        rows(&admin, "REVOKE SELECT ON secret FROM eve")
            .await
            .unwrap();
        assert_eq!(failure(&client, "SELECT FROM own, secret").await, expected);
        rows(&client, "ROLLBACK").await.unwrap();
    }
    server.stop().await;
}
