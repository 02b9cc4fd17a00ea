//! Choice of the engine for a query.
//!
//! A query begins in the row engine. If it has read many rows before it can return its first ones, it
//! begins again in the columnar engine, as far as that can run it. So small queries pay nothing, and no
//! estimate is needed. The setting `pyralog.engine` chooses one engine.

use std::sync::Arc;

use pyralog_pgwire::SqlError;
use pyralog_query::{Failure, Rows, estimate_read_rows};
use pyralog_sql::columnar::ColumnarQuery;
use pyralog_sql::query::{Limits, Portal};
use pyralog_sql::{IsolationLevel, SqlType, StatementKind, Syntax};
use pyralog_types::{Datum, SqlState};
use tokio::task::block_in_place;

use crate::cursor::OpenQuery;
use crate::session::ClientSession;
use crate::statement::Statement;

/// Setting that chooses the engine.
pub(crate) const SETTING: &str = "pyralog.engine";
/// Values of the setting.
pub(crate) const ENGINES: &[&str] = &["auto", "row", "datafusion"];

/// Work after which a query may begin again in the columnar engine. Too low: short queries run twice.
/// Too high: long ones lose more time.
const ROW_WORK_MAX: usize = 50_000;

/// Query that the columnar engine may run.
pub(crate) struct Candidate {
    statement: Statement,
    parameters: Vec<Datum>,
    /// Set if the row engine does not try first.
    is_forced: bool,
}

impl ClientSession {
    /// Returns what the columnar engine needs to run a query later; `None` if only the row engine can
    /// run it.
    pub(crate) fn candidate(
        &mut self,
        statement: &Statement,
        parameters: &[Datum],
    ) -> Option<Candidate> {
        let is_repeatable = matches!(statement.0.bound.statement.kind(),
            StatementKind::Query(query) if query.is_repeatable());
        if !is_repeatable {
            return None;
        }
        let is_forced = self.forced_engine()?;
        Some(Candidate {
            statement: statement.clone(),
            parameters: parameters.to_vec(),
            is_forced,
        })
    }

    /// Runs a query in the columnar engine, unless it cannot. The rows are complete then.
    pub(crate) fn run_columnar(
        &mut self,
        query: &OpenQuery,
        candidate: &Candidate,
    ) -> Result<Option<Portal>, SqlError> {
        let parts = &candidate.statement.0;
        let types = parts.bound.statement.parameters();
        let rows = &query.snapshot.rows;
        let prepared = self.with_environment(&query.catalog, rows, |environment, _| {
            ColumnarQuery::prepare(&parts.syntax, types, &candidate.parameters, environment)
        });
        // After an error, the row engine has to find it, too.
        let Ok(Some(prepared)) = prepared else {
            return Ok(None);
        };
        let database = self.client.database.clone();
        let Some(engine) = database.query_engine() else {
            return Ok(None);
        };
        let distribution = self.distribution(&query.snapshot);
        let rows: Rows = Arc::new(rows.for_columnar_engine());
        let interrupt = &self.client.interrupt;
        let mut check = || {
            let checked = interrupt.check();
            checked.map_err(|error| {
                pyralog_types::SqlError::new(SqlState::QUERY_CANCELED, error.message())
            })
        };
        let mut sources = Vec::new();
        for relation in prepared.relations() {
            match block_in_place(|| engine.run(relation, &rows, distribution.clone(), &mut check)) {
                Ok(source) => sources.push(source),
                Err(Failure::Unsupported) => return Ok(None),
                Err(Failure::Canceled(error)) => {
                    interrupt.check()?;
                    return Err(error.into());
                }
            }
        }
        if let Some(distribution) = distribution {
            self.report_tasks(&distribution);
        }
        Ok(Some(prepared.open(sources, self.client.limits())))
    }
}

impl ClientSession {
    /// Returns the line that `EXPLAIN` adds if the columnar engine runs the query.
    #[expect(
        clippy::cast_precision_loss,
        reason = "it is compared with an estimate"
    )]
    pub(crate) fn explain_engine(
        &mut self,
        query: &OpenQuery,
        explained: &Syntax,
        parameters: (&[SqlType], &[Datum]),
    ) -> Option<&'static str> {
        let is_forced = self.forced_engine()?;
        let rows = &query.snapshot.rows;
        let prepared = self.with_environment(&query.catalog, rows, |environment, _| {
            ColumnarQuery::prepare(explained, parameters.0, parameters.1, environment)
        });
        let prepared = prepared.ok()??;
        let rows: Rows = Arc::new(rows.for_columnar_engine());
        let relations = prepared.relations().iter();
        let read = relations.map(|relation| estimate_read_rows(relation, &rows));
        let read: f64 = read.sum::<Result<_, _>>().ok()?;
        (is_forced || read >= ROW_WORK_MAX as f64).then_some("Engine: DataFusion")
    }

    /// Reports whether the columnar engine must run queries that it can run; `None` if it runs none.
    /// It sees no changes of the transaction, and records no reads.
    fn forced_engine(&mut self) -> Option<bool> {
        let engine = self.settings.current.get(SETTING);
        let is_forced = match engine.as_deref() {
            Some("row") => return None,
            engine => engine == Some("datafusion"),
        };
        let transaction = self.begin();
        let is_possible =
            transaction.writes.is_empty() && transaction.isolation != IsolationLevel::Serializable;
        is_possible.then_some(is_forced)
    }
}

impl Candidate {
    /// Starts the query in the row engine, with all limits.
    pub(crate) fn restart(self, limits: Limits) -> Result<Portal, SqlError> {
        match self.statement.0.bound.statement.kind() {
            StatementKind::Query(query) => Ok(query.open(self.parameters, limits)),
            _ => Err(SqlError::new("XX000", "this statement is no query")),
        }
    }

    /// Returns the maximum work of the first attempt of the row engine.
    pub(crate) fn first_work_units(&self) -> usize {
        if self.is_forced { 0 } else { ROW_WORK_MAX }
    }
}
