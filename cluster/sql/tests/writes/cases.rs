//! Chosen statements with their complete answers.
//!
//! Each paragraph of the file is a session with an empty database. A line is a statement, and behind
//! a tab PostgreSQL's answer. To add a statement, add a line without answer.

use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;

use pyralog_fixtures::session_database::{Answer, Mode, SessionDatabase};
use pyralog_types::SqlError;
use serde_json::{Value, json};

use crate::oracle::ask;

/// Statements with other answers than PostgreSQL's, and the reasons.
const EXCEPTIONS: &[(&str, &str)] = &[
    ("create index on t using gist (a)", "there are only B-trees"),
    (
        "create type twice as enum ('a', 'a')",
        "the detail has a random id",
    ),
    ("lock table t in access exclusive mode", "it does nothing"),
];

fn path() -> PathBuf {
    PathBuf::from("testdata/writes/cases.txt")
}

/// Returns an answer in the form of the files.
pub(crate) fn to_json(answer: &Result<Answer, SqlError>) -> Value {
    match answer {
        Ok(answer) => json!([answer.count, answer.rows]),
        Err(error) => {
            let object = error.object();
            let object = object.constraint.as_ref().or(object.column.as_ref());
            json!([
                error.state().code(),
                error.message(),
                error.detail().unwrap_or_default(),
                object.map_or("", String::as_str)
            ])
        }
    }
}

pub(crate) fn is_outside_of_allowlist(message: &str) -> bool {
    message.ends_with(" in a shared database is not supported")
}

/// Reports whether two answers are the same. Rows have an order only if the statement gives one.
pub(crate) fn is_same(statement: &str, found: &Value, expected: &Value) -> bool {
    let sorted = |answer: &Value| {
        let mut answer = answer.clone();
        if let Some(rows) = answer.get_mut(1).and_then(Value::as_array_mut) {
            rows.sort_by_key(ToString::to_string);
        }
        answer
    };
    found == expected || !statement.contains("order by") && sorted(found) == sorted(expected)
}

#[test]
fn chosen_statements_have_the_effects_of_postgresql() {
    check(Mode::Local);
}

#[test]
fn chosen_statements_have_the_same_effects_in_a_shared_database() {
    let count = check(Mode::Shared);
    assert!(count > 450, "only {count} statements were compared");
}

/// Returns the number of compared statements.
fn check(mode: Mode) -> usize {
    let content = std::fs::read_to_string(path()).unwrap();
    let (mut count, mut differences) = (0, Vec::new());
    for session in content.split("\n\n") {
        let mut database = SessionDatabase::with_mode(mode);
        for line in session.lines().filter(|line| !line.starts_with('#')) {
            let (statement, expected) = line.split_once('\t').unwrap();
            let expected: Value = serde_json::from_str(expected).unwrap();
            let run = AssertUnwindSafe(|| to_json(&database.execute(statement)));
            let Ok(found) = catch_unwind(run) else {
                differences.push(format!("{statement}\n  panics"));
                break;
            };
            // The rest of the session depends on the definition.
            if found[1].as_str().is_some_and(is_outside_of_allowlist) {
                println!("{statement}: {found}");
                break;
            }
            count += 1;
            let exception = EXCEPTIONS.iter().find(|(known, _)| *known == statement);
            if let Some((_, reason)) = exception {
                let message = format!("no longer an exception: {statement} ({reason})");
                assert!(!is_same(statement, &found, &expected), "{message}");
            } else if !is_same(statement, &found, &expected) {
                differences.push(format!(
                    "{statement}\n  expected {expected}\n  found    {found}"
                ));
            }
        }
    }
    assert!(
        differences.is_empty(),
        "{} of {count} differ\n{}",
        differences.len(),
        differences.join("\n")
    );
    count
}

#[test]
#[ignore = "asks a PostgreSQL server"]
fn record_cases() {
    let content = std::fs::read_to_string(path()).unwrap();
    let mut recorded = Vec::new();
    for session in content.split("\n\n") {
        let lines: Vec<_> = session.lines().collect();
        let is_statement = |line: &&str| !line.starts_with('#') && !line.is_empty();
        let statements = lines.iter().copied().filter(is_statement);
        let statements = statements.map(|line| line.split_once('\t').map_or(line, |found| found.0));
        let statements: Vec<_> = statements.collect();
        let mut answers = ask(&statements).into_iter().zip(&statements);
        let mut text = String::new();
        for line in lines {
            if is_statement(&line) {
                let (answer, statement) = answers.next().unwrap();
                writeln!(text, "{statement}\t{answer}").unwrap();
            } else {
                writeln!(text, "{line}").unwrap();
            }
        }
        recorded.push(text.trim_end().to_owned());
    }
    std::fs::write(path(), recorded.join("\n\n") + "\n").unwrap();
}
