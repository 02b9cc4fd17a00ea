//! Start of a new node from a checkpoint: downloads a snapshot from a peer, and verifies it with a light client.
//!
//! The snapshot is never older than the checkpoint, so the node trusts no validators that have left since.
//!
//! Failure model: all peers but one may lie or stall. The node tries the smallest offer first, and a peer that has
//! failed waits while others get their turn. Each peer can interrupt one download that is slow or far larger than its offer.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::join_all;
use pyralog_api::SnapshotView;
use pyralog_config::Settings;
use pyralog_core::chain::ValidatorKey;
use pyralog_genesis::{ConsensusKind, Genesis, format_period};
use pyralog_light::{
    Checkpoint, LightClient, LightError, Options, Provider, ProviderError, TrustedState,
    VerifyError,
};
use pyralog_p2p::PeerId;
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::light_block::{CompactLightBlock, LightBlock};
use pyralog_primitives::{Height, TimestampMs};
use pyralog_rpc::light_peers::LightRequest;
use pyralog_store::Store;
use pyralog_store::replica::snapshot::{
    CHUNK_BYTES, CHUNK_COUNT_MAX, RestoreError, TrustedBlock, restore,
};
use pyralog_swarm::Clock;
use serde_json::json;
use tokio::runtime::{self, Runtime};

use crate::data::Download;
use crate::error::NodeError;
use crate::home::Home;
use crate::peer_client::PeerClient;
use crate::peers::{load_key, swarm_settings};
use crate::run::start_runtime;

/// Timeout of small requests. Too low: slow links fail. Too high: a silent peer delays each attempt.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout of a chunk. Too low: slow links fail. Too high: a peer draws out the download.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(40);
/// Time for a chunk after which the node looks for a faster peer. Too low: a slow link starts again with each peer. Too high: a
/// slow peer keeps the download.
const SLOW_CHUNK_TIME: Duration = Duration::from_secs(15);
/// Pause between two searches for a snapshot.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);
/// Time for which a peer is not asked after its first failure; it doubles with each further one.
const RETRY_DELAY_MIN: Duration = Duration::from_secs(5);
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Reason why a node does not start from a checkpoint.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    #[error(
        "--checkpoint needs peers, validators and the built-in ledger; remove it, and the node syncs all blocks"
    )]
    Unsupported,
    #[error("cannot start from the checkpoint: {0}")]
    Trust(VerifyError),
    #[error("cannot start from the checkpoint: {0}")]
    Restore(RestoreError),
    #[error(
        "the store ends at height {head}, below the checkpoint; to start from the checkpoint, move {store} away, and to go on from the store, remove --checkpoint"
    )]
    Behind { head: Height, store: String },
    #[error(
        "the store has another block at the height of the checkpoint; if the checkpoint is right, the node has followed a false chain: move {store} away"
    )]
    OtherChain { store: String },
}

/// Reason why an attempt with one peer has failed.
enum Failure {
    /// The snapshot is of the latest block of the peer, and only the next header proves it.
    TooEarly,
    Peer(String),
    Fatal(CheckpointError),
}

impl From<LightError> for Failure {
    fn from(error: LightError) -> Self {
        match error {
            LightError::Provider(ProviderError::Behind) => Self::TooEarly,
            error => Self::Peer(error.to_string()),
        }
    }
}

/// Warns a node without a checkpoint, if the validators of its last block may have left.
pub(crate) fn warn_if_expired(genesis: &Genesis, head_time: TimestampMs) {
    let age = Clock::system().now().get().saturating_sub(head_time.get());
    if let Some(period) = Options::for_network(genesis)
        .trusting_period
        .filter(|period| age > period.get())
    {
        tracing::warn!(
            "the chain of this node is older than the trusting period of {}, so former validators could lead it onto a false \
             one; start a new node with --checkpoint, which `pyralog node status` prints on a node that you trust",
            format_period(period)
        );
    }
}

/// Checks that an existing store agrees with a checkpoint, unless it has pruned that block.
pub(crate) fn check_store(
    checkpoint: Checkpoint,
    store: &Store,
    path: &Path,
) -> Result<(), CheckpointError> {
    let (head, path) = (
        store.head().map_or(Height::new(0), |head| head.height),
        path.display().to_string(),
    );
    if head < checkpoint.height {
        return Err(CheckpointError::Behind { head, store: path });
    }
    match store.certificate(checkpoint.height) {
        Ok(Some(certificate)) if certificate.block_id() != checkpoint.block => {
            Err(CheckpointError::OtherChain { store: path })
        }
        Ok(Some(_)) => Ok(()),
        _ => {
            tracing::info!("the checkpoint is not compared with the store, which begins after it");
            Ok(())
        }
    }
}

