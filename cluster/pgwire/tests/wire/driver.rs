//! tokio-postgres, which uses binary formats and sends ahead.

use std::error::Error;

use bytes::{Bytes, BytesMut};
use futures::{SinkExt as _, TryStreamExt as _};
use tokio_postgres::types::{FromSql, IsNull, ToSql, Type, to_sql_checked};

use crate::server::{TestServer, within};

/// Any value in the binary format.
#[derive(Debug, PartialEq)]
struct Binary(Vec<u8>);

impl ToSql for Binary {
    fn to_sql(&self, _: &Type, out: &mut BytesMut) -> Result<IsNull, Box<dyn Error + Sync + Send>> {
        out.extend_from_slice(&self.0);
        Ok(IsNull::No)
    }

    fn accepts(_: &Type) -> bool {
        true
    }

    to_sql_checked!();
}

impl<'a> FromSql<'a> for Binary {
    fn from_sql(_: &Type, raw: &'a [u8]) -> Result<Self, Box<dyn Error + Sync + Send>> {
        Ok(Self(raw.to_vec()))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

#[tokio::test]
async fn all_types_return_as_they_were_sent() {
    let server = TestServer::start().await;
    let client = server.connect().await;
    let mut statement = None;
    for line in include_str!("../../testdata/binary.jsonl").lines() {
        let [name, _, hex]: [String; 3] = serde_json::from_str(line).unwrap();
        // The test session has no type with a length.
        if name.starts_with("char") {
            continue;
        }
        if statement
            .as_ref()
            .is_none_or(|(prepared, _)| *prepared != name)
        {
            let sql = format!("SELECT $1::{name}");
            statement = Some((name, client.prepare(&sql).await.unwrap()));
        }
        let (_, statement) = statement.as_ref().unwrap();
        let digits = hex.as_bytes().chunks(2);
        let bytes = digits
            .map(|digits| u8::from_str_radix(std::str::from_utf8(digits).unwrap(), 16).unwrap());
        let value = Binary(bytes.collect());
        let row = client.query_one(statement, &[&value]).await.unwrap();
        assert_eq!(row.get::<_, Binary>(0), value, "{line}");
    }
}

#[tokio::test]
async fn transactions_commit_and_roll_back() {
    let server = TestServer::start().await;
    let mut client = server.connect().await;
    let transaction = client.transaction().await.unwrap();
    let insert = "INSERT INTO log VALUES ($1, $2)";
    assert_eq!(transaction.execute(insert, &[&"a", &1]).await.unwrap(), 1);
    let portal = transaction.bind("SERIES 5", &[]).await.unwrap();
    for (limit, expected) in [(3, 3), (3, 2), (3, 0)] {
        let rows = transaction.query_portal(&portal, limit).await.unwrap();
        assert_eq!(rows.len(), expected);
    }
    transaction.commit().await.unwrap();
    let transaction = client.transaction().await.unwrap();
    transaction
        .execute(insert, &[&"b", &None::<i32>])
        .await
        .unwrap();
    transaction.rollback().await.unwrap();
    let rows = client.query("TABLE log", &[]).await.unwrap();
    assert_eq!(rows.len(), 1);
    let row: (&str, i32) = (rows[0].get("message"), rows[0].get("number"));
    assert_eq!(row, ("a", 1));
}

#[tokio::test]
async fn requests_that_are_sent_ahead_are_answered_in_order() {
    let server = TestServer::start().await;
    let client = server.connect().await;
    let requests = (0..500).map(|number| {
        let client = &client;
        async move {
            let row = client
                .query_one("SELECT $1::int4", &[&number])
                .await
                .unwrap();
            assert_eq!(row.get::<_, i32>(0), number);
        }
    });
    within(futures::future::join_all(requests)).await;
}

#[tokio::test]
async fn copy_goes_both_ways() {
    let server = TestServer::start().await;
    let client = server.connect().await;
    let sink = client
        .copy_in("COPY log FROM STDIN (FORMAT csv)")
        .await
        .unwrap();
    let mut sink = std::pin::pin!(sink);
    sink.send(Bytes::from_static(b"\"a,")).await.unwrap();
    sink.send(Bytes::from_static(b"\n\",1\nb,\n"))
        .await
        .unwrap();
    assert_eq!(sink.finish().await.unwrap(), 2);
    let copy = async |format: &str| {
        let sql = format!("COPY log TO STDOUT (FORMAT {format})");
        let data = client.copy_out(&sql).await.unwrap();
        data.try_collect::<Vec<_>>().await.unwrap().concat()
    };
    assert_eq!(copy("text").await, b"a,\\n\t1\nb\t\\N\n");
    assert_eq!(copy("csv").await, b"\"a,\n\",1\nb,\n");
    let binary = copy("binary").await;
    let sink = client
        .copy_in("COPY log FROM STDIN (FORMAT binary)")
        .await
        .unwrap();
    let mut sink = std::pin::pin!(sink);
    for piece in binary.chunks(7) {
        sink.send(Bytes::copy_from_slice(piece)).await.unwrap();
    }
    assert_eq!(sink.finish().await.unwrap(), 2);
    let rows = server.database.rows.lock().unwrap().clone();
    assert_eq!(rows[..2], rows[2..]);
}

#[tokio::test]
async fn server_stops_cleanly() {
    let server = TestServer::start().await;
    let idle = server.connect().await;
    let busy = server.connect().await;
    let database = server.database.clone();
    let sleep = busy.simple_query("SLEEP");
    let stop = async {
        // The statement was sent before this one is answered by another connection.
        idle.simple_query("SERIES 1").await.unwrap();
        server.stop().await;
    };
    let (slept, ()) = futures::future::join(sleep, stop).await;
    assert_eq!(slept.unwrap_err().code().unwrap().code(), "57P01");
    assert!(idle.simple_query("SERIES 1").await.is_err());
    assert_eq!(
        database
            .open_sessions
            .load(std::sync::atomic::Ordering::SeqCst),
        0
    );
}

#[tokio::test]
async fn panic_of_a_session_ends_only_its_connection() {
    let server = TestServer::start().await;
    let (first, second) = (server.connect().await, server.connect().await);
    assert!(first.simple_query("PANIC").await.is_err());
    assert!(second.simple_query("SERIES 1").await.is_ok());
}
