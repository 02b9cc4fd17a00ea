//! Rules for `WITH RECURSIVE`.
//!
//! Each round of a recursive query sees only the rows of the last one. That gives the right result only
//! if the query reads itself once, at a place where more input rows cannot remove output rows.

use std::collections::BTreeSet;

use pyralog_parser::ast::{
    Cte, Expr, FromItem, FromSource, JoinCondition, JoinType, Position, Query, QueryBody,
    SetOperator,
};
use pyralog_parser::visit::{self, Visit};
use pyralog_types::{Name, SqlError, SqlState};

use crate::position::Locate as _;

const SUBQUERY: &str = "within a subquery";

/// Returns the queries in an order in which each follows those that it reads, and whether it reads itself.
pub(super) fn binding_order(ctes: &[Cte]) -> Result<Vec<(&Cte, bool)>, SqlError> {
    let waiting = ctes.iter().map(|cte| {
        let names = references(&cte.query)
            .into_iter()
            .map(|reference| reference.name);
        (cte, names.collect::<BTreeSet<_>>())
    });
    let mut waiting: Vec<_> = waiting.collect();
    let mut order = Vec::new();
    while let Some((first, _)) = waiting.first() {
        let ready = waiting.iter().position(|(cte, names)| {
            waiting
                .iter()
                .all(|(other, _)| other.name == cte.name || !names.contains(&other.name))
        });
        let ready = ready.ok_or_else(|| {
            not_implemented("mutual recursion between WITH items").at(first.position)
        })?;
        let (cte, names) = waiting.remove(ready);
        order.push((cte, names.contains(&cte.name)));
    }
    for (cte, _) in order.iter().filter(|(_, reads_itself)| *reads_itself) {
        check_form(cte)?;
    }
    Ok(order)
}

fn not_implemented(feature: &str) -> SqlError {
    SqlError::new(
        SqlState::FEATURE_NOT_SUPPORTED,
        format!("{feature} is not implemented"),
    )
}

/// Checks a query that reads itself.
fn check_form(cte: &Cte) -> Result<(), SqlError> {
    let (name, query) = (&cte.name, &*cte.query);
    let QueryBody::SetOperation {
        operator: SetOperator::Union,
        left,
        right,
        ..
    } = &query.body
    else {
        let message = format!(
            "recursive query \"{name}\" does not have the form non-recursive-term UNION [ALL] recursive-term"
        );
        return Err(SqlError::new(SqlState::INVALID_RECURSION, message).at(cte.position));
    };
    let check = |part: &Query, obstacle: Option<&'static str>| {
        let own = references(part)
            .into_iter()
            .filter(|reference| reference.name == *name);
        for (index, reference) in own.enumerate() {
            if let Some(place) = reference
                .obstacle
                .or(obstacle)
                .or((index > 0).then_some("more than once"))
            {
                let message =
                    format!("recursive reference to query \"{name}\" must not appear {place}");
                return Err(
                    SqlError::new(SqlState::INVALID_RECURSION, message).at(reference.position)
                );
            }
        }
        Ok(())
    };
    for inner in query.with.iter().flat_map(|with| &with.ctes) {
        check(&inner.query, Some(SUBQUERY))?;
    }
    for (is_given, clause) in [
        (!query.order.is_empty(), "ORDER BY"),
        (query.offset.is_some(), "OFFSET"),
        (query.limit.is_some(), "LIMIT"),
        (!query.locking.is_empty(), "FOR UPDATE/SHARE"),
    ] {
        if is_given {
            return Err(not_implemented(&format!("{clause} in a recursive query")));
        }
    }
    check(left, Some("within its non-recursive term"))?;
    check(right, None)
}

/// Name in `FROM` that may mean a `WITH` query outside.
struct Reference {
    name: Name,
    position: Position,
    /// Place in which a recursive reference is invalid.
    obstacle: Option<&'static str>,
}

fn references(query: &Query) -> Vec<Reference> {
    let mut finder = ReferenceFinder::default();
    finder.visit_query(query);
    finder.found
}

#[derive(Default)]
struct ReferenceFinder {
    found: Vec<Reference>,
    /// Names of the inner `WITH` queries in scope.
    hidden: Vec<Name>,
    obstacle: Option<&'static str>,
}

impl ReferenceFinder {
    fn within(&mut self, obstacle: Option<&'static str>, visit: impl FnOnce(&mut Self)) {
        let outer = self.obstacle;
        self.obstacle = outer.or(obstacle);
        crate::stack::with_step(|| visit(self));
        self.obstacle = outer;
    }
}

impl Visit for ReferenceFinder {
    fn visit_expr(&mut self, expr: &Expr) {
        self.within(Some(SUBQUERY), |finder| visit::walk_expr(finder, expr));
    }

    fn visit_query(&mut self, query: &Query) {
        let hidden_count = self.hidden.len();
        if let Some(with) = &query.with {
            if with.is_recursive {
                self.hidden
                    .extend(with.ctes.iter().map(|cte| cte.name.clone()));
            }
            for cte in &with.ctes {
                self.within(None, |finder| finder.visit_query(&cte.query));
                self.hidden.push(cte.name.clone());
            }
        }
        match &query.body {
            QueryBody::Select(select) => visit::walk_select(self, select),
            QueryBody::Values(rows) => rows
                .iter()
                .flatten()
                .for_each(|value| self.visit_expr(value)),
            QueryBody::SetOperation {
                operator,
                is_all,
                left,
                right,
            } => {
                let obstacle = match operator {
                    SetOperator::Union => None,
                    SetOperator::Intersect => is_all.then_some("within INTERSECT"),
                    SetOperator::Except => Some("within EXCEPT"),
                };
                self.within(obstacle.filter(|_| *is_all), |finder| {
                    finder.visit_query(left);
                });
                self.within(obstacle, |finder| finder.visit_query(right));
            }
        }
        for expr in query
            .order
            .iter()
            .map(|key| &key.expr)
            .chain(&query.limit)
            .chain(&query.offset)
        {
            self.visit_expr(expr);
        }
        self.hidden.truncate(hidden_count);
    }

    fn visit_from_item(&mut self, item: &FromItem) {
        match &item.source {
            FromSource::Relation { name, .. }
                if name.schema.is_none() && !self.hidden.contains(&name.name) =>
            {
                self.found.push(Reference {
                    name: name.name.clone(),
                    position: item.position,
                    obstacle: self.obstacle,
                });
            }
            FromSource::Join(join) => {
                for (side, outer_type) in
                    [(&join.left, JoinType::Right), (&join.right, JoinType::Left)]
                {
                    let is_nullable = [outer_type, JoinType::Full].contains(&join.join_type);
                    self.within(is_nullable.then_some("within an outer join"), |finder| {
                        finder.visit_from_item(side);
                    });
                }
                if let JoinCondition::On(condition) = &join.condition {
                    self.visit_expr(condition);
                }
            }
            _ => visit::walk_from_item(self, item),
        }
    }
}
