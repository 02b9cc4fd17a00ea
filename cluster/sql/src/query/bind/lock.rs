//! Locking clauses: `FOR UPDATE`, `FOR NO KEY UPDATE`, `FOR SHARE` and `FOR KEY SHARE`.
//!
//! A clause covers the tables in `FROM`, also through views and subqueries. It does not cover `WITH` queries and the
//! subqueries of expressions, which may have clauses of their own.

use std::sync::Arc;

use pyralog_parser::ast::{
    FromItem, FromSource, JoinCondition, LockingClause, Query, QueryBody, Select,
};
use pyralog_types::{SqlError, SqlState};

use super::{BoundQuery, Context};
use crate::catalog::{Name, Privileges, Relation};
use crate::expression::bind::Collected;
use crate::position::Locate as _;
use crate::query::measure;
use crate::query::plan::{Plan, RowMark, RowVersions};
use crate::stack::with_depth;

const SET_OPERATIONS: &str = "UNION/INTERSECT/EXCEPT";

/// Locking clauses that apply to a query.
#[derive(Clone, Copy, Default)]
pub(crate) struct Locking<'q> {
    clauses: &'q [LockingClause],
    /// Lock that an outer query takes on this view or subquery.
    pub(super) inherited: Option<RowMark>,
}

impl From<&LockingClause> for RowMark {
    fn from(clause: &LockingClause) -> Self {
        Self {
            strength: clause.strength,
            wait: clause.wait,
        }
    }
}

impl Locking<'_> {
    /// Returns the lock for an item of `FROM`.
    pub(super) fn find_mark(self, item: &FromItem) -> Option<RowMark> {
        if !matches!(
            item.source,
            FromSource::Relation { .. } | FromSource::Subquery { .. }
        ) {
            return None;
        }
        let covers = |clause: &&LockingClause| {
            clause.relations.is_empty()
                || clause
                    .relations
                    .iter()
                    .any(|name| Some(&name.value) == item_name(item))
        };
        self.clauses
            .iter()
            .filter(covers)
            .map(RowMark::from)
            .chain(self.inherited)
            .reduce(RowMark::merge)
    }

    fn first_mark(self) -> Option<RowMark> {
        self.clauses.first().map(RowMark::from).or(self.inherited)
    }

    /// Checks that each row of a locking query comes from one row of each relation.
    pub(super) fn check_select(
        self,
        select: &Select,
        collected: &Collected,
    ) -> Result<(), SqlError> {
        let Some(mark) = self.first_mark() else {
            return Ok(());
        };
        let parts = [
            (select.distinct.is_some(), "DISTINCT clause"),
            (!select.group_by.is_empty(), "GROUP BY clause"),
            (select.having.is_some(), "HAVING clause"),
            (!collected.aggregates.is_empty(), "aggregate functions"),
            (!collected.windows.is_empty(), "window functions"),
            (
                !collected.sets.is_empty(),
                "set-returning functions in the target list",
            ),
        ];
        match parts.into_iter().find(|(is_present, _)| *is_present) {
            Some((_, part)) => Err(not_allowed(mark, part)),
            None => Ok(()),
        }
    }
}

