//! Expressions over the columns of a [`Relation`](super::Relation).

use std::sync::Arc;

use pyralog_types::{ColumnType, Datum};

use super::Unsupported;
use super::kind::{DECIMAL_DIGITS_MAX, Kind};
use super::row_expression::RowExpression;
use crate::expression::{Call, Comparison, Expression, Operator};

/// Maximum number of elements of an `IN` list that becomes a chain of comparisons. Too low: short
/// lists are slow. Too high: long lists are slow.
const LIST_LENGTH_MAX: usize = 16;

/// Microseconds of a day.
const DAY_MICROS: i64 = 86_400_000_000;

/// Expression with the kind of its values.
#[derive(Clone, Debug)]
pub struct Scalar {
    /// Kind of the values.
    pub kind: Kind,
    /// Operation.
    pub operation: Operation,
}

/// Operation of a [`Scalar`].
#[derive(Clone, Debug)]
pub enum Operation {
    /// Column.
    Column(usize),
    /// Value of the kind, or NULL.
    Constant(Datum),
    /// Comparison of two values whose representations can be compared; decimals can have different
    /// scales.
    Compare(Comparison, Box<[Scalar; 2]>),
    /// `AND`. An operand is evaluated only for rows for which no earlier one is false.
    And(Vec<Scalar>),
    /// `OR`. An operand is evaluated only for rows for which no earlier one is true.
    Or(Vec<Scalar>),
    /// `NOT`
    Not(Box<Scalar>),
    /// `IS NULL`
    IsNull(Box<Scalar>),
    /// `IS TRUE` or `IS FALSE`
    IsBool(Box<Scalar>, bool),
    /// Sum, difference or product of integers of one kind, or of decimals, without overflow.
    Arithmetic(Arithmetic, Box<[Scalar; 2]>),
    /// The same value as another kind: a wider integer, a decimal with a larger scale, or the
    /// midnight of a date. A value that does not fit is an error.
    Convert(Box<Scalar>),
    /// `CASE`, with a condition for each result. A result is evaluated only for its rows.
    Case(Vec<(Scalar, Scalar)>, Box<Scalar>),
    /// `LIKE`, with a pattern in which nothing is escaped.
    Like(Box<Scalar>, Arc<str>),
    /// Expression of the row engine with its arguments.
    Row(Arc<RowExpression>, Vec<Scalar>),
}

/// Arithmetic operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arithmetic {
    /// `+`
    Add,
    /// `-`
    Subtract,
    /// `*`
    Multiply,
}

impl Scalar {
    pub(crate) fn column(index: usize, kind: Kind) -> Self {
        Self {
            kind,
            operation: Operation::Column(index),
        }
    }

    pub(super) fn constant(datum: Datum, kind: Kind) -> Self {
        Self {
            kind,
            operation: Operation::Constant(datum),
        }
    }

    pub(super) fn bool(operation: Operation) -> Self {
        Self {
            kind: Kind::Bool,
            operation,
        }
    }

    pub(super) fn is_null_constant(&self) -> bool {
        matches!(self.operation, Operation::Constant(Datum::Null))
    }

    /// Returns the value as another kind.
    pub(super) fn convert(self, kind: Kind) -> Self {
        if self.kind == kind {
            return self;
        }
        if self.is_null_constant() {
            return Self { kind, ..self };
        }
        Self {
            kind,
            operation: Operation::Convert(Box::new(self)),
        }
    }

    /// Creates an expression of columns with these kinds.
    pub(super) fn new(expression: &Expression, columns: &[Kind]) -> Result<Self, Unsupported> {
        if let Some(native) = native(expression, columns)? {
            return Ok(native);
        }
        RowExpression::call(expression, columns, None)
    }
}

