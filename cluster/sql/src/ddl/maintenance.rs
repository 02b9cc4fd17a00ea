//! `VACUUM`, `ANALYZE`, `REINDEX`, `CLUSTER` and `CHECKPOINT`.
//!
//! The store compacts itself and the optimizer has no statistics, so these statements only check their objects.

use pyralog_parser::ast::{Maintenance, ObjectKind, ReindexTarget, VacuumTarget};
use pyralog_types::{SqlError, SqlState};

use super::alter::unknown_column;
use super::change::Change;
use super::tuning::check_cluster_index;
use crate::catalog::{ObjectId, ObjectName};
use crate::privilege::forbidden;
use crate::query::Limits;
use crate::session::Environment;
use crate::statement::StatementResult;
use crate::write::WriteSet;

/// Executes a maintenance statement.
pub(crate) fn maintain(
    statement: &Maintenance,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<StatementResult, SqlError> {
    let mut change = Change::new(environment, limits, writes);
    match statement {
        Maintenance::Vacuum(targets) | Maintenance::Analyze(targets) => {
            targets
                .iter()
                .try_for_each(|target| change.check_vacuum(target))?;
        }
        Maintenance::Reindex { target, .. } => change.check_reindex(target)?,
        Maintenance::Cluster(table, index) => {
            let table = change.table(change.find_maintained(ObjectKind::Table, table)?)?;
            check_cluster_index(&table, index)?;
        }
        Maintenance::Checkpoint if !change.is_superuser() => {
            return Err(forbidden("must be superuser to do CHECKPOINT"));
        }
        Maintenance::ClusterAll | Maintenance::Checkpoint => {}
    }
    let tag = statement.tag();
    change.notice(format!("{tag} does nothing in this database"));
    Ok(StatementResult {
        notices: change.notices,
        ..StatementResult::new(tag, None)
    })
}

impl Change<'_> {
    /// Finds a table or index, which the current role must own.
    fn find_maintained(&self, kind: ObjectKind, name: &ObjectName) -> Result<ObjectId, SqlError> {
        self.require(name)?;
        let (id, _) = self.resolve(kind, name)?;
        self.check_owner(id)?;
        Ok(id)
    }

    fn check_vacuum(&mut self, target: &VacuumTarget) -> Result<(), SqlError> {
        let name = &target.table;
        if self.is_system_relation(name) && target.columns.is_empty() {
            return Ok(());
        }
        let (id, _) = self.require(name)?;
        let is_owner = [id, ObjectId::DATABASE]
            .iter()
            .any(|object| self.catalog.is_owner(self.role(), *object));
        let Some(table) = self
            .catalog
            .table(id)
            .filter(|table| table.id == id && is_owner)
        else {
            self.warn(
                SqlState::WARNING,
                format!("skipping \"{}\": it is not a table of this role", name.name),
            );
            return Ok(());
        };
        for (index, column) in target.columns.iter().enumerate() {
            table
                .find_column(column)
                .ok_or_else(|| unknown_column(table, column))?;
            if target.columns[..index].contains(column) {
                let message = format!(
                    "column \"{column}\" of relation \"{}\" appears more than once",
                    table.name
                );
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
            }
        }
        Ok(())
    }

    fn check_reindex(&self, target: &ReindexTarget) -> Result<(), SqlError> {
        match target {
            ReindexTarget::Index(name) => self.find_maintained(ObjectKind::Index, name).map(|_| ()),
            ReindexTarget::Table(name) => self.find_maintained(ObjectKind::Table, name).map(|_| ()),
            ReindexTarget::Schema(name) => self.check_owner(self.find_schema(name)?.id),
            ReindexTarget::Database(name) | ReindexTarget::System(name) => {
                if **name != *self.base_environment().session.database_name() {
                    return Err(SqlError::unsupported("REINDEX of another database"));
                }
                self.check_owner(ObjectId::DATABASE)
            }
        }
    }
}
