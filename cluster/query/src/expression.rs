//! Expressions over batches.
//!
//! They follow the row engine: an operand that it does not evaluate for a row is not evaluated here
//! either, so an error appears only where the row engine can find one, too.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, BooleanBufferBuilder, RecordBatch,
    Scalar as ArrowScalar, UInt32Array, new_null_array,
};
use arrow::compute::kernels::{cmp, interleave::interleave, numeric, take::take};
use arrow::compute::{and_kleene, filter, is_null, not, or_kleene};
use arrow::datatypes::{DataType, Decimal128Type, Int16Type, Int32Type, Int64Type, Schema};
use datafusion_common::Result;
use datafusion_expr::ColumnarValue;
use datafusion_physical_expr::PhysicalExpr;
use datafusion_physical_expr::expressions::Column;
use pyralog_sql::columnar::{Arithmetic, DECIMAL_DIGITS_MAX, Kind, Operation, Scalar};
use pyralog_sql::expression::Comparison;
use pyralog_types::Datum;
use pyralog_types::size::datum_bytes;

use crate::budget::Budget;
use crate::decimal::{checked_decimals, decimals, scaled};
use crate::error::Failure;
use crate::like::{LikePattern, PATTERN_BYTES_MAX};
use crate::values::{Builder, data_type, datum, repeat};

type Outcome = Result<ArrayRef, Failure>;

/// Expression as DataFusion sees it. Its columns are those of the children.
pub(crate) struct Computed {
    scalar: Scalar,
    children: Vec<Arc<dyn PhysicalExpr>>,
    budget: Budget,
}

/// Maximum size of the values of an expression in a batch. Too low: queries with long texts run in the
/// row engine. Too high: a few of them take the memory of the node.
const ARRAY_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Digits of the integer types.
const INT2_DIGITS: u8 = 5;
const INT4_DIGITS: u8 = 10;
const INT8_DIGITS: u8 = 19;

impl Computed {
    /// Creates an expression over the columns of a schema.
    pub(crate) fn physical(
        mut scalar: Scalar,
        schema: &Schema,
        budget: &Budget,
    ) -> Arc<dyn PhysicalExpr> {
        if let Operation::Column(column) = scalar.operation {
            return to_column(column, schema);
        }
        let mut used = Vec::new();
        for_each_column(&mut scalar, &mut |column| {
            let known = used.iter().position(|known| known == column);
            *column = known.unwrap_or_else(|| {
                used.push(*column);
                used.len() - 1
            });
        });
        let children = used.iter().map(|column| to_column(*column, schema));
        let children = children.collect();
        let budget = budget.clone();
        Arc::new(Self {
            scalar,
            children,
            budget,
        })
    }
}

/// Returns a column as DataFusion sees it.
pub(crate) fn to_column(column: usize, schema: &Schema) -> Arc<dyn PhysicalExpr> {
    Arc::new(Column::new(schema.field(column).name(), column))
}

/// Passes the index of each column to `visit`, which can change it.
pub(crate) fn for_each_column(scalar: &mut Scalar, visit: &mut dyn FnMut(&mut usize)) {
    match &mut scalar.operation {
        Operation::Column(column) => visit(column),
        Operation::Constant(_) => {}
        Operation::Compare(_, parts) | Operation::Arithmetic(_, parts) => {
            for part in parts.iter_mut() {
                for_each_column(part, visit);
            }
        }
        Operation::And(parts) | Operation::Or(parts) | Operation::Row(_, parts) => {
            for part in parts.iter_mut() {
                for_each_column(part, visit);
            }
        }
        Operation::Not(part)
        | Operation::IsNull(part)
        | Operation::IsBool(part, _)
        | Operation::Convert(part)
        | Operation::Like(part, _) => for_each_column(part, visit),
        Operation::Case(branches, otherwise) => {
            for (condition, result) in branches {
                for_each_column(condition, visit);
                for_each_column(result, visit);
            }
            for_each_column(otherwise, visit);
        }
    }
}

impl fmt::Debug for Computed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.scalar.operation)
    }
}

