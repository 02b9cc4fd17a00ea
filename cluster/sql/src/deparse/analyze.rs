//! Analysis of expressions: the types of literals, and the conversions of operands.

use pyralog_parser::ast::{Expr, ExprKind, Indirection, TypeName};
use pyralog_types::size::text_bytes;
use pyralog_types::{Datum, Name, SqlError};

use super::namespace::Namespace;
use super::node::{Cast, Constant, Node, SubqueryKind};
use super::print::quoted;
use crate::catalog::SearchPath;
use crate::expression::bind::{Clause, find_field, is_expansion};
use crate::expression::{
    Expression, TypedExpression, common_type, output_text, parse_text, resolve_operator,
};
use crate::query::{Context, Scope};
use crate::session::Environment;
use crate::sql_type::{Field, SqlType, TypeModifier, find_type};

pub(super) type Analyzed = Result<Typed, SqlError>;

/// Analyzer of the expressions and queries in a scope.
#[derive(Clone, Copy)]
pub(super) struct Analyzer<'b> {
    pub(super) context: Context<'b>,
    pub(super) scope: &'b Scope<'b>,
    pub(super) namespace: &'b Namespace<'b>,
}

/// Memory for each byte of the text of a node: the tree, its copies, and the output.
const BYTES_PER_TEXT_BYTE: usize = 16;

/// Expression with its type.
#[derive(Clone)]
pub(super) struct Typed {
    pub(super) node: Node,
    pub(super) sql_type: SqlType,
    pub(super) modifier: TypeModifier,
}

impl Typed {
    pub(super) fn new(node: Node, sql_type: SqlType) -> Self {
        Self {
            node,
            sql_type,
            modifier: TypeModifier::NONE,
        }
    }

    pub(super) fn bool(node: Node) -> Self {
        Self::new(node, SqlType::Bool)
    }

    /// Returns a value of which only the type matters.
    pub(super) fn placeholder(sql_type: SqlType) -> Self {
        Self::new(Node::Name(String::new()), sql_type)
    }

    fn column(relation: Option<&str>, name: &str, value: &TypedExpression) -> Self {
        let text = match relation {
            Some(relation) => format!("{}.{}", quoted(relation), quoted(name)),
            None => quoted(name),
        };
        Self {
            node: Node::Name(text),
            sql_type: value.sql_type.clone(),
            modifier: value.modifier,
        }
    }

    /// Returns a field, if this is a row that has it.
    pub(super) fn field(&self, name: &str) -> Option<Self> {
        let row = TypedExpression::new(Expression::NULL, self.sql_type.clone());
        let sql_type = find_field(&row, name)?.sql_type;
        let node = match &self.node {
            Node::WholeRow(relation, _) => Node::Name(format!("{relation}.{}", quoted(name))),
            row => Node::Field(Box::new(row.clone()), quoted(name)),
        };
        Some(Self::new(node, sql_type))
    }
}

/// Returns the error after which a definition is printed as it is stored.
pub(super) fn unprintable() -> SqlError {
    SqlError::unsupported("printing this definition")
}

/// Reports whether PostgreSQL converts a value by a function, and not by its text or not at all.
fn is_function_cast(from: &SqlType, to: &SqlType) -> bool {
    let is_text =
        |sql_type: &SqlType| matches!(sql_type, SqlType::Text | SqlType::Varchar | SqlType::Char);
    let is_id = |sql_type: &SqlType| *sql_type == SqlType::Oid || sql_type.is_object_reference();
    let is_binary = is_text(from) && is_text(to) && *from != SqlType::Char
        || (is_id(from) || *from == SqlType::Int4) && (is_id(to) || *to == SqlType::Int4);
    !is_binary && crate::expression::has_cast(from, to)
}

