//! Analysis of expressions: the types of literals, and the conversions of operands.

use pyralog_types::{Datum, SqlError};
use sqlparser::ast::{
    AccessExpr, BinaryOperator, CaseWhen, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentClause, FunctionArguments, OrderByExpr, Subscript, TrimWhereField,
    UnaryOperator, Value, WindowSpec, WindowType,
};

use super::Typed;
use super::node::{Call, Cast, Constant, Node, OrderKey, Part, Subquery, SubqueryKind, Window};
use super::print::quoted;
use super::query::analyze_subquery;
use crate::catalog::{Catalog, SearchPath};
use crate::expression::bind::{ExpressionBinder, identifier, unsupported_syntax};
use crate::expression::{
    Expression, Pending, TypedExpression, common_type, output_text, parse_text, resolve_operator,
};
use crate::query::{Exclusion, split_exclusion};
use crate::session::Environment;
use crate::sql_type::{SqlType, TypeModifier};

type Analyzed = Result<Typed, SqlError>;

/// Analyzer of the expressions in a scope.
pub(super) struct Analyzer<'b> {
    pub(super) binder: ExpressionBinder<'b>,
    /// Set if columns have the name of their relation before them.
    pub(super) has_prefix: bool,
}

impl Typed {
    fn new(node: Node, sql_type: SqlType) -> Self {
        // Only the type is of interest.
        let value = TypedExpression::new(Expression::Operand, sql_type);
        Self { node, value }
    }

    fn bool(node: Node) -> Self {
        Self::new(node, SqlType::Bool)
    }

    fn sql_type(&self) -> &SqlType {
        &self.value.sql_type
    }
}

/// Reports whether PostgreSQL converts a value by a function, and not by its text or not at all.
fn is_function_cast(from: &SqlType, to: &SqlType) -> bool {
    let is_text =
        |sql_type: &SqlType| matches!(sql_type, SqlType::Text | SqlType::Varchar | SqlType::Char);
    let is_id = |sql_type: &SqlType| *sql_type == SqlType::Oid || sql_type.is_object_reference();
    let is_binary =
        is_text(from) && is_text(to) && *from != SqlType::Char || is_id(from) && is_id(to);
    !is_binary && crate::expression::has_cast(from, to)
}

