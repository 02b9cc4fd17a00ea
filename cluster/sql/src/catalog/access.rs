//! Owners and privileges of objects.

use std::ops::{BitAnd, BitOr, BitOrAssign, Not};

use super::Catalog;
use super::ObjectId;
use super::relation::Relation;

/// Owner of an object, and the privileges of others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Access {
    /// Role that can change and drop the object.
    pub owner: ObjectId,
    /// Privileges; `None` for those of a new object.
    pub grants: Option<Vec<Grant>>,
}

/// Privileges that one role has granted to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grant {
    /// Role that has the privileges; `None` for all: `PUBLIC`.
    pub grantee: Option<ObjectId>,
    /// Role that granted them.
    pub grantor: ObjectId,
    /// Privileges.
    pub rights: Rights,
}

/// Privileges, and those that may be granted to others.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rights {
    /// Privileges.
    pub privileges: Privileges,
    /// Privileges with `GRANT OPTION`.
    pub grantable: Privileges,
}

/// Set of privileges.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Privileges(u16);

/// Kind of an object with privileges.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectClass {
    /// Table or view.
    Relation,
    /// Sequence.
    Sequence,
    /// Schema.
    Schema,
    /// Database.
    Database,
    /// Type.
    Type,
}

/// Privileges with their letters and names, in the order of PostgreSQL.
const PRIVILEGES: [(Privileges, char, &str); 12] = [
    (Privileges::INSERT, 'a', "INSERT"),
    (Privileges::SELECT, 'r', "SELECT"),
    (Privileges::UPDATE, 'w', "UPDATE"),
    (Privileges::DELETE, 'd', "DELETE"),
    (Privileges::TRUNCATE, 'D', "TRUNCATE"),
    (Privileges::REFERENCES, 'x', "REFERENCES"),
    (Privileges::TRIGGER, 't', "TRIGGER"),
    (Privileges::EXECUTE, 'X', "EXECUTE"),
    (Privileges::USAGE, 'U', "USAGE"),
    (Privileges::CREATE, 'C', "CREATE"),
    (Privileges::TEMPORARY, 'T', "TEMPORARY"),
    (Privileges::CONNECT, 'c', "CONNECT"),
];

impl Privileges {
    /// No privilege.
    pub const NONE: Self = Self(0);
    /// `INSERT`
    pub const INSERT: Self = Self(1);
    /// `SELECT`
    pub const SELECT: Self = Self(1 << 1);
    /// `UPDATE`
    pub const UPDATE: Self = Self(1 << 2);
    /// `DELETE`
    pub const DELETE: Self = Self(1 << 3);
    /// `TRUNCATE`
    pub const TRUNCATE: Self = Self(1 << 4);
    /// `REFERENCES`
    pub const REFERENCES: Self = Self(1 << 5);
    /// `TRIGGER`
    pub const TRIGGER: Self = Self(1 << 6);
    /// `EXECUTE`
    pub const EXECUTE: Self = Self(1 << 7);
    /// `USAGE`
    pub const USAGE: Self = Self(1 << 8);
    /// `CREATE`
    pub const CREATE: Self = Self(1 << 9);
    /// `TEMPORARY`
    pub const TEMPORARY: Self = Self(1 << 10);
    /// `CONNECT`
    pub const CONNECT: Self = Self(1 << 11);

    /// Wraps the stored form.
    pub(crate) const fn from_bits(bits: u16) -> Self {
        Self(bits)
    }

    /// Returns the stored form.
    pub(crate) const fn to_bits(self) -> u16 {
        self.0
    }

    /// Finds a privilege by its name, in any case.
    pub fn from_name(name: &str) -> Option<Self> {
        if name.eq_ignore_ascii_case("TEMP") {
            return Some(Self::TEMPORARY);
        }
        let mut known = PRIVILEGES.iter();
        let found = known.find(|(_, _, own)| own.eq_ignore_ascii_case(name));
        found.map(|(privilege, ..)| *privilege)
    }

    /// Iterates over the names of the privileges.
    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        PRIVILEGES
            .into_iter()
            .filter_map(move |(privilege, _, name)| self.has(privilege).then_some(name))
    }

    /// Returns the name of the privilege with a letter.
    pub(crate) fn name_of(letter: char) -> Option<&'static str> {
        let found = PRIVILEGES.iter().find(|(_, own, _)| *own == letter)?;
        Some(found.2)
    }

    /// Reports whether the set has all privileges of another one.
    pub const fn has(self, other: Self) -> bool {
        self.0 & other.0 == other.0
    }

    /// Reports whether the set is empty.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the number of privileges.
    pub(crate) const fn count(self) -> u32 {
        self.0.count_ones()
    }
}

