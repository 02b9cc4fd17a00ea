//! Interpreter of expressions. It charges for each operation before it runs.

use std::cmp::Ordering;

use pyralog_types::regex::{Matcher, Prepaid};
use pyralog_types::scalar::arithmetic::{self, numeric};
use pyralog_types::scalar::string::{self, LikeMode, match_like};
use pyralog_types::scalar::{int4, integer, json, text, text_datum};
use pyralog_types::{Datum, SqlError, Timestamp};

use super::{Program, Term};
use crate::form::Function;
use crate::meter::{BYTE_COST, Meter, NODE_COST};
use crate::value::{cast, check_result, read_cost};

type Outcome = Result<Datum, SqlError>;

/// Values that an expression reads.
#[derive(Clone, Copy)]
pub(crate) struct Input<'a> {
    pub(crate) row: &'a [Datum],
    pub(crate) now: Timestamp,
    pub(crate) meter: &'a Meter,
}

impl Program {
    pub(crate) fn evaluate(&self, input: Input<'_>) -> Outcome {
        input.meter.charge(NODE_COST)?;
        match &self.term {
            Term::Constant(value) => Ok(value.clone()),
            Term::Column(position) => Ok(input.row[*position].clone()),
            Term::Cast(operand, target) => cast(operand.evaluate(input)?, *target, input.meter),
            Term::Call(function, operands) => call(*function, operands, input),
            Term::Match {
                subject,
                regex,
                step_count,
            } => {
                let (Datum::Text(subject) | Datum::Char(subject)) = subject.evaluate(input)? else {
                    return Ok(Datum::Null);
                };
                input
                    .meter
                    .charge(3 * BYTE_COST * (subject.len() + 4) * (step_count + 4))?;
                Matcher::new(regex, &subject, &Prepaid)
                    .is_match()
                    .map(Datum::Bool)
            }
            Term::Volatile => unreachable!("defaults are not evaluated"),
        }
    }
}

/// Evaluates the operands that a function needs, from left to right, and applies it.
fn call(function: Function, operands: &[Program], input: Input<'_>) -> Outcome {
    let mut values = operands.iter().map(|operand| operand.evaluate(input));
    match function {
        Function::And | Function::Or => decide(function == Function::Or, values),
        Function::Coalesce => values
            .find(|value| !matches!(value, Ok(Datum::Null)))
            .unwrap_or(Ok(Datum::Null)),
        Function::Case => {
            for branch in operands.chunks_exact(2) {
                if branch[0].evaluate(input)? == Datum::Bool(true) {
                    return branch[1].evaluate(input);
                }
            }
            operands[operands.len() - 1].evaluate(input)
        }
        Function::Greatest | Function::Least => values.try_fold(Datum::Null, |best, value| {
            let value = value?;
            input.meter.charge(read_cost(&best) + read_cost(&value))?;
            let wanted = if function == Function::Least {
                Ordering::Less
            } else {
                Ordering::Greater
            };
            let is_better = best.is_null() || !value.is_null() && value.cmp(&best) == wanted;
            Ok(if is_better { value } else { best })
        }),
        Function::Now => Ok(Datum::Timestamptz(input.now)),
        _ => {
            let arguments = values.collect::<Result<Vec<_>, _>>()?;
            input.meter.charge(cost(function, &arguments))?;
            check_result(apply(function, &arguments)?)
        }
    }
}

/// Combines conditions until one has the decisive value: `false` for `AND`.
fn decide(decisive: bool, conditions: impl Iterator<Item = Outcome>) -> Outcome {
    let mut result = Datum::Bool(!decisive);
    for condition in conditions {
        match condition? {
            Datum::Bool(value) if value == decisive => return Ok(Datum::Bool(value)),
            Datum::Null => result = Datum::Null,
            _ => {}
        }
    }
    Ok(result)
}

/// Returns the cost of the worst case for arguments of these sizes, with that of the longest result.
fn cost(function: Function, arguments: &[Datum]) -> usize {
    let linear = || arguments.iter().map(read_cost).sum::<usize>();
    match (function, arguments) {
        (
            Function::IsNull | Function::Cardinality | Function::JsonType | Function::OctetLength,
            _,
        ) => 0,
        (
            Function::Like | Function::LikeIgnoringCase,
            [
                Datum::Text(subject) | Datum::Char(subject),
                Datum::Text(pattern),
            ],
        ) => linear() + BYTE_COST * subject.len() * pattern.len(),
        (Function::Any(_) | Function::All(_), [value, Datum::Array(array)]) => {
            linear() + read_cost(value) * array.elements().len()
        }
        (Function::Multiply | Function::Divide | Function::Modulo | Function::Abs, _) => {
            3 * linear()
        }
        (Function::Round | Function::Truncate, [_, Datum::Int4(scale)]) => {
            2 * linear() + BYTE_COST * (scale.unsigned_abs() as usize).min(16_384)
        }
        (
            Function::Round
            | Function::Truncate
            | Function::Floor
            | Function::Ceil
            | Function::Position,
            _,
        ) => 4 * linear(),
        // An escape takes six bytes.
        (Function::JsonFieldText, _) => 6 * linear(),
        _ => linear(),
    }
}

