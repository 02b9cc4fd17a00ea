//! `FROM`: relations, functions, subqueries and joins.
//!
//! The items of a list are joined from left to right, and each may use those before it, if it is
//! `LATERAL` or a function. The conditions of a join see only the relations of their own item.

use std::sync::Arc;

use pyralog_parser::ast::{self, Alias, FromItem, FromSource, JoinCondition, JoinType};
use pyralog_types::{Datum, SqlError, SqlState};

use super::{BoundQuery, Context};
use crate::catalog::Name;
use crate::expression::bind::{Clause, PART_BYTES};
use crate::expression::{Expression, TypedExpression};
use crate::position::Locate as _;
use crate::query::plan::{Join, JoinKind, Plan};
use crate::query::scope::{Level, Scope, ScopeColumn, ScopeRelation};

/// Maximum number of relations in one `FROM`. Too low: generated statements are refused. Too high:
/// dropping the plan overflows the stack.
const RELATION_COUNT_MAX: usize = 4_000;

/// Relations of a `FROM` so far.
#[derive(Default)]
pub(crate) struct Source {
    pub(crate) plan: Option<Plan>,
    pub(crate) relations: Vec<ScopeRelation>,
    pub(crate) columns: Vec<ScopeColumn>,
    /// First relation and column of the current item.
    start: (usize, usize),
    /// Number of columns of the plan.
    width: usize,
    /// Number of outer levels that have earlier items of the same `FROM`.
    nesting: usize,
    /// Number of columns of the table that the statement changes, which no other item may use.
    target_width: usize,
    /// Set if a recursive query reads its own rows here.
    pub(super) has_working_table: bool,
}

/// Relation that is not joined yet. The columns begin at 0.
pub(super) struct Factor {
    pub(super) plan: Plan,
    pub(super) relations: Vec<ScopeRelation>,
    pub(super) columns: Vec<ScopeColumn>,
    /// Values of the relations before it that it uses.
    pub(super) captures: Vec<Expression>,
    pub(super) has_working_table: bool,
}

impl Factor {
    pub(super) fn of_relation(plan: Plan, relation: ScopeRelation) -> Self {
        Self {
            has_working_table: matches!(&plan, Plan::CteScan(scan) if scan.is_working_table),
            plan,
            columns: relation.columns.clone(),
            relations: vec![relation],
            captures: Vec::new(),
        }
    }

    /// Gives the relation and its first columns the names of an alias, which hides the relations of a join.
    fn rename(&mut self, alias: &Alias, is_join: bool) -> Result<(), SqlError> {
        if is_join {
            self.columns.retain(|column| !column.is_system);
            self.relations = vec![ScopeRelation::new(&alias.name, Vec::new())];
        }
        let available = self
            .columns
            .iter()
            .filter(|column| !column.is_system)
            .count();
        if alias.columns.len() > available {
            let kind = if is_join { "join expression" } else { "table" };
            let message = format!(
                "{kind} \"{}\" has {available} columns available but {} columns specified",
                alias.name,
                alias.columns.len()
            );
            return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
        }
        for (column, name) in self.columns.iter_mut().zip(&alias.columns) {
            column.name = (&**name).into();
        }
        let name: Arc<str> = (&*alias.name).into();
        let relation = &mut self.relations[0];
        relation.name = Arc::clone(&name);
        if relation.schema.take().is_some() {
            let renamed = relation.columns.iter().take(alias.columns.len());
            relation.field_names = renamed.map(|column| Arc::clone(&column.name)).collect();
        }
        relation.columns.clone_from(&self.columns);
        match &mut self.plan {
            Plan::Scan(scan) => Arc::make_mut(scan).alias = Some(name),
            Plan::CteScan(scan) => Arc::make_mut(scan).alias = Some(name),
            Plan::FunctionScan(scan) => {
                let scan = Arc::make_mut(scan);
                scan.alias = name;
                scan.columns = self
                    .columns
                    .iter()
                    .map(|column| Arc::clone(&column.name))
                    .collect();
            }
            _ => {}
        }
        Ok(())
    }

    /// Moves the columns behind those of the left side of a join.
    fn shift(&mut self, offset: usize) {
        let qualified = self
            .relations
            .iter_mut()
            .flat_map(|relation| &mut relation.columns);
        for column in qualified.chain(&mut self.columns) {
            column.value.expression.map_columns(&|index| index + offset);
        }
        for relation in &mut self.relations {
            relation.presence = relation.presence.map(|index| index + offset);
        }
    }

