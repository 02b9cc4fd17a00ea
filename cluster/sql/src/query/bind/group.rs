//! `GROUP BY`, with grouping sets.

use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState, StatementPart};
use sqlparser::ast::{Expr, GroupByExpr, GroupByWithModifier};

use super::select::Outputs;
use super::{Context, name};
use crate::expression::bind::{Clause, Collected, ExpressionBinder, Pending, unsupported_syntax};
use crate::expression::{Comparison, Expression};
use crate::query::plan::{AggregateNode, Plan};
use crate::query::scope::ScopeRelation;

/// Maximum number of grouping sets, as in PostgreSQL.
const SET_COUNT_MAX: usize = 4_096;

/// Keys of a query, and the sets by which it groups.
pub(super) struct Groups {
    keys: Vec<Expression>,
    /// Keys of each set. None for a query without `GROUP BY`.
    pub(super) sets: Vec<Vec<usize>>,
}

impl Context<'_> {
    pub(super) fn bind_groups(
        binder: &mut ExpressionBinder<'_>,
        group_by: &GroupByExpr,
        outputs: &Outputs,
    ) -> Result<Groups, SqlError> {
        let GroupByExpr::Expressions(items, modifiers) = group_by else {
            return Err(unsupported_syntax("GROUP BY ALL"));
        };
        let mut groups = Groups {
            keys: Vec::new(),
            sets: Vec::new(),
        };
        binder.clause = Clause::GroupBy;
        let mut alternatives = Vec::new();
        for item in items {
            alternatives.push(groups.bind_item(binder, item, outputs)?);
        }
        for modifier in modifiers {
            match modifier {
                GroupByWithModifier::GroupingSets(sets) => {
                    alternatives.push(groups.bind_item(binder, sets, outputs)?);
                }
                _ => return Err(unsupported_syntax("this modifier of GROUP BY")),
            }
        }
        if !alternatives.is_empty() {
            // Several items mean each combination of their sets.
            groups.sets = vec![Vec::new()];
            for sets in alternatives {
                if groups.sets.len() * sets.len() > SET_COUNT_MAX {
                    let message = "too many grouping sets present (maximum 4096)";
                    return Err(SqlError::new(SqlState::TOO_COMPLEX, message));
                }
                let combined = groups
                    .sets
                    .iter()
                    .flat_map(|one| sets.iter().map(|two| [one.as_slice(), two].concat()));
                groups.sets = combined.collect();
            }
        }
        Ok(groups)
    }
}

impl Groups {
    /// Returns the number of a key, which is added if it is new.
    fn key(&mut self, expression: Expression) -> usize {
        let known = self.keys.iter().position(|known| *known == expression);
        known.unwrap_or_else(|| {
            self.keys.push(expression);
            self.keys.len() - 1
        })
    }

    fn bind_key(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        expr: &Expr,
        outputs: &Outputs,
    ) -> Result<usize, SqlError> {
        // A column of a table comes before an output column of that name.
        let is_own = matches!(expr, Expr::Identifier(_)) && binder.bind(expr).is_ok();
        let output = if is_own {
            None
        } else {
            name::find_output(expr, &outputs.columns, &outputs.values, "GROUP BY")?
        };
        let value = match output {
            Some(index) => {
                let value = &outputs.values[index];
                let is_aggregate = |part: &Expression| {
                    matches!(
                        part,
                        Expression::Pending(Pending::Aggregate(_) | Pending::Window(_))
                    )
                };
                if value.expression.contains(&mut |part| is_aggregate(part)) {
                    let message = "aggregate functions are not allowed in GROUP BY";
                    return Err(SqlError::new(SqlState::GROUPING, message));
                }
                value.clone()
            }
            None => binder.bind(expr)?,
        };
        let value = binder.known(value)?;
        Ok(self.key(value.expression))
    }

    fn bind_keys(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        exprs: &[Expr],
        outputs: &Outputs,
    ) -> Result<Vec<usize>, SqlError> {
        exprs
            .iter()
            .map(|expr| self.bind_key(binder, expr, outputs))
            .collect()
    }

    /// Returns the sets that an item means.
    fn bind_item(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        item: &Expr,
        outputs: &Outputs,
    ) -> Result<Vec<Vec<usize>>, SqlError> {
        match item {
            Expr::Tuple(keys) => Ok(vec![self.bind_keys(binder, keys, outputs)?]),
            Expr::Rollup(parts) => {
                let parts = self.bind_parts(binder, parts, outputs)?;
                let sets = (0..=parts.len()).rev().map(|count| parts[..count].concat());
                Ok(sets.collect())
            }
            Expr::Cube(parts) => {
                let parts = self.bind_parts(binder, parts, outputs)?;
                if parts.len() > 12 {
                    let message = "CUBE is limited to 12 elements";
                    return Err(SqlError::new(SqlState::TOO_COMPLEX, message));
                }
                let sets = (0..1_usize << parts.len()).rev().map(|chosen| {
                    let parts = parts.iter().enumerate();
                    let parts = parts.filter(|(index, _)| chosen >> index & 1 == 1);
                    parts.flat_map(|(_, part)| part.iter().copied()).collect()
                });
                Ok(sets.collect())
            }
            Expr::GroupingSets(sets) => {
                let mut all = Vec::new();
                for set in sets {
                    match set.as_slice() {
                        [inner @ (Expr::Rollup(_) | Expr::Cube(_) | Expr::GroupingSets(_))] => {
                            all.extend(self.bind_item(binder, inner, outputs)?);
                        }
                        set => all.push(self.bind_keys(binder, set, outputs)?),
                    }
                }
                Ok(all)
            }
            key => Ok(vec![vec![self.bind_key(binder, key, outputs)?]]),
        }
    }

