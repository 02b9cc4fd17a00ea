//! Conversion of values to `json` and `jsonb`, and their construction from parts.

use pyralog_types::{Datum, Jsonb, JsonbNumber, Numeric, SqlError, SqlState, Text, offset_text};

use super::{jsonb, jsonb_datum, new_array, new_object};
use crate::expression::convert::{new_text, output_text};
use crate::expression::evaluate::Invocation;
use crate::expression::functions::array::{array, flat_elements};
use crate::expression::functions::{text, text_datum, variadic};
use crate::session::Environment;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

/// Returns dates and times as ISO 8601, others as their text.
fn scalar_text(
    datum: &Datum,
    sql_type: &SqlType,
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    let text = output_text(datum, sql_type, environment)?;
    Ok(match datum {
        Datum::Timestamp(time) if time.is_finite() => text.replacen(' ', "T", 1),
        Datum::Timestamptz(time) if time.is_finite() => {
            let offset = environment.session.time_zone().offset_seconds(*time);
            let short = offset_text(offset);
            let full = if short.len() == 3 {
                format!("{short}:00")
            } else {
                short.clone()
            };
            let (local, era) = text.rsplit_once(&short).unwrap_or((&text, ""));
            format!("{}{full}{era}", local.replacen(' ', "T", 1))
        }
        _ => text,
    })
}

/// Converts a value of any type.
pub(in crate::expression::functions) fn to_jsonb(
    datum: &Datum,
    sql_type: &SqlType,
    environment: &Environment<'_>,
) -> Result<Jsonb, SqlError> {
    let number = |number: Numeric| match JsonbNumber::new(number.clone()) {
        Some(number) => Jsonb::Number(number),
        None => Jsonb::String(new_text(&number.to_string())),
    };
    Ok(match datum {
        Datum::Null => Jsonb::Null,
        Datum::Bool(value) => Jsonb::Bool(*value),
        Datum::Jsonb(value) => (**value).clone(),
        Datum::Text(text) if *sql_type == SqlType::Json => text.parse()?,
        Datum::Int2(_) | Datum::Int4(_) | Datum::Numeric(_) => {
            number(crate::expression::convert::to_numeric(datum)?)
        }
        Datum::Int8(integer) if *sql_type == SqlType::Int8 => number((*integer).into()),
        Datum::Float4(_) | Datum::Float8(_) => match datum.to_string().parse::<Numeric>() {
            Ok(parsed) => number(parsed),
            Err(_) => Jsonb::String(new_text(&datum.to_string())),
        },
        Datum::Array(array) => {
            let element = sql_type.element().unwrap_or(SqlType::Text);
            let items = array.elements().iter();
            let items = items.map(|item| to_jsonb(item, &element, environment));
            let mut items = items.collect::<Result<Vec<_>, _>>()?;
            for dimension in array.dimensions().iter().skip(1).rev() {
                let length = usize::try_from(dimension.length).unwrap_or(1).max(1);
                let groups = items.chunks(length).map(|group| new_array(group.to_vec()));
                items = groups.collect::<Result<_, _>>()?;
            }
            new_array(items)?
        }
        Datum::Record(values) => {
            let entries = values.iter().enumerate().map(|(index, value)| {
                let (name, field_type) = field(sql_type, index);
                Ok((new_text(&name), to_jsonb(value, &field_type, environment)?))
            });
            new_object(entries.collect::<Result<_, SqlError>>()?)?
        }
        _ => Jsonb::String(new_text(&scalar_text(datum, sql_type, environment)?)),
    })
}

/// Returns the name and type of a field of a row.
fn field(sql_type: &SqlType, index: usize) -> (String, SqlType) {
    match sql_type {
        SqlType::Row(fields) if index < fields.len() => (
            fields[index].name.to_string(),
            fields[index].field_type.clone(),
        ),
        _ => (format!("f{}", index + 1), SqlType::Text),
    }
}

/// Converts a value of any type to the text of `json`.
pub(in crate::expression::functions) fn to_json(
    datum: &Datum,
    sql_type: &SqlType,
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    to_json_with(",", datum, sql_type, environment)
}

/// Converts the first argument. If the second is true, each outermost item has its own line.
pub(super) fn value_to_json(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let separator = match arguments.get(1) {
        Some(Datum::Bool(true)) => ",\n ",
        _ => ",",
    };
    let (sql_type, environment) = (
        &invocation.types.arguments[0],
        invocation.evaluator.environment,
    );
    text_datum(to_json_with(
        separator,
        &arguments[0],
        sql_type,
        environment,
    )?)
}

fn to_json_with(
    separator: &str,
    datum: &Datum,
    sql_type: &SqlType,
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    Ok(match datum {
        Datum::Text(text) if *sql_type == SqlType::Json => text.to_string(),
        Datum::Float4(number) if number.is_finite() => datum.to_string(),
        Datum::Float8(number) if number.is_finite() => datum.to_string(),
        Datum::Array(array) => {
            let element = sql_type.element().unwrap_or(SqlType::Text);
            let items = array.elements().iter();
            let items = items.map(|item| to_json(item, &element, environment));
            let mut items = items.collect::<Result<Vec<_>, _>>()?;
            for dimension in array.dimensions().iter().skip(1).rev() {
                let length = usize::try_from(dimension.length).unwrap_or(1).max(1);
                items = items
                    .chunks(length)
                    .map(|group| format!("[{}]", group.join(",")))
                    .collect();
            }
            format!("[{}]", items.join(separator))
        }
        Datum::Record(values) => {
            let entries = values.iter().enumerate().map(|(index, value)| {
                let (name, field_type) = field(sql_type, index);
                let name = Jsonb::String(new_text(&name));
                Ok(format!(
                    "{name}:{}",
                    to_json(value, &field_type, environment)?
                ))
            });
            format!(
                "{{{}}}",
                entries
                    .collect::<Result<Vec<_>, SqlError>>()?
                    .join(separator)
            )
        }
        datum => to_jsonb(datum, sql_type, environment)?.to_string(),
    })
}

