//! `RETURNING`

use pyralog_parser::ast::SelectItem;
use pyralog_types::{Datum, SqlError};

use crate::expression::bind::{Clause, Collected, ExpressionBinder};
use crate::expression::convert::CAST;
use crate::expression::{Comparison, Expression, TypedExpression};
use crate::query::{
    Context, OutputColumn, Scope, ScopeColumn, ScopeRelation, bind_columns, optimize_expression,
};
use crate::sql_type::SqlType;
use crate::stack::with_step;

/// Values that a statement returns for each row.
#[derive(Clone, Debug)]
pub(in crate::write) struct BoundReturning {
    /// `None` if the statement returns nothing.
    pub(in crate::write) expressions: Option<Vec<Expression>>,
}

impl BoundReturning {
    /// Reports whether the values need other rows. They see these as they were before the
    /// statement.
    pub(in crate::write) fn has_subquery(&self) -> bool {
        let mut expressions = self.expressions.iter().flatten();
        expressions.any(has_subquery)
    }
}

pub(in crate::write) fn has_subquery(expression: &Expression) -> bool {
    expression.contains(&mut |part| matches!(part, Expression::Subquery(_)))
}

/// Binds the items of `RETURNING`.
pub(super) fn bind_returning(
    context: &Context<'_>,
    scope: &Scope<'_>,
    items: &[SelectItem],
) -> Result<super::Bound<BoundReturning>, SqlError> {
    if items.is_empty() {
        return Ok((BoundReturning { expressions: None }, None));
    }
    let mut collected = Collected::default();
    let mut binder = ExpressionBinder {
        binder: context.binder,
        scope,
        clause: Clause::Returning,
        collected: &mut collected,
        windows: &[],
    };
    let outputs = bind_columns(&mut binder, items)?;
    let (mut expressions, mut columns) = (Vec::new(), Vec::new());
    for (value, column) in outputs.values.into_iter().zip(outputs.columns) {
        let mut value = binder.known(value)?;
        optimize_expression(&mut value.expression, binder.binder.environment.session)?;
        expressions.push(value.expression);
        columns.push(OutputColumn {
            sql_type: value.sql_type,
            ..column
        });
    }
    let expressions = Some(expressions);
    Ok((BoundReturning { expressions }, Some(columns)))
}

/// Binds `RETURNING` of `INSERT`, whose rows have `xmax` behind their `width` columns.
///
/// Applications compare `xmax` with 0 to tell an inserted row from one that `ON CONFLICT` updated. In
/// PostgreSQL, the latter has the id of the transaction. Here it has 1, so other uses are refused.
pub(super) fn bind_inserted(
    context: &Context<'_>,
    mut target: ScopeRelation,
    width: usize,
    items: &[SelectItem],
) -> Result<super::Bound<BoundReturning>, SqlError> {
    let xmax = Expression::Column(width);
    if !target.columns.iter().any(|column| *column.name == *"xmax") {
        target.columns.push(ScopeColumn {
            name: "xmax".into(),
            value: TypedExpression::new(xmax.clone(), SqlType::Xid),
            source: None,
            is_system: true,
        });
    }
    let scope = Scope {
        relations: std::slice::from_ref(&target),
        columns: &target.columns,
        ..context.empty_scope()
    };
    let (returning, columns) = bind_returning(context, &scope, items)?;
    if returning
        .expressions
        .iter()
        .flatten()
        .any(|value| exposes(value, &xmax))
    {
        return Err(SqlError::unsupported(
            "xmax other than in a comparison with 0",
        ));
    }
    Ok((returning, columns))
}

/// Reports whether an expression depends on more than whether a value is 0.
fn exposes(expression: &Expression, value: &Expression) -> bool {
    let is_value = |mut operand: &Expression| {
        while let Expression::Call(call) = operand
            && call.function.name == CAST.name
        {
            operand = &call.arguments[0];
        }
        operand == value
    };
    let is_zero = |operand: &Expression| match operand {
        Expression::Constant(Datum::Text(text)) => **text == *"0",
        other => matches!(other, Expression::Constant(Datum::Int4(0) | Datum::Int8(0))),
    };
    let operands: &[Expression] = match expression {
        Expression::Compare(_, operands) => &**operands,
        Expression::Call(call) if Comparison::find(call.function.name).is_some() => &call.arguments,
        Expression::Let(parts)
            if *value != Expression::Operand
                && is_value(&parts[0])
                && !exposes(&parts[1], &Expression::Operand) =>
        {
            return exposes(&parts[1], value);
        }
        _ => &[],
    };
    if operands.iter().any(is_value) && operands.iter().any(is_zero) {
        return false;
    }
    let mut is_exposed = expression == value;
    expression
        .for_each_part(&mut |part| is_exposed = is_exposed || with_step(|| exposes(part, value)));
    is_exposed
}
