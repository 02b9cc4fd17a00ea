//! Layout of a shared database in the state of the chain.
//!
//! ```text
//! (empty)                 → Metadata
//! table ‖ 0 ‖ key         → RowState
//! table ‖ index ‖ columns → key of the row
//! ```
//!
//! The tables 1, 8, 9 and 10 have other values: schemas, versions of tables, votes, and keys of readers.

use std::ops::ControlFlow;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::state::VisitRow;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Height, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{Schema, SchemaHash};
use pyralog_types::SqlError;
use pyralog_types::command::TableId;
use pyralog_types::storage::{KeyRange, Storage, StorageError, StoredRow};

use super::command::SchemaChanges;
use super::private::{EncryptedValue, ReaderSecret};
use crate::catalog::{Catalog, ObjectId};
use crate::ddl::{load_catalog, schema_key};

/// Table with the version of the database after the last change of each table.
pub(super) const TABLE_VERSIONS: u32 = 8;
/// Table with the latest vote of each owner.
pub(super) const VOTES: u32 = 9;
/// Table with the key of each account for private columns.
pub(super) const READER_KEYS: u32 = 10;

/// Keys and values of one database.
pub trait DatabaseReader {
    /// Returns the value of a key.
    fn get(&self, key: &[u8]) -> Result<Option<StateValue>, StorageError>;

    /// Passes keys and values to `visit` in the order of the range, until it breaks.
    fn scan(&self, range: &KeyRange, visit: VisitRow<'_>) -> Result<(), StorageError>;
}

/// Metadata of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Metadata {
    /// Rule for changes of the schema.
    pub schema_changes: SchemaChanges,
    /// Number of successful commands. The version of a row is this number before its command.
    pub version: LeafCount,
    /// Version after the last change of the catalogue.
    pub catalog_version: LeafCount,
    /// Length of all definitions.
    pub catalog_bytes: u32,
    /// Height of the last successful command.
    pub height: Height,
}

impl Metadata {
    /// Reads the metadata; `None` if the database does not exist.
    pub fn read(reader: &dyn DatabaseReader) -> Result<Option<Self>, StorageError> {
        read(reader, &[])
    }

    /// Decodes the value of the empty key.
    pub fn decode(value: &[u8]) -> Result<Self, StorageError> {
        borsh::from_slice(value).map_err(StorageError::new)
    }
}

/// Row in the state.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct RowState {
    /// Version of the database before the command that wrote the row.
    pub version: LeafIndex,
    /// Sender of this command.
    pub signer: Address,
    /// Height of its block.
    pub height: Height,
    /// Time of its block.
    pub time: TimestampMs,
    /// Names and types of the columns.
    pub schema: SchemaHash,
    /// Encoded values, with NULL in private columns.
    pub values: Vec<u8>,
    /// Private columns that are not NULL, by ascending position.
    pub private: Vec<(u16, EncryptedValue)>,
}

impl RowState {
    /// Decodes a value of the state.
    pub fn decode(value: &[u8]) -> Result<Self, StorageError> {
        borsh::from_slice(value).map_err(StorageError::new)
    }
}

pub(super) fn encode(value: &impl BorshSerialize) -> Vec<u8> {
    borsh::to_vec(value).expect("writing to memory cannot fail")
}

/// Reads and decodes a value.
pub(super) fn read<T: BorshDeserialize>(
    reader: &dyn DatabaseReader,
    key: &[u8],
) -> Result<Option<T>, StorageError> {
    let value = reader.get(key)?.map(|value| borsh::from_slice(&value));
    value.transpose().map_err(StorageError::new)
}

/// Returns the key of an item in one of the tables without [`RowState`].
pub(super) fn system_key(table: u32, item: &[u8]) -> Vec<u8> {
    [&table.to_be_bytes(), &[0; 4], item].concat()
}

/// Returns the id of the user table of a row; `None` for any other key.
pub fn table_of(key: &[u8]) -> Option<ObjectId> {
    let (table, rest) = key.split_first_chunk()?;
    let table = ObjectId::new(u32::from_be_bytes(*table));
    let is_user_table = table >= ObjectId::FIRST_USER && !table.is_temporary();
    (is_user_table && rest.starts_with(&[0; 4])).then_some(table)
}

/// Reads the schema of a row.
pub fn read_schema(reader: &dyn DatabaseReader, row: &RowState) -> Result<Schema, StorageError> {
    let schema = read(reader, &schema_key(row.schema.get()))?;
    schema.ok_or_else(|| StorageError::new("the schema of a row is missing"))
}

/// Reads the catalogue.
pub fn load_shared_catalog(
    reader: &dyn DatabaseReader,
    metadata: &Metadata,
) -> Result<Catalog, SqlError> {
    let mut catalog = load_catalog(&SharedStorage::new(reader), metadata.catalog_version)?;
    catalog.is_shared = true;
    Ok(catalog)
}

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
            row.values = secret.reveal(key, &row, catalog);
        }
        Ok(row)
    }

    fn visit_row<T>(
        &self,
        key: &[u8],
        value: &[u8],
        visit: impl FnOnce(StoredRow<'_>) -> T,
    ) -> Result<T, StorageError> {
        // Definitions only test whether a schema exists.
        if key.starts_with(&TableId::SCHEMAS.get().to_be_bytes()) {
            return Ok(visit(StoredRow {
                version: None,
                signer: None,
                columns: &[],
            }));
        }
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
