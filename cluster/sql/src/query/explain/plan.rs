//! Nodes of a plan with the names of PostgreSQL's.

use std::sync::Arc;

use pyralog_types::SqlError;

use super::expression::{Names, Scope};
use super::{ExplainOptions, Node};
use crate::catalog::{IndexTerm, RowKey, Table};
use crate::expression::{Expression, quote_identifier};
use crate::query::plan::{
    Access, AggregateNode, Bounds, Counted, Cte, Filter, FunctionScan, FunctionSource, Join,
    JoinKind, Plan, RowVersions, Scan, SetOperation, SetOperator, With,
};
use crate::query::run::NodeCounts;
use crate::stack::with_step;

/// Kind of a plan node that reads a relation.
#[derive(Clone, Copy)]
struct ScanKind {
    node_type: &'static str,
    /// Property with the name of the relation.
    property: &'static str,
}

const TABLE_SCAN: ScanKind = ScanKind {
    node_type: "Seq Scan",
    property: "Relation Name",
};

/// State of explaining a statement.
pub(crate) struct Explainer<'c> {
    options: ExplainOptions,
    /// Rows of the plan nodes that were counted.
    counts: &'c [NodeCounts],
    /// Names of the relations so far, to tell two uses of a table apart.
    relations: Vec<String>,
    /// Set if columns are shown with their relations, because there are several.
    is_qualified: bool,
    subplan_count: usize,
    /// Subqueries of the current plan node.
    subplans: Vec<Node>,
}

type Explained = (Node, Names);

impl<'c> Explainer<'c> {
    pub(crate) fn new(options: ExplainOptions, counts: &'c [NodeCounts]) -> Self {
        Self {
            options,
            counts,
            relations: Vec::new(),
            is_qualified: false,
            subplan_count: 0,
            subplans: Vec::new(),
        }
    }

    /// Explains a plan.
    pub(crate) fn explain(&mut self, plan: &mut Plan) -> Result<Node, SqlError> {
        let mut count = 0;
        count_relations(plan, &mut count)?;
        self.is_qualified = count > 1;
        Ok(self.plan_node(plan, &[]).0)
    }

    /// Explains a subquery of an expression, and returns its number.
    pub(super) fn add_subplan(
        &mut self,
        plan: &Plan,
        captures: &[Arc<str>],
        is_constant: bool,
    ) -> usize {
        self.subplan_count += 1;
        let number = self.subplan_count;
        let outer = std::mem::take(&mut self.subplans);
        let (node, _) = self.plan_node(plan, captures);
        let label = if is_constant {
            format!("InitPlan {number} (returns ${})", number - 1)
        } else {
            format!("SubPlan {number}")
        };
        self.subplans = outer;
        self.subplans.push(node.with_label(label));
        number
    }

    /// Returns a name for a relation that no other one has.
    fn relation_name(&mut self, name: &str) -> String {
        let mut own = name.to_owned();
        let mut number = 0;
        while self.relations.contains(&own) {
            number += 1;
            own = format!("{name}_{number}");
        }
        self.relations.push(own.clone());
        own
    }

