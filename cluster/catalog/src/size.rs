//! Sizes of relations and of the database.
//!
//! A size covers the current rows or index entries, without their history, in whole pages of
//! PostgreSQL. Small relations are read, because their latest rows may be in no file yet.

use std::ops::ControlFlow;

use pyralog_sql::Environment;
use pyralog_sql::catalog::{Index, ObjectId, Relation, Table, index_prefix, row_prefix};
use pyralog_types::storage::{Direction, KeyRange};
use pyralog_types::{Datum, SqlError, SqlState, prefix_end};

use crate::layout::Layout;
use crate::reference::to_id;
use crate::value::text;

const PAGE_BYTES: u64 = 8_192;
/// Size in files from which a relation is not read. Too low: the latest rows are a large share, and are
/// missed. Too high: listing the sizes of all tables takes long.
const ESTIMATED_BYTES_MIN: u64 = 16 << 20;
/// Number of keys between two checks for cancellation.
const CHECK_INTERVAL: u64 = 16_384;

/// Calls `pg_relation_size`, `pg_table_size`, `pg_indexes_size` or `pg_total_relation_size`.
pub(crate) fn relation_size(
    function: &str,
    arguments: &[Datum],
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let exists = |id: &ObjectId| {
        environment.catalog.relation(*id).is_some() || Layout::find_id(*id).is_some()
    };
    let Some(id) = arguments.first().and_then(to_id).filter(exists) else {
        return Ok(Datum::Null);
    };
    let fork = arguments.get(1).map(ToString::to_string);
    let bytes = match (function, fork.as_deref()) {
        ("pg_indexes_size", _) => index_bytes(id, environment)?,
        ("pg_total_relation_size", _) => {
            own_bytes(id, environment)? + index_bytes(id, environment)?
        }
        (_, None | Some("main")) => own_bytes(id, environment)?,
        (_, Some("fsm" | "vm" | "init")) => 0,
        _ => return Err(SqlError::parameter("invalid fork name")),
    };
    Ok(Datum::Int8(bytes.cast_signed()))
}

/// Calls `pg_database_size` or `pg_tablespace_size`, as `kind` says.
pub(crate) fn total_size(
    kind: &str,
    object: &Datum,
    environment: &Environment<'_>,
) -> Result<Datum, SqlError> {
    let is_name = to_id(object).is_none();
    let found =
        environment.find_system_rows(&format!("pg_{kind}"), usize::from(is_name), object)?;
    match found.first() {
        Some(row) if row[1] == text("pg_global") => return Ok(Datum::Int8(0)),
        // A session can measure only its own database.
        Some(row) if kind == "database" && row[1] != text(environment.session.database_name()) => {
            return Ok(Datum::Null);
        }
        Some(_) => {}
        None if is_name => {
            let state = match kind {
                "database" => SqlState::UNDEFINED_DATABASE,
                _ => SqlState::UNDEFINED_OBJECT,
            };
            return Err(SqlError::new(
                state,
                format!("{kind} \"{object}\" does not exist"),
            ));
        }
        None => return Ok(Datum::Null),
    }
    // The definitions count as one page.
    let mut bytes = PAGE_BYTES;
    for id in environment.catalog.relations().map(Relation::id) {
        bytes += own_bytes(id, environment)? + index_bytes(id, environment)?;
    }
    Ok(Datum::Int8(bytes.cast_signed()))
}

fn own_bytes(id: ObjectId, environment: &Environment<'_>) -> Result<u64, SqlError> {
    match environment.catalog.relation(id) {
        Some(Relation::Table(table)) if table.id == id || table.index(id).is_some() => {
            measure(table, table.index(id), environment)
        }
        Some(Relation::Sequence(_)) => Ok(PAGE_BYTES),
        // Also a primary key by which the rows themselves are sorted.
        _ => Ok(0),
    }
}

fn index_bytes(id: ObjectId, environment: &Environment<'_>) -> Result<u64, SqlError> {
    let Some(table) = environment.catalog.table(id).filter(|table| table.id == id) else {
        return Ok(0);
    };
    table
        .indexes
        .iter()
        .map(|index| measure(table, Some(index), environment))
        .sum()
}

/// Returns the size of the rows of a table, or of the entries of one of its indexes.
fn measure(
    table: &Table,
    index: Option<&Index>,
    environment: &Environment<'_>,
) -> Result<u64, SqlError> {
    let (session, storage) = (environment.session, environment.storage);
    session.check_canceled()?;
    if table.id.is_external() {
        return Ok(0);
    }
    let start = index
        .map_or_else(|| row_prefix(table), |index| index_prefix(table, index))
        .into_bytes();
    let estimate = session.estimate_file_bytes(&start);
    if estimate >= ESTIMATED_BYTES_MIN {
        return Ok(estimate.next_multiple_of(PAGE_BYTES));
    }
    let end = prefix_end(&start).expect("no table has the largest id");
    let range = KeyRange {
        start,
        end,
        direction: Direction::Forward,
    };
    let (mut bytes, mut count, mut checked) = (0_u64, 0_u64, Ok(()));
    let mut add = |length: usize| {
        bytes += length as u64;
        count += 1;
        if count.is_multiple_of(CHECK_INTERVAL) {
            checked = session.check_canceled();
        }
        if checked.is_ok() {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    };
    match index {
        Some(_) => storage.scan_entries(&range, &mut |key, _| add(key.len()))?,
        None => {
            storage.scan_rows_bulk(&range, &mut |key, row| add(key.len() + row.columns.len()))?;
        }
    }
    checked.map(|()| bytes.next_multiple_of(PAGE_BYTES))
}
