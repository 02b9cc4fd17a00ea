//! Definitions: the statements that change the catalogue, and its rows in the database.
//!
//! ```text
//! statement ─ Change ─▶ Catalog, and its rows in the WriteSet     visible to later statements
//! rows of the database ─ load_catalog ─▶ Catalog                  after others have changed it
//! ```
//!
//! The catalogue is a table of the partition. A statement changes a copy of the [`Catalog`] and
//! writes the rows of what it changed, so definitions are a part of the transaction like other
//! rows. Expressions and queries are stored as text: those of tables with names that hold in the schema
//! of the table, those of views with the schemas of all relations.
//!
//! Dependencies are not stored either: a view depends on a column if its query is not valid without
//! it.
//!
//! A dropped table leaves its rows and index entries behind. Its number is never used again, so
//! nothing finds them.
//!
//! [`Catalog`]: crate::catalog::Catalog

mod alter;
mod alter_column;
mod alter_type;
mod change;
mod column;
mod constraint;
mod create;
mod describe;
mod drop;
mod encoding;
mod index;
mod like;
mod lock;
mod maintenance;
mod name;
mod privilege;
mod reference;
mod role;
mod rows;
mod sequence;
mod text;
mod time_literal;
mod tuning;
mod view;

use pyralog_parser::ast::{CommentTarget, Definition, ObjectKind};
use pyralog_types::{SqlError, SqlState};

use self::change::Change;
use self::create::check_schema_name;
pub use self::describe::{expression_columns, index_column_names, view_relations};
pub(crate) use self::encoding::{PastColumn, PastTable};
pub(crate) use self::maintenance::maintain;
pub use self::rows::{add_temporary, load_catalog};
pub use self::text::typed_default;
use crate::catalog::{Catalog, ColumnPosition, ConstraintKind, ObjectName, Privileges, Relation};
use crate::query::Limits;
use crate::session::Environment;
use crate::statement::StatementResult;
use crate::write::{OnCommit, WriteSet};

/// Returns the tag of a statement.
fn tag(definition: &Definition) -> &'static str {
    match definition {
        Definition::CreateSchema { .. } => "CREATE SCHEMA",
        Definition::CreateTable(_) => "CREATE TABLE",
        Definition::CreateTableAs(_) => "CREATE TABLE AS",
        Definition::CreateIndex(_) => "CREATE INDEX",
        Definition::CreateView(_) => "CREATE VIEW",
        Definition::CreateSequence { .. } => "CREATE SEQUENCE",
        Definition::CreateEnum { .. } => "CREATE TYPE",
        Definition::CreateExtension { .. } => "CREATE EXTENSION",
        Definition::UpdateExtension(_) => "ALTER EXTENSION",
        Definition::AlterTable(alter) => match alter.kind {
            ObjectKind::Index => "ALTER INDEX",
            ObjectKind::View => "ALTER VIEW",
            ObjectKind::Sequence => "ALTER SEQUENCE",
            _ => "ALTER TABLE",
        },
        Definition::AlterSequence(_) => "ALTER SEQUENCE",
        Definition::AlterType(_) => "ALTER TYPE",
        Definition::RenameSchema(..) => "ALTER SCHEMA",
        Definition::Drop(drop) => match drop.kind {
            ObjectKind::Table => "DROP TABLE",
            ObjectKind::Index => "DROP INDEX",
            ObjectKind::View => "DROP VIEW",
            ObjectKind::Sequence => "DROP SEQUENCE",
            ObjectKind::Type => "DROP TYPE",
            ObjectKind::Schema => "DROP SCHEMA",
            ObjectKind::Extension => "DROP EXTENSION",
        },
        Definition::Comment(..) => "COMMENT",
        Definition::Role(statement) => statement.tag(),
    }
}

/// Drops temporary tables with `ON COMMIT DROP`, and what depends on them. A session calls it before the
/// commit.
pub fn drop_on_commit(
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    check_references_on_commit(environment.catalog, writes)?;
    let mut tables = writes.tables_to_drop();
    tables.retain(|id| environment.catalog.table(*id).is_some());
    if tables.is_empty() {
        return Ok(());
    }
    let mut change = Change::new(environment, limits, writes);
    change.drop_with_dependents(tables)?;
    change.finish().map(|_| ())
}

/// Checks that a commit deletes no rows to which others refer that stay.
fn check_references_on_commit(catalog: &Catalog, writes: &WriteSet) -> Result<(), SqlError> {
    let is_cleared = |id| writes.on_commit(id) == Some(OnCommit::DeleteRows);
    for relation in catalog.relations() {
        let Relation::Table(table) = relation else {
            continue;
        };
        let keys = table.constraints.iter();
        let keys = keys.filter_map(|constraint| match &constraint.kind {
            ConstraintKind::ForeignKey(key) => Some(key.referenced_table),
            _ => None,
        });
        let mut parents = keys.filter_map(|id| catalog.table(id));
        if let Some(parent) = parents.find(|parent| is_cleared(parent.id))
            && !is_cleared(table.id)
        {
            let message = "unsupported ON COMMIT and foreign key combination";
            let detail = format!(
                "Table \"{}\" references \"{}\", but they do not have the same ON COMMIT setting.",
                table.name, parent.name
            );
            let error = SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message);
            return Err(error.with_detail(detail));
        }
    }
    Ok(())
}

