//! `FOR UPDATE` and the other locking clauses.
//!
//! If a concurrent transaction has updated a row, `READ COMMITTED` computes the result row again from the latest
//! version and the same rows of all other relations, like PostgreSQL's `EvalPlanQual`. Other levels fail.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::LeafIndex;
use pyralog_types::storage::StoredRow;
use pyralog_types::{Datum, SqlError, SqlState};

use super::scan::signer_datum;
use super::{Cursor, Outer, Row, open};
use crate::catalog::Table;
use crate::lock::{RowLockOutcome, RowLockRequest};
use crate::query::budget::Reservation;
use crate::query::plan::{LockRows, RowOrigin};
use crate::query::run::Run;
use crate::session::Environment;
use crate::write::decode_row;
use crate::{IsolationLevel, LockStrength, LockWait};

/// Rows that the transaction has locked.
pub(super) struct LockCursor {
    input: Box<dyn Cursor>,
    node: Arc<LockRows>,
    outer: Outer,
    /// Memory of the locks.
    memory: Option<Reservation>,
}

/// Effect of a lock on the row of an origin.
enum Verdict {
    Keep,
    Replace(Row),
    Skip,
}

impl LockCursor {
    pub(super) fn new(node: &Arc<LockRows>, outer: Outer) -> Self {
        Self {
            input: open(&node.input, &outer),
            node: Arc::clone(node),
            outer,
            memory: None,
        }
    }

    /// Locks the origins of an input row. Returns the result row, unless it is skipped or no longer qualifies.
    fn lock(
        &mut self,
        row: &[Datum],
        environment: &Environment<'_>,
        run: &Run,
    ) -> Result<Option<Row>, SqlError> {
        let memory = match &mut self.memory {
            Some(memory) => memory,
            None => self.memory.insert(run.reserve()?),
        };
        let mut updated = BTreeMap::new();
        for origin in &self.node.origins {
            let Some(request) = lock_request(origin, row) else {
                continue;
            };
            memory.add_row(&row[origin.columns.clone()])?;
            match lock_row(request, environment)? {
                Verdict::Keep => {}
                Verdict::Replace(latest) => drop(updated.insert(origin.cte, latest)),
                Verdict::Skip => return Ok(None),
            }
        }
        if updated.is_empty() {
            let columns = self.node.columns.iter();
            return Ok(Some(columns.map(|column| row[*column].clone()).collect()));
        }
        for origin in &self.node.origins {
            let values = match (
                updated.remove(&origin.cte),
                &origin.table,
                &row[origin.columns.clone()],
            ) {
                (Some(latest), ..) => Some(latest),
                (_, Some(table), [Datum::Bytea(key), _]) => read_row(table, key, environment)?,
                (_, None, [values @ .., Datum::Bool(true)]) => Some(values.to_vec()),
                _ => None,
            };
            run.provide_cte(origin.cte, values.into_iter().collect())?;
        }
        open(&self.node.recheck, &self.outer).next(environment, run)
    }
}

impl Cursor for LockCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        while let Some(row) = self.input.next(environment, run)? {
            run.charge_row(environment)?;
            if let Some(row) = self.lock(&row, environment, run)? {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }
}

/// Returns the lock that the origin of a row needs, if any.
fn lock_request<'a>(origin: &'a RowOrigin, row: &'a [Datum]) -> Option<RowLockRequest<'a>> {
    let (table, mark) = (origin.table.as_deref()?, origin.mark?);
    let [Datum::Bytea(key), version] = &row[origin.columns.clone()] else {
        return None;
    };
    let version = match version {
        Datum::Int8(version) => Some(LeafIndex::new(version.cast_unsigned())),
        _ => None,
    };
    Some(RowLockRequest {
        table,
        key,
        version,
        strength: mark.strength,
        wait: mark.wait,
    })
}

fn lock_row(
    request: RowLockRequest<'_>,
    environment: &Environment<'_>,
) -> Result<Verdict, SqlError> {
    let RowLockRequest { table, key, .. } = request;
    let verdict = match environment.session.lock_row(request)? {
        RowLockOutcome::Unchanged => return Ok(Verdict::Keep),
        RowLockOutcome::NotAvailable if request.wait == LockWait::Skip => return Ok(Verdict::Skip),
        RowLockOutcome::NotAvailable => {
            let message = format!(
                "could not obtain lock on row in relation \"{}\"",
                table.name
            );
            return Err(SqlError::new(SqlState::LOCK_NOT_AVAILABLE, message));
        }
        RowLockOutcome::Superseded => return Ok(Verdict::Skip),
        RowLockOutcome::Deleted => Verdict::Skip,
        RowLockOutcome::Updated {
            version,
            signer,
            columns,
        } => {
            let latest = scanned_row(
                table,
                key,
                StoredRow {
                    version,
                    signer,
                    columns: &columns,
                },
            )?;
            if request.strength == LockStrength::KeyShare
                && read_row(table, key, environment)?
                    .is_some_and(|old| !table.changes_unique_columns(&old, &latest))
            {
                return Ok(Verdict::Keep);
            }
            Verdict::Replace(latest)
        }
    };
    if environment.session.isolation() != IsolationLevel::ReadCommitted {
        let message = "could not serialize access due to concurrent update";
        return Err(SqlError::new(SqlState::SERIALIZATION_FAILURE, message));
    }
    Ok(verdict)
}

/// Reads a row from the snapshot of the query.
fn read_row(
    table: &Table,
    key: &[u8],
    environment: &Environment<'_>,
) -> Result<Option<Row>, SqlError> {
    let mut row = None;
    environment.storage.get_row(key, &mut |stored| {
        row = Some(scanned_row(table, key, stored));
    })?;
    row.transpose()
}

/// Decodes a row with the system columns of a scan.
fn scanned_row(table: &Table, key: &[u8], stored: StoredRow<'_>) -> Result<Row, SqlError> {
    let mut row = decode_row(table, stored)?;
    row.extend([
        Datum::Bytea(key.into()),
        stored.version.map_or(Datum::Null, |version| {
            Datum::Int8(version.get().cast_signed())
        }),
        Datum::Int8(table.id.get().into()),
        signer_datum(stored),
    ]);
    Ok(row)
}
