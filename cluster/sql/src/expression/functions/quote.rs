//! Quoting of identifiers and literals, and `format`.

use pyralog_parser::quote_identifier;
use pyralog_types::{Datum, SqlError, SqlState, parse_integer};

use super::{Functions, bool, is_null_spread, text, text_datum, variadic};
use crate::expression::convert::{convert, output_text};
use crate::expression::evaluate::Invocation;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("quote_ident", |_, arguments| {
        text_datum(quote_identifier(text(&arguments[0])?))
    }),
    ("quote_literal", |invocation, arguments| {
        text_datum(quote_literal(text(&as_text(invocation, arguments, 0)?)?))
    }),
    ("quote_nullable", |invocation, arguments| {
        if arguments[0].is_null() {
            return text_datum("NULL");
        }
        text_datum(quote_literal(text(&as_text(invocation, arguments, 0)?)?))
    }),
    ("format", format),
    ("parse_ident", split_identifier),
];

/// Quotes a literal.
pub(crate) fn quote_literal(value: &str) -> String {
    let quoted = value.replace('\'', "''");
    if value.contains('\\') {
        format!("E'{}'", quoted.replace('\\', "\\\\"))
    } else {
        format!("'{quoted}'")
    }
}

/// Splits a name such as `schema."Table"` into its parts.
fn split_identifier(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let whole = text(&arguments[0])?;
    let is_strict = bool(&arguments[1])?;
    let invalid = || SqlError::parameter(format!("string is not a valid identifier: \"{whole}\""));
    let mut parts = Vec::new();
    let mut rest = whole.trim_ascii_start();
    loop {
        let mut part = String::new();
        if let Some(quoted) = rest.strip_prefix('"') {
            let mut characters = quoted.char_indices().peekable();
            let mut end = None;
            while let Some((index, next)) = characters.next() {
                if next == '"' && characters.next_if(|(_, next)| *next == '"').is_none() {
                    end = Some(index + 1);
                    break;
                }
                part.push(next);
            }
            rest = &quoted[end.ok_or_else(invalid)?..];
        } else {
            let is_part = |next: char| {
                next.is_ascii_alphanumeric() || !next.is_ascii() || matches!(next, '_' | '$')
            };
            let end = rest.find(|next| !is_part(next)).unwrap_or(rest.len());
            if rest.starts_with(|first| matches!(first, '0'..='9' | '$')) {
                return Err(invalid());
            }
            part = rest[..end].to_ascii_lowercase();
            rest = &rest[end..];
        }
        if part.is_empty() {
            return Err(invalid());
        }
        parts.push(text_datum(part)?);
        rest = rest.trim_ascii_start();
        match rest.strip_prefix('.') {
            Some(next) => rest = next.trim_ascii_start(),
            None if rest.is_empty() || !is_strict => return super::array::build(parts),
            None => return Err(invalid()),
        }
    }
}

fn as_text(invocation: &Invocation<'_>, arguments: &[Datum], index: usize) -> Outcome {
    let from = &invocation.types.arguments[index.min(invocation.types.arguments.len() - 1)];
    let environment = invocation.evaluator.environment;
    convert(&arguments[index], from, &SqlType::Text, environment)
}

