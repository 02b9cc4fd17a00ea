//! Calls of functions, aggregates and window functions, and syntax that means one.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{
    DuplicateTreatment, Expr, Function as FunctionCall, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, OrderByExpr,
};

use super::{Clause, ExpressionBinder, Pending, call, identifier, unsupported_syntax};
use crate::expression::convert::parse_text;
use crate::expression::functions::set::SetFunction;
use crate::expression::resolve::{Resolved, resolve_function, unknown_function};
use crate::expression::signature::{REGISTRY, Routine, Signature};
use crate::expression::{CallTypes, CastContext, Expression, TypedExpression};
use crate::sql_type::{SqlType, TypeModifier};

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

/// Arguments of a call.
pub(super) struct Arguments<'a> {
    pub(super) values: Vec<(Option<String>, &'a Expr)>,
    pub(super) is_star: bool,
    pub(super) is_distinct: bool,
    pub(super) order: &'a [OrderByExpr],
}

impl<'a> Arguments<'a> {
    pub(super) fn of(arguments: &'a FunctionArguments) -> Result<Self, SqlError> {
        let mut parsed = Self {
            values: Vec::new(),
            is_star: false,
            is_distinct: false,
            order: &[],
        };
        let list = match arguments {
            FunctionArguments::None => return Ok(parsed),
            FunctionArguments::Subquery(_) => {
                return Err(unsupported_syntax("a query as argument"));
            }
            FunctionArguments::List(list) => list,
        };
        parsed.is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
        for argument in &list.args {
            let (name, value) = match argument {
                FunctionArg::Unnamed(value) => (None, value),
                FunctionArg::Named { name, arg, .. }
                | FunctionArg::ExprNamed {
                    name: Expr::Identifier(name),
                    arg,
                    ..
                } => (Some(identifier(name)), arg),
                FunctionArg::ExprNamed { .. } => return Err(unsupported_syntax("this argument")),
            };
            match value {
                FunctionArgExpr::Expr(value) => parsed.values.push((name, value)),
                FunctionArgExpr::Wildcard => parsed.is_star = true,
                _ => return Err(unsupported_syntax("this argument")),
            }
        }
        for clause in &list.clauses {
            match clause {
                FunctionArgumentClause::OrderBy(order) => parsed.order = order,
                _ => return Err(unsupported_syntax("this clause of a function")),
            }
        }
        Ok(parsed)
    }
}