    /// Returns the first column of the relations before it that it uses.
    fn first_lateral_column(&self) -> Option<usize> {
        let mut columns = Vec::new();
        for capture in &self.captures {
            capture.for_each_column(&mut |column| columns.push(column));
        }
        columns.into_iter().min()
    }
}

/// Prepares the nullable side of an outer join: its relations get a column that tells a missing row
/// from a row of NULLs.
fn mark_presence(plan: Plan, relations: &mut [ScopeRelation]) -> Plan {
    let mut marker = None;
    for relation in relations
        .iter_mut()
        .filter(|relation| relation.presence.is_none() && !relation.is_scalar)
    {
        let table_id = relation
            .columns
            .iter()
            .find(|column| column.is_system && *column.name == *"tableoid");
        relation.presence = Some(match table_id.map(|column| &column.value.expression) {
            Some(Expression::Column(index)) => *index,
            _ => *marker.get_or_insert_with(|| plan.width()),
        });
    }
    let present = Expression::Constant(Datum::Bool(true));
    match plan {
        plan if marker.is_none() => plan,
        Plan::Project(mut project) => {
            Arc::make_mut(&mut project).expressions.push(present);
            Plan::Project(project)
        }
        plan => plan.append_columns(vec![present]),
    }
}

/// Splits an item into its first relation and the joins that follow it.
fn join_chain(mut item: &FromItem) -> (&FromItem, Vec<&ast::Join>) {
    let mut joins = Vec::new();
    while let (FromSource::Join(join), None) = (&item.source, &item.alias) {
        joins.push(&**join);
        item = &join.left;
    }
    joins.reverse();
    (item, joins)
}

