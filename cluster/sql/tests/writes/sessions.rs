//! Random sessions with recorded answers.
//!
//! The statements of a session follow from its seed, so only PostgreSQL's answers are recorded, one
//! line each:
//!
//! | line | answer |
//! |---|---|
//! | `3` | number of rows |
//! | `1 [["a"]]` | number of rows and their values, or a hash of many values |
//! | `23505 t_pkey` | SQLSTATE, and the constraint or column |
//! | `?` | PostgreSQL has other answers with other plans |

use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use md5::{Digest, Md5};
use pyralog_fixtures::session_database::{Mode, SessionDatabase};
use pyralog_kit::scaled;
use serde_json::Value;

use crate::cases::{is_outside_of_allowlist, to_json};
use crate::oracle::ask_in;

/// Characters of values that are recorded as they are.
const VALUES_LENGTH_MAX: usize = 24;

/// Settings that make PostgreSQL choose other plans.
const OTHER_PLANS: &str = "set enable_hashjoin = off; set enable_hashagg = off; \
    set enable_mergejoin = off; set enable_indexscan = off; set enable_bitmapscan = off;";

pub(crate) struct Sessions {
    /// File in `testdata/writes`.
    pub(crate) file: &'static str,
    pub(crate) count: u64,
    pub(crate) mode: Mode,
    /// Returns the statements of a session.
    pub(crate) statements: fn(seed: u64) -> Vec<String>,
    /// Statements whose answers differ from PostgreSQL's: the seed, the position, and the reason.
    pub(crate) exceptions: &'static [(u64, usize, &'static str)],
}

/// Statement whose answer differs from the recorded one.
struct Difference {
    seed: u64,
    position: usize,
    found: Value,
    expected: String,
}

/// Reports whether a statement only reads. If its answer differs, later ones can still be compared.
fn is_query(statement: &str) -> bool {
    let writes = ["insert into", "update ", "delete from"];
    let is_write = || writes.iter().any(|word| statement.contains(word));
    statement.starts_with("select") || statement.starts_with("with") && !is_write()
}

/// Returns an answer as a line of the file.
fn to_line(statement: &str, answer: &Value) -> String {
    let fields = answer.as_array().unwrap();
    if let [state, _, _, object] = fields.as_slice() {
        let line = format!("{} {}", state.as_str().unwrap(), object.as_str().unwrap());
        return line.trim_end().to_owned();
    }
    let mut rows = fields[1].as_array().unwrap().clone();
    if rows.is_empty() {
        return fields[0].to_string();
    }
    // Not within a function or subquery.
    if statement.rfind("order by") <= statement.rfind(')') {
        rows.sort_by_key(ToString::to_string);
    }
    let mut values = Value::Array(rows).to_string();
    if values.len() > VALUES_LENGTH_MAX {
        values = hex::encode(&Md5::digest(values)[..6]);
    }
    format!("{} {values}", fields[0])
}

/// Reports whether a statement changes several rows in an order that differs between the databases,
/// so that it may meet another violation first.
fn has_open_order(statement: &str) -> bool {
    let words = [
        "update", "delete", "alter", "create", "truncate", "commit", "set",
    ];
    words.iter().any(|word| statement.starts_with(word))
}

fn is_same(statement: &str, found: &str, expected: &str) -> bool {
    let is_violation = |line: &str| {
        let state = line.split(' ').next().unwrap_or_default();
        state.len() == 5 && state.starts_with("23")
    };
    found == expected
        || expected == "?"
        || is_violation(found) && is_violation(expected) && has_open_order(statement)
}

impl Sessions {
    fn path(&self) -> PathBuf {
        let folder = Path::new("testdata/writes");
        folder.join(self.file)
    }

    /// Returns the number of sessions that this tier compares.
    fn seed_count(&self) -> u64 {
        scaled(self.count / 8, self.count).min(self.count)
    }

    /// Runs a session and compares its answers.
    fn compare(&self, seed: u64, answers: &[&str]) -> Vec<Difference> {
        let statements = (self.statements)(seed);
        assert_eq!(statements.len(), answers.len(), "record the answers anew");
        let mut database = SessionDatabase::with_mode(self.mode);
        let mut differences = Vec::new();
        for (position, (statement, expected)) in statements.iter().zip(answers).enumerate() {
            let run = AssertUnwindSafe(|| to_json(&database.execute(statement)));
            let found = catch_unwind(run);
            let found = found.unwrap_or_else(|_| serde_json::json!(["panic", "", "", ""]));
            if !is_query(statement) && found[1].as_str().is_some_and(is_outside_of_allowlist) {
                break;
            }
            let is_same = is_same(statement, &to_line(statement, &found), expected);
            if !is_same {
                differences.push(Difference {
                    seed,
                    position,
                    found,
                    expected: (*expected).to_owned(),
                });
            }
            // Later statements could see other rows.
            if (!is_same || *expected == "?") && !is_query(statement) {
                break;
            }
        }
        differences
    }

