//! Expressions as SQL, with the parentheses that PostgreSQL writes.

use std::fmt::{self, Write};
use std::sync::Arc;

use pyralog_types::Datum;

use super::Explainer;
use crate::expression::{
    Aggregate, Call, CallTypes, Comparison, Expression, Operator, SetCall, Subquery, SubqueryKind,
    WindowCall, WindowFunction, quote_identifier,
};
use crate::query::plan::SortKey;
use crate::sql_type::{SqlType, TypeModifier};
use crate::stack::with_step;

/// Maximum length of an expression. Too low: conditions are cut. Too high: expressions that contain
/// others several times grow exponentially.
const EXPRESSION_BYTES_MAX: usize = 8_192;

/// Names of the columns of a row.
pub(super) type Names = Vec<Arc<str>>;

/// Names that an expression can refer to.
#[derive(Clone, Copy)]
pub(super) struct Scope<'s> {
    pub(super) row: &'s [Arc<str>],
    pub(super) outer: &'s [Arc<str>],
    /// Value of the enclosing `Let`.
    operand: &'s str,
}

impl<'s> Scope<'s> {
    pub(super) fn new(row: &'s [Arc<str>], outer: &'s [Arc<str>]) -> Self {
        let operand = "";
        Self {
            row,
            outer,
            operand,
        }
    }
}

/// Text that ends at [`EXPRESSION_BYTES_MAX`] with an error, so that nobody writes more.
struct Bounded(String);

impl Write for Bounded {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let rest = EXPRESSION_BYTES_MAX - self.0.len();
        if text.len() > rest {
            self.0.push_str(&text[..text.floor_char_boundary(rest)]);
            return Err(fmt::Error);
        }
        self.0.push_str(text);
        Ok(())
    }
}

fn symbol(comparison: Comparison) -> &'static str {
    match comparison {
        Comparison::Equal => "=",
        Comparison::NotEqual => "<>",
        Comparison::Less => "<",
        Comparison::LessOrEqual => "<=",
        Comparison::Greater => ">",
        Comparison::GreaterOrEqual => ">=",
    }
}

fn operator_symbol(operator: &Operator) -> &str {
    match operator {
        Operator::Compare(comparison) => symbol(*comparison),
        Operator::Function(function, _) => function.name,
    }
}

/// Returns the name of the type of a value; `None` if the value has no type of its own.
fn type_name(datum: &Datum) -> Option<String> {
    let sql_type = match datum {
        Datum::Null | Datum::Enum(_) | Datum::Record(_) => return None,
        // `character` alone would mean one character.
        Datum::Char(_) => return Some("bpchar".to_owned()),
        Datum::Array(array) => {
            let mut elements = array.elements().iter();
            let element = elements.find_map(type_name)?;
            return Some(element + "[]");
        }
        Datum::Bool(_) => SqlType::Bool,
        Datum::Int2(_) => SqlType::Int2,
        Datum::Int4(_) => SqlType::Int4,
        Datum::Int8(_) => SqlType::Int8,
        Datum::Float4(_) => SqlType::Float4,
        Datum::Float8(_) => SqlType::Float8,
        Datum::Numeric(_) => SqlType::Numeric,
        Datum::Text(_) => SqlType::Text,
        Datum::Bytea(_) => SqlType::Bytea,
        Datum::Date(_) => SqlType::Date,
        Datum::Time(_) => SqlType::Time,
        Datum::Timestamp(_) => SqlType::Timestamp,
        Datum::Timestamptz(_) => SqlType::Timestamptz,
        Datum::Interval(_) => SqlType::Interval,
        Datum::Uuid(_) => SqlType::Uuid,
        Datum::Jsonb(_) => SqlType::Jsonb,
    };
    Some(sql_type.to_string())
}

/// Writes the value of another `Display` with doubled quotes.
struct Escaped<'a, W>(&'a mut W);

impl<W: Write> Write for Escaped<'_, W> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let mut parts = text.split('\'');
        self.0.write_str(parts.next().unwrap_or_default())?;
        for part in parts {
            self.0.write_str("''")?;
            self.0.write_str(part)?;
        }
        Ok(())
    }
}

