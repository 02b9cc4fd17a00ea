//! Definitions of replicated tables.

use std::collections::BTreeMap;

use borsh::{BorshDeserialize, BorshSerialize};

/// Replicated tables by their qualified name.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize)]
pub(crate) struct Tables(pub(crate) BTreeMap<String, Table>);

/// Definition of a table, as far as sites must agree on it.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize)]
pub(crate) struct Table {
    /// Columns of the primary key.
    pub(crate) key: Vec<String>,
    /// Other columns.
    pub(crate) columns: BTreeMap<String, MergeRule>,
    /// Types and constraints as SQL, sorted. Equal ones ensure that each site accepts the values of all
    /// others.
    pub(crate) constraints: Vec<String>,
}

/// Resolution of concurrent writes to a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize)]
pub(crate) enum MergeRule {
    LastWriterWins,
    /// The increments and decrements of all sites add up.
    Counter,
}

/// Table and primary key of a row, as text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub(crate) struct Key {
    pub(crate) table: String,
    pub(crate) values: Vec<String>,
}

/// Hash of [`Tables`]. Sites exchange rows only while theirs are equal.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct DefinitionHash([u8; 32]);

impl Tables {
    pub(crate) fn hash(&self) -> DefinitionHash {
        DefinitionHash(hash("pyralog gossip 1 definitions", self))
    }
}

/// Returns the first bytes of the hash of an encoded value.
pub(super) fn hash<const N: usize>(context: &str, value: &impl BorshSerialize) -> [u8; N] {
    let mut hasher = blake3::Hasher::new_derive_key(context);
    let written = value.serialize(&mut hasher);
    written.expect("a hasher accepts all bytes, and no value has 4 GiB");
    let mut bytes = [0; N];
    hasher.finalize_xof().fill(&mut bytes);
    bytes
}
