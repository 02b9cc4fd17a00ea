//! Roles and privileges: `CREATE ROLE`, `GRANT`, `REVOKE` and what belongs to them.

use std::fmt;

use pyralog_types::{SqlError, SqlState};
use sqlparser::tokenizer::Token;

use super::ddl::{Definition, ObjectKind};
use super::parser::Parser;
use crate::catalog::{Name, ObjectName, Privileges, RoleAttribute};
use crate::position::Locate as _;

/// Role that a statement names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RoleSpec {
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
pub(crate) struct Password(pub(crate) String);

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Password(..)")
    }
}

/// Option of `CREATE ROLE` or `ALTER ROLE`.
#[derive(Clone, Debug)]
pub(crate) enum RoleOption {
    Attribute(RoleAttribute, bool),
    ConnectionLimit(i64),
    /// `PASSWORD`; `None` for NULL.
    Password(Option<Password>),
    ValidUntil(String),
    /// `IN ROLE`
    MemberOf(Vec<RoleSpec>),
    /// `ROLE`, or `ADMIN` if the flag is set.
    Members(Vec<RoleSpec>, bool),
    /// `SYSID`, which has no meaning.
    Ignored,
}

/// Change of a role.
#[derive(Clone, Debug)]
pub(crate) enum RoleChange {
    Options(Vec<RoleOption>),
    Rename(Name),
    /// `SET`, or `RESET` without a value; of all settings without a name.
    Setting(Option<String>, Option<Vec<String>>),
}

/// Privileges that a statement names.
#[derive(Clone, Debug)]
pub(crate) struct PrivilegeList(pub(crate) Option<Vec<(String, Privileges)>>);

/// Objects of `GRANT` and `REVOKE`.
#[derive(Clone, Debug)]
pub(crate) enum GrantTarget {
    Objects(ObjectKind, Vec<ObjectName>),
    /// `ALL TABLES IN SCHEMA` or `ALL SEQUENCES IN SCHEMA`
    AllIn(ObjectKind, Vec<Name>),
    Database(Vec<Name>),
}

/// Statement about roles and privileges.
#[derive(Clone, Debug)]
pub(crate) enum RoleStatement {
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

/// Words for attributes of roles. Each has a form with `NO` in front.
const ATTRIBUTES: [(&str, RoleAttribute); 7] = [
    ("superuser", RoleAttribute::Superuser),
    ("inherit", RoleAttribute::Inherit),
    ("createrole", RoleAttribute::CreateRole),
    ("createdb", RoleAttribute::CreateDatabase),
    ("login", RoleAttribute::Login),
    ("replication", RoleAttribute::Replication),
    ("bypassrls", RoleAttribute::BypassRowSecurity),
];

impl Parser<'_> {
    /// Parses `GRANT`, `REVOKE`, `REASSIGN OWNED` and `DROP OWNED`; `None` for other statements.
    pub(super) fn privilege_statement(&mut self) -> Result<Option<Definition>, SqlError> {
        let statement = if self.accept("grant") {
            self.grant(true)?
        } else if self.accept("revoke") {
            self.grant(false)?
        } else if self.accept("reassign owned by") {
            let owners = self.list(Self::role_spec)?;
            self.expect("to")?;
            RoleStatement::ReassignOwned(owners, self.role_spec()?)
        } else if self.accept("drop owned by") {
            let owners = self.list(Self::role_spec)?;
            RoleStatement::DropOwned(owners, self.cascade())
        } else {
            return Ok(None);
        };
        Ok(Some(Definition::Role(statement)))
    }

    /// Takes the word `ROLE`, `USER` or `GROUP`, and returns whether it is `USER`.
    pub(super) fn accept_role_word(&mut self) -> Option<bool> {
        // `USER MAPPING` is something else.
        if self.peek("user mapping") {
            return None;
        }
        self.accept_one(&[("role", false), ("group", false), ("user", true)])
    }

    /// Parses what follows `CREATE ROLE`.
    pub(super) fn create_role(&mut self, is_user: bool) -> Result<Definition, SqlError> {
        let name = match self.role_spec()? {
            RoleSpec::Name(name) => name,
            RoleSpec::Public => {
                return Err(reserved("public"));
            }
            other => {
                let message = format!("{} cannot be used as a role name here", other.word());
                return Err(SqlError::new(SqlState::RESERVED_NAME, message));
            }
        };
        self.accept("with");
        let mut options = self.role_options(true)?;
        let is_login =
            |option: &RoleOption| matches!(option, RoleOption::Attribute(RoleAttribute::Login, _));
        if is_user && !options.iter().any(is_login) {
            options.push(RoleOption::Attribute(RoleAttribute::Login, true));
        }
        let statement = RoleStatement::Create { name, options };
        Ok(Definition::Role(statement))
    }

