//! Startup of a node with ABCI: as the application of `CometBFT` (`pyralog-node abci`), or with an application of its
//! own (`consensus.app`).

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use clap::{Args, Subcommand};
use jsonrpsee::core::client::ClientT;
use jsonrpsee::http_client::HttpClient;
use pyralog_abci::proto::{self, request::Value as Request, response::Value as Response};
use pyralog_abci::snapshot::Restorer;
use pyralog_abci::{
    AppSettings, ExternalApp, PendingRequest, app_state_hash, check_init_chain, check_tx_error,
    cometbft_genesis, cometbft_validator_key,
};
use pyralog_config::ConsensusSettings;
use pyralog_core::chain::Halt;
use pyralog_core::pool::PoolEvent;
use pyralog_genesis::Genesis;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{BlockCount, SecretKey};
use pyralog_store::replica::ChainReplica;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};

use crate::error::NodeError;
use crate::home::{Home, write_secret, write_text};
use pyralog_signer::read_text;

/// Time for which the node waits until its application accepts connections. Too low: it fails if both start together.
/// Too high: a wrong address shows late.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum size of the genesis state of an application; `InitChain` must fit a message.
const APP_STATE_BYTES_MAX: usize = 100 * 1024 * 1024;
/// Timeout of a request to `CometBFT`. Transactions that stay pending are sent again.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(5);

/// Options of `pyralog-node abci`.
#[expect(clippy::doc_markdown, reason = "the comments are help texts")]
#[derive(Debug, Args)]
pub(crate) struct AbciArgs {
    /// Address that CometBFT connects to: its `proxy_app`. ABCI has no authentication
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:26658")]
    pub(crate) listen: SocketAddr,
    /// RPC URL of CometBFT, which gossips the transactions that this node receives
    #[arg(long, value_name = "URL", default_value = "http://127.0.0.1:26667")]
    pub(crate) cometbft: String,
    /// Create a snapshot for state sync every N blocks; 0 creates none
    #[arg(long, value_name = "N", default_value = "1000")]
    pub(crate) snapshot_interval: BlockCount,
    #[command(subcommand)]
    pub(crate) command: Option<AbciCommand>,
}

#[expect(clippy::doc_markdown, reason = "the comments are help texts")]
#[derive(Debug, Subcommand)]
pub(crate) enum AbciCommand {
    /// Write the genesis file of CometBFT, and its unencrypted key file if --validator-key precedes `abci`
    Init {
        /// New home directory of CometBFT; run `cometbft init --home DIR` afterwards
        dir: PathBuf,
    },
}

/// Error in the configuration of ABCI. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum AbciError {
    /// `consensus.app` has no known form.
    #[error("invalid consensus.app {0:?}; write ledger, abci:tcp://HOST:PORT or abci:unix://PATH")]
    AppSetting(String),
    /// The options do not fit together, or not the network.
    #[error("{0}")]
    Unsupported(&'static str),
    /// The node has no address for the application of the network.
    #[error("this chain has the ABCI application {0:?}; set consensus.app to its address")]
    MissingApp(String),
    /// The genesis state of the application is not that of the network.
    #[error(
        "the SHA-256 of consensus.app_state is {found}, but state_sha256 of the genesis document is {expected}; use the file of this network"
    )]
    WrongAppState {
        /// Hash of the file.
        found: String,
        /// Hash in the genesis document.
        expected: String,
    },
    /// `abci init` would replace a file.
    #[error("{} exists; choose a new directory", .0.display())]
    Exists(PathBuf),
    /// `--cometbft` is no URL.
    #[error("invalid --cometbft {0:?}; write a URL such as http://127.0.0.1:26667")]
    Url(String),
}

/// Connection to a `CometBFT` process that drives the ledger.
pub(crate) struct CometBft {
    /// Request that has arrived before the store existed.
    pub(crate) first_request: Option<PendingRequest>,
    pub(crate) requests: mpsc::Receiver<PendingRequest>,
    pub(crate) rpc: HttpClient,
    pub(crate) snapshot_interval: BlockCount,
}

/// Writes the files of a `CometBFT` home directory that must match ours.
pub(crate) fn init_home(
    dir: &Path,
    genesis: &Genesis,
    key: Option<&SecretKey>,
) -> Result<(), NodeError> {
    let [config, data] = ["config", "data"].map(|name| dir.join(name));
    let genesis_file = config.join("genesis.json");
    let (key_file, state_file) = (
        config.join("priv_validator_key.json"),
        data.join("priv_validator_state.json"),
    );
    if let Some(file) = [&genesis_file, &key_file, &state_file]
        .into_iter()
        .find(|file| file.exists())
    {
        return Err(AbciError::Exists(file.clone()).into());
    }
    for dir in [&config, &data] {
        fs::create_dir_all(dir).map_err(NodeError::io("create", dir))?;
    }
    if let Some(key) = key {
        write_secret(&key_file, &cometbft_validator_key(key))?;
        write_secret(&state_file, "{\"height\":\"0\",\"round\":0,\"step\":0}\n")?;
    }
    write_text(&genesis_file, &cometbft_genesis(genesis))
}

