//! Converts rows of earlier versions to the current columns of their table.
//!
//! The definition at that version determines how rows were stored. Columns keep their positions, so
//! a row gets the values of the columns that still exist. A value of another type is converted by
//! an implicit cast, or to text. Newer columns have their default.

use std::cmp::Ordering;
use std::sync::Arc;

use pyralog_primitives::{Height, LeafCount, TimestampMs};
use pyralog_records::{ColumnValues, Operation};
use pyralog_types::storage::{History, RowVersion, StoredRow};
use pyralog_types::{ColumnType, Datum, SqlError, SqlState, Timestamp, decode_cell};

use super::scan::{ScanCursor, corrupt, signer_datum};
use super::{Outer, Row, collect};
use crate::catalog::{Column, RowKey, Table};
use crate::ddl::{PastColumn, PastTable};
use crate::expression::{CastContext, Evaluator, Expression, can_convert, convert_value};
use crate::query::budget::Reservation;
use crate::query::plan::{Access, Bounds, SYSTEM_COLUMN_COUNT, Scan};
use crate::query::run::Run;
use crate::session::Environment;
use crate::sql_type::SqlType;

/// Earlier versions of a table that a scan reads.
#[derive(Debug)]
pub(in crate::query) struct Past {
    /// Version of the rows; a height in an external or shared table.
    pub(super) version: LeafCount,
    /// Layouts of the stored rows by the version of the definition, ascending.
    layouts: Vec<(u32, Layout)>,
    /// Whether the rows had the keys of today.
    pub(super) has_same_keys: bool,
    memory: Reservation,
}

/// Readers of stored rows by current column; `None` if the scan does not need the column.
type Layout = Vec<Option<ColumnReader>>;

/// Way to read the stored values of a column.
#[derive(Debug)]
struct ColumnReader {
    /// Type of the stored values; `None` if it no longer exists.
    stored: Option<ColumnType>,
    conversion: Conversion,
    /// Value in rows without the column, in the type of the stored values.
    missing: Datum,
}

/// Conversion from the stored type of a column to its current type.
#[derive(Debug)]
enum Conversion {
    None,
    Convert(SqlType, SqlType),
    Impossible,
}

impl ColumnReader {
    fn new(column: &Column, past: Option<PastColumn>) -> Self {
        let Some(past) = past else {
            return Self {
                stored: Some(column.column_type.clone()),
                conversion: Conversion::None,
                missing: column.missing.clone(),
            };
        };
        let to = SqlType::from(&column.column_type);
        let conversion = match past.column_type.as_ref().map(SqlType::from) {
            Some(from) if is_same_type(&from, &to) => Conversion::None,
            Some(from) => {
                let is_text = matches!(to, SqlType::Text | SqlType::Varchar);
                if is_text || can_convert(&from, &to, CastContext::Implicit) {
                    Conversion::Convert(from, to)
                } else {
                    Conversion::Impossible
                }
            }
            None => Conversion::Impossible,
        };
        Self {
            stored: past.column_type,
            conversion,
            missing: past.missing,
        }
    }

    /// Returns a stored value in the type of today.
    fn read(
        &self,
        cell: Option<&[u8]>,
        column: &Column,
        environment: &Environment<'_>,
    ) -> Result<Datum, SqlError> {
        let value = match (cell, &self.stored) {
            (Some(cell), Some(stored)) => {
                decode_cell(stored, cell).map_err(|error| corrupt(&error))?
            }
            (Some(_), None) => return Err(self.unreadable(column)),
            (None, _) => self.missing.clone(),
        };
        match &self.conversion {
            _ if value.is_null() => Ok(value),
            Conversion::None => Ok(value),
            Conversion::Convert(from, to) => convert_value(&value, from, to, environment),
            Conversion::Impossible => Err(self.unreadable(column)),
        }
    }

    /// Returns the error for a value that has no form in the type of today.
    fn unreadable(&self, column: &Column) -> SqlError {
        let (name, now) = (&column.name, &column.column_type);
        let message = format!("cannot read column \"{name}\" of an earlier version");
        let detail = match &self.stored {
            Some(then) => format!("It had the type {then}, and has the type {now} now."),
            None => format!("It had an enum type that was dropped, and has the type {now} now."),
        };
        let hint = "Leave the column out of the query.";
        SqlError::new(SqlState::CANNOT_COERCE, message)
            .with_detail(detail)
            .with_hint(hint)
    }
}

