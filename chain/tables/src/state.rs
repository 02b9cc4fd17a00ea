//! Layout of a shared database in the state of the chain.
//!
//! ```text
//! (empty)                 → Metadata
//! table ‖ 0 ‖ key         → RowState
//! table ‖ index ‖ columns → key of the row
//! ```
//!
//! The tables below 16,384 have other values.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::state::VisitRow;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Height, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{Schema, SchemaHash};
use pyralog_types::storage::{Direction, KeyRange, StorageError};
use pyralog_types::{ObjectId, SchemaChanges, prefix_end};

use crate::private::{EncryptedValue, ReaderKey};

/// Table with the schemas of rows.
const SCHEMAS: u32 = 1;
/// Table with the objects of the catalogue.
pub(crate) const DEFINITIONS: u32 = 3;
/// Table with the counter of each sequence.
pub(crate) const COUNTERS: u32 = 4;
/// Table with the state of each table.
const TABLE_STATES: u32 = 8;
/// Table with the latest vote of each owner.
pub(crate) const VOTES: u32 = 9;
/// Table with the key of each account for private columns.
pub(crate) const READER_KEYS: u32 = 10;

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
    /// Compute for loading the catalogue.
    pub catalog_cost: u32,
    /// Lowest id that no object has ever had.
    pub next_id: ObjectId,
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
        decode(value)
    }
}

/// State of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct TableState {
    /// Version of the database after the last change of its rows or schema.
    pub version: LeafCount,
    /// Names and types of its columns.
    pub schema: SchemaHash,
    /// Height of the block that gave it this schema.
    pub schema_height: Height,
}

impl TableState {
    /// Returns the key of the state of a table.
    pub fn key(table: ObjectId) -> Vec<u8> {
        system_key(TABLE_STATES, &table.get().to_be_bytes())
    }

    /// Reads the state of a table; `None` if it does not exist.
    pub fn read(
        reader: &dyn DatabaseReader,
        table: ObjectId,
    ) -> Result<Option<Self>, StorageError> {
        read(reader, &Self::key(table))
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
        decode(value)
    }
}

pub(crate) fn encode(value: &impl BorshSerialize) -> Vec<u8> {
    borsh::to_vec(value).expect("writing to memory cannot fail")
}

pub(crate) fn decode<T: BorshDeserialize>(value: &[u8]) -> Result<T, StorageError> {
    borsh::from_slice(value).map_err(StorageError::new)
}

/// Reads and decodes a value.
pub(crate) fn read<T: BorshDeserialize>(
    reader: &dyn DatabaseReader,
    key: &[u8],
) -> Result<Option<T>, StorageError> {
    reader.get(key)?.map(|value| decode(&value)).transpose()
}

/// Returns the key of an item in one of the tables without [`RowState`].
pub(crate) fn system_key(table: u32, item: &[u8]) -> Vec<u8> {
    [&table.to_be_bytes(), &[0; 4], item].concat()
}

/// Returns the id of the user table of a row; `None` for any other key.
pub fn table_of(key: &[u8]) -> Option<ObjectId> {
    let (table, rest) = key.split_first_chunk()?;
    let table = ObjectId::new(u32::from_be_bytes(*table));
    let is_user_table = table >= ObjectId::FIRST_USER && !table.is_temporary();
    (is_user_table && rest.starts_with(&[0; 4])).then_some(table)
}

/// Returns the range of the keys with a prefix that begins with the id of a table.
pub(crate) fn prefix_range(prefix: &[u8]) -> KeyRange {
    KeyRange {
        start: prefix.to_vec(),
        end: prefix_end(prefix).expect("the id of a table is below 2³¹"),
        direction: Direction::Forward,
    }
}

pub(crate) fn schema_key(hash: SchemaHash) -> Vec<u8> {
    system_key(SCHEMAS, hash.get().as_bytes())
}

/// Reads the schema of a row or table.
pub fn read_schema(reader: &dyn DatabaseReader, hash: SchemaHash) -> Result<Schema, StorageError> {
    read(reader, &schema_key(hash))?
        .ok_or_else(|| StorageError::new("the schema of a row is missing"))
}

/// Reads the key to which private values for an account are encrypted.
pub fn read_reader_key(
    reader: &dyn DatabaseReader,
    account: Address,
) -> Result<Option<ReaderKey>, StorageError> {
    read(reader, &system_key(READER_KEYS, account.as_bytes()))
}