/// Creates an expression without the row engine; `None` if that is impossible.
fn native(expression: &Expression, columns: &[Kind]) -> Result<Option<Scalar>, Unsupported> {
    let all = |parts: &[Expression]| {
        let parts = parts.iter().map(|part| Scalar::new(part, columns));
        parts.collect::<Result<Vec<_>, _>>()
    };
    let one = |part: &Expression| Scalar::new(part, columns).map(Box::new);
    Ok(Some(match expression {
        Expression::Column(index) => Scalar::column(*index, columns[*index].clone()),
        Expression::Constant(Datum::Null) => Scalar::constant(Datum::Null, Kind::Bool),
        Expression::Constant(datum) => {
            let kind = Kind::of_datum(datum).ok_or(Unsupported("constant"))?;
            Scalar::constant(datum.clone(), kind)
        }
        Expression::And(parts) => Scalar::bool(Operation::And(all(parts)?)),
        Expression::Or(parts) => Scalar::bool(Operation::Or(all(parts)?)),
        Expression::Not(part) => Scalar::bool(Operation::Not(one(part)?)),
        Expression::IsNull(part) => Scalar::bool(Operation::IsNull(one(part)?)),
        Expression::IsBool(part, is) => Scalar::bool(Operation::IsBool(one(part)?, *is)),
        Expression::Compare(comparison, operands) => {
            let operands = [one(&operands[0])?, one(&operands[1])?];
            return Ok(compare(*comparison, operands.map(|operand| *operand)));
        }
        Expression::Case(branches, otherwise) => {
            let mut conditions = Vec::new();
            let mut results = Vec::new();
            for (condition, result) in branches {
                conditions.push(Scalar::new(condition, columns)?);
                results.push(Scalar::new(result, columns)?);
            }
            results.push(Scalar::new(otherwise, columns)?);
            return Ok(case(conditions, results));
        }
        Expression::Let(parts) if parts[0].is_leaf() => {
            let mut inner = parts[1].clone();
            replace_operand(&mut inner, &parts[0]);
            return native(&inner, columns);
        }
        Expression::Call(call) => return native_call(call, columns),
        Expression::Quantified(quantified) => {
            let (Expression::Constant(Datum::Array(array)), Operator::Compare(comparison)) =
                (&quantified.array, &quantified.operator)
            else {
                return Ok(None);
            };
            let elements = array.elements();
            if elements.is_empty() || elements.len() > LIST_LENGTH_MAX {
                return Ok(None);
            }
            let left = one(&quantified.left)?;
            if !matches!(left.operation, Operation::Column(_)) {
                return Ok(None);
            }
            let tests = elements.iter().map(|element| {
                let kind = Kind::of_datum(element)?;
                compare(
                    *comparison,
                    [(*left).clone(), Scalar::constant(element.clone(), kind)],
                )
            });
            let Some(tests) = tests.collect() else {
                return Ok(None);
            };
            Scalar::bool(if quantified.is_all {
                Operation::And(tests)
            } else {
                Operation::Or(tests)
            })
        }
        _ => return Ok(None),
    }))
}

fn compare(comparison: Comparison, mut operands: [Scalar; 2]) -> Option<Scalar> {
    // A date compared with a timestamp is that timestamp's day, if it is a midnight.
    for index in [0, 1] {
        let (Operation::Convert(date), Operation::Constant(Datum::Timestamp(time))) =
            (&operands[index].operation, &operands[1 - index].operation)
        else {
            continue;
        };
        if date.kind != Kind::Date || !time.is_finite() || time.get() % DAY_MICROS != 0 {
            continue;
        }
        let day = i32::try_from(time.get() / DAY_MICROS).ok();
        let Some(day) = day.and_then(pyralog_types::Date::new) else {
            continue;
        };
        let date = (**date).clone();
        operands[index] = date;
        operands[1 - index] = Scalar::constant(Datum::Date(day), Kind::Date);
        break;
    }
    operands[0]
        .kind
        .compares_with(&operands[1].kind)
        .then(|| Scalar::bool(Operation::Compare(comparison, Box::new(operands))))
}

pub(super) fn case(conditions: Vec<Scalar>, results: Vec<Scalar>) -> Option<Scalar> {
    let kinds = results.iter().filter(|result| !result.is_null_constant());
    let mut kinds = kinds.map(|result| result.kind.clone());
    let first = kinds.next().unwrap_or(Kind::Bool);
    let kind = kinds.try_fold(first, |kind, other| kind.union(&other))?;
    let mut results = results.into_iter().map(|result| Scalar {
        kind: kind.clone(),
        ..result
    });
    let branches = conditions.into_iter().zip(results.by_ref()).collect();
    let otherwise = Box::new(results.next()?);
    Some(Scalar {
        operation: Operation::Case(branches, otherwise),
        kind,
    })
}

