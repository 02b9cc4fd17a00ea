//! `GROUP BY`, with grouping sets.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_parser::ast::{Expr, ExprKind, GroupItem, Select};
use pyralog_types::{Datum, SqlError, SqlState, StatementPart};

use super::select::{Outputs, check_target_count, window_inputs};
use super::set_function::{called_sets, needed_sets, place_sets};
use crate::catalog::{ConstraintKind, Deferral};
use crate::expression::bind::{Clause, Collected, ExpressionBinder, Pending};
use crate::expression::{Comparison, Expression};
use crate::position::Locate as _;
use crate::query::plan::{AggregateNode, Plan};
use crate::query::scope::{ScopeColumn, ScopeRelation};

/// Maximum number of grouping sets, as in PostgreSQL.
const SET_COUNT_MAX: usize = 4_096;

/// Keys of a query, and the sets by which it groups.
pub(super) struct Groups {
    keys: Vec<Expression>,
    /// Output value that each key of `GROUP BY` names. Equal values can be different keys.
    targets: Vec<Option<usize>>,
    /// Keys of each set. None for a query without `GROUP BY`.
    pub(super) sets: Vec<Vec<usize>>,
}

fn check_set_count(count: usize) -> Result<(), SqlError> {
    if count > SET_COUNT_MAX {
        let message = "too many grouping sets present (maximum 4096)";
        return Err(SqlError::new(SqlState::TOO_COMPLEX, message));
    }
    Ok(())
}

impl Groups {
    /// Binds `GROUP BY`.
    pub(super) fn bind(
        binder: &mut ExpressionBinder<'_>,
        select: &Select,
        outputs: &mut Outputs<'_>,
    ) -> Result<Self, SqlError> {
        let mut groups = Self {
            keys: Vec::new(),
            targets: Vec::new(),
            sets: Vec::new(),
        };
        if select.group_by.is_empty() {
            return Ok(groups);
        }
        binder.clause = Clause::GroupBy;
        // Several items mean each combination of their sets.
        groups.sets.push(Vec::new());
        for item in &select.group_by {
            let sets = groups.bind_item(binder, item, outputs)?;
            check_set_count(groups.sets.len() * sets.len())?;
            let combined = groups.sets.iter().flat_map(|one| {
                sets.iter().map(|two| {
                    let mut seen = BTreeSet::new();
                    one.iter()
                        .chain(two)
                        .copied()
                        .filter(|key| seen.insert(*key))
                        .collect()
                })
            });
            groups.sets = combined.collect();
        }
        if select.is_group_distinct {
            let mut seen = BTreeSet::new();
            groups
                .sets
                .retain(|set| seen.insert(set.iter().copied().collect::<BTreeSet<_>>()));
        }
        Ok(groups)
    }

    /// Returns the number of a key, which is added if it is new.
    fn key(&mut self, expression: Expression, target: Option<usize>) -> usize {
        let known = match target {
            Some(_) => self.targets.iter().position(|known| *known == target),
            None => self.keys.iter().position(|known| *known == expression),
        };
        known.unwrap_or_else(|| {
            self.keys.push(expression);
            self.targets.push(target);
            self.keys.len() - 1
        })
    }

    fn bind_key(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        expr: &Expr,
        outputs: &mut Outputs<'_>,
    ) -> Result<usize, SqlError> {
        let (target, value) = outputs.resolve_key(binder, expr, "GROUP BY")?;
        value.sql_type.check_equality()?;
        let sets = &binder.collected.sets;
        let arguments = needed_sets([&value.expression], sets)
            .into_iter()
            .flat_map(|set| &sets[set].arguments);
        let mut refused = None;
        arguments.chain([&value.expression]).any(|expression| {
            expression.contains(&mut |part| {
                refused = match part {
                    Expression::Pending(Pending::Aggregate(_) | Pending::Grouping(_)) => {
                        Some(("aggregate", SqlState::GROUPING))
                    }
                    Expression::Pending(Pending::Window(_)) => {
                        Some(("window", SqlState::WINDOWING))
                    }
                    _ => None,
                };
                refused.is_some()
            })
        });
        if let Some((kind, state)) = refused {
            return Err(SqlError::new(
                state,
                format!("{kind} functions are not allowed in GROUP BY"),
            ));
        }
        check_target_count(self.keys.len() + 1)?;
        Ok(self.key(value.expression, target))
    }

    /// Binds a key, or several in parentheses.
    fn bind_keys(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        expr: &Expr,
        outputs: &mut Outputs<'_>,
    ) -> Result<Vec<usize>, SqlError> {
        let mut keys = Vec::new();
        let mut rest = vec![expr];
        while let Some(expr) = rest.pop() {
            match &expr.kind {
                ExprKind::Row {
                    fields,
                    has_keyword: false,
                } => rest.extend(fields.iter().rev()),
                _ => keys.push(
                    self.bind_key(binder, expr, outputs)
                        .map_err(|error| error.at_expression(expr))?,
                ),
            }
        }
        Ok(keys)
    }