impl fmt::Display for Computed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("computed")
    }
}

impl PartialEq for Computed {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Computed {}

impl Hash for Computed {
    fn hash<H: Hasher>(&self, state: &mut H) {
        std::ptr::from_ref(self).hash(state);
    }
}

impl PhysicalExpr for Computed {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(data_type(&self.scalar.kind))
    }

    fn nullable(&self, _: &Schema) -> Result<bool> {
        Ok(true)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        self.budget.check()?;
        let length = batch.num_rows();
        let columns = self.children.iter();
        let columns = columns.map(|child| child.evaluate(batch)?.into_array(length));
        let columns = Columns {
            arrays: columns.collect::<Result<_>>()?,
            length,
            budget: self.budget.clone(),
        };
        Ok(ColumnarValue::Array(columns.evaluate(&self.scalar)?))
    }

    fn children(&self) -> Vec<&Arc<dyn PhysicalExpr>> {
        self.children.iter().collect()
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn PhysicalExpr>>,
    ) -> Result<Arc<dyn PhysicalExpr>> {
        Ok(Arc::new(Self {
            scalar: self.scalar.clone(),
            children,
            budget: self.budget.clone(),
        }))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("computed")
    }
}

/// Columns of a batch.
struct Columns {
    arrays: Vec<ArrayRef>,
    length: usize,
    budget: Budget,
}

/// Operand of an operation: a column, or one value for all rows.
pub(crate) enum Operand {
    Array(ArrayRef),
    Constant(ArrowScalar<ArrayRef>),
}

impl arrow::array::Datum for Operand {
    fn get(&self) -> (&dyn Array, bool) {
        match self {
            Self::Array(array) => (&**array, false),
            Self::Constant(scalar) => scalar.get(),
        }
    }
}

impl Columns {
    fn evaluate(&self, scalar: &Scalar) -> Outcome {
        Ok(match &scalar.operation {
            Operation::Column(column) => Arc::clone(&self.arrays[*column]),
            Operation::Constant(datum) => {
                if datum_bytes(datum).saturating_mul(self.length) > ARRAY_BYTES_MAX {
                    return Err(Failure::Unsupported);
                }
                self.budget
                    .track(repeat(datum, &scalar.kind, self.length)?)?
            }
            Operation::Compare(comparison, operands) => {
                Arc::new(self.compare(*comparison, operands)?)
            }
            Operation::And(operands) => Arc::new(self.logic(operands, false)?),
            Operation::Or(operands) => Arc::new(self.logic(operands, true)?),
            Operation::Not(operand) => Arc::new(not(&self.bool(operand)?)?),
            Operation::IsNull(operand) => Arc::new(is_null(&*self.evaluate(operand)?)?),
            Operation::IsBool(operand, expected) => {
                let values = self.bool(operand)?;
                let values = values.iter().map(|value| Some(value == Some(*expected)));
                Arc::new(values.collect::<BooleanArray>())
            }
            Operation::Arithmetic(operator, operands) => {
                self.arithmetic(*operator, operands, &scalar.kind)?
            }
            Operation::Convert(operand) => {
                convert(&self.evaluate(operand)?, &operand.kind, &scalar.kind)?
            }
            Operation::Case(branches, otherwise) => self.case(branches, otherwise, &scalar.kind)?,
            Operation::Like(operand, pattern) => {
                if pattern.len() > PATTERN_BYTES_MAX {
                    return Err(Failure::Unsupported);
                }
                let pattern = LikePattern::new(pattern);
                let values = self.evaluate(operand)?;
                let values = values.as_string_view();
                let matches = values.iter().map(|text| {
                    self.budget.check()?;
                    match text {
                        Some(text) if pattern.is_slow_for(text) => Err(Failure::Unsupported),
                        _ => Ok(text.map(|text| pattern.matches(text))),
                    }
                });
                Arc::new(matches.collect::<Result<BooleanArray, Failure>>()?)
            }
            Operation::Row(expression, arguments) => {
                let arrays = arguments.iter().map(|argument| self.evaluate(argument));
                let arrays = arrays.collect::<Result<Vec<_>, _>>()?;
                let evaluator = self.budget.row_evaluator();
                let mut builder = Builder::new(&scalar.kind, self.length);
                let mut row = vec![Datum::Null; arguments.len()];
                let mut bytes = 0;
                for index in 0..self.length {
                    self.budget.check()?;
                    for ((value, array), argument) in row.iter_mut().zip(&arrays).zip(arguments) {
                        *value = datum(&**array, index, &argument.kind)?;
                    }
                    let value = expression.evaluate(&row, &evaluator)?;
                    bytes += datum_bytes(&value);
                    if bytes > ARRAY_BYTES_MAX {
                        return Err(Failure::Unsupported);
                    }
                    builder.push(&value)?;
                }
                self.budget.track(builder.finish())?
            }
        })
    }