/// Reports whether values of both types have the same cells and keys.
fn is_same_type(one: &SqlType, two: &SqlType) -> bool {
    let is_text = |sql_type: &SqlType| matches!(sql_type, SqlType::Text | SqlType::Varchar);
    one == two || is_text(one) && is_text(two)
}

fn has_same_keys(table: &Table, past: &PastTable) -> bool {
    let RowKey::Columns(columns) = &table.key else {
        // Nothing searches hidden keys.
        return true;
    };
    past.key.as_ref() == Some(columns)
        && columns.iter().all(|position| {
            let now = table.column(*position);
            let then = past.columns.get(position.to_index());
            match (now, then.and_then(|column| column.column_type.as_ref())) {
                (Some(now), Some(then)) => {
                    is_same_type(&SqlType::from(&now.column_type), &SqlType::from(then))
                }
                _ => false,
            }
        })
}

/// Returns the way to read rows that were stored with these columns, and perhaps newer ones.
fn layout(scan: &Scan, past: Vec<PastColumn>) -> Layout {
    let mut past = past.into_iter();
    let columns = scan.table.columns.iter().zip(&scan.columns);
    let readers = columns.map(|(column, is_needed)| {
        let past = past.next();
        (*is_needed && !column.is_dropped).then(|| ColumnReader::new(column, past))
    });
    readers.collect()
}

impl Past {
    /// Finds the version that `AS OF` selects.
    pub(super) fn as_of(
        scan: &Scan,
        point: &Expression,
        evaluator: &Evaluator<'_>,
    ) -> Result<Self, SqlError> {
        let environment = evaluator.environment;
        let history = environment.history()?;
        let point = evaluator.evaluate(point, &[])?;
        if scan.table.id.is_external() {
            return Ok(Self {
                version: find_height(history, &point)?,
                has_same_keys: true,
                layouts: vec![(scan.table.version, layout(scan, Vec::new()))],
                memory: evaluator.run.reserve()?,
            });
        }
        let is_shared = environment.catalog.is_shared();
        let version = match &point {
            _ if is_shared => find_height(history, &point)?,
            Datum::Int8(number) => find_version(history, *number)?,
            Datum::Timestamptz(time) => find_time(history, *time, environment)?,
            _ => return Err(missing_point()),
        };
        let table = &scan.table;
        let past = match &environment.catalog.compiled {
            Some(current) => environment
                .session
                .catalog_at(Height::new(version.get()))?
                .and_then(|then| PastTable::of_shared(table.id, &then, current))
                .transpose()?,
            None => PastTable::at(history, table.id, version, environment.catalog)?,
        };
        let Some(past) = past else {
            if is_shared {
                let message = format!(
                    "relation \"{}\" did not exist at height {version}",
                    table.name
                );
                return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message));
            }
            return Err(missing_table(history, table, &point)?);
        };
        Ok(Self {
            version,
            has_same_keys: has_same_keys(table, &past),
            layouts: vec![(past.version, layout(scan, past.columns))],
            memory: evaluator.run.reserve()?,
        })
    }

    /// Reads all definitions that a table had, for all versions of its rows.
    pub(super) fn all(scan: &Scan, evaluator: &Evaluator<'_>) -> Result<Self, SqlError> {
        let environment = evaluator.environment;
        let history = environment.history()?;
        let mut past = Self {
            version: history.retained_versions().latest,
            layouts: Vec::new(),
            has_same_keys: true,
            memory: evaluator.run.reserve()?,
        };
        let (table, catalog) = (&scan.table, environment.catalog);
        PastTable::for_each(history, table.id, catalog, &mut |definition| {
            evaluator.run.charge_row(environment)?;
            past.has_same_keys &= has_same_keys(table, &definition);
            let version = definition.version;
            if past
                .layouts
                .last()
                .is_some_and(|(last, _)| *last == version)
            {
                return Ok(());
            }
            let bytes = table.columns.len() * size_of::<Option<ColumnReader>>();
            past.memory.add(bytes)?;
            past.layouts
                .push((version, layout(scan, definition.columns)));
            Ok(())
        })?;
        Ok(past)
    }

    /// Returns the layout of a version of a row.
    ///
    /// Its definition may be one that its transaction has replaced. Then the next definition can read
    /// the row. If it was deleted, its key is that from before the transaction.
    fn layout(&self, version: &RowVersion<'_>) -> Option<&Layout> {
        let wanted = version.table_version;
        let is_deletion = version.operation == Operation::Delete;
        let next = self
            .layouts
            .partition_point(|(version, _)| *version < wanted || is_deletion && *version == wanted);
        let position = if is_deletion {
            next.saturating_sub(1)
        } else {
            next
        };
        let layout = self.layouts.get(position).or(self.layouts.last());
        layout.map(|(_, layout)| layout)
    }

    /// Returns a version of a row as a row of the scan.
    pub(super) fn decode_version(
        &self,
        scan: &Scan,
        key: &[u8],
        version: &RowVersion<'_>,
        environment: &Environment<'_>,
    ) -> Result<Row, SqlError> {
        decode(scan, self.layout(version), key, version.row, environment)
    }

    /// Returns a row at the version of the scan as a row of the scan.
    pub(super) fn decode(
        &self,
        scan: &Scan,
        key: &[u8],
        stored: StoredRow<'_>,
        environment: &Environment<'_>,
    ) -> Result<Row, SqlError> {
        let layout = self.layouts.first().map(|(_, layout)| layout);
        decode(scan, layout, key, stored, environment)
    }
}

