//! `EXPLAIN` of statements that change rows.

use pyralog_types::SqlError;

use super::bind::{Arbiter, BoundCommand, BoundConflict, BoundWrite};
use super::rules::TableRules;
use crate::query::{ExplainOptions, Explainer, Node, Plan};
use crate::stack::with_depth;

impl BoundWrite {
    /// Returns the plan nodes of the statement. `WITH` queries that write belong to the last one.
    pub(crate) fn explain(&self, options: ExplainOptions) -> Result<Node, SqlError> {
        with_depth(self.depth, || {
            let (mut ctes, mut last) = (Vec::new(), Node::default());
            for step in self.steps.iter() {
                let node = explain_command(&step.command, options)?;
                match &step.cte {
                    Some((_, name)) => ctes.push(node.with_label(format!("CTE {name}"))),
                    None => last = node,
                }
            }
            last.insert_inputs(ctes);
            Ok(last)
        })
    }
}

fn explain_command(command: &BoundCommand, options: ExplainOptions) -> Result<Node, SqlError> {
    let input = |plan: &Plan| Explainer::new(options, &[]).explain(&mut plan.clone());
    Ok(match command {
        BoundCommand::Insert(insert) => {
            let input = input(&insert.plan)?;
            let mut node = Node::change("Insert", &insert.rules.table.name, input);
            if let Some(conflict) = &insert.conflict {
                add_conflict(&mut node, conflict, &insert.rules);
            }
            node
        }
        BoundCommand::Update(update) => {
            Node::change("Update", &update.rules.table.name, input(&update.plan)?)
        }
        BoundCommand::Delete(delete) => {
            Node::change("Delete", &delete.rules.table.name, input(&delete.plan)?)
        }
        BoundCommand::Erase(erasure) => {
            let change = &erasure.change;
            Node::change("Erase", &change.rules.table.name, input(&change.plan)?)
        }
        BoundCommand::Query(plan) => input(plan)?,
    })
}

fn add_conflict(node: &mut Node, conflict: &BoundConflict, rules: &TableRules) {
    let resolution = if conflict.update.is_some() {
        "UPDATE"
    } else {
        "NOTHING"
    };
    node.add("Conflict Resolution", resolution.to_owned());
    let arbiters = conflict
        .arbiters
        .iter()
        .filter_map(|arbiter| match arbiter {
            Arbiter::RowKey => rules.table.row_key_name(),
            Arbiter::Index(slot) => Some(&rules.indexes[*slot].index.name),
        });
    let arbiters: Vec<_> = arbiters.map(ToString::to_string).collect();
    if !arbiters.is_empty() {
        node.add("Conflict Arbiter Indexes", arbiters.join(", "));
    }
}
