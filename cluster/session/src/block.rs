//! Blocks of `DO`.

use std::future::Future;
use std::pin::Pin;

use pyralog_pgwire::SqlError;
use pyralog_pgwire::session::Execution;
use pyralog_sql::{DoBlock, DoStatement, Syntax};
use pyralog_types::Datum;

use crate::session::ClientSession;

/// Rows that a query is asked for at a time. Too low: many calls. Too high: memory.
const BATCH_ROWS_MAX: usize = 1_000;

type Executed<'s> = Pin<Box<dyn Future<Output = Result<(), SqlError>> + Send + 's>>;

impl ClientSession {
    /// Executes a block. If a handler names an error, the changes of the block are rolled back and
    /// the statements of the handler run.
    pub(crate) fn run_block<'s>(&'s mut self, block: &'s DoBlock) -> Executed<'s> {
        Box::pin(async move {
            if block.handlers.is_empty() {
                return self.run_steps(&block.steps).await;
            }
            let point = self.rollback_point();
            let Err(error) = self.run_steps(&block.steps).await else {
                return Ok(());
            };
            let mut handlers = block.handlers.iter();
            let Some(handler) = handlers.find(|handler| handler.handles(error.code())) else {
                return Err(error);
            };
            self.return_to(point);
            self.run_steps(&handler.steps).await
        })
    }

    fn run_steps<'s>(&'s mut self, steps: &'s [DoStatement]) -> Executed<'s> {
        Box::pin(async move {
            for step in steps {
                match step {
                    DoStatement::Run(statement) => {
                        self.run_query(statement).await?;
                    }
                    DoStatement::Block(block) => self.run_block(block).await?,
                    DoStatement::If {
                        branches,
                        otherwise,
                    } => {
                        let mut chosen = otherwise;
                        for (condition, steps) in branches {
                            if self.run_query(condition).await? == Some(Datum::Bool(true)) {
                                chosen = steps;
                                break;
                            }
                        }
                        self.run_steps(chosen).await?;
                    }
                }
            }
            Ok(())
        })
    }

    /// Executes a statement, and returns the first value of its first row.
    async fn run_query(&mut self, syntax: &Syntax) -> Result<Option<Datum>, SqlError> {
        self.pause().await?;
        let statement = self.prepare_syntax(syntax.clone(), Vec::new())?;
        let Execution::Rows { mut cursor, .. } = self.dispatch(&statement, Vec::new()).await?
        else {
            return Ok(None);
        };
        let mut first = None;
        loop {
            let batch = self.fetch_rows(&mut cursor, BATCH_ROWS_MAX)?;
            let value = batch
                .rows
                .into_iter()
                .next()
                .and_then(|row| row.into_iter().next());
            first = first.or(value);
            if batch.is_last {
                return Ok(first);
            }
            self.pause().await?;
        }
    }

    /// Lets other tasks run between short steps, and fails if the statement is canceled.
    async fn pause(&mut self) -> Result<(), SqlError> {
        tokio::task::yield_now().await;
        self.client.interrupt.check()
    }
}
