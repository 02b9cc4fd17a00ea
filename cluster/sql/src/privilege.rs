//! Checks of privileges, with the messages of PostgreSQL.
//!
//! A statement collects the relations that it uses while it is bound. [`check_accesses`] compares them
//! with the catalogue once, so a bound statement needs no further checks as long as the catalogue and
//! the role are the same. The relations of a view need the privileges of its owner.

use pyralog_types::{SqlError, SqlState};

use crate::catalog::{Catalog, Name, ObjectId, Privileges, Relation, SearchPath, SqlSchema};
use crate::session::Environment;

/// Relations of the system that only superusers and members of `pg_read_all_data` can read. They have
/// passwords.
pub(crate) const SECRET_RELATIONS: [&str; 2] = ["pg_authid", "pg_shadow"];

/// Relation that a statement uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RelationAccess {
    /// Role that needs the privileges.
    pub(crate) role: ObjectId,
    pub(crate) relation: ObjectId,
    pub(crate) privileges: Privileges,
}

/// Returns the error for a missing privilege.
pub(crate) fn denied(object: &str) -> SqlError {
    let message = format!("permission denied for {object}");
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}

/// Returns the error for a command that only superusers or certain roles may use.
pub(crate) fn forbidden(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::INSUFFICIENT_PRIVILEGE, message)
}

/// Checks the privileges of a statement.
pub(crate) fn check_accesses(
    accesses: &[RelationAccess],
    catalog: &Catalog,
) -> Result<(), SqlError> {
    for access in accesses {
        catalog.check_privileges(access.role, access.relation, access.privileges)?;
    }
    Ok(())
}

/// Checks that a role may read a relation of the system.
pub(crate) fn check_system_relation(
    name: &str,
    role: ObjectId,
    catalog: &Catalog,
) -> Result<(), SqlError> {
    let is_permitted = || catalog.has_privileges_of(role, ObjectId::READ_ALL_DATA);
    if !SECRET_RELATIONS.contains(&name) || is_permitted() {
        return Ok(());
    }
    let kind = if name == "pg_shadow" { "view" } else { "table" };
    Err(denied(&format!("{kind} {name}")))
}

impl Catalog {
    /// Returns the kind and name of an object as messages have them: `table accounts`.
    pub(crate) fn object_text(&self, id: ObjectId) -> String {
        if let Some(relation) = self.relation(id) {
            let kind = match relation {
                Relation::Table(table) if table.id != id => {
                    let index = table.index(id).map(|index| &index.name);
                    let constraint = || {
                        let mut constraints = table.constraints.iter();
                        let found = constraints.find(|constraint| constraint.id == id);
                        found.map(|constraint| &constraint.name)
                    };
                    let name = index.or_else(constraint).unwrap_or(&table.name);
                    return format!("index {name}");
                }
                Relation::Table(_) => "table",
                Relation::View(_) => "view",
                Relation::Sequence(_) => "sequence",
            };
            return format!("{kind} {}", relation.name());
        }
        if let Some(schema) = self.schema(id) {
            return format!("schema {}", schema.name);
        }
        match self.user_type(id) {
            Some(user_type) => format!("type {}", user_type.name),
            None => format!("object {id}"),
        }
    }

    /// Checks that a role has privileges on an object.
    pub fn check_privileges(
        &self,
        role: ObjectId,
        object: ObjectId,
        needed: Privileges,
    ) -> Result<(), SqlError> {
        if self.has_privileges(role, object, needed) {
            return Ok(());
        }
        if object.is_external() {
            return Err(self.read_only(object));
        }
        Err(denied(&self.object_text(object)))
    }

    /// Checks that a role has at least one of some privileges on an object.
    pub(crate) fn check_any_privilege(
        &self,
        role: ObjectId,
        object: ObjectId,
        sufficient: Privileges,
    ) -> Result<(), SqlError> {
        let rights = self.rights(role, object).privileges;
        if !(rights & sufficient).is_empty() {
            return Ok(());
        }
        // It names the object, and fails.
        self.check_privileges(role, object, sufficient)
    }

    /// Returns the error for a change of an external table.
    pub(crate) fn read_only(&self, object: ObjectId) -> SqlError {
        let text = self.object_text(object);
        forbidden(format!("cannot change external {text}")).with_detail("It can only be read.")
    }

    /// Checks that a role can change and drop an object.
    pub(crate) fn check_owner(&self, role: ObjectId, object: ObjectId) -> Result<(), SqlError> {
        if self.is_owner(role, object) {
            return Ok(());
        }
        if object.is_external() {
            return Err(self.read_only(object));
        }
        let message = format!("must be owner of {}", self.object_text(object));
        Err(forbidden(message))
    }

    /// Removes the schemas that a role may not use from a search path; `None` if there are none.
    pub fn usable_path(&self, path: &SearchPath, role: ObjectId) -> Option<SearchPath> {
        if self.is_superuser(role) {
            return None;
        }
        let is_usable =
            |schema: &SqlSchema| self.has_privileges(role, schema.id, Privileges::USAGE);
        let is_hidden = |name: &Name| {
            let schema = self.find_schema(name);
            schema.is_some_and(|schema| !is_usable(schema))
        };
        let names = path.schemas();
        names.iter().any(is_hidden).then(|| {
            let names = names.iter().filter(|name| !is_hidden(name));
            let usable = SearchPath::new(names.cloned().collect());
            if path.has_temporary() {
                usable.with_temporary()
            } else {
                usable
            }
        })
    }
}

impl Environment<'_> {
    /// Checks that the current role may use a schema that the statement names.
    pub(crate) fn check_schema(&self, name: &str) -> Result<(), SqlError> {
        match self.catalog.find_schema(name) {
            Some(schema) => {
                let role = self.session.role();
                self.catalog
                    .check_privileges(role, schema.id, Privileges::USAGE)
            }
            None => Ok(()),
        }
    }
}
