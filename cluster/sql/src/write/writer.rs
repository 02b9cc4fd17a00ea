//! Changes of single rows, with their index entries and conditions.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use pyralog_parser::ast::LockStrength;
use pyralog_primitives::LeafIndex;
use pyralog_types::command::{ErasedContent, KEY_PREFIX_BYTES};
use pyralog_types::{Datum, SqlError};

use super::check::{Check, CheckKind};
use super::merged::MergedStorage;
use super::row::{encode_deletion, encode_row};
use super::rules::{DefaultRule, Referred, TableRules, find_table};
use super::write_set::{
    EntryChange, LockPurpose, LockState, RowChange, RowCondition, RowLock, WriteSet, find_entry,
};
use crate::catalog::{Deferral, ObjectId, RowKey, index_entry_key, row_key};
use crate::expression::Expression;
use crate::query::Run;
use crate::session::Environment;
use crate::sql_type::SqlType;
use crate::stack::with_depth;

/// Execution of a statement that writes.
pub(crate) struct Writer<'a> {
    /// The storage is the snapshot without the changes of the transaction.
    pub(crate) environment: &'a Environment<'a>,
    pub(crate) writes: &'a mut WriteSet,
    pub(crate) run: &'a Run,
    /// Content of earlier versions that the statement erases: everything only for deleted rows.
    pub(super) erased: ErasedContent,
    /// Set while all entries that are added belong to new indexes: these are empty in the snapshot, and
    /// nobody else writes them.
    pub(super) fills_new_indexes: bool,
    rules: BTreeMap<ObjectId, Arc<TableRules>>,
    pub(super) checks: VecDeque<Check>,
    /// Rows that the statement has changed. It changes none twice.
    pub(super) changed: BTreeSet<Arc<[u8]>>,
}

/// Row that a statement has found.
#[derive(Clone, Debug)]
pub(crate) struct FoundRow {
    pub(crate) key: Arc<[u8]>,
    /// Version in the snapshot; `None` if the transaction has changed the row.
    pub(crate) version: Option<LeafIndex>,
    pub(crate) values: Vec<Datum>,
}

/// Index entry of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Entry {
    /// Position of the index, then those of the references.
    slot: usize,
    key: Arc<[u8]>,
    /// Set if only one row may have the key.
    is_exclusive: bool,
}

impl<'a> Writer<'a> {
    pub(crate) fn new(
        environment: &'a Environment<'a>,
        writes: &'a mut WriteSet,
        run: &'a Run,
    ) -> Self {
        Self {
            environment,
            writes,
            run,
            erased: ErasedContent::Nothing,
            fills_new_indexes: false,
            rules: BTreeMap::new(),
            checks: VecDeque::new(),
            changed: BTreeSet::new(),
        }
    }

