//! Rules that relate a catalogue to the one before it.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::discriminant;

use pyralog_types::{ObjectId, SqlError};

use super::CompiledCatalog;
use crate::error::ensure;
use crate::form::{Change, Object, ObjectKey, Part};
use crate::meter::{Meter, OBJECT_COST};

/// Ids that a new object may skip. Too low: a statement fails if it has merged equal constraints. Too high: a member
/// can use up the ids.
const ID_GAP_MAX: u32 = 64;

impl CompiledCatalog {
    pub(crate) fn apply_metered(
        &self,
        changes: &[Change],
        meter: &Meter,
    ) -> Result<Self, SqlError> {
        meter.charge(self.cost / 4 + OBJECT_COST * changes.len())?;
        ensure(
            changes.is_sorted_by(|one, next| one.key < next.key),
            "the keys of changes must ascend",
        )?;
        // A swap would print like a rename and its reversal.
        let names = changes.iter().filter_map(|change| {
            self.objects
                .get(&change.key)?
                .name()
                .zip(change.object.as_ref()?.name())
        });
        let (old_names, new_names): (BTreeSet<_>, BTreeSet<_>) =
            names.filter(|(old, new)| old != new).unzip();
        ensure(
            old_names.is_disjoint(&new_names),
            "a name must not move to another object",
        )?;
        let (mut objects, mut next_id) = (self.objects.clone(), self.next_id);
        for Change { key, object } in changes {
            let old = self.objects.get(key);
            ensure(old != object.as_ref(), "a change must change its object")?;
            let Some(new) = object else {
                // The table precedes its columns.
                let has_table = objects.contains_key(&ObjectKey::new(key.id, Part::Whole));
                ensure(
                    !(has_table && matches!(key.part, Part::Column(_))),
                    "a column must keep its position",
                )?;
                objects.remove(key);
                continue;
            };
            if let Some(old) = old {
                ensure(
                    can_replace(old, new),
                    "an object must keep its kind, table and readers, and a label its position",
                )?;
            } else if key.part == Part::Whole {
                let is_next = key
                    .id
                    .get()
                    .checked_sub(next_id.get())
                    .is_some_and(|gap| gap <= ID_GAP_MAX);
                next_id = if matches!(new, Object::Enum(..)) {
                    key.id.next()
                } else {
                    key.id
                }
                .next();
                ensure(
                    is_next && !next_id.is_temporary(),
                    "a new object must have one of the next ids",
                )?;
            }
            objects.insert(*key, new.clone());
        }
        Self::new(objects, next_id, meter)
    }

    /// Reports whether each label of an enum type has the same text and position in a later catalogue.
    pub(crate) fn keeps_labels(&self, id: ObjectId, later: &Self) -> bool {
        match (self.object(id), later.object(id)) {
            (Some(Object::Enum(_, old)), Some(Object::Enum(_, new))) => {
                let mut new = new.iter();
                old.iter().all(|label| new.any(|other| other == label))
            }
            _ => true,
        }
    }
}

fn can_replace(old: &Object, new: &Object) -> bool {
    match (old, new) {
        (Object::Column(_), Object::DroppedColumn) => true,
        (Object::Column(old), Object::Column(new)) => old.readers == new.readers,
        // Cells have the text of a label, and keys its position. Both must name the same one.
        (Object::Enum(_, old), Object::Enum(_, new)) => {
            let positions: BTreeMap<_, _> = old
                .iter()
                .map(|(text, position)| (text, position))
                .collect();
            new.iter()
                .all(|(text, position)| positions.get(text).is_none_or(|old| *old == position))
        }
        _ => discriminant(old) == discriminant(new) && old.table() == new.table(),
    }
}
