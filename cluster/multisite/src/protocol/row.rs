//! Replicated state of a row: a state-based CRDT.
//!
//! The *generation* counts the inserts and deletes of the key, and is odd while the row exists (the
//! causal length of Yu and Rostad, 2020). A higher generation replaces a lower one. So a delete wins over
//! all writes to the row that it deleted, and only an insert that has seen the delete brings the key back.
//! Within a generation, each column is a last-writer-wins register, or a counter on top of one.
//!
//! Invariant: [`Row::merge`] is commutative, associative and idempotent for all states, also if a site
//! that was restored from a backup uses a stamp twice.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};

use super::clock::{SiteId, Stamp, Time, VersionVector};
use super::table::{Key, MergeRule, Table, Tables, hash};

/// Length of an encoded row. Too low: large rows stop replication. Too high: the database refuses the
/// statement.
pub(crate) const ROW_BYTES_MAX: usize = 32 << 20;
/// Highest valid generation. It leaves room for more inserts and deletes than a site can make.
const GENERATION_MAX: u64 = 1 << 62;

/// Values of the columns outside of the key, as text.
pub(crate) type Values = BTreeMap<String, Option<String>>;

/// Hash of a [`Key`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(crate) struct RowId(pub(crate) [u8; 16]);

/// Hash of a [`Row`] with its id: a leaf of the Merkle tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digest(pub(crate) i64);

/// State of a key. The default is that of a key that was never used.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize)]
pub(crate) struct Row {
    pub(crate) generation: u64,
    /// Latest change of each site to this key.
    pub(crate) vector: VersionVector,
    /// `None` in a tombstone, which keeps neither the key nor the values.
    pub(crate) content: Option<Content>,
}

/// Key and columns of an existing row.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Content {
    pub(crate) key: Key,
    /// A column without a cell is newer than the row, and NULL.
    cells: BTreeMap<String, Cell>,
}

/// State of a column.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
struct Cell {
    /// Value; in a counter, the value from which it counts.
    register: Register,
    /// Sum of the increments of each site, in a counter.
    shares: BTreeMap<SiteId, CounterShard>,
}

/// Last-writer-wins register. The greater one wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
struct Register {
    stamp: Stamp,
    value: Option<String>,
}

/// Contribution of a site to a counter. The greater one wins.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
struct CounterShard {
    time: Time,
    total: i64,
}

impl RowId {
    pub(crate) fn of(key: &Key) -> Self {
        Self(hash("pyralog gossip 1 row id", key))
    }
}

impl Row {
    pub(crate) fn key(&self) -> Option<&Key> {
        self.content.as_ref().map(|content| &content.key)
    }

    /// Returns the values that the table must have; `None` if it must not have the row.
    pub(crate) fn values(&self) -> Option<Values> {
        let cells = self.content.as_ref()?.cells.iter();
        let values = cells.map(|(name, cell)| (name.clone(), cell.value()));
        Some(values.collect())
    }

    pub(crate) fn digest(&self, id: RowId) -> Digest {
        let bytes = hash("pyralog gossip 1 row digest", &(id, self));
        Digest(i64::from_le_bytes(bytes))
    }

    /// Begins a generation with these values. Counters count from them.
    pub(super) fn create(&mut self, key: Key, values: Values, stamp: Stamp) {
        let cells = values.into_iter();
        let cells = cells.map(|(name, value)| (name, Cell::new(value, stamp)));
        let cells = cells.collect();
        self.generation += 1;
        self.content = Some(Content { key, cells });
    }

    /// Begins a generation for an `INSERT`. The values of counters are increments, so those of concurrent
    /// inserts add up.
    pub(super) fn insert(&mut self, table: &Table, key: Key, values: Values, stamp: Stamp) {
        let mut initial = values.clone();
        for (name, value) in &mut initial {
            if table.columns.get(name) == Some(&MergeRule::Counter) {
                *value = Some(0.to_string());
            }
        }
        self.create(key, initial, stamp);
        self.update(table, values, stamp);
    }

    /// Writes the values that differ from those of the row. Returns whether there are any.
    pub(super) fn update(&mut self, table: &Table, values: Values, stamp: Stamp) -> bool {
        let Some(Content { cells, .. }) = &mut self.content else {
            return false;
        };
        let mut has_changed = false;
        for (name, value) in values {
            let before = cells.get(&name).and_then(Cell::value);
            if before == value {
                continue;
            }
            has_changed = true;
            match (table.columns.get(&name), cells.get_mut(&name)) {
                (Some(MergeRule::Counter), Some(cell)) => {
                    let increment = count(value.as_deref()).wrapping_sub(count(before.as_deref()));
                    let share = cell.shares.entry(stamp.site).or_default();
                    share.time = stamp.time;
                    share.total = share.total.wrapping_add(increment);
                }
                _ => drop(cells.insert(name, Cell::new(value, stamp))),
            }
        }
        has_changed
    }

