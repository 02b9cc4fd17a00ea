//! Errors of the load test.

use jsonrpsee::core::ClientError;
use pyralog_genesis::GenesisErrors;
use pyralog_limit::CostsError;
use pyralog_primitives::Height;
use pyralog_testnet::net::{NetError, NetName};

use super::MEASURED_MAX;

/// Error of the load test.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LoadError {
    /// The network does not exist, or has no such node.
    #[error(transparent)]
    Net(#[from] NetError),
    /// A selected node does not run.
    #[error("{0} is not running; start it with `restart {0}`")]
    NotRunning(String),
    /// No validator runs.
    #[error("no validator of the network {0} is running; start them with `restart all`")]
    NoRunningValidator(NetName),
    /// A request to the node failed, or the node returned an error.
    #[error("a request to the node failed: {0}")]
    Node(#[from] ClientError),
    /// The chain is not a development network, whose accounts have public keys.
    #[error("the chain id is {0}; only development networks (dev-…) can be load-tested")]
    NotDevelopment(String),
    /// The node returned an invalid genesis document.
    #[error("the node returned an invalid genesis document: {0}")]
    Genesis(#[source] GenesisErrors),
    /// A transaction that funds the accounts was rejected.
    #[error("cannot fund the sending accounts: a transaction was rejected: {0}")]
    Funding(String),
    /// The shared database could not be prepared.
    #[error("cannot prepare the shared database: {0}")]
    Sql(#[from] pyralog_types::SqlError),
    /// Inserts have failed in their blocks.
    #[error(
        "{sent} transactions are final, but the table has only {rows} rows; stop other clients, or start a new network"
    )]
    FailedInserts { sent: u64, rows: u64 },
    /// The hardware limit could not be measured.
    #[error(transparent)]
    HardwareLimit(#[from] CostsError),
    /// Transactions were still pending after the timeout.
    #[error(
        "{0} transactions are still pending after {seconds} s; start a new network",
        seconds = MEASURED_MAX.as_secs()
    )]
    Pending(u32),
    /// No node reported all of its blocks.
    #[error("no node reported all of its final blocks: the nodes were too slow, or have stopped")]
    MissingBlocks,
    /// Two nodes have different blocks at one height.
    #[error("two nodes have different blocks at height {0}; run `check` for details")]
    Fork(Height),
    /// A runtime or a thread failed.
    #[error("a thread of the load generator failed: {0}")]
    Thread(#[from] std::io::Error),
}
