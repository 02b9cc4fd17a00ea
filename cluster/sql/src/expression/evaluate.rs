//! Evaluation of expressions over a row.

use std::ops::Deref;

use pyralog_types::size::datum_bytes;
use pyralog_types::{Datum, SqlError, SqlState};

use super::signature::Function;
use super::{
    CallTypes, Comparison, Expression, Operator, Quantified, SetCall, SetRows, Subquery,
    SubqueryKind,
};
use crate::query::Run;
use crate::session::Environment;

/// Evaluates expressions of one execution of a query.
#[derive(Clone, Copy)]
pub struct Evaluator<'a> {
    pub(crate) environment: &'a Environment<'a>,
    /// Parameters, limits and intermediate results of the statement.
    pub(crate) run: &'a Run,
    /// Values of the outer row that the query uses.
    pub(crate) outer: &'a [Datum],
    /// Value of the enclosing `Let`.
    pub(crate) operand: &'a Datum,
}

/// Call that a function handles.
pub(crate) struct Invocation<'a> {
    pub(crate) evaluator: &'a Evaluator<'a>,
    pub(crate) name: &'static str,
    pub(crate) types: &'a CallTypes,
}

/// Value that was there before, or a new one.
pub(crate) enum Value<'v> {
    Borrowed(&'v Datum),
    Owned(Datum),
}

impl Deref for Value<'_> {
    type Target = Datum;

    fn deref(&self) -> &Datum {
        match self {
            Self::Borrowed(datum) => datum,
            Self::Owned(datum) => datum,
        }
    }
}

impl Value<'_> {
    fn into_owned(self) -> Datum {
        match self {
            Self::Borrowed(datum) => datum.clone(),
            Self::Owned(datum) => datum,
        }
    }
}

/// Result of a logical operator so far.
#[derive(Clone, Copy)]
struct Logic {
    /// Value that decides the result: `false` for `AND`.
    decisive: bool,
    has_null: bool,
}

impl Logic {
    fn new(decisive: bool) -> Self {
        Self {
            decisive,
            has_null: false,
        }
    }

    /// Adds an operand. Returns `true` if it decides the result.
    fn add(&mut self, operand: &Datum) -> bool {
        if let Datum::Bool(value) = operand {
            *value == self.decisive
        } else {
            self.has_null = true;
            false
        }
    }

    fn undecided(self) -> Datum {
        if self.has_null {
            Datum::Null
        } else {
            Datum::Bool(!self.decisive)
        }
    }
}

