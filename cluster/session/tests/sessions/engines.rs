//! Choice of the engine for large reads.

use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use crate::{Server, failure, rows};

const SCHEMA: &str = "
    CREATE TABLE customers (id int PRIMARY KEY, name text);
    CREATE TABLE orders (id int PRIMARY KEY, customer_id int, total numeric(12,2), note text);
    INSERT INTO customers SELECT i, 'c' || i % 10 FROM generate_series(1, 100) i;
    INSERT INTO orders SELECT i, i % 120, i % 1000 / 4.0, repeat('n', i % 5)
        FROM generate_series(1, 60000) i;";

/// Queries that both engines can run.
const QUERIES: &[&str] = &[
    "SELECT count(*), sum(total), avg(total), min(note), max(id) FROM orders",
    "SELECT note, count(*), sum(id) FROM orders WHERE id > 1000 GROUP BY note",
    "SELECT name, sum(total) FROM orders o JOIN customers c ON c.id = o.customer_id
        WHERE o.total > 10 GROUP BY name HAVING count(*) > 1 ORDER BY 2 DESC, 1 LIMIT 3",
    "SELECT count(*) FROM orders WHERE customer_id NOT IN (SELECT id FROM customers)",
    "SELECT count(*) FROM customers c
        WHERE EXISTS (SELECT FROM customers o WHERE o.id = c.id + 1 AND o.name <> c.name)",
    "SELECT count(*) FROM customers c
        WHERE id > (SELECT avg(id) FROM customers i WHERE i.name = c.name)",
    // The rest of the plan runs in the row engine.
    "SELECT json_agg(name ORDER BY name) FROM
        (SELECT name, count(*) FROM customers GROUP BY name) names",
];

#[tokio::test(flavor = "multi_thread")]
async fn engines_return_equal_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, SCHEMA).await.unwrap();
    for query in QUERIES {
        let mut answers = Vec::new();
        for engine in ["row", "datafusion", "auto"] {
            let set = format!("SET pyralog.engine = '{engine}'");
            rows(&client, &set).await.unwrap();
            answers.push(rows(&client, query).await.unwrap());
        }
        assert_eq!(answers[0], answers[1], "{query}");
        assert_eq!(answers[0], answers[2], "{query}");
    }
    let wrong = "SET pyralog.engine = 'duckdb'";
    assert_eq!(failure(&client, wrong).await, "22023");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn explain_names_the_engine_of_large_reads() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, SCHEMA).await.unwrap();
    let plan = |query: &'static str| rows(&client, query);
    let large = plan("EXPLAIN SELECT sum(id) FROM orders").await.unwrap();
    assert!(large.ends_with("Engine: DataFusion"), "{large}");
    let small = plan("EXPLAIN SELECT sum(id) FROM customers").await;
    assert!(!small.unwrap().contains("Engine"));
    let forced = plan("SET pyralog.engine = 'datafusion'; EXPLAIN SELECT sum(id) FROM customers");
    assert!(forced.await.unwrap().ends_with("Engine: DataFusion"));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_reads_see_changes_of_their_transaction() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, SCHEMA).await.unwrap();
    let inside = "BEGIN; DELETE FROM orders WHERE id <= 10; SELECT count(*) FROM orders; ROLLBACK";
    assert_eq!(rows(&client, inside).await.unwrap(), "59990");
    let after = rows(&client, "SELECT count(*) FROM orders").await;
    assert_eq!(after.unwrap(), "60000");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn errors_of_large_reads_are_those_of_postgresql() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, SCHEMA).await.unwrap();
    for engine in ["row", "datafusion"] {
        let set = format!("SET pyralog.engine = '{engine}'");
        rows(&client, &set).await.unwrap();
        for (query, code) in [
            ("SELECT sum(id * 1000000) FROM orders", "22003"),
            ("SELECT sum(1 / (id - 50000)) FROM orders", "22012"),
            (
                "SELECT count(*) FROM orders WHERE (SELECT id FROM customers) = 1",
                "21000",
            ),
        ] {
            assert_eq!(failure(&client, query).await, code, "{engine}: {query}");
        }
        // No row needs the quotient of zero.
        let safe = "SELECT sum(CASE WHEN id = 50000 THEN 0 ELSE 1 / (id - 50000) END) FROM orders";
        assert_eq!(rows(&client, safe).await.unwrap(), "0");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_reads_end_with_their_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, SCHEMA).await.unwrap();
    let set = "SET pyralog.engine = 'datafusion'";
    rows(&client, set).await.unwrap();
    // This would count more than 10^12 rows. Its failure rolls back the setting.
    let endless = "SET statement_timeout = '200ms';
        SELECT count(*) FROM orders a JOIN orders b USING (customer_id)
        JOIN orders c USING (customer_id) JOIN orders d USING (customer_id)";
    assert_eq!(failure(&client, endless).await, "57014");
    let next = rows(&client, "SELECT count(*) FROM customers").await;
    assert_eq!(next.unwrap(), "100");
    server.stop().await;
}

