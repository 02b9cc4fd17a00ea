//! Checks after a statement or at the commit: foreign keys with their actions, and deferrable unique
//! constraints.
//!
//! They form a queue, in the order of PostgreSQL's triggers. An action changes rows, which adds
//! further checks.

use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_parser::ast::LockStrength;
use pyralog_types::command::ErasedContent;
use pyralog_types::storage::{Direction, KeyRange, Storage};
use pyralog_types::{Datum, SqlError, prefix_end};

use super::row::decode_row;
use super::rules::{ReferenceRule, Referred, TableRules};
use super::write_set::{LockState, find_entry};
use super::writer::{FoundRow, Writer};
use crate::TableLockMode;
use crate::catalog::{ColumnPosition, Deferral, ObjectId, ReferentialAction};
use crate::expression::convert_value;

/// Check of a constraint.
#[derive(Clone, Debug)]
pub(super) struct Check {
    /// Table that has the constraint.
    pub(super) table: ObjectId,
    pub(super) constraint: ObjectId,
    /// Table whose change needs the check.
    pub(super) changed: ObjectId,
    pub(super) kind: CheckKind,
}

#[derive(Clone, Debug)]
pub(super) enum CheckKind {
    /// The row with these values in the foreign key must refer to something.
    Parent {
        row: Arc<[u8]>,
        values: Arc<[Datum]>,
    },
    /// The action for rows that refer to the former values of a row.
    Children {
        old: Arc<[Datum]>,
        new: Option<Arc<[Datum]>>,
        action: ReferentialAction,
    },
    /// The index entry must lead to one row.
    Unique {
        entry: Arc<[u8]>,
        values: Arc<[Datum]>,
    },
}

impl TableRules {
    pub(super) fn reference(&self, constraint: ObjectId) -> Option<Arc<ReferenceRule>> {
        let mut references = self.references.iter();
        references
            .find(|found| found.id == constraint)
            .map(Arc::clone)
    }
}

