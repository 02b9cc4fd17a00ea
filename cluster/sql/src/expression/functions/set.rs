//! Functions that return several rows.

use pyralog_types::size::{numeric_bytes, row_bytes};
use pyralog_types::{Datum, Interval, Numeric, SqlError, Timestamp};

use super::{bool, integer, json, regex, unexpected};
use crate::expression::convert::integer as to_integer;
use crate::expression::evaluate::{Evaluator, Invocation};
use crate::query::Reservation;
use crate::sql_type::SqlType;

/// Function that returns several rows. A row with several columns is a [`Datum::Record`].
#[derive(Clone, Copy, Debug)]
pub(crate) struct SetFunction {
    pub(crate) name: &'static str,
    /// Set if there are no rows when an argument is NULL.
    pub(crate) is_strict: bool,
}

/// Rows of a function that are not taken yet.
#[derive(Debug)]
pub(crate) enum SetRows {
    Values {
        rows: std::vec::IntoIter<Datum>,
        _memory: Reservation,
    },
    Integers {
        next: Option<i64>,
        stop: i64,
        step: i64,
        sql_type: SqlType,
    },
    Numerics {
        next: Numeric,
        stop: Numeric,
        step: Numeric,
    },
    Times {
        next: Option<Timestamp>,
        stop: Timestamp,
        step: Interval,
        /// Set with the zone in which days are added.
        zone: Option<pyralog_types::TimeZone>,
    },
}

impl SetFunction {
    /// Calls the function.
    pub(crate) fn call(
        self,
        invocation: &Invocation<'_>,
        arguments: &[Datum],
    ) -> Result<SetRows, SqlError> {
        if self.is_strict && arguments.iter().any(Datum::is_null) {
            return SetRows::new(Vec::new(), invocation.evaluator);
        }
        let rows = match self.name {
            "generate_series" => return series(invocation, arguments),
            "generate_subscripts" => subscripts(arguments)?,
            "unnest" => match &arguments[0] {
                Datum::Array(array) => array.elements().to_vec(),
                other => return Err(unexpected(other)),
            },
            "_pg_expandarray" => match &arguments[0] {
                Datum::Array(array) => {
                    let elements = (1..).zip(array.elements());
                    let pair = |(number, element): (i32, &Datum)| {
                        Datum::Record([element.clone(), Datum::Int4(number)].into())
                    };
                    elements.map(pair).collect()
                }
                other => return Err(unexpected(other)),
            },
            "regexp_matches" => regex::all_matches(invocation, arguments)?,
            "regexp_split_to_table" => regex::split(invocation, arguments)?,
            "string_to_table" => super::text::split_string(arguments)?.unwrap_or_default(),
            "pg_get_keywords" => keywords()?,
            name if name.starts_with("json") => json::elements(name, &arguments[0])?,
            name => {
                let environment = invocation.evaluator.environment;
                match environment.system.call(name, arguments, environment)? {
                    Datum::Array(array) => array.elements().to_vec(),
                    Datum::Null => Vec::new(),
                    other => return Err(unexpected(&other)),
                }
            }
        };
        SetRows::new(rows, invocation.evaluator)
    }
}

fn keywords() -> Result<Vec<Datum>, SqlError> {
    let describe = |category: char| match category {
        'U' => "unreserved",
        'C' => "unreserved (cannot be function or type name)",
        'T' => "reserved (can be function or type name)",
        _ => "reserved",
    };
    let keywords = pyralog_parser::keywords().map(|(word, category, is_bare)| {
        let bare = if is_bare {
            "can be bare label"
        } else {
            "requires AS"
        };
        let texts = [word, &*category.to_string(), describe(category), bare].map(super::text_datum);
        let [word, category, description, bare] = texts;
        let row = [word?, category?, Datum::Bool(is_bare), description?, bare?];
        Ok(Datum::Record(row.into()))
    });
    keywords.collect()
}

fn zero_step() -> SqlError {
    SqlError::parameter("step size cannot equal zero")
}

