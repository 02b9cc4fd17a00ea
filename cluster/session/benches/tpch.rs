//! Times of the TPC-H queries.
//!
//! ```text
//! TPCH_SCALE=1 scripts/cargo bench -p pyralog-session --bench tpch
//! ```
//!
//! With `TPCH_DIR=DIR`, the database stays in that directory, and the next run does not load it again.
//! `TPCH_QUERY=9` runs only this query, more often, for a profiler.
//! With `TPCH_EXPORT=DIR`, tables and answers are also written to files, with `|` between the columns:
//! `make tpch` compares them with those of `DuckDB`.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::time::Instant;

use pyralog_kv::Options;
use pyralog_pgwire::session::{Execution, Login};
use pyralog_pgwire::{Backend as _, Interrupt, Session as _};
use pyralog_session::{ClientSession, Database, Services, Statement};
use pyralog_types::{ColumnType, Datum};
use tpchgen::generators::{
    CustomerGenerator, LineItemGenerator, NationGenerator, OrderGenerator, PartGenerator,
    PartSuppGenerator, RegionGenerator, SupplierGenerator,
};

/// Allocator of the command `pyralog`, which serves databases.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Rows of a transaction, which has a maximum size.
const TRANSACTION_ROWS: usize = 100_000;
/// Executions of each query; the fastest counts.
const ROUND_COUNT: usize = 3;
/// Executions with `TPCH_QUERY`: enough samples for a profiler.
const SINGLE_ROUND_COUNT: usize = 50;

const SCHEMA: &str = include_str!("../../query/testdata/tpch/schema.sql");
const QUERIES: &str = include_str!("../../query/testdata/tpch/queries.sql");

async fn prepare(session: &mut ClientSession, sql: &str) -> Statement {
    let syntax = session.parse(sql).expect("the statement is correct");
    let syntax = syntax.into_iter().next().expect("there is a statement");
    let prepared = session.prepare(syntax, &[]).await;
    prepared.expect("the tables exist").statement
}

/// Executes a statement and returns its rows.
async fn execute(session: &mut ClientSession, sql: &str) -> Vec<Vec<Datum>> {
    let statement = prepare(session, sql).await;
    let execution = session.execute(&statement, vec![]).await;
    let mut rows = Vec::new();
    if let Execution::Rows { mut cursor, .. } = execution.expect("the statement succeeds") {
        loop {
            let batch = session.fetch(&mut cursor, 1_000).await;
            let batch = batch.expect("the rows can be read");
            rows.extend(batch.rows);
            if batch.is_last {
                break;
            }
        }
    }
    session.commit_implicit().await.expect("nobody else writes");
    rows
}

async fn copy(session: &mut ClientSession, table: &str, rows: Vec<Vec<Datum>>) {
    let statement = prepare(session, &format!("COPY {table} FROM STDIN")).await;
    let execution = session.execute(&statement, vec![]).await;
    assert!(matches!(execution, Ok(Execution::CopyIn { .. })));
    session.write_copy(rows).await.expect("the rows are valid");
    session.finish_copy().await.expect("a COPY is in progress");
    session.commit_implicit().await.expect("nobody else writes");
}

/// Returns the types of the columns of a table from its definition.
fn column_types(table: &str) -> Vec<ColumnType> {
    let start = format!("create table {table} (");
    let line = SCHEMA.lines().find_map(|line| line.strip_prefix(&start));
    let columns = line.expect("the table has a definition").split(", ");
    let types = columns.filter_map(|column| {
        let (name, rest) = column.split_once(' ')?;
        if name == "primary" || !name.contains('_') {
            return None;
        }
        let characters = || {
            let digits = rest.split(['(', ')']).nth(1)?;
            pyralog_types::CharacterLimit::new(digits.parse().ok()?)
        };
        Some(match rest.split([' ', '(', ')']).next()? {
            "integer" => ColumnType::Int4,
            "date" => ColumnType::Date,
            "numeric" => ColumnType::Numeric(pyralog_types::NumericModifier::new(15, 2)),
            "char" => ColumnType::Char(characters()?),
            _ => ColumnType::Varchar(characters()),
        })
    });
    types.collect()
}

/// Creates a file in the directory for other databases, if there is one.
fn export(name: &str) -> Option<BufWriter<File>> {
    let dir = std::env::var_os("TPCH_EXPORT")?;
    let file = File::create(Path::new(&dir).join(format!("{name}.tbl")));
    Some(BufWriter::new(file.expect("the directory exists")))
}

