//! Uncommitted changes of a transaction, and the temporary objects of its session, which survive the
//! commit.

mod steps;
mod temporary;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_parser::ast::{LockStrength, TableLockMode};
use pyralog_primitives::codec::Bytes;
use pyralog_primitives::{Hash, LeafIndex};
use pyralog_records::{Schema, SchemaHash};
use pyralog_types::command::{
    Condition, ErasedContent, IndexWrite, KEY_BYTES_MAX, Key, NewRow, TableId, Write,
};
use pyralog_types::storage::{Direction, KeyRange, Storage, StorageError};
use pyralog_types::{MemoryPool, PoolShare, SqlError, SqlState, prefix_end};

pub(crate) use self::steps::ChangedRow;
use self::steps::LoggedDefinition;
pub(crate) use self::temporary::OnCommit;
use self::temporary::{FIRST_OBJECT, is_temporary, permanent};
use super::check::Check;
use super::deferred::ConstraintModes;
use super::merged::MergedStorage;
use super::read_set::ReadSet;
use crate::catalog::{Catalog, Deferral, Name, ObjectId, Table};
use crate::lock::TableLock;

/// Memory for a change besides its bytes.
const CHANGE_BYTES: usize = 128;

/// Database that a transaction writes. The schemas of its records name it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    /// Id of the cluster, or genesis hash of the network.
    pub cluster: Hash,
    /// Name of the database.
    pub database: Name,
}

/// Uncommitted changes of a transaction: rows, index entries and definitions.
///
/// A clone copies no content. A session can keep one for a cursor, which must not see later
/// changes.
#[derive(Clone, Debug)]
pub struct WriteSet {
    origin: Origin,
    bytes: usize,
    bytes_max: usize,
    share: Option<PoolShare>,
    rows: BTreeMap<Arc<[u8]>, RowChange>,
    entries: BTreeMap<Arc<[u8]>, EntryChange>,
    /// Schemas that the partition may not know.
    schemas: BTreeMap<SchemaHash, Arc<Schema>>,
    deferred: Vec<Check>,
    constraint_modes: ConstraintModes,
    catalog: Option<Arc<Catalog>>,
    undo_log: Vec<Undo>,
    locks: BTreeMap<Arc<[u8]>, RowLock>,
    table_locks: BTreeSet<TableLock>,
    on_commit: BTreeMap<ObjectId, OnCommit>,
    next_temporary_id: ObjectId,
    /// Definitions of the transaction, in a shared database.
    definitions: Vec<Arc<LoggedDefinition>>,
    /// Number of hidden keys that the running definition has taken, in a shared database.
    pub(crate) hidden_key_count: Option<i64>,
}

/// Changes with their keys.
pub(super) type Changes<'a, T> = Box<dyn Iterator<Item = (&'a [u8], &'a T)> + 'a>;

/// Change of a row.
#[derive(Clone, Debug)]
pub(super) struct RowChange {
    /// Version in the snapshot; `None` if there was no row.
    pub(super) expected: Option<LeafIndex>,
    pub(super) schema: SchemaHash,
    pub(super) values: Arc<[u8]>,
    pub(super) is_deletion: bool,
    /// Content of all versions before the transaction that is erased.
    pub(super) erased: ErasedContent,
    pub(super) conditions: Arc<[RowCondition]>,
}

/// Change of an index entry.
#[derive(Clone, Debug)]
pub(super) struct EntryChange {
    /// Row in the snapshot; `None` if there was no entry.
    pub(super) expected: Option<Arc<[u8]>>,
    /// Rows from now on. There are several only until a deferred constraint is checked.
    pub(super) rows: Vec<Arc<[u8]>>,
}

/// Condition that follows from the change of a row. It goes when the change is undone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum RowCondition {
    /// The row refers to this row or index entry, by a foreign key of its table.
    Exists {
        parent: Arc<[u8]>,
        table: ObjectId,
        constraint: ObjectId,
    },
    /// Nothing refers to this former row or index entry, unless it exists again. Index entries of
    /// references begin with the prefix.
    Unreferenced {
        parent: Arc<[u8]>,
        prefix: Arc<[u8]>,
    },
}

