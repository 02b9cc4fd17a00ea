//! Executes a prepared statement: opens a query and fetches its rows, or passes on a write or a command.

use std::sync::Arc;

use pyralog_pgwire::SqlError;
use pyralog_pgwire::session::{Batch, CommandTag, Execution, SessionEvent};
use pyralog_sql::query::Prepared as PreparedQuery;
use pyralog_sql::{SessionCommand, StatementKind, Syntax};
use pyralog_types::size::row_bytes;
use pyralog_types::storage::{EmptyStorage, Storage};
use pyralog_types::{Datum, SqlState};

use crate::copy::copy_format;
use crate::cursor::{Cursor, CursorRows, OpenQuery, rows_bytes};
use crate::database::Snapshot;
use crate::large_read::Candidate;
use crate::locking::CursorWrites;
use crate::statement::Statement;
use crate::types::{columns, convert_parameters, convert_row};

use crate::session::{ClientSession, CopyInput};
use crate::write::Input;

/// Memory of a batch of rows. Too low: more batches. Too high: clients that read slowly take more
/// memory.
const BATCH_BYTES: usize = 1 << 20;

/// Reports whether a statement reads rows or the catalogue.
fn reads_database(syntax: &Syntax) -> bool {
    !matches!(
        syntax.session_command(),
        Some(
            SessionCommand::Begin(..)
                | SessionCommand::Commit(_)
                | SessionCommand::Rollback(_)
                | SessionCommand::Savepoint(_)
                | SessionCommand::Release(_)
                | SessionCommand::RollbackTo(_)
                | SessionCommand::SetTransaction(_)
                | SessionCommand::Show(_)
                | SessionCommand::Fetch { .. }
                | SessionCommand::Close(_)
        )
    )
}

impl ClientSession {
    /// Executes a statement of the client.
    pub(crate) async fn execute_statement(
        &mut self,
        statement: &Statement,
        mut parameters: Vec<Datum>,
    ) -> Result<Execution<Cursor>, SqlError> {
        let is_last = std::mem::take(&mut self.is_last_statement);
        self.catch_up_for(&statement.0.syntax).await?;
        let bound = &statement.0.bound;
        if !parameters.is_empty() {
            let types = bound.statement.parameters();
            self.with_environment(&bound.catalog, &EmptyStorage, |environment, _| {
                convert_parameters(&mut parameters, types, environment)
            })?;
        }
        if let StatementKind::Session(command) = statement.0.bound.statement.kind() {
            return Box::pin(self.execute_command(statement, command, parameters)).await;
        }
        self.check_not_failed()?;
        if let Some(name) = statement.0.syntax.standalone_name() {
            self.check_no_block(name)?;
        }
        let is_first = self.transaction.is_none();
        let is_definition = matches!(bound.statement.kind(), StatementKind::Definition);
        let is_write = is_definition || matches!(bound.statement.kind(), StatementKind::Write);
        if is_first && is_last && is_write && bound.catalog.is_shared() {
            return Box::pin(self.execute_and_commit(statement, parameters)).await;
        }
        let definition = (is_first && is_definition).then(|| statement.clone());
        self.begin().only_definition = definition;
        self.dispatch(statement, parameters).await
    }

    /// Executes a statement that is not a command of the session.
    pub(crate) async fn dispatch(
        &mut self,
        statement: &Statement,
        parameters: Vec<Datum>,
    ) -> Result<Execution<Cursor>, SqlError> {
        let (snapshot, bound) = self.lock_and_bind(statement).await?;
        match bound.statement.kind() {
            StatementKind::Query(query) => {
                let candidate = self.candidate(statement, &parameters);
                let query =
                    self.open(query, bound.cursor_bytes, parameters, snapshot, candidate)?;
                Ok(Execution::Rows {
                    cursor: Cursor(CursorRows::Query(Box::new(query))),
                    tag: CommandTag::with_rows("SELECT", 0),
                })
            }
            StatementKind::CopyIn(command) => {
                let SessionCommand::Copy(copy) = command else {
                    return Err(SqlError::new("XX000", "this is not a COPY"));
                };
                let format = copy_format(copy)?;
                self.copy = Some(CopyInput {
                    statement: statement.clone(),
                    row_count: 0,
                });
                let pyralog_sql::CopySource::Table(table, _) = &copy.source else {
                    return Err(SqlError::new("XX000", "this COPY has no table"));
                };
                Ok(Execution::CopyIn {
                    table: table.name.to_string(),
                    columns: columns(&bound.columns, &bound.catalog),
                    format,
                })
            }
            StatementKind::Write | StatementKind::Definition => {
                let mut result =
                    Box::pin(self.write(statement, Input::Parameters(parameters))).await?;
                let notices = result.notices.into_iter();
                self.events
                    .extend(notices.map(|notice| SessionEvent::Notice(notice.into())));
                let tag = CommandTag {
                    command: result.tag.name,
                    row_count: result.tag.row_count.map(|count| count as u64),
                };
                if bound.statement.columns().is_none() {
                    return Ok(Execution::Complete(tag));
                }
                let mut memory = self.client.memory.reserve(rows_bytes(&result.rows))?;
                self.with_environment(&bound.catalog, &snapshot.rows, |environment, _| {
                    let mut rows = result.rows.iter_mut();
                    rows.try_for_each(|row| {
                        convert_row(row, &bound.columns, &mut memory, environment)
                    })
                })?;
                Ok(Execution::Rows {
                    cursor: Cursor::reserved(result.rows, memory),
                    tag,
                })
            }
            StatementKind::Session(_) => {
                Err(SqlError::new("XX000", "the session executes this command"))
            }
        }
    }

