//! Check of the record log against its nodes, the header and the anchors.

use std::iter::Peekable;
use std::slice;

use pyralog_kv::ScanKind;
use pyralog_primitives::merkle::Peaks;
use pyralog_primitives::{Hash, LeafCount};
use pyralog_records::{Anchor, LatestRecords};

use super::record_sum::RecordSum;
use super::report::{AuditProblem, VerifyError};
use super::{OnProblem, PartitionData};
use crate::commit_group::NODE_LEVELS;
use crate::latest_records::read_commitments;
use crate::rows::{Log, LogKey, NodeKey, Nodes};

/// Number of leaves that are hashed together. Too low: few are hashed in parallel. Too high: they do not
/// fit into the cache of the processor.
const BATCH_LEAVES: usize = 4_096;

/// Result of checking the record log.
pub(super) struct CheckedLog<'a> {
    pub(super) count: LeafCount,
    /// Number of records with content.
    pub(super) with_content: u64,
    /// Records without content.
    pub(super) missing: Vec<u64>,
    /// Sum over the records with content.
    pub(super) sum: RecordSum<'a>,
}

/// Tree of the record log, as far as it was read.
struct Tree<'a> {
    data: PartitionData<'a>,
    peaks: Peaks,
    /// Leaves that are not hashed yet.
    leaves: Vec<Hash>,
    anchors: Peekable<slice::Iter<'a, Anchor>>,
}

impl<'a> PartitionData<'a> {
    /// Checks leaves and nodes against the header and the anchors.
    pub(super) fn check_log(
        &self,
        on_problem: &mut OnProblem<'_>,
    ) -> Result<CheckedLog<'a>, VerifyError> {
        let (reader, id) = (self.reader, self.id);
        let mut tree = Tree {
            data: *self,
            peaks: Peaks::default(),
            leaves: Vec::new(),
            anchors: self.anchors.iter().peekable(),
        };
        let mut log = CheckedLog {
            count: LeafCount::new(0),
            with_content: 0,
            missing: Vec::new(),
            sum: RecordSum::new(self.hasher),
        };
        let mut latest = LatestRecords::default();
        let mut commitments = read_commitments(reader, id)?;
        let mut cursor = reader.scan::<Log>(id.bounds(), ScanKind::Bulk);
        loop {
            tree.check_anchors(log.count, on_problem)?;
            if let Some(root) = commitments.remove(&log.count.get())
                && root != Some(latest.root())
            {
                on_problem(AuditProblem::Latest(log.count))?;
            }
            let found = cursor.row::<Log, _>(|found: LogKey, entry| {
                if found.partition != id {
                    return Ok(None);
                }
                if entry.key.is_some() {
                    log.with_content += 1;
                    log.sum.add(found.index, &entry);
                } else {
                    log.missing.push(found.index.get());
                }
                Ok(Some((found.index, entry.leaf, entry.previous)))
            })?;
            let Some((index, leaf, previous)) = found.flatten() else {
                break;
            };
            // Each record follows the latest one of its row.
            if index.get() != log.count.get() || !latest.append(previous) {
                on_problem(AuditProblem::Log(log.count))?;
                return Ok(log);
            }
            log.count = LeafCount::new(index.get() + 1);
            tree.leaves.push(leaf);
            if tree.leaves.len() == BATCH_LEAVES {
                tree.hash_leaves(on_problem)?;
            }
            cursor.next();
        }
        tree.hash_leaves(on_problem)?;
        // The chain knows records that this log lacks.
        if let Some(anchor) = tree.anchors.next() {
            on_problem(AuditProblem::Anchor {
                count: anchor.count,
                height: anchor.height,
            })?;
        }
        if tree.peaks != self.header.log {
            on_problem(AuditProblem::Log(log.count))?;
        }
        Ok(log)
    }
}

impl Tree<'_> {
    /// Compares the log with the anchors of its first `count` records.
    fn check_anchors(
        &mut self,
        count: LeafCount,
        on_problem: &mut OnProblem<'_>,
    ) -> Result<(), VerifyError> {
        while let Some(anchor) = self.anchors.next_if(|anchor| anchor.count == count) {
            self.hash_leaves(on_problem)?;
            if anchor.root != self.peaks.root() {
                on_problem(AuditProblem::Anchor {
                    count: anchor.count,
                    height: anchor.height,
                })?;
            }
        }
        Ok(())
    }

    /// Appends the leaves to the tree, and compares the stored nodes above them.
    fn hash_leaves(&mut self, on_problem: &mut OnProblem<'_>) -> Result<(), VerifyError> {
        let mut nodes = Vec::new();
        let appended = self
            .peaks
            .append_leaves(&self.leaves, &mut |position, root| {
                let (level, index) = position.to_parts();
                if level.is_multiple_of(NODE_LEVELS) {
                    let key = NodeKey {
                        partition: self.data.id,
                        level: u8::try_from(level).expect("a tree has at most 64 levels"),
                        index,
                    };
                    nodes.push((key, root));
                }
            });
        assert!(appended, "no log reaches 2^64 records");
        self.leaves.clear();
        for (key, root) in nodes {
            let stored = self.data.reader.get::<Nodes, _>(&key, |node| Ok(node.0))?;
            if stored != Some(root) {
                on_problem(AuditProblem::Log(self.peaks.count()))?;
            }
        }
        Ok(())
    }
}
