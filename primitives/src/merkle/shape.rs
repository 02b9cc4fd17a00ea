//! Tree shape: positions of the nodes, independent of the hash function.
//!
//! Hash functions are passed as closures, so the same code is tested against the SHA-256
//! vectors of Certificate Transparency.

use std::ops::Range;

/// Position of a perfect subtree: the `index`-th tree of 2^`level` leaves, from the left.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    borsh::BorshSerialize,
    borsh::BorshDeserialize,
    serde::Serialize,
    serde::Deserialize,
    schemars::JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct NodePosition {
    pub(super) level: u32,
    pub(super) index: u64,
}

impl NodePosition {
    /// Returns the level and the index.
    pub const fn to_parts(self) -> (u32, u64) {
        (self.level, self.index)
    }

    /// Returns the position of the parent, and whether this is its right child.
    pub(super) fn parent(self) -> (Self, bool) {
        let parent = Self {
            level: self.level + 1,
            index: self.index >> 1,
        };
        (parent, self.index & 1 == 1)
    }
}

/// Returns the roots of the perfect trees that make up the tree over these leaves,
/// largest first. `leaves.start` must be a multiple of the size of the largest one. This
/// holds for all subtrees in RFC 6962.
pub(super) fn peak_positions(leaves: Range<u64>) -> impl DoubleEndedIterator<Item = NodePosition> {
    let count = leaves.end - leaves.start;
    (0..u64::BITS)
        .rev()
        .filter(move |level| count >> level & 1 == 1)
        .map(move |level| {
            // Leaves of the larger perfect trees, which are to the left.
            let left = count
                .checked_shr(level + 1)
                .unwrap_or(0)
                .checked_shl(level + 1)
                .unwrap_or(0);
            NodePosition {
                level,
                index: (leaves.start + left) >> level,
            }
        })
}

/// Returns the largest perfect trees that make up these leaves, from left to right.
pub(super) fn aligned_subtrees(leaves: Range<u64>) -> impl Iterator<Item = NodePosition> {
    let Range { mut start, end } = leaves;
    std::iter::from_fn(move || {
        let left = end.checked_sub(start).filter(|left| *left > 0)?;
        let level = left.ilog2().min(start.trailing_zeros());
        let index = start >> level;
        start += 1 << level;
        Some(NodePosition { level, index })
    })
}

/// Returns the root over these leaves, computed from the roots of perfect trees.
pub(super) fn subtree_root<N>(
    leaves: Range<u64>,
    mut node: impl FnMut(NodePosition) -> N,
    parent: impl Fn(&N, &N) -> N,
) -> Option<N> {
    let mut subtrees = peak_positions(leaves).rev();
    let last = node(subtrees.next()?);
    Some(subtrees.fold(last, |right, position| parent(&node(position), &right)))
}

/// Returns the largest power of two below `count`, which must be at least 2.
fn left_count(count: u64) -> u64 {
    1 << (count - 1).ilog2()
}

/// Returns the subtrees whose roots prove leaf `index` among `count` leaves, lowest first
/// (RFC 6962, section 2.1.1).
pub(super) fn inclusion_subtrees(index: u64, count: u64) -> Vec<Range<u64>> {
    let mut path = Vec::new();
    let mut around = 0..count;
    while around.end - around.start > 1 {
        let border = around.start + left_count(around.end - around.start);
        if index < border {
            path.push(border..around.end);
            around.end = border;
        } else {
            path.push(around.start..border);
            around.start = border;
        }
    }
    path.reverse();
    path
}

/// Returns the subtrees whose roots prove that the tree of `new` leaves starts with the
/// tree of `old` leaves, lowest first (RFC 6962, section 2.1.2). Unlike in the RFC, the
/// first is always the lowest common subtree, even if it is the whole old tree: the
/// verifier has commitments, not the roots of trees.
pub(super) fn consistency_subtrees(old: u64, new: u64) -> Vec<Range<u64>> {
    let mut path = Vec::new();
    let mut around = 0..new;
    while around.end > old {
        let border = around.start + left_count(around.end - around.start);
        if old <= border {
            path.push(border..around.end);
            around.end = border;
        } else {
            path.push(around.start..border);
            around.start = border;
        }
    }
    path.push(around);
    path.reverse();
    path
}

/// Path from a subtree to the root, as a verifier follows it.
struct RootPath {
    /// Index of the current subtree, and of the last subtree at the same level.
    current: u64,
    last: u64,
}

/// Side of the sibling of a subtree.
enum Sibling {
    Left,
    Right,
}

impl RootPath {
    /// Starts `levels` above the leaves, at the subtree that contains leaf `current`;
    /// `last` is the last leaf.
    fn new(current: u64, last: u64, levels: u32) -> Self {
        let above = |leaf: u64| leaf.checked_shr(levels).unwrap_or(0);
        Self {
            current: above(current),
            last: above(last),
        }
    }

    /// Moves up to the next level with a sibling; `None` at the root.
    fn step(&mut self) -> Option<Sibling> {
        if self.is_at_top() {
            return None;
        }
        let sibling = if self.current & 1 == 1 || self.current == self.last {
            // At the right edge some levels have no sibling.
            let skipped = self.current.trailing_zeros();
            self.current >>= skipped;
            self.last >>= skipped;
            Sibling::Left
        } else {
            Sibling::Right
        };
        self.current >>= 1;
        self.last >>= 1;
        Some(sibling)
    }

    fn is_at_top(&self) -> bool {
        self.last == 0
    }
}

/// Returns the root computed from an inclusion path; `None` if the path length does not
/// match the index and count.
pub(super) fn root_from_inclusion<N: Clone>(
    leaf: N,
    index: u64,
    count: u64,
    path: &[N],
    parent: impl Fn(&N, &N) -> N,
) -> Option<N> {
    if index >= count {
        return None;
    }
    let mut climb = RootPath::new(index, count - 1, 0);
    let mut root = leaf;
    for sibling in path {
        root = match climb.step()? {
            Sibling::Left => parent(sibling, &root),
            Sibling::Right => parent(&root, sibling),
        };
    }
    climb.is_at_top().then_some(root)
}

/// Returns the old and the new root computed from a consistency path; `None` if the path
/// length does not match the counts.
pub(super) fn roots_from_consistency<N: Clone>(
    old: u64,
    new: u64,
    path: &[N],
    parent: impl Fn(&N, &N) -> N,
) -> Option<(N, N)> {
    if old == 0 || old > new {
        return None;
    }
    let (shared, path) = path.split_first()?;
    let (mut old_root, mut new_root) = (shared.clone(), shared.clone());
    if old == new {
        return path.is_empty().then_some((old_root, new_root));
    }
    // The lowest subtree that both trees share ends with the last leaf of the old tree.
    // Its height is the number of levels at which that leaf is the last one of its
    // subtree.
    let mut climb = RootPath::new(old - 1, new - 1, (old - 1).trailing_ones());
    for sibling in path {
        match climb.step()? {
            Sibling::Left => {
                old_root = parent(sibling, &old_root);
                new_root = parent(sibling, &new_root);
            }
            Sibling::Right => new_root = parent(&new_root, sibling),
        }
    }
    climb.is_at_top().then_some((old_root, new_root))
}
