//! Statements that programs have sent to PostgreSQL.
//!
//! They belong to others, so they are not a part of the repository. To check recorded ones:
//!
//! ```text
//! PYRALOG_CLIENT_STATEMENTS=folder make t P=sql T=writes F=client FLAGS=--run-ignored=only
//! ```
//!
//! A file `schema.sql` has the tables that exist at the beginning. In each file `*.txt`, a statement
//! begins with `[Q]` or `[X]`, and its parameters follow behind `-- parameters:`.

use std::path::PathBuf;

use pyralog_fixtures::session_database::SessionDatabase;

use crate::cases::{is_same, to_json};
use crate::oracle::ask;

/// Words with which the statements begin that are checked.
const WORDS: &[&str] = &[
    "create",
    "alter",
    "drop",
    "insert",
    "update",
    "delete",
    "truncate",
    "comment",
    "begin",
    "commit",
    "rollback",
    "savepoint",
    "release",
    "start",
];

/// Replaces parameters by their values.
fn with_parameters(statement: &str) -> String {
    let Some((text, parameters)) = statement.split_once("-- parameters: ") else {
        return statement.to_owned();
    };
    let mut text = text.to_owned();
    let parameters: Vec<_> = parameters.split(", $").collect();
    for parameter in parameters.iter().rev() {
        if let Some((number, value)) = parameter.split_once(" = ") {
            let number = format!("${}", number.trim_start_matches('$'));
            text = text.replace(&number, value);
        }
    }
    text
}

fn statements(content: &str) -> Vec<String> {
    let mut statements: Vec<String> = Vec::new();
    for line in content.lines() {
        if let Some(start) = line.strip_prefix("[Q] ").or(line.strip_prefix("[X] ")) {
            statements.push(start.to_owned());
        } else if let Some(last) = statements.last_mut() {
            last.push(' ');
            last.push_str(line);
        }
    }
    let statements = statements.iter().map(|statement| {
        let statement = with_parameters(statement);
        statement.trim().trim_end_matches(';').to_owned()
    });
    let is_checked = |statement: &String| {
        let word = statement
            .split(' ')
            .next()
            .unwrap_or_default()
            .to_lowercase();
        WORDS.contains(&word.as_str()) && !statement.contains("$1")
    };
    statements.filter(is_checked).collect()
}

#[test]
#[ignore = "needs recorded statements and a PostgreSQL server"]
fn client_statements_have_the_effects_of_postgresql() {
    let folder = std::env::var_os("PYRALOG_CLIENT_STATEMENTS").expect("the folder is not set");
    let folder = PathBuf::from(folder);
    let schema = std::fs::read_to_string(folder.join("schema.sql")).unwrap();
    let schema = schema
        .lines()
        .map(|line| line.trim().trim_end_matches(';').to_owned());
    let schema: Vec<_> = schema.filter(|line| !line.is_empty()).collect();
    let (mut count, mut differences) = (0, Vec::new());
    for file in std::fs::read_dir(&folder).unwrap() {
        let path = file.unwrap().path();
        if path.extension().is_none_or(|extension| extension != "txt") {
            continue;
        }
        let content = std::fs::read_to_string(&path).unwrap();
        let statements = [schema.clone(), statements(&content)].concat();
        let texts: Vec<_> = statements.iter().map(String::as_str).collect();
        let mut database = SessionDatabase::new();
        for (statement, expected) in texts.iter().zip(ask(&texts)) {
            let found = to_json(&database.execute(statement));
            count += 1;
            if !is_same(statement, &found, &expected) {
                differences.push(format!(
                    "{}: {statement}\n  expected {expected}\n  found    {found}",
                    path.display()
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
}
