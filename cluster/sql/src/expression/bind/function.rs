//! Calls of functions.

use std::sync::Arc;

use pyralog_parser::ast::{Argument, FunctionCall, Position, TypeName};
use pyralog_types::{Name, ObjectName, SqlError, SqlState};

use super::row::find_field;
use super::{Clause, ExpressionBinder, Pending, call, collect};
use crate::builtin;
use crate::expression::convert::parse_text;
use crate::expression::functions::set::SetFunction;
use crate::expression::resolve::{Resolved, resolve_function, resolve_named, unknown_function};
use crate::expression::signature::{REGISTRY, Routine, Signature};
use crate::expression::{CallTypes, CastContext, Expression, TypedExpression, can_convert};
use crate::position::Locate as _;
use crate::sql_type::{Category, SqlType, TypeModifier};

/// Maximum number of arguments, as in PostgreSQL.
const ARGUMENT_COUNT_MAX: usize = 100;

/// Call of a function with several rows.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct SetCall {
    pub(crate) function: SetFunction,
    pub(crate) types: Arc<CallTypes>,
    pub(crate) arguments: Vec<Expression>,
}

impl PartialEq for SetFunction {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl ExpressionBinder<'_> {
    pub(super) fn bind_function(
        &mut self,
        function: &FunctionCall,
    ) -> Result<TypedExpression, SqlError> {
        let name = &*function.name.name;
        let schema = function.name.schema.as_deref();
        check_arguments(&function.arguments)?;
        let is_system = match schema {
            None | Some("pg_catalog") => true,
            Some(schema) => schema == "information_schema" && name.starts_with("_pg_"),
        };
        let signatures = find_signatures(name, !function.is_within_group)
            .filter(|_| is_system)
            .unwrap_or_default();
        if let Some(Routine::Aggregate(_) | Routine::Window(_)) =
            signatures.first().map(|first| first.routine)
        {
            return match &function.over {
                Some(over) => self.bind_window_call(function, signatures, over),
                None => self.bind_aggregate(function, signatures),
            };
        }
        let values = self.bind_arguments(function)?;
        let has_names = function
            .arguments
            .iter()
            .any(|argument| argument.name.is_some());
        if has_names && !signatures.is_empty() {
            check_plain_call(function)?;
            return self.call_with_names(function, signatures, values);
        }
        let types = types_of(&values);
        let error = match resolve_function(name, signatures, &types, function.is_variadic) {
            Ok(resolved) => {
                check_plain_call(function)?;
                return self.finish_call(&resolved, values, function.is_variadic);
            }
            Err(error) => error,
        };
        if let [value] = values.as_slice()
            && !has_names
        {
            let field = || find_field(value, name).filter(|_| schema.is_none());
            if let Some(found) = self.call_as_cast(&function.name, value)?.or_else(field) {
                check_plain_call(function)?;
                return Ok(found);
            }
        }
        if !signatures.is_empty() {
            return Err(error);
        }
        if is_system && builtin::has_function(name) {
            return Err(SqlError::unsupported(format!("function {name}")));
        }
        builtin::check_schema(schema, self.binder.environment.catalog)?;
        Err(unknown_function(&function.name.to_string(), &types))
    }

    pub(super) fn bind_arguments(
        &mut self,
        function: &FunctionCall,
    ) -> Result<Vec<TypedExpression>, SqlError> {
        let arguments = function.arguments.iter();
        arguments
            .map(|argument| self.bind(&argument.value))
            .collect()
    }

