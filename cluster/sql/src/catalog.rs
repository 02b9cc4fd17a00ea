//! Catalogue: the tables, views, sequences, types and roles of a database.
//!
//! A [`Catalog`] is one version of all definitions. It is never changed while others read it: a
//! change clones it, which copies no definition, edits the clone, and publishes it in an
//! [`Arc`]. Plans keep the version that they were bound to.
//!
//! | object | definition | name shared with |
//! |---|---|---|
//! | schema | [`SqlSchema`] | other schemas |
//! | table, view, sequence, index | [`Table`], [`View`], [`Sequence`], [`Index`] | each other |
//! | enum type | [`UserType`] | other types |
//! | role | [`Role`] | other roles |
//!
//! Invariants:
//! - each object has an [`ObjectId`], which is never given out again. That of a table is also
//!   the number at the start of its keys;
//! - a name belongs to at most one object of a schema, within the kinds above;
//! - columns are never removed from a [`Table`], only marked as dropped. So a stored row has its
//!   values at the positions of the columns, and older rows are shorter.
//!
//! Definitions are plain data. Expressions and queries are SQL text.

mod access;
mod keys;
mod relation;
mod role;
mod search_path;
mod system;
mod table;
mod view_options;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_primitives::LeafCount;
use pyralog_tables::CompiledCatalog;
use pyralog_types::PoolShare;
pub use pyralog_types::{Name, NameError, ObjectId, ObjectName};

pub use self::access::{Access, Grant, ObjectClass, Privileges, Rights};
pub use self::keys::{index_entry_key, index_prefix, row_key, row_prefix};
pub use self::relation::{Relation, Sequence, SqlSchema, UserType, View};
pub use self::role::{Membership, PasswordVerifier, Role, RoleAttribute, RoleAttributes};
pub(crate) use self::search_path::SYSTEM_SCHEMAS;
pub use self::search_path::SearchPath;
use self::system::SystemCache;
pub use self::system::SystemRows;
pub use self::table::{
    Column, ColumnPosition, Constraint, ConstraintKind, Deferral, ForeignKey, Generation, Index,
    IndexColumn, IndexTerm, ReferentialAction, RowKey, Table,
};
pub use self::view_options::ViewOptions;

/// All definitions of a database, at one version.
#[derive(Clone, Debug)]
pub struct Catalog {
    /// Length of the record log after the last change, as in
    /// [`Command::catalog_version`](pyralog_types::command::Command::catalog_version).
    pub version: LeafCount,
    /// Form that validators use, if a chain orders the changes of the database.
    pub compiled: Option<Arc<CompiledCatalog>>,
    next_id: ObjectId,
    schemas: BTreeMap<ObjectId, SqlSchema>,
    relations: BTreeMap<ObjectId, Relation>,
    relation_names: BTreeMap<(ObjectId, Name), ObjectId>,
    types: BTreeMap<ObjectId, Arc<UserType>>,
    type_names: BTreeMap<(ObjectId, Name), ObjectId>,
    comments: BTreeMap<(ObjectId, Option<ColumnPosition>), Arc<str>>,
    /// Role whose members can read a private column, also for columns that were dropped.
    readers: BTreeMap<(ObjectId, ColumnPosition), ObjectId>,
    roles: BTreeMap<ObjectId, Arc<Role>>,
    /// Owners and privileges, except those of new objects of `postgres`.
    access: BTreeMap<ObjectId, Access>,
    /// Rows of system relations. Each change removes them.
    cache: SystemCache,
    /// Memory of a copy that belongs to a session.
    memory: Option<Arc<PoolShare>>,
}

/// Error of a change that would break an invariant of the catalogue.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CatalogError {
    /// A relation of the schema has the name.
    #[error("relation \"{0}\" already exists")]
    DuplicateRelation(Name),
    /// A type of the schema has the name.
    #[error("type \"{0}\" already exists")]
    DuplicateType(Name),
    /// A schema has the name.
    #[error("schema \"{0}\" already exists")]
    DuplicateSchema(Name),
}

impl Default for Catalog {
    fn default() -> Self {
        Self::new()
    }
}

impl Catalog {
    /// Creates the catalogue of a new database: it has the schema `public` and the role `postgres`.
    pub fn new() -> Self {
        let public = SqlSchema {
            id: ObjectId::PUBLIC_SCHEMA,
            name: Name::public(),
        };
        Self {
            version: LeafCount::new(0),
            compiled: None,
            next_id: ObjectId::FIRST_USER,
            readers: BTreeMap::new(),
            schemas: BTreeMap::from([(public.id, public)]),
            relations: BTreeMap::new(),
            relation_names: BTreeMap::new(),
            types: BTreeMap::new(),
            type_names: BTreeMap::new(),
            comments: BTreeMap::new(),
            roles: Role::predefined()
                .map(|role| (role.id, Arc::new(role)))
                .collect(),
            access: BTreeMap::from([(ObjectId::PUBLIC_SCHEMA, Access::of_public_schema())]),
            cache: SystemCache::default(),
            memory: None,
        }
    }