    /// Parses what follows `ALTER ROLE`.
    pub(super) fn alter_role(&mut self) -> Result<Definition, SqlError> {
        if self.peek("all") {
            return Err(SqlError::unsupported("ALTER ROLE ALL"));
        }
        let role = self.role_spec()?;
        if self.peek("in database") {
            return Err(SqlError::unsupported("ALTER ROLE … IN DATABASE"));
        }
        let change = if self.accept("rename to") {
            RoleChange::Rename(self.name()?)
        } else if self.accept("set") {
            let (name, value) = self.setting()?;
            RoleChange::Setting(Some(name), value)
        } else if self.accept("reset all") {
            RoleChange::Setting(None, None)
        } else if self.accept("reset") {
            RoleChange::Setting(Some(self.setting_name()?), None)
        } else if let Some(is_added) = self.accept_one(&[("add user", true), ("drop user", false)])
        {
            let RoleSpec::Name(group) = role else {
                return Err(self.error());
            };
            return Ok(Definition::Role(RoleStatement::Membership {
                is_grant: is_added,
                roles: vec![group],
                members: self.list(Self::role_spec)?,
                is_admin: false,
                grantor: None,
            }));
        } else {
            self.accept("with");
            RoleChange::Options(self.role_options(false)?)
        };
        Ok(Definition::Role(RoleStatement::Alter(role, change)))
    }

    /// Parses what follows `DROP ROLE`.
    pub(super) fn drop_roles(&mut self) -> Result<Definition, SqlError> {
        let is_optional = self.accept("if exists");
        let names = self.list(Self::role_spec)?;
        let statement = RoleStatement::Drop { names, is_optional };
        Ok(Definition::Role(statement))
    }

