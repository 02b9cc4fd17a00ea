//! Expressions whose effect the recorded queries of the SQL engine do not show.

use tokio_postgres::types::{FromSql, Type};

use crate::{Server, failure, rows};

const SCHEMA: &str = "CREATE TABLE k (a bigint PRIMARY KEY, b bigint, c varchar(5)); CREATE TABLE m (a bigint, d text)";

/// `testdata/views.txt` has queries, each with the lines of `pg_get_viewdef` in `PostgreSQL` 15.
#[tokio::test(flavor = "multi_thread")]
async fn views_are_printed_as_in_postgresql_and_can_be_restored() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, SCHEMA).await.unwrap();
    for case in include_str!("../../testdata/views.txt")
        .trim_end()
        .split("\n\n")
    {
        let (query, expected) = case.split_once('\n').unwrap();
        let print = format!(
            "BEGIN; CREATE VIEW v AS {query}; SELECT pg_get_viewdef('v'); CREATE VIEW w AS {expected} ROLLBACK"
        );
        assert_eq!(rows(&client, &print).await.unwrap(), expected);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_features_of_expressions_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    rows(&client, SCHEMA).await.unwrap();
    for query in [
        "SELECT (SELECT max(0) FILTER (WHERE a > 1)) FROM k",
        "SELECT (SELECT array_agg(0 ORDER BY a)) FROM k",
        "SELECT (SELECT grouping(a)) FROM k GROUP BY a",
        "SELECT ROW(a) FROM k UNION ALL SELECT ROW(1)",
        "SELECT CASE WHEN a = 1 THEN ROW(a) ELSE ROW(1) END FROM k",
        "SELECT ARRAY[ROW(a)] = ARRAY[ROW(1)] FROM k",
        "SELECT NULL::k",
        "SELECT NULL::inet[]",
        "SELECT to_tsvector('a')",
    ] {
        assert_eq!(failure(&client, query).await, "0A000", "{query}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn row_types_cannot_grow_exponentially() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let query = format!(
        "{}SELECT 1{}",
        "SELECT t a, t b FROM (".repeat(40),
        ") t".repeat(40)
    );
    assert_eq!(failure(&client, &query).await, "54000");
    server.stop().await;
}

/// OID of a type, followed by the binary format of a value in words of four bytes.
struct Words(Vec<i32>);

impl FromSql<'_> for Words {
    fn from_sql(
        sql_type: &Type,
        raw: &[u8],
    ) -> Result<Self, Box<dyn std::error::Error + Sync + Send>> {
        let mut words = vec![sql_type.oid().cast_signed()];
        words.extend(
            raw.chunks(4)
                .map(|word| i32::from_be_bytes(word.try_into().unwrap())),
        );
        Ok(Self(words))
    }

    fn accepts(_: &Type) -> bool {
        true
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn records_and_object_names_have_their_types_in_both_formats() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let query = "SELECT pg_typeof(1), ROW(7, NULL::text), ARRAY[ROW(pg_typeof(1))]";
    assert_eq!(
        rows(&client, query).await.unwrap(),
        "integer|(7,)|{(integer)}"
    );
    let row = client.query_one(query, &[]).await.unwrap();
    let words = |index: usize| row.get::<_, Words>(index).0;
    assert_eq!(words(0), [2206, 23]);
    assert_eq!(words(1), [2249, 2, 23, 4, 7, 25, -1]);
    assert_eq!(words(2), [2287, 1, 0, 2249, 1, 1, 16, 1, 2206, 4, 23]);
    server.stop().await;
}
