//! Rows: constructors, expansion by `*`, and comparisons.
//!
//! PostgreSQL compares rows in two ways, and the syntax chooses:
//!
//! | operands | fields of different types | NULL in a field |
//! |---|---|---|
//! | two constructors, or a constructor and a subquery | are converted | is unknown |
//! | any other values of the type `record` | are an error | equals NULL, and sorts last |
//!
//! This module binds the first. The second is an ordinary operator.

use pyralog_parser::ast::{Expr, ExprKind, Indirection};
use pyralog_types::{Datum, SqlError, SqlState};

use super::{ExpressionBinder, call};
use crate::expression::functions::array::{FIELD, ROW};
use crate::expression::functions::compare::ROW_ORDER;
use crate::expression::{Comparison, Expression, TypedExpression};
use crate::position::Locate as _;
use crate::sql_type::{Field, SqlType};

/// Maximum number of fields of a row, as in PostgreSQL.
const FIELD_COUNT_MAX: usize = 1_664;

/// Returns the fields of a row constructor.
pub(crate) fn row_fields(expr: &Expr) -> Option<&[Expr]> {
    match &expr.kind {
        ExprKind::Row { fields, .. } => Some(fields),
        _ => None,
    }
}

/// Reports whether an expression ends with `*`, and so stands for several values in a list.
pub(crate) fn is_expansion(expr: &Expr) -> bool {
    match &expr.kind {
        ExprKind::Wildcard(_) => true,
        ExprKind::Indirection(_, steps) => matches!(steps.last(), Some(Indirection::AllFields)),
        _ => false,
    }
}

/// Returns the field of a row that has a name.
pub(crate) fn find_field(row: &TypedExpression, name: &str) -> Option<TypedExpression> {
    let SqlType::Row(fields) = &row.sql_type else {
        return None;
    };
    let index = fields.iter().position(|field| *field.name == *name)?;
    Some(select_field(row, index, &fields[index]))
}

/// Returns the field of a row at an index.
pub(crate) fn select_field(row: &TypedExpression, index: usize, field: &Field) -> TypedExpression {
    let field_type = field.field_type.clone();
    if let Expression::Call(constructor) = &row.expression
        && constructor.function.name == ROW.name
    {
        return TypedExpression::new(constructor.arguments[index].clone(), field_type);
    }
    let index = Datum::Int8(i64::try_from(index).unwrap_or(i64::MAX));
    let index = TypedExpression::new(Expression::Constant(index), SqlType::Int8);
    call(FIELD, vec![row.clone(), index], field_type)
}

