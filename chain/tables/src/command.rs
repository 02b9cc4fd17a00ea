//! Commands for shared databases, as transactions of the chain contain them.
//!
//! The length of a transaction bounds all lists.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{Hash, LeafCount, LeafIndex};
use pyralog_types::{ObjectId, SchemaChanges, SqlError};

use crate::error::invalid;
use crate::form::Change;
use crate::private::{EncryptedValue, ReaderKey};
use crate::state::encode;

/// First byte of a command. It names the encoding, the allowlist, and all results and costs.
pub const FORM_VERSION: u8 = 1;

/// Command for a shared database. New variants are appended at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum SharedCommand {
    /// Creates the database, with the sender as its only owner.
    Create {
        /// Rule for changes of the schema.
        schema_changes: SchemaChanges,
        /// Changes of the [initial catalogue](crate::CompiledCatalog::initial), and first rows.
        steps: Vec<Step>,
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
    /// Hash of that catalogue, which gives names to the ids that the sender signs.
    pub catalog_hash: Hash,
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
    /// Takes the next numbers of a sequence.
    Advance {
        /// The sequence.
        sequence: ObjectId,
        /// First of the numbers. If the sequence has another next one, the command conflicts.
        first: i64,
        /// Count of the numbers.
        count: u16,
    },
    /// `setval`.
    SetValue {
        /// The sequence.
        sequence: ObjectId,
        /// Last number, or the next one if `is_called` is unset.
        value: i64,
        /// Whether the number is taken.
        is_called: bool,
    },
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

/// Compiled statement that changes the catalogue.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Definition {
    /// Changes of objects, in ascending order of their keys.
    pub changes: Vec<Change>,
    /// All rows of the tables that the statement fills or rewrites, in ascending order of their keys.
    pub rows: Vec<RowWrite>,
}

impl SharedCommand {
    /// Reports whether an encoded command creates a database.
    pub fn is_create(encoded: &[u8]) -> bool {
        encoded.starts_with(&[FORM_VERSION, 0])
    }

    /// Returns the encoding.
    pub fn encode(&self) -> Vec<u8> {
        encode(&(FORM_VERSION, self))
    }

    /// Decodes a command.
    pub fn decode(encoded: &[u8]) -> Result<Self, SqlError> {
        match encoded {
            [FORM_VERSION, command @ ..] => borsh::from_slice(command).map_err(invalid),
            _ => Err(invalid(format!(
                "the version of the compiled form must be {FORM_VERSION}"
            ))),
        }
    }
}
