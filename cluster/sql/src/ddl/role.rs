//! `CREATE ROLE`, `ALTER ROLE`, `DROP ROLE`, and members of roles.

use pyralog_parser::ast::{RoleChange, RoleOption, RoleSpec, RoleStatement};
use pyralog_types::{Datum, SqlError, SqlState};

use super::change::Change;
use super::privilege::GrantMode;
use crate::catalog::{Membership, Name, ObjectId, PasswordVerifier, Role, RoleAttribute};
use crate::privilege::forbidden;
use crate::sql_type::SqlType;

/// Returns the error for a name that no role can have.
fn reserved(name: &str) -> SqlError {
    let message = format!("role name \"{name}\" is reserved");
    SqlError::new(SqlState::RESERVED_NAME, message)
}

fn unknown_role(name: &str) -> SqlError {
    let message = format!("role \"{name}\" does not exist");
    SqlError::new(SqlState::UNDEFINED_OBJECT, message)
}

impl Change<'_> {
    pub(super) fn change_role(&mut self, statement: &RoleStatement) -> Result<(), SqlError> {
        match statement {
            RoleStatement::Create { name, options } => self.create_role(name, options),
            RoleStatement::Alter(role, change) => self.alter_role(role, change),
            RoleStatement::Drop { names, is_optional } => self.drop_roles(names, *is_optional),
            RoleStatement::Membership {
                is_grant,
                roles,
                members,
                is_admin,
                grantor,
                ..
            } => {
                let grantor = self.find_grantor(grantor.as_ref())?;
                if grantor != self.role() && !self.is_superuser() {
                    return Err(forbidden("must be superuser to set grantor"));
                }
                let members = members.iter().map(|member| self.find_role(member));
                let members = members.collect::<Result<Vec<_>, _>>()?;
                for role in roles {
                    let role = self.find_role(&RoleSpec::Name(role.clone()))?;
                    self.check_role_admin(role)?;
                    for member in &members {
                        if *is_grant {
                            self.add_member(role, *member, *is_admin, grantor)?;
                        } else {
                            self.remove_member(role, *member, *is_admin)?;
                        }
                    }
                }
                Ok(())
            }
            RoleStatement::Privileges {
                is_grant,
                privileges,
                target,
                grantees,
                has_option,
                is_cascade,
                grantor,
            } => {
                if self.find_grantor(grantor.as_ref())? != self.role() {
                    let message = "grantor must be current user";
                    return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
                }
                let mode = GrantMode {
                    is_grant: *is_grant,
                    has_option: *has_option,
                    is_cascade: *is_cascade,
                };
                self.change_privileges(mode, privileges, target, grantees)
            }
            RoleStatement::ReassignOwned(roles, new) => self.reassign_owned(roles, new),
            RoleStatement::DropOwned(roles, is_cascade) => self.drop_owned(roles, *is_cascade),
            RoleStatement::ChangeOwner(target, owner) => self.change_owners(target, owner),
        }
    }

    /// Returns the role of `GRANTED BY`, or the current one.
    fn find_grantor(&self, grantor: Option<&RoleSpec>) -> Result<ObjectId, SqlError> {
        grantor.map_or(Ok(self.role()), |grantor| self.find_role(grantor))
    }

    /// Finds a role that a statement names.
    pub(super) fn find_role(&self, role: &RoleSpec) -> Result<ObjectId, SqlError> {
        let session = self.base_environment().session;
        match role {
            RoleSpec::Current => Ok(session.role()),
            RoleSpec::Session => Ok(session.session_role()),
            RoleSpec::Public => Err(unknown_role("public")),
            RoleSpec::Name(name) => {
                let found = self.catalog.find_role(name);
                found.map(|role| role.id).ok_or_else(|| unknown_role(name))
            }
        }
    }

    fn role_copy(&self, id: ObjectId) -> Result<Role, SqlError> {
        let role = self.catalog.role(id);
        let role = role.ok_or_else(|| unknown_role(&self.catalog.role_name(id)))?;
        Ok((**role).clone())
    }

    /// Reports whether the current role can create and change others.
    fn can_create_roles(&self) -> bool {
        let role = self.catalog.role(self.role());
        self.is_superuser() || role.is_some_and(|role| role.has(RoleAttribute::CreateRole))
    }

    fn check_name(&self, name: &Name) -> Result<(), SqlError> {
        if name.starts_with("pg_") {
            let message = format!("role name \"{name}\" is reserved");
            let detail = "Role names starting with \"pg_\" are reserved.";
            return Err(SqlError::new(SqlState::RESERVED_NAME, message).with_detail(detail));
        }
        if **name == *"public" || **name == *"none" {
            return Err(reserved(name));
        }
        if self.catalog.find_role(name).is_some() {
            let message = format!("role \"{name}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
        }
        Ok(())
    }

    fn create_role(&mut self, name: &Name, options: &[RoleOption]) -> Result<(), SqlError> {
        let mut role = Role::new(ObjectId::new(0), name.clone());
        self.apply_options(&mut role, options)?;
        if !self.is_superuser() {
            let special = [
                (RoleAttribute::Superuser, "superusers"),
                (RoleAttribute::Replication, "replication users"),
                (RoleAttribute::BypassRowSecurity, "bypassrls users"),
            ];
            if let Some((_, kind)) = special.iter().find(|(attribute, _)| role.has(*attribute)) {
                return Err(forbidden(format!("must be superuser to create {kind}")));
            }
            if !self.can_create_roles() {
                return Err(forbidden("permission denied to create role"));
            }
        }
        self.check_name(name)?;
        role.id = self.allocate_id()?;
        let id = role.id;
        self.put_role(role)?;
        self.add_members(id, options)
    }

    /// Applies `IN ROLE`, `ROLE` and `ADMIN`.
    fn add_members(&mut self, role: ObjectId, options: &[RoleOption]) -> Result<(), SqlError> {
        for option in options {
            match option {
                RoleOption::MemberOf(groups) => {
                    for group in groups {
                        let group = self.find_role(group)?;
                        self.check_role_admin(group)?;
                        self.add_member(group, role, false, self.role())?;
                    }
                }
                RoleOption::Members(members, is_admin) => {
                    for member in members {
                        let member = self.find_role(member)?;
                        self.add_member(role, member, *is_admin, self.role())?;
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn apply_options(&mut self, role: &mut Role, options: &[RoleOption]) -> Result<(), SqlError> {
        for option in options {
            match option {
                RoleOption::Attribute(attribute, is_set) => {
                    role.attributes.set(*attribute, *is_set);
                }
                RoleOption::ConnectionLimit(given) => {
                    let limit = i32::try_from(*given).ok().filter(|limit| *limit >= -1);
                    role.connection_limit = limit.ok_or_else(|| {
                        SqlError::parameter(format!("invalid connection limit: {given}"))
                    })?;
                }
                RoleOption::Password(None) => role.password = None,
                RoleOption::Password(Some(password))
                    if self
                        .base_environment()
                        .session
                        .is_empty_password(&password.0) =>
                {
                    self.notice("empty string is not a valid password, clearing password");
                    role.password = None;
                }
                RoleOption::Password(Some(password)) => {
                    let session = self.base_environment().session;
                    let verifier = session.password_verifier(&password.0)?;
                    role.password = Some(PasswordVerifier::new(&verifier));
                }
                RoleOption::ValidUntil(time) => {
                    let environment = self.environment();
                    let time = SqlType::Timestamptz.parse(time, &environment)?;
                    role.valid_until = match time {
                        Datum::Timestamptz(time) => Some(time),
                        _ => None,
                    };
                }
                RoleOption::MemberOf(_) | RoleOption::Members(..) => {}
            }
        }
        Ok(())
    }

    fn alter_role(&mut self, spec: &RoleSpec, change: &RoleChange) -> Result<(), SqlError> {
        let id = self.find_role(spec)?;
        let mut role = self.role_copy(id)?;
        let is_own = id == self.role();
        if role.name.starts_with("pg_") {
            return Err(reserved(&role.name).with_detail("Cannot alter reserved roles."));
        }
        match change {
            RoleChange::Options(options) => {
                let old = role.attributes;
                self.check_alter(&role, options, is_own)?;
                self.apply_options(&mut role, options)?;
                if id == ObjectId::SUPERUSER
                    && old.has(RoleAttribute::Superuser)
                    && !role.has(RoleAttribute::Superuser)
                {
                    let message = "permission denied to alter role";
                    let detail = "The bootstrap user must have the SUPERUSER attribute.";
                    return Err(forbidden(message).with_detail(detail));
                }
                self.put_role(role)?;
                self.add_members(id, options)
            }
            RoleChange::Rename(name) => {
                let session = self.base_environment().session;
                if id == session.session_role() {
                    return Err(SqlError::new(
                        SqlState::FEATURE_NOT_SUPPORTED,
                        "session user cannot be renamed",
                    ));
                }
                if is_own {
                    return Err(SqlError::new(
                        SqlState::FEATURE_NOT_SUPPORTED,
                        "current user cannot be renamed",
                    ));
                }
                self.check_name(name)?;
                if role.has(RoleAttribute::Superuser) && !self.is_superuser() {
                    return Err(forbidden("must be superuser to rename superusers"));
                }
                if !self.can_create_roles() {
                    return Err(forbidden("permission denied to rename role"));
                }
                role.name = name.clone();
                self.put_role(role)
            }
            RoleChange::Setting(name, values) => {
                if role.has(RoleAttribute::Superuser) && !self.is_superuser() {
                    return Err(forbidden("must be superuser to alter superusers"));
                }
                if !is_own && !self.can_create_roles() {
                    return Err(forbidden("permission denied"));
                }
                let session = self.base_environment().session;
                match (name, values) {
                    (None, _) => role
                        .settings
                        .retain(|name, _| session.check_setting_privilege(name).is_err()),
                    (Some(name), None) => {
                        session.check_setting_privilege(name)?;
                        role.settings.remove(name);
                    }
                    (Some(name), Some(values)) => {
                        let value = session.check_setting(name, values)?;
                        role.settings.insert(name.clone(), value);
                    }
                }
                self.put_role(role)
            }
        }
    }

    /// Checks that the current role may change options of another one.
    fn check_alter(
        &self,
        role: &Role,
        options: &[RoleOption],
        is_own: bool,
    ) -> Result<(), SqlError> {
        if self.is_superuser() {
            return Ok(());
        }
        let changes = |wanted| {
            let mut options = options.iter();
            options.any(|option| matches!(option, RoleOption::Attribute(own, _) if *own == wanted))
        };
        if changes(RoleAttribute::Superuser) || role.has(RoleAttribute::Superuser) {
            return Err(forbidden(
                "must be superuser to alter superuser roles or change superuser attribute",
            ));
        }
        if changes(RoleAttribute::Replication) || role.has(RoleAttribute::Replication) {
            return Err(forbidden(
                "must be superuser to alter replication roles or change replication attribute",
            ));
        }
        if changes(RoleAttribute::BypassRowSecurity) {
            return Err(forbidden("must be superuser to change bypassrls attribute"));
        }
        let is_password = matches!(options, [RoleOption::Password(_)]);
        if self.can_create_roles() || is_own && is_password {
            return Ok(());
        }
        Err(forbidden("permission denied"))
    }

    fn drop_roles(&mut self, names: &[RoleSpec], is_optional: bool) -> Result<(), SqlError> {
        if !self.can_create_roles() {
            return Err(forbidden("permission denied to drop role"));
        }
        for name in names {
            let RoleSpec::Name(name) = name else {
                let message = "cannot use special role specifier in DROP ROLE";
                return Err(SqlError::parameter(message));
            };
            let Some(role) = self.catalog.find_role(name).cloned() else {
                if is_optional {
                    self.notice(format!("role \"{name}\" does not exist, skipping"));
                    continue;
                }
                return Err(unknown_role(name));
            };
            let session = self.base_environment().session;
            let in_use = |message| SqlError::new(SqlState::OBJECT_IN_USE, message);
            if role.id == session.role() {
                return Err(in_use("current user cannot be dropped"));
            }
            if role.id == session.session_role() {
                return Err(in_use("session user cannot be dropped"));
            }
            if role.has(RoleAttribute::Superuser) && !self.is_superuser() {
                return Err(forbidden("must be superuser to drop superusers"));
            }
            if role.id < ObjectId::FIRST_USER {
                let message = format!(
                    "cannot drop role {name} because it is required by the database system"
                );
                return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message));
            }
            let objects = self.dependent_objects(role.id);
            if !objects.is_empty() {
                let message =
                    format!("role \"{name}\" cannot be dropped because some objects depend on it");
                return Err(SqlError::new(SqlState::DEPENDENT_OBJECTS, message)
                    .with_detail(objects.join("\n")));
            }
            let members = self.catalog.roles();
            let members = members.filter(|other| other.memberships.contains_key(&role.id));
            for member in members.cloned().collect::<Vec<_>>() {
                let mut member = (*member).clone();
                member.memberships.remove(&role.id);
                self.put_role(member)?;
            }
            self.remove_role(role.id)?;
        }
        Ok(())
    }

    /// Describes the objects that a role owns or on which it has privileges.
    fn dependent_objects(&self, role: ObjectId) -> Vec<String> {
        let mut found = Vec::new();
        for (object, access) in self.catalog.accesses() {
            let text = self.describe_object(object);
            if access.owner == role {
                found.push(format!("owner of {text}"));
                continue;
            }
            let mut grants = access.grants.iter().flatten();
            if grants.any(|grant| grant.grantee == Some(role) || grant.grantor == role) {
                found.push(format!("privileges for {text}"));
            }
        }
        found
    }

    /// Checks that the current role may grant another one.
    fn check_role_admin(&self, role: ObjectId) -> Result<(), SqlError> {
        if self.catalog.is_superuser(role) && !self.is_superuser() {
            return Err(forbidden("must be superuser to alter superusers"));
        }
        if self.can_create_roles() || self.catalog.is_admin(self.role(), role) {
            return Ok(());
        }
        let name = self.catalog.role_name(role);
        let message = format!("must have admin option on role \"{name}\"");
        Err(forbidden(message))
    }

    fn add_member(
        &mut self,
        group: ObjectId,
        member: ObjectId,
        is_admin: bool,
        grantor: ObjectId,
    ) -> Result<(), SqlError> {
        let invalid = |message| Err(SqlError::new(SqlState::INVALID_GRANT, message));
        let (group_name, member_name) = (
            self.catalog.role_name(group),
            self.catalog.role_name(member),
        );
        if group == ObjectId::DATABASE_OWNER {
            let message = format!("role \"{group_name}\" cannot have explicit members");
            return Err(SqlError::new(SqlState::INTERNAL, message));
        }
        if member == ObjectId::DATABASE_OWNER {
            return invalid(format!(
                "role \"{member_name}\" cannot be a member of any role"
            ));
        }
        if self.catalog.is_granted(group, member) {
            return invalid(format!(
                "role \"{group_name}\" is a member of role \"{member_name}\""
            ));
        }
        let mut role = self.role_copy(member)?;
        let known = role.memberships.get(&group);
        if known.is_some_and(|known| known.is_admin || !is_admin) {
            self.notice(format!(
                "role \"{member_name}\" is already a member of role \"{group_name}\""
            ));
            return Ok(());
        }
        let membership = Membership { grantor, is_admin };
        role.memberships.insert(group, membership);
        self.put_role(role)
    }

    /// Removes a member, or only its `ADMIN OPTION`.
    fn remove_member(
        &mut self,
        group: ObjectId,
        member: ObjectId,
        is_option: bool,
    ) -> Result<(), SqlError> {
        let mut role = self.role_copy(member)?;
        let Some(membership) = role.memberships.get_mut(&group) else {
            let (group, member) = (
                self.catalog.role_name(group),
                self.catalog.role_name(member),
            );
            let message = format!("role \"{member}\" is not a member of role \"{group}\"");
            self.warn(SqlState::WARNING, message);
            return Ok(());
        };
        if is_option {
            membership.is_admin = false;
        } else {
            role.memberships.remove(&group);
        }
        self.put_role(role)
    }
}
