//! Membership of the node in a cluster, which its roles share.

pub(crate) mod growth;
pub(crate) mod join;
pub(crate) mod recovery;

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use pyralog_config::DatabaseAuth;
use pyralog_core::chain::retire_guard;
use pyralog_failover::NetworkGroups;
use pyralog_keys::Keystore;
use pyralog_members::JoinRole;
use pyralog_members::{MemberDir, NetworkProfile, Profile};
use pyralog_server::GroupHealth;
use pyralog_server::{MemberError, MemberNode, RaftMember, ServerError};
use pyralog_signer::read_text;
use pyralog_swarm::{PeerAddress, SwarmHandle};
use pyralog_telemetry::health::{Check, CheckState};
use pyralog_telemetry::metrics::Metrics;
use tokio::runtime::Handle;
use tracing::info;

use crate::error::NodeError;
use crate::inputs::ChainSpec;
use crate::node::NodeSetup;
use crate::roles::RoleError;
use crate::run::End;

/// Interval at which a member checks whether its cluster has a signing guard. Too low: CPU time. Too high: its own
/// guard stays in use for longer after it is out of date.
const GUARD_INTERVAL: Duration = Duration::from_millis(200);

/// Interval at which a member connects to the other ones in the network, and updates its metrics. Too low: CPU time. Too
/// high: a new member passes on transactions late.
const PEER_INTERVAL: Duration = Duration::from_secs(1);
/// Default port for other members.
const PEER_PORT: u16 = 26659;

/// Running member. Clones share it.
#[derive(Clone)]
pub(crate) struct Member {
    pub(crate) raft: Arc<RaftMember>,
    /// `None` without the role `network`.
    pub(crate) network: Option<NetworkGroups>,
}

impl Member {
    /// Joins the cluster that the command line names, and starts the member. Returns `None` if the node is none.
    ///
    /// It needs a runtime of its own: queries and large responses would delay its heartbeats.
    pub(crate) async fn start(
        setup: &NodeSetup<'_>,
        network: Option<&ChainSpec>,
        can_sign: bool,
        runtime: &Handle,
    ) -> Result<Option<Self>, NodeError> {
        let roles = setup.settings.node.roles;
        join::join(setup).await?;
        let Some(mut dir) = MemberDir::find(&setup.home.data).map_err(RoleError::Dir)? else {
            return match setup.settings.cluster.listen {
                Some(_) => Err(NodeError::setting("cluster.listen")(
                    "the node is not a member of a cluster; remove the setting",
                )),
                None if !roles.network && !roles.pyramid => Err(RoleError::NotJoined {
                    dir: setup.home.data.clone(),
                    role: JoinRole::Obelisk,
                }
                .into()),
                None => Ok(None),
            };
        };
        let key_name = setup.args.validator_key.as_ref();
        let node = MemberNode {
            profile: Profile {
                has_database: roles.pyramid,
                has_obelisk: roles.obelisk,
                needs_passwords: setup.settings.database.auth == DatabaseAuth::ScramSha256,
                network: network.map(|spec| NetworkProfile {
                    chain_id: spec.genesis.chain_id().to_string(),
                    genesis: spec.genesis.hash(),
                    is_dev: setup.args.dev,
                    validator_key: key_name.cloned(),
                }),
            },
            genesis: network.map(|spec| spec.genesis_document.clone()),
            validator_key: key_name
                .map(|name| read_text(&setup.home.key_file(name), Keystore::FILE_BYTES_MAX))
                .transpose()?,
            can_sign,
        };
        dir.peer_listen = setup.settings.cluster.listen;
        info!(
            "starting member {} with peer address {}",
            dir.number,
            dir.member().peer_address
        );
        let store = network.map(|_| setup.home.store());
        let starting = runtime.spawn(async move {
            let raft = Arc::new(RaftMember::start(dir, node).await?);
            let network = match store {
                Some(store) => Some(NetworkGroups::start(&raft, &store).await?),
                None => None,
            };
            Ok(Self { raft, network })
        });
        Ok(Some(
            starting
                .await
                .expect("a panic is a bug")
                .map_err(member_error)?,
        ))
    }

    /// Makes the nodes of the other members peers of this one, until the future is dropped.
    pub(crate) async fn connect_to_members(self, swarm: SwarmHandle) {
        loop {
            if let Some(own) = swarm.advertised_address() {
                let others = self.raft.exchange_p2p_addresses(own.to_string());
                let connected = swarm.peers();
                for address in others
                    .iter()
                    .filter_map(|text| text.parse::<PeerAddress>().ok())
                {
                    if !connected.iter().any(|known| known.peer == address.peer) {
                        // Fails if the operator has banned it.
                        let _ = swarm.add_peer(address);
                    }
                }
            }
            tokio::time::sleep(PEER_INTERVAL).await;
        }
    }