/// State before a change. It is boxed, because most rows change only once.
#[derive(Clone, Debug)]
enum Undo {
    Row(Arc<[u8]>, Option<Box<RowChange>>),
    Entry(Arc<[u8]>, Option<Box<EntryChange>>),
    Schema(SchemaHash),
    Catalog(Option<Arc<Catalog>>),
    /// A check was added.
    Deferral,
    /// The checks were taken.
    Deferred(Vec<Check>),
    ConstraintModes(ConstraintModes),
    OnCommit(ObjectId, Option<OnCommit>),
    /// A definition was logged.
    Definition,
}

/// Point in a transaction to which it can return.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Savepoint(usize);

impl Savepoint {
    /// Start of the transaction.
    const START: Self = Self(0);
}

/// Row or index entry that a session must lock before the result of a statement counts, also if the
/// result is the violation of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowLock {
    /// Strength.
    pub strength: LockStrength,
    /// Purpose.
    pub purpose: LockPurpose,
    /// State in the snapshot. If a newer one has another, the statement must be repeated.
    pub state: LockState,
}

/// Purpose of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub enum LockPurpose {
    /// Wait until no other transaction changes the row, because its key prevents a new row. The
    /// transaction needs no lock for longer.
    Await,
    /// Prevent that others change the row.
    Protect,
    /// Change the row.
    Change,
}

/// State of a locked row or index entry in the snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LockState {
    /// The row has this version, or does not exist.
    Row(Option<LeafIndex>),
    /// The index entry leads to this row, or does not exist.
    Entry(Option<Vec<u8>>),
    /// The row or index entry exists, in any version: something refers to it.
    Exists,
}

/// Parts of a [`Command`](pyralog_types::command::Command), sorted and valid.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CommandParts {
    /// Schemas that the partition does not know yet. Each needs a row in the table of schemas,
    /// before the other writes.
    pub schemas: Vec<Schema>,
    /// Changed rows.
    pub writes: Vec<Write>,
    /// Changed index entries.
    pub index_writes: Vec<IndexWrite>,
    /// Conditions.
    pub conditions: Vec<Condition>,
}

impl RowChange {
    fn bytes(&self) -> usize {
        self.values.len() + self.conditions.len() * CHANGE_BYTES + CHANGE_BYTES
    }
}

impl EntryChange {
    fn bytes(&self) -> usize {
        self.rows.iter().map(|row| row.len()).sum::<usize>() + CHANGE_BYTES
    }
}

impl WriteSet {
    /// Creates an empty write set. `bytes_max` limits its memory.
    pub fn new(origin: Origin, bytes_max: usize) -> Self {
        Self {
            origin,
            bytes: 0,
            bytes_max,
            share: None,
            rows: BTreeMap::new(),
            entries: BTreeMap::new(),
            schemas: BTreeMap::new(),
            deferred: Vec::new(),
            constraint_modes: ConstraintModes::default(),
            catalog: None,
            undo_log: Vec::new(),
            locks: BTreeMap::new(),
            table_locks: BTreeSet::new(),
            on_commit: BTreeMap::new(),
            next_temporary_id: FIRST_OBJECT,
            definitions: Vec::new(),
            hidden_key_count: None,
        }
    }

    /// Takes the memory of the changes from a pool.
    #[must_use]
    pub fn with_pool(self, pool: &MemoryPool) -> Self {
        let share = Some(pool.share());
        Self { share, ..self }
    }

    /// Returns the database that the transaction writes.
    pub fn origin(&self) -> &Origin {
        &self.origin
    }

    /// Returns the memory that the changes take.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Reports whether the transaction has changed nothing that others can see.
    pub fn is_empty(&self) -> bool {
        let mut rows = permanent(&self.rows);
        let mut entries = permanent(&self.entries);
        rows.next().is_none() && entries.next().is_none() && self.schemas.is_empty()
    }

