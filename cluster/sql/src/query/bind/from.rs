//! `FROM`: relations, functions, subqueries and joins.
//!
//! The items of a list are joined from left to right, and each may use those before it, if it is
//! `LATERAL` or a function. The conditions of a join see only the relations of their own item.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{
    FunctionArg, FunctionArgExpr, Ident, Join as AstJoin, JoinConstraint, JoinOperator,
    ObjectName as AstName, Spanned, TableAlias, TableFactor, TableWithJoins,
};

use super::relation::function_call;
use super::{BoundQuery, Context};
use crate::expression::bind::{Clause, identifier, unsupported_syntax};
use crate::expression::{Expression, TypedExpression, common_type};
use crate::position::Locate as _;
use crate::query::plan::{Join, JoinKind, Plan};
use crate::query::scope::{Level, Scope, ScopeColumn, ScopeRelation};
use crate::sql_type::TypeModifier;

/// Relations of a `FROM` so far.
#[derive(Default)]
pub(crate) struct Source {
    pub(crate) plan: Option<Plan>,
    pub(crate) relations: Vec<ScopeRelation>,
    pub(crate) columns: Vec<ScopeColumn>,
    /// First relation and column of the current item.
    pub(super) start: (usize, usize),
}

/// Relation that is not joined yet. The columns begin at 0.
pub(super) struct Factor {
    pub(super) plan: Plan,
    pub(super) relations: Vec<ScopeRelation>,
    pub(super) columns: Vec<ScopeColumn>,
    /// Values of the relations before it that it uses.
    pub(super) captures: Vec<Expression>,
}

impl Factor {
    pub(super) fn of_relation(plan: Plan, relation: ScopeRelation) -> Self {
        Self {
            plan,
            columns: relation.columns.clone(),
            relations: vec![relation],
            captures: Vec::new(),
        }
    }
}

fn shift(columns: &mut [ScopeColumn], offset: usize) {
    for column in columns {
        column.value.expression.map_columns(&|index| index + offset);
    }
}

