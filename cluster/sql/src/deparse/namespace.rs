//! Names of relations in a printed query.
//!
//! Each column is printed behind the name of its relation. So a relation must not hide another one: it gets a
//! suffix such as `_1` if its query or an enclosing one has the name already.

use pyralog_parser::ast::{FromItem, FromSource};
use pyralog_types::{NAME_BYTES_MAX, Name};

use crate::query::{ScopeColumn, ScopeRelation, output_name};

/// Relations of a query and of those around it.
#[derive(Clone, Default)]
pub(super) struct Namespace<'n> {
    /// Printed name of each item of `FROM`, visible or not.
    items: Vec<(&'n FromItem, String)>,
    /// Visible relations, from the outermost query.
    levels: Vec<Visible<'n>>,
    /// Visible `WITH` queries.
    pub(super) ctes: Vec<&'n Name>,
    /// All `WITH` queries, visible or not. A table of the same name is printed with its schema.
    pub(super) cte_names: Vec<&'n Name>,
}

/// Visible part of a `FROM`.
#[derive(Clone)]
struct Visible<'n> {
    /// Relations with their printed names.
    relations: Vec<(&'n ScopeRelation, String)>,
    columns: &'n [ScopeColumn],
}

/// Returns the name by which the query refers to an item; `None` for a join without an alias.
pub(super) fn written_name(item: &FromItem) -> Option<String> {
    match (&item.alias, &item.source) {
        (Some(alias), _) => Some(alias.name.to_string()),
        (None, FromSource::Relation { name, .. }) => Some(name.name.to_string()),
        (None, FromSource::Functions { functions, .. }) => {
            Some(output_name(&functions.first()?.call))
        }
        _ => None,
    }
}

/// Returns items and the operands of joins among them, these before their join. `enters` selects the joins.
pub(super) fn flatten(items: &[FromItem], enters: fn(&FromItem) -> bool) -> Vec<&FromItem> {
    let mut waiting: Vec<_> = items.iter().collect();
    let mut found = Vec::new();
    while let Some(item) = waiting.pop() {
        found.push(item);
        if let FromSource::Join(join) = &item.source
            && enters(item)
        {
            waiting.extend([&join.left, &join.right]);
        }
    }
    found.reverse();
    found
}

impl<'n> Namespace<'n> {
    /// Assigns names to the items of a `FROM`.
    pub(super) fn with_items(&self, items: &'n [FromItem]) -> Self {
        let mut namespace = self.clone();
        for item in flatten(items, |_| true) {
            let Some(written) = written_name(item) else {
                continue;
            };
            let (mut name, mut number) = (written.clone(), 0);
            while namespace.items.iter().any(|(_, used)| *used == name) {
                number += 1;
                let suffix = format!("_{number}");
                let end = written.floor_char_boundary(NAME_BYTES_MAX - suffix.len());
                name = format!("{}{suffix}", &written[..end]);
            }
            namespace.items.push((item, name));
        }
        namespace
    }

    /// Makes the relations and columns of some items visible.
    pub(super) fn with_visible(
        &self,
        items: &[&FromItem],
        relations: &'n [ScopeRelation],
        columns: &'n [ScopeColumn],
    ) -> Self {
        let mut items: Vec<_> = items
            .iter()
            .flat_map(|item| flatten(std::slice::from_ref(*item), |join| join.alias.is_none()))
            .collect();
        let relations = relations.iter().map(|relation| {
            let index = items
                .iter()
                .position(|item| written_name(item).as_deref() == Some(&*relation.name));
            let printed = index.and_then(|index| self.printed_name(items.remove(index)));
            (relation, printed.unwrap_or(&relation.name).to_owned())
        });
        let relations = relations.collect();
        let mut namespace = self.clone();
        namespace.levels.push(Visible { relations, columns });
        namespace
    }

    pub(super) fn printed_name(&self, item: &FromItem) -> Option<&str> {
        let found = self
            .items
            .iter()
            .find(|(known, _)| std::ptr::eq(*known, item));
        found.map(|(_, name)| name.as_str())
    }

    /// Finds a relation. Returns it with its printed name.
    pub(super) fn find_relation(&self, qualifier: &[Name]) -> Option<(&ScopeRelation, &str)> {
        let mut relations = self.levels.iter().rev().flat_map(|level| &level.relations);
        let (relation, name) = relations.find(|(relation, _)| relation.is_named(qualifier))?;
        Some((relation, name))
    }

    /// Returns the printed name of the relation of a column; `None` if a join merges the column from two.
    pub(super) fn relation_of(&self, qualifier: &[Name], name: &str) -> Option<&str> {
        if !qualifier.is_empty() {
            return Some(self.find_relation(qualifier)?.1);
        }
        self.levels.iter().rev().find_map(|level| {
            let column = level.columns.iter().find(|column| *column.name == *name)?;
            Some(level.relation_of(column))
        })?
    }

    /// Returns the columns of `*` or `relation.*`, each with the printed name of its relation.
    pub(super) fn expand(&self, qualifier: &[Name]) -> Vec<(Option<&str>, &ScopeColumn)> {
        let mut columns: Vec<_> = match (self.find_relation(qualifier), self.levels.last()) {
            (Some((relation, name)), _) => relation
                .columns
                .iter()
                .map(|column| (Some(name), column))
                .collect(),
            (None, Some(level)) => level
                .columns
                .iter()
                .map(|column| (level.relation_of(column), column))
                .collect(),
            (None, None) => Vec::new(),
        };
        columns.retain(|(_, column)| !column.is_system);
        columns
    }
}

impl Visible<'_> {
    fn relation_of(&self, column: &ScopeColumn) -> Option<&str> {
        let is_same = |other: &ScopeColumn| {
            other.name == column.name && other.value.expression == column.value.expression
        };
        let found = self
            .relations
            .iter()
            .find(|(relation, _)| relation.columns.iter().any(is_same));
        found.map(|(_, name)| name.as_str())
    }
}