impl Context<'_> {
    /// Binds the items of `FROM`.
    pub(crate) fn bind_from(&self, items: &[FromItem]) -> Result<Source, SqlError> {
        let mut source = Source::default();
        items
            .iter()
            .try_for_each(|item| self.add_item(&mut source, item))?;
        Ok(source)
    }

    /// Binds the table of `UPDATE` or `DELETE`, and the further relations of the statement.
    pub(crate) fn bind_target(
        &self,
        target: &FromItem,
        items: &[FromItem],
    ) -> Result<Source, SqlError> {
        let mut source = self.bind_from(std::slice::from_ref(target))?;
        source.target_width = source.width;
        items
            .iter()
            .try_for_each(|item| self.add_item(&mut source, item))?;
        Ok(source)
    }

    fn add_item(&self, source: &mut Source, item: &FromItem) -> Result<(), SqlError> {
        source.start = (source.relations.len(), source.columns.len());
        let (mut first, mut joins) = join_chain(item);
        // An outer join comes before the product with the earlier items.
        if source.plan.is_some() && joins.iter().any(|join| join.join_type != JoinType::Inner) {
            (first, joins) = (item, Vec::new());
        }
        let factor = self.bind_factor(source, first)?;
        self.join(source, factor, JoinKind::Inner, &JoinCondition::Cross)?;
        joins
            .into_iter()
            .try_for_each(|join| self.add_join(source, join))
    }

    /// Adds the right side of a join.
    fn add_join(&self, source: &mut Source, join: &ast::Join) -> Result<(), SqlError> {
        let kind = match join.join_type {
            JoinType::Inner => JoinKind::Inner,
            JoinType::Left => JoinKind::Left,
            JoinType::Right => JoinKind::Right,
            JoinType::Full => JoinKind::Full,
        };
        let factor = self.bind_factor(source, &join.right)?;
        self.join(source, factor, kind, &join.condition)
    }

    /// Joins a relation to those before it.
    fn join(
        &self,
        source: &mut Source,
        mut factor: Factor,
        kind: JoinKind,
        condition: &JoinCondition,
    ) -> Result<(), SqlError> {
        source.has_working_table |= factor.has_working_table;
        let Some(mut left) = source.plan.take() else {
            source.width = factor.plan.width();
            source.plan = Some(factor.plan);
            source.relations = factor.relations;
            source.columns = factor.columns;
            return Ok(());
        };
        let keeps_right = matches!(kind, JoinKind::Right | JoinKind::Full);
        let invalid = || {
            SqlError::new(
                SqlState::INVALID_COLUMN_REFERENCE,
                "invalid reference to FROM-clause entry",
            )
        };
        match factor.first_lateral_column() {
            Some(column) if column < source.target_width => return Err(invalid()),
            Some(_) if keeps_right => {
                return Err(invalid().with_detail(
                    "The combining JOIN type must be INNER or LEFT for a LATERAL reference.",
                ));
            }
            // It only uses values of outer queries, so it runs once.
            None if !factor.captures.is_empty() => factor
                .plan
                .substitute_outer(&std::mem::take(&mut factor.captures))?,
            _ => {}
        }
        if keeps_right {
            left = mark_presence(left, &mut source.relations);
            source.width = left.width();
        }
        if matches!(kind, JoinKind::Left | JoinKind::Full) {
            factor.plan = mark_presence(factor.plan, &mut factor.relations);
        }
        factor.shift(source.width);
        source.width += factor.plan.width();
        for relation in factor.relations {
            source.add_relation(relation)?;
        }
        let condition = self.bind_join_condition(source, factor.columns, kind, condition)?;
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

    /// Adds the columns of the right side of a join, and returns its condition.
    fn bind_join_condition(
        &self,
        source: &mut Source,
        right: Vec<ScopeColumn>,
        kind: JoinKind,
        condition: &JoinCondition,
    ) -> Result<Option<Expression>, SqlError> {
        match condition {
            JoinCondition::Cross => {
                source.columns.extend(right);
                Ok(None)
            }
            JoinCondition::On(condition) => {
                source.columns.extend(right);
                let scope = Scope {
                    relations: &source.relations[source.start.0..],
                    columns: &source.columns[source.start.1..],
                    ..self.empty_scope()
                };
                self.with_binder(&scope, Clause::On, |binder| {
                    binder.bind_condition(condition).map(Some)
                })
            }
            JoinCondition::Using { columns, alias } => {
                let condition = self.merge_columns(source, right, kind, columns)?;
                if let Some(alias) = alias {
                    let merged = source.columns[source.start.1..][..columns.len()].to_vec();
                    source.add_relation(ScopeRelation::new(alias, merged))?;
                }
                Ok(condition)
            }
            JoinCondition::Natural => {
                let is_common = |left: &&ScopeColumn| {
                    !left.is_system
                        && right
                            .iter()
                            .any(|column| column.name == left.name && !column.is_system)
                };
                let common = source.columns[source.start.1..].iter().filter(is_common);
                let names: Vec<_> = common
                    .filter_map(|column| Name::new(&column.name).ok())
                    .collect();
                if let Some(resolved) = self.binder.resolved {
                    resolved.add_common_columns(condition, &names);
                }
                self.merge_columns(source, right, kind, &names)
            }
        }
    }

    /// Joins by columns of the same name, which appear once and first.
    fn merge_columns(
        &self,
        source: &mut Source,
        mut right: Vec<ScopeColumn>,
        kind: JoinKind,
        names: &[Name],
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
        for (index, name) in names.iter().enumerate() {
            if names[..index].contains(name) {
                let message =
                    format!("column name \"{name}\" appears more than once in USING clause");
                return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
            }
            let (one, two) = (
                take(&mut left, name, "left")?,
                take(&mut right, name, "right")?,
            );
            let (value, condition) = self.with_binder(&scope, Clause::On, |binder| {
                let sides = vec![self.binder.copy(&one.value)?, self.binder.copy(&two.value)?];
                let (mut values, sql_type, modifier) = binder.unify(sides.clone(), "JOIN/USING")?;
                let condition = binder.operate("=", sides)?;
                let expression = match kind {
                    JoinKind::Full => Expression::Coalesce(values),
                    JoinKind::Right => values.remove(1),
                    JoinKind::Inner if one.value.sql_type != sql_type => values.remove(1),
                    JoinKind::Inner | JoinKind::Left => values.remove(0),
                };
                let value = TypedExpression {
                    expression,
                    sql_type,
                    modifier,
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

    /// Binds something that may use the relations before it. Returns it with the values that it uses.
    pub(super) fn with_lateral<T>(
        &self,
        source: &Source,
        bind: impl FnOnce(Context<'_>) -> Result<T, SqlError>,
    ) -> Result<(T, Vec<Expression>), SqlError> {
        let set_hidden = |is_hidden| {
            for level in self.empty_scope().levels().take(source.nesting) {
                level.is_hidden.set(is_hidden);
            }
        };
        set_hidden(false);
        let bound = self.with_level(source, false, bind);
        set_hidden(true);
        bound
    }

    /// Binds something for which the relations before it are an outer query.
    fn with_level<T>(
        &self,
        source: &Source,
        is_hidden: bool,
        bind: impl FnOnce(Context<'_>) -> Result<T, SqlError>,
    ) -> Result<(T, Vec<Expression>), SqlError> {
        if source.plan.is_none() {
            return Ok((bind(*self)?, Vec::new()));
        }
        let scope = Scope {
            relations: &source.relations,
            columns: &source.columns,
            ..self.empty_scope()
        };
        let mut level = Level::new(&scope);
        level.sibling_count = source.nesting;
        level.is_hidden.set(is_hidden);
        let bound = bind(Context {
            outer: Some(&level),
            ..*self
        })?;
        Ok((bound, level.into_captures()))
    }

    fn bind_factor(&self, source: &Source, item: &FromItem) -> Result<Factor, SqlError> {
        self.binder.count(1)?;
        let alias = item.alias.as_ref();
        let marked = self.with_mark(self.locking.find_mark(item));
        let mut factor = self.binder.nested(|| match &item.source {
            FromSource::Relation { name, as_of } => marked
                .bind_relation(name, as_of.as_deref())
                .map_err(|error| error.at(item.position)),
            FromSource::Subquery { query, is_lateral } => {
                marked.bind_derived(source, query, *is_lateral)
            }
            FromSource::Functions {
                functions,
                has_ordinality,
                ..
            } => marked.bind_functions(source, functions, *has_ordinality, alias),
            // Later columns of its tables would shift the names.
            FromSource::Join(_)
                if self.binder.resolved.is_some()
                    && alias.is_some_and(|alias| !alias.columns.is_empty()) =>
            {
                Err(SqlError::unsupported(
                    "a column alias list of a join in a view",
                ))
            }
            FromSource::Join(join) => self.bind_nested_join(source, join),
        })?;
        self.binder.reserve(factor.columns.len() * PART_BYTES)?;
        if let Some(alias) = alias {
            factor.rename(alias, matches!(item.source, FromSource::Join(_)))?;
        }
        Ok(factor)
    }

    /// Binds a subquery in `FROM`.
    fn bind_derived(
        &self,
        source: &Source,
        query: &ast::Query,
        is_lateral: bool,
    ) -> Result<Factor, SqlError> {
        let bind = |context: Context<'_>| {
            let mut bound = context.bind_query(query)?;
            bound.finish_types(context)?;
            Ok(bound)
        };
        let (bound, captures) = if is_lateral {
            self.with_lateral(source, bind)?
        } else {
            (bind(*self)?, Vec::new())
        };
        let relation = ScopeRelation::new("", output_columns(&bound));
        Ok(Factor {
            captures,
            ..Factor::of_relation(bound.plan, relation)
        })
    }

    /// Binds a join that is complete before it meets the relations before it.
    fn bind_nested_join(&self, source: &Source, join: &ast::Join) -> Result<Factor, SqlError> {
        let mut inner = Source {
            nesting: source.nesting + usize::from(source.plan.is_some()),
            ..Source::default()
        };
        let ((), captures) = self.with_level(source, true, |context| {
            context.add_item(&mut inner, &join.left)?;
            context.add_join(&mut inner, join)
        })?;
        Ok(Factor {
            plan: inner.plan.expect("a join has relations"),
            relations: inner.relations,
            columns: inner.columns,
            captures,
            has_working_table: inner.has_working_table,
        })
    }
}

impl Source {
    pub(super) fn of_relation(plan: Plan, relation: ScopeRelation) -> Self {
        Self {
            width: plan.width(),
            plan: Some(plan),
            columns: relation.columns.clone(),
            relations: vec![relation],
            ..Self::default()
        }
    }

    /// Adds the name of a relation. Only tables of different schemas may share one.
    fn add_relation(&mut self, relation: ScopeRelation) -> Result<(), SqlError> {
        if self.relations.len() >= RELATION_COUNT_MAX {
            return Err(super::too_complex());
        }
        let is_conflict = |other: &ScopeRelation| {
            other.name == relation.name
                && other
                    .schema
                    .as_ref()
                    .zip(relation.schema.as_ref())
                    .is_none_or(|(one, two)| one == two)
        };
        if self.relations.iter().any(is_conflict) {
            let message = format!("table name \"{}\" specified more than once", relation.name);
            return Err(SqlError::new(SqlState::DUPLICATE_ALIAS, message));
        }
        self.relations.push(relation);
        Ok(())
    }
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
