//! Checks of privileges, with the messages of PostgreSQL.
//!
//! [`Catalog::authorize`] decides every access to the rows of a relation.
//!
//! A statement collects the relations that it uses while it is bound. [`check_accesses`] compares them
//! with the catalogue once, so a bound statement needs no further checks as long as the catalogue and
//! the role are the same. The relations of a view need the privileges of its owner, unless it has
//! the option `security_invoker`.

use pyralog_types::{SqlError, SqlState};

use crate::catalog::{Catalog, Name, ObjectId, Privileges, Relation, SearchPath, SqlSchema, View};
use crate::session::Environment;

/// Relations of the system that only superusers and members of `pg_read_all_data` can read.
pub const SECRET_RELATIONS: [&str; 12] = [
    "pg_authid",
    "pg_largeobject",
    "pg_statistic",
    "pg_statistic_ext_data",
    "pg_user_mapping",
    "pg_shadow",
    "pg_backend_memory_contexts",
    "pg_config",
    "pg_file_settings",
    "pg_hba_file_rules",
    "pg_ident_file_mappings",
    "pg_shmem_allocations",
];
/// Number of tables at the start of [`SECRET_RELATIONS`]. The others are views.
const SECRET_TABLE_COUNT: usize = 5;

/// Functions that act on the server or the session, or read any table, with the privileges of their caller.
const ADMINISTRATIVE_FUNCTIONS: [&str; 11] = [
    "anchor",
    "approve_vote",
    "archive_history",
    "backup",
    "pg_cancel_backend",
    "pg_terminate_backend",
    "prove",
    "prove_absent",
    "prove_row",
    "publish_key",
    "set_config",
];

/// Privileges that an access needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Required {
    /// Each of these.
    All(Privileges),
    /// At least one of these.
    Any(Privileges),
}

/// Route by which a role reaches a relation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// The role chooses the relation, so it needs `USAGE` on the schema.
    Direct,
    /// A view, default or constraint leads to it. The schema was checked when its name was resolved.
    Resolved,
}

/// Relation that a statement uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RelationAccess {
    /// Role that needs the privileges.
    pub(crate) role: ObjectId,
    pub(crate) relation: ObjectId,
    pub(crate) privileges: Privileges,
    pub(crate) route: Route,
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
        catalog.authorize(
            access.role,
            access.relation,
            Required::All(access.privileges),
            access.route,
        )?;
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
    let kind = if SECRET_RELATIONS[SECRET_TABLE_COUNT..].contains(&name) {
        "view"
    } else {
        "table"
    };
    Err(denied(&format!("{kind} {name}")))
}

/// Checks that a view, default or constraint may call a function. Other roles than its author evaluate it.
pub(crate) fn check_stored_call(function: &str) -> Result<(), SqlError> {
    if ADMINISTRATIVE_FUNCTIONS.contains(&function) {
        return Err(SqlError::unsupported(format!(
            "calling {function} in a view, default or constraint"
        )));
    }
    Ok(())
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

    /// Checks that a role may access a table, view or sequence. Only superusers reach one that was dropped.
    pub fn authorize(
        &self,
        role: ObjectId,
        relation: ObjectId,
        required: Required,
        route: Route,
    ) -> Result<(), SqlError> {
        if self.relation(relation).is_none() && !self.is_superuser(role) {
            return Err(self.refusal(relation));
        }
        if route == Route::Direct {
            self.check_schema_of(role, relation)?;
        }
        let is_permitted = match required {
            Required::All(needed) => self.has_privileges(role, relation, needed),
            Required::Any(enough) => !(self.rights(role, relation).privileges & enough).is_empty(),
        };
        if is_permitted {
            Ok(())
        } else {
            Err(self.refusal(relation))
        }
    }

    /// Checks that a role may use the schema of a relation or type. All roles of a session share its
    /// temporary schema.
    pub(crate) fn check_schema_of(&self, role: ObjectId, object: ObjectId) -> Result<(), SqlError> {
        self.relation(object)
            .map(Relation::schema)
            .or_else(|| Some(self.user_type(object)?.schema))
            .filter(|schema| !schema.is_temporary())
            .map_or(Ok(()), |schema| {
                self.check_privileges(role, schema, Privileges::USAGE)
            })
    }

    /// Checks that a role has privileges on a schema or type.
    pub(crate) fn check_privileges(
        &self,
        role: ObjectId,
        object: ObjectId,
        needed: Privileges,
    ) -> Result<(), SqlError> {
        debug_assert!(
            self.relation(object).is_none(),
            "relations need `authorize`"
        );
        if self.has_privileges(role, object, needed) {
            return Ok(());
        }
        Err(self.refusal(object))
    }

    fn refusal(&self, object: ObjectId) -> SqlError {
        if object.is_external() {
            return self.read_only(object);
        }
        denied(&self.object_text(object))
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
    /// Returns the role that needs the privileges on the relations of a view.
    pub(crate) fn view_role(&self, view: &View) -> ObjectId {
        if view.options.is_invoker() {
            self.session.role()
        } else {
            self.catalog.access(view.id).owner
        }
    }

    /// Checks that the current role may use a schema that the statement names.
    pub(crate) fn check_schema(&self, name: &str) -> Result<(), SqlError> {
        match self
            .catalog
            .find_schema(name)
            .filter(|schema| !schema.id.is_temporary())
        {
            Some(schema) => {
                let role = self.session.role();
                self.catalog
                    .check_privileges(role, schema.id, Privileges::USAGE)
            }
            None => Ok(()),
        }
    }
}
