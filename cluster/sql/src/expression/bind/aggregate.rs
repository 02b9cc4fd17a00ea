//! Aggregate functions and `GROUPING`.

use std::sync::Arc;

use pyralog_parser::ast::{Expr, FunctionCall};
use pyralog_types::{SqlError, SqlState};

use super::function::{split_types, types_of};
use super::{Clause, ExpressionBinder, Pending, collect};
use crate::expression::functions::aggregate::AggregateFunction;
use crate::expression::resolve::{Resolved, resolve_function, unknown_function};
use crate::expression::signature::{Routine, Signature};
use crate::expression::{CallTypes, Expression, TypedExpression};
use crate::position::Locate as _;
use crate::query::SortKey;
use crate::sql_type::SqlType;

/// Maximum number of arguments of `GROUPING`: each is a bit of an `integer`.
const GROUPING_ARGUMENTS_MAX: usize = 31;

/// Call of an aggregate function.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Aggregate {
    pub(crate) function: AggregateFunction,
    pub(crate) types: Arc<CallTypes>,
    /// Arguments before `WITHIN GROUP`. In a plan, their columns are the keys of the group.
    pub(crate) direct: Vec<Expression>,
    pub(crate) arguments: Vec<Expression>,
    pub(crate) filter: Option<Expression>,
    pub(crate) is_distinct: bool,
    pub(crate) order: Vec<SortKey>,
}

impl ExpressionBinder<'_> {
    pub(super) fn bind_aggregate(
        &mut self,
        call: &FunctionCall,
        signatures: &'static [Signature],
    ) -> Result<TypedExpression, SqlError> {
        let aggregate = self.within(Clause::AggregateArgument, |this| {
            this.bind_aggregate_parts(call, signatures)
        })?;
        let keys = aggregate.order.iter().map(|key| &key.value.expression);
        let inputs = aggregate
            .arguments
            .iter()
            .chain(&aggregate.filter)
            .chain(keys);
        self.check_aggregate_level(inputs, "aggregate functions")?;
        let result = aggregate.types.result.clone();
        let index = collect(&mut self.collected.aggregates, aggregate);
        Ok(TypedExpression::new(
            Expression::Pending(Pending::Aggregate(index)),
            result,
        ))
    }

    fn bind_aggregate_parts(
        &mut self,
        call: &FunctionCall,
        signatures: &'static [Signature],
    ) -> Result<Aggregate, SqlError> {
        let mut values = self.bind_arguments(call)?;
        let mut direct_count = 0;
        if call.is_within_group {
            direct_count = values.len();
            for key in &call.order {
                values.push(self.bind(&key.expr)?);
            }
        }
        let filter = self.bind_filter(call)?;
        let resolved = resolve_aggregate(call, signatures, &values)?;
        let Routine::Aggregate(function) = resolved.signature.routine else {
            let message = format!("window function {} requires an OVER clause", call.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        let mut order = Vec::new();
        if !call.is_within_group {
            order = self.bind_order(&call.order)?;
        }
        if call.is_distinct {
            check_distinct(call, &values, &order)?;
        }
        let values = self.convert_arguments(&resolved, values)?;
        if call.is_within_group {
            for (value, key) in values[direct_count..].iter().zip(&call.order) {
                order.push(SortKey::new(self.binder.copy(value)?, key)?);
            }
        }
        let (mut direct, types) = split_types(values, resolved.result);
        let arguments = direct.split_off(direct_count);
        Ok(Aggregate {
            function,
            types,
            direct,
            arguments,
            filter,
            is_distinct: call.is_distinct,
            order,
        })
    }

    pub(super) fn bind_filter(
        &mut self,
        call: &FunctionCall,
    ) -> Result<Option<Expression>, SqlError> {
        let bind = |filter| self.within(Clause::Filter, |this| this.bind_condition(filter));
        call.filter.as_ref().map(bind).transpose()
    }

    pub(super) fn bind_grouping(&mut self, keys: &[Expr]) -> Result<TypedExpression, SqlError> {
        if keys.len() > GROUPING_ARGUMENTS_MAX {
            let message = "GROUPING must have fewer than 32 arguments";
            return Err(SqlError::new(SqlState::TOO_MANY_ARGUMENTS, message));
        }
        let keys = keys
            .iter()
            .map(|key| Ok(self.bind_independent(key)?.expression));
        let keys = keys.collect::<Result<Vec<_>, SqlError>>()?;
        self.check_aggregate_level(keys.iter(), "grouping operations")?;
        let index = collect(&mut self.collected.groupings, keys);
        Ok(TypedExpression::new(
            Expression::Pending(Pending::Grouping(index)),
            SqlType::Int4,
        ))
    }

    /// Checks that an aggregate belongs to this query, and that the clause allows it. It belongs to the
    /// innermost query whose columns its inputs use.
    fn check_aggregate_level<'e>(
        &self,
        inputs: impl Iterator<Item = &'e Expression>,
        kind: &str,
    ) -> Result<(), SqlError> {
        let inputs: Vec<_> = inputs.collect();
        let has = |mut test: fn(&Expression) -> bool| {
            inputs.iter().any(|input| input.contains(&mut test))
        };
        if has(|part| matches!(part, Expression::Outer(_)))
            && !has(|part| matches!(part, Expression::Column(_)))
        {
            return Err(SqlError::unsupported(
                "an aggregate of an outer query in a subquery",
            ));
        }
        let message = match self.clause {
            Clause::Select | Clause::OrderBy | Clause::Having | Clause::WindowDefinition => {
                return Ok(());
            }
            Clause::AggregateArgument => "aggregate function calls cannot be nested".to_owned(),
            clause => format!("{kind} are not allowed in {}", clause.name()),
        };
        Err(SqlError::new(SqlState::GROUPING, message))
    }
}

