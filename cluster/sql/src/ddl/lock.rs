//! Table locks of DDL. They follow from the difference between two catalogues, so no statement can omit one.

use std::sync::Arc;

use crate::TableLockMode;
use crate::catalog::{Catalog, Constraint, ConstraintKind, ObjectId, Relation, Table};
use crate::write::WriteSet;

/// Requires the locks for a change of the catalogue. New relations need none, because nobody else sees them.
pub(super) fn require_locks(before: &Catalog, after: &Catalog, writes: &mut WriteSet) {
    for old in before.relations() {
        let mode = match (old, after.relation(old.id())) {
            (Relation::Table(old), Some(Relation::Table(new))) if old == new => continue,
            (Relation::View(old), Some(Relation::View(new))) if old == new => continue,
            // `RESTART` replaces a definition by an equal one.
            (Relation::Sequence(old), Some(Relation::Sequence(new))) if Arc::ptr_eq(old, new) => {
                continue;
            }
            (Relation::Table(old), Some(Relation::Table(new))) => table_mode(old, new),
            (Relation::Sequence(old), Some(Relation::Sequence(new)))
                if old.name == new.name && old.schema == new.schema =>
            {
                TableLockMode::ShareRowExclusive
            }
            _ => TableLockMode::AccessExclusive,
        };
        writes.require_table_lock(old.id(), mode);
    }
    for parent in parents_of_missing_keys(before, after) {
        writes.require_table_lock(parent, TableLockMode::AccessExclusive);
    }
    for parent in parents_of_missing_keys(after, before) {
        writes.require_table_lock(parent, TableLockMode::ShareRowExclusive);
    }
}

/// Returns the mode for a change of a table. Queries may continue during changes that cannot affect them.
fn table_mode(old: &Table, new: &Table) -> TableLockMode {
    let is_kept = |old: &Constraint| {
        let validated = Constraint {
            is_validated: true,
            ..old.clone()
        };
        new.constraints.contains(old) || new.constraints.contains(&validated)
    };
    let mut added = new
        .constraints
        .iter()
        .filter(|new| old.constraints.iter().all(|old| old.id != new.id));
    let permits_queries = old.name == new.name
        && old.schema == new.schema
        && old.columns == new.columns
        && old
            .indexes
            .iter()
            .all(|index| new.index(index.id).is_some())
        && old.constraints.iter().all(is_kept)
        && added.all(|added| matches!(added.kind, ConstraintKind::ForeignKey(_)));
    if !permits_queries {
        TableLockMode::AccessExclusive
    } else if new.constraints.len() > old.constraints.len() {
        TableLockMode::ShareRowExclusive
    } else {
        TableLockMode::Share
    }
}

/// Returns the referenced tables of the foreign keys that `catalog` has and `other` lacks.
fn parents_of_missing_keys(catalog: &Catalog, other: &Catalog) -> Vec<ObjectId> {
    let mut parents = Vec::new();
    for relation in catalog.relations() {
        let Relation::Table(table) = relation else {
            continue;
        };
        for constraint in &table.constraints {
            if let ConstraintKind::ForeignKey(key) = &constraint.kind
                && other.table(table.id).is_none_or(|other| {
                    other
                        .constraints
                        .iter()
                        .all(|other| other.id != constraint.id)
                })
            {
                parents.push(key.referenced_table);
            }
        }
    }
    parents
}
