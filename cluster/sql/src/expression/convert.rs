//! Conversion of values between types, and their text forms.

use std::sync::Arc;

use pyralog_types::scalar::{self, arithmetic, string};
use pyralog_types::{
    ColumnType, Date, Datum, Interval, Jsonb, Numeric, SqlError, SqlState, Text, Time, TimeZone,
    Timestamp, without_padding,
};

use super::signature::{Function, internal};
use crate::session::Environment;
use crate::sql_type::{Category, SqlType, TypeModifier};

/// Conversion to the type of the result.
pub(crate) const CAST: Function = internal("cast", true, |invocation, arguments| {
    let environment = invocation.evaluator.environment;
    let types = invocation.types;
    convert(
        &arguments[0],
        &types.arguments[0],
        &types.result,
        environment,
    )
});

/// Application of a length or precision in a cast: long texts are cut.
pub(crate) const CUT: Function = internal("cut", true, |invocation, arguments| {
    let types = invocation.types;
    charge_padding(invocation, &arguments[0])?;
    let cut = cut(&arguments[0], &types.result, types.modifier);
    apply_modifier(cut, &types.result, types.modifier)
});

/// Application of a length or precision in an assignment: long texts are errors.
pub(crate) const FIT: Function = internal("fit", true, |invocation, arguments| {
    let types = invocation.types;
    charge_padding(invocation, &arguments[0])?;
    apply_modifier(arguments[0].clone(), &types.result, types.modifier)
});

/// Charges for the spaces that `char(n)` adds to a value.
fn charge_padding(
    invocation: &super::evaluate::Invocation<'_>,
    datum: &Datum,
) -> Result<(), SqlError> {
    let (sql_type, count) = match (&invocation.types.result, datum) {
        (SqlType::Array(element), Datum::Array(array)) => (&**element, array.elements().len()),
        (sql_type, _) => (sql_type, 1),
    };
    match invocation.types.modifier.to_column_type(sql_type) {
        Some(ColumnType::Char(limit)) => invocation.charge_bytes(limit.get().saturating_mul(count)),
        _ => Ok(()),
    }
}

/// Applies the length or precision of a column to a value of its type.
pub(crate) fn apply_modifier(
    datum: Datum,
    sql_type: &SqlType,
    modifier: TypeModifier,
) -> Result<Datum, SqlError> {
    match modifier.to_column_type(sql_type) {
        Some(column_type) => Ok(column_type.fit(datum)?),
        None => Ok(datum),
    }
}

/// Removes the characters beyond the length of a character type.
fn cut(datum: &Datum, sql_type: &SqlType, modifier: TypeModifier) -> Datum {
    let limit = match modifier.to_column_type(sql_type) {
        Some(ColumnType::Varchar(Some(limit)) | ColumnType::Char(limit)) => limit.get(),
        Some(ColumnType::Array(element)) => {
            let element = SqlType::from(&*element);
            let Datum::Array(array) = datum else {
                return datum.clone();
            };
            let cut = array.try_map(|datum| Ok::<_, SqlError>(cut(datum, &element, modifier)));
            return cut.map_or_else(|_| datum.clone(), |array| Datum::Array(Arc::new(array)));
        }
        _ => return datum.clone(),
    };
    string::cut(datum, limit)
}

/// Maximum length of the text of a value within an array or row. Each level doubles the quotes, so
/// the text grows exponentially. Too low: rows with documents have no text. Too high: one value
/// takes the memory of the node.
const NESTED_TEXT_BYTES_MAX: usize = 64 << 20;

/// Creates a text from parts of others.
pub(crate) fn new_text(text: &str) -> Text {
    Text::new(text).expect("it comes from text without the character NUL")
}

/// Returns a value as text in the format of PostgreSQL's output functions.
pub(crate) fn output_text(
    datum: &Datum,
    sql_type: &SqlType,
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    Ok(match (datum, sql_type) {
        (Datum::Timestamptz(time), _) => environment.session.time_zone().to_text(*time),
        (Datum::Int8(_), reference) if reference.is_object_reference() => {
            environment.session.count_step()?;
            let function = format!("{}out", reference.type_name());
            let system = environment.system;
            let name = system.call(&function, std::slice::from_ref(datum), environment)?;
            name.to_string()
        }
        (Datum::Array(array), SqlType::Int2Vector | SqlType::OidVector) => {
            let elements = array.elements().iter().map(ToString::to_string);
            elements.collect::<Vec<_>>().join(" ")
        }
        (Datum::Array(array), SqlType::Array(element)) if has_typed_text(element) => {
            let texts = array.try_map(|datum| element_text(datum, element, environment))?;
            texts.to_string()
        }
        (Datum::Record(values), SqlType::Row(fields)) => {
            let texts = values.iter().zip(fields.iter());
            let texts =
                texts.map(|(datum, field)| element_text(datum, &field.field_type, environment));
            Datum::Record(texts.collect::<Result<_, _>>()?).to_string()
        }
        _ => datum.to_string(),
    })
}