    /// Returns the sets that an item means.
    fn bind_item(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        item: &GroupItem,
        outputs: &mut Outputs<'_>,
    ) -> Result<Vec<Vec<usize>>, SqlError> {
        let statement = binder.binder;
        let mut bind_parts = |parts: &[Expr]| {
            let parts = parts
                .iter()
                .map(|part| self.bind_keys(binder, part, outputs));
            let parts = parts.collect::<Result<Vec<_>, _>>()?;
            check_target_count(parts.iter().map(Vec::len).sum())?;
            Ok::<_, SqlError>(parts)
        };
        match item {
            GroupItem::Empty => Ok(vec![Vec::new()]),
            GroupItem::Expr(keys) => bind_parts(std::slice::from_ref(keys)),
            GroupItem::Rollup(parts) => {
                let parts = bind_parts(parts)?;
                let sets = (0..=parts.len()).rev().map(|count| parts[..count].concat());
                Ok(sets.collect())
            }
            GroupItem::Cube(parts) => {
                let parts = bind_parts(parts)?;
                if parts.len() > 12 {
                    let message = "CUBE is limited to 12 elements";
                    return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
                }
                let sets = (0..1_usize << parts.len()).rev().map(|chosen| {
                    let parts = parts.iter().enumerate();
                    let parts = parts.filter(|(index, _)| chosen >> index & 1 == 1);
                    parts.flat_map(|(_, part)| part.iter().copied()).collect()
                });
                Ok(sets.collect())
            }
            GroupItem::Sets(items) => {
                let mut sets = Vec::new();
                for item in items {
                    sets.extend(statement.nested(|| self.bind_item(binder, item, outputs))?);
                    check_set_count(sets.len())?;
                }
                Ok(sets)
            }
        }
    }

    /// Adds the plan node, and replaces everything that refers to the rows before it.
    pub(super) fn apply(
        mut self,
        input: Plan,
        outputs: &mut Outputs<'_>,
        collected: &mut Collected,
        relations: &[ScopeRelation],
    ) -> Result<Plan, SqlError> {
        if self.sets.is_empty() {
            self.sets.push(Vec::new());
        }
        let explicit_count = self.keys.len();
        self.add_dependent_keys(outputs, collected, relations);
        let number = Expression::Column(self.keys.len() + collected.aggregates.len());
        let groupings = collected
            .groupings
            .iter()
            .map(|arguments| self.grouping(arguments, explicit_count, &number));
        let groupings = groupings.collect::<Result<Vec<_>, _>>()?;
        let mut keys = self.keys.clone();
        let needed = needed_sets(&keys, &collected.sets);
        let input = place_sets(input, needed, &collected.sets, keys.iter_mut());

        let regroup =
            |expression: &mut Expression| regroup(expression, &self.keys, &groupings, relations);
        for (index, value) in outputs.values.iter_mut().enumerate() {
            match self
                .targets
                .iter()
                .position(|target| *target == Some(index))
            {
                Some(key) => value.expression = Expression::Column(key),
                None => regroup(&mut value.expression)?,
            }
        }
        let windows = collected.windows.iter_mut().flat_map(window_inputs);
        let direct = collected
            .aggregates
            .iter_mut()
            .flat_map(|aggregate| &mut aggregate.direct);
        let mut others: Vec<_> = outputs
            .having
            .iter_mut()
            .chain(windows)
            .chain(direct)
            .collect();
        others
            .iter_mut()
            .try_for_each(|expression| regroup(expression))?;
        // Only the set-returning functions that remain run on the groups. Outer calls come last.
        let values = outputs.values.iter().map(|value| &value.expression);
        let mut remaining = called_sets(values.chain(others.iter().map(|other| &**other)));
        while let Some(set) = remaining.pop_last() {
            let arguments = &mut collected.sets[set].arguments;
            arguments.iter_mut().try_for_each(regroup)?;
            remaining.extend(called_sets(&*arguments));
        }
        let node = AggregateNode {
            input,
            keys,
            sets: self.sets,
            aggregates: std::mem::take(&mut collected.aggregates),
        };
        Ok(Plan::Aggregate(Arc::new(node)))
    }

    /// Reports whether each set has the primary key of a table.
    fn has_primary_key(&self, relation: &ScopeRelation) -> bool {
        let Some(table) = &relation.table else {
            return false;
        };
        let is_deferrable = table.constraints.iter().any(|constraint| {
            matches!(constraint.kind, ConstraintKind::PrimaryKey { .. })
                && constraint.deferral != Deferral::NotDeferrable
        });
        let is_grouped = |column: &ScopeColumn| {
            self.sets.iter().all(|set| {
                set.iter()
                    .any(|key| self.keys[*key] == column.value.expression)
            })
        };
        !is_deferrable
            && table.primary_key().is_some_and(|key| {
                key.iter().all(|position| {
                    relation.columns.iter().any(|column| {
                        column.source == Some((table.id, *position)) && is_grouped(column)
                    })
                })
            })
    }

