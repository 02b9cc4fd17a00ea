//! Functions about privileges: `has_table_privilege`, `pg_has_role` and similar ones.

use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState};

use super::functions::array;
use super::system::{argument_id, argument_text, find_relation_id, text};
use crate::catalog::{Catalog, Grant, ObjectClass, ObjectId, Privileges, Rights};
use crate::privilege::SECRET_RELATIONS;
use crate::session::Environment;

/// Calls `has_…_privilege`. A question about an object that does not exist has the answer NULL, if it
/// names the object by its id.
pub(super) fn has_privilege(
    function: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let kind = function.trim_start_matches("has_");
    let kind = kind.trim_end_matches("_privilege");
    let object_count = if kind == "column" { 2 } else { 1 };
    let has_role = arguments.len() > object_count + 1;
    let role = if has_role {
        find_grantee(arguments, environment.catalog)?
    } else {
        Some(environment.session.role())
    };
    let arguments = &arguments[usize::from(has_role)..];
    let wanted = parse_privileges(&argument_text(arguments, object_count))?;
    let catalog = environment.catalog;
    let name = argument_text(arguments, 0);
    let id = argument_id(arguments, 0);
    let object = match (kind, id) {
        ("function" | "language" | "type" | "foreign_data_wrapper", _) => {
            return Ok(Datum::Bool(true));
        }
        ("database", Some(ObjectId::SHOWN_DATABASE)) => Some(ObjectId::DATABASE),
        ("table" | "any_column" | "column" | "sequence" | "schema" | "database", Some(id)) => {
            Some(id)
        }
        ("table" | "any_column" | "column" | "sequence", None) => {
            Some(find_relation_id(&name, environment)?)
        }
        ("schema", None) if name == "pg_catalog" || name == "information_schema" => {
            Some(ObjectId::SYSTEM_SCHEMA)
        }
        ("schema", None) => {
            let found = catalog.find_schema(&name).map(|schema| schema.id);
            Some(found.ok_or_else(|| {
                let message = format!("schema \"{name}\" does not exist");
                SqlError::new(SqlState::UNDEFINED_SCHEMA, message)
            })?)
        }
        ("database", None) if name == environment.session.database_name() => {
            Some(ObjectId::DATABASE)
        }
        ("database", None) => {
            let message = format!("database \"{name}\" does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_DATABASE, message));
        }
        // Tablespaces, servers and parameters need a superuser.
        _ => None,
    };
    let is_superuser = role.is_some_and(|role| catalog.is_superuser(role));
    let Some(object) = object else {
        return Ok(Datum::Bool(is_superuser));
    };
    let rights = match catalog.object_class(object) {
        Some(_) => match role {
            Some(role) => catalog.rights(role, object),
            None => Catalog::sum_rights(&[], ObjectId::new(0), &catalog.grants(object)),
        },
        None if object >= ObjectId::FIRST_USER => return Ok(Datum::Null),
        None if is_superuser => return Ok(Datum::Bool(true)),
        None if is_secret(object, environment) => {
            let reader = ObjectId::READ_ALL_DATA;
            let is_reader = role.is_some_and(|role| catalog.has_privileges_of(role, reader));
            let is_select = wanted.contains(&(Privileges::SELECT, false));
            return Ok(Datum::Bool(is_reader && is_select));
        }
        // Everybody can read the system catalogue.
        None => Rights {
            privileges: Privileges::SELECT | Privileges::USAGE,
            grantable: Privileges::NONE,
        },
    };
    let has = |(privilege, needs_option): &(Privileges, bool)| {
        let own = if *needs_option {
            rights.grantable
        } else {
            rights.privileges
        };
        own.has(*privilege)
    };
    Ok(Datum::Bool(wanted.iter().any(has)))
}

/// Reports whether not everybody can read a relation of the system.
fn is_secret(object: ObjectId, environment: &Environment<'_>) -> bool {
    SECRET_RELATIONS.iter().any(|name| {
        let relation = environment.system.relation("pg_catalog", name);
        relation.is_some_and(|relation| relation.id() == object)
    })
}

/// Finds the role in the first argument; `None` for `public`.
fn find_grantee(arguments: &[Datum], catalog: &Catalog) -> Result<Option<ObjectId>, SqlError> {
    if let Some(id) = argument_id(arguments, 0) {
        return Ok((id.get() != 0).then_some(id));
    }
    let name = argument_text(arguments, 0);
    if name == "public" {
        return Ok(None);
    }
    find_role(&name, catalog).map(Some)
}

fn find_role(name: &str, catalog: &Catalog) -> Result<ObjectId, SqlError> {
    let found = catalog.find_role(name).map(|role| role.id);
    found.ok_or_else(|| {
        let message = format!("role \"{name}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })
}

/// Parses a list like `SELECT, INSERT WITH GRANT OPTION`. One of them is enough.
fn parse_privileges(list: &str) -> Result<Vec<(Privileges, bool)>, SqlError> {
    let items = list.split(',').map(|item| {
        let item = item.trim();
        let upper = item.to_ascii_uppercase();
        let (name, needs_option) = match upper.strip_suffix("WITH GRANT OPTION") {
            Some(name) => (name.trim_end(), true),
            None => (upper.as_str(), false),
        };
        let found = Privileges::from_name(name);
        let found = found.ok_or_else(|| {
            SqlError::parameter(format!("unrecognized privilege type: \"{item}\""))
        })?;
        Ok((found, needs_option))
    });
    items.collect()
}

/// Calls `pg_has_role`.
pub(super) fn has_role(
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let catalog = environment.catalog;
    let find = |index| match argument_id(arguments, index) {
        Some(id) => Ok(id),
        None => find_role(&argument_text(arguments, index), catalog),
    };
    let (member, role, kind) = match arguments {
        [_, _, _] => (find(0)?, find(1)?, argument_text(arguments, 2)),
        _ => (
            environment.session.role(),
            find(0)?,
            argument_text(arguments, 1),
        ),
    };
    let has = |kind: &str| {
        Ok(match kind.trim().to_ascii_uppercase().as_str() {
            "MEMBER" => catalog.is_member(member, role),
            "USAGE" => catalog.has_privileges_of(member, role),
            "MEMBER WITH ADMIN OPTION"
            | "MEMBER WITH GRANT OPTION"
            | "USAGE WITH ADMIN OPTION"
            | "USAGE WITH GRANT OPTION" => catalog.is_admin(member, role),
            _ => {
                let message = format!("unrecognized privilege type: \"{}\"", kind.trim());
                return Err(SqlError::parameter(message));
            }
        })
    };
    let kinds = kind.split(',').map(has).collect::<Result<Vec<_>, _>>()?;
    Ok(Datum::Bool(kinds.contains(&true)))
}

/// Returns the privileges of a new object: `acldefault`.
pub(super) fn default_list(arguments: &[Datum], catalog: &Catalog) -> Result<Datum, SqlError> {
    let owner = argument_id(arguments, 1).unwrap_or(ObjectId::new(0));
    let class = match argument_text(arguments, 0).as_str() {
        "r" => ObjectClass::Relation,
        "s" => ObjectClass::Sequence,
        "d" => ObjectClass::Database,
        "n" => ObjectClass::Schema,
        "T" => ObjectClass::Type,
        kind => {
            let (privilege, is_public) = match kind {
                "f" => (Privileges::EXECUTE, true),
                "l" => (Privileges::USAGE, true),
                "F" | "S" => (Privileges::USAGE, false),
                "t" => (Privileges::CREATE, false),
                "c" => return array::build(Vec::new()),
                "p" => return array::build(vec![text(&catalog.parameter_grant_text(owner))]),
                _ => {
                    let message = format!("unrecognized object type abbreviation: {kind}");
                    return Err(SqlError::parameter(message));
                }
            };
            let grant = |grantee| Grant {
                grantee,
                grantor: owner,
                rights: Rights {
                    privileges: privilege,
                    grantable: Privileges::NONE,
                },
            };
            let everybody = is_public.then(|| grant(None));
            let grants = everybody.into_iter().chain([grant(Some(owner))]);
            return grant_list(&grants.collect::<Vec<_>>(), catalog);
        }
    };
    grant_list(&class.default_grants(owner), catalog)
}

/// Returns privileges in the form of the columns `relacl`, `nspacl` and similar ones.
fn grant_list(grants: &[Grant], catalog: &Catalog) -> Result<Datum, SqlError> {
    let grants = grants.iter();
    array::build(
        grants
            .map(|grant| text(&catalog.grant_text(grant)))
            .collect(),
    )
}

/// Splits a list of privileges into rows of grantor, grantee, privilege and grant option:
/// `aclexplode`.
pub(super) fn explode(arguments: &[Datum], catalog: &Catalog) -> Result<Datum, SqlError> {
    let Some(Datum::Array(list)) = arguments.first() else {
        return Ok(Datum::Null);
    };
    let mut rows = Vec::new();
    for item in list.elements() {
        let item = item.to_string();
        let Some((grantee, privileges, grantor)) = split_item(&item) else {
            let message = format!("invalid access control list item: \"{item}\"");
            return Err(SqlError::new(SqlState::INVALID_TEXT, message));
        };
        let id = |name: &str| {
            let found = catalog.find_role(name).map(|role| role.id.get());
            Datum::Int8(found.unwrap_or_default().into())
        };
        let mut letters = privileges.chars().peekable();
        while let Some(letter) = letters.next() {
            let is_grantable = letters.next_if_eq(&'*').is_some();
            let Some(name) = Privileges::name_of(letter) else {
                continue;
            };
            rows.push(Datum::Record(Arc::new([
                id(&grantor),
                id(&grantee),
                text(name),
                Datum::Bool(is_grantable),
            ])));
        }
    }
    array::build(rows)
}

/// Splits `grantee=privileges/grantor`, in which names may have quotes.
fn split_item(item: &str) -> Option<(String, &str, String)> {
    let mut is_quoted = false;
    let end = item.find(|next: char| {
        is_quoted ^= next == '"';
        next == '=' && !is_quoted
    })?;
    let (grantee, rest) = (&item[..end], &item[end + 1..]);
    let (privileges, grantor) = rest.split_once('/')?;
    let unquote = |name: &str| {
        let inner = name
            .strip_prefix('"')
            .and_then(|name| name.strip_suffix('"'));
        inner.map_or_else(|| name.to_owned(), |inner| inner.replace("\"\"", "\""))
    };
    Some((unquote(grantee), privileges, unquote(grantor)))
}
