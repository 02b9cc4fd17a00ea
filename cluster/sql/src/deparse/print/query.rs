//! Printing of queries.

use super::{INDENT, ITEM_INDENT, Printer, quoted};
use crate::deparse::node::{
    Body, Constant, Cte, From, Group, Item, Join, Node, Query, Select, Source,
};

/// Reports whether a query has more than its body.
fn has_clauses(query: &Query) -> bool {
    !query.ctes.is_empty()
        || !query.order.is_empty()
        || !query.locks.is_empty()
        || query.limit.is_some()
        || query.offset.is_some()
}

impl Printer {
    /// Prints a query. `shows_names` is set where others can see the names of its columns.
    pub(in crate::deparse) fn query(&mut self, query: &Query, shows_names: bool) {
        let outer = self.indent;
        if !query.ctes.is_empty() {
            self.indent += INDENT;
            self.push(if query.is_recursive {
                " WITH RECURSIVE "
            } else {
                " WITH "
            });
            self.separated(&query.ctes, ", ", Self::cte);
            self.line("", -INDENT, 0, 0);
        }
        match &query.body {
            Body::Select(select) => self.select(select, shows_names),
            Body::Set(operator, operands) => self.set(operator, operands, shows_names),
            Body::Values(rows) => {
                self.indent += INDENT;
                self.push(" VALUES ");
                self.separated(rows, ", ", |printer, row| {
                    printer.push("(");
                    printer.separated(row, ",", |printer, field| {
                        printer.single_value(field, false);
                    });
                    printer.push(")");
                });
            }
        }
        if !query.order.is_empty() {
            self.clause(" ORDER BY ", 1);
            self.order(&query.order);
        }
        if let Some(offset) = &query.offset {
            self.clause(" OFFSET ", 0);
            self.expression(offset, false);
        }
        match &query.limit {
            None => {}
            Some(limit) if query.has_ties => {
                self.clause(" FETCH FIRST (", 0);
                self.expression(limit, false);
                self.push(") ROWS WITH TIES");
            }
            Some(Node::Constant(Constant { text: None, .. })) => self.clause(" LIMIT ALL", 0),
            Some(limit) => {
                self.clause(" LIMIT ", 0);
                self.expression(limit, false);
            }
        }
        for lock in &query.locks {
            self.clause(lock, 0);
        }
        self.indent = outer;
    }

    /// Begins a line at the indentation of `SELECT`, with `extra` more spaces.
    fn clause(&mut self, word: &str, extra: i32) {
        self.line(word, -INDENT, INDENT, extra);
    }

    fn cte(&mut self, cte: &Cte) {
        self.push(&cte.name);
        self.push(match cte.is_materialized {
            None => " AS (",
            Some(true) => " AS MATERIALIZED (",
            Some(false) => " AS NOT MATERIALIZED (",
        });
        self.line("", 0, 0, 0);
        self.query(&cte.query, true);
        self.line(")", 0, 0, 0);
    }

    fn set(&mut self, operator: &str, operands: &[Query; 2], shows_names: bool) {
        let [left, right] = operands;
        let is_other =
            matches!(&left.body, Body::Set(own, _) if own != operator) && !has_clauses(left);
        let indent = if is_other { INDENT } else { 0 };
        if is_other {
            self.push("(");
            self.line("", indent, 0, 0);
        }
        self.operand_query(left, shows_names);
        self.line(if is_other { ") " } else { "" }, -indent, 0, 0);
        self.push(&format!("{operator} "));
        let is_set = matches!(right.body, Body::Set(..)) && !has_clauses(right);
        let indent = if is_set { INDENT } else { 0 };
        if is_set {
            self.push("(");
        }
        self.line("", indent, 0, 0);
        self.operand_query(right, false);
        self.indent -= indent;
        if is_set {
            self.line(")", 0, 0, 0);
        }
    }

    /// Prints an operand of `UNION` and similar.
    fn operand_query(&mut self, query: &Query, shows_names: bool) {
        self.enclosed(has_clauses(query), |printer| {
            printer.query(query, shows_names);
        });
    }

