//! Compiler of types and expressions. The engine has folded their constant parts before.

use pyralog_tables::form::{self, Function, Node, Scalar, Type};
use pyralog_tables::{NODE_COUNT_MAX, unsupported};
use pyralog_types::{
    ColumnType, Datum, IntervalModifier, SecondsPrecision, SqlError, SqlState, encode_cell,
};

use crate::catalog::{Catalog, Column, ObjectId, SearchPath, Table};
use crate::expression::{Call, Expression, Operator, simplify};
use crate::session::Environment;
use crate::sql_type::{SqlType, TypeModifier};
use crate::stack::with_depth;
use crate::write::bind_rule;

const ZONE_HINT: &str = "Its result depends on the time zone. Convert with AT TIME ZONE 'UTC': for example, current_date becomes (now() AT TIME ZONE 'UTC')::date.";

/// Compiles an expression over the columns of a table, optionally as the value of one of them.
pub fn compile_expression(
    text: &str,
    table: &Table,
    target: Option<&Column>,
    environment: &Environment<'_>,
) -> Result<form::Expression, SqlError> {
    let schema = environment
        .catalog
        .schema(table.schema)
        .map(|schema| schema.name.clone());
    let environment = Environment {
        search_path: &SearchPath::new(schema.into_iter().collect()),
        ..*environment
    };
    let bound = bind_rule(text, table, target, &environment)?;
    let mut compiler = Compiler {
        table,
        catalog: environment.catalog,
        nodes: Vec::new(),
    };
    let result_type = compiler
        .resolve(bound.sql_type(), TypeModifier::NONE)?
        .base();
    with_depth(bound.depth(), || {
        let mut expression = bound.into_expression();
        if target.is_none() {
            // PostgreSQL would fail for each row if a constant part fails.
            simplify(&mut expression)?;
        }
        compiler.emit(&expression, result_type, None)
    })?;
    Ok(form::Expression(compiler.nodes))
}

pub(super) fn compile_type(column_type: &ColumnType, catalog: &Catalog) -> Result<Type, SqlError> {
    let missing = || unsupported(format!("the type {column_type}"));
    let digits = |precision: Option<SecondsPrecision>| precision.map(SecondsPrecision::digits);
    Ok(Type::from(match *column_type {
        ColumnType::Array(ref element) => {
            return Ok(Type {
                is_array: true,
                ..compile_type(element, catalog)?
            });
        }
        ColumnType::Float4 | ColumnType::Float8 => return Err(missing().with_hint("Use numeric.")),
        ColumnType::Bool => Scalar::Bool,
        ColumnType::Int2 => Scalar::Int2,
        ColumnType::Int4 => Scalar::Int4,
        ColumnType::Int8 => Scalar::Int8,
        ColumnType::Numeric(modifier) => {
            Scalar::Numeric(modifier.map(|modifier| (modifier.precision(), modifier.scale())))
        }
        ColumnType::Text => Scalar::Text,
        ColumnType::Varchar(limit) => {
            Scalar::Varchar(limit.and_then(|limit| limit.get().try_into().ok()))
        }
        ColumnType::Char(limit) => Scalar::Char(Some(
            limit
                .get()
                .try_into()
                .map_err(|_| missing().with_hint("Use varchar or text."))?,
        )),
        ColumnType::Bytea => Scalar::Bytea,
        ColumnType::Uuid => Scalar::Uuid,
        ColumnType::Date => Scalar::Date,
        ColumnType::Time(precision) => Scalar::Time(digits(precision)),
        ColumnType::Timestamp(precision) => Scalar::Timestamp(digits(precision)),
        ColumnType::Timestamptz(precision) => Scalar::Timestamptz(digits(precision)),
        ColumnType::Interval(modifier) => Scalar::Interval(modifier.map(IntervalModifier::encode)),
        ColumnType::Jsonb => Scalar::Jsonb,
        ColumnType::Enum(_) => {
            Scalar::Enum(catalog.type_id(&column_type.into()).ok_or_else(missing)?)
        }
    }))
}

pub(crate) fn to_cell(value: &Datum) -> Option<Vec<u8>> {
    (!value.is_null()).then(|| {
        let mut cell = Vec::new();
        encode_cell(value, &mut cell);
        cell
    })
}

