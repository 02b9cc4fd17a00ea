//! The libp2p behaviours of a node, in the order in which libp2p calls them.

use std::sync::Arc;
use std::time::Duration;

use libp2p::core::Transport as _;
use libp2p::core::transport::OptionalTransport;
use libp2p::core::upgrade::Version;
use libp2p::identity::Keypair;
use libp2p::kad::store::{MemoryStore, MemoryStoreConfig};
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{Swarm, identify, kad, mdns, noise, ping, relay, tcp};

use crate::address::Host;
use crate::connection_filter::ConnectionFilter;
use crate::dial_filter::DialFilter;
use crate::key::peer_id_to_libp2p;
use crate::muxer;
use crate::names;
use crate::nat::NatTraversal;
use crate::settings::{ConnectionLimits, SwarmSettings};
use crate::shared::Shared;
use crate::streams::{self, Hello};
use crate::swarm::StartError;

/// Maximum length of a Kademlia message.
const KAD_BYTES_MAX: usize = 16 * 1024;
/// Timeout of a Kademlia query.
const KAD_QUERY_TIMEOUT: Duration = Duration::from_secs(30);

/// Interval of multicast queries. Too low: traffic. Too high: a lost packet hides a peer for long.
const LAN_QUERY_INTERVAL: Duration = Duration::from_secs(30);

/// All behaviours. The filter, which rejects connections, comes first.
#[derive(NetworkBehaviour)]
pub(crate) struct Behaviour {
    connection_filter: ConnectionFilter,
    pub(crate) identify: identify::Behaviour,
    ping: ping::Behaviour,
    streams: streams::Behaviour,
    pub(crate) kad: Toggle<kad::Behaviour<MemoryStore>>,
    mdns: Toggle<mdns::tokio::Behaviour>,
    pub(crate) nat: Toggle<NatTraversal>,
}

/// Builds a libp2p swarm that does not listen yet.
pub(crate) fn build_swarm(
    settings: &SwarmSettings,
    keypair: &Keypair,
    shared: &Arc<Shared>,
) -> Result<Swarm<Behaviour>, StartError> {
    let own = keypair.public().to_peer_id();
    let (circuits, nat) = settings
        .has_nat_traversal
        .then(|| NatTraversal::new(own, shared))
        .unzip();
    let transport = build_transport(settings, keypair, shared, circuits)?;
    let behaviour = build_behaviour(settings, keypair, shared, nat);
    let config = libp2p::swarm::Config::with_tokio_executor();
    Ok(Swarm::new(transport, behaviour, own, config))
}

fn build_transport(
    settings: &SwarmSettings,
    keypair: &Keypair,
    shared: &Arc<Shared>,
    circuits: Option<relay::client::Transport>,
) -> Result<
    libp2p::core::transport::Boxed<(libp2p::PeerId, libp2p::core::muxing::StreamMuxerBox)>,
    StartError,
> {
    let dial_filter = DialFilter {
        inner: tcp::tokio::Transport::new(tcp::Config::default().nodelay(true)),
        allows_private: settings.allows_private_addresses,
        has_nat_traversal: settings.has_nat_traversal,
        shared: Arc::clone(shared),
    };
    let noise = noise::Config::new(keypair).map_err(|_| StartError::Key)?;
    Ok(circuits
        .map_or_else(OptionalTransport::none, OptionalTransport::some)
        .or_transport(dial_filter)
        .upgrade(Version::V1Lazy)
        .authenticate(noise)
        .multiplex(muxer::Config::new())
        .timeout(Duration::from_secs(10))
        .boxed())
}

