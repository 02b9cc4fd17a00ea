//! Signer of a validator: a key in this process or in `pyralog-signer`.
//!
//! Invariants:
//! - before each signature, the node searches the recent blocks above the watermark of the guard for votes of
//!   its key. Such a vote was made without this guard, so the node halts. Usually no block is above the watermark;
//! - while a remote signer is unreachable, the driver waits, and the node stops syncing blocks. If it abstained instead,
//!   a network that needs its vote could never finish the height.
//!
//! The search misses a second node whose signatures reach no final block.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use pyralog_consensus::{Position, Statement};
use pyralog_driver::{LocalSigner, SignError, Signer};
use pyralog_kv::ReadError;
use pyralog_p2p::PeerId;
use pyralog_primitives::attestation::{Link, QuorumLink};
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{
    Address, BlockCount, GenesisHash, Height, PublicKey, SecretKey, SignBytes, Signature,
};
use pyralog_safety::guard::{LinkEpochs, SigningRoot};
use pyralog_signer::{Client, ClientError, Endpoint};
use pyralog_store::Store;
use pyralog_swarm::ValidatorProof;
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::watch;

use super::Feed;
use super::consensus_data::ConsensusDisk;

/// Pause between attempts to reach a remote signer. Too low: CPU time. Too high: more votes are missed.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// Interval between log messages while the signer is unreachable.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Error of using a remote signer. The operator must act.
#[derive(Debug, thiserror::Error)]
#[error("cannot use the remote signer at {address}: {source}; see `pyralog-signer --help`")]
pub struct RemoteSignerError {
    address: std::net::SocketAddr,
    source: ClientError,
}

/// Location of the key of a validator.
#[derive(Clone)]
pub enum ValidatorKey {
    /// The key is in this process.
    Local(SecretKey),
    /// A remote signer has the key.
    Remote(Endpoint, PublicKey),
}

impl ValidatorKey {
    /// Asks a remote signer for its key.
    pub fn remote(endpoint: Endpoint) -> Result<Self, RemoteSignerError> {
        let key = Client::connect(endpoint.clone())
            .map_err(signer_error(&endpoint))?
            .public_key();
        Ok(Self::Remote(endpoint, key))
    }

    /// Returns the public key.
    pub fn public_key(&self) -> PublicKey {
        match self {
            Self::Local(key) => key.public_key(),
            Self::Remote(_, key) => *key,
        }
    }

    /// Returns the secret key, if it is in this process.
    pub const fn local(&self) -> Option<&SecretKey> {
        match self {
            Self::Local(key) => Some(key),
            Self::Remote(..) => None,
        }
    }

    /// Connects to the remote signer, if there is one.
    pub fn connect(&self) -> Result<Option<Client>, RemoteSignerError> {
        match self {
            Self::Local(_) => Ok(None),
            Self::Remote(endpoint, key) => connect(endpoint, *key)
                .map(Some)
                .map_err(signer_error(endpoint)),
        }
    }

    /// Signs the proof that binds a node key to the validator.
    pub fn prove_node(
        &self,
        genesis: GenesisHash,
        node: PeerId,
    ) -> Result<ValidatorProof, RemoteSignerError> {
        match self {
            Self::Local(key) => Ok(ValidatorProof::sign(key, genesis, node)),
            Self::Remote(endpoint, key) => {
                let signed =
                    connect(endpoint, *key).and_then(|mut client| client.sign_node(node.get()));
                Ok(ValidatorProof {
                    validator: *key,
                    signature: signed.map_err(signer_error(endpoint))?,
                })
            }
        }
    }
}

fn connect(endpoint: &Endpoint, expected: PublicKey) -> Result<Client, ClientError> {
    let client = Client::connect(endpoint.clone())?;
    match client.public_key() {
        found if found == expected => Ok(client),
        found => Err(ClientError::KeyMismatch(found)),
    }
}

fn signer_error(endpoint: &Endpoint) -> impl FnOnce(ClientError) -> RemoteSignerError {
    let address = endpoint.address;
    move |source| RemoteSignerError { address, source }
}

