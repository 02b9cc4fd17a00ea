//! Append-only list of which only the peaks are stored.
//!
//! If the caller stores the roots that [`Peaks::append`] returns, by position, it can
//! later prove each entry without a tree in memory.

use std::io::Read;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::extension::Extension;
use super::lanes::{hash_leaf, hash_parent, hash_parents};
use super::proof::InclusionProof;
use super::shape::{NodePosition, inclusion_subtrees, peak_positions, subtree_root};
use super::{MerkleRoot, Node};
use crate::codec::{BoundError, List};
use crate::hash::Hash;
use crate::numbers::{LeafCount, LeafIndex};

/// Maximum number of peaks: one for each bit of the count.
const PEAK_COUNT_MAX: usize = 64;

/// Length of a list, and the roots of the perfect trees that it consists of (the peaks),
/// largest first.
#[derive(
    Clone, Debug, Default, PartialEq, Eq, BorshSerialize, Serialize, Deserialize, JsonSchema,
)]
#[serde(try_from = "Parts", into = "Parts")]
pub struct Peaks {
    count: u64,
    roots: List<Hash, PEAK_COUNT_MAX>,
}

impl Peaks {
    pub(crate) const ENCODED_BYTES_MAX: usize = 8 + 4 + PEAK_COUNT_MAX * Hash::BYTES;

    /// Returns the number of entries.
    pub fn count(&self) -> LeafCount {
        LeafCount::new(self.count)
    }

    /// Returns the commitment to all entries; equals [`super::MountainRange::root`].
    pub fn root(&self) -> MerkleRoot {
        let mut peaks = self.roots.iter().map(|root| *root.as_bytes()).rev();
        let last = peaks.next().unwrap_or_default();
        let tree: Node = peaks.fold(last, |right, left| hash_parent(&left, &right));
        MerkleRoot::from_tree_root(self.count(), &tree)
    }

    /// Appends an entry. Returns its leaf hash and the roots of the perfect trees that it
    /// completes, with their positions. Returns `None` without a change if the list
    /// already has 2^64 - 1 entries.
    pub fn append(&mut self, record: &[u8]) -> Option<Vec<(NodePosition, Hash)>> {
        self.append_leaf(Hash::new(hash_leaf(record)))
    }

    /// Like [`Self::append`], with the leaf hash of the entry.
    pub fn append_leaf(&mut self, leaf: Hash) -> Option<Vec<(NodePosition, Hash)>> {
        let count = self.count.checked_add(1)?;
        let position = NodePosition {
            level: 0,
            index: self.count,
        };
        Some(self.append_subtree(position, leaf, count))
    }

    /// Appends entries by their leaf hashes. Passes the roots of all perfect trees of two and more entries
    /// that they complete to `visit`. Returns `false` without a change if the list would have more than
    /// 2^64 - 1 entries.
    ///
    /// Hashes many nodes at once, unlike [`Self::append_leaf`].
    pub fn append_leaves(
        &mut self,
        leaves: &[Hash],
        visit: &mut dyn FnMut(NodePosition, Hash),
    ) -> bool {
        if self.count.checked_add(leaves.len() as u64).is_none() {
            return false;
        }
        let mut rest = leaves;
        while !rest.is_empty() {
            // The largest perfect tree that begins here.
            let height = self.count.trailing_zeros().min(rest.len().ilog2());
            let (subtree, after) = rest.split_at(1 << height);
            rest = after;
            let mut row: Vec<Node> = subtree.iter().map(|leaf| *leaf.as_bytes()).collect();
            for level in 1..=height {
                let mut parents = Vec::with_capacity(row.len() / 2);
                hash_parents(&row, &mut parents);
                row = parents;
                if level < height {
                    for (root, index) in row.iter().zip(self.count >> level..) {
                        visit(NodePosition { level, index }, Hash::new(*root));
                    }
                }
            }
            let position = NodePosition {
                level: height,
                index: self.count >> height,
            };
            let count = self.count + (1 << height);
            for (position, root) in self.append_subtree(position, Hash::new(row[0]), count) {
                if position.level > 0 {
                    visit(position, root);
                }
            }
        }
        true
    }

