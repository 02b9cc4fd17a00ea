//! Prepared statements: types of parameters, several threads, and keys instead of scans.

use std::thread;

use pyralog_fixtures::query_database::QueryDatabase;
use pyralog_sql::SqlType;
use pyralog_sql::query::{Limits, Prepared, prepare};
use pyralog_types::{Datum, SqlError, SqlState};

const SCHEMA: &str =
    "create table accounts (id bigint primary key, owner text, balance numeric(12,2));
create index accounts_owner on accounts (owner);
insert into accounts select n, 'owner ' || n % 100, n from generate_series(1, 10000) n;";

fn database() -> QueryDatabase {
    let mut database = QueryDatabase::new();
    database.execute(SCHEMA);
    database
}

fn parameter_types(query: &str) -> Result<String, SqlError> {
    let database = database();
    let prepared = prepare(query, &[], &database.environment())?;
    let types = prepared.parameters().iter().map(ToString::to_string);
    Ok(types.collect::<Vec<_>>().join(", "))
}

#[test]
fn parameters_get_types_from_the_context() {
    for (query, expected) in [
        ("select $1", "text"),
        ("select $1 + 1", "integer"),
        ("select * from accounts where id = $1", "bigint"),
        (
            "select * from accounts where owner = $1 or balance > $2",
            "text, numeric",
        ),
        (
            "select * from accounts where owner like $1 limit $2",
            "text, bigint",
        ),
        ("select $1::date, $1 + 1", "date"),
        (
            "select * from accounts where id in ($1, $2)",
            "bigint, bigint",
        ),
        ("select * from accounts where id = any($1)", "bigint[]"),
        ("select coalesce($1, 5)", "integer"),
        (
            "select case when $1 then $2 else 1.5 end",
            "boolean, numeric",
        ),
        ("select 1 union select $1", "integer"),
        ("select now() - $1", "timestamp with time zone"),
        ("select upper($1) || $2", "text, text"),
    ] {
        assert_eq!(parameter_types(query).unwrap(), expected, "{query}");
    }
    let error = parameter_types("select $2::int").unwrap_err();
    assert_eq!(error.state(), SqlState::INDETERMINATE_DATATYPE);
    let error = parameter_types("select $1::int, $1::text || 'a', $1 = true").unwrap_err();
    assert_eq!(error.state(), SqlState::UNDEFINED_FUNCTION);
}

/// Runs a query with so little work that it must use a key or index.
fn run_small(database: &QueryDatabase, prepared: &Prepared, parameter: Datum) -> usize {
    let limits = Limits {
        work_units: 1_000,
        ..Limits::default()
    };
    let rows = prepared.run(vec![parameter], limits, &database.environment());
    rows.unwrap().len()
}

#[test]
fn keys_and_indexes_limit_the_rows_that_are_read() {
    let database = database();
    let bigint = |number: i64| Datum::Int8(number);
    let owner = || {
        SqlType::Text
            .parse("owner 7", &database.environment())
            .unwrap()
    };
    for (query, parameter, count) in [
        ("select * from accounts where id = $1", bigint(77), 1),
        (
            "select * from accounts where id > $1 and id <= 9990",
            bigint(9_980),
            10,
        ),
        (
            "select * from accounts where id between $1 and 9",
            bigint(5),
            5,
        ),
        (
            "select * from accounts where id in ($1, 3, 99999)",
            bigint(77),
            2,
        ),
        ("select * from accounts where owner = $1", owner(), 100),
        (
            "select * from accounts where id > $1 order by id limit 3",
            bigint(50),
            3,
        ),
        (
            "select * from accounts where id < $1 order by id desc limit 3",
            bigint(50),
            3,
        ),
        (
            "select b.id from accounts a join accounts b on b.id = a.id + 1 where a.id = $1",
            bigint(5),
            1,
        ),
        (
            "select (select b.owner from accounts b where b.id = a.id) from accounts a
             where a.id < $1",
            bigint(4),
            3,
        ),
    ] {
        let prepared = prepare(query, &[], &database.environment()).unwrap();
        assert_eq!(run_small(&database, &prepared, parameter), count, "{query}");
    }
}

#[test]
fn threads_share_a_prepared_statement() {
    let database = database();
    let query = "select balance from accounts where id = $1";
    let prepared = prepare(query, &[], &database.environment()).unwrap();
    thread::scope(|scope| {
        for first in 1..=4 {
            let (database, prepared) = (&database, &prepared);
            scope.spawn(move || {
                for id in (first..100).step_by(4) {
                    assert_eq!(run_small(database, prepared, Datum::Int8(id)), 1);
                }
            });
        }
    });
}

#[test]
#[expect(clippy::disallowed_methods, reason = "it measures time")]
#[ignore = "measures time: run it with --release"]
fn speed() {
    let database = database();
    let environment = database.environment();
    for query in [
        "select balance from accounts where id = $1",
        "select * from accounts where id = $1",
        "select count(*), sum(balance) from accounts where id > $1",
        "select owner, sum(balance) from accounts where id > $1 group by owner order by 2",
    ] {
        let start = std::time::Instant::now();
        let mut prepared = prepare(query, &[], &environment).unwrap();
        for _ in 1..200 {
            prepared = prepare(query, &[], &environment).unwrap();
        }
        let preparation = start.elapsed() / 200;
        let count = if query.contains("sum") { 20 } else { 200_000 };
        let start = std::time::Instant::now();
        for id in 0..count {
            let parameters = vec![Datum::Int8(id % 10_000)];
            prepared
                .run(parameters, Limits::default(), &environment)
                .unwrap();
        }
        let count = u32::try_from(count).unwrap();
        println!(
            "{query}: {preparation:?}, then {:?}",
            start.elapsed() / count
        );
    }
}
