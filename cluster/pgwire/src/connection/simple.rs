//! Simple protocol: a string of statements, with results in the text format.
//!
//! The whole string is one implicit transaction. The last statement is reported as complete
//! only after the commit.

use pgwire::messages::PgWireBackendMessage;
use pgwire::messages::response::EmptyQueryResponse;

use super::rows::ResultColumns;
use super::{Connection, deadline_after, supervise};
use crate::error::SqlError;
use crate::session::{Execution, Session};
use crate::stream::Failure;

impl<S: Session> Connection<'_, S> {
    pub(super) async fn on_query(&mut self, query: &str) -> Result<(), Failure> {
        self.statements.remove("");
        self.portals.remove("");
        if let Err(failure) = self.run_statements(query).await {
            self.report(failure).await?;
        }
        self.send_ready().await
    }

    async fn run_statements(&mut self, query: &str) -> Result<(), Failure> {
        self.begin()?;
        let statements = self.session.parse(query)?;
        let mut left = statements.len();
        if left == 0 {
            return self.stream.put(&PgWireBackendMessage::EmptyQueryResponse(
                EmptyQueryResponse::new(),
            ));
        }
        for syntax in statements {
            // Each statement has its own timeout, but a cancel request is for all of them.
            self.interrupt.clear_timeout();
            self.interrupt.check()?;
            let deadline = deadline_after(self.session.timeouts().statement);
            let prepare = self.session.prepare(syntax, &[]);
            let prepared = supervise(&self.interrupt, deadline, prepare).await;
            let has_parameters = match &prepared {
                Ok(prepared) => !prepared.parameters.is_empty(),
                // Its type cannot be determined.
                Err(error) => error.code() == "42P18",
            };
            if has_parameters && let Some((name, position)) = self.session.find_parameter(query) {
                let error = SqlError::new("42P02", format!("there is no parameter {name}"));
                return Err(error.with_position(position).into());
            }
            let prepared = prepared?;
            if left == 1 {
                self.session.on_last_statement();
            }
            let execute = self.session.execute(&prepared.statement, Vec::new());
            let execution = supervise(&self.interrupt, deadline, execute).await?;
            let tag = match execution {
                Execution::Complete(tag) => tag,
                Execution::Rows { mut cursor, tag } => {
                    let columns = prepared.columns.as_deref().unwrap_or_default();
                    let columns = ResultColumns::new(columns, &[], self.session.time_zone())?;
                    self.put_events()?;
                    self.stream.put(&columns.description())?;
                    let fetched = self
                        .send_rows(&mut cursor, &columns, None, deadline)
                        .await?;
                    fetched.tag(tag)
                }
                Execution::Move { portal, row_count } => {
                    self.skip_rows(portal, row_count, deadline).await?
                }
                Execution::CopyOut {
                    cursor,
                    columns,
                    format,
                } => self.copy_out(cursor, &columns, &format, deadline).await?,
                Execution::CopyIn {
                    table,
                    columns,
                    format,
                } => self.copy_in(table, columns, format, deadline).await?,
            };
            left -= 1;
            if left == 0 {
                let commit = self.session.commit_implicit();
                supervise(&self.interrupt, deadline, commit).await?;
            }
            self.put_complete(tag)?;
            if left > 0 {
                self.stream.flush_if_large().await?;
                tokio::task::consume_budget().await;
            }
        }
        Ok(())
    }
}