fn element_text(
    datum: &Datum,
    sql_type: &SqlType,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    if datum.is_null() {
        return Ok(Datum::Null);
    }
    let text = output_text(datum, sql_type, environment)?;
    if text.len() > NESTED_TEXT_BYTES_MAX {
        let message = "the text of a nested value is too long";
        return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
    }
    Ok(Datum::Text(new_text(&text)))
}

/// Reports whether the text of a value depends on more than the value.
fn has_typed_text(sql_type: &SqlType) -> bool {
    matches!(
        sql_type,
        SqlType::Timestamptz | SqlType::Int2Vector | SqlType::OidVector | SqlType::Row(_)
    ) || sql_type.is_object_reference()
}

fn timestamp_range() -> SqlError {
    SqlError::new(SqlState::DATETIME_OVERFLOW, "timestamp out of range")
}

/// Parses the text form of a value.
pub(crate) fn parse_text(
    text: &str,
    to: &SqlType,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    if let Some(datum) = parse_clock_word(text, to, environment)? {
        return Ok(datum);
    }
    Ok(match to {
        SqlType::Timestamptz => {
            let zone = environment.session.time_zone();
            Datum::Timestamptz(Timestamp::parse_with_zone(text, zone)?)
        }
        SqlType::Char => Datum::Char(parse_plain(text)?),
        SqlType::Aclitem => {
            super::privilege::check_item(text)?;
            Datum::Text(parse_plain(text)?)
        }
        SqlType::Unknown | SqlType::PgNodeTree | SqlType::Void => Datum::Text(parse_plain(text)?),
        SqlType::Name => Datum::Text(parse_plain(&text[..text.floor_char_boundary(63)])?),
        SqlType::CharByte => char_datum(char_byte(text))?,
        SqlType::Json => {
            Jsonb::check_syntax(text)?;
            Datum::Text(parse_plain(text)?)
        }
        // PostgreSQL also reads octal and hexadecimal numbers, and takes other texts for 0.
        SqlType::Xid if !text.parse().is_ok_and(|id: i64| id.to_string() == *text) => {
            return Err(SqlError::unsupported(
                "an xid that is not a plain decimal number",
            ));
        }
        SqlType::Oid | SqlType::Xid => parse_oid(text)?,
        reference if reference.is_object_reference() => {
            environment.session.count_step()?;
            let function = format!("{}in", reference.type_name());
            let argument = Datum::Text(parse_plain(text)?);
            environment
                .system
                .call(&function, &[argument], environment)?
        }
        SqlType::Int2Vector | SqlType::OidVector => {
            let element = to.element().expect("it is a vector");
            let elements = text.split_whitespace();
            let elements = elements.map(|number| parse_text(number, &element, environment));
            super::functions::array::build_vector(elements.collect::<Result<_, _>>()?)?
        }
        SqlType::Array(element) => match to.to_column_type() {
            Some(column_type) if !has_typed_text(element) => column_type.parse(text)?,
            _ => {
                let texts = SqlType::Text.array_of().to_column_type();
                let texts = texts
                    .expect("columns can have arrays of text")
                    .parse(text)?;
                convert(&texts, &SqlType::Text.array_of(), to, environment)?
            }
        },
        _ => {
            if let Some(column_type) = to.to_column_type() {
                column_type.parse(text)?
            } else {
                let message = format!("input of type {to}");
                return Err(SqlError::unsupported(message));
            }
        }
    })
}

fn parse_plain(text: &str) -> Result<Text, SqlError> {
    Text::new(text).map_err(|_| pyralog_types::InputError::Nul.into())
}

/// Returns the byte of a `"char"`: an octal escape, or else the first byte of the text.
fn char_byte(text: &str) -> u8 {
    match text.as_bytes() {
        [
            b'\\',
            high @ b'0'..=b'7',
            middle @ b'0'..=b'7',
            low @ b'0'..=b'7',
        ] => (high & 3) << 6 | (middle & 7) << 3 | low & 7,
        bytes => bytes.first().copied().unwrap_or(0),
    }
}