    /// Reports whether the transaction has changed a definition that others can see.
    pub fn has_definitions(&self) -> bool {
        let prefix = TableId::DEFINITIONS.get().to_be_bytes();
        let mut rows = self
            .rows
            .range::<[u8], _>((Bound::Included(&prefix[..]), Bound::Unbounded));
        rows.next().is_some_and(|(key, _)| key.starts_with(&prefix))
    }

    /// Drops the catalogues that were replaced since a savepoint. No rollback may end at it, or after it.
    pub fn drop_catalogs_since(&mut self, savepoint: Savepoint) {
        for undo in &mut self.undo_log[savepoint.0..] {
            if let Undo::Catalog(previous) = undo {
                *previous = None;
            }
        }
    }

    /// Reports whether the transaction sees rows that others do not.
    pub fn has_own_rows(&self) -> bool {
        !self.rows.is_empty() || !self.entries.is_empty()
    }

    /// Reports whether constraints must be checked at the commit.
    pub fn has_deferred_checks(&self) -> bool {
        !self.deferred.is_empty()
    }

    /// Returns the storage in which the transaction sees its own changes.
    pub fn over<'a>(&'a self, base: &'a dyn Storage) -> MergedStorage<'a> {
        MergedStorage::new(self, base)
    }

    /// Returns the catalogue with the changes of the transaction; `None` if it has made none. Later
    /// statements must use it.
    pub fn catalog(&self) -> Option<&Arc<Catalog>> {
        self.catalog.as_ref()
    }

    /// Returns what the last statement wrote or must lock, by key. A session locks this, compares
    /// the [states](RowLock::state) with a new snapshot, and repeats the statement after a
    /// [rollback](Self::rollback_to) if one differs.
    pub fn locks(&self) -> &BTreeMap<Arc<[u8]>, RowLock> {
        &self.locks
    }

    /// Returns the locks of relations that the last statement needs. The mode `Share` means that it depends on all
    /// rows, so it needs a snapshot that was taken while the lock was held.
    pub fn table_locks(&self) -> &BTreeSet<TableLock> {
        &self.table_locks
    }

    /// Reports whether a row has changed since an earlier clone; `None` stands for one without rows.
    pub fn has_changed_row(&self, key: &[u8], earlier: Option<&Self>) -> bool {
        let before = earlier.and_then(|earlier| earlier.rows.get(key));
        self.rows.get(key).is_some_and(|now| {
            before.is_none_or(|before| !Arc::ptr_eq(&before.values, &now.values))
        })
    }

    /// Returns the current point of the transaction.
    pub fn savepoint(&self) -> Savepoint {
        Savepoint(self.undo_log.len())
    }

    /// Undoes all changes after a savepoint.
    pub fn rollback_to(&mut self, savepoint: Savepoint) {
        while self.undo_log.len() > savepoint.0 {
            match self.undo_log.pop() {
                Some(Undo::Row(key, previous)) => {
                    self.bytes -= undo_bytes(previous.as_deref().map(RowChange::bytes));
                    self.replace_row(&key, previous.map(|previous| *previous));
                }
                Some(Undo::Entry(key, previous)) => {
                    self.bytes -= undo_bytes(previous.as_deref().map(EntryChange::bytes));
                    self.replace_entry(&key, previous.map(|previous| *previous));
                }
                Some(Undo::Schema(hash)) => {
                    self.schemas.remove(&hash);
                }
                Some(Undo::Catalog(previous)) => self.catalog = previous,
                Some(Undo::Definition) => drop(self.definitions.pop()),
                Some(Undo::Deferral) => {
                    self.deferred.pop();
                }
                Some(Undo::Deferred(previous)) => self.deferred = previous,
                Some(Undo::ConstraintModes(previous)) => self.constraint_modes = previous,
                Some(Undo::OnCommit(table, previous)) => {
                    match previous {
                        Some(action) => self.on_commit.insert(table, action),
                        None => self.on_commit.remove(&table),
                    };
                }
                None => {}
            }
        }
    }

