//! Commands: the only way in which the data of a partition changes.
//!
//! A command is the write set of a transaction in one partition, with the conditions under which
//! it may commit (optimistic concurrency control). A partition applies it if everything that the
//! transaction relied on still holds, and otherwise changes nothing. [`find_conflict`] decides
//! this from the command and the rows of the partition alone, so all members of a cluster or
//! network decide alike:
//!
//! | part | holds |
//! |---|---|
//! | [`Write`] | if the row has the expected version |
//! | [`IndexWrite`] | if the entry leads to the expected row, or is absent as expected |
//! | [`Condition::Unchanged`] | if no record since the read version has changed these rows |
//! | [`Condition::Exists`], [`Condition::NoneWithPrefix`] | *after* the writes of the command |
//!
//! The version of a row is the index of its latest record in the record log.
//!
//! A command detects conflicts only with what it names. A serializable transaction names all that it
//! has read by `Unchanged`, which excludes write skew and phantoms.
//!
//! Bounds: the work is in proportion to the length of the command and of the rows that it
//! replaces. For this, writes and conditions must be sorted, and prefixes must not overlap. For
//! `Unchanged`, at most [`CHECKED_COUNT_MAX`] records and as many index entries are read.

mod conflict;

use std::cmp::Ordering;
use std::fmt;
use std::io::Read;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::{BoundError, Bytes, Canonical, List, Version};
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{FIELD_COUNT_MAX, SchemaHash, SecretSeed, TransactionNumber};

use crate::key::prefix_end;

/// Maximum length of an encoded command. Too low: bulk loads need several transactions. Too high:
/// one command delays all others.
pub const COMMAND_BYTES_MAX: usize = 512 * 1024 * 1024;
/// Maximum number of rows that a command writes; the same holds for index entries and
/// conditions. Too low: as above.
pub const WRITE_COUNT_MAX: usize = 1 << 24;
/// Maximum length of a key. Too low: long texts cannot be indexed. Too high: an index takes
/// more space than its table.
pub const KEY_BYTES_MAX: usize = 4_096;
/// Length of the table and index ids at the start of each key.
pub const KEY_PREFIX_BYTES: usize = 8;

/// Maximum number of records since the read version that are compared with the `Unchanged`
/// conditions of a command; the same holds for index entries. Too low: long serializable
/// transactions fail under load. Too high: one command delays all others.
pub const CHECKED_COUNT_MAX: usize = 1 << 14;

pub use self::conflict::{PartitionReader, find_conflict};

/// Id of a table in its database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct TableId(u32);

impl TableId {
    /// Table of all schemas.
    pub const SCHEMAS: Self = Self(1);
    /// Table with the oldest version that a partition retains.
    pub const RETENTION: Self = Self(2);
    /// Table of definitions: schemas, tables, types and others.
    pub const DEFINITIONS: Self = Self(3);
    /// Table with the last numbers of sequences.
    pub const SEQUENCES: Self = Self(4);
    /// Table with a row for each transaction that erased rows.
    pub const ERASURES: Self = Self(5);
    /// Table with commitments to the latest records of all rows.
    pub const LATEST_RECORDS: Self = Self(pyralog_records::LATEST_RECORDS_TABLE);
    /// Table with a row for each transaction that erased columns.
    pub const ERASED_COLUMNS: Self = Self(7);
    /// First id of a table that a user creates.
    pub const FIRST_USER: Self = Self(1_024);

    /// Wraps an id.
    pub const fn new(id: u32) -> Self {
        Self(id)
    }

    /// Returns the id.
    pub const fn get(self) -> u32 {
        self.0
    }

    /// Reports whether the table belongs to the catalog, which defines all others. Commands that
    /// were prepared before a change of the catalog are rejected.
    pub const fn is_catalog(self) -> bool {
        let is_data = matches!(
            self,
            Self::RETENTION
                | Self::SEQUENCES
                | Self::ERASURES
                | Self::LATEST_RECORDS
                | Self::ERASED_COLUMNS
        );
        self.0 < Self::FIRST_USER.0 && !is_data
    }
}

/// Key of a row or index entry: table, index, and the encoded columns. Index 0 contains the
/// rows.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, BorshSerialize)]
pub struct Key(Vec<u8>);

impl Key {
    /// Creates a key from its encoding.
    pub fn new(bytes: Vec<u8>) -> Result<Self, BoundError> {
        if bytes.len() > KEY_BYTES_MAX {
            return Err(BoundError::TooMany {
                what: "key",
                found: bytes.len(),
                max: KEY_BYTES_MAX,
            });
        }
        if bytes.len() < KEY_PREFIX_BYTES {
            return Err(BoundError::Rule {
                what: "key",
                rule: "it begins with a table and an index",
            });
        }
        Ok(Self(bytes))
    }

