//! Functions with a syntax of their own, such as `COALESCE` and `CURRENT_DATE`.

use pyralog_parser::ast::{Expr, ValueFunction};
use pyralog_types::SqlError;

use super::{ExpressionBinder, call};
use crate::expression::resolve::resolve_operator;
use crate::expression::{Expression, Function, TypedExpression};
use crate::sql_type::{SqlType, TypeModifier};

impl ExpressionBinder<'_> {
    pub(super) fn bind_coalesce(&mut self, values: &[Expr]) -> Result<TypedExpression, SqlError> {
        let values = self.bind_all(values)?;
        let (values, sql_type, modifier) = self.unify(values, "COALESCE")?;
        let expression = Expression::Coalesce(values);
        self.check_no_set(&expression, "COALESCE")?;
        Ok(TypedExpression {
            expression,
            sql_type,
            modifier,
        })
    }

    /// Binds `GREATEST` or `LEAST`.
    pub(super) fn bind_extremum(
        &mut self,
        values: &[Expr],
        function: Function,
    ) -> Result<TypedExpression, SqlError> {
        let values = self.bind_all(values)?;
        let (values, common, modifier) = self.unify(values, &function.name.to_uppercase())?;
        common.check_ordering()?;
        let values = values
            .into_iter()
            .map(|value| TypedExpression::new(value, common.clone()));
        let result = call(function, values.collect(), common.clone());
        Ok(TypedExpression { modifier, ..result })
    }

    pub(super) fn bind_null_if(
        &mut self,
        value: &Expr,
        other: &Expr,
    ) -> Result<TypedExpression, SqlError> {
        let (value, other) = (self.bind(value)?, self.bind(other)?);
        // The result has the type that the comparison gives its first operand.
        let resolved = resolve_operator("=", &[value.sql_type.clone(), other.sql_type.clone()])?;
        let value = self.cast(value, &resolved.arguments[0], TypeModifier::NONE)?;
        self.share(value, |this, value| {
            let test = this.operate("=", vec![value.clone(), other])?;
            let branches = vec![(test.expression, Expression::NULL)];
            Ok(TypedExpression {
                expression: Expression::Case(branches, Box::new(value.expression)),
                ..value
            })
        })
    }

    pub(super) fn bind_value_function(
        &mut self,
        function: ValueFunction,
        precision: Option<i32>,
    ) -> Result<TypedExpression, SqlError> {
        let (name, target) = match function {
            ValueFunction::CurrentDate => ("now", SqlType::Date),
            ValueFunction::CurrentTimestamp => ("now", SqlType::Timestamptz),
            ValueFunction::LocalTime => ("now", SqlType::Time),
            ValueFunction::LocalTimestamp => ("now", SqlType::Timestamp),
            ValueFunction::CurrentRole | ValueFunction::CurrentUser | ValueFunction::User => {
                ("current_user", SqlType::Name)
            }
            ValueFunction::SessionUser => ("session_user", SqlType::Name),
            ValueFunction::CurrentCatalog => ("current_database", SqlType::Name),
            ValueFunction::CurrentSchema => ("current_schema", SqlType::Name),
            ValueFunction::CurrentTime => {
                return Err(SqlError::unsupported("the type time with time zone"));
            }
        };
        let value = self.call_named(name, Vec::new())?;
        let modifier = crate::sql_type::type_modifier(&target, precision.as_slice())?;
        self.cast(value, &target, modifier)
    }
}
