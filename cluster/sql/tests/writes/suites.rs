//! Tests of SQL that others wrote: SQLite's sqllogictest, and those of DataFusion that PostgreSQL
//! passes too.
//!
//! `make sqllogictest` downloads the files and runs both; `make test` runs those of DataFusion.
//! `testdata/suites.txt` lists the records that fail, with reasons.

mod file;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use md5::{Digest, Md5};
use pyralog_fixtures::session_database::{Answer, Mode, SessionDatabase};
use pyralog_types::{ColumnType, NumericModifier};

use crate::cases::is_outside_of_allowlist;
use crate::sessions::in_parallel;
use file::{Expected, ExpectedRows, Order, Record, parse};

/// Conventions of a suite for the text of results.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Suite {
    /// A line for each value, numbers as C's `printf` writes them.
    Sqlite,
    /// A line for each row.
    DataFusion,
}

impl Suite {
    fn folder(self) -> PathBuf {
        let folder = std::env::var_os("PYRALOG_SQLLOGICTEST");
        let folder = folder.expect("`make t` sets PYRALOG_SQLLOGICTEST");
        Path::new(&folder).join(match self {
            Self::Sqlite => "sqlite",
            Self::DataFusion => "datafusion",
        })
    }

    /// Returns the path of a file within the suite.
    fn name(self, path: &Path) -> String {
        let name = path.strip_prefix(self.folder()).unwrap();
        name.display().to_string()
    }

    /// Returns a value as text. The letter is the type that the file declares.
    fn text(self, value: Option<&str>, letter: char) -> String {
        let Some(value) = value else {
            return "NULL".to_owned();
        };
        match (self, letter) {
            (Self::Sqlite, 'I') => {
                let integer = value.split('.').next().unwrap_or_default();
                integer
                    .strip_prefix("-0")
                    .map_or(integer, |_| "0")
                    .to_owned()
            }
            (Self::Sqlite, 'R') => format!("{:.3}", value.parse::<f64>().unwrap()),
            (Self::DataFusion, 'R') => rounded(value),
            (_, 'B') => (value == "t").to_string(),
            (_, 'P') => value.replace(' ', "T"),
            _ if value.is_empty() => "(empty)".to_owned(),
            _ => value.to_owned(),
        }
    }

    /// Returns the lines of a result as a file has them.
    fn lines(self, answer: &Answer, expected: &ExpectedRows) -> Vec<String> {
        let rows = answer.rows.iter().map(|row| {
            assert_eq!(row.len(), expected.types.len(), "another number of columns");
            let values = row.iter().zip(expected.types.chars());
            let values = values.map(|(value, letter)| self.text(value.as_deref(), letter));
            values.collect()
        });
        let mut rows: Vec<Vec<String>> = rows.collect();
        if expected.order == Order::Rows {
            rows.sort();
        }
        if self == Self::DataFusion {
            return rows.iter().map(|row| row.join(" ")).collect();
        }
        let mut values = rows.concat();
        if expected.order == Order::Values {
            values.sort();
        }
        let is_hashed = |line: &String| line.contains(" values hashing to ");
        if expected.lines.iter().any(is_hashed) {
            let mut hash = Md5::new();
            for value in &values {
                hash.update(value);
                hash.update("\n");
            }
            let hash = hex::encode(hash.finalize());
            return vec![format!("{} values hashing to {hash}", values.len())];
        }
        values
    }
}

/// Rounds a number to 12 digits after the point.
fn rounded(value: &str) -> String {
    if value.ends_with(|last: char| last.is_alphabetic()) {
        return value.to_owned();
    }
    let modifier = NumericModifier::new(1_000, 12);
    let number = ColumnType::Numeric(modifier).parse(value).unwrap();
    let text = number.to_string();
    match text.split_once('.') {
        Some(_) => text.trim_end_matches('0').trim_end_matches('.').to_owned(),
        None => text,
    }
}

/// Replaces `COPY … FROM 'file'` by an `INSERT`: the engine reads no files.
fn copy_to_insert(copy: &str, folder: &Path) -> String {
    let table = copy.split_whitespace().nth(1).unwrap();
    let file = copy.split('\'').nth(1).unwrap();
    let file = folder.join(Path::new(file).file_name().unwrap());
    let content = std::fs::read_to_string(file).unwrap();
    let rows = content.lines().skip(1);
    let rows = rows.map(|row| format!("('{}')", row.replace(',', "', '")));
    let rows: Vec<_> = rows.collect();
    format!("insert into {table} values {}", rows.join(", "))
}

