//! Conversions between types: which exist, and the common type of several expressions.

use pyralog_types::{SqlError, SqlState};

use super::signature::{CastMode, REGISTRY};
use super::{Expression, TypedExpression};
use crate::sql_type::{Category, SqlType, TypeModifier};

/// Reason for a conversion, from the strictest to the most permissive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CastContext {
    /// The statement does not mention it.
    Implicit,
    /// The value is written into a column.
    Assignment,
    /// The statement has a cast.
    Explicit,
}

/// Reports whether values of a type convert to another in a context.
pub(crate) fn can_convert(from: &SqlType, to: &SqlType, context: CastContext) -> bool {
    if from == to || *from == SqlType::Unknown || *to == SqlType::Any {
        return true;
    }
    let mode = REGISTRY.cast(from, to);
    if let Some(mode) = mode {
        return match mode {
            CastMode::Implicit => true,
            CastMode::Assignment => context >= CastContext::Assignment,
            CastMode::Explicit => context == CastContext::Explicit,
        };
    }
    if let (Some(from), SqlType::Array(to)) = (from.element(), to) {
        return can_convert(&from, to, context);
    }
    let is_text = |sql_type: &SqlType| sql_type.category() == Category::String;
    match (from, to) {
        (SqlType::Row(_), SqlType::Record) | (SqlType::Record, SqlType::Row(_)) => true,
        _ if is_text(to) && context >= CastContext::Assignment => true,
        _ => is_text(from) && context == CastContext::Explicit,
    }
}

/// Reports whether a column can refer to one of another type: no value changes by the conversion.
pub(crate) fn can_refer(from: &SqlType, to: &SqlType) -> bool {
    let is_integer =
        |sql_type: &SqlType| matches!(sql_type, SqlType::Int2 | SqlType::Int4 | SqlType::Int8);
    is_integer(from) && is_integer(to) || can_convert(from, to, CastContext::Implicit)
}

/// Returns the type to which all others convert, as in `UNION`, `CASE` and `ARRAY`; `Err` has two
/// types that do not match.
pub(crate) fn common_type<'a>(
    types: impl IntoIterator<Item = &'a SqlType>,
) -> Result<SqlType, (SqlType, SqlType)> {
    let mut common = &SqlType::Unknown;
    for next in types {
        if *next == SqlType::Unknown || next == common {
            continue;
        }
        if *common == SqlType::Unknown || next.refines(common) {
            common = next;
        } else if next.category() != common.category() {
            return Err((common.clone(), next.clone()));
        } else if !common.is_preferred()
            && can_convert(common, next, CastContext::Implicit)
            && !can_convert(next, common, CastContext::Implicit)
        {
            common = next;
        }
    }
    Ok(match common {
        SqlType::Unknown => SqlType::Text,
        common => common.clone(),
    })
}

/// Returns the type of the array that several items of `value IN (…)` form, if there is one.
pub(crate) fn list_element_type<'a>(
    value: &'a SqlType,
    items: impl Iterator<Item = &'a SqlType>,
) -> Option<SqlType> {
    let types: Vec<_> = std::iter::once(value).chain(items).collect();
    let common = common_type(types.iter().copied()).ok()?;
    let is_element = types.len() > 2
        && !common.is_row()
        && common.element().is_none()
        && types
            .iter()
            .all(|from| can_convert(from, &common, CastContext::Implicit));
    is_element.then_some(common)
}

/// Returns the modifier that all expressions of a type have, if it is the same.
pub(crate) fn common_modifier(expressions: &[TypedExpression], common: &SqlType) -> TypeModifier {
    let mut modifiers = expressions.iter().map(|expression| {
        if expression.sql_type == *common {
            expression.modifier
        } else {
            TypeModifier::NONE
        }
    });
    let first = modifiers.next().unwrap_or(TypeModifier::NONE);
    if modifiers.all(|modifier| modifier == first) {
        first
    } else {
        TypeModifier::NONE
    }
}

/// Returns the error for expressions without a common type.
pub(crate) fn mismatch(construct: &str, one: &SqlType, two: &SqlType) -> SqlError {
    let message = format!("{construct} types {one} and {two} cannot be matched");
    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
}

/// Reports whether a conversion changes only the representation of integers, so that a comparison
/// with the converted value is one with the original.
pub(crate) fn is_widening(from: &SqlType, to: &SqlType) -> bool {
    matches!(
        (from, to),
        (SqlType::Int2, SqlType::Int4 | SqlType::Int8) | (SqlType::Int4, SqlType::Int8)
    )
}

impl Expression {
    /// Returns the column whose value this is, perhaps as a wider integer; with its own type.
    pub(crate) fn as_widened_column(&self) -> Option<(usize, Option<&SqlType>)> {
        match self {
            Self::Column(index) => Some((*index, None)),
            Self::Call(call) if call.function.name == super::convert::CAST.name => {
                let (from, to) = (&call.types.arguments[0], &call.types.result);
                match call.arguments[0] {
                    Self::Column(index) if is_widening(from, to) => Some((index, Some(from))),
                    _ => None,
                }
            }
            _ => None,
        }
    }
}
