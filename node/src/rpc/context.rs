//! Shared state of the RPC methods.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pyralog_config::RpcSettings;
use pyralog_genesis::Genesis;
use pyralog_primitives::Address;
use pyralog_store::Store;
use pyralog_store::replica::Prover;
use pyralog_store::replica::snapshot::SnapshotDir;
use pyralog_swarm::{PeerInfo, SwarmHandle};
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::watch;

use super::admin::AdminToken;
use super::app_query::AppQueries;
use super::query::QueryService;
use super::subscriptions::SubscriptionBudget;
use crate::chain::{ChainHead, Feed, Miner};
use crate::health::Health;
use crate::pool::PoolHandle;
use crate::sync_status::SyncStatus;
use crate::traces::TransactionTraces;

/// State that all requests share.
pub(crate) struct RpcContext {
    pub(crate) genesis: Genesis,
    /// The genesis document, as it was read.
    pub(crate) genesis_document: String,
    pub(crate) validator: Option<Address>,
    pub(crate) store: Arc<Store>,
    pub(crate) feed: Arc<Feed>,
    pub(crate) pool: PoolHandle,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) health: Arc<Health>,
    pub(crate) settings: RpcSettings,
    /// Set while the free disk space is below its reserve.
    pub(crate) is_disk_low: Arc<AtomicBool>,
    /// Sync status.
    pub(crate) syncing: Arc<SyncStatus>,
    /// `None` if peer-to-peer networking is disabled.
    pub(crate) peers: Option<SwarmHandle>,
    /// `None` if the node does not mine.
    pub(crate) miner: Option<Arc<Miner>>,
    /// `None` if the node exports no traces.
    pub(crate) traces: Option<Arc<TransactionTraces>>,
    /// `None` if the node serves no snapshots.
    pub(crate) snapshots: Option<SnapshotDir>,
    /// SQL database; `None` if it is disabled.
    pub(crate) queries: Option<QueryService>,
    /// ABCI application; `None` if the network has none.
    pub(crate) app: Option<AppQueries>,
    /// Set if `CometBFT` drives the ledger. Then certificates have no signatures.
    pub(crate) is_under_cometbft: bool,
    /// Authorizes administrative methods.
    pub(crate) admin_token: AdminToken,
    /// Set if blocks are indexed by their events.
    pub(crate) index_events: bool,
    pub(crate) subscriptions: SubscriptionBudget,
    /// Becomes true when the node stops.
    pub(crate) stop: watch::Receiver<bool>,
}

impl RpcContext {
    /// Returns the last durable block.
    pub(crate) fn head(&self) -> Arc<ChainHead> {
        self.feed.head()
    }

    /// Returns a prover for the current state.
    pub(crate) fn prover(&self) -> Prover {
        Prover::new(Arc::clone(&self.store), self.head().provable.clone())
    }

    pub(crate) fn is_syncing(&self) -> bool {
        self.syncing.is_syncing()
    }

    /// Returns the connected peers.
    pub(crate) fn peers(&self) -> Vec<PeerInfo> {
        let peers = self.peers.as_ref();
        peers.map(SwarmHandle::peers).unwrap_or_default()
    }

    pub(crate) fn is_disk_low(&self) -> bool {
        self.is_disk_low.load(Ordering::Relaxed)
    }
}
