//! Proof files of rows: versions of a row, with everything that a reader needs to verify them
//! offline, except the genesis document.
//!
//! ```text
//! columns ─ salts ─▶ record ─ path ─▶ journal on the chain ─▶ header ─▶ validators in genesis
//! ```
//!
//! The records are those of one row, the latest first, each with its predecessor after it.
//!
//! Invariants:
//! - every part of a valid file is used by the verification, so nobody can add data to it;
//! - if [`RowProof::verify`] succeeds, each record has its index in the record log that the journal
//!   commits to, since the time of its anchor, and no other record can have this index.
//!
//! With a [`LatestProof`], a file also proves that the database called the first record the latest one
//! of its row, at a certain time. An audit finds out whether that was true.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::Name;
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::{BoundError, Bytes, Canonical, List};
use pyralog_primitives::finality::TrustRoot;
use pyralog_primitives::merkle::{InclusionProof, MerkleError, MerkleRoot};
use pyralog_primitives::{Domain, Hash, LeafCount, LeafIndex, TimestampMs};

use crate::anchor::{Anchor, AnchorError};
use crate::disclosure::{DisclosedField, DisclosedRecord, DisclosedValue, DisclosedValues};
use crate::latest::{BitmapChunk, verify_latest};
use crate::leaf_hasher::INLINE_BYTES_MAX;
use crate::record::{Operation, RecordHead};
use crate::schema::{Column, Schema, SchemaHash};
use crate::values::{ColumnValues, ValuesError};

/// Magic bytes of a proof file of a row. The last two are the version of the format.
const MAGIC: [u8; 8] = *b"PYRROW\x01\x00";
/// Maximum length of a file. Too low: the history of a row with long values does not fit.
pub const ROW_PROOF_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum number of records in a file. Too low: the history of a row that changes often does not
/// fit.
pub const PROVED_RECORD_COUNT_MAX: usize = 16_384;

/// Number of the table whose rows commit to the [latest records](crate::LatestRecords): the number of
/// records, and the root of their bits.
pub const LATEST_RECORDS_TABLE: u32 = 6;

/// Proof file of a row.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct RowProof {
    magic: Magic,
    /// Proofs of the journal's state on the chain, in ascending order.
    pub anchors: List<ChainProof, PROVED_RECORD_COUNT_MAX>,
    /// Schemas of the records, in ascending order of their hashes.
    pub schemas: List<Schema, PROVED_RECORD_COUNT_MAX>,
    /// Versions of the row, the latest first.
    pub records: List<ProvedRecord, PROVED_RECORD_COUNT_MAX>,
    /// Long values that the records show, in this order. Some may be missing: then the file shows
    /// only their hashes.
    pub long_values: List<Bytes<ROW_PROOF_BYTES_MAX>, PROVED_RECORD_COUNT_MAX>,
    /// Proof that the first record is the latest one of its row.
    pub latest: Option<LatestProof>,
}

impl Canonical for RowProof {
    const ENCODED_BYTES_MAX: usize = ROW_PROOF_BYTES_MAX;
}

/// Record with its place in the log.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ProvedRecord {
    /// Index of its anchor in the file.
    pub anchor: u16,
    /// Inclusion in the log that the anchor commits to.
    pub inclusion: InclusionProof,
    /// Content.
    pub record: DisclosedRecord,
}

/// Proof that a record was the latest one of its row.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct LatestProof {
    /// Record in the table [`LATEST_RECORDS_TABLE`].
    pub commitment: ProvedRecord,
    /// Bits of the record and of those around it.
    pub chunk: BitmapChunk,
    /// Inclusion of the chunk.
    pub inclusion: InclusionProof,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
struct Magic;

impl BorshSerialize for Magic {
    fn serialize<W: std::io::Write>(&self, writer: &mut W) -> std::io::Result<()> {
        writer.write_all(&MAGIC)
    }
}

impl BorshDeserialize for Magic {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        if <[u8; 8]>::deserialize_reader(reader)? == MAGIC {
            return Ok(Self);
        }
        Err(BoundError::Rule {
            what: "proof file of a row",
            rule: "it begins with PYRROW and version 1; this is another file or a newer version",
        }
        .into())
    }
}