    /// Returns names of columns, with the relation if there are several.
    fn column_names<'n>(&self, relation: &str, names: impl Iterator<Item = &'n str>) -> Names {
        let names = names.map(|name| {
            let name = quote_identifier(name);
            if self.is_qualified {
                format!("{}.{name}", quote_identifier(relation)).into()
            } else {
                name.into()
            }
        });
        names.collect()
    }

    /// Explains a plan node with those below it, and returns the names of its columns.
    fn plan_node(&mut self, plan: &Plan, outer: &[Arc<str>]) -> Explained {
        with_step(|| {
            let before = std::mem::take(&mut self.subplans);
            let (mut node, names) = self.plan_node_inner(plan, outer);
            // Values that are calculated once come before the inputs.
            let own = std::mem::replace(&mut self.subplans, before);
            let is_first = |node: &Node| {
                let label = node.label.as_ref();
                label.is_some_and(|label| label.starts_with("InitPlan"))
            };
            let (first, last): (Vec<_>, Vec<_>) = own.into_iter().partition(is_first);
            node.insert_inputs(first);
            node.inputs.extend(last);
            (node, names)
        })
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each kind of plan node")]
    fn plan_node_inner(&mut self, plan: &Plan, outer: &[Arc<str>]) -> Explained {
        match plan {
            Plan::Values(values) => {
                if let [row] = values.rows.as_slice() {
                    let scope = Scope::new(&[], outer);
                    let names = row.iter().map(|value| self.text(value, scope).into());
                    let names = names.collect();
                    (Node::new("Result", Vec::new()), names)
                } else {
                    let mut node = Node::new("Values Scan", Vec::new());
                    let name = self.relation_name("*VALUES*");
                    node.title = format!("{} on {}", node.title, quote_identifier(&name));
                    node.names.push(("Alias", name.clone()));
                    let columns = (1..=values.width).map(|index| format!("column{index}"));
                    let columns: Vec<_> = columns.collect();
                    let names = self.column_names(&name, columns.iter().map(String::as_str));
                    (node, names)
                }
            }
            Plan::Scan(scan) => self.scan(scan, outer),
            Plan::VirtualScan(scan) => {
                let (mut node, alias) = self.relation(TABLE_SCAN, &scan.relation.name, None);
                let columns = scan.relation.columns.iter().map(|(name, _)| &**name);
                let names = self.column_names(&alias, columns.chain(["tableoid"]));
                for (column, value) in &scan.lookups {
                    let value = self.text(value, Scope::new(&[], outer));
                    add_filter(&mut node, format!("({} = {value})", names[*column]));
                }
                self.filter(&mut node, scan.filter.as_ref(), &names, outer);
                (node, names)
            }
            Plan::FunctionScan(scan) => self.function_scan(scan, outer),
            Plan::CteScan(scan) => {
                let node_type = if scan.is_working_table {
                    "WorkTable Scan"
                } else {
                    "CTE Scan"
                };
                let kind = ScanKind {
                    node_type,
                    property: "CTE Name",
                };
                let (node, alias) = self.relation(kind, &scan.name, scan.alias.as_deref());
                let columns = scan.columns.iter().map(|name| &**name);
                (node, self.column_names(&alias, columns))
            }
            Plan::ColumnarScan(_, width) => {
                let names = (1..=*width).map(|index| format!("column{index}").into());
                (Node::new("Custom Scan", Vec::new()), names.collect())
            }
            Plan::With(with) => self.with(with, outer),
            Plan::Filter(filter) => self.filter_node(filter, outer),
            Plan::Project(project) => {
                let (mut node, names) = self.plan_node(&project.input, outer);
                let scope = Scope::new(&names, outer);
                let values = project.expressions.iter();
                let values: Vec<_> = values.map(|value| self.text(value, scope)).collect();
                if self.options.is_verbose {
                    node.details.retain(|(name, _)| *name != "Output");
                    node.details.insert(0, ("Output", values.clone()));
                }
                (node, values.into_iter().map(Into::into).collect())
            }
            Plan::ProjectSet(set) => {
                let (input, mut names) = self.plan_node(&set.input, outer);
                let calls = set.calls.iter();
                let calls = calls.map(|call| self.set_call(call, Scope::new(&names, outer)).into());
                let calls: Names = calls.collect();
                names.extend(calls);
                (Node::new("ProjectSet", vec![input]), names)
            }
            Plan::Join(join) => self.join(join, outer),
            Plan::Aggregate(grouping) => self.aggregate_node(grouping, outer),
            Plan::Window(window) => {
                let (input, mut names) = self.plan_node(&window.input, outer);
                let calls = window.calls.iter();
                let calls = calls.map(|call| self.window(call, Scope::new(&names, outer)).into());
                let calls: Names = calls.collect();
                names.extend(calls);
                (Node::new("WindowAgg", vec![input]), names)
            }
            Plan::Sort(sort) => {
                let (input, names) = self.plan_node(&sort.input, outer);
                let mut node = Node::new("Sort", vec![input]);
                let scope = Scope::new(&names, outer);
                let keys = sort.keys.iter().map(|key| self.sort_key(key, scope));
                node.details.push(("Sort Key", keys.collect()));
                (node, names)
            }
            Plan::Distinct(distinct) => {
                let (input, names) = self.plan_node(&distinct.input, outer);
                if distinct.keys.is_some() {
                    return (Node::new("Unique", vec![input]), names);
                }
                let mut node = hash_aggregate(input);
                let keys = names.iter().map(ToString::to_string).collect();
                node.details.push(("Group Key", keys));
                (node, names)
            }
            Plan::LockRows(node) => {
                let (input, names) = self.plan_node(&node.input, outer);
                let names = node
                    .columns
                    .iter()
                    .map(|column| Arc::clone(&names[*column]));
                (Node::new("LockRows", vec![input]), names.collect())
            }
            Plan::Limit(limit) => {
                let (input, names) = self.plan_node(&limit.input, outer);
                (Node::new("Limit", vec![input]), names)
            }
            Plan::SetOperation(operation) => self.set_operation(operation, outer),
            Plan::Barrier(input) => {
                let (input, names) = self.plan_node(input, outer);
                (Node::new("Subquery Scan", vec![input]), names)
            }
            Plan::Counted(counted) => {
                let (mut node, names) = self.plan_node(&counted.input, outer);
                let counts = self.counts.get(counted.number).copied();
                node.counts = Some(counts.unwrap_or_default());
                (node, names)
            }
            // An explanation is the outermost plan node, and explains only those below it.
            Plan::Analyze(analyze) => self.plan_node(&analyze.input, outer),
        }
    }

    /// Creates a plan node that reads a relation, and returns the name for its columns.
    fn relation(&mut self, kind: ScanKind, name: &str, alias: Option<&str>) -> (Node, String) {
        let mut node = Node::new(kind.node_type, Vec::new());
        let own = self.relation_name(alias.unwrap_or(name));
        node.title = format!("{} on {}", node.title, quote_identifier(name));
        if own != name {
            node.title = format!("{} {}", node.title, quote_identifier(&own));
        }
        node.names.push((kind.property, name.to_owned()));
        node.names.push(("Alias", own.clone()));
        (node, own)
    }

    fn filter_node(&mut self, filter: &Filter, outer: &[Arc<str>]) -> Explained {
        let (mut node, names) = self.plan_node(&filter.input, outer);
        if filter.is_one_time() {
            node = Node::new("Result", vec![node]);
            node.add(
                "One-Time Filter",
                self.text(&filter.condition, Scope::new(&names, outer)),
            );
        } else {
            self.filter(&mut node, Some(&filter.condition), &names, outer);
        }
        (node, names)
    }

    fn filter(
        &mut self,
        node: &mut Node,
        condition: Option<&Expression>,
        names: &[Arc<str>],
        outer: &[Arc<str>],
    ) {
        if let Some(condition) = condition {
            let text = self.text(condition, Scope::new(names, outer));
            add_filter(node, text);
        }
    }

    fn scan(&mut self, scan: &Scan, outer: &[Arc<str>]) -> Explained {
        let table = &scan.table;
        let (bounds, index, key) = match &scan.access {
            Access::Rows(bounds) => {
                let name = table.row_key_name().map(ToString::to_string);
                (bounds, name, row_key_columns(table))
            }
            Access::Index(index, bounds) => {
                let columns = index.columns.iter().map(|column| match &column.term {
                    IndexTerm::Column(position) => KeyColumn::Column(position.to_index()),
                    IndexTerm::Expression(text, _) => KeyColumn::Expression(text.clone()),
                });
                (bounds, Some(index.name.to_string()), columns.collect())
            }
        };
        let is_whole = bounds.is_unlimited() && !bounds.is_backward;
        let index = index.filter(|_| !(is_whole && matches!(scan.access, Access::Rows(_))));
        let kind = if index.is_some() {
            ScanKind {
                node_type: "Index Scan",
                ..TABLE_SCAN
            }
        } else {
            TABLE_SCAN
        };
        let (mut node, alias) = self.relation(kind, &table.name, scan.alias.as_deref());
        if let Some(index) = index {
            let direction = if bounds.is_backward { " Backward" } else { "" };
            let rest = node.title[kind.node_type.len()..].to_owned();
            let index_name = quote_identifier(&index);
            node.title = format!("{}{direction} using {index_name}{rest}", kind.node_type);
            node.names.push(("Index Name", index));
        }
        let columns = table.columns.iter().map(|column| &*column.name);
        let names = self.column_names(
            &alias,
            columns.chain(["_key", "_version", "tableoid", "_signer"]),
        );
        let conditions = self.bounds(bounds, &key, &names, outer);
        if !conditions.is_empty() {
            node.add("Index Cond", all(conditions));
        }
        if let RowVersions::AsOf(point) = &scan.versions {
            let point = self.text(point, Scope::new(&[], outer));
            node.add("As Of", point);
        }
        self.filter(&mut node, scan.filter.as_ref(), &names, outer);
        (node, names)
    }

    /// Returns the conditions that limit a scan.
    fn bounds(
        &mut self,
        bounds: &Bounds,
        key: &[KeyColumn],
        names: &[Arc<str>],
        outer: &[Arc<str>],
    ) -> Vec<String> {
        let column = |index: usize| match key.get(index) {
            Some(KeyColumn::Column(position)) => names[*position].to_string(),
            Some(KeyColumn::Expression(text)) => format!("({text})"),
            None => "?column?".to_owned(),
        };
        let mut conditions = Vec::new();
        let mut add = |index, operator: &str, value: &Expression, end: &str| {
            let value = self.text(value, Scope::new(&[], outer));
            conditions.push(format!("({} {operator}{value}{end})", column(index)));
        };
        for (index, value) in bounds.equal.iter().enumerate() {
            add(index, "= ", &value.value, "");
        }
        let next = bounds.equal.len();
        if let Some(array) = &bounds.any {
            add(next, "= ANY (", &array.value, ")");
        }
        if let Some((value, is_included)) = &bounds.low {
            add(
                next,
                if *is_included { ">= " } else { "> " },
                &value.value,
                "",
            );
        }
        if let Some((value, is_included)) = &bounds.high {
            add(
                next,
                if *is_included { "<= " } else { "< " },
                &value.value,
                "",
            );
        }
        conditions
    }

    fn function_scan(&mut self, scan: &FunctionScan, outer: &[Arc<str>]) -> Explained {
        let scope = Scope::new(&[], outer);
        let (mut function, mut calls) = ("", Vec::new());
        for (source, _) in scan.functions.iter().rev() {
            let (name, call) = match source {
                FunctionSource::Set(call) => (call.function.name, self.set_call(call, scope)),
                FunctionSource::Scalar(value) => {
                    let name = match value {
                        Expression::Call(call) => call.function.name,
                        _ => "function",
                    };
                    (name, self.text(value, scope))
                }
            };
            function = name;
            calls.insert(0, call);
        }
        let kind = ScanKind {
            node_type: "Function Scan",
            property: "Function Name",
        };
        let (mut node, alias) = self.relation(kind, function, Some(&scan.alias));
        if self.options.is_verbose {
            node.add("Function Call", calls.join(", "));
        }
        let columns = scan.columns.iter().map(|name| &**name);
        let names = self.column_names(&alias, columns);
        (node, names)
    }

    fn with(&mut self, with: &With, outer: &[Arc<str>]) -> Explained {
        let (mut node, names) = self.plan_node(&with.body, outer);
        let ctes = with.ctes.iter().map(|cte| self.cte(cte, outer));
        let ctes: Vec<_> = ctes.collect();
        node.insert_inputs(ctes);
        (node, names)
    }

    fn cte(&mut self, cte: &Cte, outer: &[Arc<str>]) -> Node {
        let (mut node, _) = self.plan_node(&cte.plan, outer);
        if let Some((recursion, _)) = &cte.recursion {
            let (recursion, _) = self.plan_node(recursion, outer);
            node = Node::new("Recursive Union", vec![node, recursion]);
        }
        node.with_label(format!("CTE {}", cte.name))
    }

    fn join(&mut self, join: &Join, outer: &[Arc<str>]) -> Explained {
        let (left, mut names) = self.plan_node(&join.left, outer);
        let (right, right_names) = match &join.captures {
            None => self.plan_node(&join.right, outer),
            Some(captures) => {
                let scope = Scope::new(&names, outer);
                let captures = captures.iter().map(|value| self.text(value, scope).into());
                let captures: Names = captures.collect();
                self.plan_node(&join.right, &captures)
            }
        };
        let keys = join.keys.iter().map(|(one, two)| {
            let one = self.text(one, Scope::new(&names, outer));
            let two = self.text(two, Scope::new(&right_names, outer));
            format!("({one} = {two})")
        });
        let keys: Vec<_> = keys.collect();
        names.extend(right_names);
        // A join without keys keeps the right rows too.
        let (method, right) = match (&join.captures, keys.is_empty()) {
            (Some(_), _) => ("Nested Loop", right),
            (None, true) => ("Nested Loop", Node::new("Materialize", vec![right])),
            (None, false) => ("Hash Join", Node::new("Hash", vec![right])),
        };
        let mut node = Node::new(method, vec![left, right]);
        let kind = match join.kind {
            JoinKind::Inner => "Inner",
            JoinKind::Left => "Left",
            JoinKind::Right => "Right",
            JoinKind::Full => "Full",
        };
        if join.kind != JoinKind::Inner {
            let method = method.trim_end_matches(" Join");
            node.title = format!("{method} {kind} Join");
        }
        node.names.push(("Join Type", kind.to_owned()));
        if !keys.is_empty() {
            node.add("Hash Cond", all(keys));
        }
        if let Some(condition) = &join.condition {
            let condition = self.text(condition, Scope::new(&names, outer));
            node.add("Join Filter", condition);
        }
        (node, names)
    }

    fn aggregate_node(&mut self, grouping: &AggregateNode, outer: &[Arc<str>]) -> Explained {
        let (input, names) = self.plan_node(&grouping.input, outer);
        let scope = Scope::new(&names, outer);
        let keys = grouping.keys.iter().map(|key| self.text(key, scope).into());
        let keys: Names = keys.collect();
        let aggregates = grouping.aggregates.iter();
        let aggregates = aggregates.map(|call| self.aggregate(call, &keys, scope).into());
        let aggregates: Names = aggregates.collect();
        let node = match grouping.sets.as_slice() {
            [set] if set.is_empty() => Node::new("Aggregate", vec![input]),
            sets => {
                let mut node = hash_aggregate(input);
                let text = |set: &Vec<usize>| {
                    let keys = set.iter().map(|key| keys[*key].to_string());
                    keys.collect::<Vec<_>>()
                };
                if let [set] = sets {
                    node.details.push(("Group Key", text(set)));
                } else {
                    let sets = sets.iter().map(|set| format!("({})", text(set).join(", ")));
                    node.add("Grouping Sets", sets.collect::<Vec<_>>().join(", "));
                }
                node
            }
        };
        let number = ["grouping set".into()];
        (
            node,
            keys.into_iter().chain(aggregates).chain(number).collect(),
        )
    }

    fn set_operation(&mut self, operation: &SetOperation, outer: &[Arc<str>]) -> Explained {
        let mut inputs = vec![self.plan_node(&operation.right, outer).0];
        let mut left = &operation.left;
        while let Some(inner) = operation.union_below(left) {
            inputs.push(self.plan_node(&inner.right, outer).0);
            left = &inner.left;
        }
        let (first, names) = self.plan_node(left, outer);
        inputs.push(first);
        inputs.reverse();
        let all = if operation.is_all { " All" } else { "" };
        let node = match operation.operator {
            SetOperator::Union if operation.is_all => Node::new("Append", inputs),
            SetOperator::Union => {
                let mut node = hash_aggregate(Node::new("Append", inputs));
                let keys = names.iter().map(ToString::to_string).collect();
                node.details.push(("Group Key", keys));
                node
            }
            operator => {
                let command = if operator == SetOperator::Intersect {
                    "Intersect"
                } else {
                    "Except"
                };
                let mut node = Node::new("SetOp", inputs);
                node.title = format!("HashSetOp {command}{all}");
                node.names.push(("Command", format!("{command}{all}")));
                node
            }
        };
        (node, names)
    }
}

