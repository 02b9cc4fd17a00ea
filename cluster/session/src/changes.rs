//! The system relation `pyralog_changes`: a page of the record log, for change data capture.
//!
//! `history` orders changes by key, so it reads all versions of a table to find the new ones. This
//! relation reads them in commit order, from a given record on. `docs/src/spec/sql.md` specifies it.
//!
//! Invariant: a page covers each record from its start to the record in its last row, exclusive.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::LeafIndex;
use pyralog_pyramid::KeyedRow;
use pyralog_records::{ColumnValues, Operation};
use pyralog_sql::catalog::{Name, ObjectId, Privileges, RowKey, SystemRows, Table};
use pyralog_sql::{
    Array, Datum, Environment, SqlError, SqlState, SqlType, SystemRelation, Text, Timestamp,
    VirtualRelation, decode_cell,
};

use crate::database::{Snapshot, WeakDatabase, read_error};

/// Name of the relation in `pg_catalog`.
pub(crate) const NAME: &str = "pyralog_changes";
/// Id of the relation. `PostgreSQL` 15 does not use it.
const ID: ObjectId = ObjectId::new(15_999);
/// Setting with the first record of the page.
const FROM: &str = "pyralog.changes_from";
/// Setting with the ids of the tables, separated by commas.
const TABLES: &str = "pyralog.changes_tables";

/// Records that a page examines. Too low: many pages to skip other tables. Too high: long statements.
const RECORDS_MAX: u64 = 20_000;
/// Changes in a page. Too low: many pages. Too high: memory.
const CHANGES_MAX: usize = 1_000;
/// Bytes of the values in a page, without its last change. Too low: many pages. Too high: memory.
const BYTES_MAX: usize = 4 << 20;

/// Returns the relation.
pub(crate) fn relation(database: WeakDatabase) -> SystemRelation {
    let name = |name| Name::new(name).expect("the name is short");
    let columns = [
        ("record", SqlType::Int8),
        ("operation", SqlType::Text),
        ("relid", SqlType::Oid),
        ("changed_at", SqlType::Timestamptz),
        ("columns", SqlType::Text.array_of()),
        ("catalog_version", SqlType::Int8),
    ];
    let rows = move |environment: &Environment<'_>| {
        let database = database.upgrade();
        let database = database.ok_or_else(|| read_error("the database is closed"))?;
        let page = read_page(&database.snapshot()?, environment)?;
        Ok(vec![Arc::new(SystemRows::new(ID, page))])
    };
    SystemRelation::Rows(Arc::new(VirtualRelation {
        id: ID,
        name: name(NAME),
        columns: columns.map(|(own, sql_type)| (name(own), sql_type)).into(),
        rows: Box::new(rows),
    }))
}

fn read_page(
    snapshot: &Snapshot,
    environment: &Environment<'_>,
) -> Result<Vec<Vec<Datum>>, SqlError> {
    let log = &snapshot.rows;
    let tables = selected_tables(snapshot, environment)?;
    let mut next = first_record(snapshot, environment)?;
    let end = log.version().get().min(next + RECORDS_MAX);
    let page_row = |record: u64, operation: &str, change: Option<[Datum; 3]>| {
        let mut row = vec![Datum::Int8(record.cast_signed()), text(operation)];
        row.extend(change.unwrap_or([const { Datum::Null }; 3]));
        row.push(Datum::Int8(log.catalog_version().get().cast_signed()));
        row
    };
    let (mut page, mut bytes) = (Vec::new(), 0);
    while next < end && page.len() < CHANGES_MAX && bytes < BYTES_MAX {
        let index = LeafIndex::new(next);
        next += 1;
        let Some(key) = log.record_key(index).map_err(read_error)? else {
            page.push(page_row(index.get(), "UNKNOWN", None));
            continue;
        };
        let id = key.first_chunk().map(|id| u32::from_be_bytes(*id));
        let Some(table) = id.and_then(|id| tables.get(&ObjectId::new(id))) else {
            continue;
        };
        environment.session.check_canceled()?;
        let record = log.record(index).map_err(read_error)?;
        let record = record.filter(|record| has_current_types(snapshot, record, table));
        let Some(record) = record else {
            page.push(page_row(index.get(), "UNKNOWN", None));
            continue;
        };
        let row = record.row();
        let values = text_values(row.values, table, &mut bytes)?;
        let micros = i64::try_from(row.time.get().saturating_mul(1_000));
        let time = micros.ok().and_then(Timestamp::new);
        let operation = match row.operation {
            Operation::Insert => "INSERT",
            Operation::Update => "UPDATE",
            Operation::Delete => "DELETE",
        };
        let change = [
            Datum::Int8(table.id.get().into()),
            Datum::Timestamptz(time.unwrap_or(Timestamp::INFINITY)),
            Datum::Array(Array::from_elements(values).map_err(read_error)?.into()),
        ];
        page.push(page_row(index.get(), operation, Some(change)));
    }
    let is_last = next == log.version().get();
    page.push(page_row(next, if is_last { "END" } else { "MORE" }, None));
    Ok(page)
}

