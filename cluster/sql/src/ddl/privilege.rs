//! `GRANT` and `REVOKE` of privileges, and owners of objects.

use pyralog_parser::ast::{GrantTarget, ObjectKind, PrivilegeList, RoleSpec};
use pyralog_types::{SqlError, SqlState};

use super::change::Change;
use super::drop::Dependents;
use crate::catalog::{
    Access, Catalog, Grant, ObjectClass, ObjectId, ObjectName, Privileges, Relation, Rights, Table,
};
use crate::privilege::{denied, forbidden};

/// Kind and options of a statement about privileges.
#[derive(Clone, Copy, Debug)]
pub(super) struct GrantMode {
    pub(super) is_grant: bool,
    /// `WITH GRANT OPTION`, or `GRANT OPTION FOR`
    pub(super) has_option: bool,
    pub(super) is_cascade: bool,
}

/// Privileges on an object while they change.
struct GrantList<'c> {
    catalog: &'c Catalog,
    owner: ObjectId,
    grants: Vec<Grant>,
}

impl GrantList<'_> {
    /// Returns what a role can grant, also by the roles of which it is a member.
    fn grantable(&self, role: ObjectId) -> Privileges {
        let roles = self.catalog.inherited_roles(role);
        Catalog::sum_rights(&roles, self.owner, &self.grants).grantable
    }

    /// Adds rights to those of the same grantee and grantor.
    fn add(&mut self, added: Grant) -> Result<(), SqlError> {
        self.check_circle(&added)?;
        let mut grants = self.grants.iter_mut();
        let is_same =
            |grant: &&mut Grant| (grant.grantee, grant.grantor) == (added.grantee, added.grantor);
        match grants.find(is_same) {
            Some(grant) => grant.rights = grant.rights.with(added.rights),
            None if added.rights.is_empty() => {}
            None => self.grants.push(added),
        }
        Ok(())
    }

    /// Checks that nobody gets the right to grant from a role to which it has granted it.
    fn check_circle(&self, added: &Grant) -> Result<(), SqlError> {
        let wanted = added.rights.grantable;
        if wanted.is_empty() || added.grantor == self.owner {
            return Ok(());
        }
        let mut others = GrantList {
            catalog: self.catalog,
            owner: self.owner,
            grants: self.grants.clone(),
        };
        let is_own =
            |grant: &Grant| grant.grantee == added.grantee && !grant.rights.grantable.is_empty();
        while let Some(grant) = others.grants.iter().copied().find(is_own) {
            others.remove(grant, true)?;
        }
        if others.grantable(added.grantor).has(wanted) {
            return Ok(());
        }
        let message = "grant options cannot be granted back to your own grantor";
        Err(SqlError::new(SqlState::INVALID_GRANT, message))
    }

    /// Removes rights, and with `CASCADE` those that the grantee has granted to others.
    fn remove(&mut self, removed: Grant, is_cascade: bool) -> Result<(), SqlError> {
        let is_same =
            |grant: &Grant| (grant.grantee, grant.grantor) == (removed.grantee, removed.grantor);
        let Some(index) = self.grants.iter().position(is_same) else {
            return Ok(());
        };
        let old = self.grants[index].rights;
        let new = old.without(removed.rights);
        if new.is_empty() {
            self.grants.remove(index);
        } else {
            self.grants[index].rights = new;
        }
        let lost = old.grantable & !new.grantable;
        match removed.grantee {
            Some(grantee) if !lost.is_empty() => self.remove_granted_by(grantee, lost, is_cascade),
            _ => Ok(()),
        }
    }

    fn remove_granted_by(
        &mut self,
        grantor: ObjectId,
        lost: Privileges,
        is_cascade: bool,
    ) -> Result<(), SqlError> {
        if grantor == self.owner {
            return Ok(());
        }
        // Another role may have granted the same.
        let lost = lost & !self.grantable(grantor);
        let depends = |grant: &Grant| {
            grant.grantor == grantor && !(grant.rights.privileges & lost).is_empty()
        };
        while let Some(grant) = self.grants.iter().copied().find(depends) {
            if !is_cascade {
                let message = "dependent privileges exist";
                let hint = "Use CASCADE to revoke them too.";
                return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message).with_hint(hint));
            }
            let rights = Rights {
                privileges: lost,
                grantable: lost,
            };
            self.remove(Grant { rights, ..grant }, is_cascade)?;
        }
        Ok(())
    }
}

