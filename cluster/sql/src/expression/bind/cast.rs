//! Conversion of expressions to the types that their context needs.

use pyralog_parser::ast::{Expr, ExprKind, TypeName};
use pyralog_types::size::datum_bytes;
use pyralog_types::{Datum, SqlError, SqlState, StatementPart};

use super::{ExpressionBinder, PART_BYTES};
use crate::expression::coerce::{can_convert, common_modifier, mismatch};
use crate::expression::convert::{CAST, CUT, FIT, parse_text};
use crate::expression::functions::array;
use crate::expression::signature::{Function, Volatility};
use crate::expression::{Call, CallTypes, CastContext, Expression, TypedExpression, common_type};
use crate::sql_type::{Category, SqlType, TypeModifier, find_type};

impl ExpressionBinder<'_> {
    /// Finds the type that a cast names.
    pub(crate) fn find_type(&self, name: &TypeName) -> Result<(SqlType, TypeModifier), SqlError> {
        let environment = self.binder.environment;
        find_type(name, environment.catalog, environment.search_path)
    }

    pub(super) fn bind_cast(
        &mut self,
        expr: &Expr,
        name: &TypeName,
    ) -> Result<TypedExpression, SqlError> {
        if self.is_own_row_type(expr, name) {
            return self.bind(expr);
        }
        let (sql_type, modifier) = self.find_type(name)?;
        if matches!(
            (&expr.kind, &sql_type),
            (ExprKind::Array(_), SqlType::Int2Vector | SqlType::OidVector)
        ) {
            return Err(SqlError::unsupported(format!(
                "a cast of an array to {sql_type}"
            )));
        }
        if sql_type.is_polymorphic() || sql_type == SqlType::Any {
            return Err(SqlError::unsupported(format!("a cast to {sql_type}")));
        }
        let value = match (&expr.kind, &sql_type) {
            // The elements get the type directly, so `ARRAY[]::integer[]` has one.
            (ExprKind::Array(elements), SqlType::Array(element)) => {
                self.bind_array(elements, Some((element, modifier)))?
            }
            _ => self.bind(expr)?,
        };
        let value = self.cast(value, &sql_type, modifier)?;
        Ok(TypedExpression { modifier, ..value })
    }

    /// Reports whether a cast is `t.*::t`, as the definition of a view shows a whole row.
    fn is_own_row_type(&self, expr: &Expr, name: &TypeName) -> bool {
        let ExprKind::Wildcard(qualifier) = &expr.kind else {
            return false;
        };
        let environment = self.binder.environment;
        let id = environment
            .catalog
            .find_relation_id(&name.name, environment.search_path);
        let relation = self
            .scope
            .relations
            .iter()
            .find(|relation| relation.is_named(qualifier));
        let table = relation.and_then(|relation| relation.table.as_ref());
        !name.is_array && table.is_some_and(|table| Some(table.id) == id)
    }

    /// Applies an explicit cast.
    pub(crate) fn cast(
        &self,
        value: TypedExpression,
        target: &SqlType,
        modifier: TypeModifier,
    ) -> Result<TypedExpression, SqlError> {
        let from = value.sql_type.clone();
        let value = parse_interval_literal(value, target, modifier)?;
        let converted = self.convert(value, target, CastContext::Explicit)?;
        let converted = converted.ok_or_else(|| {
            let message = format!("cannot cast type {from} to {target}");
            SqlError::new(SqlState::CANNOT_COERCE, message)
        })?;
        Ok(with_modifier(converted, modifier, CUT))
    }

    /// Converts a value as an assignment to a column does.
    pub(crate) fn assign(
        &self,
        value: TypedExpression,
        target: &SqlType,
        modifier: TypeModifier,
        column: &str,
    ) -> Result<TypedExpression, SqlError> {
        let from = value.sql_type.clone();
        let value = parse_interval_literal(value, target, modifier)?;
        let converted = self.convert(value, target, CastContext::Assignment)?;
        let converted = converted.ok_or_else(|| {
            let message =
                format!("column \"{column}\" is of type {target} but expression is of type {from}");
            let hint = "You will need to rewrite or cast the expression.";
            SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_hint(hint)
        })?;
        Ok(with_modifier(converted, modifier, FIT))
    }

    /// Converts a value to a type; `None` if the context does not allow it.
    pub(crate) fn convert(
        &self,
        value: TypedExpression,
        target: &SqlType,
        context: CastContext,
    ) -> Result<Option<TypedExpression>, SqlError> {
        // A row keeps its columns.
        let is_row = value.sql_type.refines(target);
        if value.sql_type == *target || *target == SqlType::Any || is_row {
            return Ok(Some(value));
        }
        let expression = match value.expression {
            Expression::Constant(Datum::Null) if value.sql_type == SqlType::Unknown => {
                Expression::NULL
            }
            Expression::Constant(Datum::Text(text)) if value.sql_type == SqlType::Unknown => {
                let parsed = parse_text(&text, target, self.binder.environment);
                let parsed = parsed.map_err(|error| error.about(StatementPart::Literal(text)))?;
                // `IN` converts its left side once for each item. The syntax tree accounts for short values.
                let bytes = datum_bytes(&parsed);
                if bytes > PART_BYTES {
                    self.binder.reserve(bytes)?;
                }
                Expression::Constant(parsed)
            }
            Expression::Parameter(index) if value.sql_type == SqlType::Unknown => {
                self.set_parameter_type(index, target)?;
                Expression::Parameter(index)
            }
            expression => {
                if value.sql_type.has_fields()
                    && target.has_fields()
                    && value.sql_type.category() == target.category()
                {
                    // Values do not carry the names and types of their fields.
                    return Err(SqlError::unsupported("a mix of rows with different fields"));
                }
                if !can_convert(&value.sql_type, target, context) {
                    return Ok(None);
                }
                if is_relabeling(&value.sql_type, target) {
                    expression
                } else {
                    conversion(expression, value.sql_type, target)
                }
            }
        };
        Ok(Some(TypedExpression::new(expression, target.clone())))
    }

    fn set_parameter_type(&self, index: usize, target: &SqlType) -> Result<(), SqlError> {
        let mut types = self.binder.parameters.borrow_mut();
        let known = &mut types[index];
        if *known == SqlType::Unknown {
            *known = target.clone();
        } else if known != target {
            let message = format!("inconsistent types deduced for parameter ${}", index + 1);
            let detail = format!("{known} versus {target}");
            return Err(SqlError::new(SqlState::AMBIGUOUS_PARAMETER, message).with_detail(detail));
        }
        Ok(())
    }

    /// Gives a literal or parameter without type the type `text`.
    pub(crate) fn known(&self, value: TypedExpression) -> Result<TypedExpression, SqlError> {
        if !value.is_unknown() {
            return Ok(value);
        }
        let converted = self.convert(value, &SqlType::Text, CastContext::Implicit)?;
        Ok(converted.expect("everything unknown can be text"))
    }

    /// Converts all values to their common type.
    pub(crate) fn unify(
        &self,
        values: Vec<TypedExpression>,
        construct: &str,
    ) -> Result<(Vec<Expression>, SqlType, TypeModifier), SqlError> {
        let types = values.iter().map(|value| &value.sql_type);
        let common = common_type(types).map_err(|(one, two)| mismatch(construct, &one, &two))?;
        let modifier = common_modifier(&values, &common);
        let converted = values.into_iter().map(|value| {
            let from = value.sql_type.clone();
            let converted = self.convert(value, &common, CastContext::Implicit)?;
            converted
                .map(|converted| converted.expression)
                .ok_or_else(|| {
                    let message = format!("{construct} could not convert type {from} to {common}");
                    SqlError::new(SqlState::CANNOT_COERCE, message)
                })
        });
        Ok((converted.collect::<Result<_, _>>()?, common, modifier))
    }

    /// Binds `ARRAY[…]`. A cast may determine the type of the elements.
    pub(super) fn bind_array(
        &mut self,
        elements: &[Expr],
        element_type: Option<(&SqlType, TypeModifier)>,
    ) -> Result<TypedExpression, SqlError> {
        let binder = self.binder;
        let mut values = Vec::new();
        for element in elements {
            values.push(match &element.kind {
                ExprKind::Array(inner) => binder.nested(|| self.bind_array(inner, element_type))?,
                _ => self.bind(element)?,
            });
        }
        // Arrays of arrays are arrays with more dimensions.
        let is_nested = values
            .iter()
            .any(|value| matches!(value.sql_type, SqlType::Array(_)));
        if let Some((target, modifier)) = element_type {
            let array_type = target.clone().array_of();
            if values.is_empty() {
                return Ok(super::call(array::ARRAY, values, array_type));
            }
            let target = if is_nested { &array_type } else { target };
            let converted = values
                .into_iter()
                .map(|value| self.cast(value, target, modifier));
            values = converted.collect::<Result<_, _>>()?;
        } else if values.is_empty() {
            let message = "cannot determine type of empty array";
            let hint = "Explicitly cast to the desired type, for example ARRAY[]::integer[].";
            return Err(SqlError::new(SqlState::INDETERMINATE_DATATYPE, message).with_hint(hint));
        }
        let (values, common, modifier) = self.unify(values, "ARRAY")?;
        let values = values
            .into_iter()
            .map(|value| TypedExpression::new(value, common.clone()))
            .collect();
        let result = if is_nested { common } else { common.array_of() };
        Ok(TypedExpression {
            modifier,
            ..super::call(array::ARRAY, values, result)
        })
    }
}

