//! Aggregate functions.

use std::sync::Arc;

use pyralog_types::size::{datum_bytes, numeric_bytes, row_bytes};
use pyralog_types::{Datum, Interval, Jsonb, Numeric, SqlError, SqlState, Variance};

use super::operator::{checked_float, datetime_range, numeric, quotient};
use super::{array, bytes, float, integer, json, text, text_datum, unexpected};
use crate::expression::CallTypes;
use crate::expression::convert::{integer as to_integer, to_numeric};
use crate::expression::evaluate::{Evaluator, Invocation};
use crate::session::Environment;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

/// Aggregate function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AggregateFunction {
    pub(crate) name: &'static str,
}

/// Names of all aggregate functions.
const NAMES: &[&str] = &[
    "array_agg",
    "avg",
    "bit_and",
    "bit_or",
    "bit_xor",
    "bool_and",
    "bool_or",
    "corr",
    "count",
    "covar_pop",
    "covar_samp",
    "cume_dist",
    "dense_rank",
    "every",
    "json_agg",
    "json_object_agg",
    "jsonb_agg",
    "jsonb_object_agg",
    "max",
    "min",
    "mode",
    "percent_rank",
    "percentile_cont",
    "percentile_disc",
    "rank",
    "regr_count",
    "stddev",
    "stddev_pop",
    "stddev_samp",
    "string_agg",
    "sum",
    "var_pop",
    "var_samp",
    "variance",
];

impl AggregateFunction {
    /// Finds a function by its name.
    pub(crate) fn find(name: &str) -> Option<Self> {
        let found = NAMES.iter().find(|known| **known == name);
        found.map(|name| Self { name })
    }

    /// Reports whether the function needs `WITHIN GROUP`.
    pub(crate) fn is_ordered_set(self) -> bool {
        matches!(self.name, "mode" | "percentile_cont" | "percentile_disc")
            || self.is_hypothetical()
    }

    /// Reports whether the function ranks a row that is not there.
    pub(crate) fn is_hypothetical(self) -> bool {
        matches!(
            self.name,
            "rank" | "dense_rank" | "percent_rank" | "cume_dist"
        )
    }

    /// Reports whether the function ignores rows with NULL.
    fn skips_nulls(self) -> bool {
        !matches!(
            self.name,
            "array_agg"
                | "json_agg"
                | "jsonb_agg"
                | "json_object_agg"
                | "jsonb_object_agg"
                | "string_agg"
        )
    }

    /// Creates the state before the first row.
    pub(crate) fn start(self, types: &CallTypes) -> AggregateState {
        let first = types.arguments.first();
        let is_float = matches!(first, Some(SqlType::Float4 | SqlType::Float8));
        let accumulator = match self.name {
            "count" | "regr_count" => Accumulator::Count(0),
            "sum" | "avg" if first == Some(&SqlType::Interval) => Accumulator::Interval(None, 0),
            "sum" if is_float => Accumulator::FloatSum(None),
            "sum" if types.result == SqlType::Int8 => Accumulator::IntegerSum(None),
            "sum" => Accumulator::NumericSum(None, 0),
            "avg" if !is_float => Accumulator::NumericSum(None, 0),
            "avg" | "stddev" | "stddev_pop" | "stddev_samp" | "variance" | "var_pop"
            | "var_samp"
                if is_float =>
            {
                Accumulator::Floats(Moments::default())
            }
            "stddev" | "stddev_pop" | "stddev_samp" | "variance" | "var_pop" | "var_samp" => {
                Accumulator::Variance(Variance::default())
            }
            "corr" | "covar_pop" | "covar_samp" => Accumulator::Pairs(Pairs::default()),
            "string_agg" => Accumulator::Text(None),
            "array_agg" | "json_agg" | "jsonb_agg" | "json_object_agg" | "jsonb_object_agg"
            | "mode" | "percentile_cont" | "percentile_disc" => Accumulator::Values(Vec::new()),
            _ => Accumulator::Single(None),
        };
        AggregateState {
            function: self,
            accumulator,
        }
    }
}

/// Intermediate result of an aggregate function.
#[derive(Clone, Debug)]
pub(crate) struct AggregateState {
    function: AggregateFunction,
    accumulator: Accumulator,
}