/// Creates the store from the snapshot of a peer. Tries until that succeeds.
pub(crate) fn restore_store(
    checkpoint: Checkpoint,
    genesis: &Genesis,
    home: &Home,
    settings: &Settings,
    key: Option<&ValidatorKey>,
) -> Result<(), NodeError> {
    if !settings.p2p.enabled
        || genesis.consensus().kind() == ConsensusKind::Pow
        || crate::abci::app_address(&settings.consensus)?.is_some()
    {
        return Err(CheckpointError::Unsupported.into());
    }
    let runtime = start_runtime(
        runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("p2p"),
    )?;
    let swarm = swarm_settings(
        genesis,
        &settings.p2p,
        load_key(home.node_key())?,
        key,
        home.peers(),
    )?;
    let client = runtime.block_on(PeerClient::start(swarm))?;
    if !settings.p2p.persistent_peers_only {
        client.swarm().set_validators(
            genesis
                .validators()
                .iter()
                .map(|validator| validator.public_key)
                .collect(),
        );
    }
    // Number of failures of each peer, and the time of its next turn.
    let mut failures: BTreeMap<PeerId, (u32, Instant)> = BTreeMap::new();
    let (mut next_log, mut rivals) = (Instant::now(), BTreeSet::new());
    loop {
        let peers = client.peers();
        if Instant::now() >= next_log {
            next_log = Instant::now() + LOG_INTERVAL;
            tracing::info!(
                peers = peers.len(),
                "waiting for a snapshot of height {} or above",
                checkpoint.height
            );
        }
        let find_offers = |is_asked: &dyn Fn(&PeerId) -> bool| -> Vec<_> {
            let requests = client
                .peers()
                .into_iter()
                .filter(is_asked)
                .map(|peer| find_offer(&client, peer, checkpoint.height));
            runtime
                .block_on(join_all(requests))
                .into_iter()
                .flatten()
                .collect()
        };
        let mut offers = find_offers(&|peer| {
            failures
                .get(peer)
                .is_none_or(|(_, turn)| *turn <= Instant::now())
        });
        offers.sort_by_key(|(peer, snapshot)| {
            (failures.get(peer).map(|(count, _)| *count), snapshot.size)
        });
        for (peer, snapshot) in offers {
            let has_rival = |is_slow: bool| {
                let offers = find_offers(&|other| *other != peer && !rivals.contains(other));
                let rival = offers
                    .into_iter()
                    .find(|(_, offer)| is_slow || offer.size.get() < snapshot.size.get() / 2);
                rival.is_some_and(|(other, _)| rivals.insert(other))
            };
            match (Source {
                runtime: &runtime,
                client: &client,
                peer,
            })
            .restore(checkpoint, snapshot, genesis, &home.store(), has_rival)
            {
                Ok(()) => {
                    tracing::info!(height = %snapshot.height, "snapshot verified and restored");
                    runtime.block_on(client.swarm().close());
                    return Ok(());
                }
                Err(Failure::Fatal(error)) => return Err(error.into()),
                Err(Failure::TooEarly) => {}
                Err(Failure::Peer(reason)) => {
                    tracing::warn!(%peer, "cannot use the snapshot of this peer: {}", pyralog_io::text::sanitize(&reason));
                    let count = failures.get(&peer).map_or(0, |(count, _)| *count).min(8);
                    failures.insert(
                        peer,
                        (count + 1, Instant::now() + RETRY_DELAY_MIN * (1 << count)),
                    );
                }
            }
        }
        std::thread::sleep(SEARCH_INTERVAL);
    }
}

/// Returns the newest snapshot of a peer, if it is not below a height.
async fn find_offer(
    client: &PeerClient,
    peer: PeerId,
    height_min: Height,
) -> Option<(PeerId, SnapshotView)> {
    let response = client
        .request(peer, LightRequest::Snapshots(height_min), REQUEST_TIMEOUT)
        .await
        .ok()?;
    let snapshots: Vec<SnapshotView> = serde_json::from_slice(&response).ok()?;
    let size_max = u64::from(CHUNK_COUNT_MAX) * CHUNK_BYTES as u64;
    let usable = snapshots
        .into_iter()
        .filter(|snapshot| snapshot.height >= height_min && snapshot.size.get() <= size_max);
    Some((peer, usable.max_by_key(|snapshot| snapshot.height)?))
}