/// Chooses the overload of an aggregate or window function, and checks the form of the call.
pub(super) fn resolve_aggregate(
    call: &FunctionCall,
    signatures: &'static [Signature],
    values: &[TypedExpression],
) -> Result<Resolved, SqlError> {
    let name = &*call.name.name;
    let types = types_of(values);
    if call
        .arguments
        .iter()
        .any(|argument| argument.name.is_some())
    {
        return Err(unknown_function(name, &types));
    }
    let resolved = resolve_function(name, signatures, &types, call.is_variadic)?;
    let Routine::Aggregate(function) = resolved.signature.routine else {
        return Ok(resolved);
    };
    if function.is_hypothetical() {
        return Err(SqlError::unsupported("a hypothetical-set aggregate"));
    }
    let message = match (function.is_ordered_set(), call.is_within_group) {
        (true, false) => format!("WITHIN GROUP is required for ordered-set aggregate {name}"),
        (false, true) => {
            format!("{name} is not an ordered-set aggregate, so it cannot have WITHIN GROUP")
        }
        (true, true) if call.order.len() != 1 => return Err(unknown_function(name, &types)),
        _ if values.is_empty() && !call.is_star => {
            format!("{name}(*) must be used to call a parameterless aggregate function")
        }
        _ => {
            if matches!(name, "min" | "max") {
                resolved.result.check_ordering()?;
            }
            return Ok(resolved);
        }
    };
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
}

/// Checks that the arguments of `DISTINCT` can be sorted, and determine the order.
fn check_distinct(
    call: &FunctionCall,
    values: &[TypedExpression],
    order: &[SortKey],
) -> Result<(), SqlError> {
    for (key, syntax) in order.iter().zip(&call.order) {
        let is_key = |value: &TypedExpression| {
            value.expression == key.value.expression && value.sql_type == key.value.sql_type
        };
        if !values.iter().any(is_key)
            && !call
                .arguments
                .iter()
                .any(|argument| argument.value == syntax.expr)
        {
            let message =
                "in an aggregate with DISTINCT, ORDER BY expressions must appear in argument list";
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message)
                .at_expression(&syntax.expr));
        }
    }
    values
        .iter()
        .try_for_each(|value| value.sql_type.check_equality())
}