/// Returns a `"char"`, which is kept in its text form.
fn char_datum(byte: u8) -> Result<Datum, SqlError> {
    Ok(Datum::Text(new_text(&match byte {
        0 => String::new(),
        // Their text forms would not sort like the bytes.
        0x80.. => return Err(SqlError::unsupported("a \"char\" outside of ASCII")),
        _ => char::from(byte).to_string(),
    })))
}

fn parse_oid(text: &str) -> Result<Datum, SqlError> {
    let number = pyralog_types::parse_integer(text, "oid", i32::MIN.into(), u32::MAX.into())?;
    Ok(Datum::Int8(number & i64::from(u32::MAX)))
}

/// Returns `now`, `today`, `tomorrow` or `yesterday` if the text of a date or time has this word.
pub(crate) fn find_clock_word(text: &str, to: &SqlType) -> Option<&'static str> {
    let known: &[&str] = match to {
        SqlType::Time => &["now"],
        SqlType::Date | SqlType::Timestamp | SqlType::Timestamptz => {
            &["now", "today", "tomorrow", "yesterday"]
        }
        _ => return None,
    };
    let mut words = text.split_ascii_whitespace();
    words.find_map(|word| {
        known
            .iter()
            .copied()
            .find(|known| known.eq_ignore_ascii_case(word))
    })
}

/// Parses a date or time that is relative to the transaction, such as `tomorrow 12:00`.
fn parse_clock_word(
    text: &str,
    to: &SqlType,
    environment: &Environment<'_>,
) -> Result<Option<Datum>, SqlError> {
    let Some(word) = find_clock_word(text, to) else {
        return Ok(None);
    };
    let rest = text.to_ascii_lowercase().replacen(word, "", 1);
    if rest.contains("epoch") || rest.contains("infinity") {
        return Ok(None);
    }
    let (now, zone) = (
        environment.session.transaction_time(),
        environment.session.time_zone(),
    );
    let days = match word {
        "today" => 0,
        "tomorrow" => 1,
        "yesterday" => -1,
        _ if rest.trim().is_empty() => {
            return convert(
                &Datum::Timestamptz(now),
                &SqlType::Timestamptz,
                to,
                environment,
            )
            .map(Some);
        }
        _ => return Ok(None),
    };
    let day = zone
        .to_local(now)
        .and_then(|now| Date::from_timestamp(now).add_days(days));
    let absolute = format!("{} {rest}", day.ok_or_else(timestamp_range)?);
    let column_type = to
        .to_column_type()
        .expect("columns can have dates and times");
    Ok(Some(column_type.parse_in(&absolute, zone)?))
}

/// Converts a value that is not NULL.
pub(crate) fn convert(
    datum: &Datum,
    from: &SqlType,
    to: &SqlType,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    if from == to || datum.is_null() {
        return Ok(datum.clone());
    }
    if let (Datum::Array(array), Some(from), Some(element)) = (datum, from.element(), to.element())
    {
        let converted = array.try_map(|datum| {
            environment.session.count_step()?;
            convert(datum, &from, &element, environment)
        })?;
        return Ok(Datum::Array(Arc::new(converted)));
    }
    let is_from_text = from.category() == Category::String || *from == SqlType::Unknown;
    if to.category() == Category::String || matches!(to, SqlType::CharByte) {
        return to_text(datum, from, to, environment);
    }
    match (datum, to) {
        (Datum::Text(text) | Datum::Char(text), to) if is_from_text => {
            parse_text(text, to, environment)
        }
        (_, SqlType::Timestamp | SqlType::Timestamptz | SqlType::Date | SqlType::Time) => {
            convert_time(datum, to, environment.session.time_zone())
        }
        (Datum::Time(time), SqlType::Interval) => Ok(Datum::Interval(Interval {
            micros: time.get(),
            ..Interval::ZERO
        })),
        (Datum::Text(text), SqlType::Jsonb) => Ok(Datum::Jsonb(Arc::new(text.parse::<Jsonb>()?))),
        (Datum::Jsonb(value), SqlType::Json) => Ok(Datum::Text(new_text(&value.to_string()))),
        (Datum::Jsonb(value), to) => convert_jsonb(value, to, environment),
        (Datum::Bool(value), SqlType::Int4) => Ok(Datum::Int4((*value).into())),
        (Datum::Int4(number), SqlType::Bool) => Ok(Datum::Bool(*number != 0)),
        (Datum::Text(text), SqlType::Int4) => {
            // From "char".
            Ok(Datum::Int4(char_byte(text).cast_signed().into()))
        }
        (Datum::Record(_), _) => Ok(datum.clone()),
        _ => convert_number(datum, from, to),
    }
}

