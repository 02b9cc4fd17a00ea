//! Rows of the database.
//!
//! Every key begins with the partition, so the rows of a partition are adjacent in each family.
//! Numbers in keys are big-endian.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_kv::AccessPattern::{PointReads, RangeScans};
use pyralog_kv::{Family, KeyBounds, RowError, RowKey, RowValue, Rows};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{Operation, RecordSalts, RecordSecret, TransactionNumber};
use pyralog_types::command::{KEY_PREFIX_BYTES, Key, SessionId};

use crate::header::{PartitionHeader, PartitionId};
use crate::snapshot::encode;

const ROWS: Family = Family::new("rows", PointReads);
const DELETED: Family = Family::new("deleted", PointReads);
const HISTORY: Family = Family::new("history", RangeScans);
const LOG: Family = Family::new("log", RangeScans);
const NODES: Family = Family::new("nodes", RangeScans);
const SESSIONS: Family = Family::new("sessions", PointReads);
const PARTITIONS: Family = Family::new("partitions", PointReads);
const ANCHORS: Family = Family::new("anchors", RangeScans);

/// All families.
pub(crate) const FAMILIES: [Family; 9] = [
    ROWS,
    DELETED,
    HISTORY,
    LOG,
    NODES,
    SESSIONS,
    PARTITIONS,
    ANCHORS,
    Family::META,
];

/// Families from which pruning deletes rows.
pub(crate) const PRUNED_FAMILIES: [Family; 3] = [DELETED, HISTORY, LOG];

macro_rules! rows {
    ($($(#[$doc:meta])* $name:ident in $family:ident: $key:ty => $value:ty;)*) => {
        $(
            $(#[$doc])*
            pub(crate) enum $name {}

            impl Rows for $name {
                const FAMILY: Family = $family;
                type Key<'a> = $key;
                type Value<'a> = $value;
            }
        )*
    };
}

rows! {
    /// Current rows, and index entries.
    Current in ROWS: PartitionKey<'a> => ValueBytes<'a>;
    /// Latest record of each deleted row.
    Deleted in DELETED: PartitionKey<'a> => ValueBytes<'a>;
    /// Replaced versions of rows, by the record that replaced them.
    History in HISTORY: HistoryKey<'a> => ValueBytes<'a>;
    /// Leaves of the record log, each with the key of its row.
    Log in LOG: LogKey => LogEntry<'a>;
    /// Roots of perfect subtrees of the record log.
    Nodes in NODES: NodeKey => HashValue;
    /// Last command of each session.
    Sessions in SESSIONS: SessionKey => SessionState;
    /// Headers of the partitions.
    Partitions in PARTITIONS: PartitionId => PartitionHeader;
    /// Proofs that the chain has committed to the records below an index.
    Anchors in ANCHORS: LogKey => ProofValue;
}

/// Splits a number off the start of a row.
macro_rules! split {
    ($number:ty, $row:expr) => {{
        let (number, rest) = $row.split_first_chunk().ok_or(RowError::Length)?;
        (<$number>::from_be_bytes(*number), rest)
    }};
}

/// Reads a number that is the whole rest of a row.
macro_rules! last {
    ($number:ty, $row:expr) => {
        <[u8; size_of::<$number>()]>::try_from($row)
            .map(<$number>::from_be_bytes)
            .or(Err(RowError::Length))
    };
}

impl PartitionId {
    /// Returns the bounds of all keys of the partition in a family.
    pub(crate) fn bounds(self) -> KeyBounds {
        KeyBounds::prefix(&encode(&self))
    }

    /// Returns the bounds of the rows and index entries from `start` up to `end`, exclusive.
    pub(crate) fn bounds_between(self, start: &[u8], end: &[u8]) -> KeyBounds {
        let at = |key| {
            encode(&PartitionKey {
                partition: self,
                key,
            })
        };
        KeyBounds::between(at(start), at(end))
    }

    /// Returns the bounds of the keys with a prefix.
    pub(crate) fn prefix_bounds(self, key: &[u8]) -> KeyBounds {
        KeyBounds::prefix(&encode(&PartitionKey {
            partition: self,
            key,
        }))
    }

    /// Returns bounds that include all replaced versions of the rows from `start` up to `end`.
    pub(crate) fn history_bounds(self, start: &[u8], end: &[u8]) -> KeyBounds {
        // A key followed by a zero ends a range right after its row, but before its versions.
        if end.ends_with(&[0]) {
            return self.bounds_between(start, &[end, &[u8::MAX; 8]].concat());
        }
        self.bounds_between(start, end)
    }
}

impl RowKey<'_> for PartitionId {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(&self.get().to_be_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        last!(u32, row).map(Self::new)
    }
}

/// Key of a row or index entry in a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartitionKey<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) key: &'a [u8],
}

