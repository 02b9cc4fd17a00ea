//! Data of the chain as tables of the SQL database: `chain.blocks`, `chain.accounts` and others.
//!
//! ```text
//! statement ─▶ ChainRows (a snapshot of the store) ─▶ contents: blocks, receipts, state ─▶ rows
//! ```
//!
//! The tables have no copy of the data. Rows are made when a statement reads them, in the order of
//! their keys:
//!
//! - those of blocks, block by block. So a condition on the height limits what is read;
//! - others, such as accounts, are stored in another order. They are sorted in pages, so that a scan
//!   needs bounded memory.

mod contents;
mod definitions;
mod membership;
mod rows;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use pyralog_api::PeerView;
use pyralog_genesis::Genesis;
use pyralog_primitives::Height;
use pyralog_primitives::block::Block;
use pyralog_pyramid::PartitionSnapshot;
use pyralog_session::{ExternalRows, ExternalSchema, ExternalTables};
use pyralog_store::Store;
use pyralog_types::storage::StorageError;

use self::definitions::schema;
use self::rows::ChainRows;

/// Source of the tables.
pub(crate) struct ChainTables {
    sources: Arc<Sources>,
    schema: Arc<ExternalSchema>,
}

/// Parts of the node that have the data.
pub(crate) struct Sources {
    pub(crate) store: Arc<Store>,
    pub(crate) genesis: Genesis,
    /// Returns the blocks up to the head that may not be final, lowest first.
    pub(crate) branch: Box<dyn Fn() -> Vec<Arc<Block>> + Send + Sync>,
    /// Returns the connected peers.
    pub(crate) peers: Box<dyn Fn() -> Vec<PeerView> + Send + Sync>,
}

impl ChainTables {
    pub(crate) fn new(sources: Sources) -> Self {
        Self {
            sources: Arc::new(sources),
            schema: Arc::new(schema()),
        }
    }
}

impl ExternalTables for ChainTables {
    fn schema(&self) -> &ExternalSchema {
        &self.schema
    }

    fn rows(
        &self,
        log: &PartitionSnapshot,
        height: Option<u64>,
    ) -> Result<Arc<dyn ExternalRows>, StorageError> {
        let view = self.sources.store.view().map_err(StorageError::new)?;
        let height = height.map_or(view.head().height, Height::new);
        let rows = ChainRows::new(
            Arc::clone(&self.sources),
            Arc::clone(&self.schema),
            view,
            log.clone(),
            height,
        );
        Ok(Arc::new(rows))
    }
}

/// Returns a height as a `bigint`.
fn to_bigint(height: Height) -> i64 {
    i64::try_from(height.get()).unwrap_or(i64::MAX)
}
