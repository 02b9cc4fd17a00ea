//! Prometheus metrics of the node.
//!
//! Names are `pyralog_<crate>_<what>_<unit>`, in base units (seconds, bytes, units of the
//! token); counters end in `_total`. Metrics that `CometBFT` also has keep its name after
//! the prefix, so that its dashboards work with another prefix. Process metrics have the
//! usual names of Prometheus clients: `process_…`.
//!
//! Each part of a node reports through [`Metrics`]; only this module defines the exported
//! names.
//!
//! Invariants:
//! - the number of time series is bounded by the program: label values are `&'static
//!   str`, so no peer, client or transaction can create one;
//! - a value that cannot be read is omitted, not reported as zero.

mod blocksync;
mod chain;
mod cluster;
mod consensus;
mod database;
mod labels;
mod mempool;
mod p2p;
mod process;
mod rpc;
mod store;

use std::sync::atomic::AtomicU64;

use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::metrics::info::Info;
use prometheus_client::registry::{Metric, Registry};

pub use self::blocksync::BlocksyncMetrics;
pub use self::chain::ChainMetrics;
pub use self::cluster::ClusterMetrics;
pub use self::consensus::ConsensusMetrics;
pub use self::database::DatabaseMetrics;
pub use self::mempool::MempoolMetrics;
pub use self::p2p::P2pMetrics;
use self::process::Process;
pub use self::rpc::{GaugeGuard, RpcMetrics};
pub use self::store::StoreMetrics;

/// Media type of [`Metrics::encode`].
pub const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// Histogram buckets for durations below a second. Too narrow: each histogram adds more
/// time series. Too wide: a synced write cannot be distinguished from an execution.
const SECONDS_BUCKETS: [f64; 16] = [
    0.0001, 0.000_25, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5,
    5.0, 10.0,
];

/// Integer gauge.
type IntGauge = Gauge<u64, AtomicU64>;

/// Gauge for numbers too large for [`IntGauge`]; exact up to 2⁵³.
type FloatGauge = Gauge<f64, AtomicU64>;

/// All metrics of a node. Shared by reference: recording a value needs no `&mut`.
#[derive(Debug)]
pub struct Metrics {
    /// Consensus metrics.
    pub consensus: ConsensusMetrics,
    /// Block execution and fee metrics.
    pub chain: ChainMetrics,
    /// Storage metrics.
    pub store: StoreMetrics,
    /// Mempool metrics.
    pub mempool: MempoolMetrics,
    /// RPC metrics.
    pub rpc: RpcMetrics,
    /// Metrics of the SQL database.
    pub database: DatabaseMetrics,
    /// Block sync metrics.
    pub blocksync: BlocksyncMetrics,
    /// Metrics of the Raft groups.
    pub cluster: ClusterMetrics,
    /// Peer metrics.
    pub p2p: P2pMetrics,
    registry: Registry,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BuildInfo {
    version: &'static str,
}

impl Metrics {
    /// Creates the metrics of a node of this version, with initial values.
    pub fn new(version: &'static str) -> Self {
        let mut registry = Registry::default();
        registry.register(
            "pyralog_build",
            "Version of the program",
            Info::new(BuildInfo { version }),
        );
        registry.register_collector(Box::new(Process::new()));
        Self {
            consensus: ConsensusMetrics::register(&mut registry),
            chain: ChainMetrics::register(&mut registry),
            store: StoreMetrics::register(&mut registry),
            mempool: MempoolMetrics::register(&mut registry),
            rpc: RpcMetrics::register(&mut registry),
            database: DatabaseMetrics::register(&mut registry),
            blocksync: BlocksyncMetrics::register(&mut registry),
            p2p: P2pMetrics::register(&mut registry),
            cluster: ClusterMetrics::register(&mut registry),
            registry,
        }
    }

    /// Encodes all metrics in the `OpenMetrics` text format, [`CONTENT_TYPE`].
    pub fn encode(&self) -> String {
        let mut text = String::new();
        encode(&mut text, &self.registry).expect("writing to a string cannot fail");
        text
    }
}

/// Registers a metric and returns a handle to it.
fn register_metric<M: Metric + Clone>(
    registry: &mut Registry,
    name: &str,
    help: &str,
    metric: M,
) -> M {
    registry.register(name, help, metric.clone());
    metric
}

/// Creates a histogram with [`SECONDS_BUCKETS`].
fn seconds_histogram() -> Histogram {
    Histogram::new(SECONDS_BUCKETS)
}

#[cfg(test)]
mod tests;