    /// Returns the table.
    pub fn table(&self) -> TableId {
        TableId(self.number_at(0))
    }

    /// Reports whether this is the key of a row, not of an index entry.
    pub fn is_row(&self) -> bool {
        self.number_at(4) == 0
    }

    /// Returns the encoding.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Reports whether the key begins with another one.
    pub fn starts_with(&self, prefix: &Self) -> bool {
        self.0.starts_with(&prefix.0)
    }

    fn number_at(&self, start: usize) -> u32 {
        let bytes = self.0[start..].first_chunk();
        u32::from_be_bytes(*bytes.expect("a key begins with two numbers"))
    }
}

impl BorshDeserialize for Key {
    fn deserialize_reader<R: Read>(reader: &mut R) -> std::io::Result<Self> {
        let bytes = Bytes::<KEY_BYTES_MAX>::deserialize_reader(reader)?;
        Ok(Self::new(bytes.into_vec())?)
    }
}

/// Writes the table, the index and the columns in hex.
impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/", self.number_at(0), self.number_at(4))?;
        let columns = &self.0[KEY_PREFIX_BYTES..];
        columns.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({self})")
    }
}

/// Id of a command, so that it is applied once although it may be sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct CommandId {
    /// Session that sends the command. It has one command at a time in progress.
    pub session: SessionId,
    /// Number of the command in the session, ascending.
    pub number: CommandNumber,
}

/// Id of a client session, unique in a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct SessionId(u64);

/// Number of a command in its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct CommandNumber(u64);

macro_rules! wrapped_number {
    ($($name:ident)*) => {
        $(
            impl $name {
                /// Wraps a number.
                pub const fn new(number: u64) -> Self {
                    Self(number)
                }

                /// Returns the number.
                pub const fn get(self) -> u64 {
                    self.0
                }
            }
        )*
    };
}

wrapped_number!(SessionId CommandNumber);

/// Changes of one transaction in one partition.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Command {
    /// Version of the format.
    pub format: Version,
    /// Session and number, by which a repeated command is recognized.
    pub id: CommandId,
    /// Number of the transaction, which its records contain.
    pub transaction: TransactionNumber,
    /// Version of the partition that the transaction has read.
    pub read_version: ReadVersion,
    /// Version of the partition after the last change of the catalog that the transaction has
    /// read.
    pub catalog_version: LeafCount,
    /// Time according to the proposer's clock.
    pub time: TimestampMs,
    /// Random bytes, from which the secrets of the records derive.
    pub secret_seed: SecretSeed,
    /// Changed rows, in ascending order of their keys.
    pub writes: List<Write, WRITE_COUNT_MAX>,
    /// Changed index entries, in ascending order of their keys.
    pub index_writes: List<IndexWrite, WRITE_COUNT_MAX>,
    /// Further conditions, in ascending order.
    pub conditions: List<Condition, WRITE_COUNT_MAX>,
}

impl Canonical for Command {
    const ENCODED_BYTES_MAX: usize = COMMAND_BYTES_MAX;
}

/// Version of a partition: the length of its record log.
///
/// The last leaf identifies the history. After a partition was restored from a backup, its
/// versions begin to mean something else, and commands from before must not apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ReadVersion {
    /// Length of the record log.
    pub version: LeafCount,
    /// Its last leaf; zero if the log is empty.
    pub last_leaf: Hash,
}

/// Change of a row.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Write {
    /// Key of the row.
    pub key: Key,
    /// Version that the transaction has read; `None` if there was no row.
    pub expected_version: Option<LeafIndex>,
    /// New row.
    pub row: NewRow,
    /// Set if the row is deleted. Then `row` has the values of the key, and NULL elsewhere.
    pub is_deletion: bool,
    /// Content of all earlier versions of the row that is erased.
    pub erased: ErasedContent,
}

/// Content that a write erases from all earlier versions of its row.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum ErasedContent {
    /// The versions remain.
    #[default]
    Nothing,
    /// Columns, by their sorted positions in the table.
    Columns(List<u16, FIELD_COUNT_MAX>),
    /// Everything, and that of the record of a deletion too.
    All,
}

impl ErasedContent {
    /// Returns everything that one of two erasures concerns.
    #[must_use]
    pub fn union(self, other: &Self) -> Self {
        match (self, other) {
            (Self::Nothing, other) => other.clone(),
            (Self::Columns(columns), Self::Columns(others)) => {
                let mut all: Vec<u16> = columns.iter().chain(others.iter()).copied().collect();
                all.sort_unstable();
                all.dedup();
                Self::Columns(List::new(all).expect("a table has at most as many columns"))
            }
            (erased, Self::Nothing) => erased,
            _ => Self::All,
        }
    }
}

