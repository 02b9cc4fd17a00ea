//! Functions of the catalogue and the session that need no system relations.
//!
//! They follow the [`Catalog`] and the [`Session`](crate::Session) of the environment.

use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState};

use super::convert::new_text;
use super::functions::array;
use super::privilege;
use super::quote_identifier;
use crate::catalog::{
    Catalog, Name, ObjectId, ObjectName, Privileges, Relation, SYSTEM_SCHEMAS, SearchPath,
};
use crate::privilege::{Required, Route};
use crate::session::Environment;
use crate::sql_type::{NamedType, SqlType, TypeModifier, parse_type_name};

type Outcome = Result<Datum, SqlError>;

/// Version of PostgreSQL whose behaviour clients may expect.
const VERSION: &str = "PostgreSQL 15.0 (Pyralog)";
/// Names of PostgreSQL's encodings in the order of their numbers.
const ENCODINGS: &str = "SQL_ASCII EUC_JP EUC_CN EUC_KR EUC_TW EUC_JIS_2004 UTF8 MULE_INTERNAL LATIN1 \
    LATIN2 LATIN3 LATIN4 LATIN5 LATIN6 LATIN7 LATIN8 LATIN9 LATIN10 WIN1256 WIN1258 WIN866 WIN874 KOI8R \
    WIN1251 WIN1252 ISO_8859_5 ISO_8859_6 ISO_8859_7 ISO_8859_8 WIN1250 WIN1253 WIN1254 WIN1255 WIN1257 \
    KOI8U SJIS BIG5 GBK UHC GB18030 JOHAB SHIFT_JIS_2004";

pub(super) fn text(text: &str) -> Datum {
    Datum::Text(new_text(text))
}

pub(super) fn argument_text(arguments: &[Datum], index: usize) -> String {
    arguments
        .get(index)
        .map_or_else(String::new, ToString::to_string)
}

pub(super) fn argument_id(arguments: &[Datum], index: usize) -> Option<ObjectId> {
    match arguments.get(index)? {
        Datum::Int8(id) => u32::try_from(*id).ok().map(ObjectId::new),
        _ => None,
    }
}

fn id_datum(id: Option<ObjectId>) -> Datum {
    id.map_or(Datum::Null, |id| Datum::Int8(id.get().into()))
}

/// Returns the id of the schema with the temporary objects of the session; 0 if it has none.
fn temporary_schema(catalog: &Catalog) -> Datum {
    let schema = catalog.schema(ObjectId::TEMPORARY_SCHEMA);
    Datum::Int8(schema.map_or(0, |schema| schema.id.get().into()))
}

