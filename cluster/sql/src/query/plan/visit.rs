//! Visits of the inputs of a plan node, and of its expressions.

use std::sync::Arc;

use pyralog_types::SqlError;

use super::{Access, Bounds, Cte, FunctionSource, KeyValue, Plan, RowVersions, SortKey};
use crate::expression::{Aggregate, Expression, SetCall, Volatility, WindowCall};
use crate::query::plan::FrameBound;
use crate::stack::with_step;

type Visit<'v> = dyn FnMut(&mut Expression) -> Result<(), SqlError> + 'v;

fn visit_all(expressions: &mut [Expression], visit: &mut Visit<'_>) -> Result<(), SqlError> {
    expressions.iter_mut().try_for_each(visit)
}

fn visit_keys(keys: &mut [SortKey], visit: &mut Visit<'_>) -> Result<(), SqlError> {
    keys.iter_mut()
        .try_for_each(|key| visit(&mut key.value.expression))
}

fn visit_aggregate(aggregate: &mut Aggregate, visit: &mut Visit<'_>) -> Result<(), SqlError> {
    visit_all(&mut aggregate.direct, visit)?;
    visit_all(&mut aggregate.arguments, visit)?;
    aggregate.filter.iter_mut().try_for_each(&mut *visit)?;
    visit_keys(&mut aggregate.order, visit)
}

fn visit_window(call: &mut WindowCall, visit: &mut Visit<'_>) -> Result<(), SqlError> {
    visit_all(&mut call.arguments, visit)?;
    call.filter.iter_mut().try_for_each(&mut *visit)?;
    visit_all(&mut call.partition, visit)?;
    visit_keys(&mut call.order, visit)?;
    for bound in [&mut call.frame.start, &mut call.frame.end] {
        if let FrameBound::Preceding(distance) | FrameBound::Following(distance) = bound {
            visit(distance)?;
        }
    }
    Ok(())
}

fn visit_set(call: &mut SetCall, visit: &mut Visit<'_>) -> Result<(), SqlError> {
    visit_all(&mut call.arguments, visit)
}

impl Bounds {
    fn values_mut(&mut self) -> impl Iterator<Item = &mut KeyValue> {
        let limits = [&mut self.low, &mut self.high].into_iter().flatten();
        let limits = limits.map(|(value, _)| value);
        self.equal.iter_mut().chain(&mut self.any).chain(limits)
    }
}

impl Plan {
    /// Passes each expression of the plan node to `visit`.
    pub(crate) fn try_for_each_expression_mut(
        &mut self,
        visit: &mut Visit<'_>,
    ) -> Result<(), SqlError> {
        match self {
            Self::Values(values) => {
                let mut rows = Arc::make_mut(values).rows.iter_mut();
                rows.try_for_each(|row| visit_all(row, visit))
            }
            Self::Scan(scan) => {
                let scan = Arc::make_mut(scan);
                if let RowVersions::AsOf(point) = &mut scan.versions {
                    visit(Arc::make_mut(point))?;
                }
                let (Access::Rows(bounds) | Access::Index(_, bounds)) = &mut scan.access;
                bounds
                    .values_mut()
                    .try_for_each(|value| visit(&mut value.value))?;
                scan.filter.iter_mut().try_for_each(visit)
            }
            Self::VirtualScan(scan) => {
                let scan = Arc::make_mut(scan);
                let mut lookups = scan.lookups.iter_mut();
                lookups.try_for_each(|(_, value)| visit(value))?;
                scan.filter.iter_mut().try_for_each(visit)
            }
            Self::FunctionScan(scan) => {
                let mut functions = Arc::make_mut(scan).functions.iter_mut();
                functions.try_for_each(|(function, _)| match function {
                    FunctionSource::Set(call) => visit_set(call, visit),
                    FunctionSource::Scalar(expression) => visit(expression),
                })
            }
            Self::CteScan(_)
            | Self::With(_)
            | Self::LockRows(_)
            | Self::SetOperation(_)
            | Self::Barrier(_)
            | Self::Counted(_)
            | Self::Analyze(_)
            | Self::ColumnarScan(..) => Ok(()),
            Self::Filter(filter) => visit(&mut Arc::make_mut(filter).condition),
            Self::Project(project) => visit_all(&mut Arc::make_mut(project).expressions, visit),
            Self::ProjectSet(set) => {
                let mut calls = Arc::make_mut(set).calls.iter_mut();
                calls.try_for_each(|call| visit_set(call, visit))
            }
            Self::Join(join) => {
                let join = Arc::make_mut(join);
                for (left, right) in &mut join.keys {
                    visit(left)?;
                    visit(right)?;
                }
                join.captures
                    .iter_mut()
                    .try_for_each(|captures| visit_all(captures, visit))?;
                join.condition.iter_mut().try_for_each(visit)
            }
            Self::Aggregate(node) => {
                let node = Arc::make_mut(node);
                visit_all(&mut node.keys, visit)?;
                let mut aggregates = node.aggregates.iter_mut();
                aggregates.try_for_each(|aggregate| visit_aggregate(aggregate, visit))
            }
            Self::Window(node) => {
                let mut calls = Arc::make_mut(node).calls.iter_mut();
                calls.try_for_each(|call| visit_window(call, visit))
            }
            Self::Sort(sort) => {
                let sort = Arc::make_mut(sort);
                visit_keys(&mut sort.keys, visit)?;
                sort.limit.iter_mut().try_for_each(visit)
            }
            Self::Distinct(distinct) => {
                let mut keys = Arc::make_mut(distinct).keys.iter_mut();
                keys.try_for_each(|keys| visit_all(keys, visit))
            }
            Self::Limit(limit) => {
                let limit = Arc::make_mut(limit);
                limit.limit.iter_mut().try_for_each(&mut *visit)?;
                limit.offset.iter_mut().try_for_each(&mut *visit)?;
                let mut ties = limit.ties.iter_mut();
                ties.try_for_each(|ties| visit_keys(ties, visit))
            }
        }
    }