    fn bool(&self, scalar: &Scalar) -> Result<BooleanArray, Failure> {
        Ok(self.evaluate(scalar)?.as_boolean().clone())
    }

    fn operand(&self, scalar: &Scalar, kind: &Kind) -> Result<Operand, Failure> {
        let value = |length: usize| match &scalar.operation {
            Operation::Constant(datum) => repeat(datum, &scalar.kind, length),
            _ => self.evaluate(scalar),
        };
        let array = convert(&value(1)?, &scalar.kind, kind)?;
        Ok(match scalar.operation {
            Operation::Constant(_) => Operand::Constant(ArrowScalar::new(array)),
            _ => Operand::Array(array),
        })
    }

    fn compare(
        &self,
        comparison: Comparison,
        operands: &[Scalar; 2],
    ) -> Result<BooleanArray, Failure> {
        let [one, two] = operands;
        let common = match (&one.kind, &two.kind) {
            (Kind::Decimal { scale, .. }, Kind::Decimal { scale: other, .. }) => Kind::Decimal {
                precision: 38,
                scale: *scale.max(other),
            },
            (kind, _) => kind.clone(),
        };
        let (one, two) = (self.operand(one, &common)?, self.operand(two, &common)?);
        let result = match comparison {
            Comparison::Equal => cmp::eq(&one, &two),
            Comparison::NotEqual => cmp::neq(&one, &two),
            Comparison::Less => cmp::lt(&one, &two),
            Comparison::LessOrEqual => cmp::lt_eq(&one, &two),
            Comparison::Greater => cmp::gt(&one, &two),
            Comparison::GreaterOrEqual => cmp::gt_eq(&one, &two),
        }?;
        if result.len() == self.length {
            return Ok(result);
        }
        // Both are constants.
        let value = result.is_valid(0).then(|| result.value(0));
        Ok(vec![value; self.length].into())
    }

    /// Returns the rows at some positions.
    fn select(&self, selection: &BooleanArray) -> Result<Self, Failure> {
        let arrays = self.arrays.iter().map(|array| filter(array, selection));
        Ok(Self {
            arrays: arrays.collect::<Result<_, _>>()?,
            length: selection.true_count(),
            budget: self.budget.clone(),
        })
    }

    /// Evaluates `AND` or `OR`. An operand is evaluated for the rows that the earlier ones have not
    /// decided.
    fn logic(&self, operands: &[Scalar], decisive: bool) -> Result<BooleanArray, Failure> {
        let Some((first, rest)) = operands.split_first() else {
            return Ok(vec![Some(!decisive); self.length].into());
        };
        let mut result = self.bool(first)?;
        for operand in rest {
            let open = undecided(&result, decisive);
            let open_count = open.true_count();
            if open_count == 0 {
                break;
            }
            let next = if open_count == self.length
                || !can_fail(operand) && open_count * 4 > self.length
            {
                self.bool(operand)?
            } else {
                let values = self.select(&open)?.bool(operand)?;
                scatter(&open, &values)
            };
            result = if decisive {
                or_kleene(&result, &next)?
            } else {
                and_kleene(&result, &next)?
            };
        }
        Ok(result)
    }