/// Column of a key or index.
enum KeyColumn {
    Column(usize),
    Expression(String),
}

fn row_key_columns(table: &Table) -> Vec<KeyColumn> {
    match &table.key {
        RowKey::Hidden => Vec::new(),
        RowKey::Columns(columns) => {
            let columns = columns.iter().map(|position| position.to_index());
            columns.map(KeyColumn::Column).collect()
        }
    }
}

fn hash_aggregate(input: Node) -> Node {
    let mut node = Node::new("Aggregate", vec![input]);
    "HashAggregate".clone_into(&mut node.title);
    node.names.push(("Strategy", "Hashed".to_owned()));
    node
}

fn all(conditions: Vec<String>) -> String {
    match <[String; 1]>::try_from(conditions) {
        Ok([condition]) => condition,
        Err(conditions) => format!("({})", conditions.join(" AND ")),
    }
}

/// Adds a condition to those that the rows of a plan node fulfil.
fn add_filter(node: &mut Node, condition: String) {
    let name = if node.is("Result") {
        "One-Time Filter"
    } else {
        "Filter"
    };
    let known = node.details.iter_mut().find(|(known, _)| *known == name);
    match known {
        Some((_, values)) => {
            let conditions = vec![values.join(" "), condition];
            *values = vec![all(conditions)];
        }
        None => node.add(name, condition),
    }
}

