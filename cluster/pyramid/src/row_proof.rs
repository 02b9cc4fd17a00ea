//! Creates proof files of rows.

use std::collections::BTreeMap;

use pyralog_kv::{ReadError, RowError, corrupt_row};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::{Bytes, Canonical as _};
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_records::{
    DisclosedRecord, LatestProof, Operation, PROVED_RECORD_COUNT_MAX, ProvedRecord,
    ROW_PROOF_BYTES_MAX, RowProof, Schema, SchemaHash, long_values,
};

use crate::error::SnapshotError;
use crate::latest_records::LatestBits;
use crate::rows::{Log, LogKey};
use crate::snapshot::PartitionSnapshot;

/// Memory for long values and records in a file. The rest is for paths and anchors.
const CONTENT_BYTES_MAX: usize = ROW_PROOF_BYTES_MAX / 2;

/// Versions of a row that a proof file contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProofScope {
    /// Only the given one.
    Version,
    /// The given one and all retained ones before it.
    History,
}

/// Error of creating a proof file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProveError {
    /// No anchor covers the record yet. Retry after the next one.
    #[error("record {record} is not anchored yet: {anchored} records are")]
    NotAnchored {
        /// Index of the record.
        record: LeafIndex,
        /// Number of anchored records.
        anchored: LeafCount,
    },
    /// The content was pruned or erased.
    #[error("the content of record {0} was pruned or erased")]
    NotRetained(LeafIndex),
    /// The stored row does not have the hash of its record. The operator must act.
    #[error("the row was changed outside of a transaction: it does not match record {0}")]
    Changed(LeafIndex),
    /// The record was replaced, or deletes the row.
    #[error("record {0} is not the current version of a row")]
    NotLatest(LeafIndex),
    /// The versions of the row do not fit into a file.
    #[error("the row has more than {PROVED_RECORD_COUNT_MAX} versions, or they are too long")]
    TooLong,
    /// The partition cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
}

impl From<ReadError> for ProveError {
    fn from(error: ReadError) -> Self {
        Self::Snapshot(error.into())
    }
}

impl PartitionSnapshot {
    /// Creates a proof file of a record, and of the earlier versions of its row if `scope` says so.
    /// It shows the fields with a column for whose position `is_shown` returns `true`.
    ///
    /// Each version has its first anchor in the journal of the latest one, which is the oldest evidence of it there.
    pub fn prove_row(
        &self,
        record: LeafIndex,
        scope: ProofScope,
        is_shown: impl Fn(usize) -> bool,
    ) -> Result<RowProof, ProveError> {
        let parts = self.collect_versions(record, record, scope, is_shown)?;
        parts.into_proof().ok_or(ProveError::TooLong)
    }

    /// Like [`Self::prove_row`], but also proves that the record was the latest one of its row when the
    /// database committed to these bits.
    pub fn prove_current_row(
        &self,
        record: LeafIndex,
        scope: ProofScope,
        is_shown: impl Fn(usize) -> bool,
        bits: LatestBits,
    ) -> Result<RowProof, ProveError> {
        let mut parts = self.collect_versions(record, bits.commitment, scope, is_shown)?;
        let (_, version) = &parts.records[0];
        if version.record.head.operation == Operation::Delete {
            return Err(ProveError::NotLatest(record));
        }
        let (count, commitment) = self
            .prove_record(bits.commitment, &|_| true, &mut parts)?
            .ok_or(ProveError::NotRetained(bits.commitment))?;
        let latest = LatestProof {
            commitment,
            chunk: bits.chunk,
            inclusion: bits.inclusion,
        };
        parts.latest = Some((count, latest));
        parts.into_proof().ok_or(ProveError::TooLong)
    }

    /// Collects the versions of a row for a file whose last record is `newest`.
    fn collect_versions(
        &self,
        record: LeafIndex,
        newest: LeafIndex,
        scope: ProofScope,
        is_shown: impl Fn(usize) -> bool,
    ) -> Result<Parts, ProveError> {
        let anchor = self.find_anchor(LeafCount::new(newest.get().saturating_add(1)))?;
        let fork = anchor.and_then(|(anchor, _)| anchor.fork());
        let mut parts = Parts {
            fork_point: fork.map_or(0, |fork| fork.records.get()),
            ..Parts::default()
        };
        let mut next = Some(record);
        while let Some(index) = next {
            let Some(version) = self.prove_record(index, &is_shown, &mut parts)? else {
                break;
            };
            let previous = version.1.record.head.previous();
            next = previous.filter(|_| scope == ProofScope::History);
            parts.records.push(version);
            if parts.records.len() > PROVED_RECORD_COUNT_MAX
                || parts.content_bytes > CONTENT_BYTES_MAX
            {
                return Err(ProveError::TooLong);
            }
        }
        if parts.records.is_empty() {
            return Err(ProveError::NotRetained(record));
        }
        Ok(parts)
    }

