//! Printing of expressions.
//!
//! Without *pretty*, each operator has parentheses. With it, only operands that could be
//! misunderstood have them; the rules are those of PostgreSQL, which are not the fewest possible.

mod query;

use super::node::{Call, Cast, Constant, Node, OrderKey, Over, Part, SubqueryKind, Window};
use crate::expression::quote_identifier;
use crate::sql_type::SqlType;

/// Spaces by which a part of a query is indented.
pub(super) const INDENT: i32 = 8;
/// Spaces by which the branches of `CASE`, and items on a line of their own, are indented.
pub(super) const ITEM_INDENT: i32 = 4;

/// Indentation beyond which lines move less, and begin at the left again.
const INDENT_MAX: i32 = 40;

/// Text with the state of its indentation.
pub(super) struct Printer {
    pub(super) text: String,
    pub(super) is_pretty: bool,
    pub(super) indent: i32,
    pub(super) wrap_column: usize,
}

impl Printer {
    pub(super) fn new(is_pretty: bool) -> Self {
        Self {
            text: String::new(),
            is_pretty,
            indent: 0,
            wrap_column: 0,
        }
    }

    pub(super) fn into_text(self) -> String {
        self.text
    }

    pub(super) fn push(&mut self, text: &str) {
        self.text.push_str(text);
    }

    /// Begins a line with a word. The indentation changes by `before` and then by `after`; the line
    /// has `extra` more spaces.
    pub(super) fn line(&mut self, word: &str, before: i32, after: i32, extra: i32) {
        self.indent += before;
        self.text.truncate(self.text.trim_end_matches(' ').len());
        self.text.push('\n');
        let spaces = extra
            + if self.indent < INDENT_MAX {
                self.indent.max(0)
            } else {
                (self.indent - INDENT_MAX) / ITEM_INDENT % INDENT_MAX
            };
        let spaces = usize::try_from(spaces).unwrap_or(0);
        self.text.extend(std::iter::repeat_n(' ', spaces));
        self.push(word);
        self.indent = (self.indent + after).max(0);
    }

    /// Prints something, in parentheses if it needs them.
    fn enclosed(&mut self, has_parentheses: bool, print: impl FnOnce(&mut Self)) {
        if has_parentheses {
            self.push("(");
        }
        print(self);
        if has_parentheses {
            self.push(")");
        }
    }

    /// Prints something in parentheses, unless the text is pretty.
    fn grouped(&mut self, print: impl FnOnce(&mut Self)) {
        self.enclosed(!self.is_pretty, print);
    }

    fn separated<T>(&mut self, items: &[T], separator: &str, mut print: impl FnMut(&mut Self, &T)) {
        for (index, item) in items.iter().enumerate() {
            if index > 0 {
                self.push(separator);
            }
            print(self, item);
        }
    }

    /// Prints expressions with commas.
    fn list(&mut self, nodes: &[Node]) {
        self.separated(nodes, ", ", |printer, node| printer.expression(node, true));
    }

    /// Prints a value of a list in which `relation.*` alone would stand for its columns.
    fn single_value(&mut self, node: &Node, shows_implicit: bool) {
        self.expression(node, shows_implicit);
        if let Node::WholeRow(_, type_name) = node {
            self.push(&format!("::{type_name}"));
        }
    }

    /// Prints an operand, in parentheses if it needs them.
    fn operand(&mut self, node: &Node, shows_implicit: bool, parent: &Node, is_first: bool) {
        let needs_parentheses = self.is_pretty && !is_simple(node, parent, is_first);
        self.enclosed(needs_parentheses, |printer| {
            printer.expression(node, shows_implicit);
        });
    }

