//! Names of types, functions and system relations, and their ids.

use pyralog_sql::catalog::{ObjectId, ObjectName, Relation};
use pyralog_sql::expression::{call_system_function, parse_object_name, quote_identifier};
use pyralog_sql::{Environment, TypeModifier};
use pyralog_types::{Datum, SqlError, SqlState};

use crate::constant;
use crate::definition::relation_name;
use crate::functions::{Function, functions_named};
use crate::layout::Layout;
use crate::value::{Row, id, oid, text};

/// Returns the id in a value.
pub(crate) fn to_id(datum: &Datum) -> Option<ObjectId> {
    match datum {
        Datum::Int8(id) => u32::try_from(*id).ok().map(ObjectId::new),
        _ => None,
    }
}

/// Returns the SQL name of a type.
pub(crate) fn type_name(type_id: &Datum, environment: &Environment<'_>) -> String {
    let found = to_id(type_id).and_then(|found| format_type(found, environment));
    found.unwrap_or_else(|| "???".to_owned())
}

/// Returns the SQL name of any type, including row types and types that occur only in signatures of
/// built-in functions.
pub(crate) fn format_type(own: ObjectId, environment: &Environment<'_>) -> Option<String> {
    if let Some(known) = environment.catalog.find_type_by_id(own) {
        return Some(environment.catalog.type_text(
            &known,
            TypeModifier::NONE,
            environment.search_path,
        ));
    }
    if let Some(relation) = environment.catalog.relation(own) {
        return Some(relation_name(relation, environment));
    }
    let layout = Layout::of("pg_type");
    let (name, element) = (layout.position("typname"), layout.position("typelem"));
    let types = constant::rows("pg_type")?;
    let row = types.rows().iter().find(|row| row[0] == id(own))?;
    let schema = match &row[layout.position("typnamespace")] {
        schema if *schema == id(ObjectId::SYSTEM_SCHEMA) => "",
        _ => "information_schema.",
    };
    match to_id(&row[element]).filter(|element| element.get() != 0) {
        Some(element) => Some(format!("{}[]", format_type(element, environment)?)),
        None => Some(format!("{schema}{}", row[name])),
    }
}

/// Finds an operator by its id.
fn operator(own: ObjectId) -> Option<Row> {
    let rows = constant::rows("pg_operator")?;
    let found = rows.find(0, &id(own)).first()?;
    Some(rows.rows()[*found].clone())
}

/// Converts an id to the name of its object: `regclassout` and similar functions.
pub(crate) fn name_of(
    function: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let Some(own) = arguments.first().and_then(to_id) else {
        return Ok(Datum::Null);
    };
    let name =
        match function {
            "regoperout" | "regoperatorout" if own.get() == 0 => Some("0".to_owned()),
            _ if own.get() == 0 => None,
            "regclassout" => Layout::find_id(own).map(|layout| match layout.schema {
                "pg_catalog" => layout.name.to_owned(),
                schema => format!("{schema}.{}", layout.name),
            }),
            "regtypeout" => format_type(own, environment),
            "regnamespaceout" => environment
                .find_system_rows("pg_namespace", 0, &id(own))?
                .first()
                .map(|row| quote_identifier(&row[1].to_string())),
            "regprocout" => Function::find(own).map(|found| {
                let name = found.name();
                // Without arguments, the name must mean this function only.
                match functions_named(&name).len() {
                    1 => quote_identifier(&name),
                    _ => format!("pg_catalog.{}", quote_identifier(&name)),
                }
            }),
            "regprocedureout" => Function::find(own).map(|found| {
                let types = found.argument_types(environment).join(",");
                format!("{}({types})", quote_identifier(&found.name()))
            }),
            "regoperout" => operator(own).map(|row| {
                match find_named("pg_operator", &row[1].to_string()).len() {
                    1 => row[1].to_string(),
                    _ => format!("pg_catalog.{}", row[1]),
                }
            }),
            "regoperatorout" => operator(own).map(|row| {
                let layout = Layout::of("pg_operator");
                let operands = ["oprleft", "oprright"].map(|column| &row[layout.position(column)]);
                let operands = operands.map(|operand| match to_id(operand) {
                    Some(operand) if operand.get() == 0 => "NONE".to_owned(),
                    _ => type_name(operand, environment),
                });
                format!("{}({})", row[1], operands.join(","))
            }),
            "regcollationout" => {
                let rows = constant::rows("pg_collation");
                rows.and_then(|rows| {
                    let found = rows.find(0, &id(own)).first()?;
                    Some(quote_identifier(&rows.rows()[*found][1].to_string()))
                })
            }
            _ => None,
        };
    match name {
        Some(name) => Ok(text(&name)),
        None => call_system_function(function, arguments, environment),
    }
}

