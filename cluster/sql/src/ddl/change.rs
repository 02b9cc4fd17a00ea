//! Change of the catalogue by one statement.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};

use super::encoding::StoredDefinition;
use super::lock::require_locks;
use super::rows::{RowId, RowKind, ensure_schema, write_definition};
use crate::catalog::{
    Access, Catalog, CatalogError, ColumnPosition, Name, ObjectId, ObjectName, Privileges,
    Relation, Role, SearchPath, SqlSchema, Table, UserType,
};
use crate::query::Limits;
use crate::session::Environment;
use crate::write::{OnCommit, WriteSet, table_schema};

/// Change of the catalogue. It becomes visible to later statements by [`Change::finish`].
pub(super) struct Change<'a> {
    base: &'a Environment<'a>,
    pub(super) catalog: Catalog,
    pub(super) writes: &'a mut WriteSet,
    pub(super) limits: Limits,
    pub(super) notices: Vec<SqlError>,
    /// Path of the session without temporary objects, to which others must not refer.
    permanent_path: SearchPath,
    /// Set if new objects are temporary.
    pub(super) is_temporary: bool,
    /// Set once there is a new object.
    has_new_ids: bool,
}

impl From<CatalogError> for SqlError {
    fn from(error: CatalogError) -> Self {
        let state = match error {
            CatalogError::DuplicateRelation(_) => SqlState::DUPLICATE_TABLE,
            CatalogError::DuplicateType(_) => SqlState::DUPLICATE_OBJECT,
            CatalogError::DuplicateSchema(_) => SqlState::DUPLICATE_SCHEMA,
        };
        Self::new(state, error.to_string())
    }
}

impl<'a> Change<'a> {
    pub(super) fn new(base: &'a Environment<'a>, limits: Limits, writes: &'a mut WriteSet) -> Self {
        Self {
            base,
            permanent_path: SearchPath::new(
                base.search_path
                    .schemas()
                    .iter()
                    .filter(|name| **name != Name::temporary())
                    .cloned()
                    .collect(),
            ),
            catalog: base.catalog.clone(),
            writes,
            limits,
            notices: Vec::new(),
            is_temporary: false,
            has_new_ids: false,
        }
    }

