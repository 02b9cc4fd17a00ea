//! Analysis of operators and predicates. PostgreSQL shows `BETWEEN`, `IN` and equality of rows as the
//! comparisons that they stand for.

use pyralog_parser::ast::{CaseBranch, Expr, ExprKind, Literal, Query, ValueTest};
use pyralog_types::{Datum, SqlError};

use super::analyze::{Analyzed, Analyzer, Typed};
use super::node::{Node, Part, SubqueryKind};
use crate::expression::bind::row_fields;
use crate::expression::{list_element_type, resolve_operator};
use crate::sql_type::{SqlType, TypeModifier};

/// Joins conditions in pairs, from the left; `false` if there are none.
fn chain(word: &'static str, conditions: Vec<Node>) -> Result<Node, SqlError> {
    /// Maximum number of conditions. Too low: definitions are printed as stored. Too high: the stack overflows.
    const LENGTH_MAX: usize = 100;
    if conditions.len() > LENGTH_MAX {
        return Err(super::analyze::unprintable());
    }
    let joined = conditions
        .into_iter()
        .reduce(|left, right| Node::Logic(word, vec![left, right]));
    Ok(joined.unwrap_or_else(|| Node::Name("false".to_owned())))
}

impl Analyzer<'_> {
    pub(super) fn logic(&self, word: &'static str, operands: &[Expr]) -> Analyzed {
        let operands = operands.iter().map(|operand| self.condition(operand));
        Ok(Typed::bool(Node::Logic(
            word,
            operands.collect::<Result<_, _>>()?,
        )))
    }

    pub(super) fn binary(&self, left: &Expr, symbol: &str, right: &Expr) -> Analyzed {
        let pairs = match (row_fields(left), &right.kind) {
            (Some(left), ExprKind::Row { fields, .. }) => self.field_pairs(left, symbol, fields)?,
            (Some(_), ExprKind::Subquery(query)) => {
                return self.compare_with_query(left, symbol, query, None);
            }
            _ => return self.operate(left, symbol, right),
        };
        if pairs.len() > 1 && !matches!(symbol, "=" | "<>") {
            let (left, right) = pairs.into_iter().map(|[left, right]| (left, right)).unzip();
            let rows = Box::new([Node::Row(left), Node::Row(right)]);
            return Ok(Typed::bool(Node::RowComparison(rows, symbol.to_owned())));
        }
        let mut tests: Vec<_> = pairs
            .into_iter()
            .map(|pair| Node::Operator(symbol.to_owned(), pair.into()))
            .collect();
        Ok(Typed::bool(match (tests.len(), symbol) {
            (1, _) => tests.remove(0),
            (_, "=") => Node::Logic("AND", tests),
            _ => Node::Logic("OR", tests),
        }))
    }

    fn operate(&self, left: &Expr, symbol: &str, right: &Expr) -> Analyzed {
        let (operands, result) =
            self.operands(symbol, self.analyze(left)?, self.analyze(right)?)?;
        Ok(Typed::new(
            Node::Operator(symbol.to_owned(), operands.into()),
            result,
        ))
    }

    /// Returns the fields of two row constructors as operands.
    fn field_pairs(
        &self,
        left: &[Expr],
        symbol: &str,
        right: &[Expr],
    ) -> Result<Vec<[Node; 2]>, SqlError> {
        let pairs = self.list(left)?.into_iter().zip(self.list(right)?);
        pairs
            .map(|(left, right)| Ok(self.operands(symbol, left, right)?.0))
            .collect()
    }

    /// Analyzes a comparison with all rows of a query, with any, or with its only one.
    pub(super) fn compare_with_query(
        &self,
        left: &Expr,
        symbol: &str,
        query: &Query,
        is_all: Option<bool>,
    ) -> Analyzed {
        let left = match row_fields(left) {
            Some(fields) => self.list(fields)?,
            None => vec![self.analyze(left)?],
        };
        let left = left
            .into_iter()
            .zip(self.column_types(query)?)
            .map(|(left, column)| {
                let ([left, _], _) = self.operands(symbol, left, Typed::placeholder(column))?;
                Ok(left)
            });
        let operator = match is_all {
            None => symbol.to_owned(),
            Some(true) => format!("{symbol} ALL"),
            Some(false) if symbol == "=" => "IN".to_owned(),
            Some(false) => format!("{symbol} ANY"),
        };
        let kind = SubqueryKind::Compared(left.collect::<Result<_, SqlError>>()?, operator);
        Ok(Typed::bool(self.sublink(kind, query)?))
    }

    pub(super) fn test(&self, operand: &Expr, test: ValueTest, is_negated: bool) -> Analyzed {
        let (operand, words) = match test {
            ValueTest::Null => (self.analyze(operand)?.node, ["IS NULL", "IS NOT NULL"]),
            ValueTest::True => (self.condition(operand)?, ["IS TRUE", "IS NOT TRUE"]),
            ValueTest::False => (self.condition(operand)?, ["IS FALSE", "IS NOT FALSE"]),
            ValueTest::Unknown => (self.condition(operand)?, ["IS UNKNOWN", "IS NOT UNKNOWN"]),
        };
        Ok(Typed::bool(Node::Test(
            Box::new(operand),
            words[usize::from(is_negated)],
        )))
    }

    pub(super) fn distinct(&self, left: &Expr, right: &Expr, is_negated: bool) -> Analyzed {
        for (value, other) in [(left, right), (right, left)] {
            if matches!(other.kind, ExprKind::Literal(Literal::Null)) {
                let value = self.analyze(value)?;
                let words = if value.sql_type.is_row() {
                    ["IS DISTINCT FROM NULL", "IS NOT DISTINCT FROM NULL"]
                } else {
                    ["IS NOT NULL", "IS NULL"]
                };
                return Ok(Typed::bool(Node::Test(
                    Box::new(value.node),
                    words[usize::from(is_negated)],
                )));
            }
        }
        let pairs = match (row_fields(left), row_fields(right)) {
            (Some(left), Some(right)) => self.field_pairs(left, "=", right)?,
            _ => vec![
                self.operands("=", self.analyze(left)?, self.analyze(right)?)?
                    .0,
            ],
        };
        let test = chain(
            "OR",
            pairs
                .into_iter()
                .map(|pair| Node::Distinct(Box::new(pair)))
                .collect(),
        )?;
        Ok(Typed::bool(if is_negated {
            Node::Not(Box::new(test))
        } else {
            test
        }))
    }

    pub(super) fn between(
        &self,
        value: &Expr,
        [low, high]: [&Expr; 2],
        is_negated: bool,
        is_symmetric: bool,
    ) -> Analyzed {
        let [first, second, inner, outer] = if is_negated {
            ["<", ">", "OR", "AND"]
        } else {
            [">=", "<=", "AND", "OR"]
        };
        let range = |low, high| {
            chain(
                inner,
                vec![
                    self.binary(value, first, low)?.node,
                    self.binary(value, second, high)?.node,
                ],
            )
        };
        let mut ranges = vec![range(low, high)?];
        if is_symmetric {
            ranges.push(range(high, low)?);
        }
        chain(outer, ranges).map(Typed::bool)
    }

    pub(super) fn in_list(&self, value: &Expr, list: &[Expr], is_negated: bool) -> Analyzed {
        let (symbol, word) = if is_negated {
            ("<>", "AND")
        } else {
            ("=", "OR")
        };
        let (mut fixed, mut others) = (Vec::new(), Vec::new());
        for item in list {
            if self.bind(item)?.expression.has_columns() {
                others.push(item);
            } else {
                fixed.push(self.analyze(item)?);
            }
        }
        let mut tests = Vec::new();
        let value_type = self.analyze(value)?.sql_type;
        if let Some(element) =
            list_element_type(&value_type, fixed.iter().map(|item| &item.sql_type))
        {
            let elements = fixed.into_iter().map(|item| self.coerce(item, &element));
            let array = Node::Array(elements.collect::<Result<_, _>>()?, None);
            tests.push(
                self.quantify(
                    value,
                    symbol,
                    Typed::new(array, element.array_of()),
                    is_negated,
                )?
                .node,
            );
        } else {
            others = list.iter().collect();
        }
        for item in others {
            // An operator between a row and a subquery has another meaning.
            if row_fields(value).is_some() && matches!(item.kind, ExprKind::Subquery(_)) {
                return Err(super::analyze::unprintable());
            }
            tests.push(self.binary(value, symbol, item)?.node);
        }
        chain(word, tests).map(Typed::bool)
    }

    /// Compares a value with the elements of an array.
    pub(super) fn quantify(
        &self,
        value: &Expr,
        symbol: &str,
        array: Typed,
        is_all: bool,
    ) -> Analyzed {
        let value = self.analyze(value)?;
        let element = array.sql_type.element().unwrap_or(SqlType::Unknown);
        let resolved = resolve_operator(symbol, &[value.sql_type.clone(), element])?;
        let value = self.coerce(value, &resolved.arguments[0])?;
        let array_type = resolved.arguments[1].clone().array_of();
        let mut array = self.coerce(array, &array_type)?;
        if matches!(&array, Node::Subquery(subquery) if matches!(subquery.kind, SubqueryKind::Value))
        {
            // Without a cast, the operator would apply to the rows of the subquery.
            let subquery = Typed::new(array, SqlType::Unknown);
            array = Node::Syntax(vec![Part::Argument(self.convert(
                subquery,
                &array_type,
                Some(TypeModifier::NONE),
            )?)]);
        }
        let operator = format!("{symbol} {}", if is_all { "ALL" } else { "ANY" });
        Ok(Typed::bool(Node::Quantified(
            Box::new([value, array]),
            operator,
        )))
    }

    pub(super) fn case(
        &self,
        operand: Option<&Expr>,
        branches: &[CaseBranch],
        otherwise: Option<&Expr>,
    ) -> Analyzed {
        let operand = operand
            .map(|operand| self.known(self.analyze(operand)?))
            .transpose()?;
        let mut tests = Vec::new();
        let mut results = vec![match otherwise {
            Some(otherwise) => self.analyze(otherwise)?,
            None => self.constant(&Datum::Null, &SqlType::Unknown)?,
        }];
        for branch in branches {
            tests.push(if let Some(operand) = &operand {
                let operand = Typed::placeholder(operand.sql_type.clone());
                let ([_, test], _) =
                    self.operands("=", operand, self.analyze(&branch.condition)?)?;
                test
            } else {
                self.condition(&branch.condition)?
            });
            results.push(self.analyze(&branch.result)?);
        }
        let (results, common) = self.unify(results)?;
        let mut results = results.into_iter();
        let otherwise = results.next().map(Box::new);
        let operand = operand.map(|operand| Box::new(operand.node));
        Ok(Typed::new(
            Node::Case(operand, tests.into_iter().zip(results).collect(), otherwise),
            common,
        ))
    }
}
