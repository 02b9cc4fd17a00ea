//! Proofs of records.

use pyralog_kv::{ReadError, Reader, RowError, ScanKind, corrupt_row};
use pyralog_primitives::kernel::{RawHash, hash_pairs};
use pyralog_primitives::merkle::{InclusionProof, MerkleRoot, NodePosition, prove_inclusion};
use pyralog_primitives::{Domain, Hash, LeafCount, LeafIndex};
use pyralog_records::{DisclosedRecord, Schema};

use crate::commit_group::NODE_LEVELS;
use crate::error::SnapshotError;
use crate::row_proof::ProveError;
use crate::rows::{Log, LogKey, NodeKey, Nodes};
use crate::snapshot::PartitionSnapshot;

impl PartitionSnapshot {
    /// Returns the commitment to all records.
    pub fn record_root(&self) -> MerkleRoot {
        self.header.log.root()
    }

    /// Proves that a record is among the first `count` ones, of which there must be as many.
    pub fn prove_inclusion(
        &self,
        index: LeafIndex,
        count: LeafCount,
    ) -> Result<InclusionProof, SnapshotError> {
        let reader = self.reader();
        let stored = |position| self.read_node(&reader, position);
        let proof = prove_inclusion(index, count, stored)?;
        proof.ok_or(SnapshotError::NoRecord(index))
    }

    /// Returns the schema of a record.
    pub fn record_schema(&self, index: LeafIndex) -> Result<&Schema, ProveError> {
        let record = self.record(index)?;
        let record = record.ok_or(ProveError::NotRetained(index))?;
        let schema = self.schemas().get(record.key(), record.row().schema);
        let schema = schema.map_err(|damage| {
            let partition = self.id;
            corrupt_row::<Log>(&LogKey { partition, index }, damage)
        })?;
        Ok(&schema.schema)
    }

    /// Returns a record that shows the fields for which `is_shown` returns `true`; `None` if its
    /// content is no longer retained.
    pub fn disclose(
        &self,
        index: LeafIndex,
        is_shown: impl Fn(usize) -> bool,
    ) -> Result<Option<DisclosedRecord>, SnapshotError> {
        let reader = self.reader();
        let log_key = LogKey {
            partition: self.id,
            index,
        };
        let key = reader.get::<Log, _>(&log_key, |entry| Ok(entry.key.map(<[u8]>::to_vec)))?;
        let Some(key) = key.ok_or(SnapshotError::NoRecord(index))? else {
            return Ok(None);
        };
        let entry = self.find_content(&reader, index, key)?;
        let row = entry.row();
        let corrupt = |damage| corrupt_row::<Log>(&log_key, damage);
        let schema = self
            .schemas()
            .get(entry.key(), row.schema)
            .map_err(corrupt)?;
        let disclosed = DisclosedRecord::new(&schema.schema, &row.to_content(schema), is_shown);
        let disclosed = disclosed.map_err(|_| corrupt(RowError::Invalid))?;
        Ok(Some(disclosed))
    }

    /// Returns the root of a perfect subtree. Every fourth level is stored; the ones between
    /// follow from at most eight nodes.
    pub(crate) fn read_node(
        &self,
        reader: &Reader<'_>,
        position: NodePosition,
    ) -> Result<Hash, ReadError> {
        let (level, index) = position.to_parts();
        let stored_level = level - level % NODE_LEVELS;
        let count = 1_usize << (level - stored_level);
        let first = index * count as u64;
        let mut nodes = if stored_level == 0 {
            self.read_leaves(reader, first, count)?
        } else {
            let level = u8::try_from(stored_level).expect("a tree has at most 64 levels");
            self.read_nodes(reader, level, first, count)?
        };
        while nodes.len() > 1 {
            let (pairs, _) = nodes.as_flattened().as_chunks();
            let mut parents = vec![RawHash::default(); pairs.len()];
            hash_pairs(Domain::MerkleNode, pairs, &mut parents);
            nodes = parents;
        }
        Ok(Hash::new(nodes[0]))
    }

    fn read_leaves(
        &self,
        reader: &Reader<'_>,
        first: u64,
        count: usize,
    ) -> Result<Vec<RawHash>, ReadError> {
        let key = |index| LogKey {
            partition: self.id,
            index: LeafIndex::new(index),
        };
        let mut cursor = reader.scan::<Log>(key(first).onward(), ScanKind::Cached);
        let mut leaves = Vec::with_capacity(count);
        for index in (first..).take(count) {
            let leaf = cursor.row::<Log, _>(|found, entry| {
                let is_next = found == key(index);
                Ok(is_next.then_some(*entry.leaf.as_bytes()))
            })?;
            let missing = || corrupt_row::<Log>(&key(index), RowError::Missing);
            leaves.push(leaf.flatten().ok_or_else(missing)?);
            cursor.next();
        }
        Ok(leaves)
    }

    fn read_nodes(
        &self,
        reader: &Reader<'_>,
        level: u8,
        first: u64,
        count: usize,
    ) -> Result<Vec<RawHash>, ReadError> {
        let nodes = (first..).take(count).map(|index| {
            let key = NodeKey {
                partition: self.id,
                level,
                index,
            };
            let hash = reader.get_required::<Nodes, _>(&key, |node| Ok(node.0))?;
            Ok(*hash.as_bytes())
        });
        nodes.collect()
    }
}