    fn replace_row(&mut self, key: &Arc<[u8]>, change: Option<RowChange>) -> Option<RowChange> {
        self.bytes += change
            .as_ref()
            .map_or(0, |change| key.len() + change.bytes());
        let previous = match change {
            Some(change) => self.rows.insert(Arc::clone(key), change),
            None => self.rows.remove(key),
        };
        self.bytes -= previous
            .as_ref()
            .map_or(0, |change| key.len() + change.bytes());
        previous
    }

    fn replace_entry(
        &mut self,
        key: &Arc<[u8]>,
        change: Option<EntryChange>,
    ) -> Option<EntryChange> {
        self.bytes += change
            .as_ref()
            .map_or(0, |change| key.len() + change.bytes());
        let previous = match change {
            Some(change) => self.entries.insert(Arc::clone(key), change),
            None => self.entries.remove(key),
        };
        self.bytes -= previous
            .as_ref()
            .map_or(0, |change| key.len() + change.bytes());
        previous
    }

    fn check_size(&mut self) -> Result<(), SqlError> {
        if let Some(share) = &mut self.share {
            share.resize(self.bytes)?;
        }
        if self.bytes > self.bytes_max {
            let message = format!(
                "the changes of a transaction exceed the limit of {} bytes",
                self.bytes_max
            );
            let hint = "Divide the transaction into smaller ones.";
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message).with_hint(hint));
        }
        Ok(())
    }

    /// Changes a row. The expected version is that of the first change. `Unreferenced` conditions of
    /// earlier changes remain, because the row no longer has those values.
    pub(super) fn set_row(
        &mut self,
        key: &Arc<[u8]>,
        mut change: RowChange,
    ) -> Result<(), SqlError> {
        let previous = match self.rows.entry(Arc::clone(key)) {
            Entry::Occupied(mut known) => {
                let first = known.get();
                change.expected = first.expected;
                change.erased = change.erased.union(&first.erased);
                let earlier = first.conditions.iter().filter(|condition| {
                    let is_former = matches!(condition, RowCondition::Unreferenced { .. });
                    is_former && !change.conditions.contains(condition)
                });
                let earlier: Vec<_> = earlier.cloned().collect();
                if !earlier.is_empty() {
                    let conditions = change.conditions.iter().cloned();
                    change.conditions = conditions.chain(earlier).collect();
                }
                self.bytes += change.bytes();
                let previous = known.insert(change);
                self.bytes -= previous.bytes();
                Some(previous)
            }
            Entry::Vacant(new) => {
                self.bytes += key.len() + change.bytes();
                new.insert(change);
                None
            }
        };
        self.bytes += undo_bytes(previous.as_ref().map(RowChange::bytes));
        let undo = Undo::Row(Arc::clone(key), previous.map(Box::new));
        self.undo_log.push(undo);
        self.check_size()
    }

    /// Changes a row of the catalogue.
    pub(crate) fn set_system_row(
        &mut self,
        key: &Arc<[u8]>,
        expected: Option<LeafIndex>,
        schema: SchemaHash,
        values: Vec<u8>,
        is_deletion: bool,
    ) -> Result<(), SqlError> {
        let change = RowChange {
            expected,
            schema,
            values: values.into(),
            is_deletion,
            erased: ErasedContent::Nothing,
            conditions: Arc::new([]),
        };
        self.set_row(key, change)
    }

    /// Changes an index entry. The expected row counts only for the first change.
    pub(super) fn set_entry(
        &mut self,
        key: &Arc<[u8]>,
        mut change: EntryChange,
    ) -> Result<(), SqlError> {
        let previous = match self.entries.entry(Arc::clone(key)) {
            Entry::Occupied(mut known) => {
                change.expected.clone_from(&known.get().expected);
                self.bytes += change.bytes();
                let previous = known.insert(change);
                self.bytes -= previous.bytes();
                Some(previous)
            }
            Entry::Vacant(new) => {
                self.bytes += key.len() + change.bytes();
                new.insert(change);
                None
            }
        };
        self.bytes += undo_bytes(previous.as_ref().map(EntryChange::bytes));
        let undo = Undo::Entry(Arc::clone(key), previous.map(Box::new));
        self.undo_log.push(undo);
        self.check_size()
    }

    pub(super) fn row_change(&self, key: &[u8]) -> Option<&RowChange> {
        self.rows.get(key)
    }

    pub(super) fn entry_change(&self, key: &[u8]) -> Option<&EntryChange> {
        self.entries.get(key)
    }

    pub(super) fn row_changes(&self, range: &KeyRange) -> Changes<'_, RowChange> {
        changes_in(&self.rows, range)
    }

    /// Returns the keys and values of the rows that the transaction has written in a range.
    pub(crate) fn written_rows(&self, range: &KeyRange) -> impl Iterator<Item = (&[u8], &[u8])> {
        let changes = self.row_changes(range);
        let written = changes.filter(|(_, change)| !change.is_deletion);
        written.map(|(key, change)| (key, &*change.values))
    }

    pub(super) fn entry_changes(&self, range: &KeyRange) -> Changes<'_, EntryChange> {
        changes_in(&self.entries, range)
    }

    /// Reports whether a constraint is checked at the commit.
    pub(super) fn is_deferred(&self, constraint: ObjectId, deferral: Deferral) -> bool {
        self.constraint_modes.is_deferred(constraint, deferral)
    }

    pub(super) fn constraint_modes(&self) -> &ConstraintModes {
        &self.constraint_modes
    }

    pub(super) fn set_constraint_modes(&mut self, modes: ConstraintModes) {
        let previous = std::mem::replace(&mut self.constraint_modes, modes);
        self.undo_log.push(Undo::ConstraintModes(previous));
    }

    /// Adds a check for the commit.
    pub(super) fn defer(&mut self, check: Check) {
        self.deferred.push(check);
        self.undo_log.push(Undo::Deferral);
    }

    /// Returns an error if the change of a table still needs checks at the commit.
    pub(crate) fn check_idle(&self, table: &Table, command: &str) -> Result<(), SqlError> {
        if !self.deferred.iter().any(|check| check.changed == table.id) {
            return Ok(());
        }
        let message = format!(
            "cannot {command} \"{}\" because it has pending trigger events",
            table.name
        );
        Err(SqlError::new(SqlState::OBJECT_IN_USE, message))
    }

    /// Takes all checks for the commit.
    pub(super) fn take_deferred(&mut self) -> Vec<Check> {
        let checks = std::mem::take(&mut self.deferred);
        self.undo_log.push(Undo::Deferred(checks.clone()));
        checks
    }

    /// Adds a schema that the partition may not know.
    pub(crate) fn add_schema(&mut self, schema: Schema) -> SchemaHash {
        let hash = schema.hash();
        if let Entry::Vacant(entry) = self.schemas.entry(hash) {
            entry.insert(Arc::new(schema));
            self.undo_log.push(Undo::Schema(hash));
        }
        hash
    }

    pub(crate) fn set_catalog(&mut self, catalog: Catalog) {
        let previous = self.catalog.replace(Arc::new(catalog));
        self.undo_log.push(Undo::Catalog(previous));
    }

    /// Forgets the locks of the statement before.
    pub(crate) fn begin_statement(&mut self) {
        self.locks.clear();
        self.table_locks.clear();
    }

    /// Requires the lock of a relation.
    pub(crate) fn require_table_lock(&mut self, relation: ObjectId, mode: TableLockMode) {
        self.table_locks.extend(TableLock::new(relation, mode));
    }

    /// Requires a lock. The first state and the strongest mode count. Temporary objects need none.
    pub(crate) fn require_lock(&mut self, key: Arc<[u8]>, lock: RowLock) {
        if is_temporary(&key) {
            return;
        }
        let known = self.locks.entry(key).or_insert_with(|| lock.clone());
        known.strength = known.strength.max(lock.strength);
        known.purpose = known.purpose.max(lock.purpose);
        if known.state == LockState::Exists {
            known.state = lock.state;
        }
    }

    /// Reports whether rows in a newer snapshot refer to former values of a changed row.
    pub fn is_referenced(&self, row: &[u8], latest: &dyn Storage) -> Result<bool, StorageError> {
        let conditions = self.rows.get(row).map(|change| &*change.conditions);
        let latest = self.over(latest);
        let mut is_found = false;
        for condition in conditions.unwrap_or_default() {
            let RowCondition::Unreferenced { parent, prefix } = condition else {
                continue;
            };
            if self.has_put(parent) {
                continue;
            }
            let range = KeyRange {
                start: prefix.to_vec(),
                end: prefix_end(prefix).unwrap_or_default(),
                direction: Direction::Forward,
            };
            latest.scan_entries(&range, &mut |_, _| {
                is_found = true;
                ControlFlow::Break(())
            })?;
        }
        Ok(is_found)
    }

    /// Converts the changes into the parts of a command, without those of temporary objects.
    ///
    /// Check deferred constraints first.
    pub fn to_parts(&self) -> Result<CommandParts, SqlError> {
        let mut parts = CommandParts {
            // The session adds a write for each schema.
            writes: Vec::with_capacity(permanent(&self.rows).count() + self.schemas.len()),
            index_writes: Vec::with_capacity(permanent(&self.entries).count()),
            ..CommandParts::default()
        };
        let mut conditions = BTreeMap::new();
        for (key, change) in permanent(&self.rows) {
            let is_created_and_deleted = change.is_deletion && change.expected.is_none();
            if is_created_and_deleted && change.erased == ErasedContent::Nothing {
                continue;
            }
            for condition in change.conditions.iter() {
                if let Some(condition) = self.to_condition(condition)? {
                    conditions.insert(condition_order(&condition), condition);
                }
            }
            parts.writes.push(Write {
                key: to_key(key)?,
                expected_version: change.expected,
                row: NewRow {
                    schema: change.schema,
                    values: Bytes::new(change.values.to_vec()).map_err(|_| too_large())?,
                },
                is_deletion: change.is_deletion,
                erased: change.erased.clone(),
            });
        }
        for (key, change) in permanent(&self.entries) {
            if change.rows.len() > 1 {
                let message = "a unique index entry leads to several rows";
                return Err(SqlError::new(SqlState::INTERNAL, message));
            }
            let row = change.rows.first();
            if row != change.expected.as_ref() {
                parts.index_writes.push(IndexWrite {
                    key: to_key(key)?,
                    expected_row: change.expected.as_deref().map(to_key).transpose()?,
                    row: row.map(|row| to_key(row)).transpose()?,
                });
            }
        }
        for condition in conditions.into_values() {
            let is_included = match (&condition, parts.conditions.last()) {
                (Condition::NoneWithPrefix(prefix), Some(Condition::NoneWithPrefix(last))) => {
                    prefix.starts_with(last)
                }
                _ => false,
            };
            if !is_included {
                parts.conditions.push(condition);
            }
        }
        let schemas = self.schemas.values();
        parts.schemas = schemas.map(|schema| Schema::clone(schema)).collect();
        Ok(parts)
    }

    fn to_condition(&self, condition: &RowCondition) -> Result<Option<Condition>, SqlError> {
        Ok(match condition {
            RowCondition::Exists {
                parent,
                table,
                constraint,
            } if self.has_put(parent) || self.has_dropped(*table, *constraint) => None,
            RowCondition::Exists { parent, .. } => Some(Condition::Exists(to_key(parent)?)),
            RowCondition::Unreferenced { parent, .. } if self.has_put(parent) => None,
            RowCondition::Unreferenced { prefix, .. } => {
                Some(Condition::NoneWithPrefix(to_key(prefix)?))
            }
        })
    }

    /// Reports whether the transaction has dropped a constraint.
    fn has_dropped(&self, table: ObjectId, constraint: ObjectId) -> bool {
        self.catalog.as_ref().is_some_and(|catalog| {
            catalog
                .table(table)
                .is_none_or(|table| table.constraints.iter().all(|own| own.id != constraint))
        })
    }

    /// Reports whether the transaction writes this row or index entry.
    fn has_put(&self, key: &[u8]) -> bool {
        let entry = self.entries.get(key);
        self.rows.get(key).is_some_and(|row| !row.is_deletion)
            || entry.is_some_and(|entry| !entry.rows.is_empty())
    }
}

