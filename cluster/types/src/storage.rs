//! Rows of tables as the engine reads them.

use std::fmt;
use std::ops::{ControlFlow, RangeInclusive};

use pyralog_primitives::{Address, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{Operation, TransactionNumber};

use crate::error::SqlState;
use crate::sql_error::SqlError;

/// Version of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredRow<'a> {
    /// Record that wrote it; `None` for a row that only this transaction sees.
    pub version: Option<LeafIndex>,
    /// Account that signed this version, in a shared database.
    pub signer: Option<Address>,
    /// Values of the columns in the order of the table, as in
    /// [`NewRow::values`](crate::command::NewRow::values). Columns that are newer than the row are
    /// missing.
    pub columns: &'a [u8],
}

/// Keys from `start` up to `end`, exclusive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyRange {
    /// First key.
    pub start: Vec<u8>,
    /// Key after the last one.
    pub end: Vec<u8>,
    /// Order in which to read.
    pub direction: Direction,
}

impl KeyRange {
    /// Returns the range with one key.
    pub fn single(key: &[u8]) -> Self {
        Self {
            start: key.to_vec(),
            end: [key, &[0]].concat(),
            direction: Direction::Forward,
        }
    }

    /// Returns the key if this is a point range.
    pub fn single_key(&self) -> Option<&[u8]> {
        (self.end.strip_suffix(&[0]) == Some(&self.start)).then_some(&self.start)
    }
}

/// Order in which to read keys.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Direction {
    /// Ascending.
    #[default]
    Forward,
    /// Descending.
    Backward,
}

/// Failure of a read. The statement ends with `io_error`.
#[derive(Debug)]
pub struct StorageError(Box<dyn std::error::Error + Send + Sync>);

/// Consistent view of the rows and index entries of a database.
///
/// The engine may read again within a visit. It stops a scan and resumes it behind the last key,
/// so a scan need not stay open between calls.
pub trait Storage {
    /// Passes the row with a key to `visit`, if there is one.
    fn get_row(&self, key: &[u8], visit: &mut dyn FnMut(StoredRow<'_>))
    -> Result<(), StorageError>;

    /// Passes rows with their keys to `visit` in the order of the keys, until it breaks.
    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError>;

    /// Like [`Self::scan_rows`], but does not fill the block cache.
    fn scan_rows_bulk(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        self.scan_rows(range, visit)
    }

    /// Passes the keys of index entries, and of the rows that they lead to, to `visit` until it
    /// breaks.
    #[expect(clippy::type_complexity, reason = "this is the whole type")]
    fn scan_entries(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError>;

    /// Passes the key of the row that an index entry leads to, to `visit`, if the entry exists.
    fn get_entry(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), StorageError> {
        self.scan_entries(&KeyRange::single(key), &mut |_, row| {
            visit(row);
            ControlFlow::Break(())
        })
    }

    /// Returns the committed versions of the rows; `None` if the storage does not keep them.
    fn history(&self) -> Option<&dyn History> {
        None
    }
}

/// Committed versions of the rows of a database.
///
/// A version of the database is the number of changes so far. Index entries have no history.
pub trait History {
    /// Returns the versions that can be read.
    fn retained_versions(&self) -> RetainedVersions;

    /// Returns the heights of the chain at which external tables can be read; `None` if there are no
    /// such tables. Their rows have heights as versions.
    fn retained_heights(&self) -> Option<RangeInclusive<u64>> {
        None
    }

    /// Returns the latest version up to a retained one that contains no transaction in part.
    fn complete_version(&self, version: LeafCount) -> Result<LeafCount, StorageError>;

    /// Returns the version after the last transaction that had committed at a time; `None` if it is
    /// no longer retained.
    fn version_at(&self, time: TimestampMs) -> Result<Option<LeafCount>, StorageError>;

    /// Passes the keys of the rows that have changed from a version on to `visit`. Returns `false` if not
    /// all are known.
    fn visit_changes(
        &self,
        _since: LeafCount,
        _visit: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, StorageError> {
        Ok(false)
    }

    /// Passes the row that a key had at a version to `visit`, if there was one.
    fn get_row_at(
        &self,
        key: &[u8],
        version: LeafCount,
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError>;

    /// Passes keys to `visit` in their order, each with the row that it had at a version, until it
    /// breaks.
    #[expect(clippy::type_complexity, reason = "this is the whole type")]
    fn scan_rows_at(
        &self,
        range: &KeyRange,
        version: LeafCount,
        visit: &mut dyn FnMut(&[u8], Option<StoredRow<'_>>) -> ControlFlow<()>,
    ) -> Result<(), StorageError>;

    /// Passes all retained versions of rows to `visit`, in the order of the keys and then from the
    /// oldest to the latest one, until it breaks. Those of the first key up to the record `after`
    /// are left out. The direction of the range does not count.
    fn scan_versions(
        &self,
        range: &KeyRange,
        after: Option<LeafIndex>,
        visit: &mut dyn FnMut(&[u8], RowVersion<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError>;
}

/// Versions of a database that can be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RetainedVersions {
    /// Oldest version.
    pub oldest: LeafCount,
    /// Latest version.
    pub latest: LeafCount,
    /// Time of the last transaction.
    pub latest_time: TimestampMs,
}

/// Version of a row with its change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowVersion<'a> {
    /// Row. A deleted one has the values of its key, and NULL elsewhere.
    pub row: StoredRow<'a>,
    /// Kind of the change.
    pub operation: Operation,
    /// Version of the database after the transaction, or the oldest retained one if that is later.
    pub version_after: LeafCount,
    /// Time of the transaction.
    pub time: TimestampMs,
    /// Transaction.
    pub transaction: TransactionNumber,
    /// Version of the table definition with which the row was written.
    pub table_version: u32,
}

impl StorageError {
    /// Wraps the error of a store.
    pub fn new(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        Self(error.into())
    }
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for StorageError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.0.source()
    }
}

impl From<StorageError> for SqlError {
    fn from(error: StorageError) -> Self {
        Self::new(SqlState::IO_ERROR, format!("could not read a row: {error}"))
    }
}

/// Storage without rows.
#[derive(Clone, Copy, Debug, Default)]
pub struct EmptyStorage;

impl Storage for EmptyStorage {
    fn get_row(&self, _: &[u8], _: &mut dyn FnMut(StoredRow<'_>)) -> Result<(), StorageError> {
        Ok(())
    }

    fn scan_rows(
        &self,
        _: &KeyRange,
        _: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        Ok(())
    }

    fn scan_entries(
        &self,
        _: &KeyRange,
        _: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        Ok(())
    }
}
