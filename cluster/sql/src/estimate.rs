//! Estimates of the number of rows, for the row engine and the columnar engine.
//!
//! Each engine walks its own plan from the tables upwards, and applies one method of [`Estimate`] for each plan
//! node. The columnar engine samples its tables. The row engine assumes their sizes, so that all nodes of a shared
//! database choose the same plan. The selectivity of a condition follows from its kind.

mod join_order;

pub use self::join_order::{JoinInput, join_order};
use crate::expression::Comparison;

/// Selectivities of an equality or a pattern, and of a condition of unknown kind.
const EQUAL_SELECTIVITY: f64 = 0.05;
const DEFAULT_SELECTIVITY: f64 = 0.4;
/// Number of groups for each row of the input.
const GROUPS_PER_ROW: f64 = 0.2;
/// Smallest number of different values in a column that is no key.
const DISTINCT_VALUES_MIN: f64 = 25.0;

/// Kind of a condition whose operands have the type `E`.
pub(crate) enum ConditionKind<'e, E> {
    And(&'e [E]),
    Or(&'e [E]),
    Not(&'e E),
    Compare(Comparison),
    Like,
    Other,
}

/// Expression of either engine.
pub(crate) trait Condition: Sized {
    fn condition_kind(&self) -> ConditionKind<'_, Self>;

    /// Returns the share of rows that fulfil the condition.
    fn selectivity(&self) -> f64 {
        match self.condition_kind() {
            ConditionKind::And(parts) => parts.iter().map(Self::selectivity).product(),
            ConditionKind::Or(parts) => parts.iter().map(Self::selectivity).sum::<f64>().min(1.0),
            // A long `OR` reaches 1, but its negation still leaves rows.
            ConditionKind::Not(part) => (1.0 - part.selectivity()).max(EQUAL_SELECTIVITY),
            ConditionKind::Compare(Comparison::Equal) | ConditionKind::Like => EQUAL_SELECTIVITY,
            ConditionKind::Compare(Comparison::NotEqual) => 1.0 - EQUAL_SELECTIVITY,
            ConditionKind::Compare(_) | ConditionKind::Other => DEFAULT_SELECTIVITY,
        }
    }
}

/// Estimated rows of a plan node.
#[derive(Clone, Debug)]
pub struct Estimate {
    /// Number of rows.
    pub rows: f64,
    /// Number of rows without the conditions.
    pub unfiltered: f64,
    /// Set if the sizes of the tables are known.
    is_sampled: bool,
    /// Sets of columns in which no two rows have the same values.
    pub(crate) unique_keys: Vec<Vec<usize>>,
}

impl Estimate {
    /// Creates an estimate from samples.
    pub(crate) fn sampled(rows: f64) -> Self {
        Self {
            is_sampled: true,
            ..Self::assumed(rows)
        }
    }

    /// Creates an estimate without statistics.
    pub(crate) fn assumed(rows: f64) -> Self {
        Self {
            rows,
            unfiltered: rows,
            is_sampled: false,
            unique_keys: Vec::new(),
        }
    }

    /// Keeps a share of the rows.
    pub(crate) fn filter(mut self, selectivity: f64) -> Self {
        self.rows *= selectivity;
        self
    }

    /// Keeps at most a number of rows.
    #[expect(clippy::cast_precision_loss, reason = "it is an estimate")]
    pub(crate) fn limit(mut self, count: Option<usize>) -> Self {
        self.rows = count.map_or(self.rows, |count| self.rows.min(count as f64));
        self
    }

    /// Groups the rows. The keys become the first columns.
    pub(crate) fn aggregate(self, key_count: usize) -> Self {
        let rows = match key_count {
            0 => 1.0,
            _ => self.rows * GROUPS_PER_ROW,
        };
        Self {
            rows,
            unfiltered: rows,
            unique_keys: vec![(0..key_count).collect()],
            ..self
        }
    }

    /// Moves each column to a new position, or drops it.
    pub(crate) fn map_columns(mut self, position: impl Fn(usize) -> Option<usize>) -> Self {
        self.unique_keys = (self.unique_keys.into_iter())
            .filter_map(|key| key.into_iter().map(&position).collect())
            .collect();
        self
    }

    /// Estimates an inner join on equalities between `columns`, which are those of both sides. The
    /// columns of the sides must have different positions.
    pub(crate) fn join(&self, right: &Self, columns: &[usize]) -> Self {
        // The formulas below depend on the ratio of the table sizes.
        if !(self.is_sampled && right.is_sampled) {
            return Self::assumed(self.rows.max(right.rows));
        }
        // A foreign key finds its row, unless a condition has dropped it.
        let find = |many: &Self, one: &Self| {
            let selectivity = (one.rows / one.unfiltered.max(1.0)).min(1.0);
            many.clone().filter(selectivity)
        };
        let find_single = |smaller: &Self, larger: &Self| {
            let mut joined = find(smaller, larger);
            joined.unique_keys.extend_from_slice(&larger.unique_keys);
            joined
        };
        match (self.is_unique(columns), right.is_unique(columns)) {
            (true, true) if self.unfiltered > right.unfiltered => find_single(right, self),
            (true, true) => find_single(self, right),
            (false, true) => find(self, right),
            (true, false) => find(right, self),
            (false, false) => {
                // Columns that are no keys have fewer different values than rows.
                let values = self.unfiltered.min(right.unfiltered).sqrt();
                let rows = self.rows * right.rows / values.max(DISTINCT_VALUES_MIN);
                Self {
                    unfiltered: rows.max(self.unfiltered),
                    ..Self::sampled(rows)
                }
            }
        }
    }

    /// Adds the rows of the left side of an outer join that have no partner.
    pub(crate) fn keep_left(mut self, left: &Self) -> Self {
        self.rows = self.rows.max(left.rows);
        self
    }

    fn is_unique(&self, columns: &[usize]) -> bool {
        (self.unique_keys.iter()).any(|key| key.iter().all(|column| columns.contains(column)))
    }
}
