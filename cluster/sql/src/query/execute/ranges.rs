//! Ranges of keys for the bounds of a scan.

use std::sync::Arc;

use pyralog_types::storage::{Direction, KeyRange};
use pyralog_types::{ColumnOrder, ColumnType, Datum, KeyBuilder, SqlError, SqlState, prefix_end};

use crate::catalog::{IndexTerm, RowKey, Table, index_prefix, row_prefix};
use crate::expression::Evaluator;
use crate::query::plan::{Access, Bounds, KeyValue, Scan};
use crate::sql_type::SqlType;

/// Mark of values in a key, and the one after it.
const VALUES: [u8; 2] = [1, 2];

/// Part of a table to read.
#[derive(Clone, Debug)]
pub(in crate::query) enum Target {
    /// Row with a key.
    Row(Vec<u8>),
    Rows(KeyRange),
    Entries(KeyRange),
}

/// Value of a bound in the type of the column.
enum Bound {
    Value(Datum),
    /// Smaller than all values of the column.
    Below,
    /// Greater than all values of the column.
    Above,
    /// NULL, for which no condition is true.
    Null,
}

/// Returns the columns of a key with their order.
pub(in crate::query) fn key_columns(
    table: &Table,
    access: &Access,
) -> Vec<(ColumnType, ColumnOrder)> {
    match access {
        Access::Rows(_) => match &table.key {
            RowKey::Hidden => Vec::new(),
            RowKey::Columns(columns) => {
                let columns = columns
                    .iter()
                    .filter_map(|position| table.column(*position));
                columns
                    .map(|column| (column.column_type.clone(), ColumnOrder::ASCENDING))
                    .collect()
            }
        },
        Access::Index(index, _) => {
            let columns = index.columns.iter().map_while(|column| {
                let column_type = match &column.term {
                    IndexTerm::Column(position) => table.column(*position)?.column_type.clone(),
                    IndexTerm::Expression(_, column_type) => column_type.clone(),
                };
                Some((column_type, column.order))
            });
            columns.collect()
        }
    }
}

/// Returns what a scan reads, in order.
pub(in crate::query) fn targets(
    scan: &Scan,
    evaluator: &Evaluator<'_>,
) -> Result<Vec<Target>, SqlError> {
    let (prefix, bounds) = match &scan.access {
        Access::Rows(bounds) => (row_prefix(&scan.table), bounds),
        Access::Index(index, bounds) => (index_prefix(&scan.table, index), bounds),
    };
    let is_row = matches!(scan.access, Access::Rows(_));
    let to_target = |range| {
        if is_row {
            Target::Rows(range)
        } else {
            Target::Entries(range)
        }
    };
    let direction = if bounds.is_backward {
        Direction::Backward
    } else {
        Direction::Forward
    };
    if bounds.is_unlimited() {
        let range = prefix_range(prefix.as_bytes(), direction)?;
        return Ok(vec![to_target(range)]);
    }
    let columns = key_columns(&scan.table, &scan.access);
    let mut prefix = prefix;
    for (value, column) in bounds.equal.iter().zip(&columns) {
        match bound(value, evaluator)? {
            Bound::Value(datum) => push(&mut prefix, &datum, column)?,
            _ => return Ok(Vec::new()),
        }
    }
    let prefixes = match &bounds.any {
        None => vec![prefix],
        Some(array) => any_prefixes(&prefix, array, &columns[bounds.equal.len()], evaluator)?,
    };
    let fixed_count = bounds.equal.len() + usize::from(bounds.any.is_some());
    // No value of a bound is NULL, so the entry of a unique index has no suffix.
    let is_unique_entry = matches!(
        &scan.access,
        Access::Index(index, _) if index.is_unique && fixed_count == index.columns.len()
    );
    let mut targets = Vec::new();
    for prefix in prefixes {
        if is_row && fixed_count == columns.len() {
            targets.push(Target::Row(prefix.into_bytes()));
        } else if is_unique_entry {
            targets.push(Target::Entries(KeyRange::single(prefix.as_bytes())));
        } else if bounds.low.is_none() && bounds.high.is_none() {
            targets.push(to_target(prefix_range(prefix.as_bytes(), direction)?));
        } else if let Some(range) =
            limited_range(&prefix, bounds, &columns[fixed_count], direction, evaluator)?
        {
            targets.push(to_target(range));
        }
    }
    if bounds.is_backward {
        targets.reverse();
    }
    Ok(targets)
}

