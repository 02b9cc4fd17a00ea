//! Execution of hostile statements on a small database in memory.
//!
//! The database is that of the tests of the SQL engine. It checks each command that a statement
//! leads to, and the catalogue after it.

use pyralog_fixtures::session_database::SessionDatabase;
use pyralog_sql::query::Limits;

/// Limits of a statement. Too low: much of the engine is not reached. Too high: few statements are
/// tried.
const LIMITS: Limits = Limits {
    work_units: 50_000,
    memory_bytes: 8 << 20,
    value_bytes: 1 << 20,
    pool: None,
    is_metered: false,
};
/// Statements of an input that are executed.
const STATEMENT_COUNT_MAX: usize = 32;

/// Separates the statements of an input.
const SEPARATOR: &str = ";\n";

const CASES: &str = include_str!("../../cluster/sql/testdata/writes/cases.txt");
const EXPRESSIONS: &str = include_str!("../../cluster/sql/testdata/queries/expressions.txt");
const QUERIES: &str = include_str!("../../cluster/sql/testdata/queries/queries.txt");
const RANDOM_EXPRESSIONS: &str =
    include_str!("../../cluster/sql/testdata/queries/random_expressions.txt");
const RANDOM_QUERIES: &str =
    include_str!("../../cluster/sql/testdata/queries/random_queries_0.txt");

/// Recorded queries, which begin with the schema that they need, and the share of them that the
/// seeds have.
const RECORDED: [(&str, usize); 4] = [
    (EXPRESSIONS, 1),
    (QUERIES, 1),
    (RANDOM_EXPRESSIONS, 50),
    (RANDOM_QUERIES, 20),
];

thread_local! {
    /// Databases with the schemas of [`RECORDED`], and an empty one.
    static DATABASES: Vec<SessionDatabase> = {
        let schemas = RECORDED.map(|(content, _)| split_schema(content).0);
        let databases = schemas.into_iter().chain([""]).map(|schema| {
            let mut database = SessionDatabase::new();
            let statements = schema.split(SEPARATOR).filter(|text| !text.is_empty());
            for statement in statements {
                database.execute(statement).expect("the schema is right");
            }
            database.limits = LIMITS;
            database
        });
        databases.collect()
    };
}

fn split_schema(content: &str) -> (&str, &str) {
    content
        .split_once("\n\n")
        .expect("a file of queries begins with a schema")
}

/// Executes the statements of an input.
pub fn execute_statements(bytes: &[u8]) {
    let Some((mut database, statements)) = split_input(bytes) else {
        return;
    };
    for statement in statements {
        // An error is an answer like others.
        let _ = database.execute(statement);
    }
}

/// Returns the database that the first byte selects, and the statements of the other bytes.
pub(crate) fn split_input(bytes: &[u8]) -> Option<(SessionDatabase, impl Iterator<Item = &str>)> {
    let (number, text) = bytes.split_first()?;
    let text = std::str::from_utf8(text).ok()?;
    let database = DATABASES.with(|databases| {
        let index = usize::from(*number) % databases.len();
        databases[index].clone()
    });
    Some((database, text.split(SEPARATOR).take(STATEMENT_COUNT_MAX)))
}

/// Returns the statements of lines that have their answers behind a tab.
fn statements(content: &'static str) -> impl Iterator<Item = &'static str> {
    let lines = content.lines().filter(|line| !line.starts_with('#'));
    lines.filter_map(|line| Some(line.split_once('\t')?.0))
}

/// Returns all recorded statements.
pub(crate) fn recorded_statements() -> impl Iterator<Item = &'static str> {
    let queries = RECORDED.into_iter().map(|(content, _)| content);
    queries.chain([CASES]).flat_map(statements)
}

/// Returns the seeds: a query each, and whole sessions of statements that write.
pub fn seeds() -> Vec<Vec<u8>> {
    let seed = |number: usize, text: &str| {
        let number = u8::try_from(number).expect("there are few databases");
        [&[number], text.as_bytes()].concat()
    };
    let mut seeds = Vec::new();
    for (number, (content, step)) in RECORDED.into_iter().enumerate() {
        let queries = statements(split_schema(content).1).step_by(step);
        seeds.extend(queries.map(|query| seed(number, query)));
    }
    let sessions = CASES.split("\n\n").map(|session| {
        let statements: Vec<&str> = statements(session).collect();
        seed(RECORDED.len(), &statements.join(SEPARATOR))
    });
    seeds.extend(sessions);
    seeds
}
