//! Shared state of the RPC methods.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use pyralog_config::RpcSettings;
use pyralog_core::chain::{ChainHead, Feed, Miner};
use pyralog_core::pool::PoolHandle;
use pyralog_core::sync_status::SyncStatus;
use pyralog_core::traces::TransactionTraces;
use pyralog_genesis::Genesis;
use pyralog_primitives::Address;
use pyralog_store::Store;
use pyralog_store::replica::Prover;
use pyralog_store::replica::snapshot::SnapshotDir;
use pyralog_swarm::{PeerInfo, SwarmHandle};
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::watch;

use crate::admin::AdminToken;
use crate::app_query::AppQueries;
use crate::health::Health;
use crate::query::QueryService;
use crate::subscriptions::SubscriptionBudget;

/// State that all requests share.
pub struct RpcContext {
    /// Genesis of the network.
    pub genesis: Genesis,
    /// The genesis document, as it was read.
    pub genesis_document: String,
    /// Address of the validator; `None` for a full node.
    pub validator: Option<Address>,
    /// Whether another member of the cluster signs for that validator.
    pub is_standby: Arc<AtomicBool>,
    /// Store of the chain.
    pub store: Arc<Store>,
    /// Publishes durable blocks.
    pub feed: Arc<Feed>,
    /// Mempool.
    pub pool: PoolHandle,
    /// Metrics of the node.
    pub metrics: Arc<Metrics>,
    /// Health of the node.
    pub health: Arc<Health>,
    /// Limits of clients.
    pub settings: RpcSettings,
    /// Set while the free disk space is below its reserve.
    pub is_disk_low: Arc<AtomicBool>,
    /// Sync status.
    pub syncing: Arc<SyncStatus>,
    /// `None` if peer-to-peer networking is disabled.
    pub peers: Option<SwarmHandle>,
    /// `None` if the node does not mine.
    pub miner: Option<Arc<Miner>>,
    /// `None` if the node exports no traces.
    pub traces: Option<Arc<TransactionTraces>>,
    /// `None` if the node serves no snapshots.
    pub snapshots: Option<SnapshotDir>,
    /// SQL database; `None` if it is disabled.
    pub queries: Option<QueryService>,
    /// ABCI application; `None` if the network has none.
    pub app: Option<AppQueries>,
    /// Set if `CometBFT` drives the ledger. Then certificates have no signatures.
    pub is_under_cometbft: bool,
    /// Authorizes administrative methods.
    pub admin_token: AdminToken,
    /// Set if blocks are indexed by their events.
    pub index_events: bool,
    /// Limit of open subscriptions.
    pub subscriptions: SubscriptionBudget,
    /// Becomes true when the node stops.
    pub stop: watch::Receiver<bool>,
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