    /// Returns a record with the number of records of its first anchor, and adds what it needs to the
    /// parts; `None` if its content is not retained.
    fn prove_record(
        &self,
        index: LeafIndex,
        is_shown: &impl Fn(usize) -> bool,
        parts: &mut Parts,
    ) -> Result<Option<(LeafCount, ProvedRecord)>, ProveError> {
        if index.get() >= self.version().get() {
            return Err(SnapshotError::NoRecord(index).into());
        }
        let Some(entry) = self.record(index)? else {
            return Ok(None);
        };
        let row = entry.row();
        let log_key = LogKey {
            partition: self.id,
            index,
        };
        let corrupt = |damage| corrupt_row::<Log>(&log_key, damage);
        let schema = self
            .schemas()
            .get(entry.key(), row.schema)
            .map_err(corrupt)?;
        let Some((anchor, proof)) =
            self.find_anchor(LeafCount::new(index.get().max(parts.fork_point) + 1))?
        else {
            let anchored = self.latest_anchor()?.map(|(anchor, _)| anchor.count);
            return Err(ProveError::NotAnchored {
                record: index,
                anchored: anchored.unwrap_or_default(),
            });
        };
        let mut position = 0;
        let fields = schema.schema.fields.iter().map(|field| {
            let columns = position..position + field.columns.len();
            position = columns.end;
            columns.into_iter().any(is_shown)
        });
        let fields: Vec<bool> = fields.collect();
        let is_shown = |field: usize| fields[field];
        let invalid = |_| corrupt(RowError::Invalid);
        let record = DisclosedRecord::new(&schema.schema, &row.to_content(schema), is_shown);
        let values = long_values(&schema.schema, row.values, is_shown).map_err(invalid)?;
        let proved = ProvedRecord {
            anchor: 0,
            inclusion: self.prove_inclusion(index, anchor.count)?,
            record: record.map_err(invalid)?,
        };
        let hashed = proved.record.to_record().encode();
        let is_included = proved.inclusion.verify(anchor.root, &hashed);
        is_included.map_err(|_| ProveError::Changed(index))?;
        parts.content_bytes += borsh::to_vec(&proved).map_or(usize::MAX, |bytes| bytes.len());
        parts.content_bytes += values.iter().map(|value| value.len()).sum::<usize>();
        parts
            .long_values
            .extend(values.into_iter().map(<[u8]>::to_vec));
        parts.anchors.insert(anchor.count, proof);
        parts.schemas.insert(schema.hash, schema.schema.clone());
        Ok(Some((anchor.count, proved)))
    }
}

/// Parts of a proof file.
#[derive(Default)]
struct Parts {
    /// Number of records up to which the anchors are in other journals.
    fork_point: u64,
    anchors: BTreeMap<LeafCount, ChainProof>,
    schemas: BTreeMap<SchemaHash, Schema>,
    /// Records with the number of records of their anchors.
    records: Vec<(LeafCount, ProvedRecord)>,
    long_values: Vec<Vec<u8>>,
    content_bytes: usize,
    latest: Option<(LeafCount, LatestProof)>,
}

impl Parts {
    fn into_proof(self) -> Option<RowProof> {
        let counts: Vec<LeafCount> = self.anchors.keys().copied().collect();
        let set_anchor = |(count, record)| {
            let anchor = counts.binary_search(&count).ok()?;
            let anchor = u16::try_from(anchor).ok()?;
            Some(ProvedRecord { anchor, ..record })
        };
        let latest = match self.latest {
            Some((count, latest)) => Some(LatestProof {
                commitment: set_anchor((count, latest.commitment))?,
                ..latest
            }),
            None => None,
        };
        let records = self.records.into_iter().map(set_anchor);
        let anchors = self.anchors.into_values().collect();
        let schemas = self.schemas.into_values().collect();
        let long_values = self.long_values.into_iter().map(Bytes::new);
        let long_values = long_values.collect::<Result<_, _>>().ok()?;
        let records = records.collect::<Option<_>>()?;
        let proof = RowProof::new(anchors, schemas, records, long_values, latest).ok()?;
        (proof.encode().len() <= ROW_PROOF_BYTES_MAX).then_some(proof)
    }
}
