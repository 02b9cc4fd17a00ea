//! Sorts that an index replaces.

use std::sync::Arc;

use pyralog_types::ColumnOrder;

use super::access::candidates;
use crate::catalog::Table;
use crate::expression::Expression;
use crate::query::plan::{Access, Bounds, Plan, RowVersions, Scan, Sort, SortKey};

/// Sorts rows, unless they come in the right order. With a limit, an index with the order is better
/// than to read all rows.
pub(super) fn sort(mut input: Plan, keys: Vec<SortKey>, limit: Option<Expression>) -> Plan {
    let columns = keys.iter().map(|key| match key.value.expression {
        Expression::Column(column) => Some((column, key)),
        _ => None,
    });
    if let Some(columns) = columns.collect::<Option<Vec<_>>>()
        && is_sorted(&mut input, &columns, limit.is_some())
    {
        return input;
    }
    Plan::Sort(Arc::new(Sort { input, keys, limit }))
}

/// Makes a plan node return sorted rows, if its table can be read in this order.
fn is_sorted(plan: &mut Plan, keys: &[(usize, &SortKey)], has_limit: bool) -> bool {
    match plan {
        Plan::Filter(filter) => is_sorted(&mut Arc::make_mut(filter).input, keys, has_limit),
        Plan::Project(project) => {
            let columns = keys
                .iter()
                .map(|(column, key)| match project.expressions[*column] {
                    Expression::Column(column) => Some((column, *key)),
                    _ => None,
                });
            let Some(columns) = columns.collect::<Option<Vec<_>>>() else {
                return false;
            };
            is_sorted(&mut Arc::make_mut(project).input, &columns, has_limit)
        }
        Plan::Scan(scan) => choose_order(Arc::make_mut(scan), keys, has_limit),
        _ => false,
    }
}

fn choose_order(scan: &mut Scan, keys: &[(usize, &SortKey)], has_limit: bool) -> bool {
    let table = Arc::clone(&scan.table);
    let (Access::Rows(bounds) | Access::Index(_, bounds)) = &scan.access;
    if bounds.any.is_some() || matches!(scan.versions, RowVersions::All) {
        return false;
    }
    let is_unlimited = bounds.is_unlimited();
    for (candidate, columns, _) in candidates(&table) {
        let is_current = match (&scan.access, &candidate) {
            (Access::Rows(_), Access::Rows(_)) => true,
            (Access::Index(one, _), Access::Index(two, _)) => one.id == two.id,
            _ => false,
        };
        if !(is_current || is_unlimited && has_limit) {
            continue;
        }
        let equal = if is_current { bounds.equal.len() } else { 0 };
        let orders = orders(&candidate, columns.len());
        if let Some(is_backward) = direction(&table, &columns[equal..], &orders[equal..], keys) {
            let mut bounds = if is_current {
                bounds.clone()
            } else {
                Bounds::default()
            };
            bounds.is_backward = is_backward;
            scan.access = match candidate {
                Access::Rows(_) => Access::Rows(bounds),
                Access::Index(index, _) => Access::Index(index, bounds),
            };
            return true;
        }
    }
    false
}

fn orders(access: &Access, count: usize) -> Vec<ColumnOrder> {
    match access {
        Access::Rows(_) => vec![ColumnOrder::ASCENDING; count],
        Access::Index(index, _) => index
            .columns
            .iter()
            .take(count)
            .map(|column| column.order)
            .collect(),
    }
}

/// Reports whether the columns of a key have the order of a sort, and whether backward.
fn direction(
    table: &Table,
    columns: &[usize],
    orders: &[ColumnOrder],
    keys: &[(usize, &SortKey)],
) -> Option<bool> {
    if keys.len() > columns.len() {
        return None;
    }
    let mut is_backward = None;
    for ((column, order), (wanted, key)) in columns.iter().zip(orders).zip(keys) {
        let is_reversed = order.is_descending != key.is_descending;
        let has_nulls = table
            .columns
            .get(*column)
            .is_none_or(|column| column.is_nullable);
        let is_in_key = table
            .primary_key()
            .is_some_and(|key| key.iter().any(|position| position.to_index() == *column));
        let nulls_match = (order.has_nulls_first != key.has_nulls_first) == is_reversed;
        let is_same = column == wanted && (nulls_match || !has_nulls || is_in_key);
        if !is_same || is_backward.is_some_and(|known| known != is_reversed) {
            return None;
        }
        is_backward = Some(is_reversed);
    }
    is_backward
}
