//! Peer-to-peer configuration: node key, peer settings and network identity.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use pyralog_config::{Names, P2pSettings};
use pyralog_core::chain::{ChainHead, ValidatorKey};
use pyralog_p2p::PeerId;
use pyralog_primitives::{Hash, PublicKey, SecretKey};
use pyralog_swarm::{Clock, ConnectionLimits, PeerAddress, Swarm, SwarmHandle, SwarmSettings};
use tokio::runtime::Handle;
use tokio::sync::watch;
use zeroize::Zeroizing;

use crate::error::NodeError;
use crate::home::{Home, read_text_if_exists, write_secret};
use crate::inputs::ChainSpec;

/// Maximum size of the key file: a key in hex and a line break.
const KEY_TEXT_BYTES_MAX: usize = 128;

/// Joins the peer-to-peer network, unless the settings disable it.
pub(crate) async fn join(
    network: &ChainSpec,
    home: &Home,
    settings: &P2pSettings,
    validator: Option<&ValidatorKey>,
    runtime: &Handle,
) -> Result<Option<Swarm>, NodeError> {
    if !settings.enabled {
        let count = network.genesis.validators().len();
        return if count == 1 && validator.is_some() && network.genesis.membership().is_none() {
            Ok(None)
        } else {
            Err(NodeError::P2pRequired { count })
        };
    }
    let node_key = load_key(home.node_key())?;
    let genesis = network.genesis.hash();
    let own = PeerId::new(node_key.public_key());
    let proof = validator
        .map(|key| key.prove_node(genesis, own))
        .transpose()?;
    let swarm = SwarmSettings {
        node_key,
        chain_id: network.genesis.chain_id().to_string(),
        genesis,
        validator_proof: proof,
        agent: concat!("pyralog-node/", env!("CARGO_PKG_VERSION")).to_owned(),
        listen_addresses: vec![settings.listen],
        external_addresses: parse("p2p.external_address", &settings.external_address)?,
        bootstrap_peers: bootstrap_peers(network, settings)?,
        persistent_peers: parse("p2p.persistent_peers", &settings.persistent_peers)?,
        private_peers: parse_peer_ids("p2p.private_peer_ids", &settings.private_peer_ids)?,
        unconditional_peers: parse_peer_ids(
            "p2p.unconditional_peer_ids",
            &settings.unconditional_peer_ids,
        )?,
        allows_private_addresses: settings.allow_private_addresses,
        has_discovery: settings.discovery,
        limits: ConnectionLimits {
            outbound_target: settings.outbound_target,
            inbound_max: settings.inbound_max,
            inbound_per_host_max: settings.connections_per_address_max,
            inbound_per_subnet_max: settings.connections_per_subnet_max,
            ..ConnectionLimits::default()
        },
        directory: home.peers(),
        clock: Clock::system(),
    };
    let starting = runtime.spawn(Swarm::start(swarm));
    Ok(Some(starting.await.expect("starting does not panic")?))
}

/// Updates the swarm's validator keys whenever the current or the next set changes, so that it connects
/// to their nodes.
pub(crate) async fn follow_validators(
    swarm: SwarmHandle,
    mut heads: watch::Receiver<Arc<ChainHead>>,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        let sets = Arc::clone(&heads.borrow_and_update().rules.validators);
        let validators = sets.current.iter().chain(sets.next.iter());
        swarm.set_validators(validators.map(|validator| validator.key).collect());
        tokio::select! {
            changed = heads.wait_for(|head| !Arc::ptr_eq(&head.rules.validators, &sets)) => {
                if changed.is_err() {
                    return;
                }
            }
            // Also completes if the sender is dropped.
            _ = stop.wait_for(|stop| *stop) => return,
        }
    }
}

/// Returns the bootstrap peers of the genesis document and of the settings.
fn bootstrap_peers(
    network: &ChainSpec,
    settings: &P2pSettings,
) -> Result<Vec<PeerAddress>, NodeError> {
    let mut all: Vec<PeerAddress> = parse("p2p.bootstrap_peers", &settings.bootstrap_peers)?;
    for peer in network.genesis.bootstrap() {
        if let Ok(address) = peer.as_str().parse() {
            all.push(address);
        } else {
            // A later version may support this address.
            let peer = peer.as_str();
            tracing::warn!(
                peer,
                "genesis peer ignored: this version supports only addresses with an IP address and \
                 a TCP port"
            );
        }
    }
    Ok(all)
}

fn parse_peer_ids(setting: &'static str, texts: &Names) -> Result<BTreeSet<PeerId>, NodeError> {
    let keys: Vec<PublicKey> = parse(setting, texts)?;
    Ok(keys.into_iter().map(PeerId::new).collect())
}

fn parse<T: std::str::FromStr>(setting: &'static str, texts: &Names) -> Result<Vec<T>, NodeError> {
    let parse = |text: &String| {
        text.parse().map_err(|_| NodeError::Peer {
            setting,
            text: text.clone(),
        })
    };
    texts.0.iter().map(parse).collect()
}

/// Reads a key of the node itself, or creates it at the first start.
fn load_key(path: PathBuf) -> Result<SecretKey, NodeError> {
    if let Some(text) = read_text_if_exists(&path, KEY_TEXT_BYTES_MAX)? {
        let text = Zeroizing::new(text);
        let seed = text.trim().parse::<Hash>();
        let seed = seed.map_err(|_| NodeError::NodeKey { path })?;
        return Ok(SecretKey::from_seed(seed.as_bytes()));
    }
    let mut seed = Zeroizing::new([0; SecretKey::SEED_BYTES]);
    getrandom::fill(seed.as_mut()).map_err(NodeError::Randomness)?;
    let text = Zeroizing::new(format!("{}\n", Hash::new(*seed)));
    write_secret(&path, &text)?;
    Ok(SecretKey::from_seed(&seed))
}