    /// Prints an expression. `shows_implicit` is set where PostgreSQL shows conversions that the
    /// statement does not have.
    pub(super) fn expression(&mut self, node: &Node, shows_implicit: bool) {
        crate::stack::with_step(|| self.expression_inner(node, shows_implicit));
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each kind of expression")]
    fn expression_inner(&mut self, node: &Node, shows_implicit: bool) {
        match node {
            Node::Name(name) => self.push(name),
            Node::WholeRow(relation, _) => self.push(&format!("{relation}.*")),
            Node::Constant(constant) => self.constant(constant, true),
            Node::RowComparison(rows, symbol) => self.enclosed(true, |printer| {
                printer.separated(&rows[..], &format!(" {symbol} "), |printer, row| {
                    printer.expression(row, true);
                });
            }),
            Node::Field(row, name) => {
                let is_step = matches!(**row, Node::Field(..) | Node::Subscript(..));
                self.enclosed(!is_step, |printer| printer.expression(row, true));
                self.push(&format!(".{name}"));
            }
            Node::Labeled(label, argument) => {
                self.push(label);
                self.expression(argument, true);
            }
            Node::Cast(cast) if cast.is_implicit && !shows_implicit => {
                self.operand(&cast.argument, false, node, true);
            }
            Node::Cast(cast) => self.cast(cast, node),
            Node::Operator(symbol, operands) => self.grouped(|printer| {
                if let [left, right] = operands.as_slice() {
                    printer.operand(left, true, node, true);
                    printer.push(&format!(" {symbol} "));
                    printer.operand(right, true, node, false);
                } else {
                    printer.push(&format!("{symbol} "));
                    printer.operand(&operands[0], true, node, true);
                }
            }),
            Node::Logic(word, operands) => self.grouped(|printer| {
                for (index, operand) in operands.iter().enumerate() {
                    if index > 0 {
                        printer.push(&format!(" {word} "));
                    }
                    printer.operand(operand, false, node, index == 0);
                }
            }),
            Node::Not(operand) => self.grouped(|printer| {
                printer.push("NOT ");
                printer.operand(operand, false, node, true);
            }),
            Node::Test(operand, test) => self.grouped(|printer| {
                printer.operand(operand, true, node, true);
                printer.push(&format!(" {test}"));
            }),
            Node::Distinct(operands) => self.grouped(|printer| {
                printer.operand(&operands[0], true, node, true);
                printer.push(" IS DISTINCT FROM ");
                printer.operand(&operands[1], true, node, false);
            }),
            Node::Quantified(operands, operator) => self.grouped(|printer| {
                printer.operand(&operands[0], true, node, true);
                printer.push(&format!(" {operator} ("));
                printer.operand(&operands[1], true, node, false);
                printer.push(")");
            }),
            Node::Collate(operand, collation) => self.grouped(|printer| {
                printer.operand(operand, shows_implicit, node, true);
                printer.push(&format!(" COLLATE {collation}"));
            }),
            Node::Case(operand, branches, otherwise) => {
                self.case(operand.as_deref(), branches, otherwise.as_deref());
            }
            Node::Array(elements, type_name) => {
                self.push("ARRAY[");
                self.list(elements);
                self.push("]");
                if let Some(type_name) = type_name {
                    self.push(&format!("::{type_name}"));
                }
            }
            Node::Row(fields) => {
                self.push("ROW(");
                self.separated(fields, ", ", |printer, field| {
                    printer.single_value(field, true);
                });
                self.push(")");
            }
            Node::Subscript(value, subscripts) => {
                let is_step = matches!(**value, Node::Name(_) | Node::Field(..));
                self.enclosed(!is_step, |printer| {
                    printer.expression(value, shows_implicit);
                });
                for bounds in subscripts {
                    self.push("[");
                    for (index, bound) in bounds.iter().enumerate() {
                        if index > 0 {
                            self.push(":");
                        }
                        if let Some(bound) = bound {
                            self.expression(bound, false);
                        }
                    }
                    self.push("]");
                }
            }
            Node::Call(call) => self.call(call),
            Node::Syntax(parts) => {
                for part in parts {
                    match part {
                        Part::Word(word) => self.push(word),
                        Part::Argument(argument) => self.expression(argument, false),
                    }
                }
            }
            Node::AtTimeZone(operands) => {
                self.push("(");
                self.operand(&operands[0], false, node, true);
                self.push(" AT TIME ZONE ");
                self.operand(&operands[1], false, node, false);
                self.push(")");
            }
            Node::Subquery(subquery) => {
                let mut closing = ")";
                match &subquery.kind {
                    SubqueryKind::Value => self.push("("),
                    SubqueryKind::Array => self.push("ARRAY("),
                    SubqueryKind::Exists => {
                        self.push("(EXISTS (");
                        closing = "))";
                    }
                    SubqueryKind::Compared(left, operator) => {
                        self.push("(");
                        match left.as_slice() {
                            [left] => self.operand(left, true, node, true),
                            fields => self.enclosed(true, |printer| printer.list(fields)),
                        }
                        self.push(&format!(" {operator} ("));
                        closing = "))";
                    }
                }
                self.query(&subquery.query, false);
                self.push(closing);
            }
        }
    }

    /// Prints a literal. Its type is left out where the same follows from the text.
    fn constant(&mut self, constant: &Constant, has_type: bool) {
        let Some(text) = &constant.text else {
            self.push("NULL");
            if has_type {
                self.push(&format!("::{}", constant.type_name));
            }
            return;
        };
        let starts_with_digit = text.starts_with(|first: char| first.is_ascii_digit());
        let is_plain = match constant.sql_type {
            SqlType::Int4 => starts_with_digit,
            SqlType::Numeric => starts_with_digit && text.contains(['.', 'e', 'E']),
            SqlType::Bool => true,
            _ => false,
        };
        if is_plain {
            self.push(match (&constant.sql_type, text.as_str()) {
                (SqlType::Bool, "t") => "true",
                (SqlType::Bool, _) => "false",
                (_, text) => text,
            });
            return;
        }
        self.push(&format!("'{}'", text.replace('\'', "''")));
        if has_type && constant.sql_type != SqlType::Unknown {
            self.push(&format!("::{}", constant.type_name));
        }
    }

    fn cast(&mut self, cast: &Cast, node: &Node) {
        match &cast.argument {
            // A literal of the type, to which the cast gives a length.
            Node::Constant(constant) if cast.is_same_type => {
                self.constant(constant, false);
            }
            argument => self.grouped(|printer| printer.operand(argument, false, node, true)),
        }
        self.push(&format!("::{}", cast.type_name));
    }

    fn case(
        &mut self,
        operand: Option<&Node>,
        branches: &[(Node, Node)],
        otherwise: Option<&Node>,
    ) {
        self.line("CASE", 0, ITEM_INDENT, 0);
        if let Some(operand) = operand {
            self.push(" ");
            self.expression(operand, true);
        }
        for (condition, result) in branches {
            self.line("WHEN ", 0, 0, 0);
            self.expression(condition, false);
            self.push(" THEN ");
            self.expression(result, true);
        }
        self.line("ELSE ", 0, 0, 0);
        match otherwise {
            Some(otherwise) => self.expression(otherwise, true),
            None => self.push("NULL"),
        }
        self.line("END", -ITEM_INDENT, 0, 0);
    }

    fn call(&mut self, call: &Call) {
        self.push(&format!("{}(", call.name));
        if call.is_distinct {
            self.push("DISTINCT ");
        }
        self.list(&call.arguments);
        if !call.order.is_empty() {
            self.push(" ORDER BY ");
            self.order(&call.order);
        }
        self.push(")");
        if !call.within_group.is_empty() {
            self.push(" WITHIN GROUP (ORDER BY ");
            self.order(&call.within_group);
            self.push(")");
        }
        if let Some(filter) = &call.filter {
            self.push(" FILTER (WHERE ");
            self.expression(filter, false);
            self.push(")");
        }
        match &call.over {
            None => {}
            Some(Over::Named(name)) => self.push(&format!(" OVER {name}")),
            Some(Over::Window(window)) => {
                self.push(" OVER ");
                self.window(window);
            }
        }
    }

    fn window(&mut self, window: &Window) {
        self.push("(");
        let mut separator = "";
        if let Some(base) = &window.base {
            self.push(base);
            separator = " ";
        }
        if !window.partition.is_empty() {
            self.push("PARTITION BY ");
            self.separated(&window.partition, ", ", Self::key);
            separator = " ";
        }
        if !window.order.is_empty() {
            self.push(&format!("{separator}ORDER BY "));
            self.order(&window.order);
            separator = " ";
        }
        if let Some(frame) = &window.frame {
            self.push(separator);
            self.expression(frame, false);
        }
        self.push(")");
    }

    pub(super) fn order(&mut self, keys: &[OrderKey]) {
        for (index, key) in keys.iter().enumerate() {
            if index > 0 {
                self.push(", ");
            }
            self.key(&key.value);
            self.push(match (key.is_descending, key.has_nulls_first) {
                (false, false) => "",
                (false, true) => " NULLS FIRST",
                (true, true) => " DESC",
                (true, false) => " DESC NULLS LAST",
            });
        }
    }

    /// Prints an expression by which rows are sorted or grouped.
    pub(super) fn key(&mut self, node: &Node) {
        let needs_parentheses = match node {
            // A number alone would mean an output column.
            Node::Constant(constant) => {
                self.constant(constant, false);
                return self.push(&format!("::{}", constant.type_name));
            }
            Node::Name(_) | Node::WholeRow(..) => false,
            // The names of `COALESCE` and similar syntax are in upper case.
            Node::Call(call) => self.is_pretty || !call.name.starts_with(char::is_uppercase),
            Node::Syntax(_) | Node::AtTimeZone(_) => true,
            Node::Cast(cast) => self.is_pretty || cast.is_function,
            _ => self.is_pretty,
        };
        self.enclosed(needs_parentheses, |printer| printer.expression(node, true));
    }
}

/// Returns names with commas, in parentheses; nothing if there are none.
pub(super) fn name_list<'n>(names: impl Iterator<Item = &'n str>) -> String {
    let names: Vec<_> = names.map(quoted).collect();
    if names.is_empty() {
        return String::new();
    }
    format!("({})", names.join(", "))
}