impl ExpressionBinder<'_> {
    pub(super) fn bind_function(
        &mut self,
        function: &FunctionCall,
    ) -> Result<TypedExpression, SqlError> {
        let parts: Vec<_> = function
            .name
            .0
            .iter()
            .filter_map(|part| part.as_ident())
            .collect();
        let name = parts
            .last()
            .map(|part| identifier(part))
            .unwrap_or_default();
        let is_known_schema = |schema: &str| matches!(schema, "pg_catalog" | "information_schema");
        let is_foreign = parts.len() > 1 && !is_known_schema(&identifier(parts[parts.len() - 2]));
        if let (FunctionArguments::Subquery(query), "array") = (&function.args, name.as_str()) {
            return self.bind_array_subquery(query);
        }
        let arguments = Arguments::of(&function.args)?;
        if parts.len() == 1
            && let Some(special) = self.bind_keyword_function(&name, &arguments)?
        {
            return Ok(special);
        }
        let is_window = function.over.is_some();
        let signatures = if is_foreign {
            None
        } else {
            find_signatures(&name, is_window)
        };
        let is_aggregate = signatures.is_some_and(|signatures| {
            matches!(
                signatures[0].routine,
                Routine::Aggregate(_) | Routine::Window(_)
            )
        });
        if !is_aggregate {
            for (is_given, what) in [
                (is_window, "OVER"),
                (arguments.is_distinct, "DISTINCT"),
                (!arguments.order.is_empty(), "ORDER BY"),
                (function.filter.is_some(), "FILTER"),
                (!function.within_group.is_empty(), "WITHIN GROUP"),
                (arguments.is_star, "*"),
            ] {
                if is_given && signatures.is_some() {
                    let message =
                        format!("{what} specified, but {name} is not an aggregate function");
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
            }
        }
        if is_aggregate {
            let signatures = signatures.unwrap_or_default();
            return self.bind_aggregate(&name, signatures, function, &arguments);
        }
        let mut values = Vec::new();
        for (argument, value) in &arguments.values {
            values.push((argument.clone(), self.bind(value)?));
        }
        let Some(signatures) = signatures else {
            return self.bind_type_function(&name, values);
        };
        if values.iter().any(|(name, _)| name.is_some()) {
            return self.call_with_names(&name, signatures, values);
        }
        let values: Vec<_> = values.into_iter().map(|(_, value)| value).collect();
        let is_cast = values.len() == 1 && SqlType::from_type_name(&name).is_some();
        if is_cast
            && !signatures
                .iter()
                .any(|signature| signature.arguments.len() == 1)
        {
            return self.bind_type_function(
                &name,
                values.into_iter().map(|value| (None, value)).collect(),
            );
        }
        self.call_signatures(&name, signatures, values)
    }

    /// Calls a function by its name.
    pub(crate) fn call_named(
        &mut self,
        name: &str,
        arguments: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let signatures = find_signatures(name, false);
        let signatures = signatures.ok_or_else(|| unknown_function(name, &[]))?;
        self.call_signatures(name, signatures, arguments)
    }

    fn call_signatures(
        &mut self,
        name: &str,
        signatures: &'static [Signature],
        arguments: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let types: Vec<_> = arguments
            .iter()
            .map(|argument| argument.sql_type.clone())
            .collect();
        let resolved = resolve_function(name, signatures, &types, false)?;
        self.finish_call(&resolved, arguments)
    }

    /// Converts the arguments of a resolved function, adds defaults, and creates the call.
    fn finish_call(
        &mut self,
        resolved: &Resolved,
        arguments: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let arguments = self.convert_arguments(resolved, arguments)?;
        match resolved.signature.routine {
            Routine::Scalar(function) => {
                if self.binder.is_shared_definition {
                    crate::shared::check_stored_function(&function)?;
                }
                // Functions with several output columns return a row.
                Ok(call(function, arguments, resolved.result.clone()))
            }
            Routine::Set(function) => {
                self.collect_set(function, arguments, resolved.result.clone())
            }
            _ => Err(unsupported_syntax("an aggregate function here")),
        }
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
            converted.push(value.ok_or_else(|| unsupported_syntax("this argument"))?);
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
        name: &str,
        signatures: &'static [Signature],
        values: Vec<(Option<String>, TypedExpression)>,
    ) -> Result<TypedExpression, SqlError> {
        let types: Vec<_> = values
            .iter()
            .map(|(_, value)| value.sql_type.clone())
            .collect();
        let has_names = |signature: &&Signature| {
            values.iter().all(|(name, _)| {
                let is_same = |known: &str| name.as_ref().is_none_or(|name| name == known);
                signature
                    .arguments
                    .iter()
                    .any(|argument| is_same(argument.name))
            })
        };
        let signature = signatures.iter().find(has_names);
        let signature = signature.ok_or_else(|| unknown_function(name, &types))?;
        let mut ordered: Vec<Option<TypedExpression>> = vec![None; signature.arguments.len()];
        for (index, (name, value)) in values.into_iter().enumerate() {
            let position = match &name {
                Some(name) => signature
                    .arguments
                    .iter()
                    .position(|argument| argument.name == name),
                None => Some(index),
            };
            if let Some(slot) = position.and_then(|position| ordered.get_mut(position)) {
                *slot = Some(value);
            }
        }
        let arguments =
            ordered
                .into_iter()
                .zip(&signature.arguments)
                .map(|(value, argument)| match (value, argument.default) {
                    (Some(value), _) => Ok(value),
                    (None, Some(default)) => {
                        let value =
                            parse_text(default, &argument.sql_type, self.binder.environment)?;
                        Ok(TypedExpression::new(
                            Expression::Constant(value),
                            argument.sql_type.clone(),
                        ))
                    }
                    (None, None) => Err(unknown_function(name, &types)),
                });
        let arguments = arguments.collect::<Result<_, _>>()?;
        self.call_signatures(name, signatures, arguments)
    }

    fn collect_set(
        &mut self,
        function: SetFunction,
        arguments: Vec<TypedExpression>,
        result: SqlType,
    ) -> Result<TypedExpression, SqlError> {
        let is_allowed = matches!(
            self.clause,
            Clause::Select | Clause::OrderBy | Clause::GroupBy | Clause::FromFunction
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
        self.collected.sets.push(set);
        let index = self.collected.sets.len() - 1;
        Ok(TypedExpression::new(
            Expression::Pending(Pending::Set(index)),
            result,
        ))
    }
}

fn find_signatures(name: &str, is_window: bool) -> Option<&'static [Signature]> {
    let registry = &*REGISTRY;
    let windows = registry.windows.get(name);
    let functions = registry.functions.get(name);
    let found = if is_window {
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
