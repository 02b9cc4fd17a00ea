//! Changes of the catalogue, and their effects on stored rows.
//!
//! The work follows from comparing the two catalogues, so a sender cannot leave any out. A table is *rewritten* if the
//! definition has all its rows. Validators never compute new values.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_records::{Column as RecordColumn, Schema};
use pyralog_types::{IndexId, KeyBuilder, ObjectId, SqlError};

use super::Transaction;
use super::row::{Target, shared_entry};
use crate::catalog::CompiledCatalog;
use crate::catalog::table::TableRules;
use crate::command::Definition;
use crate::error::{conflict, invalid, unsupported};
use crate::form::{Change, Object, Part, Scalar, Source};
use crate::overlay::check_pending;
use crate::sequence::Counter;
use crate::state::{DEFINITIONS, RowState, TableState, encode, schema_key, system_key};

/// Effect of a definition on the rows of a table.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Impact {
    /// Only new indexes and constraints concern them.
    None,
    /// The columns permit fewer values.
    Columns,
    /// The values have another order, so all indexes and constraints concern them.
    Rebuild,
    /// The cells have another meaning, so the sender must write all rows.
    Rewrite,
}

/// Catalogues before and after a definition.
#[derive(Clone, Copy)]
struct Transition<'a> {
    old: &'a CompiledCatalog,
    new: &'a CompiledCatalog,
}

impl Transition<'_> {
    /// Reports whether an index or constraint is in both catalogues, with the same rule.
    fn is_kept(self, id: u32) -> bool {
        let id = ObjectId::new(id);
        self.old
            .object(id)
            .zip(self.new.object(id))
            .is_some_and(|(old, new)| old.has_same_rule(new))
    }

    fn impact(self, table: &TableRules, relabeled: &BTreeSet<ObjectId>) -> Impact {
        if self.old.key_columns(table.id) != table.key {
            return Impact::Rewrite;
        }
        let columns = self.new.columns(table.id).map(|(key, object)| {
            let Object::Column(new) = object else {
                return Impact::None;
            };
            let is_generated = matches!(new.source, Some(Source::Generated(_)));
            let is_stricter = match self.old.objects().get(key) {
                Some(Object::Column(old))
                    if old.value_type.base() != new.value_type.base()
                        || old.missing != new.missing =>
                {
                    return Impact::Rewrite;
                }
                Some(Object::Column(old)) => {
                    old.value_type != new.value_type
                        || old.is_nullable && !new.is_nullable
                        || is_generated && old.source != new.source
                }
                _ => is_generated || !new.is_nullable && new.missing.is_none(),
            };
            if is_stricter {
                Impact::Columns
            } else {
                Impact::None
            }
        });
        let least = if table.enums.is_disjoint(relabeled) {
            Impact::None
        } else {
            Impact::Rebuild
        };
        columns.fold(least, Impact::max)
    }
}

fn prefix(id: IndexId) -> Vec<u8> {
    KeyBuilder::new(id).into_bytes()
}

