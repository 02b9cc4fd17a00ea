//! Consistent reads of the state at one height.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use pyralog_kv::{
    CanonicalValue, KeyBounds, KvSnapshot, ReadError, Reader, RowError, RowKey, Rows, ScanKind,
    corrupt_row,
};
use pyralog_primitives::action::{Key, Name, Writers};
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::merkle::Peaks;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Domain, GenesisHash, Hash, Height, TransactionId};
use pyralog_tree::StateTree;

use crate::Store;
use crate::error::{HistoryError, TreeError, ViewError};
use crate::metadata::{Head, Metadata};
use crate::receipt_row::decode_receipts;
use crate::rows::{
    Blocks, Receipts, State, TransactionLocation, Transactions, ValueBytes, VersionKey, Versions,
};
use crate::state_cache::Lookup;
use crate::state_row::{StateKind, StateRow, entries_prefix, write_state_row};

/// Snapshot of the state after one block; later commits do not change it.
///
/// It prevents the engine from reclaiming replaced values, so hold it only for about the
/// duration of a block.
pub struct View {
    snapshot: KvSnapshot,
    metadata: Metadata,
    head: Head,
}

/// Value that the next change of a row replaced.
enum RowHistory {
    /// The row was changed; before, it had this value, or none.
    Changed(Option<StateValue>),
    /// The row was not changed.
    Unchanged,
}

/// Entry of a namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceEntry {
    /// Key of the entry.
    pub key: Key,
    /// Value of the entry.
    pub value: StateValue,
}

impl Store {
    /// Returns a view of the current state.
    pub fn view(&self) -> Result<View, ViewError> {
        let (snapshot, metadata) = self.database.snapshot()?;
        let head = metadata.head.ok_or(ViewError::NotInitialized)?;
        Ok(View {
            snapshot,
            metadata,
            head,
        })
    }

    /// Returns the current value under a key.
    pub fn get(&self, key: &StateKey) -> Result<Option<StateValue>, ReadError> {
        let row = encode_row(key);
        let ticket = match self.state_cache.get(&row) {
            Lookup::Hit(value) => return Ok(value),
            Lookup::Miss(ticket) => ticket,
        };
        let value = get_value(&self.database.reader(), &row)?;
        self.state_cache.insert_read(&row, value.as_ref(), &ticket);
        Ok(value)
    }

    /// Returns the current values under many keys, all at the same height.
    pub fn get_many(&self, keys: &[StateKey]) -> Result<Vec<Option<StateValue>>, ViewError> {
        Ok(self.view()?.get_many(keys)?)
    }

    /// Returns the value under a key after the block of a retained height.
    pub fn get_at(
        &self,
        key: &StateKey,
        height: Height,
    ) -> Result<Option<StateValue>, HistoryError> {
        self.view()?.get_at(key, height)
    }

    /// Builds the state tree, and checks its root against the committed one.
    pub fn load_tree(&self) -> Result<StateTree, TreeError> {
        let view = self.view().map_err(|error| match error {
            ViewError::NotInitialized => TreeError::NotInitialized,
            ViewError::Read(error) => TreeError::Read(error),
        })?;
        let tree = view.build_tree()?;
        let Head { height, root, .. } = view.head;
        if tree.root() == root {
            Ok(tree)
        } else {
            Err(TreeError::RootMismatch {
                height,
                committed: root,
                found: tree.root(),
            })
        }
    }
}

