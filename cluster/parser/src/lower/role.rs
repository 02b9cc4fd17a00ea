//! Roles and privileges: `CREATE ROLE`, `GRANT`, `REVOKE` and what belongs to them.

use pg_raw_parse::Node as Raw;
use pg_raw_parse::nodes::{self, GrantTargetType, ObjectType, RoleSpecType, RoleStmtType};
use pyralog_types::{Name, ObjectName, SqlError};

use super::ddl::object_kind;
use super::option::{is_cascade, option_name, options, refuse};
use super::{Lowerer, cast, map_list, name, unexpected};
use crate::ast::{
    GrantTarget, Password, PrivilegeList, RoleAttribute, RoleChange, RoleOption, RoleSpec,
    RoleStatement, SessionCommand,
};
use crate::grammar::untyped;

pub(super) fn role(raw: Option<&nodes::RoleSpec>) -> Result<RoleSpec, SqlError> {
    let raw = raw.ok_or_else(unexpected)?;
    Ok(match raw.roletype {
        RoleSpecType::ROLESPEC_CSTRING => RoleSpec::Name(name(raw.rolename())?),
        RoleSpecType::ROLESPEC_SESSION_USER => RoleSpec::Session,
        RoleSpecType::ROLESPEC_PUBLIC => RoleSpec::Public,
        _ => RoleSpec::Current,
    })
}

pub(super) fn optional_role(raw: Option<&nodes::RoleSpec>) -> Result<Option<RoleSpec>, SqlError> {
    raw.map(|raw| role(Some(raw))).transpose()
}

fn roles<'a>(list: impl IntoIterator<Item: Into<Raw<'a>>>) -> Result<Vec<RoleSpec>, SqlError> {
    list.into_iter()
        .map(|raw| role(Some(cast::<nodes::RoleSpec>(raw.into())?)))
        .collect()
}

/// Returns the privileges or roles that follow `GRANT`.
fn granted_names<'a>(list: impl IntoIterator<Item: Into<Raw<'a>>>) -> Result<Vec<Name>, SqlError> {
    let names = list.into_iter().map(|raw| {
        let raw = cast::<nodes::AccessPriv>(raw.into())?;
        refuse(&[(!raw.cols().is_empty(), "a privilege on columns")])?;
        name(raw.priv_name())
    });
    names.collect()
}

