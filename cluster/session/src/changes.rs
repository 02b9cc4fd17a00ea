//! The system relation `pyralog_changes`: a page of the record log, for change data capture.
//!
//! `history` orders changes by key, so it reads all versions of a table to find the new ones. This
//! relation reads them in commit order, from a given record on. In a shared database it reads
//! the state history of the chain instead. `docs/src/spec/sql.md` specifies it.
//!
//! Invariant: a page covers each record from its start to the record in its last row, exclusive.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::state::RowRange;
use pyralog_primitives::{Address, Height, LeafIndex, TimestampMs};
use pyralog_records::{ColumnValues, Operation, Schema};
use pyralog_sql::catalog::{Name, ObjectId, Privileges, RowKey, SystemRows, Table};
use pyralog_sql::{Environment, Required, Route, SqlType, SystemRelation, VirtualRelation};
use pyralog_tables::{DatabaseReader as _, read_schema, table_of};
use pyralog_types::storage::{History as _, RetainedVersions};
use pyralog_types::{Array, Datum, SqlError, SqlState, Text, Timestamp, decode_cell};

use crate::database::{Database, Snapshot, WeakDatabase, read_error};
use crate::shared::{CURSOR_BITS, SharedChain};

/// Name of the relation in `pg_catalog`.
pub(crate) const NAME: &str = "pyralog_changes";
/// Id of the relation. `PostgreSQL` 15 does not use it.
const ID: ObjectId = ObjectId::new(15_999);
/// Setting with the first record of the page.
const FROM: &str = "pyralog.changes_from";
/// Setting with the ids of the tables, separated by commas.
const TABLES: &str = "pyralog.changes_tables";

/// Records or blocks that a page examines. Too low: many pages to skip other tables. Too high: long statements.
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
        ("signer", SqlType::Text),
    ];
    let rows = move |environment: &Environment<'_>| {
        let database = database.upgrade();
        let database = database.ok_or_else(|| read_error("the database is closed"))?;
        let page = read_page(&database, environment)?;
        Ok(vec![Arc::new(SystemRows::new(ID, page))])
    };
    SystemRelation::Rows(Arc::new(VirtualRelation {
        id: ID,
        name: name(NAME),
        columns: columns.map(|(own, sql_type)| (name(own), sql_type)).into(),
        rows: Box::new(rows),
    }))
}

/// Change of a row.
struct Change<'a> {
    operation: Operation,
    table: &'a Table,
    schema: Option<&'a Schema>,
    values: &'a [u8],
    time: Option<TimestampMs>,
    signer: Option<Address>,
}

/// Page of changes, with what it is read from.
pub(crate) struct Page<'a> {
    snapshot: &'a Snapshot,
    tables: &'a Tables<'a>,
    environment: &'a Environment<'a>,
    rows: Vec<Vec<Datum>>,
    bytes: usize,
    catalog_version: Datum,
}

impl Page<'_> {
    fn is_full(&self) -> bool {
        self.rows.len() >= CHANGES_MAX || self.bytes >= BYTES_MAX
    }

    /// Adds a row that is no change.
    fn push_marker(&mut self, record: u64, operation: &str) {
        let (record, version) = (
            Datum::Int8(record.cast_signed()),
            self.catalog_version.clone(),
        );
        self.rows.push(vec![
            record,
            text(operation),
            Datum::Null,
            Datum::Null,
            Datum::Null,
            version,
            Datum::Null,
        ]);
    }

    fn push(&mut self, record: u64, change: &Change<'_>) -> Result<(), SqlError> {
        if !has_current_types(change) {
            self.push_marker(record, "UNKNOWN");
            return Ok(());
        }
        let values = text_values(change.values, change.table, &mut self.bytes)?;
        let time = change.time.map(|time| {
            let micros = i64::try_from(time.get().saturating_mul(1_000));
            micros
                .ok()
                .and_then(Timestamp::new)
                .unwrap_or(Timestamp::INFINITY)
        });
        let operation = match change.operation {
            Operation::Insert => "INSERT",
            Operation::Update => "UPDATE",
            Operation::Delete => "DELETE",
        };
        self.rows.push(vec![
            Datum::Int8(record.cast_signed()),
            text(operation),
            Datum::Int8(change.table.id.get().into()),
            time.map_or(Datum::Null, Datum::Timestamptz),
            Datum::Array(Array::from_elements(values).map_err(read_error)?.into()),
            self.catalog_version.clone(),
            change
                .signer
                .map_or(Datum::Null, |signer| text(&signer.to_string())),
        ]);
        Ok(())
    }
}

type Tables<'a> = BTreeMap<ObjectId, &'a Table>;

