//! Anchors: proofs that a blockchain has committed to a part of the record log.
//!
//! An anchor is not part of the partition's content: it follows from the chain, and the record log does not
//! contain it.

use pyralog_kv::{Durability, ReadError, RowError, ScanKind};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::merkle::{Extension, MerkleRoot, Peaks};
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_records::Anchor;

use crate::commit_group::CommitGroup;
use crate::error::CommitError;
use crate::header::PartitionId;
use crate::pyramid::Pyramid;
use crate::rows::{Anchors, LogKey, ProofValue};
use crate::rows::{Mark, Marks};
use crate::snapshot::PartitionSnapshot;

impl Pyramid {
    /// Stores a verified proof of an anchor durably. It replaces one with the same number of records.
    pub async fn put_anchor(
        &self,
        partition: PartitionId,
        count: LeafCount,
        proof: &ChainProof,
    ) -> Result<(), CommitError> {
        self.check_space_for_cleanup()?;
        if let Some(log) = self.log.get() {
            return self.replicate_anchor(&**log, count, proof).await;
        }
        let mut group = CommitGroup::new(&self.shared.database);
        group.put_anchor(partition, count, proof.clone());
        let (batch, _) = group.finish();
        let written = (self.shared).write(batch, Durability::Synced, "storing an anchor");
        Ok(written?)
    }
}

impl PartitionSnapshot {
    /// Returns the first anchor with at least `count` records.
    pub fn find_anchor(&self, count: LeafCount) -> Result<Option<(Anchor, ChainProof)>, ReadError> {
        self.scan_anchors(count, 1)
            .map(|anchors| anchors.into_iter().next())
    }

    /// Reports whether the partition comes from a backup or a recovery, and has anchored no record that it has added since.
    /// Its journal may then have records that it lacks.
    pub fn is_restored(&self) -> Result<bool, ReadError> {
        let anchored = self
            .latest_anchor()?
            .map_or(0, |(anchor, _)| anchor.count.get());
        Ok(self
            .reader()
            .get::<Marks, _>(&Mark::Restored(self.id), Ok)?
            .is_some_and(|restored| anchored <= restored.0))
    }

    /// Returns the last anchor.
    pub fn latest_anchor(&self) -> Result<Option<(Anchor, ChainProof)>, ReadError> {
        let reader = self.reader();
        let cursor = reader.scan_backward::<Anchors>(self.id.bounds(), ScanKind::Cached);
        let found = cursor.row::<Anchors, _>(|key, proof| self.read_anchor(key, proof))?;
        Ok(found.flatten())
    }

    /// Returns the anchors with at least `from` records in ascending order, at most `limit`.
    pub fn scan_anchors(
        &self,
        from: LeafCount,
        limit: usize,
    ) -> Result<Vec<(Anchor, ChainProof)>, ReadError> {
        let reader = self.reader();
        let mut cursor = reader.scan::<Anchors>(self.anchor_key(from).onward(), ScanKind::Cached);
        let mut anchors = Vec::new();
        while anchors.len() < limit {
            let found = cursor.row::<Anchors, _>(|key, proof| self.read_anchor(key, proof))?;
            let Some(anchor) = found.flatten() else {
                break;
            };
            anchors.push(anchor);
            cursor.next();
        }
        Ok(anchors)
    }

    fn anchor_key(&self, count: LeafCount) -> LogKey {
        LogKey {
            partition: self.id,
            index: LeafIndex::new(count.get()),
        }
    }

    fn read_anchor(
        &self,
        key: LogKey,
        ProofValue(proof): ProofValue,
    ) -> Result<Option<(Anchor, ChainProof)>, RowError> {
        if key.partition != self.id {
            return Ok(None);
        }
        let anchor = Anchor::read(&proof).filter(|anchor| anchor.count.get() == key.index.get());
        Ok(Some((anchor.ok_or(RowError::Invalid)?, proof)))
    }

    /// Returns the records after the first `from` ones, for the journal on the chain; `None` if
    /// there are none.
    pub fn extension(&self, from: LeafCount) -> Result<Option<Extension>, ReadError> {
        let reader = self.reader();
        Extension::new(from, self.version(), |position| {
            self.read_node(&reader, position)
        })
    }

    /// Returns the commitment to the first `count` records, of which there must be as many.
    pub fn record_root_at(&self, count: LeafCount) -> Result<MerkleRoot, ReadError> {
        let reader = self.reader();
        let mut peaks = Peaks::default();
        let all = Extension::new(peaks.count(), count, |position| {
            self.read_node(&reader, position)
        })?;
        if let Some(all) = all {
            let is_extended = peaks.extend(&all);
            debug_assert!(is_extended, "it begins with the first record");
        }
        Ok(peaks.root())
    }
}