/// Value of [`Expression::Operand`], which is compiled again for each use.
struct Operand<'a> {
    value: &'a Expression,
    value_type: Option<Type>,
    outer: Option<&'a Operand<'a>>,
}

struct Compiler<'a> {
    table: &'a Table,
    catalog: &'a Catalog,
    nodes: Vec<Node>,
}

impl Compiler<'_> {
    fn resolve(&self, sql_type: &SqlType, modifier: TypeModifier) -> Result<Type, SqlError> {
        match (modifier.to_column_type(sql_type), sql_type) {
            (Some(column_type), _) => compile_type(&column_type, self.catalog),
            (None, SqlType::Char) => Ok(Scalar::Char(None).into()),
            (None, SqlType::Array(element)) => Ok(Type {
                is_array: true,
                ..self.resolve(element, modifier)?
            }),
            (None, _) => Err(unsupported(format!("the type {sql_type}"))),
        }
    }

    /// Returns the base type of an expression, if it has one without its context.
    fn infer(&self, expression: &Expression, operand: Option<Type>) -> Option<Type> {
        let inferred = match expression {
            Expression::Constant(value) => constant_type(value),
            Expression::Column(index) => {
                compile_type(&self.table.columns[*index].column_type, self.catalog).ok()
            }
            Expression::Operand => operand,
            Expression::Let(parts) => self.infer(&parts[1], self.infer(&parts[0], operand)),
            Expression::Call(call) => self.resolve(&call.types.result, TypeModifier::NONE).ok(),
            Expression::Coalesce(values) => {
                values.iter().find_map(|value| self.infer(value, operand))
            }
            Expression::Case(branches, otherwise) => branches
                .iter()
                .map(|(_, result)| result)
                .chain([&**otherwise])
                .find_map(|result| self.infer(result, operand)),
            _ => Some(Type::BOOL),
        };
        inferred.map(Type::base)
    }

    /// Returns the type of values that are compared with each other. NULL, and arrays without values, fit any array type.
    fn common_type(&self, values: &[&Expression], operand: Option<&Operand<'_>>) -> Type {
        let found = values
            .iter()
            .find_map(|value| self.infer(value, operand.and_then(|operand| operand.value_type)));
        found.unwrap_or(Type {
            scalar: Scalar::Text,
            is_array: true,
        })
    }

    /// Appends the nodes of an expression that has a base type.
    fn emit(
        &mut self,
        expression: &Expression,
        value_type: Type,
        operand: Option<&Operand<'_>>,
    ) -> Result<(), SqlError> {
        let conditions = |parts| {
            <[Expression]>::iter(parts)
                .map(|part| (part, Type::BOOL))
                .collect()
        };
        let (function, operands): (_, Vec<_>) = match expression {
            Expression::Constant(value) => return self.emit_constant(value, value_type),
            Expression::Column(index) => {
                return self.push(Node::Column(
                    (*index).try_into().expect("a table has few columns"),
                ));
            }
            Expression::Call(call) => return self.emit_call(call, value_type, operand),
            Expression::Let(parts) if !parts[0].is_volatile() => {
                let operand_type =
                    self.infer(&parts[0], operand.and_then(|operand| operand.value_type));
                return self.emit(
                    &parts[1],
                    value_type,
                    Some(&Operand {
                        value: &parts[0],
                        value_type: operand_type,
                        outer: operand,
                    }),
                );
            }
            Expression::Operand => {
                let operand = operand.expect("an operand is within its Let");
                return self.emit(operand.value, value_type, operand.outer);
            }
            Expression::Not(value) => (Function::Not, vec![(&**value, Type::BOOL)]),
            Expression::IsBool(value, expected) => {
                (Function::Is(*expected), vec![(&**value, Type::BOOL)])
            }
            Expression::IsNull(value) => (
                Function::IsNull,
                vec![(&**value, self.common_type(&[value], operand))],
            ),
            Expression::And(parts) => (Function::And, conditions(parts)),
            Expression::Or(parts) => (Function::Or, conditions(parts)),
            Expression::Coalesce(values) => (
                Function::Coalesce,
                values.iter().map(|value| (value, value_type)).collect(),
            ),
            Expression::Case(branches, otherwise) => {
                let branches = branches.iter().flat_map(|(condition, result)| {
                    [(condition, Type::BOOL), (result, value_type)]
                });
                (
                    Function::Case,
                    branches.chain([(&**otherwise, value_type)]).collect(),
                )
            }
            Expression::Compare(comparison, values) => {
                let common = self.common_type(&values.each_ref(), operand);
                (
                    Function::Compare(*comparison),
                    values.iter().map(|value| (value, common)).collect(),
                )
            }
            Expression::Quantified(quantified) => {
                let function = match &quantified.operator {
                    Operator::Compare(comparison) if quantified.is_all => {
                        Function::All(*comparison)
                    }
                    Operator::Compare(comparison) => Function::Any(*comparison),
                    Operator::Function(function, _) => {
                        return Err(unsupported(format!("{} with ANY or ALL", function.name)));
                    }
                };
                let scalar = self
                    .common_type(&[&quantified.left, &quantified.array], operand)
                    .scalar;
                (
                    function,
                    vec![
                        (&quantified.left, scalar.into()),
                        (
                            &quantified.array,
                            Type {
                                scalar,
                                is_array: true,
                            },
                        ),
                    ],
                )
            }
            _ => {
                return Err(unsupported(
                    "a subquery, or a comparison of a volatile value",
                ));
            }
        };
        for (value, value_type) in &operands {
            self.emit(value, *value_type, operand)?;
        }
        self.push_call(function, operands.len())
    }

    fn emit_constant(&mut self, value: &Datum, value_type: Type) -> Result<(), SqlError> {
        let fits = |value: &Datum| match value {
            Datum::Enum(_) => matches!(value_type.scalar, Scalar::Enum(_)),
            _ => value.is_null() || constant_type(value) == Some(value_type.scalar.into()),
        };
        let has_type = match value {
            Datum::Array(array) => value_type.is_array && array.elements().iter().all(fits),
            scalar => fits(scalar),
        };
        if !has_type {
            return Err(unsupported(format!(
                "the constant {value} in this expression"
            )));
        }
        self.push(Node::Constant(value_type, to_cell(value)))
    }

    fn emit_call(
        &mut self,
        call: &Call,
        value_type: Type,
        operand: Option<&Operand<'_>>,
    ) -> Result<(), SqlError> {
        let (name, mut arguments) = (call.function.name, &call.arguments[..]);
        match (name, arguments) {
            // An assignment to the column applies its modifier.
            ("fit", [value]) => return self.emit(value, value_type, operand),
            ("nextval", [Expression::Constant(Datum::Int8(id))]) => {
                return self.push(Node::NextValue(ObjectId::new(
                    (*id).try_into().unwrap_or(0),
                )));
            }
            ("timezone", [Expression::Constant(Datum::Text(zone)), _])
                if zone.eq_ignore_ascii_case("UTC") =>
            {
                arguments = &arguments[1..];
            }
            _ => {}
        }
        let mut types = Vec::new();
        for (argument, sql_type) in arguments
            .iter()
            .zip(&call.types.arguments[call.arguments.len() - arguments.len()..])
        {
            let Ok(mut argument_type) = self.resolve(sql_type, TypeModifier::NONE).map(Type::base)
            else {
                // The function that returns such a type says more than the cast after it.
                return Err(match argument {
                    Expression::Call(inner) if name == "cast" => missing_call(inner),
                    _ => missing_call(call),
                });
            };
            self.emit(argument, argument_type, operand)?;
            if name == "||"
                && value_type == Scalar::Text.into()
                && argument_type != value_type
                && argument_type.can_cast(Scalar::Text)
            {
                argument_type = value_type;
                self.push(Node::Cast(Scalar::Text))?;
            }
            types.push(argument_type);
        }
        if let ("cast" | "cut", [from]) = (name, &types[..]) {
            let target = self.resolve(&call.types.result, call.types.modifier)?;
            return if !target.is_array && from.can_cast(target.scalar) {
                self.push(Node::Cast(target.scalar))
            } else {
                Err(missing_call(call))
            };
        }
        let function = find_function(name.trim_start_matches('!'))
            .filter(|function| function.result_type(&types) == Some(value_type));
        self.push_call(function.ok_or_else(|| missing_call(call))?, types.len())?;
        if name.starts_with('!') {
            self.push_call(Function::Not, 1)
        } else {
            Ok(())
        }
    }

    fn push_call(&mut self, function: Function, count: usize) -> Result<(), SqlError> {
        self.push(Node::Call(
            function,
            count.try_into().expect("each operand has a node"),
        ))
    }

    fn push(&mut self, node: Node) -> Result<(), SqlError> {
        if self.nodes.len() == NODE_COUNT_MAX {
            let message =
                format!("an expression in a shared database has at most {NODE_COUNT_MAX} parts");
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        self.nodes.push(node);
        Ok(())
    }
}

