//! `WITH` queries, also recursive ones.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_parser::ast::{self, QueryBody};
use pyralog_types::{SqlError, SqlState};

use super::recursion::binding_order;
use super::{BoundQuery, Context, OutputColumn, too_complex};
use crate::catalog::Name;
use crate::expression::bind::Clause;
use crate::position::Locate as _;
use crate::query::plan::{Cte, CteScan, Plan};
use crate::sql_type::{SqlType, TypeModifier};

/// Maximum number of queries of one `WITH`. Too low: generated statements are refused. Too high: a
/// chain of queries that read each other overflows the stack.
const CTE_COUNT_MAX: usize = 200;

/// `WITH` queries that a query can use.
pub(crate) struct CteScope<'c> {
    /// Scans by their names, or the errors for reading them. Later entries hide earlier ones.
    ctes: Vec<(Name, Result<BoundQuery, SqlError>)>,
    parent: Option<&'c CteScope<'c>>,
}

/// Function that binds what follows `WITH`.
pub(crate) type BindBody<'b> = &'b mut dyn FnMut(&Context<'_>) -> Result<BoundQuery, SqlError>;

impl<'c> CteScope<'c> {
    /// Creates the empty scope of a `WITH` whose queries have these names.
    pub(crate) fn new<'n>(
        names: impl IntoIterator<Item = &'n Name>,
        parent: Option<&'c CteScope<'c>>,
    ) -> Result<Self, SqlError> {
        let mut known = BTreeSet::new();
        if let Some(name) = names.into_iter().find(|name| !known.insert(*name)) {
            let message = format!("WITH query name \"{name}\" specified more than once");
            return Err(SqlError::new(SqlState::DUPLICATE_ALIAS, message));
        }
        if known.len() > CTE_COUNT_MAX {
            return Err(too_complex());
        }
        Ok(Self {
            ctes: Vec::new(),
            parent,
        })
    }

    /// Adds a query whose first columns get the names of `aliases`.
    pub(crate) fn add(
        &mut self,
        name: &Name,
        aliases: &[Name],
        number: usize,
        columns: Vec<OutputColumn>,
    ) -> Result<(), SqlError> {
        let scan = scan(name, aliases, number, columns, false)?;
        self.ctes.push((name.clone(), Ok(scan)));
        Ok(())
    }

    /// Adds a query that cannot be read.
    pub(crate) fn refuse(&mut self, name: &Name, error: SqlError) {
        self.ctes.push((name.clone(), Err(error)));
    }

    /// Returns a scan of the query with a name.
    pub(super) fn find(&self, name: &str) -> Option<Result<BoundQuery, SqlError>> {
        match self.ctes.iter().rfind(|(known, _)| **known == *name) {
            Some((_, scan)) => Some(scan.clone()),
            None => self.parent?.find(name),
        }
    }
}

/// Returns a scan of the rows of a query.
fn scan(
    name: &Name,
    aliases: &[Name],
    number: usize,
    mut columns: Vec<OutputColumn>,
    is_working_table: bool,
) -> Result<BoundQuery, SqlError> {
    if aliases.len() > columns.len() {
        let message = format!(
            "WITH query \"{name}\" has {} columns available but {} columns specified",
            columns.len(),
            aliases.len()
        );
        return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
    }
    for (column, alias) in columns.iter_mut().zip(aliases) {
        column.name = (&**alias).into();
    }
    let scan = CteScan {
        cte: number,
        name: (&**name).into(),
        alias: None,
        columns: columns
            .iter()
            .map(|column| Arc::clone(&column.name))
            .collect(),
        is_working_table,
    };
    Ok(BoundQuery {
        plan: Plan::CteScan(scan.into()),
        columns,
    })
}

impl<'q> Context<'q> {
    /// Returns the context in which these `WITH` queries are visible.
    pub(crate) fn with_ctes(self, scope: &'q CteScope<'q>) -> Self {
        Self {
            ctes: Some(scope),
            ..self
        }
    }

    /// Returns the number for a new `WITH` query.
    pub(crate) fn next_cte_number(&self) -> usize {
        self.binder.next_cte.replace(self.binder.next_cte.get() + 1)
    }