fn read_page(
    database: &Database,
    environment: &Environment<'_>,
) -> Result<Vec<Vec<Datum>>, SqlError> {
    let snapshot = database.snapshot()?;
    let tables = selected_tables(&snapshot, environment)?;
    let first = first_record(&snapshot, environment)?;
    let mut page = Page {
        snapshot: &snapshot,
        tables: &tables,
        environment,
        rows: Vec::new(),
        bytes: 0,
        catalog_version: Datum::Int8(snapshot.rows.catalog_version().get().cast_signed()),
    };
    let next = database.kind().read_changes(first, &mut page)?;
    let is_last = next == snapshot.rows.retained_versions().latest.get();
    page.push_marker(next, if is_last { "END" } else { "MORE" });
    Ok(page.rows)
}

/// Fills a page from the record log. Returns the next record.
pub(crate) fn read_records(mut next: u64, page: &mut Page<'_>) -> Result<u64, SqlError> {
    let Page {
        snapshot,
        tables,
        environment,
        ..
    } = *page;
    let log = &snapshot.rows;
    let end = log.version().get().min(next + RECORDS_MAX);
    while next < end && !page.is_full() {
        let index = LeafIndex::new(next);
        next += 1;
        let Some(key) = log.record_key(index).map_err(read_error)? else {
            page.push_marker(index.get(), "UNKNOWN");
            continue;
        };
        let Some(table) = table_of(&key).and_then(|id| tables.get(&id)) else {
            continue;
        };
        environment.session.check_canceled()?;
        let Some(record) = log.record(index).map_err(read_error)? else {
            page.push_marker(index.get(), "UNKNOWN");
            continue;
        };
        let row = record.row();
        let change = Change {
            operation: row.operation,
            table,
            schema: log.schema(&record),
            values: row.values,
            time: Some(row.time),
            signer: None,
        };
        page.push(index.get(), &change)?;
    }
    Ok(next)
}

/// Fills a page with the net changes of blocks. Returns the next cursor.
pub(crate) fn read_blocks(
    chain: &dyn SharedChain,
    first: u64,
    page: &mut Page<'_>,
) -> Result<u64, SqlError> {
    let Page {
        snapshot,
        tables,
        environment,
        ..
    } = *page;
    let rows = snapshot.rows.shared().expect("the database is shared");
    let start = (first >> CURSOR_BITS).max(1);
    let range = RowRange {
        database: rows.state.database(),
        start: &[],
        end: &[u8::MAX],
        is_reverse: false,
    };
    for height in (start..=rows.metadata.height.get()).map(Height::new) {
        if height.get() - start == RECORDS_MAX {
            return Ok(height.get() << CURSOR_BITS);
        }
        environment.session.check_canceled()?;
        let Some(before) = chain.replaced_values(height)? else {
            let message = format!("the changes of height {height} are no longer retained");
            return Err(SqlError::new(SqlState::SNAPSHOT_TOO_OLD, message));
        };
        let after = rows.state.at(height);
        for ((key, old), cursor) in before.rows(&range).zip(height.get() << CURSOR_BITS..) {
            let table = table_of(key).and_then(|id| tables.get(&id));
            let Some(table) = table.filter(|_| cursor >= first) else {
                continue;
            };
            if page.is_full() {
                return Ok(cursor);
            }
            let new = after.get(key)?;
            let (operation, value) = match (old, &new) {
                (None, Some(new)) => (Operation::Insert, new),
                (Some(_), Some(new)) => (Operation::Update, new),
                (Some(old), None) => (Operation::Delete, old),
                (None, None) => continue,
            };
            let row = rows.storage().decode_row(key, value)?;
            let change = Change {
                operation,
                table,
                schema: Some(&read_schema(&rows.state, row.schema)?),
                values: &row.values,
                time: new.is_some().then_some(row.time),
                signer: new.is_some().then_some(row.signer),
            };
            page.push(cursor, &change)?;
        }
    }
    Ok(rows.retained_versions().latest.get())
}

fn first_record(snapshot: &Snapshot, environment: &Environment<'_>) -> Result<u64, SqlError> {
    let RetainedVersions { oldest, latest, .. } = snapshot.rows.retained_versions();
    let from = environment.session.setting(FROM).ok();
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
        catalog.authorize(
            role,
            table.id,
            Required::All(Privileges::SELECT),
            Route::Direct,
        )?;
        // The record of a deletion would not say which row it deletes.
        if table.key == RowKey::Hidden && !catalog.is_shared() {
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
fn has_current_types(change: &Change<'_>) -> bool {
    let table = change.table;
    change.schema.is_some_and(|schema| {
        let then = schema.fields.iter().flat_map(|field| field.columns.iter());
        schema.version == table.version
            || then
                .zip(&table.columns)
                .zip(ColumnValues::new(change.values))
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
