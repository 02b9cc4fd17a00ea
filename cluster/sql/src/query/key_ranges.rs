//! Ranges of keys for scans of another engine.

use std::sync::Arc;

use pyralog_types::SqlError;
use pyralog_types::storage::{Direction, KeyRange};

use super::execute::{Target, targets};
use super::optimize::access::choose;
use super::plan::Scan;
use super::run::Run;
use crate::catalog::Table;
use crate::expression::Expression;
use crate::session::Environment;

/// Returns the keys of the rows that can fulfil conditions, and the conditions that remain.
pub(crate) fn key_ranges(
    table: &Arc<Table>,
    conditions: Vec<Expression>,
    environment: &Environment<'_>,
) -> Result<(Vec<KeyRange>, Vec<Expression>), SqlError> {
    let mut without_indexes = (**table).clone();
    without_indexes.indexes.clear();
    let scan = choose(&Scan::new(Arc::new(without_indexes)), conditions);
    let run = Run::for_constants();
    let targets = targets(&scan, &run.evaluator(environment, &[]))?;
    let ranges = targets.into_iter().filter_map(|target| match target {
        Target::Row(key) => {
            let mut end = key.clone();
            end.push(0);
            Some(KeyRange {
                start: key,
                end,
                direction: Direction::Forward,
            })
        }
        Target::Rows(range) => Some(range),
        // There are no indexes.
        Target::Entries(_) => None,
    });
    let mut rest = Vec::new();
    if let Some(filter) = scan.filter {
        filter.into_conjuncts(&mut rest);
    }
    Ok((ranges.collect(), rest))
}
