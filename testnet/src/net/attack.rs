//! Attacks on a running network by a malicious peer and RPC client.
//!
//! ```text
//! Net::attack ─▶ Attack ─▶ RawPeer, raw sockets ─▶ nodes
//!                   └─▶ NodeMonitor: heights, payments, bans, memory of the nodes
//! ```
//!
//! Invalid messages are written directly to libp2p streams or to sockets. This module
//! does not depend on the internals of a node: the checks use its RPC responses, and what
//! the system reports about its process.
//!
//! Invariants:
//! - An attack is bounded in count and in time, whatever the nodes do.
//! - It connects only to the addresses of the nodes, which are on this machine, and from
//!   addresses of this machine that no node uses.
//! - Keys and addresses of attackers are derived from a seed, so that the bans of one run
//!   do not affect a run with another seed.
//!
//! Failure model: nodes may refuse or close connections, be slow, or have exited. That is
//! the result of an attack, not an error. An error means that the attack could not be
//! evaluated.

mod attacks;
mod monitor;
mod raw;
mod report;
mod sockets;
mod source_transport;

use std::collections::BTreeSet;
use std::fmt;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::time::Duration;

use pyralog_p2p::Channel;
use pyralog_primitives::{ByteCount, GenesisHash, PublicKey, SecretKey};
use tokio::net::TcpStream;

pub use self::report::{AttackOutcome, AttackReport};

use self::monitor::NodeMonitor;
use self::raw::{Attacker, DisconnectReason, RawPeer, Streams};
use super::Net;
use super::error::NetError;

/// Duration after which a slow reader must be banned. A node disconnects a peer that
/// reads nothing for a minute, and bans it at the third time; each time, it takes a while
/// until the buffers are full.
const SLOW_READER_BAN_TIME: Duration = Duration::from_mins(6);

const KEY_CONTEXT: &str = "pyralog 2026-11-30 testnet attacker key v1";
const HOST_CONTEXT: &str = "pyralog 2026-11-30 testnet attacker host v1";

/// Attack on the nodes of a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attack {
    /// Garbage: on a raw TCP connection, as the hello message, and on each channel.
    Garbage,
    /// Frames with an excessive length prefix, long garbage messages, and two streams for
    /// one channel.
    Oversize,
    /// Very many connections, from many addresses.
    Connections,
    /// Requests all blocks, and reads no responses.
    SlowReading,
    /// Forged transactions among valid ones.
    ForgedTransactions,
    /// Replays of messages of the validators.
    ReplayedVotes,
    /// Claims to be ahead, and responds with forged blocks.
    LyingSync,
    /// Claims to be ahead, and rejects all requests.
    BusyLiar,
    /// Proposals of a validator for many rounds, with blocks of the maximum size.
    LongProposals,
    /// Very many peer keys, from one address.
    Identities,
    /// RPC clients that request long responses and do not read them.
    SlowRpcReaders,
    /// Administrative requests without the admin token, as through a proxy on the host of
    /// the node.
    AdminThroughProxy,
}

impl Attack {
    /// All attacks, in the order in which they run.
    pub const ALL: [Self; 12] = [
        Self::Garbage,
        Self::Oversize,
        Self::Connections,
        Self::SlowReading,
        Self::ForgedTransactions,
        Self::ReplayedVotes,
        Self::LyingSync,
        Self::BusyLiar,
        Self::LongProposals,
        Self::Identities,
        Self::AdminThroughProxy,
        // Last, because its memory use on a node lasts for a moment.
        Self::SlowRpcReaders,
    ];

    /// Returns the name of the attack.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Garbage => "garbage",
            Self::Oversize => "oversize",
            Self::Connections => "connections",
            Self::SlowReading => "slow-reading",
            Self::ForgedTransactions => "forged-transactions",
            Self::ReplayedVotes => "replayed-votes",
            Self::LyingSync => "lying-sync",
            Self::BusyLiar => "busy-liar",
            Self::LongProposals => "long-proposals",
            Self::Identities => "identities",
            Self::SlowRpcReaders => "slow-rpc-readers",
            Self::AdminThroughProxy => "admin-through-proxy",
        }
    }
}

impl fmt::Display for Attack {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// Intensity of the attacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strength {
    /// Number of connection attempts.
    pub connections: u32,
    /// Number of peer keys from one address.
    pub identities: u32,
    /// Maximum duration of the attacks that read no responses.
    pub time: Duration,
    /// Seed of the attackers' keys and addresses.
    pub seed: u64,
}

impl Strength {
    /// Returns the full intensity, which a network must withstand.
    pub const fn full(seed: u64) -> Self {
        Self {
            connections: 10_000,
            identities: 1_000,
            time: SLOW_READER_BAN_TIME,
            seed,
        }
    }

    /// Reports whether the duration is sufficient for a ban of the slow reader.
    const fn is_full(self) -> bool {
        self.time.as_millis() >= SLOW_READER_BAN_TIME.as_millis()
    }
}

/// Attacked nodes, and the intensity of the attacks.
#[derive(Clone, Debug)]
struct Targets {
    genesis: GenesisHash,
    /// Peer addresses of the running nodes.
    nodes: Vec<SocketAddrV4>,
    /// RPC addresses of the same nodes.
    rpc: Vec<SocketAddrV4>,
    strength: Strength,
}

impl Targets {
    fn of(monitor: &NodeMonitor, strength: Strength) -> Self {
        Self {
            genesis: monitor.genesis(),
            nodes: monitor.peer_addresses(),
            rpc: monitor.rpc_addresses(),
            strength,
        }
    }

