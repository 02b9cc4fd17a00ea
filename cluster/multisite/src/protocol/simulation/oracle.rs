//! Checks of the rows against the acknowledged writes, without stamps or merge rules.
//!
//! Each value of a register is written once, so it identifies its write.

use std::collections::{BTreeMap, BTreeSet};

use super::database::{COUNTER, REGISTERS};
use crate::protocol::{Key, Values};

/// Index of an acknowledged write.
#[derive(Clone, Copy)]
pub(super) struct WriteId(usize);

/// Acknowledged write.
struct Write {
    key: Key,
    before: Option<Values>,
    after: Option<Values>,
    /// True time in milliseconds.
    time: u64,
    /// Inserts and deletes of the key that precede or include it.
    generation: u64,
}

/// History of a run.
#[derive(Default)]
pub(super) struct Oracle {
    /// Unset if restores lose writes.
    pub(super) is_strict: bool,
    pub(super) has_skew: bool,
    /// Greatest difference between two clocks, in milliseconds.
    pub(super) skew_max: u64,
    pub(super) merged_rows: u64,
    writes: Vec<Write>,
    /// Values that a site has seen overwritten or deleted.
    replaced: BTreeSet<(usize, String)>,
    /// Keys that a site has seen deleted.
    deleted: BTreeSet<(usize, Key)>,
}

pub(super) fn count(row: Option<&Values>) -> i64 {
    row.map_or(0, |row| row[COUNTER].as_ref().unwrap().parse().unwrap())
}

fn register<'r>(row: Option<&'r Values>, name: &str) -> Option<&'r String> {
    row?[name].as_ref()
}

impl Oracle {
    pub(super) fn on_dump(&mut self, rows: &[(Key, Values)]) {
        self.writes.extend(rows.iter().map(|(key, values)| Write {
            key: key.clone(),
            before: None,
            after: Some(values.clone()),
            time: 0,
            generation: 1,
        }));
    }

    pub(super) fn on_write(
        &mut self,
        site: usize,
        key: &Key,
        before: Option<&Values>,
        after: Option<&Values>,
        time: u64,
    ) -> WriteId {
        self.on_change(site, key, before, after);
        self.writes.push(Write {
            key: key.clone(),
            before: before.cloned(),
            after: after.cloned(),
            time,
            generation: 0,
        });
        WriteId(self.writes.len() - 1)
    }

    /// Numbers the generations of writes, from those that their site had before.
    pub(super) fn on_capture(
        &mut self,
        writes: impl Iterator<Item = WriteId>,
        saved: impl Fn(&Key) -> u64,
    ) {
        let mut generations = BTreeMap::new();
        for WriteId(index) in writes {
            let write = &mut self.writes[index];
            let generation = generations
                .entry(write.key.clone())
                .or_insert_with(|| saved(&write.key));
            *generation = match write.after {
                Some(_) => *generation | 1,
                None => (*generation | 1) + 1,
            };
            write.generation = *generation;
        }
    }

    /// Checks that a merge brings back no replaced value, and no deleted key that nobody inserts again.
    pub(super) fn on_merge(
        &mut self,
        site: usize,
        key: &Key,
        before: Option<&Values>,
        after: Option<&Values>,
    ) {
        self.merged_rows += 1;
        if self.is_strict && after.is_some() {
            let is_deleted =
                key.values[0] != "shared" && self.deleted.contains(&(site, key.clone()));
            assert!(!is_deleted, "deleted {key:?} is back");
            for value in REGISTERS.iter().filter_map(|name| register(after, name)) {
                let is_replaced = self.replaced.contains(&(site, value.clone()));
                assert!(!is_replaced, "replaced value {value} of {key:?} is back");
            }
        }
        self.on_change(site, key, before, after);
    }

    fn on_change(
        &mut self,
        site: usize,
        key: &Key,
        before: Option<&Values>,
        after: Option<&Values>,
    ) {
        if after.is_none() {
            self.deleted.insert((site, key.clone()));
        }
        for name in REGISTERS {
            let old = register(before, name).filter(|old| Some(*old) != register(after, name));
            self.replaced.extend(old.map(|old| (site, old.clone())));
        }
    }

    /// Checks the converged table.
    pub(super) fn check_outcome(&self, table: &BTreeMap<Key, Values>) {
        if !self.is_strict {
            return;
        }
        let mut by_key = BTreeMap::<_, Vec<_>>::new();
        for write in &self.writes {
            by_key.entry(&write.key).or_default().push(write);
        }
        for (key, mut writes) in by_key {
            let last = writes.iter().map(|write| write.generation).max().unwrap();
            writes.retain(|write| write.generation == last);
            let row = table.get(key);
            assert_eq!(
                row.is_some(),
                last % 2 == 1,
                "{key:?} is lost or resurrected"
            );
            if row.is_none() {
                continue;
            }
            let increments = writes
                .iter()
                .map(|it| count(it.after.as_ref()) - count(it.before.as_ref()));
            assert_eq!(
                count(row),
                increments.sum::<i64>(),
                "the counter of {key:?} is wrong"
            );
            for name in REGISTERS {
                self.check_register(&writes, name, register(row, name));
            }
        }
    }

    /// Checks that a register has the value of the last write, as far as the clocks can tell.
    fn check_register(&self, writes: &[&Write], name: &str, value: Option<&String>) {
        let mut writes = writes.to_vec();
        writes.retain(|it| register(it.before.as_ref(), name) != register(it.after.as_ref(), name));
        let winner = writes
            .iter()
            .find(|it| register(it.after.as_ref(), name) == value);
        let winner = winner.expect("the value belongs to a deleted row");
        for write in &writes {
            let key = &write.key;
            assert!(
                register(write.before.as_ref(), name) != value,
                "{name} of {key:?} has an overwritten value"
            );
            assert!(
                write.time <= winner.time + self.skew_max,
                "{name} of {key:?} has lost a later write"
            );
        }
    }
}
