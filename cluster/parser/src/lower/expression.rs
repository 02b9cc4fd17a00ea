//! Expressions and names of types.

use pg_raw_parse::list::NodeList;
use pg_raw_parse::raw::{
    A_Expr_Kind as Kind, BoolExprType, BoolTestType, CoercionForm, MinMaxOp, NullTestType,
    SubLinkType,
};
use pg_raw_parse::{ConstValue, Node as Raw, nodes};
use pyralog_types::{SqlError, SqlState, parse_integer};

use super::call::value_function;
use super::{Lowerer, cast, map_list, name, names, unexpected};
use crate::ast::{CaseBranch, Expr, ExprKind, Indirection, Literal, Operator, TypeName, ValueTest};

impl Lowerer<'_> {
    pub(super) fn expr(&self, node: Raw<'_>) -> Result<Expr, SqlError> {
        self.nested(|| {
            let (kind, location) = self.expr_kind(node);
            let position = self.position(location);
            let kind = kind.map_err(|error| error.at_position(position.get()))?;
            let position = match &kind {
                _ if location >= 0 => position,
                ExprKind::Cast(_, type_name) if type_name.position.get() > 0 => type_name.position,
                ExprKind::Cast(value, _) | ExprKind::Indirection(value, _) => value.position,
                _ => position,
            };
            Ok(Expr { kind, position })
        })
    }

    pub(super) fn optional_expr(&self, node: Raw<'_>) -> Result<Option<Expr>, SqlError> {
        match node {
            Raw::None => Ok(None),
            node => self.expr(node).map(Some),
        }
    }

    pub(super) fn exprs(&self, list: &NodeList) -> Result<Vec<Expr>, SqlError> {
        map_list(list, |node| self.expr(node))
    }

    fn operand(&self, node: Raw<'_>) -> Result<Box<Expr>, SqlError> {
        self.expr(node).map(Box::new)
    }

    /// Converts an expression, and returns it with its location.
    fn expr_kind(&self, node: Raw<'_>) -> (Result<ExprKind, SqlError>, i32) {
        let refuse = |feature| Err(SqlError::unsupported(feature));
        match node {
            Raw::A_Const(node) => (literal(node).map(ExprKind::Literal), node.location),
            Raw::ParamRef(node) => {
                let number = usize::try_from(node.number).map_err(|_| unexpected());
                (number.map(ExprKind::Parameter), node.location)
            }
            Raw::ColumnRef(node) => (self.column_reference(node), node.location),
            Raw::SetToDefault(node) => (Ok(ExprKind::Default), node.location),
            Raw::TypeCast(node) => (self.type_cast(node), node.location),
            Raw::CollateClause(node) => (self.collate_expr(node), node.location),
            Raw::A_Expr(node) => (self.operation(node), node.location),
            Raw::BoolExpr(node) => (self.logical_operation(node), node.location),
            Raw::NullTest(node) => {
                let is_negated = node.nulltesttype == NullTestType::IS_NOT_NULL;
                (
                    self.value_test(node.arg(), ValueTest::Null, is_negated),
                    node.location,
                )
            }
            Raw::BooleanTest(node) => (self.boolean_test(node), node.location),
            Raw::SubLink(node) => (self.sublink(node), node.location),
            Raw::A_ArrayExpr(node) => (
                self.exprs(node.elements()).map(ExprKind::Array),
                node.location,
            ),
            Raw::RowExpr(node) => {
                let has_keyword = node.row_format == CoercionForm::COERCE_EXPLICIT_CALL;
                let row = |fields| ExprKind::Row {
                    fields,
                    has_keyword,
                };
                (self.exprs(node.args()).map(row), node.location)
            }
            Raw::CaseExpr(node) => (self.case(node), node.location),
            Raw::CoalesceExpr(node) => (
                self.exprs(node.args()).map(ExprKind::Coalesce),
                node.location,
            ),
            Raw::MinMaxExpr(node) => {
                let kind = if node.op == MinMaxOp::IS_GREATEST {
                    ExprKind::Greatest
                } else {
                    ExprKind::Least
                };
                (self.exprs(node.args()).map(kind), node.location)
            }
            Raw::GroupingFunc(node) => (
                self.exprs(node.args()).map(ExprKind::Grouping),
                node.location,
            ),
            Raw::A_Indirection(node) => (self.indirection(node), -1),
            Raw::FuncCall(node) => (self.function_call(node), node.location),
            Raw::SQLValueFunction(node) => (value_function(node), node.location),
            Raw::CurrentOfExpr(_) => (refuse("WHERE CURRENT OF"), -1),
            Raw::XmlExpr(node) => (refuse("XML"), node.location),
            Raw::XmlSerialize(node) => (refuse("XML"), node.location),
            _ => (Err(unexpected()), -1),
        }
    }

    fn column_reference(&self, node: &nodes::ColumnRef) -> Result<ExprKind, SqlError> {
        let fields = node.fields();
        let is_wildcard = matches!(fields.iter().next_back(), Some(Raw::A_Star(_)));
        let mut parts = names(fields.iter().take(fields.len() - usize::from(is_wildcard)))?;
        match fields.len() {
            ..4 => {}
            4 => _ = self.databases.borrow_mut().insert(parts.remove(0)),
            _ => return Err(super::too_many_names(&parts)),
        }
        Ok(if is_wildcard {
            ExprKind::Wildcard(parts)
        } else {
            ExprKind::Column(parts)
        })
    }

    fn type_cast(&self, node: &nodes::TypeCast) -> Result<ExprKind, SqlError> {
        let type_name = node.type_name().ok_or_else(unexpected)?;
        // Only `libpg_query` accepts `date $1`.
        if let Raw::ParamRef(parameter) = node.arg()
            && (0..parameter.location).contains(&type_name.location)
        {
            return Err(self.syntax_error_at(parameter.location));
        }
        Ok(ExprKind::Cast(
            self.operand(node.arg())?,
            Box::new(self.type_name(Some(type_name))?),
        ))
    }

    fn collate_expr(&self, node: &nodes::CollateClause) -> Result<ExprKind, SqlError> {
        Ok(ExprKind::Collate(
            self.operand(node.arg())?,
            self.object_name(node.collname())?,
        ))
    }

    fn operation(&self, node: &nodes::A_Expr) -> Result<ExprKind, SqlError> {
        let operator = operator(node.name())?;
        let right = || self.operand(node.rexpr());
        if let Raw::None = node.lexpr() {
            return Ok(ExprKind::Unary(operator, right()?));
        }
        let left = self.operand(node.lexpr())?;
        let list = || self.exprs(node.rexpr().as_node_list().ok_or_else(unexpected)?);
        Ok(match node.kind {
            Kind::AEXPR_OP | Kind::AEXPR_LIKE | Kind::AEXPR_ILIKE | Kind::AEXPR_SIMILAR => {
                ExprKind::Binary(left, operator, right()?)
            }
            Kind::AEXPR_OP_ANY | Kind::AEXPR_OP_ALL => ExprKind::QuantifiedArray {
                left,
                operator,
                array: right()?,
                is_all: node.kind == Kind::AEXPR_OP_ALL,
            },
            Kind::AEXPR_DISTINCT | Kind::AEXPR_NOT_DISTINCT => ExprKind::Distinct {
                left,
                right: right()?,
                is_negated: node.kind == Kind::AEXPR_NOT_DISTINCT,
            },
            Kind::AEXPR_NULLIF => ExprKind::NullIf(left, right()?),
            Kind::AEXPR_IN => ExprKind::InList {
                operand: left,
                list: list()?,
                is_negated: operator == "<>",
            },
            kind @ Kind::AEXPR_BETWEEN..=Kind::AEXPR_NOT_BETWEEN_SYM => {
                let [low, high] = <[Expr; 2]>::try_from(list()?)
                    .map_err(|_| unexpected())?
                    .map(Box::new);
                ExprKind::Between {
                    operand: left,
                    low,
                    high,
                    is_negated: matches!(
                        kind,
                        Kind::AEXPR_NOT_BETWEEN | Kind::AEXPR_NOT_BETWEEN_SYM
                    ),
                    is_symmetric: matches!(
                        kind,
                        Kind::AEXPR_BETWEEN_SYM | Kind::AEXPR_NOT_BETWEEN_SYM
                    ),
                }
            }
            _ => return Err(unexpected()),
        })
    }

    fn logical_operation(&self, node: &nodes::BoolExpr) -> Result<ExprKind, SqlError> {
        match node.boolop {
            BoolExprType::AND_EXPR => self.exprs(node.args()).map(ExprKind::And),
            BoolExprType::OR_EXPR => self.exprs(node.args()).map(ExprKind::Or),
            _ => self
                .operand(node.args().first().ok_or_else(unexpected)?)
                .map(ExprKind::Not),
        }
    }

    fn boolean_test(&self, node: &nodes::BooleanTest) -> Result<ExprKind, SqlError> {
        let (test, is_negated) = match node.booltesttype {
            BoolTestType::IS_TRUE => (ValueTest::True, false),
            BoolTestType::IS_NOT_TRUE => (ValueTest::True, true),
            BoolTestType::IS_FALSE => (ValueTest::False, false),
            BoolTestType::IS_NOT_FALSE => (ValueTest::False, true),
            BoolTestType::IS_UNKNOWN => (ValueTest::Unknown, false),
            BoolTestType::IS_NOT_UNKNOWN => (ValueTest::Unknown, true),
            _ => return Err(unexpected()),
        };
        self.value_test(node.arg(), test, is_negated)
    }

    fn value_test(
        &self,
        operand: Raw<'_>,
        test: ValueTest,
        is_negated: bool,
    ) -> Result<ExprKind, SqlError> {
        Ok(ExprKind::Is {
            operand: self.operand(operand)?,
            test,
            is_negated,
        })
    }

    fn sublink(&self, node: &nodes::SubLink) -> Result<ExprKind, SqlError> {
        let query = self.query(node.subselect())?;
        Ok(match node.sub_link_type {
            SubLinkType::EXISTS_SUBLINK => ExprKind::Exists(query),
            SubLinkType::EXPR_SUBLINK => ExprKind::Subquery(query),
            SubLinkType::ARRAY_SUBLINK => ExprKind::ArrayQuery(query),
            SubLinkType::ANY_SUBLINK | SubLinkType::ALL_SUBLINK => ExprKind::QuantifiedQuery {
                left: self.operand(node.testexpr())?,
                operator: if node.oper_name().is_empty() {
                    "=".to_owned()
                } else {
                    operator(node.oper_name())?
                },
                query,
                is_all: node.sub_link_type == SubLinkType::ALL_SUBLINK,
            },
            _ => return Err(unexpected()),
        })
    }

    fn case(&self, node: &nodes::CaseExpr) -> Result<ExprKind, SqlError> {
        Ok(ExprKind::Case {
            operand: self.optional_expr(node.arg())?.map(Box::new),
            branches: map_list(node.args(), |branch| {
                let branch = cast::<nodes::CaseWhen>(branch)?;
                Ok(CaseBranch {
                    condition: self.expr(branch.expr())?,
                    result: self.expr(branch.result())?,
                })
            })?,
            otherwise: self.optional_expr(node.defresult())?.map(Box::new),
        })
    }

    fn indirection(&self, node: &nodes::A_Indirection) -> Result<ExprKind, SqlError> {
        // Each step is a level of the bound expression.
        self.nested_by(node.indirection().len(), || {
            let value = self.operand(node.arg())?;
            let steps = map_list(node.indirection(), |step| {
                Ok(match step {
                    Raw::A_Star(_) => Indirection::AllFields,
                    Raw::A_Indices(slice) if slice.is_slice => Indirection::Slice(
                        self.optional_expr(slice.lidx())?,
                        self.optional_expr(slice.uidx())?,
                    ),
                    Raw::A_Indices(index) => Indirection::Index(self.expr(index.uidx())?),
                    field => Indirection::Field(name(field.as_str())?),
                })
            })?;
            Ok(ExprKind::Indirection(value, steps))
        })
    }

    /// Converts the name of a type. The bounds of an array have no meaning in PostgreSQL.
    pub(super) fn type_name(&self, node: Option<&nodes::TypeName>) -> Result<TypeName, SqlError> {
        let node = node.ok_or_else(unexpected)?;
        if node.setof || node.pct_type {
            return Err(self.unsupported(if node.setof { "SETOF" } else { "%TYPE" }, node.location));
        }
        let position = self.position(node.location);
        Ok(TypeName {
            name: self.object_name(node.names())?,
            modifiers: map_list(node.typmods(), |modifier| self.type_modifier(modifier))
                .map_err(|error| error.at_position(position.get()))?,
            is_array: !node.array_bounds().is_empty(),
            position,
        })
    }

    fn type_modifier(&self, node: Raw<'_>) -> Result<i32, SqlError> {
        let text = match self.expr(node)?.kind {
            ExprKind::Literal(Literal::Integer(number)) => return Ok(number),
            ExprKind::Literal(Literal::Number(text) | Literal::String(text)) => text,
            ExprKind::Column(parts) if parts.len() == 1 => parts[0].to_string(),
            _ => {
                let message = "type modifiers must be simple constants or identifiers";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
            }
        };
        let number = parse_integer(&text, "integer", i32::MIN.into(), i32::MAX.into())?;
        i32::try_from(number).map_err(|_| SqlError::out_of_range("integer"))
    }
}

fn literal(node: &nodes::A_Const) -> Result<Literal, SqlError> {
    Ok(match node.val() {
        None => Literal::Null,
        Some(ConstValue::Boolean(value)) => Literal::Bool(value),
        Some(ConstValue::Integer(value)) => Literal::Integer(value),
        Some(ConstValue::Float(text)) => Literal::Number(text.to_owned()),
        Some(ConstValue::String(text)) => Literal::String(text.to_owned()),
        Some(_) => return Err(SqlError::unsupported("a bit string")),
    })
}

pub(super) fn operator(parts: &NodeList) -> Result<Operator, SqlError> {
    let mut parts = parts.iter().rev().filter_map(Raw::as_str);
    match (parts.next(), parts.next(), parts.next()) {
        (Some(symbol), None | Some("pg_catalog"), None) => Ok(symbol.to_owned()),
        _ => Err(SqlError::unsupported("an operator outside of pg_catalog")),
    }
}
