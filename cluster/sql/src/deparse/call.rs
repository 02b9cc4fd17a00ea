//! Analysis of calls and their windows.

use pyralog_parser::ast::{
    self, Expr, FrameBound, FrameExclusion, FrameUnits, FunctionCall, SortBy,
};
use pyralog_types::SqlError;

use super::analyze::{Analyzed, Analyzer, Typed, unprintable};
use super::node::{Call, Constant, Node, OrderKey, Over, Part, Window};
use super::print::quoted;
use crate::expression::bind::find_signatures;
use crate::expression::{resolve_function, resolve_named, resolve_operator};
use crate::sql_type::{SqlType, TypeModifier};

pub(super) fn plain_call(name: &str, arguments: Vec<Node>) -> Node {
    Node::Call(Box::new(Call {
        name: name.to_owned(),
        arguments,
        ..Call::default()
    }))
}

pub(super) fn order_key(value: Node, key: &SortBy) -> OrderKey {
    OrderKey {
        value,
        is_descending: key.is_descending,
        has_nulls_first: key.nulls_first.unwrap_or(key.is_descending),
    }
}

/// Returns a call with keywords between its arguments, if the overload has such a form.
fn sql_syntax(name: &str, arguments: &[Node], types: &[SqlType]) -> Option<Node> {
    // A digit stands for an argument.
    let template = match (name, arguments) {
        ("timezone", [zone, time]) => {
            return Some(Node::AtTimeZone(Box::new([time.clone(), zone.clone()])));
        }
        (
            "extract",
            [
                Node::Constant(Constant {
                    text: Some(field), ..
                }),
                _,
            ],
        ) if field
            .bytes()
            .all(|byte| byte.is_ascii_alphabetic() || byte == b'_') =>
        {
            &format!("EXTRACT({field} FROM 1)")
        }
        ("overlaps", [_, _, _, _]) => "((0, 1) OVERLAPS (2, 3))",
        ("overlay", [_, _, _]) => "OVERLAY(0 PLACING 1 FROM 2)",
        ("overlay", [_, _, _, _]) => "OVERLAY(0 PLACING 1 FROM 2 FOR 3)",
        ("position", [_, _]) => "POSITION((1) IN (0))",
        ("substring", [_, _]) if types[1] == SqlType::Int4 => "SUBSTRING(0 FROM 1)",
        ("substring", [_, _, _]) if types[1] == SqlType::Int4 => "SUBSTRING(0 FROM 1 FOR 2)",
        ("substring", [_, _, _]) => "SUBSTRING(0 SIMILAR 1 ESCAPE 2)",
        ("btrim", [_]) => "TRIM(BOTH FROM 0)",
        ("btrim", [_, _]) => "TRIM(BOTH 1 FROM 0)",
        ("ltrim", [_]) => "TRIM(LEADING FROM 0)",
        ("ltrim", [_, _]) => "TRIM(LEADING 1 FROM 0)",
        ("rtrim", [_]) => "TRIM(TRAILING FROM 0)",
        ("rtrim", [_, _]) => "TRIM(TRAILING 1 FROM 0)",
        _ => return None,
    };
    let mut digits = template.bytes().filter(u8::is_ascii_digit);
    let mut parts = Vec::new();
    for words in template.split(|next: char| next.is_ascii_digit()) {
        parts.push(Part::Word(words.to_owned()));
        parts.extend(
            digits
                .next()
                .map(|digit| Part::Argument(arguments[usize::from(digit - b'0')].clone())),
        );
    }
    Some(Node::Syntax(parts))
}