impl CommandParts {
    /// Adds the conditions of a serializable transaction.
    pub fn require_unchanged(&mut self, reads: ReadSet) {
        self.conditions.extend(reads.into_conditions());
        self.conditions.sort_by_cached_key(condition_order);
    }

    /// Returns the tables whose rows change.
    pub fn tables(&self) -> BTreeSet<ObjectId> {
        let tables = self.writes.iter().map(|write| write.key.table());
        let tables = tables.filter(|table| *table >= TableId::FIRST_USER);
        tables.map(|table| ObjectId::new(table.get())).collect()
    }
}

/// Returns the memory for undoing a change, from that of the state before.
fn undo_bytes(previous: Option<usize>) -> usize {
    previous.unwrap_or(0) + CHANGE_BYTES
}

/// Returns the changes in a range, in its order.
fn changes_in<'a, T>(map: &'a BTreeMap<Arc<[u8]>, T>, range: &KeyRange) -> Changes<'a, T> {
    if range.start >= range.end {
        return Box::new(std::iter::empty());
    }
    let bounds = (
        Bound::Included(range.start.as_slice()),
        Bound::Excluded(range.end.as_slice()),
    );
    let changes = map.range::<[u8], _>(bounds);
    let changes = changes.map(|(key, change)| (&**key, change));
    match range.direction {
        Direction::Forward => Box::new(changes),
        Direction::Backward => Box::new(changes.rev()),
    }
}