impl View {
    pub(crate) fn reader(&self) -> Reader<'_> {
        self.snapshot.reader()
    }

    /// Returns the last block of the view.
    pub fn head(&self) -> Head {
        self.head
    }

    /// Returns the value under a key.
    pub fn get(&self, key: &StateKey) -> Result<Option<StateValue>, ReadError> {
        get_value(&self.snapshot.reader(), &encode_row(key))
    }

    /// Returns the values under many keys.
    pub fn get_many(&self, keys: &[StateKey]) -> Result<Vec<Option<StateValue>>, ReadError> {
        let rows = keys.iter().map(encode_row);
        let mut rows: Vec<(Vec<u8>, usize)> = rows.zip(0..).collect();
        rows.sort_unstable();
        let reader = self.snapshot.reader();
        let found = reader.get_sorted::<State>(rows.iter().map(|(row, _)| row.as_slice()))?;
        let mut values = vec![None; keys.len()];
        for ((row, place), value) in rows.iter().zip(found) {
            let value = value.as_deref().map(ValueBytes).map(decode_value);
            let value = value.transpose();
            values[*place] =
                value.map_err(|damage| corrupt_row::<State>(&StateRow(row), damage))?;
        }
        Ok(values)
    }

    /// Returns the value under a key after the block of a retained height.
    pub fn get_at(
        &self,
        key: &StateKey,
        height: Height,
    ) -> Result<Option<StateValue>, HistoryError> {
        let (oldest, head) = (self.metadata.oldest, self.head.height);
        if height > head {
            let asked = height;
            return Err(HistoryError::AboveHead { asked, head });
        }
        if height < oldest {
            let asked = height;
            return Err(HistoryError::Pruned { asked, oldest });
        }
        let row = encode_row(key);
        // The first change after the height recorded the value before it.
        let replaced = match height.next() {
            Some(next) => self.find_next_change(StateRow(&row), next)?,
            None => RowHistory::Unchanged,
        };
        match replaced {
            RowHistory::Changed(value) => Ok(value),
            RowHistory::Unchanged => Ok(self.get(key)?),
        }
    }

    /// Returns the value that the first change of a row at or after a height replaced.
    fn find_next_change(&self, row: StateRow<'_>, height: Height) -> Result<RowHistory, ReadError> {
        let mut start = Vec::with_capacity(64);
        VersionKey { row, height }.write(&mut start);
        let reader = self.snapshot.reader();
        let bounds = row.version_bounds(row.0.len()).starting_at(start);
        let cursor = reader.scan::<Versions>(bounds, ScanKind::Cached);
        let found = cursor.row::<Versions, _>(|key, before| {
            if key.row != row {
                return Ok(RowHistory::Unchanged);
            }
            let value = before.0.map(ValueBytes).map(decode_value);
            Ok(RowHistory::Changed(value.transpose()?))
        })?;
        Ok(found.unwrap_or(RowHistory::Unchanged))
    }

    /// Returns the lowest height whose block and state are retained.
    pub fn oldest(&self) -> Height {
        self.metadata.oldest
    }

    /// Returns the block of a height, if retained.
    pub fn block(&self, height: Height) -> Result<Option<Block>, ReadError> {
        self.read_retained::<Blocks, _>(height, |CanonicalValue(block)| Ok(block))
    }

    /// Returns the receipts of a height, if retained.
    pub fn receipts(&self, height: Height) -> Result<Option<Vec<Receipt>>, ReadError> {
        self.read_retained::<Receipts, _>(height, decode_receipts)
    }

    fn read_retained<R, T>(
        &self,
        height: Height,
        take: impl Fn(R::Value<'_>) -> Result<T, RowError>,
    ) -> Result<Option<T>, ReadError>
    where
        R: for<'a> Rows<Key<'a> = Height>,
    {
        if !self.metadata.has_block(height) {
            return Ok(None);
        }
        let reader = self.snapshot.reader();
        reader.get_required::<R, T>(&height, take).map(Some)
    }

    /// Passes transaction ids with their locations to `visit`, ascending from `start` on, until it
    /// breaks.
    pub fn scan_transactions(
        &self,
        start: TransactionId,
        mut visit: impl FnMut(TransactionId, TransactionLocation) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let reader = self.snapshot.reader();
        let mut key = Vec::new();
        RowKey::write(&start, &mut key);
        let mut cursor = reader
            .scan::<Transactions>(KeyBounds::whole_family().starting_at(key), ScanKind::Cached);
        while let Some((id, place)) = cursor.row::<Transactions, _>(|id, place| Ok((id, place)))? {
            if self.metadata.has_block(place.height) && visit(id, place).is_break() {
                break;
            }
            cursor.next();
        }
        Ok(())
    }

    /// Passes the state of a kind after the block of a retained height to `visit`, sorted by key,
    /// until it breaks.
    pub fn scan_state(
        &self,
        kind: StateKind,
        height: Height,
        mut visit: impl FnMut(StateKey, StateValue) -> ControlFlow<()>,
    ) -> Result<(), HistoryError> {
        let prefix = kind.prefix();
        let reader = self.snapshot.reader();
        // Pages of a scan must not replace those of the ledger in the cache.
        let mut current = reader.scan::<State>(KeyBounds::prefix(&prefix), ScanKind::Bulk);
        // Rows that were deleted since have only versions.
        let mut changed = (height < self.head.height).then(|| {
            let bounds = StateRow(&prefix).version_bounds(kind.row_bytes());
            reader.scan::<Versions>(bounds, ScanKind::Bulk)
        });
        loop {
            let next = current.row::<State, _>(|row, value| {
                let value = changed.is_none().then(|| decode_value(value));
                Ok((row.0.to_vec(), value.transpose()?))
            })?;
            let (next, value) = next
                .filter(|(row, _)| row.starts_with(&prefix))
                .map_or((None, None), |(row, value)| (Some(row), value));
            let next_changed = match &changed {
                Some(cursor) => {
                    let row = cursor.row::<Versions, _>(|key, _| Ok(key.row.0.to_vec()))?;
                    row.filter(|row| row.starts_with(&prefix))
                }
                None => None,
            };
            let row = match (&next, &next_changed) {
                (Some(one), Some(two)) => one.min(two),
                (Some(one), None) | (None, Some(one)) => one,
                (None, None) => return Ok(()),
            };
            let key = StateRow(row).key();
            let key = key.map_err(|damage| corrupt_row::<State>(&StateRow(row), damage))?;
            let value = match value {
                Some(value) => Some(value),
                None => self.get_at(&key, height)?,
            };
            if let Some(value) = value
                && visit(key, value).is_break()
            {
                return Ok(());
            }
            if next_changed.as_ref() == Some(row)
                && let Some(cursor) = &mut changed
            {
                let height = Height::new(u64::MAX);
                let mut last = Vec::new();
                let row = StateRow(row);
                VersionKey { row, height }.write(&mut last);
                cursor.seek(&last);
            }
            if next.as_ref() == Some(row) {
                current.next();
            }
        }
    }

    /// Returns at most `limit` entries of a namespace, sorted by key, from `start` on.
    pub fn entries(
        &self,
        namespace: &Name,
        start: &Key,
        limit: usize,
    ) -> Result<Vec<NamespaceEntry>, ReadError> {
        let prefix = entries_prefix(namespace);
        let mut from = prefix.clone();
        from.extend_from_slice(start);
        let reader = self.snapshot.reader();
        let mut cursor = reader.scan::<State>(
            KeyBounds::prefix(&prefix).starting_at(from),
            ScanKind::Cached,
        );
        let mut entries = Vec::new();
        while entries.len() < limit {
            let entry = cursor.row::<State, _>(|row, value| {
                if !row.0.starts_with(&prefix) {
                    return Ok(None);
                }
                let StateKey::Entry { key, .. } = row.key()? else {
                    return Err(RowError::Invalid);
                };
                let value = decode_value(value)?;
                Ok(Some(NamespaceEntry { key, value }))
            })?;
            let Some(entry) = entry.flatten() else { break };
            entries.push(entry);
            cursor.next();
        }
        Ok(entries)
    }

    /// Passes each entry of the state to `each`, in row order, until it returns an error.
    pub(crate) fn for_each<E: From<ReadError>>(
        &self,
        mut each: impl FnMut(StateKey, &[u8]) -> Result<(), E>,
    ) -> Result<(), E> {
        let reader = self.snapshot.reader();
        let mut cursor = reader.scan::<State>(KeyBounds::whole_family(), ScanKind::Bulk);
        loop {
            // An error of `each` does not mean a corrupt row, so it is returned separately.
            let mut result = Ok(());
            let row = cursor.row::<State, _>(|row, value| {
                result = each(row.key()?, value.0);
                Ok(())
            })?;
            result?;
            if row.is_none() {
                return Ok(());
            }
            cursor.next();
        }
    }

    /// Reports whether the entries and nodes of all journals are exactly those that the journals commit to. They are
    /// outside the state tree, so the import of a snapshot does not verify them.
    pub fn has_valid_journals(&self) -> Result<bool, ReadError> {
        // Committed and recomputed peaks. The rows of journals come before those of their entries.
        let mut journals: BTreeMap<Name, (Peaks, Peaks)> = BTreeMap::new();
        let (mut is_valid, mut unmatched_nodes) = (true, 0_i64);
        self.for_each(|key, value| {
            match key {
                StateKey::Journal { journal } => match JournalState::decode(value) {
                    Ok(state) if matches!(state.writers, Writers::Keeper(_)) => {}
                    Ok(state) => drop(journals.insert(journal, (state.entries, Peaks::default()))),
                    Err(_) => is_valid = false,
                },
                StateKey::JournalEntry { journal, index } => {
                    let peaks = journals.get_mut(&journal).map(|(_, peaks)| peaks);
                    let nodes = peaks
                        .filter(|peaks| peaks.count().get() == index.get())
                        .and_then(|peaks| peaks.append(value));
                    is_valid &= nodes.is_some();
                    for (place, root) in nodes.into_iter().flatten() {
                        let stored = self.get(&StateKey::JournalNode {
                            journal: journal.clone(),
                            place,
                        })?;
                        is_valid &= stored.is_some_and(|stored| *stored == *root.as_bytes());
                        unmatched_nodes -= 1;
                    }
                }
                StateKey::JournalNode { .. } => unmatched_nodes += 1,
                _ => {}
            }
            Ok::<(), ReadError>(())
        })?;
        Ok(is_valid
            && unmatched_nodes == 0
            && journals
                .values()
                .all(|(committed, computed)| committed == computed))
    }

    /// Builds the state tree.
    pub(crate) fn build_tree(&self) -> Result<StateTree, ReadError> {
        let mut hashes = Vec::new();
        self.for_each(|key, value| {
            if key.is_in_tree() {
                hashes.push(tree_entry(&key, value));
            }
            Ok::<(), ReadError>(())
        })?;
        Ok(StateTree::new(hashes))
    }

    /// Returns the genesis hash of the chain.
    pub(crate) fn genesis(&self) -> GenesisHash {
        self.metadata.genesis
    }
}

/// Returns the key and value hashes of a state entry for the state tree.
pub(crate) fn tree_entry(key: &StateKey, value: &[u8]) -> (Hash, Hash) {
    (key.hash(), Domain::StateValue.hash(value))
}

fn encode_row(key: &StateKey) -> Vec<u8> {
    let mut row = Vec::with_capacity(64);
    write_state_row(key, &mut row);
    row
}

pub(crate) fn decode_value(value: ValueBytes<'_>) -> Result<StateValue, RowError> {
    StateValue::new(value.0.to_vec()).map_err(|_| RowError::Length)
}

fn get_value(reader: &Reader<'_>, row: &[u8]) -> Result<Option<StateValue>, ReadError> {
    reader.get::<State, _>(&StateRow(row), decode_value)
}
