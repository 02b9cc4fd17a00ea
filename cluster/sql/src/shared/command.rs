//! Commands for shared databases, as transactions of the chain contain them.
//!
//! The length of a transaction bounds all lists.

use borsh::{BorshDeserialize, BorshSerialize};
pub use pyralog_parser::ast::SchemaChanges;
use pyralog_primitives::{LeafCount, LeafIndex};

use super::private::{EncryptedValue, ReaderKey};

/// Command for a shared database. New variants are appended at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum SharedCommand {
    /// Creates the database, with the sender as its only owner.
    Create {
        /// Rule for changes of the schema.
        schema_changes: SchemaChanges,
        /// First definitions.
        definitions: Vec<Definition>,
    },
    /// Commits an SQL transaction.
    Commit(Commit),
    /// Sets the key to which others encrypt private columns for the sender.
    PublishKey(ReaderKey),
}

/// Changes of an SQL transaction, with the conditions under which it may commit.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Commit {
    /// Version of the catalogue for which the changes were made.
    pub catalog_version: LeafCount,
    /// Reads that must still hold, besides those of the changed rows.
    pub reads: Vec<Read>,
    /// Changes in order.
    pub steps: Vec<Step>,
}

/// Read that must still hold when a transaction commits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub enum Read {
    /// The row has this version, or does not exist.
    Row {
        /// Key of the row.
        key: Vec<u8>,
        /// Its version.
        version: Option<LeafIndex>,
    },
    /// No row of a table has changed since a version of the database.
    Table {
        /// Id of the table.
        table: u32,
        /// Version of the database.
        version: LeafCount,
    },
}

/// Part of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Step {
    /// Changes of rows, in ascending order of their keys. All constraints hold after them.
    Rows(Vec<RowWrite>),
    /// Statement that changes the catalogue.
    Definition(Definition),
}

/// Change of a row.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct RowWrite {
    /// Key of the row.
    pub key: Vec<u8>,
    /// Version before the transaction; `None` if there was no row.
    pub expected_version: Option<LeafIndex>,
    /// Encoded values of all columns, with NULL in private ones; `None` deletes the row.
    pub values: Option<Vec<u8>>,
    /// Private columns that change, by position; `None` is NULL. The others keep their values.
    pub private: Vec<(u16, Option<EncryptedValue>)>,
}

/// Statement that changes the catalogue, with the settings that its meaning depends on.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Definition {
    /// Text of the statement.
    pub text: String,
    /// Id of the current role.
    pub role: u32,
    /// Schemas in which names are looked up.
    pub search_path: Vec<String>,
    /// Name of the time zone.
    pub time_zone: String,
}

impl SharedCommand {
    /// Reports whether an encoded command creates a database.
    pub fn is_create(encoded: &[u8]) -> bool {
        encoded.first() == Some(&0)
    }

    /// Returns the encoding.
    pub fn encode(&self) -> Vec<u8> {
        super::state::encode(self)
    }
}
