//! Translation of plans.

use std::sync::Arc;

use pyralog_types::Datum;

use super::join::{JoinSides, join};
use super::kind::Kind;
use super::scalar::{Operation, Scalar};
use super::{JoinKind, PlanNode, Relation, SortColumn, TableScan, Unsupported};
use crate::expression::{Comparison, Expression, Operator, Subquery, SubqueryKind};
use crate::query::plan::{Distinct, Limit, Project, RowVersions, Scan, SetOperator, Sort};
use crate::query::{Plan, SetOperation, key_ranges};
use crate::session::Environment;
use crate::stack::with_step;

/// Maximum number of plan nodes, because each use of a `WITH` query is a copy. Too low: long queries run
/// in the row engine. Too high: nested `WITH` queries grow exponentially.
const NODE_COUNT_MAX: usize = 500;

/// Translator of one query.
pub(super) struct Lowering<'e> {
    pub(super) environment: &'e Environment<'e>,
    /// Plans of the `WITH` queries by their numbers.
    pub(super) ctes: Vec<(usize, Plan)>,
    pub(super) node_count: usize,
}

/// Translated plan.
#[derive(Debug)]
pub(super) struct Lowered {
    pub(super) relation: Relation,
    /// Column of the relation for each column of the plan; `None` if it is always NULL.
    pub(super) columns: Vec<Option<usize>>,
    /// Conditions on columns of the relation and values of the outer row, which must still be
    /// applied.
    pub(super) correlations: Vec<Expression>,
    /// Set if there is exactly one row without correlations: these are the values of the columns of
    /// the plan if no row fulfils them.
    pub(super) defaults: Option<Vec<Datum>>,
    /// Order in which the row engine returns the rows, if it depends only on their values.
    pub(super) order: Option<Vec<SortColumn>>,
    pub(super) is_sorted: bool,
}

/// Replaces the columns of a plan by those of its relation.
pub(super) fn to_relation(expression: &Expression, columns: &[Option<usize>]) -> Expression {
    let mut expression = expression.clone();
    expression.substitute_columns(&|column| match columns[column] {
        Some(column) => Expression::Column(column),
        None => Expression::NULL,
    });
    expression
}

pub(super) fn has_outer(expression: &Expression) -> bool {
    expression.contains(&mut |part| matches!(part, Expression::Outer(_)))
}

pub(super) fn has_subquery(expression: &Expression) -> bool {
    expression.contains(&mut |part| matches!(part, Expression::Subquery(_)))
}

/// Returns the number of a constant `LIMIT` or `OFFSET`; `None` for NULL.
fn count(expression: Option<&Expression>) -> Result<Option<usize>, Unsupported> {
    match expression {
        None | Some(Expression::Constant(Datum::Null)) => Ok(None),
        Some(Expression::Constant(Datum::Int8(count))) => {
            let count = usize::try_from(*count).map_err(|_| Unsupported("negative limit"))?;
            Ok(Some(count))
        }
        Some(_) => Err(Unsupported("limit")),
    }
}

impl Lowered {
    pub(super) fn new(relation: Relation, columns: Vec<Option<usize>>) -> Self {
        Self {
            relation,
            columns,
            correlations: Vec::new(),
            defaults: None,
            order: None,
            is_sorted: false,
        }
    }

    /// Sorts the rows as the row engine returns them.
    pub(super) fn sort(&mut self, fetch: Option<usize>) {
        let Some(keys) = self.order.clone().filter(|_| !self.is_sorted) else {
            return;
        };
        self.is_sorted = true;
        if keys.is_empty() {
            return;
        }
        let input = self.relation.clone();
        self.relation = Relation {
            columns: input.columns.clone(),
            node: PlanNode::Sort {
                input: Box::new(input),
                keys,
                // The limit itself drops all rows.
                fetch: fetch.filter(|fetch| *fetch > 0),
            },
        };
    }

    /// Returns the index of a column with the values of an expression.
    fn place(&mut self, expression: &Expression) -> Result<usize, Unsupported> {
        let scalar = Scalar::new(expression, &self.relation.columns)?;
        Ok(match scalar.operation {
            Operation::Column(column) => column,
            _ => self.relation.add_columns(vec![scalar]),
        })
    }
}