/// Checks that two constructors have the same length.
pub(super) fn check_lengths(
    left: &[TypedExpression],
    right: &[TypedExpression],
) -> Result<(), SqlError> {
    if left.len() != right.len() {
        let message = "unequal number of entries in row expressions";
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    Ok(())
}

/// Checks that an operator can compare rows with a number of fields.
pub(super) fn check_row_operator(symbol: &str, length: usize) -> Result<(), SqlError> {
    let message = match length {
        0 => "cannot compare rows of zero length".to_owned(),
        2.. if Comparison::find(symbol).is_none() => {
            format!("could not determine interpretation of row comparison operator {symbol}")
        }
        _ => return Ok(()),
    };
    Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
}

/// Checks the type that the operator of two fields returns.
pub(super) fn check_row_result(result: &SqlType) -> Result<(), SqlError> {
    if *result != SqlType::Bool {
        let message = format!("row comparison operator must yield type boolean, not type {result}");
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    }
    Ok(())
}

impl ExpressionBinder<'_> {
    /// Returns a row of values, for a relation that is used as one.
    pub(crate) fn row_of(fields: Vec<TypedExpression>, row_type: SqlType) -> TypedExpression {
        call(ROW, fields, row_type)
    }

    /// Returns a row whose fields are called `f1`, `f2` and so on.
    pub(super) fn build_row(
        &self,
        fields: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let fields = fields.into_iter().map(|field| self.known(field));
        let fields = fields.collect::<Result<Vec<_>, _>>()?;
        let types = fields.iter().enumerate().map(|(index, field)| Field {
            name: format!("f{}", index + 1).into(),
            field_type: field.sql_type.clone(),
        });
        let row_type = SqlType::Row(types.collect());
        Ok(Self::row_of(fields, row_type))
    }

    /// Binds the fields of a row, among which `relation.*` and `(row).*` stand for several.
    pub(crate) fn bind_list(&mut self, exprs: &[Expr]) -> Result<Vec<TypedExpression>, SqlError> {
        let mut values = Vec::with_capacity(exprs.len());
        for expr in exprs {
            if is_expansion(expr) {
                values.extend(self.bind_fields(expr)?.into_iter().map(|(_, value)| value));
            } else {
                values.push(self.bind_independent(expr)?);
            }
            if values.len() > FIELD_COUNT_MAX {
                let message = format!("ROW expressions can have at most {FIELD_COUNT_MAX} entries");
                return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
            }
        }
        Ok(values)
    }

    /// Binds `relation.*`, `(row).*` or a row. Returns its fields with their names.
    pub(crate) fn bind_fields(
        &mut self,
        expr: &Expr,
    ) -> Result<Vec<(String, TypedExpression)>, SqlError> {
        if let Some(resolved) = self.binder.resolved {
            resolved.add_expansion(expr, self.scope)?;
        }
        let row = match &expr.kind {
            ExprKind::Wildcard(qualifier) => {
                let columns = self
                    .scope
                    .find_columns(qualifier)
                    .map_err(|error| error.at(expr.position))?;
                return Ok(columns
                    .into_iter()
                    .map(|column| (column.name.to_string(), column.value))
                    .collect());
            }
            ExprKind::Indirection(root, steps) if is_expansion(expr) => self
                .bind_indirection(root, &steps[..steps.len() - 1])
                .map_err(|error| error.at_expression(expr))?,
            _ => self.bind(expr)?,
        };
        let SqlType::Row(fields) = &row.sql_type else {
            let message = format!("type {} is not composite", row.sql_type);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        let names = fields.iter().map(|field| field.name.to_string());
        Ok(names.zip(self.split_row(&row)?).collect())
    }

    /// Returns the fields of a value; none unless it is a row.
    pub(super) fn split_row(
        &self,
        row: &TypedExpression,
    ) -> Result<Vec<TypedExpression>, SqlError> {
        let SqlType::Row(fields) = &row.sql_type else {
            return Ok(Vec::new());
        };
        let fields = fields.iter().enumerate();
        fields
            .map(|(index, field)| self.binder.copy(&select_field(row, index, field)))
            .collect()
    }

    pub(super) fn copy_fields(
        &self,
        fields: &[TypedExpression],
    ) -> Result<Vec<TypedExpression>, SqlError> {
        self.binder.count(usize::from(fields.is_empty()))?;
        fields.iter().map(|field| self.binder.copy(field)).collect()
    }

    /// Applies an operator to the fields of a constructor and to another operand.
    pub(super) fn operate_on_row(
        &mut self,
        left: Vec<TypedExpression>,
        symbol: &str,
        right: &Expr,
    ) -> Result<TypedExpression, SqlError> {
        match &right.kind {
            ExprKind::Row { fields, .. } => {
                let right = self.bind_list(fields)?;
                self.compare_rows(left, symbol, right)
            }
            ExprKind::Subquery(query) => {
                let row = self.bind_row_subquery(query, left.len())?;
                self.share(row, |this, row| {
                    this.compare_rows(left, symbol, this.split_row(&row)?)
                })
            }
            _ => self.operate_on_record(left, symbol, right),
        }
    }

    /// Applies an operator to a constructor as one value and to another operand.
    pub(super) fn operate_on_record(
        &mut self,
        left: Vec<TypedExpression>,
        symbol: &str,
        right: &Expr,
    ) -> Result<TypedExpression, SqlError> {
        let operands = vec![self.build_row(left)?, self.bind(right)?];
        self.operate(symbol, operands)
    }

    /// Compares two constructors field by field.
    fn compare_rows(
        &self,
        left: Vec<TypedExpression>,
        symbol: &str,
        right: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        check_lengths(&left, &right)?;
        let length = left.len();
        let pairs = left.into_iter().zip(right);
        let inequality = Comparison::find(symbol).filter(|found| found.is_ordering() && length > 1);
        if let Some(comparison) = inequality {
            let (mut left, mut right) = (Vec::new(), Vec::new());
            for pair in pairs {
                let (mut operands, ..) = self.resolve(symbol, vec![pair.0, pair.1])?;
                right.extend(operands.pop());
                left.extend(operands.pop());
            }
            let rows = vec![self.build_row(left)?, self.build_row(right)?];
            let order = call(ROW_ORDER, rows, SqlType::Int4).expression;
            let operands = Box::new([order, Expression::Constant(Datum::Int4(0))]);
            return Ok(TypedExpression::bool(Expression::Compare(
                comparison, operands,
            )));
        }
        let tests = pairs.map(|(left, right)| {
            let test = self.operate(symbol, vec![left, right])?;
            check_row_result(&test.sql_type)?;
            Ok(test.expression)
        });
        let tests = tests.collect::<Result<Vec<_>, SqlError>>()?;
        check_row_operator(symbol, length)?;
        Ok(TypedExpression::bool(if symbol == "<>" {
            Expression::Or(tests)
        } else {
            Expression::And(tests)
        }))
    }
}
