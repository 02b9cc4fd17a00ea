//! State overlay: the uncommitted changes of a block over a read-only state.

use std::collections::BTreeSet;

use pyralog_primitives::codec::{Canonical, encode_exact};
use pyralog_primitives::state::{AccountState, RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::{StateValue, WriteSet};
use pyralog_primitives::{Address, RulesVersion};

use crate::write_size::change_bytes;

/// Reader of the state after a fixed block. Repeated reads return the same value.
pub trait StateReader {
    /// Error when the state cannot be read. It is never a reason to reject a transaction:
    /// the operator must act.
    type Error: std::error::Error;

    /// Returns the value of a key.
    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, Self::Error>;

    /// Passes rows of a shared database to `visit`, until it breaks.
    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), Self::Error>;
}

impl<R: StateReader + ?Sized> StateReader for &R {
    type Error = R::Error;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, R::Error> {
        (**self).get(key)
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), R::Error> {
        (**self).scan_rows(range, visit)
    }
}

/// State error that prevents further execution.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateError<E> {
    /// The state cannot be read.
    #[error("cannot read the state: {0}")]
    Read(E),
    /// The state names rules that this release does not implement.
    #[error(
        "the chain follows version {0} of the rules, which this release lacks; install a newer one"
    )]
    UnknownRules(RulesVersion),
    /// A stored value cannot be decoded: the database is corrupt.
    #[error("the database is corrupt: invalid value at {key:?}")]
    Corrupt {
        /// Key of the value.
        key: StateKey,
    },
}

/// State changes over a base state, with a savepoint to roll back a transaction.
#[derive(Debug)]
pub(crate) struct Overlay<R> {
    base: R,
    writes: WriteSet,
    /// Size of the writes, now and at the savepoint.
    bytes: usize,
    savepoint_bytes: usize,
    /// Previous values of the writes since the savepoint, in order.
    undo_log: Vec<(StateKey, PreviousWrite)>,
}

/// Previous write of a key in the overlay.
#[derive(Debug)]
enum PreviousWrite {
    Nothing,
    Write(Option<StateValue>),
}

/// Net change of a key since a mark.
pub(crate) struct KeyChange<'a> {
    pub(crate) key: &'a StateKey,
    /// Present value.
    pub(crate) value: Option<&'a [u8]>,
    previous: &'a PreviousWrite,
}

impl<R: StateReader> Overlay<R> {
    pub(crate) fn new(below: R) -> Self {
        Self {
            base: below,
            writes: WriteSet::new(),
            bytes: 0,
            savepoint_bytes: 0,
            undo_log: Vec::new(),
        }
    }

    pub(crate) fn get(&self, key: &StateKey) -> Result<Option<StateValue>, StateError<R::Error>> {
        match self.writes.get(key) {
            Some(written) => Ok(written.cloned()),
            None => self.base.get(key).map_err(StateError::Read),
        }
    }

    pub(crate) fn scan_rows(
        &self,
        range: RowRange<'_>,
        visit: VisitRow<'_>,
    ) -> Result<(), StateError<R::Error>> {
        let scan_base = |visit: VisitRow<'_>| self.base.scan_rows(range, visit);
        self.writes
            .scan_rows_over(range, scan_base, visit)
            .map_err(StateError::Read)
    }

    /// Reads and decodes a value.
    pub(crate) fn read<T: Canonical>(
        &self,
        key: &StateKey,
    ) -> Result<Option<T>, StateError<R::Error>> {
        let Some(bytes) = self.get(key)? else {
            return Ok(None);
        };
        let value = T::decode(&bytes);
        let damaged = |_| StateError::Corrupt { key: key.clone() };
        value.map(Some).map_err(damaged)
    }

    /// Reads and decodes a value that must exist.
    pub(crate) fn require<T: Canonical>(&self, key: StateKey) -> Result<T, StateError<R::Error>> {
        self.read(&key)?.ok_or(StateError::Corrupt { key })
    }

    /// Reports whether the overlay has changed a key.
    pub(crate) fn is_written(&self, key: &StateKey) -> bool {
        self.writes.get(key).is_some()
    }

    pub(crate) fn account(&self, address: Address) -> Result<AccountState, StateError<R::Error>> {
        let account = self.read(&StateKey::Account { address })?;
        Ok(account.unwrap_or_default())
    }

    pub(crate) fn set(&mut self, key: StateKey, value: Option<StateValue>) {
        self.bytes += change_bytes(&key, value.as_ref());
        let before = match self.writes.replace(key.clone(), value) {
            Some(write) => {
                self.bytes -= change_bytes(&key, write.as_ref());
                PreviousWrite::Write(write)
            }
            None => PreviousWrite::Nothing,
        };
        self.undo_log.push((key, before));
    }

    pub(crate) fn put(&mut self, key: StateKey, value: &impl Canonical) {
        let value = StateValue::new(encode_exact(value));
        let value = value.expect("values of the state are within bounds");
        self.set(key, Some(value));
    }

    pub(crate) fn put_account(&mut self, address: Address, account: &AccountState) {
        // An account that was never funded takes no storage.
        if *account != AccountState::default() {
            self.put(StateKey::Account { address }, account);
        }
    }

    /// Sets a savepoint for [`Self::rollback`].
    pub(crate) fn set_savepoint(&mut self) {
        self.undo_log.clear();
        self.savepoint_bytes = self.bytes;
    }

    /// Returns a position in the writes since the savepoint.
    pub(crate) const fn mark(&self) -> usize {
        self.undo_log.len()
    }

    /// Iterates over the keys that were written since a mark.
    pub(crate) fn changes_since(&self, mark: usize) -> impl Iterator<Item = KeyChange<'_>> {
        let mut seen = BTreeSet::new();
        self.undo_log[mark..]
            .iter()
            .filter(move |&(key, _)| seen.insert(key))
            .map(|(key, previous)| KeyChange {
                key,
                value: self.writes.get(key).flatten().map(|value| &**value),
                previous,
            })
    }

    /// Returns the length of the value before a change; `None` if the key is new.
    pub(crate) fn bytes_before(
        &self,
        change: &KeyChange<'_>,
    ) -> Result<Option<usize>, StateError<R::Error>> {
        Ok(match change.previous {
            PreviousWrite::Write(value) => value.as_ref().map(|value| value.len()),
            PreviousWrite::Nothing => self
                .base
                .get(change.key)
                .map_err(StateError::Read)?
                .map(|value| value.len()),
        })
    }

    /// Rolls back all writes since the savepoint.
    pub(crate) fn rollback(&mut self) {
        while let Some((key, before)) = self.undo_log.pop() {
            match before {
                PreviousWrite::Write(value) => self.writes.set(key, value),
                PreviousWrite::Nothing => self.writes.unset(&key),
            }
        }
        self.bytes = self.savepoint_bytes;
    }

    /// Returns the total size of the writes.
    pub(crate) const fn write_bytes(&self) -> usize {
        self.bytes
    }

    pub(crate) fn into_writes(self) -> WriteSet {
        self.writes
    }
}
