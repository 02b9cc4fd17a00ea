//! External tables: reads by key and range, at earlier heights, and refused changes.

use pyralog_session::Services;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use pyralog_session::{ExternalRows, ExternalSchema, ExternalTables, VisitPair};
use pyralog_sql::catalog::{
    Column, ColumnPosition, Constraint, ConstraintKind, Deferral, Name, ObjectId, RowKey,
    SqlSchema, Table,
};
use pyralog_sql::query::MemoryStorage;
use pyralog_types::storage::{KeyRange, Storage as _, StorageError};
use pyralog_types::{ColumnType, Datum, Text};

use crate::{Server, failure, rows};

/// Height of the chain. A block adds the item with its height.
const HEIGHT: u64 = 2_000;

/// Source of the table `demo.items`.
struct Items(ExternalSchema, Arc<AtomicU64>);

struct ItemRows {
    latest: u64,
    table: Table,
    known: std::sync::Mutex<BTreeMap<u64, Arc<MemoryStorage>>>,
}

fn name(name: &str) -> Name {
    Name::new(name).unwrap()
}

fn items() -> Items {
    let id = |offset| ObjectId::new(ObjectId::FIRST_EXTERNAL.get() + offset);
    let mut table = Table::new(id(1), id(0), name("items"));
    table.columns = vec![
        Column {
            is_nullable: false,
            ..Column::new(name("id"), ColumnType::Int8)
        },
        Column::new(name("label"), ColumnType::Text),
    ];
    let columns = vec![ColumnPosition::new(0)];
    table.key = RowKey::Columns(columns.clone());
    table.constraints.push(Constraint {
        id: id(2),
        name: name("items_pkey"),
        kind: ConstraintKind::PrimaryKey {
            columns,
            index: None,
        },
        deferral: Deferral::NotDeferrable,
        is_validated: true,
    });
    let schema = ExternalSchema {
        schema: SqlSchema {
            id: id(0),
            name: name("demo"),
        },
        tables: vec![table],
    };
    Items(schema, Arc::new(AtomicU64::new(HEIGHT)))
}

impl ExternalTables for Items {
    fn schema(&self) -> &ExternalSchema {
        &self.0
    }

    fn rows(
        &self,
        _: &pyralog_pyramid::PartitionSnapshot,
        height: Option<u64>,
    ) -> Result<Arc<dyn ExternalRows>, StorageError> {
        Ok(Arc::new(ItemRows {
            table: self.0.tables[0].clone(),
            latest: height.unwrap_or_else(|| self.1.load(Ordering::Relaxed)),
            known: std::sync::Mutex::default(),
        }))
    }
}

impl ItemRows {
    fn at(&self, height: Option<u64>) -> Arc<MemoryStorage> {
        let height = height.unwrap_or(self.latest);
        let mut known = self.known.lock().unwrap();
        let storage = known.entry(height).or_insert_with(|| {
            let mut storage = MemoryStorage::default();
            for id in 1..=height {
                let label = Text::new(format!("item {id}")).unwrap();
                let id = i64::try_from(id).unwrap();
                storage.insert(&self.table, &[Datum::Int8(id), Datum::Text(label)]);
            }
            Arc::new(storage)
        });
        Arc::clone(storage)
    }
}

impl ExternalRows for ItemRows {
    fn heights(&self) -> RangeInclusive<u64> {
        3..=self.latest
    }

