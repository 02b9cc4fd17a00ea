//! Calls of functions, with their order and window.

use pg_raw_parse::raw::{self, CoercionForm, SQLValueFunctionOp as Op, SortByDir, SortByNulls};
use pg_raw_parse::{Node as Raw, nodes};
use pyralog_types::SqlError;

use super::expression::operator;
use super::{Lowerer, cast, map_list, optional_name, unexpected};
use crate::ast::{
    Argument, ExprKind, FrameBound, FrameExclusion, FrameUnits, FunctionCall, Over, SortBy,
    ValueFunction, Window, WindowFrame,
};

impl Lowerer<'_> {
    pub(super) fn function_call(&self, node: &nodes::FuncCall) -> Result<ExprKind, SqlError> {
        let name = self.object_name(node.funcname())?;
        let has_sql_syntax = node.funcformat == CoercionForm::COERCE_SQL_SYNTAX;
        if has_sql_syntax {
            match (&*name.name, node.args().first()) {
                ("xmlexists", _) => return Err(SqlError::unsupported("XML")),
                ("timezone", _) if node.args().len() == 1 => {
                    return Err(SqlError::unsupported("AT LOCAL"));
                }
                ("extract", Some(Raw::ParamRef(field))) => {
                    return Err(self.syntax_error_at(field.location));
                }
                _ => {}
            }
        }
        Ok(ExprKind::Function(Box::new(FunctionCall {
            name,
            arguments: map_list(node.args(), |argument| self.call_argument(argument))?,
            is_star: node.agg_star,
            is_distinct: node.agg_distinct,
            is_variadic: node.func_variadic,
            order: map_list(node.agg_order(), |key| self.sort_by(key))?,
            is_within_group: node.agg_within_group,
            filter: self.optional_expr(node.agg_filter())?,
            over: node.over().map(|window| self.over(window)).transpose()?,
            has_sql_syntax,
        })))
    }

    fn call_argument(&self, node: Raw<'_>) -> Result<Argument, SqlError> {
        let (name, value) = match node {
            Raw::NamedArgExpr(named) => (optional_name(named.name())?, named.arg()),
            value => (None, value),
        };
        Ok(Argument {
            name,
            value: self.expr(value)?,
        })
    }

    pub(super) fn sort_by(&self, node: Raw<'_>) -> Result<SortBy, SqlError> {
        let node = cast::<nodes::SortBy>(node)?;
        let is_descending = match node.sortby_dir {
            SortByDir::SORTBY_USING => match operator(node.use_op())?.as_str() {
                "<" => false,
                ">" => true,
                other => {
                    return Err(
                        self.unsupported(format!("ORDER BY with USING {other}"), node.location)
                    );
                }
            },
            direction => direction == SortByDir::SORTBY_DESC,
        };
        let nulls_first = match node.sortby_nulls {
            SortByNulls::SORTBY_NULLS_DEFAULT => None,
            nulls => Some(nulls == SortByNulls::SORTBY_NULLS_FIRST),
        };
        Ok(SortBy {
            expr: self.expr(node.node())?,
            is_descending,
            nulls_first,
        })
    }

    fn over(&self, node: &nodes::WindowDef) -> Result<Over, SqlError> {
        Ok(match optional_name(node.name())? {
            Some(name) => Over::Named(name),
            None => Over::Window(Box::new(self.window(node)?)),
        })
    }

    pub(super) fn window(&self, node: &nodes::WindowDef) -> Result<Window, SqlError> {
        Ok(Window {
            base: optional_name(node.refname())?,
            partition: self.exprs(node.partition_clause())?,
            order: map_list(node.order_clause(), |key| self.sort_by(key))?,
            frame: self.window_frame(node)?,
            position: self.position(node.location),
        })
    }

    fn window_frame(&self, node: &nodes::WindowDef) -> Result<Option<WindowFrame>, SqlError> {
        let options = node.frame_options.cast_unsigned();
        if options & raw::FRAMEOPTION_NONDEFAULT == 0 {
            return Ok(None);
        }
        let units = match options & (raw::FRAMEOPTION_ROWS | raw::FRAMEOPTION_GROUPS) {
            raw::FRAMEOPTION_ROWS => FrameUnits::Rows,
            raw::FRAMEOPTION_GROUPS => FrameUnits::Groups,
            _ => FrameUnits::Range,
        };
        let exclusion = match options & raw::FRAMEOPTION_EXCLUSION {
            raw::FRAMEOPTION_EXCLUDE_CURRENT_ROW => FrameExclusion::CurrentRow,
            raw::FRAMEOPTION_EXCLUDE_GROUP => FrameExclusion::Group,
            raw::FRAMEOPTION_EXCLUDE_TIES => FrameExclusion::Ties,
            _ => FrameExclusion::NoOthers,
        };
        let start = self.frame_bound(options, node.start_offset())?;
        // Each flag of the end is twice that of the start.
        let end = self.frame_bound(options >> 1, node.end_offset())?;
        let end = (options & raw::FRAMEOPTION_BETWEEN != 0).then_some(end);
        Ok(Some(WindowFrame {
            units,
            start,
            end,
            exclusion,
        }))
    }

    fn frame_bound(&self, options: u32, offset: Raw<'_>) -> Result<FrameBound, SqlError> {
        let preceding =
            raw::FRAMEOPTION_START_UNBOUNDED_PRECEDING | raw::FRAMEOPTION_START_OFFSET_PRECEDING;
        Ok(if options & raw::FRAMEOPTION_START_CURRENT_ROW != 0 {
            FrameBound::CurrentRow
        } else if options & preceding != 0 {
            FrameBound::Preceding(self.optional_expr(offset)?)
        } else {
            FrameBound::Following(self.optional_expr(offset)?)
        })
    }
}

pub(super) fn value_function(node: &nodes::SQLValueFunction) -> Result<ExprKind, SqlError> {
    let function = match node.op {
        Op::SVFOP_CURRENT_DATE => ValueFunction::CurrentDate,
        Op::SVFOP_CURRENT_TIME | Op::SVFOP_CURRENT_TIME_N => ValueFunction::CurrentTime,
        Op::SVFOP_CURRENT_TIMESTAMP | Op::SVFOP_CURRENT_TIMESTAMP_N => {
            ValueFunction::CurrentTimestamp
        }
        Op::SVFOP_LOCALTIME | Op::SVFOP_LOCALTIME_N => ValueFunction::LocalTime,
        Op::SVFOP_LOCALTIMESTAMP | Op::SVFOP_LOCALTIMESTAMP_N => ValueFunction::LocalTimestamp,
        Op::SVFOP_CURRENT_ROLE => ValueFunction::CurrentRole,
        Op::SVFOP_CURRENT_USER => ValueFunction::CurrentUser,
        Op::SVFOP_USER => ValueFunction::User,
        Op::SVFOP_SESSION_USER => ValueFunction::SessionUser,
        Op::SVFOP_CURRENT_CATALOG => ValueFunction::CurrentCatalog,
        Op::SVFOP_CURRENT_SCHEMA => ValueFunction::CurrentSchema,
        _ => return Err(unexpected()),
    };
    Ok(ExprKind::ValueFunction(
        function,
        (node.typmod >= 0).then_some(node.typmod),
    ))
}