    /// Binds `WITH` queries, and then what can use them.
    pub(crate) fn bind_with(
        &self,
        with: &ast::With,
        body: BindBody<'_>,
    ) -> Result<BoundQuery, SqlError> {
        let mut scope = CteScope::new(with.ctes.iter().map(|cte| &cte.name), self.ctes)?;
        let ctes = self.bind_ctes(&mut scope, &with.ctes, with.is_recursive)?;
        let mut bound = body(&self.with_ctes(&scope))?;
        bound.plan = bound.plan.with_ctes(ctes);
        Ok(bound)
    }

    /// Binds queries and adds them to a scope. All are materialized: `NOT MATERIALIZED` never changes rows.
    pub(crate) fn bind_ctes(
        &self,
        scope: &mut CteScope<'_>,
        ctes: &[ast::Cte],
        is_recursive: bool,
    ) -> Result<Vec<Cte>, SqlError> {
        let order = if is_recursive {
            binding_order(ctes)?
        } else {
            ctes.iter().map(|cte| (cte, false)).collect()
        };
        let mut plans = Vec::new();
        for (cte, reads_itself) in order {
            let number = self.next_cte_number();
            let context = self.with_ctes(scope);
            let (bound, recursion) = if reads_itself {
                let (first, step) = self
                    .binder
                    .nested(|| context.bind_recursive(cte, number, &mut plans))?;
                (first, Some(step))
            } else {
                let mut bound = context.bind_query(&cte.query)?;
                bound.finish_types(context)?;
                (bound, None)
            };
            plans.push(Cte {
                number,
                name: (&*cte.name).into(),
                plan: bound.plan,
                recursion,
            });
            scope
                .add(&cte.name, &cte.columns, number, bound.columns)
                .map_err(|error| error.at(cte.position))?;
        }
        Ok(plans)
    }

    /// Binds a query that reads itself. Returns its first rows, and the recursion. Its own `WITH`
    /// queries, which both can read, are added to `plans`.
    fn bind_recursive(
        &self,
        cte: &ast::Cte,
        number: usize,
        plans: &mut Vec<Cte>,
    ) -> Result<(BoundQuery, (Plan, bool)), SqlError> {
        let QueryBody::SetOperation {
            is_all,
            left,
            right,
            ..
        } = &cte.query.body
        else {
            unreachable!("the form of recursive queries was checked");
        };
        let inner = cte.query.with.iter().flat_map(|with| &with.ctes);
        let mut scope = CteScope::new(inner.map(|cte| &cte.name), self.ctes)?;
        if let Some(with) = &cte.query.with {
            plans.extend(self.bind_ctes(&mut scope, &with.ctes, with.is_recursive)?);
        }
        let mut first = self.with_ctes(&scope).bind_query(left)?;
        first.finish_types(*self)?;
        let working_table = scan(&cte.name, &cte.columns, number, first.columns.clone(), true)?;
        scope.ctes.push((cte.name.clone(), Ok(working_table)));
        let mut step = self.with_ctes(&scope).bind_operand(right)?;
        Self::check_step_types(&cte.name, &first, &step)?;
        let types: Vec<_> = first
            .columns
            .iter()
            .map(|column| column.sql_type.clone())
            .collect();
        if !is_all {
            types.iter().try_for_each(SqlType::check_equality)?;
        }
        self.with_binder(&self.empty_scope(), Clause::Select, |binder| {
            step.convert_columns(binder, &types)
        })?;
        Ok((first, (step.plan, !is_all)))
    }

    /// Checks that the step does not need wider types than the first rows.
    fn check_step_types(name: &str, first: &BoundQuery, step: &BoundQuery) -> Result<(), SqlError> {
        if step.columns.len() != first.columns.len() {
            let message = "each UNION query must have the same number of columns";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        for (index, (column, next)) in first.columns.iter().zip(&step.columns).enumerate() {
            let common = crate::expression::common_type([&column.sql_type, &next.sql_type]);
            let common = common.map_err(|(one, two)| {
                let message = format!("UNION types {one} and {two} cannot be matched");
                SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            })?;
            let loses_modifier =
                column.modifier != TypeModifier::NONE && column.modifier != next.modifier;
            if common != column.sql_type || loses_modifier {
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