    /// Appends entries that are stored elsewhere. Returns `false` without a change if the list
    /// does not have the number of entries that the extension begins with.
    pub fn extend(&mut self, extension: &Extension) -> bool {
        if extension.from() != self.count() {
            return false;
        }
        for (position, root) in extension.subtrees() {
            let (level, index) = position.to_parts();
            // The end of the last subtree is that of the extension, which fits.
            self.append_subtree(position, root, (index + 1) << level);
        }
        true
    }

    /// Appends a perfect tree, after which the list has `count` entries. The number of entries
    /// before it must be a multiple of its size.
    fn append_subtree(
        &mut self,
        mut position: NodePosition,
        root: Hash,
        count: u64,
    ) -> Vec<(NodePosition, Hash)> {
        let mut roots = std::mem::take(&mut self.roots).into_vec();
        let mut node = *root.as_bytes();
        let mut complete = vec![(position, root)];
        // A right child completes its parent; the left one is the last peak.
        while let (parent, true) = position.parent() {
            let left = roots.pop().expect("a right child has its left one as peak");
            node = hash_parent(left.as_bytes(), &node);
            position = parent;
            complete.push((position, Hash::new(node)));
        }
        roots.push(Hash::new(node));
        self.count = count;
        self.roots = List::new(roots).expect("one for each bit of a count");
        complete
    }
}

impl BorshDeserialize for Peaks {
    fn deserialize_reader<R: Read>(reader: &mut R) -> std::io::Result<Self> {
        let (count, roots) = BorshDeserialize::deserialize_reader(reader)?;
        Ok(Self::try_from(Parts {
            count: LeafCount::new(count),
            roots,
        })?)
    }
}

/// Decoded peaks, before their number is checked against the count.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
struct Parts {
    count: LeafCount,
    roots: List<Hash, PEAK_COUNT_MAX>,
}

impl TryFrom<Parts> for Peaks {
    type Error = BoundError;

    fn try_from(Parts { count, roots }: Parts) -> Result<Self, BoundError> {
        let count = count.get();
        if count.count_ones() as usize == roots.len() {
            return Ok(Self { count, roots });
        }
        Err(BoundError::Rule {
            what: "peaks",
            rule: "there is one for each bit of the count",
        })
    }
}

impl From<Peaks> for Parts {
    fn from(peaks: Peaks) -> Self {
        Self {
            count: peaks.count(),
            roots: peaks.roots,
        }
    }
}

/// Proves the inclusion of the entry at `index` in a list of `count` entries, from stored
/// roots of perfect trees. Returns `Ok(None)` if the list has no such entry, and forwards
/// errors of the function that reads the roots.
pub fn prove_inclusion<E>(
    index: LeafIndex,
    count: LeafCount,
    mut stored: impl FnMut(NodePosition) -> Result<Hash, E>,
) -> Result<Option<InclusionProof>, E> {
    if index.get() >= count.get() {
        return Ok(None);
    }
    let mut path = Vec::new();
    for leaves in inclusion_subtrees(index.get(), count.get()) {
        let mut roots = Vec::new();
        for position in peak_positions(leaves.clone()) {
            roots.push((position, *stored(position)?.as_bytes()));
        }
        let node = |position: NodePosition| find(&roots, position);
        path.extend(subtree_root(leaves, node, hash_parent).map(Hash::new));
    }
    let path = List::new(path).expect("a tree over u64 leaves has at most 64 levels");
    Ok(Some(InclusionProof { count, index, path }))
}

fn find(roots: &[(NodePosition, Node)], wanted: NodePosition) -> Node {
    let found = roots.iter().find(|(position, _)| *position == wanted);
    found.expect("the same mountains were read a line above").1
}