/// Key with its slashing protection.
pub enum GuardedKey {
    /// Key and guard are in this process.
    Local(Box<LocalSigner<ConsensusDisk>>),
    /// A remote signer has key and guard.
    Remote(Box<Client>),
}

/// Signer of a running node.
pub struct NodeSigner {
    /// Key with its slashing protection.
    pub key: GuardedKey,
    /// Public key of the validator.
    pub public_key: PublicKey,
    /// Network for which the key signs.
    pub genesis: GenesisHash,
    /// Number of recent blocks that are searched for unknown votes.
    pub check_height: BlockCount,
    /// Store of the chain.
    pub store: Arc<Store>,
    /// Publishes durable blocks.
    pub feed: Arc<Feed>,
    /// Metrics of the node.
    pub metrics: Arc<Metrics>,
    /// Becomes true when the node stops.
    pub stop: watch::Receiver<bool>,
}

impl NodeSigner {
    /// Fails if a recent certificate has a vote of the key that the guard does not know.
    fn check_double_signing_risk(&self) -> Result<(), SignError> {
        let head = self.feed.head().height.get();
        for height in (head.saturating_sub(self.check_height.get()) + 1..=head).rev() {
            if self.has_signed_after(Height::new(height - 1)) {
                break;
            }
            let height = Height::new(height);
            let certificate = self.store.certificate(height);
            let certificate =
                certificate.map_err(|error| SignError::UnreadableChain(error.to_string()))?;
            if certificate.is_some_and(|certificate| self.is_signed_by_validator(&certificate)) {
                return Err(SignError::UnknownVote { height });
            }
        }
        Ok(())
    }

    /// Fails if a recent block has an attestation or a seal of the key that the guard does not know.
    fn check_double_attesting_risk(&self) -> Result<(), SignError> {
        let known = match &self.key {
            GuardedKey::Local(signer) => signer.stake_watermark(),
            GuardedKey::Remote(client) => Some(client.stake_watermark()),
        };
        let Some(known) = known else {
            return Ok(());
        };
        let is_new =
            |quorum: &&QuorumLink| Some(LinkEpochs::from(&quorum.link)) > known.attestation;
        let unreadable = |error: ReadError| SignError::UnreadableChain(error.to_string());
        let head = self.feed.head().height.get();
        for height in (head.saturating_sub(self.check_height.get()) + 1..=head)
            .rev()
            .map(Height::new)
        {
            let finalizing = match self.store.certificate(height).map_err(unreadable)? {
                Some(Certificate::Attested { quorum, .. }) if !is_new(&&*quorum) => break,
                Some(Certificate::Attested { quorum, .. }) => quorum,
                _ => continue,
            };
            let Some(block) = self.store.block(height).map_err(unreadable)? else {
                break;
            };
            let has_sealed = block.header.signed_slot().is_some_and(|slot| {
                slot.validator == self.address() && Some(slot.time) > known.slot
            });
            let mut links = block
                .attestations
                .as_deref()
                .into_iter()
                .chain([&*finalizing])
                .filter(is_new);
            if has_sealed
                || links.any(|quorum| {
                    self.has_signed(&quorum.link.sign_bytes(self.genesis), &quorum.signatures)
                })
            {
                return Err(SignError::UnknownVote { height });
            }
        }
        Ok(())
    }

    fn is_signed_by_validator(&self, certificate: &Certificate) -> bool {
        let signatures = match certificate {
            Certificate::Solo { signature, .. } => std::slice::from_ref(signature),
            Certificate::Quorum { signatures, .. } => &signatures[..],
            Certificate::Attested { .. } | Certificate::Work { .. } => return false,
        };
        self.has_signed(&certificate.sign_bytes(self.genesis), signatures)
    }

    /// Tries each signature, which needs no validator set of the past.
    fn has_signed(&self, bytes: &SignBytes, signatures: &[Signature]) -> bool {
        signatures
            .iter()
            .any(|signature| self.public_key.verify(bytes, signature).is_ok())
    }
}