impl Writer<'_> {
    /// Adds a check to those after the statement, or at the commit if it is deferred.
    pub(super) fn add_check(&mut self, check: Check) -> Result<(), SqlError> {
        let rules = self.rules(check.table)?;
        let deferral = match (&check.kind, rules.reference(check.constraint)) {
            // Only NO ACTION waits.
            (CheckKind::Children { action, .. }, _) if *action != ReferentialAction::NoAction => {
                Deferral::NotDeferrable
            }
            (_, Some(reference)) => reference.deferral,
            _ => {
                let mut indexes = rules.indexes.iter();
                let index = indexes.find(|index| index.constraint == Some(check.constraint));
                index.map_or(Deferral::NotDeferrable, |index| index.deferral)
            }
        };
        if self.writes.is_deferred(check.constraint, deferral) {
            self.writes.defer(check);
        } else {
            self.checks.push_back(check);
        }
        Ok(())
    }

    /// Adds the checks of the foreign keys of a new row.
    pub(super) fn check_references(
        &mut self,
        rules: &Arc<TableRules>,
        key: &Arc<[u8]>,
        old: Option<&[Datum]>,
        new: &[Datum],
    ) -> Result<(), SqlError> {
        for reference in &rules.references {
            let is_unchanged = old.is_some_and(|old| !reference.has_changed(old, new));
            let refers = !matches!(reference.referred(new, self.environment), Referred::Nothing);
            if is_unchanged || !refers {
                continue;
            }
            self.add_check(Check {
                table: rules.table.id,
                constraint: reference.id,
                changed: rules.table.id,
                kind: CheckKind::Parent {
                    row: Arc::clone(key),
                    values: reference.own_values(new).into(),
                },
            })?;
        }
        Ok(())
    }

    /// Adds the checks of the foreign keys that refer to a former row.
    pub(super) fn check_referrers(
        &mut self,
        rules: &Arc<TableRules>,
        old: &[Datum],
        new: Option<&[Datum]>,
    ) -> Result<(), SqlError> {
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
            let action = match new {
                Some(_) => reference.key.on_update,
                None => reference.key.on_delete,
            };
            let new = new.map(|new| reference.referenced_values(new).into());
            self.add_check(Check {
                table: referrer.table,
                constraint: referrer.constraint,
                changed: rules.table.id,
                kind: CheckKind::Children {
                    old: values.into(),
                    new,
                    action,
                },
            })?;
        }
        Ok(())
    }

    /// Runs all checks, with those that their actions add.
    pub(crate) fn run_checks(&mut self) -> Result<(), SqlError> {
        while let Some(check) = self.checks.pop_front() {
            self.run.charge_row(self.environment)?;
            let rules = self.rules(check.table)?;
            match check.kind {
                CheckKind::Unique { entry, values } => {
                    self.check_unique(&rules, check.constraint, &entry, &values)?;
                }
                kind => {
                    // The constraint may have been dropped since.
                    let Some(reference) = rules.reference(check.constraint) else {
                        continue;
                    };
                    match kind {
                        CheckKind::Parent { row, values } => {
                            self.check_parent(&rules, &reference, &row, &values)?;
                        }
                        CheckKind::Children { old, new, action } => {
                            self.act(&rules, &reference, &old, new.as_deref(), action)?;
                        }
                        CheckKind::Unique { .. } => {}
                    }
                }
            }
        }
        Ok(())
    }

    fn check_unique(
        &mut self,
        rules: &TableRules,
        constraint: ObjectId,
        entry: &[u8],
        values: &[Datum],
    ) -> Result<(), SqlError> {
        let change = self.writes.entry_change(entry);
        let found = change.map_or_else(Vec::new, |change| change.rows.clone());
        let is_duplicate = found.len() > 1;
        if is_duplicate {
            self.await_changes(&found, &LockState::Exists);
        }
        let mut indexes = rules.indexes.iter();
        match indexes.find(|index| index.constraint == Some(constraint)) {
            Some(index) if is_duplicate => {
                Err(rules.duplicate_entry_error(index, values, self.environment)?)
            }
            _ => Ok(()),
        }
    }

    /// Returns the key of the row with these values in the referenced columns.
    fn find_parent(
        &self,
        reference: &ReferenceRule,
        values: &[Datum],
    ) -> Result<Option<Vec<u8>>, SqlError> {
        let key = reference.parent_key(values);
        if !reference.leads_to_row() {
            return Ok(find_entry(&key, &self.storage())?);
        }
        let mut exists = false;
        self.storage().get_row(&key, &mut |_| exists = true)?;
        Ok(exists.then_some(key))
    }

    fn check_parent(
        &mut self,
        rules: &Arc<TableRules>,
        reference: &ReferenceRule,
        row: &Arc<[u8]>,
        values: &[Datum],
    ) -> Result<(), SqlError> {
        self.writes
            .require_table_lock(reference.parent.id, TableLockMode::RowShare);
        let referred = reference.referred_values(values, self.environment);
        if let Referred::Values(referred) = &referred
            && let Some(parent) = self.find_parent(reference, referred)?
        {
            if self.writes.row_change(&parent).is_none() {
                self.lock(&parent.into(), LockStrength::KeyShare, LockState::Exists);
            }
            return Ok(());
        }
        // Later versions of the row have checks of their own.
        let current = self.find_row(rules, row)?;
        let is_current = current.is_some_and(|found| reference.own_values(&found.values) == values);
        if !is_current {
            return Ok(());
        }
        let values = (!matches!(referred, Referred::Partial)).then_some(values);
        Err(rules.missing_parent_error(reference, values, self.environment)?)
    }

    /// Reads a row as the transaction sees it now.
    pub(crate) fn find_row(
        &self,
        rules: &TableRules,
        key: &Arc<[u8]>,
    ) -> Result<Option<FoundRow>, SqlError> {
        let mut found = Ok(None);
        self.storage().get_row(key, &mut |stored| {
            found = decode_row(&rules.table, stored).map(|values| {
                Some(FoundRow {
                    key: Arc::clone(key),
                    version: stored.version,
                    values,
                })
            });
        })?;
        found
    }

    /// Returns the keys of the rows that refer to values, at most `limit`.
    fn children(
        &self,
        table: ObjectId,
        reference: &ReferenceRule,
        values: &[Datum],
        limit: usize,
    ) -> Result<Vec<Arc<[u8]>>, SqlError> {
        let start = reference.entry_prefix(table, values);
        let range = KeyRange {
            end: prefix_end(&start).unwrap_or_default(),
            start,
            direction: Direction::Forward,
        };
        let mut children = Vec::new();
        self.storage().scan_entries(&range, &mut |_, row| {
            children.push(Arc::from(row));
            if children.len() < limit {
                ControlFlow::Continue(())
            } else {
                ControlFlow::Break(())
            }
        })?;
        Ok(children)
    }

    /// Applies a referential action to the rows that refer to former values.
    fn act(
        &mut self,
        rules: &Arc<TableRules>,
        reference: &ReferenceRule,
        old: &[Datum],
        new: Option<&[Datum]>,
        action: ReferentialAction,
    ) -> Result<(), SqlError> {
        let table = rules.table.id;
        let is_check = matches!(
            action,
            ReferentialAction::NoAction | ReferentialAction::Restrict
        );
        if is_check {
            self.lock_table(rules, TableLockMode::RowShare);
            let children = self.children(table, reference, old, 1)?;
            let Some(child) = children.first() else {
                return Ok(());
            };
            // Another row may have the values now.
            let is_repaired = action == ReferentialAction::NoAction
                && self.find_parent(reference, old)?.is_some();
            if is_repaired {
                return Ok(());
            }
            // Another transaction may be deleting the row.
            if self.writes.row_change(child).is_none() {
                self.lock(child, LockStrength::KeyShare, LockState::Exists);
            }
            return Err(rules.referenced_error(reference, old, self.environment)?);
        }
        // A definition may be changing the rules of these rows.
        self.lock_table(rules, TableLockMode::RowExclusive);
        for key in self.children(table, reference, old, usize::MAX)? {
            let Some(child) = self.find_row(rules, &key)? else {
                continue;
            };
            if let (ReferentialAction::Cascade, None) = (action, new) {
                if self.erased == ErasedContent::All {
                    let role = self.environment.session.role();
                    self.environment.catalog.check_owner(role, table)?;
                }
                self.delete(rules, &child)?;
                continue;
            }
            let mut values = child.values.clone();
            for (position, column) in reference.key.columns.iter().enumerate() {
                values[column.to_index()] = match (action, new) {
                    (ReferentialAction::Cascade, Some(new)) => {
                        self.to_child(rules, reference, position, *column, &new[position])?
                    }
                    (ReferentialAction::SetDefault, _) => {
                        self.default_value(rules, column.to_index())?
                    }
                    _ => Datum::Null,
                };
            }
            self.complete_row(rules, &mut values)?;
            // The row stays, so its history does, too, even if its key changes.
            let erased = std::mem::take(&mut self.erased);
            let updated = self.update(rules, &child, &values);
            self.erased = erased;
            updated?;
        }
        if action == ReferentialAction::SetDefault {
            // The defaults may be the former values.
            self.checks.push_back(Check {
                table,
                constraint: reference.id,
                changed: reference.parent.id,
                kind: CheckKind::Children {
                    old: old.into(),
                    new: None,
                    action: ReferentialAction::NoAction,
                },
            });
        }
        Ok(())
    }

    /// Converts a new value of a referenced column for the column that refers to it.
    fn to_child(
        &self,
        rules: &TableRules,
        reference: &ReferenceRule,
        position: usize,
        column: ColumnPosition,
        value: &Datum,
    ) -> Result<Datum, SqlError> {
        let (own, parent) = &reference.types[position];
        let converted = convert_value(value, parent, own, self.environment)?;
        let column_type = &rules.table.columns[column.to_index()].column_type;
        Ok(column_type.fit(converted)?)
    }
}