/// Parses a literal for an interval type with fields, which decide what the text means: `'1'` may be
/// a year. Other values stay as they are.
fn parse_interval_literal(
    value: TypedExpression,
    target: &SqlType,
    modifier: TypeModifier,
) -> Result<TypedExpression, SqlError> {
    if let (Expression::Constant(Datum::Text(text)), SqlType::Unknown, SqlType::Interval) =
        (&value.expression, &value.sql_type, target)
        && let Some(column_type) = modifier.to_column_type(target)
    {
        let interval = column_type
            .parse(text)
            .map_err(|error| SqlError::from(error).about(StatementPart::Literal(text.clone())))?;
        return Ok(TypedExpression {
            modifier,
            ..TypedExpression::new(Expression::Constant(interval), SqlType::Interval)
        });
    }
    Ok(value)
}

/// Reports whether the meaning of a text depends on the session or catalogue.
fn has_stable_input(target: &SqlType) -> bool {
    match target {
        SqlType::Array(element) => has_stable_input(element),
        SqlType::Timestamptz => true,
        target => target.is_object_reference(),
    }
}

/// Reports whether values of both types look the same.
fn is_relabeling(from: &SqlType, to: &SqlType) -> bool {
    let is_text = |sql_type: &SqlType| matches!(sql_type, SqlType::Text | SqlType::Varchar);
    let is_id = |sql_type: &SqlType| *sql_type == SqlType::Oid || sql_type.is_object_reference();
    let is_text_like = |sql_type: &SqlType| {
        is_text(sql_type)
            || matches!(
                sql_type,
                SqlType::Name | SqlType::PgNodeTree | SqlType::CharByte
            )
    };
    is_text_like(from) && is_text(to)
        || is_id(from) && is_id(to)
        || matches!((from, to), (SqlType::Array(from), SqlType::Array(to)) if is_relabeling(from, to))
}

