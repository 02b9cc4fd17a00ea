//! Queries.

use std::fmt::{self, Display, Formatter};

use pyralog_types::Name;

use super::{clause, list, parenthesized_if, qualified, quoted, when};
use crate::ast::{
    AsOf, AsOfUnit, Cte, ExprKind, FromFunction, FromItem, FromSource, GroupItem, Join,
    JoinCondition, JoinType, Literal, LockStrength, LockWait, NamedWindow, Query, QueryBody,
    Select, SelectItem, SetOperator,
};
use crate::with_step;

impl Display for Query {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        with_step(|| {
            if let Some(with) = &self.with {
                write!(
                    f,
                    "WITH {}{} ",
                    when(with.is_recursive, "RECURSIVE "),
                    list(&with.ctes)
                )?;
            }
            write!(f, "{}{}", self.body, clause(" ORDER BY ", &self.order, ""))?;
            if self.has_ties {
                clause(" FETCH FIRST (", &self.limit, ") ROWS WITH TIES").fmt(f)?;
            } else {
                clause(" LIMIT ", &self.limit, "").fmt(f)?;
            }
            clause(" OFFSET ", &self.offset, "").fmt(f)?;
            self.locking.iter().try_for_each(|locking| {
                let relations = locking.relations.iter().map(|name| quoted(&name.value));
                let wait = match locking.wait {
                    LockWait::Wait => "",
                    LockWait::Fail => " NOWAIT",
                    LockWait::Skip => " SKIP LOCKED",
                };
                write!(
                    f,
                    " {}{}{wait}",
                    locking.strength,
                    clause(" OF ", relations, "")
                )
            })
        })
    }
}

impl Display for LockStrength {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::KeyShare => "FOR KEY SHARE",
            Self::Share => "FOR SHARE",
            Self::NoKeyUpdate => "FOR NO KEY UPDATE",
            Self::Update => "FOR UPDATE",
        })
    }
}

impl Display for Cte {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let choice = match self.is_materialized {
            None => "",
            Some(true) => "MATERIALIZED ",
            Some(false) => "NOT MATERIALIZED ",
        };
        write!(
            f,
            "{}{} AS {choice}({})",
            quoted(&self.name),
            column_list(&self.columns),
            self.query
        )
    }
}

impl Display for QueryBody {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Select(select) => select.fmt(f),
            Self::Values(rows) => write!(
                f,
                "VALUES {}",
                list(rows.iter().map(|row| clause("(", row, ")")))
            ),
            Self::SetOperation {
                operator,
                is_all,
                left,
                right,
            } => {
                let keyword = match operator {
                    SetOperator::Union => "UNION",
                    SetOperator::Intersect => "INTERSECT",
                    SetOperator::Except => "EXCEPT",
                };
                let own = precedence(self);
                let left =
                    parenthesized_if(has_clauses(left) || precedence(&left.body) < own, left);
                let right =
                    parenthesized_if(has_clauses(right) || precedence(&right.body) <= own, right);
                write!(f, "{left} {keyword} {}{right}", when(*is_all, "ALL "))
            }
        }
    }
}

fn precedence(body: &QueryBody) -> u8 {
    match body {
        QueryBody::SetOperation { operator, .. } => u8::from(*operator == SetOperator::Intersect),
        QueryBody::Select(_) | QueryBody::Values(_) => 2,
    }
}

fn has_clauses(query: &Query) -> bool {
    query.with.is_some()
        || !query.order.is_empty()
        || query.limit.is_some()
        || query.offset.is_some()
        || !query.locking.is_empty()
}

impl Display for Select {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str("SELECT")?;
        if let Some(keys) = &self.distinct {
            write!(f, " DISTINCT{}", clause(" ON (", keys, ")"))?;
        }
        clause(" ", &self.items, "").fmt(f)?;
        clause(" FROM ", &self.from, "").fmt(f)?;
        clause(" WHERE ", &self.condition, "").fmt(f)?;
        let group_by = if self.is_group_distinct {
            " GROUP BY DISTINCT "
        } else {
            " GROUP BY "
        };
        clause(group_by, &self.group_by, "").fmt(f)?;
        clause(" HAVING ", &self.having, "").fmt(f)?;
        clause(" WINDOW ", &self.windows, "").fmt(f)
    }
}