/// Listens for `CometBFT`. If the node has no store yet, waits until `CometBFT` has chosen how to start: from genesis, or
/// from a snapshot.
pub(crate) async fn accept_cometbft(
    args: &AbciArgs,
    genesis: &Genesis,
    home: &Home,
) -> Result<CometBft, NodeError> {
    let rpc = HttpClient::builder()
        .request_timeout(FORWARD_TIMEOUT)
        .build(&args.cometbft);
    let rpc = rpc.map_err(|_| AbciError::Url(args.cometbft.clone()))?;
    let listener = TcpListener::bind(args.listen)
        .await
        .map_err(|source| NodeError::Listen {
            address: args.listen,
            what: "ABCI",
            setting: "--listen",
            source,
        })?;
    let address = listener.local_addr().unwrap_or(args.listen);
    let (sender, mut requests) = mpsc::channel(1);
    tokio::spawn(pyralog_abci::serve(listener, sender));
    tracing::info!(%address, "waiting for CometBFT");
    let store = home.store();
    let mut restorer = Restorer::new(genesis, &store);
    let failed = || NodeError::io("restore a snapshot to", &store);
    let mut first = None;
    while !store.exists()
        && let Some(PendingRequest { request, reply }) = requests.recv().await
    {
        let response = match request {
            Request::InitChain(request) => {
                check_init_chain(genesis, &request).map_err(Halt::from)?;
                first = Some(PendingRequest {
                    request: Request::InitChain(request),
                    reply,
                });
                break;
            }
            Request::Info(_) => Response::Info(proto::ResponseInfo::default()),
            Request::ListSnapshots(_) => {
                Response::ListSnapshots(proto::ResponseListSnapshots::default())
            }
            Request::LoadSnapshotChunk(_) => {
                Response::LoadSnapshotChunk(proto::ResponseLoadSnapshotChunk::default())
            }
            Request::OfferSnapshot(request) => {
                Response::OfferSnapshot(restorer.offer(request).map_err(failed())?)
            }
            Request::ApplySnapshotChunk(request) => {
                Response::ApplySnapshotChunk(restorer.apply_chunk(request).map_err(failed())?)
            }
            Request::CheckTx(_) => Response::CheckTx(check_tx_error(
                "busy",
                "the node has no state yet".to_owned(),
            )),
            Request::Query(_) => Response::Query(proto::ResponseQuery {
                code: 1,
                log: "the node has no state yet".to_owned(),
                ..Default::default()
            }),
            _ => Response::Exception(proto::ResponseException {
                error: "the node has no state yet; expected InitChain or a snapshot".to_owned(),
            }),
        };
        // The receiver is gone if its connection has closed.
        let _ = reply.send(response);
    }
    Ok(CometBft {
        first_request: first,
        requests,
        rpc,
        snapshot_interval: args.snapshot_interval,
    })
}

/// Sends the transactions of clients to `CometBFT`, which gossips them, until the node stops.
pub(crate) async fn forward_transactions(
    rpc: HttpClient,
    mut events: mpsc::Receiver<PoolEvent>,
    mut stop: watch::Receiver<bool>,
) {
    let forward = async {
        while let Some(event) = events.recv().await {
            let transactions = match event {
                PoolEvent::Ready(ready) => ready
                    .into_iter()
                    .filter(|one| one.from.is_none())
                    .map(|one| one.transaction)
                    .collect(),
                PoolEvent::Overdue(overdue) => overdue,
            };
            for transaction in transactions {
                let encoded = BASE64_STANDARD.encode(transaction.transaction().encode());
                let sent: Result<serde_json::Value, _> =
                    rpc.request("broadcast_tx_async", [encoded]).await;
                // An error in the response means that CometBFT has the transaction already, or no room.
                if let Err(error) = sent
                    && !matches!(error, jsonrpsee::core::ClientError::Call(_))
                {
                    tracing::warn!(%error, "cannot send transactions to CometBFT; check --cometbft");
                    break;
                }
            }
        }
    };
    tokio::select! {
        () = forward => {}
        // Also completes if the sender is dropped.
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

/// Returns the address in `consensus.app`; `None` if the ledger runs alone.
pub(crate) fn app_address(settings: &ConsensusSettings) -> Result<Option<&str>, AbciError> {
    match settings.app.strip_prefix("abci:") {
        Some(address) if address.starts_with("tcp://") || address.starts_with("unix://") => {
            Ok(Some(address))
        }
        None if settings.app == "ledger" => Ok(None),
        _ => Err(AbciError::AppSetting(settings.app.clone())),
    }
}

/// Connects to the application of `consensus.app`, and brings it to the height of the ledger.
pub(crate) async fn connect_app(
    settings: &ConsensusSettings,
    genesis: &Genesis,
    replica: &ChainReplica,
    home: &Home,
) -> Result<Option<ExternalApp>, NodeError> {
    let (address, application) = match (app_address(settings)?, genesis.application()) {
        (Some(address), Some(application)) => (address, application),
        (None, None) if settings.app_state.0.is_none() => return Ok(None),
        (None, Some(application)) => {
            return Err(AbciError::MissingApp(application.name.to_string()).into());
        }
        (_, None) => {
            let message = "the genesis document has no [application]; remove consensus.app and consensus.app_state, or create a network that names the application";
            return Err(AbciError::Unsupported(message).into());
        }
    };
    let state = settings
        .app_state
        .0
        .as_deref()
        .map(|path| read_text(path, APP_STATE_BYTES_MAX))
        .transpose()?
        .map(String::into_bytes);
    let hashes = [
        state.as_deref().map(app_state_hash),
        application.state_sha256,
    ];
    if hashes[0] != hashes[1] {
        let [found, expected] =
            hashes.map(|hash| hash.map_or("none".to_owned(), |hash| hash.to_string()));
        return Err(AbciError::WrongAppState { found, expected }.into());
    }
    let settings = AppSettings {
        address,
        connect_timeout: CONNECT_TIMEOUT,
        application,
        state: state.unwrap_or_default(),
        record_file: &home.store().with_file_name("abci-block"),
    };
    let app = ExternalApp::handshake(settings, genesis, &replica.ledger, replica.store()).await;
    Ok(Some(app.map_err(Halt::App)?))
}
