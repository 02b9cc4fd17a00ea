//! `ORDER BY`, `DISTINCT` and `LIMIT`.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_types::size::row_bytes;
use pyralog_types::{Datum, SqlError, SqlState};

use super::key_types::KeyTypes;
use super::{Cursor, Outer, Row, open};
use crate::expression::{Evaluator, Expression};
use crate::query::budget::Reservation;
use crate::query::plan::{Distinct, Limit, Sort, SortKey};
use crate::query::run::Run;
use crate::session::Environment;

/// Compares the values of all keys.
pub(super) fn compare_keys(keys: &[SortKey], one: &[Datum], two: &[Datum]) -> Ordering {
    let pairs = keys.iter().zip(one.iter().zip(two));
    let mut orders = pairs.map(|(key, (one, two))| key.compare(one, two));
    orders
        .find(|order| order.is_ne())
        .unwrap_or(Ordering::Equal)
}

/// Returns the values of all keys for a row.
pub(super) fn key_values(
    keys: &[SortKey],
    row: &[Datum],
    evaluator: &Evaluator<'_>,
) -> Result<Vec<Datum>, SqlError> {
    keys.iter()
        .map(|key| evaluator.evaluate(&key.value.expression, row))
        .collect()
}

/// Number and size of the keys that are sorted without a cancellation check. Too low: sorts are slower. Too high:
/// cancellation is late.
const RUN_LENGTH_MAX: usize = 1 << 16;
const RUN_BYTES_MAX: usize = 4 << 20;

/// Sorts items by their keys, and keeps the order of equal ones. Unlike a sort of the standard library, it can be
/// canceled: it merges short runs. After an error, items are lost.
pub(crate) fn sort_by<T: Default>(
    items: &mut [T],
    key: &impl Fn(&T) -> &[Datum],
    compare: &impl Fn(&[Datum], &[Datum]) -> Ordering,
    evaluator: &Evaluator<'_>,
) -> Result<(), SqlError> {
    let mut types = KeyTypes::default();
    items.iter().try_for_each(|item| types.check(key(item)))?;
    merge_sort(items, key, compare, evaluator)
}

fn merge_sort<T: Default>(
    items: &mut [T],
    key: &impl Fn(&T) -> &[Datum],
    compare: &impl Fn(&[Datum], &[Datum]) -> Ordering,
    evaluator: &Evaluator<'_>,
) -> Result<(), SqlError> {
    if items.len() < 2 {
        return Ok(());
    }
    if items.len() <= RUN_LENGTH_MAX {
        let bytes: usize = items.iter().map(|item| row_bytes(key(item))).sum();
        if bytes <= RUN_BYTES_MAX {
            evaluator.count_read(bytes * items.len().ilog2() as usize)?;
            items.sort_by(|one, two| compare(key(one), key(two)));
            return Ok(());
        }
    }
    let middle = items.len() / 2;
    merge_sort(&mut items[..middle], key, compare, evaluator)?;
    merge_sort(&mut items[middle..], key, compare, evaluator)?;
    let left: Vec<T> = items[..middle].iter_mut().map(std::mem::take).collect();
    let (mut merged, mut right) = (0, middle);
    for item in left {
        let item_bytes = row_bytes(key(&item));
        while let Some(other) = items.get(right) {
            evaluator.count_read(item_bytes)?;
            if compare(key(&item), key(other)).is_le() {
                break;
            }
            items.swap(merged, right);
            merged += 1;
            right += 1;
        }
        items[merged] = item;
        merged += 1;
    }
    Ok(())
}

/// Row with its sort keys.
type KeyedRow = (Vec<Datum>, Row);

/// Sorted rows.
pub(super) struct SortCursor {
    input: Box<dyn Cursor>,
    sort: Arc<Sort>,
    outer: Outer,
    sorted: Option<(std::vec::IntoIter<KeyedRow>, Reservation)>,
}

impl SortCursor {
    pub(super) fn new(sort: &Arc<Sort>, outer: Outer) -> Self {
        Self {
            input: open(&sort.input, &outer),
            sort: Arc::clone(sort),
            outer,
            sorted: None,
        }
    }
}