    fn select(&mut self, select: &Select, shows_names: bool) {
        self.indent += INDENT;
        self.push(" SELECT");
        match select.distinct.as_deref() {
            None => {}
            Some([]) => self.push(" DISTINCT"),
            Some(keys) => {
                self.push(" DISTINCT ON (");
                self.separated(keys, ", ", Self::key);
                self.push(")");
            }
        }
        self.wrapped_list(&select.items, |printer, item| {
            printer.item(item, shows_names);
        });
        if !select.from.is_empty() {
            self.clause(" FROM", 2);
            self.wrapped_list(&select.from, Self::relation);
        }
        if let Some(condition) = &select.condition {
            self.clause(" WHERE ", 1);
            self.expression(condition, false);
        }
        if !select.group.is_empty() {
            self.clause(" GROUP BY ", 1);
            if select.is_group_distinct {
                self.push("DISTINCT ");
            }
            self.separated(&select.group, ", ", Self::group);
        }
        if let Some(having) = &select.having {
            self.clause(" HAVING ", 0);
            self.expression(having, false);
        }
        if !select.windows.is_empty() {
            self.clause(" WINDOW ", 1);
            self.separated(&select.windows, ", ", |printer, (name, window)| {
                printer.push(&format!("{name} AS "));
                printer.window(window);
            });
        }
    }

    /// Prints items with commas. An item begins a line if it does not fit, or follows one of several lines.
    fn wrapped_list<T>(&mut self, items: &[T], print: impl Fn(&mut Self, &T)) {
        let mut follows_lines = false;
        for (index, item) in items.iter().enumerate() {
            let mut part = Self {
                text: String::new(),
                ..*self
            };
            print(&mut part, item);
            if index > 0 {
                self.push(",");
            }
            // `CASE` begins a line itself.
            if !part.text.starts_with('\n') {
                self.push(" ");
                let column = self.text.rsplit('\n').next().map_or(0, str::len);
                if index > 0 && (follows_lines || column + part.text.len() > self.wrap_column) {
                    self.clause("", ITEM_INDENT);
                }
            }
            follows_lines = part.text.contains('\n');
            self.push(&part.text);
        }
    }

    fn item(&mut self, item: &Item, shows_names: bool) {
        self.single_value(&item.value, true);
        let implied = item
            .own_name
            .as_deref()
            .or((!shows_names).then_some("?column?"));
        if implied != Some(item.name.as_str()) {
            self.push(&format!(" AS {}", quoted(&item.name)));
        }
    }

    fn group(&mut self, group: &Group) {
        match group {
            Group::Key(key) => self.key(key),
            Group::List(word, items) => {
                self.push(word);
                self.enclosed(true, |printer| printer.separated(items, ", ", Self::group));
            }
        }
    }

    fn relation(&mut self, item: &From) {
        if item.is_lateral {
            self.push("LATERAL ");
        }
        match &item.source {
            Source::Relation(name) => self.push(name),
            Source::Subquery(query) => self.enclosed(true, |printer| printer.query(query, true)),
            Source::Function(call, has_ordinality) => {
                self.expression(call, true);
                if *has_ordinality {
                    self.push(" WITH ORDINALITY");
                }
            }
            Source::Join(join) => {
                self.enclosed(!self.is_pretty || item.alias.is_some(), |printer| {
                    printer.join(join);
                });
            }
        }
        if let Some(alias) = &item.alias {
            self.push(&format!(" {alias}"));
        }
    }

    fn join(&mut self, join: &Join) {
        self.relation(&join.left);
        self.clause(join.kind, ITEM_INDENT);
        let is_nested = matches!(join.right.source, Source::Join(_)) && join.right.alias.is_none();
        self.enclosed(self.is_pretty && is_nested, |printer| {
            printer.relation(&join.right);
        });
        if let Some(using) = &join.using {
            self.push(using);
        }
        if let Some(condition) = &join.condition {
            self.push(" ON ");
            self.grouped(|printer| printer.expression(condition, false));
        }
    }
}
