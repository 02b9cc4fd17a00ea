//! Prepared statements and their executions.

use std::sync::Arc;

use pyralog_parser::ast::{Expr, Query};
use pyralog_parser::parse_query;
use pyralog_types::{Datum, SqlError, SqlState};

use super::bind::{BoundQuery, Context};
use super::budget::Limits;
use super::execute::{Cursor, open};
use super::explain::{ExplainOptions, Node, explain, lines_plan};
use super::optimize::{measure, measure_expression, optimize};
use super::plan::Plan;
use super::run::Run;
use super::scope::{Scope, ScopeColumn, ScopeRelation};
use crate::catalog::{Column, ColumnPosition, ObjectId, Privileges, View};
use crate::columnar::RowSource;
use crate::expression::bind::{Binder, Clause, Collected, ExpressionBinder};
use crate::expression::{Evaluator, Expression, TypedExpression, output_text};
use crate::position::Locate as _;
use crate::privilege::{RelationAccess, check_accesses};
use crate::query::Locking;
use crate::session::{Environment, ScratchPlans};
use crate::sql_type::{SqlType, TypeModifier};
use crate::stack::{with_depth, with_reserved_depth};

/// Query that was bound once and can run many times, also in several threads at once.
///
/// It holds for the catalogue and the search path with which it was bound.
#[derive(Clone, Debug)]
pub struct Prepared {
    plan: Arc<Plan>,
    depth: usize,
    parameters: Vec<SqlType>,
    columns: Vec<ResultColumn>,
    /// Relations that the query uses.
    accesses: Vec<RelationAccess>,
    /// Set if another execution has the same values and no further effects.
    is_repeatable: bool,
}

/// Column of a result, as clients see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultColumn {
    /// Name.
    pub name: Arc<str>,
    /// Type.
    pub sql_type: SqlType,
    /// Length or precision.
    pub modifier: TypeModifier,
    /// Column of a table, if the values come from one.
    pub source: Option<(ObjectId, ColumnPosition)>,
}

/// Column into which a value of a query is written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AssignmentTarget {
    /// Name, for errors.
    pub name: Arc<str>,
    /// Type.
    pub sql_type: SqlType,
    /// Length or precision.
    pub modifier: TypeModifier,
}

/// Execution of a prepared query.
pub struct Portal {
    cursor: Box<dyn Cursor>,
    run: Run,
    depth: usize,
}

/// Expression over the columns of a table, such as a default, `CHECK` or generated column.
#[derive(Clone, Debug)]
pub struct BoundExpression {
    value: TypedExpression,
    depth: usize,
}

impl From<&Column> for AssignmentTarget {
    fn from(column: &Column) -> Self {
        Self {
            name: (&*column.name).into(),
            sql_type: SqlType::from(&column.column_type),
            modifier: TypeModifier::of(&column.column_type),
        }
    }
}