impl Transaction<'_> {
    pub(super) fn define(&mut self, definition: &Definition) -> Result<(), SqlError> {
        let (old, meter) = (Arc::clone(&self.catalog), self.state.meter);
        let new = Arc::new(old.apply_metered(&definition.changes, meter)?);
        let transition = Transition {
            old: &old,
            new: &new,
        };
        let mut relabeled = BTreeSet::new();
        for change in &definition.changes {
            self.actor.authorize_change(change, &old, &new, meter)?;
            self.store_object(change)?;
            if change.key.part == Part::Whole && !old.keeps_labels(change.key.id, &new) {
                relabeled.insert(change.key.id);
            }
        }
        self.catalog = Arc::clone(&new);
        for table in new.tables.values() {
            self.update_schema(table, transition)?;
        }
        let mut rewritten = BTreeSet::new();
        for (table, write) in self.check_versions(&definition.rows, &new)? {
            if rewritten.insert(table.id) {
                self.actor.check_owner(table.id, &new)?;
                if table
                    .columns
                    .iter()
                    .flatten()
                    .any(|column| column.is_private)
                {
                    return Err(unsupported("a rewrite of a table with private columns"));
                }
            }
            self.store_row(table, write)?;
        }
        let mut rebuilt = BTreeSet::new();
        for table in new.tables.values() {
            let impact = if rewritten.contains(&table.id) {
                Impact::Rewrite
            } else {
                transition.impact(table, &relabeled)
            };
            if impact >= Impact::Rebuild {
                rebuilt.insert(table.id);
            }
            self.update_table(table, impact, definition, transition)?;
        }
        // Foreign keys need the indexes of all tables.
        new.tables
            .values()
            .try_for_each(|table| self.update_references(table, &rebuilt, transition))
    }

    /// Writes an object to the state. A removed one takes its rows or its counter along.
    pub(super) fn store_object(&mut self, change: &Change) -> Result<(), SqlError> {
        let Change { key, object } = change;
        match (self.catalog.objects().get(key), object) {
            (Some(Object::Table(_)), None) => {
                self.state.clear(&key.id.get().to_be_bytes())?;
                self.state.set(TableState::key(key.id), None)?;
            }
            (Some(Object::Sequence(..)), None) => self.state.set(Counter::key(key.id), None)?,
            _ => {}
        }
        self.has_definition = true;
        self.state.set(
            system_key(DEFINITIONS, &encode(key)),
            object.as_ref().map(encode),
        )
    }

    /// Stores the names and types that proofs show, if they have changed.
    fn update_schema(
        &mut self,
        table: &TableRules,
        transition: Transition<'_>,
    ) -> Result<(), SqlError> {
        let schema = self.record_schema(table, transition.new)?;
        if let Some(old) = transition.old.tables.get(&table.id)
            && self.record_schema(old, transition.old)? == schema
        {
            return Ok(());
        }
        let state = TableState {
            version: self.next_version(),
            schema: schema.hash(),
            schema_height: self.context.height,
        };
        self.touched.insert(table.id, state.schema);
        self.state
            .set(schema_key(state.schema), Some(encode(&schema)))?;
        self.state
            .set(TableState::key(table.id), Some(encode(&state)))
    }

    fn record_schema(
        &self,
        table: &TableRules,
        catalog: &CompiledCatalog,
    ) -> Result<Schema, SqlError> {
        let columns = table.columns.iter().zip(0..).map(|(column, position)| {
            let Some(column) = column else {
                return RecordColumn::new(&Object::dropped_name(position), "text", 0);
            };
            let is_enum = catalog
                .column(table.id, position)
                .is_ok_and(|column| matches!(column.value_type.scalar, Scalar::Enum(_)));
            // An enum type may have the name of a built-in one.
            let type_name = format!(
                "{}{}",
                if is_enum { "enum " } else { "" },
                column.column_type
            );
            let key_position = table.key.iter().zip(1..).find(|(key, _)| **key == position);
            RecordColumn::new(
                &column.name,
                &type_name,
                key_position.map_or(0, |(_, number)| number),
            )
        });
        let columns = columns.collect::<Result<_, _>>().map_err(invalid)?;
        let schema = catalog
            .object(table.id)
            .and_then(Object::header)
            .and_then(|header| catalog.object(header.schema)?.name());
        let name = format!(
            "{}.{}",
            schema.expect("each table has a schema"),
            table.name
        );
        Schema::new(
            self.context.genesis.get(),
            self.context.database.as_str(),
            &name,
            table.id.get(),
            1,
            columns,
        )
        .map_err(invalid)
    }

    /// Checks the rows of a table against its new rules, and builds its new indexes.
    fn update_table(
        &mut self,
        table: &TableRules,
        impact: Impact,
        definition: &Definition,
        transition: Transition<'_>,
    ) -> Result<(), SqlError> {
        let is_stale = |id| impact >= Impact::Rebuild || !transition.is_kept(id);
        for index in transition
            .old
            .tables
            .get(&table.id)
            .into_iter()
            .flat_map(|old| &old.indexes)
        {
            if is_stale(index.id.index) {
                self.state.clear(&prefix(index.id))?;
            }
        }
        let indexes: Vec<_> = table
            .indexes
            .iter()
            .filter(|index| is_stale(index.id.index))
            .collect();
        let checks: Vec<_> = table
            .checks
            .iter()
            .filter(|check| check.is_validated && is_stale(check.id.get()))
            .collect();
        if impact == Impact::None && indexes.is_empty() && checks.is_empty() {
            return Ok(());
        }
        let mut entries = Vec::new();
        self.state.scan(&prefix(table.index_id(0)), |key, value| {
            if impact == Impact::Rewrite
                && definition
                    .rows
                    .binary_search_by(|write| write.key[..].cmp(key))
                    .is_err()
            {
                return Err(conflict("a row that the rewrite of its table lacks"));
            }
            let stored = RowState::decode(value)?;
            let row = table.decode_row(&stored.values, self.state.meter)?;
            let input = self.input(&row);
            if impact >= Impact::Columns {
                table.check_columns(key, &stored.private, input)?;
            }
            checks
                .iter()
                .try_for_each(|check| check.check(table, input))?;
            for index in &indexes {
                entries.extend(
                    index
                        .entry(key, input)?
                        .map(|entry| (index, entry, key.to_vec())),
                );
            }
            check_pending(entries.len())
        })?;
        entries
            .into_iter()
            .try_for_each(|(index, entry, key)| self.add_entry(index, entry, key))
    }

    /// Builds and checks the foreign keys of a table that are new, or whose tables were rebuilt.
    fn update_references(
        &mut self,
        table: &TableRules,
        rebuilt: &BTreeSet<ObjectId>,
        transition: Transition<'_>,
    ) -> Result<(), SqlError> {
        let is_stale = |id: IndexId, parent| {
            rebuilt.contains(&table.id)
                || rebuilt.contains(&parent)
                || !transition.is_kept(id.index)
        };
        for reference in transition
            .old
            .tables
            .get(&table.id)
            .into_iter()
            .flat_map(|old| &old.references)
        {
            if is_stale(reference.id, reference.key.parent) {
                self.state.clear(&prefix(reference.id))?;
            }
        }
        for reference in table
            .references
            .iter()
            .filter(|reference| is_stale(reference.id, reference.key.parent))
        {
            // A rewrite of the parent must not orphan the rows of another owner, even under `NOT VALID`.
            let must_hold =
                reference.is_validated || !self.actor.is_owner(table.id, transition.new);
            let mut entries = Vec::new();
            self.state.scan(&prefix(table.index_id(0)), |key, value| {
                let row = table.decode_row(&RowState::decode(value)?.values, self.state.meter)?;
                match reference.target(self.input(&row))? {
                    Target::Impossible if must_hold => {
                        return Err(reference.violation());
                    }
                    Target::Parent(link) => entries.push((link, key.to_vec())),
                    _ => {}
                }
                check_pending(entries.len())
            })?;
            for (link, key) in entries {
                if must_hold && self.state.get(&link.parent)?.is_none() {
                    return Err(reference.violation());
                }
                self.state
                    .set(shared_entry(&link.children, &key), Some(key))?;
            }
        }
        Ok(())
    }
}