impl<'a> RowKey<'a> for PartitionKey<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        self.partition.write(row);
        row.extend_from_slice(self.key);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        let (partition, key) = split!(u32, row);
        let partition = PartitionId::new(partition);
        Ok(Self { partition, key })
    }
}

/// Key of a replaced version: no row key is a prefix of another, so the versions of a row are
/// adjacent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HistoryKey<'a> {
    pub(crate) partition: PartitionId,
    pub(crate) key: &'a [u8],
    /// Record that replaced the version.
    pub(crate) replaced_by: LeafIndex,
}

impl HistoryKey<'_> {
    /// Returns the bounds of this version and the later ones of its row.
    pub(crate) fn onward(&self) -> KeyBounds {
        self.partition
            .prefix_bounds(self.key)
            .starting_at(encode(self))
    }
}

impl<'a> RowKey<'a> for HistoryKey<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        self.partition.write(row);
        row.extend_from_slice(self.key);
        row.extend_from_slice(&self.replaced_by.get().to_be_bytes());
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        let PartitionKey { partition, key } = PartitionKey::read(row)?;
        let (key, index) = key.split_last_chunk().ok_or(RowError::Length)?;
        Ok(Self {
            partition,
            key,
            replaced_by: LeafIndex::new(u64::from_be_bytes(*index)),
        })
    }
}

/// Uninterpreted value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ValueBytes<'a>(pub(crate) &'a [u8]);

impl<'a> RowValue<'a> for ValueBytes<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        Ok(Self(row))
    }
}

/// Format of a stored row: the complete content of its record.
const COMPLETE: u8 = 0;
/// Format of a row of which some columns were erased.
pub(crate) const PARTLY_ERASED: u8 = 1;
/// Format of a [stub](crate::archive::rows::Stub). Other formats are reserved.
pub(crate) const ARCHIVED: u8 = 2;
/// Length of the format and the head of a stored row.
pub(crate) const HEAD_BYTES: usize = 2 + 5 * 8;

/// Fields of a [`StoredRow`] that stay in the history when the version is archived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RowHead {
    pub(crate) version: LeafIndex,
    pub(crate) operation: Operation,
    pub(crate) ends_transaction: bool,
    pub(crate) schema: Option<LeafIndex>,
    pub(crate) transaction: TransactionNumber,
    pub(crate) time: TimestampMs,
    previous: Option<LeafIndex>,
}

impl RowHead {
    /// Reads the head of a row in any format.
    #[inline]
    pub(crate) fn read(row: &[u8]) -> Result<Self, RowError> {
        let ([_, flags], rest) = row.split_first_chunk().ok_or(RowError::Length)?;
        let operation = match flags & 0x7f {
            0 => Operation::Insert,
            1 => Operation::Update,
            2 => Operation::Delete,
            _ => return Err(RowError::Invalid),
        };
        let (version, rest) = split!(u64, rest);
        let (schema, rest) = split!(u64, rest);
        let (transaction, rest) = split!(u64, rest);
        let (time, rest) = split!(u64, rest);
        let (previous, _) = split!(u64, rest);
        Ok(Self {
            version: LeafIndex::new(version),
            operation,
            ends_transaction: flags >> 7 == 1,
            schema: optional_index(schema),
            transaction: TransactionNumber::new(transaction),
            time: TimestampMs::new(time),
            previous: optional_index(previous),
        })
    }
}

/// Version of a row as stored: the content of its record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StoredRow<'a> {
    /// Version of the row: the index of its record.
    pub version: LeafIndex,
    /// Kind of the change.
    pub operation: Operation,
    /// Set in the last record of its transaction.
    pub ends_transaction: bool,
    /// Record that introduced the schema of the row; `None` for rows of the table of schemas.
    pub schema: Option<LeafIndex>,
    /// Transaction that wrote the version.
    pub transaction: TransactionNumber,
    /// Time of the transaction.
    pub time: TimestampMs,
    /// Previous record of the row.
    pub previous: Option<LeafIndex>,
    /// Salts of the record.
    pub salts: RecordSalts<'a>,
    /// Encoded column values.
    pub values: &'a [u8],
}

fn optional_index(number: u64) -> Option<LeafIndex> {
    number.checked_sub(1).map(LeafIndex::new)
}

fn index_number(index: Option<LeafIndex>) -> u64 {
    index.map_or(0, |index| index.get() + 1)
}

