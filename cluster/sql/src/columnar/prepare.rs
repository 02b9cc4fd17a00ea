//! Queries for both engines.

use std::sync::Arc;

use pyralog_parser::ast::{Node, Syntax};
use pyralog_types::{Datum, SqlError};

use super::lower::Lowering;
use super::{PlanNode, Relation};
use crate::expression::{Evaluator, Expression, Volatility};
use crate::query::{Limits, Plan, Portal, Prepared, Run, bind_unoptimized};
use crate::session::Environment;
use crate::sql_type::SqlType;
use crate::stack::with_step;

/// Rows that an engine returns for a [`Relation`].
pub type RowSource = Box<dyn Iterator<Item = Vec<Datum>> + Send>;

/// Query of which a columnar engine runs a part, perhaps all.
#[derive(Clone, Debug)]
pub struct ColumnarQuery {
    /// Plan with an external scan for each relation.
    prepared: Prepared,
    relations: Vec<Relation>,
}

impl ColumnarQuery {
    /// Binds a query with its parameters for a columnar engine. Returns `None` if the engine cannot
    /// run a useful part of it.
    pub fn prepare(
        syntax: &Syntax,
        types: &[SqlType],
        parameters: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<Option<Self>, SqlError> {
        let Node::Query(query) = &syntax.node else {
            return Ok(None);
        };
        let mut relations = Vec::new();
        let prepared = bind_unoptimized(query, types, environment, |mut plan| {
            let run = Run::for_constants();
            let evaluator = run.evaluator(environment, &[]);
            set_parameters(&mut plan, parameters, &evaluator)?;
            if plan.has_volatile() {
                return Ok(plan);
            }
            let mut lowering = Lowering {
                environment,
                ctes: Vec::new(),
                node_count: 0,
            };
            offload(&mut plan, true, &mut lowering, &mut relations)?;
            Ok(plan)
        })?;
        Ok((!relations.is_empty()).then_some(Self {
            prepared,
            relations,
        }))
    }

    /// Returns what the engine must run.
    pub fn relations(&self) -> &[Relation] {
        &self.relations
    }

    /// Starts the rest of the query, with the rows of each relation.
    pub fn open(&self, sources: Vec<RowSource>, limits: Limits) -> Portal {
        self.prepared.open_with_sources(sources, limits)
    }
}

/// Replaces the parameters and stable functions by their values, also in subqueries.
fn set_parameters(
    plan: &mut Plan,
    parameters: &[Datum],
    evaluator: &Evaluator<'_>,
) -> Result<(), SqlError> {
    with_step(|| {
        plan.try_for_each_expression_mut(&mut |own| set_in(own, parameters, evaluator))?;
        plan.try_for_each_input_mut(&mut |input| set_parameters(input, parameters, evaluator))
    })
}

fn set_in(
    expression: &mut Expression,
    parameters: &[Datum],
    evaluator: &Evaluator<'_>,
) -> Result<(), SqlError> {
    match expression {
        Expression::Parameter(index) => {
            if let Some(value) = parameters.get(*index) {
                *expression = Expression::Constant(value.clone());
            }
        }
        Expression::Subquery(subquery) => {
            set_parameters(Arc::make_mut(&mut subquery.plan), parameters, evaluator)?;
        }
        _ => {}
    }
    expression.try_for_each_part_mut(&mut |part| set_in(part, parameters, evaluator))?;
    // Functions such as `now()` have one value in the whole statement.
    let is_stable = matches!(expression, Expression::Call(call)
        if call.function.volatility == Volatility::Stable);
    let is_constant = |part: &Expression| matches!(part, Expression::Constant(_));
    let mut has_constants = is_stable;
    expression.for_each_part(&mut |part| has_constants &= is_constant(part));
    if has_constants && let Ok(value) = evaluator.evaluate(expression, &[]) {
        *expression = Expression::Constant(value);
    }
    Ok(())
}

/// Reports whether the engine reads a table and returns fewer rows than it has, or others.
fn is_useful(relation: &Relation) -> bool {
    match &relation.node {
        PlanNode::Scan(_) => false,
        PlanNode::Project { input, .. } => is_useful(input),
        PlanNode::Union(inputs) => inputs.iter().any(is_useful),
        _ => true,
    }
}

/// Reports whether a plan node reads its whole input before it returns a row.
fn needs_all_rows(plan: &Plan) -> bool {
    match plan {
        Plan::Project(project) => needs_all_rows(&project.input),
        Plan::Sort(_) | Plan::Aggregate(_) => true,
        _ => false,
    }
}

/// Replaces plan nodes by external scans, as high as possible. The rows must come in the order of the row
/// engine, unless any order is right: a plan node above may keep the first of several rows.
fn offload(
    plan: &mut Plan,
    is_order_free: bool,
    lowering: &mut Lowering<'_>,
    relations: &mut Vec<Relation>,
) -> Result<(), SqlError> {
    let mut candidate = plan.clone();
    remove_keys(&mut candidate)?;
    let candidate = crate::query::optimize_bounded(candidate, lowering.environment.session)?;
    if let Ok(mut lowered) = lowering.lower(&candidate)
        && lowered.correlations.is_empty()
        && (is_order_free || lowered.order.is_some())
        && is_useful(&lowered.relation)
    {
        lowered.sort(None);
        let columns = lowered.columns.iter().map(|column| match column {
            Some(column) => {
                super::Scalar::column(*column, lowered.relation.columns[*column].clone())
            }
            None => super::Scalar::constant(Datum::Null, super::Kind::Bool),
        });
        let columns = columns.collect();
        lowered.relation.project(columns);
        relations.push(lowered.relation);
        *plan = Plan::ColumnarScan(relations.len() - 1, plan.width());
        return Ok(());
    }
    match plan {
        // Conditions of these plan nodes must reach the tables.
        Plan::Join(_) => Ok(()),
        Plan::Filter(filter) if !needs_all_rows(&filter.input) => Ok(()),
        Plan::Limit(limit) if !needs_all_rows(&limit.input) => Ok(()),
        Plan::With(with) => {
            // The engine can run the body with its `WITH` queries; they run once here.
            let with = Arc::make_mut(with);
            let before = lowering.ctes.len();
            for cte in &mut with.ctes {
                if cte.recursion.is_none() {
                    let mut own = cte.plan.clone();
                    remove_keys(&mut own)?;
                    let own = crate::query::optimize_bounded(own, lowering.environment.session)?;
                    lowering.ctes.push((cte.number, own));
                }
            }
            let offloaded =
                with_step(|| offload(&mut with.body, is_order_free, lowering, relations));
            lowering.ctes.truncate(before);
            offloaded
        }
        _ => {
            let is_order_free = is_order_free && matches!(plan, Plan::Project(_));
            plan.try_for_each_input_mut(&mut |input| {
                with_step(|| offload(input, is_order_free, lowering, relations))
            })
        }
    }
}

/// Hides the keys and indexes of all tables, so that no condition becomes a part of an access.
fn remove_keys(plan: &mut Plan) -> Result<(), SqlError> {
    fn visit(expression: &mut Expression) -> Result<(), SqlError> {
        if let Expression::Subquery(subquery) = expression {
            remove_keys(Arc::make_mut(&mut subquery.plan))?;
        }
        expression.try_for_each_part_mut(&mut visit)
    }
    with_step(|| {
        if let Plan::Scan(scan) = plan {
            let scan = Arc::make_mut(scan);
            let table = Arc::make_mut(&mut scan.table);
            table.indexes.clear();
            table.key = crate::catalog::RowKey::Hidden;
        }
        plan.try_for_each_expression_mut(&mut visit)?;
        plan.try_for_each_input_mut(&mut remove_keys)
    })
}