impl Analyzer<'_> {
    fn catalog(&self) -> &Catalog {
        self.binder.binder.environment.catalog
    }

    fn printed_path(&self) -> &SearchPath {
        let binder = self.binder.binder;
        binder
            .printed_path
            .unwrap_or(binder.environment.search_path)
    }

    /// Returns the name of a type in SQL.
    fn type_name(&self, sql_type: &SqlType, modifier: TypeModifier) -> String {
        if *sql_type == SqlType::Char && modifier == TypeModifier::NONE {
            return "bpchar".to_owned();
        }
        let path = self.printed_path();
        self.catalog().type_text(sql_type, modifier, path)
    }

    fn constant(&self, datum: &Datum, sql_type: &SqlType) -> Result<Node, SqlError> {
        let environment = Environment {
            search_path: self.printed_path(),
            ..*self.binder.binder.environment
        };
        let text = (!datum.is_null()).then(|| output_text(datum, sql_type, &environment));
        Ok(Node::Constant(Constant {
            text: text.transpose()?,
            sql_type: sql_type.clone(),
            type_name: self.type_name(sql_type, TypeModifier::NONE),
        }))
    }

    /// Converts a value as its context needs it. Literals get the type.
    pub(super) fn coerce(&self, value: Typed, target: &SqlType) -> Result<Node, SqlError> {
        self.convert(value, target, TypeModifier::NONE, true)
    }

    fn convert(
        &self,
        value: Typed,
        target: &SqlType,
        modifier: TypeModifier,
        is_implicit: bool,
    ) -> Result<Node, SqlError> {
        let from = value.sql_type().clone();
        let mut node = value.node;
        let mut is_changed = from != *target && *target != SqlType::Any;
        if from == SqlType::Unknown
            && let Node::Constant(constant) = &node
        {
            let environment = self.binder.binder.environment;
            let datum = match &constant.text {
                Some(text) => parse_text(text, target, environment)?,
                None => Datum::Null,
            };
            node = self.constant(&datum, target)?;
            is_changed = false;
        }
        if !is_changed && modifier == TypeModifier::NONE {
            return Ok(node);
        }
        Ok(Node::Cast(Box::new(Cast {
            argument: node,
            type_name: self.type_name(target, modifier),
            is_implicit,
            is_function: modifier != TypeModifier::NONE || is_function_cast(&from, target),
        })))
    }

    fn coerce_all(&self, values: Vec<Typed>, targets: &[SqlType]) -> Result<Vec<Node>, SqlError> {
        let values = values.into_iter().enumerate().map(|(index, value)| {
            match targets.get(index).or(targets.last()) {
                Some(target) => self.coerce(value, target),
                None => Ok(value.node),
            }
        });
        values.collect()
    }

    /// Converts values to the type that they have in common.
    fn unify(&self, values: Vec<Typed>) -> Result<(Vec<Node>, SqlType), SqlError> {
        let types = values.iter().map(Typed::sql_type);
        let common = common_type(types).map_err(|_| unsupported_syntax("these types"))?;
        let values = values.into_iter().map(|value| self.coerce(value, &common));
        Ok((values.collect::<Result<_, _>>()?, common))
    }

    fn analyze_all<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e Expr>,
    ) -> Result<Vec<Typed>, SqlError> {
        exprs.into_iter().map(|expr| self.analyze(expr)).collect()
    }

    /// Applies an operator, whose overload decides the types of the operands.
    fn operate(&self, symbol: &str, operands: Vec<Typed>) -> Analyzed {
        let symbol = if symbol == "!=" { "<>" } else { symbol };
        let types: Vec<_> = operands
            .iter()
            .map(|operand| operand.sql_type().clone())
            .collect();
        let resolved = resolve_operator(symbol, &types)?;
        let operands = self.coerce_all(operands, &resolved.arguments)?;
        let node = Node::Operator(symbol.to_owned(), operands);
        Ok(Typed::new(node, resolved.result))
    }

    /// Compares a value with the elements of an array.
    fn quantify(&self, value: Typed, symbol: &str, word: &str, array: Typed) -> Analyzed {
        let element = array.sql_type().element();
        let element = element.unwrap_or(SqlType::Unknown);
        let types = [value.sql_type().clone(), element];
        let resolved = resolve_operator(symbol, &types)?;
        let value = self.coerce(value, &resolved.arguments[0])?;
        let array = self.coerce(array, &resolved.arguments[1].clone().array_of())?;
        let operator = format!("{symbol} {word}");
        let operands = Box::new([value, array]);
        Ok(Typed::bool(Node::Quantified(operands, operator)))
    }

    /// Analyzes an expression.
    pub(super) fn analyze(&mut self, expr: &Expr) -> Analyzed {
        let binder = self.binder.binder;
        binder.nested(|| self.analyze_inner(expr))
    }

    #[expect(clippy::too_many_lines, reason = "one arm for each kind of expression")]
    fn analyze_inner(&mut self, expr: &Expr) -> Analyzed {
        Ok(match expr {
            Expr::Nested(inner) => self.analyze(inner)?,
            Expr::Identifier(_) | Expr::CompoundIdentifier(_) => self.column(expr)?,
            Expr::Value(_) | Expr::TypedString(_) | Expr::Interval(_) => self.literal(expr)?,
            Expr::UnaryOp { op, expr: operand } => match (op, &**operand) {
                (UnaryOperator::Minus, Expr::Value(value))
                    if matches!(value.value, Value::Number(..)) =>
                {
                    self.literal(expr)?
                }
                (UnaryOperator::Not, _) => {
                    let operand = self.analyze(operand)?;
                    Typed::bool(Node::Not(Box::new(operand.node)))
                }
                _ => {
                    let operand = self.analyze(operand)?;
                    self.operate(&op.to_string(), vec![operand])?
                }
            },
            Expr::Cast {
                expr, data_type, ..
            } => {
                let (target, modifier) = self.binder.find_type(data_type)?;
                let value = self.analyze(expr)?;
                let node = self.convert(value, &target, modifier, false)?;
                Typed::new(node, target)
            }
            Expr::BinaryOp { left, op, right } => self.binary(left, op, right)?,
            Expr::IsNull(operand) => self.test(operand, "IS NULL")?,
            Expr::IsNotNull(operand) => self.test(operand, "IS NOT NULL")?,
            Expr::IsTrue(operand) => self.test(operand, "IS TRUE")?,
            Expr::IsNotTrue(operand) => self.test(operand, "IS NOT TRUE")?,
            Expr::IsFalse(operand) => self.test(operand, "IS FALSE")?,
            Expr::IsNotFalse(operand) => self.test(operand, "IS NOT FALSE")?,
            Expr::IsUnknown(operand) => self.test(operand, "IS UNKNOWN")?,
            Expr::IsNotUnknown(operand) => self.test(operand, "IS NOT UNKNOWN")?,
            Expr::IsDistinctFrom(left, right) => self.distinct(left, right)?,
            Expr::IsNotDistinctFrom(left, right) => {
                let distinct = self.distinct(left, right)?;
                Typed::bool(Node::Not(Box::new(distinct.node)))
            }
            Expr::InList {
                expr,
                list,
                negated,
            } => self.in_list(expr, list, *negated)?,
            Expr::Between {
                expr,
                negated,
                low,
                high,
            } => {
                let operators = if *negated { ["<", ">"] } else { [">=", "<="] };
                let low = [self.analyze(expr)?, self.analyze(low)?];
                let high = [self.analyze(expr)?, self.analyze(high)?];
                let low = self.operate(operators[0], low.into())?;
                let high = self.operate(operators[1], high.into())?;
                let word = if *negated { "OR" } else { "AND" };
                Typed::bool(Node::Logic(word, vec![low.node, high.node]))
            }
            Expr::Like {
                negated,
                any: false,
                expr,
                pattern,
                escape_char,
            } => self.like("~~", *negated, expr, pattern, escape_char.as_ref())?,
            Expr::ILike {
                negated,
                any: false,
                expr,
                pattern,
                escape_char,
            } => self.like("~~*", *negated, expr, pattern, escape_char.as_ref())?,
            Expr::AnyOp {
                left,
                compare_op,
                right,
                ..
            } => self.any(left, compare_op, right, "ANY")?,
            Expr::AllOp {
                left,
                compare_op,
                right,
            } => self.any(left, compare_op, right, "ALL")?,
            Expr::Case {
                operand,
                conditions,
                else_result,
                ..
            } => self.case(operand.as_deref(), conditions, else_result.as_deref())?,
            Expr::Array(array) => {
                let values = self.analyze_all(&array.elem)?;
                let (elements, common) = self.unify(values)?;
                let is_nested = common.element().is_some();
                let common = if is_nested { common } else { common.array_of() };
                Typed::new(Node::Array(elements, None), common)
            }
            Expr::Tuple(fields) => {
                let fields = self.analyze_all(fields)?;
                let fields = fields.into_iter().map(|field| self.known(field));
                let fields = fields.collect::<Result<_, _>>()?;
                Typed::new(Node::Row(fields), SqlType::Record)
            }
            Expr::CompoundFieldAccess { root, access_chain } => {
                self.subscript(expr, root, access_chain)?
            }
            Expr::Collate { expr, collation } => {
                let value = self.analyze(expr)?;
                let sql_type = value.sql_type().clone();
                let collation = collation.0.last().and_then(|part| part.as_ident());
                let collation = collation.map(identifier).unwrap_or_default();
                let node = Node::Collate(Box::new(value.node), quoted(&collation));
                Typed::new(node, sql_type)
            }
            Expr::Function(function) => self.function(expr, function)?,
            Expr::Exists { subquery, negated } => {
                let exists = self.subquery(SubqueryKind::Exists, subquery)?;
                Typed::bool(if *negated {
                    Node::Not(Box::new(exists))
                } else {
                    exists
                })
            }
            Expr::Subquery(query) => {
                let sql_type = self.binder.bind(expr)?.sql_type;
                Typed::new(self.subquery(SubqueryKind::Value, query)?, sql_type)
            }
            Expr::InSubquery {
                expr,
                subquery,
                negated,
            } => {
                let left = self.analyze(expr)?.node;
                let found =
                    self.subquery(SubqueryKind::Compared(left, "IN".to_owned()), subquery)?;
                Typed::bool(if *negated {
                    Node::Not(Box::new(found))
                } else {
                    found
                })
            }
            _ => self.special(expr)?,
        })
    }

    /// Gives literals without type the type `text`.
    pub(super) fn known(&self, value: Typed) -> Result<Node, SqlError> {
        let target = match value.sql_type() {
            SqlType::Unknown => SqlType::Text,
            known => known.clone(),
        };
        self.coerce(value, &target)
    }

    fn column(&mut self, expr: &Expr) -> Analyzed {
        let parts = match expr {
            Expr::Identifier(name) => vec![identifier(name)],
            Expr::CompoundIdentifier(parts) => parts.iter().map(identifier).collect(),
            _ => return Err(unsupported_syntax("this column")),
        };
        let sql_type = self.binder.bind(expr)?.sql_type;
        let Some((name, qualifier)) = parts.split_last() else {
            return Err(unsupported_syntax("this column"));
        };
        let relation = self.binder.scope.relation_of(qualifier, name);
        let text = match relation.filter(|_| self.has_prefix) {
            Some(relation) => format!("{}.{}", quoted(&relation), quoted(name)),
            None => quoted(name),
        };
        Ok(Typed::new(Node::Name(text), sql_type))
    }

    fn literal(&mut self, expr: &Expr) -> Analyzed {
        let bound = self.binder.bind(expr)?;
        let Expression::Constant(datum) = &bound.expression else {
            return Err(unsupported_syntax("this literal"));
        };
        let node = self.constant(datum, &bound.sql_type)?;
        Ok(Typed::new(node, bound.sql_type))
    }

    fn test(&mut self, operand: &Expr, test: &'static str) -> Analyzed {
        let operand = self.analyze(operand)?;
        let operand = self.known(operand)?;
        Ok(Typed::bool(Node::Test(Box::new(operand), test)))
    }

    fn distinct(&mut self, left: &Expr, right: &Expr) -> Analyzed {
        let operands = vec![self.analyze(left)?, self.analyze(right)?];
        match self.operate("=", operands)?.node {
            Node::Operator(_, operands) => {
                let operands = operands.try_into();
                let operands = operands.map_err(|_| unsupported_syntax("this comparison"))?;
                Ok(Typed::bool(Node::Distinct(Box::new(operands))))
            }
            _ => Err(unsupported_syntax("this comparison")),
        }
    }

    fn binary(&mut self, left: &Expr, op: &BinaryOperator, right: &Expr) -> Analyzed {
        let word = match op {
            BinaryOperator::And => "AND",
            BinaryOperator::Or => "OR",
            _ => {
                let operands = vec![self.analyze(left)?, self.analyze(right)?];
                let is_row = |operand: &Typed| matches!(operand.node, Node::Row(_));
                if operands.iter().any(is_row) {
                    return Err(unsupported_syntax("a comparison of rows"));
                }
                return self.operate(&crate::expression::operator_symbol(op)?, operands);
            }
        };
        let (left, right) = (self.analyze(left)?.node, self.analyze(right)?.node);
        // A chain is one expression.
        let operands = match left {
            Node::Logic(own, mut operands) if own == word => {
                operands.push(right);
                operands
            }
            left => vec![left, right],
        };
        Ok(Typed::bool(Node::Logic(word, operands)))
    }

    fn in_list(&mut self, value: &Expr, list: &[Expr], is_negated: bool) -> Analyzed {
        let value = self.analyze(value)?;
        let mut items = self.analyze_all(list)?;
        let (symbol, word) = if is_negated {
            ("<>", "ALL")
        } else {
            ("=", "ANY")
        };
        if items.len() == 1 {
            let item = items.remove(0);
            return self.operate(symbol, vec![value, item]);
        }
        // The elements have the type that they and the value have in common.
        let types = items.iter().map(Typed::sql_type).chain([value.sql_type()]);
        let common = common_type(types).map_err(|_| unsupported_syntax("these types"))?;
        let items = items.into_iter().map(|item| self.coerce(item, &common));
        let array = Node::Array(items.collect::<Result<_, _>>()?, None);
        self.quantify(value, symbol, word, Typed::new(array, common.array_of()))
    }

    fn like(
        &mut self,
        symbol: &str,
        is_negated: bool,
        value: &Expr,
        pattern: &Expr,
        escape: Option<&sqlparser::ast::ValueWithSpan>,
    ) -> Analyzed {
        let value = self.analyze(value)?;
        let mut pattern = self.analyze(pattern)?;
        if let Some(escape) = escape {
            let escape = self.literal(&Expr::Value(escape.clone()))?;
            let call = Call {
                name: "like_escape".to_owned(),
                arguments: vec![self.known(pattern)?, self.known(escape)?],
                ..Call::default()
            };
            pattern = Typed::new(Node::Call(call.into()), SqlType::Text);
        }
        let negation = if is_negated { "!" } else { "" };
        self.operate(&format!("{negation}{symbol}"), vec![value, pattern])
    }

    fn any(
        &mut self,
        left: &Expr,
        operator: &BinaryOperator,
        right: &Expr,
        word: &str,
    ) -> Analyzed {
        let symbol = crate::expression::operator_symbol(operator)?;
        let mut inner = right;
        while let Expr::Nested(nested) = inner {
            inner = nested;
        }
        let left = self.analyze(left)?;
        if let Expr::Subquery(query) = inner {
            let operator = match (symbol.as_str(), word) {
                ("=", "ANY") => "IN".to_owned(),
                (symbol, word) => format!("{symbol} {word}"),
            };
            let kind = SubqueryKind::Compared(left.node, operator);
            return Ok(Typed::bool(self.subquery(kind, query)?));
        }
        let array = self.analyze(inner)?;
        self.quantify(left, &symbol, word, array)
    }

    fn case(
        &mut self,
        operand: Option<&Expr>,
        conditions: &[CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Analyzed {
        let (mut tests, mut results) = (Vec::new(), Vec::new());
        let mut shown = None;
        let operand = operand.map(|operand| self.analyze(operand)).transpose()?;
        for branch in conditions {
            let condition = self.analyze(&branch.condition)?;
            let Some(operand) = &operand else {
                tests.push(condition.node);
                results.push(self.analyze(&branch.result)?);
                continue;
            };
            let copy = Typed {
                node: operand.node.clone(),
                value: self.binder.binder.copy(&operand.value)?,
            };
            let Node::Operator(_, mut operands) = self.operate("=", vec![copy, condition])?.node
            else {
                return Err(unsupported_syntax("this CASE"));
            };
            tests.extend(operands.pop());
            shown = operands.pop();
            results.push(self.analyze(&branch.result)?);
        }
        results.push(if let Some(otherwise) = otherwise {
            self.analyze(otherwise)?
        } else {
            let null = self.constant(&Datum::Null, &SqlType::Unknown)?;
            Typed::new(null, SqlType::Unknown)
        });
        let (mut results, common) = self.unify(results)?;
        let otherwise = results.pop().map(Box::new);
        let branches = tests.into_iter().zip(results).collect();
        let node = Node::Case(shown.map(Box::new), branches, otherwise);
        Ok(Typed::new(node, common))
    }

    fn subscript(&mut self, expr: &Expr, root: &Expr, chain: &[AccessExpr]) -> Analyzed {
        let sql_type = self.binder.bind(expr)?.sql_type;
        let value = self.analyze(root)?;
        let mut subscripts = Vec::new();
        for access in chain {
            let AccessExpr::Subscript(subscript) = access else {
                return Err(unsupported_syntax("a field of a row"));
            };
            let mut bound = |bound: &Expr| Ok::<_, SqlError>(self.analyze(bound)?.node);
            subscripts.push(match subscript {
                Subscript::Index { index } => vec![Some(bound(index)?)],
                Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    ..
                } => vec![
                    lower_bound.as_ref().map(&mut bound).transpose()?,
                    upper_bound.as_ref().map(&mut bound).transpose()?,
                ],
            });
        }
        let node = Node::Subscript(Box::new(value.node), subscripts);
        Ok(Typed::new(node, sql_type))
    }

    fn subquery(
        &mut self,
        kind: SubqueryKind,
        query: &sqlparser::ast::Query,
    ) -> Result<Node, SqlError> {
        let query = analyze_subquery(&self.binder, query)?;
        Ok(Node::Subquery(Box::new(Subquery { kind, query })))
    }

    /// Returns the types to which the function of a call converts its arguments.
    fn argument_types(&self, bound: &TypedExpression) -> Vec<SqlType> {
        let collected = &self.binder.collected;
        match &bound.expression {
            Expression::Call(call) => call.types.arguments.clone(),
            Expression::Pending(Pending::Aggregate(index)) => {
                collected.aggregates[*index].types.arguments.clone()
            }
            Expression::Pending(Pending::Window(index)) => {
                collected.windows[*index].types.arguments.clone()
            }
            Expression::Pending(Pending::Set(index)) => {
                collected.sets[*index].types.arguments.clone()
            }
            _ => Vec::new(),
        }
    }

    fn function(&mut self, expr: &Expr, function: &Function) -> Analyzed {
        let name = function.name.0.last().and_then(|part| part.as_ident());
        let name = name.map(identifier).unwrap_or_default();
        let bound = self.binder.bind(expr)?;
        let sql_type = bound.sql_type.clone();
        let list = match &function.args {
            FunctionArguments::None => {
                return Ok(Typed::new(Node::Name(name.to_uppercase()), sql_type));
            }
            FunctionArguments::Subquery(query) => {
                return Ok(Typed::new(
                    self.subquery(SubqueryKind::Array, query)?,
                    sql_type,
                ));
            }
            FunctionArguments::List(list) => list,
        };
        let mut call = Call {
            name: quoted(&name),
            is_distinct: list.duplicate_treatment
                == Some(sqlparser::ast::DuplicateTreatment::Distinct),
            ..Call::default()
        };
        let mut arguments = Vec::new();
        for argument in &list.args {
            match argument {
                FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => {
                    arguments.push(self.analyze(value)?);
                }
                FunctionArg::Unnamed(FunctionArgExpr::Wildcard) => {
                    call.arguments.push(Node::Name("*".to_owned()));
                }
                _ => return Err(unsupported_syntax("this argument")),
            }
        }
        match name.as_str() {
            "coalesce" | "greatest" | "least" => {
                call.name = name.to_uppercase();
                call.arguments = self.unify(arguments)?.0;
            }
            "nullif" => {
                call.name = name.to_uppercase();
                if let Node::Operator(_, operands) = self.operate("=", arguments)?.node {
                    call.arguments = operands;
                }
            }
            "row" => {
                let fields = arguments.into_iter().map(|field| self.known(field));
                let fields = fields.collect::<Result<_, _>>()?;
                return Ok(Typed::new(Node::Row(fields), sql_type));
            }
            _ => {
                let types = self.argument_types(&bound);
                call.arguments.extend(self.coerce_all(arguments, &types)?);
            }
        }
        for clause in &list.clauses {
            if let FunctionArgumentClause::OrderBy(order) = clause {
                call.order = self.order(order)?;
            }
        }
        call.within_group = self.order(&function.within_group)?;
        if let Some(filter) = &function.filter {
            call.filter = Some(self.analyze(filter)?.node);
        }
        call.window = match &function.over {
            Some(WindowType::WindowSpec(spec)) => Some(self.window(spec)?),
            Some(WindowType::NamedWindow(_)) => return Err(unsupported_syntax("a named window")),
            None => None,
        };
        Ok(Typed::new(Node::Call(call.into()), sql_type))
    }

    fn window(&mut self, spec: &WindowSpec) -> Result<Window, SqlError> {
        let partition = self.analyze_all(&spec.partition_by)?;
        let name = spec.window_name.as_ref();
        let exclusion = match name.map(|name| split_exclusion(&name.value)) {
            None | Some((Exclusion::NoOthers, None)) => "",
            Some((Exclusion::CurrentRow, None)) => " EXCLUDE CURRENT ROW",
            Some((Exclusion::Group, None)) => " EXCLUDE GROUP",
            Some((Exclusion::Ties, None)) => " EXCLUDE TIES",
            Some((_, Some(_))) => return Err(unsupported_syntax("a named window")),
        };
        Ok(Window {
            partition: partition.into_iter().map(|key| key.node).collect(),
            order: self.order(&spec.order_by)?,
            frame: spec.window_frame.as_ref().map(|frame| {
                let (units, start) = (&frame.units, &frame.start_bound);
                match &frame.end_bound {
                    Some(end) => format!("{units} BETWEEN {start} AND {end}{exclusion}"),
                    None => format!("{units} {start}{exclusion}"),
                }
            }),
        })
    }

    /// Analyzes the keys of `ORDER BY`.
    pub(super) fn order(&mut self, keys: &[OrderByExpr]) -> Result<Vec<OrderKey>, SqlError> {
        let keys = keys.iter().map(|key| {
            let is_descending = key.options.asc == Some(false);
            let value = self.analyze(&key.expr)?;
            Ok(OrderKey {
                value: self.known(value)?,
                is_descending,
                has_nulls_first: key.options.nulls_first.unwrap_or(is_descending),
            })
        });
        keys.collect()
    }

    /// Analyzes functions with words between their arguments.
    #[expect(clippy::too_many_lines, reason = "one arm for each function")]
    fn special(&mut self, expr: &Expr) -> Analyzed {
        let bound = self.binder.bind(expr)?;
        let types = self.argument_types(&bound);
        let mut argument = |expr: &Expr, index: usize| {
            let value = self.analyze(expr)?;
            let target = types.get(index).cloned().unwrap_or(SqlType::Text);
            Ok::<_, SqlError>(Part::Argument(self.coerce(value, &target)?))
        };
        let word = |word: &str| Part::Word(word.to_owned());
        let parts = match expr {
            Expr::AtTimeZone {
                timestamp,
                time_zone,
            } => {
                let operands = [argument(timestamp, 1)?, argument(time_zone, 0)?];
                let [Part::Argument(time), Part::Argument(zone)] = operands else {
                    return Err(unsupported_syntax("this time zone"));
                };
                let node = Node::AtTimeZone(Box::new([time, zone]));
                return Ok(Typed::new(node, bound.sql_type));
            }
            Expr::Extract { field, expr, .. } => vec![
                Part::Word(format!(
                    "EXTRACT({} FROM ",
                    field.to_string().to_lowercase()
                )),
                argument(expr, 1)?,
                word(")"),
            ],
            Expr::Position { expr, r#in } => vec![
                word("POSITION(("),
                argument(expr, 1)?,
                word(") IN ("),
                argument(r#in, 0)?,
                word("))"),
            ],
            Expr::Substring {
                expr,
                substring_from: Some(from),
                substring_for,
                special: false,
                ..
            } => {
                let mut parts = vec![
                    word("SUBSTRING("),
                    argument(expr, 0)?,
                    word(" FROM "),
                    argument(from, 1)?,
                ];
                if let Some(length) = substring_for {
                    parts.extend([word(" FOR "), argument(length, 2)?]);
                }
                parts.push(word(")"));
                parts
            }
            // A plain call with commas, of which the parser knows the name.
            Expr::Substring {
                expr,
                substring_from: Some(from),
                substring_for,
                special: true,
                shorthand,
            } => {
                let mut arguments = vec![argument(expr, 0)?, argument(from, 1)?];
                if let Some(length) = substring_for {
                    arguments.push(argument(length, 2)?);
                }
                let arguments = arguments.into_iter().filter_map(|part| match part {
                    Part::Argument(argument) => Some(argument),
                    Part::Word(_) => None,
                });
                let name = if *shorthand {
                    "substr"
                } else {
                    "\"substring\""
                };
                let call = Call {
                    name: name.to_owned(),
                    arguments: arguments.collect(),
                    ..Call::default()
                };
                return Ok(Typed::new(Node::Call(Box::new(call)), bound.sql_type));
            }
            Expr::Trim {
                trim_where,
                trim_what,
                expr,
                trim_characters: None,
            } => {
                let side = match trim_where {
                    Some(TrimWhereField::Leading) => "LEADING",
                    Some(TrimWhereField::Trailing) => "TRAILING",
                    _ => "BOTH",
                };
                let mut parts = vec![Part::Word(format!("TRIM({side} "))];
                if let Some(what) = trim_what {
                    parts.extend([argument(what, 1)?, word(" ")]);
                }
                parts.extend([word("FROM "), argument(expr, 0)?, word(")")]);
                parts
            }
            Expr::Ceil { expr: value, .. } | Expr::Floor { expr: value, .. } => {
                let name = if matches!(expr, Expr::Floor { .. }) {
                    "floor("
                } else {
                    "ceil("
                };
                vec![word(name), argument(value, 0)?, word(")")]
            }
            _ => return Err(unsupported_syntax("this expression")),
        };
        Ok(Typed::new(Node::Syntax(parts), bound.sql_type))
    }
}