fn first_record(snapshot: &Snapshot, environment: &Environment<'_>) -> Result<u64, SqlError> {
    let (oldest, latest) = (snapshot.rows.oldest_version(), snapshot.rows.version());
    let from = environment.session.setting(FROM);
    match from.and_then(|from| from.parse::<u64>().ok()) {
        Some(from) if from < oldest.get() => {
            let message = format!("record {from} is no longer retained");
            Err(SqlError::new(SqlState::SNAPSHOT_TOO_OLD, message))
        }
        Some(from) if from <= latest.get() => Ok(from),
        _ => Err(SqlError::parameter(format!(
            "{FROM} must be a version from {oldest} to {latest}"
        ))),
    }
}

/// Returns the tables of the setting. The role needs `SELECT` on each.
fn selected_tables<'s>(
    snapshot: &'s Snapshot,
    environment: &Environment<'_>,
) -> Result<BTreeMap<ObjectId, &'s Table>, SqlError> {
    let (catalog, role) = (&snapshot.catalog, environment.session.role());
    let ids = environment.session.setting(TABLES).unwrap_or_default();
    let mut tables = BTreeMap::new();
    for id in ids.split_terminator(',').map(str::trim) {
        let table = id.parse().ok().map(ObjectId::new);
        let table = table.filter(|id| *id >= ObjectId::FIRST_USER);
        let table = table.and_then(|id| catalog.table(id)).ok_or_else(|| {
            let message = format!("\"{id}\" in {TABLES} is not the id of a table");
            SqlError::new(SqlState::UNDEFINED_TABLE, message)
        })?;
        catalog.check_privileges(role, table.schema, Privileges::USAGE)?;
        catalog.check_privileges(role, table.id, Privileges::SELECT)?;
        // The record of a deletion would not say which row it deletes.
        if table.key == RowKey::Hidden {
            let name = &table.name;
            let message = format!("table \"{name}\" is not stored by a primary key");
            let hint = "Create a table with its primary key, and then copy the rows into it.";
            return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message).with_hint(hint));
        }
        tables.insert(table.id, &**table);
    }
    Ok(tables)
}

/// Reports whether the values of a record have the types that their columns have now.
fn has_current_types(snapshot: &Snapshot, record: &KeyedRow, table: &Table) -> bool {
    snapshot.rows.schema(record).is_some_and(|schema| {
        let then = schema.fields.iter().flat_map(|field| field.columns.iter());
        schema.version == table.version
            || then
                .zip(&table.columns)
                .zip(ColumnValues::new(record.row().values))
                .all(|((then, now), cell)| {
                    // A change to a wider type writes no new records, so the old ones must stay readable.
                    let fits = |cell| decode_cell(&now.column_type, cell).is_ok();
                    now.is_dropped
                        || (base_type(then.type_name.as_str())
                            == base_type(&now.column_type.to_string())
                            && cell.is_ok_and(|cell| cell.is_none_or(fits)))
                })
    })
}

/// Returns the same name for all types that differ only in their maximum length.
fn base_type(name: &str) -> &str {
    match name.split_once('(').map_or(name, |(base, _)| base) {
        _ if name.ends_with("[]") => name,
        "character varying" => "text",
        "numeric" => "numeric",
        _ => name,
    }
}

/// Returns the values of a record as text, without dropped columns, and adds their length to `bytes`.
fn text_values(values: &[u8], table: &Table, bytes: &mut usize) -> Result<Vec<Datum>, SqlError> {
    let cells = ColumnValues::new(values).zip(&table.columns);
    let cells = cells.filter(|(_, column)| !column.is_dropped);
    let values = cells.map(|(cell, column)| {
        let Some(cell) = cell.map_err(read_error)? else {
            return Ok(Datum::Null);
        };
        let value = decode_cell(&column.column_type, cell).map_err(read_error)?;
        let value = value.to_string();
        *bytes += value.len();
        Ok(text(&value))
    });
    values.collect()
}

fn text(text: &str) -> Datum {
    Datum::Text(Text::new(text).expect("text forms contain no NUL"))
}