fn too_large() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT, "a row is too large")
}

fn to_key(bytes: &[u8]) -> Result<Key, SqlError> {
    Key::new(bytes.to_vec()).map_err(|_| {
        let message = format!(
            "index row size {} exceeds the maximum of {KEY_BYTES_MAX}",
            bytes.len()
        );
        SqlError::new(SqlState::PROGRAM_LIMIT, message)
    })
}

/// Returns what the conditions of a command are sorted by.
fn condition_order(condition: &Condition) -> (Key, u8) {
    match condition {
        Condition::Unchanged { start, .. } => (start.clone(), 0),
        Condition::Exists(key) => (key.clone(), 1),
        Condition::NoneWithPrefix(key) => (key.clone(), 2),
    }
}

impl LockState {
    /// Reports whether there was no row or index entry.
    pub fn is_absent(&self) -> bool {
        matches!(self, Self::Row(None) | Self::Entry(None))
    }

    /// Reports whether a newer snapshot has the same state.
    pub fn holds(&self, key: &[u8], storage: &dyn Storage) -> Result<bool, StorageError> {
        let is_row = key.get(4..8) == Some(&[0; 4]);
        if is_row {
            let mut found = None;
            storage.get_row(key, &mut |row| found = Some(row.version))?;
            return Ok(match self {
                Self::Row(version) => {
                    found.flatten() == *version && found.is_some() == version.is_some()
                }
                _ => found.is_some(),
            });
        }
        let found = find_entry(key, storage)?;
        Ok(match self {
            Self::Entry(row) => found == *row,
            _ => found.is_some(),
        })
    }
}

/// Returns the row that an index entry leads to.
pub(super) fn find_entry(
    key: &[u8],
    storage: &dyn Storage,
) -> Result<Option<Vec<u8>>, StorageError> {
    let mut found = None;
    storage.get_entry(key, &mut |row| found = Some(row.to_vec()))?;
    Ok(found)
}
