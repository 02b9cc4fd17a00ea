//! Estimates of the number of rows, from samples of the tables.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use pyralog_sql::columnar::{PlanNode, Relation};
use pyralog_sql::estimate::Estimate;

use crate::cache::CachedSnapshot;
use crate::error::Failure;

/// Estimator of one query.
pub(crate) struct Estimator<'r> {
    snapshot: &'r CachedSnapshot,
    /// Sampled scans by their first keys.
    scans: BTreeMap<Vec<u8>, f64>,
}

impl<'r> Estimator<'r> {
    pub(crate) fn new(snapshot: &'r CachedSnapshot) -> Self {
        Self {
            snapshot,
            scans: BTreeMap::new(),
        }
    }

    /// Estimates the number of rows that all scans of a relation read.
    pub(crate) fn read_rows(&mut self, relation: &Relation) -> Result<f64, Failure> {
        match &relation.node {
            PlanNode::Scan(_) => Ok(self.estimate(relation)?.rows),
            PlanNode::Filter { input, .. }
            | PlanNode::Project { input, .. }
            | PlanNode::Aggregate { input, .. }
            | PlanNode::Sort { input, .. }
            | PlanNode::Limit { input, .. } => self.read_rows(input),
            PlanNode::Join(join) => Ok(self.read_rows(&join.left)? + self.read_rows(&join.right)?),
            PlanNode::Union(inputs) => inputs.iter().map(|input| self.read_rows(input)).sum(),
        }
    }

    pub(crate) fn estimate(&mut self, relation: &Relation) -> Result<Estimate, Failure> {
        relation.estimate(&mut |scan| {
            let key = scan.ranges.first().map(|range| range.start.clone());
            Ok(match self.scans.entry(key.unwrap_or_default()) {
                Entry::Occupied(known) => *known.get(),
                Entry::Vacant(new) => *new.insert(self.snapshot.estimate_rows(scan)?),
            })
        })
    }
}
