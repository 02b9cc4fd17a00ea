//! Backend of the protocol that returns what clients send.
//!
//! | statement | effect |
//! |---|---|
//! | `BEGIN`, `COMMIT`, `ROLLBACK` | control the transaction |
//! | `COPY csv 25 23` | `COPY … FROM STDIN` in this format, with columns of the types with these OIDs |
//! | `TABLE text` | `COPY … TO STDOUT` of the rows that were copied |
//! | `FAIL` | fails |
//! | others | return the parameters in three rows |

use std::borrow::Cow;

use pyralog_pgwire::session::{
    Batch, Column, CommandTag, Execution, Login, Prepared, TransactionStatus,
};
use pyralog_pgwire::{
    Backend, CopyFormat, CsvFormat, Interrupt, Oid, ScramVerifier, Session, SqlError, TextFormat,
    TypeInfo,
};
use pyralog_types::Datum;

/// Maximum number of copied rows that a session remembers.
const ROW_COUNT_MAX: usize = 100;

const TEXT: Oid = Oid(25);

pub(crate) struct Echo;

pub(crate) struct EchoSession {
    status: TransactionStatus,
    /// Columns and rows of the last `COPY`.
    columns: Vec<Column>,
    rows: Vec<Vec<Datum>>,
    copied: u64,
}

/// Rows that are still to be fetched.
pub(crate) struct Rows(std::vec::IntoIter<Vec<Datum>>);

impl Backend for Echo {
    type Session = EchoSession;

    async fn find_verifier(&self, _user: &str) -> Result<Option<ScramVerifier>, SqlError> {
        Ok(None)
    }

    async fn connect(&self, _login: Login, _: Interrupt) -> Result<EchoSession, SqlError> {
        Ok(EchoSession {
            status: TransactionStatus::Idle,
            columns: Vec::new(),
            rows: Vec::new(),
            copied: 0,
        })
    }
}

fn columns(types: impl IntoIterator<Item = TypeInfo>) -> Vec<Column> {
    let columns = types.into_iter().map(|type_info| Column {
        name: "echo".to_owned(),
        type_info,
        source: None,
    });
    columns.collect()
}

/// Reads the format and the columns of a `COPY`.
fn copy_parts(text: &str) -> (CopyFormat, Vec<Column>) {
    let mut words = text.split(' ').skip(1);
    let format = match words.next() {
        Some("csv") => CopyFormat::Csv(CsvFormat::default()),
        Some("binary") => CopyFormat::Binary,
        _ => CopyFormat::Text(TextFormat::default()),
    };
    let types = words.filter_map(|word| TypeInfo::from_oid(Oid(word.parse().ok()?)));
    (format, columns(types))
}

impl Session for EchoSession {
    type Syntax = String;
    type Statement = String;
    type Cursor = Rows;

    fn find_parameter(&self, sql: &str) -> Option<(String, usize)> {
        let position = sql.chars().position(|character| character == '$')?;
        Some(("$1".to_owned(), position + 1))
    }

    fn parse(&mut self, sql: &str) -> Result<Vec<String>, SqlError> {
        let statements = sql.split(';').map(str::trim);
        let statements = statements.filter(|statement| !statement.is_empty());
        Ok(statements.map(str::to_owned).collect())
    }

    async fn prepare(
        &mut self,
        statement: String,
        types: &[Option<Oid>],
    ) -> Result<Prepared<String>, SqlError> {
        let text = TypeInfo::from_oid(TEXT).expect("text is built in");
        let known = |oid: &Option<Oid>| oid.and_then(TypeInfo::from_oid);
        let types = types
            .iter()
            .map(|oid| known(oid).unwrap_or_else(|| text.clone()));
        let parameters: Vec<TypeInfo> = types.collect();
        let word = statement.split(' ').next().unwrap_or_default();
        let has_rows = !["BEGIN", "COMMIT", "ROLLBACK", "COPY", "TABLE"].contains(&word);
        Ok(Prepared {
            columns: has_rows.then(|| columns(parameters.clone())),
            parameters,
            statement,
        })
    }

    async fn execute(
        &mut self,
        statement: &String,
        parameters: Vec<Datum>,
    ) -> Result<Execution<Rows>, SqlError> {
        let word = statement.split(' ').next().unwrap_or_default();
        self.status = match word {
            "BEGIN" => TransactionStatus::InBlock,
            "COMMIT" | "ROLLBACK" => TransactionStatus::Idle,
            _ => self.status,
        };
        match word {
            "BEGIN" => Ok(Execution::Complete(CommandTag::new("BEGIN"))),
            "COMMIT" | "ROLLBACK" => Ok(Execution::Complete(CommandTag::new("COMMIT"))),
            "FAIL" => Err(SqlError::new("22000", "the client wanted it").with_position(1)),
            "COPY" => {
                let (format, columns) = copy_parts(statement);
                self.columns.clone_from(&columns);
                self.rows.clear();
                Ok(Execution::CopyIn {
                    table: "echo".to_owned(),
                    columns,
                    format,
                })
            }
            "TABLE" => {
                let (format, _) = copy_parts(statement);
                Ok(Execution::CopyOut {
                    cursor: Rows(self.rows.clone().into_iter()),
                    columns: self.columns.clone(),
                    format,
                })
            }
            _ => Ok(Execution::Rows {
                cursor: Rows(vec![parameters; 3].into_iter()),
                tag: CommandTag::with_rows("SELECT", 0),
            }),
        }
    }

    async fn fetch(&mut self, cursor: &mut Rows, count: usize) -> Result<Batch, SqlError> {
        Ok(Batch {
            rows: cursor.0.by_ref().take(count).collect(),
            is_last: cursor.0.len() == 0,
        })
    }

    async fn write_copy(&mut self, rows: Vec<Vec<Datum>>) -> Result<(), SqlError> {
        self.copied += rows.len() as u64;
        self.rows.extend(rows);
        self.rows.truncate(ROW_COUNT_MAX);
        Ok(())
    }

    async fn finish_copy(&mut self) -> Result<CommandTag, SqlError> {
        Ok(CommandTag::with_rows("COPY", self.copied))
    }

    async fn commit_implicit(&mut self) -> Result<(), SqlError> {
        Ok(())
    }

    async fn abort(&mut self) {
        if self.status != TransactionStatus::Idle {
            self.status = TransactionStatus::Failed;
        }
    }

    fn transaction_status(&self) -> TransactionStatus {
        self.status
    }

    fn setting(&self, name: &str) -> Option<Cow<'_, str>> {
        (name == "client_encoding").then_some(Cow::Borrowed("UTF8"))
    }
}
