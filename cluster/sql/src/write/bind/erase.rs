//! Binding of `ERASE`.

use std::collections::BTreeSet;

use pyralog_primitives::codec::List;
use pyralog_types::command::ErasedContent;
use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::With;

use super::{Bound, BoundCommand, BoundErasure, bind_in, bind_update, parse_item, table_text};
use crate::catalog::RowKey;
use crate::expression::Expression;
use crate::expression::bind::Clause;
use crate::query::{BoundQuery, CHANGE_COLUMN_COUNT, Context, Plan, Scope, optimize_bounded};
use crate::syntax::{Assignment, Delete, Update, parse_expression};
use crate::write::rules::TableRules;

/// Binds `ERASE` with columns: an update that sets them to NULL, and the search for all versions.
pub(super) fn bind_column_erasure(
    context: Context<'_>,
    with: Option<&With>,
    erase: &Delete,
) -> Result<Bound, SqlError> {
    let null = parse_expression("NULL")?;
    let assignments = erase.erased_columns.iter().map(|column| Assignment {
        columns: vec![column.clone()],
        is_row: false,
        value: null.clone(),
    });
    let update = Update {
        table: erase.table.clone(),
        alias: erase.alias.clone(),
        assignments: assignments.collect(),
        from: Vec::new(),
        condition: erase.condition.clone(),
        returning: Vec::new(),
    };
    let (command, outputs) = bind_update(context, with, &update)?;
    let BoundCommand::Update(change) = command else {
        return Ok((command, outputs));
    };
    let environment = context.binder.environment;
    let table = &change.rules.table;
    environment
        .catalog
        .check_owner(environment.session.role(), table.id)?;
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
    let versions = bind_versions(context, with, erase, &change.rules)?;
    let command = BoundCommand::Erase(BoundErasure {
        change,
        content: ErasedContent::Columns(List::new(positions).expect("as above")),
        versions,
    });
    Ok((command, outputs))
}

/// Binds the search for all versions of rows that `ERASE` concerns.
pub(super) fn bind_versions(
    context: Context<'_>,
    with: Option<&With>,
    erase: &Delete,
    rules: &TableRules,
) -> Result<Plan, SqlError> {
    let name = &erase.table.value;
    let table = table_text(rules, name).replace('\'', "''");
    let alias = erase.alias.as_ref().unwrap_or(&name.name);
    let item = parse_item(&format!("history('{table}')"), Some(alias))?;
    let bound = bind_in(context, with, &mut |context| {
        let source = context.bind_from(std::slice::from_ref(&item))?;
        let scope = Scope {
            relations: &source.relations,
            columns: &source.columns,
            parent: context.outer,
            ctes: context.ctes,
        };
        let mut plan = source.plan.unwrap_or_else(Plan::one_row);
        if let Some(condition) = &erase.condition {
            let bound = context.with_binder(&scope, Clause::Where, |binder| {
                binder.bind_condition(condition)
            })?;
            plan = plan.filter(Some(bound));
        }
        // Other columns may have had types that cannot be converted.
        let key = match &rules.table.key {
            RowKey::Columns(columns) => &**columns,
            RowKey::Hidden => &[],
        };
        let count = rules.table.columns.len();
        let columns = (0..count).map(|index| {
            if key.iter().any(|column| column.to_index() == index) {
                Expression::Column(index)
            } else {
                Expression::Constant(Datum::Null)
            }
        });
        let columns = columns.chain([Expression::Column(count + CHANGE_COLUMN_COUNT)]);
        Ok(BoundQuery {
            plan: plan.project(columns.collect()),
            columns: Vec::new(),
        })
    })?;
    optimize_bounded(bound.plan)
}
