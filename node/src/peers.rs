//! Peer-to-peer configuration: node key, peer settings and network identity.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;

use pyralog_config::{Names, P2pSettings};
use pyralog_core::chain::{ChainHead, ValidatorKey};
use pyralog_genesis::Genesis;
use pyralog_p2p::PeerId;
use pyralog_primitives::{Hash, SecretKey};
use pyralog_swarm::{
    Admission, Clock, ConnectionLimits, DnsNames, Swarm, SwarmHandle, SwarmSettings, WORK_BITS_MAX,
};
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
    let swarm = swarm_settings(
        &network.genesis,
        settings,
        load_key(home.node_key())?,
        validator,
        home.peers(),
    )?;
    let starting = runtime.spawn(Swarm::start(swarm));
    Ok(Some(starting.await.expect("starting does not panic")?))
}

/// Returns the swarm settings of a full node.
pub(crate) fn swarm_settings(
    genesis: &Genesis,
    settings: &P2pSettings,
    node_key: SecretKey,
    validator: Option<&ValidatorKey>,
    directory: PathBuf,
) -> Result<SwarmSettings, NodeError> {
    let own = PeerId::new(node_key.public_key());
    let (mut bootstrap_peers, mut dns) = (Vec::new(), DnsNames::default());
    let (mut persistent_peers, mut external_addresses) = (Vec::new(), Vec::new());
    parse_hosts(
        "p2p.bootstrap_peers",
        &settings.bootstrap_peers.0,
        &mut bootstrap_peers,
        &mut dns.bootstrap_peers,
    )?;
    parse_hosts(
        "p2p.persistent_peers",
        &settings.persistent_peers.0,
        &mut persistent_peers,
        &mut dns.persistent_peers,
    )?;
    parse_hosts(
        "p2p.external_address",
        &settings.external_address.0,
        &mut external_addresses,
        &mut dns.external_addresses,
    )?;
    if settings.persistent_peers_only
        && (settings.persistent_peers.0.is_empty() || !settings.bootstrap_peers.0.is_empty())
    {
        return Err(NodeError::Usage("p2p.persistent_peers_only needs p2p.persistent_peers, and no p2p.bootstrap_peers; change one of them".to_owned()));
    }
    for peer in genesis
        .bootstrap()
        .iter()
        .filter(|_| !settings.persistent_peers_only)
    {
        // A later version may support this address.
        if parse_hosts(
            "network.bootstrap",
            &[peer.to_string()],
            &mut bootstrap_peers,
            &mut dns.bootstrap_peers,
        )
        .is_err()
        {
            tracing::warn!(%peer, "genesis peer ignored: this version supports only TCP and ed25519 keys");
        }
    }
    let is_closed = settings.members_only || settings.persistent_peers_only;
    let (listen, has_discovery) = (settings.listen, settings.discovery && !is_closed);
    let dual_stack = (listen.ip() == Ipv6Addr::UNSPECIFIED)
        .then_some((Ipv4Addr::UNSPECIFIED, listen.port()).into());
    Ok(SwarmSettings {
        node_key,
        chain_id: genesis.chain_id().to_string(),
        genesis: genesis.hash(),
        validator_proof: validator
            .map(|key| key.prove_node(genesis.hash(), own))
            .transpose()?,
        agent: concat!("pyralog-node/", env!("CARGO_PKG_VERSION")).to_owned(),
        listen_addresses: [listen].into_iter().chain(dual_stack).collect(),
        external_addresses,
        bootstrap_peers,
        persistent_peers,
        private_peers: parse_peer_ids("p2p.private_peer_ids", &settings.private_peer_ids)?,
        unconditional_peers: parse_peer_ids(
            "p2p.unconditional_peer_ids",
            &settings.unconditional_peer_ids,
        )?,
        allows_private_addresses: settings.allow_private_addresses,
        has_discovery,
        has_lan_discovery: has_discovery
            && settings.allow_private_addresses
            && !listen.ip().is_loopback(),
        has_nat_traversal: has_discovery
            && settings.nat_traversal
            && !settings.allow_private_addresses
            && !listen.ip().is_loopback(),
        dns,
        admission: Admission {
            work_bits: u8::try_from(settings.identity_work_bits).unwrap_or(WORK_BITS_MAX),
            is_members_only: is_closed,
        },
        is_light: false,
        limits: ConnectionLimits {
            outbound_target: settings.outbound_target,
            outbound_max: (2 * settings.outbound_target)
                .min(ConnectionLimits::default().outbound_max),
            inbound_max: settings.inbound_max,
            inbound_per_host_max: settings.connections_per_address_max,
            inbound_per_subnet_max: settings.connections_per_subnet_max,
            ..ConnectionLimits::default()
        },
        directory,
        clock: Clock::system(),
    })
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

/// Parses the entries of a setting, each with an IP address or with a name.
fn parse_hosts<A: FromStr, N: FromStr>(
    setting: &'static str,
    texts: &[String],
    addresses: &mut Vec<A>,
    names: &mut Vec<N>,
) -> Result<(), NodeError> {
    for text in texts {
        match (text.parse(), text.parse()) {
            (Ok(address), _) => addresses.push(address),
            (_, Ok(name)) => names.push(name),
            _ => {
                return Err(NodeError::Peer {
                    setting,
                    text: text.clone(),
                });
            }
        }
    }
    Ok(())
}

fn parse_peer_ids(setting: &'static str, texts: &Names) -> Result<BTreeSet<PeerId>, NodeError> {
    let parse = |text: &String| {
        text.parse().map(PeerId::new).map_err(|_| NodeError::Peer {
            setting,
            text: text.clone(),
        })
    };
    texts.0.iter().map(parse).collect()
}

/// Reads a key of the node itself, or creates it at the first start.
pub(crate) fn load_key(path: PathBuf) -> Result<SecretKey, NodeError> {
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