    /// Runs the sessions on all cores. Returns the number of statements and the differences.
    fn differences(&self) -> (usize, Vec<Difference>) {
        let content = std::fs::read_to_string(self.path()).unwrap();
        let sessions: Vec<Vec<&str>> = content
            .split_terminator("\n\n")
            .map(|session| session.lines().collect())
            .collect();
        assert_eq!(sessions.len(), usize::try_from(self.count).unwrap());
        let sessions = &sessions[..usize::try_from(self.seed_count()).unwrap()];
        let queue = Mutex::new((0..).zip(sessions));
        let differences = Mutex::new(Vec::new());
        in_parallel(|_| {
            while let Some((seed, answers)) = next(&queue) {
                let found = self.compare(seed, answers);
                differences.lock().unwrap().extend(found);
            }
        });
        let count = sessions.iter().map(Vec::len).sum();
        let mut differences = differences.into_inner().unwrap();
        differences.sort_by_key(|difference| (difference.seed, difference.position));
        (count, differences)
    }

    /// Compares the sessions with the recorded answers.
    pub(crate) fn check(&self) {
        let (count, differences) = self.differences();
        let mut exceptions = self.exceptions.to_vec();
        exceptions.retain(|known| known.0 < self.seed_count());
        let mut report = String::new();
        let mut failures = 0;
        for difference in differences {
            let Difference {
                seed,
                position,
                found,
                expected,
            } = difference;
            let known = exceptions
                .iter()
                .position(|known| (known.0, known.1) == (seed, position));
            if let Some(known) = known {
                exceptions.remove(known);
                continue;
            }
            failures += 1;
            if failures <= 40 {
                let statement = (self.statements)(seed).swap_remove(position);
                let found = found.to_string();
                write!(
                    report,
                    "\nsession {seed}, statement {position}: {statement}\n  expected {expected}\n  found    {found:.400}"
                )
                .unwrap();
            }
        }
        assert!(
            failures == 0,
            "{failures} of {count} statements differ{report}"
        );
        assert!(
            exceptions.is_empty(),
            "no longer exceptions: {exceptions:?}"
        );
    }

    /// Prints what a server answers to the statements that differ.
    pub(crate) fn explain(&self) {
        let differences = self.differences().1;
        for session in differences.chunk_by(|one, two| one.seed == two.seed) {
            let seed = session[0].seed;
            let statements = (self.statements)(seed);
            let texts: Vec<_> = statements.iter().map(String::as_str).collect();
            let answers = ask_in("public", "", &texts);
            for Difference {
                position, found, ..
            } in session
            {
                println!("session {seed}, statement {position}: {}", texts[*position]);
                let (expected, found) = (answers[*position].to_string(), found.to_string());
                println!("  expected {expected:.1000}\n  found    {found:.1000}");
            }
        }
    }

    /// Records the answers of a server.
    pub(crate) fn record(&self) {
        let queue = Mutex::new(0..self.count);
        let recorded = Mutex::new(vec![String::new(); usize::try_from(self.count).unwrap()]);
        in_parallel(|thread| {
            let schema = format!("{}_{thread}", self.file.trim_end_matches(".txt"));
            while let Some(seed) = next(&queue) {
                let statements = (self.statements)(seed);
                let texts: Vec<_> = statements.iter().map(String::as_str).collect();
                let answers = ask_in(&schema, "", &texts);
                let others = ask_in(&schema, OTHER_PLANS, &texts);
                let mut lines = String::new();
                for ((answer, other), statement) in answers.iter().zip(&others).zip(&texts) {
                    let line = to_line(statement, answer);
                    let is_stable = is_same(statement, &to_line(statement, other), &line);
                    writeln!(lines, "{}", if is_stable { &line } else { "?" }).unwrap();
                }
                recorded.lock().unwrap()[usize::try_from(seed).unwrap()] = lines;
            }
        });
        let recorded = recorded.into_inner().unwrap();
        std::fs::write(self.path(), recorded.join("\n") + "\n").unwrap();
    }
}

fn next<T>(queue: &Mutex<impl Iterator<Item = T>>) -> Option<T> {
    queue.lock().unwrap().next()
}

/// Runs a function on all cores, with the number of the thread.
pub(crate) fn in_parallel(run: impl Fn(usize) + Sync) {
    let cores = std::thread::available_parallelism().unwrap().get();
    std::thread::scope(|scope| {
        for thread in 0..cores {
            let run = &run;
            scope.spawn(move || run(thread));
        }
    });
}