#[derive(Clone, Debug)]
enum Accumulator {
    Count(i64),
    IntegerSum(Option<i64>),
    NumericSum(Option<Numeric>, i64),
    FloatSum(Option<f64>),
    Interval(Option<Interval>, i64),
    Floats(Moments),
    Variance(Variance),
    Pairs(Pairs),
    Single(Option<Datum>),
    Text(Option<Vec<u8>>),
    Values(Vec<Datum>),
}

/// Count, sum, and sum of squared differences from the mean.
#[derive(Clone, Copy, Debug, Default)]
struct Moments {
    count: f64,
    sum: f64,
    squares: f64,
}

impl Moments {
    /// Adds a number by the method of Youngs and Cramer.
    fn add(&mut self, number: f64) -> Result<(), SqlError> {
        let before = self.count;
        let can_be_infinite = number.is_infinite() || self.sum.is_infinite();
        self.count += 1.0;
        self.sum += number;
        if before > 0.0 {
            let difference = number * self.count - self.sum;
            self.squares += difference * difference / (self.count * before);
            let is_overflow = self.sum.is_infinite() || self.squares.is_infinite();
            if is_overflow {
                checked_float(f64::INFINITY, can_be_infinite, true)?;
                self.squares = f64::NAN;
            }
        } else if !number.is_finite() {
            self.squares = f64::NAN;
        }
        Ok(())
    }
}

/// The same for pairs of numbers.
#[derive(Clone, Debug, Default)]
struct Pairs {
    x: Moments,
    y: Moments,
    products: f64,
}

impl Pairs {
    fn add(&mut self, x: f64, y: f64) -> Result<(), SqlError> {
        let was_infinite = [(x, self.x.sum), (y, self.y.sum)]
            .map(|(next, sum)| next.is_infinite() || sum.is_infinite());
        let before = self.x.count;
        let count = before + 1.0;
        (self.x.count, self.y.count) = (count, count);
        self.x.sum += x;
        self.y.sum += y;
        if before > 0.0 {
            let (dx, dy) = (x * count - self.x.sum, y * count - self.y.sum);
            let scale = 1.0 / (count * before);
            self.x.squares += dx * dx * scale;
            self.y.squares += dy * dy * scale;
            self.products += dx * dy * scale;
        } else if !x.is_finite() || !y.is_finite() {
            self.products = f64::NAN;
        }
        for (moments, can_be_infinite) in [&mut self.x, &mut self.y].into_iter().zip(was_infinite) {
            checked_float(moments.sum, can_be_infinite, true)?;
            checked_float(moments.squares, can_be_infinite, true)?;
            if !moments.sum.is_finite() {
                moments.squares = f64::NAN;
            }
        }
        if checked_float(self.products, was_infinite.contains(&true), true)?.is_infinite() {
            self.products = f64::NAN;
        }
        Ok(())
    }
}

/// Combines the value so far with the next one.
fn combine(name: &str, found: &Datum, next: &Datum, types: &CallTypes) -> Result<Datum, SqlError> {
    found.check_comparable(next)?;
    Ok(match name {
        "max" | "min" if matches!(found, Datum::Char(_)) && found == next => found.clone(),
        // Of other equal values, such as 1.0 and 1.00, the last one stays.
        "max" => found.max(next).clone(),
        "min" => next.min(found).clone(),
        "bool_and" | "every" => Datum::Bool(super::bool(found)? && super::bool(next)?),
        "bool_or" => Datum::Bool(super::bool(found)? || super::bool(next)?),
        _ => {
            let (one, two) = (integer(found)?, integer(next)?);
            let bits = match name {
                "bit_and" => one & two,
                "bit_or" => one | two,
                _ => one ^ two,
            };
            to_integer(bits, &types.result)?
        }
    })
}