impl Cursor for SortCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if let Some((sorted, _)) = &mut self.sorted {
            return Ok(sorted.next().map(|(_, row)| row));
        }
        let evaluator = run.evaluator(environment, &self.outer);
        let keys = &self.sort.keys;
        let limit = match &self.sort.limit {
            Some(limit) => count(limit, &evaluator, "LIMIT")?,
            None => None,
        };
        let mut memory = run.budget.reserve(0)?;
        let mut rows: Vec<KeyedRow> = Vec::new();
        let sort = |rows: &mut Vec<KeyedRow>| {
            sort_by(
                rows,
                &|(values, _)| values,
                &|one, two| compare_keys(keys, one, two),
                &evaluator,
            )
        };
        while let Some(row) = self.input.next(environment, run)? {
            run.charge_row(environment)?;
            let values = key_values(keys, &row, &evaluator)?;
            memory.add_row(&values)?;
            memory.add_row(&row)?;
            rows.push((values, row));
            if let Some(limit) = limit
                && rows.len() > limit.saturating_mul(2).saturating_add(1_000)
            {
                // Only the first rows are needed.
                sort(&mut rows)?;
                rows.truncate(limit);
                memory = run.budget.reserve(0)?;
                for (values, row) in &rows {
                    memory.add_row(values)?;
                    memory.add_row(row)?;
                }
            }
        }
        sort(&mut rows)?;
        let (sorted, _) = self.sorted.insert((rows.into_iter(), memory));
        Ok(sorted.next().map(|(_, row)| row))
    }
}

/// Rows without duplicates.
pub(super) struct DistinctCursor {
    input: Box<dyn Cursor>,
    distinct: Arc<Distinct>,
    outer: Outer,
    seen: BTreeSet<Row>,
    types: KeyTypes,
    memory: Option<Reservation>,
}

impl DistinctCursor {
    pub(super) fn new(distinct: &Arc<Distinct>, outer: Outer) -> Self {
        Self {
            input: open(&distinct.input, &outer),
            distinct: Arc::clone(distinct),
            outer,
            seen: BTreeSet::new(),
            types: KeyTypes::default(),
            memory: None,
        }
    }
}

impl Cursor for DistinctCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        while let Some(row) = self.input.next(environment, run)? {
            run.charge_row(environment)?;
            let key = match &self.distinct.keys {
                None => row.clone(),
                Some(keys) => {
                    let evaluator = run.evaluator(environment, &self.outer);
                    let key = keys.iter().map(|key| evaluator.evaluate(key, &row));
                    key.collect::<Result<_, _>>()?
                }
            };
            self.types.check(&key)?;
            if self.seen.contains(&key) {
                continue;
            }
            let memory = match &mut self.memory {
                Some(memory) => memory,
                None => self.memory.insert(run.budget.reserve(0)?),
            };
            memory.add_row(&key)?;
            self.seen.insert(key);
            return Ok(Some(row));
        }
        Ok(None)
    }
}

/// Returns a number of rows; `None` for NULL, which means all.
fn count(
    expression: &Expression,
    evaluator: &Evaluator<'_>,
    clause: &str,
) -> Result<Option<usize>, SqlError> {
    let Datum::Int8(count) = evaluator.evaluate(expression, &[])? else {
        return Ok(None);
    };
    let state = if clause == "LIMIT" {
        SqlState::LIMIT
    } else {
        SqlState::OFFSET
    };
    let negative = |_| SqlError::new(state, format!("{clause} must not be negative"));
    usize::try_from(count).map(Some).map_err(negative)
}

/// Some of the rows.
pub(super) struct LimitCursor {
    input: Box<dyn Cursor>,
    limit: Arc<Limit>,
    outer: Outer,
    /// Number of rows that may still come; `None` before the first.
    rest: Option<usize>,
    last: Option<Vec<Datum>>,
}

impl LimitCursor {
    pub(super) fn new(limit: &Arc<Limit>, outer: Outer) -> Self {
        Self {
            input: open(&limit.input, &outer),
            limit: Arc::clone(limit),
            outer,
            rest: None,
            last: None,
        }
    }
}

impl Cursor for LimitCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let evaluator = run.evaluator(environment, &self.outer);
        let rest = if let Some(rest) = self.rest {
            rest
        } else {
            let count_of = |expression: &Option<Expression>, clause| match expression {
                Some(expression) => count(expression, &evaluator, clause),
                None => Ok(None),
            };
            let limit = count_of(&self.limit.limit, "LIMIT")?.unwrap_or(usize::MAX);
            let offset = count_of(&self.limit.offset, "OFFSET")?.unwrap_or(0);
            if limit > 0 {
                for _ in 0..offset {
                    if self.input.next(environment, run)?.is_none() {
                        break;
                    }
                }
            }
            limit
        };
        self.rest = Some(rest.saturating_sub(1));
        if rest > 0 {
            let row = self.input.next(environment, run)?;
            if let (Some(ties), Some(row), 1) = (&self.limit.ties, &row, rest) {
                self.last = Some(key_values(ties, row, &evaluator)?);
            }
            return Ok(row);
        }
        // Further rows that are equal to the last one.
        let (Some(ties), Some(last)) = (&self.limit.ties, &self.last) else {
            return Ok(None);
        };
        let Some(row) = self.input.next(environment, run)? else {
            return Ok(None);
        };
        let values = key_values(ties, &row, &evaluator)?;
        Ok(compare_keys(ties, last, &values).is_eq().then_some(row))
    }
}