#[expect(
    clippy::similar_names,
    reason = "PostgreSQL calls them start, stop and step"
)]
fn series(invocation: &Invocation<'_>, arguments: &[Datum]) -> Result<SetRows, SqlError> {
    Ok(match arguments {
        [Datum::Numeric(start), Datum::Numeric(stop), rest @ ..] => {
            let step = match rest {
                [Datum::Numeric(step)] => step.clone(),
                _ => Numeric::from(1),
            };
            if step.is_zero() {
                return Err(zero_step());
            }
            for (name, value) in [("start", start), ("stop", stop), ("step size", &step)] {
                if !value.is_finite() {
                    let problem = if *value == Numeric::NAN {
                        "NaN"
                    } else {
                        "infinity"
                    };
                    return Err(SqlError::parameter(format!(
                        "{name} value cannot be {problem}"
                    )));
                }
            }
            SetRows::Numerics {
                next: start.clone(),
                stop: stop.clone(),
                step,
            }
        }
        [start, stop, Datum::Interval(step)] => {
            if *step == Interval::ZERO {
                return Err(zero_step());
            }
            let (start, stop, zone) = match (start, stop) {
                (Datum::Timestamp(start), Datum::Timestamp(stop)) => (*start, *stop, None),
                (Datum::Timestamptz(start), Datum::Timestamptz(stop)) => {
                    let zone = invocation.evaluator.environment.session.time_zone();
                    (*start, *stop, Some(zone.clone()))
                }
                (other, _) => return Err(unexpected(other)),
            };
            SetRows::Times {
                next: Some(start),
                stop,
                step: *step,
                zone,
            }
        }
        [start, stop, rest @ ..] => {
            let step = rest.first().map_or(Ok(1), integer)?;
            if step == 0 {
                return Err(zero_step());
            }
            SetRows::Integers {
                next: Some(integer(start)?),
                stop: integer(stop)?,
                step,
                sql_type: invocation.types.result.clone(),
            }
        }
        _ => return Err(unexpected(&Datum::Null)),
    })
}

fn subscripts(arguments: &[Datum]) -> Result<Vec<Datum>, SqlError> {
    let Datum::Array(array) = &arguments[0] else {
        return Err(unexpected(&arguments[0]));
    };
    let index = usize::try_from(integer(&arguments[1])? - 1).ok();
    let dimension = index.and_then(|index| array.dimensions().get(index));
    let Some(dimension) = dimension else {
        return Ok(Vec::new());
    };
    let end = dimension.lower_bound + dimension.length.cast_signed();
    let mut subscripts: Vec<_> = (dimension.lower_bound..end).map(Datum::Int4).collect();
    if arguments
        .get(2)
        .is_some_and(|reverse| bool(reverse).unwrap_or(false))
    {
        subscripts.reverse();
    }
    Ok(subscripts)
}

impl SetRows {
    /// Keeps computed rows, and reserves their memory.
    pub(crate) fn new(rows: Vec<Datum>, evaluator: &Evaluator<'_>) -> Result<Self, SqlError> {
        Ok(Self::Values {
            _memory: evaluator.run.budget.reserve(row_bytes(&rows))?,
            rows: rows.into_iter(),
        })
    }

    /// Takes the next row.
    pub(crate) fn next(&mut self, evaluator: &Evaluator<'_>) -> Result<Option<Datum>, SqlError> {
        if let Self::Numerics { stop, .. } = self {
            evaluator.count_read(numeric_bytes(stop))?;
        }
        let row = self.advance()?;
        row.iter().try_for_each(|row| evaluator.track(row))?;
        Ok(row)
    }

    fn advance(&mut self) -> Result<Option<Datum>, SqlError> {
        match self {
            Self::Values { rows, .. } => Ok(rows.next()),
            Self::Integers {
                next,
                stop,
                step,
                sql_type,
            } => {
                let is_inside = |next: &i64| {
                    if *step > 0 {
                        next <= stop
                    } else {
                        next >= stop
                    }
                };
                let Some(current) = next.filter(is_inside) else {
                    return Ok(None);
                };
                *next = current.checked_add(*step);
                to_integer(current, sql_type).map(Some)
            }
            Self::Numerics { next, stop, step } => {
                let is_inside = if step.is_negative() {
                    *next >= *stop
                } else {
                    *next <= *stop
                };
                if !is_inside {
                    return Ok(None);
                }
                // An overflow lies beyond each stop.
                let beyond = if step.is_negative() {
                    Numeric::NEGATIVE_INFINITY
                } else {
                    Numeric::INFINITY
                };
                let following = next.add(step).unwrap_or(beyond);
                let current = std::mem::replace(next, following);
                Ok(Some(Datum::Numeric(current)))
            }
            Self::Times {
                next,
                stop,
                step,
                zone,
            } => {
                let is_ascending = *step > Interval::ZERO;
                let is_inside = |next: &Timestamp| {
                    if is_ascending {
                        next <= stop
                    } else {
                        next >= stop
                    }
                };
                let Some(current) = next.filter(is_inside) else {
                    return Ok(None);
                };
                let (following, current) = match zone {
                    Some(zone) => (current.add_in(*step, zone), Datum::Timestamptz(current)),
                    None => (current.checked_add(*step), Datum::Timestamp(current)),
                };
                *next =
                    Some(following.ok_or_else(|| super::operator::datetime_range("timestamp"))?);
                Ok(Some(current))
            }
        }
    }
}
