//! Functions in `FROM`.

use std::sync::Arc;

use pyralog_parser::ast::{Alias, Expr, ExprKind, FromFunction, FunctionCall};
use pyralog_types::{SqlError, SqlState};

use super::from::{Factor, Source};
use super::{Context, output_name};
use crate::expression::bind::Clause;
use crate::expression::{Expression, ExpressionBinder, Pending, TypedExpression};
use crate::position::Locate as _;
use crate::query::plan::{FunctionScan, FunctionSource, Plan};
use crate::query::scope::{ScopeColumn, ScopeRelation};
use crate::sql_type::SqlType;

/// Functions whose only output parameter has the name `value`.
const VALUE_FUNCTIONS: [&str; 4] = [
    "json_array_elements",
    "json_array_elements_text",
    "jsonb_array_elements",
    "jsonb_array_elements_text",
];

/// Bound function of `FROM`.
struct TableFunction {
    name: String,
    source: FunctionSource,
    result: SqlType,
}

/// Returns a call of the function `name` that has nothing but positional arguments.
pub(super) fn plain_call<'e>(expr: &'e Expr, name: &str) -> Option<&'e FunctionCall> {
    let ExprKind::Function(call) = &expr.kind else {
        return None;
    };
    let is_plain = call.name.schema.is_none()
        && *call.name.name == *name
        && !(call.is_star || call.is_distinct || call.is_variadic)
        && call.order.is_empty()
        && call.filter.is_none()
        && call.over.is_none()
        && call
            .arguments
            .iter()
            .all(|argument| argument.name.is_none());
    is_plain.then_some(call)
}

impl Context<'_> {
    /// Binds functions whose rows stand side by side.
    pub(super) fn bind_functions(
        &self,
        source: &Source,
        functions: &[FromFunction],
        has_ordinality: bool,
        alias: Option<&Alias>,
    ) -> Result<Factor, SqlError> {
        if let ([function], false) = (functions, has_ordinality)
            && function.columns.is_empty()
            && let Some(call) = plain_call(&function.call, "history")
        {
            return self.bind_history(source, call);
        }
        let mut bound = Vec::new();
        let ((), captures) = self.with_lateral(source, |context| {
            context.with_binder(&context.empty_scope(), Clause::FromFunction, |binder| {
                functions.iter().try_for_each(|function| {
                    bind_function(binder, function, &mut bound)
                        .map_err(|error| error.at_expression(&function.call))
                })
            })
        })?;
        let mut relation = ScopeRelation::new(&bound[0].name, Vec::new());
        relation.is_scalar =
            bound.len() == 1 && !has_ordinality && !matches!(bound[0].result, SqlType::Row(_));
        let alias = alias.filter(|_| bound.len() == 1);
        let mut columns: Vec<(Arc<str>, SqlType)> = Vec::new();
        let mut functions = Vec::new();
        for TableFunction {
            name,
            source,
            result,
        } in bound
        {
            let start = columns.len();
            match result {
                SqlType::Row(fields) => columns.extend(
                    fields
                        .iter()
                        .map(|field| (Arc::clone(&field.name), field.field_type.clone())),
                ),
                scalar if &*name == "pg_partition_ancestors" => {
                    columns.push(("relid".into(), scalar));
                }
                scalar if VALUE_FUNCTIONS.contains(&&*name) => {
                    columns.push(("value".into(), scalar));
                }
                scalar => columns.push((alias.map_or(&*name, |alias| &alias.name).into(), scalar)),
            }
            functions.push((source, columns.len() - start));
        }
        if has_ordinality {
            columns.push(("ordinality".into(), SqlType::Int8));
        }
        let scan = FunctionScan {
            alias: Arc::clone(&relation.name),
            columns: columns.iter().map(|(name, _)| Arc::clone(name)).collect(),
            functions,
            has_ordinality,
        };
        let columns = columns
            .into_iter()
            .enumerate()
            .map(|(index, (name, sql_type))| ScopeColumn {
                name,
                value: TypedExpression::new(Expression::Column(index), sql_type),
                source: None,
                is_system: false,
            });
        relation.columns = columns.collect();
        Ok(Factor {
            captures,
            ..Factor::of_relation(Plan::FunctionScan(scan.into()), relation)
        })
    }
}

/// Binds a function. `unnest` with several arrays means one call for each.
fn bind_function(
    binder: &mut ExpressionBinder<'_>,
    function: &FromFunction,
    bound: &mut Vec<TableFunction>,
) -> Result<(), SqlError> {
    let Some(call) = plain_call(&function.call, "unnest").filter(|call| call.arguments.len() > 1)
    else {
        let value = binder.bind(&function.call)?;
        bound.push(table_function(binder, function, value)?);
        return Ok(());
    };
    for argument in &call.arguments {
        let array = binder.bind(&argument.value)?;
        let value = binder.call_named("unnest", vec![array])?;
        bound.push(table_function(binder, function, value)?);
    }
    Ok(())
}

fn table_function(
    binder: &mut ExpressionBinder<'_>,
    function: &FromFunction,
    value: TypedExpression,
) -> Result<TableFunction, SqlError> {
    let value = binder.known(value)?;
    let syntax_error = |message| Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    match (&value.sql_type, function.columns.is_empty()) {
        (SqlType::Record, true) => {
            return syntax_error(
                "a column definition list is required for functions returning \"record\"",
            );
        }
        (SqlType::Record | SqlType::Row(_), false) => {
            return Err(SqlError::unsupported("a column definition list"));
        }
        (_, false) => {
            return syntax_error(
                "a column definition list is only allowed for functions returning \"record\"",
            );
        }
        (_, true) => {}
    }
    let mut sets = std::mem::take(&mut binder.collected.sets);
    let source = match (value.expression, sets.len()) {
        (Expression::Pending(Pending::Set(_)), 1) => FunctionSource::Set(sets.remove(0)),
        (expression, 0) => FunctionSource::Scalar(expression),
        _ => {
            let message = "set-returning functions must appear at top level of FROM";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
    };
    Ok(TableFunction {
        name: output_name(&function.call),
        source,
        result: value.sql_type,
    })
}
