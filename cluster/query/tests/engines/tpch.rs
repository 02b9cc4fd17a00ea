//! The queries of TPC-H at a small scale.
//!
//! `testdata/tpch/answers.txt` has PostgreSQL's answers. To record them anew:
//!
//! ```text
//! scripts/postgres.sh make t P=query T=engines F=record_tpch FLAGS=--run-ignored=only
//! ```

use std::path::Path;
use std::sync::Arc;

use pyralog_fixtures::postgres::Server;
use pyralog_fixtures::query_database::QueryDatabase;
use pyralog_fixtures::tpch::{folder, queries, read, tables};
use pyralog_sql::catalog::{Name, ObjectId};
use pyralog_types::Datum;
use serde_json::{Value, json};

use crate::run::{Behavior, Engine, rows};

fn load() -> QueryDatabase {
    let mut database = QueryDatabase::new();
    database.execute(&read("schema.sql"));
    for (name, lines) in tables() {
        let name = Name::new(name).unwrap();
        let id = database
            .catalog
            .relation_id_in(ObjectId::PUBLIC_SCHEMA, &name)
            .unwrap();
        let table = Arc::clone(database.catalog.table(id).unwrap());
        for line in lines {
            let fields = line.split('|').zip(&table.columns);
            let row = fields.map(|(field, column)| column.column_type.parse(field).unwrap());
            let row: Vec<Datum> = row.collect();
            assert_eq!(row.len(), table.columns.len(), "{line}");
            database.storage.insert(&table, &row);
        }
    }
    database
}

#[test]
#[ignore = "asks a PostgreSQL server"]
fn record_tpch() {
    let mut server = Server::new(&read("schema.sql"));
    for (name, lines) in tables() {
        server.send(&format!(
            "copy {name} from stdin with (delimiter '|');\n{}\n\\.",
            lines.join("\n")
        ));
    }
    server.send("analyze;");
    let answers = queries().into_iter().map(|query| {
        let query = query.replace('\n', " ");
        format!("{}\n", server.answer(&query))
    });
    std::fs::write(folder().join("answers.txt"), answers.collect::<String>()).unwrap();
}

#[test]
fn tpch_queries_have_the_rows_of_postgresql() {
    let database = load();
    let rows = rows(&database);
    let engine = Engine::new(2, 512 << 20);
    let answers = read("answers.txt");
    let answers: Vec<Value> = answers
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let queries = queries();
    assert_eq!((queries.len(), answers.len()), (22, 22));
    let mut differences = Vec::new();
    for (index, (query, expected)) in queries.iter().zip(&answers).enumerate() {
        let number = index + 1;
        let start = std::time::Instant::now();
        let found = engine.query(query, &database, &rows).unwrap();
        println!("query {number}: {:?}", start.elapsed());
        let Some(found) = found else {
            differences.push(format!(
                "query {number} does not run in the columnar engine"
            ));
            continue;
        };
        let found = json!([found.types, found.rows]);
        if found != *expected {
            differences.push(format!(
                "query {number}\n  expected {expected}\n  found    {found}"
            ));
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn distributed_tpch_queries_have_the_rows_of_postgresql() {
    use Behavior::{Crashes, Hangs, ReturnsGarbage, Works};

    let database = load();
    let (rows, engine) = (rows(&database), Engine::new(2, 512 << 20));
    let answers = read("answers.txt");
    for (index, (query, expected)) in queries().iter().zip(answers.lines()).enumerate() {
        let faulty = if index == 0 {
            Hangs
        } else {
            [Crashes, ReturnsGarbage][index % 2]
        };
        let workers = engine.workers(&[Works, Works, faulty, Works], &database, &rows);
        let found = engine.query_with(query, &database, &rows, Some(&workers));
        let found = found.unwrap().expect(query);
        let expected: Value = serde_json::from_str(expected).unwrap();
        assert_eq!(json!([found.types, found.rows]), expected, "{query}");
        println!("query {}: {:?}", index + 1, workers.task_counts());
        assert!(workers.task_counts().total > 0, "{query}");
    }
}

#[test]
fn tpch_queries_have_the_same_rows_in_the_row_engine() {
    let database = load();
    let answers = read("answers.txt");
    for (index, (query, expected)) in queries().iter().zip(answers.lines()).enumerate() {
        let start = std::time::Instant::now();
        let found = database.query(query).unwrap();
        println!("query {}: {:?}", index + 1, start.elapsed());
        let expected: Value = serde_json::from_str(expected).unwrap();
        assert_eq!(json!([found.types, found.rows]), expected, "{query}");
    }
}

/// Returns the number of files below a directory.
fn file_count(dir: &Path) -> usize {
    let entries = std::fs::read_dir(dir).unwrap().map(|entry| entry.unwrap());
    let counts = entries.map(|entry| {
        if entry.file_type().unwrap().is_dir() {
            file_count(&entry.path())
        } else {
            1
        }
    });
    counts.sum()
}

#[test]
fn sort_beyond_the_memory_uses_temporary_files() {
    let database = load();
    let rows = rows(&database);
    let query = "select l_comment, l_orderkey, l_linenumber from lineitem order by 1, 2, 3";
    // A thread keeps 10 MiB for reading the files, so less than the rows need is left.
    let engine = Engine::new(1, 13 << 20);
    let found = engine.query(query, &database, &rows).unwrap();
    let found = found.expect("the engine sorts with little memory");
    assert_eq!(found, database.query(query).unwrap());
    assert_eq!(file_count(engine.dir.path()), 0);
}

#[test]
fn canceled_queries_make_room_for_others() {
    /// Number of queries that run at the same time.
    const QUERY_COUNT_MAX: usize = 4;
    let database = load();
    let rows = rows(&database);
    let engine = Engine::new(2, 512 << 20);
    // This would compare more than 10^9 pairs of rows.
    let endless = "select count(*) from lineitem a left join lineitem b
        on a.l_linenumber * 0 = b.l_linenumber * 0 and a.l_comment || b.l_comment = 'x'";
    for _ in 0..QUERY_COUNT_MAX {
        engine.cancel(endless, &database, &rows);
    }
    let next = "select count(*) from region";
    let is_served = (0..3_000).any(|_| {
        std::thread::sleep(std::time::Duration::from_millis(10));
        engine.query(next, &database, &rows).unwrap().is_some()
    });
    assert!(is_served, "canceled queries still run");
}