    /// Returns an attacker with its own key, at the address of the attack.
    fn attacker(&self, attack: Attack, number: u32) -> Attacker {
        let key = self.derived(KEY_CONTEXT, attack, number);
        Attacker {
            key: SecretKey::from_seed(&key),
            from: self.source_address(attack, 1),
            genesis: self.genesis,
            channels: Channel::ALL.to_vec(),
        }
    }

    /// Returns a source address of an attack: each attack has its own /24 network, above
    /// those of the nodes.
    fn source_address(&self, attack: Attack, last: u8) -> Ipv4Addr {
        let bytes = self.derived(HOST_CONTEXT, attack, 0);
        Ipv4Addr::new(127, 64 + bytes[0] % 64, bytes[1], last)
    }

    fn derived(&self, context: &'static str, attack: Attack, number: u32) -> [u8; 32] {
        let name = format!("{}/{attack}/{number}", self.strength.seed);
        blake3::derive_key(context, name.as_bytes())
    }
}

/// Result of an attack, with the connections that are still open.
#[derive(Default)]
struct AttackRun {
    /// Descriptions of what was sent.
    sent: Vec<String>,
    /// Attackers that every node must have banned, and the expected text in the reason.
    to_be_banned: Vec<(PublicKey, &'static str)>,
    /// Keys of all attackers.
    attackers: BTreeSet<PublicKey>,
    /// Expected bans at the first node after an attack with many peer keys.
    expected_bans: Option<ExpectedBans>,
    /// Connections that stay open until the nodes are checked.
    open_connections: Vec<(RawPeer, Streams)>,
    /// RPC connections that stay open as long, and are not read.
    unread: Vec<TcpStream>,
    /// Additional checks of this attack, and their results.
    claims: Vec<(String, Result<(), String>)>,
    /// Memory growth that the attack may cause on a node, if it differs from the default
    /// limit.
    memory_growth_max: Option<ByteCount>,
}

/// Admissions and expected bans of many peer keys at the first node.
#[derive(Clone, Copy, Debug)]
struct ExpectedBans {
    admitted: usize,
    admitted_max: usize,
    banned_min: usize,
}

impl AttackRun {
    /// Returns the result of an attack that could not run, with the reason.
    fn skipped(why: &str) -> Self {
        Self {
            sent: vec![format!("attack skipped: {why}")],
            ..Self::default()
        }
    }

    /// Records what an attacker sent to every node, how each connection ended, and the
    /// expected reason of the ban, if any.
    fn record_sent(
        &mut self,
        what: &str,
        attacker: &Attacker,
        ended: &[Result<(), DisconnectReason>],
        reason: Option<&'static str>,
    ) {
        let is_closed = |ended: &&Result<(), DisconnectReason>| {
            matches!(
                ended,
                Err(DisconnectReason::Closed | DisconnectReason::Refused)
            )
        };
        let closed = ended.iter().filter(is_closed).count();
        let count = ended.len();
        self.sent.push(format!(
            "{what}: {closed} of {count} nodes closed the connection"
        ));
        self.attackers.insert(attacker.peer());
        let banned = reason.map(|reason| (attacker.peer(), reason));
        self.to_be_banned.extend(banned);
    }
}

impl Net {
    /// Runs an attack on all running nodes, without the checks after it.
    pub(super) async fn attack_unchecked(&self, attack: Attack, seed: u64) -> Result<(), NetError> {
        let monitor = NodeMonitor::start(self)?;
        attacks::run(
            attack,
            &Targets::of(&monitor, Strength::full(seed)),
            &monitor,
        )
        .await;
        Ok(())
    }

    /// Runs the attacks one after the other on all running nodes, and checks the nodes
    /// after each. The checks make payments from development accounts, which nothing else
    /// may use meanwhile. Reports each outcome when the attack is over.
    pub async fn attack(
        &self,
        attacks: &[Attack],
        strength: Strength,
        mut told: impl FnMut(&AttackOutcome),
    ) -> Result<AttackReport, NetError> {
        if self.has_namespaces() {
            return Err(NetError::AttackInNamespaces(self.name().clone()));
        }
        let watch = NodeMonitor::start(self)?;
        let targets = Targets::of(&watch, strength);
        let mut report = AttackReport::default();
        // Raft tolerates no malicious validator.
        let is_raft = self.consensus() == pyralog_genesis::ConsensusKind::Raft;
        for &attack in attacks
            .iter()
            .filter(|attack| !is_raft || **attack != Attack::LongProposals)
        {
            let before = watch.measure_baseline().await;
            let done = attacks::run(attack, &targets, &watch).await;
            let outcome = watch.check_nodes(attack, &before, done).await;
            told(&outcome);
            report.push(outcome);
        }
        Ok(report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn attackers_have_distinct_keys_and_addresses_of_no_node() {
        let targets = |seed| Targets {
            genesis: GenesisHash::ZERO,
            nodes: Vec::new(),
            rpc: Vec::new(),
            strength: Strength::full(seed),
        };
        let mut keys = BTreeSet::new();
        for seed in 0..3 {
            for attack in Attack::ALL {
                let first = targets(seed).attacker(attack, 0);
                assert_eq!(first.peer(), targets(seed).attacker(attack, 0).peer());
                assert!(keys.insert(first.peer()));
                assert!(keys.insert(targets(seed).attacker(attack, 1).peer()));
                assert!(first.from.is_loopback());
                assert!(first.from.octets()[1] >= 64, "nets are below 127.0");
            }
        }
        assert_ne!(
            targets(0).source_address(Attack::Garbage, 1),
            targets(1).source_address(Attack::Garbage, 1)
        );
    }
}
