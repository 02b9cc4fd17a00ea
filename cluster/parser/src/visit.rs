//! Traversal of trees.
//!
//! A visitor overrides the methods for the nodes that it needs, and calls the `walk_` function of a node to visit
//! its parts. Parts come in the order of the text. The functions grow the stack as needed.

use crate::ast::{
    ConflictTarget, Expr, ExprKind, FrameBound, FromItem, FromSource, FunctionCall, GroupItem,
    Indirection, InsertSource, JoinCondition, Over, Position, Query, QueryBody, Select, SelectItem,
    SortBy, TypeName, Window, With, Write, WriteCommand,
};
use crate::with_step;

pub use self::exclusive::{
    VisitMut, walk_expr as walk_expr_mut, walk_from_item as walk_from_item_mut,
    walk_query as walk_query_mut, walk_select as walk_select_mut,
};
pub use self::shared::{Visit, walk_expr, walk_from_item, walk_query, walk_select};

/// Defines a visitor and its functions, for shared or for exclusive references.
macro_rules! visitor {
    ($(#[$doc:meta])* $Visit:ident $(, $mut:tt)?) => {
        use super::*;

        $(#[$doc])*
        pub trait $Visit: Sized {
            /// Visits an expression.
            fn visit_expr(&mut self, expr: &$($mut)? Expr) {
                walk_expr(self, expr);
            }

            /// Visits a query.
            fn visit_query(&mut self, query: &$($mut)? Query) {
                walk_query(self, query);
            }

            /// Visits an item of `FROM`.
            fn visit_from_item(&mut self, item: &$($mut)? FromItem) {
                walk_from_item(self, item);
            }

            /// Visits the name of a type.
            fn visit_type_name(&mut self, _type_name: &$($mut)? TypeName) {}
        }

        /// Visits the parts of an expression.
        pub fn walk_expr(visitor: &mut impl $Visit, expr: &$($mut)? Expr) {
            with_step(|| match &$($mut)? expr.kind {
                ExprKind::Literal(_)
                | ExprKind::Parameter(_)
                | ExprKind::Column(_)
                | ExprKind::Wildcard(_)
                | ExprKind::Default
                | ExprKind::ValueFunction(..) => {}
                ExprKind::Cast(operand, type_name) => {
                    visitor.visit_expr(operand);
                    visitor.visit_type_name(type_name);
                }
                ExprKind::Collate(operand, _)
                | ExprKind::Unary(_, operand)
                | ExprKind::Not(operand)
                | ExprKind::Is { operand, .. } => visitor.visit_expr(operand),
                ExprKind::Binary(left, _, right)
                | ExprKind::Distinct { left, right, .. }
                | ExprKind::QuantifiedArray { left, array: right, .. }
                | ExprKind::NullIf(left, right) => {
                    visitor.visit_expr(left);
                    visitor.visit_expr(right);
                }
                ExprKind::And(list)
                | ExprKind::Or(list)
                | ExprKind::Array(list)
                | ExprKind::Row { fields: list, .. }
                | ExprKind::Coalesce(list)
                | ExprKind::Greatest(list)
                | ExprKind::Least(list)
                | ExprKind::Grouping(list) => walk_exprs(visitor, list),
                ExprKind::Between { operand, low, high, .. } => {
                    visitor.visit_expr(operand);
                    visitor.visit_expr(low);
                    visitor.visit_expr(high);
                }
                ExprKind::InList { operand, list, .. } => {
                    visitor.visit_expr(operand);
                    walk_exprs(visitor, list);
                }
                ExprKind::QuantifiedQuery { left, query, .. } => {
                    visitor.visit_expr(left);
                    visitor.visit_query(query);
                }
                ExprKind::Exists(query) | ExprKind::Subquery(query) | ExprKind::ArrayQuery(query) => {
                    visitor.visit_query(query);
                }
                ExprKind::Case { operand, branches, otherwise } => {
                    if let Some(operand) = operand {
                        visitor.visit_expr(operand);
                    }
                    for branch in branches {
                        visitor.visit_expr(&$($mut)? branch.condition);
                        visitor.visit_expr(&$($mut)? branch.result);
                    }
                    if let Some(otherwise) = otherwise {
                        visitor.visit_expr(otherwise);
                    }
                }
                ExprKind::Indirection(value, steps) => {
                    visitor.visit_expr(value);
                    for step in steps {
                        match step {
                            Indirection::Field(_) | Indirection::AllFields => {}
                            Indirection::Index(index) => visitor.visit_expr(index),
                            Indirection::Slice(low, high) => {
                                walk_exprs(visitor, low);
                                walk_exprs(visitor, high);
                            }
                        }
                    }
                }
                ExprKind::Function(call) => walk_call(visitor, call),
            });
        }

        /// Visits the parts of a query.
        pub fn walk_query(visitor: &mut impl $Visit, query: &$($mut)? Query) {
            with_step(|| {
                if let Some(with) = &$($mut)? query.with {
                    walk_with(visitor, with);
                }
                match &$($mut)? query.body {
                    QueryBody::Select(select) => walk_select(visitor, select),
                    QueryBody::Values(rows) => {
                        for row in rows {
                            walk_exprs(visitor, row);
                        }
                    }
                    QueryBody::SetOperation { left, right, .. } => {
                        visitor.visit_query(left);
                        visitor.visit_query(right);
                    }
                }
                walk_order(visitor, &$($mut)? query.order);
                walk_exprs(visitor, &$($mut)? query.limit);
                walk_exprs(visitor, &$($mut)? query.offset);
            });
        }

        /// Visits the parts of an item of `FROM`.
        pub fn walk_from_item(visitor: &mut impl $Visit, item: &$($mut)? FromItem) {
            with_step(|| match &$($mut)? item.source {
                FromSource::Relation { as_of: None, .. } => {}
                FromSource::Relation { as_of: Some(as_of), .. } => visitor.visit_expr(&$($mut)? as_of.point),
                FromSource::Subquery { query, .. } => visitor.visit_query(query),
                FromSource::Functions { functions, .. } => {
                    for function in functions {
                        visitor.visit_expr(&$($mut)? function.call);
                        for (_, type_name) in &$($mut)? function.columns {
                            visitor.visit_type_name(type_name);
                        }
                    }
                }
                FromSource::Join(join) => {
                    visitor.visit_from_item(&$($mut)? join.left);
                    visitor.visit_from_item(&$($mut)? join.right);
                    if let JoinCondition::On(condition) = &$($mut)? join.condition {
                        visitor.visit_expr(condition);
                    }
                }
            });
        }

        pub(super) fn walk_exprs<'a>(visitor: &mut impl $Visit, list: impl IntoIterator<Item = &'a $($mut)? Expr>) {
            for expr in list {
                visitor.visit_expr(expr);
            }
        }

        pub(super) fn walk_with(visitor: &mut impl $Visit, with: &$($mut)? With) {
            for cte in &$($mut)? with.ctes {
                visitor.visit_query(&$($mut)? cte.query);
            }
        }

        pub(super) fn walk_items(visitor: &mut impl $Visit, items: &$($mut)? [SelectItem]) {
            for item in items {
                visitor.visit_expr(&$($mut)? item.expr);
            }
        }

        pub(super) fn walk_from(visitor: &mut impl $Visit, items: &$($mut)? [FromItem]) {
            for item in items {
                visitor.visit_from_item(item);
            }
        }

        /// Visits the parts of a `SELECT`.
        pub fn walk_select(visitor: &mut impl $Visit, select: &$($mut)? Select) {
            if let Some(keys) = &$($mut)? select.distinct {
                walk_exprs(visitor, keys);
            }
            walk_items(visitor, &$($mut)? select.items);
            walk_from(visitor, &$($mut)? select.from);
            walk_exprs(visitor, &$($mut)? select.condition);
            walk_groups(visitor, &$($mut)? select.group_by);
            walk_exprs(visitor, &$($mut)? select.having);
            for named in &$($mut)? select.windows {
                walk_window(visitor, &$($mut)? named.window);
            }
        }

        fn walk_groups(visitor: &mut impl $Visit, items: &$($mut)? [GroupItem]) {
            for item in items {
                match item {
                    GroupItem::Empty => {}
                    GroupItem::Expr(key) => visitor.visit_expr(key),
                    GroupItem::Rollup(keys) | GroupItem::Cube(keys) => walk_exprs(visitor, keys),
                    GroupItem::Sets(items) => with_step(|| walk_groups(visitor, items)),
                }
            }
        }

        fn walk_call(visitor: &mut impl $Visit, call: &$($mut)? FunctionCall) {
            for argument in &$($mut)? call.arguments {
                visitor.visit_expr(&$($mut)? argument.value);
            }
            walk_order(visitor, &$($mut)? call.order);
            walk_exprs(visitor, &$($mut)? call.filter);
            if let Some(Over::Window(window)) = &$($mut)? call.over {
                walk_window(visitor, window);
            }
        }

        fn walk_window(visitor: &mut impl $Visit, window: &$($mut)? Window) {
            walk_exprs(visitor, &$($mut)? window.partition);
            walk_order(visitor, &$($mut)? window.order);
            if let Some(frame) = &$($mut)? window.frame {
                for bound in std::iter::once(&$($mut)? frame.start).chain(&$($mut)? frame.end) {
                    if let FrameBound::Preceding(offset) | FrameBound::Following(offset) = bound {
                        walk_exprs(visitor, offset);
                    }
                }
            }
        }

        fn walk_order(visitor: &mut impl $Visit, keys: &$($mut)? [SortBy]) {
            for key in keys {
                visitor.visit_expr(&$($mut)? key.expr);
            }
        }
    };
}

mod shared {
    visitor! {
        /// Visitor that reads a tree.
        Visit
    }
}

mod exclusive {
    visitor! {
        /// Visitor that changes a tree.
        VisitMut, mut
    }
}

/// Visits the parts of a statement that changes rows.
pub fn walk_write(visitor: &mut impl Visit, write: &Write) {
    use self::shared::{walk_exprs, walk_from, walk_items, walk_with};

    if let Some(with) = &write.with {
        walk_with(visitor, with);
    }
    for command in write
        .writes
        .iter()
        .map(|named| &named.command)
        .chain([&write.command])
    {
        match command {
            WriteCommand::Query(query) => visitor.visit_query(query),
            WriteCommand::Insert(insert) => {
                if let InsertSource::Query(query) = &insert.source {
                    visitor.visit_query(query);
                }
                if let Some(conflict) = &insert.conflict {
                    if let Some(ConflictTarget::Columns(keys, condition)) = &conflict.target {
                        walk_exprs(visitor, keys.iter().chain(condition.as_deref()));
                    }
                    if let Some((assignments, condition)) = &conflict.update {
                        walk_exprs(
                            visitor,
                            assignments.iter().map(|set| &set.value).chain(condition),
                        );
                    }
                }
                walk_items(visitor, &insert.returning);
            }
            WriteCommand::Update(update) => {
                walk_exprs(visitor, update.assignments.iter().map(|set| &set.value));
                walk_from(visitor, &update.from);
                walk_exprs(visitor, &update.condition);
                walk_items(visitor, &update.returning);
            }
            WriteCommand::Delete(delete) => {
                walk_from(visitor, &delete.using);
                walk_exprs(visitor, &delete.condition);
                walk_items(visitor, &delete.returning);
            }
        }
    }
}

impl Expr {
    /// Returns the position of the first token that is no parenthesis.
    pub fn start(&self) -> Position {
        let mut start = Start(Position::NONE);
        start.visit_expr(self);
        start.0
    }

    /// Returns the number of nested expressions, queries and items of `FROM`.
    pub fn depth(&self) -> usize {
        let mut depth = Depth(0);
        depth.visit_expr(self);
        depth.0
    }
}

impl Query {
    /// Returns the number of nested expressions, queries and items of `FROM`.
    pub fn depth(&self) -> usize {
        let mut depth = Depth(0);
        depth.visit_query(self);
        depth.0
    }
}

/// Least position so far.
struct Start(Position);

impl Start {
    /// Includes a position, and reports whether the parts of its node can begin earlier.
    fn include(&mut self, position: Position) -> bool {
        let is_earlier =
            position.get() > 0 && (self.0.get() == 0 || position.get() <= self.0.get());
        if is_earlier {
            self.0 = position;
        }
        is_earlier
    }
}

impl Visit for Start {
    fn visit_expr(&mut self, expr: &Expr) {
        if self.include(expr.position) {
            walk_expr(self, expr);
        }
    }

    fn visit_query(&mut self, _: &Query) {}
}

/// Greatest depth so far.
struct Depth(usize);

impl Depth {
    fn measure(&mut self, walk: impl FnOnce(&mut Self)) {
        let mut parts = Self(0);
        walk(&mut parts);
        self.0 = self.0.max(parts.0 + 1);
    }
}

impl Visit for Depth {
    fn visit_expr(&mut self, expr: &Expr) {
        self.measure(|parts| walk_expr(parts, expr));
    }

    fn visit_query(&mut self, query: &Query) {
        self.measure(|parts| walk_query(parts, query));
    }

    fn visit_from_item(&mut self, item: &FromItem) {
        self.measure(|parts| walk_from_item(parts, item));
    }
}