/// Drops all temporary objects: `DISCARD TEMP`.
pub fn discard_temporary(
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    let mut change = Change::new(environment, limits, writes);
    let relations = change.catalog.relations().map(Relation::id);
    let relations: Vec<_> = relations.filter(|id| id.is_temporary()).collect();
    for relation in relations {
        change.remove_relation(relation)?;
    }
    change.finish().map(|_| ())
}

/// Executes a statement that changes the catalogue.
pub(crate) fn define(
    definition: &Definition,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<StatementResult, SqlError> {
    let mut change = Change::new(environment, limits, writes);
    let mut result = StatementResult::new(tag(definition), None);
    match definition {
        Definition::CreateSchema {
            name,
            is_optional,
            owner,
        } => change.create_schema(name.as_ref(), *is_optional, owner.as_ref())?,
        Definition::CreateTable(table) => change.create_table(table)?,
        Definition::CreateTableAs(table) => {
            if let Some(count) = change.create_table_as(table)? {
                result = StatementResult::new("SELECT", Some(count));
            }
        }
        Definition::CreateIndex(index) => change.create_index(index)?,
        Definition::CreateView(view) => change.create_view(view)?,
        Definition::CreateSequence {
            name,
            is_optional,
            options,
        } => change.create_sequence(name, *is_optional, options)?,
        Definition::CreateEnum { name, labels } => change.create_enum(name, labels)?,
        Definition::CreateExtension { name, is_optional } => {
            if **name != *"plpgsql" {
                let message = format!("extension \"{name}\" is not available");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            let message = format!("extension \"{name}\" already exists");
            if !is_optional {
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
            }
            change.notice(format!("{message}, skipping"));
        }
        Definition::UpdateExtension(name) => {
            let name = ObjectName {
                schema: None,
                name: name.clone(),
            };
            change.resolve(ObjectKind::Extension, &name)?;
        }
        Definition::AlterTable(alter) => change.alter_table(alter)?,
        Definition::AlterSequence(alter) => change.alter_sequence(alter)?,
        Definition::AlterType(alter) => change.alter_type(alter)?,
        Definition::RenameSchema(name, new) => {
            change.rename_schema(name, new)?;
            change.follow_renames()?;
        }
        Definition::Drop(drop) => change.drop_objects(drop)?,
        Definition::Comment(target, comment) => change.comment(target, comment.as_deref())?,
        Definition::Role(statement) => change.change_role(statement)?,
    }
    result.notices = change.finish()?;
    Ok(result)
}

impl Change<'_> {
    fn rename_schema(
        &mut self,
        name: &crate::catalog::Name,
        new: &crate::catalog::Name,
    ) -> Result<(), SqlError> {
        let mut schema = self.find_schema(name)?.clone();
        let id = schema.id;
        if id.is_temporary() {
            return Err(SqlError::unsupported("a new name of a temporary schema"));
        }
        self.check_owner(id)?;
        self.check_database(Privileges::CREATE)?;
        check_schema_name(new)?;
        if new == name {
            return Err(crate::catalog::CatalogError::DuplicateSchema(new.clone()).into());
        }
        schema.name = new.clone();
        self.put_schema(schema)?;
        // The schemas of records contain the name.
        for table in self.tables() {
            if table.schema == id {
                self.put_relation(Relation::Table(table))?;
            }
        }
        Ok(())
    }

    fn comment(&mut self, target: &CommentTarget, comment: Option<&str>) -> Result<(), SqlError> {
        let comment = comment.filter(|comment| !comment.is_empty());
        match target {
            CommentTarget::Object(kind, name) => {
                let is_relation = !matches!(
                    kind,
                    ObjectKind::Schema | ObjectKind::Type | ObjectKind::Extension
                );
                if is_relation && self.find(name).is_none() {
                    return Err(self.missing_relation(name));
                }
                let (id, _) = self.resolve(*kind, name)?;
                self.check_owner(id)?;
                let is_row_key = self
                    .catalog
                    .table(id)
                    .is_some_and(|table| table.id != id && table.index(id).is_none());
                self.set_comment(
                    id,
                    is_row_key.then_some(ColumnPosition::KEY_INDEX_COMMENT),
                    comment,
                )
            }
            CommentTarget::Column(table, column) => {
                let (id, found) = self.require(table)?;
                self.check_owner(id)?;
                let position = match &found {
                    _ if id != found.id() => {
                        let message = format!("cannot set comment on relation \"{}\"", table.name);
                        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                    }
                    Relation::Table(table) => table.find_column(column).map(|found| found.0),
                    Relation::View(view) => {
                        let found = view.columns.iter().position(|name| name == column);
                        let found = found.and_then(|found| u16::try_from(found).ok());
                        found.map(ColumnPosition::new)
                    }
                    Relation::Sequence(_) => None,
                };
                let position = position.ok_or_else(|| {
                    let message = format!(
                        "column \"{column}\" of relation \"{}\" does not exist",
                        found.name()
                    );
                    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
                })?;
                self.set_comment(id, Some(position), comment)
            }
            CommentTarget::Constraint(name, table) => {
                let (id, found) = self.require(table)?;
                self.check_owner(id)?;
                let constraint = match &found {
                    Relation::Table(table) => {
                        let mut constraints = table.constraints.iter();
                        constraints.find(|constraint| constraint.name == *name)
                    }
                    _ => None,
                };
                let constraint = constraint.ok_or_else(|| {
                    let message = format!(
                        "constraint \"{name}\" for table \"{}\" does not exist",
                        found.name()
                    );
                    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
                })?;
                self.set_comment(constraint.id, None, comment)
            }
        }
    }
}