    /// Returns the environment with the changed catalogue, in which new objects find others.
    pub(super) fn environment(&self) -> Environment<'_> {
        Environment {
            search_path: if self.is_temporary {
                self.base.search_path
            } else {
                &self.permanent_path
            },
            catalog: &self.catalog,
            ..*self.base
        }
    }

    /// Returns the environment from before the statement.
    pub(super) fn base_environment(&self) -> &'a Environment<'a> {
        self.base
    }

    /// Splits the change into an environment and the write set.
    pub(super) fn parts(&mut self) -> (Environment<'_>, &mut WriteSet) {
        let environment = Environment {
            catalog: &self.catalog,
            ..*self.base
        };
        (environment, self.writes)
    }

    pub(super) fn notice(&mut self, message: impl Into<String>) {
        self.notices.push(SqlError::new(SqlState::SUCCESS, message));
    }

    pub(super) fn warn(&mut self, state: SqlState, message: impl Into<String>) {
        self.notices.push(SqlError::new(state, message));
    }

    /// Publishes the catalogue, and returns the notices.
    pub(super) fn finish(mut self) -> Result<Vec<SqlError>, SqlError> {
        let next = self.catalog.next_id();
        if self.has_new_ids && self.is_temporary {
            self.writes.set_next_temporary_id(next);
            self.catalog.replace_next_id(self.base.catalog.next_id());
        } else if self.has_new_ids {
            let row = RowId::new(RowKind::NextId, ObjectId::new(0));
            self.write(row, Some(&StoredDefinition::NextId(next.get())))?;
        }
        require_locks(self.base.catalog, &self.catalog, self.writes);
        if let Some(pool) = self.base.session.memory_pool() {
            self.catalog
                .set_memory(pool.reserve(self.catalog.copy_bytes())?);
        }
        self.writes.set_catalog(self.catalog);
        Ok(self.notices)
    }

    /// Takes an id for a new object.
    pub(super) fn allocate_id(&mut self) -> Result<ObjectId, SqlError> {
        if !self.has_new_ids {
            self.has_new_ids = true;
            let next = self.catalog.next_id();
            self.catalog.replace_next_id(if self.is_temporary {
                self.writes.next_temporary_id()
            } else if self.catalog.is_shared() {
                // Validators accept only the next ids.
                next
            } else {
                self.base.session.reserve_object_ids(next)?
            });
        }
        Ok(self.catalog.allocate_id())
    }

    /// Returns the schema for temporary objects. New objects are temporary from now on.
    pub(super) fn temporary_schema(&mut self) -> Result<ObjectId, SqlError> {
        let id = ObjectId::TEMPORARY_SCHEMA;
        self.check_database(Privileges::TEMPORARY)?;
        self.is_temporary = true;
        if self.catalog.schema(id).is_none() {
            let name = Name::temporary();
            self.put_schema(SqlSchema { id, name })?;
            let privileges = Privileges::USAGE | Privileges::CREATE;
            self.put_access(id, Access::for_everyone(privileges))?;
        }
        Ok(id)
    }

    fn write(&mut self, row: RowId, definition: Option<&StoredDefinition>) -> Result<(), SqlError> {
        // Later changes of a row need the version of the snapshot only once.
        write_definition(row, definition, self.base.storage, self.writes)
    }

    /// Adds a relation, or replaces the one with its id.
    pub(super) fn put_relation(&mut self, relation: Relation) -> Result<(), SqlError> {
        let relation = match relation {
            Relation::Table(table) => Relation::Table(Arc::new(self.next_version(&table)?)),
            other => other,
        };
        if let (Some(before), Relation::Table(table)) =
            (self.catalog.table(relation.id()).cloned(), &relation)
        {
            let remaining = part_ids(table);
            for part in part_ids(&before) {
                if !remaining.contains(&part) {
                    self.remove_comments(part)?;
                }
            }
        }
        if self
            .catalog
            .type_in(relation.schema(), relation.name())
            .is_some()
            && !matches!(relation, Relation::Sequence(_))
        {
            return Err(CatalogError::DuplicateType(relation.name().clone()).into());
        }
        if let Relation::Table(table) = &relation {
            self.check_column_types(table)?;
        }
        let is_new = self.catalog.relation(relation.id()).is_none();
        let views = self.adapted_views(&relation)?;
        self.catalog.put_relation(relation.clone())?;
        for view in views {
            self.put_relation(view.into())?;
        }
        if is_new {
            // The sequence of a column belongs to the owner of the table.
            let table = match &relation {
                Relation::Sequence(sequence) => sequence.owner.map(|(table, _)| table),
                _ => None,
            };
            let table = table.filter(|table| self.catalog.table(*table).is_some());
            let owner = table.map(|table| self.catalog.access(table).owner);
            self.set_first_owner(relation.id(), owner.unwrap_or_else(|| self.role()))?;
        }
        let stored = StoredDefinition::of_relation(&relation, &self.catalog);
        self.write(RowId::new(RowKind::Relation, relation.id()), Some(&stored))
    }

    /// Returns a table whose version says whether its records have another schema than before.
    fn next_version(&mut self, table: &Table) -> Result<Table, SqlError> {
        let mut table = table.clone();
        let schema = |table: &Table| {
            let schema = self.catalog.schema(table.schema);
            let name = schema.map_or_else(Name::public, |schema| schema.name.clone());
            table_schema(self.writes.origin(), &name, table)
        };
        if let Some(before) = self.base.catalog.table(table.id) {
            table.version = before.version;
            let old_name = self.base.catalog.schema(before.schema);
            let old_name = old_name.map_or_else(Name::public, |schema| schema.name.clone());
            let old = table_schema(self.writes.origin(), &old_name, before)?;
            if schema(&table)? != old {
                table.version += 1;
            }
        }
        let schema = schema(&table)?;
        ensure_schema(schema, self.base.storage, self.writes)?;
        Ok(table)
    }

    pub(super) fn remove_relation(&mut self, id: ObjectId) -> Result<(), SqlError> {
        if let Some(table) = self.catalog.table(id).cloned() {
            for part in part_ids(&table) {
                self.remove_comments(part)?;
            }
        }
        self.remove_comments(id)?;
        self.remove_access(id)?;
        if id.is_temporary() {
            self.writes.set_on_commit(id, OnCommit::Drop);
        }
        self.catalog.remove_relation(id);
        self.write(RowId::new(RowKind::Relation, id), None)
    }

    pub(super) fn put_schema(&mut self, schema: SqlSchema) -> Result<(), SqlError> {
        let id = RowId::new(RowKind::Schema, schema.id);
        let stored = StoredDefinition::Schema(schema.name.to_string());
        self.catalog.put_schema(schema)?;
        self.write(id, Some(&stored))
    }

    pub(super) fn remove_schema(&mut self, id: ObjectId) -> Result<(), SqlError> {
        self.remove_comments(id)?;
        self.remove_access(id)?;
        self.catalog.remove_schema(id);
        let is_initial = id == ObjectId::PUBLIC_SCHEMA;
        let stored = is_initial.then_some(StoredDefinition::Dropped);
        self.write(RowId::new(RowKind::Schema, id), stored.as_ref())
    }

    pub(super) fn put_type(&mut self, user_type: UserType) -> Result<(), SqlError> {
        // Each table and view has a row type with its name.
        if let Some(relation @ (Relation::Table(_) | Relation::View(_))) =
            self.catalog.relation_in(user_type.schema, &user_type.name)
            && *relation.name() == user_type.name
        {
            return Err(CatalogError::DuplicateType(user_type.name).into());
        }
        let id = RowId::new(RowKind::Type, user_type.id);
        let stored = StoredDefinition::of_type(&user_type);
        let (own, is_new) = (user_type.id, self.catalog.user_type(user_type.id).is_none());
        self.catalog.put_type(user_type)?;
        if is_new {
            self.set_first_owner(own, self.role())?;
        }
        self.write(id, Some(&stored))
    }

    pub(super) fn remove_type(&mut self, id: ObjectId) -> Result<(), SqlError> {
        self.remove_comments(id)?;
        self.remove_access(id)?;
        self.catalog.remove_type(id);
        self.write(RowId::new(RowKind::Type, id), None)
    }

    pub(super) fn put_role(&mut self, role: Role) -> Result<(), SqlError> {
        let id = RowId::new(RowKind::Role, role.id);
        let stored = StoredDefinition::of_role(&role);
        self.catalog.put_role(role);
        self.write(id, Some(&stored))
    }

    pub(super) fn remove_role(&mut self, id: ObjectId) -> Result<(), SqlError> {
        self.catalog.remove_role(id);
        self.write(RowId::new(RowKind::Role, id), None)
    }

    /// Sets the owner of a new object. Those of `postgres` need no row.
    pub(super) fn set_first_owner(
        &mut self,
        id: ObjectId,
        owner: ObjectId,
    ) -> Result<(), SqlError> {
        if owner == ObjectId::SUPERUSER {
            return Ok(());
        }
        self.put_access(id, Access::of(owner))
    }

    /// Sets the owner and the privileges of an object.
    pub(super) fn put_access(&mut self, id: ObjectId, access: Access) -> Result<(), SqlError> {
        let stored = StoredDefinition::of_access(&access);
        self.catalog.set_access(id, Some(access));
        self.write(RowId::new(RowKind::Access, id), Some(&stored))
    }

    fn remove_access(&mut self, id: ObjectId) -> Result<(), SqlError> {
        let has_row = self.catalog.accesses().any(|(object, _)| object == id);
        if !has_row {
            return Ok(());
        }
        self.catalog.set_access(id, None);
        self.write(RowId::new(RowKind::Access, id), None)
    }

    /// Makes a new column private.
    pub(super) fn set_readers(
        &mut self,
        table: ObjectId,
        column: ColumnPosition,
        role: ObjectId,
    ) -> Result<(), SqlError> {
        if !self.catalog.is_shared() || table.is_temporary() {
            let hint = "Only tables of shared databases have private columns.";
            return Err(SqlError::unsupported("PRIVATE in this table").with_hint(hint));
        }
        self.catalog.set_readers(table, column, role);
        let row = RowId {
            kind: RowKind::Readers,
            id: table,
            part: column.get() + 1,
        };
        self.write(row, Some(&StoredDefinition::Readers(role.get())))
    }

    /// Sets or removes a comment.
    pub(super) fn set_comment(
        &mut self,
        id: ObjectId,
        column: Option<ColumnPosition>,
        comment: Option<&str>,
    ) -> Result<(), SqlError> {
        if comment.is_none() && self.catalog.comment(id, column).is_none() {
            return Ok(());
        }
        self.catalog.set_comment(id, column, comment);
        let row = RowId {
            kind: RowKind::Comment,
            id,
            part: column.map_or(0, |column| column.get() + 1),
        };
        let stored = comment.map(|comment| StoredDefinition::Comment(comment.to_owned()));
        self.write(row, stored.as_ref())
    }

    pub(super) fn remove_comments(&mut self, id: ObjectId) -> Result<(), SqlError> {
        let comments = self.catalog.comments();
        let own = comments.filter(|(owner, _, _)| *owner == id);
        let own: Vec<_> = own.map(|(_, column, _)| column).collect();
        own.into_iter()
            .try_for_each(|column| self.set_comment(id, column, None))
    }

    /// Returns the schema in which `CREATE` puts an object.
    pub(super) fn target_schema(&mut self, name: &ObjectName) -> Result<ObjectId, SqlError> {
        let schemas = self.catalog.current_schemas(self.base.search_path, false);
        let first = schemas.first().and_then(|first| Name::new(first).ok());
        let Some(schema) = name.schema.clone().or(first) else {
            let message = "no schema has been selected to create in";
            return Err(SqlError::new(SqlState::UNDEFINED_SCHEMA, message));
        };
        if schema == Name::temporary() {
            return self.temporary_schema();
        }
        if crate::catalog::SYSTEM_SCHEMAS.contains(&&*schema) {
            let message = format!("permission denied for schema {schema}");
            return Err(SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message));
        }
        let found = self.find_schema(&schema)?;
        self.check_create(found.id)?;
        Ok(found.id)
    }

    pub(super) fn find_schema(&self, name: &Name) -> Result<&SqlSchema, SqlError> {
        self.catalog.find_schema(name).ok_or_else(|| {
            if matches!(&**name, "pg_catalog" | "information_schema" | "pg_toast") {
                return SqlError::unsupported(format!(
                    "the system schema \"{name}\" in this statement"
                ));
            }
            let message = format!("schema \"{name}\" does not exist");
            SqlError::new(SqlState::UNDEFINED_SCHEMA, message)
        })
    }

    /// Finds a table, view, sequence or index; `None` if there is none with the name.
    pub(super) fn find(&self, name: &ObjectName) -> Option<(ObjectId, Relation)> {
        let path = self.base.search_path;
        let id = self.catalog.find_relation_id(name, path)?;
        Some((id, self.catalog.relation(id)?.clone()))
    }

    /// Finds a table, view, sequence or index, which must exist.
    pub(super) fn require(&self, name: &ObjectName) -> Result<(ObjectId, Relation), SqlError> {
        self.find(name).ok_or_else(|| self.missing_relation(name))
    }

    /// Returns the error for a name that no relation of a user has.
    pub(super) fn missing_relation(&self, name: &ObjectName) -> SqlError {
        if self.is_system_relation(name) {
            return SqlError::unsupported(format!(
                "the system catalog \"{}\" in this statement",
                name.name
            ));
        }
        let schema = crate::builtin::check_schema(name.schema.as_deref(), &self.catalog);
        schema.err().unwrap_or_else(|| unknown_relation(name))
    }

    pub(super) fn is_system_relation(&self, name: &ObjectName) -> bool {
        let schema = name.schema.as_deref().unwrap_or("pg_catalog");
        self.base_environment()
            .system
            .relation(schema, &name.name)
            .is_some()
    }

    /// Returns the catalogue with a table under construction, whose names are taken too.
    pub(super) fn catalog_with(&self, table: &Table) -> Catalog {
        let mut catalog = self.catalog.clone();
        // The statement reports a duplicate name when it stores the table.
        let _ = catalog.put_relation(table.clone().into());
        catalog
    }

    /// Returns a copy of a table of the catalogue.
    pub(super) fn table(&self, id: ObjectId) -> Result<Table, SqlError> {
        let table = self.catalog.table(id);
        let table = table.ok_or_else(|| SqlError::new(SqlState::UNDEFINED_TABLE, "no table"))?;
        Ok((**table).clone())
    }
}

/// Returns the ids of the constraints and indexes of a table.
fn part_ids(table: &Table) -> Vec<ObjectId> {
    let constraints = table.constraints.iter().map(|constraint| constraint.id);
    let indexes = table.indexes.iter().map(|index| index.id);
    constraints.chain(indexes).collect()
}

/// Returns the error for a relation that does not exist.
pub(super) fn unknown_relation(name: &ObjectName) -> SqlError {
    let message = format!("relation \"{name}\" does not exist");
    SqlError::new(SqlState::UNDEFINED_TABLE, message)
}
