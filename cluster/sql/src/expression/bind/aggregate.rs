//! Aggregate and window functions.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{Function as FunctionCall, WindowSpec, WindowType};

use super::function::{Arguments, split_types};
use super::{Clause, Collected, ExpressionBinder, Pending, identifier, unsupported_syntax};
use crate::expression::functions::aggregate::AggregateFunction;
use crate::expression::resolve::{resolve_function, unknown_function};
use crate::expression::signature::{Routine, Signature};
use crate::expression::{CallTypes, Expression, TypedExpression};
use crate::query::{Exclusion, Frame, SortKey, split_exclusion};

impl ExpressionBinder<'_> {
    #[expect(
        clippy::too_many_lines,
        reason = "one part for each clause of the call"
    )]
    pub(super) fn bind_aggregate(
        &mut self,
        name: &str,
        signatures: &'static [Signature],
        function: &FunctionCall,
        arguments: &Arguments<'_>,
    ) -> Result<TypedExpression, SqlError> {
        let is_window = function.over.is_some();
        self.check_aggregate_clause(name, is_window, &signatures[0].routine)?;
        let mut inner = Collected::default();
        let mut binder = ExpressionBinder {
            binder: self.binder,
            scope: self.scope,
            clause: if is_window {
                self.clause
            } else {
                Clause::AggregateArgument
            },
            collected: if is_window {
                &mut *self.collected
            } else {
                &mut inner
            },
            windows: self.windows,
        };
        let mut values = Vec::new();
        for (_, value) in &arguments.values {
            values.push(binder.bind(value)?);
        }
        let direct_count = values.len();
        let order = if function.within_group.is_empty() {
            arguments.order
        } else {
            &function.within_group
        };
        let is_ordered_set = !function.within_group.is_empty();
        let mut order = if is_ordered_set {
            // The function gives untyped literals their type.
            let keys = order
                .iter()
                .map(|key| SortKey::new(binder.bind(&key.expr)?, key.options));
            keys.collect::<Result<Vec<_>, _>>()?
        } else {
            binder.bind_order(order)?
        };
        if is_ordered_set {
            values.extend(order.iter().map(|key| key.value.clone()));
        }
        let filter = match &function.filter {
            Some(filter) => {
                binder.clause = Clause::Filter;
                Some(binder.bind_condition(filter)?)
            }
            None => None,
        };
        let types: Vec<_> = values.iter().map(|value| value.sql_type.clone()).collect();
        let resolved = resolve_function(name, signatures, &types, false)?;
        check_star(name, arguments.is_star, values.is_empty())?;
        let values = self.convert_arguments(&resolved, values)?;
        if is_ordered_set && let (Some(last), Some(key)) = (values.last(), order.last_mut()) {
            key.value = last.clone();
        }
        let (mut values, types) = split_types(values, resolved.result.clone());
        let pending = if let Some(over) = &function.over {
            if arguments.is_distinct {
                let message = "DISTINCT is not implemented for window functions";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            let window = match resolved.signature.routine {
                Routine::Aggregate(aggregate) => WindowFunction::Aggregate(aggregate),
                Routine::Window(name) => WindowFunction::Named(name),
                _ => return Err(unsupported_syntax("this window function")),
            };
            let (partition, order, frame) = self.bind_window(over)?;
            self.collected.windows.push(WindowCall {
                function: window,
                types,
                arguments: values,
                filter,
                partition,
                order,
                frame,
            });
            Pending::Window(self.collected.windows.len() - 1)
        } else {
            let Routine::Aggregate(aggregate) = resolved.signature.routine else {
                let message = format!("window function {name} requires an OVER clause");
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            };
            check_ordered_set(aggregate, name, is_ordered_set)?;
            let direct = if is_ordered_set {
                values.drain(..direct_count).collect()
            } else {
                Vec::new()
            };
            check_outer_aggregate(&values)?;
            let aggregate = Aggregate {
                function: aggregate,
                types,
                direct,
                arguments: values,
                filter,
                is_distinct: arguments.is_distinct,
                order,
            };
            self.collect_aggregate(aggregate)
        };
        Ok(TypedExpression::new(
            Expression::Pending(pending),
            resolved.result,
        ))
    }

    /// Adds an aggregate to those of the query. The same one is calculated once.
    fn collect_aggregate(&mut self, aggregate: Aggregate) -> Pending {
        let aggregates = &mut self.collected.aggregates;
        let known = aggregates.iter().position(|known| *known == aggregate);
        Pending::Aggregate(known.unwrap_or_else(|| {
            aggregates.push(aggregate);
            aggregates.len() - 1
        }))
    }

    fn check_aggregate_clause(
        &self,
        name: &str,
        is_window: bool,
        routine: &Routine,
    ) -> Result<(), SqlError> {
        let allowed = if is_window {
            matches!(self.clause, Clause::Select | Clause::OrderBy)
        } else {
            matches!(
                self.clause,
                Clause::Select | Clause::OrderBy | Clause::Having
            ) || self.clause == Clause::WindowDefinition
        };
        if !is_window && matches!(routine, Routine::Window(_)) {
            let message = format!("window function {name} requires an OVER clause");
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        if allowed {
            return Ok(());
        }
        let (kind, state) = if is_window {
            ("window functions", SqlState::WINDOWING)
        } else {
            ("aggregate functions", SqlState::GROUPING)
        };
        let message = if self.clause == Clause::AggregateArgument && !is_window {
            "aggregate function calls cannot be nested".to_owned()
        } else {
            format!("{kind} are not allowed in {}", self.clause.name())
        };
        Err(SqlError::new(state, message))
    }

    /// Binds a window definition, which may build on a named one.
    fn bind_window(
        &mut self,
        over: &WindowType,
    ) -> Result<(Vec<Expression>, Vec<SortKey>, Frame), SqlError> {
        let unknown = |name: &str| {
            let message = format!("window \"{name}\" does not exist");
            SqlError::new(SqlState::UNDEFINED_OBJECT, message)
        };
        let windows = self.windows;
        let find = |name: &str| -> Result<&WindowSpec, SqlError> {
            let found = windows.iter().find(|window| identifier(&window.0) == name);
            match found.map(|window| &window.1) {
                Some(sqlparser::ast::NamedWindowExpr::WindowSpec(spec)) => Ok(spec),
                _ => Err(unknown(name)),
            }
        };
        let spec = match over {
            WindowType::NamedWindow(name) => find(&identifier(name))?,
            WindowType::WindowSpec(spec) => spec,
        };
        let name = spec.window_name.as_ref().map(identifier);
        let (exclusion, name) = match &name {
            Some(name) => split_exclusion(name),
            None => (Exclusion::NoOthers, None),
        };
        let base = name.map(find).transpose()?;
        let clause = std::mem::replace(&mut self.clause, Clause::WindowDefinition);
        let partition = base.map_or(&spec.partition_by, |base| &base.partition_by);
        let partition = self.bind_all(partition)?;
        let partition = partition
            .into_iter()
            .map(|value| Ok(self.known(value)?.expression));
        let partition = partition.collect::<Result<Vec<_>, SqlError>>()?;
        let order = match base {
            Some(base) if !base.order_by.is_empty() => &base.order_by,
            _ => &spec.order_by,
        };
        let order = self.bind_order(order)?;
        let frame = Frame::bind(self, spec.window_frame.as_ref(), exclusion, &order)?;
        self.clause = clause;
        Ok((partition, order, frame))
    }
}

/// Call of an aggregate function.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Aggregate {
    pub(crate) function: AggregateFunction,
    pub(crate) types: Arc<CallTypes>,
    /// Arguments before `WITHIN GROUP`.
    pub(crate) direct: Vec<Expression>,
    pub(crate) arguments: Vec<Expression>,
    pub(crate) filter: Option<Expression>,
    pub(crate) is_distinct: bool,
    pub(crate) order: Vec<SortKey>,
}

