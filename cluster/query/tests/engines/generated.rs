//! Queries whose answers are recorded for the tests of the row engine.

use std::path::Path;

use pyralog_fixtures::query_database::{Answer, QueryDatabase};
use pyralog_kit::scale;
use serde_json::{Value, json};

use crate::run::{Behavior, Engine, rows};

/// Least number of queries that the engine must run, so that the test cannot become empty.
const QUERY_COUNT_MIN: usize = 1_000;
/// Least number of tasks that workers must run, for the same reason.
const REMOTE_COUNT_MIN: usize = 1_000;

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
    let folder = Path::new("../sql/testdata/queries");
    let mut files: Vec<_> = std::fs::read_dir(folder)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    files.sort();
    let (mut count, mut total, mut remote_count) = (0, 0, 0);
    // The short tier runs a sample of the random queries.
    let step = if scale() == 0 { 5 } else { 1 };
    let mut differences = Vec::new();
    for path in files {
        let content = std::fs::read_to_string(&path).unwrap();
        let (schema, queries) = content.split_once("\n\n").unwrap();
        let mut database = QueryDatabase::new();
        database.execute(schema);
        let rows = rows(&database);
        let workers = engine.workers(&[Behavior::Works; 3], &database, &rows);
        let is_random = path.to_str().unwrap().contains("random_");
        for line in queries
            .lines()
            .filter(|line| !line.is_empty())
            .step_by(if is_random { step } else { 1 })
        {
            let (query, expected) = line.split_once('\t').unwrap();
            total += 1;
            let expected: Value = serde_json::from_str(expected).unwrap();
            let mut check = |answer: Answer, how: &str| {
                let found = json!([answer.types, answer.rows]);
                if sorted(&found) != sorted(&expected) {
                    differences.push(format!(
                        "{query} ({how})\n  expected {expected}\n  found    {found}"
                    ));
                }
            };
            let task_count = workers.task_counts().total;
            // After an error, the row engine runs the query.
            let with_workers = engine.query_with(query, &database, &rows, Some(&workers));
            let with_workers = with_workers.ok().flatten();
            let is_supported = with_workers.is_some();
            if let Some(answer) = with_workers {
                count += 1;
                check(answer, "with workers");
            }
            if workers.task_counts().total > task_count
                && let Ok(Some(answer)) = engine.query(query, &database, &rows)
            {
                assert!(is_supported, "only the distributed query fails: {query}");
                check(answer, "alone");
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
    assert!(count >= QUERY_COUNT_MIN / step, "only {count} queries ran");
    assert!(
        remote_count >= REMOTE_COUNT_MIN / step,
        "only {remote_count} tasks ran on workers"
    );
}
