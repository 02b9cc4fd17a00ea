//! Small database behind the protocol, with one table `log (message text, number int4)`.
//!
//! | statement | effect |
//! |---|---|
//! | `SELECT $1::numeric, 'x'::text` | returns the values |
//! | `SERIES 5` | returns the numbers 1 to 5 of a column of a table |
//! | `INSERT INTO log VALUES ('a', 1)` | inserts a row; the commit refuses the message `late` |
//! | `TABLE log` | returns the rows of the table |
//! | `COPY log FROM STDIN (FORMAT csv)`, `COPY log TO STDOUT` | copies rows |
//! | `BEGIN`, `COMMIT`, `ROLLBACK`, `SAVEPOINT s`, `ROLLBACK TO s` | control transactions |
//! | `SET name = 'value'`, `SHOW name`, `DEALLOCATE ALL` | as in PostgreSQL |
//! | `NOTICE`, `FAIL`, `PANIC` | sends a notice, fails with all fields, panics |
//! | `SLEEP` | waits for an interrupt |
//! | `DECLARE c CURSOR`, `FETCH 2 FROM c` | a cursor of numbers |

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pyralog_pgwire::session::{
    Batch, Column, ColumnSource, CommandTag, Execution, Login, Prepared, SessionEvent, Timeouts,
    TransactionStatus,
};
use pyralog_pgwire::{
    Backend, CopyFormat, CsvFormat, Interrupt, Oid, ScramVerifier, Session, SqlError, TextFormat,
    TypeInfo,
};
use pyralog_types::{ColumnType, Datum, ElementType};

pub(crate) type Row = Vec<Datum>;

/// Database of the tests.
#[derive(Debug, Default)]
pub(crate) struct Database {
    pub(crate) rows: Mutex<Vec<Row>>,
    pub(crate) users: BTreeMap<String, ScramVerifier>,
    /// Notified when a commit starts.
    pub(crate) commit_started: tokio::sync::Notify,
    /// Commits wait while a test holds this lock.
    pub(crate) commit_lock: tokio::sync::Mutex<()>,
    pub(crate) open_sessions: AtomicUsize,
}

/// Handle of the database that the server owns.
#[derive(Debug)]
pub(crate) struct Handle(pub(crate) Arc<Database>);

impl Backend for Handle {
    type Session = TestSession;

    async fn find_verifier(&self, user: &str) -> Result<Option<ScramVerifier>, SqlError> {
        Ok(self.0.users.get(user).cloned())
    }

    async fn connect(&self, login: Login, interrupt: Interrupt) -> Result<TestSession, SqlError> {
        if login.database == "missing" {
            return Err(SqlError::new(
                "3D000",
                "database \"missing\" does not exist",
            ));
        }
        let defaults = [
            ("server_version", "15.0 (Pyralog)"),
            ("client_encoding", "UTF8"),
            ("standard_conforming_strings", "on"),
            ("DateStyle", "ISO, MDY"),
            ("TimeZone", "UTC"),
            (
                "is_encrypted",
                if login.is_encrypted { "on" } else { "off" },
            ),
        ];
        let mut settings: BTreeMap<String, String> = defaults
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .into();
        settings.extend(login.settings);
        self.0.open_sessions.fetch_add(1, Ordering::SeqCst);
        Ok(TestSession {
            database: Arc::clone(&self.0),
            interrupt,
            settings,
            status: TransactionStatus::Idle,
            written: Vec::new(),
            savepoint: 0,
            events: Vec::new(),
            cursor: 0,
        })
    }
}

/// Session of a client.
#[derive(Debug)]
pub(crate) struct TestSession {
    database: Arc<Database>,
    interrupt: Interrupt,
    settings: BTreeMap<String, String>,
    status: TransactionStatus,
    /// Rows of the current transaction.
    written: Vec<Row>,
    savepoint: usize,
    events: Vec<SessionEvent>,
    /// Last number of the declared cursor.
    cursor: i32,
}