    /// Reports whether a chain orders the changes of the database.
    pub const fn is_shared(&self) -> bool {
        self.compiled.is_some()
    }

    /// Estimates the size of a clone.
    pub fn copy_bytes(&self) -> usize {
        const ENTRY_BYTES: usize = 128;
        ENTRY_BYTES
            * (self.schemas.len()
                + self.relations.len()
                + self.types.len()
                + self.comments.len()
                + self.roles.len()
                + self.access.len())
    }

    /// Keeps a share of a memory pool for as long as this version exists.
    pub fn set_memory(&mut self, memory: PoolShare) {
        self.memory = Some(Arc::new(memory));
    }

    /// Returns the id that the next object gets.
    pub fn next_id(&self) -> ObjectId {
        self.next_id
    }

    /// Takes an id for a new object.
    pub fn allocate_id(&mut self) -> ObjectId {
        let id = self.next_id;
        self.next_id = id.next();
        id
    }

    /// Keeps all ids before `next` from being given out.
    pub fn set_next_id(&mut self, next: ObjectId) {
        self.next_id = self.next_id.max(next);
    }

    /// Sets the id that the next object gets, and returns the one that it would have got.
    pub(crate) fn replace_next_id(&mut self, next: ObjectId) -> ObjectId {
        std::mem::replace(&mut self.next_id, next)
    }

    /// Returns all schemas in the order of their ids.
    pub fn schemas(&self) -> impl Iterator<Item = &SqlSchema> {
        self.schemas.values()
    }

    /// Returns a schema.
    pub fn schema(&self, id: ObjectId) -> Option<&SqlSchema> {
        self.schemas.get(&id)
    }

    /// Finds a schema by its name.
    pub fn find_schema(&self, name: &str) -> Option<&SqlSchema> {
        self.schemas.values().find(|schema| &*schema.name == name)
    }

    /// Adds a schema, or replaces the one with its id.
    pub fn put_schema(&mut self, schema: SqlSchema) -> Result<(), CatalogError> {
        let found = self.find_schema(&schema.name);
        if found.is_some_and(|found| found.id != schema.id) {
            return Err(CatalogError::DuplicateSchema(schema.name));
        }
        self.clear_cache();
        self.reserve_id(schema.id);
        self.schemas.insert(schema.id, schema);
        Ok(())
    }

    /// Adds a schema with external tables, which everyone can read.
    pub fn put_external(
        &mut self,
        schema: SqlSchema,
        tables: &[Table],
    ) -> Result<(), CatalogError> {
        let (id, next_id) = (schema.id, self.next_id);
        self.put_schema(schema)?;
        self.set_access(id, Some(Access::for_everyone(Privileges::USAGE)));
        for table in tables {
            self.put_relation(table.clone().into())?;
            self.set_access(table.id, Some(Access::for_everyone(Privileges::SELECT)));
        }
        debug_assert_eq!(
            self.next_id, next_id,
            "external objects have ids of their own"
        );
        Ok(())
    }

    /// Removes a schema. The caller removes what it contains first.
    pub fn remove_schema(&mut self, id: ObjectId) -> Option<SqlSchema> {
        self.clear_cache();
        self.remove_comments(id);
        self.access.remove(&id);
        self.schemas.remove(&id)
    }

    /// Returns all relations in the order of their ids.
    pub fn relations(&self) -> impl Iterator<Item = &Relation> {
        // The ids of indexes lead to their tables, which have ids of their own.
        let relations = self.relations.iter();
        relations.filter_map(|(id, relation)| (*id == relation.id()).then_some(relation))
    }

    /// Returns a relation; for the id of an index, its table.
    pub fn relation(&self, id: ObjectId) -> Option<&Relation> {
        self.relations.get(&id)
    }

    /// Reports whether the same rules hold in another catalogue for rows of these tables: their
    /// definitions are equal, and those of all tables that they refer to or that refer to them.
    pub fn has_same_rules(&self, other: &Self, tables: &BTreeSet<ObjectId>) -> bool {
        let mut related = tables.clone();
        for relation in self.relations().chain(other.relations()) {
            let Relation::Table(table) = relation else {
                continue;
            };
            for constraint in &table.constraints {
                if let ConstraintKind::ForeignKey(key) = &constraint.kind {
                    let ends = [table.id, key.referenced_table];
                    if ends.iter().any(|end| tables.contains(end)) {
                        related.extend(ends);
                    }
                }
            }
        }
        related.iter().all(|id| self.table(*id) == other.table(*id))
    }

