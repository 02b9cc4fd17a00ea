//! References to columns, whole rows, fields and elements.

use pyralog_parser::ast::{Expr, Indirection};
use pyralog_types::{Datum, Name, SqlError, SqlState};

use super::row::find_field;
use super::{ExpressionBinder, call};
use crate::expression::functions::array;
use crate::expression::{CastContext, Expression, TypedExpression, can_convert};
use crate::position::Locate as _;
use crate::sql_type::{SqlType, TypeModifier};

/// Maximum number of subscripts of an array, as in PostgreSQL.
const SUBSCRIPT_COUNT_MAX: usize = 6;

fn one() -> TypedExpression {
    TypedExpression::new(Expression::Constant(Datum::Int4(1)), SqlType::Int4)
}

impl ExpressionBinder<'_> {
    /// Binds the name of a column, or else of a relation for its whole row.
    pub(super) fn bind_column(&mut self, names: &[Name]) -> Result<TypedExpression, SqlError> {
        let (name, qualifier) = names.split_last().expect("the grammar has no empty names");
        self.check_qualifier(qualifier)?;
        if let Some(resolved) = self.binder.resolved {
            resolved.add_column(names, self.scope);
        }
        let error = match self.scope.find_column(qualifier, name) {
            Err(error) if error.state() == SqlState::UNDEFINED_COLUMN => error,
            found => return found,
        };
        if qualifier.is_empty() {
            return self.scope.find_row(names).ok_or(error);
        }
        match self.scope.find_row(qualifier) {
            Some(row) => self.call_as_field(name, row)?.ok_or(error),
            None => Err(error),
        }
    }

    /// Binds `relation.*` as one value.
    pub(super) fn bind_whole_row(&self, qualifier: &[Name]) -> Result<TypedExpression, SqlError> {
        self.check_qualifier(qualifier)?;
        self.scope.find_row(qualifier).ok_or_else(|| {
            let relation = qualifier.last().map_or("", |name| &**name);
            let message = format!("missing FROM-clause entry for table \"{relation}\"");
            SqlError::new(SqlState::UNDEFINED_TABLE, message)
        })
    }

    fn check_qualifier(&self, qualifier: &[Name]) -> Result<(), SqlError> {
        match qualifier {
            [database, _, _] if **database != *self.binder.environment.session.database_name() => {
                Err(SqlError::unsupported("a reference to another database"))
            }
            [_, _, _, _, ..] => {
                let message = "improper qualified name (too many dotted names)";
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
            _ => Ok(()),
        }
    }

    /// Binds `value[subscript]`, `value[low:high]` and `(row).field`.
    pub(super) fn bind_indirection(
        &mut self,
        root: &Expr,
        steps: &[Indirection],
    ) -> Result<TypedExpression, SqlError> {
        let value = self.bind(root)?;
        self.bind_steps(value, steps)
    }

    fn bind_steps(
        &mut self,
        value: TypedExpression,
        steps: &[Indirection],
    ) -> Result<TypedExpression, SqlError> {
        let (value, rest) = match steps {
            [] => return Ok(value),
            [Indirection::Field(name), rest @ ..] => (self.bind_field(value, name)?, rest),
            [Indirection::AllFields, ..] => {
                let message = "row expansion via \"*\" is not supported here";
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            _ => {
                let is_subscript = |step: &&Indirection| {
                    matches!(step, Indirection::Index(_) | Indirection::Slice(..))
                };
                let (subscripts, rest) =
                    steps.split_at(steps.iter().take_while(is_subscript).count());
                let value = match value.sql_type {
                    SqlType::Jsonb => self.bind_jsonb_subscripts(value, subscripts)?,
                    SqlType::Name => self.bind_name_subscript(value, subscripts)?,
                    _ => self.bind_array_subscripts(value, subscripts)?,
                };
                (value, rest)
            }
        };
        let binder = self.binder;
        binder.nested(|| self.bind_steps(value, rest))
    }

    fn bind_field(
        &mut self,
        value: TypedExpression,
        name: &Name,
    ) -> Result<TypedExpression, SqlError> {
        if let Some(field) = find_field(&value, name) {
            return Ok(field);
        }
        let sql_type = value.sql_type.clone();
        self.call_as_field(name, value)?.ok_or_else(|| {
            if sql_type.is_row() {
                let message = format!("could not identify column \"{name}\" in record data type");
                return SqlError::new(SqlState::UNDEFINED_COLUMN, message);
            }
            let message = format!(
                "column notation .{name} applied to type {sql_type}, which is not a composite type"
            );
            SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
        })
    }

    fn bind_array_subscripts(
        &mut self,
        value: TypedExpression,
        subscripts: &[Indirection],
    ) -> Result<TypedExpression, SqlError> {
        let element = value.sql_type.element().ok_or_else(|| {
            let message = format!(
                "cannot subscript type {} because it does not support subscripting",
                value.sql_type
            );
            SqlError::new(SqlState::DATATYPE_MISMATCH, message)
        })?;
        if subscripts.len() > SUBSCRIPT_COUNT_MAX {
            let message = format!(
                "number of array dimensions ({}) exceeds the maximum allowed ({SUBSCRIPT_COUNT_MAX})",
                subscripts.len()
            );
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        let has_slice = subscripts
            .iter()
            .any(|step| matches!(step, Indirection::Slice(..)));
        let modifier = value.modifier;
        let mut arguments = vec![value];
        for subscript in subscripts {
            if let Indirection::Index(index) = subscript {
                // An index among slices is a slice from 1.
                arguments.extend(has_slice.then(one));
                arguments.push(self.bind_subscript(index)?);
            } else if let Indirection::Slice(low, high) = subscript {
                for bound in [low, high] {
                    arguments.push(if let Some(bound) = bound {
                        self.bind_subscript(bound)?
                    } else {
                        let missing = Datum::Record(Vec::new().into());
                        TypedExpression::new(Expression::Constant(missing), SqlType::Int4)
                    });
                }
            }
        }
        let part = if has_slice {
            call(array::SLICE, arguments, element.array_of())
        } else {
            call(array::SUBSCRIPT, arguments, element)
        };
        Ok(TypedExpression { modifier, ..part })
    }

    fn bind_jsonb_subscripts(
        &mut self,
        value: TypedExpression,
        subscripts: &[Indirection],
    ) -> Result<TypedExpression, SqlError> {
        let mut arguments = vec![value];
        for subscript in subscripts {
            let Indirection::Index(expr) = subscript else {
                let message = "jsonb subscript does not support slices";
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            };
            let index = self.bind(expr)?;
            let target = [SqlType::Text, SqlType::Int4]
                .into_iter()
                .find(|target| can_convert(&index.sql_type, target, CastContext::Implicit))
                .ok_or_else(|| {
                    let message = format!("subscript type {} is not supported", index.sql_type);
                    SqlError::new(SqlState::DATATYPE_MISMATCH, message).at_expression(expr)
                })?;
            arguments.push(self.cast(index, &target, TypeModifier::NONE)?);
        }
        Ok(call(array::SUBSCRIPT, arguments, SqlType::Jsonb))
    }

    /// Binds `name[index]`, which counts characters from 0.
    fn bind_name_subscript(
        &mut self,
        value: TypedExpression,
        subscripts: &[Indirection],
    ) -> Result<TypedExpression, SqlError> {
        let [Indirection::Index(index)] = subscripts else {
            return Err(SqlError::unsupported("this subscript of a name"));
        };
        let index = self.bind_subscript(index)?;
        let index = self.operate("+", vec![index, one()])?;
        let character = self.call_named("substr", vec![value, index, one()])?;
        self.cast(character, &SqlType::CharByte, TypeModifier::NONE)
    }

    fn bind_subscript(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        let index = self.bind(expr)?;
        let converted = self.convert(index, &SqlType::Int4, CastContext::Assignment)?;
        converted.ok_or_else(|| {
            let message = "array subscript must have type integer";
            SqlError::new(SqlState::DATATYPE_MISMATCH, message).at_expression(expr)
        })
    }
}