/// Prepares the only statement of a text, which must be a query. `parameters` has the types that
/// the client declares; missing and *unknown* ones follow from the context.
pub fn prepare(
    text: &str,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<Prepared, SqlError> {
    prepare_query(&*parse_query(text)?, parameters, environment)
}

/// Prepares a query from its syntax tree.
pub fn prepare_query(
    query: &Query,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<Prepared, SqlError> {
    let binder = Binder::new(environment, parameters.to_vec());
    prepare_with(query, binder, BoundQuery::finish_types)
}

/// Binds the query of a new view. It is not optimized, so its constants fail only when the view is read.
pub(crate) fn prepare_new_view(
    query: &Query,
    environment: &Environment<'_>,
) -> Result<Prepared, SqlError> {
    let binder = Binder::new(environment, Vec::new());
    bind_with(query, binder, BoundQuery::finish_types, Ok)
}

/// Binds the query of a view, whoever asks. It is not optimized.
pub fn prepare_view(view: &View, environment: &Environment<'_>) -> Result<Prepared, SqlError> {
    let environment = Environment {
        search_path: &view.search_path,
        ..*environment
    };
    let _scratch = ScratchPlans::new(environment.session);
    environment.session.charge_binding(&view.query)?;
    let query = parse_query(&view.query)?;
    let mut binder = Binder::of_definition(&environment);
    binder.is_shared_view = crate::shared::is_shared_view(view, environment.catalog);
    bind_with(&query, binder, BoundQuery::finish_types, Ok)
}

/// Prepares a query whose columns are written into those of a table: `INSERT … SELECT`, `INSERT …
/// VALUES`, or the new values of an `UPDATE`. Values are converted as an assignment does, and
/// parameters get the types of the columns. Columns without a target stay as they are.
pub fn prepare_assignment(
    query: &Query,
    targets: &[Option<AssignmentTarget>],
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<Prepared, SqlError> {
    let binder = Binder::new(environment, parameters.to_vec());
    prepare_with(query, binder, |bound, context| {
        let types = bound.columns.iter().enumerate().map(|(index, column)| {
            match (targets.get(index), &column.sql_type) {
                (Some(Some(target)), _) => target.sql_type.clone(),
                (_, SqlType::Unknown) => SqlType::Text,
                (_, known) => known.clone(),
            }
        });
        let types: Vec<_> = types.collect();
        let scope = Scope {
            relations: &[],
            columns: &[],
            parent: None,
            ctes: None,
        };
        let mut collected = Collected::default();
        let binder = ExpressionBinder {
            binder: context.binder,
            scope: &scope,
            clause: Clause::Values,
            collected: &mut collected,
            windows: &[],
        };
        bound.assign_columns(&binder, targets, &types)
    })
}

fn prepare_with(
    query: &Query,
    binder: Binder<'_>,
    finish: impl FnOnce(&mut BoundQuery, Context<'_>) -> Result<(), SqlError>,
) -> Result<Prepared, SqlError> {
    let session = binder.environment.session;
    bind_with(query, binder, finish, |plan| optimize(plan, session))
}

fn bind_with(
    query: &Query,
    binder: Binder<'_>,
    finish: impl FnOnce(&mut BoundQuery, Context<'_>) -> Result<(), SqlError>,
    rewrite: impl FnOnce(Plan) -> Result<Plan, SqlError>,
) -> Result<Prepared, SqlError> {
    let context = Context {
        binder: &binder,
        outer: None,
        ctes: None,
        locking: Locking::default(),
    };
    let mut bound = context.bind_query(query)?;
    finish(&mut bound, context).map_err(|error| error.find_in(query))?;
    let columns = bound.columns.into_iter().map(|column| ResultColumn {
        name: column.name,
        sql_type: column.sql_type,
        modifier: column.modifier,
        source: column.source,
    });
    let columns = columns.collect();
    let depth = measure(&mut bound.plan)?;
    let session = binder.environment.session;
    let is_repeatable = !with_reserved_depth(depth, session, || Ok(bound.plan.has_volatile()))?;
    let plan = with_reserved_depth(depth, session, || rewrite(bound.plan))?;
    let accesses = binder.accesses.take();
    let parameters = binder.into_parameter_types()?;
    Ok(Prepared {
        accesses,
        plan: Arc::new(plan),
        depth,
        parameters,
        columns,
        is_repeatable,
    })
}

/// Binds a query whose plan `change` changes before it is optimized. The parameters have values.
pub(crate) fn bind_unoptimized(
    query: &Query,
    parameters: &[SqlType],
    environment: &Environment<'_>,
    change: impl FnOnce(Plan) -> Result<Plan, SqlError>,
) -> Result<Prepared, SqlError> {
    let binder = Binder::new(environment, parameters.to_vec());
    let context = Context {
        binder: &binder,
        outer: None,
        ctes: None,
        locking: Locking::default(),
    };
    let mut bound = context.bind_query(query)?;
    bound.finish_types(context)?;
    let depth = measure(&mut bound.plan)?;
    let plan = with_reserved_depth(depth, environment.session, || {
        optimize(change(bound.plan)?, environment.session)
    })?;
    Ok(Prepared {
        plan: Arc::new(plan),
        depth,
        parameters: Vec::new(),
        columns: Vec::new(),
        // They were checked for the whole statement.
        accesses: Vec::new(),
        is_repeatable: true,
    })
}

impl Binder<'_> {
    /// Returns the types of the parameters, which must be known by now.
    pub(crate) fn into_parameter_types(self) -> Result<Vec<SqlType>, SqlError> {
        let parameters = self.parameters.into_inner();
        if let Some(unknown) = parameters
            .iter()
            .position(|known| *known == SqlType::Unknown)
        {
            let message = format!(
                "could not determine data type of parameter ${}",
                unknown + 1
            );
            return Err(SqlError::new(SqlState::INDETERMINATE_DATATYPE, message));
        }
        Ok(parameters)
    }
}

impl Prepared {
    /// Returns the types of the parameters.
    pub fn parameters(&self) -> &[SqlType] {
        &self.parameters
    }

    /// Reports whether the query reads temporary tables or views.
    pub(crate) fn reads_temporary_relations(&self) -> bool {
        let mut accesses = self.accesses.iter();
        accesses.any(|access| access.relation.is_temporary())
    }

    /// Reports whether the query reads a table that has private columns.
    pub(crate) fn reads_private_tables(&self, catalog: &crate::catalog::Catalog) -> bool {
        let mut tables = self
            .accesses
            .iter()
            .filter_map(|access| catalog.table(access.relation));
        tables.any(|table| catalog.private_columns(table).next().is_some())
    }

    /// Checks the privileges on the relations that the query uses.
    pub fn check_accesses(&self, environment: &Environment<'_>) -> Result<(), SqlError> {
        check_accesses(&self.accesses, environment.catalog)
    }

    /// Returns the relations that the query uses.
    pub(crate) fn accesses(&self) -> &[RelationAccess] {
        &self.accesses
    }

    /// Reports whether the query has a locking clause for a table.
    pub(crate) fn locks_rows(&self) -> bool {
        self.accesses
            .iter()
            .any(|access| access.privileges == Privileges::UPDATE)
    }

    /// Returns the columns of the result.
    pub fn columns(&self) -> &[ResultColumn] {
        &self.columns
    }

    /// Reports whether the query can be executed twice without effects of volatile functions.
    pub fn is_repeatable(&self) -> bool {
        self.is_repeatable
    }

    /// Returns the query that `EXPLAIN` of this one means.
    pub(crate) fn explain(self, options: ExplainOptions) -> Result<Self, SqlError> {
        let plan = with_depth(self.depth, || {
            explain(Arc::unwrap_or_clone(self.plan), options)
        })?;
        // `Analyze` adds a level, and `Counted` adds one above each plan node.
        let depth = 2 * self.depth + 1;
        Ok(Self {
            accesses: self.accesses,
            ..Self::explanation(plan, depth, self.parameters, options)
        })
    }

    /// Returns the query with the lines of an explained statement that writes.
    pub(crate) fn from_explanation(
        node: &Node,
        parameters: Vec<SqlType>,
        options: ExplainOptions,
    ) -> Result<Self, SqlError> {
        let plan = lines_plan(&node.render(options, None)?);
        Ok(Self::explanation(plan, 1, parameters, options))
    }

    fn explanation(
        plan: Plan,
        depth: usize,
        parameters: Vec<SqlType>,
        options: ExplainOptions,
    ) -> Self {
        let column = ResultColumn {
            name: "QUERY PLAN".into(),
            sql_type: if options.is_json {
                SqlType::Json
            } else {
                SqlType::Text
            },
            modifier: TypeModifier::NONE,
            source: None,
        };
        Self {
            plan: Arc::new(plan),
            depth,
            parameters,
            columns: vec![column],
            // They were checked for the explained statement.
            accesses: Vec::new(),
            is_repeatable: false,
        }
    }

    /// Starts an execution. The parameters must have the types of [`Self::parameters`].
    pub fn open(&self, parameters: Vec<Datum>, limits: Limits) -> Portal {
        Portal {
            cursor: with_depth(self.depth, || open(&self.plan, &Arc::default())),
            run: Run::new(parameters, limits),
            depth: self.depth,
        }
    }

    /// Starts an execution over rows of other engines.
    pub(crate) fn open_with_sources(&self, sources: Vec<RowSource>, limits: Limits) -> Portal {
        Portal {
            cursor: with_depth(self.depth, || open(&self.plan, &Arc::default())),
            run: Run::with_sources(sources, limits),
            depth: self.depth,
        }
    }

    /// Runs the query and returns all rows.
    pub fn run(
        &self,
        parameters: Vec<Datum>,
        limits: Limits,
        environment: &Environment<'_>,
    ) -> Result<Vec<Vec<Datum>>, SqlError> {
        let mut portal = self.open(parameters, limits);
        let mut rows = Vec::new();
        let mut memory = portal.run.budget.reserve(0)?;
        while let Some(row) = portal.next(environment)? {
            memory.add_row(&row)?;
            rows.push(row);
        }
        Ok(rows)
    }
}

impl Portal {
    /// Changes the limit of the work. What was done so far counts.
    pub fn set_work_limit(&mut self, units: usize) {
        self.run.budget.set_work_limit(units);
    }

    /// Returns the next row. After an error, the execution cannot go on.
    pub fn next(&mut self, environment: &Environment<'_>) -> Result<Option<Vec<Datum>>, SqlError> {
        with_reserved_depth(self.depth, environment.session, || {
            self.cursor.next(environment, &self.run)
        })
    }
}

impl ResultColumn {
    /// Returns the SQL name of the type with its length or precision.
    pub fn type_name(&self) -> String {
        match self.modifier.to_column_type(&self.sql_type) {
            Some(column_type) if self.modifier != TypeModifier::NONE => column_type.to_string(),
            // `character` alone would mean one character.
            _ if self.sql_type == SqlType::Char => "bpchar".to_owned(),
            _ => self.sql_type.to_string(),
        }
    }

    /// Returns a value of the column in the text format of the protocol.
    pub fn text(&self, datum: &Datum, environment: &Environment<'_>) -> Result<String, SqlError> {
        output_text(datum, &self.sql_type, environment)
    }
}

/// Binds an expression over the columns of a table, given as `(name, type)`; a row has their values
/// in this order. With a target, the value is converted to its type as an assignment does.
pub fn bind_expression(
    expr: &Expr,
    columns: &[AssignmentTarget],
    target: Option<&AssignmentTarget>,
    environment: &Environment<'_>,
) -> Result<BoundExpression, SqlError> {
    let columns = columns
        .iter()
        .enumerate()
        .map(|(index, column)| ScopeColumn {
            name: Arc::clone(&column.name),
            value: TypedExpression {
                expression: Expression::Column(index),
                sql_type: column.sql_type.clone(),
                modifier: column.modifier,
            },
            source: None,
            is_system: false,
        });
    let columns: Vec<_> = columns.collect();
    let relation = ScopeRelation::new("", columns.clone());
    let scope = Scope {
        relations: &[relation],
        columns: &columns,
        parent: None,
        ctes: None,
    };
    let binder = Binder::of_definition(environment);
    let mut collected = Collected::default();
    let mut binder = ExpressionBinder {
        binder: &binder,
        scope: &scope,
        clause: Clause::Column,
        collected: &mut collected,
        windows: &[],
    };
    let value = binder.bind(expr)?;
    let value = match target {
        Some(target) => binder.assign(value, &target.sql_type, target.modifier, &target.name),
        None => binder.known(value),
    };
    let mut value = value.map_err(|error| error.at_expression(expr))?;
    let depth = measure_expression(&mut value.expression)?;
    // An error counts only when a row needs the value.
    let mut simplified = value.expression.clone();
    if with_depth(depth, || crate::expression::simplify(&mut simplified)).is_ok() {
        value.expression = simplified;
    }
    Ok(BoundExpression { value, depth })
}

impl BoundExpression {
    /// Returns a bound for the depth of the expression.
    pub(crate) fn depth(&self) -> usize {
        self.depth
    }

    /// Returns the expression.
    pub(crate) fn into_expression(self) -> Expression {
        self.value.expression
    }

    /// Returns the type.
    pub fn sql_type(&self) -> &SqlType {
        &self.value.sql_type
    }

    /// Returns the value for a row.
    pub fn evaluate(
        &self,
        row: &[Datum],
        limits: Limits,
        environment: &Environment<'_>,
    ) -> Result<Datum, SqlError> {
        let run = Run::new(Vec::new(), limits);
        let evaluator = Evaluator {
            environment,
            run: &run,
            outer: &[],
            operand: &Datum::Null,
        };
        with_depth(self.depth, || {
            evaluator.evaluate(&self.value.expression, row)
        })
    }
}