fn apply(function: Function, arguments: &[Datum]) -> Outcome {
    let scale = || arguments.get(1).map_or(Ok(0), integer);
    match (function, arguments) {
        (Function::IsNull, [value]) => Ok(Datum::Bool(value.is_null())),
        (Function::Is(expected), [value]) => Ok(Datum::Bool(*value == Datum::Bool(expected))),
        (Function::IsDistinct, [one, two]) => Ok(Datum::Bool(one != two)),
        (Function::Any(comparison) | Function::All(comparison), [value, Datum::Array(array)]) => {
            let results = array.elements().iter().map(|element| {
                Ok(if value.is_null() || element.is_null() {
                    Datum::Null
                } else {
                    Datum::Bool(comparison.holds(value.cmp(element)))
                })
            });
            decide(matches!(function, Function::Any(_)), results)
        }
        _ if arguments.iter().any(Datum::is_null) => Ok(Datum::Null),
        (Function::Not, [Datum::Bool(value)]) => Ok(Datum::Bool(!value)),
        (Function::Compare(comparison), [one, two]) => {
            Ok(Datum::Bool(comparison.holds(one.cmp(two))))
        }
        (Function::Add, _) => arithmetic::add(arguments),
        (Function::Subtract, _) => arithmetic::subtract(arguments),
        (Function::Multiply, _) => arithmetic::multiply(arguments),
        (Function::Divide, _) => arithmetic::divide(arguments),
        (Function::Modulo, _) => arithmetic::modulo(arguments),
        (Function::Abs, [number]) => arithmetic::abs(number),
        (Function::Round, [Datum::Numeric(number), ..]) => numeric(number.round(scale()?)),
        (Function::Truncate, [Datum::Numeric(number), ..]) => numeric(number.truncate(scale()?)),
        (Function::Floor, [Datum::Numeric(number)]) => numeric(number.floor()),
        (Function::Ceil, [Datum::Numeric(number)]) => numeric(number.ceil()),
        (Function::Concatenate, [Datum::Bytea(one), Datum::Bytea(two)]) => {
            Ok(Datum::Bytea([&**one, &**two].concat().into()))
        }
        (Function::Concatenate, [one, two]) => text_datum([text(one)?, text(two)?].concat()),
        (Function::OctetLength, [Datum::Text(text) | Datum::Char(text)]) => int4(text.len()),
        (Function::Length | Function::OctetLength, _) => string::length(arguments),
        (Function::Lower, _) => string::lower(arguments),
        (Function::Upper, _) => string::upper(arguments),
        (Function::Trim | Function::TrimLeft | Function::TrimRight, _) => string::trim(
            arguments,
            function != Function::TrimRight,
            function != Function::TrimLeft,
        ),
        (Function::Left, _) => string::left(arguments),
        (Function::Right, _) => string::right(arguments),
        (Function::Substring, _) => string::substring(arguments),
        (Function::Position, [subject, part]) => string::find(subject, part),
        (Function::StartsWith, [subject, prefix]) => {
            Ok(Datum::Bool(text(subject)?.starts_with(text(prefix)?)))
        }
        (
            Function::Like | Function::LikeIgnoringCase,
            [
                Datum::Text(subject) | Datum::Char(subject),
                Datum::Text(pattern),
            ],
        ) => {
            let mode = if function == Function::Like {
                LikeMode::Text
            } else {
                LikeMode::IgnoreCase
            };
            match_like(subject.as_bytes(), pattern.as_bytes(), mode, &|| Ok(())).map(Datum::Bool)
        }
        (Function::Cardinality, [Datum::Array(array)]) => int4(array.elements().len()),
        (Function::JsonType, [Datum::Jsonb(document)]) => text_datum(json::kind(document)),
        (Function::JsonField, [Datum::Jsonb(document), Datum::Text(key)]) => {
            Ok(json::find_key(document, key)
                .map_or(Datum::Null, |field| Datum::Jsonb(field.clone().into())))
        }
        (Function::JsonFieldText, [Datum::Jsonb(document), Datum::Text(key)]) => {
            Ok(json::find_key(document, key).map_or(Datum::Null, json::to_text))
        }
        (Function::JsonHasKey, [Datum::Jsonb(document), Datum::Text(key)]) => {
            Ok(Datum::Bool(json::has_key(document, key)))
        }
        (Function::AtUtc, [Datum::Timestamp(time)]) => Ok(Datum::Timestamptz(*time)),
        (Function::AtUtc, [Datum::Timestamptz(time)]) => Ok(Datum::Timestamp(*time)),
        _ => unreachable!("the signature of {function:?} was checked"),
    }
}
