//! Window functions and the definitions of their windows.

use std::sync::Arc;

use pyralog_parser::ast::{Expr, FunctionCall, NamedWindow, Over, SortBy, Window};
use pyralog_types::{Name, SqlError, SqlState};

use super::aggregate::resolve_aggregate;
use super::function::split_types;
use super::{Clause, ExpressionBinder, Pending, collect};
use crate::expression::functions::aggregate::AggregateFunction;
use crate::expression::signature::{Routine, Signature};
use crate::expression::{CallTypes, Expression, TypedExpression};
use crate::position::Locate as _;
use crate::query::{Frame, SortKey};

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

struct BoundWindow {
    partition: Vec<Expression>,
    order: Vec<SortKey>,
    frame: Frame,
}

impl ExpressionBinder<'_> {
    pub(super) fn bind_window_call(
        &mut self,
        call: &FunctionCall,
        signatures: &'static [Signature],
        over: &Over,
    ) -> Result<TypedExpression, SqlError> {
        if call.is_distinct || !call.order.is_empty() {
            return Err(SqlError::unsupported(
                "DISTINCT, ORDER BY or WITHIN GROUP in a call of a window function",
            ));
        }
        let values = self.bind_arguments(call)?;
        let filter = self.bind_filter(call)?;
        let resolved = resolve_aggregate(call, signatures, &values)?;
        let function = match resolved.signature.routine {
            Routine::Aggregate(aggregate) => WindowFunction::Aggregate(aggregate),
            Routine::Window(name) if filter.is_none() => WindowFunction::Named(name),
            _ => {
                return Err(SqlError::unsupported(
                    "FILTER for a window function that is no aggregate",
                ));
            }
        };
        let values = self.convert_arguments(&resolved, values)?;
        let (arguments, types) = split_types(values, resolved.result.clone());
        self.check_window_call(&arguments)?;
        let (window, visible) = match over {
            Over::Named(name) => find_window(self.windows, name)?,
            Over::Window(window) => (&**window, self.windows),
        };
        let BoundWindow {
            partition,
            order,
            frame,
        } = self.bind_window(window, visible)?;
        let call = WindowCall {
            function,
            types,
            arguments,
            filter,
            partition,
            order,
            frame,
        };
        let index = collect(&mut self.collected.windows, call);
        Ok(TypedExpression::new(
            Expression::Pending(Pending::Window(index)),
            resolved.result,
        ))
    }

    /// Checks that a window function can stand in the clause, and have these arguments.
    fn check_window_call(&self, arguments: &[Expression]) -> Result<(), SqlError> {
        for argument in arguments {
            self.check_no_set(argument, "window function calls")?;
            if argument
                .contains(&mut |part| matches!(part, Expression::Pending(Pending::Window(_))))
            {
                let message = "window function calls cannot be nested";
                return Err(SqlError::new(SqlState::WINDOWING, message));
            }
        }
        let state = match self.clause {
            Clause::Select | Clause::OrderBy => return Ok(()),
            Clause::AggregateArgument => SqlState::GROUPING,
            _ => SqlState::WINDOWING,
        };
        let message = format!("window functions are not allowed in {}", self.clause.name());
        Err(SqlError::new(state, message))
    }

    /// Checks the clause `WINDOW`, also the definitions that no call uses.
    pub(crate) fn check_windows(&mut self) -> Result<(), SqlError> {
        let windows = self.windows;
        for (index, NamedWindow { name, window }) in windows.iter().enumerate() {
            let earlier = &windows[..index];
            self.binder.count(index)?;
            if earlier.iter().any(|other| other.name == *name) {
                let message = format!("window \"{name}\" is already defined");
                return Err(SqlError::new(SqlState::WINDOWING, message).at(window.position));
            }
            self.bind_window(window, earlier)?;
        }
        Ok(())
    }

    /// Binds a definition, which may extend one of the visible ones.
    fn bind_window(
        &mut self,
        window: &Window,
        visible: &[NamedWindow],
    ) -> Result<BoundWindow, SqlError> {
        // Each call binds a named window again, with the windows of its subqueries.
        self.binder.count(1)?;
        let bound = self.within(Clause::WindowDefinition, |this| {
            let (partition, order) = inherit_keys(window, visible)?;
            let order = this.bind_order(order)?;
            let partition = partition.iter().map(|key| {
                let value = this.bind_independent(key)?;
                value.sql_type.check_equality()?;
                Ok(this.known(value)?.expression)
            });
            let partition = partition.collect::<Result<_, SqlError>>()?;
            let frame = this.within(Clause::WindowFrame, |this| {
                Frame::bind(this, window.frame.as_ref(), &order)
            })?;
            Ok(BoundWindow {
                partition,
                order,
                frame,
            })
        });
        bound.map_err(|error: SqlError| error.at(window.position))
    }
}

/// Returns a named window, and the definitions before it.
fn find_window<'w>(
    windows: &'w [NamedWindow],
    name: &Name,
) -> Result<(&'w Window, &'w [NamedWindow]), SqlError> {
    let index = windows
        .iter()
        .position(|window| window.name == *name)
        .ok_or_else(|| {
            let message = format!("window \"{name}\" does not exist");
            SqlError::new(SqlState::UNDEFINED_OBJECT, message)
        })?;
    Ok((&windows[index].window, &windows[..index]))
}

/// Returns `PARTITION BY` and `ORDER BY` of a window, or of those that it extends.
fn inherit_keys<'w>(
    mut window: &'w Window,
    mut visible: &'w [NamedWindow],
) -> Result<(&'w [Expr], &'w [SortBy]), SqlError> {
    let mut order = &window.order;
    while let Some(name) = &window.base {
        let (base, earlier) = find_window(visible, name)?;
        let error = |message| Err(SqlError::new(SqlState::WINDOWING, message));
        if !window.partition.is_empty() {
            return error(format!(
                "cannot override PARTITION BY clause of window \"{name}\""
            ));
        }
        if order.is_empty() {
            order = &base.order;
        } else if !base.order.is_empty() {
            return error(format!(
                "cannot override ORDER BY clause of window \"{name}\""
            ));
        }
        if base.frame.is_some() {
            return error(format!(
                "cannot copy window \"{name}\" because it has a frame clause"
            ));
        }
        (window, visible) = (base, earlier);
    }
    Ok((&window.partition, order))
}