/// Finds the id of an object by its name: `regprocin`, `to_regproc` and similar functions. `None`
/// for kinds of objects that the engine knows itself.
pub(crate) fn find_object(
    function: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Option<Result<Datum, SqlError>> {
    let is_lenient = function.starts_with("to_");
    let kind = function.trim_start_matches("to_").trim_end_matches("in");
    let name = arguments.first()?.to_string();
    if name == "-" || name.parse::<u32>().is_ok() {
        return None;
    }
    let (found, state, what) = match kind {
        "regproc" | "regoper" => {
            let (class, what) = match kind {
                "regproc" => ("pg_proc", "function"),
                _ => ("pg_operator", "operator"),
            };
            let found = find_named(class, &name);
            if found.len() > 1 && !is_lenient {
                let message = format!("more than one {what} named \"{name}\"");
                return Some(Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message)));
            }
            let only = (found.len() == 1).then(|| found[0]);
            (only, SqlState::UNDEFINED_FUNCTION, what)
        }
        "regprocedure" | "regoperator" => {
            let (name, types) = match split_signature(&name, environment) {
                Ok(parts) => parts,
                Err(error) => return Some(Err(error)),
            };
            if kind == "regoperator" {
                let left = Layout::of("pg_operator").position("oprleft");
                let has_types = |own: &ObjectId| {
                    operator(*own).is_some_and(|row| row[left..left + 2] == types[..])
                };
                (
                    find_named("pg_operator", name).into_iter().find(has_types),
                    SqlState::UNDEFINED_FUNCTION,
                    "operator",
                )
            } else {
                let types: Vec<_> = types
                    .iter()
                    .map(|own| type_name(own, environment))
                    .collect();
                let has_types = |own: &ObjectId| {
                    Function::find(*own)
                        .is_some_and(|found| found.argument_types(environment) == types)
                };
                (
                    find_named("pg_proc", name).into_iter().find(has_types),
                    SqlState::UNDEFINED_FUNCTION,
                    "function",
                )
            }
        }
        "regcollation" => (
            find_named("pg_collation", &name).pop(),
            SqlState::UNDEFINED_OBJECT,
            "collation",
        ),
        "regnamespace" => {
            let parsed = parse_object_name(&name).filter(|name| name.schema.is_none())?;
            let found = environment.find_system_rows("pg_namespace", 1, &text(&parsed.name));
            (
                to_id(&found.ok()?.first()?[0]),
                SqlState::UNDEFINED_SCHEMA,
                "schema",
            )
        }
        "regtype" => {
            let found = find_system_type(&name, environment)?;
            (Some(found), SqlState::UNDEFINED_OBJECT, "type")
        }
        _ => return None,
    };
    Some(match found {
        Some(found) => Ok(id(found)),
        None if is_lenient => Ok(Datum::Null),
        None => {
            let message = format!("{what} \"{name}\" does not exist");
            Err(SqlError::new(state, message))
        }
    })
}

/// Returns a name without its schema, if that is `pg_catalog` or missing.
fn system_name(name: &str) -> Option<String> {
    let ObjectName { schema, name } = parse_object_name(name)?;
    let is_system = schema.is_none_or(|schema| *schema == *"pg_catalog");
    is_system.then(|| name.to_string())
}

/// Returns the built-in objects of a relation that have a name.
fn find_named(class: &str, name: &str) -> Vec<ObjectId> {
    let Some((rows, name)) = constant::rows(class).zip(system_name(name)) else {
        return Vec::new();
    };
    rows.find(1, &text(&name))
        .iter()
        .filter_map(|row| to_id(&rows.rows()[*row][0]))
        .collect()
}

/// Splits `name(type, …)` into the name and the ids of the types.
fn split_signature<'s>(
    signature: &'s str,
    environment: &Environment<'_>,
) -> Result<(&'s str, Vec<Datum>), SqlError> {
    let missing = |side| {
        SqlError::new(
            SqlState::INVALID_TEXT,
            format!("expected a {side} parenthesis"),
        )
    };
    let (name, rest) = signature.split_once('(').ok_or_else(|| missing("left"))?;
    let list = rest
        .trim_end()
        .strip_suffix(')')
        .ok_or_else(|| missing("right"))?;
    let mut depth = 0;
    let types = list.trim().split_terminator(|next| {
        depth += i32::from(next == '(') - i32::from(next == ')');
        next == ',' && depth == 0
    });
    let types = types.map(str::trim).map(|name| {
        if name.eq_ignore_ascii_case("none") {
            return Ok(oid(0));
        }
        environment
            .system
            .call("regtypein", &[text(name)], environment)
    });
    Ok((name, types.collect::<Result<_, _>>()?))
}

/// Finds a type that no expression has.
fn find_system_type(name: &str, environment: &Environment<'_>) -> Option<ObjectId> {
    let known = call_system_function("to_regtype", &[text(name)], environment);
    if !matches!(known, Ok(Datum::Null) | Err(_)) {
        return None;
    }
    let parsed = parse_object_name(name)?;
    let table = environment
        .catalog
        .find_relation(&parsed, environment.search_path);
    if let Some(relation @ (Relation::Table(_) | Relation::View(_))) = table {
        return Some(relation.id());
    }
    if !matches!(
        parsed.schema.as_deref(),
        None | Some("pg_catalog" | "information_schema")
    ) {
        return None;
    }
    let types = constant::rows("pg_type")?;
    let column = Layout::of("pg_type").position("typname");
    let name = text(&parsed.name);
    let found = types.rows().iter().find(|row| row[column] == name)?;
    to_id(&found[0]).filter(|found| id(*found) != oid(0))
}
