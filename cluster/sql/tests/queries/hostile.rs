//! Hostile statements end with an error or a result, within the stack of an ordinary thread.

use pyralog_fixtures::query_database::QueryDatabase;
use pyralog_sql::parse_statements;
use pyralog_sql::query::{Limits, prepare};
use pyralog_types::{SqlError, SqlState};

const SCHEMA: &str = "create table t (a int, b text);
insert into t values (1, 'x'), (2, 'y'), (3, null);";

fn database() -> QueryDatabase {
    let mut database = QueryDatabase::new();
    database.execute(SCHEMA);
    database
}

/// Nests `open` and `close` around `inner`.
fn nest(count: usize, open: &str, inner: &str, close: &str) -> String {
    [&open.repeat(count), inner, &close.repeat(count)].concat()
}

/// Runs a query with low limits, and returns its rows as text.
fn query(text: &str) -> Result<Vec<Vec<String>>, SqlError> {
    let database = database();
    let environment = database.environment();
    let limits = Limits {
        work_units: 200_000,
        memory_bytes: 16 << 20,
        value_bytes: 8 << 20,
        ..Limits::default()
    };
    let prepared = prepare(text, &[], &environment)?;
    let rows = prepared.run(vec![], limits, &environment)?;
    let rows = rows.iter().map(|row| {
        let columns = prepared.columns().iter().zip(row);
        let texts = columns.map(|(column, datum)| column.text(datum, &environment));
        texts.collect()
    });
    rows.collect()
}

#[test]
fn nesting_ends_with_an_error() {
    let nested = [
        ("(", "1", ")"),
        ("abs(", "1", ")"),
        ("array[", "1", "]"),
        ("case when true then ", "1", " end"),
        ("(select ", "1", ")"),
        ("1 in (select ", "1", ")"),
        ("exists (select ", "1", ")"),
        ("coalesce(1, ", "1", ")"),
        ("cast(", "1", " as int)"),
        ("extract(year from ", "now()", ")"),
        ("not ", "true", ""),
        ("- ", "1", ""),
        ("~ ", "1", ""),
        ("+", "1", ""),
        ("@ ", "1", ""),
        ("interval ", "'1 day'", ""),
        ("1 + (2 * ", "1", ")"),
        // These use a part several times.
        ("nullif(", "a", ", 1)"),
        ("(", "a = 1", " in (a = 2, b = 'x'))"),
        ("(", "a = 1", " between false and true)"),
        ("case ", "a", " when 1 then 2 when 2 then 1 end"),
        ("((", "a = 1", ", 1) < (true, 2))"),
        ("a = any (array(select ", "1", "))"),
    ];
    for (open, inner, close) in nested {
        for count in [10, 20, 45, 60, 20_000] {
            let expression = nest(count, open, inner, close);
            let answer = query(&format!("select {expression} from t"));
            if count > 1_000 {
                assert!(answer.is_err(), "{open}");
            }
        }
    }
}

#[test]
fn nested_relations_end_with_an_error() {
    for count in [10, 45, 60, 20_000] {
        for relation in [
            nest(count, "(select * from ", "t", ") x"),
            nest(count, "(", "t", " join t u using (a))"),
            nest(count, "(with x as (select 1) select * from ", "t", ") x"),
            nest(count, "lateral (select * from ", "t", ") x"),
            nest(count, "(select a + a as a from ", "t", ") x where a > 1"),
        ] {
            let answer = query(&format!("select count(*) from {relation}"));
            assert!(count < 20_000 || answer.is_err());
        }
        let query_text = nest(count, "(", "select 1", " union all select 2)");
        assert!(count < 20_000 || query(&query_text).is_err());
    }
}

#[test]
fn parsing_takes_no_exponential_time() {
    for count in [8, 12, 16, 20] {
        for relation in [
            nest(count, "((select * from ", "t", ") x join t y on true)"),
            nest(count, "((select 1 from ", "t", ") x)"),
        ] {
            let _ = parse_statements(&format!("select 1 from {relation}"));
        }
    }
}