impl Drop for TestSession {
    fn drop(&mut self) {
        self.database.open_sessions.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Rows that are still to be fetched.
#[derive(Debug)]
pub(crate) enum Cursor {
    Rows(std::vec::IntoIter<Row>),
    Series(std::ops::RangeInclusive<i32>),
}

fn text(text: &str) -> Datum {
    ColumnType::Text.parse(text).unwrap()
}

fn column(name: &str, column_type: ColumnType) -> Column {
    Column {
        name: name.to_owned(),
        type_info: TypeInfo::built_in(column_type).unwrap(),
        source: None,
    }
}

fn log_columns() -> Vec<Column> {
    vec![
        column("message", ColumnType::Text),
        column("number", ColumnType::Int4),
    ]
}

fn series_column() -> Column {
    Column {
        source: Some(ColumnSource {
            table: Oid(16_384),
            number: 1,
        }),
        ..column("n", ColumnType::Int4)
    }
}

fn type_info(name: &str) -> Result<TypeInfo, SqlError> {
    let unknown = || SqlError::new("42704", format!("type \"{name}\" does not exist"));
    if let Some(element) = name.strip_suffix("[]") {
        let element = ElementType::new(type_info(element)?.column_type).ok_or_else(unknown)?;
        return TypeInfo::built_in(ColumnType::Array(element)).ok_or_else(unknown);
    }
    let oid = match name {
        "bool" => 16,
        "bytea" => 17,
        "int8" => 20,
        "int2" => 21,
        "int4" | "int" => 23,
        "text" => 25,
        "float4" => 700,
        "float8" => 701,
        "date" => 1082,
        "time" => 1083,
        "timestamp" => 1114,
        "timestamptz" => 1184,
        "interval" => 1186,
        "numeric" => 1700,
        "uuid" => 2950,
        "jsonb" => 3802,
        _ => return Err(unknown()),
    };
    TypeInfo::from_oid(Oid(oid)).ok_or_else(unknown)
}

/// Statement whose values are parameters or literals.
#[derive(Debug)]
pub(crate) struct Statement {
    sql: String,
    values: Vec<Value>,
}

#[derive(Debug)]
struct Value {
    /// Index of the parameter, or a literal.
    source: Result<usize, Datum>,
    /// Type to which the value is cast.
    type_info: TypeInfo,
}

impl Statement {
    fn values(&self, parameters: &[Datum]) -> Result<Row, SqlError> {
        let value = |value: &Value| match &value.source {
            Ok(index) if parameters[*index].is_null() => Ok(Datum::Null),
            Ok(index) => {
                let parameter = parameters[*index].to_string();
                Ok(value.type_info.column_type.parse(&parameter)?)
            }
            Err(literal) => Ok(literal.clone()),
        };
        self.values.iter().map(value).collect()
    }
}

/// Parses values like `$1::int4` and `'x'::text`. Returns the types of the parameters too.
fn parse_values(
    list: &str,
    declared: &[Option<Oid>],
    default_types: &[&str],
) -> Result<(Vec<Value>, Vec<TypeInfo>), SqlError> {
    let mut parameters = BTreeMap::new();
    let mut values = Vec::new();
    for (position, item) in list.split(", ").enumerate() {
        let default = default_types.get(position).copied().unwrap_or("text");
        let (value, cast) = item.split_once("::").unwrap_or((item, default));
        let type_info = type_info(cast)?;
        let source = match value.strip_prefix('$') {
            Some(number) => {
                let index = number.parse::<usize>().unwrap() - 1;
                let declared = declared.get(index).copied().flatten();
                let declared = declared.and_then(TypeInfo::from_oid);
                parameters.insert(index, declared.unwrap_or_else(|| type_info.clone()));
                Ok(index)
            }
            None if value == "NULL" => Err(Datum::Null),
            None => Err(type_info.column_type.parse(value.trim_matches('\''))?),
        };
        values.push(Value { source, type_info });
    }
    Ok((values, parameters.into_values().collect()))
}

impl TestSession {
    async fn commit(&mut self) -> Result<(), SqlError> {
        self.status = TransactionStatus::Idle;
        let written = std::mem::take(&mut self.written);
        self.database.commit_started.notify_one();
        drop(self.database.commit_lock.lock().await);
        if written.iter().any(|row| row[0] == text("late")) {
            let message = "duplicate key value violates unique constraint \"log_key\"";
            return Err(SqlError::new("23505", message));
        }
        self.database.rows.lock().unwrap().extend(written);
        Ok(())
    }

    async fn control_transaction(&mut self, sql: &str) -> Result<CommandTag, SqlError> {
        let command = match (sql, self.status) {
            ("BEGIN" | "START TRANSACTION", _) => {
                self.status = TransactionStatus::InBlock;
                "BEGIN"
            }
            ("COMMIT", TransactionStatus::InBlock) => {
                self.commit().await?;
                "COMMIT"
            }
            (sql, TransactionStatus::InBlock) if sql.starts_with("SAVEPOINT") => {
                self.savepoint = self.written.len();
                "SAVEPOINT"
            }
            (sql, TransactionStatus::InBlock) if sql.starts_with("RELEASE") => "RELEASE",
            (sql, _) if sql.starts_with("ROLLBACK TO") => {
                self.status = TransactionStatus::InBlock;
                self.written.truncate(self.savepoint);
                "ROLLBACK"
            }
            ("COMMIT" | "ROLLBACK", _) => {
                self.status = TransactionStatus::Idle;
                self.written.clear();
                "ROLLBACK"
            }
            _ => return Err(SqlError::new("25P01", "no transaction is in progress")),
        };
        Ok(CommandTag::new(command))
    }

    fn copy(&self, sql: &str) -> Execution<Cursor> {
        let columns = log_columns();
        let format = match sql.split_once("FORMAT ").map(|(_, format)| format) {
            Some("csv)") => CopyFormat::Csv(CsvFormat::default()),
            Some("binary)") => CopyFormat::Binary,
            _ => CopyFormat::Text(TextFormat::default()),
        };
        if sql.contains("FROM STDIN") {
            let table = "log".to_owned();
            return Execution::CopyIn {
                table,
                columns,
                format,
            };
        }
        Execution::CopyOut {
            cursor: Cursor::Rows(self.rows().into_iter()),
            columns,
            format,
        }
    }

    fn rows(&self) -> Vec<Row> {
        let committed = self.database.rows.lock().unwrap().clone();
        committed.into_iter().chain(self.written.clone()).collect()
    }
}

impl Session for TestSession {
    type Syntax = String;
    type Statement = Statement;
    type Cursor = Cursor;

    fn find_parameter(&self, sql: &str) -> Option<(String, usize)> {
        let position = sql.chars().position(|character| character == '$')?;
        Some(("$1".to_owned(), position + 1))
    }

    fn parse(&mut self, sql: &str) -> Result<Vec<String>, SqlError> {
        let statements = sql.split(';').map(str::trim).filter(|sql| !sql.is_empty());
        let statements: Vec<String> = statements.map(str::to_owned).collect();
        match statements.iter().find(|sql| sql.starts_with("SYNTAX")) {
            Some(_) => Err(SqlError::new("42601", "syntax error").with_position(1)),
            None => Ok(statements),
        }
    }

    async fn prepare(
        &mut self,
        sql: String,
        types: &[Option<Oid>],
    ) -> Result<Prepared<Statement>, SqlError> {
        let mut values = Vec::new();
        let mut parameters = Vec::new();
        let columns = if let Some(list) = sql.strip_prefix("SELECT ") {
            (values, parameters) = parse_values(list, types, &[])?;
            let columns = values.iter().map(|value| Column {
                name: "?column?".to_owned(),
                type_info: value.type_info.clone(),
                source: None,
            });
            Some(columns.collect())
        } else if let Some(list) = sql.strip_prefix("INSERT INTO log VALUES (") {
            let list = list.trim_end_matches(')');
            (values, parameters) = parse_values(list, types, &["text", "int4"])?;
            None
        } else if sql.starts_with("SERIES") || sql.starts_with("FETCH") {
            Some(vec![series_column()])
        } else if sql.starts_with("SHOW") {
            Some(vec![column("setting", ColumnType::Text)])
        } else {
            (sql == "TABLE log").then(log_columns)
        };
        Ok(Prepared {
            statement: Statement { sql, values },
            parameters,
            columns,
        })
    }

    async fn execute(
        &mut self,
        statement: &Statement,
        parameters: Vec<Datum>,
    ) -> Result<Execution<Cursor>, SqlError> {
        let sql = statement.sql.as_str();
        if self.status == TransactionStatus::Failed
            && !sql.starts_with("ROLLBACK")
            && sql != "COMMIT"
        {
            let message =
                "current transaction is aborted, commands ignored until end of transaction block";
            return Err(SqlError::new("25P02", message));
        }
        let rows = |rows: Vec<Row>, command| Execution::Rows {
            cursor: Cursor::Rows(rows.into_iter()),
            tag: CommandTag::with_rows(command, 0),
        };
        let done = |command| Ok(Execution::Complete(CommandTag::new(command)));
        let (word, rest) = sql.split_once(' ').unwrap_or((sql, ""));
        match word {
            "SELECT" => Ok(rows(vec![statement.values(&parameters)?], "SELECT")),
            "TABLE" => Ok(rows(self.rows(), "SELECT")),
            "SERIES" => Ok(Execution::Rows {
                cursor: Cursor::Series(1..=rest.parse().unwrap()),
                tag: CommandTag::with_rows("SELECT", 0),
            }),
            "MOVE" => Ok(Execution::Move {
                portal: rest.to_owned(),
                row_count: 2,
            }),
            "DECLARE" => done("DECLARE CURSOR"),
            "CLOSE" => done("CLOSE CURSOR"),
            "FETCH" => {
                let start = self.cursor + 1;
                self.cursor += 2;
                let series = start..=self.cursor;
                Ok(rows(
                    series.map(|n| vec![Datum::Int4(n)]).collect(),
                    "FETCH",
                ))
            }
            "INSERT" => {
                self.written.push(statement.values(&parameters)?);
                Ok(Execution::Complete(CommandTag::with_rows("INSERT", 1)))
            }
            "COPY" => Ok(self.copy(sql)),
            "SET" => {
                let (name, value) = rest.split_once(" = ").unwrap();
                let value = value.trim_matches('\'').to_owned();
                self.settings.insert(name.to_owned(), value);
                done("SET")
            }
            "SHOW" => {
                let value = self
                    .settings
                    .get(rest)
                    .map_or(Datum::Null, |value| text(value));
                let cursor = Cursor::Rows(vec![vec![value]].into_iter());
                Ok(Execution::Rows {
                    cursor,
                    tag: CommandTag::new("SHOW"),
                })
            }
            "DEALLOCATE" => {
                self.events.push(SessionEvent::Deallocate(None));
                done("DEALLOCATE ALL")
            }
            "NOTICE" => {
                let notice = SqlError::notice("for your information").with_hint("none");
                self.events.push(SessionEvent::Notice(notice));
                done("NOTICE")
            }
            "FAIL" => Err(SqlError::new("23505", "duplicate key")
                .with_detail("Key (message)=(a) already exists.")
                .with_hint("Use another key.")
                .with_position(3)
                .with_table("public", "log")
                .with_column("message")
                .with_constraint("log_key")),
            "PANIC" => panic!("a client asked for it"),
            "SLEEP" => Err(self.interrupt.requested().await),
            _ => self.control_transaction(sql).await.map(Execution::Complete),
        }
    }

    async fn fetch(&mut self, cursor: &mut Cursor, count: usize) -> Result<Batch, SqlError> {
        let rows: Vec<Row> = match cursor {
            Cursor::Rows(rows) => rows.take(count).collect(),
            Cursor::Series(series) => series.take(count).map(|n| vec![Datum::Int4(n)]).collect(),
        };
        let is_last = match cursor {
            Cursor::Rows(rows) => rows.len() == 0,
            Cursor::Series(series) => series.is_empty(),
        };
        Ok(Batch { rows, is_last })
    }

    async fn write_copy(&mut self, rows: Vec<Row>) -> Result<(), SqlError> {
        self.written.extend(rows);
        Ok(())
    }

    async fn finish_copy(&mut self) -> Result<CommandTag, SqlError> {
        let count = u64::try_from(self.written.len()).unwrap();
        Ok(CommandTag::with_rows("COPY", count))
    }

    async fn commit_implicit(&mut self) -> Result<(), SqlError> {
        match self.status {
            TransactionStatus::Idle if !self.written.is_empty() => self.commit().await,
            _ => Ok(()),
        }
    }

    async fn abort(&mut self) {
        match self.status {
            TransactionStatus::Idle => self.written.clear(),
            _ => self.status = TransactionStatus::Failed,
        }
    }

    fn transaction_status(&self) -> TransactionStatus {
        self.status
    }

    fn setting(&self, name: &str) -> Option<Cow<'_, str>> {
        self.settings.get(name).map(Cow::from)
    }

    fn timeouts(&self) -> Timeouts {
        let timeout = |name| {
            let millis = self.settings.get(name)?.parse().ok()?;
            Some(Duration::from_millis(millis))
        };
        Timeouts {
            statement: timeout("statement_timeout"),
            idle_in_transaction: timeout("idle_in_transaction_session_timeout"),
            idle_session: timeout("idle_session_timeout"),
        }
    }

    fn take_events(&mut self) -> Vec<SessionEvent> {
        std::mem::take(&mut self.events)
    }

    fn describe_cursor(&self, name: &str) -> Option<Vec<Column>> {
        (name == "c").then(|| vec![series_column()])
    }
}