/// Returns what an aggregate keeps of a row until the end.
fn collected_value(
    name: &str,
    is_first: bool,
    arguments: &[Datum],
    types: &CallTypes,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let from = |index: usize| types.arguments.get(index).unwrap_or(&SqlType::Text);
    Ok(match name {
        "json_agg" => {
            // Rows and arrays begin a new line, except as the first item.
            let is_structured = matches!(arguments[0], Datum::Array(_) | Datum::Record(_));
            let indent = if is_structured && !is_first {
                "\n "
            } else {
                ""
            };
            text_datum(indent.to_owned() + &json::to_json(&arguments[0], from(0), environment)?)?
        }
        "jsonb_agg" => json::jsonb_datum(json::to_jsonb(&arguments[0], from(0), environment)?),
        "json_object_agg" => {
            let key = json::key_text(&arguments[0], from(0), environment)?;
            let value = json::to_json(&arguments[1], from(1), environment)?;
            text_datum(format!("{} : {value}", Jsonb::String(key)))?
        }
        "jsonb_object_agg" => {
            let key = Datum::Text(json::key_text(&arguments[0], from(0), environment)?);
            let value = json::to_jsonb(&arguments[1], from(1), environment)?;
            Datum::Record([key, json::jsonb_datum(value)].into())
        }
        // The direct arguments of an ordered set come first.
        _ => arguments.last().cloned().unwrap_or(Datum::Null),
    })
}

impl AggregateState {
    /// Adds the arguments of a row. Returns the bytes of memory that this takes.
    pub(crate) fn add(
        &mut self,
        arguments: &[Datum],
        types: &CallTypes,
        evaluator: &Evaluator<'_>,
    ) -> Result<usize, SqlError> {
        let invocation = Invocation {
            evaluator,
            name: self.function.name,
            types,
        };
        let before = self.sum_bytes();
        let added = invocation.run(
            arguments,
            || self.accumulate(arguments, types, evaluator),
            |_| &[],
        )?;
        let after = self.sum_bytes();
        evaluator.count_read(after)?;
        Ok(added + after.saturating_sub(before))
    }

    /// Returns the size of the value with which the next row is combined.
    fn sum_bytes(&self) -> usize {
        match &self.accumulator {
            Accumulator::NumericSum(Some(sum), _) => numeric_bytes(sum),
            Accumulator::Variance(variance) => variance.bytes(),
            _ => 0,
        }
    }

    fn accumulate(
        &mut self,
        arguments: &[Datum],
        types: &CallTypes,
        evaluator: &Evaluator<'_>,
    ) -> Result<usize, SqlError> {
        let name = self.function.name;
        if self.function.skips_nulls() && arguments.iter().any(Datum::is_null) {
            return Ok(0);
        }
        let environment = evaluator.environment;
        let bigint = || SqlError::out_of_range("bigint");
        match &mut self.accumulator {
            Accumulator::Count(count) => *count += 1,
            Accumulator::IntegerSum(sum) => {
                let number = integer(&arguments[0])?;
                *sum = Some(sum.unwrap_or(0).checked_add(number).ok_or_else(bigint)?);
            }
            Accumulator::NumericSum(sum, count) => {
                let number = to_numeric(&arguments[0])?;
                *sum = Some(match sum {
                    Some(sum) => sum
                        .add(&number)
                        .map_err(|_| SqlError::out_of_range("numeric"))?,
                    None => number,
                });
                *count += 1;
            }
            Accumulator::FloatSum(sum) => {
                let number = float(&arguments[0])?;
                let total = sum.map_or(number, |sum| sum + number);
                #[expect(clippy::cast_possible_truncation, reason = "overflows are checked")]
                let total = match &arguments[0] {
                    Datum::Float4(_) => (total as f32).into(),
                    _ => total,
                };
                let can_be_infinite = number.is_infinite() || sum.is_some_and(f64::is_infinite);
                *sum = Some(checked_float(total, can_be_infinite, true)?);
            }
            Accumulator::Interval(sum, count) => {
                let Datum::Interval(interval) = arguments[0] else {
                    return Err(unexpected(&arguments[0]));
                };
                let total = sum.unwrap_or(Interval::ZERO).checked_add(interval);
                *sum = Some(total.ok_or_else(|| datetime_range("interval"))?);
                *count += 1;
            }
            Accumulator::Floats(moments) => moments.add(float(&arguments[0])?)?,
            Accumulator::Variance(variance) => variance.add(&to_numeric(&arguments[0])?),
            Accumulator::Pairs(pairs) => {
                let (y, x) = (float(&arguments[0])?, float(&arguments[1])?);
                pairs.add(x, y)?;
            }
            Accumulator::Single(found) => {
                let next = &arguments[0];
                let combined = match found {
                    None => next.clone(),
                    Some(found) => combine(name, found, next, types)?,
                };
                *found = Some(combined);
            }
            Accumulator::Text(joined) => {
                if arguments[0].is_null() {
                    return Ok(0);
                }
                let part = |datum: &Datum| -> Result<Vec<u8>, SqlError> {
                    Ok(match datum {
                        Datum::Null => Vec::new(),
                        Datum::Bytea(_) => bytes(datum)?.to_vec(),
                        datum => text(datum)?.as_bytes().to_vec(),
                    })
                };
                let next = part(&arguments[0])?;
                let before = joined.as_ref().map_or(0, Vec::len);
                evaluator.run.budget.check_value(before + next.len())?;
                match joined {
                    None => *joined = Some(next),
                    Some(joined) => {
                        joined.extend(part(&arguments[1])?);
                        joined.extend(next);
                    }
                }
                return Ok(joined.as_ref().map_or(0, Vec::len) - before);
            }
            Accumulator::Values(values) => {
                let value =
                    collected_value(name, values.is_empty(), arguments, types, environment)?;
                let bytes = datum_bytes(&value);
                values.push(value);
                return Ok(bytes);
            }
        }
        Ok(0)
    }