/// Function of a window call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WindowFunction {
    Aggregate(AggregateFunction),
    Named(&'static str),
}

/// Call of a window function.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct WindowCall {
    pub(crate) function: WindowFunction,
    pub(crate) types: Arc<CallTypes>,
    pub(crate) arguments: Vec<Expression>,
    pub(crate) filter: Option<Expression>,
    pub(crate) partition: Vec<Expression>,
    pub(crate) order: Vec<SortKey>,
    pub(crate) frame: Frame,
}

/// Refuses an aggregate of a subquery that PostgreSQL would calculate in the outer query.
fn check_outer_aggregate(arguments: &[Expression]) -> Result<(), SqlError> {
    let has = |found: &dyn Fn(&Expression) -> bool| {
        arguments
            .iter()
            .any(|argument| argument.contains(&mut |part| found(part)))
    };
    let is_outer = has(&|part| matches!(part, Expression::Outer(_)))
        && !has(&|part| matches!(part, Expression::Column(_)));
    if is_outer {
        return Err(unsupported_syntax(
            "an aggregate of an outer query in a subquery",
        ));
    }
    Ok(())
}

fn check_ordered_set(
    aggregate: AggregateFunction,
    name: &str,
    has_group: bool,
) -> Result<(), SqlError> {
    if aggregate.is_hypothetical() {
        return Err(unsupported_syntax("hypothetical-set aggregates"));
    }
    if aggregate.is_ordered_set() && !has_group {
        let message = format!("WITHIN GROUP is required for ordered-set aggregate {name}");
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    Ok(())
}

/// Checks that only `count(*)` has a star, and `count` has nothing else without arguments.
fn check_star(name: &str, is_star: bool, is_empty: bool) -> Result<(), SqlError> {
    if is_star && !(name == "count" && is_empty) {
        return Err(unknown_function(name, &[]));
    }
    if !is_star && is_empty && name == "count" {
        let message = "count(*) must be used to call a parameterless aggregate function";
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
    }
    Ok(())
}
