//! Monitors the attacked nodes: heights, payments, bans, memory.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddrV4;
use std::time::Duration;

use jsonrpsee::http_client::HttpClient;
use pyralog_api::{Hex, PyralogClient};
use pyralog_genesis::ConsensusKind;
use pyralog_genesis::Genesis;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{
    Amount, ByteCount, DurationMs, GenesisHash, Height, PublicKey, SecretKey,
};
use pyralog_swarm::{CONNECTION_BYTES_MAX, ConnectionLimits};
use tokio::time::{Instant, sleep};

use super::report::{AttackOutcome, NodeMeasurement};
use super::{Attack, AttackRun, ExpectedBans};
use crate::Account;
use crate::net::Net;
use crate::net::addresses::RPC_PORT;
use crate::net::check::{AcknowledgedTransaction, CheckReport};
use crate::net::error::NetError;
use crate::net::names::{NodeName, Role};
use crate::net::process::ProcessState;
use crate::net::record::Node;
use crate::net::rpc_client::client;
use crate::net::secrets::validator_key;

/// Timeout for blocks, bans and reconnections.
const CHECK_TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Timeout of a wait request: shorter than the request timeout of clients.
const WAIT: DurationMs = DurationMs::new(3_000);
/// Indices of the development accounts that pay and are paid during attacks.
const PAYER: usize = 8;
const PAID: usize = 9;
/// Number of blocks by which every node must advance.
const BLOCKS: u64 = 2;

/// Monitor of the attacked nodes.
pub(super) struct NodeMonitor {
    net: Net,
    validators: ValidatorSet,
    nodes: Vec<MonitoredNode>,
}

struct MonitoredNode {
    name: NodeName,
    at: SocketAddrV4,
    key: PublicKey,
    pid: u32,
    client: HttpClient,
    /// Memory before the first attack, and its limit during attacks.
    memory_before: ByteCount,
    memory_max: ByteCount,
}

/// Heights of the nodes before an attack.
pub(super) struct Baseline {
    heights: Vec<Option<Height>>,
}

impl NodeMonitor {
    /// Starts to monitor the running nodes.
    pub(super) fn start(net: &Net) -> Result<Self, NetError> {
        let net = net.reloaded()?;
        let mut nodes = Vec::new();
        for node in &net.record.nodes {
            if net.state_of(node)? == ProcessState::Running
                && let Some(process) = &node.process
            {
                nodes.push(MonitoredNode::of(node, process.pid())?);
            }
        }
        if nodes.is_empty() {
            return Err(NetError::NoRunningNode(net.name().clone()));
        }
        let path = net.genesis();
        let document = fs::read_to_string(&path).map_err(NetError::io("read", &path))?;
        let genesis = Genesis::parse(&document);
        let genesis = genesis.map_err(|mistakes| NetError::Document {
            path: path.clone(),
            mistakes,
        })?;
        Ok(Self {
            net,
            validators: genesis.validator_set(),
            nodes,
        })
    }

    pub(super) fn genesis(&self) -> GenesisHash {
        self.net.record.genesis
    }

    /// Returns the peer address of each node.
    pub(super) fn peer_addresses(&self) -> Vec<SocketAddrV4> {
        self.nodes.iter().map(|node| node.at).collect()
    }

    /// Returns the RPC address of each node.
    pub(super) fn rpc_addresses(&self) -> Vec<SocketAddrV4> {
        let address = |node: &MonitoredNode| SocketAddrV4::new(*node.at.ip(), RPC_PORT);
        self.nodes.iter().map(address).collect()
    }

    /// Returns the peer key of each node.
    pub(super) fn keys(&self) -> impl Iterator<Item = PublicKey> {
        self.nodes.iter().map(|node| node.key)
    }

    /// Returns a client for queries about the chain.
    pub(super) fn client(&self) -> &HttpClient {
        &self.nodes[0].client
    }

    /// Returns the validators of the network.
    pub(super) fn validators(&self) -> ValidatorSet {
        self.validators.clone()
    }

    pub(super) fn consensus(&self) -> ConsensusKind {
        self.net.consensus()
    }