fn decode(
    scan: &Scan,
    layout: Option<&Layout>,
    key: &[u8],
    stored: StoredRow<'_>,
    environment: &Environment<'_>,
) -> Result<Row, SqlError> {
    let columns = &scan.table.columns;
    let mut row = vec![Datum::Null; columns.len() + SYSTEM_COLUMN_COUNT];
    let mut cells = ColumnValues::new(stored.columns);
    let readers = layout.into_iter().flatten();
    for ((datum, column), reader) in row.iter_mut().zip(columns).zip(readers) {
        let cell = cells.next().transpose();
        let cell = cell.map_err(|error| corrupt(&error))?;
        if let Some(reader) = reader
            && cell != Some(None)
        {
            *datum = reader.read(cell.flatten(), column, environment)?;
        }
    }
    row[columns.len()] = Datum::Bytea(key.into());
    if let Some(version) = stored.version {
        row[columns.len() + 1] = Datum::Int8(version.get().cast_signed());
    }
    row[columns.len() + 2] = Datum::Int8(scan.table.id.get().into());
    row[columns.len() + 3] = signer_datum(stored);
    Ok(row)
}

/// Returns all rows of a scan, sorted by the current key, because they were stored by another one.
pub(super) fn sorted_rows(
    scan: &Scan,
    past: &Arc<Past>,
    outer: &Outer,
    environment: &Environment<'_>,
    run: &Run,
) -> Result<(Vec<Row>, Reservation), SqlError> {
    let mut all = scan.clone();
    let (Access::Rows(bounds) | Access::Index(_, bounds)) = &scan.access;
    all.access = Access::Rows(Bounds::default());
    let key = match &scan.table.key {
        RowKey::Columns(columns) => columns.as_slice(),
        RowKey::Hidden => &[],
    };
    let key: Vec<_> = key.iter().map(|position| position.to_index()).collect();
    for column in &key {
        all.columns[*column] = true;
    }
    let mut cursor = ScanCursor::at(&all.into(), Arc::clone(outer), past);
    let (mut rows, memory) = collect(&mut cursor, environment, run)?;
    rows.sort_by(|one, two| {
        let columns = key.iter().map(|column| one[*column].cmp(&two[*column]));
        let order = columns.fold(Ordering::Equal, Ordering::then);
        if bounds.is_backward {
            order.reverse()
        } else {
            order
        }
    });
    Ok((rows, memory))
}