impl Lowering<'_> {
    /// Translates a plan node and those below it.
    pub(super) fn lower(&mut self, plan: &Plan) -> Result<Lowered, Unsupported> {
        self.node_count += 1;
        if self.node_count > NODE_COUNT_MAX {
            return Err(Unsupported("long query"));
        }
        with_step(|| match plan {
            Plan::Scan(scan) => self.lower_scan(scan),
            Plan::Filter(filter) => {
                let mut input = self.lower(&filter.input)?;
                let condition = to_relation(&filter.condition, &input.columns);
                self.apply(&mut input, condition)?;
                Ok(input)
            }
            Plan::Project(project) => self.lower_project(project),
            Plan::Join(join) => self.lower_join(join),
            Plan::Aggregate(node) => self.lower_aggregate(node),
            Plan::Sort(sort) => self.lower_sort(sort),
            Plan::Limit(limit) => self.lower_limit(limit),
            Plan::Distinct(distinct) => self.lower_distinct(distinct),
            Plan::SetOperation(operation) => self.lower_union(operation),
            Plan::With(with) => {
                let before = self.ctes.len();
                for cte in &with.ctes {
                    if cte.recursion.is_none() {
                        self.ctes.push((cte.number, cte.plan.clone()));
                    }
                }
                let body = self.lower(&with.body);
                self.ctes.truncate(before);
                body
            }
            Plan::CteScan(scan) if !scan.is_working_table => {
                let found = self.ctes.iter().rfind(|(number, _)| *number == scan.cte);
                let (_, plan) = found.ok_or(Unsupported("recursive query"))?;
                let plan = plan.clone();
                let lowered = self.lower(&plan)?;
                // Its outer row is that of the `WITH`, which may not be that of this scan.
                if !lowered.correlations.is_empty() {
                    return Err(Unsupported("WITH query with outer values"));
                }
                Ok(lowered)
            }
            // The engine reorders joins and conditions, so it may only run what is below a barrier.
            Plan::Barrier(_) => Err(Unsupported("security barrier")),
            _ => Err(Unsupported("node")),
        })
    }

    fn lower_scan(&mut self, scan: &Scan) -> Result<Lowered, Unsupported> {
        if !matches!(scan.versions, RowVersions::Latest) {
            return Err(Unsupported("earlier versions"));
        }
        // The column cache has no rows of them.
        if scan.table.id.is_external() || scan.table.id.is_temporary() {
            return Err(Unsupported("external or temporary table"));
        }
        // The table of the plan has no keys.
        let table = self.environment.catalog.table(scan.table.id);
        let table = Arc::clone(table.ok_or(Unsupported("table"))?);
        let width = table.columns.len();
        if scan.columns[width..].contains(&true) {
            return Err(Unsupported("system column"));
        }
        let mut own = Vec::new();
        let mut later = Vec::new();
        if let Some(filter) = scan.filter.clone() {
            let mut conditions = Vec::new();
            filter.into_conjuncts(&mut conditions);
            (later, own) = conditions
                .into_iter()
                .partition(|condition| has_outer(condition) || has_subquery(condition));
        }
        let (ranges, own) =
            key_ranges(&table, own, self.environment).map_err(|_| Unsupported("key"))?;
        let positions: Vec<_> = (0..width).filter(|index| scan.columns[*index]).collect();
        let kinds = positions
            .iter()
            .map(|position| Kind::of(&table.columns[*position].column_type));
        let mut columns = vec![None; scan.columns.len()];
        for (index, position) in positions.iter().enumerate() {
            columns[*position] = Some(index);
        }
        let relation = Relation {
            columns: kinds.collect(),
            node: PlanNode::Scan(TableScan {
                table,
                columns: positions,
                ranges,
            }),
        };
        let mut lowered = Lowered::new(relation, columns);
        for condition in Expression::all(own).into_iter().chain(later) {
            let condition = to_relation(&condition, &lowered.columns);
            self.apply(&mut lowered, condition)?;
        }
        Ok(lowered)
    }

    /// Applies a condition on the columns of the relation.
    pub(super) fn apply(
        &mut self,
        lowered: &mut Lowered,
        condition: Expression,
    ) -> Result<(), Unsupported> {
        if lowered.defaults.take().is_some() && !lowered.correlations.is_empty() {
            return Err(Unsupported("condition on a single row"));
        }
        let mut conditions = Vec::new();
        condition.into_conjuncts(&mut conditions);
        let (special, plain): (Vec<_>, Vec<_>) = conditions
            .into_iter()
            .partition(|condition| has_outer(condition) || has_subquery(condition));
        if let Some(plain) = Expression::all(plain) {
            let plain = Scalar::new(&plain, &lowered.relation.columns)?;
            lowered.relation.filter(plain);
        }
        for condition in special {
            if has_subquery(&condition) {
                self.apply_subquery(lowered, condition)?;
            } else {
                lowered.correlations.push(condition);
            }
        }
        Ok(())
    }

    fn apply_subquery(
        &mut self,
        lowered: &mut Lowered,
        mut condition: Expression,
    ) -> Result<(), Unsupported> {
        let (inner, is_negated) = match &condition {
            Expression::Not(inner) => (&**inner, true),
            condition => (condition, false),
        };
        if let Expression::Subquery(subquery) = inner {
            match &subquery.kind {
                SubqueryKind::Exists => {
                    return self.semi_join(lowered, subquery, is_negated, &[]);
                }
                SubqueryKind::Quantified {
                    left,
                    operators,
                    is_all,
                } => {
                    let is = |wanted| {
                        let mut operators = operators.iter();
                        operators.all(
                            |operator| matches!(operator, Operator::Compare(found) if *found == wanted),
                        )
                    };
                    if !is_all && is(Comparison::Equal) {
                        return self.semi_join(lowered, subquery, is_negated, left);
                    }
                    if *is_all && left.len() == 1 && is(Comparison::NotEqual) && !is_negated {
                        return self.semi_join(lowered, subquery, true, left);
                    }
                    return Err(Unsupported("quantified subquery"));
                }
                _ => {}
            }
        }
        self.replace_subqueries(lowered, &mut condition)?;
        self.apply(lowered, condition)
    }

    /// Keeps the rows for which a subquery has a row, or none. `left` are the values that must be
    /// equal to its columns.
    fn semi_join(
        &mut self,
        lowered: &mut Lowered,
        subquery: &Subquery,
        is_negated: bool,
        left: &[Expression],
    ) -> Result<(), Unsupported> {
        let right = self.lower(&subquery.plan)?;
        if right.defaults.is_some() {
            return Err(Unsupported("subquery with one row"));
        }
        let width = lowered.relation.columns.len();
        let mut conditions = right.conditions(&subquery.captures, width);
        for (left, column) in left.iter().zip(&right.columns) {
            let column = column.ok_or(Unsupported("NULL in a subquery"))?;
            if is_negated {
                // NOT IN is NULL for NULL.
                let is_left_safe = matches!(left, Expression::Column(column)
                    if !lowered.relation.is_nullable(*column));
                if !is_left_safe || right.relation.is_nullable(column) {
                    return Err(Unsupported("NOT IN with NULL"));
                }
            }
            let operands = [left.clone(), Expression::Column(width + column)];
            conditions.push(Expression::Compare(Comparison::Equal, Box::new(operands)));
        }
        let kind = if is_negated {
            JoinKind::Anti
        } else {
            JoinKind::Semi
        };
        let sides = JoinSides {
            left: lowered.relation.clone(),
            right: right.relation,
            is_right_single: false,
        };
        lowered.relation = join(kind, sides, conditions)?.0;
        Ok(())
    }

    /// Replaces subqueries with one value by columns.
    pub(super) fn replace_subqueries(
        &mut self,
        lowered: &mut Lowered,
        expression: &mut Expression,
    ) -> Result<(), Unsupported> {
        if let Expression::Subquery(subquery) = expression {
            if !matches!(subquery.kind, SubqueryKind::Scalar) {
                return Err(Unsupported("subquery in an expression"));
            }
            *expression = self.scalar_subquery(lowered, subquery)?;
            return Ok(());
        }
        let mut result = Ok(());
        let visited = expression.try_for_each_part_mut(&mut |part| {
            if result.is_ok() {
                result = self.replace_subqueries(lowered, part);
            }
            Ok(())
        });
        visited.expect("the visit returns no errors");
        result
    }

    fn scalar_subquery(
        &mut self,
        lowered: &mut Lowered,
        subquery: &Subquery,
    ) -> Result<Expression, Unsupported> {
        let mut right = self.lower(&subquery.plan)?;
        let defaults = right.defaults.take();
        let defaults = defaults.ok_or(Unsupported("subquery that may have several rows"))?;
        let Some(column) = right.columns[0] else {
            return Ok(Expression::NULL);
        };
        let is_correlated = !right.correlations.is_empty();
        let found = right.relation.add_columns(if is_correlated {
            vec![Scalar::constant(Datum::Bool(true), Kind::Bool)]
        } else {
            Vec::new()
        });
        let width = lowered.relation.columns.len();
        let conditions = right.conditions(&subquery.captures, width);
        let sides = JoinSides {
            left: lowered.relation.clone(),
            right: right.relation,
            is_right_single: !is_correlated,
        };
        let kind = if is_correlated {
            JoinKind::Left
        } else {
            JoinKind::Inner
        };
        let (relation, offset) = join(kind, sides, conditions)?;
        lowered.relation = relation;
        let value = Expression::Column(offset + column);
        if !is_correlated || defaults[0].is_null() {
            return Ok(value);
        }
        let is_missing = Expression::IsNull(Box::new(Expression::Column(offset + found)));
        let default = Expression::Constant(defaults[0].clone());
        Ok(Expression::Case(
            vec![(is_missing, default)],
            Box::new(value),
        ))
    }

    fn lower_project(&mut self, project: &Project) -> Result<Lowered, Unsupported> {
        let mut input = self.lower(&project.input)?;
        let expressions = project.expressions.iter();
        let mut expressions: Vec<_> = expressions
            .map(|expression| to_relation(expression, &input.columns))
            .collect();
        let defaults = match &input.defaults {
            None => None,
            Some(defaults) => {
                let values = project.expressions.iter();
                let values = values.map(|value| default_value(value, defaults));
                Some(values.collect::<Result<_, _>>()?)
            }
        };
        for expression in &mut expressions {
            if has_subquery(expression) {
                if input.defaults.is_some() {
                    return Err(Unsupported("subquery over a single row"));
                }
                self.replace_subqueries(&mut input, expression)?;
            }
            if has_outer(expression) {
                return Err(Unsupported("outer value in a column"));
            }
        }
        let mut scalars = Vec::new();
        let mut columns = Vec::new();
        for expression in &expressions {
            columns.push(if matches!(expression, Expression::Constant(Datum::Null)) {
                None
            } else {
                scalars.push(Scalar::new(expression, &input.relation.columns)?);
                Some(scalars.len() - 1)
            });
        }
        // Columns that conditions and the order still need.
        let mut keep = |column: usize| {
            let known = scalars.iter().position(
                |scalar| matches!(scalar.operation, Operation::Column(own) if own == column),
            );
            known.unwrap_or_else(|| {
                let kind = input.relation.columns[column].clone();
                scalars.push(Scalar::column(column, kind));
                scalars.len() - 1
            })
        };
        for correlation in &mut input.correlations {
            let mut used = Vec::new();
            correlation.for_each_column(&mut |column| used.push(column));
            let kept: Vec<_> = used.iter().map(|column| (*column, keep(*column))).collect();
            correlation.map_columns(&|column| {
                let kept = kept.iter().find(|(own, _)| *own == column);
                kept.map_or(column, |(_, kept)| *kept)
            });
        }
        for key in input.order.iter_mut().flatten() {
            key.column = keep(key.column);
        }
        input.relation.project(scalars);
        Ok(Lowered {
            columns,
            defaults,
            ..input
        })
    }

    fn lower_sort(&mut self, sort: &Sort) -> Result<Lowered, Unsupported> {
        let fetch = count(sort.limit.as_ref())?;
        let mut input = self.lower(&sort.input)?;
        if !input.correlations.is_empty() {
            return Err(Unsupported("sorted subquery"));
        }
        let mut keys = Vec::new();
        for key in &sort.keys {
            let value = to_relation(&key.value.expression, &input.columns);
            if matches!(value, Expression::Constant(_)) {
                continue;
            }
            if has_subquery(&value) || has_outer(&value) {
                return Err(Unsupported("subquery in ORDER BY"));
            }
            let column = input.place(&value)?;
            if !input.relation.columns[column].is_comparable() {
                return Err(Unsupported("order of this type"));
            }
            keys.push(SortColumn {
                column,
                is_descending: key.is_descending,
                has_nulls_first: key.has_nulls_first,
            });
        }
        // The row engine keeps the order of equal rows.
        for key in input.order.take().unwrap_or_default() {
            if !keys.iter().any(|known| known.column == key.column) {
                keys.push(key);
            }
        }
        input.order = Some(keys);
        input.is_sorted = false;
        input.sort(fetch);
        Ok(input)
    }

    fn lower_limit(&mut self, limit: &Limit) -> Result<Lowered, Unsupported> {
        if limit.ties.is_some() {
            return Err(Unsupported("WITH TIES"));
        }
        let fetch = count(limit.limit.as_ref())?;
        let offset = count(limit.offset.as_ref())?.unwrap_or(0);
        let mut input = self.lower(&limit.input)?;
        if !input.correlations.is_empty() {
            return Err(Unsupported("limited subquery"));
        }
        // The row engine returns certain rows, which must be the same ones.
        if input.order.is_none() {
            return Err(Unsupported("LIMIT without order"));
        }
        input.sort(fetch.and_then(|fetch| fetch.checked_add(offset)));
        input.relation = Relation {
            columns: input.relation.columns.clone(),
            node: PlanNode::Limit {
                input: Box::new(input.relation),
                offset,
                fetch,
            },
        };
        input.defaults = None;
        Ok(input)
    }

    fn lower_distinct(&mut self, distinct: &Distinct) -> Result<Lowered, Unsupported> {
        if distinct.keys.is_some() {
            return Err(Unsupported("DISTINCT ON"));
        }
        let input = self.lower(&distinct.input)?;
        distinct_rows(input)
    }

    fn lower_union(&mut self, operation: &SetOperation) -> Result<Lowered, Unsupported> {
        if operation.operator != SetOperator::Union {
            return Err(Unsupported("INTERSECT and EXCEPT"));
        }
        let mut sides = [self.lower(&operation.left)?, self.lower(&operation.right)?];
        let width = sides[0].columns.len();
        let mut kinds = Vec::new();
        for index in 0..width {
            let kind = |side: &Lowered| {
                side.columns[index].map(|column| side.relation.columns[column].clone())
            };
            kinds.push(match (kind(&sides[0]), kind(&sides[1])) {
                (Some(one), Some(two)) => one.union(&two).ok_or(Unsupported("union of types"))?,
                (one, two) => one.or(two).unwrap_or(Kind::Bool),
            });
        }
        for side in &mut sides {
            if !side.correlations.is_empty() {
                return Err(Unsupported("union in a subquery"));
            }
            let columns = side.columns.iter().zip(&kinds);
            let columns = columns.map(|(column, kind)| match column {
                Some(column) => Scalar::column(*column, kind.clone()),
                None => Scalar::constant(Datum::Null, kind.clone()),
            });
            side.relation.project(columns.collect());
        }
        let relation = Relation {
            columns: kinds,
            node: PlanNode::Union(sides.map(|side| side.relation).into()),
        };
        let union = Lowered::new(relation, (0..width).map(Some).collect());
        if operation.is_all {
            return Ok(union);
        }
        distinct_rows(union)
    }
}

