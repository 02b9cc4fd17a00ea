//! Entries that extend a list, as the roots of the perfect trees over them.
//!
//! With the [`Peaks`](super::Peaks) of a list, entries can be added that are stored elsewhere, without
//! reading them. No extension changes the entries before it.

use std::io::Read;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::shape::{NodePosition, aligned_subtrees};
use crate::codec::{BoundError, List};
use crate::hash::Hash;
use crate::numbers::LeafCount;

/// Maximum number of roots: two for each bit of a count.
pub const EXTENSION_ROOT_COUNT_MAX: usize = 128;

/// Entries after the first `from` ones of a list, up to `to`.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "Parts", into = "Parts")]
pub struct Extension {
    from: LeafCount,
    to: LeafCount,
    roots: List<Hash, EXTENSION_ROOT_COUNT_MAX>,
}

impl Extension {
    /// Creates the extension from stored roots of perfect trees. Returns `Ok(None)` if it
    /// has no entries, and forwards errors of the function that reads the roots.
    pub fn new<E>(
        from: LeafCount,
        to: LeafCount,
        stored: impl FnMut(NodePosition) -> Result<Hash, E>,
    ) -> Result<Option<Self>, E> {
        if from >= to {
            return Ok(None);
        }
        let roots = aligned_subtrees(from.get()..to.get()).map(stored);
        let roots = List::new(roots.collect::<Result<_, _>>()?);
        let roots = roots.expect("a range has at most two subtrees of each size");
        Ok(Some(Self { from, to, roots }))
    }

    /// Returns the number of entries that the list must have.
    pub const fn from(&self) -> LeafCount {
        self.from
    }

    /// Returns the number of entries that the list has afterwards.
    pub const fn to(&self) -> LeafCount {
        self.to
    }

    /// Returns the number of roots.
    pub fn root_count(&self) -> usize {
        self.roots.len()
    }

    /// Returns the roots with their positions, from the first entry to the last.
    pub(super) fn subtrees(&self) -> impl Iterator<Item = (NodePosition, Hash)> {
        aligned_subtrees(self.from.get()..self.to.get()).zip(self.roots.iter().copied())
    }
}

impl BorshDeserialize for Extension {
    fn deserialize_reader<R: Read>(reader: &mut R) -> std::io::Result<Self> {
        let (from, to, roots) = BorshDeserialize::deserialize_reader(reader)?;
        Ok(Self::try_from(Parts { from, to, roots })?)
    }
}

/// Decoded extension, before the number of roots is checked.
#[derive(Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(inline)]
struct Parts {
    from: LeafCount,
    to: LeafCount,
    roots: List<Hash, EXTENSION_ROOT_COUNT_MAX>,
}

impl TryFrom<Parts> for Extension {
    type Error = BoundError;

    fn try_from(Parts { from, to, roots }: Parts) -> Result<Self, BoundError> {
        let leaves = from.get()..to.get();
        if !leaves.is_empty() && aligned_subtrees(leaves).count() == roots.len() {
            return Ok(Self { from, to, roots });
        }
        Err(BoundError::Rule {
            what: "extension",
            rule: "it has entries, and a root for each perfect tree of them",
        })
    }
}

impl From<Extension> for Parts {
    fn from(Extension { from, to, roots }: Extension) -> Self {
        Self { from, to, roots }
    }
}
