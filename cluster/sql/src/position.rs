//! Positions of errors in the text of a client.
//!
//! A position counts characters from 1, in the whole text even if it has several statements. Texts that no client
//! sent, such as the query of a view, have no positions. An error in them gets the position of the name or
//! expression that led there.
//!
//! Bound expressions have no positions either. An error about one names a [`StatementPart`], which the binder
//! searches in the syntax tree on its way out. So valid statements cost nothing more.

use pyralog_parser::ast::{Expr, ExprKind, Literal, Position, Query, QueryBody, SelectItem};
use pyralog_parser::visit::{Visit, walk_expr, walk_query};
use pyralog_types::{ErrorPlace, SqlError, StatementPart};

use crate::expression::AggregateFunction;

/// Syntax in which the part of a statement can be searched.
pub(crate) trait Searchable {
    fn search(&self, finder: &mut Finder<'_>);
}

impl Searchable for Expr {
    fn search(&self, finder: &mut Finder<'_>) {
        finder.visit_expr(self);
    }
}

impl Searchable for Query {
    fn search(&self, finder: &mut Finder<'_>) {
        finder.visit_query(self);
    }
}

impl Searchable for Vec<SelectItem> {
    fn search(&self, finder: &mut Finder<'_>) {
        for item in self {
            finder.visit_expr(&item.expr);
        }
    }
}

impl<T: Searchable> Searchable for Option<T> {
    fn search(&self, finder: &mut Finder<'_>) {
        if let Some(syntax) = self {
            syntax.search(finder);
        }
    }
}

/// Visitor that finds the first occurrence of a part.
pub(crate) struct Finder<'a> {
    part: &'a StatementPart,
    found: Option<Position>,
}

impl Visit for Finder<'_> {
    fn visit_query(&mut self, query: &Query) {
        match (self.part, &query.body) {
            _ if self.found.is_some() => {}
            (StatementPart::Item(index), QueryBody::Select(select)) => {
                let item = select.items.get(*index);
                self.found = Some(item.map_or(Position::NONE, |item| item.expr.start()));
            }
            _ => walk_query(self, query),
        }
    }

    fn visit_expr(&mut self, expr: &Expr) {
        let is_found = match (self.part, &expr.kind) {
            _ if self.found.is_some() => return,
            (StatementPart::Literal(text), ExprKind::Literal(Literal::String(found))) => {
                **text == **found
            }
            (StatementPart::Column(relation, column), ExprKind::Column(names)) => {
                match names.as_slice() {
                    [name] => **name == **column,
                    [.., qualifier, name] => **name == **column && **qualifier == **relation,
                    [] => false,
                }
            }
            (StatementPart::Column(..), ExprKind::Function(call))
                if call.over.is_none() && AggregateFunction::find(&call.name.name).is_some() =>
            {
                return;
            }
            _ => false,
        };
        if is_found {
            self.found = Some(expr.position);
        } else {
            walk_expr(self, expr);
        }
    }
}

/// Positions of errors in syntax trees.
pub(crate) trait Locate {
    /// Sets the position, unless there is one.
    fn at(self, position: Position) -> Self;

    /// Sets the position to that of the named part, if the syntax contains it.
    fn find_in(self, syntax: &impl Searchable) -> Self;

    /// Sets the position to that of the named part in an expression, or else to its start.
    fn at_expression(self, expr: &Expr) -> Self;
}

impl Locate for SqlError {
    fn at(self, position: Position) -> Self {
        self.at_position(position.get())
    }

    fn find_in(mut self, syntax: &impl Searchable) -> Self {
        let ErrorPlace::Part(part) = self.place() else {
            return self;
        };
        let mut finder = Finder { part, found: None };
        syntax.search(&mut finder);
        // The text of the client may have the part that a stored text has.
        let Some(position) = finder.found.filter(|position| position.get() > 0) else {
            return self;
        };
        *self.place_mut() = ErrorPlace::Unknown;
        self.at(position)
    }

    fn at_expression(self, expr: &Expr) -> Self {
        self.find_in(expr).at(expr.start())
    }
}
