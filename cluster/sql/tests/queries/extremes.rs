//! Functions with extreme arguments return a result or an error, stay within their limits, and can be canceled.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use pyralog_fixtures::query_database::QueryDatabase;
use pyralog_sql::query::{Limits, prepare};
use pyralog_sql::{Environment, Session, SqlType};
use pyralog_types::{Datum, MemoryPool, SqlError, SqlState, Timestamp};

const SIGNATURES: &str = include_str!("../../src/expression/signatures.txt");
const EXTREMES: &str = include_str!("../../testdata/extremes.txt");
/// Maximum number of argument lists of a signature.
const CALL_COUNT_MAX: usize = 100;

struct Extreme {
    text: String,
    sql_type: SqlType,
    value: Datum,
}

/// Returns the extreme values by the names of their types.
fn extremes(environment: &Environment<'_>) -> BTreeMap<&'static str, Vec<Extreme>> {
    let mut extremes = BTreeMap::<_, Vec<_>>::new();
    for line in EXTREMES.lines().filter(|line| !line.starts_with('#')) {
        let (names, expression) = line.split_once(": ").unwrap();
        for name in names.split(' ') {
            let text = cast(&expression.replace("$N", "300"), name);
            let prepared = prepare(&format!("select {text}"), &[], environment).expect(&text);
            let rows = prepared
                .run(vec![], Limits::default(), environment)
                .expect(&text);
            let sql_type = prepared.columns()[0].sql_type.clone();
            let value = rows[0][0].clone();
            extremes.entry(name).or_default().push(Extreme {
                text,
                sql_type,
                value,
            });
        }
    }
    extremes
}

fn cast(expression: &str, name: &str) -> String {
    match name.strip_prefix('_') {
        Some(element) => format!("({expression})::{element}[]"),
        None if name == "record" => expression.to_owned(),
        None => format!("({expression})::\"{name}\""),
    }
}

/// Returns a query that calls a signature with parameters, and the names of their types.
fn call(signature: &str) -> (String, Vec<&str>) {
    let words: Vec<_> = signature.split(' ').collect();
    let (name, list) = match words[0] {
        "cast" => return (format!("select {}", cast("$1", words[2])), vec![words[1]]),
        "operator" => (words[1], words[2]),
        kind => signature[kind.len() + 1..signature.find(')').unwrap()]
            .split_once('(')
            .unwrap(),
    };
    let list = list
        .split_terminator(',')
        .flat_map(|argument| match argument {
            "variadic any" => vec!["any"; 2],
            "variadic path_elems _text" => vec!["text"; 2],
            _ => vec![
                argument
                    .split(" = ")
                    .next()
                    .unwrap()
                    .rsplit(' ')
                    .next()
                    .unwrap(),
            ],
        });
    let types: Vec<_> = list.collect();
    let parameters: Vec<_> = (1..=types.len())
        .map(|number| format!("${number}"))
        .collect();
    let all = parameters.join(", ");
    let call = match (words[0], &parameters[..]) {
        ("operator", [before @ .., right]) => format!("{} {name} {right}", before.concat()),
        ("function", _) => format!("pg_catalog.\"{name}\"({all})"),
        ("window", _) => format!("{name}({all}) over () from generate_series(1, 3)"),
        (_, [direct @ .., right])
            if ["mode", "percent", "rank", "cume"]
                .iter()
                .any(|part| name.contains(part)) =>
        {
            format!(
                "{name}({}) within group (order by {right}) from generate_series(1, 3)",
                direct.concat()
            )
        }
        (_, []) => format!("{name}(*)"),
        _ => format!("{name}({all}) from generate_series(1, 3)"),
    };
    (format!("select {call} limit 3"), types)
}

/// Returns the lists of types that stand for those of a signature.
fn instantiate<'a>(types: &[&'a str]) -> Vec<Vec<&'a str>> {
    let choices = [
        ["text", "_text", "text"],
        ["int4", "_int4", "jsonb"],
        ["numeric", "_numeric", "_text"],
        ["float8", "_float8", "record"],
    ];
    let lists = choices.map(|[element, array, any]| {
        let types = types.iter().map(|name| match *name {
            "any" => any,
            "anyenum" => "mood",
            "anyarray" | "anycompatiblearray" => array,
            name if name.starts_with("any") => element,
            name => name,
        });
        types.collect()
    });
    let mut lists = lists.to_vec();
    lists.dedup();
    lists
}

