//! Comparison with the recorded answers.

use std::collections::BTreeSet;
use std::path::Path;

use pyralog_fixtures::query_database::QueryDatabase;
use serde_json::{Value, json};

use crate::record::{files, split};

/// Reports whether the rows must come in the recorded order.
fn is_ordered(query: &str) -> bool {
    // Not within a function or subquery.
    query.rfind("order by") > query.rfind(')')
}

/// Returns the answer in the form of the files.
pub(crate) fn answer(database: &QueryDatabase, query: &str) -> Value {
    match database.query(query) {
        Ok(answer) => json!([answer.types, answer.rows]),
        Err(error) => json!(error.state().code()),
    }
}

fn sorted(answer: &Value) -> Value {
    let mut answer = answer.clone();
    if let Some(rows) = answer.get_mut(1).and_then(Value::as_array_mut) {
        rows.sort_by_key(ToString::to_string);
    }
    answer
}

pub(crate) fn is_same(query: &str, found: &Value, expected: &Value) -> bool {
    found == expected || !is_ordered(query) && sorted(found) == sorted(expected)
}

/// Returns the queries that may differ; the file gives the reasons.
fn exceptions() -> BTreeSet<String> {
    let path = Path::new("testdata/exceptions.txt");
    let content = std::fs::read_to_string(path).unwrap();
    let lines = content.lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(str::to_owned).collect()
}

#[test]
fn answers_are_those_of_postgresql() {
    let mut exceptions = exceptions();
    let mut count = 0;
    let mut differences = Vec::new();
    for path in files() {
        let content = std::fs::read_to_string(&path).unwrap();
        let name = path.file_stem().unwrap().to_string_lossy().into_owned();
        let (schema, queries) = split(&content);
        let mut database = QueryDatabase::new();
        database.execute(schema);
        for (query, expected) in queries {
            let expected = expected.expect("make oracle records missing answers");
            count += 1;
            let found = answer(&database, query);
            if !is_same(query, &found, &expected) && !exceptions.remove(query) {
                let error = database.query(query).err();
                let error = error.map(|error| error.to_string()).unwrap_or_default();
                differences.push(format!(
                    "{name}: {query}\n  expected {expected}\n  found    {found} {error}"
                ));
            }
        }
    }
    let shown: Vec<_> = differences.iter().take(40).cloned().collect();
    assert!(
        differences.is_empty(),
        "{} of {count} differ\n{}",
        differences.len(),
        shown.join("\n")
    );
    assert!(
        exceptions.is_empty(),
        "These no longer differ, so they must leave exceptions.txt: {exceptions:#?}"
    );
}
