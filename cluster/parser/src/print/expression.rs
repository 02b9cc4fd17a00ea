//! Expressions.

use std::fmt::{self, Display, Formatter};

use super::{clause, joined, list, parenthesized_if, qualified, quoted, when};
use crate::ast::{CaseBranch, Expr, ExprKind, Indirection, Literal, ValueTest};
use crate::with_step;

/// Precedence in the grammar, from the lowest to the highest.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Precedence {
    Or,
    And,
    Not,
    Is,
    Comparison,
    Like,
    Other,
    Sum,
    Product,
    Power,
    TimeZone,
    Collate,
    Sign,
    Primary,
}

/// Shows an operand, in parentheses unless its precedence is higher than this one.
pub(super) fn above(outer: Precedence, expr: &Expr) -> impl Display {
    parenthesized_if(precedence(expr) <= outer, expr)
}

fn precedence(expr: &Expr) -> Precedence {
    match &expr.kind {
        ExprKind::Or(_) => Precedence::Or,
        ExprKind::And(_) => Precedence::And,
        ExprKind::Not(_) => Precedence::Not,
        ExprKind::Is { .. } | ExprKind::Distinct { .. } | ExprKind::Default => Precedence::Is,
        ExprKind::QuantifiedArray { .. } | ExprKind::QuantifiedQuery { .. } => {
            Precedence::Comparison
        }
        ExprKind::Between { .. } | ExprKind::InList { .. } => Precedence::Like,
        ExprKind::Binary(_, operator, _) => infix(operator).1,
        ExprKind::Unary(operator, _) if operator != "+" && operator != "-" => Precedence::Other,
        ExprKind::Unary(..) | ExprKind::Literal(Literal::Integer(..0)) => Precedence::Sign,
        ExprKind::Literal(Literal::Number(text)) if text.starts_with('-') => Precedence::Sign,
        ExprKind::Collate(..) => Precedence::Collate,
        ExprKind::Function(call) if call.has_sql_syntax => match &*call.name.name {
            "timezone" => Precedence::TimeZone,
            "overlaps" | "is_normalized" => Precedence::Is,
            _ => Precedence::Primary,
        },
        _ => Precedence::Primary,
    }
}

/// Returns the spelling and precedence of an infix operator.
fn infix(operator: &str) -> (&str, Precedence) {
    match operator {
        "=" | "<>" | "<" | "<=" | ">" | ">=" => (operator, Precedence::Comparison),
        "~~" => ("LIKE", Precedence::Like),
        "!~~" => ("NOT LIKE", Precedence::Like),
        "~~*" => ("ILIKE", Precedence::Like),
        "!~~*" => ("NOT ILIKE", Precedence::Like),
        "+" | "-" => (operator, Precedence::Sum),
        "*" | "/" | "%" => (operator, Precedence::Product),
        "^" => (operator, Precedence::Power),
        _ => (operator, Precedence::Other),
    }
}

