//! Binding of `ERASE`.

use std::collections::BTreeSet;

use pyralog_parser::ast::{Assignment, Delete, ExprKind, Literal};
use pyralog_primitives::codec::List;
use pyralog_types::command::ErasedContent;
use pyralog_types::{Datum, SqlError, SqlState};

use super::{BoundErasure, BoundUpdate, RowChange, bind_change};
use crate::catalog::{RowKey, Table};
use crate::expression::Expression;
use crate::expression::bind::Clause;
use crate::query::{CHANGE_COLUMN_COUNT, Context, Cte, Plan, Scope, optimize_bounded};

/// Binds `ERASE`: a deletion, or an update that sets the columns to NULL, and the search for all versions.
pub(super) fn bind_erasure(
    context: Context<'_>,
    ctes: Vec<Cte>,
    erase: &Delete,
) -> Result<BoundErasure, SqlError> {
    let assignments = erase.erased_columns.iter().map(|column| Assignment {
        columns: vec![column.clone()],
        is_row: false,
        value: ExprKind::Literal(Literal::Null).into(),
    });
    let assignments: Vec<_> = assignments.collect();
    let clauses = RowChange {
        assignments: &assignments,
        ..erase.into()
    };
    let (change, _) = bind_change(context, Vec::new(), &clauses)?;
    let environment = context.binder.environment;
    let table = &change.rules.table;
    environment
        .catalog
        .check_owner(environment.session.role(), table.id)?;
    let erased_content = if assignments.is_empty() {
        ErasedContent::All
    } else {
        erased_columns(&change)?
    };
    // This plan runs first, so it starts the `WITH` queries.
    let versions = optimize_bounded(
        bind_versions(context, erase, table)?.with_ctes(ctes),
        context.binder.environment.session,
    )?;
    Ok(BoundErasure {
        change,
        content: erased_content,
        versions,
    })
}

/// Returns the columns that an update erases.
fn erased_columns(change: &BoundUpdate) -> Result<ErasedContent, SqlError> {
    let table = &change.rules.table;
    let mut erased: BTreeSet<usize> = change.columns.iter().copied().collect();
    // A generated column contains what it was computed from.
    for (generated, expression) in &change.rules.generated {
        let mut has_erased = false;
        expression.for_each_column(&mut |column| has_erased |= erased.contains(&column));
        if has_erased {
            erased.insert(*generated);
        }
    }
    if let RowKey::Columns(key) = &table.key
        && let Some(column) = key
            .iter()
            .find(|column| erased.contains(&column.to_index()))
    {
        let name = &table.columns[column.to_index()].name;
        let message = format!("cannot erase column \"{name}\", because it is in the primary key");
        let hint = "Erase the rows: ERASE FROM … WHERE …";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_hint(hint));
    }
    let positions = erased.into_iter().map(u16::try_from);
    let positions = positions.collect::<Result<Vec<u16>, _>>();
    let positions = positions.expect("the number of columns is bounded");
    Ok(ErasedContent::Columns(
        List::new(positions).expect("as above"),
    ))
}

/// Binds the search for all versions of rows that `ERASE` concerns.
fn bind_versions(context: Context<'_>, erase: &Delete, table: &Table) -> Result<Plan, SqlError> {
    let (mut plan, relation) =
        context.scan_history(table, erase.alias.as_ref().unwrap_or(&table.name))?;
    let scope = Scope {
        relations: std::slice::from_ref(&relation),
        columns: &relation.columns,
        ..context.empty_scope()
    };
    if let Some(condition) = &erase.condition {
        let bound = context.with_binder(&scope, Clause::Where, |binder| {
            binder.bind_condition(condition)
        })?;
        plan = plan.filter(Some(bound));
    }
    // Other columns may have had types that cannot be converted.
    let key = match &table.key {
        RowKey::Columns(columns) => &**columns,
        RowKey::Hidden => &[],
    };
    let count = table.columns.len();
    let columns = (0..count).map(|index| {
        if key.iter().any(|column| column.to_index() == index) {
            Expression::Column(index)
        } else {
            Expression::Constant(Datum::Null)
        }
    });
    let columns = columns.chain([Expression::Column(count + CHANGE_COLUMN_COUNT)]);
    Ok(plan.project(columns.collect()))
}