/// Formats a text like C's `printf`, with `%s`, `%I` and `%L`.
fn format(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    if arguments[0].is_null() {
        return Ok(Datum::Null);
    }
    let values = if is_null_spread(invocation, arguments) {
        Vec::new()
    } else {
        variadic(invocation, arguments, 1)
    };
    let value = |number: usize| -> Result<Option<String>, SqlError> {
        let missing = || SqlError::parameter("too few arguments for format()");
        let (datum, from) = values.get(number - 1).ok_or_else(missing)?;
        let environment = invocation.evaluator.environment;
        (!datum.is_null())
            .then(|| output_text(datum, from, environment))
            .transpose()
    };
    let pattern = text(&arguments[0])?;
    let mut formatted = String::with_capacity(pattern.len());
    let mut rest = pattern;
    let mut last = 0;
    while let Some((plain, after)) = rest.split_once('%') {
        formatted.push_str(plain);
        if let Some(after) = after.strip_prefix('%') {
            formatted.push('%');
            rest = after;
            continue;
        }
        let mut specifier = Specifier::parse(after)?;
        if let Some(position) = specifier.width_argument {
            last = match position {
                WidthArgument::Next => last + 1,
                WidthArgument::At(position) => position,
            };
            let position = last;
            let width = value(position)?;
            let width = width.map_or(Ok(0), |width| {
                parse_integer(&width, "integer", (-i32::MAX).into(), i32::MAX.into())
            })?;
            specifier.is_left |= width < 0;
            specifier.width = super::to_usize(width.saturating_abs());
        }
        let position = specifier.position.unwrap_or(last + 1);
        last = position;
        let value = value(position)?;
        let value = match (specifier.kind, &value) {
            ('s', None) => String::new(),
            ('L', None) => "NULL".to_owned(),
            (_, None) => {
                let message = "null values cannot be formatted as an SQL identifier";
                return Err(SqlError::new(SqlState::NULL_NOT_ALLOWED, message));
            }
            ('I', Some(value)) => quote_identifier(value),
            ('L', Some(value)) => quote_literal(value),
            (_, Some(value)) => value.clone(),
        };
        invocation.check_bytes(formatted.len() + value.len() + specifier.width)?;
        let padding = " ".repeat(specifier.width.saturating_sub(value.chars().count()));
        if specifier.is_left {
            formatted.extend([value, padding]);
        } else {
            formatted.extend([padding, value]);
        }
        rest = specifier.rest;
    }
    formatted.push_str(rest);
    text_datum(formatted)
}

/// Argument with the width of a part.
enum WidthArgument {
    Next,
    At(usize),
}

/// Part of a format: `%[position$][-][width]type`.
struct Specifier<'text> {
    position: Option<usize>,
    is_left: bool,
    width: usize,
    width_argument: Option<WidthArgument>,
    kind: char,
    rest: &'text str,
}

impl<'text> Specifier<'text> {
    fn parse(text: &'text str) -> Result<Self, SqlError> {
        let mut specifier = Self {
            position: None,
            is_left: false,
            width: 0,
            width_argument: None,
            kind: 's',
            rest: text,
        };
        (specifier.position, specifier.rest) = split_position(text)?;
        while let Some(rest) = specifier.rest.strip_prefix('-') {
            specifier.is_left = true;
            specifier.rest = rest;
        }
        if let Some(rest) = specifier.rest.strip_prefix('*') {
            let (position, rest) = split_position(rest)?;
            specifier.width_argument =
                Some(position.map_or(WidthArgument::Next, WidthArgument::At));
            specifier.rest = rest;
        } else {
            let (width, rest) = split_number(specifier.rest)?;
            specifier.width = width.unwrap_or(0);
            specifier.rest = rest;
        }
        let mut characters = specifier.rest.chars();
        match characters.next() {
            Some(kind @ ('s' | 'I' | 'L')) => specifier.kind = kind,
            None => {
                return Err(SqlError::parameter("unterminated format() type specifier")
                    .with_hint("For a single \"%\" use \"%%\"."));
            }
            Some(kind) => {
                let message = format!("unrecognized format() type specifier \"{kind}\"");
                let hint = "For a single \"%\" use \"%%\".";
                return Err(SqlError::parameter(message).with_hint(hint));
            }
        }
        specifier.rest = characters.as_str();
        Ok(specifier)
    }
}

/// Splits off the position of an argument, such as `2$`.
fn split_position(text: &str) -> Result<(Option<usize>, &str), SqlError> {
    let (number, rest) = split_number(text)?;
    match number.zip(rest.strip_prefix('$')) {
        Some((0, _)) => {
            let message = "format specifies argument 0, but arguments are numbered from 1";
            Err(SqlError::parameter(message))
        }
        Some((number, rest)) => Ok((Some(number), rest)),
        None => Ok((None, text)),
    }
}

fn split_number(text: &str) -> Result<(Option<usize>, &str), SqlError> {
    let (digits, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    if !digits.is_empty() && digits.parse::<i32>().is_err() {
        return Err(SqlError::new(
            SqlState::NUMERIC_RANGE,
            "number is out of range",
        ));
    }
    Ok((digits.parse().ok(), rest))
}
