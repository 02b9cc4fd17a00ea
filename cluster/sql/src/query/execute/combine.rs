//! `UNION`, `INTERSECT` and `EXCEPT`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_types::SqlError;

use super::key_types::KeyTypes;
use super::{Cursor, Outer, Row, open};
use crate::query::budget::Reservation;
use crate::query::plan::{SetOperation, SetOperator};
use crate::query::run::Run;
use crate::session::Environment;

/// Combined rows of two queries.
pub(super) struct CombineCursor {
    operation: Arc<SetOperation>,
    /// Queries whose rows are returned, the next one at the end.
    inputs: Vec<Box<dyn Cursor>>,
    /// Query on the right of `INTERSECT` or `EXCEPT`, until its rows are counted.
    right: Option<Box<dyn Cursor>>,
    /// Count of each right row, for `INTERSECT` and `EXCEPT`.
    counts: Option<BTreeMap<Row, usize>>,
    /// Rows that were returned, if duplicates are dropped.
    seen: BTreeSet<Row>,
    types: KeyTypes,
    memory: Option<Reservation>,
}

/// Opens the queries of a chain of `UNION`s, the first one at the end.
fn open_union(
    operation: &Arc<SetOperation>,
    right: Box<dyn Cursor>,
    outer: &Outer,
) -> Vec<Box<dyn Cursor>> {
    let mut inputs = vec![right];
    let mut left = &operation.left;
    while let Some(inner) = operation.union_below(left) {
        inputs.push(open(&inner.right, outer));
        left = &inner.left;
    }
    inputs.push(open(left, outer));
    inputs
}

impl CombineCursor {
    pub(super) fn new(operation: &Arc<SetOperation>, outer: &Outer) -> Self {
        let right = open(&operation.right, outer);
        let (inputs, right) = if operation.operator == SetOperator::Union {
            (open_union(operation, right, outer), None)
        } else {
            (vec![open(&operation.left, outer)], Some(right))
        };
        Self {
            inputs,
            right,
            operation: Arc::clone(operation),
            counts: None,
            seen: BTreeSet::new(),
            types: KeyTypes::default(),
            memory: None,
        }
    }

    fn reserve(&mut self, row: &Row, run: &Run) -> Result<(), SqlError> {
        let memory = match &mut self.memory {
            Some(memory) => memory,
            None => self.memory.insert(run.budget.reserve(0)?),
        };
        memory.add_row(row)
    }

    /// Reports whether a left row belongs to the result.
    fn is_kept(&mut self, row: &Row) -> bool {
        let Some(counts) = &mut self.counts else {
            return true;
        };
        let is_intersection = self.operation.operator == SetOperator::Intersect;
        match counts.get_mut(row).filter(|count| **count > 0) {
            // With `ALL`, each right row counts for one left row.
            Some(count) if self.operation.is_all => {
                *count -= 1;
                is_intersection
            }
            found => found.is_some() == is_intersection,
        }
    }
}

impl Cursor for CombineCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if let Some(mut right) = self.right.take() {
            let mut counts = BTreeMap::new();
            while let Some(row) = right.next(environment, run)? {
                run.charge_row(environment)?;
                self.reserve(&row, run)?;
                self.types.check(&row)?;
                *counts.entry(row).or_default() += 1;
            }
            self.counts = Some(counts);
        }
        while let Some(input) = self.inputs.last_mut() {
            run.charge_row(environment)?;
            let Some(row) = input.next(environment, run)? else {
                self.inputs.pop();
                continue;
            };
            self.types.check(&row)?;
            if !self.is_kept(&row) {
                continue;
            }
            if !self.operation.is_all {
                if self.seen.contains(&row) {
                    continue;
                }
                self.reserve(&row, run)?;
                self.seen.insert(row.clone());
            }
            return Ok(Some(row));
        }
        Ok(None)
    }
}
