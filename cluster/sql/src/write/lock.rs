//! Queries with `FOR UPDATE` and similar clauses.
//!
//! The query gets two further columns for each locked table: the key of the row and its version.

use pyralog_parser::ast::{
    ExprKind, FromItem, FromSource, JoinType, LockStrength, LockWait, Query, QueryBody, Select,
    SelectItem,
};
use pyralog_primitives::LeafIndex;
use pyralog_types::{Datum, SqlError, SqlState};

use super::write_set::{LockPurpose, LockState, RowLock, WriteSet};
use crate::catalog::{Name, ObjectId, Privileges, Relation};
use crate::privilege::RelationAccess;
use crate::query::{Limits, Prepared, ResultColumn, prepare_query};
use crate::session::Environment;
use crate::sql_type::SqlType;
use crate::statement::StatementResult;

/// Query that locks rows.
#[derive(Clone, Debug)]
pub(crate) struct LockingQuery {
    pub(crate) prepared: Prepared,
    /// Locks of each row, for the columns after those of the client.
    locks: Vec<(LockStrength, LockWait)>,
}

/// Relation in `FROM`.
struct Item {
    name: Name,
    /// Table; `None` for other relations.
    table: Option<ObjectId>,
    /// Set for `AS OF`.
    is_earlier: bool,
    is_nullable: bool,
}

/// Prepares a query with locking clauses.
pub(crate) fn prepare_locking(
    syntax: &Query,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<LockingQuery, SqlError> {
    let mut query = syntax.clone();
    let select = match &mut query.body {
        QueryBody::Select(select) => select,
        QueryBody::Values(_) => return Err(refused("VALUES")),
        QueryBody::SetOperation { .. } => return Err(refused("UNION/INTERSECT/EXCEPT")),
    };
    check_select(select)?;
    let mut items = Vec::new();
    for item in &select.from {
        add_items(item, false, environment, &mut items);
    }
    let (mut locks, mut accesses) = (Vec::new(), Vec::new());
    for item in &items {
        let clauses = syntax.locking.iter().filter(|clause| {
            clause.relations.is_empty()
                || clause.relations.iter().any(|name| name.value == item.name)
        });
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
            let names = vec![item.name.clone(), Name::new(column).expect("it is short")];
            select.items.push(SelectItem {
                expr: ExprKind::Column(names).into(),
                alias: None,
            });
        }
    }
    let names = syntax.locking.iter().flat_map(|clause| &clause.relations);
    for name in names.map(|name| &name.value) {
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
    match &select.distinct {
        Some(_) => Err(refused("DISTINCT clause")),
        _ if !select.group_by.is_empty() => Err(refused("GROUP BY clause")),
        _ if select.having.is_some() => Err(refused("HAVING clause")),
        _ => Ok(()),
    }
}

fn add_items(
    item: &FromItem,
    is_nullable: bool,
    environment: &Environment<'_>,
    items: &mut Vec<Item>,
) {
    let (name, table, is_earlier) = match &item.source {
        FromSource::Join(join) => {
            for (side, outer_type) in [(&join.left, JoinType::Right), (&join.right, JoinType::Left)]
            {
                let is_outer = [outer_type, JoinType::Full].contains(&join.join_type);
                add_items(side, is_nullable || is_outer, environment, items);
            }
            return;
        }
        FromSource::Relation { name, as_of } => {
            let table = match environment
                .catalog
                .find_relation(name, environment.search_path)
            {
                Some(Relation::Table(table)) => Some(table.id),
                _ => None,
            };
            (Some(&name.name), table, as_of.is_some())
        }
        _ => (None, None, false),
    };
    let name = item.alias.as_ref().map(|alias| &alias.name).or(name);
    items.extend(name.cloned().map(|name| Item {
        name,
        table,
        is_earlier,
        is_nullable,
    }));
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