impl Context<'_> {
    pub(crate) fn bind_from(&self, items: &[TableWithJoins]) -> Result<Source, SqlError> {
        let mut source = Source::default();
        for item in items {
            let is_outer = |join: &AstJoin| {
                matches!(
                    join.join_operator,
                    JoinOperator::Right(_)
                        | JoinOperator::RightOuter(_)
                        | JoinOperator::FullOuter(_)
                )
            };
            if source.plan.is_some() && item.joins.iter().any(is_outer) {
                // These joins keep rows that have no partner, so they come before the others.
                let mut inner = Source::default();
                self.add_item(&mut inner, item)?;
                source.start = (source.relations.len(), source.columns.len());
                let factor = inner.into_factor();
                self.join(&mut source, factor, JoinKind::Inner, &JoinConstraint::None)?;
            } else {
                self.add_item(&mut source, item)?;
            }
        }
        Ok(source)
    }

    fn add_item(&self, source: &mut Source, item: &TableWithJoins) -> Result<(), SqlError> {
        source.start = (source.relations.len(), source.columns.len());
        let factor = self.bind_factor(source, &item.relation)?;
        self.join(source, factor, JoinKind::Inner, &JoinConstraint::None)?;
        for join in &item.joins {
            let (kind, constraint) = match &join.join_operator {
                JoinOperator::Join(constraint)
                | JoinOperator::Inner(constraint)
                | JoinOperator::CrossJoin(constraint) => (JoinKind::Inner, constraint),
                JoinOperator::Left(constraint) | JoinOperator::LeftOuter(constraint) => {
                    (JoinKind::Left, constraint)
                }
                JoinOperator::Right(constraint) | JoinOperator::RightOuter(constraint) => {
                    (JoinKind::Right, constraint)
                }
                JoinOperator::FullOuter(constraint) => (JoinKind::Full, constraint),
                _ => return Err(unsupported_syntax("this kind of join")),
            };
            let factor = self.bind_factor(source, &join.relation)?;
            self.join(source, factor, kind, constraint)?;
        }
        Ok(())
    }

    /// Joins a relation to those before it.
    pub(super) fn join(
        &self,
        source: &mut Source,
        mut factor: Factor,
        kind: JoinKind,
        constraint: &JoinConstraint,
    ) -> Result<(), SqlError> {
        let Some(left) = source.plan.take() else {
            source.plan = Some(factor.plan);
            source.relations = factor.relations;
            source.columns = factor.columns;
            return Ok(());
        };
        for relation in &factor.relations {
            let is_same = |other: &&ScopeRelation| {
                other.name == relation.name && (other.schema == relation.schema)
            };
            if source.relations.iter().any(|other| is_same(&other)) && !relation.name.is_empty() {
                let message = format!("table name \"{}\" specified more than once", relation.name);
                return Err(SqlError::new(SqlState::DUPLICATE_ALIAS, message));
            }
        }
        let offset = left.width();
        shift(&mut factor.columns, offset);
        for relation in &mut factor.relations {
            shift(&mut relation.columns, offset);
        }
        source.relations.append(&mut factor.relations);
        let condition = match constraint {
            JoinConstraint::None => {
                source.columns.append(&mut factor.columns);
                None
            }
            JoinConstraint::On(condition) => {
                source.columns.append(&mut factor.columns);
                let scope = Scope {
                    relations: &source.relations[source.start.0..],
                    columns: &source.columns[source.start.1..],
                    parent: self.outer,
                    ctes: self.ctes,
                };
                Some(self.with_binder(&scope, Clause::On, |binder| {
                    binder.bind_condition(condition)
                })?)
            }
            JoinConstraint::Using(names) => {
                let names = names.iter().map(|name| {
                    let name = name.0.last().and_then(|part| part.as_ident());
                    name.map(identifier).unwrap_or_default()
                });
                let names = names.collect::<Vec<_>>();
                self.merge_columns(source, factor.columns, kind, &names)?
            }
            JoinConstraint::Natural => {
                let left = &source.columns[source.start.1..];
                let names = left.iter().filter(|column| !column.is_system);
                let is_common = |name: &Arc<str>| {
                    let mut right = factor.columns.iter();
                    right.any(|column| column.name == *name && !column.is_system)
                };
                let names = names
                    .map(|column| &column.name)
                    .filter(|name| is_common(name));
                let names = names.map(ToString::to_string).collect::<Vec<_>>();
                self.merge_columns(source, factor.columns, kind, &names)?
            }
        };
        if !factor.captures.is_empty() && matches!(kind, JoinKind::Right | JoinKind::Full) {
            let message = "invalid reference to FROM-clause entry";
            return Err(
                SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message).with_detail(
                    "The combining JOIN type must be INNER or LEFT for a LATERAL reference.",
                ),
            );
        }
        source.plan = Some(Plan::Join(Arc::new(Join {
            kind,
            left,
            right: factor.plan,
            captures: (!factor.captures.is_empty()).then_some(factor.captures),
            keys: Vec::new(),
            condition,
        })));
        Ok(())
    }

    /// Joins by columns of the same name, which appear once and first.
    fn merge_columns(
        &self,
        source: &mut Source,
        mut right: Vec<ScopeColumn>,
        kind: JoinKind,
        names: &[String],
    ) -> Result<Option<Expression>, SqlError> {
        let mut left = source.columns.split_off(source.start.1);
        let take = |columns: &mut Vec<ScopeColumn>, name: &str, side: &str| {
            let mut found = columns
                .iter()
                .enumerate()
                .filter(|(_, column)| *column.name == *name);
            let error = match (found.next(), found.next()) {
                (Some((index, _)), None) => return Ok(columns.remove(index)),
                (None, _) => {
                    let message = format!(
                        "column \"{name}\" specified in USING clause does not exist in {side} table"
                    );
                    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
                }
                _ => {
                    let message = format!(
                        "common column name \"{name}\" appears more than once in {side} table"
                    );
                    SqlError::new(SqlState::AMBIGUOUS_COLUMN, message)
                }
            };
            Err(error)
        };
        let mut merged = Vec::new();
        let mut conditions = Vec::new();
        let scope = self.empty_scope();
        for name in names {
            let (one, two) = (
                take(&mut left, name, "left")?,
                take(&mut right, name, "right")?,
            );
            let (value, condition) = self.with_binder(&scope, Clause::On, |binder| {
                let condition = binder.operate(
                    "=",
                    vec![self.binder.copy(&one.value)?, self.binder.copy(&two.value)?],
                )?;
                let types = [&one.value.sql_type, &two.value.sql_type];
                let common = common_type(types).unwrap_or_else(|(one, _)| one);
                let is_same = types[0] == types[1];
                let value = match kind {
                    JoinKind::Full => {
                        let values =
                            vec![self.binder.copy(&one.value)?, self.binder.copy(&two.value)?];
                        let (values, common, modifier) = binder.unify(values, "JOIN/USING")?;
                        TypedExpression {
                            expression: Expression::Coalesce(values),
                            sql_type: common,
                            modifier,
                        }
                    }
                    kind => {
                        let value = if kind == JoinKind::Right {
                            &two.value
                        } else {
                            &one.value
                        };
                        if is_same {
                            value.clone()
                        } else {
                            binder.cast(value.clone(), &common, TypeModifier::NONE)?
                        }
                    }
                };
                Ok((value, condition.expression))
            })?;
            merged.push(ScopeColumn { value, ..one });
            conditions.push(condition);
        }
        source.columns.extend(merged);
        source.columns.extend(left);
        source.columns.extend(right);
        Ok(Expression::all(conditions))
    }

    /// Binds something that may use the relations before it.
    pub(super) fn with_lateral<T>(
        &self,
        source: &Source,
        bind: impl FnOnce(Context<'_>) -> Result<T, SqlError>,
    ) -> Result<(T, Vec<Expression>), SqlError> {
        if source.plan.is_none() {
            return Ok((bind(*self)?, Vec::new()));
        }
        let scope = Scope {
            relations: &source.relations,
            columns: &source.columns,
            parent: self.outer,
            ctes: self.ctes,
        };
        let level = Level::new(&scope);
        let bound = bind(Context {
            outer: Some(&level),
            ..*self
        })?;
        Ok((bound, level.into_captures()))
    }

    fn bind_factor(&self, source: &Source, factor: &TableFactor) -> Result<Factor, SqlError> {
        self.binder.count(1)?;
        self.binder
            .nested(|| self.bind_factor_inner(source, factor))
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each kind of item")]
    fn bind_factor_inner(&self, source: &Source, factor: &TableFactor) -> Result<Factor, SqlError> {
        match factor {
            TableFactor::Table {
                name,
                alias,
                args,
                with_ordinality,
                version,
                sample,
                ..
            } => {
                if sample.is_some() || version.is_some() && args.is_some() {
                    return Err(unsupported_syntax("this clause of a table"));
                }
                match args {
                    Some(args) => {
                        let call = function_call(name, &args.args);
                        self.bind_table_functions(
                            source,
                            vec![call],
                            *with_ordinality,
                            alias.as_ref(),
                        )
                    }
                    None => self
                        .bind_relation(name, version.as_ref(), alias.as_ref())
                        .map_err(|error| error.at(name.span())),
                }
            }
            TableFactor::Function {
                name,
                args,
                with_ordinality,
                alias,
                ..
            } => {
                let call = function_call(name, args);
                self.bind_table_functions(source, vec![call], *with_ordinality, alias.as_ref())
            }
            TableFactor::UNNEST {
                alias,
                array_exprs,
                with_ordinality,
                ..
            } => {
                let name = AstName::from(vec![Ident::new("unnest")]);
                let calls = array_exprs.iter().map(|array| {
                    let argument = FunctionArg::Unnamed(FunctionArgExpr::Expr(array.clone()));
                    function_call(&name, &[argument])
                });
                self.bind_table_functions(source, calls.collect(), *with_ordinality, alias.as_ref())
            }
            TableFactor::Derived {
                lateral,
                subquery,
                alias,
                ..
            } => {
                let bind = |context: Context<'_>| {
                    let mut bound = context.bind_query(subquery)?;
                    bound.finish_types(context)?;
                    Ok(bound)
                };
                let (bound, captures) = if *lateral {
                    self.with_lateral(source, bind)?
                } else {
                    (bind(*self)?, Vec::new())
                };
                let name = alias.as_ref().ok_or_else(|| {
                    let message = "subquery in FROM must have an alias";
                    let hint = "For example, FROM (SELECT ...) [AS] foo.";
                    SqlError::new(SqlState::SYNTAX_ERROR, message).with_hint(hint)
                })?;
                let relation = derived_relation(&bound, name)?;
                Ok(Factor {
                    captures,
                    ..Factor::of_relation(bound.plan, relation)
                })
            }
            TableFactor::NestedJoin {
                table_with_joins,
                alias,
            } => {
                let mut inner = Source::default();
                self.add_item(&mut inner, table_with_joins)?;
                let mut factor = inner.into_factor();
                if let Some(alias) = alias {
                    let mut relation = ScopeRelation {
                        name: identifier(&alias.name).into(),
                        schema: None,
                        columns: factor.columns,
                        table: None,
                    };
                    rename_columns(&mut relation, alias)?;
                    let columns = relation.columns.clone();
                    factor.columns = columns;
                    factor.relations = vec![relation];
                }
                Ok(factor)
            }
            _ => Err(unsupported_syntax("this item of FROM")),
        }
    }
}