/// Drops duplicates.
fn distinct_rows(mut input: Lowered) -> Result<Lowered, Unsupported> {
    if !input.correlations.is_empty() || input.defaults.is_some() {
        return Err(Unsupported("DISTINCT in a subquery"));
    }
    let used: Vec<_> = input.columns.iter().flatten().copied().collect();
    let kinds = used
        .iter()
        .map(|column| input.relation.columns[*column].clone());
    let kinds: Vec<_> = kinds.collect();
    if !kinds.iter().all(Kind::is_comparable) {
        return Err(Unsupported("DISTINCT of this type"));
    }
    let mut next = 0..;
    for column in input.columns.iter_mut().flatten() {
        *column = next.next().expect("there is no end");
    }
    let relation = Relation {
        columns: kinds,
        node: PlanNode::Aggregate {
            input: Box::new(input.relation),
            keys: used,
            functions: Vec::new(),
        },
    };
    if relation.columns.is_empty() {
        return Err(Unsupported("DISTINCT of nothing"));
    }
    Ok(Lowered::new(relation, input.columns))
}

/// Returns the value of a column if the row below has these values.
fn default_value(expression: &Expression, defaults: &[Datum]) -> Result<Datum, Unsupported> {
    let mut value = expression.clone();
    value.substitute_columns(&|column| Expression::Constant(defaults[column].clone()));
    let simplified = crate::expression::simplify(&mut value);
    match (simplified, value) {
        (Ok(()), Expression::Constant(datum)) => Ok(datum),
        _ => Err(Unsupported("value of an empty group")),
    }
}