    /// Returns the result. `direct` has the arguments before `WITHIN GROUP`.
    pub(crate) fn finish(
        self,
        direct: &[Datum],
        types: &CallTypes,
        evaluator: &Evaluator<'_>,
    ) -> Outcome {
        let invocation = Invocation {
            evaluator,
            name: self.function.name,
            types,
        };
        let bytes = match &self.accumulator {
            Accumulator::Text(Some(joined)) => joined.len(),
            Accumulator::Values(values) => row_bytes(values),
            _ => self.sum_bytes(),
        };
        evaluator.count_read(bytes)?;
        evaluator.run.budget.reserve_scratch(bytes)?;
        invocation.run(
            direct,
            || self.into_result(direct, types),
            std::slice::from_ref,
        )
    }

    fn into_result(self, direct: &[Datum], types: &CallTypes) -> Outcome {
        let name = self.function.name;
        let is_sample = !name.ends_with("_pop");
        match self.accumulator {
            Accumulator::Count(count) => Ok(Datum::Int8(count)),
            Accumulator::IntegerSum(sum) => Ok(sum.map_or(Datum::Null, Datum::Int8)),
            Accumulator::NumericSum(Some(sum), count) if name == "avg" => {
                quotient(sum.divide(&Numeric::from(count)))
            }
            Accumulator::NumericSum(sum, _) => Ok(sum.map_or(Datum::Null, Datum::Numeric)),
            #[expect(clippy::cast_possible_truncation, reason = "the sum was rounded")]
            Accumulator::FloatSum(sum) => Ok(match sum {
                None => Datum::Null,
                Some(sum) if types.result == SqlType::Float4 => Datum::Float4(sum as f32),
                Some(sum) => Datum::Float8(sum),
            }),
            #[expect(
                clippy::cast_precision_loss,
                reason = "PostgreSQL calculates like this"
            )]
            Accumulator::Interval(Some(sum), count) if name == "avg" => {
                super::operator::interval(sum.scale(|part| part / count as f64))
            }
            Accumulator::Interval(sum, _) => Ok(sum.map_or(Datum::Null, Datum::Interval)),
            Accumulator::Floats(moments) => Ok(finish_floats(name, moments, is_sample)),
            Accumulator::Variance(variance) => variance
                .finish(is_sample, name.starts_with("std"))
                .map_or(Ok(Datum::Null), numeric),
            Accumulator::Pairs(pairs) => Ok(finish_pairs(name, &pairs)),
            Accumulator::Single(found) => Ok(found.unwrap_or(Datum::Null)),
            Accumulator::Text(None) => Ok(Datum::Null),
            Accumulator::Text(Some(joined)) if types.result == SqlType::Bytea => {
                Ok(Datum::Bytea(joined.into()))
            }
            Accumulator::Text(Some(joined)) => {
                let joined = String::from_utf8(joined);
                text_datum(joined.map_err(|_| unexpected(&Datum::Null))?)
            }
            Accumulator::Values(values) if values.is_empty() => match direct {
                [fraction @ Datum::Float8(_)] => percentile(name, &values, fraction),
                _ => Ok(Datum::Null),
            },
            Accumulator::Values(values) => finish_values(name, &values, direct, types),
        }
    }
}