    fn bind_parts(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        parts: &[Vec<Expr>],
        outputs: &Outputs,
    ) -> Result<Vec<Vec<usize>>, SqlError> {
        parts
            .iter()
            .map(|part| self.bind_keys(binder, part, outputs))
            .collect()
    }

    /// Adds the plan node, and replaces everything that refers to the rows before it.
    pub(super) fn apply(
        mut self,
        input: Plan,
        outputs: &mut Outputs,
        collected: &mut Collected,
        relations: &[ScopeRelation],
    ) -> Result<Plan, SqlError> {
        if self.sets.is_empty() {
            self.sets.push(Vec::new());
        }
        self.add_dependent_keys(outputs, collected, relations)?;
        let groupings = std::mem::take(&mut collected.groupings);
        let number = Expression::Column(self.keys.len() + collected.aggregates.len());
        let groupings = groupings
            .into_iter()
            .map(|arguments| self.grouping(&arguments, &number));
        let groupings = groupings.collect::<Result<Vec<_>, _>>()?;
        let count = self.keys.len();
        let mut regroup = |expression: &mut Expression| {
            regroup(expression, &self.keys, &groupings, count, relations)
        };
        outputs.try_for_each(&mut regroup)?;
        for window in &mut collected.windows {
            window.arguments.iter_mut().try_for_each(&mut regroup)?;
            window.filter.iter_mut().try_for_each(&mut regroup)?;
            window.partition.iter_mut().try_for_each(&mut regroup)?;
            let mut keys = window.order.iter_mut();
            keys.try_for_each(|key| regroup(&mut key.value.expression))?;
        }
        for set in &mut collected.sets {
            set.arguments.iter_mut().try_for_each(&mut regroup)?;
        }
        let node = AggregateNode {
            input,
            keys: self.keys,
            sets: self.sets,
            aggregates: std::mem::take(&mut collected.aggregates),
        };
        Ok(Plan::Aggregate(Arc::new(node)))
    }

    /// Adds columns of tables whose primary key is grouped by: they have one value in each group.
    fn add_dependent_keys(
        &mut self,
        outputs: &mut Outputs,
        collected: &Collected,
        relations: &[ScopeRelation],
    ) -> Result<(), SqlError> {
        let [set] = self.sets.as_slice() else {
            return Ok(());
        };
        let set = set.clone();
        let is_grouped = |column: usize| {
            set.iter()
                .any(|key| self.keys[*key] == Expression::Column(column))
        };
        let mut dependent = Vec::new();
        for relation in relations {
            let Some(key) = relation
                .table
                .as_ref()
                .and_then(|table| table.primary_key())
            else {
                continue;
            };
            let column_of = |position| {
                let mut columns = relation.columns.iter();
                let found =
                    columns.find(|column| column.source.is_some_and(|(_, own)| own == position));
                match found.map(|column| &column.value.expression) {
                    Some(Expression::Column(index)) => Some(*index),
                    _ => None,
                }
            };
            if key
                .iter()
                .all(|position| column_of(*position).is_some_and(is_grouped))
            {
                dependent.extend(relation.columns.iter().filter_map(|column| {
                    match column.value.expression {
                        Expression::Column(index) => Some(index),
                        _ => None,
                    }
                }));
            }
        }
        if dependent.is_empty() {
            return Ok(());
        }
        let mut added = Vec::new();
        let mut collect = |expression: &Expression| {
            expression.for_each_column(&mut |column| {
                if dependent.contains(&column) {
                    added.push(column);
                }
            });
        };
        outputs.try_for_each(&mut |expression| {
            collect(expression);
            Ok(())
        })?;
        collected
            .sets
            .iter()
            .flat_map(|set| &set.arguments)
            .for_each(&mut collect);
        collected
            .windows
            .iter()
            .flat_map(|window| &window.arguments)
            .for_each(&mut collect);
        for column in added {
            let key = self.key(Expression::Column(column));
            if !self.sets[0].contains(&key) {
                self.sets[0].push(key);
            }
        }
        Ok(())
    }

    /// Returns the value of `GROUPING`: a bit for each argument that the set does not group by.
    /// `number` is the column with the number of the set.
    fn grouping(
        &self,
        arguments: &[Expression],
        number: &Expression,
    ) -> Result<Expression, SqlError> {
        let keys = arguments.iter().map(|argument| {
            self.keys.iter().position(|key| key == argument).ok_or_else(|| {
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
    count: usize,
    relations: &[ScopeRelation],
) -> Result<(), SqlError> {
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
            let message = format!(
                "column \"{}\" must appear in the GROUP BY clause or be used in an aggregate function",
                name.unwrap_or_default()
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
            *expression = Expression::Column(count + *index);
            Ok(())
        }
        Expression::Pending(Pending::Grouping(index)) => {
            *expression = groupings[*index].clone();
            Ok(())
        }
        expression => expression
            .try_for_each_part_mut(&mut |part| regroup(part, keys, groupings, count, relations)),
    }
}
