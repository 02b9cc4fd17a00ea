//! Roles and privileges: `CREATE ROLE`, `GRANT`, `REVOKE` and what belongs to them.

use std::fmt;

use pyralog_types::{Name, ObjectName};

use super::ObjectKind;

/// Role that a statement names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RoleSpec {
    Name(Name),
    /// `CURRENT_USER` or `CURRENT_ROLE`
    Current,
    /// `SESSION_USER`
    Session,
    /// `PUBLIC`
    Public,
}

/// Password, which no log may contain.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(pub String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

/// Option of `CREATE ROLE` or `ALTER ROLE`.
#[derive(Clone, Debug)]
pub enum RoleOption {
    Attribute(RoleAttribute, bool),
    ConnectionLimit(i64),
    /// `PASSWORD`; `None` for NULL.
    Password(Option<Password>),
    ValidUntil(String),
    /// `IN ROLE`
    MemberOf(Vec<RoleSpec>),
    /// `ROLE`, or `ADMIN` if the flag is set.
    Members(Vec<RoleSpec>, bool),
}

/// Change of a role.
#[derive(Clone, Debug)]
pub enum RoleChange {
    Options(Vec<RoleOption>),
    Rename(Name),
    /// `SET`, or `RESET` without a value; of all settings without a name.
    Setting(Option<String>, Option<Vec<String>>),
}

/// Names of privileges; `None` for `ALL`.
#[derive(Clone, Debug)]
pub struct PrivilegeList(pub Option<Vec<String>>);

/// Objects of `GRANT` and `REVOKE`.
#[derive(Clone, Debug)]
pub enum GrantTarget {
    Objects(ObjectKind, Vec<ObjectName>),
    /// `ALL TABLES IN SCHEMA` or `ALL SEQUENCES IN SCHEMA`
    AllIn(ObjectKind, Vec<Name>),
    Database(Vec<Name>),
}

/// Statement about roles and privileges.
#[derive(Clone, Debug)]
pub enum RoleStatement {
    Create {
        name: Name,
        options: Vec<RoleOption>,
    },
    Alter(RoleSpec, RoleChange),
    Drop {
        names: Vec<RoleSpec>,
        is_optional: bool,
    },
    /// `GRANT role TO role`, or `REVOKE` without `is_grant`.
    Membership {
        is_grant: bool,
        /// Whether the statement is `ALTER GROUP … ADD USER` or `DROP USER`.
        is_alter_group: bool,
        roles: Vec<Name>,
        members: Vec<RoleSpec>,
        /// `WITH ADMIN OPTION`, or `ADMIN OPTION FOR`
        is_admin: bool,
        /// `GRANTED BY`
        grantor: Option<RoleSpec>,
    },
    /// `GRANT privilege ON object TO role`, or `REVOKE` without `is_grant`.
    Privileges {
        is_grant: bool,
        privileges: PrivilegeList,
        target: GrantTarget,
        grantees: Vec<RoleSpec>,
        /// `WITH GRANT OPTION`, or `GRANT OPTION FOR`
        has_option: bool,
        is_cascade: bool,
        /// `GRANTED BY`
        grantor: Option<RoleSpec>,
    },
    /// `REASSIGN OWNED BY`
    ReassignOwned(Vec<RoleSpec>, RoleSpec),
    /// `DROP OWNED BY`, with `CASCADE` if the flag is set.
    DropOwned(Vec<RoleSpec>, bool),
    /// `OWNER TO` for a schema, type or database.
    ChangeOwner(GrantTarget, RoleSpec),
}

/// Attribute of a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleAttribute {
    /// `SUPERUSER`: no privilege is checked.
    Superuser = 1,
    /// `INHERIT`: the role has the privileges of the roles of which it is a member.
    Inherit = 2,
    /// `CREATEROLE`
    CreateRole = 4,
    /// `CREATEDB`, which has no effect.
    CreateDatabase = 8,
    /// `LOGIN`
    Login = 16,
    /// `REPLICATION`, which has no effect.
    Replication = 32,
    /// `BYPASSRLS`, which has no effect.
    BypassRowSecurity = 64,
}

impl RoleStatement {
    /// Returns the tag.
    pub fn tag(&self) -> &'static str {
        match self {
            Self::Create { .. } => "CREATE ROLE",
            Self::Alter(..)
            | Self::Membership {
                is_alter_group: true,
                ..
            } => "ALTER ROLE",
            Self::Drop { .. } => "DROP ROLE",
            Self::Membership { is_grant: true, .. } => "GRANT ROLE",
            Self::Membership { .. } => "REVOKE ROLE",
            Self::Privileges { is_grant: true, .. } => "GRANT",
            Self::Privileges { .. } => "REVOKE",
            Self::ReassignOwned(..) => "REASSIGN OWNED",
            Self::DropOwned(..) => "DROP OWNED",
            Self::ChangeOwner(target, _) => match target {
                GrantTarget::Database(_) => "ALTER DATABASE",
                GrantTarget::Objects(ObjectKind::Type, _) => "ALTER TYPE",
                _ => "ALTER SCHEMA",
            },
        }
    }
}