fn finish_floats(name: &str, moments: Moments, is_sample: bool) -> Datum {
    if moments.count == 0.0 || name != "avg" && is_sample && moments.count <= 1.0 {
        return Datum::Null;
    }
    let variance = moments.squares / (moments.count - f64::from(u8::from(is_sample)));
    Datum::Float8(match name {
        "avg" => moments.sum / moments.count,
        name if name.starts_with("std") => variance.sqrt(),
        _ => variance,
    })
}

fn finish_pairs(name: &str, pairs: &Pairs) -> Datum {
    let count = pairs.x.count;
    match name {
        "covar_pop" if count > 0.0 => Datum::Float8(pairs.products / count),
        "covar_samp" if count > 1.0 => Datum::Float8(pairs.products / (count - 1.0)),
        "corr" if count > 0.0 && pairs.x.squares != 0.0 && pairs.y.squares != 0.0 => {
            Datum::Float8(pairs.products / (pairs.x.squares * pairs.y.squares).sqrt())
        }
        _ => Datum::Null,
    }
}

fn finish_values(name: &str, values: &[Datum], direct: &[Datum], types: &CallTypes) -> Outcome {
    match name {
        "array_agg" if types.arguments[0].element().is_some() => array::stack(values),
        "array_agg" => array::build(values.to_vec()),
        "json_agg" => json::aggregate_array(values, false),
        "jsonb_agg" => json::aggregate_array(values, true),
        "json_object_agg" => {
            let entries = values.iter().map(text).collect::<Result<Vec<_>, _>>()?;
            text_datum(format!("{{ {} }}", entries.join(", ")))
        }
        "jsonb_object_agg" => {
            let entries = values.iter().map(|entry| match entry {
                Datum::Record(entry) => match &**entry {
                    [Datum::Text(key), Datum::Jsonb(value)] => Ok((key.clone(), (**value).clone())),
                    _ => Err(unexpected(&Datum::Null)),
                },
                other => Err(unexpected(other)),
            });
            let object = json::new_object(entries.collect::<Result<_, _>>()?)?;
            Ok(Datum::Jsonb(Arc::new(object)))
        }
        "mode" => {
            let mut best = (0, &values[0]);
            let mut start = 0;
            for index in 1..=values.len() {
                if values.get(index) != Some(&values[start]) {
                    if index - start > best.0 {
                        best = (index - start, &values[start]);
                    }
                    start = index;
                }
            }
            Ok(best.1.clone())
        }
        _ => match direct.first() {
            Some(Datum::Array(fractions)) => {
                let results = fractions.try_map(|fraction| percentile(name, values, fraction))?;
                Ok(Datum::Array(Arc::new(results)))
            }
            Some(fraction) => percentile(name, values, fraction),
            None => Ok(Datum::Null),
        },
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "PostgreSQL calculates like this"
)]
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "it is an index"
)]
fn percentile(name: &str, values: &[Datum], fraction: &Datum) -> Outcome {
    if fraction.is_null() {
        return Ok(Datum::Null);
    }
    let fraction = float(fraction)?;
    if !(0.0..=1.0).contains(&fraction) {
        let message = format!("percentile value {fraction} is not between 0 and 1");
        return Err(SqlError::new(SqlState::NUMERIC_RANGE, message));
    }
    if values.is_empty() {
        return Ok(Datum::Null);
    }
    let count = values.len() as f64;
    if name == "percentile_disc" {
        let position = (count * fraction).ceil().max(1.0) as usize;
        return Ok(values[position - 1].clone());
    }
    let position = fraction * (count - 1.0);
    let (first, second) = (position.floor() as usize, position.ceil() as usize);
    if first == second {
        return Ok(values[first].clone());
    }
    let share = position - first as f64;
    match (&values[first], &values[second]) {
        (Datum::Interval(low), Datum::Interval(high)) => {
            let difference = high
                .subtract(*low)
                .and_then(|difference| difference.scale(|part| part * share));
            super::operator::interval(difference.and_then(|difference| low.checked_add(difference)))
        }
        (low, high) => {
            let (low, high) = (float(low)?, float(high)?);
            Ok(Datum::Float8(low + share * (high - low)))
        }
    }
}