    /// Returns the rows as the transaction sees them now.
    pub(crate) fn storage(&self) -> MergedStorage<'_> {
        self.writes.over(self.environment.storage)
    }

    /// Returns the rules of a table.
    pub(crate) fn rules(&mut self, table: ObjectId) -> Result<Arc<TableRules>, SqlError> {
        if let Some(rules) = self.rules.get(&table) {
            return Ok(Arc::clone(rules));
        }
        let found = find_table(table, self.environment)?;
        let rules = Arc::new(TableRules::new(found, self.environment)?);
        self.rules.insert(table, Arc::clone(&rules));
        Ok(rules)
    }

    /// Uses rules that were prepared before.
    pub(crate) fn add_rules(&mut self, rules: &Arc<TableRules>) {
        self.rules.insert(rules.table.id, Arc::clone(rules));
    }

    /// Evaluates an expression of the catalogue.
    pub(crate) fn evaluate(
        &self,
        rules: &TableRules,
        expression: &Expression,
        row: &[Datum],
    ) -> Result<Datum, SqlError> {
        let environment = Environment {
            search_path: &rules.search_path,
            ..*self.environment
        };
        let evaluator = self.run.evaluator(&environment, &[]);
        with_depth(rules.depth, || evaluator.evaluate(expression, row))
    }

    /// Returns the default of a column.
    pub(crate) fn default_value(
        &self,
        rules: &TableRules,
        column: usize,
    ) -> Result<Datum, SqlError> {
        match &rules.defaults[column] {
            DefaultRule::Null => Ok(Datum::Null),
            DefaultRule::Expression(expression) => self.evaluate(rules, expression, &[]),
            DefaultRule::Sequence(sequence) => {
                let number = self.environment.session.next_sequence_value(*sequence)?;
                let target = SqlType::from(&rules.table.columns[column].column_type);
                crate::expression::convert_value(
                    &Datum::Int8(number),
                    &SqlType::Int8,
                    &target,
                    self.environment,
                )
            }
        }
    }

    /// Computes the generated columns of a row, and checks `NOT NULL` and `CHECK`.
    pub(crate) fn complete_row(
        &self,
        rules: &TableRules,
        row: &mut [Datum],
    ) -> Result<(), SqlError> {
        self.run.charge_row(self.environment)?;
        // A wide row takes long, even if the statement names one column.
        if self.run.budget.advance(row.len()) {
            self.environment.session.check_canceled()?;
        }
        for (column, expression) in &rules.generated {
            row[*column] = self.evaluate(rules, expression, row)?;
        }
        for (position, column) in rules.table.visible_columns() {
            // The chain checks private columns, which are NULL for other members.
            let is_private = || {
                self.environment
                    .catalog
                    .is_private(rules.table.id, position)
            };
            if !column.is_nullable && row[position.to_index()].is_null() && !is_private() {
                return Err(rules.not_null_error(&column.name, row, self.environment)?);
            }
        }
        for (name, condition) in &rules.checks {
            if self.evaluate(rules, condition, row)? == Datum::Bool(false) {
                return Err(rules.check_error(name, row, self.environment)?);
            }
        }
        Ok(())
    }

    fn entries(
        &self,
        rules: &TableRules,
        row: &[Datum],
        row_key: &[u8],
    ) -> Result<Vec<Entry>, SqlError> {
        let mut entries = Vec::with_capacity(rules.indexes.len() + rules.references.len());
        for slot in 0..rules.indexes.len() {
            if let Some(values) = self.index_values(rules, slot, row)? {
                let index = &rules.indexes[slot].index;
                let has_null = values.iter().any(Datum::is_null);
                let key = index_entry_key(&rules.table, index, &values, row_key);
                entries.push(Entry {
                    slot,
                    key: key.into(),
                    is_exclusive: index.is_unique && !(has_null && index.has_distinct_nulls),
                });
            }
        }
        for (position, reference) in rules.references.iter().enumerate() {
            if let Referred::Values(values) = reference.referred(row, self.environment) {
                let mut key = reference.entry_prefix(rules.table.id, &values);
                key.extend_from_slice(&row_key[KEY_PREFIX_BYTES..]);
                entries.push(Entry {
                    slot: rules.indexes.len() + position,
                    key: key.into(),
                    is_exclusive: false,
                });
            }
        }
        Ok(entries)
    }

    /// Returns the values of a row in an index; `None` if it has no entry.
    pub(super) fn index_values(
        &self,
        rules: &TableRules,
        slot: usize,
        row: &[Datum],
    ) -> Result<Option<Vec<Datum>>, SqlError> {
        let index = &rules.indexes[slot];
        if let Some(predicate) = &index.predicate
            && self.evaluate(rules, predicate, row)? != Datum::Bool(true)
        {
            return Ok(None);
        }
        let terms = index.terms.iter();
        let values = terms.map(|term| match term {
            Expression::Column(column) => Ok(row[*column].clone()),
            term => self.evaluate(rules, term, row),
        });
        values.collect::<Result<_, _>>().map(Some)
    }

    /// Returns the rows that an exclusive entry leads to, and that in the snapshot.
    fn entry_rows(&self, key: &[u8]) -> Result<EntryChange, SqlError> {
        if let Some(change) = self.writes.entry_change(key) {
            return Ok(change.clone());
        }
        let expected = if self.fills_new_indexes {
            None
        } else {
            find_entry(key, self.environment.storage)?.map(Arc::from)
        };
        let rows = expected.iter().cloned().collect();
        Ok(EntryChange { expected, rows })
    }

    fn remove_entry(&mut self, entry: &Entry, row: &Arc<[u8]>) -> Result<(), SqlError> {
        let mut change = match self.writes.entry_change(&entry.key) {
            Some(change) => change.clone(),
            None => EntryChange {
                expected: Some(Arc::clone(row)),
                rows: vec![Arc::clone(row)],
            },
        };
        change.rows.retain(|other| other != row);
        self.writes.set_entry(&entry.key, change)
    }

    fn add_entry(
        &mut self,
        rules: &Arc<TableRules>,
        entry: &Entry,
        row_key: &Arc<[u8]>,
        row: &[Datum],
    ) -> Result<(), SqlError> {
        if !entry.is_exclusive {
            let change = EntryChange {
                expected: None,
                rows: vec![Arc::clone(row_key)],
            };
            return self.writes.set_entry(&entry.key, change);
        }
        let mut change = self.entry_rows(&entry.key)?;
        if !self.fills_new_indexes {
            let state = LockState::Entry(change.expected.as_deref().map(<[u8]>::to_vec));
            self.lock(&entry.key, LockStrength::Update, state);
        }
        if !change.rows.is_empty() {
            self.await_changes(&change.rows, &LockState::Exists);
            let index = &rules.indexes[entry.slot];
            let constraint = index
                .constraint
                .filter(|_| index.deferral != Deferral::NotDeferrable);
            let values = self
                .index_values(rules, entry.slot, row)?
                .unwrap_or_default();
            let Some(constraint) = constraint else {
                return Err(rules.duplicate_entry_error(index, &values, self.environment)?);
            };
            self.add_check(Check {
                table: rules.table.id,
                constraint,
                changed: rules.table.id,
                kind: CheckKind::Unique {
                    entry: Arc::clone(&entry.key),
                    values: values.into(),
                },
            })?;
        }
        change.rows.reserve_exact(1);
        change.rows.push(Arc::clone(row_key));
        self.writes.set_entry(&entry.key, change)
    }

    /// Replaces the entries of a row that keeps its key. Each values belong to their rules.
    pub(super) fn replace_entries(
        &mut self,
        old: (&TableRules, &[Datum]),
        new: (&Arc<TableRules>, &[Datum]),
        key: &Arc<[u8]>,
    ) -> Result<(), SqlError> {
        let old_entries = self.entries(old.0, old.1, key)?;
        let new_entries = self.entries(new.0, new.1, key)?;
        let is_in =
            |entries: &[Entry], entry: &Entry| entries.iter().any(|other| other.key == entry.key);
        for entry in old_entries
            .iter()
            .filter(|entry| !is_in(&new_entries, entry))
        {
            self.remove_entry(entry, key)?;
        }
        for entry in new_entries
            .iter()
            .filter(|entry| !is_in(&old_entries, entry))
        {
            self.add_entry(new.0, entry, key, new.1)?;
        }
        Ok(())
    }

    /// Removes a row that [`Self::restore_row`] writes again.
    pub(super) fn remove_row(
        &mut self,
        rules: &Arc<TableRules>,
        row: &FoundRow,
    ) -> Result<(), SqlError> {
        for entry in self.entries(rules, &row.values, &row.key)? {
            self.remove_entry(&entry, &row.key)?;
        }
        let rest = encode_deletion(&rules.table, &row.values);
        self.set_row(rules, &row.key, row.version, rest, true, Vec::new())
    }

    /// Writes a row again, perhaps under another key.
    pub(super) fn restore_row(
        &mut self,
        rules: &Arc<TableRules>,
        key: &Arc<[u8]>,
        row: &[Datum],
    ) -> Result<(), SqlError> {
        self.put_new_row(rules, key, row, None)?;
        for entry in self.entries(rules, row, key)? {
            self.add_entry(rules, &entry, key, row)?;
        }
        Ok(())
    }

    /// Requires a lock that prevents changes of a row or index entry.
    pub(super) fn lock(&mut self, key: &Arc<[u8]>, strength: LockStrength, state: LockState) {
        self.lock_for(LockPurpose::Protect, key, strength, state);
    }

    fn lock_for(
        &mut self,
        purpose: LockPurpose,
        key: &Arc<[u8]>,
        strength: LockStrength,
        state: LockState,
    ) {
        let lock = RowLock {
            strength,
            purpose,
            state,
        };
        self.writes.require_lock(Arc::clone(key), lock);
    }

    /// Requires that no other transaction is changing rows, whose keys prevent a new row.
    pub(super) fn await_changes(&mut self, rows: &[Arc<[u8]>], state: &LockState) {
        for row in rows {
            if self.writes.row_change(row).is_none() {
                let strength = LockStrength::KeyShare;
                self.lock_for(LockPurpose::Await, row, strength, state.clone());
            }
        }
    }

    /// Returns the key of a new row in a table without primary key.
    pub(super) fn next_hidden_key(&mut self) -> Result<i64, SqlError> {
        match &mut self.writes.hidden_key_count {
            // A definition numbers all rows of a table, in the same way for each owner that votes.
            Some(count) => {
                *count += 1;
                Ok(*count)
            }
            None => self.environment.session.next_row_number(),
        }
    }

    /// Fails if a table has private columns. Their values are bound to the key of their row.
    pub(super) fn check_no_private_columns(
        &self,
        rules: &TableRules,
        change: &str,
    ) -> Result<(), SqlError> {
        match self
            .environment
            .catalog
            .private_columns(&rules.table)
            .next()
        {
            Some(_) => Err(SqlError::unsupported(format!(
                "{change} of a table with private columns"
            ))),
            None => Ok(()),
        }
    }

    /// Inserts a [complete](Self::complete_row) row, and returns its key.
    pub(crate) fn insert(
        &mut self,
        rules: &Arc<TableRules>,
        row: &[Datum],
    ) -> Result<Arc<[u8]>, SqlError> {
        let key = match rules.table.key {
            RowKey::Hidden => {
                let number = self.next_hidden_key()?;
                Arc::from(row_key(&rules.table, row, Some(number)))
            }
            RowKey::Columns(_) => Arc::from(row_key(&rules.table, row, None)),
        };
        self.put_new_row(rules, &key, row, None)?;
        for entry in self.entries(rules, row, &key)? {
            self.add_entry(rules, &entry, &key, row)?;
        }
        self.check_references(rules, &key, None, row)?;
        Ok(key)
    }

    /// Writes a row whose key must be free. References that are the same as in `checked` need no condition.
    fn put_new_row(
        &mut self,
        rules: &Arc<TableRules>,
        key: &Arc<[u8]>,
        row: &[Datum],
        checked: Option<&[Datum]>,
    ) -> Result<(), SqlError> {
        if matches!(rules.table.key, RowKey::Columns(_)) {
            let (exists, expected) = if let Some(change) = self.writes.row_change(key) {
                (!change.is_deletion, change.expected)
            } else {
                let mut exists = false;
                let storage = self.environment.storage;
                storage.get_row(key, &mut |_| exists = true)?;
                (exists, None)
            };
            if exists {
                self.await_changes(&[Arc::clone(key)], &LockState::Exists);
                self.check_older_indexes(rules, row, key)?;
                return Err(rules.duplicate_row_error(row, self.environment)?);
            }
            self.lock(key, LockStrength::Update, LockState::Row(expected));
        }
        let mut conditions = Vec::new();
        self.add_conditions(rules, key, checked, row, &mut conditions);
        self.set_row(rules, key, None, encode_row(row), false, conditions)
    }

    /// Reports a duplicate in an index that is older than the primary key: PostgreSQL finds it first.
    fn check_older_indexes(
        &self,
        rules: &TableRules,
        row: &[Datum],
        key: &[u8],
    ) -> Result<(), SqlError> {
        for entry in self.entries(rules, row, key)? {
            let Some(index) = rules.indexes.get(entry.slot).filter(|_| entry.is_exclusive) else {
                continue;
            };
            let is_older = Some(index.index.id) < rules.row_key_id();
            let is_checked = index.deferral == Deferral::NotDeferrable;
            if is_older && is_checked && !self.entry_rows(&entry.key)?.rows.is_empty() {
                let values = self
                    .index_values(rules, entry.slot, row)?
                    .unwrap_or_default();
                return Err(rules.duplicate_entry_error(index, &values, self.environment)?);
            }
        }
        Ok(())
    }

    fn set_row(
        &mut self,
        rules: &Arc<TableRules>,
        key: &Arc<[u8]>,
        expected: Option<LeafIndex>,
        values: Vec<u8>,
        is_deletion: bool,
        conditions: Vec<RowCondition>,
    ) -> Result<(), SqlError> {
        let schema = rules.schema_hash(self.writes.origin())?;
        let erased = match &self.erased {
            ErasedContent::All if !is_deletion => ErasedContent::Nothing,
            erased => erased.clone(),
        };
        let change = RowChange {
            expected,
            schema,
            values: values.into(),
            is_deletion,
            erased,
            // `Arc::default()` does not allocate for an empty slice.
            conditions: if conditions.is_empty() {
                Arc::default()
            } else {
                conditions.into()
            },
        };
        self.writes.set_row(key, change)
    }

    /// Adds conditions for the rows that a new version refers to.
    fn add_conditions(
        &self,
        rules: &TableRules,
        key: &[u8],
        old: Option<&[Datum]>,
        new: &[Datum],
        conditions: &mut Vec<RowCondition>,
    ) {
        if rules.references.is_empty() {
            return;
        }
        let earlier = self.writes.row_change(key);
        for reference in &rules.references {
            if let Referred::Values(values) = reference.referred(new, self.environment) {
                let condition = RowCondition::Exists {
                    parent: reference.parent_key(&values).into(),
                    table: rules.table.id,
                    constraint: reference.id,
                };
                let is_new = old.is_none_or(|old| reference.has_changed(old, new));
                let is_known = earlier.is_some_and(|change| change.conditions.contains(&condition));
                if is_new || is_known {
                    conditions.push(condition);
                }
            }
        }
    }

    /// Replaces a row by a [complete](Self::complete_row) one, and returns its key.
    pub(crate) fn update(
        &mut self,
        rules: &Arc<TableRules>,
        old: &FoundRow,
        new: &[Datum],
    ) -> Result<Arc<[u8]>, SqlError> {
        let key = match rules.table.key {
            RowKey::Hidden => Arc::clone(&old.key),
            RowKey::Columns(_) => Arc::from(row_key(&rules.table, new, None)),
        };
        let is_moved = key != old.key;
        if is_moved {
            self.check_no_private_columns(rules, "a change of the primary key")?;
        }
        // Pending checks find a row by its key, so they do not cover it after a move.
        let may_have_pending_checks = is_moved && self.writes.row_change(&old.key).is_some();
        let checked = (!may_have_pending_checks).then_some(old.values.as_slice());
        let changes_key = is_moved || rules.table.changes_unique_columns(&old.values, new);
        let strength = if changes_key {
            LockStrength::Update
        } else {
            LockStrength::NoKeyUpdate
        };
        self.lock_found(old, strength);
        let old_entries = self.entries(rules, &old.values, &old.key)?;
        let new_entries = self.entries(rules, new, &key)?;
        for entry in old_entries
            .iter()
            .filter(|entry| is_moved || !new_entries.contains(entry))
        {
            self.remove_entry(entry, &old.key)?;
        }
        let mut conditions = self.former_key_conditions(rules, &old.values, Some(new))?;
        if is_moved {
            let rest = encode_deletion(&rules.table, &old.values);
            self.set_row(rules, &old.key, old.version, rest, true, conditions)?;
            self.put_new_row(rules, &key, new, checked)?;
        } else {
            self.add_conditions(rules, &key, Some(&old.values), new, &mut conditions);
            let values = encode_row(new);
            self.set_row(rules, &key, old.version, values, false, conditions)?;
        }
        for entry in new_entries
            .iter()
            .filter(|entry| is_moved || !old_entries.contains(entry))
        {
            self.add_entry(rules, entry, &key, new)?;
        }
        self.check_referrers(rules, &old.values, Some(new))?;
        self.check_references(rules, &key, checked, new)?;
        Ok(key)
    }

    fn lock_found(&mut self, row: &FoundRow, strength: LockStrength) {
        let change = self.writes.row_change(&row.key);
        let version = change.map_or(row.version, |change| change.expected);
        let state = LockState::Row(version);
        self.lock_for(LockPurpose::Change, &row.key, strength, state);
    }

    /// Deletes a row.
    pub(crate) fn delete(
        &mut self,
        rules: &Arc<TableRules>,
        row: &FoundRow,
    ) -> Result<(), SqlError> {
        self.run.charge_row(self.environment)?;
        self.lock_found(row, LockStrength::Update);
        for entry in self.entries(rules, &row.values, &row.key)? {
            self.remove_entry(&entry, &row.key)?;
        }
        let conditions = self.former_key_conditions(rules, &row.values, None)?;
        let rest = encode_deletion(&rules.table, &row.values);
        self.set_row(rules, &row.key, row.version, rest, true, conditions)?;
        self.check_referrers(rules, &row.values, None)
    }

    /// Erases content of the earlier versions of a row that was deleted before, given the values of its
    /// key.
    pub(super) fn erase_deleted(
        &mut self,
        rules: &Arc<TableRules>,
        key: &Arc<[u8]>,
        values: &[Datum],
    ) -> Result<(), SqlError> {
        self.run.charge_row(self.environment)?;
        self.lock(key, LockStrength::Update, LockState::Row(None));
        let rest = encode_deletion(&rules.table, values);
        self.set_row(rules, key, None, rest, true, Vec::new())
    }

    /// Returns the conditions that nothing refers to former values of a row.
    fn former_key_conditions(
        &mut self,
        rules: &TableRules,
        old: &[Datum],
        new: Option<&[Datum]>,
    ) -> Result<Vec<RowCondition>, SqlError> {
        let mut conditions = Vec::new();
        for referrer in &rules.referrers {
            if !referrer.has_changed(old, new) {
                continue;
            }
            let child = self.rules(referrer.table)?;
            let Some(reference) = child.reference(referrer.constraint) else {
                continue;
            };
            let Some(values) = reference.parent_values(old) else {
                continue;
            };
            let now = new.and_then(|new| reference.parent_values(new));
            if now.as_ref() != Some(&values) {
                conditions.push(RowCondition::Unreferenced {
                    parent: reference.parent_key(&values).into(),
                    prefix: reference.entry_prefix(referrer.table, &values).into(),
                });
            }
        }
        Ok(conditions)
    }
}
