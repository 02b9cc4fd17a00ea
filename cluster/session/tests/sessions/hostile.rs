//! Statements that once crashed or stalled the server, or had wrong results.

use crate::{Server, failure, rows};

#[tokio::test(flavor = "multi_thread")]
async fn long_and_nested_definitions_can_be_read() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let union = "SELECT 1 AS a".to_owned() + &" UNION ALL SELECT 1".repeat(1_900);
    let too_deep = format!("CREATE VIEW long AS {union} UNION ALL {union}");
    assert_eq!(failure(&client, &too_deep).await, "54001");
    let mut case = "1".to_owned();
    for _ in 0..20 {
        case = format!("CASE 1 WHEN ({case}) THEN 1 ELSE 0 END");
    }
    let checks = vec!["a = 1"; 800].join(" OR ");
    let create = format!(
        "CREATE VIEW long AS {union}; CREATE VIEW nested AS SELECT {case} AS a;
         CREATE TABLE t (a int CHECK ({checks}))"
    );
    rows(&client, &create).await.unwrap();
    let read = "SELECT count(definition) FROM pg_views WHERE viewname IN ('long', 'nested')";
    assert_eq!(rows(&client, read).await.unwrap(), "2");
    let comment = "SELECT col_description(1, -2147483648) IS NULL";
    assert_eq!(rows(&client, comment).await.unwrap(), "t");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn views_keep_their_columns() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "CREATE TABLE t (id int, x int); INSERT INTO t VALUES (1, 10);
        CREATE TABLE u (id int, y int); INSERT INTO u VALUES (1, 20);
        CREATE VIEW both_rows AS SELECT *, 1 AS k FROM t UNION ALL SELECT *, 2 FROM t;
        CREATE VIEW joined AS SELECT * FROM t JOIN u USING (id);
        ALTER TABLE t ADD COLUMN secret int DEFAULT 999";
    rows(&client, create).await.unwrap();
    let found = rows(&client, "SELECT * FROM both_rows ORDER BY k");
    assert_eq!(found.await.unwrap(), "1|10|1;1|10|2");
    let found = rows(&client, "SELECT * FROM joined").await;
    assert_eq!(found.unwrap(), "1|10|20");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn modes_and_limits_hold_for_all_statements() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "CREATE TABLE t (a int); INSERT INTO t VALUES (1); CREATE SEQUENCE s";
    rows(&client, create).await.unwrap();
    let locks = "SELECT count(pg_advisory_lock(g)) FROM generate_series(1, 20000) g";
    let like = "SET statement_timeout = '200ms';
        SELECT repeat('a', 400000) LIKE '%' || repeat('a', 25000) || 'b'";
    for (statement, code) in [
        (
            "BEGIN READ ONLY; WITH d AS (DELETE FROM t RETURNING *) SELECT * FROM d",
            "25006",
        ),
        ("BEGIN READ ONLY; SELECT nextval('s')", "25006"),
        (
            "BEGIN; SELECT 1; SET TRANSACTION ISOLATION LEVEL SERIALIZABLE",
            "25001",
        ),
        (locks, "53200"),
        (like, "57014"),
    ] {
        assert_eq!(failure(&client, statement).await, code, "{statement}");
        rows(&client, "ROLLBACK").await.unwrap();
    }
    assert_eq!(rows(&client, "SELECT count(*) FROM t").await.unwrap(), "1");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_arguments_take_bounded_time() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    for (statement, expected) in [
        (
            "SELECT length(ltrim(repeat('q', 500000), repeat('x', 500000) || 'q'))",
            "0",
        ),
        (
            "SELECT length(translate(repeat('q', 500000), repeat('x', 500000), 'b'))",
            "500000",
        ),
        ("SELECT gcd(10::numeric ^ 3000, 7::numeric ^ 3000) = 1", "t"),
        (
            "SELECT length(to_number(repeat('1', 50000), repeat('9', 50000))::text)",
            "50000",
        ),
    ] {
        let found = rows(&client, statement).await.unwrap();
        assert_eq!(found, expected, "{statement}");
    }
    let date = "SELECT to_date(repeat('1', 200000), repeat('D', 200000))";
    assert_eq!(failure(&client, date).await, "54000");
    let number = "SELECT to_number(repeat('1', 70000), repeat('9', 70000))";
    assert_eq!(failure(&client, number).await, "54000");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn columns_have_the_names_of_the_snapshot() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let (reader, writer) = (server.connect().await, server.connect().await);
    let create = "CREATE TABLE t (x int, y int); INSERT INTO t VALUES (1, 2)";
    rows(&writer, create).await.unwrap();
    let begin = "BEGIN ISOLATION LEVEL REPEATABLE READ; SAVEPOINT s; SELECT count(*) FROM t";
    rows(&reader, begin).await.unwrap();
    rows(&reader, "PREPARE p AS SELECT * FROM t").await.unwrap();
    // Keeps the snapshot, and releases the table lock for which DDL would wait.
    rows(&reader, "ROLLBACK TO s").await.unwrap();
    let swap = "ALTER TABLE t RENAME x TO z; ALTER TABLE t RENAME y TO x;
        ALTER TABLE t RENAME z TO y; ALTER TABLE t ADD COLUMN n int";
    rows(&writer, swap).await.unwrap();
    let found = rows(&reader, "SELECT x, y, t.* FROM t").await;
    assert_eq!(found.unwrap(), "1|2|1|2");
    rows(&reader, "COMMIT").await.unwrap();
    assert_eq!(failure(&reader, "EXECUTE p").await, "0A000");
    let found = rows(&reader, "SELECT x, y FROM t").await;
    assert_eq!(found.unwrap(), "2|1");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn sequences_reach_their_bounds() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let create = "CREATE SEQUENCE s INCREMENT 4611686018427387904
        MINVALUE -9223372036854775808 START -9223372036854775808";
    rows(&client, create).await.unwrap();
    for expected in [i64::MIN, i64::MIN / 2, 0, i64::MAX / 2 + 1] {
        let next = rows(&client, "SELECT nextval('s')").await;
        assert_eq!(next.unwrap(), expected.to_string());
    }
    assert_eq!(failure(&client, "SELECT nextval('s')").await, "2200H");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn edge_cases_have_the_answers_of_postgres() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(
        &client,
        "CREATE SEQUENCE s; CREATE TYPE e AS ENUM ('a', 'm', 'z')",
    )
    .await
    .unwrap();
    let labels = (0..100).map(|number| format!("ALTER TYPE e ADD VALUE 'b{:02}' AFTER 'a'; ALTER TYPE e ADD VALUE 'n{number:02}' BEFORE 'z'", 99 - number));
    rows(&client, &labels.collect::<Vec<_>>().join(";"))
        .await
        .unwrap();
    for (statement, expected) in [
        ("SELECT nextval('s') BETWEEN 1 AND 1", "f"),
        (
            "SELECT nextval('s') IN (a, a + 1) FROM generate_series(2, 2) a",
            "f",
        ),
        ("SELECT '2020-01-01 epoch allballs'::date", "2020-01-01"),
        (
            "SELECT array_agg(enumlabel ORDER BY enumsortorder) = array_agg(enumlabel ORDER BY enumlabel) FROM pg_enum",
            "t",
        ),
    ] {
        assert_eq!(
            rows(&client, statement).await.unwrap(),
            expected,
            "{statement}"
        );
    }
    for (statement, code) in [
        (
            "SELECT percentile_disc(2) WITHIN GROUP (ORDER BY 1) WHERE false",
            "22003",
        ),
        ("CREATE TABLE u (a serial[])", "0A000"),
        ("CREATE TABLE u ()", "0A000"),
    ] {
        assert_eq!(failure(&client, statement).await, code, "{statement}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn views_that_would_print_as_gigabytes_print_as_stored() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let nested = format!(
        "{}SELECT 1{}",
        "SELECT (".repeat(30),
        ") GROUP BY 1 ORDER BY 1".repeat(30)
    );
    for query in [
        nested,
        format!("SELECT ARRAY[{}1]", "1e131071,".repeat(200)),
    ] {
        rows(
            &client,
            &format!("DROP VIEW IF EXISTS v; CREATE VIEW v AS {query}"),
        )
        .await
        .unwrap();
        assert_eq!(
            rows(&client, "SELECT length(pg_get_viewdef('v')) < 100000")
                .await
                .unwrap(),
            "t"
        );
    }
    server.stop().await;
}
