//! Frames of window functions.

use pyralog_parser::ast;
pub(crate) use pyralog_parser::ast::{FrameExclusion as Exclusion, FrameUnits};
use pyralog_types::{SqlError, SqlState};

use super::SortKey;
use crate::expression::{CastContext, Expression, ExpressionBinder, TypedExpression};
use crate::position::Locate as _;
use crate::sql_type::SqlType;

/// Rows of a partition that a window function sees.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Frame {
    pub(crate) units: FrameUnits,
    pub(crate) start: FrameBound,
    pub(crate) end: FrameBound,
    pub(crate) exclusion: Exclusion,
}

/// End of a frame.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum FrameBound {
    UnboundedPreceding,
    Preceding(Expression),
    CurrentRow,
    Following(Expression),
    UnboundedFollowing,
}

impl Frame {
    /// Binds a frame, whose bounds the grammar has checked. Without one, it ends with the peers of the current row.
    pub(crate) fn bind(
        binder: &mut ExpressionBinder<'_>,
        frame: Option<&ast::WindowFrame>,
        order: &[SortKey],
    ) -> Result<Self, SqlError> {
        let Some(frame) = frame else {
            return Ok(Self {
                units: FrameUnits::Range,
                start: FrameBound::UnboundedPreceding,
                end: FrameBound::CurrentRow,
                exclusion: Exclusion::NoOthers,
            });
        };
        let units = frame.units;
        if units == FrameUnits::Groups && order.is_empty() {
            let message = "GROUPS mode requires an ORDER BY clause";
            return Err(SqlError::new(SqlState::WINDOWING, message));
        }
        let mut bind = |bound: &ast::FrameBound| match bound {
            ast::FrameBound::CurrentRow => Ok(FrameBound::CurrentRow),
            ast::FrameBound::Preceding(None) => Ok(FrameBound::UnboundedPreceding),
            ast::FrameBound::Following(None) => Ok(FrameBound::UnboundedFollowing),
            ast::FrameBound::Preceding(Some(offset)) => {
                bind_offset(binder, offset, units, order).map(FrameBound::Preceding)
            }
            ast::FrameBound::Following(Some(offset)) => {
                bind_offset(binder, offset, units, order).map(FrameBound::Following)
            }
        };
        Ok(Self {
            units,
            start: bind(&frame.start)?,
            end: frame
                .end
                .as_ref()
                .map_or(Ok(FrameBound::CurrentRow), bind)?,
            exclusion: frame.exclusion,
        })
    }
}

fn bind_offset(
    binder: &mut ExpressionBinder<'_>,
    expr: &ast::Expr,
    units: FrameUnits,
    order: &[SortKey],
) -> Result<Expression, SqlError> {
    let keyword = match units {
        FrameUnits::Rows => "ROWS",
        FrameUnits::Range => "RANGE",
        FrameUnits::Groups => "GROUPS",
    };
    let offset = binder.bind(expr)?;
    let offset = if units == FrameUnits::Range {
        let [key] = order else {
            let message =
                "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column";
            return Err(SqlError::new(SqlState::WINDOWING, message));
        };
        bind_distance(binder, offset, &key.value.sql_type)
            .map_err(|error| error.at_expression(expr))?
    } else {
        let from = offset.sql_type.clone();
        let count = binder.convert(offset, &SqlType::Int8, CastContext::Assignment)?;
        count.ok_or_else(|| {
            let message = format!("argument of {keyword} must be type bigint, not type {from}");
            SqlError::new(SqlState::DATATYPE_MISMATCH, message).at_expression(expr)
        })?
    };
    if offset.expression.has_columns() {
        let message = format!("argument of {keyword} must not contain variables");
        return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message).at_expression(expr));
    }
    Ok(offset.expression)
}

/// Converts the distance of a `RANGE` frame to the type that is added to sort keys of a type.
fn bind_distance(
    binder: &ExpressionBinder<'_>,
    mut distance: TypedExpression,
    key: &SqlType,
) -> Result<TypedExpression, SqlError> {
    let unsupported = |offset: &str| {
        let message = format!(
            "RANGE with offset PRECEDING/FOLLOWING is not supported for column type {key}{offset}"
        );
        SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
    };
    let target = match key {
        SqlType::Int2 | SqlType::Int4 | SqlType::Int8 => SqlType::Int8,
        SqlType::Float4 | SqlType::Float8 => SqlType::Float8,
        SqlType::Numeric => SqlType::Numeric,
        SqlType::Date
        | SqlType::Time
        | SqlType::Timestamp
        | SqlType::Timestamptz
        | SqlType::Interval => SqlType::Interval,
        _ => return Err(unsupported("")),
    };
    if distance.is_unknown() && target == SqlType::Int8 {
        // An untyped literal has the type of the column.
        let converted = binder.convert(distance, key, CastContext::Implicit)?;
        distance = converted.ok_or_else(|| unsupported(""))?;
    }
    let from = distance.sql_type.clone();
    let converted = binder.convert(distance, &target, CastContext::Implicit)?;
    converted.ok_or_else(|| {
        unsupported(&format!(" and offset type {from}"))
            .with_hint("Cast the offset value to an appropriate type.")
    })
}
