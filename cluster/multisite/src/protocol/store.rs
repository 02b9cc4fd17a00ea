//! Interface between the protocol and a database.

use std::collections::BTreeMap;
use std::sync::Arc;

use borsh::{BorshDeserialize, BorshSerialize};

use super::clock::{SiteId, Stamp, Time, VersionVector};
use super::row::{Digest, Row, RowId, Values};
use super::table::{DefinitionHash, Key, Tables};
use crate::MultisiteError;

/// Position in the record log of the local database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(crate) struct Version(pub(crate) i64);

/// Replication state of a site.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Site {
    pub(crate) id: SiteId,
    pub(super) created_at: Time,
    /// Hybrid logical clock: the greatest timestamp that the site has issued or merged.
    pub(super) clock: Time,
    /// Progress by origin. The site has each row whose last change at an origin is not above its entry.
    pub(super) vector: VersionVector,
    /// First record that is not captured.
    pub(crate) cursor: Version,
    /// Definitions under which the last import began.
    pub(crate) definitions: DefinitionHash,
    /// Last row that an unfinished import has read. Until it ends, the site exchanges no rows.
    pub(super) import: Option<Key>,
    /// Last row that an unfinished sweep for erased rows has checked.
    pub(super) sweep: Option<RowId>,
    /// Set if rows may have been erased since the last sweep began.
    pub(super) needs_sweep: bool,
}

impl Site {
    /// Creates a site that captures the records from `cursor` on.
    pub(crate) fn new(id: SiteId, now: Time, cursor: Version) -> Self {
        Self {
            id,
            created_at: now,
            clock: now,
            vector: VersionVector::default(),
            cursor,
            definitions: DefinitionHash::default(),
            import: None,
            sweep: None,
            needs_sweep: false,
        }
    }

    /// Reports whether the tables may have rows or values that the replicated state lacks.
    pub(crate) fn is_importing(&self) -> bool {
        self.import.is_some() || self.definitions == DefinitionHash::default()
    }

    /// Reports whether the replicated state may have rows that were erased from the tables.
    pub(crate) fn is_sweeping(&self) -> bool {
        self.needs_sweep || self.sweep.is_some()
    }
}

/// State at the start of a transaction.
pub(crate) struct TransactionStart {
    pub(crate) site: Site,
    pub(crate) tables: Arc<Tables>,
    /// Clock of the database.
    pub(crate) now: Time,
}

/// Records of the replicated tables, in commit order.
pub(crate) struct Page {
    pub(crate) records: Vec<Record>,
    /// Start of the next page.
    pub(crate) next: Version,
    /// Set if no committed record follows.
    pub(crate) is_last: bool,
}

/// Entry of the record log.
#[derive(Clone, Debug)]
pub(crate) struct Record {
    pub(crate) index: Version,
    /// `None` if the record was erased. It may belong to any table.
    pub(crate) change: Option<Change>,
}

/// Committed change of a row.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) operation: Operation,
    pub(crate) key: Key,
    /// Values after the change, without the columns that were added since.
    pub(crate) values: Values,
    /// Time of the commit.
    pub(crate) time: Time,
}

/// Kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Operation {
    Insert,
    Update,
    Delete,
}

/// Statement that a merge runs on a replicated table.
#[derive(Clone, Debug)]
pub(crate) struct Write {
    pub(crate) operation: Operation,
    pub(crate) key: Key,
    /// Values of the row; a column without one is NULL.
    pub(crate) values: Values,
}

/// Change of the replicated state of a row.
#[derive(Clone, Debug, Default)]
pub(crate) struct RowUpdate {
    pub(crate) before: Row,
    pub(crate) after: Row,
}

/// Node of the Merkle tree: number and sum of the digests of all rows whose id has a prefix.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Summary {
    pub(crate) rows: u64,
    pub(crate) sum: i128,
}

/// Replicated state of a site, for reading. Each call may see a later state than the one before.
pub(crate) trait SiteReader {
    async fn site(&mut self) -> Result<Site, MultisiteError>;

    /// Returns the first rows whose entry for an origin is in `(after, through]`, ordered by it.
    async fn changed_rows(
        &mut self,
        after: Stamp,
        through: Time,
        limit: usize,
    ) -> Result<Vec<(Time, RowId)>, MultisiteError>;

    /// Returns the rows that have a state. Fails with [`MultisiteError::BatchTooLarge`] if there are several,
    /// and they need too much memory.
    async fn rows(&mut self, ids: &[RowId]) -> Result<BTreeMap<RowId, Row>, MultisiteError>;

    /// Returns the children of a node of the Merkle tree that have rows, by the next byte of their prefix.
    async fn children(&mut self, prefix: &[u8]) -> Result<BTreeMap<u8, Summary>, MultisiteError>;

    /// Returns the first digests under a node.
    async fn digests(
        &mut self,
        prefix: &[u8],
        limit: usize,
    ) -> Result<BTreeMap<RowId, Digest>, MultisiteError>;
}

/// Local database. Its transactions are `READ COMMITTED`. After an error, the caller rolls back.
pub(crate) trait Store: SiteReader {
    /// Begins a transaction that excludes those of other agents of the site.
    async fn begin(&mut self) -> Result<TransactionStart, MultisiteError>;

    /// Reads committed records. Fails with [`MultisiteError::Conflict`] if the definitions have changed.
    async fn records(&mut self, from: Version) -> Result<Page, MultisiteError>;

    /// Returns the first rows of a table after a key, at a version. A key without values precedes all.
    async fn scan(
        &mut self,
        after: &Key,
        version: Version,
        limit: usize,
    ) -> Result<Vec<(Key, Values)>, MultisiteError>;

    /// Returns the first ids of rows with a state after an id.
    async fn ids(
        &mut self,
        after: Option<RowId>,
        limit: usize,
    ) -> Result<Vec<RowId>, MultisiteError>;

    /// Returns the keys that have no row in their table at a version.
    async fn missing(&mut self, keys: &[Key], version: Version)
    -> Result<Vec<Key>, MultisiteError>;

    /// Locks the rows that exist.
    async fn lock(&mut self, keys: &[Key]) -> Result<(), MultisiteError>;

    /// Changes rows, and locks their keys. Fails with [`MultisiteError::Conflict`] if a row to insert exists,
    /// or another one does not.
    async fn write(&mut self, writes: &[Write]) -> Result<(), MultisiteError>;

    /// Saves the replicated state, and commits.
    async fn commit(
        &mut self,
        site: &Site,
        rows: &BTreeMap<RowId, RowUpdate>,
    ) -> Result<(), MultisiteError>;

    async fn rollback(&mut self) -> Result<(), MultisiteError>;
}