    /// Starts a query. Its rows are those of the snapshot and of the transaction, as they are now.
    pub(crate) fn open(
        &mut self,
        query: &PreparedQuery,
        cursor_bytes: usize,
        parameters: Vec<Datum>,
        snapshot: Arc<Snapshot>,
        candidate: Option<Candidate>,
    ) -> Result<OpenQuery, SqlError> {
        let memory = self.client.memory.reserve(cursor_bytes)?;
        let mut limits = self.client.limits();
        if let Some(candidate) = &candidate {
            limits.work_units = candidate.first_work_units();
        }
        let catalog = self.catalog(&snapshot);
        let text_memory = self.client.memory.share();
        let transaction = self.begin();
        let writes = &transaction.writes;
        Ok(OpenQuery {
            transaction: transaction.number,
            snapshot,
            catalog,
            writes: writes.has_own_rows().then(|| Arc::clone(writes)),
            portal: query.open(parameters, limits),
            text_memory,
            candidate,
            columns: query.columns().into(),
            _memory: memory,
        })
    }

    /// Returns the next rows of a query.
    pub(crate) fn fetch_rows(
        &mut self,
        cursor: &mut Cursor,
        row_count_max: usize,
    ) -> Result<Batch, SqlError> {
        let query = match &mut cursor.0 {
            CursorRows::Ready { rows, .. } => {
                return Ok(Batch {
                    rows: rows.by_ref().take(row_count_max).collect(),
                    is_last: rows.len() == 0,
                });
            }
            CursorRows::Query(query) => query,
        };
        let current = self
            .transaction
            .as_ref()
            .map(|transaction| transaction.number);
        if current != Some(query.transaction) {
            return Err(SqlError::new(
                "34000",
                "the cursor ended with its transaction",
            ));
        }
        let transaction = self.begin();
        transaction.locked.cursor_writes = Some(CursorWrites {
            opened: query.writes.clone(),
            current: Arc::clone(&transaction.writes),
        });
        let batch = self.next_batch(query, row_count_max);
        self.begin().locked.cursor_writes = None;
        let Some(candidate) = query.candidate.take() else {
            return batch;
        };
        let is_long = batch
            .as_ref()
            .is_err_and(|error| error.code() == SqlState::LIMIT_EXCEEDED.code());
        if !is_long {
            let limits = self.client.limits();
            query.portal.set_work_limit(limits.work_units);
            return batch;
        }
        query.portal = match self.run_columnar(query, &candidate)? {
            Some(portal) => {
                self.client.database.monitor().on_large_read();
                portal
            }
            None => candidate.restart(self.client.limits())?,
        };
        self.next_batch(query, row_count_max)
    }

    /// Returns rows of a query, until there are enough of them.
    fn next_batch(
        &mut self,
        query: &mut OpenQuery,
        row_count_max: usize,
    ) -> Result<Batch, SqlError> {
        let OpenQuery {
            snapshot,
            catalog,
            writes,
            portal,
            columns,
            text_memory,
            ..
        } = query;
        text_memory.resize(0)?;
        let merged = writes.as_ref().map(|writes| writes.over(&snapshot.rows));
        let storage: &dyn Storage = match &merged {
            Some(merged) => merged,
            None => &snapshot.rows,
        };
        self.with_environment(catalog, storage, |environment, _| {
            let (mut rows, mut bytes) = (Vec::new(), 0);
            while rows.len() < row_count_max && bytes < BATCH_BYTES {
                let Some(mut row) = portal.next(environment)? else {
                    return Ok(Batch {
                        rows,
                        is_last: true,
                    });
                };
                convert_row(&mut row, columns, text_memory, environment)?;
                bytes += row_bytes(&row);
                rows.push(row);
            }
            Ok(Batch {
                rows,
                is_last: false,
            })
        })
    }

    /// Waits until the rows of this member contain everything that the next statement must see.
    pub(crate) async fn catch_up(&mut self) -> Result<(), SqlError> {
        if !self.is_caught_up {
            let caught_up = self.client.leader.wait_for_read().await;
            caught_up.map_err(|error| self.client.convert_error(error))?;
            self.is_caught_up = true;
        }
        Ok(())
    }

    /// Like [`Self::catch_up`], unless the statement takes no new snapshot.
    pub(crate) async fn catch_up_for(&mut self, syntax: &Syntax) -> Result<(), SqlError> {
        let transaction = self.transaction.as_ref();
        let takes_snapshot = transaction.is_none_or(|transaction| {
            !transaction.is_failed && transaction.fixed_snapshot().is_none()
        });
        if takes_snapshot && reads_database(syntax) {
            self.catch_up().await?;
        }
        Ok(())
    }
}