impl Write {
    /// Reports whether the write erases content of a row that was deleted before.
    pub fn deletes_again(&self) -> bool {
        let has_erasure = self.erased != ErasedContent::Nothing;
        self.is_deletion && self.expected_version.is_none() && has_erasure
    }
}

/// Values of a row with their schema.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct NewRow {
    /// Schema.
    pub schema: SchemaHash,
    /// Encoded values of all columns.
    pub values: Bytes<COMMAND_BYTES_MAX>,
}

/// Change of an index entry. A unique value can move from one row to another.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct IndexWrite {
    /// Key of the entry.
    pub key: Key,
    /// Key of the row that the entry leads to; `None` if it must be absent.
    pub expected_row: Option<Key>,
    /// Key of the row that it leads to from now on; `None` deletes the entry.
    pub row: Option<Key>,
}

/// Condition of a command. The order is that of the keys.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Condition {
    /// No row in a range has changed since the read version of the command. For a range of index
    /// entries, these are the rows to which the entries lead now; a row that has left the range needs
    /// a condition of its own.
    Unchanged {
        /// First key.
        start: Key,
        /// Key after the last one. It is at most the end of the table or index.
        end: Key,
    },
    /// A row or index entry has this key after the command: the parent of a foreign key.
    Exists(Key),
    /// No row or index entry has a key with this prefix after the command: no row refers to a
    /// deleted parent.
    NoneWithPrefix(Key),
}

impl Condition {
    /// Returns the key and the position among the conditions for the same key.
    fn position(&self) -> (&Key, u8) {
        match self {
            Self::Unchanged { start, .. } => (start, 0),
            Self::Exists(key) => (key, 1),
            Self::NoneWithPrefix(prefix) => (prefix, 2),
        }
    }
}

/// Reason why a command was not applied. Nothing has changed.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, thiserror::Error)]
pub enum Conflict {
    /// Another transaction has changed a row. The client can repeat the transaction.
    #[error("another transaction has changed the row {key}")]
    RowChanged {
        /// Key of the row.
        key: Key,
        /// Its version; `None` if there is no row.
        found: Option<LeafIndex>,
    },
    /// Another transaction has changed an index entry: it has inserted the same unique value, or
    /// deleted it. The client can repeat the transaction, which then sees the change.
    #[error("another transaction has changed the index entry {key}")]
    IndexEntryChanged {
        /// Key of the entry.
        key: Key,
        /// Key of the row that it leads to; `None` if there is no entry.
        found: Option<Key>,
    },
    /// The row or index entry of an `Exists` condition is missing.
    #[error("{key} does not exist")]
    Missing {
        /// Key.
        key: Key,
    },
    /// Another transaction has changed a row of an `Unchanged` condition. The client can repeat the
    /// transaction.
    #[error("another transaction has changed the row {key}, which this one has read")]
    ReadRowChanged {
        /// Key of the row, or the first key of a range of index entries.
        key: Key,
    },
    /// It would take too long to check the `Unchanged` conditions. The client can repeat the
    /// transaction.
    #[error("the snapshot of the transaction is too old to check its reads")]
    ReadTooOld,
    /// There is a row or index entry with the prefix of a `NoneWithPrefix` condition.
    #[error("there are rows or index entries that begin with {prefix}")]
    PrefixExists {
        /// Prefix.
        prefix: Key,
    },
}

/// Error of a command that no partition can apply. Its sender is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidCommand {
    /// The keys of a list are not in ascending order, or one occurs twice.
    #[error("the keys of a command must ascend: {key} does not")]
    Order {
        /// First key out of order.
        key: Key,
    },
    /// A prefix that must not exist includes another one.
    #[error("the prefix {prefix} is part of another one in the same command")]
    Overlap {
        /// The longer prefix.
        prefix: Key,
    },
    /// A range that must not have changed is empty, overlaps with the one before, or extends over
    /// more than a table or index.
    #[error("the range from {start} is empty, overlaps with another one, or is too large")]
    Range {
        /// First key of the range.
        start: Key,
    },
    /// The key of an index entry stands where that of a row must, or the reverse.
    #[error("{key} is the key of the wrong kind, or of another table")]
    KeyKind {
        /// Key.
        key: Key,
    },
    /// The command deletes a row that did not exist.
    #[error("the command deletes the row {key}, which did not exist")]
    DeletesNothing {
        /// Key of the row.
        key: Key,
    },
}