fn constant_type(value: &Datum) -> Option<Type> {
    Some(Type::from(match value {
        Datum::Array(array) => {
            return Some(Type {
                is_array: true,
                ..array.elements().iter().find_map(constant_type)?
            });
        }
        Datum::Bool(_) => Scalar::Bool,
        Datum::Int2(_) => Scalar::Int2,
        Datum::Int4(_) => Scalar::Int4,
        Datum::Int8(_) => Scalar::Int8,
        Datum::Numeric(_) => Scalar::Numeric(None),
        Datum::Text(_) => Scalar::Text,
        Datum::Char(_) => Scalar::Char(None),
        Datum::Bytea(_) => Scalar::Bytea,
        Datum::Uuid(_) => Scalar::Uuid,
        Datum::Date(_) => Scalar::Date,
        Datum::Time(_) => Scalar::Time(None),
        Datum::Timestamp(_) => Scalar::Timestamp(None),
        Datum::Timestamptz(_) => Scalar::Timestamptz(None),
        Datum::Interval(_) => Scalar::Interval(None),
        Datum::Jsonb(_) => Scalar::Jsonb,
        Datum::Null | Datum::Enum(_) | Datum::Float4(_) | Datum::Float8(_) | Datum::Record(_) => {
            return None;
        }
    }))
}