    /// Adds the values that the table had before it was replicated, or before it got a column, and
    /// removes those of dropped columns. Returns whether there are any.
    pub(super) fn import(&mut self, key: Key, mut values: Values, stamp: Stamp) -> bool {
        let Some(Content { cells, .. }) = &mut self.content else {
            self.create(key, values, stamp);
            return true;
        };
        let count = cells.len();
        cells.retain(|name, _| values.contains_key(name));
        values.retain(|name, value| value.is_some() && !cells.contains_key(name));
        let has_changed = !values.is_empty() || cells.len() < count;
        for (name, value) in values {
            cells.insert(name, Cell::new(value, stamp));
        }
        has_changed
    }

    /// Ends the generation. Returns `false` for a tombstone.
    pub(super) fn delete(&mut self) -> bool {
        let before = self.generation;
        self.generation = match (before, self.content.take()) {
            // The row was deleted before its import. Other sites may have imported a copy.
            (0, _) => 2,
            (_, Some(_)) => before + 1,
            (_, None) => before,
        };
        self.generation != before
    }

    /// Merges another state of the same key into this one.
    pub(super) fn merge(&mut self, other: &Self) {
        for stamp in other.vector.stamps() {
            self.vector.advance(stamp);
        }
        match self.generation.cmp(&other.generation) {
            Ordering::Greater => {}
            Ordering::Less => {
                self.generation = other.generation;
                self.content.clone_from(&other.content);
            }
            Ordering::Equal => {
                let (Some(own), Some(other)) = (&mut self.content, &other.content) else {
                    return;
                };
                for (name, cell) in &other.cells {
                    let own = own.cells.entry(name.clone());
                    own.and_modify(|own| own.merge(cell))
                        .or_insert_with(|| cell.clone());
                }
            }
        }
    }

    /// Returns the greatest timestamp in the row.
    pub(super) fn latest_time(&self) -> Time {
        let mut latest = self.vector.stamps().map(|stamp| stamp.time).max();
        for cell in self.content.iter().flat_map(|own| own.cells.values()) {
            let shares = cell.shares.values().map(|share| share.time);
            latest = latest.max(shares.chain([cell.register.stamp.time]).max());
        }
        latest.unwrap_or_default()
    }

    /// Reports whether a row of a peer is consistent, and fits the definitions.
    pub(super) fn is_valid(&self, id: RowId, tables: &Tables) -> bool {
        let exists = self.generation % 2 == 1;
        if self.generation > GENERATION_MAX || exists != self.content.is_some() {
            return false;
        }
        self.content.as_ref().is_none_or(|Content { key, cells }| {
            let Some(table) = tables.0.get(&key.table) else {
                return false;
            };
            // An erased row has the cells of dropped columns until the sweep deletes it.
            let fits = |(name, cell): (&String, &Cell)| {
                cell.shares.is_empty()
                    || table.columns.get(name) != Some(&MergeRule::LastWriterWins)
            };
            RowId::of(key) == id && key.values.len() == table.key.len() && cells.iter().all(fits)
        })
    }
}

impl Cell {
    fn new(value: Option<String>, stamp: Stamp) -> Self {
        Self {
            register: Register { stamp, value },
            shares: BTreeMap::new(),
        }
    }

    fn value(&self) -> Option<String> {
        if self.shares.is_empty() {
            return self.register.value.clone();
        }
        // A sum that does not fit must still be the same at all sites.
        let totals = self.shares.values().map(|share| share.total);
        let sum = totals.fold(count(self.register.value.as_deref()), i64::wrapping_add);
        Some(sum.to_string())
    }

    fn merge(&mut self, other: &Self) {
        if other.register > self.register {
            self.register.clone_from(&other.register);
        }
        for (&site, &share) in &other.shares {
            let own = self.shares.entry(site).or_insert(share);
            *own = share.max(*own);
        }
    }
}

/// Parses the value of a counter, which is a `bigint NOT NULL`.
fn count(value: Option<&str>) -> i64 {
    value.and_then(|text| text.parse().ok()).unwrap_or(0)
}
