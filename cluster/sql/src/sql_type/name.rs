//! Names of types in SQL: `character varying(10)`, `pg_catalog.int4[]`, `"char"`.

use std::sync::Arc;

use pyralog_parser::ast::TypeName;
use pyralog_types::{
    CharacterLimit, IntervalModifier, NumericModifier, SecondsPrecision, SqlError, SqlState,
};

use super::{SqlType, TypeModifier};
use crate::builtin;
use crate::catalog::{Catalog, ObjectName, SearchPath};
use crate::position::Locate as _;

/// Type that a name means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NamedType {
    /// Built-in type, or an array of one.
    Known(SqlType, TypeModifier),
    /// Type to look up in the catalogue, and whether an array of it is meant.
    User(ObjectName, bool),
}

/// Parses the name of a type.
pub(crate) fn parse_type_name(text: &str) -> Result<NamedType, SqlError> {
    resolve_type_name(&pyralog_parser::parse_type_name(text)?)
}

/// Resolves the name of a type as far as that needs no catalogue.
pub(crate) fn resolve_type_name(type_name: &TypeName) -> Result<NamedType, SqlError> {
    let TypeName {
        name,
        modifiers,
        is_array,
        position,
    } = type_name;
    let is_system = matches!(name.schema.as_deref(), None | Some("pg_catalog"));
    let Some(known) = SqlType::from_type_name(&name.name).filter(|_| is_system) else {
        return Ok(NamedType::User(name.clone(), *is_array));
    };
    let modifier = type_modifier(&known, modifiers).map_err(|error| error.at(*position))?;
    if !is_array {
        return Ok(NamedType::Known(known, modifier));
    }
    let array = SqlType::from_type_name(&format!("_{}", name.name));
    Ok(NamedType::Known(
        array.ok_or_else(|| unknown_type(type_name))?,
        modifier,
    ))
}

/// Finds the type that a name means.
pub(crate) fn find_type(
    type_name: &TypeName,
    catalog: &Catalog,
    path: &SearchPath,
) -> Result<(SqlType, TypeModifier), SqlError> {
    let (name, is_array) = match resolve_type_name(type_name)? {
        NamedType::Known(known, modifier) => return Ok((known, modifier)),
        NamedType::User(name, is_array) => (name, is_array),
    };
    let locate = |error: SqlError| error.at(type_name.position);
    let schema = name.schema.as_deref();
    if matches!(schema, None | Some("pg_catalog")) && builtin::has_type(&name.name) {
        return Err(locate(SqlError::unsupported(format!("type {}", name.name))));
    }
    let Some(found) = catalog.find_type(&name, path) else {
        builtin::check_schema(schema, catalog).map_err(locate)?;
        if catalog.find_relation(&name, path).is_some() {
            return Err(locate(SqlError::unsupported(format!(
                "the row type of relation \"{name}\""
            ))));
        }
        return Err(unknown_type(type_name));
    };
    let found = SqlType::Enum(Arc::clone(&found.definition));
    let modifier = type_modifier(&found, &type_name.modifiers).map_err(locate)?;
    Ok((if is_array { found.array_of() } else { found }, modifier))
}

fn unknown_type(type_name: &TypeName) -> SqlError {
    let brackets = if type_name.is_array { "[]" } else { "" };
    let message = format!("type \"{}{brackets}\" does not exist", type_name.name);
    SqlError::new(SqlState::UNDEFINED_OBJECT, message).at(type_name.position)
}

/// Checks and encodes the numbers behind the name of a type.
pub(crate) fn type_modifier(known: &SqlType, numbers: &[i32]) -> Result<TypeModifier, SqlError> {
    let column_type = match (known, numbers) {
        (_, []) | (SqlType::Interval, [IntervalModifier::ALL_FIELDS]) => {
            return Ok(TypeModifier::NONE);
        }
        (SqlType::Interval, [fields] | [fields, 0..=i32::MAX]) => {
            let found =
                IntervalModifier::new(*fields, numbers.get(1).copied().and_then(seconds_precision));
            pyralog_types::ColumnType::Interval(Some(
                found.ok_or_else(|| SqlError::parameter("invalid type modifier"))?,
            ))
        }
        (SqlType::Char | SqlType::Varchar, [length]) => {
            let limit = u32::try_from(*length).ok().and_then(CharacterLimit::new);
            let limit = limit.ok_or_else(|| {
                let name = if *known == SqlType::Char {
                    "char"
                } else {
                    "varchar"
                };
                SqlError::parameter(if *length < 1 {
                    format!("length for type {name} must be at least 1")
                } else {
                    format!("length for type {name} cannot exceed 10485760")
                })
            })?;
            pyralog_types::ColumnType::Varchar(Some(limit))
        }
        (SqlType::Numeric, [precision, scale @ ..]) if scale.len() <= 1 => {
            let scale = scale.first().copied().unwrap_or(0);
            let found = u16::try_from(*precision)
                .ok()
                .zip(i16::try_from(scale).ok());
            let found = found.and_then(|(precision, scale)| NumericModifier::new(precision, scale));
            let found = found.ok_or_else(|| {
                SqlError::parameter(if (1..=1_000).contains(precision) {
                    format!("NUMERIC scale {scale} must be between -1000 and 1000")
                } else {
                    format!("NUMERIC precision {precision} must be between 1 and 1000")
                })
            })?;
            pyralog_types::ColumnType::Numeric(Some(found))
        }
        (SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz, [digits @ 0..=i32::MAX]) => {
            pyralog_types::ColumnType::Time(seconds_precision(*digits))
        }
        (
            SqlType::Char
            | SqlType::Varchar
            | SqlType::Numeric
            | SqlType::Interval
            | SqlType::Time
            | SqlType::Timestamp
            | SqlType::Timestamptz,
            _,
        ) => {
            return Err(SqlError::parameter("invalid type modifier"));
        }
        (SqlType::Array(element), _) => return type_modifier(element, numbers),
        _ => {
            let message = format!(
                "type modifier is not allowed for type \"{}\"",
                known.type_name()
            );
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
    };
    Ok(TypeModifier::of(&column_type))
}

fn seconds_precision(digits: i32) -> Option<SecondsPrecision> {
    // PostgreSQL warns about larger precisions and uses 6.
    SecondsPrecision::new(u8::try_from(digits.min(6)).ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_names_are_those_of_postgresql() {
        let known = |text: &str| match parse_type_name(text).unwrap() {
            NamedType::Known(known, modifier) => (known.to_string(), modifier.get()),
            NamedType::User(name, _) => panic!("{name} is unknown"),
        };
        for (text, name, modifier) in [
            ("INT", "integer", -1),
            ("pg_catalog.int4[]", "integer[]", -1),
            ("\"char\"", "\"char\"", -1),
            ("CHAR", "character", 5),
            ("VARCHAR(10)", "character varying", 14),
            ("character varying(10)[3]", "character varying[]", 14),
            ("NUMERIC(10,2)", "numeric", 655_366),
            ("numeric(2,-3)", "numeric", 133_121),
            ("TIMESTAMP(3) WITH TIME ZONE", "timestamp with time zone", 3),
            ("float(10)", "real", -1),
            ("_text", "text[]", -1),
        ] {
            assert_eq!(known(text), (name.to_owned(), modifier), "{text}");
        }
        let user = parse_type_name("app.\"My Type\"[]").unwrap();
        let NamedType::User(name, true) = user else {
            panic!("{user:?}");
        };
        assert_eq!(name.to_string(), "app.My Type");
        assert!(parse_type_name("varchar(0)").is_err());
    }
}
