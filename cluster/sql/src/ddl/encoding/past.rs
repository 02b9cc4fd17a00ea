//! Definitions of tables at earlier versions.

use std::ops::ControlFlow;

use pyralog_primitives::LeafCount;
use pyralog_records::{ColumnValues, Operation};
use pyralog_tables::CompiledCatalog;
use pyralog_tables::form::Object;
use pyralog_types::storage::{Direction, History, KeyRange};
use pyralog_types::{ColumnType, Datum, SqlError, decode_cell};

use super::{StoredDefinition, StoredTable, corrupt, load_type, to_positions};
use crate::catalog::{Catalog, ColumnPosition, ObjectId};
use crate::ddl::rows::{RowId, RowKind};

/// Columns and key that a table had.
#[derive(Clone, Debug)]
pub(crate) struct PastTable {
    /// Version of the definition, as in [`Table::version`](crate::catalog::Table::version).
    pub(crate) version: u32,
    pub(crate) columns: Vec<PastColumn>,
    /// Columns of the keys of the rows; `None` if the keys were hidden.
    pub(crate) key: Option<Vec<ColumnPosition>>,
}

/// Column that a table had.
#[derive(Clone, Debug)]
pub(crate) struct PastColumn {
    /// Type; `None` if it was an enum type that no longer exists.
    pub(crate) column_type: Option<ColumnType>,
    /// Value in rows that were older than the column.
    pub(crate) missing: Datum,
}

fn key(table: ObjectId) -> Vec<u8> {
    RowId::new(RowKind::Relation, table).key()
}

fn range(table: ObjectId) -> KeyRange {
    let start = key(table);
    KeyRange {
        end: [start.as_slice(), &[0]].concat(),
        start,
        direction: Direction::Forward,
    }
}

impl PastTable {
    /// Returns a table at a version; `None` if it did not exist.
    pub(crate) fn at(
        history: &dyn History,
        table: ObjectId,
        version: LeafCount,
        catalog: &Catalog,
    ) -> Result<Option<Self>, SqlError> {
        let mut found = None;
        history.get_row_at(&key(table), version, &mut |row| {
            found = Some(Self::read(row.columns, catalog));
        })?;
        found.transpose()
    }

    /// Returns a table of an earlier shared catalogue, with the current enum types; `None` if it did not exist.
    pub(crate) fn of_shared(
        table: ObjectId,
        then: &CompiledCatalog,
        current: &CompiledCatalog,
    ) -> Option<Result<Self, SqlError>> {
        then.object(table)?;
        let columns = then.columns(table).map(|(_, object)| match object {
            Object::Column(column) if current.column_type(column.value_type).is_ok() => {
                Ok(PastColumn {
                    column_type: current.column_type(column.value_type).ok(),
                    missing: then.decode_cell(column.value_type, column.missing.as_deref())?,
                })
            }
            _ => Ok(PastColumn {
                column_type: None,
                missing: Datum::Null,
            }),
        });
        let key = Some(then.key_columns(table))
            .filter(|key| !key.is_empty())
            .map(to_positions);
        Some(columns.collect::<Result<_, _>>().map(|columns| Self {
            version: 1,
            columns,
            key,
        }))
    }

    /// Passes all retained definitions of a table to `visit`, the oldest one first.
    pub(crate) fn for_each(
        history: &dyn History,
        table: ObjectId,
        catalog: &Catalog,
        visit: &mut dyn FnMut(Self) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        let mut result = Ok(());
        history.scan_versions(&range(table), None, &mut |_, version| {
            if version.operation != Operation::Delete {
                result = Self::read(version.row.columns, catalog).and_then(&mut *visit);
            }
            match result {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        })?;
        result
    }

    /// Returns the oldest retained version with a table; `None` if it is not committed yet.
    pub(crate) fn creation(
        history: &dyn History,
        table: ObjectId,
    ) -> Result<Option<LeafCount>, SqlError> {
        let mut created = None;
        history.scan_versions(&range(table), None, &mut |_, version| {
            created = Some(version.version_after);
            ControlFlow::Break(())
        })?;
        Ok(created)
    }

    fn read(columns: &[u8], catalog: &Catalog) -> Result<Self, SqlError> {
        let definition = ColumnValues::new(columns).nth(3).and_then(Result::ok);
        let definition = definition.flatten().ok_or_else(corrupt)?;
        match borsh::from_slice(definition).map_err(|_| corrupt())? {
            StoredDefinition::Table(stored) => Self::load(stored, catalog),
            _ => Err(corrupt()),
        }
    }

    fn load(stored: StoredTable, catalog: &Catalog) -> Result<Self, SqlError> {
        let columns = stored.columns.into_iter().map(|column| {
            let column_type = load_type(&column.column_type, catalog).ok();
            let missing = match (&column_type, &column.missing) {
                (Some(column_type), Some(cell)) => {
                    decode_cell(column_type, cell).map_err(|_| corrupt())?
                }
                _ => Datum::Null,
            };
            Ok(PastColumn {
                column_type,
                missing,
            })
        });
        Ok(Self {
            version: stored.version,
            columns: columns.collect::<Result<_, SqlError>>()?,
            key: stored.key.as_deref().map(to_positions),
        })
    }
}
