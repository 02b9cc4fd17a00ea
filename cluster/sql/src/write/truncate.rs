//! `TRUNCATE`

use std::sync::Arc;

use pyralog_parser::ast::{TableLockMode, Truncate};
use pyralog_types::{SqlError, SqlState};

use super::bind::find_target;
use super::rules::TableRules;
use super::write_set::WriteSet;
use super::writer::Writer;
use crate::catalog::{Privileges, Relation};
use crate::privilege::{Required, Route};
use crate::query::{Limits, Run};
use crate::session::Environment;
use crate::statement::StatementResult;

/// Deletes all rows of tables.
pub(crate) fn truncate(
    truncate: &Truncate,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<StatementResult, SqlError> {
    let run = Run::new(Vec::new(), limits);
    let mut state = Writer::new(environment, writes, &run);
    let mut result = StatementResult::new("TRUNCATE TABLE", None);
    let mut tables: Vec<Arc<TableRules>> = Vec::new();
    for name in &truncate.tables {
        let table = find_target(name, environment)?;
        state.writes.check_idle(&table, "TRUNCATE")?;
        if !tables.iter().any(|rules| rules.table.id == table.id) {
            tables.push(state.rules(table.id)?);
        }
    }
    // The list grows while it is read.
    let mut next = 0;
    while let Some(rules) = tables.get(next).cloned() {
        next += 1;
        for referrer in &rules.referrers {
            if tables.iter().any(|other| other.table.id == referrer.table) {
                continue;
            }
            let other = state.rules(referrer.table)?;
            let name = &other.table.name;
            if !truncate.is_cascade {
                let message = "cannot truncate a table referenced in a foreign key constraint";
                let detail = format!("Table \"{name}\" references \"{}\".", rules.table.name);
                let hint = format!(
                    "Truncate table \"{name}\" at the same time, or use TRUNCATE ... CASCADE."
                );
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                    .with_detail(detail)
                    .with_hint(hint));
            }
            let notice = format!("truncate cascades to table \"{name}\"");
            result
                .notices
                .push(SqlError::new(SqlState::SUCCESS, notice));
            tables.push(other);
        }
    }
    let role = environment.session.role();
    for rules in &tables {
        let (catalog, needed) = (environment.catalog, Privileges::TRUNCATE);
        catalog.authorize(role, rules.table.id, Required::All(needed), Route::Resolved)?;
        state.writes.check_idle(&rules.table, "TRUNCATE")?;
    }
    for rules in &tables {
        state.lock_table(rules, TableLockMode::AccessExclusive);
        state.lock_table(rules, TableLockMode::Share);
        state.for_each_row(rules, |state, row| {
            state.delete(rules, &row)?;
            // All rows that refer to this one are deleted too.
            state.checks.clear();
            Ok(())
        })?;
        if truncate.restarts_identity {
            for relation in environment.catalog.relations() {
                if let Relation::Sequence(sequence) = relation
                    && sequence
                        .owner
                        .is_some_and(|(table, _)| table == rules.table.id)
                {
                    environment.catalog.check_owner(role, sequence.id)?;
                    state
                        .writes
                        .require_table_lock(sequence.id, TableLockMode::AccessExclusive);
                    environment
                        .session
                        .restart_sequence(sequence.id, sequence.start)?;
                }
            }
        }
    }
    Ok(result)
}