    /// Waits until a member that has just joined has the chain of its cluster. Later, installing it would need a restart.
    pub(crate) async fn wait_for_chain(&self) {
        if let Some(groups) = self
            .network
            .as_ref()
            .filter(|_| self.raft.dir().is_unused())
        {
            info!("copying the chain from the cluster");
            groups.machine().wait_for_data().await;
        }
    }

    /// Waits until an operator drains the member, or it cannot continue. Meanwhile, retires the signing `guard` of this
    /// machine as soon as the cluster has one.
    pub(crate) async fn watch(&self, guard: Option<&Path>) -> Result<End, NodeError> {
        let follow_chain = async {
            let Some(groups) = &self.network else {
                return std::future::pending().await;
            };
            let retire = async {
                if let Some(guard) = guard {
                    while !groups.has_guard() {
                        tokio::time::sleep(GUARD_INTERVAL).await;
                    }
                    retire_guard(guard)?;
                }
                std::future::pending().await
            };
            tokio::select! {
                failed = retire => failed,
                () = groups.machine().wait_for_restart() => Ok(End::Restart),
            }
        };
        tokio::select! {
            biased;
            ended = follow_chain => ended,
            drained = self.raft.wait_until_drained() => drained.map(|()| End::Exit).map_err(member_error),
        }
    }

    /// Hands all groups to other members, and stops them.
    pub(crate) async fn stop(self) {
        // Commands may still wait for a chain that has never opened.
        if let Some(groups) = &self.network {
            groups.machine().freeze();
        }
        self.raft.stop().await;
    }

    /// Returns the health check `cluster`.
    pub(crate) fn check(&self) -> Check {
        let groups = self.raft.health();
        let describe = |group: &GroupHealth| {
            format!(
                "the member reaches {} of the {} voters of the group {}; see pyralog cluster status",
                group.reachable_count, group.voter_count, group.name
            )
        };
        let failed = groups
            .iter()
            .find(|group| group.reachable_count <= group.voter_count / 2)
            .map(describe)
            .map(CheckState::Failed);
        let degraded = || {
            groups
                .iter()
                .find(|group| group.reachable_count < group.voter_count)
                .map(describe)
                .or_else(|| self.raft.check_failover())
                .map(CheckState::Warn)
        };
        Check {
            name: "cluster",
            state: failed.or_else(degraded).unwrap_or(CheckState::Ok),
        }
    }

    /// Keeps the metrics of the groups up to date, until the future is dropped.
    pub(crate) async fn update_metrics(self, metrics: Arc<Metrics>) {
        loop {
            for group in self.raft.health() {
                metrics
                    .cluster
                    .set_progress(group.name, group.is_leader, group.applied);
                metrics
                    .cluster
                    .set_voters(group.name, group.voter_count, group.reachable_count);
            }
            tokio::time::sleep(PEER_INTERVAL).await;
        }
    }
}

pub(crate) fn member_error(error: MemberError) -> NodeError {
    ServerError::Member(error).into()
}

/// Returns the address at which this machine listens for other members by default: with the IP address of `p2p.listen`,
/// or else that of its route to another member, or to the internet.
fn default_peer_address(setup: &NodeSetup<'_>, other: Option<&str>) -> SocketAddr {
    // Connecting a UDP socket sends nothing. The address is reserved for documentation.
    let route = || {
        let target = std::net::ToSocketAddrs::to_socket_addrs(other.unwrap_or("192.0.2.1:9"))
            .ok()?
            .next()?;
        let socket = UdpSocket::bind(if target.is_ipv4() {
            "0.0.0.0:0"
        } else {
            "[::]:0"
        })
        .ok()?;
        socket
            .connect(target)
            .and_then(|()| socket.local_addr())
            .ok()
            .map(|own| own.ip())
    };
    let chosen = Some(setup.settings.p2p.listen.ip()).filter(|ip| !ip.is_unspecified());
    let port = if setup.args.with_unused_ports {
        0
    } else {
        PEER_PORT + 10 * setup.args.instance
    };
    SocketAddr::new(
        chosen.or_else(route).unwrap_or(Ipv4Addr::LOCALHOST.into()),
        port,
    )
}
