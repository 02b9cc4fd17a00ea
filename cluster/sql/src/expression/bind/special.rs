//! Functions with a syntax of their own, such as `COALESCE` and `EXTRACT`.

use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::{CeilFloorKind, DateTimeField, Expr, TrimWhereField};

use super::function::Arguments;
use super::{ExpressionBinder, Pending, call, identifier, unsupported_syntax};
use crate::expression::functions::array;
use crate::expression::resolve::{resolve_operator, unknown_function};
use crate::expression::{CastContext, Expression, TypedExpression};
use crate::sql_type::{SqlType, TypeModifier};

impl ExpressionBinder<'_> {
    /// Binds `type(value)`, which is a cast; other names are unknown functions.
    pub(super) fn bind_type_function(
        &self,
        name: &str,
        mut values: Vec<(Option<String>, TypedExpression)>,
    ) -> Result<TypedExpression, SqlError> {
        if values.len() == 1
            && let Ok((sql_type, _)) = self.find_type_name(&format!("\"{name}\""))
            && let Some((None, value)) = values.pop()
        {
            return self.cast(value, &sql_type, TypeModifier::NONE);
        }
        let types: Vec<_> = values
            .into_iter()
            .map(|(_, value)| value.sql_type)
            .collect();
        Err(unknown_function(name, &types))
    }

    /// Binds functions that are keywords and have rules of their own.
    pub(super) fn bind_keyword_function(
        &mut self,
        name: &str,
        arguments: &Arguments<'_>,
    ) -> Result<Option<TypedExpression>, SqlError> {
        let values = |binder: &mut Self| {
            let values = arguments.values.iter();
            values
                .map(|(_, value)| binder.bind(value))
                .collect::<Result<Vec<_>, _>>()
        };
        Ok(Some(match name {
            "coalesce" => {
                let values = values(self)?;
                let (values, common, modifier) = self.unify(values, "COALESCE")?;
                TypedExpression {
                    expression: Expression::Coalesce(values),
                    sql_type: common,
                    modifier,
                }
            }
            "greatest" | "least" => {
                let values = values(self)?;
                let construct = name.to_uppercase();
                let (values, common, modifier) = self.unify(values, &construct)?;
                if common == SqlType::Json {
                    let message = "could not identify a comparison function for type json";
                    return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message));
                }
                let values = values.into_iter();
                let values = values.map(|value| TypedExpression::new(value, common.clone()));
                let function = if name == "least" {
                    array::LEAST
                } else {
                    array::GREATEST
                };
                let mut result = call(function, values.collect(), common.clone());
                result.modifier = modifier;
                result
            }
            "nullif" => {
                let [one, two] = <[_; 2]>::try_from(values(self)?).map_err(|_| {
                    SqlError::new(SqlState::SYNTAX_ERROR, "NULLIF needs two arguments")
                })?;
                // The result has the type that the comparison gives its first operand.
                let types = [one.sql_type.clone(), two.sql_type.clone()];
                let compared = resolve_operator("=", &types)?.arguments[0].clone();
                let one = if one.sql_type == compared {
                    one
                } else {
                    let converted = self.convert(one, &compared, CastContext::Implicit)?;
                    converted.ok_or_else(|| unsupported_syntax("this operand"))?
                };
                self.share(one, |binder, one| {
                    let test = binder.operate("=", vec![one.clone(), two])?;
                    let branches = vec![(test.expression, Expression::NULL)];
                    Ok(TypedExpression {
                        expression: Expression::Case(branches, Box::new(one.expression)),
                        ..one
                    })
                })?
            }
            "row" => {
                let fields: Vec<Expr> = arguments
                    .values
                    .iter()
                    .map(|(_, value)| (*value).clone())
                    .collect();
                self.bind_row(&fields)?
            }
            "grouping" => {
                let values = values(self)?
                    .into_iter()
                    .map(|value| value.expression)
                    .collect();
                self.collected.groupings.push(values);
                let index = self.collected.groupings.len() - 1;
                let pending = Expression::Pending(Pending::Grouping(index));
                TypedExpression::new(pending, SqlType::Int4)
            }
            "current_timestamp" | "localtimestamp" | "current_date" | "localtime" => {
                let now = self.call_named("now", Vec::new())?;
                let (target, modifier) = match name {
                    "current_timestamp" => (SqlType::Timestamptz, arguments.values.first()),
                    "localtimestamp" => (SqlType::Timestamp, arguments.values.first()),
                    "localtime" => (SqlType::Time, arguments.values.first()),
                    _ => (SqlType::Date, None),
                };
                let modifier = match modifier {
                    Some((_, precision)) => {
                        self.find_type_name(&format!("timestamp({precision})"))?.1
                    }
                    None => TypeModifier::NONE,
                };
                self.cast(now, &target, modifier)?
            }
            "current_time" => return Err(unsupported_syntax("the type time with time zone")),
            "current_catalog" => self.call_named("current_database", Vec::new())?,
            "current_role" | "user" => self.call_named("current_user", Vec::new())?,
            _ => return Ok(None),
        }))
    }

    /// Binds syntax that means a function, such as `EXTRACT(year FROM day)`.
    pub(super) fn bind_special_function(
        &mut self,
        expr: &Expr,
    ) -> Result<TypedExpression, SqlError> {
        let int4 =
            |number| TypedExpression::new(Expression::Constant(Datum::Int4(number)), SqlType::Int4);
        match expr {
            Expr::AtTimeZone {
                timestamp,
                time_zone,
            } => {
                let arguments = vec![self.bind(time_zone)?, self.bind(timestamp)?];
                self.call_named("timezone", arguments)
            }
            Expr::Extract { field, expr, .. } => {
                let field = match field {
                    DateTimeField::Custom(name) => identifier(name),
                    DateTimeField::Week(None) => "week".to_owned(),
                    field => field.to_string().to_lowercase(),
                };
                let arguments = vec![
                    Self::text_argument(field.trim_matches('\'')),
                    self.bind(expr)?,
                ];
                self.call_named("extract", arguments)
            }
            Expr::Ceil { expr: value, field } | Expr::Floor { expr: value, field } => {
                if !matches!(
                    field,
                    CeilFloorKind::DateTimeField(DateTimeField::NoDateTime)
                ) {
                    return Err(unsupported_syntax("this form of CEIL or FLOOR"));
                }
                let name = if matches!(expr, Expr::Floor { .. }) {
                    "floor"
                } else {
                    "ceil"
                };
                let value = self.bind(value)?;
                self.call_named(name, vec![value])
            }
            Expr::Position { expr, r#in } => {
                let arguments = vec![self.bind(r#in)?, self.bind(expr)?];
                self.call_named("position", arguments)
            }
            Expr::Substring {
                expr,
                substring_from,
                substring_for,
                ..
            } => {
                let mut arguments = vec![self.bind(expr)?];
                match substring_from {
                    Some(from) => arguments.push(self.bind(from)?),
                    None => arguments.push(int4(1)),
                }
                if let Some(length) = substring_for {
                    arguments.push(self.bind(length)?);
                }
                self.call_named("substring", arguments)
            }
            Expr::Trim {
                trim_where,
                trim_what,
                expr,
                trim_characters,
            } => {
                let name = match trim_where {
                    Some(TrimWhereField::Leading) => "ltrim",
                    Some(TrimWhereField::Trailing) => "rtrim",
                    _ => "btrim",
                };
                let mut arguments = vec![self.bind(expr)?];
                if let Some(what) = trim_what {
                    arguments.push(self.bind(what)?);
                }
                for characters in trim_characters.iter().flatten() {
                    arguments.push(self.bind(characters)?);
                }
                self.call_named(name, arguments)
            }
            Expr::Overlay {
                expr,
                overlay_what,
                overlay_from,
                overlay_for,
            } => {
                let mut arguments = vec![
                    self.bind(expr)?,
                    self.bind(overlay_what)?,
                    self.bind(overlay_from)?,
                ];
                if let Some(length) = overlay_for {
                    arguments.push(self.bind(length)?);
                }
                self.call_named("overlay", arguments)
            }
            // Only `BETWEEN` has one.
            Expr::Prefixed { prefix, .. } => {
                let message = format!("syntax error at or near \"{prefix}\"");
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
            _ => Err(unsupported_syntax(&format!("the expression {expr}"))),
        }
    }
}
