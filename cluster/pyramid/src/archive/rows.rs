//! Rows of the archive in the database: stubs, and the list of files.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_archive::{ArchiveFile, ArchivedVersion};
use pyralog_kv::{
    Family, KeyBounds, ReadError, Reader, RowError, RowKey, RowValue, Rows, ScanKind,
};
use pyralog_primitives::LeafIndex;

use crate::header::PartitionId;
use crate::rows::{ARCHIVED, HEAD_BYTES, RowHead, StoredRow};
use crate::snapshot::encode;

/// Start of the keys of files. They come after the other row of their family.
const FILE_PREFIX: &[u8] = b"upload";

/// Files of the archive.
pub(crate) enum Files {}

impl Rows for Files {
    const FAMILY: Family = Family::META;
    type Key<'a> = FileKey;
    type Value<'a> = FileEntry;
}

/// Key of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FileKey {
    pub(crate) partition: PartitionId,
    /// Number that no other file of any partition has had.
    pub(crate) number: u64,
}

impl RowKey<'_> for FileKey {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(FILE_PREFIX);
        self.partition.write(row);
        row.extend_from_slice(&self.number.to_be_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let row = row.strip_prefix(FILE_PREFIX).ok_or(RowError::Invalid)?;
        let (partition, number) = row.split_last_chunk().ok_or(RowError::Length)?;
        Ok(Self {
            partition: PartitionId::read(partition)?,
            number: u64::from_be_bytes(*number),
        })
    }
}

/// Relation of the database to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum FileState {
    /// No stub references the file. It may exist, and is to be deleted.
    Unreferenced,
    /// Stubs reference the file.
    Referenced,
    /// Stubs reference the file, but it belongs to the database of which this one is a copy.
    Borrowed,
}

/// Entry of the list of files.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct FileEntry {
    pub(crate) file: ArchiveFile,
    pub(crate) state: FileState,
    pub(crate) table: u32,
    /// Number that the files of one call of the archiver share.
    pub(crate) run: u64,
    /// Record that introduced the schema of the versions.
    pub(crate) schema: LeafIndex,
    /// Earliest record that replaced one of the versions.
    pub(crate) first_replaced_by: LeafIndex,
}

impl RowValue<'_> for FileEntry {
    fn write(&self, row: &mut Vec<u8>) {
        self.serialize(row).expect("writing to memory cannot fail");
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        borsh::from_slice(row).map_err(|_| RowError::Invalid)
    }
}

/// Returns all files of a partition.
pub(crate) fn list_files(
    reader: &Reader<'_>,
    partition: PartitionId,
) -> Result<Vec<(FileKey, FileEntry)>, ReadError> {
    let bounds = KeyBounds::prefix(&[FILE_PREFIX, &encode(&partition)].concat());
    let mut cursor = reader.scan::<Files>(bounds, ScanKind::Cached);
    let mut files = Vec::new();
    while let Some((key, entry)) = cursor.row::<Files, _>(|key, entry| Ok((key, entry)))? {
        files.push((key, entry));
        cursor.next();
    }
    Ok(files)
}

/// Position of an archived version. In the history, it follows the head of the version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stub {
    /// Number of the file.
    pub(crate) number: u64,
    /// Row in the file.
    pub(crate) position: u32,
}

impl Stub {
    /// Reads an entry of the history; `None` if it contains its version itself.
    pub(crate) fn find(stored: &[u8]) -> Result<Option<Self>, RowError> {
        if stored.first() != Some(&ARCHIVED) {
            return Ok(None);
        }
        let rest = stored.get(HEAD_BYTES..).ok_or(RowError::Length)?;
        let (number, position) = rest.split_first_chunk().ok_or(RowError::Length)?;
        let position = position.try_into().map_err(|_| RowError::Length)?;
        Ok(Some(Self {
            number: u64::from_be_bytes(*number),
            position: u32::from_be_bytes(position),
        }))
    }

    /// Returns the entry that replaces a valid stored version.
    pub(crate) fn encode(self, stored: &[u8]) -> Vec<u8> {
        let (number, position) = (self.number.to_be_bytes(), self.position.to_be_bytes());
        [&[ARCHIVED], &stored[1..HEAD_BYTES], &number, &position].concat()
    }
}

/// Converts a stored version. Its salts begin with the format of the row.
pub(crate) fn to_archived(
    stored: &[u8],
    replaced_by: LeafIndex,
) -> Result<ArchivedVersion, RowError> {
    let row = StoredRow::read(stored)?;
    let salts = &stored[HEAD_BYTES..stored.len() - row.values.len()];
    Ok(ArchivedVersion {
        operation: row.operation,
        time: row.time,
        transaction: row.transaction,
        record: row.version,
        replaced_by,
        salts: [&stored[..1], salts].concat(),
        values: row.values.to_vec(),
    })
}

/// Returns the stored form of an archived version, with the head from its stub.
pub(crate) fn to_stored(stub: &[u8], version: &ArchivedVersion) -> Result<Vec<u8>, RowError> {
    let head = RowHead::read(stub)?;
    let is_same = (head.version, head.operation) == (version.record, version.operation)
        && (head.transaction, head.time) == (version.transaction, version.time);
    if !is_same {
        return Err(RowError::Invalid);
    }
    let (format, salts) = version.salts.split_at_checked(1).ok_or(RowError::Length)?;
    let stored = [format, &stub[1..HEAD_BYTES], salts, &version.values].concat();
    StoredRow::read(&stored)?;
    Ok(stored)
}