impl Analyzer<'_> {
    /// Analyzes `COALESCE`, `GREATEST` or `LEAST`.
    pub(super) fn choice(&self, name: &str, values: &[Expr]) -> Analyzed {
        let (values, common) = self.unify(self.analyze_all(values)?)?;
        Ok(Typed::new(plain_call(name, values), common))
    }

    pub(super) fn null_if(&self, value: &Expr, other: &Expr) -> Analyzed {
        let (value, other) = (self.analyze(value)?, self.analyze(other)?);
        let mut resolved =
            resolve_operator("=", &[value.sql_type.clone(), other.sql_type.clone()])?;
        let (operands, _) = self.operands("=", value, other)?;
        Ok(Typed::new(
            plain_call("NULLIF", operands.into()),
            resolved.arguments.remove(0),
        ))
    }

    pub(super) fn grouping(&self, keys: &[Expr]) -> Analyzed {
        let keys = self.analyze_all(keys)?.into_iter().map(|key| key.node);
        Ok(Typed::new(
            plain_call("GROUPING", keys.collect()),
            SqlType::Int4,
        ))
    }

    /// Analyzes `value.name` or `name(value)`: a field, a function or a cast.
    pub(super) fn field_or_call(&self, value: Typed, name: &str) -> Analyzed {
        if let Some(field) = value.field(name) {
            return Ok(field);
        }
        let signatures = find_signatures(name, false).unwrap_or_default();
        if let Ok(resolved) = resolve_function(
            name,
            signatures,
            std::slice::from_ref(&value.sql_type),
            false,
        ) {
            let argument = self.coerce(value, &resolved.arguments[0])?;
            return Ok(Typed::new(
                plain_call(&quoted(name), vec![argument]),
                resolved.result,
            ));
        }
        let target = SqlType::from_type_name(name).ok_or_else(unprintable)?;
        let node = match self.convert(value, &target, Some(TypeModifier::NONE))? {
            Node::Cast(cast) if cast.is_function => plain_call(&quoted(name), vec![cast.argument]),
            node => node,
        };
        Ok(Typed::new(node, target))
    }

    pub(super) fn function(&self, call: &FunctionCall) -> Analyzed {
        let name = &*call.name.name;
        let aggregated = call
            .order
            .iter()
            .filter(|_| call.is_within_group)
            .map(|key| &key.expr);
        let values = call
            .arguments
            .iter()
            .map(|argument| &argument.value)
            .chain(aggregated);
        let mut values = values
            .map(|value| self.analyze(value))
            .collect::<Result<Vec<_>, _>>()?;
        let types: Vec<_> = values.iter().map(|value| value.sql_type.clone()).collect();
        let names: Vec<_> = call
            .arguments
            .iter()
            .map(|argument| argument.name.as_deref())
            .collect();
        let signatures = find_signatures(name, !call.is_within_group).unwrap_or_default();
        let (resolved, positions) = if names.iter().any(Option::is_some) {
            resolve_named(name, signatures, &names, &types, call.is_variadic)?
        } else {
            match resolve_function(name, signatures, &types, call.is_variadic) {
                Err(_) if values.len() == 1 => return self.field_or_call(values.remove(0), name),
                resolved => (resolved?, (0..values.len()).collect()),
            }
        };
        let declared = &resolved.signature.arguments;
        let takes_any =
            |position: usize| declared[position.min(declared.len() - 1)].sql_type == SqlType::Any;
        let mut arguments = Vec::new();
        for (index, (value, position)) in values.into_iter().zip(positions).enumerate() {
            let node = if takes_any(position) {
                value.node
            } else {
                self.coerce(value, &resolved.arguments[position])?
            };
            arguments.push(match names.get(index) {
                Some(Some(name)) => Node::Labeled(format!("{} => ", quoted(name)), node.into()),
                _ => node,
            });
        }
        if call.has_sql_syntax
            && let Some(node) = sql_syntax(name, &arguments, &resolved.arguments)
        {
            return Ok(Typed::new(node, resolved.result));
        }
        if resolved.signature.is_variadic && (call.is_variadic || !takes_any(declared.len())) {
            let mut rest = arguments.split_off(declared.len() - 1);
            let array = if call.is_variadic {
                rest.remove(0)
            } else {
                Node::Array(rest, None)
            };
            arguments.push(Node::Labeled("VARIADIC ".to_owned(), array.into()));
        }
        Ok(Typed::new(
            self.add_clauses(call, arguments)?,
            resolved.result,
        ))
    }

    /// Completes a call. The arguments include those of `WITHIN GROUP`.
    fn add_clauses(&self, call: &FunctionCall, mut arguments: Vec<Node>) -> Result<Node, SqlError> {
        let (mut order, mut within_group) = (Vec::new(), Vec::new());
        if call.is_within_group {
            let keys = arguments.drain(call.arguments.len()..).zip(&call.order);
            within_group = keys.map(|(value, key)| order_key(value, key)).collect();
        } else {
            order = self.order(&call.order)?;
            // A key that is an argument has its conversion.
            for (key, syntax) in order.iter_mut().zip(&call.order) {
                if let Some(index) = call
                    .arguments
                    .iter()
                    .position(|argument| argument.value == syntax.expr)
                {
                    key.value = self.copy(&arguments[index])?;
                }
            }
        }
        if call.is_star {
            arguments.push(Node::Name("*".to_owned()));
        }
        let name = match call.name.schema.as_deref() {
            None | Some("pg_catalog") => quoted(&call.name.name),
            Some(schema) => format!("{}.{}", quoted(schema), quoted(&call.name.name)),
        };
        Ok(Node::Call(Box::new(Call {
            name,
            arguments,
            is_distinct: call.is_distinct,
            order,
            within_group,
            filter: call
                .filter
                .as_ref()
                .map(|filter| self.condition(filter))
                .transpose()?,
            over: match &call.over {
                None => None,
                Some(ast::Over::Named(name)) => Some(Over::Named(quoted(name))),
                Some(ast::Over::Window(window)) => Some(Over::Window(self.window(window)?)),
            },
        })))
    }

    pub(super) fn key(&self, expr: &Expr) -> Result<Node, SqlError> {
        Ok(self.known(self.analyze(expr)?)?.node)
    }

    fn order(&self, keys: &[SortBy]) -> Result<Vec<OrderKey>, SqlError> {
        keys.iter()
            .map(|key| Ok(order_key(self.key(&key.expr)?, key)))
            .collect()
    }

    pub(super) fn window(&self, window: &ast::Window) -> Result<Window, SqlError> {
        Ok(Window {
            base: window.base.as_deref().map(quoted),
            partition: window
                .partition
                .iter()
                .map(|key| self.key(key))
                .collect::<Result<_, _>>()?,
            order: self.order(&window.order)?,
            frame: window
                .frame
                .as_ref()
                .map(|frame| self.frame(frame, &window.order))
                .transpose()?,
        })
    }

    fn frame(&self, frame: &ast::WindowFrame, order: &[SortBy]) -> Result<Node, SqlError> {
        let word = |word: &str| Part::Word(word.to_owned());
        let offset = |offset: Option<&Expr>| {
            let Some(offset) = offset else {
                return Ok(word("UNBOUNDED"));
            };
            let offset = self.analyze(offset)?;
            let target = match (frame.units, order) {
                (FrameUnits::Range, [key]) => match self.analyze(&key.expr)?.sql_type {
                    key if key.category() == crate::sql_type::Category::Datetime => {
                        SqlType::Interval
                    }
                    SqlType::Float4 => SqlType::Float8,
                    key => key,
                },
                (FrameUnits::Range, _) => offset.sql_type.clone(),
                _ => SqlType::Int8,
            };
            self.coerce(offset, &target).map(Part::Argument)
        };
        let bound = |bound: &FrameBound| {
            Ok::<_, SqlError>(match bound {
                FrameBound::Preceding(distance) => {
                    vec![offset(distance.as_ref())?, word(" PRECEDING")]
                }
                FrameBound::CurrentRow => vec![word("CURRENT ROW")],
                FrameBound::Following(distance) => {
                    vec![offset(distance.as_ref())?, word(" FOLLOWING")]
                }
            })
        };
        let mut parts = vec![word(match frame.units {
            FrameUnits::Rows => "ROWS ",
            FrameUnits::Range => "RANGE ",
            FrameUnits::Groups => "GROUPS ",
        })];
        parts.extend(frame.end.as_ref().map(|_| word("BETWEEN ")));
        parts.extend(bound(&frame.start)?);
        if let Some(end) = &frame.end {
            parts.push(word(" AND "));
            parts.extend(bound(end)?);
        }
        parts.push(word(match frame.exclusion {
            FrameExclusion::NoOthers => "",
            FrameExclusion::CurrentRow => " EXCLUDE CURRENT ROW",
            FrameExclusion::Group => " EXCLUDE GROUP",
            FrameExclusion::Ties => " EXCLUDE TIES",
        }));
        Ok(Node::Syntax(parts))
    }
}