#[test]
fn every_signature_survives_extreme_arguments() {
    let mut database = QueryDatabase::new();
    database.execute("create type mood as enum ('sad', 'ok')");
    let environment = database.environment();
    let extremes = extremes(&environment);
    let pool = MemoryPool::new(1 << 20);
    let limits = Limits {
        work_units: 20_000,
        memory_bytes: 256 << 10,
        value_bytes: 64 << 10,
        pool: Some(pool.clone()),
        is_metered: false,
    };
    let mut failures = BTreeMap::new();
    for signature in SIGNATURES.lines() {
        let (query, names) = call(signature);
        for names in instantiate(&names) {
            let columns: Vec<_> = names.iter().map(|name| &extremes[name]).collect();
            let count: usize = columns.iter().map(|column| column.len()).product();
            let mut last: Option<(Vec<SqlType>, _)> = None;
            for number in 0..count.min(CALL_COUNT_MAX) {
                // A prime spreads the calls over all combinations.
                let mut rest = number * 1_000_003;
                let (mut texts, mut types, mut values) = (vec![], vec![], vec![]);
                for column in &columns {
                    let extreme = &column[rest % column.len()];
                    rest /= column.len();
                    texts.push(&*extreme.text);
                    types.push(extreme.sql_type.clone());
                    values.push(extreme.value.clone());
                }
                last.take_if(|(known, _)| *known != types);
                let (_, prepared) = last
                    .get_or_insert_with(|| (types.clone(), prepare(&query, &types, &environment)));
                let run = || {
                    prepared.as_ref().map_err(Clone::clone)?.run(
                        values,
                        limits.clone(),
                        &environment,
                    )
                };
                let problem = match catch_unwind(AssertUnwindSafe(run)) {
                    Err(_) => "panic".to_owned(),
                    Ok(Err(error)) if error.state() == SqlState::INTERNAL => error.to_string(),
                    // The query does not reach its function.
                    Ok(Err(error))
                        if prepared.is_err()
                            && ["42601", "42883"].contains(&error.state().code())
                            && !names.contains(&"record") =>
                    {
                        error.to_string()
                    }
                    _ => continue,
                };
                failures.insert(signature, format!("{problem}: {}", texts.join(", ")));
            }
        }
        assert_eq!(pool.used(), 0, "{signature}");
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

/// Session that cancels its statement after some checks.
struct CancelingSession(Cell<usize>);

impl Session for CancelingSession {
    fn transaction_time(&self) -> Timestamp {
        Timestamp::new(0).unwrap()
    }

    fn check_canceled(&self) -> Result<(), SqlError> {
        let left = self.0.get().checked_sub(1);
        self.0
            .set(left.ok_or_else(|| SqlError::new(SqlState::QUERY_CANCELED, "canceled"))?);
        Ok(())
    }
}

/// Runs a query with 4 MiB of memory, and returns its SQLSTATE.
fn state(list: &str, check_count: usize) -> &'static str {
    let database = QueryDatabase::new();
    let session = CancelingSession(Cell::new(check_count));
    let environment = Environment {
        session: &session,
        ..database.environment()
    };
    let limits = Limits {
        pool: Some(MemoryPool::new(4 << 20)),
        ..Limits::default()
    };
    let prepared = prepare(&format!("select {list}"), &[], &environment);
    let first = prepared.and_then(|prepared| prepared.open(vec![], limits).next(&environment));
    first.map_or_else(|error| error.state().code(), |_| "00000")
}

#[test]
fn slow_calls_check_for_cancellation() {
    // The arguments are too short to cause these checks.
    for list in [
        "repeat('a', 100000) like '%' || repeat('a', 5000) || 'b'",
        "gcd(3::numeric ^ 20000, 7::numeric ^ 12000)",
        "to_jsonb(array_fill(0, '{2000}') || 1) @> to_jsonb(array_fill(1, '{2000}'))",
        "to_jsonb(array_fill(0, '{2000}')) ?| array_fill('a'::text, '{2000}')",
        "json_strip_nulls((repeat('[', 200) || repeat(' ', 100000) || repeat(']', 200))::json)",
        "count(md5(repeat('a', 100000 + g))) from generate_series(1, 200) g",
        "count(*) from repeat('a', 100000) a, generate_series(1, 500) g where a > g::text",
    ] {
        assert_eq!(state(list, 5), "57014", "{list}");
    }
}

#[test]
fn repeated_parts_of_a_plan_are_limited() {
    let literal = "x".repeat(1 << 20);
    let items = ["a"; 200].join(",");
    let columns = vec!["1"; 1_600].join(",");
    let uses = ["exists(select from w)"; 400].join(",");
    for list in [
        format!("'{literal}' in ({items}) from lower('a') a"),
        format!("exists(with w as (select {columns}) select {uses})"),
    ] {
        assert_eq!(state(&list, usize::MAX), "54000");
    }
}

#[test]
fn values_are_reserved_while_they_are_in_use() {
    let columns = |value: &str| {
        let columns = (10..70).map(|number| value.replace('#', &number.to_string()));
        columns.collect::<Vec<_>>().join(", ")
    };
    assert_eq!(
        state(&columns("length(repeat('a', 500000))"), usize::MAX),
        "00000"
    );
    for list in [
        &columns("repeat('a', 500000)"),
        &columns("(select repeat('a', 5000#)) is null"),
        &columns("unnest(array_fill(#, '{20000}'))"),
        "string_to_array(repeat('a', 100000), null)",
        "array_fill(repeat('a', 10000), '{10000}')",
        "('[' || repeat('1e131071,', 50) || '0]')::jsonb",
        "row(row(row(row(row(row(row(row(repeat('\"', 50000)))))))))::text",
        "array_agg(g) over (order by g) from generate_series(1, 2000) g",
    ] {
        assert_eq!(state(list, usize::MAX), "53200", "{list}");
    }
}

#[test]
fn merged_runs_are_sorted_and_stable() {
    let sorted =
        "select array_agg(g order by repeat('a', 100000) || g % 7) = array_agg(g order by g % 7, g)
        from generate_series(1, 201) g";
    let answer = QueryDatabase::new().query(sorted).unwrap();
    assert_eq!(answer.rows[0][0].as_deref(), Some("t"));
}
