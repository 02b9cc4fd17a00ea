//! `WITH` queries, also recursive ones.

use std::cell::Cell;
use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{Cte as AstCte, SetExpr, With as AstWith};

use super::{BoundQuery, Context, OutputColumn, set_operation};
use crate::expression::bind::{Clause, identifier, unsupported_syntax};
use crate::query::plan::{Cte, CteScan, Plan, SetOperator, With};
use crate::sql_type::SqlType;

/// `WITH` queries that a query can use.
pub(crate) struct CteScope<'c> {
    cte: BoundCte,
    parent: Option<&'c CteScope<'c>>,
}

/// `WITH` query as others see it.
struct BoundCte {
    name: String,
    number: usize,
    columns: Vec<OutputColumn>,
    /// Set while the recursive step is bound.
    is_working_table: bool,
    is_used: Cell<bool>,
}

/// Function that binds what follows `WITH`.
pub(crate) type BindBody<'b> = &'b mut dyn FnMut(&Context<'_>) -> Result<BoundQuery, SqlError>;

impl<'c> CteScope<'c> {
    /// Adds a `WITH` query whose rows the execution provides.
    pub(crate) fn provided(
        name: &str,
        number: usize,
        columns: Vec<OutputColumn>,
        parent: Option<&'c CteScope<'c>>,
    ) -> Self {
        let cte = BoundCte {
            name: name.to_owned(),
            number,
            columns,
            is_working_table: false,
            is_used: Cell::new(false),
        };
        Self { cte, parent }
    }

    /// Finds a `WITH` query by its name.
    pub(super) fn find(&self, name: &str) -> Option<(Plan, &[OutputColumn])> {
        if self.cte.name != name {
            return self.parent?.find(name);
        }
        self.cte.is_used.set(true);
        let columns = self.cte.columns.iter();
        let scan = CteScan {
            cte: self.cte.number,
            name: self.cte.name.as_str().into(),
            alias: None,
            columns: columns.map(|column| Arc::clone(&column.name)).collect(),
            is_working_table: self.cte.is_working_table,
        };
        Some((Plan::CteScan(scan.into()), &self.cte.columns))
    }
}

impl Context<'_> {
    /// Binds `WITH` queries, and then what can use them.
    pub(crate) fn bind_with(
        &self,
        with: &AstWith,
        body: BindBody<'_>,
    ) -> Result<BoundQuery, SqlError> {
        let mut names = std::collections::BTreeSet::new();
        for cte in &with.cte_tables {
            let name = identifier(&cte.alias.name);
            if !names.insert(name.clone()) {
                let message = format!("WITH query name \"{name}\" specified more than once");
                return Err(SqlError::new(SqlState::DUPLICATE_ALIAS, message));
            }
        }
        self.bind_ctes(&with.cte_tables, with.recursive, Vec::new(), body)
    }

    /// Binds the first query of `rest` in view of those before it, then the others.
    fn bind_ctes(
        &self,
        rest: &[AstCte],
        is_recursive: bool,
        mut bound: Vec<Cte>,
        body: BindBody<'_>,
    ) -> Result<BoundQuery, SqlError> {
        let Some((next, rest)) = rest.split_first() else {
            let body = body(self)?;
            let with = With {
                ctes: bound,
                body: body.plan,
            };
            return Ok(BoundQuery {
                plan: Plan::With(with.into()),
                columns: body.columns,
            });
        };
        let number = self.binder.next_cte.get();
        self.binder.next_cte.set(number + 1);
        let name = identifier(&next.alias.name);
        let (cte, columns) = self.bind_cte(next, &name, number, is_recursive)?;
        bound.push(cte);
        let scope = CteScope {
            cte: BoundCte {
                name,
                number,
                columns,
                is_working_table: false,
                is_used: Cell::new(false),
            },
            parent: self.ctes,
        };
        let context = Context {
            ctes: Some(&scope),
            ..*self
        };
        self.binder
            .nested(|| context.bind_ctes(rest, is_recursive, bound, body))
    }

    fn bind_cte(
        &self,
        cte: &AstCte,
        name: &str,
        number: usize,
        is_recursive: bool,
    ) -> Result<(Cte, Vec<OutputColumn>), SqlError> {
        let rename = |bound: &mut BoundQuery| {
            let aliases = &cte.alias.columns;
            if aliases.len() > bound.columns.len() {
                let message = format!(
                    "WITH query \"{name}\" has {} columns available but {} columns specified",
                    bound.columns.len(),
                    aliases.len()
                );
                return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
            }
            for (column, alias) in bound.columns.iter_mut().zip(aliases) {
                column.name = identifier(&alias.name).into();
            }
            Ok(())
        };
        let union = match &*cte.query.body {
            SetExpr::SetOperation {
                left,
                op,
                set_quantifier,
                right,
            } if is_recursive
                && cte.query.order_by.is_none()
                && cte.query.limit_clause.is_none() =>
            {
                let (operator, is_all) = set_operation::operator(*op, *set_quantifier)?;
                (operator == SetOperator::Union && cte.query.with.is_none())
                    .then_some((left, right, is_all))
            }
            _ => None,
        };
        let Some((left, right, is_all)) = union else {
            let mut bound = self.bind_query(&cte.query)?;
            bound.finish_types(*self)?;
            rename(&mut bound)?;
            let cte = Cte {
                number,
                name: name.into(),
                plan: bound.plan,
                recursion: None,
            };
            return Ok((cte, bound.columns));
        };
        let mut first = self.binder.nested(|| self.bind_set(left))?;
        let original = first.clone();
        first.finish_types(*self)?;
        rename(&mut first)?;
        let scope = CteScope {
            cte: BoundCte {
                name: name.to_owned(),
                number,
                columns: first.columns.clone(),
                is_working_table: true,
                is_used: Cell::new(false),
            },
            parent: self.ctes,
        };
        let context = Context {
            ctes: Some(&scope),
            ..*self
        };
        let mut step = self.binder.nested(|| context.bind_set(right))?;
        if !scope.cte.is_used.get() {
            // An ordinary union.
            let mut bound = self.combine(SetOperator::Union, is_all, original, step)?;
            rename(&mut bound)?;
            let cte = Cte {
                number,
                name: name.into(),
                plan: bound.plan,
                recursion: None,
            };
            return Ok((cte, bound.columns));
        }
        if step.columns.len() != first.columns.len() {
            let message = "each UNION query must have the same number of columns";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        Self::check_step_types(name, &first, &step)?;
        let types: Vec<SqlType> = first
            .columns
            .iter()
            .map(|column| column.sql_type.clone())
            .collect();
        let empty = self.empty_scope();
        self.with_binder(&empty, Clause::Select, |binder| {
            step.convert_columns(binder, &types)
        })?;
        let cte = Cte {
            number,
            name: name.into(),
            plan: first.plan,
            recursion: Some((step.plan, !is_all)),
        };
        Ok((cte, first.columns))
    }

    /// Checks that the step does not need wider types than the first rows.
    fn check_step_types(name: &str, first: &BoundQuery, step: &BoundQuery) -> Result<(), SqlError> {
        if first.columns.is_empty() {
            return Err(unsupported_syntax("a recursive query without columns"));
        }
        for (index, (column, next)) in first.columns.iter().zip(&step.columns).enumerate() {
            let common = crate::expression::common_type([&column.sql_type, &next.sql_type]);
            let common = common.map_err(|(one, two)| {
                let message = format!("UNION types {one} and {two} cannot be matched");
                SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            })?;
            if common != column.sql_type {
                let message = format!(
                    "recursive query \"{name}\" column {} has type {} in non-recursive term but type {common} overall",
                    index + 1,
                    column.sql_type
                );
                let hint = "Cast the output of the non-recursive term to the correct type.";
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_hint(hint));
            }
        }
        Ok(())
    }
}
