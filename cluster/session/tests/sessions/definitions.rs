//! Definitions that depend on the state of their session.

use crate::{Server, failure, rows};

#[tokio::test(flavor = "multi_thread")]
async fn stored_literals_keep_the_time_zone_of_their_definition() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let script = "SET TIME ZONE 'UTC';
        CREATE TABLE t (at timestamptz CHECK (at >= '2020-01-01'));
        CREATE VIEW v AS SELECT count(*) FROM t WHERE at >= '2020-01-01';
        SET TIME ZONE 'America/New_York';
        INSERT INTO t VALUES ('2020-01-01 01:00+00');
        TABLE v";
    assert_eq!(rows(&client, script).await.unwrap(), "1");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_index_is_created_only_outside_of_blocks() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "CREATE INDEX CONCURRENTLY ON t ((a::text)) INCLUDE (b)";
    rows(&client, "CREATE TABLE t (a int, b int)")
        .await
        .unwrap();
    rows(&client, create).await.unwrap();
    assert_eq!(
        rows(&client, "SELECT pg_get_indexdef('t_a_b_idx'::regclass)")
            .await
            .unwrap(),
        "CREATE INDEX t_a_b_idx ON public.t USING btree (((a)::text)) INCLUDE (b)"
    );
    rows(&client, "BEGIN").await.unwrap();
    assert_eq!(failure(&client, create).await, "25001");
    server.stop().await;
}
