//! Roles: users and groups.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub use pyralog_parser::ast::RoleAttribute;
use pyralog_types::Timestamp;

use super::Catalog;
use super::{Name, ObjectId};

/// User, or group of users.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Role {
    /// Id.
    pub id: ObjectId,
    /// Name.
    pub name: Name,
    /// Attributes.
    pub attributes: RoleAttributes,
    /// Number of sessions that the role may have at a time; -1 for any number.
    pub connection_limit: i32,
    /// Password.
    pub password: Option<PasswordVerifier>,
    /// Time at which the password expires.
    pub valid_until: Option<Timestamp>,
    /// Settings with which the sessions of the role begin.
    pub settings: BTreeMap<String, String>,
    /// Roles of which this one is a member.
    pub memberships: BTreeMap<ObjectId, Membership>,
}

/// Membership in a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Membership {
    /// Role that granted the membership.
    pub grantor: ObjectId,
    /// Set for `WITH ADMIN OPTION`: the member can grant the role to others.
    pub is_admin: bool,
}

/// Stored form of a password, from which nobody can derive it.
#[derive(Clone, PartialEq, Eq)]
pub struct PasswordVerifier(Arc<str>);

/// Set of attributes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoleAttributes(u16);

impl PasswordVerifier {
    /// Wraps the text of a verifier.
    pub fn new(text: &str) -> Self {
        Self(text.into())
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PasswordVerifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordVerifier(..)")
    }
}

impl RoleAttributes {
    /// Wraps the stored form.
    pub(crate) const fn from_bits(bits: u16) -> Self {
        Self(bits)
    }

    /// Returns the stored form.
    pub(crate) const fn to_bits(self) -> u16 {
        self.0
    }

    /// Reports whether the set has an attribute.
    pub const fn has(self, attribute: RoleAttribute) -> bool {
        self.0 & attribute as u16 != 0
    }

    /// Adds or removes an attribute.
    pub(crate) const fn set(&mut self, attribute: RoleAttribute, is_set: bool) {
        if is_set {
            self.0 |= attribute as u16;
        } else {
            self.0 &= !(attribute as u16);
        }
    }
}

impl Role {
    /// Creates a role as `CREATE ROLE` without options does.
    pub fn new(id: ObjectId, name: Name) -> Self {
        Self {
            id,
            name,
            attributes: RoleAttributes(RoleAttribute::Inherit as u16),
            connection_limit: -1,
            password: None,
            valid_until: None,
            settings: BTreeMap::new(),
            memberships: BTreeMap::new(),
        }
    }

    /// Reports whether the role has an attribute.
    pub const fn has(&self, attribute: RoleAttribute) -> bool {
        self.attributes.has(attribute)
    }

    /// Returns the roles that each database has: the superuser `postgres`, and those roles of
    /// PostgreSQL whose members have privileges here.
    pub(super) fn predefined() -> impl Iterator<Item = Self> {
        let roles = [
            (ObjectId::SUPERUSER, "postgres"),
            (ObjectId::DATABASE_OWNER, "pg_database_owner"),
            (ObjectId::READ_ALL_DATA, "pg_read_all_data"),
            (ObjectId::WRITE_ALL_DATA, "pg_write_all_data"),
            (ObjectId::SIGNAL_BACKEND, "pg_signal_backend"),
            (ObjectId::CHECKPOINT, "pg_checkpoint"),
        ];
        roles.into_iter().map(|(id, name)| {
            let mut role = Self::new(id, Name::new(name).expect("it is short"));
            if id == ObjectId::SUPERUSER {
                role.attributes = RoleAttributes(127);
            }
            role
        })
    }
}

impl Catalog {
    /// Returns all roles in the order of their ids.
    pub fn roles(&self) -> impl Iterator<Item = &Arc<Role>> {
        self.roles.values()
    }

    /// Returns a role.
    pub fn role(&self, id: ObjectId) -> Option<&Arc<Role>> {
        self.roles.get(&id)
    }

    /// Finds a role by its name.
    pub fn find_role(&self, name: &str) -> Option<&Arc<Role>> {
        self.roles.values().find(|role| &*role.name == name)
    }

    /// Returns the name of a role as `pg_get_userbyid` does.
    pub fn role_name(&self, id: ObjectId) -> String {
        match self.role(id) {
            Some(role) => role.name.to_string(),
            None => format!("unknown (OID={id})"),
        }
    }

    /// Reports whether a role was created by a user.
    pub fn has_own_roles(&self) -> bool {
        self.roles.keys().any(|id| *id >= ObjectId::FIRST_USER)
    }

    /// Adds a role, or replaces the one with its id. The caller checks the name.
    pub fn put_role(&mut self, role: Role) {
        self.clear_cache();
        self.reserve_id(role.id);
        self.roles.insert(role.id, Arc::new(role));
    }

    /// Removes a role.
    pub fn remove_role(&mut self, id: ObjectId) {
        self.clear_cache();
        self.roles.remove(&id);
    }

    /// Reports whether no privilege is checked for a role.
    pub fn is_superuser(&self, role: ObjectId) -> bool {
        self.role(role)
            .is_some_and(|role| role.has(RoleAttribute::Superuser))
    }

    /// Returns a role, and the roles whose privileges it has without `SET ROLE`.
    pub(crate) fn inherited_roles(&self, role: ObjectId) -> Vec<ObjectId> {
        self.reachable_roles(role, true)
    }

    fn reachable_roles(&self, role: ObjectId, needs_inherit: bool) -> Vec<ObjectId> {
        let mut found = vec![role];
        let mut next = 0;
        while let Some(member) = found.get(next).copied() {
            next += 1;
            let Some(member) = self.role(member) else {
                continue;
            };
            if needs_inherit && !member.has(RoleAttribute::Inherit) {
                continue;
            }
            let is_owner = member.id == self.access(ObjectId::DATABASE).owner;
            let implicit = is_owner.then_some(ObjectId::DATABASE_OWNER);
            for group in member.memberships.keys().copied().chain(implicit) {
                if !found.contains(&group) {
                    found.push(group);
                }
            }
        }
        found
    }

    /// Reports whether a role has all privileges of another one.
    pub fn has_privileges_of(&self, role: ObjectId, other: ObjectId) -> bool {
        role == other || self.is_superuser(role) || self.inherited_roles(role).contains(&other)
    }

    /// Reports whether a role can `SET ROLE` to another one.
    pub fn is_member(&self, role: ObjectId, other: ObjectId) -> bool {
        role == other || self.is_superuser(role) || self.is_granted(role, other)
    }

    /// Reports whether a role is a member of another one, also for superusers.
    pub(crate) fn is_granted(&self, role: ObjectId, other: ObjectId) -> bool {
        self.reachable_roles(role, false).contains(&other)
    }

    /// Reports whether a role can grant another one: it has `ADMIN OPTION`, perhaps through others.
    pub(crate) fn is_admin(&self, role: ObjectId, other: ObjectId) -> bool {
        self.is_superuser(role)
            || self.reachable_roles(role, false).iter().any(|member| {
                let member = self.role(*member);
                let membership = member.and_then(|member| member.memberships.get(&other));
                membership.is_some_and(|membership| membership.is_admin)
            })
    }
}
