//! Queries whose answers are recorded for the tests of the row engine.

use std::path::Path;

use serde_json::{Value, json};

use crate::database::Database;
use crate::run::{Behavior, Engine, rows};

/// Least number of queries that the engine must run, so that the test cannot become empty.
const QUERY_COUNT_MIN: usize = 1_000;
/// Least number of tasks that workers must run, for the same reason.
const REMOTE_COUNT_MIN: usize = 200;

fn sorted(answer: &Value) -> Value {
    let mut answer = answer.clone();
    if let Some(rows) = answer.get_mut(1).and_then(Value::as_array_mut) {
        rows.sort_by_key(ToString::to_string);
    }
    answer
}

#[test]
fn generated_queries_have_recorded_answers() {
    let engine = Engine::new(2, 512 << 20);
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../sql/testdata/queries");
    let mut files: Vec<_> = std::fs::read_dir(folder)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    files.sort();
    let (mut count, mut total, mut remote_count) = (0, 0, 0);
    let mut differences = Vec::new();
    for path in files {
        let content = std::fs::read_to_string(&path).unwrap();
        let (schema, queries) = content.split_once("\n\n").unwrap();
        let mut database = Database::new();
        database.execute(schema);
        let rows = rows(&database);
        let workers = engine.workers(&[Behavior::Works; 3], &database, &rows);
        for line in queries.lines().filter(|line| !line.is_empty()) {
            let (query, expected) = line.split_once('\t').unwrap();
            total += 1;
            // After an error, the row engine runs the query.
            let Ok(Some(answer)) = engine.query(query, &database, &rows) else {
                continue;
            };
            let found = json!([answer.types, answer.rows]);
            count += 1;
            let expected: Value = serde_json::from_str(expected).unwrap();
            if sorted(&found) != sorted(&expected) {
                differences.push(format!(
                    "{query}\n  expected {expected}\n  found    {found}"
                ));
            }
            let distributed = engine.query_with(query, &database, &rows, Some(&workers));
            let distributed = distributed
                .unwrap()
                .map(|answer| json!([answer.types, answer.rows]));
            if distributed.as_ref().map(sorted) != Some(sorted(&found)) {
                differences.push(format!(
                    "{query}\n  on one member {found}\n  distributed   {distributed:?}"
                ));
            }
        }
        remote_count += workers.task_counts().remote;
    }
    println!(
        "{count} of {total} queries ran in the columnar engine, with {remote_count} tasks on workers"
    );
    let shown: Vec<_> = differences.iter().take(40).cloned().collect();
    assert!(
        differences.is_empty(),
        "{} of {count} differ\n{}",
        differences.len(),
        shown.join("\n")
    );
    assert!(count >= QUERY_COUNT_MIN, "only {count} queries ran");
    assert!(
        remote_count >= REMOTE_COUNT_MIN,
        "only {remote_count} tasks ran on workers"
    );
}
