//! Runs of queries in the columnar engine.

use std::sync::Arc;

use futures::FutureExt as _;
use futures::future::{BoxFuture, pending, ready};
use pyralog_fixtures::query_database::{Answer, QueryDatabase};
use pyralog_primitives::LeafCount;
use pyralog_query::{Distribution, Failure, Options, QueryEngine, QueryWorkers, Rows};
use pyralog_sql::catalog::Catalog;
use pyralog_sql::columnar::{ColumnarQuery, Relation};
use pyralog_sql::parse_statements;
use pyralog_sql::query::{Limits, ResultColumn, prepare};
use pyralog_types::{SqlError, SqlState};

/// Engine with its directory.
pub(crate) struct Engine {
    engine: Arc<QueryEngine>,
    pub(crate) dir: tempfile::TempDir,
}

impl Engine {
    /// Starts an engine with a number of threads and a maximum of memory.
    pub(crate) fn new(thread_count: usize, memory_bytes_max: usize) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            thread_count,
            memory_bytes_max,
            ..Options::new(dir.path().join("spill"))
        };
        Self {
            engine: Arc::new(QueryEngine::new(options).unwrap()),
            dir,
        }
    }

    /// Starts a query and cancels it.
    pub(crate) fn cancel(&self, text: &str, database: &QueryDatabase, rows: &Rows) {
        let environment = database.environment();
        let syntax = parse_statements(text).unwrap();
        let query = ColumnarQuery::prepare(&syntax[0], &[], &[], &environment).unwrap();
        let query = query.expect("the engine can run the query");
        // The engine asks every 10 ms. By then it has read the tables, and joins them.
        let mut checks = 0..200;
        let check = &mut || match checks.next() {
            Some(_) => Ok(()),
            None => Err(SqlError::new(SqlState::QUERY_CANCELED, "canceled")),
        };
        let result = self.engine.run(&query.relations()[0], rows, None, check);
        assert!(matches!(result, Err(Failure::Canceled(_))));
    }

    /// Runs a query. Returns `None` if the engine leaves it to the row engine.
    pub(crate) fn query(
        &self,
        text: &str,
        database: &QueryDatabase,
        rows: &Rows,
    ) -> Result<Option<Answer>, SqlError> {
        self.query_with(text, database, rows, None)
    }

    /// Returns workers that run their tasks in this engine. The coordinator is the first member.
    pub(crate) fn workers(
        &self,
        members: &[Behavior],
        database: &QueryDatabase,
        rows: &Rows,
    ) -> Arc<Distribution> {
        let workers = TestWorkers {
            members: members.to_vec(),
            engine: Arc::clone(&self.engine),
            catalog: database.catalog.clone(),
            rows: Arc::clone(rows),
        };
        Arc::new(Distribution::new(Box::new(workers), true))
    }

    /// Like [`Self::query`], with workers.
    pub(crate) fn query_with(
        &self,
        text: &str,
        database: &QueryDatabase,
        rows: &Rows,
        workers: Option<&Arc<Distribution>>,
    ) -> Result<Option<Answer>, SqlError> {
        let environment = database.environment();
        let syntax = parse_statements(text)?;
        let Some(query) = ColumnarQuery::prepare(&syntax[0], &[], &[], &environment)? else {
            return Ok(None);
        };
        let mut sources = Vec::new();
        for relation in query.relations() {
            match self
                .engine
                .run(relation, rows, workers.cloned(), &mut || Ok(()))
            {
                Ok(source) => sources.push(source),
                Err(Failure::Unsupported) => return Ok(None),
                Err(Failure::Canceled(error)) => return Err(error),
            }
        }
        let prepared = prepare(text, &[], &environment)?;
        let columns = prepared.columns();
        let mut portal = query.open(sources, Limits::default());
        let mut rows = Vec::new();
        while let Some(row) = portal.next(&environment)? {
            assert_eq!(row.len(), columns.len(), "the plan has other columns");
            let texts = row.iter().zip(columns).map(|(datum, column)| {
                let text = || column.text(datum, &environment);
                (!datum.is_null()).then(text).transpose()
            });
            rows.push(texts.collect::<Result<_, _>>()?);
        }
        let types = columns.iter().map(ResultColumn::type_name).collect();
        Ok(Some(Answer { types, rows }))
    }
}

/// Reaction of a worker to its tasks.
#[derive(Clone, Copy)]
pub(crate) enum Behavior {
    Works,
    Crashes,
    Hangs,
    ReturnsGarbage,
}

struct TestWorkers {
    members: Vec<Behavior>,
    engine: Arc<QueryEngine>,
    catalog: Catalog,
    rows: Rows,
}

impl QueryWorkers for TestWorkers {
    fn count(&self) -> usize {
        self.members.len()
    }

    fn coordinator_index(&self) -> usize {
        0
    }

    fn start_task(&self, index: usize, task: Vec<u8>) -> BoxFuture<'static, Option<Vec<u8>>> {
        let relation = Relation::decode(&task, &self.catalog).unwrap();
        let (engine, rows) = (Arc::clone(&self.engine), Arc::clone(&self.rows));
        match self.members[index] {
            Behavior::Works => async move {
                engine
                    .run_task(relation, rows, LeafCount::new(0))
                    .await
                    .ok()
            }
            .boxed(),
            Behavior::Crashes => ready(None).boxed(),
            Behavior::Hangs => pending().boxed(),
            Behavior::ReturnsGarbage => ready(Some(vec![4, 0, 0, 0, 1, 2, 3, 4])).boxed(),
        }
    }
}

/// Returns the rows of a database for the engine.
pub(crate) fn rows(database: &QueryDatabase) -> Rows {
    Arc::new(database.storage.clone())
}