impl Command {
    /// Reports whether the command erases earlier versions of rows.
    pub fn has_erasure(&self) -> bool {
        let mut writes = self.writes.iter();
        writes.any(|write| write.erased != ErasedContent::Nothing)
    }

    /// Checks everything that does not depend on the partition.
    pub fn validate(&self) -> Result<(), InvalidCommand> {
        check_order(self.writes.iter().map(|write| (&write.key, 0)))?;
        for write in self.writes.iter() {
            let deletes_nothing = write.is_deletion && write.expected_version.is_none();
            if deletes_nothing && !write.deletes_again() {
                let key = write.key.clone();
                return Err(InvalidCommand::DeletesNothing { key });
            }
            check_kind(&write.key, write.key.is_row())?;
        }
        check_order(self.index_writes.iter().map(|write| (&write.key, 0)))?;
        for write in self.index_writes.iter() {
            let table = write.key.table();
            // The partition reads its own tables without an index.
            let is_indexed = table != TableId::SCHEMAS && table != TableId::RETENTION;
            check_kind(&write.key, !write.key.is_row() && is_indexed)?;
            for row in write.expected_row.iter().chain(&write.row) {
                check_kind(row, row.is_row() && row.table() == table)?;
            }
        }
        self.validate_conditions()
    }

    fn validate_conditions(&self) -> Result<(), InvalidCommand> {
        check_order(self.conditions.iter().map(Condition::position))?;
        let mut last_prefix: Option<&Key> = None;
        let mut last_end: Option<&Key> = None;
        for condition in self.conditions.iter() {
            match condition {
                Condition::Unchanged { start, end } => {
                    let limit = prefix_end(&start.as_bytes()[..KEY_PREFIX_BYTES]);
                    let is_inside = limit.is_none_or(|limit| end.as_bytes() <= &*limit);
                    if start >= end || !is_inside || last_end.is_some_and(|last| last > start) {
                        let start = start.clone();
                        return Err(InvalidCommand::Range { start });
                    }
                    last_end = Some(end);
                }
                Condition::Exists(_) => {}
                Condition::NoneWithPrefix(prefix) => {
                    // In ascending order, a prefix comes directly before what it includes.
                    if last_prefix.is_some_and(|last| prefix.starts_with(last)) {
                        let prefix = prefix.clone();
                        return Err(InvalidCommand::Overlap { prefix });
                    }
                    last_prefix = Some(prefix);
                }
            }
        }
        Ok(())
    }

    /// Returns the effect of the command on a row or index entry; `None` if it has none.
    fn effect_on(&self, key: &[u8]) -> Option<KeyEffect> {
        let compare = |other: &Key| other.as_bytes().cmp(key);
        // Index 0 contains the rows.
        let index = key.get(KEY_PREFIX_BYTES / 2..KEY_PREFIX_BYTES);
        if index == Some(&[0; 4]) {
            let writes = &self.writes;
            let found = writes.binary_search_by(|write| compare(&write.key)).ok()?;
            return Some(KeyEffect::of(!writes[found].is_deletion));
        }
        let writes = &self.index_writes;
        let found = writes.binary_search_by(|write| compare(&write.key));
        found
            .ok()
            .map(|index| KeyEffect::of(writes[index].row.is_some()))
    }

    /// Reports whether the command writes a key with this prefix.
    fn puts_with_prefix(&self, prefix: &Key) -> bool {
        let (rows, entries) = (&self.writes, &self.index_writes);
        let first_row = rows.partition_point(|write| write.key < *prefix);
        let first_entry = entries.partition_point(|write| write.key < *prefix);
        let rows = rows[first_row..].iter();
        let mut rows = rows.take_while(|write| write.key.starts_with(prefix));
        let entries = entries[first_entry..].iter();
        let mut entries = entries.take_while(|write| write.key.starts_with(prefix));
        rows.any(|write| !write.is_deletion) || entries.any(|write| write.row.is_some())
    }
}

/// Effect of a command on a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum KeyEffect {
    Put,
    Delete,
}

impl KeyEffect {
    const fn of(is_put: bool) -> Self {
        if is_put { Self::Put } else { Self::Delete }
    }
}

fn check_order<'a>(keys: impl Iterator<Item = (&'a Key, u8)>) -> Result<(), InvalidCommand> {
    let mut previous = None;
    for position in keys {
        if previous.is_some_and(|previous| position.cmp(&previous) != Ordering::Greater) {
            let key = position.0.clone();
            return Err(InvalidCommand::Order { key });
        }
        previous = Some(position);
    }
    Ok(())
}

fn check_kind(key: &Key, is_right: bool) -> Result<(), InvalidCommand> {
    if is_right {
        Ok(())
    } else {
        Err(InvalidCommand::KeyKind { key: key.clone() })
    }
}
