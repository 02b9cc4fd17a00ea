//! Anchors the record log of a database on a chain, through the RPC API of a node.
//!
//! The log has a journal on the chain, whose keeper is this service. Each run
//! extends the journal by the new records, and stores a proof of the journal's state: the *anchor*.
//! With it, the database proves its rows.
//!
//! ```text
//! record log ─ new subtrees ─▶ transaction ─▶ journal ─ proof of its state ─▶ anchor in the database
//! ```
//!
//! Invariants:
//! - an anchor is stored only if it verifies with the genesis document, and has the same records as
//!   the database;
//! - the journal is extended only if the database has all records of the journal.
//!
//! Failure model: a run that fails changes nothing, or leaves a longer journal, from which the next one
//! continues. If the database was restored from an old backup, the journal has records that the
//! database lacks, and the service opens a fork of the journal. For any other difference it anchors nothing, and says so.

mod run;

use std::time::Duration;

use jsonrpsee::core::ClientError;
use jsonrpsee::http_client::{HttpClient, HttpClientBuilder};
use pyralog_api::{PuzzleSolvingClient, RpcError};
use pyralog_genesis::Genesis;
use pyralog_kv::ReadError;
use pyralog_primitives::action::Name;
use pyralog_primitives::{Address, Amount, GenesisHash, LeafCount, SecretKey};
use pyralog_pyramid::{CommitError, SnapshotError};
use pyralog_records::{Anchor, AnchorError};
use pyralog_session::AnchorService;
use tokio::time::{Instant, sleep_until};
use tracing::{debug, info, warn};

/// Timeout of a request. Too low: runs fail while the node is busy.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Minimum time between the starts of two runs. Too low: a user who requests many anchors spends the
/// tokens of the keeper. Too high: users wait for their proofs.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// Chain on which a database is anchored.
#[derive(Clone)]
pub(crate) struct AnchorSettings {
    /// Time between two runs.
    pub(crate) interval: Duration,
    /// Key of the keeper, which pays for the transactions.
    pub(crate) keeper: SecretKey,
    /// Owner of the journal; the keeper if there is none.
    pub(crate) owner: Option<Address>,
    /// Genesis of the network.
    pub(crate) genesis: Genesis,
    /// URL of the RPC API of a node.
    pub(crate) node: String,
}

/// Error of anchoring the log. The next run tries again.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AnchoringError {
    /// The node belongs to another network.
    #[error(
        "the node is on the network {found}, and the genesis document is that of {expected}; use another node \
         or document"
    )]
    OtherNetwork {
        /// Network of the node.
        found: GenesisHash,
        /// Network of the document.
        expected: GenesisHash,
    },
    /// The node has not responded, or rejected the request.
    #[error("{0}")]
    Node(String),
    /// The keeper cannot pay the fee.
    #[error(
        "the keeper {keeper} has {balance} tokens and needs {needed}; send it tokens: pyralog tx \
         transfer {keeper} AMOUNT --from KEY"
    )]
    InsufficientBalance {
        /// Account of the keeper.
        keeper: Address,
        /// Its balance.
        balance: Amount,
        /// Fee limit of the transaction.
        needed: Amount,
    },
    /// The transaction failed.
    #[error("the transaction failed: {0}")]
    Failed(String),
    /// The owner must open the journal.
    #[error(
        "the journal does not exist yet; its owner can open it: pyralog tx open-journal {journal} \
         --keeper {keeper} --from KEY"
    )]
    NoJournal {
        /// Name of the journal.
        journal: Name,
        /// Account of this service.
        keeper: Address,
    },
    /// Another account has opened the journal.
    #[error(
        "{found} has opened the journal '{journal}', not {expected}; if {found} is your own account, name it \
         in database.journal_owner; otherwise move the rows to a new database"
    )]
    ForeignOwner {
        /// Name of the journal.
        journal: Name,
        /// Expected owner.
        expected: Address,
        /// Owner.
        found: Address,
    },
    /// Another account is the keeper of the journal.
    #[error(
        "{keeper} is not the keeper of the journal '{journal}': restore the earlier keeper.key, or let the \
         owner of the journal run: pyralog tx set-keeper {journal} {keeper} --from KEY"
    )]
    ForeignJournal {
        /// Name of the journal.
        journal: Name,
        /// Account of this service.
        keeper: Address,
    },
    /// The database does not have the records of the journal.
    #[error(
        "the journal '{journal}' commits to {anchored} records, of which this database lacks some: it is \
         an old copy, or was changed; use the current one, or continue this one in a new journal: pyralog-node data restore"
    )]
    OtherHistory {
        /// Name of the journal.
        journal: Name,
        /// Number of records in the journal.
        anchored: LeafCount,
    },
    /// The node has returned only proofs of earlier states.
    #[error("the node has returned no current proof of the journal '{0}'")]
    NoProof(Name),
    /// The node has returned an invalid proof.
    #[error("the node has returned an invalid proof: {0}")]
    Proof(#[from] AnchorError),
    /// The database cannot be read.
    #[error(transparent)]
    Read(#[from] SnapshotError),
    /// The database cannot be written.
    #[error(transparent)]
    Write(#[from] CommitError),
}

impl From<ReadError> for AnchoringError {
    fn from(error: ReadError) -> Self {
        Self::Read(error.into())
    }
}

impl From<ClientError> for AnchoringError {
    fn from(error: ClientError) -> Self {
        let failure = RpcError::from_client_error(&error);
        Self::Node(failure.map_or_else(|| error.to_string(), |failure| failure.message))
    }
}

/// Connection to the chain, with everything that a run needs.
struct Chain {
    client: PuzzleSolvingClient<HttpClient>,
    settings: AnchorSettings,
}

/// Anchors the record log until the future is dropped. Returns only if the URL of the node is invalid.
pub(crate) async fn run(mut service: AnchorService, settings: AnchorSettings) {
    let client = HttpClientBuilder::default()
        .request_timeout(REQUEST_TIMEOUT)
        .build(&settings.node);
    let client = match client {
        Ok(client) => PuzzleSolvingClient(client),
        Err(error) => {
            warn!(%error, node = settings.node, "the database is not anchored: invalid URL");
            return;
        }
    };
    let interval = settings.interval;
    let chain = Chain { client, settings };
    let keeper = chain.settings.keeper.public_key().address();
    info!(journal = %Anchor::journal_name(service.cluster()), %keeper, "the chain anchors the database");
    let mut last_error = String::new();
    loop {
        service.next_run(interval).await;
        let start = Instant::now();
        let anchored = chain.anchor(&service).await;
        match &anchored {
            Ok(count) => {
                if !last_error.is_empty() {
                    info!("the database is anchored again");
                    last_error.clear();
                }
                debug!(%count, "records are anchored");
            }
            Err(error) => {
                // Repeated errors would fill the log.
                let text = error.to_string();
                if text != last_error {
                    warn!(error = text, "the database could not be anchored");
                    last_error = text;
                }
            }
        }
        service.finish_run(anchored.err().as_ref().map(|error| error as _));
        sleep_until(start + PAUSE_MIN).await;
    }
}