/// Returns the facts that errors about versions show.
fn describe_versions(history: &dyn History) -> String {
    let retained = history.retained_versions();
    let (oldest, latest) = (retained.oldest, retained.latest);
    format!("Versions {oldest} to {latest} can be read.")
}

fn missing_point() -> SqlError {
    let message = "the point in time of AS OF must not be null";
    SqlError::new(SqlState::NULL_NOT_ALLOWED, message)
}

/// Returns the version of the rows of an external table at a height.
fn find_height(history: &dyn History, point: &Datum) -> Result<LeafCount, SqlError> {
    let Datum::Int8(number) = point else {
        return Err(missing_point());
    };
    let retained = history.retained_heights();
    let retained = retained.ok_or_else(|| SqlError::unsupported("AS OF HEIGHT"))?;
    let (oldest, latest) = (retained.start(), retained.end());
    let detail = format!("Heights {oldest} to {latest} can be read.");
    match u64::try_from(*number) {
        Ok(height) if retained.contains(&height) => Ok(LeafCount::new(height)),
        Ok(height) if height < *oldest => {
            let message = format!("the state of height {height} is no longer retained");
            Err(SqlError::new(SqlState::SNAPSHOT_TOO_OLD, message).with_detail(detail))
        }
        _ => {
            let message = format!("height {number} does not exist");
            Err(SqlError::parameter(message).with_detail(detail))
        }
    }
}

fn find_version(history: &dyn History, number: i64) -> Result<LeafCount, SqlError> {
    let retained = history.retained_versions();
    let version = u64::try_from(number).map(LeafCount::new);
    let version = version.ok().filter(|version| *version <= retained.latest);
    let Some(version) = version else {
        let message = format!("version {number} does not exist");
        let hint = "current_version() returns the latest version.";
        return Err(SqlError::parameter(message)
            .with_detail(describe_versions(history))
            .with_hint(hint));
    };
    if version < retained.oldest {
        let message = format!("version {version} is no longer retained");
        return Err(too_old(history, message));
    }
    Ok(history.complete_version(version)?)
}

fn too_old(history: &dyn History, message: String) -> SqlError {
    let oldest = history.retained_versions().oldest;
    let hint = format!("Use AS OF VERSION {oldest} for the oldest rows.");
    SqlError::new(SqlState::SNAPSHOT_TOO_OLD, message)
        .with_detail(describe_versions(history))
        .with_hint(hint)
}

fn find_time(
    history: &dyn History,
    time: Timestamp,
    environment: &Environment<'_>,
) -> Result<LeafCount, SqlError> {
    // Transactions have their time in milliseconds.
    let millis = u64::try_from(time.get().div_euclid(1_000)).unwrap_or_default();
    let millis = TimestampMs::new(millis);
    let now = environment.session.clock_time();
    if time > now && millis > history.retained_versions().latest_time {
        let message = format!("time {} is in the future", Datum::Timestamptz(time));
        let detail = format!("It is {} now.", Datum::Timestamptz(now));
        let hint = "Leave AS OF out to read the latest rows.";
        return Err(SqlError::parameter(message)
            .with_detail(detail)
            .with_hint(hint));
    }
    history.version_at(millis)?.ok_or_else(|| {
        let time = Datum::Timestamptz(time);
        too_old(
            history,
            format!("the rows of {time} are no longer retained"),
        )
    })
}

/// Returns the error for a table that did not exist.
fn missing_table(
    history: &dyn History,
    table: &Table,
    point: &Datum,
) -> Result<SqlError, SqlError> {
    let (name, unit) = (
        &table.name,
        if matches!(point, Datum::Int8(_)) {
            "version "
        } else {
            ""
        },
    );
    let message = format!("table \"{name}\" did not exist at {unit}{point}");
    let error = SqlError::new(SqlState::UNDEFINED_TABLE, message);
    Ok(match PastTable::creation(history, table.id)? {
        Some(created) => error
            .with_detail(format!("It was created at version {created}."))
            .with_hint("A table that was dropped and created again has a new history."),
        None => error
            .with_detail("It was created by this transaction.")
            .with_hint("Commit the transaction to give the table a history."),
    })
}