impl Analyzer<'_> {
    pub(super) fn environment(&self) -> &Environment<'_> {
        self.context.binder.environment
    }

    pub(super) fn printed_path(&self) -> &SearchPath {
        self.context
            .binder
            .printed_path
            .unwrap_or(self.environment().search_path)
    }

    pub(super) fn bind(&self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        self.context
            .with_binder(self.scope, Clause::Select, |binder| binder.bind(expr))
    }

    /// Returns the name of a type in SQL.
    pub(super) fn type_name(&self, sql_type: &SqlType, modifier: TypeModifier) -> String {
        match (sql_type, modifier) {
            (SqlType::Char, TypeModifier::NONE) => "bpchar".to_owned(),
            (SqlType::Array(element), _) => self.type_name(element, modifier) + "[]",
            _ => self
                .environment()
                .catalog
                .type_text(sql_type, modifier, self.printed_path()),
        }
    }

    /// Copies an expression that is printed twice. Nested copies grow exponentially, so each reserves its memory.
    pub(super) fn copy(&self, node: &Node) -> Result<Node, SqlError> {
        self.environment().session.count_step()?;
        self.context
            .binder
            .reserve(BYTES_PER_TEXT_BYTE * format!("{node:?}").len())?;
        Ok(node.clone())
    }

    pub(super) fn constant(&self, datum: &Datum, sql_type: &SqlType) -> Analyzed {
        self.context
            .binder
            .reserve(BYTES_PER_TEXT_BYTE * text_bytes(datum))?;
        let environment = Environment {
            search_path: self.printed_path(),
            ..*self.environment()
        };
        let text = (!datum.is_null()).then(|| output_text(datum, sql_type, &environment));
        let constant = Constant {
            text: text.transpose()?,
            sql_type: sql_type.clone(),
            type_name: self.type_name(sql_type, TypeModifier::NONE),
        };
        Ok(Typed::new(Node::Constant(constant), sql_type.clone()))
    }

    /// Converts a value as its context needs it. Literals get the type.
    pub(super) fn coerce(&self, value: Typed, target: &SqlType) -> Result<Node, SqlError> {
        self.convert(value, target, None)
    }

    /// Converts a value. `explicit` has the modifier of a cast that the statement contains.
    pub(super) fn convert(
        &self,
        mut value: Typed,
        target: &SqlType,
        explicit: Option<TypeModifier>,
    ) -> Result<Node, SqlError> {
        match value.node {
            Node::Collate(operand, collation) => {
                let operand = self.convert(
                    Typed {
                        node: *operand,
                        ..value
                    },
                    target,
                    explicit,
                )?;
                let is_text = target.element().as_ref().unwrap_or(target).category()
                    == crate::sql_type::Category::String;
                return Ok(if is_text {
                    Node::Collate(Box::new(operand), collation)
                } else {
                    operand
                });
            }
            Node::Constant(ref constant) if value.sql_type == SqlType::Unknown => {
                let datum = match &constant.text {
                    Some(text) => match explicit
                        .and_then(|modifier| modifier.to_column_type(target))
                    {
                        // The fields of the type decide what the text means.
                        Some(interval) if *target == SqlType::Interval => interval.parse(text)?,
                        _ => parse_text(text, target, self.environment())?,
                    },
                    None => Datum::Null,
                };
                value = self.constant(&datum, target)?;
            }
            _ => {}
        }
        let is_same_type = value.sql_type == *target || value.sql_type.refines(target);
        if is_same_type && explicit.is_none_or(|modifier| modifier == value.modifier) {
            return Ok(value.node);
        }
        let modifier = explicit.unwrap_or(TypeModifier::NONE);
        Ok(Node::Cast(Box::new(Cast {
            type_name: self.type_name(target, modifier),
            is_implicit: explicit.is_none(),
            is_function: modifier != TypeModifier::NONE
                || is_function_cast(&value.sql_type, target),
            is_same_type,
            argument: value.node,
        })))
    }

    /// Gives literals without type the type `text`.
    pub(super) fn known(&self, value: Typed) -> Analyzed {
        if value.sql_type != SqlType::Unknown {
            return Ok(value);
        }
        Ok(Typed::new(
            self.coerce(value, &SqlType::Text)?,
            SqlType::Text,
        ))
    }

    /// Converts values to the type that they have in common.
    pub(super) fn unify(&self, values: Vec<Typed>) -> Result<(Vec<Node>, SqlType), SqlError> {
        let common =
            common_type(values.iter().map(|value| &value.sql_type)).map_err(|_| unprintable())?;
        let values = values.into_iter().map(|value| self.coerce(value, &common));
        Ok((values.collect::<Result<_, _>>()?, common))
    }

    /// Converts operands to the types of an operator. Returns them with the type of the result.
    pub(super) fn operands(
        &self,
        symbol: &str,
        left: Typed,
        right: Typed,
    ) -> Result<([Node; 2], SqlType), SqlError> {
        let resolved = resolve_operator(symbol, &[left.sql_type.clone(), right.sql_type.clone()])?;
        let left = self.coerce(left, &resolved.arguments[0])?;
        let right = self.coerce(right, &resolved.arguments[1])?;
        Ok(([left, right], resolved.result))
    }

    pub(super) fn analyze(&self, expr: &Expr) -> Analyzed {
        // `BETWEEN` and `IN` print an operand several times.
        self.context.binder.count(1)?;
        self.context.binder.nested(|| self.analyze_inner(expr))
    }

    pub(super) fn analyze_all(&self, exprs: &[Expr]) -> Result<Vec<Typed>, SqlError> {
        exprs.iter().map(|expr| self.analyze(expr)).collect()
    }

    pub(super) fn analyze_as(&self, expr: &Expr, target: &SqlType) -> Result<Node, SqlError> {
        self.coerce(self.analyze(expr)?, target)
    }

    pub(super) fn condition(&self, expr: &Expr) -> Result<Node, SqlError> {
        self.analyze_as(expr, &SqlType::Bool)
    }

    fn analyze_inner(&self, expr: &Expr) -> Analyzed {
        match &expr.kind {
            ExprKind::Literal(_) => self.literal(expr),
            ExprKind::Parameter(_) | ExprKind::Default => Err(unprintable()),
            ExprKind::Column(names) => self.column(names),
            ExprKind::Wildcard(qualifier) => self.whole_row(qualifier),
            ExprKind::Cast(value, type_name) => self.cast(expr, value, type_name),
            ExprKind::Collate(value, collation) => {
                let value = self.analyze(value)?;
                let node = Node::Collate(Box::new(value.node), quoted(&collation.name));
                Ok(Typed { node, ..value })
            }
            ExprKind::Unary(symbol, operand) => {
                let operand = self.analyze(operand)?;
                let resolved = resolve_operator(symbol, std::slice::from_ref(&operand.sql_type))?;
                let operands = vec![self.coerce(operand, &resolved.arguments[0])?];
                Ok(Typed::new(
                    Node::Operator(symbol.clone(), operands),
                    resolved.result,
                ))
            }
            ExprKind::Binary(left, symbol, right) => self.binary(left, symbol, right),
            ExprKind::And(operands) => self.logic("AND", operands),
            ExprKind::Or(operands) => self.logic("OR", operands),
            ExprKind::Not(operand) => Ok(Typed::bool(Node::Not(self.condition(operand)?.into()))),
            ExprKind::Is {
                operand,
                test,
                is_negated,
            } => self.test(operand, *test, *is_negated),
            ExprKind::Distinct {
                left,
                right,
                is_negated,
            } => self.distinct(left, right, *is_negated),
            ExprKind::Between {
                operand,
                low,
                high,
                is_negated,
                is_symmetric,
            } => self.between(operand, [low, high], *is_negated, *is_symmetric),
            ExprKind::InList {
                operand,
                list,
                is_negated,
            } => self.in_list(operand, list, *is_negated),
            ExprKind::QuantifiedArray {
                left,
                operator,
                array,
                is_all,
            } => self.quantify(left, operator, self.analyze(array)?, *is_all),
            ExprKind::QuantifiedQuery {
                left,
                operator,
                query,
                is_all,
            } => self.compare_with_query(left, operator, query, Some(*is_all)),
            ExprKind::Exists(query) => Ok(Typed::bool(self.sublink(SubqueryKind::Exists, query)?)),
            ExprKind::Subquery(query) => {
                let node = self.sublink(SubqueryKind::Value, query)?;
                Ok(Typed::new(node, self.bind(expr)?.sql_type))
            }
            ExprKind::ArrayQuery(query) => {
                let node = self.sublink(SubqueryKind::Array, query)?;
                Ok(Typed::new(node, self.bind(expr)?.sql_type))
            }
            ExprKind::Array(elements) => self.array(elements),
            ExprKind::Row { fields, .. } => self.row(fields),
            ExprKind::Case {
                operand,
                branches,
                otherwise,
            } => self.case(operand.as_deref(), branches, otherwise.as_deref()),
            ExprKind::Coalesce(values) => self.choice("COALESCE", values),
            ExprKind::Greatest(values) => self.choice("GREATEST", values),
            ExprKind::Least(values) => self.choice("LEAST", values),
            ExprKind::NullIf(value, other) => self.null_if(value, other),
            ExprKind::Grouping(keys) => self.grouping(keys),
            ExprKind::Indirection(root, steps) => self.indirection(root, steps),
            ExprKind::Function(call) => self.function(call),
            ExprKind::ValueFunction(..) => {
                let node = Node::Name(expr.to_string().to_uppercase());
                Ok(Typed::new(node, self.bind(expr)?.sql_type))
            }
        }
    }

    fn literal(&self, expr: &Expr) -> Analyzed {
        let mut bound = self.bind(expr)?;
        crate::expression::simplify(&mut bound.expression)?;
        let Expression::Constant(datum) = &bound.expression else {
            return Err(unprintable());
        };
        self.constant(datum, &bound.sql_type)
    }

    fn column(&self, names: &[Name]) -> Analyzed {
        let (name, qualifier) = names.split_last().ok_or_else(unprintable)?;
        match self.scope.find_column(qualifier, name) {
            Ok(value) => Ok(Typed::column(
                self.namespace.relation_of(qualifier, name),
                name,
                &value,
            )),
            Err(_) if qualifier.is_empty() => self.whole_row(names),
            Err(_) => self.field_or_call(self.whole_row(qualifier)?, name),
        }
    }

    fn whole_row(&self, qualifier: &[Name]) -> Analyzed {
        let (relation, name) = self
            .namespace
            .find_relation(qualifier)
            .ok_or_else(unprintable)?;
        let row = self.scope.find_row(qualifier).ok_or_else(unprintable)?;
        let type_name = match &relation.table {
            _ if relation.is_scalar => {
                return Ok(Typed::column(Some(name), &relation.columns[0].name, &row));
            }
            Some(table) => self.visible_name(table.id, table.schema, &table.name),
            None => "record".to_owned(),
        };
        Ok(Typed::new(
            Node::WholeRow(quoted(name), type_name),
            row.sql_type,
        ))
    }

    /// Analyzes `*`, `relation.*` or `(row).*`. Returns the values with their names.
    pub(super) fn expand(&self, expr: &Expr) -> Result<Vec<(String, Typed)>, SqlError> {
        match &expr.kind {
            ExprKind::Wildcard(qualifier) => {
                let columns = self.namespace.expand(qualifier).into_iter();
                Ok(columns
                    .map(|(relation, column)| {
                        (
                            column.name.to_string(),
                            Typed::column(relation, &column.name, &column.value),
                        )
                    })
                    .collect())
            }
            ExprKind::Indirection(root, steps) => {
                let row = || self.indirection(root, &steps[..steps.len() - 1]);
                let SqlType::Row(fields) = row()?.sql_type else {
                    return Err(unprintable());
                };
                let fields = fields.iter().map(|Field { name, .. }| {
                    Ok((
                        name.to_string(),
                        row()?.field(name).ok_or_else(unprintable)?,
                    ))
                });
                fields.collect()
            }
            _ => Err(unprintable()),
        }
    }

    /// Analyzes the fields of a row, among which `*` stands for several.
    pub(super) fn list(&self, exprs: &[Expr]) -> Result<Vec<Typed>, SqlError> {
        let mut values = Vec::new();
        for expr in exprs {
            if is_expansion(expr) {
                values.extend(self.expand(expr)?.into_iter().map(|(_, value)| value));
            } else {
                values.push(self.analyze(expr)?);
            }
        }
        Ok(values)
    }

    fn row(&self, fields: &[Expr]) -> Analyzed {
        let fields = self
            .list(fields)?
            .into_iter()
            .enumerate()
            .map(|(index, value)| {
                let name = format!("f{}", index + 1).into();
                let field_type = match value.sql_type {
                    SqlType::Unknown => SqlType::Text,
                    known => known,
                };
                (value.node, Field { name, field_type })
            });
        let (nodes, types): (_, Vec<_>) = fields.unzip();
        Ok(Typed::new(Node::Row(nodes), SqlType::Row(types.into())))
    }

    fn cast(&self, expr: &Expr, value: &Expr, name: &TypeName) -> Analyzed {
        if matches!(value.kind, ExprKind::Wildcard(_)) && self.bind(expr)?.sql_type.is_row() {
            return self.analyze(value);
        }
        let environment = self.environment();
        let (target, modifier) = find_type(name, environment.catalog, environment.search_path)?;
        let value = match (&value.kind, &target) {
            (ExprKind::Array(elements), SqlType::Array(element)) => {
                return self.cast_array(elements, element, modifier);
            }

            _ => self.analyze(value)?,
        };
        if value.sql_type.refines(&target) {
            return Ok(value);
        }
        Ok(Typed {
            node: self.convert(value, &target, Some(modifier))?,
            sql_type: target,
            modifier,
        })
    }

    /// Analyzes a cast of `ARRAY[…]`, which applies to each element.
    fn cast_array(&self, elements: &[Expr], target: &SqlType, modifier: TypeModifier) -> Analyzed {
        let array_type = target.clone().array_of();
        let nodes = elements.iter().map(|element| {
            if let ExprKind::Array(inner) = &element.kind {
                return Ok(self.cast_array(inner, target, modifier)?.node);
            }
            let value = self.analyze(element)?;
            let is_array = matches!(value.sql_type, SqlType::Array(_));
            self.convert(
                value,
                if is_array { &array_type } else { target },
                Some(modifier),
            )
        });
        let type_name = elements
            .is_empty()
            .then(|| self.type_name(&array_type, modifier));
        Ok(Typed::new(
            Node::Array(nodes.collect::<Result<_, _>>()?, type_name),
            array_type,
        ))
    }

    fn array(&self, elements: &[Expr]) -> Analyzed {
        let (elements, common) = self.unify(self.analyze_all(elements)?)?;
        let sql_type = match common {
            SqlType::Array(_) => common,
            element => element.array_of(),
        };
        Ok(Typed::new(Node::Array(elements, None), sql_type))
    }

    fn indirection(&self, root: &Expr, steps: &[Indirection]) -> Analyzed {
        let is_field = |step: &Indirection| matches!(step, Indirection::Field(_));
        let mut value = self.analyze(root)?;
        for steps in steps.chunk_by(|one, two| !is_field(one) && !is_field(two)) {
            value = match steps {
                [Indirection::Field(name)] => self.field_or_call(value, name)?,
                subscripts => self.subscript(value, subscripts)?,
            };
        }
        Ok(value)
    }

    fn subscript(&self, value: Typed, steps: &[Indirection]) -> Analyzed {
        let has_slice = steps
            .iter()
            .any(|step| matches!(step, Indirection::Slice(..)));
        let bound = |expr: &Expr| match value.sql_type {
            SqlType::Jsonb => Ok(self.known(self.analyze(expr)?)?.node),
            _ => self.analyze_as(expr, &SqlType::Int4),
        };
        let subscripts = steps.iter().map(|step| match step {
            Indirection::Index(index) if has_slice => {
                Ok(vec![Some(Node::Name("1".to_owned())), Some(bound(index)?)])
            }
            Indirection::Index(index) => Ok(vec![Some(bound(index)?)]),
            Indirection::Slice(low, high) => Ok(vec![
                low.as_ref().map(bound).transpose()?,
                high.as_ref().map(bound).transpose()?,
            ]),
            Indirection::Field(_) | Indirection::AllFields => Err(unprintable()),
        });
        let subscripts = subscripts.collect::<Result<_, _>>()?;
        let sql_type = match value.sql_type.element() {
            Some(element) if has_slice => element.array_of(),
            Some(element) => element,
            None if value.sql_type == SqlType::Name => SqlType::CharByte,
            None => value.sql_type,
        };
        Ok(Typed::new(
            Node::Subscript(Box::new(value.node), subscripts),
            sql_type,
        ))
    }
}
