//! State changes and commit data of a block, for the store and for other members of a
//! cluster.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::block::Block;
use crate::certificate::Certificate;
use crate::codec::{Bytes, Canonical};
use crate::hash::{Domain, Hash};
use crate::ids::StateRoot;
use crate::receipt::Receipt;
use crate::state::{RowRange, StateKey, VisitRow};
use crate::state_proof::STATE_VALUE_BYTES_MAX;

/// Encoded value of the state.
pub type StateValue = Bytes<STATE_VALUE_BYTES_MAX>;

/// New state values by key; `None` deletes the key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteSet {
    writes: BTreeMap<StateKey, Option<StateValue>>,
}

impl WriteSet {
    /// Creates an empty write set.
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets the new value of a key; `None` deletes it.
    pub fn set(&mut self, key: StateKey, value: Option<StateValue>) {
        self.writes.insert(key, value);
    }

    /// Same as [`Self::set`]. Returns the previous change: `None` if there was none, `Some(None)`
    /// for a deletion.
    pub fn replace(
        &mut self,
        key: StateKey,
        value: Option<StateValue>,
    ) -> Option<Option<StateValue>> {
        self.writes.insert(key, value)
    }

    /// Sets a value of one of the types of [`crate::state`].
    pub fn put(&mut self, key: StateKey, value: &impl Canonical) {
        let value = Bytes::new(value.encode()).expect("values of these types are within bounds");
        self.set(key, Some(value));
    }

    /// Removes a key from the write set, so that the state under it stays unchanged.
    pub fn unset(&mut self, key: &StateKey) {
        self.writes.remove(key);
    }

    /// Returns the change of a key: `None` if it is unchanged, `Some(None)` if it is
    /// deleted.
    pub fn get(&self, key: &StateKey) -> Option<Option<&StateValue>> {
        self.writes.get(key).map(Option::as_ref)
    }

    /// Returns all changes in key order.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&StateKey, Option<&StateValue>)> {
        self.writes.iter().map(|(key, value)| (key, value.as_ref()))
    }

    /// Iterates over the changes in a range of a shared database.
    pub fn rows<'a>(
        &'a self,
        range: &RowRange<'_>,
    ) -> impl Iterator<Item = (&'a [u8], Option<&'a StateValue>)> {
        range
            .select(&self.writes)
            .map(|(key, value)| (key, value.as_ref()))
    }

    /// Scans rows of a shared database with these changes. `scan_below` scans the range without them.
    pub fn scan_rows_over<E>(
        &self,
        range: RowRange<'_>,
        scan_below: impl FnOnce(VisitRow<'_>) -> Result<(), E>,
        visit: VisitRow<'_>,
    ) -> Result<(), E> {
        let mut changes = self.rows(&range).peekable();
        let mut flow = ControlFlow::Continue(());
        let mut merge = |below: Option<(&[u8], &[u8])>| {
            let is_due = |changed: &[u8]| match below {
                Some((key, _)) if range.is_reverse => changed >= key,
                Some((key, _)) => changed <= key,
                None => true,
            };
            let mut is_replaced = false;
            while let Some((changed, value)) = changes.next_if(|(changed, _)| is_due(changed)) {
                is_replaced = below.is_some_and(|(key, _)| key == changed);
                if let Some(value) = value {
                    visit(changed, value)?;
                }
            }
            match below {
                Some((key, value)) if !is_replaced => visit(key, value),
                _ => ControlFlow::Continue(()),
            }
        };
        scan_below(&mut |key, value| {
            flow = merge(Some((key, value)));
            flow
        })?;
        if flow.is_continue() {
            let _ = merge(None);
        }
        Ok(())
    }

    /// Returns the number of changed keys.
    pub fn count(&self) -> usize {
        self.writes.len()
    }

    /// Reports whether there are no changes.
    pub fn is_empty(&self) -> bool {
        self.writes.is_empty()
    }

    /// Adds later changes, which override earlier ones.
    pub fn extend(&mut self, later: Self) {
        self.writes.extend(later.writes);
    }

    /// Returns the changes of the state tree: hashes of keys and values, for the keys
    /// under the state root.
    pub fn tree_changes(&self) -> BTreeMap<Hash, Option<Hash>> {
        let in_tree = self.writes.iter().filter(|(key, _)| key.is_in_tree());
        let value_hash = |value: &StateValue| Domain::StateValue.hash(value);
        in_tree
            .map(|(key, value)| (key.hash(), value.as_ref().map(value_hash)))
            .collect()
    }

    /// Returns the approximate memory use, for memory limits: the bytes of keys and
    /// values, and the nodes of the map.
    pub fn memory_bytes(&self) -> usize {
        const NODE: usize = size_of::<(StateKey, Option<StateValue>)>() + 16;
        let bytes = |(key, value): (&StateKey, &Option<StateValue>)| {
            NODE + key.variable_bytes() + value.as_ref().map_or(0, |value| value.len())
        };
        self.writes.iter().map(bytes).sum()
    }
}

/// Data that becomes durable atomically with one final block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommitBatch {
    /// The block.
    pub block: Arc<Block>,
    /// Finality certificate of the block.
    pub certificate: Certificate,
    /// Receipts of the transactions, in order.
    pub receipts: Vec<Receipt>,
    /// State changes. Shared, because readers use them until they are durable.
    pub write_set: Arc<WriteSet>,
    /// State root after the block.
    pub state_root: StateRoot,
}