/// Calls a function by its name. The text forms of `regclass` and similar types are the functions
/// `regclassin` and `regclassout`.
pub fn call_system_function(
    function: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Outcome {
    let (catalog, session) = (environment.catalog, environment.session);
    let path = environment.search_path;
    Ok(match function {
        "version" => text(VERSION),
        "current_version" => {
            let version = environment.history()?.retained_versions().latest;
            Datum::Int8(version.get().cast_signed())
        }
        "current_database" => text(session.database_name()),
        "current_user" => text(&catalog.role_name(session.role())),
        "session_user" => text(&catalog.role_name(session.session_role())),
        "pg_get_userbyid" => {
            let role = argument_id(arguments, 0);
            role.map_or(Datum::Null, |role| text(&catalog.role_name(role)))
        }
        "acldefault" => privilege::default_list(arguments, catalog)?,
        "aclexplode" => privilege::explode(arguments, catalog)?,
        "pg_has_role" => privilege::has_role(arguments, environment)?,
        "current_schema" => catalog
            .current_schemas(path, false)
            .first()
            .map_or(Datum::Null, |name| text(name)),
        "current_schemas" => {
            let has_implicit = matches!(arguments.first(), Some(Datum::Bool(true)));
            array::build(
                catalog
                    .current_schemas(path, has_implicit)
                    .into_iter()
                    .map(text)
                    .collect(),
            )?
        }
        "current_setting" => {
            let name = argument_text(arguments, 0);
            match (session.setting(&name), arguments.get(1)) {
                (Err(error), Some(Datum::Bool(true)))
                    if error.state() == SqlState::UNDEFINED_OBJECT =>
                {
                    Datum::Null
                }
                (value, _) => text(&value?),
            }
        }
        "set_config" => {
            if arguments[0].is_null() {
                let message = "SET requires parameter name";
                return Err(SqlError::new(SqlState::NULL_NOT_ALLOWED, message));
            }
            let is_local = matches!(arguments.get(2), Some(Datum::Bool(true)));
            let value = (!arguments[1].is_null()).then(|| argument_text(arguments, 1));
            text(&session.set_setting(&argument_text(arguments, 0), value.as_deref(), is_local)?)
        }
        "getdatabaseencoding" | "pg_client_encoding" => text("UTF8"),
        "pg_encoding_to_char" | "pg_char_to_encoding" => convert_encoding(&arguments[0]),
        "nextval" | "currval" | "lastval" | "setval" | "pg_sequence_last_value" => {
            return sequence_function(function, arguments, environment);
        }
        "format_type" => format_type(catalog, path, arguments),
        "pg_get_expr" => arguments[0].clone(),
        "obj_description" | "shobj_description" => {
            let id = argument_id(arguments, 0);
            let comment = id.and_then(|id| catalog.comment(id, None));
            comment.map_or(Datum::Null, text)
        }
        "col_description" => {
            let number = match arguments.get(1) {
                Some(Datum::Int4(number)) => number
                    .checked_sub(1)
                    .and_then(|index| u16::try_from(index).ok()),
                _ => None,
            };
            let column = number.map(crate::catalog::ColumnPosition::new);
            let found = argument_id(arguments, 0).zip(column);
            let comment = found.and_then(|(id, column)| catalog.comment(id, Some(column)));
            comment.map_or(Datum::Null, text)
        }
        "pg_relation_is_publishable" => {
            argument_id(arguments, 0).map_or(Datum::Null, |id| is_publishable(id, catalog))
        }
        "row_security_active" => {
            if let Datum::Text(name) = &arguments[0] {
                find_relation_id(name, environment)?;
            }
            Datum::Bool(false)
        }
        "pg_is_in_recovery" | "pg_is_other_temp_schema" => Datum::Bool(false),
        "pg_is_wal_replay_paused" => {
            let message = "recovery is not in progress";
            return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
        }
        "pg_my_temp_schema" => temporary_schema(catalog),
        "pg_options_to_table" => split_options(&arguments[0])?,
        "pg_partition_ancestors" => array::build(Vec::new())?,
        name if name.starts_with("has_") => privilege::has_privilege(name, arguments, environment)?,
        name if name.starts_with("reg") || name.starts_with("to_reg") => {
            return reference(name, arguments, environment);
        }
        name => return Err(SqlError::unsupported(format!("function {name}"))),
    })
}

/// Converts the number of an encoding to its name, or the reverse.
fn convert_encoding(encoding: &Datum) -> Datum {
    let mut known = (0..).zip(ENCODINGS.split(' '));
    if let Datum::Int4(wanted) = encoding {
        return text(
            known
                .find(|(number, _)| number == wanted)
                .map_or("", |(_, name)| name),
        );
    }
    let simplify = |name: &str| name.replace(['_', '-', ' '], "").to_ascii_uppercase();
    let wanted = simplify(&encoding.to_string())
        .replace("UNICODE", "UTF8")
        .replace("WINDOWS", "WIN");
    Datum::Int4(
        known
            .find(|(_, name)| simplify(name) == wanted)
            .map_or(-1, |(number, _)| number),
    )
}

fn is_publishable(id: ObjectId, catalog: &Catalog) -> Datum {
    match catalog.relation(id) {
        Some(Relation::Table(table)) => Datum::Bool(table.id == id && !id.is_temporary()),
        None if id >= ObjectId::FIRST_USER => Datum::Null,
        _ => Datum::Bool(false),
    }
}

/// Returns a row for each `name=value` of an array.
fn split_options(options: &Datum) -> Outcome {
    let Datum::Array(options) = options else {
        return Ok(Datum::Null);
    };
    let rows = options
        .elements()
        .iter()
        .map(ToString::to_string)
        .map(|option| {
            Datum::Record(Arc::new(match option.split_once('=') {
                Some((name, value)) => [text(name), text(value)],
                None => [text(&option), Datum::Null],
            }))
        });
    array::build(rows.collect())
}

fn sequence_function(
    function: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Outcome {
    let session = environment.session;
    let id = argument_id(arguments, 0);
    if let Some(id) = id
        && !matches!(
            environment.catalog.relation(id),
            Some(Relation::Sequence(_))
        )
    {
        let message = format!("\"{}\" is not a sequence", relation_name(environment, id));
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    let id = id.unwrap_or(ObjectId::new(0));
    let enough = match function {
        "lastval" => return session.last_sequence_value(None).map(Datum::Int8),
        "nextval" => Privileges::USAGE | Privileges::UPDATE,
        "setval" => Privileges::UPDATE,
        _ => Privileges::USAGE | Privileges::SELECT,
    };
    environment
        .catalog
        .authorize(session.role(), id, Required::Any(enough), Route::Resolved)?;
    Ok(match (function, arguments) {
        ("nextval", _) => Datum::Int8(session.next_sequence_value(id)?),
        ("pg_sequence_last_value", _) => match session.sequence_state(id)? {
            Some((last, true)) => Datum::Int8(last),
            _ => Datum::Null,
        },
        ("setval", [_, Datum::Int8(value), rest @ ..]) => {
            let is_called = !matches!(rest, [Datum::Bool(false)]);
            session.set_sequence_value(id, *value, is_called)?;
            Datum::Int8(*value)
        }
        _ => Datum::Int8(session.last_sequence_value(Some(id))?),
    })
}

/// Returns the SQL name of a type with its modifier.
fn format_type(catalog: &Catalog, path: &SearchPath, arguments: &[Datum]) -> Datum {
    let Some(id) = argument_id(arguments, 0) else {
        return Datum::Null;
    };
    let Some(sql_type) = catalog.find_type_by_id(id) else {
        return text("???");
    };
    let modifier = match arguments.get(1) {
        // Without a length, `character` would mean one character.
        Some(Datum::Int4(-1)) if sql_type == SqlType::Char => return text("bpchar"),
        Some(Datum::Int4(modifier)) if *modifier >= 0 => TypeModifier::new(*modifier),
        _ => TypeModifier::NONE,
    };
    text(&catalog.type_text(&sql_type, modifier, path))
}

fn relation_name(environment: &Environment<'_>, id: ObjectId) -> String {
    let Some(relation) = environment.catalog.relation(id) else {
        return id.to_string();
    };
    // The id of an index leads to its table.
    let name = match relation {
        Relation::Table(table) => {
            let key = table.constraints.iter().find(|key| key.id == id);
            let own = key.map_or(&table.name, |key| &key.name);
            table.index(id).map_or(own, |index| &index.name)
        }
        other => other.name(),
    };
    let schema = environment.catalog.schema(relation.schema());
    match schema.filter(|_| !is_relation_visible(name, id, environment)) {
        Some(schema) => format!(
            "{}.{}",
            quote_identifier(&schema.name),
            quote_identifier(name)
        ),
        None => quote_identifier(name),
    }
}

/// Reports whether a name without a schema means the relation with an id.
pub fn is_relation_visible(name: &str, id: ObjectId, environment: &Environment<'_>) -> bool {
    Name::new(name).is_ok_and(|name| {
        look_up_relation(&ObjectName { schema: None, name }, environment) == Some(id)
    })
}

fn look_up_relation(name: &ObjectName, environment: &Environment<'_>) -> Option<ObjectId> {
    environment
        .find_system_relation(name.schema.as_deref(), &name.name)
        .map(|(_, relation)| relation.id())
        .or_else(|| {
            environment
                .catalog
                .find_relation_id(name, environment.search_path)
        })
}

/// Finds a relation, also of the system, by the text of its name.
pub(super) fn find_relation_id(
    text: &str,
    environment: &Environment<'_>,
) -> Result<ObjectId, SqlError> {
    let name = parse_object_name(text).ok_or_else(invalid_name)?;
    match split_identifiers(text, '.').unwrap_or_default().as_slice() {
        [database, _, _] if database != environment.session.database_name() => {
            return Err(SqlError::unsupported("a reference to another database"));
        }
        [_, _, _, _, ..] => {
            let message = format!("improper relation name (too many dotted names): {text}");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        // Only the paths of sessions have temporary objects. A stored definition needs no USAGE.
        [.., schema, _] if environment.search_path.has_temporary() => {
            environment.check_schema(schema)?;
        }
        _ => {}
    }
    look_up_relation(&name, environment).ok_or_else(|| {
        if let Some(schema) = name.schema.as_deref()
            && !SYSTEM_SCHEMAS.contains(&schema)
            && environment.catalog.find_schema(schema).is_none()
        {
            return SqlError::new(
                SqlState::UNDEFINED_SCHEMA,
                format!("schema \"{schema}\" does not exist"),
            );
        }
        let message = format!("relation \"{name}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_TABLE, message)
    })
}

fn invalid_name() -> SqlError {
    SqlError::new(SqlState::INVALID_NAME, "invalid name syntax")
}

/// Parses the name of an object that belongs to no schema.
fn parse_plain_name(text: &str) -> Result<Name, SqlError> {
    parse_object_name(text)
        .filter(|name| name.schema.is_none())
        .map(|name| name.name)
        .ok_or_else(invalid_name)
}

/// Converts between object ids and names.
fn reference(function: &str, arguments: &[Datum], environment: &Environment<'_>) -> Outcome {
    let catalog = environment.catalog;
    if let Some(kind) = function.strip_suffix("out") {
        let Some(id) = argument_id(arguments, 0) else {
            return Ok(Datum::Null);
        };
        if id.get() == 0 {
            return Ok(text("-"));
        }
        let name = match kind {
            "regclass" => relation_name(environment, id),
            "regtype" => catalog.find_type_by_id(id).map_or_else(
                || id.to_string(),
                |found| catalog.type_text(&found, TypeModifier::NONE, environment.search_path),
            ),
            "regnamespace" => {
                let schema = catalog.schema(id);
                schema.map_or_else(|| id.to_string(), |schema| quote_identifier(&schema.name))
            }
            "regrole" => {
                let role = catalog.role(id);
                role.map_or_else(|| id.to_string(), |role| quote_identifier(&role.name))
            }
            _ => id.to_string(),
        };
        return Ok(text(&name));
    }
    let name = argument_text(arguments, 0);
    let is_lenient = function.starts_with("to_");
    let kind = function.trim_start_matches("to_").trim_end_matches("in");
    if name == "-" && !is_lenient {
        return Ok(Datum::Int8(0));
    }
    if let Ok(id) = name.parse::<u32>() {
        return Ok(if is_lenient {
            Datum::Null
        } else {
            Datum::Int8(id.into())
        });
    }
    let (found, state, what) = match kind {
        "regclass" => {
            let found = match find_relation_id(&name, environment) {
                Err(error)
                    if is_lenient
                        && [SqlState::UNDEFINED_TABLE, SqlState::UNDEFINED_SCHEMA]
                            .contains(&error.state()) =>
                {
                    None
                }
                found => Some(found?),
            };
            (found, SqlState::UNDEFINED_TABLE, "relation")
        }
        "regrole" => {
            let found = catalog
                .find_role(&parse_plain_name(&name)?)
                .map(|role| role.id);
            (found, SqlState::UNDEFINED_OBJECT, "role")
        }
        "regtype" => {
            let found = parse_type_name(&name).ok().and_then(|parsed| match parsed {
                NamedType::Known(known, _) => catalog.type_id(&known),
                NamedType::User(name, is_array) => {
                    let found = catalog.find_type(&name, environment.search_path)?;
                    Some(if is_array { found.array_id } else { found.id })
                }
            });
            (found, SqlState::UNDEFINED_OBJECT, "type")
        }
        "regnamespace" => {
            let name = &*parse_plain_name(&name)?;
            let found = catalog.find_schema(name).map(|schema| schema.id);
            let system = (name == "pg_catalog").then_some(ObjectId::SYSTEM_SCHEMA);
            (found.or(system), SqlState::UNDEFINED_SCHEMA, "schema")
        }
        _ => return Err(SqlError::unsupported(format!("a name of type {kind}"))),
    };
    if found.is_none() && !is_lenient {
        return Err(SqlError::new(
            state,
            format!("{what} \"{name}\" does not exist"),
        ));
    }
    Ok(id_datum(found))
}

/// Splits a list of identifiers, of which those in quotes keep their case; `None` if it is malformed.
pub fn split_identifiers(list: &str, separator: char) -> Option<Vec<String>> {
    let mut names = Vec::new();
    let mut rest = list.trim_ascii();
    while !rest.is_empty() {
        if !names.is_empty() {
            rest = rest.strip_prefix(separator)?.trim_ascii_start();
        }
        let mut quoted = Vec::new();
        while let Some(inner) = rest.strip_prefix('"') {
            let (part, after) = inner.split_once('"')?;
            quoted.push(part);
            rest = after;
        }
        if quoted.is_empty() {
            let is_end = |next: char| next == separator || next.is_ascii_whitespace();
            let name = rest.split(is_end).next().filter(|name| !name.is_empty())?;
            names.push(name.to_ascii_lowercase());
            rest = &rest[name.len()..];
        } else {
            names.push(quoted.join("\""));
        }
        rest = rest.trim_ascii_start();
    }
    Some(names)
}

/// Parses the name of an object: `schema."Name"`. It may have the database in front.
pub fn parse_object_name(text: &str) -> Option<ObjectName> {
    let mut parts = split_identifiers(text, '.')?;
    let name = Name::truncated(&parts.pop()?).ok()?;
    let schema = parts
        .pop()
        .map(|schema| Name::truncated(&schema))
        .transpose()
        .ok()?;
    Some(ObjectName { schema, name })
}

impl Catalog {
    /// Returns the SQL name of a type with its length or precision. That of a user has its schema,
    /// unless the path leads to it.
    pub fn type_text(
        &self,
        sql_type: &SqlType,
        modifier: TypeModifier,
        path: &SearchPath,
    ) -> String {
        match sql_type {
            SqlType::Array(element) => {
                format!("{}[]", self.type_text(element, modifier, path))
            }
            SqlType::Enum(_) => {
                let found = self.type_id(sql_type).and_then(|id| self.user_type(id));
                let Some(found) = found else {
                    return sql_type.to_string();
                };
                let name = ObjectName {
                    schema: None,
                    name: found.name.clone(),
                };
                let visible = self.find_type(&name, path).map(|visible| visible.id);
                let name = quote_identifier(&found.name);
                match self
                    .schema(found.schema)
                    .filter(|_| visible != Some(found.id))
                {
                    Some(schema) => format!("{}.{name}", quote_identifier(&schema.name)),
                    None => name,
                }
            }
            _ if modifier == TypeModifier::NONE => sql_type.to_string(),
            _ => {
                let column_type = modifier.to_column_type(sql_type);
                column_type.map_or_else(|| sql_type.to_string(), |found| found.to_string())
            }
        }
    }

    /// Returns the id of a type in `pg_type`.
    pub fn type_id(&self, sql_type: &SqlType) -> Option<ObjectId> {
        let find = |enum_type: &Arc<pyralog_types::EnumType>| {
            let mut types = self.types();
            types.find(|user_type| *user_type.definition == **enum_type)
        };
        match sql_type {
            SqlType::Enum(enum_type) => find(enum_type).map(|found| found.id),
            SqlType::Array(element) => match &**element {
                SqlType::Enum(enum_type) => find(enum_type).map(|found| found.array_id),
                _ => sql_type.id(),
            },
            _ => sql_type.id(),
        }
    }

    /// Finds a type by its id in `pg_type`.
    pub fn find_type_by_id(&self, id: ObjectId) -> Option<SqlType> {
        if let Some(known) = SqlType::from_id(id) {
            return Some(known);
        }
        let user_type = self.user_type(id)?;
        let found = SqlType::Enum(Arc::clone(&user_type.definition));
        Some(if user_type.array_id == id {
            found.array_of()
        } else {
            found
        })
    }
}