    fn role_options(&mut self, is_new: bool) -> Result<Vec<RoleOption>, SqlError> {
        let mut options: Vec<RoleOption> = Vec::new();
        while !self.is_at_end() {
            let option = self.role_option(is_new)?;
            let is_same = |other: &RoleOption| match (other, &option) {
                (RoleOption::Attribute(one, _), RoleOption::Attribute(two, _)) => one == two,
                (one, two) => std::mem::discriminant(one) == std::mem::discriminant(two),
            };
            if options.iter().any(is_same) {
                let message = "conflicting or redundant options";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
            options.push(option);
        }
        Ok(options)
    }

    fn role_option(&mut self, is_new: bool) -> Result<RoleOption, SqlError> {
        for (word, attribute) in ATTRIBUTES {
            if self.accept(word) {
                return Ok(RoleOption::Attribute(attribute, true));
            }
            if self.accept(&format!("no{word}")) {
                return Ok(RoleOption::Attribute(attribute, false));
            }
        }
        if self.peek("unencrypted password") {
            let message = "UNENCRYPTED PASSWORD is no longer supported";
            let hint = "Remove UNENCRYPTED to store the password in encrypted form instead.";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint));
        }
        if self.accept("encrypted password") || self.accept("password") {
            if self.accept("null") {
                return Ok(RoleOption::Password(None));
            }
            return Ok(RoleOption::Password(Some(Password(self.string()?))));
        }
        if self.accept("connection limit") {
            return Ok(RoleOption::ConnectionLimit(self.integer()?));
        }
        if self.accept("valid until") {
            return Ok(RoleOption::ValidUntil(self.string()?));
        }
        if is_new {
            if self.accept("sysid") {
                self.integer()?;
                return Ok(RoleOption::Ignored);
            }
            if self.accept("in role") || self.accept("in group") {
                return Ok(RoleOption::MemberOf(self.list(Self::role_spec)?));
            }
            if self.accept("admin") {
                return Ok(RoleOption::Members(self.list(Self::role_spec)?, true));
            }
        }
        if self.accept("role") || self.accept("user") {
            return Ok(RoleOption::Members(self.list(Self::role_spec)?, false));
        }
        match self.peek_token() {
            Token::Word(word) if word.quote_style.is_none() => {
                let message = format!("unrecognized role option \"{}\"", word.value.to_lowercase());
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(self.span()))
            }
            _ => {
                let (span, error) = (self.span(), self.error());
                // The error must not contain a password.
                if self.string().is_ok() {
                    let message = "syntax error at or near a string";
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(span));
                }
                Err(error)
            }
        }
    }

    /// Parses the name of a role, or one of the words that stand for a role.
    pub(super) fn role_spec(&mut self) -> Result<RoleSpec, SqlError> {
        let word = self.accept_one(&[
            ("current_user", 0),
            ("current_role", 0),
            ("session_user", 1),
            ("public", 2),
        ]);
        match word {
            Some(0) => return Ok(RoleSpec::Current),
            Some(1) => return Ok(RoleSpec::Session),
            Some(_) => return Ok(RoleSpec::Public),
            None => {}
        }
        let name = self.name()?;
        if *name == *"none" {
            return Err(reserved("none"));
        }
        Ok(RoleSpec::Name(name))
    }

    /// Parses a grantee, which may have the word `GROUP` in front.
    fn grantee(&mut self) -> Result<RoleSpec, SqlError> {
        if matches!(self.nth_token(1), Token::Word(_)) {
            self.accept("group");
        }
        self.role_spec()
    }

    fn grant(&mut self, is_grant: bool) -> Result<RoleStatement, SqlError> {
        let option_for = [("grant option for", false), ("admin option for", true)];
        let option_for = if is_grant {
            None
        } else {
            self.accept_one(&option_for)
        };
        let privileges = if self.accept("all") {
            self.accept("privileges");
            None
        } else {
            Some(self.list(Self::privilege_word)?)
        };
        let direction = if is_grant { "to" } else { "from" };
        if option_for != Some(true) && self.accept("on") {
            let target = self.grant_target()?;
            self.expect(direction)?;
            let grantees = self.list(Self::grantee)?;
            let has_option = option_for.is_some() || is_grant && self.accept("with grant option");
            let grantor = self.granted_by()?;
            let is_cascade = !is_grant && self.cascade();
            return Ok(RoleStatement::Privileges {
                is_grant,
                privileges: privilege_list(privileges)?,
                target,
                grantees,
                has_option,
                is_cascade,
                grantor,
            });
        }
        let roles = privileges.ok_or_else(|| self.error())?;
        let roles = roles.into_iter().map(|role| Name::truncated(&role));
        let roles = roles.collect::<Result<_, _>>();
        let roles = roles.map_err(|_| self.error())?;
        self.expect(direction)?;
        let members = self.list(Self::role_spec)?;
        let is_admin = option_for.is_some() || is_grant && self.accept("with admin option");
        let grantor = self.granted_by()?;
        if !is_grant {
            self.cascade();
        }
        Ok(RoleStatement::Membership {
            is_grant,
            roles,
            members,
            is_admin,
            grantor,
        })
    }

    fn granted_by(&mut self) -> Result<Option<RoleSpec>, SqlError> {
        if !self.accept("granted by") {
            return Ok(None);
        }
        self.role_spec().map(Some)
    }

    /// Parses a privilege or the name of a role.
    fn privilege_word(&mut self) -> Result<String, SqlError> {
        let Token::Word(word) = self.peek_token() else {
            return Err(self.error());
        };
        let is_quoted = word.quote_style.is_some();
        let word = word.value.clone();
        self.next_token();
        if *self.peek_token() == Token::LParen {
            return Err(SqlError::unsupported("a privilege on columns"));
        }
        Ok(if is_quoted { word } else { word.to_lowercase() })
    }

    fn grant_target(&mut self) -> Result<GrantTarget, SqlError> {
        let all = [
            ("all tables in schema", ObjectKind::Table),
            ("all sequences in schema", ObjectKind::Sequence),
        ];
        if let Some(kind) = self.accept_one(&all) {
            return Ok(GrantTarget::AllIn(kind, self.list(Self::name)?));
        }
        if self.accept("database") {
            return Ok(GrantTarget::Database(self.list(Self::name)?));
        }
        let unsupported = [
            "all functions in schema",
            "all procedures in schema",
            "all routines in schema",
            "foreign data wrapper",
            "foreign server",
            "function",
            "language",
            "large object",
            "parameter",
            "procedure",
            "routine",
            "tablespace",
        ];
        let is_name = !matches!(self.nth_token(1), Token::Word(_));
        if let Some(words) = unsupported.iter().find(|words| self.peek(words))
            && !is_name
        {
            let words = words.to_uppercase();
            return Err(SqlError::unsupported(format!("GRANT ON {words}")));
        }
        let kinds = [
            ("table", ObjectKind::Table),
            ("sequence", ObjectKind::Sequence),
            ("schema", ObjectKind::Schema),
            ("type", ObjectKind::Type),
        ];
        let kind = if is_name {
            None
        } else {
            self.accept_one(&kinds)
        };
        let names = self.list(Self::object_name)?;
        Ok(GrantTarget::Objects(
            kind.unwrap_or(ObjectKind::Table),
            names,
        ))
    }
}

fn privilege_list(words: Option<Vec<String>>) -> Result<PrivilegeList, SqlError> {
    let words = words.map(|words| {
        let words = words.into_iter().map(|word| {
            let privilege = Privileges::from_name(&word);
            let privilege = privilege.ok_or_else(|| {
                let message = format!("unrecognized privilege type \"{word}\"");
                SqlError::new(SqlState::SYNTAX_ERROR, message)
            })?;
            Ok::<_, SqlError>((word.to_uppercase(), privilege))
        });
        words.collect()
    });
    words.transpose().map(PrivilegeList)
}

/// Returns the error for a name that no role can have.
pub(crate) fn reserved(name: &str) -> SqlError {
    let message = format!("role name \"{name}\" is reserved");
    SqlError::new(SqlState::RESERVED_NAME, message)
}

impl RoleSpec {
    fn word(&self) -> &'static str {
        match self {
            Self::Session => "SESSION_USER",
            _ => "CURRENT_USER",
        }
    }
}