impl Context<'_> {
    /// Returns the context for a relation or subquery with this lock.
    pub(super) fn with_mark(&self, inherited: Option<RowMark>) -> Self {
        Self {
            locking: Locking {
                clauses: &[],
                inherited,
            },
            ..*self
        }
    }

    /// Calls `bind` with the locking clauses of a query, and adds the plan nodes that lock.
    pub(super) fn bind_locking(
        &self,
        query: &Query,
        bind: impl FnOnce(Context<'_>) -> Result<BoundQuery, SqlError>,
    ) -> Result<BoundQuery, SqlError> {
        if self.binder.is_shared_view && !query.locking.is_empty() {
            return Err(pyralog_tables::unsupported("a view that locks rows"));
        }
        let locking = Locking {
            clauses: &query.locking,
            ..self.locking
        };
        if let (QueryBody::SetOperation { .. }, Some(mark)) = (&query.body, locking.first_mark()) {
            return Err(not_allowed(mark, SET_OPERATIONS));
        }
        let size_before = self.binder.size.get();
        let mut bound = bind(Context { locking, ..*self })?;
        let Some(first) = query.locking.first() else {
            return Ok(bound);
        };
        let QueryBody::Select(select) = &query.body else {
            return Err(RowMark::from(first).not_applicable("VALUES"));
        };
        for clause in &query.locking {
            for name in &clause.relations {
                self.check_locked_name(&name.value, clause.into(), &select.from)
                    .map_err(|error| error.at(name.position))?;
            }
        }
        // The recheck is a copy of the plan, so nested clauses double its size.
        self.binder.count(self.binder.size.get() - size_before)?;
        with_depth(measure(&mut bound.plan)?, || {
            bound.plan.lock_marked_rows(&self.binder.next_cte)
        })?;
        Ok(bound)
    }

    /// Checks a name behind `OF`.
    fn check_locked_name(
        &self,
        name: &Name,
        mark: RowMark,
        from: &[FromItem],
    ) -> Result<(), SqlError> {
        let mut pending: Vec<_> = from.iter().collect();
        while let Some(item) = pending.pop() {
            match &item.source {
                FromSource::Join(join) if item_name(item) != Some(name) => {
                    pending.extend([&join.left, &join.right]);
                }
                _ if item_name(item) != Some(name) => {}
                FromSource::Join(_) => return Err(mark.not_applicable("a join")),
                FromSource::Functions { .. } => return Err(mark.not_applicable("a function")),
                FromSource::Relation { name, .. }
                    if name.schema.is_none()
                        && self
                            .ctes
                            .is_some_and(|ctes| ctes.find(&name.name).is_some()) =>
                {
                    return Err(mark.not_applicable("a WITH query"));
                }
                FromSource::Relation { .. } | FromSource::Subquery { .. } => return Ok(()),
            }
        }
        let message = format!(
            "relation \"{name}\" in {} clause not found in FROM clause",
            mark.keywords()
        );
        Err(SqlError::new(SqlState::UNDEFINED_TABLE, message))
    }

    /// Requires the privilege to lock the rows of a relation, if a clause covers it.
    pub(super) fn check_lockable(&self, relation: &Relation) -> Result<(), SqlError> {
        if self.locking.inherited.is_none() {
            return Ok(());
        }
        if let Relation::Sequence(sequence) = relation {
            let message = format!("cannot lock rows in sequence \"{}\"", sequence.name);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        self.binder.require(relation.id(), Privileges::UPDATE);
        Ok(())
    }

    /// Marks the scan of a relation, if a clause covers it.
    pub(super) fn mark_scan(&self, plan: &mut Plan) -> Result<(), SqlError> {
        let Some(mark) = self.locking.inherited else {
            return Ok(());
        };
        let relation = match plan {
            Plan::Scan(scan) if matches!(scan.versions, RowVersions::Latest) => {
                Arc::make_mut(scan).mark = Some(mark);
                return Ok(());
            }
            Plan::Scan(scan) => format!("an earlier version of table \"{}\"", scan.table.name),
            Plan::VirtualScan(scan) => format!("system relation \"{}\"", scan.relation.name),
            _ => return Ok(()),
        };
        let hint = format!("Name the tables to lock: {} OF table.", mark.keywords());
        Err(mark.not_applicable(&relation).with_hint(hint))
    }
}

/// Checks that a side of a set operation has no locking clause.
pub(super) fn check_operand(query: &Query) -> Result<(), SqlError> {
    match query.locking.first() {
        Some(clause) => Err(not_allowed(clause.into(), SET_OPERATIONS)),
        None => Ok(()),
    }
}

fn item_name(item: &FromItem) -> Option<&Name> {
    match (&item.alias, &item.source) {
        (Some(alias), _) => Some(&alias.name),
        (None, FromSource::Relation { name, .. }) => Some(&name.name),
        (None, FromSource::Join(join)) => match &join.condition {
            JoinCondition::Using { alias, .. } => alias.as_ref(),
            _ => None,
        },
        (None, _) => None,
    }
}

fn not_allowed(mark: RowMark, part: &str) -> SqlError {
    let message = format!("{} is not allowed with {part}", mark.keywords());
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
}