impl Lowerer<'_> {
    /// Lowers a statement about roles and privileges; `None` for others.
    pub(super) fn role_statement(&self, raw: Raw<'_>) -> Result<Option<RoleStatement>, SqlError> {
        Ok(Some(match raw {
            Raw::CreateRoleStmt(create) => {
                let mut options = self.role_options(create.options())?;
                let is_login = |option: &RoleOption| {
                    matches!(option, RoleOption::Attribute(RoleAttribute::Login, _))
                };
                if create.stmt_type == RoleStmtType::ROLESTMT_USER && !options.iter().any(is_login)
                {
                    options.push(RoleOption::Attribute(RoleAttribute::Login, true));
                }
                RoleStatement::Create {
                    name: name(create.role())?,
                    options,
                }
            }
            Raw::AlterRoleStmt(alter) => self.alter_role(alter)?,
            Raw::AlterRoleSetStmt(alter) => {
                refuse(&[
                    (alter.role().is_none(), "ALTER ROLE ALL"),
                    (alter.database().is_some(), "ALTER ROLE … IN DATABASE"),
                ])?;
                let change = match self.set_variable(alter.setstmt().ok_or_else(unexpected)?)? {
                    SessionCommand::Set { name, values, .. } => {
                        RoleChange::Setting(Some(name), values)
                    }
                    SessionCommand::Reset(name) => RoleChange::Setting(name, None),
                    _ => return Err(SqlError::unsupported("ALTER ROLE … SET TRANSACTION")),
                };
                RoleStatement::Alter(role(alter.role())?, change)
            }
            Raw::DropRoleStmt(drop) => RoleStatement::Drop {
                names: roles(drop.roles())?,
                is_optional: drop.missing_ok,
            },
            Raw::GrantStmt(grant) => self.grant(grant)?,
            // No membership depends on another one, so `CASCADE` has nothing to revoke.
            Raw::GrantRoleStmt(grant) => {
                for option in options(grant.opt())? {
                    if option_name(option) != "admin" || self.is_on(option)? != grant.is_grant {
                        return Err(self.syntax_error_at(option.location));
                    }
                }
                RoleStatement::Membership {
                    is_grant: grant.is_grant,
                    is_alter_group: false,
                    roles: granted_names(grant.granted_roles())?,
                    members: roles(grant.grantee_roles())?,
                    is_admin: !grant.opt().is_empty(),
                    grantor: optional_role(grant.grantor())?,
                }
            }
            Raw::ReassignOwnedStmt(reassign) => {
                RoleStatement::ReassignOwned(roles(reassign.roles())?, role(reassign.newrole())?)
            }
            Raw::DropOwnedStmt(drop) => {
                RoleStatement::DropOwned(roles(drop.roles())?, is_cascade(drop.behavior))
            }
            _ => return Ok(None),
        }))
    }

    fn alter_role(&self, alter: &nodes::AlterRoleStmt) -> Result<RoleStatement, SqlError> {
        let (role, options) = (role(alter.role())?, self.role_options(alter.options())?);
        if let (RoleSpec::Name(group), [RoleOption::Members(members, _)]) = (&role, &options[..]) {
            return Ok(RoleStatement::Membership {
                is_grant: alter.action > 0,
                is_alter_group: true,
                roles: vec![group.clone()],
                members: members.clone(),
                is_admin: false,
                grantor: None,
            });
        }
        refuse(&[(alter.action < 0, "DROP USER from a group without its name")])?;
        Ok(RoleStatement::Alter(role, RoleChange::Options(options)))
    }

    fn role_options<'a>(
        &self,
        list: impl IntoIterator<Item: Into<Raw<'a>>>,
    ) -> Result<Vec<RoleOption>, SqlError> {
        let mut options = Vec::new();
        for option in self.distinct_options(list)? {
            let attribute = |attribute| {
                self.is_on(option)
                    .map(|is_on| RoleOption::Attribute(attribute, is_on))
            };
            options.push(match (option_name(option), option.arg()) {
                ("superuser", _) => attribute(RoleAttribute::Superuser)?,
                ("inherit", _) => attribute(RoleAttribute::Inherit)?,
                ("createrole", _) => attribute(RoleAttribute::CreateRole)?,
                ("createdb", _) => attribute(RoleAttribute::CreateDatabase)?,
                ("canlogin", _) => attribute(RoleAttribute::Login)?,
                ("isreplication", _) => attribute(RoleAttribute::Replication)?,
                ("bypassrls", _) => attribute(RoleAttribute::BypassRowSecurity)?,
                ("password", value) => {
                    RoleOption::Password(self.optional_text(value)?.map(Password))
                }
                ("connectionlimit", value) => {
                    RoleOption::ConnectionLimit(self.option_integer(value)?)
                }
                ("validUntil", value) => RoleOption::ValidUntil(self.option_text(value)?),
                ("addroleto", Raw::NodeList(list)) => RoleOption::MemberOf(roles(list)?),
                ("rolemembers", Raw::NodeList(list)) => RoleOption::Members(roles(list)?, false),
                ("adminmembers", Raw::NodeList(list)) => RoleOption::Members(roles(list)?, true),
                // It has no meaning in PostgreSQL either.
                ("sysid", _) => continue,
                _ => return Err(unexpected()),
            });
        }
        Ok(options)
    }

    fn grant(&self, grant: &nodes::GrantStmt) -> Result<RoleStatement, SqlError> {
        let kind = match grant.objtype {
            ObjectType::OBJECT_DATABASE => None,
            kind if grant.is_grant => Some(object_kind("GRANT ON", kind)?),
            kind => Some(object_kind("REVOKE ON", kind)?),
        };
        let objects = self.grant_objects(grant)?;
        let names = objects.iter().map(|object| object.name.clone());
        let target = match kind {
            None => GrantTarget::Database(names.collect()),
            Some(kind) if grant.targtype == GrantTargetType::ACL_TARGET_ALL_IN_SCHEMA => {
                GrantTarget::AllIn(kind, names.collect())
            }
            Some(kind) => GrantTarget::Objects(kind, objects),
        };
        let privileges: Vec<_> = granted_names(grant.privileges())?
            .iter()
            .map(Name::to_string)
            .collect();
        Ok(RoleStatement::Privileges {
            is_grant: grant.is_grant,
            privileges: PrivilegeList((!privileges.is_empty()).then_some(privileges)),
            target,
            grantees: roles(grant.grantees())?,
            has_option: grant.grant_option,
            is_cascade: is_cascade(grant.behavior),
            grantor: optional_role(grant.grantor())?,
        })
    }

    /// Lowers the objects of `GRANT`. The binding declares them as relations and panics on others.
    fn grant_objects(&self, grant: &nodes::GrantStmt) -> Result<Vec<ObjectName>, SqlError> {
        map_list(untyped(grant.objects()), |object| self.any_object(object))
    }
}