async fn load(session: &mut ClientSession, table: &str, lines: impl Iterator<Item = String>) {
    let types = column_types(table);
    let mut file = export(table);
    let mut rows = Vec::new();
    for line in lines {
        let line = line.trim_end_matches('|');
        if let Some(file) = &mut file {
            writeln!(file, "{line}").expect("there is room on the disk");
        }
        let row = line.split('|').zip(&types);
        let row = row.map(|(field, own)| own.parse(field).expect("the value is valid"));
        rows.push(row.collect());
        if rows.len() == TRANSACTION_ROWS {
            copy(session, table, std::mem::take(&mut rows)).await;
        }
    }
    if !rows.is_empty() {
        copy(session, table, rows).await;
    }
}

async fn run(scale: f64) {
    let temporary = tempfile::tempdir().expect("there is room for a bench");
    let kept = std::env::var_os("TPCH_DIR").map(PathBuf::from);
    let is_loaded = kept.as_ref().is_some_and(|dir| dir.exists());
    let dir = kept.unwrap_or_else(|| temporary.path().to_owned());
    let database = Database::open(&dir, Options::default(), Services::default());
    let database = database.expect("the disk of a bench works");
    let login = Login {
        user: "postgres".to_owned(),
        database: "bench".to_owned(),
        settings: [].into(),
        address: ([127, 0, 0, 1], 1).into(),
        is_encrypted: false,
        process_id: 1,
        is_password_checked: false,
    };
    let session = database.connect(login, Interrupt::default()).await;
    let mut session = session.expect("the database exists");
    if !is_loaded {
        load_all(&mut session, scale).await;
    }
    measure(&mut session).await;
}

async fn load_all(session: &mut ClientSession, scale: f64) {
    let start = Instant::now();
    for definition in SCHEMA.lines() {
        execute(session, definition).await;
    }
    macro_rules! load {
        ($($table:literal $generator:ident)*) => {
            $({
                let generator = $generator::new(scale, 1, 1);
                let lines = generator.iter().map(|line| line.to_string());
                load(session, $table, lines).await;
            })*
        };
    }
    load!(
        "region" RegionGenerator
        "nation" NationGenerator
        "part" PartGenerator
        "supplier" SupplierGenerator
        "partsupp" PartSuppGenerator
        "customer" CustomerGenerator
        "orders" OrderGenerator
        "lineitem" LineItemGenerator
    );
    println!("loaded in {:.1} s", start.elapsed().as_secs_f64());
}

async fn measure(session: &mut ClientSession) {
    execute(session, "SET pyralog.engine = 'datafusion'").await;
    let (_, queries) = QUERIES.split_once("\n\n").expect("a comment comes first");
    let only = std::env::var("TPCH_QUERY").ok();
    let only: Option<usize> = only.and_then(|number| number.parse().ok());
    let round_count = only.map_or(ROUND_COUNT, |_| SINGLE_ROUND_COUNT);
    let mut total = 0.0;
    for (index, query) in queries.split(";\n").enumerate() {
        if query.trim().is_empty() || only.is_some_and(|only| only != index + 1) {
            continue;
        }
        let (mut best, mut first) = (f64::INFINITY, None);
        let mut rows = Vec::new();
        for _ in 0..round_count {
            let start = Instant::now();
            rows = execute(session, query).await;
            let elapsed = start.elapsed().as_secs_f64();
            first.get_or_insert(elapsed);
            best = best.min(elapsed);
        }
        total += best;
        if let Some(mut file) = export(&format!("answer{}", index + 1)) {
            for row in &rows {
                let fields: Vec<_> = row.iter().map(Datum::to_string).collect();
                writeln!(file, "{}", fields.join("|")).expect("there is room on the disk");
            }
        }
        println!(
            "{:2} {:9.1} ms, first {:9.1} ms {:6} rows",
            index + 1,
            best * 1_000.0,
            first.unwrap_or_default() * 1_000.0,
            rows.len()
        );
    }
    println!("all {:8.1} ms", total * 1_000.0);
}

fn main() {
    let scale = std::env::var("TPCH_SCALE").ok();
    let scale = scale.and_then(|scale| scale.parse().ok());
    // `make bench` and the tests build this, but do not wait for it.
    let Some(scale) = scale else {
        println!("set TPCH_SCALE to run the queries of TPC-H");
        return;
    };
    let runtime = tokio::runtime::Runtime::new().expect("the system can start threads");
    runtime.block_on(run(scale));
}