    /// Adds columns of tables whose primary key is grouped by: they have one value in each group.
    fn add_dependent_keys(
        &mut self,
        outputs: &mut Outputs<'_>,
        collected: &mut Collected,
        relations: &[ScopeRelation],
    ) {
        let mut dependent = BTreeSet::new();
        let tables = relations
            .iter()
            .filter(|relation| self.has_primary_key(relation));
        for column in tables.flat_map(|relation| &relation.columns) {
            column
                .value
                .expression
                .for_each_column(&mut |column| _ = dependent.insert(column));
        }
        let values = outputs.values.iter_mut().map(|value| &mut value.expression);
        let expressions = values
            .chain(&mut outputs.having)
            .chain(collected.sets.iter_mut().flat_map(|set| &mut set.arguments))
            .chain(collected.windows.iter_mut().flat_map(window_inputs))
            .chain(
                collected
                    .aggregates
                    .iter_mut()
                    .flat_map(|aggregate| &mut aggregate.direct),
            );
        for expression in expressions {
            expression.for_each_column(&mut |column| {
                if dependent.remove(&column) && !self.keys.contains(&Expression::Column(column)) {
                    let key = self.key(Expression::Column(column), None);
                    self.sets.iter_mut().for_each(|set| set.push(key));
                }
            });
        }
    }

    /// Returns the value of `GROUPING`: a bit for each argument that the set does not group by.
    /// `number` is the column with the number of the set.
    fn grouping(
        &self,
        arguments: &[Expression],
        explicit_count: usize,
        number: &Expression,
    ) -> Result<Expression, SqlError> {
        let keys = arguments.iter().map(|argument| {
            self.keys[..explicit_count].iter().position(|key| key == argument).ok_or_else(|| {
                let message = "arguments to GROUPING must be grouping expressions of the associated query level";
                SqlError::new(SqlState::GROUPING, message)
            })
        });
        let keys = keys.collect::<Result<Vec<_>, _>>()?;
        let branches = self.sets.iter().enumerate().map(|(index, set)| {
            let bits = keys
                .iter()
                .fold(0, |bits, key| bits << 1 | i32::from(!set.contains(key)));
            let index = Datum::Int4(i32::try_from(index).unwrap_or(0));
            let is_set = Expression::Compare(
                Comparison::Equal,
                Box::new([number.clone(), Expression::Constant(index)]),
            );
            (is_set, Expression::Constant(Datum::Int4(bits)))
        });
        Ok(Expression::Case(
            branches.collect(),
            Box::new(Expression::NULL),
        ))
    }
}

/// Makes an expression refer to the columns of the groups.
fn regroup(
    expression: &mut Expression,
    keys: &[Expression],
    groupings: &[Expression],
    relations: &[ScopeRelation],
) -> Result<(), SqlError> {
    // These keep their values also in the sets that do not group by them.
    if matches!(
        expression,
        Expression::Constant(_) | Expression::Parameter(_)
    ) {
        return Ok(());
    }
    if let Some(index) = keys.iter().position(|key| key == expression) {
        *expression = Expression::Column(index);
        return Ok(());
    }
    match expression {
        Expression::Column(index) => {
            let columns = relations.iter().flat_map(|relation| {
                relation
                    .columns
                    .iter()
                    .map(move |column| (&relation.name, column))
            });
            let mut found =
                columns.filter(|(_, column)| column.value.expression == Expression::Column(*index));
            let found = found.next();
            let name = found.map(|(relation, column)| format!("{relation}.{}", column.name));
            let row = relations
                .iter()
                .find(|relation| relation.presence == Some(*index));
            let message = format!(
                "column \"{}\" must appear in the GROUP BY clause or be used in an aggregate function",
                row.map(|relation| format!("{}.*", relation.name))
                    .or(name)
                    .unwrap_or_default()
            );
            let error = SqlError::new(SqlState::GROUPING, message);
            Err(match found {
                Some((relation, column)) => {
                    let part =
                        StatementPart::Column(Arc::clone(relation), Arc::clone(&column.name));
                    error.about(part)
                }
                None => error,
            })
        }
        Expression::Pending(Pending::Aggregate(index)) => {
            *expression = Expression::Column(keys.len() + *index);
            Ok(())
        }
        Expression::Pending(Pending::Grouping(index)) => {
            *expression = groupings[*index].clone();
            Ok(())
        }
        expression => {
            expression.try_for_each_part_mut(&mut |part| regroup(part, keys, groupings, relations))
        }
    }
}
