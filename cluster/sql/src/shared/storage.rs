//! Rows of a shared database, as statements read them.

use std::ops::ControlFlow;

use pyralog_primitives::state::VisitRow;
use pyralog_records::{ColumnValues, push_value};
use pyralog_tables::{DatabaseReader, ReaderSecret, RowState, table_of};
use pyralog_types::decode_cell;
use pyralog_types::storage::{KeyRange, Storage, StorageError, StoredRow};

use crate::catalog::{Catalog, ColumnPosition};

/// Rows and index entries of a database, for statements.
#[derive(Clone, Copy)]
pub struct SharedStorage<'a> {
    reader: &'a dyn DatabaseReader,
    secret: Option<(&'a ReaderSecret, &'a Catalog)>,
}

impl<'a> SharedStorage<'a> {
    /// Creates a storage in which all private columns are NULL.
    pub fn new(reader: &'a dyn DatabaseReader) -> Self {
        Self {
            reader,
            secret: None,
        }
    }

    /// Shows the private values that were encrypted to a key.
    #[must_use]
    pub fn with_secret(self, secret: Option<&'a ReaderSecret>, catalog: &'a Catalog) -> Self {
        Self {
            secret: secret.map(|secret| (secret, catalog)),
            ..self
        }
    }

    /// Decodes a row, with the private values that the reader can decrypt.
    pub fn decode_row(&self, key: &[u8], value: &[u8]) -> Result<RowState, StorageError> {
        let mut row = RowState::decode(value)?;
        if let Some((secret, catalog)) = self.secret.filter(|_| !row.private.is_empty()) {
            row.values = reveal(secret, key, &row, catalog);
        }
        Ok(row)
    }

    fn visit_row<T>(
        &self,
        key: &[u8],
        value: &[u8],
        visit: impl FnOnce(StoredRow<'_>) -> T,
    ) -> Result<T, StorageError> {
        let row = self.decode_row(key, value)?;
        Ok(visit(StoredRow {
            version: Some(row.version),
            signer: Some(row.signer),
            columns: &row.values,
        }))
    }
}

impl Storage for SharedStorage<'_> {
    fn get_row(
        &self,
        key: &[u8],
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        // The state has definitions and schemas in a form of its own.
        if table_of(key).is_none() {
            return Ok(());
        }
        match self.reader.get(key)? {
            Some(value) => self.visit_row(key, &value, visit),
            None => Ok(()),
        }
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let mut result = Ok(());
        self.reader.scan(range, &mut |key, value| {
            self.visit_row(key, value, |row| visit(key, row))
                .unwrap_or_else(|error| {
                    result = Err(error);
                    ControlFlow::Break(())
                })
        })?;
        result
    }

    fn scan_entries(&self, range: &KeyRange, visit: VisitRow<'_>) -> Result<(), StorageError> {
        self.reader.scan(range, visit)
    }

    fn get_entry(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), StorageError> {
        if let Some(row) = self.reader.get(key)? {
            visit(&row);
        }
        Ok(())
    }
}

/// Returns the values of a row, with the private ones that open and have the type of their column.
fn reveal(secret: &ReaderSecret, key: &[u8], row: &RowState, catalog: &Catalog) -> Vec<u8> {
    let table = table_of(key).and_then(|table| catalog.table(table));
    let open = |column: u16| {
        let (_, value) = row
            .private
            .iter()
            .find(|(position, _)| *position == column)?;
        let column_type = &table?.column(ColumnPosition::new(column))?.column_type;
        let cell = secret.open(key, column, value)?.cell;
        decode_cell(column_type, &cell).is_ok().then_some(cell)
    };
    let mut values = Vec::new();
    for (cell, column) in ColumnValues::new(&row.values)
        .map_while(Result::ok)
        .zip(0..)
    {
        push_value(open(column).as_deref().or(cell), &mut values);
    }
    values
}
