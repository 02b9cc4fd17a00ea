//! Schemas of the records of tables.

use pyralog_primitives::codec::BoundError;
use pyralog_records::{Column, Schema};
use pyralog_types::{SqlError, SqlState};

use super::write_set::Origin;
use crate::catalog::{ColumnPosition, Name, RowKey, Table};

/// Returns the schema of the records of a table. `schema_name` is that of its SQL schema.
pub(crate) fn table_schema(
    origin: &Origin,
    schema_name: &Name,
    table: &Table,
) -> Result<Schema, SqlError> {
    let key_position = |position: ColumnPosition| match &table.key {
        RowKey::Hidden => 0,
        RowKey::Columns(key) => {
            let found = key.iter().position(|column| *column == position);
            found.map_or(0, |found| u16::try_from(found + 1).unwrap_or(u16::MAX))
        }
    };
    let columns = (0..).map(ColumnPosition::new).zip(&table.columns);
    let columns = columns.map(|(position, column)| {
        let type_name = column.column_type.to_string();
        Column::new(&column.name, &type_name, key_position(position))
    });
    let name = format!("{schema_name}.{}", table.name);
    let schema = columns
        .collect::<Result<_, BoundError>>()
        .and_then(|columns| {
            Schema::new(
                origin.cluster,
                &origin.database,
                &name,
                table.id.get(),
                table.version,
                columns,
            )
        });
    schema.map_err(|error| SqlError::new(SqlState::PROGRAM_LIMIT, error.to_string()))
}
