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
    let list = argument_text(arguments, object_count);
    let catalog = environment.catalog;
    let is_superuser = role.is_some_and(|role| catalog.is_superuser(role));
    if kind == "parameter" {
        return Err(SqlError::unsupported(format!("function {function}")));
    }
    let object = find_object(kind, arguments, environment)?;
    let (possible, of_everybody) = privileges_of_kind(kind);
    let wanted = parse_privileges(&list, possible)?;
    let Some(object) = object else {
        return Ok(Datum::Null);
    };
    let is_defined = match (kind, catalog.object_class(object)) {
        ("type", class) => class == Some(ObjectClass::Type),
        ("function" | "language" | "tablespace", _) | (_, None) => false,
        _ => true,
    };
    let rights = match role {
        Some(role) if is_defined => catalog.rights(role, object),
        None if is_defined => Catalog::sum_rights(&[], ObjectId::new(0), &catalog.grants(object)),
        _ if is_superuser => Rights {
            privileges: possible,
            grantable: possible,
        },
        _ if is_secret(object, environment)
            && !role
                .is_some_and(|role| catalog.has_privileges_of(role, ObjectId::READ_ALL_DATA)) =>
        {
            Rights::default()
        }
        _ => Rights {
            privileges: of_everybody,
            grantable: Privileges::NONE,
        },
    };
    let has = |(privilege, needs_option): &(Privileges, bool)| {
        let own = if *needs_option {
            rights.grantable
        } else {
            rights.privileges
        };
        !(own & *privilege).is_empty()
    };
    Ok(Datum::Bool(wanted.iter().any(has)))
}

/// Returns the privileges of a kind of object, and those that everybody has on a built-in one.
fn privileges_of_kind(kind: &str) -> (Privileges, Privileges) {
    let select = Privileges::SELECT;
    match kind {
        "table" => (ObjectClass::Relation.privileges(), select),
        "column" | "any_column" => (
            select | Privileges::INSERT | Privileges::UPDATE | Privileges::REFERENCES,
            select,
        ),
        "sequence" => (ObjectClass::Sequence.privileges(), Privileges::NONE),
        "schema" => (ObjectClass::Schema.privileges(), Privileges::USAGE),
        "database" => (ObjectClass::Database.privileges(), Privileges::CONNECT),
        "function" => (Privileges::EXECUTE, Privileges::EXECUTE),
        "tablespace" => (Privileges::CREATE, Privileges::NONE),
        _ => (Privileges::USAGE, Privileges::USAGE),
    }
}

/// Finds the object in the first argument. An unknown name is an error; an unknown id gives `None`.
fn find_object(
    kind: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Option<ObjectId>, SqlError> {
    let (class, state) = match kind {
        "table" | "any_column" | "column" | "sequence" => {
            return find_relation(kind, arguments, environment);
        }
        "schema" => ("pg_namespace", SqlState::UNDEFINED_SCHEMA),
        "database" => ("pg_database", SqlState::UNDEFINED_DATABASE),
        "function" => ("pg_proc", SqlState::UNDEFINED_FUNCTION),
        "type" => ("pg_type", SqlState::UNDEFINED_OBJECT),
        "language" => ("pg_language", SqlState::UNDEFINED_OBJECT),
        "tablespace" => ("pg_tablespace", SqlState::UNDEFINED_OBJECT),
        "server" => ("pg_foreign_server", SqlState::UNDEFINED_OBJECT),
        _ => ("pg_foreign_data_wrapper", SqlState::UNDEFINED_OBJECT),
    };
    let parse = |function| {
        environment
            .system
            .call(function, &arguments[..1], environment)
    };
    let key = match (kind, &arguments[0]) {
        ("function", Datum::Text(_)) => parse("regprocedurein")?,
        ("type", Datum::Text(_)) => parse("regtypein")?,
        (_, key) => key.clone(),
    };
    let is_name = matches!(key, Datum::Text(_));
    let rows = environment.find_system_rows(class, usize::from(is_name), &key)?;
    match rows.first().and_then(|row| argument_id(row, 0)) {
        None if is_name => Err(SqlError::new(
            state,
            format!("{kind} \"{key}\" does not exist"),
        )),
        Some(ObjectId::SHOWN_DATABASE) => Ok(Some(ObjectId::DATABASE)),
        // An array type has the privileges of its elements.
        found => Ok(found.map(|id| environment.catalog.user_type(id).map_or(id, |own| own.id))),
    }
}

/// Like [`find_object`], for a relation, and for its column in the second argument.
fn find_relation(
    kind: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Option<ObjectId>, SqlError> {
    let id = match argument_id(arguments, 0) {
        Some(id) => id,
        None => find_relation_id(&argument_text(arguments, 0), environment)?,
    };
    let key = Datum::Int8(id.get().into());
    let name = match environment.catalog.relation(id) {
        Some(relation) => relation.name().to_string(),
        None => match environment.find_system_rows("pg_class", 0, &key)?.first() {
            Some(row) => argument_text(row, 1),
            None => return Ok(None),
        },
    };
    if kind == "sequence" && environment.catalog.object_class(id) != Some(ObjectClass::Sequence) {
        let message = format!("\"{name}\" is not a sequence");
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    if kind != "column" {
        return Ok(Some(id));
    }
    let column = &arguments[1];
    let is_name = matches!(column, Datum::Text(_));
    // The positions of `attname` and `attnum`.
    let position = if is_name { 1 } else { 5 };
    let rows = environment.find_system_rows("pg_attribute", 0, &key)?;
    match rows.iter().find(|row| row[position] == *column) {
        None if is_name => {
            let message = format!("column \"{column}\" of relation \"{name}\" does not exist");
            Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message))
        }
        // A dropped column has no type.
        row => Ok(row.filter(|row| row[2] != Datum::Int8(0)).map(|_| id)),
    }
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
fn parse_privileges(list: &str, possible: Privileges) -> Result<Vec<(Privileges, bool)>, SqlError> {
    let items = list.split(',').map(|item| {
        let item = item.trim();
        let upper = item.to_ascii_uppercase();
        let (name, needs_option) = match upper.strip_suffix("WITH GRANT OPTION") {
            Some(name) => (name.trim_end(), true),
            None => (upper.as_str(), false),
        };
        // This privilege of old versions of PostgreSQL is never held.
        if name == "RULE" && possible.has(Privileges::TRIGGER) {
            return Ok((Privileges::NONE, false));
        }
        let found = Privileges::from_name(name).filter(|found| possible.has(*found));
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

/// Checks the syntax of an `aclitem`.
pub(super) fn check_item(item: &str) -> Result<(), SqlError> {
    let is_letter = |letter| "*sA".contains(letter) || Privileges::name_of(letter).is_some();
    if split_item(item)
        .is_some_and(|(_, letters, grantor)| letters.chars().all(is_letter) && !grantor.is_empty())
    {
        return Ok(());
    }
    let message = format!("invalid access control list item: \"{item}\"");
    Err(SqlError::new(SqlState::INVALID_TEXT, message))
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