/// Replaces the operand of an enclosing `Let`.
fn replace_operand(expression: &mut Expression, value: &Expression) {
    match expression {
        Expression::Operand => *expression = value.clone(),
        // The second part has an operand of its own.
        Expression::Let(parts) => replace_operand(&mut parts[0], value),
        _ => {
            let replaced = expression.try_for_each_part_mut(&mut |part| {
                replace_operand(part, value);
                Ok(())
            });
            replaced.expect("the visit returns no errors");
        }
    }
}

fn native_call(call: &Call, columns: &[Kind]) -> Result<Option<Scalar>, Unsupported> {
    let arithmetic = match call.function.name {
        "+" => Some(Arithmetic::Add),
        "-" => Some(Arithmetic::Subtract),
        "*" => Some(Arithmetic::Multiply),
        _ => None,
    };
    match (call.function.name, call.arguments.as_slice()) {
        (_, [one, two]) if let Some(operator) = arithmetic => {
            let operands = [Scalar::new(one, columns)?, Scalar::new(two, columns)?];
            let kind = match (&operands[0].kind, &operands[1].kind) {
                (Kind::Int2, Kind::Int2) => Kind::Int2,
                (Kind::Int4, Kind::Int4) => Kind::Int4,
                (Kind::Int8, Kind::Int8) => Kind::Int8,
                (
                    Kind::Decimal { precision, scale },
                    Kind::Decimal {
                        precision: other_precision,
                        scale: other_scale,
                    },
                ) => {
                    let (precision, scale) = if operator == Arithmetic::Multiply {
                        (precision + other_precision, scale + other_scale)
                    } else {
                        let integer = (precision - scale).max(other_precision - other_scale);
                        let scale = *scale.max(other_scale);
                        (integer + scale + 1, scale)
                    };
                    if scale > DECIMAL_DIGITS_MAX {
                        return Ok(None);
                    }
                    Kind::Decimal {
                        precision: precision.min(DECIMAL_DIGITS_MAX),
                        scale,
                    }
                }
                _ => return Ok(None),
            };
            Ok(Some(Scalar {
                kind,
                operation: Operation::Arithmetic(operator, Box::new(operands)),
            }))
        }
        ("cast", [value]) => {
            let value = Scalar::new(value, columns)?;
            let target = Kind::of_result(&call.types.result, call.types.modifier);
            let kind = match (&value.kind, target) {
                (Kind::Int2, Some(kind @ (Kind::Int4 | Kind::Int8)))
                | (Kind::Int4, Some(kind @ Kind::Int8))
                | (Kind::Date, Some(kind @ Kind::Timestamp)) => kind,
                (kind, Some(Kind::Cell(ColumnType::Numeric(None)))) => match kind {
                    Kind::Int2 => decimal(5),
                    Kind::Int4 => decimal(10),
                    Kind::Int8 => decimal(19),
                    _ => return Ok(None),
                },
                _ => return Ok(None),
            };
            Ok(Some(value.convert(kind)))
        }
        ("~~" | "!~~", [text, Expression::Constant(Datum::Text(pattern))]) => {
            let text = Scalar::new(text, columns)?;
            if text.kind != Kind::Text || pattern.contains('\\') {
                return Ok(None);
            }
            let pattern = Arc::from(&**pattern);
            let like = Scalar::bool(Operation::Like(Box::new(text), pattern));
            Ok(Some(if call.function.name == "~~" {
                like
            } else {
                Scalar::bool(Operation::Not(Box::new(like)))
            }))
        }
        // Parts of a date without fraction are integers.
        ("extract", [Expression::Constant(Datum::Text(part)), _])
            if matches!(
                &**part,
                "year" | "month" | "day" | "hour" | "minute" | "quarter" | "week" | "dow" | "doy"
            ) =>
        {
            let call = Expression::Call(Box::new(call.clone()));
            RowExpression::call(&call, columns, Some(decimal(10))).map(Some)
        }
        _ => Ok(None),
    }
}

fn decimal(precision: u8) -> Kind {
    Kind::Decimal {
        precision,
        scale: 0,
    }
}