impl BitOr for Privileges {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }
}

impl BitOrAssign for Privileges {
    fn bitor_assign(&mut self, other: Self) {
        self.0 |= other.0;
    }
}

impl BitAnd for Privileges {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }
}

impl Not for Privileges {
    type Output = Self;

    fn not(self) -> Self {
        Self(!self.0)
    }
}

impl Rights {
    /// Returns the privileges of both.
    pub(crate) fn with(self, other: Self) -> Self {
        Self {
            privileges: self.privileges | other.privileges,
            grantable: self.grantable | other.grantable,
        }
    }

    /// Returns the privileges that another one has not.
    pub(crate) fn without(self, other: Self) -> Self {
        Self {
            privileges: self.privileges & !other.privileges,
            grantable: self.grantable & !other.grantable,
        }
    }

    /// Reports whether there are none.
    pub(crate) fn is_empty(self) -> bool {
        self.privileges.is_empty() && self.grantable.is_empty()
    }
}

impl ObjectClass {
    /// Returns all privileges that an object of the class can have.
    pub fn privileges(self) -> Privileges {
        match self {
            // INSERT to TRIGGER.
            Self::Relation => Privileges(127),
            Self::Sequence => Privileges::SELECT | Privileges::UPDATE | Privileges::USAGE,
            Self::Schema => Privileges::USAGE | Privileges::CREATE,
            Self::Database => Privileges::CREATE | Privileges::TEMPORARY | Privileges::CONNECT,
            Self::Type => Privileges::USAGE,
        }
    }

    /// Returns the privileges of a new object.
    pub fn default_grants(self, owner: ObjectId) -> Vec<Grant> {
        let grant = |grantee, privileges| Grant {
            grantee,
            grantor: owner,
            rights: Rights {
                privileges,
                grantable: Privileges::NONE,
            },
        };
        let everybody = match self {
            Self::Database => Some(Privileges::TEMPORARY | Privileges::CONNECT),
            Self::Type => Some(Privileges::USAGE),
            _ => None,
        };
        let everybody = everybody.map(|privileges| grant(None, privileges));
        let own = grant(Some(owner), self.privileges());
        everybody.into_iter().chain([own]).collect()
    }
}

/// Owner and privileges of objects that have no others.
static DEFAULT_ACCESS: Access = Access::of(ObjectId::SUPERUSER);

impl Access {
    /// Creates those of a new object.
    pub(crate) const fn of(owner: ObjectId) -> Self {
        let grants = None;
        Self { owner, grants }
    }

    /// Returns those of an external object: it belongs to `postgres`, and all have the privileges.
    pub(crate) fn for_everyone(privileges: Privileges) -> Self {
        let (owner, grantable) = (ObjectId::SUPERUSER, Privileges::NONE);
        let rights = Rights {
            privileges,
            grantable,
        };
        let grants = [None, Some(owner)].map(|grantee| Grant {
            grantee,
            grantor: owner,
            rights,
        });
        Self {
            owner,
            grants: Some(grants.to_vec()),
        }
    }

    /// Returns those of the schema `public` in a new database: all may use it, and only the owner of
    /// the database may create objects.
    pub(super) fn of_public_schema() -> Self {
        let owner = ObjectId::DATABASE_OWNER;
        let mut grants = ObjectClass::Schema.default_grants(owner);
        grants.push(Grant {
            grantee: None,
            grantor: owner,
            rights: Rights {
                privileges: Privileges::USAGE,
                grantable: Privileges::NONE,
            },
        });
        Self {
            owner,
            grants: Some(grants),
        }
    }
}

impl Catalog {
    /// Returns the class of an object; `None` if there is no such object. Indexes belong to their
    /// tables.
    pub fn object_class(&self, id: ObjectId) -> Option<ObjectClass> {
        if id == ObjectId::DATABASE {
            return Some(ObjectClass::Database);
        }
        if let Some(relation) = self.relation(id) {
            return Some(match relation {
                Relation::Sequence(_) => ObjectClass::Sequence,
                _ => ObjectClass::Relation,
            });
        }
        if self.schema(id).is_some() {
            return Some(ObjectClass::Schema);
        }
        self.user_type(id).map(|_| ObjectClass::Type)
    }

    /// Returns the owner and the privileges of an object.
    pub fn access(&self, id: ObjectId) -> &Access {
        let id = self.relation(id).map_or(id, Relation::id);
        self.access.get(&id).unwrap_or(&DEFAULT_ACCESS)
    }