#[test]
fn chains_end_with_an_error_or_a_result() {
    let chains = [
        ("select a", " + a"),
        ("select a", " - 1"),
        ("select b", " || b"),
        ("select a from t where a = 1", " or a = 2"),
        ("select a from t where a = 1", " and a = 1"),
        ("select a from t where a = 1", " and (a = 1 or a = 2)"),
        ("select a", "::int"),
        ("select a", "::text::int"),
        ("select array[a]", "[1]"),
        ("select array[a]", "[1:1]"),
        ("select a is null", " is null"),
        ("select b", " collate \"C\""),
        ("select now()", " at time zone 'UTC'"),
        ("select true", " = true"),
        ("select b like b", " like b"),
        ("select '{}'::jsonb", " -> 'a'"),
        ("select 1", " union select 1"),
        ("select 1", " union all select 1"),
        ("select 1", " except select 1"),
        ("select 1", ", 1"),
        ("select 1 from t", ", t"),
        ("select 1 from t", " join t using (a)"),
        ("select 1 from t", " natural join t"),
        (
            "select 1 from t x",
            " left join lateral (select 1) y on true",
        ),
        ("select 1 from t order by a", ", b"),
        ("select 1 from t group by a", ", b"),
        ("with x as (select 1)", ", y as (select 1)"),
        ("select (a)", ".a"),
        ("select a in (1", ", 2"),
        ("select concat(a", ", 2"),
        ("values (1)", ", (1)"),
        ("select 1", "; select 1"),
        ("select 1", " -- \n"),
        ("select 1", " /* */"),
        ("select 1", "/*"),
        ("select 'a'", " 'b'"),
    ];
    for (start, next) in chains {
        for count in [100, 3_900, 10_000] {
            let text = format!("{start}{}", next.repeat(count));
            let text = match start {
                "select a in (1" | "select concat(a" => text + ") from t",
                _ if start.contains(" from ") => text,
                _ if next.contains("select") || next.contains(", (") => text,
                _ => text + " from t",
            };
            let _ = query(&text);
        }
    }
}

#[test]
fn long_lists_have_results() {
    let list = |count: usize| vec!["2"; count].join(", ");
    let answer = query(&format!("select a from t where a in ({})", list(50_000)));
    assert_eq!(answer.unwrap().len(), 1);
    let conditions = vec!["a = 2"; 1_500].join(" or ");
    let answer = query(&format!("select a from t where {conditions}"));
    assert_eq!(answer.unwrap().len(), 1);
    let rows = vec!["(1, 'x')"; 20_000].join(", ");
    let answer = query(&format!("select count(*) from (values {rows}) v"));
    assert_eq!(answer.unwrap()[0][0], "20000");
}

#[test]
fn work_and_memory_have_limits() {
    let hostile = [
        "select count(*) from generate_series(1, 1000000000000)",
        "select count(*) from generate_series(1, 1000000) a, generate_series(1, 1000000) b",
        "select generate_series(1, 1000000000000)",
        "with recursive r as (select 1 union all select 1 from r) select count(*) from r",
        "with recursive r(n) as (select 1 union select n + 1 from r) select count(*) from r",
        "with recursive r(x) as (select 'x' union all select x || x from r) select 1 from r",
        "select length(repeat('x', 2000000000))",
        "select length(repeat(repeat(repeat('x', 1000), 1000), 1000))",
        "select lpad('x', 2000000000)",
        "select rpad('x', 2000000000, 'ab')",
        "select format('%2000000000s', 'x')",
        "select array_fill(1, array[1000, 1000, 1000])",
        "select string_agg(repeat('x', 100000), '') from generate_series(1, 1000000)",
        "select array_agg(x) from generate_series(1, 1000000000) x",
        "select 1 from generate_series(1, 1000000000) x order by x",
        "select distinct x from generate_series(1, 1000000000) x",
        "select x from generate_series(1, 1000000000) x group by x",
        "select count(*) over () from generate_series(1, 1000000000) x",
        "select regexp_replace(repeat('a', 10000000), 'a', repeat('b', 10000), 'g')",
        "select replace(repeat('a', 10000000), 'a', repeat('b', 10000))",
        "select string_to_array(repeat('a,', 100000000), ',')",
        "select 'a' ~ '((((a{1000}){1000}){1000}){1000})'",
        "select factorial(100000000)",
        "select 9999999999 ^ 99999999999::numeric",
        "select 2::numeric ^ 1000000",
        "select repeat('9', 100000)::numeric * repeat('9', 100000)::numeric",
        "select exp(5999::numeric)",
        "select (with recursive r as (select a union all select a from r) select 1 from r limit 1
         offset 1000000000) from t",
        "select a, b, count(*) from t group by cube (a, b, a, b, a, b, a, b, a, b, a, b, a, b)",
        "select repeat('[', 10000000)::jsonb",
        "select repeat('{', 10000000)::int[]",
    ];
    for text in hostile {
        let answer = query(text);
        if let Err(error) = answer {
            let code = error.state().code().to_owned();
            let is_limit = ["53", "54", "22"].contains(&&code[..2]) || code == "2201B";
            assert!(is_limit, "{text}: {error}");
        }
    }
}

#[test]
fn a_small_budget_ends_a_statement() {
    let database = database();
    let environment = database.environment();
    let text = "select count(*) from t x, t y, t z";
    let prepared = prepare(text, &[], &environment).unwrap();
    let run = |work_units: usize, memory_bytes: usize| {
        let limits = Limits {
            work_units,
            memory_bytes,
            ..Limits::default()
        };
        prepared.run(vec![], limits, &environment)
    };
    assert!(run(1_000_000, 1_000_000).is_ok());
    let state = |result: Result<_, SqlError>| result.map(drop).unwrap_err().state();
    assert_eq!(state(run(10, 1_000_000)), SqlState::LIMIT_EXCEEDED);
    assert_eq!(state(run(1_000_000, 10)), SqlState::LIMIT_EXCEEDED);
}
