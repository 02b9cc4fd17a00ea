//! Comparisons that need the types of their operands: those of rows.

use std::cmp::Ordering;

use pyralog_types::{Datum, SqlError, SqlState};

use super::unexpected;
use crate::expression::CallTypes;
use crate::expression::signature::{Function, internal};
use crate::sql_type::SqlType;

/// Order of two row constructors: -1, 0 or 1. It is NULL if a NULL precedes the first difference.
pub(crate) const ROW_ORDER: Function = internal("row_order", true, |invocation, arguments| {
    let (
        [Datum::Record(left), Datum::Record(right)],
        [SqlType::Row(left_fields), SqlType::Row(right_fields)],
    ) = (arguments, invocation.types.arguments.as_slice())
    else {
        return Err(unexpected(&arguments[0]));
    };
    for (index, (left, right)) in left.iter().zip(right.iter()).enumerate() {
        if left.is_null() || right.is_null() {
            return Ok(Datum::Null);
        }
        let types = [
            &left_fields[index].field_type,
            &right_fields[index].field_type,
        ];
        match compare_typed(left, right, types)? {
            Ordering::Less => return Ok(Datum::Int4(-1)),
            Ordering::Greater => return Ok(Datum::Int4(1)),
            Ordering::Equal => {}
        }
    }
    Ok(Datum::Int4(0))
});

/// Compares the two operands of a call.
pub(crate) fn compare_operands(
    left: &Datum,
    right: &Datum,
    types: &CallTypes,
) -> Result<Ordering, SqlError> {
    compare_typed(left, right, [&types.arguments[0], &types.arguments[1]])
}

/// Compares two values. As in PostgreSQL, the fields of records must have the same types up to the first
/// difference.
fn compare_typed(left: &Datum, right: &Datum, types: [&SqlType; 2]) -> Result<Ordering, SqlError> {
    let (
        Datum::Record(left),
        Datum::Record(right),
        [SqlType::Row(left_fields), SqlType::Row(right_fields)],
    ) = (left, right, types)
    else {
        if matches!((left, right), (Datum::Array(_), Datum::Array(_))) {
            types[0].check_equality()?;
        }
        return left.try_cmp(right);
    };
    for (index, (left, right)) in left.iter().zip(right.iter()).enumerate() {
        let (one, two) = (
            &left_fields[index].field_type,
            &right_fields[index].field_type,
        );
        if !(one.is_row() && two.is_row()) {
            if !one.has_same_structure(two) {
                let message = format!(
                    "cannot compare dissimilar column types {one} and {two} at record column {}",
                    index + 1
                );
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            }
            one.check_equality()?;
        }
        let ordering = compare_typed(left, right, [one, two])?;
        if ordering.is_ne() {
            return Ok(ordering);
        }
    }
    if left.len() != right.len() {
        let message = "cannot compare record types with different numbers of columns";
        return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
    }
    Ok(Ordering::Equal)
}