/// Runs a record, and describes the difference if it fails.
fn run(suite: Suite, record: &Record, database: &mut SessionDatabase) -> Result<(), String> {
    let sql = &record.sql;
    let answer = if sql.starts_with("COPY") {
        database.execute(&copy_to_insert(sql, &suite.folder()))
    } else {
        database.execute(sql)
    };
    match (&record.expected, answer) {
        (Expected::Success, Ok(_)) | (Expected::Error, Err(_)) => Ok(()),
        (Expected::Error, Ok(_)) => Err("succeeds".to_owned()),
        (_, Err(error)) => Err(format!("{} {error}", error.state().code())),
        (Expected::Rows(expected), Ok(answer)) => {
            let found = suite.lines(&answer, expected);
            if found == expected.lines {
                return Ok(());
            }
            let (expected, found) = (expected.lines.join("\n"), found.join("\n"));
            Err(format!("expected\n{expected:.600}\nfound\n{found:.600}"))
        }
    }
}

/// Reads the records that fail: in each line of the file, a file of the suites and a line in it.
fn exceptions() -> BTreeMap<String, bool> {
    let path = Path::new("testdata/suites.txt");
    let content = std::fs::read_to_string(path).unwrap();
    let lines = content.lines();
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    lines.map(|line| (line.to_owned(), false)).collect()
}

/// Returns all test files below a folder.
fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(self::files(&path));
        } else if path
            .extension()
            .is_some_and(|end| end == "test" || end == "slt")
        {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// Runs the records of a file. Returns their number, and those that fail.
fn run_file(suite: Suite, mode: Mode, path: &Path) -> (usize, Vec<(String, String)>) {
    let name = suite.name(path);
    let records = parse(&std::fs::read_to_string(path).unwrap());
    let mut database = SessionDatabase::with_mode(mode);
    let mut failures = Vec::new();
    for (count, record) in records.iter().enumerate() {
        let run = AssertUnwindSafe(|| run(suite, record, &mut database));
        let result = catch_unwind(run).unwrap_or_else(|_| Err("panics".to_owned()));
        if let Err(difference) = result {
            if is_outside_of_allowlist(&difference) {
                println!("{name}: ends at line {}: {difference}", record.line);
                return (count, failures);
            }
            failures.push((
                format!("{name}:{}", record.line),
                format!("{}\n{difference}", record.sql),
            ));
        }
    }
    println!(
        "{name}: {} of {} pass",
        records.len() - failures.len(),
        records.len()
    );
    (records.len(), failures)
}

/// Runs the files of a suite on all cores.
fn run_suite(suite: Suite, mode: Mode) {
    let mut exceptions = exceptions();
    let queue = Mutex::new(files(&suite.folder()));
    let results = Mutex::new(Vec::new());
    let next = || queue.lock().unwrap().pop();
    in_parallel(|_| {
        while let Some(path) = next() {
            let result = run_file(suite, mode, &path);
            results.lock().unwrap().push(result);
        }
    });
    let (mut count, mut report, mut failed) = (0, String::new(), 0);
    for (records, failures) in results.into_inner().unwrap() {
        count += records;
        for (place, difference) in failures {
            if let Some(has_failed) = exceptions.get_mut(&place) {
                *has_failed = true;
                continue;
            }
            failed += 1;
            if failed <= 30 {
                writeln!(report, "{place}: {difference}\n").unwrap();
            }
        }
    }
    println!("{count} records");
    assert!(count > 0, "the suite is empty");
    assert!(failed == 0, "{failed} of {count} records fail\n{report}");
    let names: Vec<_> = files(&suite.folder())
        .iter()
        .map(|path| suite.name(path))
        .collect();
    exceptions.retain(|place, has_failed| {
        let is_own = names
            .iter()
            .any(|name| place.starts_with(&format!("{name}:")));
        mode == Mode::Local && is_own && !*has_failed
    });
    assert!(
        exceptions.is_empty(),
        "These pass now, so they must leave suites.txt: {exceptions:#?}"
    );
}

#[test]
#[ignore = "reads files that make sqllogictest downloads"]
fn sqlite_suite_passes() {
    run_suite(Suite::Sqlite, Mode::Local);
}

#[test]
fn datafusion_suite_passes() {
    run_suite(Suite::DataFusion, Mode::Local);
}

#[test]
#[ignore = "reads files that make sqllogictest downloads"]
fn sqlite_suite_passes_in_a_shared_database() {
    run_suite(Suite::Sqlite, Mode::Shared);
}

#[test]
fn datafusion_suite_passes_in_a_shared_database() {
    run_suite(Suite::DataFusion, Mode::Shared);
}
