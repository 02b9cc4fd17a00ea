//! Lookup of names without a schema.

use std::sync::Arc;

use super::relation::{Relation, SqlSchema, UserType};
use super::{Catalog, Name, ObjectId, ObjectName};

/// Schemas of the system catalogue. They exist although no [`Catalog`] has them.
pub(crate) const SYSTEM_SCHEMAS: [&str; 2] = ["pg_catalog", "information_schema"];
/// Schema of the temporary objects.
const TEMPORARY_SCHEMA: &str = "pg_temp";

/// Schemas in which names without a schema are looked up, in order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SearchPath {
    schemas: Vec<Name>,
    /// Whether temporary objects hide others. Texts that are stored, such as those of views, must mean
    /// the same for all sessions.
    has_temporary: bool,
}

impl SearchPath {
    /// Creates a path from the setting `search_path`, in which the session has replaced
    /// `"$user"`.
    pub fn new(schemas: Vec<Name>) -> Self {
        Self {
            schemas,
            has_temporary: false,
        }
    }

    /// Returns a path for the statements of a session, which first looks for temporary objects.
    #[must_use]
    pub fn with_temporary(self) -> Self {
        Self {
            has_temporary: true,
            ..self
        }
    }

    /// Reports whether temporary objects hide others.
    pub(crate) fn has_temporary(&self) -> bool {
        self.has_temporary
    }

    fn contains(&self, schema: &str) -> bool {
        self.schemas.iter().any(|name| **name == *schema)
    }

    /// Returns the schemas with the implicit ones, which come first unless the path places them.
    pub(crate) fn lookup_order(&self) -> impl Iterator<Item = &str> {
        self.has_temporary
            .then_some(TEMPORARY_SCHEMA)
            .into_iter()
            .chain(["pg_catalog"])
            .filter(|implicit| !self.contains(implicit))
            .chain(self.schemas.iter().map(|name| &**name))
    }

    /// Returns the schemas.
    pub fn schemas(&self) -> &[Name] {
        &self.schemas
    }
}

impl Default for SearchPath {
    fn default() -> Self {
        Self::new(vec![Name::public()])
    }
}

impl Catalog {
    /// Returns the schemas in which to look for a name.
    fn schemas_for<'a, 'path>(
        &'a self,
        schema: Option<&'path Name>,
        path: &'path SearchPath,
    ) -> impl Iterator<Item = &'a SqlSchema> + use<'a, 'path> {
        let has_temporary =
            schema.is_none() && path.has_temporary && !path.contains(TEMPORARY_SCHEMA);
        let first = has_temporary.then_some(ObjectId::TEMPORARY_SCHEMA);
        let first = first.and_then(|id| self.schema(id));
        let path = schema.map_or(path.schemas(), std::slice::from_ref);
        let others = path.iter().filter_map(|name| self.find_schema(name));
        first.into_iter().chain(others)
    }

    /// Finds the first relation with a name. The name of an index leads to its table.
    pub fn find_relation(&self, name: &ObjectName, path: &SearchPath) -> Option<&Relation> {
        self.schemas_for(name.schema.as_ref(), path)
            .find_map(|schema| self.relation_in(schema.id, &name.name))
    }

    /// Finds the id of the first table, view, sequence or index with a name.
    pub fn find_relation_id(&self, name: &ObjectName, path: &SearchPath) -> Option<ObjectId> {
        self.schemas_for(name.schema.as_ref(), path)
            .find_map(|schema| self.relation_id_in(schema.id, &name.name))
    }

    /// Finds the first user-defined type with a name.
    pub fn find_type(&self, name: &ObjectName, path: &SearchPath) -> Option<&Arc<UserType>> {
        self.schemas_for(name.schema.as_ref(), path)
            .find_map(|schema| self.type_in(schema.id, &name.name))
    }

    /// Returns the schemas of a path that exist, each once: `current_schemas`. Without the implicit
    /// ones, the first is that in which `CREATE` puts an object.
    pub(crate) fn current_schemas<'p>(
        &self,
        path: &'p SearchPath,
        has_implicit: bool,
    ) -> Vec<&'p str> {
        let mut found = Vec::new();
        for name in path
            .lookup_order()
            .filter(|name| has_implicit || path.contains(name))
        {
            // The temporary schema is created on demand.
            let is_target = name == TEMPORARY_SCHEMA && !has_implicit && found.is_empty();
            let exists =
                is_target || SYSTEM_SCHEMAS.contains(&name) || self.find_schema(name).is_some();
            if exists && !found.contains(&name) {
                found.push(name);
            }
        }
        found
    }
}