impl<'a> RowValue<'a> for StoredRow<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        let operation = match self.operation {
            Operation::Insert => 0,
            Operation::Update => 1,
            Operation::Delete => 2,
        };
        let format = match self.salts {
            RecordSalts::Secret(_) => COMPLETE,
            RecordSalts::Remaining(_) => PARTLY_ERASED,
        };
        row.extend_from_slice(&[format, operation | u8::from(self.ends_transaction) << 7]);
        for number in [
            self.version.get(),
            index_number(self.schema),
            self.transaction.get(),
            self.time.get(),
            index_number(self.previous),
        ] {
            row.extend_from_slice(&number.to_be_bytes());
        }
        match self.salts {
            RecordSalts::Secret(secret) => row.extend_from_slice(secret.as_bytes()),
            RecordSalts::Remaining(salts) => {
                let length = u32::try_from(salts.len()).expect("the number of columns is bounded");
                row.extend_from_slice(&length.to_be_bytes());
                row.extend_from_slice(salts);
            }
        }
        row.extend_from_slice(self.values);
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        let head = RowHead::read(row)?;
        let rest = &row[HEAD_BYTES..];
        let (salts, values) = match row[0] {
            COMPLETE => {
                let (secret, values) = rest.split_first_chunk().ok_or(RowError::Length)?;
                (RecordSalts::Secret(RecordSecret::new(*secret)), values)
            }
            PARTLY_ERASED => {
                let (length, rest) = split!(u32, rest);
                let length = usize::try_from(length).map_err(|_| RowError::Length)?;
                let (salts, values) = rest.split_at_checked(length).ok_or(RowError::Length)?;
                (RecordSalts::Remaining(salts), values)
            }
            _ => return Err(RowError::Invalid),
        };
        Ok(Self {
            version: head.version,
            operation: head.operation,
            ends_transaction: head.ends_transaction,
            schema: head.schema,
            transaction: head.transaction,
            time: head.time,
            previous: head.previous,
            salts,
            values,
        })
    }
}

/// Key of a record in the log of its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogKey {
    pub(crate) partition: PartitionId,
    pub(crate) index: LeafIndex,
}

impl LogKey {
    /// Returns the bounds of this record and the later ones of its partition.
    pub(crate) fn onward(&self) -> KeyBounds {
        self.partition.bounds().starting_at(encode(self))
    }
}

impl RowKey<'_> for LogKey {
    fn write(&self, row: &mut Vec<u8>) {
        self.partition.write(row);
        row.extend_from_slice(&self.index.get().to_be_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let (partition, rest) = split!(u32, row);
        let index = last!(u64, rest)?;
        Ok(Self {
            partition: PartitionId::new(partition),
            index: LeafIndex::new(index),
        })
    }
}

/// Record in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogEntry<'a> {
    /// Leaf.
    pub(crate) leaf: Hash,
    /// Previous record of the same row.
    pub(crate) previous: Option<LeafIndex>,
    /// Key of the row; `None` if the content of the record is pruned.
    pub(crate) key: Option<&'a [u8]>,
}

impl<'a> RowValue<'a> for LogEntry<'a> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.leaf.as_bytes());
        row.extend_from_slice(&index_number(self.previous).to_be_bytes());
        // A key is never empty.
        row.extend_from_slice(self.key.unwrap_or_default());
    }

    fn read(row: &'a [u8]) -> Result<Self, RowError> {
        let (leaf, rest) = row.split_first_chunk().ok_or(RowError::Length)?;
        let (previous, key) = split!(u64, rest);
        Ok(Self {
            leaf: Hash::new(*leaf),
            previous: optional_index(previous),
            key: Some(key).filter(|key| !key.is_empty()),
        })
    }
}

/// Position of a perfect subtree of the record log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NodeKey {
    pub(crate) partition: PartitionId,
    pub(crate) level: u8,
    pub(crate) index: u64,
}

impl RowKey<'_> for NodeKey {
    fn write(&self, row: &mut Vec<u8>) {
        self.partition.write(row);
        row.push(self.level);
        row.extend_from_slice(&self.index.to_be_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let (partition, rest) = split!(u32, row);
        let (level, rest) = split!(u8, rest);
        Ok(Self {
            partition: PartitionId::new(partition),
            level,
            index: last!(u64, rest)?,
        })
    }
}

/// Hash as a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HashValue(pub(crate) Hash);

impl RowValue<'_> for HashValue {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(self.0.as_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let hash = row.try_into().map_err(|_| RowError::Length)?;
        Ok(Self(Hash::new(hash)))
    }
}

/// Proof from the chain as a value.
pub(crate) struct ProofValue(pub(crate) ChainProof);

impl RowValue<'_> for ProofValue {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(&self.0.encode());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        Ok(Self(ChainProof::decode(row)?))
    }
}

/// Key of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionKey {
    pub(crate) partition: PartitionId,
    pub(crate) session: SessionId,
}

