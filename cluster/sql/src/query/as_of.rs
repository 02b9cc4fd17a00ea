//! Points in time at which queries read tables.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};

use super::plan::RowVersions;
use crate::catalog::{Catalog, Name, Table};
use crate::expression::Expression;

/// Point in time of `AS OF`.
#[derive(Clone, Debug)]
pub(crate) struct PointInTime {
    pub(super) expression: Arc<Expression>,
    /// Whether it is the height of a chain, not a version or time of the database.
    pub(super) is_height: bool,
}

impl PointInTime {
    /// Returns the versions of a table that a scan reads.
    pub(super) fn versions(
        self,
        table: &Table,
        catalog: &Catalog,
    ) -> Result<RowVersions, SqlError> {
        let name = &table.name;
        if table.id.is_temporary() {
            return Err(no_temporary_history(name));
        }
        let (message, hint) = match (
            table.id.is_external() || catalog.is_shared(),
            self.is_height,
        ) {
            (true, true) | (false, false) => return Ok(RowVersions::AsOf(self.expression)),
            (true, false) => (
                format!("AS OF VERSION and AS OF TIMESTAMP are not supported for table \"{name}\""),
                "Use AS OF HEIGHT with the height of a block.",
            ),
            (false, true) => (
                format!("AS OF HEIGHT is not supported for table \"{name}\""),
                "Use AS OF VERSION or AS OF TIMESTAMP. Only external and shared tables have heights.",
            ),
        };
        Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint))
    }
}

/// Returns the error for earlier versions of a temporary table.
pub(super) fn no_temporary_history(table: &Name) -> SqlError {
    let message = format!("temporary table \"{table}\" has no history");
    SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
}