/// Error of an invalid proof file. Its creator is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RowProofError {
    /// A proof from the chain is invalid.
    #[error("invalid anchor: {0}")]
    Anchor(#[from] AnchorError),
    /// A record is not in the log that the anchor commits to.
    #[error("record {index} is not in the anchored log: {error}")]
    Inclusion {
        /// Claimed index.
        index: LeafIndex,
        /// Cause.
        error: MerkleError,
    },
    /// A record does not have the fields of its schema.
    #[error("record {index} does not match its schema")]
    Schema {
        /// Index.
        index: LeafIndex,
    },
    /// The records are not consecutive versions of one row.
    #[error("the records are not consecutive versions of one row")]
    NotAHistory,
    /// The records belong to another cluster than the journal.
    #[error("the journal {0} is not that of the cluster to which the records belong")]
    OtherJournal(Name),
    /// The database did not call the first record the latest one of its row.
    #[error("record {0} is not proved to be the latest one of its row")]
    NotLatest(LeafIndex),
    /// Parts of the file are missing, superfluous or in another order.
    #[error("missing, unused or unsorted {0}")]
    Parts(&'static str),
}

/// Versions of a row that a file proves, the latest first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvedRow<'a> {
    /// Versions; at least one.
    pub versions: Vec<ProvedVersion<'a>>,
    /// When the first of them was the latest version of the row, if the file says so.
    pub latest: Option<ProvedLatest>,
}

/// Moment at which a version was the latest one of its row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvedLatest {
    /// Time by the clock of the database.
    pub time: TimestampMs,
    /// Number of records that the database had.
    pub record_count: LeafCount,
    /// Anchor that covers the statement.
    pub anchor: Anchor,
}

impl ProvedRow<'_> {
    /// Reports whether the file has all versions of the row before the latest one in it.
    pub fn is_complete(&self) -> bool {
        let last = self.versions.last();
        last.is_some_and(|oldest| oldest.head.previous().is_none())
    }
}

/// Version of a row that a file proves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvedVersion<'a> {
    /// Index of its record in the log.
    pub index: LeafIndex,
    /// Head of its record.
    pub head: &'a RecordHead,
    /// Table and columns.
    pub schema: &'a Schema,
    /// Columns in the order of the table.
    pub columns: Vec<(&'a Column, ProvedValue<'a>)>,
    /// Anchor that covers the record.
    pub anchor: Anchor,
}

/// Value of a column in a proof file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProvedValue<'a> {
    /// The file does not show the value.
    Hidden,
    /// NULL.
    Null,
    /// The cell, as the database stores it.
    Cell(&'a [u8]),
    /// A long value of which the file has only the length and the hash.
    Hashed {
        /// Length in bytes.
        length: u64,
        /// Hash.
        hash: Hash,
    },
}

impl RowProof {
    /// Creates a file from its parts, without verifying them. The schemas may be in any order.
    pub fn new(
        anchors: Vec<ChainProof>,
        schemas: Vec<Schema>,
        records: Vec<ProvedRecord>,
        long_values: Vec<Bytes<ROW_PROOF_BYTES_MAX>>,
        latest: Option<LatestProof>,
    ) -> Result<Self, BoundError> {
        let schemas = schemas.into_iter().map(|schema| (schema.hash(), schema));
        let schemas: BTreeMap<SchemaHash, Schema> = schemas.collect();
        Ok(Self {
            magic: Magic,
            anchors: List::new(anchors)?,
            schemas: List::new(schemas.into_values().collect())?,
            records: List::new(records)?,
            long_values: List::new(long_values)?,
            latest,
        })
    }

    /// Reports whether a file claims to be a proof of a row.
    pub fn has_magic(bytes: &[u8]) -> bool {
        bytes.starts_with(&MAGIC[..6])
    }

