//! Names of types, functions and system relations, and their ids.

use pyralog_sql::Environment;
use pyralog_sql::catalog::{ObjectId, ObjectName, Relation};
use pyralog_sql::expression::{call_system_function, parse_object_name, quote_identifier};
use pyralog_types::{Datum, SqlError, SqlState};

use crate::constant;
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
        return Some(known.to_string());
    }
    if let Some(relation) = environment.catalog.relation(own) {
        return Some(quote_identifier(relation.name()));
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
    let name = match function {
        _ if own.get() == 0 => None,
        "regclassout" => Layout::find_id(own).map(|layout| match layout.schema {
            "pg_catalog" => layout.name.to_owned(),
            schema => format!("{schema}.{}", layout.name),
        }),
        "regtypeout" => format_type(own, environment),
        "regnamespaceout" if own == ObjectId::SYSTEM_SCHEMA => Some("pg_catalog".to_owned()),
        "regnamespaceout" if own == crate::tables::INFORMATION_SCHEMA => {
            Some("information_schema".to_owned())
        }
        "regprocout" => Function::find(own).map(|found| {
            let name = found.name();
            // Without arguments, the name must mean this function only.
            match functions_named(&name).len() {
                1 => name,
                _ => format!("pg_catalog.{name}"),
            }
        }),
        "regprocedureout" => Function::find(own).map(|found| {
            let types = found.argument_types(environment).join(",");
            format!("{}({types})", found.name())
        }),
        "regoperout" => operator(own).map(|row| row[1].to_string()),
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
        "regproc" => {
            let found = system_name(&name).map(|name| functions_named(&name));
            let found = found.unwrap_or_default();
            if found.len() > 1 && !is_lenient {
                let message = format!("more than one function named \"{name}\"");
                return Some(Err(SqlError::new(SqlState::AMBIGUOUS_FUNCTION, message)));
            }
            let only = (found.len() == 1).then(|| found[0]);
            (only, SqlState::UNDEFINED_FUNCTION, "function")
        }
        "regprocedure" => {
            let found = find_procedure(&name, environment);
            (found, SqlState::UNDEFINED_FUNCTION, "function")
        }
        "regnamespace" if name == "information_schema" => {
            let found = Some(crate::tables::INFORMATION_SCHEMA);
            (found, SqlState::UNDEFINED_SCHEMA, "schema")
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

/// Finds a function by `name(type, …)`.
fn find_procedure(text: &str, environment: &Environment<'_>) -> Option<ObjectId> {
    let (name, types) = text.trim_end().strip_suffix(')')?.split_once('(')?;
    let types = types.split(',').map(str::trim);
    let types = types.filter(|name| !name.is_empty()).map(|name| {
        let argument = [crate::value::text(name)];
        let found = find_system_type(name, environment).map(id);
        let found = found.map(Ok);
        let found =
            found.unwrap_or_else(|| call_system_function("to_regtype", &argument, environment));
        found.ok().map(|found| type_name(&found, environment))
    });
    let types = types.collect::<Option<Vec<_>>>()?;
    let mut functions = functions_named(&system_name(name)?).into_iter();
    functions.find(|found| {
        Function::find(*found).is_some_and(|found| found.argument_types(environment) == types)
    })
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
    let types = constant::rows("pg_type")?;
    let column = Layout::of("pg_type").position("typname");
    let name = text(&parsed.name);
    let found = types.rows().iter().find(|row| row[column] == name)?;
    to_id(&found[0]).filter(|found| id(*found) != oid(0))
}