/// Returns a name with quotes if it needs them.
pub(super) fn quoted(name: &str) -> String {
    quote_identifier(name)
}

/// Reports whether an operand needs no parentheses.
fn is_simple(node: &Node, parent: &Node, is_first: bool) -> bool {
    let has_own_parentheses = || {
        matches!(
            parent,
            Node::Call(_) | Node::Subscript(..) | Node::Array(..) | Node::Row(_) | Node::Case(..)
        )
    };
    match node {
        Node::Name(_)
        | Node::WholeRow(..)
        | Node::Field(..)
        | Node::Labeled(..)
        | Node::Constant(_)
        | Node::Subscript(..)
        | Node::Array(..)
        | Node::Row(_)
        | Node::Call(_)
        | Node::Syntax(_)
        | Node::AtTimeZone(_)
        | Node::Case(..) => true,
        Node::Cast(cast) => cast.is_function || is_simple(&cast.argument, node, true),
        Node::Operator(symbol, operands) => match parent {
            Node::Operator(outer, others) => {
                let rank = |symbol: &str, count: usize| match symbol {
                    "+" | "-" if count == 2 => Some(1),
                    "*" | "/" | "%" if count == 2 => Some(2),
                    _ => None,
                };
                match (rank(symbol, operands.len()), rank(outer, others.len())) {
                    (Some(own), Some(outer)) => own > outer || own == outer && is_first,
                    _ => false,
                }
            }
            Node::Logic(..) | Node::Not(_) => true,
            _ => has_own_parentheses(),
        },
        Node::Subquery(_) | Node::Test(..) | Node::Distinct(_) => {
            matches!(parent, Node::Logic(..) | Node::Not(_)) || has_own_parentheses()
        }
        Node::Not(_) | Node::Logic("AND", _) => {
            matches!(parent, Node::Logic(..)) || has_own_parentheses()
        }
        Node::Logic(..) => matches!(parent, Node::Logic("OR", _)) || has_own_parentheses(),
        Node::Quantified(..) | Node::Collate(..) | Node::RowComparison(..) => false,
    }
}