impl Display for Expr {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let own = precedence(self);
        let part = |expr| above(own, expr);
        let not = |is_negated: &bool| when(*is_negated, "NOT ");
        with_step(|| match &self.kind {
            ExprKind::Literal(literal) => literal.fmt(f),
            ExprKind::Parameter(number) => write!(f, "${number}"),
            ExprKind::Column(parts) => joined(parts.iter().map(quoted), ".").fmt(f),
            ExprKind::Wildcard(parts) => {
                joined(parts.iter().map(quoted).chain(["*".to_owned()]), ".").fmt(f)
            }
            ExprKind::Default => f.write_str("DEFAULT"),
            ExprKind::Cast(value, target) => {
                write!(f, "{}::{target}", above(Precedence::Sign, value))
            }
            ExprKind::Collate(value, name) => {
                write!(f, "{} COLLATE {}", part(value), qualified(name))
            }
            ExprKind::Unary(operator, operand) => write_prefix(f, operator, operand),
            ExprKind::Binary(left, operator, right) => write_infix(f, left, operator, right),
            ExprKind::And(operands) => joined(operands.iter().map(part), " AND ").fmt(f),
            ExprKind::Or(operands) => joined(operands.iter().map(part), " OR ").fmt(f),
            ExprKind::Not(operand) => write!(f, "NOT {}", above(Precedence::And, operand)),
            ExprKind::Is {
                operand,
                test,
                is_negated,
            } => write!(f, "{} IS {}{test}", part(operand), not(is_negated)),
            ExprKind::Distinct {
                left,
                right,
                is_negated,
            } => {
                let (left, right) = (part(left), part(right));
                write!(f, "{left} IS {}DISTINCT FROM {right}", not(is_negated))
            }
            ExprKind::Between {
                operand,
                low,
                high,
                is_negated,
                is_symmetric,
            } => {
                write!(f, "{} {}BETWEEN ", part(operand), not(is_negated))?;
                f.write_str(when(*is_symmetric, "SYMMETRIC "))?;
                // The grammar allows only some operators in the lower bound.
                write!(f, "{} AND {}", above(Precedence::Collate, low), part(high))
            }
            ExprKind::InList {
                operand,
                list: items,
                is_negated,
            } => write!(
                f,
                "{} {}IN ({})",
                part(operand),
                not(is_negated),
                list(items)
            ),
            ExprKind::QuantifiedArray {
                left,
                operator,
                array,
                is_all,
            } => write_quantified(f, left, operator, *is_all, array),
            ExprKind::QuantifiedQuery {
                left,
                operator,
                query,
                is_all,
            } => write_quantified(f, left, operator, *is_all, query),
            ExprKind::Exists(query) => write!(f, "EXISTS ({query})"),
            ExprKind::Subquery(query) => write!(f, "({query})"),
            ExprKind::ArrayQuery(query) => write!(f, "ARRAY({query})"),
            ExprKind::Array(items) => write!(f, "ARRAY[{}]", list(items)),
            ExprKind::Row {
                fields,
                has_keyword,
            } => {
                let keyword = when(*has_keyword || fields.len() < 2, "ROW");
                write!(f, "{keyword}({})", list(fields))
            }
            ExprKind::Case {
                operand,
                branches,
                otherwise,
            } => {
                let (operand, otherwise) =
                    (clause(" ", operand, ""), clause(" ELSE ", otherwise, ""));
                write!(f, "CASE{operand} {}{otherwise} END", joined(branches, " "))
            }
            ExprKind::Coalesce(items) => write!(f, "COALESCE({})", list(items)),
            ExprKind::Greatest(items) => write!(f, "GREATEST({})", list(items)),
            ExprKind::Least(items) => write!(f, "LEAST({})", list(items)),
            ExprKind::NullIf(left, right) => write!(f, "NULLIF({left}, {right})"),
            ExprKind::Grouping(items) => write!(f, "GROUPING({})", list(items)),
            ExprKind::Indirection(value, steps) => write_indirection(f, value, steps),
            ExprKind::Function(call) => call.fmt(f),
            ExprKind::ValueFunction(name, digits) => {
                write!(f, "{name}{}", clause("(", digits, ")"))
            }
        })
    }
}

fn write_prefix(f: &mut Formatter<'_>, operator: &str, operand: &Expr) -> fmt::Result {
    let is_number = matches!(
        operand.kind,
        ExprKind::Literal(Literal::Integer(_) | Literal::Number(_))
    );
    let operand = above(Precedence::Sign, operand);
    match infix(operator).1 {
        // A minus would become a part of the number.
        Precedence::Sum if operator == "+" || !is_number => write!(f, "{operator}{operand}"),
        Precedence::Other | Precedence::Like => write!(f, "{operator} {operand}"),
        _ => write!(f, "(OPERATOR({operator}) {operand})"),
    }
}

fn write_infix(f: &mut Formatter<'_>, left: &Expr, operator: &str, right: &Expr) -> fmt::Result {
    let (spelling, own) = infix(operator);
    let is_chain = precedence(left) == own && own >= Precedence::Other;
    let left = parenthesized_if(precedence(left) <= own && !is_chain, left);
    write!(f, "{left} {spelling} {}", above(own, right))
}

fn write_quantified(
    f: &mut Formatter<'_>,
    left: &Expr,
    operator: &str,
    is_all: bool,
    right: &dyn Display,
) -> fmt::Result {
    let (spelling, own) = infix(operator);
    let quantifier = if is_all { "ALL" } else { "ANY" };
    write!(f, "{} {spelling} {quantifier} ({right})", above(own, left))
}

fn write_indirection(f: &mut Formatter<'_>, value: &Expr, steps: &[Indirection]) -> fmt::Result {
    let is_bare = matches!(
        (&value.kind, steps),
        (
            ExprKind::Column(_),
            [Indirection::Index(_) | Indirection::Slice(..), ..]
        )
    );
    parenthesized_if(!is_bare, value).fmt(f)?;
    steps.iter().try_for_each(|step| match step {
        Indirection::Field(name) => write!(f, ".{}", quoted(name)),
        Indirection::AllFields => f.write_str(".*"),
        Indirection::Index(index) => write!(f, "[{index}]"),
        Indirection::Slice(low, high) => write!(f, "[{}:{}]", list(low), list(high)),
    })
}

impl Display for Literal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Bool(value) => value.fmt(f),
            Self::Integer(value) => value.fmt(f),
            Self::Number(text) => f.write_str(text),
            Self::String(text) => write!(f, "'{}'", text.replace('\'', "''")),
        }
    }
}

impl Display for ValueTest {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Null => "NULL",
            Self::True => "TRUE",
            Self::False => "FALSE",
            Self::Unknown => "UNKNOWN",
        })
    }
}

impl Display for CaseBranch {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "WHEN {} THEN {}", self.condition, self.result)
    }
}