    /// Returns a table.
    pub fn table(&self, id: ObjectId) -> Option<&Arc<Table>> {
        match self.relations.get(&id)? {
            Relation::Table(table) => Some(table),
            _ => None,
        }
    }

    /// Finds a relation of a schema by its name. The name of an index leads to its table.
    pub fn relation_in(&self, schema: ObjectId, name: &str) -> Option<&Relation> {
        let id = self.relation_id_in(schema, name)?;
        self.relations.get(&id)
    }

    /// Finds the id of a table, view, sequence or index by its name.
    pub fn relation_id_in(&self, schema: ObjectId, name: &str) -> Option<ObjectId> {
        let name = Name::new(name).ok()?;
        self.relation_names.get(&(schema, name)).copied()
    }

    /// Adds a relation, or replaces the one with its id. The names of its indexes count too.
    pub fn put_relation(&mut self, relation: Relation) -> Result<(), CatalogError> {
        let (id, schema) = (relation.id(), relation.schema());
        let names = relation_names(&relation);
        for (name, owner) in &names {
            let found = self.relation_names.get(&(schema, name.clone()));
            let is_own = |found: &ObjectId| found == owner || self.owner_of(*found) == Some(id);
            if !found.is_none_or(is_own) {
                return Err(CatalogError::DuplicateRelation(name.clone()));
            }
        }
        self.clear_cache();
        self.remove_names(id);
        for (name, owner) in names {
            self.reserve_id(owner);
            self.relation_names.insert((schema, name), owner);
            if owner != id {
                self.relations.insert(owner, relation.clone());
            }
        }
        self.relations.insert(id, relation);
        Ok(())
    }

    /// Removes a relation with its indexes and comments.
    pub fn remove_relation(&mut self, id: ObjectId) -> Option<Relation> {
        self.clear_cache();
        self.remove_names(id);
        self.remove_comments(id);
        self.access.remove(&id);
        self.relations.remove(&id)
    }

    /// Returns the id of the relation to which an id leads.
    fn owner_of(&self, id: ObjectId) -> Option<ObjectId> {
        self.relations.get(&id).map(Relation::id)
    }

    /// Removes the names of a relation, and the ids and names of its indexes.
    fn remove_names(&mut self, id: ObjectId) {
        let Some(relation) = self.relations.get(&id).cloned() else {
            return;
        };
        for (name, owner) in relation_names(&relation) {
            self.relation_names.remove(&(relation.schema(), name));
            if owner != id {
                self.relations.remove(&owner);
            }
        }
    }

    /// Returns all user-defined types in the order of their ids.
    pub fn types(&self) -> impl Iterator<Item = &Arc<UserType>> {
        self.types.values()
    }

    /// Returns a user-defined type by its id or that of its array type.
    pub fn user_type(&self, id: ObjectId) -> Option<&Arc<UserType>> {
        self.types.get(&id).or_else(|| {
            let mut types = self.types.values();
            types.find(|user_type| user_type.array_id == id)
        })
    }

    /// Finds a type of a schema by its name.
    pub fn type_in(&self, schema: ObjectId, name: &str) -> Option<&Arc<UserType>> {
        let name = Name::new(name).ok()?;
        self.types.get(self.type_names.get(&(schema, name))?)
    }

    /// Adds a type, or replaces the one with its id.
    pub fn put_type(&mut self, user_type: UserType) -> Result<(), CatalogError> {
        let key = (user_type.schema, user_type.name.clone());
        let found = self.type_names.get(&key);
        if found.is_some_and(|found| *found != user_type.id) {
            return Err(CatalogError::DuplicateType(user_type.name));
        }
        self.clear_cache();
        self.remove_type_name(user_type.id);
        self.reserve_id(user_type.id);
        self.reserve_id(user_type.array_id);
        self.type_names.insert(key, user_type.id);
        self.types.insert(user_type.id, Arc::new(user_type));
        Ok(())
    }

    /// Removes a type.
    pub fn remove_type(&mut self, id: ObjectId) -> Option<Arc<UserType>> {
        self.clear_cache();
        self.remove_type_name(id);
        self.remove_comments(id);
        self.access.remove(&id);
        self.types.remove(&id)
    }

    fn remove_type_name(&mut self, id: ObjectId) {
        if let Some(user_type) = self.types.get(&id) {
            let key = (user_type.schema, user_type.name.clone());
            self.type_names.remove(&key);
        }
    }

    /// Returns the comment on an object or on one of its columns.
    pub fn comment(&self, id: ObjectId, column: Option<ColumnPosition>) -> Option<&str> {
        self.comments.get(&(id, column)).map(|comment| &**comment)
    }

    /// Returns all comments.
    pub fn comments(&self) -> impl Iterator<Item = (ObjectId, Option<ColumnPosition>, &str)> {
        let comments = self.comments.iter();
        comments.map(|((id, column), comment)| (*id, *column, &**comment))
    }

