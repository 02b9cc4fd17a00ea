//! Decision whether a partition applies a command.

use std::collections::BTreeSet;

use pyralog_primitives::{LeafCount, LeafIndex};

use super::{CHECKED_COUNT_MAX, Command, Condition, Conflict, Key, KeyEffect, TableId, Write};

/// Rows and index entries of a partition, against which a command is checked.
pub trait PartitionReader {
    /// Error of reading.
    type Error;

    /// Returns the version of a row; `None` if there is no row.
    fn row_version(&mut self, key: &Key) -> Result<Option<LeafIndex>, Self::Error>;

    /// Returns the version of the row that a write of the command replaces; `None` if there is none.
    /// `position` is that of the write.
    fn replaced_version(
        &mut self,
        _position: usize,
        write: &Write,
    ) -> Result<Option<LeafIndex>, Self::Error> {
        self.row_version(&write.key)
    }

    /// Returns the key of the row that an index entry leads to; `None` if there is no entry.
    fn index_entry(&mut self, key: &Key) -> Result<Option<Key>, Self::Error>;

    /// Passes the keys with a prefix to `visit`, in any order, until it returns `false`.
    fn visit_keys(
        &mut self,
        prefix: &Key,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(), Self::Error>;

    /// Passes the keys of the rows to `visit` that the index entries from `start` up to `end`,
    /// exclusive, lead to, in any order, until it returns `false`.
    fn visit_indexed_rows(
        &mut self,
        start: &Key,
        end: &Key,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(), Self::Error>;

    /// Passes the keys of the rows to `visit` that the records from `since` on have changed, in the
    /// order of the records, until it returns `false`. Returns `false` if the keys are no longer
    /// retained.
    fn visit_changed_rows(
        &mut self,
        since: LeafCount,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<bool, Self::Error>;
}

/// Returns a conflict that prevents a [valid](Command::validate) command. All replicas return the same
/// one.
pub fn find_conflict<R: PartitionReader>(
    command: &Command,
    partition: &mut R,
) -> Result<Option<Conflict>, R::Error> {
    for (position, write) in command.writes.iter().enumerate() {
        let found = partition.replaced_version(position, write)?;
        if found != write.expected_version {
            let key = write.key.clone();
            return Ok(Some(Conflict::RowChanged { key, found }));
        }
    }
    // An entry never leads to a row that does not exist.
    let mut needed = Vec::new();
    for write in command.index_writes.iter() {
        let found = partition.index_entry(&write.key)?;
        if found != write.expected_row {
            let key = write.key.clone();
            return Ok(Some(Conflict::IndexEntryChanged { key, found }));
        }
        let Some(row) = &write.row else { continue };
        match command.effect_on(row.as_bytes()) {
            Some(KeyEffect::Put) => {}
            Some(KeyEffect::Delete) => return Ok(Some(Conflict::Missing { key: row.clone() })),
            None => needed.push(row),
        }
    }
    // A new index needs all rows of its table. Reads in ascending order are fastest.
    needed.sort_unstable();
    for row in needed {
        if partition.row_version(row)?.is_none() {
            return Ok(Some(Conflict::Missing { key: row.clone() }));
        }
    }
    for condition in command.conditions.iter() {
        if let Some(conflict) = check_condition(command, condition, partition)? {
            return Ok(Some(conflict));
        }
    }
    check_reads(command, partition)
}

/// Checks all `Unchanged` conditions.
fn check_reads<R: PartitionReader>(
    command: &Command,
    partition: &mut R,
) -> Result<Option<Conflict>, R::Error> {
    let ranges = command
        .conditions
        .iter()
        .filter_map(|condition| match condition {
            Condition::Unchanged { start, end } => Some((start, end)),
            _ => None,
        });
    let ranges: Vec<_> = ranges.collect();
    if ranges.is_empty() {
        return Ok(None);
    }
    // The ranges ascend and do not overlap.
    let includes = |key: &[u8]| {
        let after = ranges.partition_point(|(start, _)| start.as_bytes() <= key);
        after > 0 && key < ranges[after - 1].1.as_bytes()
    };
    let (mut changed, mut count, mut conflict) = (BTreeSet::new(), 0, None);
    let since = command.read_version.version;
    let is_retained = partition.visit_changed_rows(since, &mut |key| {
        count += 1;
        conflict = if includes(key) {
            Key::new(key.to_vec())
                .ok()
                .map(|key| Conflict::ReadRowChanged { key })
        } else if count > CHECKED_COUNT_MAX {
            Some(Conflict::ReadTooOld)
        } else {
            changed.insert(key.to_vec());
            None
        };
        conflict.is_none()
    })?;
    if !is_retained {
        return Ok(Some(Conflict::ReadTooOld));
    }
    let tables = changed.iter().filter_map(|key| key.first_chunk());
    let tables: BTreeSet<_> = tables
        .map(|id| TableId::new(u32::from_be_bytes(*id)))
        .collect();
    // These find rows that have entered an index range.
    let mut entries = ranges
        .iter()
        .filter(|(start, _)| !start.is_row() && tables.contains(&start.table()));
    count = 0;
    while conflict.is_none()
        && let Some((start, end)) = entries.next()
    {
        // Their order may differ between members, so all are read before the decision.
        let mut is_changed = false;
        partition.visit_indexed_rows(start, end, &mut |key| {
            count += 1;
            is_changed |= changed.contains(key);
            count <= CHECKED_COUNT_MAX
        })?;
        if count > CHECKED_COUNT_MAX {
            conflict = Some(Conflict::ReadTooOld);
        } else if is_changed {
            let key = Key::clone(start);
            conflict = Some(Conflict::ReadRowChanged { key });
        }
    }
    Ok(conflict)
}

fn check_condition<R: PartitionReader>(
    command: &Command,
    condition: &Condition,
    partition: &mut R,
) -> Result<Option<Conflict>, R::Error> {
    match condition {
        // They are checked together.
        Condition::Unchanged { .. } => Ok(None),
        Condition::Exists(key) => {
            let exists = exists_after(command, key, partition)?;
            Ok((!exists).then(|| Conflict::Missing { key: key.clone() }))
        }
        Condition::NoneWithPrefix(prefix) => {
            let mut is_empty = !command.puts_with_prefix(prefix);
            if is_empty {
                // Reads at most one key more than the command deletes.
                partition.visit_keys(prefix, &mut |key| {
                    is_empty = command.effect_on(key) == Some(KeyEffect::Delete);
                    is_empty
                })?;
            }
            let prefix = prefix.clone();
            Ok((!is_empty).then_some(Conflict::PrefixExists { prefix }))
        }
    }
}

/// Reports whether a row or index entry exists after the command.
fn exists_after<R: PartitionReader>(
    command: &Command,
    key: &Key,
    partition: &mut R,
) -> Result<bool, R::Error> {
    match command.effect_on(key.as_bytes()) {
        Some(effect) => Ok(effect == KeyEffect::Put),
        None if key.is_row() => Ok(partition.row_version(key)?.is_some()),
        None => Ok(partition.index_entry(key)?.is_some()),
    }
}