    /// Returns the key of a running validator.
    pub(super) fn validator_key(&self) -> Option<SecretKey> {
        let mut nodes = self.nodes.iter().map(|node| node.name);
        let validator = nodes.rfind(|name| name.role() == Role::Validator)?;
        let mut records = self.net.record.nodes.iter();
        let node = records.find(|node| node.name == validator)?;
        Some(validator_key(
            self.net.name(),
            node.signer(self.net.consensus())?,
        ))
    }

    /// Returns the heights of the nodes, and resets their peak memory.
    pub(super) async fn measure_baseline(&self) -> Baseline {
        let end = Instant::now() + CHECK_TIMEOUT;
        let mut heights = self.heights().await;
        // The previous attack may keep a node busy for a moment.
        while heights.contains(&None) && Instant::now() < end {
            sleep(POLL_INTERVAL).await;
            heights = self.heights().await;
        }
        for node in &self.nodes {
            reset_peak(node.pid);
        }
        Baseline { heights }
    }

    async fn heights(&self) -> Vec<Option<Height>> {
        let mut heights = Vec::new();
        for node in &self.nodes {
            let status = node.client.node_status().await;
            heights.push(status.ok().map(|status| status.height));
        }
        heights
    }

    /// Pays once through the node with this index (modulo the number of nodes), and waits
    /// until the payment is final.
    pub(super) async fn pay(&self, by: usize) -> Result<(), String> {
        let node = &self.nodes[by % self.nodes.len()];
        let (from, to) = (Account::development(PAYER), Account::development(PAID));
        let pay = async || {
            let status = node.client.node_status().await?;
            let nonce = node.client.next_nonce(from.address()).await?;
            let payment = from.sign_payment(&status, nonce, to.address(), Amount::new(7));
            let id = payment.id();
            node.client.submit_transaction(Hex(payment)).await?;
            let end = Instant::now() + CHECK_TIMEOUT;
            loop {
                let status = node.client.wait_transaction(id, WAIT, None).await?;
                let told = AcknowledgedTransaction::from_status(id, &status);
                if told.is_some() || Instant::now() >= end {
                    return Ok::<_, jsonrpsee::core::ClientError>(told);
                }
            }
        };
        match pay().await {
            Ok(Some(told)) => {
                let noted = self.net.record_acknowledged(&[told]);
                noted.map_err(|error| error.to_string())
            }
            Ok(None) => Err(format!(
                "a payment through {} did not become final",
                node.name
            )),
            Err(error) => Err(format!("{}: {error}", node.name)),
        }
    }

    /// Checks the nodes after an attack, while the attackers are still connected.
    pub(super) async fn check_nodes(
        &self,
        attack: Attack,
        before: &Baseline,
        done: AttackRun,
    ) -> AttackOutcome {
        let mut report = CheckReport::default();
        report.push(
            "payments become final during the attack",
            self.pay_through_each_node().await,
        );
        let (after, passed) = self.wait_for_blocks(before).await;
        let what = format!("chain advances: every node has {BLOCKS} more blocks");
        report.push(what, passed);
        if !done.to_be_banned.is_empty() {
            let what = "every node banned the attacker, for the expected reason";
            report.push(what, self.wait_for_bans(&done.to_be_banned).await);
        }
        if let Some(crowd) = done.expected_bans {
            let (what, outcome) = self.check_expected_bans(crowd, &done.attackers).await;
            report.push(what, outcome);
        }
        let what = "no node banned another node of the network";
        report.push(what, self.check_no_node_is_banned().await);
        let what = "no node is syncing";
        report.push(what, self.wait_until_synced().await);
        for (what, outcome) in done.claims {
            report.push(what, outcome);
        }
        report.push(
            "all validators are connected to each other",
            self.wait_for_connections().await,
        );
        let mut seen = Vec::new();
        for (index, node) in self.nodes.iter().enumerate() {
            seen.push(NodeMeasurement {
                node: node.name,
                before: before.heights[index],
                after: after[index],
                memory_before: node.memory_before,
                peak: peak(node.pid),
                memory_max: done.memory_growth_max.map_or(node.memory_max, |growth| {
                    ByteCount::new(node.memory_before.get().saturating_add(growth.get()))
                }),
            });
        }
        let what = "no node exceeded its memory limit";
        report.push(what, check_memory(&seen));
        AttackOutcome {
            attack,
            sent: done.sent,
            nodes: seen,
            bans: self.bans_of(&done.attackers).await,
            report,
        }
    }