/// Creates a call that converts a value.
fn conversion(expression: Expression, from: SqlType, to: &SqlType) -> Expression {
    let is_string = |sql_type: &SqlType| sql_type.category() == Category::String;
    // A text may be `now`.
    let [source, target] =
        [&from, to].map(|sql_type| sql_type.element().unwrap_or_else(|| sql_type.clone()));
    let reads_clock = (is_string(&source) || source == SqlType::Unknown)
        && matches!(target, SqlType::Date | SqlType::Time | SqlType::Timestamp);
    let is_stable = reads_clock
        || has_stable_input(to)
        || has_stable_input(&from) && (is_string(to) || matches!(to, SqlType::Array(_)))
        || matches!(from, SqlType::Timestamptz)
        || matches!(from, SqlType::Row(_) | SqlType::Record);
    let volatility = if is_stable {
        Volatility::Stable
    } else {
        Volatility::Immutable
    };
    let types = CallTypes {
        arguments: vec![from],
        result: to.clone(),
        modifier: TypeModifier::NONE,
        is_spread: false,
    };
    Expression::Call(Box::new(Call {
        function: Function { volatility, ..CAST },
        arguments: vec![expression],
        types,
    }))
}

/// Applies a length or precision.
fn with_modifier(
    value: TypedExpression,
    modifier: TypeModifier,
    function: Function,
) -> TypedExpression {
    if modifier == TypeModifier::NONE || value.modifier == modifier {
        return value;
    }
    let sql_type = value.sql_type.clone();
    let mut applied = super::call(function, vec![value], sql_type);
    if let Expression::Call(call) = &mut applied.expression {
        call.types.modifier = modifier;
    }
    applied.modifier = modifier;
    applied
}