fn write_constant(datum: &Datum, out: &mut Bounded) -> fmt::Result {
    match datum {
        Datum::Null => return out.write_str("NULL"),
        Datum::Bool(value) => return write!(out, "{value}"),
        Datum::Int4(number) if *number >= 0 => return write!(out, "{number}"),
        _ => {}
    }
    out.write_char('\'')?;
    write!(Escaped(out), "{datum}")?;
    out.write_char('\'')?;
    match type_name(datum) {
        Some(name) => write!(out, "::{name}"),
        None => Ok(()),
    }
}

impl Explainer<'_> {
    /// Returns an expression as text.
    pub(super) fn text(&mut self, expression: &Expression, scope: Scope<'_>) -> String {
        self.bounded(|explainer, out| explainer.write(expression, scope, out))
    }

    fn bounded(&mut self, write: impl FnOnce(&mut Self, &mut Bounded) -> fmt::Result) -> String {
        let mut out = Bounded(String::new());
        let written = write(self, &mut out);
        if written.is_err() {
            out.0.push('…');
        }
        out.0
    }

    fn write(
        &mut self,
        expression: &Expression,
        scope: Scope<'_>,
        out: &mut Bounded,
    ) -> fmt::Result {
        with_step(|| self.write_inner(expression, scope, out))
    }

    fn write_inner(
        &mut self,
        expression: &Expression,
        scope: Scope<'_>,
        out: &mut Bounded,
    ) -> fmt::Result {
        let name = |names: &[Arc<str>], index: usize| names.get(index).cloned().unwrap_or_default();
        match expression {
            Expression::Constant(datum) => write_constant(datum, out),
            Expression::Parameter(index) => write!(out, "${}", index + 1),
            Expression::Column(index) => out.write_str(&name(scope.row, *index)),
            Expression::Outer(index) => out.write_str(&name(scope.outer, *index)),
            Expression::Operand => out.write_str(scope.operand),
            Expression::Pending(_) => unreachable!("the binder replaces pending results"),
            Expression::Not(inner) => match &**inner {
                Expression::IsNull(value) => self.write_test(value, "IS NOT NULL", scope, out),
                Expression::IsBool(value, true) => {
                    self.write_test(value, "IS NOT TRUE", scope, out)
                }
                Expression::IsBool(value, false) => {
                    self.write_test(value, "IS NOT FALSE", scope, out)
                }
                inner => {
                    out.write_str("(NOT ")?;
                    self.write(inner, scope, out)?;
                    out.write_char(')')
                }
            },
            Expression::And(parts) => self.write_list(parts, ["(", " AND ", ")"], scope, out),
            Expression::Or(parts) => self.write_list(parts, ["(", " OR ", ")"], scope, out),
            Expression::IsNull(value) => self.write_test(value, "IS NULL", scope, out),
            Expression::IsBool(value, true) => self.write_test(value, "IS TRUE", scope, out),
            Expression::IsBool(value, false) => self.write_test(value, "IS FALSE", scope, out),
            Expression::Compare(comparison, operands) => {
                let symbol = format!(" {} ", symbol(*comparison));
                let operands = match &operands[0] {
                    Expression::Call(call) if call.function.name == "row_order" => {
                        &call.arguments[..]
                    }
                    _ => &operands[..],
                };
                self.write_list(operands, ["(", &symbol, ")"], scope, out)
            }
            Expression::Call(call) => self.write_call(call, scope, out),
            Expression::Case(branches, otherwise) => {
                out.write_str("CASE")?;
                for (condition, result) in branches {
                    out.write_str(" WHEN ")?;
                    self.write(condition, scope, out)?;
                    out.write_str(" THEN ")?;
                    self.write(result, scope, out)?;
                }
                out.write_str(" ELSE ")?;
                self.write(otherwise, scope, out)?;
                out.write_str(" END")
            }
            Expression::Let(parts) => {
                let operand = self.text(&parts[0], scope);
                let operand = operand.as_str();
                self.write(&parts[1], Scope { operand, ..scope }, out)
            }
            Expression::Coalesce(parts) => {
                self.write_list(parts, ["COALESCE(", ", ", ")"], scope, out)
            }
            Expression::Quantified(quantified) => {
                out.write_char('(')?;
                self.write(&quantified.left, scope, out)?;
                let keyword = if quantified.is_all { "ALL" } else { "ANY" };
                let symbol = operator_symbol(&quantified.operator);
                write!(out, " {symbol} {keyword} (")?;
                self.write(&quantified.array, scope, out)?;
                out.write_str("))")
            }
            Expression::Subquery(subquery) => self.write_subquery(subquery, scope, out),
        }
    }

    fn write_test(
        &mut self,
        value: &Expression,
        test: &str,
        scope: Scope<'_>,
        out: &mut Bounded,
    ) -> fmt::Result {
        out.write_char('(')?;
        self.write(value, scope, out)?;
        write!(out, " {test})")
    }

    /// Writes expressions between the first and the last text, separated by the second.
    fn write_list(
        &mut self,
        parts: &[Expression],
        [start, separator, end]: [&str; 3],
        scope: Scope<'_>,
        out: &mut Bounded,
    ) -> fmt::Result {
        out.write_str(start)?;
        for (index, part) in parts.iter().enumerate() {
            if index > 0 {
                out.write_str(separator)?;
            }
            self.write(part, scope, out)?;
        }
        out.write_str(end)
    }

    fn write_call(&mut self, call: &Call, scope: Scope<'_>, out: &mut Bounded) -> fmt::Result {
        let (name, arguments) = (call.function.name, call.arguments.as_slice());
        let is_operator = name.starts_with(|first: char| !first.is_alphanumeric() && first != '_');
        match (name, arguments) {
            ("cast" | "cut" | "fit", [value]) => {
                out.write_char('(')?;
                self.write(value, scope, out)?;
                write!(out, ")::{}", result_type(&call.types))
            }
            ("array", _) => self.write_list(arguments, ["ARRAY[", ", ", "]"], scope, out),
            ("row", _) => self.write_list(arguments, ["ROW(", ", ", ")"], scope, out),
            ("greatest", _) => self.write_list(arguments, ["GREATEST(", ", ", ")"], scope, out),
            ("least", _) => self.write_list(arguments, ["LEAST(", ", ", ")"], scope, out),
            ("distinct", _) => {
                self.write_list(arguments, ["(", " IS DISTINCT FROM ", ")"], scope, out)
            }
            ("field", [row, Expression::Constant(Datum::Int8(index))]) => {
                out.write_char('(')?;
                self.write(row, scope, out)?;
                let fields = match &call.types.arguments[0] {
                    SqlType::Row(fields) => &fields[..],
                    _ => &[],
                };
                let field = usize::try_from(*index)
                    .ok()
                    .and_then(|index| fields.get(index));
                let field = field.map_or("?column?", |field| &*field.name);
                write!(out, ").{}", quote_identifier(field))
            }
            ("subscript", [value, subscripts @ ..]) => {
                self.write(value, scope, out)?;
                self.write_list(subscripts, ["[", "][", "]"], scope, out)
            }
            ("slice", [value, bounds @ ..]) => {
                self.write(value, scope, out)?;
                for bounds in bounds.chunks(2) {
                    out.write_char('[')?;
                    for (index, bound) in bounds.iter().enumerate() {
                        if index > 0 {
                            out.write_char(':')?;
                        }
                        // A bound that is not written is an empty record.
                        if !matches!(bound, Expression::Constant(Datum::Record(_))) {
                            self.write(bound, scope, out)?;
                        }
                    }
                    out.write_char(']')?;
                }
                Ok(())
            }
            (_, [operand]) if is_operator => {
                write!(out, "({name} ")?;
                self.write(operand, scope, out)?;
                out.write_char(')')
            }
            _ if is_operator => {
                let symbol = format!(" {name} ");
                self.write_list(arguments, ["(", &symbol, ")"], scope, out)
            }
            _ => {
                let start = format!("{}(", quote_identifier(name));
                self.write_list(arguments, [&start, ", ", ")"], scope, out)
            }
        }
    }

    /// Writes the name of a subquery, which becomes a plan node of its own.
    fn write_subquery(
        &mut self,
        subquery: &Subquery,
        scope: Scope<'_>,
        out: &mut Bounded,
    ) -> fmt::Result {
        let captures = subquery.captures.iter();
        let captures: Names = captures
            .map(|capture| self.text(capture, scope).into())
            .collect();
        let is_constant = captures.is_empty();
        match &subquery.kind {
            SubqueryKind::Quantified {
                left, operators, ..
            } => {
                let number = self.add_subplan(&subquery.plan, &captures, false);
                let is_hashed = is_constant
                    && matches!(operators.as_slice(), [Operator::Compare(Comparison::Equal)]);
                let hashed = if is_hashed { "hashed " } else { "" };
                out.write_char('(')?;
                self.write_list(left, ["", ", ", ""], scope, out)?;
                let symbol = operators.first().map_or("=", operator_symbol);
                let quantifier = match &subquery.kind {
                    SubqueryKind::Quantified { is_all: true, .. } => "ALL",
                    _ => "ANY",
                };
                write!(out, " {symbol} {quantifier} ({hashed}SubPlan {number}))")
            }
            _ if is_constant => {
                let number = self.add_subplan(&subquery.plan, &captures, true);
                write!(out, "${}", number - 1)
            }
            _ => {
                let number = self.add_subplan(&subquery.plan, &captures, false);
                write!(out, "(SubPlan {number})")
            }
        }
    }

    /// Returns the call of an aggregate function.
    pub(super) fn aggregate(
        &mut self,
        aggregate: &Aggregate,
        keys: &[Arc<str>],
        scope: Scope<'_>,
    ) -> String {
        self.bounded(|explainer, out| {
            write!(out, "{}(", aggregate.function.name)?;
            if aggregate.is_distinct {
                out.write_str("DISTINCT ")?;
            }
            if aggregate.direct.is_empty() && aggregate.arguments.is_empty() {
                out.write_char('*')?;
            }
            let is_ordered_set = aggregate.function.is_ordered_set();
            let (arguments, row) = if is_ordered_set {
                (&aggregate.direct, keys)
            } else {
                (&aggregate.arguments, scope.row)
            };
            explainer.write_list(arguments, ["", ", ", ""], Scope { row, ..scope }, out)?;
            let order = aggregate.order.iter();
            let order: Vec<_> = order.map(|key| explainer.sort_key(key, scope)).collect();
            let order = order.join(", ");
            match (is_ordered_set, order.is_empty()) {
                (true, _) => write!(out, ") WITHIN GROUP (ORDER BY {order})")?,
                (_, true) => out.write_char(')')?,
                _ => write!(out, " ORDER BY {order})")?,
            }
            if let Some(filter) = &aggregate.filter {
                out.write_str(" FILTER (WHERE ")?;
                explainer.write(filter, scope, out)?;
                out.write_char(')')?;
            }
            Ok(())
        })
    }

    /// Returns the call of a window function without its window, as PostgreSQL does.
    pub(super) fn window(&mut self, call: &WindowCall, scope: Scope<'_>) -> String {
        let name = match call.function {
            WindowFunction::Aggregate(aggregate) => aggregate.name,
            WindowFunction::Named(name) => name,
        };
        self.bounded(|explainer, out| {
            let start = format!("{name}(");
            explainer.write_list(&call.arguments, [&start, ", ", ") OVER (?)"], scope, out)
        })
    }

    /// Returns the call of a function with several rows.
    pub(super) fn set_call(&mut self, call: &SetCall, scope: Scope<'_>) -> String {
        self.bounded(|explainer, out| {
            let start = format!("{}(", call.function.name);
            explainer.write_list(&call.arguments, [&start, ", ", ")"], scope, out)
        })
    }

    /// Returns a key of `ORDER BY`.
    pub(super) fn sort_key(&mut self, key: &SortKey, scope: Scope<'_>) -> String {
        let mut text = self.text(&key.value.expression, scope);
        if key.is_descending {
            text += " DESC";
        }
        if key.has_nulls_first != key.is_descending {
            text += if key.has_nulls_first {
                " NULLS FIRST"
            } else {
                " NULLS LAST"
            };
        }
        text
    }
}

/// Returns the type of a cast, with its length or precision.
fn result_type(types: &CallTypes) -> String {
    match types.modifier.to_column_type(&types.result) {
        Some(column_type) if types.modifier != TypeModifier::NONE => column_type.to_string(),
        _ => types.result.to_string(),
    }
}