    fn arithmetic(&self, operator: Arithmetic, operands: &[Scalar; 2], kind: &Kind) -> Outcome {
        let [one, two] = operands;
        let Kind::Decimal { precision, scale } = kind else {
            let (one, two) = (self.operand(one, kind)?, self.operand(two, kind)?);
            let result = match operator {
                Arithmetic::Add => numeric::add(&one, &two),
                Arithmetic::Subtract => numeric::sub(&one, &two),
                Arithmetic::Multiply => numeric::mul(&one, &two),
            }?;
            return Ok(self.spread(result));
        };
        let kind_of = |operand: &Scalar| match operator {
            Arithmetic::Multiply => operand.kind.clone(),
            _ => kind.clone(),
        };
        let (one, two) = (
            self.operand(one, &kind_of(one))?,
            self.operand(two, &kind_of(two))?,
        );
        // With fewer digits than the maximum, the result cannot overflow.
        let result = match (operator, *precision < DECIMAL_DIGITS_MAX) {
            (Arithmetic::Add, true) => decimals(&one, &two, i128::wrapping_add),
            (Arithmetic::Subtract, true) => decimals(&one, &two, i128::wrapping_sub),
            (Arithmetic::Multiply, true) => decimals(&one, &two, i128::wrapping_mul),
            (Arithmetic::Add, false) => checked_decimals(&one, &two, i128::checked_add),
            (Arithmetic::Subtract, false) => checked_decimals(&one, &two, i128::checked_sub),
            (Arithmetic::Multiply, false) => checked_decimals(&one, &two, i128::checked_mul),
        }?;
        let scale = i8::try_from(*scale).map_err(|_| Failure::Unsupported)?;
        let result = result.with_data_type(DataType::Decimal128(38, scale));
        Ok(self.spread(Arc::new(result)))
    }

    /// Repeats the result of an operation on constants.
    fn spread(&self, array: ArrayRef) -> ArrayRef {
        if array.len() == self.length {
            return array;
        }
        let zeros = UInt32Array::from(vec![0; self.length]);
        take(&*array, &zeros, None).expect("there is a first value")
    }

    fn case(&self, branches: &[(Scalar, Scalar)], otherwise: &Scalar, kind: &Kind) -> Outcome {
        // Number of the result for each row, and its position in it.
        let mut open = BooleanArray::from(vec![true; self.length]);
        let mut results = Vec::new();
        let mut places = vec![(0, 0); self.length];
        let mut take_rows = |rows: &BooleanArray, result: &Scalar| -> Result<(), Failure> {
            let values = if rows.true_count() == self.length {
                self.evaluate(result)?
            } else {
                self.select(rows)?.evaluate(result)?
            };
            for (next, row) in rows.values().set_indices().enumerate() {
                places[row] = (results.len(), next);
            }
            results.push(values);
            Ok(())
        };
        for (condition, result) in branches {
            if open.true_count() == 0 {
                break;
            }
            let is_true = if open.true_count() == self.length {
                self.bool(condition)?
            } else {
                scatter(&open, &self.select(&open)?.bool(condition)?)
            };
            let is_true = only_true(&is_true);
            let chosen = arrow::compute::and(&open, &is_true)?;
            open = arrow::compute::and_not(&open, &is_true)?;
            if chosen.true_count() > 0 {
                take_rows(&chosen, result)?;
            }
        }
        if open.true_count() > 0 {
            take_rows(&open, otherwise)?;
        }
        if results.len() == 1 {
            return Ok(results.swap_remove(0));
        }
        if results.is_empty() {
            return Ok(new_null_array(&data_type(kind), 0));
        }
        let arrays: Vec<_> = results.iter().map(|array| &**array).collect();
        Ok(interleave(&arrays, &places)?)
    }
}

/// Returns the rows whose value is not the decisive one.
fn undecided(values: &BooleanArray, decisive: bool) -> BooleanArray {
    let bits = values.values();
    let others = if decisive { !bits } else { bits.clone() };
    let others = match values.nulls() {
        Some(nulls) => &others | &!nulls.inner(),
        None => others,
    };
    BooleanArray::new(others, None)
}