fn to_text(
    datum: &Datum,
    from: &SqlType,
    to: &SqlType,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let text = match datum {
        Datum::Text(text) => text.clone(),
        Datum::Char(text) => new_text(without_padding(text)),
        Datum::Bool(value) if *to != SqlType::Name => {
            new_text(if *value { "true" } else { "false" })
        }
        Datum::Int4(number) if *to == SqlType::CharByte => {
            let byte = i8::try_from(*number).map_err(|_| SqlError::out_of_range("\"char\""))?;
            return char_datum(byte.cast_unsigned());
        }
        _ => new_text(&output_text(datum, from, environment)?),
    };
    Ok(match to {
        SqlType::Char => Datum::Char(text),
        SqlType::Name if text.len() > 63 => {
            Datum::Text(new_text(&text[..text.floor_char_boundary(63)]))
        }
        SqlType::CharByte => char_datum(char_byte(&text))?,
        _ => Datum::Text(text),
    })
}

fn convert_time(datum: &Datum, to: &SqlType, zone: &TimeZone) -> Result<Datum, SqlError> {
    let local = match datum {
        Datum::Date(date) => arithmetic::to_timestamp(*date)?,
        Datum::Timestamp(time) => *time,
        Datum::Timestamptz(time) => zone.to_local(*time).ok_or_else(timestamp_range)?,
        Datum::Interval(interval) => {
            let midnight = Time::new(0).expect("midnight is a time");
            return Ok(Datum::Time(midnight.wrapping_add(*interval)));
        }
        _ => return Err(unknown_conversion(to)),
    };
    Ok(match to {
        SqlType::Timestamp => Datum::Timestamp(local),
        SqlType::Timestamptz => Datum::Timestamptz(zone.to_utc(local).ok_or_else(timestamp_range)?),
        SqlType::Date => Datum::Date(Date::from_timestamp(local)),
        _ if !local.is_finite() => return Ok(Datum::Null),
        _ => Datum::Time(Time::from_timestamp(local)),
    })
}

fn unknown_conversion(to: &SqlType) -> SqlError {
    SqlError::unsupported(format!("conversion to {to}"))
}

fn convert_jsonb(
    value: &Jsonb,
    to: &SqlType,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    match (value, to) {
        (Jsonb::Bool(value), SqlType::Bool) => Ok(Datum::Bool(*value)),
        (Jsonb::Number(number), to) if *to != SqlType::Bool => {
            let number = Datum::Numeric(number.get().clone());
            convert(&number, &SqlType::Numeric, to, environment)
        }
        _ => {
            let kind = match value {
                Jsonb::Null => "null",
                Jsonb::Bool(_) => "boolean",
                Jsonb::Number(_) => "numeric",
                Jsonb::String(_) => "string",
                Jsonb::Array(_) => "array",
                Jsonb::Object(_) => "object",
            };
            let message = format!("cannot cast jsonb {kind} to type {to}");
            Err(SqlError::parameter(message))
        }
    }
}

/// Converts between numbers, and numbers and object ids.
fn convert_number(datum: &Datum, from: &SqlType, to: &SqlType) -> Result<Datum, SqlError> {
    match to {
        SqlType::Float8 => Ok(Datum::Float8(to_f64(datum, to)?)),
        SqlType::Float4 => to_f32(datum).map(Datum::Float4),
        SqlType::Numeric => to_numeric(datum).map(Datum::Numeric),
        SqlType::Int2 | SqlType::Int4 | SqlType::Int8 => {
            let is_id = !matches!(from, SqlType::Int8 | SqlType::Numeric);
            if let (Datum::Int8(id), SqlType::Int4, true) = (datum, to, is_id) {
                // Large ids become negative.
                return Ok(Datum::Int4(u32::try_from(*id).map_or(0, u32::cast_signed)));
            }
            integer(to_i64(datum, to)?, to)
        }
        _ if to.category() == Category::Numeric || *to == SqlType::Xid => {
            let number = to_i64(datum, to)?;
            let is_valid = match datum {
                Datum::Int2(_) | Datum::Int4(_) => true,
                _ => u32::try_from(number).is_ok(),
            };
            if is_valid {
                Ok(Datum::Int8(number & i64::from(u32::MAX)))
            } else {
                Err(SqlError::out_of_range("OID"))
            }
        }
        _ => Err(unknown_conversion(to)),
    }
}

