//! Recording of PostgreSQL's answers.
//!
//! A file in `testdata/queries` begins with the SQL of its schema up to an empty line. Each other
//! line is a query, and behind a tab what PostgreSQL answers, as JSON: `[types, rows]`, or an
//! SQLSTATE. To add a query, add a line without answer and run `make oracle`.

use std::path::PathBuf;

use pyralog_fixtures::postgres::Server;
use serde_json::Value;

pub(crate) fn folder() -> PathBuf {
    PathBuf::from("testdata/queries")
}

/// Returns all test files.
pub(crate) fn files() -> Vec<PathBuf> {
    let files = std::fs::read_dir(folder()).unwrap();
    let mut files: Vec<_> = files.map(|file| file.unwrap().path()).collect();
    files.sort();
    files
}

/// Splits a file into its schema and its queries with their answers.
pub(crate) fn split(content: &str) -> (&str, Vec<(&str, Option<Value>)>) {
    let (schema, queries) = content.split_once("\n\n").unwrap();
    let queries = queries.lines().filter(|line| !line.is_empty());
    let queries = queries.map(|line| match line.split_once('\t') {
        Some((query, answer)) => (query, Some(serde_json::from_str(answer).unwrap())),
        None => (line, None),
    });
    (schema, queries.collect())
}

/// Reports whether a random statement stays: with a short answer, and supported by PostgreSQL.
fn is_useful(answer: &Value) -> bool {
    answer.to_string().len() <= 600 && answer != "0A000"
}

/// Records the answers in all files anew.
#[test]
#[ignore = "asks a PostgreSQL server"]
fn record_answers() {
    for path in files() {
        let content = std::fs::read_to_string(&path).unwrap();
        let (schema, queries) = split(&content);
        let mut server = Server::new(schema);
        let mut recorded = format!("{schema}\n\n");
        let is_random = path.to_string_lossy().contains("random_");
        for (query, _) in &queries {
            let answer = server.answer(query);
            let line = format!("{query}\t{answer}\n");
            if !is_random || is_useful(&answer) {
                recorded += &line;
            }
        }
        std::fs::write(&path, recorded).unwrap();
    }
}