pub(super) fn build_array(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let environment = invocation.evaluator.environment;
    let values = variadic(invocation, arguments, 0);
    if invocation.name.starts_with("jsonb") {
        let items = values
            .iter()
            .map(|(datum, from)| to_jsonb(datum, from, environment));
        return new_array(items.collect::<Result<_, _>>()?).map(jsonb_datum);
    }
    let items = values
        .iter()
        .map(|(datum, from)| to_json(datum, from, environment));
    text_datum(format!(
        "[{}]",
        items.collect::<Result<Vec<_>, _>>()?.join(", ")
    ))
}

/// Returns a value as a key of an object.
pub(in crate::expression::functions) fn key_text(
    datum: &Datum,
    sql_type: &SqlType,
    environment: &Environment<'_>,
) -> Result<Text, SqlError> {
    if datum.is_null() {
        let message = "argument 1: key must not be null";
        return Err(SqlError::new(SqlState::INVALID_PARAMETER, message));
    }
    if *sql_type == SqlType::Json
        || matches!(datum, Datum::Array(_) | Datum::Record(_) | Datum::Jsonb(_))
    {
        return Err(SqlError::parameter(
            "key value must be scalar, not array, composite, or json",
        ));
    }
    let text = match datum {
        Datum::Bool(value) => value.to_string(),
        datum => scalar_text(datum, sql_type, environment)?,
    };
    Ok(new_text(&text))
}

pub(super) fn build_object(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let environment = invocation.evaluator.environment;
    let values = variadic(invocation, arguments, 0);
    if !values.len().is_multiple_of(2) {
        let message = "argument list must have even number of elements";
        let hint = format!(
            "The arguments of {}() must consist of alternating keys and values.",
            invocation.name
        );
        return Err(SqlError::parameter(message).with_hint(hint));
    }
    let pairs = values.chunks(2).map(|pair| {
        let key = key_text(&pair[0].0, &pair[0].1, environment)?;
        Ok((key, &pair[1]))
    });
    let pairs = pairs.collect::<Result<Vec<_>, SqlError>>()?;
    if invocation.name.starts_with("jsonb") {
        let entries = pairs.into_iter();
        let entries =
            entries.map(|(key, (datum, from))| Ok((key, to_jsonb(datum, from, environment)?)));
        return new_object(entries.collect::<Result<_, SqlError>>()?).map(jsonb_datum);
    }
    let entries = pairs.into_iter().map(|(key, (datum, from))| {
        let key = Jsonb::String(key);
        Ok(format!("{key} : {}", to_json(datum, from, environment)?))
    });
    text_datum(format!(
        "{{{}}}",
        entries.collect::<Result<Vec<_>, SqlError>>()?.join(", ")
    ))
}

/// Creates an object from one array with keys and values, or from two.
pub(super) fn object_of_texts(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let error = |message: &str| Err(SqlError::new(SqlState::ARRAY_SUBSCRIPT, message));
    let pairs: Vec<(Datum, Datum)> = if let Some(values) = arguments.get(1) {
        let (first, values) = (flat_elements(&arguments[0])?, flat_elements(values)?);
        if first.len() != values.len() {
            return error("mismatched array dimensions");
        }
        first.iter().cloned().zip(values.iter().cloned()).collect()
    } else {
        let first = match array(&arguments[0])?.dimensions() {
            [_, columns] if columns.length == 2 => array(&arguments[0])?.elements(),
            [_, _] => return error("array must have two columns"),
            _ => flat_elements(&arguments[0])?,
        };
        if first.len() % 2 != 0 {
            return error("array must have even number of elements");
        }
        first
            .chunks(2)
            .map(|pair| (pair[0].clone(), pair[1].clone()))
            .collect()
    };
    if pairs.iter().any(|(key, _)| key.is_null()) {
        let message = "null value not allowed for object key";
        return Err(SqlError::new(SqlState::NULL_NOT_ALLOWED, message));
    }
    let string = |datum: &Datum| match datum {
        Datum::Null => Ok(Jsonb::Null),
        datum => text(datum).map(|text| Jsonb::String(new_text(text))),
    };
    if invocation.name.starts_with("jsonb") {
        let entries = pairs
            .iter()
            .map(|(key, value)| Ok((new_text(text(key)?), string(value)?)));
        return new_object(entries.collect::<Result<_, SqlError>>()?).map(jsonb_datum);
    }
    let entries = pairs
        .iter()
        .map(|(key, value)| Ok(format!("{} : {}", string(key)?, string(value)?)));
    text_datum(format!(
        "{{{}}}",
        entries.collect::<Result<Vec<_>, SqlError>>()?.join(", ")
    ))
}

/// Creates an array of values, for `json_agg`.
pub(in crate::expression::functions) fn aggregate_array(
    items: &[Datum],
    is_binary: bool,
) -> Outcome {
    if is_binary {
        let items = items.iter().map(|item| jsonb(item).cloned());
        return new_array(items.collect::<Result<_, _>>()?).map(jsonb_datum);
    }
    let items = items.iter().map(text).collect::<Result<Vec<_>, _>>()?;
    text_datum(format!("[{}]", items.join(", ")))
}