    /// Sets or removes the comment on an object or on one of its columns.
    pub fn set_comment(
        &mut self,
        id: ObjectId,
        column: Option<ColumnPosition>,
        comment: Option<&str>,
    ) {
        self.clear_cache();
        match comment {
            Some(comment) => self.comments.insert((id, column), comment.into()),
            None => self.comments.remove(&(id, column)),
        };
    }

    /// Iterates over the private columns of a table, each with the role whose members can read it.
    pub fn private_columns<'a>(
        &'a self,
        table: &'a Table,
    ) -> impl Iterator<Item = (ColumnPosition, ObjectId)> + 'a {
        let all = (table.id, ColumnPosition::new(0))..=(table.id, ColumnPosition::new(u16::MAX));
        let columns = self
            .readers
            .range(all)
            .map(|((_, position), role)| (*position, *role));
        columns.filter(|(position, _)| {
            table
                .column(*position)
                .is_some_and(|column| !column.is_dropped)
        })
    }

    /// Reports whether a column is private.
    pub fn is_private(&self, table: ObjectId, column: ColumnPosition) -> bool {
        self.readers.contains_key(&(table, column))
    }

    pub(crate) fn set_readers(&mut self, table: ObjectId, column: ColumnPosition, role: ObjectId) {
        self.readers.insert((table, column), role);
    }

    fn remove_comments(&mut self, id: ObjectId) {
        self.comments.retain(|(owner, _), _| *owner != id);
    }

    /// Removes the rows of system relations.
    fn clear_cache(&mut self) {
        self.cache = SystemCache::default();
    }

    /// Keeps an id from being given out again.
    fn reserve_id(&mut self, id: ObjectId) {
        if id.is_temporary() == self.next_id.is_temporary() {
            self.next_id = self.next_id.max(id.next());
        }
    }
}

/// Returns the names that a relation takes in its schema, with their objects. A primary key takes
/// one, although the keys of the rows need no index.
fn relation_names(relation: &Relation) -> Vec<(Name, ObjectId)> {
    let mut names = vec![(relation.name().clone(), relation.id())];
    if let Relation::Table(table) = relation {
        let indexes = table.indexes.iter();
        names.extend(indexes.map(|index| (index.name.clone(), index.id)));
        let constraints = table.constraints.iter();
        let keys = constraints.filter(|constraint| {
            matches!(
                constraint.kind,
                ConstraintKind::PrimaryKey { index: None, .. }
            )
        });
        names.extend(keys.map(|constraint| (constraint.name.clone(), constraint.id)));
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use pyralog_types::{ColumnOrder, ColumnType};

    fn table(catalog: &mut Catalog, name: &str, index: &str) -> Table {
        let id = catalog.allocate_id();
        let mut table = Table::new(id, ObjectId::PUBLIC_SCHEMA, Name::new(name).unwrap());
        table
            .columns
            .push(Column::new(Name::new("a").unwrap(), ColumnType::Int4));
        table.indexes.push(Index {
            id: catalog.allocate_id(),
            name: Name::new(index).unwrap(),
            number: 1,
            columns: vec![IndexColumn {
                term: IndexTerm::Column(ColumnPosition::new(0)),
                order: ColumnOrder::ASCENDING,
            }],
            is_unique: false,
            has_distinct_nulls: true,
            included: Vec::new(),
            predicate: None,
        });
        table
    }

    #[test]
    fn indexes_share_names_with_tables() {
        let mut catalog = Catalog::new();
        let one = table(&mut catalog, "one", "one_index");
        let (id, index) = (one.id, one.indexes[0].id);
        catalog.put_relation(one.into()).unwrap();
        let two = table(&mut catalog, "one_index", "other");
        let error = catalog.put_relation(two.into()).unwrap_err();
        assert_eq!(error.to_string(), "relation \"one_index\" already exists");

        let schema = ObjectId::PUBLIC_SCHEMA;
        assert_eq!(catalog.relation_id_in(schema, "one_index"), Some(index));
        assert_eq!(catalog.relation(index).map(Relation::id), Some(id));
        catalog.remove_relation(id);
        assert_eq!(catalog.relation_id_in(schema, "one_index"), None);
        assert!(catalog.relation(index).is_none());
    }

    #[test]
    fn renamed_table_frees_its_name() {
        let mut catalog = Catalog::new();
        let mut one = table(&mut catalog, "one", "one_index");
        catalog.put_relation(one.clone().into()).unwrap();
        one.name = Name::new("two").unwrap();
        catalog.put_relation(one.into()).unwrap();
        assert!(
            catalog
                .relation_in(ObjectId::PUBLIC_SCHEMA, "one")
                .is_none()
        );
        let again = table(&mut catalog, "one", "other_index");
        catalog.put_relation(again.into()).unwrap();
    }
}
