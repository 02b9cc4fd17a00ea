//! Constraints that are checked at the commit, and `SET CONSTRAINTS`.

use std::collections::BTreeMap;

use pyralog_types::{SqlError, SqlState};

use super::write_set::WriteSet;
use super::writer::Writer;
use crate::catalog::{Constraint, Deferral, ObjectId, ObjectName, Relation};
use crate::query::{Limits, Run};
use crate::session::Environment;

/// Moments that `SET CONSTRAINTS` has chosen.
#[derive(Clone, Debug, Default)]
pub(super) struct ConstraintModes {
    /// Choice for all constraints; set for `DEFERRED`.
    all: Option<bool>,
    /// Later choices for single ones.
    single: BTreeMap<ObjectId, bool>,
}

impl ConstraintModes {
    /// Reports whether a constraint is checked at the commit.
    pub(super) fn is_deferred(&self, constraint: ObjectId, deferral: Deferral) -> bool {
        let choice = self.single.get(&constraint).copied().or(self.all);
        match deferral {
            Deferral::NotDeferrable => false,
            Deferral::InitiallyImmediate => choice.unwrap_or(false),
            Deferral::InitiallyDeferred => choice.unwrap_or(true),
        }
    }
}

/// Checks the deferred constraints. A session calls this before the commit, and rolls back if it
/// fails.
pub fn check_deferred(
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    let modes = ConstraintModes {
        all: Some(false),
        single: BTreeMap::new(),
    };
    check_with(modes, limits, environment, writes)
}

/// Changes the modes, and runs the checks that are no longer deferred.
fn check_with(
    modes: ConstraintModes,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    writes.begin_statement();
    writes.set_constraint_modes(modes);
    let checks = writes.take_deferred();
    if checks.is_empty() {
        return Ok(());
    }
    let run = Run::new(Vec::new(), limits);
    let mut state = Writer::new(environment, writes, &run);
    for check in checks {
        // The table may have been dropped since.
        if environment.catalog.table(check.table).is_some() {
            state.add_check(check)?;
        }
    }
    state.run_checks()
}

/// Executes `SET CONSTRAINTS`. Without names, it concerns all deferrable constraints.
pub fn set_constraints(
    names: &[ObjectName],
    is_deferred: bool,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    let mut modes = writes.constraint_modes().clone();
    if names.is_empty() {
        modes.all = Some(is_deferred);
        modes.single.clear();
    }
    for name in names {
        let constraints = find_constraints(name, environment);
        if constraints.is_empty() {
            let message = format!("constraint \"{name}\" does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        }
        for constraint in constraints {
            if constraint.deferral == Deferral::NotDeferrable {
                let message = format!("constraint \"{name}\" is not deferrable");
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
            modes.single.insert(constraint.id, is_deferred);
        }
    }
    let savepoint = writes.savepoint();
    let checked = check_with(modes, limits, environment, writes);
    if checked.is_err() {
        writes.rollback_to(savepoint);
    }
    checked
}

/// Returns the constraints with a name in the first schema that has one.
fn find_constraints<'a>(name: &ObjectName, environment: &Environment<'a>) -> Vec<&'a Constraint> {
    let schemas = match &name.schema {
        Some(schema) => std::slice::from_ref(schema),
        None => environment.search_path.schemas(),
    };
    let schemas = schemas.iter();
    let mut found = schemas.map(|schema| {
        let schema = environment.catalog.find_schema(schema);
        let relations = environment.catalog.relations();
        let tables = relations.filter_map(|relation| match relation {
            Relation::Table(table) if Some(table.schema) == schema.map(|schema| schema.id) => {
                Some(table)
            }
            _ => None,
        });
        let constraints = tables.flat_map(|table| &table.constraints);
        let mut found: Vec<_> = constraints
            .filter(|constraint| constraint.name == name.name)
            .collect();
        found.dedup_by_key(|constraint| constraint.id);
        found
    });
    found.find(|found| !found.is_empty()).unwrap_or_default()
}
