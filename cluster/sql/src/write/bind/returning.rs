//! `RETURNING`

use pyralog_types::SqlError;
use sqlparser::ast::SelectItem;

use crate::expression::Expression;
use crate::expression::bind::{Clause, Collected, ExpressionBinder};
use crate::query::{Context, OutputColumn, Scope, bind_columns, optimize_expression};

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
) -> Result<super::Returned, SqlError> {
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
        optimize_expression(&mut value.expression)?;
        expressions.push(value.expression);
        columns.push(OutputColumn {
            sql_type: value.sql_type,
            ..column
        });
    }
    let expressions = Some(expressions);
    Ok((BoundReturning { expressions }, Some(columns)))
}
