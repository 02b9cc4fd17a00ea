//! Queries with `FOR UPDATE` and similar clauses.
//!
//! The query gets two further columns for each locked table: the key of the row and its version.

use pyralog_primitives::LeafIndex;
use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, JoinOperator, Select, SelectItem, SetExpr, TableFactor,
};

use super::write_set::{LockPurpose, LockState, RowLock, WriteSet};
use crate::catalog::{Name, ObjectId, Privileges, Relation};
use crate::expression::bind::identifier;
use crate::privilege::RelationAccess;
use crate::query::{Limits, Prepared, ResultColumn, prepare_query};
use crate::session::Environment;
use crate::sql_type::SqlType;
use crate::statement::StatementResult;
use crate::syntax::{LockStrength, LockWait, LockingClause, QuerySyntax};

/// Query that locks rows.
#[derive(Clone, Debug)]
pub(crate) struct LockingQuery {
    pub(crate) prepared: Prepared,
    /// Locks of each row, for the columns after those of the client.
    locks: Vec<(LockStrength, LockWait)>,
}

/// Relation in `FROM`.
struct Item {
    name: String,
    alias: Ident,
    /// Table; `None` for other relations.
    table: Option<ObjectId>,
    /// Set for `AS OF`.
    is_earlier: bool,
    is_nullable: bool,
}

/// Prepares a query with locking clauses.
pub(crate) fn prepare_locking(
    syntax: &QuerySyntax,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<LockingQuery, SqlError> {
    let mut query = syntax.query.clone();
    let select = match &mut *query.body {
        SetExpr::Select(select) => select,
        SetExpr::Values(_) => return Err(refused("VALUES")),
        _ => return Err(refused("UNION/INTERSECT/EXCEPT")),
    };
    check_select(select)?;
    let items = items(select, environment);
    let (mut locks, mut accesses) = (Vec::new(), Vec::new());
    for item in &items {
        let clauses = syntax.locking.iter().filter(|clause| clause.names(item));
        let mut clauses = clauses.peekable();
        if clauses.peek().is_none() {
            continue;
        }
        if item.is_nullable {
            let message = "FOR UPDATE cannot be applied to the nullable side of an outer join";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if item.is_earlier {
            let message = format!(
                "FOR UPDATE cannot be applied to an earlier version of table \"{}\"",
                item.name
            );
            let hint = "Name the tables to lock: FOR UPDATE OF table.";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint));
        }
        let Some(table) = item.table else {
            continue;
        };
        accesses.push(RelationAccess {
            role: environment.session.role(),
            relation: table,
            privileges: Privileges::UPDATE,
        });
        let (mut strength, mut wait) = (LockStrength::KeyShare, LockWait::Wait);
        for clause in clauses {
            strength = strength.max(clause.strength);
            wait = wait.max(clause.wait);
        }
        locks.push((strength, wait));
        for column in ["_key", "_version"] {
            let parts = vec![item.alias.clone(), Ident::new(column)];
            let column = Expr::CompoundIdentifier(parts);
            select.projection.push(SelectItem::UnnamedExpr(column));
        }
    }
    let names = syntax.locking.iter().flat_map(|clause| &clause.relations);
    for name in names {
        if !items.iter().any(|item| *item.name == **name) {
            let message =
                format!("relation \"{name}\" in FOR UPDATE clause not found in FROM clause");
            return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
        }
    }
    let mut prepared = prepare_query(&query, parameters, environment).map_err(|error| {
        let is_key = error
            .message()
            .contains("_key\" must appear in the GROUP BY");
        if is_key {
            refused("aggregate functions")
        } else {
            error
        }
    })?;
    for access in accesses {
        prepared.require(access);
    }
    Ok(LockingQuery { prepared, locks })
}

fn refused(clause: &str) -> SqlError {
    let message = format!("FOR UPDATE is not allowed with {clause}");
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
}