/// Passes each subquery of the expressions of a plan node to `visit`.
fn try_for_each_subquery(
    plan: &mut Plan,
    visit: &mut dyn FnMut(&mut Plan) -> Result<(), SqlError>,
) -> Result<(), SqlError> {
    fn search(
        expression: &mut Expression,
        visit: &mut dyn FnMut(&mut Plan) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        if let Expression::Subquery(subquery) = expression {
            visit(Arc::make_mut(&mut subquery.plan))?;
        }
        expression.try_for_each_part_mut(&mut |part| search(part, visit))
    }
    plan.try_for_each_expression_mut(&mut |expression| search(expression, visit))
}

/// Counts the relations that a plan reads.
fn count_relations(plan: &mut Plan, count: &mut usize) -> Result<(), SqlError> {
    *count += match plan {
        // The recheck is not shown.
        Plan::LockRows(node) => return count_relations(&mut Arc::make_mut(node).input, count),
        Plan::Values(values) => usize::from(values.rows.len() != 1),
        Plan::Scan(_) | Plan::VirtualScan(_) | Plan::FunctionScan(_) | Plan::CteScan(_) => 1,
        _ => 0,
    };
    try_for_each_subquery(plan, &mut |plan| count_relations(plan, count))?;
    plan.try_for_each_input_mut(&mut |input| count_relations(input, count))
}

/// Puts a counter above each plan node that is shown.
pub(super) fn count_nodes(plan: &mut Plan) {
    let mut next = 0;
    let counted = add_counter(plan, &mut next);
    counted.expect("the visit returns no errors");
}

fn add_counter(plan: &mut Plan, next: &mut usize) -> Result<(), SqlError> {
    add_counters_below(plan, next)?;
    let input = std::mem::replace(plan, Plan::one_row());
    let number = *next;
    *next += 1;
    *plan = Plan::Counted(Counted { input, number }.into());
    Ok(())
}

fn add_counters_below(plan: &mut Plan, next: &mut usize) -> Result<(), SqlError> {
    try_for_each_subquery(plan, &mut |plan| add_counter(plan, next))?;
    // The queries of a chain of unions are inputs of one plan node.
    let mut has_union = match plan {
        Plan::SetOperation(operation) => operation.union_below(&operation.left).is_some(),
        _ => false,
    };
    plan.try_for_each_input_mut(&mut |input| {
        if std::mem::take(&mut has_union) {
            add_counters_below(input, next)
        } else {
            add_counter(input, next)
        }
    })
}