/// Appends a bound to a key. The bytes of another type would select arbitrary rows.
fn push(
    key: &mut KeyBuilder,
    value: &Datum,
    column: &(ColumnType, ColumnOrder),
) -> Result<(), SqlError> {
    let (column_type, order) = column;
    if !value.has_type(column_type) {
        let message =
            format!("cannot compare a key of type {column_type} with a value of another type");
        return Err(SqlError::new(SqlState::INTERNAL, message));
    }
    key.push(value, *order);
    Ok(())
}

fn after(prefix: &[u8]) -> Result<Vec<u8>, SqlError> {
    prefix_end(prefix).ok_or_else(|| {
        let message = "no key can follow the keys of the table";
        SqlError::new(SqlState::DATA_CORRUPTED, message)
    })
}

fn prefix_range(prefix: &[u8], direction: Direction) -> Result<KeyRange, SqlError> {
    Ok(KeyRange {
        start: prefix.to_vec(),
        end: after(prefix)?,
        direction,
    })
}

/// Returns a prefix for each element of an array, in the order of the keys.
fn any_prefixes(
    prefix: &KeyBuilder,
    array: &KeyValue,
    column: &(ColumnType, ColumnOrder),
    evaluator: &Evaluator<'_>,
) -> Result<Vec<KeyBuilder>, SqlError> {
    let Datum::Array(elements) = evaluator.evaluate(&array.value, &[])? else {
        return Ok(Vec::new());
    };
    let key_bytes = prefix.as_bytes().len() + size_of::<Target>();
    let _memory = evaluator
        .run
        .budget
        .reserve(elements.elements().len().saturating_mul(key_bytes))?;
    let elements = elements
        .elements()
        .iter()
        .map(|element| narrow(element.clone(), array));
    let values = elements.filter_map(|element| match element {
        Bound::Value(datum) => Some(datum),
        _ => None,
    });
    let prefixes = values.map(|datum| {
        let mut prefix = prefix.clone();
        push(&mut prefix, &datum, column)?;
        Ok(prefix)
    });
    let mut prefixes = prefixes.collect::<Result<Vec<_>, SqlError>>()?;
    prefixes.sort_by(|one, two| one.as_bytes().cmp(two.as_bytes()));
    prefixes.dedup_by(|one, two| one.as_bytes() == two.as_bytes());
    Ok(prefixes)
}

/// Returns the range between two values of a column; `None` if it is empty.
fn limited_range(
    prefix: &KeyBuilder,
    bounds: &Bounds,
    column: &(ColumnType, ColumnOrder),
    direction: Direction,
    evaluator: &Evaluator<'_>,
) -> Result<Option<KeyRange>, SqlError> {
    let with_mark = |mark: u8| {
        let mut key = prefix.as_bytes().to_vec();
        key.push(mark);
        key
    };
    let mut range = KeyRange {
        start: with_mark(VALUES[0]),
        end: with_mark(VALUES[1]),
        direction,
    };
    for (limit, is_low) in [(&bounds.low, true), (&bounds.high, false)] {
        let Some((value, is_included)) = limit else {
            continue;
        };
        let datum = match bound(value, evaluator)? {
            Bound::Value(datum) => datum,
            Bound::Below if is_low => continue,
            Bound::Above if !is_low => continue,
            _ => return Ok(None),
        };
        let mut key = prefix.clone();
        push(&mut key, &datum, column)?;
        // In a descending column, the smallest value is at the end.
        let is_start = is_low != column.1.is_descending;
        let is_after = *is_included != is_start;
        let key = if is_after {
            after(key.as_bytes())?
        } else {
            key.into_bytes()
        };
        if is_start {
            range.start = key;
        } else {
            range.end = key;
        }
    }
    Ok(Some(range))
}

fn bound(value: &KeyValue, evaluator: &Evaluator<'_>) -> Result<Bound, SqlError> {
    Ok(narrow(evaluator.evaluate(&value.value, &[])?, value))
}

/// Converts a value to the type of the column, if that is a smaller integer.
fn narrow(datum: Datum, value: &KeyValue) -> Bound {
    if datum.is_null() {
        return Bound::Null;
    }
    let Some(target) = &value.narrow_to else {
        return Bound::Value(datum);
    };
    let number = match datum {
        Datum::Int8(number) => number,
        Datum::Int4(number) => number.into(),
        other => return Bound::Value(other),
    };
    let converted = match target {
        SqlType::Int2 => i16::try_from(number).map(Datum::Int2),
        _ => i32::try_from(number).map(Datum::Int4),
    };
    match converted {
        Ok(converted) => Bound::Value(converted),
        Err(_) if number < 0 => Bound::Below,
        Err(_) => Bound::Above,
    }
}

/// Returns the types of the columns of a table, for decoding.
pub(super) fn column_type(table: &Arc<Table>, index: usize) -> Option<&ColumnType> {
    table.columns.get(index).map(|column| &column.column_type)
}