impl Change<'_> {
    /// Returns the role whose privileges count.
    pub(super) fn role(&self) -> ObjectId {
        self.base_environment().session.role()
    }

    pub(super) fn is_superuser(&self) -> bool {
        self.catalog.is_superuser(self.role())
    }

    /// Checks that the current role can change and drop an object.
    pub(super) fn check_owner(&self, object: ObjectId) -> Result<(), SqlError> {
        self.catalog.check_schema_of(self.role(), object)?;
        self.catalog.check_owner(self.role(), object)
    }

    /// Checks that the current role may use the types of the new and changed columns of a table.
    pub(super) fn check_column_types(&self, table: &Table) -> Result<(), SqlError> {
        let before = self.catalog.table(table.id);
        for (position, column) in table.visible_columns() {
            let old = before.and_then(|before| before.column(position));
            if old.is_none_or(|old| old.column_type != column.column_type)
                && let Some(id) = self.catalog.type_id(&(&column.column_type).into())
                && let Some(own) = self.catalog.user_type(id)
            {
                self.catalog
                    .check_privileges(self.role(), own.id, Privileges::USAGE)?;
            }
        }
        Ok(())
    }

    /// Checks that the current role can create objects in a schema.
    pub(super) fn check_create(&self, schema: ObjectId) -> Result<(), SqlError> {
        let needed = Privileges::CREATE;
        self.catalog.check_privileges(self.role(), schema, needed)
    }

    /// Checks that the current role has a privilege on the database.
    pub(super) fn check_database(&self, needed: Privileges) -> Result<(), SqlError> {
        if self
            .catalog
            .has_privileges(self.role(), ObjectId::DATABASE, needed)
        {
            return Ok(());
        }
        let name = self.base_environment().session.database_name();
        Err(denied(&format!("database {name}")))
    }

    /// Finds the objects of a statement about privileges.
    fn grant_objects(&self, target: &GrantTarget) -> Result<Vec<ObjectId>, SqlError> {
        let mut objects = Vec::new();
        match target {
            GrantTarget::Database(names) => {
                for name in names {
                    if **name != *self.base_environment().session.database_name() {
                        let message = format!("database \"{name}\" does not exist");
                        return Err(SqlError::new(SqlState::UNDEFINED_DATABASE, message));
                    }
                    objects.push(ObjectId::DATABASE);
                }
            }
            GrantTarget::AllIn(kind, schemas) => {
                for schema in schemas {
                    let schema = self.find_schema(schema)?.id;
                    let relations = self.catalog.relations();
                    let relations = relations.filter(|relation| {
                        let is_sequence = matches!(relation, Relation::Sequence(_));
                        relation.schema() == schema
                            && is_sequence == (*kind == ObjectKind::Sequence)
                    });
                    objects.extend(relations.map(Relation::id));
                }
            }
            GrantTarget::Objects(kind, names) => {
                for name in names {
                    objects.push(self.grant_object(*kind, name)?);
                }
            }
        }
        Ok(objects)
    }

    fn grant_object(&self, kind: ObjectKind, name: &ObjectName) -> Result<ObjectId, SqlError> {
        if kind != ObjectKind::Table && kind != ObjectKind::Sequence {
            return self.resolve(kind, name).map(|(id, _)| id);
        }
        let (id, found) = self.find(name).ok_or_else(|| self.missing_relation(name))?;
        let wrong = if id != found.id() {
            "an index"
        } else if kind == ObjectKind::Sequence && !matches!(found, Relation::Sequence(_)) {
            "not a sequence"
        } else {
            return Ok(id);
        };
        let message = format!("\"{}\" is {wrong}", name.name);
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
    }

    /// Executes `GRANT` or `REVOKE` of privileges.
    pub(super) fn change_privileges(
        &mut self,
        mode: GrantMode,
        privileges: &PrivilegeList,
        target: &GrantTarget,
        grantees: &[RoleSpec],
    ) -> Result<(), SqlError> {
        let mut roles = Vec::new();
        for grantee in grantees {
            roles.push(match grantee {
                RoleSpec::Public => None,
                other => Some(self.find_role(other)?),
            });
        }
        for object in self.grant_objects(target)? {
            self.catalog.check_schema_of(self.role(), object)?;
            let class = self.catalog.object_class(object);
            let class = class.unwrap_or(ObjectClass::Relation);
            let wanted = self.wanted_privileges(privileges, target, object, class)?;
            let is_all = privileges.0.is_none();
            self.change_object_privileges(object, wanted, is_all, mode, &roles)?;
        }
        Ok(())
    }

    fn wanted_privileges(
        &mut self,
        privileges: &PrivilegeList,
        target: &GrantTarget,
        object: ObjectId,
        class: ObjectClass,
    ) -> Result<Privileges, SqlError> {
        let Some(list) = &privileges.0 else {
            return Ok(class.privileges());
        };
        // GRANT ON TABLE accepts sequences too.
        let is_table = matches!(
            target,
            GrantTarget::Objects(ObjectKind::Table, _) | GrantTarget::AllIn(ObjectKind::Table, _)
        );
        let possible = match class {
            ObjectClass::Sequence if is_table => {
                ObjectClass::Relation.privileges() | class.privileges()
            }
            _ => class.privileges(),
        };
        let mut wanted = Privileges::NONE;
        for name in list {
            let privilege = Privileges::from_name(name).ok_or_else(|| {
                let message = format!("unrecognized privilege type \"{name}\"");
                SqlError::new(SqlState::SYNTAX_ERROR, message)
            })?;
            let name = name.to_uppercase();
            if !possible.has(privilege) {
                let kind = match class {
                    ObjectClass::Relation if privilege == Privileges::USAGE => "table",
                    ObjectClass::Sequence if !is_table => "sequence",
                    ObjectClass::Relation | ObjectClass::Sequence => "relation",
                    ObjectClass::Schema => "schema",
                    ObjectClass::Database => "database",
                    ObjectClass::Type => "type",
                };
                let message = format!("invalid privilege type {name} for {kind}");
                return Err(SqlError::new(SqlState::INVALID_GRANT, message));
            }
            wanted |= privilege;
        }
        if !class.privileges().has(wanted) {
            let name = self.object_name(object);
            let message =
                format!("sequence \"{name}\" only supports USAGE, SELECT, and UPDATE privileges");
            self.warn(SqlState::WARNING, message);
        }
        Ok(wanted & class.privileges())
    }

    fn object_name(&self, object: ObjectId) -> String {
        if object == ObjectId::DATABASE {
            return self.base_environment().session.database_name().to_owned();
        }
        let text = self.catalog.object_text(object);
        let name = text.split_once(' ').map(|(_, name)| name.to_owned());
        name.unwrap_or(text)
    }

    fn change_object_privileges(
        &mut self,
        object: ObjectId,
        wanted: Privileges,
        is_all: bool,
        mode: GrantMode,
        grantees: &[Option<ObjectId>],
    ) -> Result<(), SqlError> {
        if object.is_external() {
            return Err(self.catalog.read_only(object));
        }
        let owner = self.catalog.access(object).owner;
        let grants = self.catalog.grants(object);
        let (grantor, grantable) = self.best_grantor(owner, &grants, wanted);
        let permitted = wanted & grantable;
        if grantable.is_empty() && self.catalog.rights(self.role(), object).is_empty() {
            let text = match object {
                ObjectId::DATABASE => format!("database {}", self.object_name(object)),
                _ => self.catalog.object_text(object),
            };
            return Err(denied(&text));
        }
        if permitted != wanted && (permitted.is_empty() || !is_all) {
            let name = self.object_name(object);
            let verb = if mode.is_grant { "were" } else { "could be" };
            let action = if mode.is_grant { "granted" } else { "revoked" };
            let amount = if permitted.is_empty() {
                "no"
            } else {
                "not all"
            };
            let state = if mode.is_grant {
                SqlState::PRIVILEGE_NOT_GRANTED
            } else {
                SqlState::PRIVILEGE_NOT_REVOKED
            };
            let message = format!("{amount} privileges {verb} {action} for \"{name}\"");
            self.warn(state, message);
        }
        let mut list = GrantList {
            catalog: &self.catalog,
            owner,
            grants,
        };
        for grantee in grantees {
            if mode.is_grant && mode.has_option && grantee.is_none() {
                let message = "grant options can only be granted to roles";
                return Err(SqlError::new(SqlState::INVALID_GRANT, message));
            }
            let choose = |is_chosen| {
                if is_chosen {
                    permitted
                } else {
                    Privileges::NONE
                }
            };
            let grant = Grant {
                grantee: *grantee,
                grantor,
                rights: Rights {
                    privileges: choose(mode.is_grant || !mode.has_option),
                    grantable: choose(!mode.is_grant || mode.has_option),
                },
            };
            if mode.is_grant {
                list.add(grant)?;
            } else {
                list.remove(grant, mode.is_cascade)?;
            }
        }
        let grants = Some(list.grants);
        self.put_access(object, Access { owner, grants })
    }

    /// Returns the role in whose name the current one grants privileges, and what it can grant.
    fn best_grantor(
        &self,
        owner: ObjectId,
        grants: &[Grant],
        wanted: Privileges,
    ) -> (ObjectId, Privileges) {
        let role = self.role();
        if role == owner || self.is_superuser() {
            return (owner, wanted);
        }
        let mut best = (role, Privileges::NONE);
        for candidate in self.catalog.inherited_roles(role) {
            let mut grantable = Privileges::NONE;
            if candidate == owner {
                grantable = wanted;
            }
            let own = grants
                .iter()
                .filter(|grant| grant.grantee == Some(candidate));
            own.for_each(|grant| grantable |= grant.rights.grantable & wanted);
            if grantable == wanted {
                return (candidate, grantable);
            }
            if grantable.count() > best.1.count() {
                best = (candidate, grantable);
            }
        }
        best
    }

    /// Executes `OWNER TO` for anything but relations.
    pub(super) fn change_owners(
        &mut self,
        target: &GrantTarget,
        owner: &RoleSpec,
    ) -> Result<(), SqlError> {
        let objects = self.grant_objects(target)?;
        let owner = self.find_role(owner)?;
        for object in objects {
            self.change_owner(object, owner)?;
        }
        Ok(())
    }

    /// Gives an object to another role, if the current one may do that.
    pub(super) fn change_owner(
        &mut self,
        object: ObjectId,
        owner: ObjectId,
    ) -> Result<(), SqlError> {
        if object == ObjectId::DATABASE {
            let name = self.base_environment().session.database_name();
            if !self.catalog.is_owner(self.role(), object) {
                return Err(forbidden(format!("must be owner of database {name}")));
            }
        } else {
            self.check_owner(object)?;
        }
        if self.catalog.access(object).owner == owner {
            return Ok(());
        }
        if !self.is_superuser() {
            if !self.catalog.is_member(self.role(), owner) {
                let name = self.catalog.role_name(owner);
                return Err(forbidden(format!("must be member of role \"{name}\"")));
            }
            let schema = self.catalog.relation(object).map(Relation::schema);
            let schema = schema.or_else(|| Some(self.catalog.user_type(object)?.schema));
            match schema {
                Some(schema) => {
                    let needed = Privileges::CREATE;
                    self.catalog.check_privileges(owner, schema, needed)?;
                }
                None => self.check_database(Privileges::CREATE)?,
            }
        }
        self.give(object, owner)
    }

    /// Gives an object and the sequences of its columns to another role.
    fn give(&mut self, object: ObjectId, owner: ObjectId) -> Result<(), SqlError> {
        let old = self.catalog.access(object).clone();
        let replace = |role| if role == old.owner { owner } else { role };
        let grants = old.grants.map(|grants| {
            let mut replaced: Vec<Grant> = Vec::new();
            for grant in grants {
                let grant = Grant {
                    grantee: grant.grantee.map(replace),
                    grantor: replace(grant.grantor),
                    ..grant
                };
                let is_same = |other: &&mut Grant| {
                    (other.grantee, other.grantor) == (grant.grantee, grant.grantor)
                };
                match replaced.iter_mut().find(is_same) {
                    Some(other) => other.rights = other.rights.with(grant.rights),
                    None => replaced.push(grant),
                }
            }
            replaced
        });
        self.put_access(object, Access { owner, grants })?;
        let relations = self.catalog.relations();
        let sequences = relations.filter_map(|relation| match relation {
            Relation::Sequence(sequence) => {
                let (table, _) = sequence.owner?;
                (table == object).then_some(sequence.id)
            }
            _ => None,
        });
        let sequences: Vec<_> = sequences.collect();
        sequences
            .into_iter()
            .try_for_each(|sequence| self.give(sequence, owner))
    }

    /// Returns the objects that belong to a role.
    fn owned_objects(&self, role: ObjectId) -> Vec<ObjectId> {
        let accesses = self.catalog.accesses();
        let owned = accesses.filter(|(_, access)| access.owner == role);
        owned.map(|(id, _)| id).collect()
    }

    fn find_owners(&self, roles: &[RoleSpec], action: &str) -> Result<Vec<ObjectId>, SqlError> {
        let mut found = Vec::new();
        for role in roles {
            let role = self.find_role(role)?;
            if !self.catalog.has_privileges_of(self.role(), role) {
                return Err(forbidden(format!("permission denied to {action} objects")));
            }
            if role < ObjectId::FIRST_USER {
                let name = self.catalog.role_name(role);
                let action = match action {
                    "reassign" => "reassign ownership of",
                    other => other,
                };
                let message = format!(
                    "cannot {action} objects owned by role {name} because they are required by the \
                     database system"
                );
                return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message));
            }
            found.push(role);
        }
        Ok(found)
    }

    pub(super) fn reassign_owned(
        &mut self,
        roles: &[RoleSpec],
        new: &RoleSpec,
    ) -> Result<(), SqlError> {
        let owners = self.find_owners(roles, "reassign")?;
        let new = self.find_role(new)?;
        if !self.catalog.has_privileges_of(self.role(), new) {
            return Err(forbidden("permission denied to reassign objects"));
        }
        for owner in owners {
            for object in self.owned_objects(owner) {
                self.give(object, new)?;
            }
        }
        Ok(())
    }

    pub(super) fn drop_owned(
        &mut self,
        roles: &[RoleSpec],
        is_cascade: bool,
    ) -> Result<(), SqlError> {
        let owners = self.find_owners(roles, "drop")?;
        let objects = owners.iter().flat_map(|owner| self.owned_objects(*owner));
        let objects = objects.filter(|object| *object != ObjectId::DATABASE);
        let mut objects: Vec<_> = objects.collect();
        // Their objects may have other owners.
        objects
            .sort_by_key(|object| self.catalog.object_class(*object) == Some(ObjectClass::Schema));
        let mut dependents = Dependents::of_named(objects.clone());
        for object in objects {
            let description = self.catalog.object_text(object);
            match self.catalog.object_class(object) {
                Some(ObjectClass::Schema) => {
                    self.drop_schema(object, &description, &mut dependents)?;
                }
                Some(ObjectClass::Type) => {
                    self.drop_type(object, &description, &mut dependents)?;
                }
                Some(_) => self.drop_relation(object, &mut dependents)?,
                None => {}
            }
        }
        dependents.finish("desired object(s)", is_cascade, self)?;
        let accesses = self.catalog.accesses();
        let accesses = accesses.map(|(id, access)| (id, access.clone()));
        for (object, mut access) in accesses.collect::<Vec<_>>() {
            let Some(grants) = &mut access.grants else {
                continue;
            };
            let count = grants.len();
            let is_own = |role| owners.contains(&role);
            grants.retain(|grant| !grant.grantee.is_some_and(is_own) && !is_own(grant.grantor));
            if grants.len() != count {
                self.put_access(object, access)?;
            }
        }
        Ok(())
    }
}