/// Repeats a request until the remote signer responds, or the node stops.
fn retry<T>(
    client: &mut Client,
    metrics: &Metrics,
    stop: &watch::Receiver<bool>,
    request: impl Fn(&mut Client) -> Result<T, ClientError>,
) -> Result<T, SignError> {
    let mut logged_at = None;
    let result = loop {
        let error = match request(client) {
            Ok(response) => break Ok(response),
            Err(ClientError::Refused(refusal)) => break Err(SignError::Refused(refusal)),
            Err(ClientError::GuardChanged) => break Err(SignError::GuardChanged),
            Err(error) => error,
        };
        if *stop.borrow() || stop.has_changed().is_err() {
            return Err(SignError::Interrupted);
        }
        if logged_at.is_none_or(|at: Instant| at.elapsed() >= LOG_INTERVAL) {
            logged_at = Some(Instant::now());
            metrics.consensus.set_signer_down(true);
            tracing::error!(address = %client.address(), "waiting for the remote signer: {error}");
        }
        thread::sleep(RETRY_INTERVAL);
    };
    if logged_at.is_some() {
        metrics.consensus.set_signer_down(false);
        tracing::info!("reconnected to the remote signer");
    }
    result
}

impl Signer for NodeSigner {
    fn address(&self) -> Address {
        self.public_key.address()
    }

    fn sign(&mut self, statement: &Statement) -> Result<Signature, SignError> {
        self.check_double_signing_risk()?;
        let signed = match &mut self.key {
            GuardedKey::Local(signer) => signer.sign(statement),
            GuardedKey::Remote(client) => retry(client, &self.metrics, &self.stop, |client| {
                client.sign(statement)
            }),
        };
        if matches!(signed, Err(SignError::Refused(_))) {
            self.metrics.consensus.count_sign_refusal();
        }
        signed
    }

    fn attest(&mut self, link: &Link) -> Result<Option<Signature>, SignError> {
        self.check_double_attesting_risk()?;
        match &mut self.key {
            GuardedKey::Local(signer) => signer.attest(link),
            GuardedKey::Remote(client) => retry(client, &self.metrics, &self.stop, |client| {
                client.attest(link)
            }),
        }
    }

    fn sign_slot(&mut self, header: &Header) -> Result<Option<Signature>, SignError> {
        self.check_double_attesting_risk()?;
        match &mut self.key {
            GuardedKey::Local(signer) => signer.sign_slot(header),
            GuardedKey::Remote(client) => retry(client, &self.metrics, &self.stop, |client| {
                client.sign_slot(header)
            }),
        }
    }

    fn restore(&mut self, statement: &Statement) -> Result<(), SignError> {
        match &mut self.key {
            GuardedKey::Local(signer) => signer.restore(statement),
            // Its guard syncs each record before it responds.
            GuardedKey::Remote(_) => Ok(()),
        }
    }

    fn sync(&mut self) -> Result<(), SignError> {
        match &mut self.key {
            GuardedKey::Local(signer) => signer.sync(),
            GuardedKey::Remote(_) => Ok(()),
        }
    }

    fn enable_signing(&mut self) {
        if let GuardedKey::Local(signer) = &mut self.key {
            signer.enable_signing();
        }
    }

    fn has_signed_after(&self, height: Height) -> bool {
        match &self.key {
            GuardedKey::Local(signer) => signer.has_signed_after(height),
            GuardedKey::Remote(client) => client
                .signed_positions()
                .any(|(position, _)| position.height > height),
        }
    }

    fn signed_positions(&self, height: Height) -> Vec<(Position, Option<SigningRoot>)> {
        match &self.key {
            GuardedKey::Local(signer) => signer.signed_positions(height),
            GuardedKey::Remote(client) => client
                .signed_positions()
                .filter(|(position, _)| position.height == height)
                .collect(),
        }
    }
}
