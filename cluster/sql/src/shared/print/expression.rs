//! SQL of compiled expressions. It names each type, so that the engine binds it to the same operations.

use pyralog_parser::quote_identifier;
use pyralog_tables::CompiledCatalog;
use pyralog_tables::form::{Expression, Function, Node, ObjectId, Scalar};
use pyralog_types::{Datum, SqlError};

use super::{Names, clause, list, literal, quote};

struct Printed {
    text: String,
    is_atom: bool,
}

impl Printed {
    fn operand(&self) -> String {
        if self.is_atom {
            self.text.clone()
        } else {
            format!("({})", self.text)
        }
    }
}

/// Returns the SQL of an expression that the catalogue has accepted for a table.
pub fn print_expression(
    expression: &Expression,
    table: ObjectId,
    catalog: &CompiledCatalog,
) -> Result<String, SqlError> {
    const CHECKED: &str = "the expression was checked";
    let (names, mut stack) = (Names(catalog), Vec::<Printed>::new());
    for node in &expression.0 {
        let text = match node {
            Node::Constant(value_type, cell) => {
                match catalog.decode_cell(*value_type, cell.as_deref())? {
                    value @ (Datum::Bool(_) | Datum::Int4(0..)) => literal(&value),
                    Datum::Null => format!("NULL::{}", names.type_name(*value_type)?),
                    value => format!(
                        "{}::{}",
                        quote(&value.to_string()),
                        names.type_name(*value_type)?
                    ),
                }
            }
            Node::Column(position) => {
                let column = catalog.column(table, *position)?;
                // SQL does not compare `varchar[]` with `text[]`.
                let needs_cast = column.value_type.is_array
                    && matches!(column.value_type.scalar, Scalar::Varchar(_));
                quote_identifier(&column.name) + clause(needs_cast, "::text[]")
            }
            Node::Cast(target) => format!(
                "{}::{}",
                stack.pop().expect(CHECKED).operand(),
                names.type_name((*target).into())?
            ),
            Node::NextValue(sequence) => {
                format!("nextval({}::regclass)", quote(&names.qualified(*sequence)))
            }
            Node::Call(function, count) => {
                let operands = stack.split_off(stack.len() - usize::from(*count));
                stack.push(print_call(*function, &operands));
                continue;
            }
        };
        stack.push(Printed {
            text,
            is_atom: true,
        });
    }
    Ok(stack.pop().expect(CHECKED).text)
}

fn print_call(function: Function, operands: &[Printed]) -> Printed {
    let compound = |text| Printed {
        text,
        is_atom: false,
    };
    let call = |name: &str| Printed {
        text: format!(
            "{name}({})",
            list(operands.iter().map(|operand| operand.text.clone()))
        ),
        is_atom: true,
    };
    let infix = |symbol: &str| {
        compound(
            operands
                .iter()
                .map(Printed::operand)
                .collect::<Vec<_>>()
                .join(&format!(" {symbol} ")),
        )
    };
    let prefix = |symbol: &str| compound(format!("{symbol} {}", operands[0].operand()));
    let postfix = |words: &str| compound(format!("{} {words}", operands[0].operand()));
    match function {
        Function::Not => prefix("NOT"),
        Function::And => infix("AND"),
        Function::Or => infix("OR"),
        Function::IsNull => postfix("IS NULL"),
        Function::Is(true) => postfix("IS TRUE"),
        Function::Is(false) => postfix("IS FALSE"),
        Function::IsDistinct => infix("IS DISTINCT FROM"),
        Function::Compare(comparison) => infix(comparison.symbol()),
        Function::Any(comparison) => postfix(&format!(
            "{} ANY ({})",
            comparison.symbol(),
            operands[1].text
        )),
        Function::All(comparison) => postfix(&format!(
            "{} ALL ({})",
            comparison.symbol(),
            operands[1].text
        )),
        Function::Case => {
            let branches = operands.chunks(2).map(|branch| match branch {
                [condition, result] => format!("WHEN {} THEN {}", condition.text, result.text),
                _ => format!("ELSE {}", branch[0].text),
            });
            compound(format!(
                "CASE {} END",
                branches.collect::<Vec<_>>().join(" ")
            ))
        }
        Function::Coalesce => call("COALESCE"),
        Function::Greatest => call("GREATEST"),
        Function::Least => call("LEAST"),
        Function::Add if operands.len() == 1 => prefix("+"),
        Function::Subtract if operands.len() == 1 => prefix("-"),
        Function::Add => infix("+"),
        Function::Subtract => infix("-"),
        Function::Multiply => infix("*"),
        Function::Divide => infix("/"),
        Function::Modulo => infix("%"),
        Function::Abs => call("abs"),
        Function::Round => call("round"),
        Function::Truncate => call("trunc"),
        Function::Floor => call("floor"),
        Function::Ceil => call("ceil"),
        Function::Concatenate => infix("||"),
        Function::Length => call("length"),
        Function::OctetLength => call("octet_length"),
        Function::Lower => call("lower"),
        Function::Upper => call("upper"),
        Function::Trim => call("btrim"),
        Function::TrimLeft => call("ltrim"),
        Function::TrimRight => call("rtrim"),
        Function::Left => call("left"),
        Function::Right => call("right"),
        Function::Substring => call("substr"),
        Function::Position => call("strpos"),
        Function::StartsWith => call("starts_with"),
        Function::Like => infix("LIKE"),
        Function::LikeIgnoringCase => infix("ILIKE"),
        Function::Match => infix("~"),
        Function::MatchIgnoringCase => infix("~*"),
        Function::Cardinality => call("cardinality"),
        Function::JsonType => call("jsonb_typeof"),
        Function::JsonField => infix("->"),
        Function::JsonFieldText => infix("->>"),
        Function::JsonHasKey => infix("?"),
        Function::AtUtc => postfix("AT TIME ZONE 'UTC'"),
        Function::Now => call("now"),
        Function::RandomUuid => call("gen_random_uuid"),
    }
}