impl Display for SelectItem {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            self.expr,
            clause(" AS ", self.alias.iter().map(quoted), "")
        )
    }
}

impl Display for GroupItem {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        with_step(|| match self {
            Self::Expr(key) => key.fmt(f),
            Self::Empty => f.write_str("()"),
            Self::Rollup(keys) => write!(f, "ROLLUP ({})", list(keys)),
            Self::Cube(keys) => write!(f, "CUBE ({})", list(keys)),
            Self::Sets(items) => write!(f, "GROUPING SETS ({})", list(items)),
        })
    }
}

impl Display for NamedWindow {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "{} AS ({})", quoted(&self.name), self.window)
    }
}

impl Display for FromItem {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        with_step(|| match &self.source {
            FromSource::Relation { name, as_of } => {
                write!(f, "{}{}", qualified(name), clause(" ", as_of, ""))
            }
            FromSource::Subquery { query, is_lateral } => {
                write!(f, "{}({query})", when(*is_lateral, "LATERAL "))
            }
            FromSource::Functions {
                functions,
                has_ordinality,
                is_lateral,
            } => {
                f.write_str(when(*is_lateral, "LATERAL "))?;
                match functions.as_slice() {
                    [function] if function.columns.is_empty() => function.fmt(f)?,
                    functions => write!(f, "ROWS FROM ({})", list(functions))?,
                }
                f.write_str(when(*has_ordinality, " WITH ORDINALITY"))
            }
            FromSource::Join(join) => parenthesized_if(self.alias.is_some(), join).fmt(f),
        })?;
        match &self.alias {
            Some(alias) => write!(
                f,
                " AS {}{}",
                quoted(&alias.name),
                column_list(&alias.columns)
            ),
            None => Ok(()),
        }
    }
}

impl Display for AsOf {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let unit = match self.unit {
            AsOfUnit::Version => "VERSION",
            AsOfUnit::Timestamp => "TIMESTAMP",
            AsOfUnit::Height => "HEIGHT",
        };
        let is_number = matches!(
            self.point.kind,
            ExprKind::Literal(Literal::Integer(_) | Literal::Number(_))
        );
        write!(
            f,
            "AS OF {unit} {}",
            parenthesized_if(!is_number, &self.point)
        )
    }
}

impl Display for FromFunction {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.call.kind {
            ExprKind::Cast(value, target) => write!(f, "CAST({value} AS {target})")?,
            _ => self.call.fmt(f)?,
        }
        let columns = self
            .columns
            .iter()
            .map(|(name, type_name)| format!("{} {type_name}", quoted(name)));
        clause(" AS (", columns, ")").fmt(f)
    }
}

impl Display for Join {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let join = match self.join_type {
            JoinType::Inner => "JOIN",
            JoinType::Left => "LEFT JOIN",
            JoinType::Right => "RIGHT JOIN",
            JoinType::Full => "FULL JOIN",
        };
        let is_nested =
            matches!(self.right.source, FromSource::Join(_)) && self.right.alias.is_none();
        let (left, right) = (&self.left, parenthesized_if(is_nested, &self.right));
        match &self.condition {
            JoinCondition::Cross => write!(f, "{left} CROSS JOIN {right}"),
            JoinCondition::Natural => write!(f, "{left} NATURAL {join} {right}"),
            JoinCondition::On(condition) => write!(f, "{left} {join} {right} ON {condition}"),
            JoinCondition::Using { columns, alias } => {
                let alias = clause(" AS ", alias.iter().map(quoted), "");
                write!(
                    f,
                    "{left} {join} {right} USING{}{alias}",
                    column_list(columns)
                )
            }
        }
    }
}

fn column_list(columns: &[Name]) -> impl Display {
    clause(" (", columns.iter().map(quoted), ")")
}