impl RowKey<'_> for SessionKey {
    fn write(&self, row: &mut Vec<u8>) {
        self.partition.write(row);
        row.extend_from_slice(&self.session.get().to_be_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let (partition, rest) = split!(u32, row);
        Ok(Self {
            partition: PartitionId::new(partition),
            session: SessionId::new(last!(u64, rest)?),
        })
    }
}

/// Last command of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionState {
    /// Number of the command.
    pub(crate) number: u64,
    /// Hash of the command.
    pub(crate) command: Hash,
    pub(crate) outcome: CommandOutcome,
    /// Time of the partition after it.
    pub(crate) time: TimestampMs,
}

/// Outcome of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CommandOutcome {
    /// The partition has this version after the command.
    Applied(LeafCount),
    /// Nothing has changed.
    Rejected,
}

impl RowValue<'_> for SessionState {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(&self.number.to_be_bytes());
        row.extend_from_slice(&self.time.get().to_be_bytes());
        row.extend_from_slice(self.command.as_bytes());
        if let CommandOutcome::Applied(version) = self.outcome {
            row.extend_from_slice(&version.get().to_be_bytes());
        }
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        let (number, rest) = split!(u64, row);
        let (time, rest) = split!(u64, rest);
        let (command, rest) = rest.split_first_chunk().ok_or(RowError::Length)?;
        let outcome = if rest.is_empty() {
            CommandOutcome::Rejected
        } else {
            CommandOutcome::Applied(LeafCount::new(last!(u64, rest)?))
        };
        Ok(Self {
            number,
            command: Hash::new(*command),
            outcome,
            time: TimestampMs::new(time),
        })
    }
}

impl RowValue<'_> for PartitionHeader {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(&self.encode());
        row.extend_from_slice(&self.position);
    }

    fn read(mut row: &[u8]) -> Result<Self, RowError> {
        let header = Self::deserialize(&mut row).map_err(|_| RowError::Invalid)?;
        Ok(Self {
            position: row.to_vec(),
            ..header
        })
    }
}

/// Value of an index entry: the key of its row. The end of the entry's key, if it is the same,
/// is not stored twice.
pub(crate) struct IndexTarget;

/// The row key ends the key of the entry; its length without the table follows.
const SUFFIX: u8 = 0;
/// The row key follows, without the table.
const KEY: u8 = 1;

impl IndexTarget {
    pub(crate) fn encode(entry: &Key, row: &Key) -> Vec<u8> {
        let columns = &row.as_bytes()[KEY_PREFIX_BYTES..];
        if entry.as_bytes()[KEY_PREFIX_BYTES..].ends_with(columns) {
            let length = u16::try_from(columns.len()).expect("a key is shorter");
            let [high, low] = length.to_be_bytes();
            return vec![SUFFIX, high, low];
        }
        let mut value = Vec::with_capacity(1 + columns.len());
        value.push(KEY);
        value.extend_from_slice(columns);
        value
    }

    /// Returns the key of the row that an entry leads to.
    pub(crate) fn decode(entry: &[u8], value: &[u8]) -> Result<Vec<u8>, RowError> {
        let (kind, rest) = value.split_first().ok_or(RowError::Length)?;
        let columns = match *kind {
            SUFFIX => {
                let length = usize::from(last!(u16, rest)?);
                let start = entry.len().checked_sub(length).ok_or(RowError::Length)?;
                &entry[start..]
            }
            KEY => rest,
            _ => return Err(RowError::Invalid),
        };
        let table = entry.get(..KEY_PREFIX_BYTES / 2).ok_or(RowError::Length)?;
        let mut key = table.to_vec();
        key.extend_from_slice(&[0; KEY_PREFIX_BYTES / 2]);
        key.extend_from_slice(columns);
        Ok(key)
    }
}

/// Numbers that belong to no record.
pub(crate) enum Marks {}

impl Rows for Marks {
    const FAMILY: Family = Family::META;
    type Key<'a> = Mark;
    type Value<'a> = MarkValue;
}

/// Key of a mark. It comes before the other rows of its family.
#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Mark {
    /// Number of the last change of the archive.
    ArchiveWrite,
    /// Number of records that a partition had when it was last copied or recovered.
    Restored(PartitionId),
}

impl RowKey<'_> for Mark {
    fn write(&self, row: &mut Vec<u8>) {
        self.serialize(row).expect("writing to memory cannot fail");
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        borsh::from_slice(row).map_err(|_| RowError::Invalid)
    }
}

pub(crate) struct MarkValue(pub(crate) u64);

impl RowValue<'_> for MarkValue {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(&self.0.to_le_bytes());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        Ok(Self(u64::from_le_bytes(
            row.try_into().map_err(|_| RowError::Length)?,
        )))
    }
}
