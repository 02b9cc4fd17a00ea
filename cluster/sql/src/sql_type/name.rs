//! Names of types in SQL: `character varying(10)`, `pg_catalog.int4[]`, `"char"`.

use pyralog_types::{CharacterLimit, NumericModifier, SecondsPrecision, SqlError, SqlState};

use super::{SqlType, TypeModifier};
use crate::catalog::{Name, ObjectName};

/// Type that a name means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum TypeName {
    /// Built-in type, or an array of one.
    Known(SqlType, TypeModifier),
    /// Type to look up in the catalogue, and whether an array of it is meant.
    User(ObjectName, bool),
}

/// Parses the name of a type.
pub(crate) fn parse_type_name(text: &str) -> Result<TypeName, SqlError> {
    let syntax = || {
        SqlError::new(
            SqlState::SYNTAX_ERROR,
            format!("invalid type name \"{text}\""),
        )
    };
    let (mut rest, mut is_array) = (text.trim(), false);
    while let Some(element) = rest.strip_suffix(']') {
        let element = element.trim_end_matches(|next: char| next.is_ascii_digit());
        rest = element.strip_suffix('[').ok_or_else(syntax)?.trim_end();
        is_array = true;
    }
    let (schema, name) = split_schema(rest);
    let is_system = schema
        .as_deref()
        .is_none_or(|schema| schema == "pg_catalog");
    if let Some(quoted) = name
        .strip_prefix('"')
        .and_then(|name| name.strip_suffix('"'))
    {
        if let Some(known) = SqlType::from_type_name(quoted).filter(|_| is_system) {
            return Ok(known_type(known, TypeModifier::NONE, is_array));
        }
        return user_type(schema.as_deref(), &quoted.replace("\"\"", "\""), is_array);
    }
    let (words, numbers) = split_numbers(&name).ok_or_else(syntax)?;
    match find_builtin(&words, &numbers).filter(|_| is_system) {
        Some(found) => {
            let (known, modifier) = found?;
            Ok(known_type(known, modifier, is_array))
        }
        None => user_type(schema.as_deref(), &words, is_array),
    }
}

fn known_type(known: SqlType, modifier: TypeModifier, is_array: bool) -> TypeName {
    let known = if is_array { known.array_of() } else { known };
    TypeName::Known(known, modifier)
}

fn user_type(schema: Option<&str>, name: &str, is_array: bool) -> Result<TypeName, SqlError> {
    let unknown = |_| {
        let message = format!("type \"{name}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    };
    let schema = schema.map(Name::new).transpose().map_err(unknown)?;
    let name = Name::truncated(name).map_err(unknown)?;
    Ok(TypeName::User(ObjectName { schema, name }, is_array))
}

/// Splits `schema.` off. A quoted name keeps its quotes.
fn split_schema(text: &str) -> (Option<String>, String) {
    let lower = |part: &str| {
        if part.starts_with('"') {
            part.to_owned()
        } else {
            part.to_lowercase()
        }
    };
    let mut is_quoted = false;
    let point = text.char_indices().rfind(|(_, next)| {
        is_quoted ^= *next == '"';
        *next == '.' && !is_quoted
    });
    match point {
        Some((point, _)) => {
            let schema = lower(&text[..point]).replace('"', "");
            (Some(schema), lower(&text[point + 1..]))
        }
        None => (None, lower(text)),
    }
}

/// Splits `character varying(10)` into its words and numbers. Words may follow the numbers.
fn split_numbers(text: &str) -> Option<(String, Vec<i32>)> {
    let Some((before, after)) = text.split_once('(') else {
        return Some((words(text), Vec::new()));
    };
    let (numbers, after) = after.split_once(')')?;
    let numbers = numbers.split(',').map(|number| number.trim().parse());
    let numbers = numbers.collect::<Result<_, _>>().ok()?;
    Some((words(&format!("{before} {after}")), numbers))
}

/// Returns the text with single spaces.
fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn find_builtin(words: &str, numbers: &[i32]) -> Option<Result<(SqlType, TypeModifier), SqlError>> {
    let known = match words {
        "int" | "integer" => SqlType::Int4,
        "smallint" => SqlType::Int2,
        "bigint" => SqlType::Int8,
        "real" => SqlType::Float4,
        "double precision" => SqlType::Float8,
        "float" => match numbers.first() {
            Some(1..=24) => return Some(Ok((SqlType::Float4, TypeModifier::NONE))),
            _ => return Some(Ok((SqlType::Float8, TypeModifier::NONE))),
        },
        "decimal" | "dec" => SqlType::Numeric,
        "boolean" => SqlType::Bool,
        "character varying" | "char varying" | "nchar varying" | "national character varying" => {
            SqlType::Varchar
        }
        "character" | "char" | "nchar" | "national character" => {
            let length = numbers.first().copied().unwrap_or(1);
            return Some(modifier(&SqlType::Char, &[length]).map(|found| (SqlType::Char, found)));
        }
        "time without time zone" => SqlType::Time,
        "timestamp without time zone" => SqlType::Timestamp,
        "timestamp with time zone" => SqlType::Timestamptz,
        _ if words.starts_with("interval ") => SqlType::Interval,
        _ => SqlType::from_type_name(words)?,
    };
    let modifier = modifier(&known, numbers);
    Some(modifier.map(|modifier| (known, modifier)))
}

fn modifier(known: &SqlType, numbers: &[i32]) -> Result<TypeModifier, SqlError> {
    let column_type = match (known, numbers) {
        (_, []) | (SqlType::Interval, _) => return Ok(TypeModifier::NONE),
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
        (SqlType::Numeric, [precision, scale @ ..]) => {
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
        (SqlType::Time | SqlType::Timestamp | SqlType::Timestamptz, [digits]) => {
            // PostgreSQL warns about larger precisions and uses 6.
            let digits = u8::try_from(*digits).map_or(6, |digits| digits.min(6));
            pyralog_types::ColumnType::Time(SecondsPrecision::new(digits))
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn type_names_are_those_of_postgresql() {
        let known = |text: &str| match parse_type_name(text).unwrap() {
            TypeName::Known(known, modifier) => (known.to_string(), modifier.get()),
            TypeName::User(name, _) => panic!("{name} is unknown"),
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
        let TypeName::User(name, true) = user else {
            panic!("{user:?}");
        };
        assert_eq!(name.to_string(), "app.My Type");
        assert!(parse_type_name("varchar(0)").is_err());
    }
}
