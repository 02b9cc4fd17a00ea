//! Frames of window functions.

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{WindowFrame, WindowFrameBound, WindowFrameUnits};

use super::SortKey;
use crate::expression::{CastContext, Expression, ExpressionBinder, TypedExpression};
use crate::sql_type::SqlType;

/// Rows of a partition that a window function sees.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Frame {
    pub(crate) units: FrameUnits,
    pub(crate) start: FrameBound,
    pub(crate) end: FrameBound,
    pub(crate) exclusion: Exclusion,
}

/// Rows around the current one that a frame leaves out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exclusion {
    NoOthers,
    CurrentRow,
    /// Current row and its peers.
    Group,
    /// Peers of the current row.
    Ties,
}

/// Meaning of the distances of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FrameUnits {
    Rows,
    Range,
    Groups,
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
    /// Binds a frame. Without one, it ends with the peers of the current row.
    pub(crate) fn bind(
        binder: &mut ExpressionBinder<'_>,
        frame: Option<&WindowFrame>,
        exclusion: Exclusion,
        order: &[SortKey],
    ) -> Result<Self, SqlError> {
        let Some(frame) = frame else {
            return Ok(Self {
                units: FrameUnits::Range,
                start: FrameBound::UnboundedPreceding,
                end: FrameBound::CurrentRow,
                exclusion,
            });
        };
        let units = match frame.units {
            WindowFrameUnits::Rows => FrameUnits::Rows,
            WindowFrameUnits::Range => FrameUnits::Range,
            WindowFrameUnits::Groups => FrameUnits::Groups,
        };
        let error = |message: &str| SqlError::new(SqlState::WINDOWING, message);
        if units == FrameUnits::Groups && order.is_empty() {
            return Err(error("GROUPS mode requires an ORDER BY clause"));
        }
        let mut bound = |bound: &WindowFrameBound, is_start: bool| {
            let (distance, is_preceding) = match bound {
                WindowFrameBound::CurrentRow => return Ok(FrameBound::CurrentRow),
                WindowFrameBound::Preceding(None) if is_start => {
                    return Ok(FrameBound::UnboundedPreceding);
                }
                WindowFrameBound::Following(None) if !is_start => {
                    return Ok(FrameBound::UnboundedFollowing);
                }
                WindowFrameBound::Preceding(None) => {
                    return Err(error("frame end cannot be UNBOUNDED PRECEDING"));
                }
                WindowFrameBound::Following(None) => {
                    return Err(error("frame start cannot be UNBOUNDED FOLLOWING"));
                }
                WindowFrameBound::Preceding(Some(distance)) => (distance, true),
                WindowFrameBound::Following(Some(distance)) => (distance, false),
            };
            let distance = binder.bind(distance)?;
            let is_column = |part: &Expression| matches!(part, Expression::Column(_));
            if distance.expression.contains(&mut |part| is_column(part)) {
                let message = format!("argument of {} must not contain variables", frame.units);
                return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
            }
            let distance = if units == FrameUnits::Range {
                let [key] = order else {
                    return Err(error(
                        "RANGE with offset PRECEDING/FOLLOWING requires exactly one ORDER BY column",
                    ));
                };
                bind_distance(binder, distance, &key.value.sql_type)?
            } else {
                let from = distance.sql_type.clone();
                let count = binder.convert(distance, &SqlType::Int8, CastContext::Assignment)?;
                count.ok_or_else(|| {
                    let units = frame.units;
                    let message =
                        format!("argument of {units} must be type bigint, not type {from}");
                    SqlError::new(SqlState::DATATYPE_MISMATCH, message)
                })?
            };
            Ok(if is_preceding {
                FrameBound::Preceding(distance.expression)
            } else {
                FrameBound::Following(distance.expression)
            })
        };
        let start = bound(&frame.start_bound, true)?;
        let end = match &frame.end_bound {
            Some(end) => bound(end, false)?,
            None => FrameBound::CurrentRow,
        };
        let message = match (&start, &end) {
            (FrameBound::CurrentRow, FrameBound::Preceding(_)) => {
                "frame starting from current row cannot have preceding rows"
            }
            (FrameBound::Following(_), FrameBound::Preceding(_) | FrameBound::CurrentRow) => {
                "frame starting from following row cannot have preceding rows"
            }
            _ => {
                return Ok(Self {
                    units,
                    start,
                    end,
                    exclusion,
                });
            }
        };
        Err(error(message))
    }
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
