//! Resolves the names and types of a statement, and does so again when its catalogue has changed.

use std::sync::Arc;

use pyralog_pgwire::session::{Column, Prepared};
use pyralog_pgwire::{Oid, SqlError};
use pyralog_sql::catalog::Catalog;
use pyralog_sql::{
    SessionCommand, SqlType, StatementKind, Syntax, TypeModifier, prepare_statement,
};
use pyralog_types::PoolShare;
use pyralog_types::storage::EmptyStorage;

use crate::database::Snapshot;
use crate::statement::{Bound, Statement, StatementParts};
use crate::transaction::Transaction;
use crate::types::{columns, find_type, type_info};

use crate::session::ClientSession;

impl ClientSession {
    /// Resolves names and types.
    pub(crate) fn prepare_statement(
        &mut self,
        syntax: Syntax,
        parameter_types: &[Option<Oid>],
    ) -> Result<Prepared<Statement>, SqlError> {
        let ends_transaction = matches!(
            syntax.session_command(),
            Some(
                SessionCommand::Commit(_)
                    | SessionCommand::Rollback(_)
                    | SessionCommand::RollbackTo(_)
            )
        );
        if !ends_transaction {
            self.check_not_failed()?;
        }
        let types = if parameter_types.is_empty() {
            Vec::new()
        } else {
            let catalog = self.next_catalog()?;
            parameter_types
                .iter()
                .map(|oid| oid.map_or(Ok(SqlType::Unknown), |oid| find_type(oid, &catalog)))
                .collect::<Result<_, _>>()?
        };
        let statement = self.prepare_syntax(syntax, types)?;
        let bound = &statement.0.bound;
        let parameters = bound.statement.parameters().iter();
        let parameters = parameters
            .map(|sql_type| type_info(sql_type, TypeModifier::NONE, &bound.catalog))
            .collect();
        Ok(Prepared {
            columns: self.result_columns(&statement.0),
            parameters,
            statement,
        })
    }

    /// Returns the catalogue that the next statement will see.
    fn next_catalog(&self) -> Result<Arc<Catalog>, SqlError> {
        let transaction = self.transaction.as_ref();
        Ok(match transaction.and_then(Transaction::fixed_snapshot) {
            Some(snapshot) => self.catalog(snapshot),
            None => self.catalog(&self.client.database.snapshot()?),
        })
    }

    /// Binds a statement for the catalogue that it will see.
    pub(crate) fn prepare_syntax(
        &mut self,
        syntax: Syntax,
        parameter_types: Vec<SqlType>,
    ) -> Result<Statement, SqlError> {
        let catalog = self.next_catalog()?;
        let bound = self.bind(&syntax, &parameter_types, &catalog)?;
        Ok(Statement(Arc::new(StatementParts {
            syntax,
            text: Arc::clone(&self.text),
            parameter_types,
            bound,
        })))
    }

    fn bind(
        &mut self,
        syntax: &Syntax,
        types: &[SqlType],
        catalog: &Arc<Catalog>,
    ) -> Result<Bound, SqlError> {
        let (statement, memory) =
            self.with_plan_memory(catalog, &EmptyStorage, |environment, _| {
                prepare_statement(syntax, types, environment)
            })?;
        Ok(Bound {
            columns: statement.columns().unwrap_or_default().into(),
            statement: Arc::new(statement),
            catalog: Arc::clone(catalog),
            search_path: Arc::clone(&self.settings.current.search_path),
            role: self.settings.current.current_role().id,
            cursor_bytes: syntax.reserved_bytes() / 2 + memory.as_ref().map_or(0, PoolShare::bytes),
            _memory: memory.map(Arc::new),
        })
    }

    /// Binds a statement again if the catalogue, the search path or the role has changed.
    pub(crate) fn rebind(
        &mut self,
        statement: &StatementParts,
        snapshot: &Snapshot,
    ) -> Result<Bound, SqlError> {
        let catalog = self.current_catalog(snapshot)?;
        let bound = &statement.bound;
        if bound.holds_for(&catalog, &self.settings.current) {
            return Ok(bound.clone());
        }
        let new = self.bind(&statement.syntax, &statement.parameter_types, &catalog)?;
        let types = |bound: &Bound| {
            let columns = bound.columns.iter();
            columns
                .map(|column| (Arc::clone(&column.name), column.sql_type.clone()))
                .collect::<Vec<_>>()
        };
        let has_same_types = types(bound) == types(&new)
            && bound.statement.parameters() == new.statement.parameters();
        if !has_same_types {
            let message = "cached plan must not change result type";
            // Drivers prepare the statement again if they see this name.
            return Err(SqlError::new("0A000", message).with_routine("RevalidateCachedQuery"));
        }
        Ok(new)
    }

    /// Returns the columns of the rows that a statement returns; `None` if it returns none.
    fn result_columns(&self, statement: &StatementParts) -> Option<Vec<Column>> {
        let bound = &statement.bound;
        match bound.statement.kind() {
            StatementKind::Session(command)
                if !matches!(command, SessionCommand::Explain { .. }) =>
            {
                self.command_columns(command)
            }
            StatementKind::CopyIn(_) => None,
            _ => {
                bound.statement.columns()?;
                Some(columns(&bound.columns, &bound.catalog))
            }
        }
    }
}