    /// Pays through each node, full nodes included.
    async fn pay_through_each_node(&self) -> Result<(), String> {
        for by in 0..self.nodes.len() {
            self.pay(by).await?;
        }
        Ok(())
    }

    /// Waits until every node has [`BLOCKS`] more blocks.
    async fn wait_for_blocks(
        &self,
        before: &Baseline,
    ) -> (Vec<Option<Height>>, Result<(), String>) {
        let end = Instant::now() + CHECK_TIMEOUT;
        loop {
            let after = self.heights().await;
            let mut behind = Vec::new();
            for ((node, before), after) in self.nodes.iter().zip(&before.heights).zip(&after) {
                let since = after
                    .zip(*before)
                    .and_then(|(after, before)| after.since(before));
                if since.is_none_or(|since| since.get() < BLOCKS) {
                    behind.push(format!(
                        "{} went from height {before:?} to {after:?}",
                        node.name
                    ));
                }
            }
            if behind.is_empty() {
                return (after, Ok(()));
            }
            if Instant::now() >= end {
                return (after, Err(behind.join("; ")));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until every node has banned each of these peers for the expected reason.
    async fn wait_for_bans(&self, wanted: &[(PublicKey, &'static str)]) -> Result<(), String> {
        let end = Instant::now() + CHECK_TIMEOUT;
        loop {
            let mut missing = Vec::new();
            for node in &self.nodes {
                let banned = node.client.peers().await;
                let banned = banned.map(|view| view.banned).unwrap_or_default();
                for (peer, reason) in wanted {
                    let is_so = |ban: &pyralog_api::BanView| {
                        ban.peer == *peer && ban.reason.contains(reason)
                    };
                    if !banned.iter().any(is_so) {
                        missing.push(format!("{} has not banned {peer} ({reason})", node.name));
                    }
                }
            }
            if missing.is_empty() {
                return Ok(());
            }
            if Instant::now() >= end {
                return Err(missing.join("; "));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks that the first node admitted no more peer keys than it needed to ban the
    /// address.
    async fn check_expected_bans(
        &self,
        crowd: ExpectedBans,
        attackers: &BTreeSet<PublicKey>,
    ) -> (String, Result<(), String>) {
        let bans = self.bans_of(attackers).await;
        let first = self.nodes[0].name;
        let banned = bans.iter().filter(|(node, ..)| *node == first).count();
        let ExpectedBans {
            admitted: let_in,
            admitted_max: let_in_max,
            banned_min,
        } = crowd;
        let what = format!(
            "at least {banned_min} attackers are banned, and at most {let_in_max} were admitted"
        );
        let holds = banned >= banned_min && let_in <= let_in_max;
        let wrong = || format!("{banned} are banned, {let_in} were admitted");
        (what, if holds { Ok(()) } else { Err(wrong()) })
    }

    /// Returns the bans of these peers: the node, the banned peer, and the reason.
    async fn bans_of(&self, attackers: &BTreeSet<PublicKey>) -> Vec<(NodeName, PublicKey, String)> {
        let mut bans = Vec::new();
        for node in &self.nodes {
            let view = node.client.peers().await;
            let banned = view.map(|view| view.banned).unwrap_or_default();
            let theirs = banned
                .into_iter()
                .filter(|ban| attackers.contains(&ban.peer));
            bans.extend(theirs.map(|ban| (node.name, ban.peer, ban.reason)));
        }
        bans
    }

    async fn check_no_node_is_banned(&self) -> Result<(), String> {
        let own = self.nodes.iter().map(|node| node.key).collect();
        let framed = self.bans_of(&own).await.into_iter();
        let framed = framed.map(|(node, peer, reason)| format!("{node} banned {peer}: {reason}"));
        match framed.collect::<Vec<_>>() {
            framed if framed.is_empty() => Ok(()),
            framed => Err(framed.join("; ")),
        }
    }

    /// Waits until no node is syncing.
    async fn wait_until_synced(&self) -> Result<(), String> {
        let end = Instant::now() + CHECK_TIMEOUT;
        loop {
            let mut syncing = Vec::new();
            for node in &self.nodes {
                let status = node.client.node_status().await;
                if status.is_ok_and(|status| status.syncing) {
                    syncing.push(format!("{} is syncing", node.name));
                }
            }
            if syncing.is_empty() {
                return Ok(());
            }
            if Instant::now() >= end {
                return Err(syncing.join("; "));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until all validators are connected to each other.
    async fn wait_for_connections(&self) -> Result<(), String> {
        let end = Instant::now() + CHECK_TIMEOUT;
        let validators = || {
            let nodes = self.nodes.iter();
            nodes.filter(|node| node.name.role() == Role::Validator)
        };
        loop {
            let mut apart = Vec::new();
            for node in validators() {
                let view = node.client.peers().await;
                let met = view.map(|view| view.connected).unwrap_or_default();
                let is_met = |other: &&MonitoredNode| met.iter().any(|peer| peer.peer == other.key);
                let others = validators().filter(|other| other.key != node.key);
                let lost = others.filter(|other| !is_met(other));
                apart.extend(
                    lost.map(|other| format!("{} is not connected to {}", node.name, other.name)),
                );
            }
            if apart.is_empty() {
                return Ok(());
            }
            if Instant::now() >= end {
                return Err(apart.join("; "));
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl MonitoredNode {
    fn of(node: &Node, pid: u32) -> Result<Self, NetError> {
        let resting = resident(pid);
        let connections_per_address = u64::from(connections_per_address(&node.args));
        let connection = u64::try_from(CONNECTION_BYTES_MAX).unwrap_or(u64::MAX);
        let bound = resting
            .get()
            .saturating_add(connections_per_address.saturating_mul(connection));
        Ok(Self {
            name: node.name,
            at: node.p2p_listen(),
            key: node.key,
            pid,
            client: client(node)?,
            memory_before: resting,
            memory_max: ByteCount::new(bound),
        })
    }
}

/// Returns how many connections from one address a node accepts, by its arguments.
fn connections_per_address(args: &[String]) -> u32 {
    let set = |key: &str, usual: u32| {
        let values = args.iter().filter_map(|arg| arg.split_once('='));
        let mut values = values.filter(|(set, _)| *set == key);
        let value = values.next().and_then(|(_, value)| value.parse().ok());
        value.unwrap_or(usual)
    };
    let usual = ConnectionLimits::default();
    let per_host = set(
        "p2p.connections_per_address_max",
        usual.inbound_per_host_max,
    );
    per_host.min(set("p2p.inbound_max", usual.inbound_max))
}

fn check_memory(seen: &[NodeMeasurement]) -> Result<(), String> {
    let over = seen.iter().filter(|seen| seen.peak > seen.memory_max);
    let over: Vec<String> = over
        .map(|seen| {
            format!(
                "{} used {} bytes, the limit is {}",
                seen.node, seen.peak, seen.memory_max
            )
        })
        .collect();
    if over.is_empty() {
        Ok(())
    } else {
        Err(over.join("; "))
    }
}

/// Returns the memory of a process; zero if it has exited.
fn resident(pid: u32) -> ByteCount {
    crate::process_stats::resident_memory(pid).unwrap_or_default()
}

/// Returns the peak memory since [`reset_peak`].
fn peak(pid: u32) -> ByteCount {
    crate::process_stats::peak_memory(pid).unwrap_or_default()
}

fn reset_peak(pid: u32) {
    // A system without this feature reports the peak of the whole lifetime, which is then
    // compared with the limit.
    let _ = fs::write(format!("/proc/{pid}/clear_refs"), "5");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_limit_follows_from_connections_per_address() {
        let args = |texts: &[&str]| {
            texts
                .iter()
                .map(|&text| text.to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(connections_per_address(&[]), 4);
        assert_eq!(
            connections_per_address(&args(&["--set", "p2p.connections_per_address_max=2"])),
            2
        );
        assert_eq!(
            connections_per_address(&args(&["p2p.connections_per_address_max=256"])),
            40
        );
        assert_eq!(
            connections_per_address(&args(&[
                "p2p.connections_per_address_max=256",
                "p2p.inbound_max=50"
            ])),
            50
        );
    }

    #[test]
    fn current_and_peak_memory_of_a_process_are_read() {
        let own = std::process::id();
        assert!(resident(own).get() > 1_000_000);
        assert!(peak(own).get() > 1_000_000);
        assert_eq!(resident(u32::MAX), ByteCount::new(0));
    }
}