/// Peer as the source of light blocks and chunks.
#[derive(Clone, Copy)]
struct Source<'a> {
    runtime: &'a Runtime,
    client: &'a PeerClient,
    peer: PeerId,
}

impl Source<'_> {
    fn restore(
        self,
        checkpoint: Checkpoint,
        snapshot: SnapshotView,
        genesis: &Genesis,
        store: &Path,
        mut has_rival: impl FnMut(bool) -> bool,
    ) -> Result<(), Failure> {
        let trusted = self.verify_block(checkpoint, snapshot.height, genesis)?;
        let (peer, height, mut next_log) = (self.peer, snapshot.height, Instant::now());
        let mut last_request = Instant::now();
        let mut download = Download::new(snapshot.size, |index| {
            if Instant::now() >= next_log {
                if index > 0 && has_rival(last_request.elapsed() > SLOW_CHUNK_TIME) {
                    return Err(io::Error::other("another peer may be faster"));
                }
                next_log = Instant::now() + LOG_INTERVAL;
                tracing::info!(%peer, %height, "downloading a snapshot: {index} of {} MiB", snapshot.size.get().div_ceil(CHUNK_BYTES as u64));
            }
            last_request = Instant::now();
            let chunk = self.runtime.block_on(self.client.request(
                peer,
                LightRequest::Chunk { height, index },
                CHUNK_TIMEOUT,
            ));
            chunk.map_err(io::Error::other)
        });
        restore(&mut download, &trusted, genesis, store).map_err(|error| {
            match (download.into_error(), error) {
                (Some(cause), _) => Failure::Peer(cause.to_string()),
                (None, error @ RestoreError::Invalid(_)) => Failure::Peer(error.to_string()),
                (None, error) => Failure::Fatal(CheckpointError::Restore(error)),
            }
        })
    }

    /// Verifies the block of a height, and its results in the next header.
    fn verify_block(
        mut self,
        checkpoint: Checkpoint,
        height: Height,
        genesis: &Genesis,
    ) -> Result<TrustedBlock, Failure> {
        let (options, now) = (Options::for_network(genesis), Clock::system().now());
        let trusted = TrustedState::from_checkpoint(
            genesis.hash(),
            checkpoint,
            &self.full_block(checkpoint.height)?,
        )
        .map_err(LightError::from)?;
        trusted
            .check_not_expired(&options, now)
            .map_err(|error| Failure::Fatal(CheckpointError::Trust(error)))?;
        let child = self.full_block(height.next().unwrap_or(height))?.header;
        LightClient::new(trusted, options, self, Vec::new()).verify_header(&child, now)?;
        Ok(TrustedBlock {
            id: child.parent,
            state_root: child.state_root,
            receipts_root: child.receipts_root,
            // The restore checks it against the block.
            certificate: Some(self.full_block(height)?.certificate),
        })
    }

    fn full_block(&mut self, height: Height) -> Result<LightBlock, LightError> {
        let block = self.light_block(Some(height), None)?.expand(None);
        Ok(block
            .filter(|block| block.header.height == height)
            .ok_or(ProviderError::WrongResponse)?)
    }
}

impl Provider for Source<'_> {
    fn light_block(
        &mut self,
        height: Option<Height>,
        base: Option<Height>,
    ) -> Result<CompactLightBlock, ProviderError> {
        let response = self.runtime.block_on(self.client.call(
            self.peer,
            "pyralog_lightBlock",
            &json!([height, base]),
            REQUEST_TIMEOUT,
        ));
        match response.map_err(|error| ProviderError::Failed(error.to_string()))? {
            Ok(result) => serde_json::from_value::<pyralog_api::Hex<_>>(result)
                .map(|block| block.0)
                .map_err(|_| ProviderError::WrongResponse),
            Err(error) if pyralog_api::RpcErrorKind::NotCommitted.code() == error.code() => {
                Err(ProviderError::Behind)
            }
            Err(error) => Err(ProviderError::Failed(error.message().to_owned())),
        }
    }

    fn history_proof(&mut self, _: Height) -> Result<ChainProof, ProviderError> {
        Err(ProviderError::Failed(
            "the snapshot is below the checkpoint".to_owned(),
        ))
    }
}
