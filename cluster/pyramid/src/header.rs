//! Metadata of the pyramid and of its partitions.

use std::fmt;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_kv::{DatabaseKind, DatabaseMetadata};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::merkle::Peaks;
use pyralog_primitives::{Hash, LeafCount, TimestampMs};

use crate::rows::FAMILIES;

/// Random id of a cluster, which its data directories contain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ClusterId(Hash);

impl ClusterId {
    /// Wraps random bytes.
    pub const fn new(id: Hash) -> Self {
        Self(id)
    }

    /// Returns the bytes.
    pub const fn get(self) -> Hash {
        self.0
    }
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Id of a partition in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct PartitionId(u32);

impl PartitionId {
    /// Wraps an id.
    pub const fn new(id: u32) -> Self {
        Self(id)
    }

    /// Returns the id.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl fmt::Display for PartitionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Metadata of the whole database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Metadata {
    pub(crate) cluster: ClusterId,
    /// Number of batches written.
    writes: u64,
}

impl Metadata {
    pub(crate) const fn new(cluster: ClusterId) -> Self {
        Self { cluster, writes: 0 }
    }
}

impl Canonical for Metadata {
    const ENCODED_BYTES_MAX: usize = Hash::BYTES + 8;
}

impl DatabaseMetadata for Metadata {
    const KIND: DatabaseKind = DatabaseKind {
        magic: "pyralog pyramid",
        format: 2,
        older_format_remedy: "Open it with the version that wrote it, and copy the data",
        id_name: "cluster",
        families: &FAMILIES,
    };

    fn id(&self) -> Hash {
        self.cluster.get()
    }

    fn write_count(&self) -> u64 {
        self.writes
    }

    fn with_write_count(self, writes: u64) -> Self {
        Self { writes, ..self }
    }
}

/// State of a partition besides its rows.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct PartitionHeader {
    /// Record log.
    pub(crate) log: Peaks,
    /// Time of the last command.
    pub(crate) time: TimestampMs,
    /// Length of the log after the last change of the catalogue.
    pub(crate) catalog: LeafCount,
    /// Oldest version that can be read.
    pub(crate) oldest: LeafCount,
    /// Progress of pruning: the content that earlier records replaced is deleted.
    pub(crate) pruned_below: LeafCount,
    /// Set while files may contain erased rows.
    pub(crate) needs_purge: bool,
    /// Position in the log that [replicates](crate::CommandLog) the partition; empty if none does. It
    /// follows the encoded header.
    #[borsh(skip)]
    pub(crate) position: Vec<u8>,
}

impl Canonical for PartitionHeader {
    const ENCODED_BYTES_MAX: usize = 8 + 4 + 64 * Hash::BYTES + 4 * 8 + 1;
}