fn check_select(select: &Select) -> Result<(), SqlError> {
    let has_groups = match &select.group_by {
        GroupByExpr::Expressions(keys, _) => !keys.is_empty(),
        GroupByExpr::All(_) => true,
    };
    match &select.distinct {
        Some(Distinct::Distinct | Distinct::On(_)) => Err(refused("DISTINCT clause")),
        _ if has_groups => Err(refused("GROUP BY clause")),
        _ if select.having.is_some() => Err(refused("HAVING clause")),
        _ => Ok(()),
    }
}

impl LockingClause {
    fn names(&self, item: &Item) -> bool {
        let mut relations = self.relations.iter();
        self.relations.is_empty() || relations.any(|name: &Name| **name == *item.name)
    }
}

fn items(select: &Select, environment: &Environment<'_>) -> Vec<Item> {
    let mut items = Vec::new();
    for from in &select.from {
        let start = items.len();
        items.extend(item(&from.relation, environment));
        for join in &from.joins {
            let (nullable_left, nullable_right) = match join.join_operator {
                JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => (false, true),
                JoinOperator::Right(_) | JoinOperator::RightOuter(_) => (true, false),
                JoinOperator::FullOuter(_) => (true, true),
                _ => (false, false),
            };
            let left = items[start..].iter_mut();
            left.for_each(|item: &mut Item| item.is_nullable |= nullable_left);
            let right = item(&join.relation, environment);
            items.extend(right.map(|right| Item {
                is_nullable: nullable_right,
                ..right
            }));
        }
    }
    items
}

fn item(factor: &TableFactor, environment: &Environment<'_>) -> Option<Item> {
    let (alias, table, is_earlier) = match factor {
        TableFactor::Table {
            name,
            alias,
            args,
            version,
            ..
        } => {
            let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident());
            let last = parts.next()?;
            let found = crate::catalog::ObjectName {
                name: Name::truncated(&identifier(last)).ok()?,
                schema: parts
                    .next()
                    .and_then(|name| Name::truncated(&identifier(name)).ok()),
            };
            let catalog = environment.catalog;
            let found = catalog.find_relation(&found, environment.search_path);
            let table = match found {
                Some(Relation::Table(table)) if args.is_none() => Some(table.id),
                _ => None,
            };
            let alias = alias.as_ref().map_or(last, |alias| &alias.name);
            (alias, table, version.is_some())
        }
        TableFactor::Derived {
            alias: Some(alias), ..
        } => (&alias.name, None, false),
        _ => return None,
    };
    Some(Item {
        name: identifier(alias),
        alias: alias.clone(),
        table,
        is_earlier,
        is_nullable: false,
    })
}

impl LockingQuery {
    /// Returns the columns for the client.
    pub(crate) fn columns(&self) -> &[ResultColumn] {
        let columns = self.prepared.columns();
        &columns[..columns.len() - 2 * self.locks.len()]
    }

    /// Runs the query and requires the locks.
    pub(crate) fn run(
        &self,
        parameters: Vec<Datum>,
        limits: Limits,
        environment: &Environment<'_>,
        writes: &mut WriteSet,
    ) -> Result<StatementResult, SqlError> {
        let storage = writes.over(environment.storage);
        let merged = Environment {
            storage: &storage,
            ..*environment
        };
        let mut rows = self.prepared.run(parameters, limits, &merged)?;
        let width = self.columns().len();
        for row in &mut rows {
            let targets = row.split_off(width);
            for (target, (strength, wait)) in targets.chunks_exact(2).zip(&self.locks) {
                let Datum::Bytea(key) = &target[0] else {
                    continue;
                };
                let version = match &target[1] {
                    Datum::Int8(version) => Some(LeafIndex::new(version.cast_unsigned())),
                    _ => None,
                };
                let change = writes.row_change(key);
                let version = change.map_or(version, |change| change.expected);
                let lock = RowLock {
                    strength: *strength,
                    purpose: LockPurpose::Protect,
                    wait: *wait,
                    state: LockState::Row(version),
                };
                writes.require_lock(std::sync::Arc::clone(key), lock);
            }
        }
        let count = Some(rows.len());
        Ok(StatementResult {
            rows,
            ..StatementResult::new("SELECT", count)
        })
    }
}