impl Source {
    fn into_factor(self) -> Factor {
        Factor {
            plan: self.plan.unwrap_or_else(Plan::one_row),
            relations: self.relations,
            columns: self.columns,
            captures: Vec::new(),
        }
    }
}

/// Gives the first columns of a relation the names of its alias.
pub(super) fn rename_columns(
    relation: &mut ScopeRelation,
    alias: &TableAlias,
) -> Result<(), SqlError> {
    let available = relation
        .columns
        .iter()
        .filter(|column| !column.is_system)
        .count();
    if alias.columns.len() > available {
        let message = format!(
            "table \"{}\" has {available} columns available but {} columns specified",
            relation.name,
            alias.columns.len()
        );
        return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
    }
    let columns = relation
        .columns
        .iter_mut()
        .filter(|column| !column.is_system);
    for (column, name) in columns.zip(&alias.columns) {
        column.name = identifier(&name.name).into();
    }
    Ok(())
}

pub(super) fn output_columns(bound: &BoundQuery) -> Vec<ScopeColumn> {
    let columns = bound.columns.iter().enumerate();
    let columns = columns.map(|(index, column)| ScopeColumn {
        name: Arc::clone(&column.name),
        value: bound.column(index),
        source: None,
        is_system: false,
    });
    columns.collect()
}

fn derived_relation(bound: &BoundQuery, alias: &TableAlias) -> Result<ScopeRelation, SqlError> {
    let mut relation = ScopeRelation {
        name: identifier(&alias.name).into(),
        schema: None,
        columns: output_columns(bound),
        table: None,
    };
    rename_columns(&mut relation, alias)?;
    Ok(relation)
}