    fn get_row(
        &self,
        key: &[u8],
        height: Option<u64>,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<(), StorageError> {
        self.at(height).get_row(key, &mut |row| visit(row.columns))
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        height: Option<u64>,
        visit: VisitPair<'_>,
    ) -> Result<(), StorageError> {
        let storage = self.at(height);
        storage.scan_rows(range, &mut |key, row| visit(key, row.columns))
    }

    fn scan_entries(&self, _: &KeyRange, _: VisitPair<'_>) -> Result<(), StorageError> {
        panic!("the table has no index");
    }
}

async fn start_with_tables(dir: &std::path::Path, tables: impl ExternalTables + 'static) -> Server {
    let services = Services {
        external_tables: Some(Arc::new(tables)),
        ..Services::default()
    };
    Server::start_with_services(dir, services).await
}

#[tokio::test(flavor = "multi_thread")]
async fn external_tables_are_read_like_others() {
    let dir = tempfile::tempdir().unwrap();
    let server = start_with_tables(dir.path(), items()).await;
    let client = server.connect().await;
    let setup = "CREATE TABLE notes (item bigint PRIMARY KEY, note text);
        INSERT INTO notes VALUES (7, 'seven'), (3000, 'missing');
        CREATE VIEW labels AS SELECT label FROM demo.items WHERE id < 5";
    rows(&client, setup).await.unwrap();
    for (query, expected) in [
        (
            "SELECT count(*), min(id), max(id) FROM demo.items",
            "2000|1|2000",
        ),
        ("SELECT label FROM demo.items WHERE id = 7", "item 7"),
        (
            "SELECT id FROM demo.items ORDER BY id DESC LIMIT 2",
            "2000;1999",
        ),
        (
            "SELECT id FROM demo.items WHERE id > 1998 ORDER BY id",
            "1999;2000",
        ),
        (
            "SELECT note, label FROM notes LEFT JOIN demo.items ON id = item ORDER BY 1",
            "missing|NULL;seven|item 7",
        ),
        ("SELECT count(*) FROM demo.items AS OF HEIGHT 40", "40"),
        (
            "SELECT max(id) FROM demo.items AS OF HEIGHT 20 + 1 AS early",
            "21",
        ),
        (
            "SELECT label FROM demo.items AS OF HEIGHT 5 WHERE id = 6",
            "",
        ),
        ("SELECT count(*) FROM labels AS OF HEIGHT 3", "3"),
        ("SELECT extname FROM pg_extension", "demo"),
        (
            "SELECT has_table_privilege('demo.items', 'SELECT'), has_table_privilege('demo.items', 'INSERT')",
            "t|f",
        ),
    ] {
        for engine in ["row", "datafusion"] {
            let set = format!("SET pyralog.engine = '{engine}'");
            rows(&client, &set).await.unwrap();
            assert_eq!(
                rows(&client, query).await.unwrap(),
                expected,
                "{engine}: {query}"
            );
        }
    }
    rows(&client, "CREATE ROLE ada; SET ROLE ada")
        .await
        .unwrap();
    let count = rows(&client, "SELECT count(*) FROM demo.items").await;
    assert_eq!(count.unwrap(), "2000");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn external_tables_cannot_be_changed() {
    let dir = tempfile::tempdir().unwrap();
    let server = start_with_tables(dir.path(), items()).await;
    let client = server.connect().await;
    rows(&client, "CREATE TABLE own (id bigint PRIMARY KEY)")
        .await
        .unwrap();
    for (statement, code) in [
        ("INSERT INTO demo.items VALUES (1, 'a')", "42501"),
        ("UPDATE demo.items SET label = ''", "42501"),
        ("DELETE FROM demo.items", "42501"),
        ("TRUNCATE demo.items", "42501"),
        ("SELECT * FROM demo.items FOR UPDATE", "42501"),
        ("DROP TABLE demo.items", "42501"),
        ("DROP SCHEMA demo CASCADE", "42501"),
        ("ALTER TABLE demo.items ADD a int", "42501"),
        ("ALTER TABLE demo.items OWNER TO postgres", "42501"),
        ("ALTER SCHEMA demo RENAME TO other", "42501"),
        ("COMMENT ON TABLE demo.items IS 'a'", "42501"),
        ("CREATE INDEX ON demo.items (label)", "42501"),
        ("CREATE TABLE demo.own (id int)", "42501"),
        ("CREATE TABLE a (id bigint REFERENCES demo.items)", "42501"),
        ("CREATE SCHEMA demo", "42P06"),
        ("GRANT SELECT ON demo.items TO postgres", "42501"),
        ("REVOKE SELECT ON demo.items FROM PUBLIC", "42501"),
        ("BEGIN; LOCK TABLE demo.items IN EXCLUSIVE MODE", "42501"),
        ("ROLLBACK; SELECT 1 / 0", "22012"),
        ("SELECT * FROM demo.items AS OF VERSION 5", "42809"),
        ("SELECT * FROM own AS OF HEIGHT 5", "42809"),
        ("SELECT * FROM history('demo.items')", "42809"),
        ("SELECT * FROM demo.items AS OF HEIGHT 2001", "22023"),
        ("SELECT * FROM demo.items AS OF HEIGHT -1", "22023"),
        ("SELECT * FROM demo.items AS OF HEIGHT 2", "72000"),
        ("SELECT * FROM demo.items AS OF HEIGHT null", "22004"),
    ] {
        assert_eq!(failure(&client, statement).await, code, "{statement}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn transaction_reads_external_tables_at_one_height() {
    let dir = tempfile::tempdir().unwrap();
    let items = items();
    let latest = Arc::clone(&items.1);
    let server = start_with_tables(dir.path(), items).await;
    let client = server.connect().await;
    let count = "SELECT count(*) FROM demo.items";
    for (isolation, later) in [("REPEATABLE READ", "2000"), ("READ COMMITTED", "2005")] {
        latest.store(HEIGHT, Ordering::Relaxed);
        let begin = format!("BEGIN ISOLATION LEVEL {isolation}");
        rows(&client, &begin).await.unwrap();
        assert_eq!(rows(&client, count).await.unwrap(), "2000");
        latest.store(HEIGHT + 5, Ordering::Relaxed);
        assert_eq!(rows(&client, count).await.unwrap(), later, "{isolation}");
        rows(&client, "COMMIT").await.unwrap();
        assert_eq!(rows(&client, count).await.unwrap(), "2005");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn schema_of_the_database_keeps_its_name() {
    let dir = tempfile::tempdir().unwrap();
    let server = Server::start(dir.path()).await;
    let client = server.connect().await;
    let own = "CREATE SCHEMA demo; CREATE TABLE demo.own (id int)";
    rows(&client, own).await.unwrap();
    server.stop().await;
    let server = start_with_tables(dir.path(), items()).await;
    let client = server.connect().await;
    assert!(
        rows(&client, "SELECT count(*) FROM demo.items")
            .await
            .is_err()
    );
    let count = rows(&client, "SELECT count(*) FROM demo.own").await;
    assert_eq!(count.unwrap(), "0");
    server.stop().await;
}