    /// Passes each plan node directly below this one to `visit`.
    pub(crate) fn try_for_each_input_mut(
        &mut self,
        visit: &mut dyn FnMut(&mut Self) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        match self {
            Self::Values(_)
            | Self::Scan(_)
            | Self::VirtualScan(_)
            | Self::FunctionScan(_)
            | Self::CteScan(_)
            | Self::ColumnarScan(..) => Ok(()),
            Self::With(with) => {
                let with = Arc::make_mut(with);
                with.readers.take();
                for cte in &mut with.ctes {
                    visit(&mut cte.plan)?;
                    if let Some((node, _)) = &mut cte.recursion {
                        visit(node)?;
                    }
                }
                visit(&mut with.body)
            }
            Self::Filter(filter) => visit(&mut Arc::make_mut(filter).input),
            Self::Project(project) => visit(&mut Arc::make_mut(project).input),
            Self::ProjectSet(set) => visit(&mut Arc::make_mut(set).input),
            Self::Join(join) => {
                let join = Arc::make_mut(join);
                visit(&mut join.left)?;
                visit(&mut join.right)
            }
            Self::Aggregate(node) => visit(&mut Arc::make_mut(node).input),
            Self::Window(node) => visit(&mut Arc::make_mut(node).input),
            Self::Sort(sort) => visit(&mut Arc::make_mut(sort).input),
            Self::Distinct(distinct) => visit(&mut Arc::make_mut(distinct).input),
            Self::LockRows(node) => {
                let node = Arc::make_mut(node);
                visit(&mut node.input)?;
                visit(&mut node.recheck)
            }
            Self::Limit(limit) => visit(&mut Arc::make_mut(limit).input),
            Self::SetOperation(operation) => {
                let operation = Arc::make_mut(operation);
                visit(&mut operation.left)?;
                visit(&mut operation.right)
            }
            Self::Barrier(input) => visit(Arc::make_mut(input)),
            Self::Counted(counted) => visit(&mut Arc::make_mut(counted).input),
            Self::Analyze(node) => visit(&mut Arc::make_mut(node).input),
        }
    }

    /// Replaces each outer value that the plan gets by an expression.
    pub(crate) fn substitute_outer(&mut self, values: &[Expression]) -> Result<(), SqlError> {
        fn visit(expression: &mut Expression, values: &[Expression]) -> Result<(), SqlError> {
            if let Expression::Outer(index) = expression {
                *expression = values[*index].clone();
                return Ok(());
            }
            with_step(|| expression.try_for_each_part_mut(&mut |part| visit(part, values)))
        }
        self.try_for_each_expression_mut(&mut |expression| visit(expression, values))?;
        with_step(|| match self {
            // The right side gets the captures instead.
            Self::Join(join) if join.captures.is_some() => {
                Arc::make_mut(join).left.substitute_outer(values)
            }
            _ => self.try_for_each_input_mut(&mut |input| input.substitute_outer(values)),
        })
    }

    /// Collects the plans of all subqueries that read one of these `WITH` queries. Reports whether
    /// any part of the plan reads one.
    pub(crate) fn find_readers(
        &self,
        ctes: &[Cte],
        readers: &mut Vec<Arc<Self>>,
    ) -> Result<bool, SqlError> {
        let mut is_reader =
            matches!(self, Self::CteScan(scan) if ctes.iter().any(|cte| cte.number == scan.cte));
        // The copy shares its inputs and subqueries.
        let mut node = self.clone();
        let mut subqueries = Vec::new();
        node.try_for_each_expression_mut(&mut |expression| {
            expression.contains(&mut |part| {
                if let Expression::Subquery(subquery) = part {
                    subqueries.push(Arc::clone(&subquery.plan));
                }
                false
            });
            Ok(())
        })?;
        for subquery in subqueries {
            if subquery.find_readers(ctes, readers)? {
                is_reader = true;
                readers.push(subquery);
            }
        }
        node.try_for_each_input_mut(&mut |input| {
            is_reader |= input.find_readers(ctes, readers)?;
            Ok(())
        })?;
        Ok(is_reader)
    }

    /// Reports whether an expression can have another value or effect when it is evaluated again. Locking
    /// rows is such an effect.
    pub(crate) fn has_volatile(&mut self) -> bool {
        fn visit(expression: &mut Expression, found: &mut bool) -> Result<(), SqlError> {
            // A subquery with captures knows it already.
            if let Expression::Subquery(subquery) = expression
                && subquery.captures.is_empty()
            {
                *found |= Arc::make_mut(&mut subquery.plan).has_volatile();
            }
            *found |= expression.own_volatility() == Volatility::Volatile;
            with_step(|| expression.try_for_each_part_mut(&mut |part| visit(part, found)))
        }
        let mut found = matches!(self, Self::LockRows(_));
        let visited =
            self.try_for_each_expression_mut(&mut |expression| visit(expression, &mut found));
        let visited = visited.and_then(|()| {
            self.try_for_each_input_mut(&mut |input| {
                found |= with_step(|| input.has_volatile());
                Ok(())
            })
        });
        visited.is_err() || found
    }
}