    /// Binds `type(value)`; `None` if there is no such cast.
    fn call_as_cast(
        &self,
        name: &ObjectName,
        value: &TypedExpression,
    ) -> Result<Option<TypedExpression>, SqlError> {
        let name = TypeName {
            name: name.clone(),
            modifiers: Vec::new(),
            is_array: false,
            position: Position::NONE,
        };
        match self.find_type(&name) {
            // `name(row)` is a misspelled field, and no conversion to a string.
            Ok((target, _))
                if !value.sql_type.is_row()
                    && target.category() != Category::Pseudo
                    && can_convert(&value.sql_type, &target, CastContext::Explicit) =>
            {
                self.cast(value.clone(), &target, TypeModifier::NONE)
                    .map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Binds `value.name` as `name(value)`; `None` if there is no such function.
    pub(super) fn call_as_field(
        &mut self,
        name: &Name,
        value: TypedExpression,
    ) -> Result<Option<TypedExpression>, SqlError> {
        let signatures = find_signatures(name, true).unwrap_or_default();
        if let Ok(resolved) = resolve_function(
            name,
            signatures,
            std::slice::from_ref(&value.sql_type),
            false,
        ) {
            return self.finish_call(&resolved, vec![value], false).map(Some);
        }
        let name = ObjectName {
            schema: None,
            name: name.clone(),
        };
        self.call_as_cast(&name, &value)
    }

    /// Calls a function by its name.
    pub(crate) fn call_named(
        &mut self,
        name: &str,
        arguments: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let signatures = find_signatures(name, false).unwrap_or_default();
        let resolved = resolve_function(name, signatures, &types_of(&arguments), false)?;
        self.finish_call(&resolved, arguments, false)
    }

    /// Converts the arguments of a resolved function, adds defaults, and creates the call.
    fn finish_call(
        &mut self,
        resolved: &Resolved,
        arguments: Vec<TypedExpression>,
        has_variadic: bool,
    ) -> Result<TypedExpression, SqlError> {
        let result = resolved.result.clone();
        let function = match resolved.signature.routine {
            Routine::Scalar(function) => function,
            Routine::Set(function) => {
                let arguments = self.convert_arguments(resolved, arguments)?;
                return self.collect_set(function, arguments, result);
            }
            _ => {
                return Err(SqlError::unsupported(
                    "an aggregate or window function in column notation",
                ));
            }
        };
        if self.binder.is_view || self.binder.resolved.is_some() {
            crate::privilege::check_stored_call(function.name)?;
        }
        if self.binder.is_shared_view {
            crate::shared::check_view_function(&function)?;
        }
        if function.name == "pg_typeof"
            && matches!(arguments[0].expression, Expression::Constant(_))
        {
            // A literal stays without a type.
            return Ok(call(function, arguments, result));
        }
        let arguments = self.convert_arguments(resolved, arguments)?;
        let is_spread = has_variadic && resolved.signature.is_variadic;
        if is_spread
            && arguments
                .last()
                .is_some_and(|last| last.sql_type.element().is_none())
        {
            let message = "VARIADIC argument must be an array";
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        let mut bound = call(function, arguments, result);
        if let Expression::Call(call) = &mut bound.expression {
            call.types.is_spread = is_spread;
            // Only `format` takes a NULL array for an empty one.
            call.function.is_strict |= is_spread && function.name != "format";
        }
        Ok(bound)
    }

    pub(super) fn convert_arguments(
        &self,
        resolved: &Resolved,
        arguments: Vec<TypedExpression>,
    ) -> Result<Vec<TypedExpression>, SqlError> {
        let count = arguments.len();
        let mut converted = Vec::with_capacity(resolved.arguments.len());
        for (argument, target) in arguments.into_iter().zip(&resolved.arguments) {
            let argument = if *target == SqlType::Any {
                self.known(argument)?
            } else {
                argument
            };
            let value = self.convert(argument, target, CastContext::Implicit)?;
            converted.push(value.ok_or_else(|| SqlError::unsupported("this argument"))?);
        }
        for (argument, target) in resolved
            .signature
            .arguments
            .iter()
            .zip(&resolved.arguments)
            .skip(count)
        {
            if let Some(default) = argument.default {
                let value = parse_text(default, target, self.binder.environment)?;
                converted.push(TypedExpression::new(
                    Expression::Constant(value),
                    target.clone(),
                ));
            }
        }
        Ok(converted)
    }

    /// Calls a function with `name => value`.
    fn call_with_names(
        &mut self,
        function: &FunctionCall,
        signatures: &'static [Signature],
        values: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let names: Vec<_> = function
            .arguments
            .iter()
            .map(|argument| argument.name.as_deref())
            .collect();
        let (resolved, positions) = resolve_named(
            &function.name.name,
            signatures,
            &names,
            &types_of(&values),
            function.is_variadic,
        )?;
        let mut ordered = vec![None; resolved.arguments.len()];
        for (position, value) in positions.into_iter().zip(values) {
            ordered[position] = Some(value);
        }
        let arguments =
            ordered
                .into_iter()
                .zip(&resolved.signature.arguments)
                .map(|(value, declared)| {
                    value.unwrap_or_else(|| TypedExpression {
                        sql_type: SqlType::Unknown,
                        ..super::literal::text_constant(declared.default.unwrap_or_default())
                    })
                });
        self.finish_call(&resolved, arguments.collect(), function.is_variadic)
    }

    fn collect_set(
        &mut self,
        function: SetFunction,
        arguments: Vec<TypedExpression>,
        result: SqlType,
    ) -> Result<TypedExpression, SqlError> {
        let is_allowed = matches!(
            self.clause,
            Clause::Select
                | Clause::OrderBy
                | Clause::GroupBy
                | Clause::FromFunction
                | Clause::InsertedRow
                | Clause::WindowDefinition
        );
        if !is_allowed {
            let message = format!(
                "set-returning functions are not allowed in {}",
                self.clause.name()
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let (arguments, types) = split_types(arguments, result.clone());
        let set = SetCall {
            function,
            types,
            arguments,
        };
        let index = collect(&mut self.collected.sets, set);
        Ok(TypedExpression::new(
            Expression::Pending(Pending::Set(index)),
            result,
        ))
    }
}

pub(super) fn types_of(values: &[TypedExpression]) -> Vec<SqlType> {
    values.iter().map(|value| value.sql_type.clone()).collect()
}

/// Checks the number and the names of the arguments.
fn check_arguments(arguments: &[Argument]) -> Result<(), SqlError> {
    if arguments.len() > ARGUMENT_COUNT_MAX {
        let message = format!("cannot pass more than {ARGUMENT_COUNT_MAX} arguments to a function");
        return Err(SqlError::new(SqlState::TOO_MANY_ARGUMENTS, message));
    }
    let mut names = Vec::new();
    for argument in arguments {
        let message = match &argument.name {
            Some(name) if names.contains(&name) => {
                format!("argument name \"{name}\" used more than once")
            }
            None if !names.is_empty() => {
                "positional argument cannot follow named argument".to_owned()
            }
            name => {
                names.extend(name);
                continue;
            }
        };
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at_expression(&argument.value));
    }
    Ok(())
}

/// Rejects the clauses that only aggregate and window functions have.
fn check_plain_call(function: &FunctionCall) -> Result<(), SqlError> {
    let clauses = [
        (function.is_star, "*"),
        (function.is_distinct, "DISTINCT"),
        (function.is_within_group, "WITHIN GROUP"),
        (!function.order.is_empty(), "ORDER BY"),
        (function.filter.is_some(), "FILTER"),
        (function.over.is_some(), "OVER"),
    ];
    let Some((_, clause)) = clauses.iter().find(|(is_given, _)| *is_given) else {
        return Ok(());
    };
    let message = format!(
        "{clause} specified, but {} is not an aggregate function",
        function.name
    );
    Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
}

/// Returns the overloads of a name. `rank` and others are both window functions and aggregates.
pub(crate) fn find_signatures(name: &str, prefers_window: bool) -> Option<&'static [Signature]> {
    let registry = &*REGISTRY;
    let windows = registry.windows.get(name);
    let functions = registry.functions.get(name);
    let found = if prefers_window {
        windows.or(functions)
    } else {
        functions.or(windows)
    };
    found.map(Vec::as_slice)
}

pub(super) fn split_types(
    arguments: Vec<TypedExpression>,
    result: SqlType,
) -> (Vec<Expression>, Arc<CallTypes>) {
    let (values, types) = arguments
        .into_iter()
        .map(|argument| (argument.expression, argument.sql_type))
        .unzip();
    let types = CallTypes {
        arguments: types,
        result,
        modifier: TypeModifier::NONE,
        is_spread: false,
    };
    (values, types.into())
}
