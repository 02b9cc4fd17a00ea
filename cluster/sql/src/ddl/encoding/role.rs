//! Stored form of roles and privileges.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_types::{SqlError, Timestamp};

use super::{StoredDefinition, corrupt, name};
use crate::catalog::{
    Access, Grant, Membership, ObjectId, PasswordVerifier, Privileges, Rights, Role, RoleAttributes,
};

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(in crate::ddl) struct StoredRole {
    name: String,
    attributes: u16,
    connection_limit: i32,
    password: Option<StoredPassword>,
    /// Microseconds since 1970.
    valid_until: Option<i64>,
    settings: BTreeMap<String, String>,
    memberships: Vec<StoredMembership>,
}

/// Verifier of a password, which no log may contain.
#[derive(Clone, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct StoredPassword(String);

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct StoredMembership {
    role: u32,
    grantor: u32,
    is_admin: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(in crate::ddl) struct StoredAccess {
    owner: u32,
    grants: Option<Vec<StoredGrant>>,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct StoredGrant {
    /// `None` for all roles.
    grantee: Option<u32>,
    grantor: u32,
    privileges: u16,
    grantable: u16,
}

impl std::fmt::Debug for StoredPassword {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("StoredPassword(..)")
    }
}

impl StoredDefinition {
    pub(in crate::ddl) fn of_role(role: &Role) -> Self {
        let memberships = role.memberships.iter();
        let memberships = memberships.map(|(group, membership)| StoredMembership {
            role: group.get(),
            grantor: membership.grantor.get(),
            is_admin: membership.is_admin,
        });
        let password = role.password.as_ref();
        Self::Role(StoredRole {
            name: role.name.to_string(),
            attributes: role.attributes.to_bits(),
            connection_limit: role.connection_limit,
            password: password.map(|password| StoredPassword(password.as_str().to_owned())),
            valid_until: role.valid_until.map(Timestamp::get),
            settings: role.settings.clone(),
            memberships: memberships.collect(),
        })
    }

    pub(in crate::ddl) fn of_access(access: &Access) -> Self {
        let store = |grant: &Grant| StoredGrant {
            grantee: grant.grantee.map(ObjectId::get),
            grantor: grant.grantor.get(),
            privileges: grant.rights.privileges.to_bits(),
            grantable: grant.rights.grantable.to_bits(),
        };
        let grants = access.grants.as_ref();
        Self::Access(StoredAccess {
            owner: access.owner.get(),
            grants: grants.map(|grants| grants.iter().map(store).collect()),
        })
    }
}

impl StoredRole {
    pub(super) fn load(self, id: ObjectId) -> Result<Role, SqlError> {
        let valid_until = self.valid_until.map(|micros| {
            let time = Timestamp::new(micros);
            time.ok_or_else(corrupt)
        });
        let memberships = self.memberships.into_iter().map(|stored| {
            let membership = Membership {
                grantor: ObjectId::new(stored.grantor),
                is_admin: stored.is_admin,
            };
            (ObjectId::new(stored.role), membership)
        });
        Ok(Role {
            id,
            name: name(&self.name)?,
            attributes: RoleAttributes::from_bits(self.attributes),
            connection_limit: self.connection_limit,
            password: self
                .password
                .map(|password| PasswordVerifier::new(&password.0)),
            valid_until: valid_until.transpose()?,
            settings: self.settings,
            memberships: memberships.collect(),
        })
    }
}

impl StoredAccess {
    pub(super) fn load(self) -> Access {
        let load = |stored: StoredGrant| Grant {
            grantee: stored.grantee.map(ObjectId::new),
            grantor: ObjectId::new(stored.grantor),
            rights: Rights {
                privileges: Privileges::from_bits(stored.privileges),
                grantable: Privileges::from_bits(stored.grantable),
            },
        };
        let grants = self.grants;
        Access {
            owner: ObjectId::new(self.owner),
            grants: grants.map(|grants| grants.into_iter().map(load).collect()),
        }
    }
}