/// Replaces NULL by false.
fn only_true(array: &BooleanArray) -> BooleanArray {
    match array.nulls() {
        None => array.clone(),
        Some(nulls) => BooleanArray::new(array.values() & nulls.inner(), None),
    }
}

/// Places values in the selected rows, and NULL in others.
fn scatter(selection: &BooleanArray, values: &BooleanArray) -> BooleanArray {
    let length = selection.len();
    let mut bits = BooleanBufferBuilder::new(length);
    let mut valid = BooleanBufferBuilder::new(length);
    bits.append_n(length, false);
    valid.append_n(length, false);
    for (next, row) in selection.values().set_indices().enumerate() {
        bits.set_bit(row, values.value(next));
        valid.set_bit(row, values.is_valid(next));
    }
    BooleanArray::new(bits.finish(), Some(valid.finish().into()))
}

/// Reports whether the evaluation can end with an error, or takes long.
pub(crate) fn can_fail(scalar: &Scalar) -> bool {
    match &scalar.operation {
        Operation::Column(_) | Operation::Constant(_) => false,
        Operation::Compare(_, parts) => parts.iter().any(can_fail),
        Operation::And(parts) | Operation::Or(parts) => parts.iter().any(can_fail),
        Operation::Not(part) | Operation::IsNull(part) | Operation::IsBool(part, _) => {
            can_fail(part)
        }
        Operation::Arithmetic(..)
        | Operation::Convert(_)
        | Operation::Case(..)
        | Operation::Like(..)
        | Operation::Row(..) => true,
    }
}

/// Converts an array to another kind.
fn convert(array: &ArrayRef, from: &Kind, to: &Kind) -> Outcome {
    if data_type(from) == data_type(to) && !matches!((from, to), (Kind::Date, Kind::Int4)) {
        return Ok(Arc::clone(array));
    }
    let scale = |kind: &Kind| match kind {
        Kind::Decimal { scale, .. } => *scale,
        _ => 0,
    };
    Ok(match (from, to) {
        (Kind::Int2 | Kind::Int4, Kind::Int4 | Kind::Int8) => {
            arrow::compute::cast(array, &data_type(to))?
        }
        (Kind::Date, Kind::Timestamp) => {
            let days = array.as_primitive::<Int32Type>();
            Arc::new(days.try_unary::<_, Int64Type, Failure>(|day| {
                const DAY_MICROS: i64 = 86_400_000_000;
                match day {
                    i32::MIN => Ok(i64::MIN),
                    i32::MAX => Ok(i64::MAX),
                    day => {
                        let micros = i64::from(day).checked_mul(DAY_MICROS);
                        let time = micros.and_then(pyralog_types::Timestamp::new);
                        time.map(pyralog_types::Timestamp::get)
                            .ok_or(Failure::Unsupported)
                    }
                }
            })?)
        }
        (Kind::Int2, Kind::Decimal { scale, .. }) => {
            scaled::<Int16Type>(array, INT2_DIGITS, *scale, to)?
        }
        (Kind::Int4, Kind::Decimal { scale, .. }) => {
            scaled::<Int32Type>(array, INT4_DIGITS, *scale, to)?
        }
        (Kind::Int8, Kind::Decimal { scale, .. }) => {
            scaled::<Int64Type>(array, INT8_DIGITS, *scale, to)?
        }
        (Kind::Decimal { precision, .. }, Kind::Decimal { .. }) => {
            let digits = scale(to).checked_sub(scale(from));
            let digits = digits.ok_or(Failure::Unsupported)?;
            scaled::<Decimal128Type>(array, *precision, digits, to)?
        }
        (Kind::Decimal { scale: 0, .. }, Kind::Int8) => {
            let numbers = array.as_primitive::<Decimal128Type>();
            let narrow = |number| i64::try_from(number).map_err(|_| Failure::Unsupported);
            Arc::new(numbers.try_unary::<_, Int64Type, Failure>(narrow)?)
        }
        _ => return Err(Failure::Unsupported),
    })
}