/// Returns the error for a function, operator or cast that the allowlist lacks.
fn missing_call(call: &Call) -> SqlError {
    let (name, types) = (call.function.name, &call.types);
    let arguments: Vec<_> = types.arguments.iter().map(ToString::to_string).collect();
    let arguments = arguments.join(", ");
    let error = unsupported(match name {
        "cast" | "cut" => format!("a cast from {arguments} to {}", types.result),
        _ if name.starts_with(char::is_alphabetic) => format!("the function {name}({arguments})"),
        _ => format!("the operator {name} for ({arguments})"),
    });
    let has_zone =
        types.result == SqlType::Timestamptz || types.arguments.contains(&SqlType::Timestamptz);
    error.with_hint(if has_zone && matches!(name, "cast" | "+" | "-" | "timezone") { ZONE_HINT } else { "Defaults, checks and indexes use only the allowlist of the compiled form. Queries may use all functions." })
}

fn find_function(name: &str) -> Option<Function> {
    Some(match name {
        "distinct" => Function::IsDistinct,
        "greatest" => Function::Greatest,
        "least" => Function::Least,
        "+" => Function::Add,
        "-" => Function::Subtract,
        "*" => Function::Multiply,
        "/" => Function::Divide,
        "%" | "mod" => Function::Modulo,
        "abs" | "@" => Function::Abs,
        "round" => Function::Round,
        "trunc" => Function::Truncate,
        "floor" => Function::Floor,
        "ceil" | "ceiling" => Function::Ceil,
        "||" => Function::Concatenate,
        "length" | "char_length" | "character_length" => Function::Length,
        "octet_length" => Function::OctetLength,
        "lower" => Function::Lower,
        "upper" => Function::Upper,
        "btrim" => Function::Trim,
        "ltrim" => Function::TrimLeft,
        "rtrim" => Function::TrimRight,
        "left" => Function::Left,
        "right" => Function::Right,
        "substr" | "substring" => Function::Substring,
        "position" | "strpos" => Function::Position,
        "starts_with" | "^@" => Function::StartsWith,
        "~~" => Function::Like,
        "~~*" => Function::LikeIgnoringCase,
        "~" => Function::Match,
        "~*" => Function::MatchIgnoringCase,
        "cardinality" => Function::Cardinality,
        "jsonb_typeof" => Function::JsonType,
        "->" => Function::JsonField,
        "->>" => Function::JsonFieldText,
        "?" => Function::JsonHasKey,
        "timezone" => Function::AtUtc,
        "now" | "transaction_timestamp" => Function::Now,
        "gen_random_uuid" => Function::RandomUuid,
        _ => return None,
    })
}