impl Evaluator<'_> {
    /// Returns the value of an expression for a row.
    pub fn evaluate(&self, expression: &Expression, row: &[Datum]) -> Result<Datum, SqlError> {
        let value = self.value(expression, row)?;
        // The caller may compare, store or send it.
        self.count_read(datum_bytes(&value))?;
        Ok(value.into_owned())
    }

    /// Reports whether a condition is true for a row, and not false or NULL.
    pub fn is_true(&self, condition: &Expression, row: &[Datum]) -> Result<bool, SqlError> {
        let value = self.value(condition, row)?;
        Ok(matches!(*value, Datum::Bool(true)))
    }

    pub(crate) fn value<'v>(
        &'v self,
        expression: &'v Expression,
        row: &'v [Datum],
    ) -> Result<Value<'v>, SqlError> {
        Ok(Value::Owned(match expression {
            Expression::Constant(datum) => return Ok(Value::Borrowed(datum)),
            Expression::Column(index) => return Ok(Value::Borrowed(&row[*index])),
            Expression::Outer(index) => return Ok(Value::Borrowed(&self.outer[*index])),
            Expression::Parameter(index) => {
                let parameter = self.run.parameters.get(*index);
                return parameter.map(Value::Borrowed).ok_or_else(|| {
                    let message = format!("no value found for parameter {}", index + 1);
                    SqlError::new(SqlState::UNDEFINED_PARAMETER, message)
                });
            }
            Expression::Operand => return Ok(Value::Borrowed(self.operand)),
            Expression::Let(parts) => {
                let operand = self.value(&parts[0], row)?;
                let inner = Evaluator {
                    operand: &operand,
                    ..*self
                };
                inner.value(&parts[1], row)?.into_owned()
            }
            Expression::Pending(_) => unreachable!("the binder replaces pending results"),
            Expression::Not(operand) => match *self.value(operand, row)? {
                Datum::Bool(value) => Datum::Bool(!value),
                _ => Datum::Null,
            },
            Expression::And(operands) => self.logic(false, operands, row)?,
            Expression::Or(operands) => self.logic(true, operands, row)?,
            Expression::IsNull(operand) => Datum::Bool(self.value(operand, row)?.is_null()),
            Expression::IsBool(operand, expected) => {
                let value = self.value(operand, row)?;
                Datum::Bool(matches!(*value, Datum::Bool(value) if value == *expected))
            }
            Expression::Compare(comparison, operands) => {
                let left = self.value(&operands[0], row)?;
                let right = self.value(&operands[1], row)?;
                self.count_read(datum_bytes(&left).max(datum_bytes(&right)))?;
                compare(*comparison, &left, &right)?
            }
            Expression::Call(call) => {
                self.call(&call.function, &call.types, &call.arguments, row)?
            }
            Expression::Case(branches, otherwise) => {
                for (condition, result) in branches {
                    if self.is_true(condition, row)? {
                        return self.value(result, row);
                    }
                }
                return self.value(otherwise, row);
            }
            Expression::Coalesce(operands) => {
                for operand in operands {
                    let value = self.value(operand, row)?;
                    if !value.is_null() {
                        return Ok(value);
                    }
                }
                Datum::Null
            }
            Expression::Quantified(quantified) => self.quantified(quantified, row)?,
            Expression::Subquery(subquery) => {
                let value = self.subquery(subquery, row)?;
                self.track(&value)?;
                value
            }
        }))
    }

    fn logic(
        &self,
        decisive: bool,
        operands: &[Expression],
        row: &[Datum],
    ) -> Result<Datum, SqlError> {
        let mut logic = Logic::new(decisive);
        for operand in operands {
            if logic.add(&*self.value(operand, row)?) {
                return Ok(Datum::Bool(decisive));
            }
        }
        Ok(logic.undecided())
    }

    fn call(
        &self,
        function: &Function,
        types: &CallTypes,
        arguments: &[Expression],
        row: &[Datum],
    ) -> Result<Datum, SqlError> {
        match arguments {
            [] => self.apply(function, types, &[]),
            [one] => {
                let one = self.value(one, row)?;
                self.apply(function, types, std::slice::from_ref(&*one))
            }
            [one, two] => {
                let values = [
                    self.value(one, row)?.into_owned(),
                    self.value(two, row)?.into_owned(),
                ];
                self.apply(function, types, &values)
            }
            _ => {
                let values = arguments
                    .iter()
                    .map(|argument| self.value(argument, row).map(Value::into_owned));
                self.apply(function, types, &values.collect::<Result<Vec<_>, _>>()?)
            }
        }
    }

    /// Calls a function with values.
    pub(crate) fn apply(
        &self,
        function: &Function,
        types: &CallTypes,
        arguments: &[Datum],
    ) -> Result<Datum, SqlError> {
        if function.is_strict && arguments.iter().any(Datum::is_null) {
            return Ok(Datum::Null);
        }
        let invocation = Invocation {
            evaluator: self,
            name: function.name,
            types,
        };
        let code = || (function.evaluate)(&invocation, arguments);
        invocation.run(arguments, code, std::slice::from_ref)
    }

    /// Calls a function with several rows.
    pub(crate) fn call_set(
        &self,
        call: &SetCall,
        arguments: &[Datum],
    ) -> Result<SetRows, SqlError> {
        let invocation = Invocation {
            evaluator: self,
            name: call.function.name,
            types: &call.types,
        };
        let code = || call.function.call(&invocation, arguments);
        // The rows have a reservation of their own.
        invocation.run(arguments, code, |_| &[])
    }

    /// Applies a comparison operator to two values.
    pub(crate) fn operate(
        &self,
        operator: &Operator,
        left: &Datum,
        right: &Datum,
    ) -> Result<Datum, SqlError> {
        self.count_read(datum_bytes(left).max(datum_bytes(right)))?;
        match operator {
            Operator::Compare(comparison) => compare(*comparison, left, right),
            Operator::Function(function, types) => {
                self.apply(function, types, &[left.clone(), right.clone()])
            }
        }
    }

    fn quantified(&self, quantified: &Quantified, row: &[Datum]) -> Result<Datum, SqlError> {
        let left = self.value(&quantified.left, row)?;
        let array = self.value(&quantified.array, row)?;
        let Datum::Array(array) = &*array else {
            return Ok(Datum::Null);
        };
        self.charge(array.elements().len())?;
        let mut logic = Logic::new(!quantified.is_all);
        for element in array.elements() {
            if logic.add(&self.operate(&quantified.operator, &left, element)?) {
                return Ok(Datum::Bool(logic.decisive));
            }
        }
        Ok(logic.undecided())
    }

    fn subquery(&self, subquery: &Subquery, row: &[Datum]) -> Result<Datum, SqlError> {
        let captures = subquery.captures.iter();
        let captures = captures.map(|capture| self.evaluate(capture, row));
        let captures = captures.collect::<Result<Vec<_>, _>>()?;
        match &subquery.kind {
            SubqueryKind::Quantified {
                left,
                operators,
                is_all,
            } => {
                let left = left.iter().map(|left| self.evaluate(left, row));
                let left = left.collect::<Result<Vec<_>, _>>()?;
                self.quantified_subquery(subquery, captures, &left, operators, *is_all)
            }
            kind if captures.is_empty() => {
                if let Some(value) = self.run.cached_value(&subquery.plan) {
                    return Ok(value);
                }
                let value = self.single_value(kind, subquery, captures)?;
                self.run.cache_value(&subquery.plan, value.clone());
                Ok(value)
            }
            kind => self.single_value(kind, subquery, captures),
        }
    }

    fn single_value(
        &self,
        kind: &SubqueryKind,
        subquery: &Subquery,
        captures: Vec<Datum>,
    ) -> Result<Datum, SqlError> {
        let mut cursor = self.run.open(&subquery.plan, captures);
        match kind {
            SubqueryKind::Exists => {
                let first = cursor.next(self.environment, self.run)?;
                Ok(Datum::Bool(first.is_some()))
            }
            SubqueryKind::Array => {
                let mut elements = Vec::new();
                let mut memory = self.run.budget.reserve(0)?;
                while let Some(row) = cursor.next(self.environment, self.run)? {
                    memory.add_row(&row)?;
                    elements.extend(row.into_iter().next());
                }
                super::functions::array::build(elements)
            }
            _ => {
                let first = cursor.next(self.environment, self.run)?;
                if first.is_some() && cursor.next(self.environment, self.run)?.is_some() {
                    let message = "more than one row returned by a subquery used as an expression";
                    return Err(SqlError::new(SqlState::CARDINALITY_VIOLATION, message));
                }
                let value = first.and_then(|row| row.into_iter().next());
                Ok(value.unwrap_or(Datum::Null))
            }
        }
    }

    fn quantified_subquery(
        &self,
        subquery: &Subquery,
        captures: Vec<Datum>,
        left: &[Datum],
        operators: &[Operator],
        is_all: bool,
    ) -> Result<Datum, SqlError> {
        let mut logic = Logic::new(!is_all);
        if captures.is_empty() {
            let rows = match self.run.cached_rows(&subquery.plan) {
                Some(rows) => rows,
                None => self.run.cache_rows(&subquery.plan, self.environment)?,
            };
            let is_equality =
                |operator: &Operator| matches!(operator, Operator::Compare(Comparison::Equal));
            if !is_all
                && operators.iter().all(is_equality)
                && let Some(result) = rows.search(left)
            {
                for (value, first) in left.iter().zip(rows.rows().iter().flatten()) {
                    value.check_comparable(first)?;
                }
                return Ok(result);
            }
            self.charge(rows.rows().len())?;
            for row in rows.rows() {
                if logic.add(&self.compare_rows(left, row, operators)?) {
                    return Ok(Datum::Bool(logic.decisive));
                }
            }
            return Ok(logic.undecided());
        }
        let mut cursor = self.run.open(&subquery.plan, captures);
        while let Some(row) = cursor.next(self.environment, self.run)? {
            if logic.add(&self.compare_rows(left, &row, operators)?) {
                return Ok(Datum::Bool(logic.decisive));
            }
        }
        Ok(logic.undecided())
    }

    /// Compares two rows column by column. `=` needs all columns, and `<>` one. For the other operators, the first
    /// difference or NULL decides.
    fn compare_rows(
        &self,
        left: &[Datum],
        right: &[Datum],
        operators: &[Operator],
    ) -> Result<Datum, SqlError> {
        if let [operator] = operators {
            return self.operate(operator, &left[0], &right[0]);
        }
        let comparison = match &operators[0] {
            Operator::Compare(comparison) => Some(*comparison),
            Operator::Function(function, _) => Comparison::find(function.name),
        };
        let columns = operators.iter().zip(left.iter().zip(right));
        if let Some(comparison) = comparison.filter(|found| found.is_ordering()) {
            for (operator, (left, right)) in columns {
                let result = self.operate(operator, left, right)?;
                if result.is_null() || left != right {
                    return Ok(result);
                }
            }
            return Ok(Datum::Bool(comparison.holds(std::cmp::Ordering::Equal)));
        }
        let mut logic = Logic::new(comparison == Some(Comparison::NotEqual));
        for (operator, (left, right)) in columns {
            if logic.add(&self.operate(operator, left, right)?) {
                return Ok(Datum::Bool(logic.decisive));
            }
        }
        Ok(logic.undecided())
    }
}

/// Compares two values; NULL if one is NULL.
fn compare(comparison: Comparison, left: &Datum, right: &Datum) -> Result<Datum, SqlError> {
    if left.is_null() || right.is_null() {
        return Ok(Datum::Null);
    }
    Ok(Datum::Bool(comparison.holds(left.try_cmp(right)?)))
}