fn build_behaviour(
    settings: &SwarmSettings,
    keypair: &Keypair,
    shared: &Arc<Shared>,
    nat: Option<NatTraversal>,
) -> Behaviour {
    let hello = Hello {
        proof: settings.validator_proof,
        admission: settings.admission,
        is_light: settings.is_light,
        ..Hello::new(settings.genesis)
    };
    let streams =
        streams::Behaviour::new(Arc::clone(shared), hello, stall_timeout(&settings.limits));
    let exempt = settings
        .persistent_peers
        .iter()
        .map(|kept| Host::of(kept.socket_address.ip()));
    Behaviour {
        connection_filter: ConnectionFilter::new(
            Arc::clone(shared),
            ConnectionLimits {
                guest_max: if settings.has_discovery {
                    settings.limits.guest_max
                } else {
                    0
                },
                ..settings.limits.clone()
            },
            exempt.collect(),
        ),
        identify: build_identify(settings, keypair),
        ping: build_ping(&settings.limits),
        streams,
        kad: settings
            .has_discovery
            .then(|| build_kad(settings, shared))
            .into(),
        mdns: settings
            .has_lan_discovery
            .then(|| build_mdns(keypair))
            .flatten()
            .into(),
        nat: nat.into(),
    }
}

fn build_mdns(keypair: &Keypair) -> Option<mdns::tokio::Behaviour> {
    let config = mdns::Config {
        query_interval: LAN_QUERY_INTERVAL,
        ..mdns::Config::default()
    };
    mdns::tokio::Behaviour::new(config, keypair.public().to_peer_id())
        .inspect_err(|error| tracing::warn!("cannot discover peers in the local network: {error}"))
        .ok()
}

/// Returns the time after which a peer that reads nothing from a channel is disconnected.
/// It is longer than the ping timeout, so that a peer that is gone loses no reputation.
fn stall_timeout(limits: &ConnectionLimits) -> Duration {
    Duration::from_millis(limits.ping_timeout.get()).saturating_mul(2)
}

/// Configures pings with an interval and a timeout of a quarter of `ping_timeout` each.
/// libp2p gives up the second ping after ten seconds.
fn build_ping(limits: &ConnectionLimits) -> ping::Behaviour {
    let quarter = Duration::from_millis(limits.ping_timeout.get() / 4);
    let config = ping::Config::new()
        .with_interval(quarter)
        .with_timeout(quarter);
    ping::Behaviour::new(config)
}

fn build_identify(settings: &SwarmSettings, keypair: &Keypair) -> identify::Behaviour {
    let network = names::network_name(&settings.chain_id, settings.genesis);
    let config = identify::Config::new(network, keypair.public())
        .with_agent_version(settings.agent.clone())
        // On a public network the listen addresses concern only the local network; the
        // node announces its external addresses.
        .with_hide_listen_addrs(
            !settings.allows_private_addresses || settings.has_external_address(),
        )
        // The peer store keeps addresses, after filtering them.
        .with_cache_size(0);
    identify::Behaviour::new(config)
}

fn build_kad(settings: &SwarmSettings, shared: &Shared) -> kad::Behaviour<MemoryStore> {
    let mut config = kad::Config::new(names::protocol_name(settings.genesis, "kad"));
    config
        .set_query_timeout(KAD_QUERY_TIMEOUT)
        .set_max_packet_size(KAD_BYTES_MAX)
        .disjoint_query_paths(true)
        // Only peers that completed the handshake are shared with others: see the task.
        .set_kbucket_inserts(kad::BucketInserts::Manual)
        // The table serves peer discovery only; it stores no records.
        .set_record_filtering(kad::StoreInserts::FilterBoth)
        .set_caching(kad::Caching::Disabled)
        .set_publication_interval(None)
        .set_replication_interval(None)
        .set_provider_publication_interval(None)
        .set_periodic_bootstrap_interval(None);
    let own = peer_id_to_libp2p(shared.local_peer);
    let nothing = MemoryStoreConfig {
        max_records: 0,
        max_provided_keys: 0,
        ..MemoryStoreConfig::default()
    };
    let store = MemoryStore::with_config(own, nothing);
    let mut kad = kad::Behaviour::with_config(own, store, config);
    if settings.allows_private_addresses {
        // No peer confirms that such an address is reachable from outside.
        kad.set_mode(Some(kad::Mode::Server));
    }
    kad
}
