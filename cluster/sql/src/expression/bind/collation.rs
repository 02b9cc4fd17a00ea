//! `COLLATE`.
//!
//! All collations are the locale `C`, so they change no result. An explicit one passes from operands to results
//! that are text, and must not meet another one.

use pyralog_parser::ast::Expr;
use pyralog_types::{Name, ObjectName, SqlError, SqlState};

use super::ExpressionBinder;
use crate::expression::TypedExpression;
use crate::sql_type::SqlType;

/// Explicit collation of the operands of each expression that is being bound, from the outermost one.
#[derive(Debug, Default)]
pub(super) struct Collations(Vec<Option<Name>>);

/// Checks that a collation exists.
pub(crate) fn check_collation(name: &ObjectName) -> Result<(), SqlError> {
    let is_system = matches!(name.schema.as_deref(), None | Some("pg_catalog"));
    if is_system && matches!(&*name.name, "C" | "POSIX" | "default" | "ucs_basic") {
        return Ok(());
    }
    let message = format!("collation \"{name}\" for encoding \"UTF8\" does not exist");
    Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
}

fn is_collatable(sql_type: &SqlType) -> bool {
    match sql_type {
        SqlType::Array(element) => is_collatable(element),
        SqlType::Text
        | SqlType::Varchar
        | SqlType::Char
        | SqlType::Name
        | SqlType::PgNodeTree
        | SqlType::Unknown => true,
        _ => false,
    }
}

impl ExpressionBinder<'_> {
    pub(super) fn bind_collation(
        &mut self,
        value: &Expr,
        collation: &ObjectName,
    ) -> Result<TypedExpression, SqlError> {
        let value = self.bind(value)?;
        if !is_collatable(&value.sql_type) {
            let message = format!("collations are not supported by type {}", value.sql_type);
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        check_collation(collation)?;
        if let Some(current) = self.collected.collations.0.last_mut() {
            *current = Some(collation.name.clone());
        }
        Ok(value)
    }

    /// Binds an operand, and passes its explicit collation to the enclosing expression.
    pub(super) fn derive_collation(
        &mut self,
        bind: impl FnOnce(&mut Self) -> Result<TypedExpression, SqlError>,
    ) -> Result<TypedExpression, SqlError> {
        self.collected.collations.0.push(None);
        let bound = bind(self);
        let collation = self.collected.collations.0.pop().flatten();
        let bound = bound?;
        if let Some(collation) = collation
            && is_collatable(&bound.sql_type)
            && let Some(enclosing) = self.collected.collations.0.last_mut()
            && let Some(other) = enclosing.replace(collation.clone())
            && other != collation
        {
            let message = format!(
                "collation mismatch between explicit collations \"{other}\" and \"{collation}\""
            );
            return Err(SqlError::new(SqlState::COLLATION, message));
        }
        Ok(bound)
    }

    /// Binds a part whose collation does not affect the enclosing expression, such as a field of a row.
    pub(super) fn bind_independent(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        self.collected.collations.0.push(None);
        let bound = self.bind(expr);
        self.collected.collations.0.pop();
        bound
    }
}
