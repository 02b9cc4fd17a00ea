//! State tree: one root over all keys and values.
//!
//! The shape is defined by [`pyralog_primitives::state_proof`]: a sparse binary tree in
//! which the hash of a key determines its path, and a subtree with one entry is collapsed to
//! its leaf. This crate keeps the tree *in memory*, and only the hashes of keys and values;
//! the keys and values themselves are stored elsewhere.
//!
//! The tree is a pure function of its entries, so it is not stored: a node builds it from
//! the entries at startup. So a crash cannot leave a tree that contradicts the stored state.
//!
//! A [`StateTree`] is one *version*. Versions share pages (copy-on-write): an update copies
//! the pages on the path to each change, if another version uses them. So a clone costs
//! nothing, each fork of the chain has its own version, proofs can be created from one
//! version while the next is hashed, and an undo is a return to the old version.
//!
//! There are two kinds of pages:
//! - a *leaf page* has up to eight sorted entries. Their inner nodes are not stored but
//!   hashed when needed;
//! - an *inner page* has three levels of nodes, with the hash of each.
//!
//! An update first changes the entries and marks the nodes above them as dirty. Then it
//! hashes the dirty nodes level by level across all pages, which fills the SIMD lanes of
//! BLAKE3.
//!
//! Invariants:
//! - the root depends only on the entries, not on the order or grouping of updates;
//! - the same holds for the pages: a subtree is one leaf page if its entries fit, and a fork
//!   otherwise. So memory shrinks with the number of entries;
//! - only its own [`StateTree::update`] changes a version;
//! - no node is dirty outside of an update.
//!
//! Failure model: the crate does no IO and cannot fail. Keys with long common prefixes cost
//! at most 85 pages for every nine of them.

mod apply;
mod entries;
mod entry;
mod lanes;
mod page;
mod page_pool;
mod path;
mod subtree_batch;
mod tree;

pub use path::{MerklePath, PathEnd};
pub use tree::{Changes, StateTree};

#[cfg(test)]
mod tests;
