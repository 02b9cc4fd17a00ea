//! Metadata of the whole store, in one row.
//!
//! Every write batch updates this row, so it is always consistent with the other rows.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_kv::{DatabaseKind, DatabaseMetadata};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{BlockId, GenesisHash, Hash, Height, StateRoot};

use crate::families;

/// Last block of the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Head {
    /// Height; 0 for the genesis state.
    pub height: Height,
    /// Block id; zero for the genesis state.
    pub block: BlockId,
    /// State root after the block.
    pub root: StateRoot,
}

/// Metadata of the whole store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct Metadata {
    /// Genesis hash of the chain.
    pub(crate) genesis: GenesisHash,
    /// Number of batches written since the store was created. Recovery compares it with the
    /// number of acknowledged writes to detect lost ones.
    pub(crate) writes: u64,
    /// Last block; `None` before the store is initialized.
    pub(crate) head: Option<Head>,
    /// Height of the initial state: 0, or that of the imported snapshot. The store does not
    /// have its block.
    pub(crate) base: Height,
    /// Lowest height whose state and block are retained.
    pub(crate) oldest: Height,
    /// Progress of pruning: rows of lower heights are deleted; those from here to `oldest`
    /// will be.
    pub(crate) pruned_below: Height,
    /// Set if any height may have rows in the event index.
    pub(crate) has_events: bool,
    /// Target height of a rollback in progress.
    pub(crate) rollback_to: Option<Height>,
}

impl Canonical for Metadata {
    const ENCODED_BYTES_MAX: usize = 32 + 8 + 1 + (8 + 32 + 32) + 8 + 8 + 8 + 1 + 1 + 8;
}

impl Metadata {
    /// Returns the metadata of an empty store.
    pub(crate) fn new(genesis: GenesisHash) -> Self {
        Self {
            genesis,
            writes: 0,
            head: None,
            base: Height::new(0),
            oldest: Height::new(0),
            pruned_below: Height::new(0),
            has_events: false,
            rollback_to: None,
        }
    }

    /// Reports whether the store has the block of this height.
    pub(crate) fn has_block(&self, height: Height) -> bool {
        let head = self.head.map_or(self.base, |head| head.height);
        height > self.base && height >= self.oldest && height <= head
    }
}

impl DatabaseMetadata for Metadata {
    const KIND: DatabaseKind = DatabaseKind {
        magic: "pyralog store",
        format: 1,
        older_format_remedy: "Move the store away; the node then syncs again",
        id_name: "genesis",
        families: &families::ALL,
    };

    fn id(&self) -> Hash {
        self.genesis.get()
    }

    fn write_count(&self) -> u64 {
        self.writes
    }

    fn with_write_count(self, writes: u64) -> Self {
        Self { writes, ..self }
    }
}