    /// Returns all objects that do not belong to `postgres` or have privileges of their own.
    pub fn accesses(&self) -> impl Iterator<Item = (ObjectId, &Access)> {
        self.access.iter().map(|(id, access)| (*id, access))
    }

    /// Returns the privileges on an object with those of a new object.
    pub fn grants(&self, id: ObjectId) -> Vec<Grant> {
        let access = self.access(id);
        let class = self.object_class(id);
        access.grants.clone().unwrap_or_else(|| {
            class.map_or_else(Vec::new, |class| class.default_grants(access.owner))
        })
    }

    /// Sets the owner and the privileges of an object; `None` for those of a new object of
    /// `postgres`.
    pub fn set_access(&mut self, id: ObjectId, access: Option<Access>) {
        self.clear_cache();
        match access {
            Some(access) => self.access.insert(id, access),
            None => self.access.remove(&id),
        };
    }

    /// Reports whether a role can change and drop an object.
    pub fn is_owner(&self, role: ObjectId, object: ObjectId) -> bool {
        !object.is_external() && self.has_privileges_of(role, self.access(object).owner)
    }

    /// Returns the privileges that some roles have together on an object with these grants.
    pub(crate) fn sum_rights(roles: &[ObjectId], owner: ObjectId, grants: &[Grant]) -> Rights {
        let mut rights = Rights::default();
        if roles.contains(&owner) {
            rights.grantable = !Privileges::NONE;
        }
        let is_own = |grant: &&Grant| {
            let grantee = grant.grantee.as_ref();
            grantee.is_none_or(|grantee| roles.contains(grantee))
        };
        let own = grants.iter().filter(is_own);
        own.fold(rights, |rights, grant| rights.with(grant.rights))
    }

    /// Returns the privileges that a role has on an object.
    pub fn rights(&self, role: ObjectId, object: ObjectId) -> Rights {
        if object.is_external() {
            let reads = Privileges::SELECT | Privileges::USAGE;
            return Rights {
                privileges: reads,
                grantable: Privileges::NONE,
            };
        }
        let all = !Privileges::NONE;
        if self.is_superuser(role) {
            return Rights {
                privileges: all,
                grantable: all,
            };
        }
        let roles = self.inherited_roles(role);
        let owner = self.access(object).owner;
        let mut rights = Self::sum_rights(&roles, owner, &self.grants(object));
        let (reads, writes) = match self.object_class(object) {
            Some(ObjectClass::Relation) => (
                Privileges::SELECT,
                Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE,
            ),
            Some(ObjectClass::Sequence) => (Privileges::SELECT, Privileges::UPDATE),
            Some(ObjectClass::Schema) => (Privileges::USAGE, Privileges::USAGE),
            _ => (Privileges::NONE, Privileges::NONE),
        };
        if roles.contains(&ObjectId::READ_ALL_DATA) {
            rights.privileges |= reads;
        }
        if roles.contains(&ObjectId::WRITE_ALL_DATA) {
            rights.privileges |= writes;
        }
        rights
    }

    /// Reports whether a role has privileges on an object.
    pub fn has_privileges(&self, role: ObjectId, object: ObjectId, needed: Privileges) -> bool {
        if self.is_superuser(role) && !object.is_external() {
            return true;
        }
        let access = self.access(object);
        access.owner == role && access.grants.is_none()
            || self.rights(role, object).privileges.has(needed)
    }

    /// Returns a grant in the form of PostgreSQL's `aclitem`: `grantee=privileges/grantor`.
    pub fn grant_text(&self, grant: &Grant) -> String {
        let name = |role| quote_role(&self.role_name(role));
        let mut text = grant.grantee.map_or_else(String::new, name);
        text.push('=');
        for (privilege, letter, _) in PRIVILEGES {
            if grant.rights.privileges.has(privilege) {
                text.push(letter);
                if grant.rights.grantable.has(privilege) {
                    text.push('*');
                }
            }
        }
        text.push('/');
        text + &name(grant.grantor)
    }

    /// Returns the `aclitem` of the owner of a configuration parameter: `SET` and `ALTER SYSTEM`, which cannot be granted.
    pub(crate) fn parameter_grant_text(&self, owner: ObjectId) -> String {
        let name = quote_role(&self.role_name(owner));
        format!("{name}=sA/{name}")
    }
}

/// Quotes the name of a role in an `aclitem`, which needs it for other names than SQL.
fn quote_role(name: &str) -> String {
    let is_plain = |next: char| next.is_ascii_alphanumeric() || next == '_';
    if name.chars().all(is_plain) {
        return name.to_owned();
    }
    format!("\"{}\"", name.replace('"', "\"\""))
}