    /// Verifies the file for a network.
    pub fn verify(&self, root: &TrustRoot) -> Result<ProvedRow<'_>, RowProofError> {
        let anchors = self.anchors.iter();
        let anchors = anchors.map(|anchor| Anchor::verify(anchor, root));
        let anchors: Vec<Anchor> = anchors.collect::<Result<_, _>>()?;
        let is_ascending = anchors.is_sorted_by(|a, b| a.count < b.count && a.journal == b.journal);
        let schemas: Vec<SchemaHash> = self.schemas.iter().map(Schema::hash).collect();
        if !is_ascending {
            return Err(RowProofError::Parts("anchors"));
        }
        if !schemas.is_sorted_by(|a, b| a < b) || !self.schemas.iter().all(Schema::is_valid) {
            return Err(RowProofError::Parts("schemas"));
        }
        // All anchors have the same journal.
        if let Some(anchor) = anchors.first()
            && !self
                .schemas
                .iter()
                .all(|schema| anchor.belongs_to(schema.cluster))
        {
            return Err(RowProofError::OtherJournal(anchor.journal.clone()));
        }
        let mut parts = Parts {
            anchors: anchors.into_iter().map(|anchor| (anchor, false)).collect(),
            schemas: schemas.into_iter().zip(self.schemas.iter()).collect(),
            used_schemas: vec![false; self.schemas.len()],
            long_values: LongValues::new(&self.long_values),
        };
        let mut versions: Vec<ProvedVersion<'_>> = Vec::with_capacity(self.records.len());
        for proved in self.records.iter() {
            let version = parts.verify_record(proved)?;
            let follows = |newer: &ProvedVersion<'_>| {
                newer.head.previous() == Some(version.index) && version.has_same_key(newer)
            };
            if !versions.last().is_none_or(follows) {
                return Err(RowProofError::NotAHistory);
            }
            versions.push(version);
        }
        let first = versions.first().ok_or(RowProofError::NotAHistory)?;
        let latest = self.latest.as_ref();
        let latest = latest.map(|latest| parts.verify_latest(latest, first));
        let latest = latest.transpose()?;
        parts.check_all_used()?;
        Ok(ProvedRow { versions, latest })
    }
}

/// Returns the values of the shown fields that records contain only as hashes.
pub fn long_values<'a>(
    schema: &Schema,
    columns: &'a [u8],
    is_shown: impl Fn(usize) -> bool,
) -> Result<Vec<&'a [u8]>, ValuesError> {
    let fields = schema.split_fields(columns)?.into_iter().enumerate();
    let shown = fields.filter(|(index, _)| is_shown(*index));
    let values = shown.flat_map(|(_, columns)| ColumnValues::new(columns).flatten().flatten());
    Ok(values
        .filter(|value| value.len() > INLINE_BYTES_MAX)
        .collect())
}

impl ProvedVersion<'_> {
    /// Reads a row of the table [`LATEST_RECORDS_TABLE`].
    fn read_latest_records(&self) -> Option<(LeafCount, MerkleRoot)> {
        let [(_, ProvedValue::Cell(count)), (_, ProvedValue::Cell(root))] = self.columns[..] else {
            return None;
        };
        let count = u64::from_le_bytes(count.try_into().ok()?);
        let root = MerkleRoot::new(Hash::new(root.try_into().ok()?));
        let is_valid = self.schema.table_id == LATEST_RECORDS_TABLE
            && self.head.operation != Operation::Delete
            && count == self.index.get();
        is_valid.then_some((LeafCount::new(count), root))
    }

    /// Reports whether another version is in the same table, and shows no other primary key.
    fn has_same_key(&self, other: &Self) -> bool {
        let key = |version: &Self| {
            let columns = version.columns.iter();
            let key = columns.filter(|(column, _)| column.key_position > 0);
            let key = key.map(|(column, value)| (column.key_position, *value));
            key.collect::<BTreeMap<_, _>>()
        };
        let (own, other_key) = (key(self), key(other));
        self.schema.table_id == other.schema.table_id
            && own.iter().all(|(position, value)| {
                let other = other_key.get(position);
                *value == ProvedValue::Hidden
                    || other.is_none_or(|other| other == value || *other == ProvedValue::Hidden)
            })
    }
}

/// Long values of a file that no record has used yet.
struct LongValues<'a> {
    rest: &'a [Bytes<ROW_PROOF_BYTES_MAX>],
    /// Hash of the first one.
    next: Option<Hash>,
}

impl<'a> LongValues<'a> {
    fn new(rest: &'a [Bytes<ROW_PROOF_BYTES_MAX>]) -> Self {
        let next = rest.first().map(|value| Domain::RecordValue.hash(value));
        Self { rest, next }
    }