/// Creates an integer of a type.
pub(crate) fn integer(number: i64, to: &SqlType) -> Result<Datum, SqlError> {
    let converted = match to {
        SqlType::Int2 => i16::try_from(number).ok().map(Datum::Int2),
        SqlType::Int4 => i32::try_from(number).ok().map(Datum::Int4),
        _ => Some(Datum::Int8(number)),
    };
    converted.ok_or_else(|| SqlError::out_of_range(&to.to_string()))
}

/// Returns an integer; rounds other numbers.
pub(crate) fn to_i64(datum: &Datum, to: &SqlType) -> Result<i64, SqlError> {
    let range = || SqlError::out_of_range(&to.to_string());
    Ok(match datum {
        Datum::Int2(number) => (*number).into(),
        Datum::Int4(number) => (*number).into(),
        Datum::Int8(number) => *number,
        Datum::Float4(number) => float_to_i64((*number).into()).ok_or_else(range)?,
        Datum::Float8(number) => float_to_i64(*number).ok_or_else(range)?,
        Datum::Numeric(_) => {
            let to = to.to_column_type().unwrap_or(ColumnType::Int8);
            scalar::integer(&arithmetic::to_integer(datum, &to)?)?
        }
        _ => return Err(unknown_conversion(to)),
    })
}

#[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
fn float_to_i64(number: f64) -> Option<i64> {
    const LIMIT: f64 = 9_223_372_036_854_775_808.0;
    let rounded = number.round_ties_even();
    (-LIMIT..LIMIT).contains(&rounded).then_some(rounded as i64)
}

/// Returns a floating-point number.
#[expect(clippy::cast_precision_loss, reason = "PostgreSQL converts like this")]
pub(crate) fn to_f64(datum: &Datum, to: &SqlType) -> Result<f64, SqlError> {
    Ok(match datum {
        Datum::Int2(number) => (*number).into(),
        Datum::Int4(number) => (*number).into(),
        Datum::Int8(number) => *number as f64,
        Datum::Float4(number) => (*number).into(),
        Datum::Float8(number) => *number,
        Datum::Numeric(number) => {
            let float = number.to_f64();
            if float.is_infinite() && number.is_finite() || float == 0.0 && !number.is_zero() {
                let message = format!("\"{number}\" is out of range for type double precision");
                return Err(SqlError::new(SqlState::NUMERIC_RANGE, message));
            }
            float
        }
        _ => return Err(unknown_conversion(to)),
    })
}

#[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
#[expect(clippy::cast_precision_loss, reason = "PostgreSQL converts like this")]
fn to_f32(datum: &Datum) -> Result<f32, SqlError> {
    let number = match datum {
        Datum::Int8(number) => return Ok(*number as f32),
        Datum::Int4(number) => return Ok(*number as f32),
        Datum::Numeric(number) => {
            let text = number.to_string();
            return Ok(pyralog_types::parse_float4(&text)?);
        }
        other => to_f64(other, &SqlType::Float4)?,
    };
    let converted = number as f32;
    let problem = if converted.is_infinite() && number.is_finite() {
        "overflow"
    } else if converted == 0.0 && number != 0.0 {
        "underflow"
    } else {
        return Ok(converted);
    };
    let message = format!("value out of range: {problem}");
    Err(SqlError::new(SqlState::NUMERIC_RANGE, message))
}

/// Returns a decimal number.
pub(crate) fn to_numeric(datum: &Datum) -> Result<Numeric, SqlError> {
    Ok(match datum {
        Datum::Int2(number) => i64::from(*number).into(),
        Datum::Int4(number) => i64::from(*number).into(),
        Datum::Int8(number) => (*number).into(),
        Datum::Float4(number) => Numeric::from_f64((*number).into(), 6),
        Datum::Float8(number) => Numeric::from_f64(*number, 15),
        Datum::Numeric(number) => number.clone(),
        _ => return Err(unknown_conversion(&SqlType::Numeric)),
    })
}

impl SqlType {
    /// Parses a value in the text format of the protocol, such as a parameter.
    pub fn parse(&self, text: &str, environment: &Environment<'_>) -> Result<Datum, SqlError> {
        parse_text(text, self, environment)
    }

    /// Returns a value of this type in the text format of the protocol.
    pub fn text(&self, datum: &Datum, environment: &Environment<'_>) -> Result<String, SqlError> {
        output_text(datum, self, environment)
    }
}
