//! Groups and their aggregate functions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_types::size::row_bytes;
use pyralog_types::{Datum, SqlError};

use super::key_types::KeyTypes;
use super::sort::{compare_keys, key_values, sort_by};
use super::{Cursor, Outer, Row, open};
use crate::expression::{Aggregate, AggregateState, Evaluator};
use crate::query::budget::Reservation;
use crate::query::plan::AggregateNode;
use crate::query::run::Run;
use crate::session::Environment;

/// Intermediate result of an aggregate of a group.
enum Accumulator {
    Plain(AggregateState),
    /// Arguments that are not added yet, because they must be sorted or distinct first, with their
    /// sort keys.
    Buffered(Vec<(Vec<Datum>, Vec<Datum>)>),
}

impl Accumulator {
    fn new(aggregate: &Aggregate) -> Self {
        if aggregate.is_distinct || !aggregate.order.is_empty() {
            Self::Buffered(Vec::new())
        } else {
            Self::Plain(aggregate.function.start(&aggregate.types))
        }
    }

    fn add(
        &mut self,
        aggregate: &Aggregate,
        row: &[Datum],
        evaluator: &Evaluator<'_>,
        memory: &mut Reservation,
    ) -> Result<(), SqlError> {
        if let Some(filter) = &aggregate.filter
            && !evaluator.is_true(filter, row)?
        {
            return Ok(());
        }
        let arguments = aggregate.arguments.iter();
        let arguments = arguments.map(|argument| evaluator.evaluate(argument, row));
        let arguments = arguments.collect::<Result<Vec<_>, _>>()?;
        match self {
            Self::Plain(state) => memory.add(state.add(&arguments, &aggregate.types, evaluator)?),
            Self::Buffered(rows) => {
                let keys = key_values(&aggregate.order, row, evaluator)?;
                memory.add_row(&arguments)?;
                memory.add_row(&keys)?;
                rows.push((keys, arguments));
                Ok(())
            }
        }
    }

    fn finish(
        self,
        aggregate: &Aggregate,
        keys: &[Datum],
        evaluator: &Evaluator<'_>,
    ) -> Result<Datum, SqlError> {
        let direct = aggregate.direct.iter();
        let direct = direct.map(|argument| evaluator.evaluate(argument, keys));
        let direct = direct.collect::<Result<Vec<_>, _>>()?;
        let state = match self {
            Self::Plain(state) => state,
            Self::Buffered(mut rows) => {
                if aggregate.is_distinct {
                    sort_by(&mut rows, &|(_, arguments)| arguments, &Ord::cmp, evaluator)?;
                }
                if !aggregate.order.is_empty() {
                    let compare =
                        |one: &[Datum], two: &[Datum]| compare_keys(&aggregate.order, one, two);
                    sort_by(&mut rows, &|(keys, _)| keys, &compare, evaluator)?;
                }
                let mut state = aggregate.function.start(&aggregate.types);
                let mut seen = BTreeSet::new();
                let mut memory = evaluator.run.budget.reserve(0)?;
                for (_, arguments) in rows {
                    evaluator.count_read(row_bytes(&arguments))?;
                    if !aggregate.is_distinct || seen.insert(arguments.clone()) {
                        // The arguments are reserved already.
                        let bytes = state.add(&arguments, &aggregate.types, evaluator)?;
                        memory.add(bytes.saturating_sub(row_bytes(&arguments)))?;
                    }
                }
                state
            }
        };
        state.finish(&direct, &aggregate.types, evaluator)
    }
}

/// Groups.
pub(super) struct AggregateCursor {
    input: Box<dyn Cursor>,
    node: Arc<AggregateNode>,
    outer: Outer,
    groups: Option<std::collections::btree_map::IntoIter<(usize, Row), Vec<Accumulator>>>,
    memory: Option<Reservation>,
}

impl AggregateCursor {
    pub(super) fn new(node: &Arc<AggregateNode>, outer: Outer) -> Self {
        Self {
            input: open(&node.input, &outer),
            node: Arc::clone(node),
            outer,
            groups: None,
            memory: None,
        }
    }

    /// Reads all rows.
    fn group(
        &mut self,
        environment: &Environment<'_>,
        run: &Run,
    ) -> Result<BTreeMap<(usize, Row), Vec<Accumulator>>, SqlError> {
        let node = Arc::clone(&self.node);
        let mut memory = run.budget.reserve(0)?;
        let evaluator = run.evaluator(environment, &self.outer);
        let start = || {
            node.aggregates
                .iter()
                .map(Accumulator::new)
                .collect::<Vec<_>>()
        };
        let mut groups = BTreeMap::new();
        let mut types = KeyTypes::default();
        for (number, set) in node.sets.iter().enumerate() {
            if set.is_empty() {
                // There is always one group of all rows.
                let key = vec![Datum::Null; node.keys.len()];
                memory.add_row(&key)?;
                memory.add(node.aggregates.len() * size_of::<Accumulator>())?;
                groups.insert((number, key), start());
            }
        }
        while let Some(row) = self.input.next(environment, run)? {
            run.charge_row(environment)?;
            let keys = node.keys.iter().map(|key| evaluator.evaluate(key, &row));
            let mut keys = keys.collect::<Result<Row, _>>()?;
            types.check(&keys)?;
            for (number, set) in node.sets.iter().enumerate() {
                let key = if node.sets.len() == 1 && set.len() == node.keys.len() {
                    std::mem::take(&mut keys)
                } else {
                    let mut key = vec![Datum::Null; keys.len()];
                    for index in set {
                        key[*index] = keys[*index].clone();
                    }
                    key
                };
                evaluator.count_read(row_bytes(&key))?;
                let group = match groups.entry((number, key)) {
                    std::collections::btree_map::Entry::Occupied(group) => group.into_mut(),
                    std::collections::btree_map::Entry::Vacant(group) => {
                        memory.add_row(&group.key().1)?;
                        memory.add(node.aggregates.len() * size_of::<Accumulator>())?;
                        group.insert(start())
                    }
                };
                for (accumulator, aggregate) in group.iter_mut().zip(&node.aggregates) {
                    accumulator.add(aggregate, &row, &evaluator, &mut memory)?;
                }
            }
        }
        self.memory = Some(memory);
        Ok(groups)
    }
}

impl Cursor for AggregateCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if self.groups.is_none() {
            self.groups = Some(self.group(environment, run)?.into_iter());
        }
        let groups = self.groups.as_mut().expect("they were just formed");
        let Some(((number, mut row), accumulators)) = groups.next() else {
            return Ok(None);
        };
        run.charge_row(environment)?;
        let evaluator = run.evaluator(environment, &self.outer);
        for (accumulator, aggregate) in accumulators.into_iter().zip(&self.node.aggregates) {
            row.push(accumulator.finish(aggregate, &row, &evaluator)?);
        }
        row.push(Datum::Int4(i32::try_from(number).unwrap_or(i32::MAX)));
        Ok(Some(row))
    }
}
