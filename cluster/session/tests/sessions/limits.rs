//! No statement ends the server, or keeps it from serving other clients.

use std::time::Duration;

use tokio_postgres::NoTls;

use crate::{Server, failure, rows};

#[tokio::test(flavor = "multi_thread")]
async fn statements_that_once_killed_the_server_end() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let wide = ["repeat('a', 60000000)"; 60].join(", ");
    for (list, classes) in [
        (format!("1::{}int", "ARRAY<".repeat(3_000)), "42"),
        (format!("1{}", " NOT NULL".repeat(25_000)), "42"),
        (format!("1{}", " NOTNULL".repeat(25_000)), "54"),
        (
            format!("1{}", ("+1".repeat(190) + "+a.from").repeat(300)),
            "54",
        ),
        // The memory of the machine decides which limit is first.
        (wide, "53 54"),
    ] {
        let code = failure(&client, &format!("SELECT {list}")).await;
        assert!(classes.contains(&code[..2]), "{code}: {}", &list[..30]);
    }
    let position = "SELECT position(convert_to(repeat('a', 4000000) || 'b', 'utf8')
        IN convert_to(repeat('a', 8000000), 'utf8'))";
    assert_eq!(rows(&client, position).await.unwrap(), "0");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn endless_statement_blocks_neither_login_nor_cancel_request() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, "CREATE SEQUENCE s").await.unwrap();
    let endless = [
        "SELECT pg_sleep('infinity')",
        "SELECT to_jsonb(array_fill(0, '{50000}') || 1) @> to_jsonb(array_fill(1, '{50000}'))",
        "DO $$ BEGIN PERFORM generate_series(1, 1000000000000); END $$",
    ];
    for (number, statement) in (2..).zip(endless) {
        let text = format!("SELECT setval('s', {number}); {statement}");
        let cancel = async {
            let other = server.connect().await;
            while rows(&other, "SELECT last_value FROM s").await.unwrap() != number.to_string() {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            assert_eq!(
                rows(&server.connect().await, "SELECT 1").await.unwrap(),
                "1"
            );
            client.cancel_token().cancel_query(NoTls).await.unwrap();
        };
        let (code, ()) = tokio::join!(failure(&client, &text), cancel);
        assert_eq!(code, "57014", "{statement}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn statements_portals_and_cursors_hold_memory_of_the_pool() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let mut client = server.connect().await;
    let query = format!(
        "SELECT {} FROM generate_series(1, 2) g",
        ["g"; 100].join(" + ")
    );
    rows(&client, &format!("CREATE VIEW v AS {query}"))
        .await
        .unwrap();
    let transaction = client.transaction().await.unwrap();
    let mut used = server.database.usage().memory_bytes;
    let mut assert_growth = |object: &str| {
        let before = std::mem::replace(&mut used, server.database.usage().memory_bytes);
        assert!(used > before + 10_000, "{object}: from {before} to {used}");
    };
    for text in [
        format!("PREPARE a AS {query}"),
        "PREPARE b AS TABLE v".to_owned(),
        "SELECT pg_notify('c', repeat('a', 7999))".to_owned(),
        "SELECT set_config('a.b', repeat('a', 20000), true); SAVEPOINT s".to_owned(),
        format!("DECLARE c CURSOR FOR {query}"),
    ] {
        transaction.batch_execute(&text).await.unwrap();
        assert_growth(&text);
    }
    let statement = transaction.prepare(&query).await.unwrap();
    assert_growth("statement");
    let portal = transaction.bind(&statement, &[]).await.unwrap();
    transaction.query_portal(&portal, 1).await.unwrap();
    assert_growth("portal");
    transaction.rollback().await.unwrap();
    rows(&client, "DEALLOCATE ALL").await.unwrap();
    assert_eq!(server.database.usage().memory_bytes, 0);
    server.stop().await;
}