    /// Takes the first value, if it has this hash.
    fn take(&mut self, hash: Hash) -> Option<&'a [u8]> {
        let (first, rest) = self.rest.split_first()?;
        if self.next != Some(hash) {
            return None;
        }
        *self = Self::new(rest);
        Some(first)
    }
}

/// Parts of a file that records share.
struct Parts<'a> {
    /// Anchors. Those that a record has used are marked.
    anchors: Vec<(Anchor, bool)>,
    schemas: Vec<(SchemaHash, &'a Schema)>,
    used_schemas: Vec<bool>,
    /// Values that no record has used yet.
    long_values: LongValues<'a>,
}

impl<'a> Parts<'a> {
    fn verify_record(
        &mut self,
        proved: &'a ProvedRecord,
    ) -> Result<ProvedVersion<'a>, RowProofError> {
        let index = proved.inclusion.index;
        let anchor = self.anchors.get_mut(usize::from(proved.anchor));
        let (anchor, is_used) = anchor.ok_or(RowProofError::Parts("anchors"))?;
        *is_used = true;
        let record = proved.record.to_record().encode();
        let is_included = proved.inclusion.verify(anchor.root, &record);
        is_included.map_err(|error| RowProofError::Inclusion { index, error })?;
        let hash = proved.record.head.schema;
        let number = self.schemas.binary_search_by_key(&hash, |(hash, _)| *hash);
        let number = number.map_err(|_| RowProofError::Parts("schemas"))?;
        self.used_schemas[number] = true;
        let (_, schema) = self.schemas[number];
        let columns = read_columns(&proved.record, schema, &mut self.long_values);
        Ok(ProvedVersion {
            index,
            head: &proved.record.head,
            schema,
            columns: columns.ok_or(RowProofError::Schema { index })?,
            anchor: anchor.clone(),
        })
    }

    fn verify_latest(
        &mut self,
        proof: &'a LatestProof,
        version: &ProvedVersion<'_>,
    ) -> Result<ProvedLatest, RowProofError> {
        let commitment = self.verify_record(&proof.commitment)?;
        let error = RowProofError::NotLatest(version.index);
        let (record_count, root) = commitment.read_latest_records().ok_or(error.clone())?;
        let is_latest = version.head.operation != Operation::Delete
            && version.index.get() < record_count.get()
            && verify_latest(root, version.index, &proof.chunk, &proof.inclusion);
        if !is_latest {
            return Err(error);
        }
        Ok(ProvedLatest {
            time: commitment.head.time,
            record_count,
            anchor: commitment.anchor,
        })
    }

    fn check_all_used(&self) -> Result<(), RowProofError> {
        let parts = [
            ("anchors", self.anchors.iter().any(|(_, is_used)| !is_used)),
            ("schemas", self.used_schemas.contains(&false)),
            ("long values", !self.long_values.rest.is_empty()),
        ];
        match parts.into_iter().find(|(_, is_unused)| *is_unused) {
            Some((name, _)) => Err(RowProofError::Parts(name)),
            None => Ok(()),
        }
    }
}

/// Returns the columns of a record; `None` if it does not have the fields of the schema.
fn read_columns<'a>(
    record: &'a DisclosedRecord,
    schema: &'a Schema,
    long_values: &mut LongValues<'a>,
) -> Option<Vec<(&'a Column, ProvedValue<'a>)>> {
    if record.fields.len() != schema.fields.len() {
        return None;
    }
    let mut columns = Vec::with_capacity(schema.column_count());
    for (field, shown) in schema.fields.iter().zip(record.fields.iter()) {
        let DisclosedField::Shown { columns: bytes, .. } = shown else {
            let hidden = field.columns.iter();
            columns.extend(hidden.map(|column| (column, ProvedValue::Hidden)));
            continue;
        };
        let mut values = DisclosedValues::new(bytes);
        for column in field.columns.iter() {
            let value = match values.next()?.ok()? {
                DisclosedValue::Null => ProvedValue::Null,
                DisclosedValue::Value(cell) => ProvedValue::Cell(cell),
                DisclosedValue::Long { length, hash } => match long_values.take(hash) {
                    Some(value) if value.len() as u64 != length => return None,
                    Some(value) => ProvedValue::Cell(value),
                    None => ProvedValue::Hashed { length, hash },
                },
            };
            columns.push((column, value));
        }
        if values.next().is_some() {
            return None;
        }
    }
    Some(columns)
}
