//! Changes of rows.
//!
//! The sender names only keys and new values. Validators derive the index entries, and check types and constraints. They
//! run no referential actions: the sender has run them, so the changes are among its own.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_primitives::LeafIndex;
use pyralog_records::{ColumnValues, push_value};
use pyralog_types::{SqlError, SqlState};

use super::Transaction;
use super::row::{Target, shared_entry};
use crate::catalog::CompiledCatalog;
use crate::catalog::table::{IndexRule, TableRules};
use crate::command::RowWrite;
use crate::error::{conflict, ensure, invalid};
use crate::form::privilege;
use crate::overlay::{check_key, check_pending};
use crate::private::EncryptedValue;
use crate::state::{RowState, encode, table_of};

impl Transaction<'_> {
    /// Applies changes of distinct rows at once.
    pub(super) fn write_rows(&mut self, writes: &[RowWrite]) -> Result<(), SqlError> {
        let (catalog, meter) = (Arc::clone(&self.catalog), self.state.meter);
        let writes = self.check_versions(writes, &catalog)?;
        let (mut old_references, mut old_parents, mut new_parents) =
            (BTreeSet::new(), Vec::new(), Vec::new());
        // The old entries go first, because a unique value may move to another row.
        for (table, write) in &writes {
            let old = self.state.read::<RowState>(&write.key)?;
            let needed = match (&old, &write.values) {
                (None, Some(_)) => privilege::INSERT,
                (Some(_), Some(_)) => privilege::UPDATE,
                (_, None) => privilege::DELETE,
            };
            self.actor.authorize(table.id, needed, &catalog, meter)?;
            let Some(old) = old else { continue };
            let row = table.decode_row(&old.values, meter)?;
            let input = self.input(&row);
            for index in &table.indexes {
                if let Some(entry) = index.entry(&write.key, input)? {
                    self.state.set(entry, None)?;
                }
            }
            for reference in &table.references {
                if let Target::Parent(link) = reference.target(input)? {
                    let entry = shared_entry(&link.children, &write.key);
                    self.state.set(entry.clone(), None)?;
                    old_references.insert(entry);
                }
            }
            for referrer in &table.referrers {
                old_parents.push((referrer, referrer.link_of_parent(input)?));
                check_pending(old_parents.len())?;
            }
        }
        for (table, write) in &writes {
            let Some(new) = self.store_row(table, write)? else {
                continue;
            };
            let row = table.decode_row(&new.values, meter)?;
            let input = self.input(&row);
            table.check_columns(&write.key, &new.private, input)?;
            table
                .checks
                .iter()
                .try_for_each(|check| check.check(table, input))?;
            for index in &table.indexes {
                if let Some(entry) = index.entry(&write.key, input)? {
                    self.add_entry(index, entry, write.key.clone())?;
                }
            }
            for reference in &table.references {
                match reference.target(input)? {
                    Target::Nothing => {}
                    Target::Impossible => return Err(reference.violation()),
                    Target::Parent(link) => {
                        let entry = shared_entry(&link.children, &write.key);
                        if !old_references.contains(&entry) {
                            new_parents.push((reference, link.parent));
                        }
                        self.state.set(entry, Some(write.key.clone()))?;
                    }
                }
            }
        }
        for (reference, parent) in new_parents {
            self.state
                .get(&parent)?
                .ok_or_else(|| reference.violation())?;
        }
        for (referrer, link) in old_parents {
            if self.state.get(&link.parent)?.is_none() {
                self.state
                    .scan(&link.children, |_, _| Err(referrer.violation()))?;
            }
        }
        Ok(())
    }

    /// Checks that the rows have the versions that the sender has seen, and finds their tables.
    pub(super) fn check_versions<'c>(
        &self,
        writes: &'c [RowWrite],
        catalog: &'c CompiledCatalog,
    ) -> Result<Vec<(&'c TableRules, &'c RowWrite)>, SqlError> {
        ensure(
            writes.is_sorted_by(|one, next| one.key < next.key),
            "the keys of rows must ascend",
        )?;
        let checked = writes.iter().map(|write| {
            let table = catalog.table(
                table_of(&write.key).ok_or_else(|| invalid("a key must be that of a row"))?,
            )?;
            check_key(&write.key)?;
            let current = self
                .state
                .get_base(&write.key)?
                .map(|value| RowState::decode(&value))
                .transpose()?;
            if current.map(|current| current.version) != write.expected_version {
                return Err(conflict("concurrent update"));
            }
            Ok((table, write))
        });
        checked.collect()
    }

    pub(super) fn add_entry(
        &mut self,
        index: &IndexRule,
        entry: Vec<u8>,
        row_key: Vec<u8>,
    ) -> Result<(), SqlError> {
        if index.is_unique && self.state.get(&entry)?.is_some() {
            let message = format!(
                "duplicate key value violates unique constraint \"{}\"",
                index.name
            );
            return Err(SqlError::new(SqlState::UNIQUE_VIOLATION, message));
        }
        self.state.set(entry, Some(row_key))
    }

    /// Writes or deletes a row, without its index entries. Checks only that it has a cell for each column.
    pub(super) fn store_row(
        &mut self,
        table: &TableRules,
        write: &RowWrite,
    ) -> Result<Option<RowState>, SqlError> {
        let schema = self.touch_table(table.id)?;
        let Some(values) = &write.values else {
            ensure(
                write.private.is_empty(),
                "a deleted row must have no values",
            )?;
            return self.state.set(write.key.clone(), None).map(|()| None);
        };
        let (mut cells, mut canonical) =
            (ColumnValues::new(values), Vec::with_capacity(values.len()));
        for column in &table.columns {
            let cell = cells
                .next()
                .and_then(Result::ok)
                .ok_or_else(|| table.mismatch())?;
            push_value(
                cell.filter(|_| column.as_ref().is_some_and(|column| !column.is_private)),
                &mut canonical,
            );
        }
        if canonical != *values {
            return Err(table.mismatch());
        }
        let row = RowState {
            version: LeafIndex::new(self.metadata.version.get()),
            signer: self.context.sender,
            height: self.context.height,
            time: self.context.time,
            schema,
            values: canonical,
            private: self.private_values(table, write)?,
        };
        self.state.set(write.key.clone(), Some(encode(&row)))?;
        Ok(Some(row))
    }

    /// Returns the private values of a row after a write.
    fn private_values(
        &self,
        table: &TableRules,
        write: &RowWrite,
    ) -> Result<Vec<(u16, EncryptedValue)>, SqlError> {
        let is_private = |position: u16| matches!(table.columns.get(usize::from(position)), Some(Some(column)) if column.is_private);
        let is_valid = write.private.is_sorted_by(|one, next| one.0 < next.0)
            && write
                .private
                .iter()
                .all(|(position, _)| is_private(*position));
        ensure(
            is_valid,
            "encrypted values must be those of private columns, in their order",
        )?;
        if !table
            .columns
            .iter()
            .flatten()
            .any(|column| column.is_private)
        {
            return Ok(Vec::new());
        }
        let old = self
            .state
            .read::<RowState>(&write.key)?
            .into_iter()
            .flat_map(|old| old.private);
        let mut values: BTreeMap<_, _> =
            old.filter(|(position, _)| is_private(*position)).collect();
        for (position, value) in &write.private {
            match value {
                Some(value) => values.insert(*position, value.clone()),
                None => values.remove(position),
            };
        }
        Ok(values.into_iter().collect())
    }
}