/// Number of changes between which both engines read the table.
const CHANGE_COUNT: u32 = 32;

/// Returns a statement that changes the table `items`.
fn change(random: &mut ChaCha8Rng, step: u32) -> String {
    let start = random.next_u32() % 30_000;
    let end = start + random.next_u32() % 200;
    match random.next_u32() % 12 {
        0 => format!("ALTER TABLE items DROP extra, ADD extra int DEFAULT {step}"),
        1 => format!(
            "ALTER TABLE items ALTER a TYPE {}",
            ["int", "bigint"][step as usize % 2]
        ),
        2 => format!("ERASE FROM items WHERE id = {start}"),
        3 => "TRUNCATE items; INSERT INTO items SELECT i, i % 77, 'n' || i, i / 4.0
            FROM generate_series(1, 20000) i"
            .to_owned(),
        4..6 => format!("DELETE FROM items WHERE id BETWEEN {start} AND {end}"),
        6..8 => format!(
            "INSERT INTO items SELECT i, 1, 'new', {step} FROM generate_series({start}, {end}) i
                ON CONFLICT DO NOTHING"
        ),
        8 => format!("UPDATE items SET id = id + 100000 * {step} WHERE id = {start}"),
        _ => format!("UPDATE items SET a = {step}, note = note || 'x' WHERE id = {start}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cached_columns_follow_changes() {
    const READS: [&str; 3] = [
        "SELECT count(*), sum(a), sum(total), min(note), sum(extra) FROM items",
        "SELECT sum(extra), max(note) FROM items WHERE id BETWEEN 9000 AND 17500",
        "SELECT note, count(*), sum(a) FROM items WHERE id % 7 = 0 GROUP BY note ORDER BY 1 LIMIT 9",
    ];
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let schema = "CREATE TABLE items (id int PRIMARY KEY, a int, note text, total numeric(12,2));
        ALTER TABLE items ADD extra int DEFAULT 0;
        INSERT INTO items SELECT i, i % 50, 'n' || i, i / 2.0 FROM generate_series(1, 30000) i";
    rows(&client, schema).await.unwrap();
    let past = server.connect().await;
    rows(&past, "SET pyralog.engine = datafusion")
        .await
        .unwrap();
    let mut known = None;
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for step in 0..CHANGE_COUNT {
        // Another session reads an earlier snapshot at the same time.
        if step % 8 == 0 {
            let begin = "COMMIT; BEGIN ISOLATION LEVEL REPEATABLE READ; SAVEPOINT s";
            rows(&past, begin).await.unwrap();
            known = None;
        }
        let read = READS[random.next_u32() as usize % READS.len()];
        let answer = rows(&past, READS[0]).await.unwrap();
        assert_eq!(
            *known.get_or_insert_with(|| answer.clone()),
            answer,
            "step {step}"
        );
        // Keeps the snapshot, and releases the table lock for which DDL would wait.
        rows(&past, "ROLLBACK TO s").await.unwrap();
        let statement = change(&mut random, step);
        rows(&client, &statement).await.unwrap();
        let mut answers = Vec::new();
        for engine in ["row", "datafusion"] {
            let set = format!("SET pyralog.engine = {engine}");
            rows(&client, &set).await.unwrap();
            answers.push(rows(&client, read).await.unwrap());
        }
        assert_eq!(answers[0], answers[1], "step {step}: {statement}; {read}");
    }
    assert!(server.database.usage().column_cache_bytes > 0);
    server.stop().await;
}
