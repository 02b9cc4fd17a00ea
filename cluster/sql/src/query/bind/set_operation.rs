//! `UNION`, `INTERSECT` and `EXCEPT`.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState, StatementPart};
use sqlparser::ast::{SetExpr, SetOperator as AstOperator, SetQuantifier};

use super::{BoundQuery, Context};
use crate::expression::bind::{Clause, unsupported_syntax};
use crate::expression::common_type;
use crate::position::Locate as _;
use crate::query::plan::{Plan, SetOperation, SetOperator};
use crate::sql_type::{SqlType, TypeModifier};

/// Returns the operator and whether duplicates stay.
pub(super) fn operator(
    operator: AstOperator,
    quantifier: SetQuantifier,
) -> Result<(SetOperator, bool), SqlError> {
    let operator = match operator {
        AstOperator::Union => SetOperator::Union,
        AstOperator::Intersect => SetOperator::Intersect,
        AstOperator::Except | AstOperator::Minus => SetOperator::Except,
    };
    match quantifier {
        SetQuantifier::All => Ok((operator, true)),
        SetQuantifier::None | SetQuantifier::Distinct => Ok((operator, false)),
        _ => Err(unsupported_syntax("BY NAME")),
    }
}

impl Context<'_> {
    /// Binds a chain of set operations from left to right, without recursion.
    pub(super) fn bind_set_operations(&self, body: &SetExpr) -> Result<BoundQuery, SqlError> {
        let mut chain = Vec::new();
        let mut first = body;
        while let SetExpr::SetOperation {
            left,
            op,
            set_quantifier,
            right,
        } = first
        {
            chain.push((operator(*op, *set_quantifier)?, &**right));
            first = left;
        }
        let mut bound = self.bind_set(first)?;
        for ((operator, is_all), query) in chain.into_iter().rev() {
            let right = self.binder.nested(|| self.bind_set(query))?;
            let combined = self.combine(operator, is_all, bound, right);
            bound = combined.map_err(|error| error.find_in(query))?;
        }
        Ok(bound)
    }

    /// Combines two queries whose columns get common types.
    pub(super) fn combine(
        &self,
        operator: SetOperator,
        is_all: bool,
        mut left: BoundQuery,
        mut right: BoundQuery,
    ) -> Result<BoundQuery, SqlError> {
        let name = match operator {
            SetOperator::Union => "UNION",
            SetOperator::Intersect => "INTERSECT",
            SetOperator::Except => "EXCEPT",
        };
        if left.columns.len() != right.columns.len() {
            let message = format!("each {name} query must have the same number of columns");
            let error = SqlError::new(SqlState::SYNTAX_ERROR, message);
            return Err(error.about(StatementPart::Item(0)));
        }
        let pairs = left.columns.iter().zip(&right.columns);
        let types = pairs.map(|(one, two)| {
            let common = common_type([&one.sql_type, &two.sql_type]);
            common.map_err(|(one, two)| {
                let message = format!("{name} types {one} and {two} cannot be matched");
                SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            })
        });
        let types = types.collect::<Result<Vec<SqlType>, _>>()?;
        let scope = self.empty_scope();
        self.with_binder(&scope, Clause::Select, |binder| {
            left.convert_columns(binder, &types)?;
            right.convert_columns(binder, &types)
        })?;
        let mut columns = left.columns;
        for (column, other) in columns.iter_mut().zip(&right.columns) {
            column.source = None;
            if column.modifier != other.modifier {
                column.modifier = TypeModifier::NONE;
            }
        }
        let operation = SetOperation {
            operator,
            is_all,
            left: left.plan,
            right: right.plan,
        };
        Ok(BoundQuery {
            plan: Plan::SetOperation(Arc::new(operation)),
            columns,
        })
    }
}
