//! Peer of all nodes that records the signatures of one validator.
//!
//! The observer sends no messages. Nodes broadcast each vote and proposal to all their peers. The observer
//! misses those that a node sends before it has connected, or in the moment in which it is killed. It finds
//! such precommits in the certificates of blocks.

mod signatures;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use pyralog_consensus::{Statement, Step};
use pyralog_driver::RelayMessage;
use pyralog_driver::block_sync::SyncMessage;
use pyralog_driver::{BlockMessage, NetworkMessage};
use pyralog_genesis::Genesis;
use pyralog_p2p::{Channel, Event, Network, PeerId};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::validators::ValidatorIndex;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, Height, PublicKey, SecretKey};
use pyralog_swarm::{
    Admission, Clock, ConnectionLimits, DnsNames, PeerAddress, StartError, Swarm, SwarmChannel,
    SwarmSettings,
};
use tokio::sync::oneshot;

pub use self::signatures::Signatures;

/// Number of members of the observed validator.
pub const MEMBER_COUNT: usize = 3;

/// Running observer. Dropping it closes its connections.
#[derive(Debug)]
pub struct Observer {
    swarm: Swarm,
    observations: Arc<Mutex<Observations>>,
}

/// State of a node as the observer sees it.
#[derive(Clone, Copy, Debug, Default)]
pub struct NodeState {
    /// Last height that the node has announced on its current connection.
    pub height: Option<Height>,
}

/// Record of all messages so far.
#[derive(Debug)]
pub struct Observations {
    validator: (Address, ValidatorIndex),
    peers: Vec<PeerId>,
    /// State of each of `peers`. The members come first.
    pub nodes: Vec<NodeState>,
    /// Signatures of the validator.
    pub signatures: Signatures,
    /// Highest height of a consensus message.
    pub height: Height,
    /// Times at which each member has sent a new signature for the highest height.
    signed_at: [Vec<Instant>; MEMBER_COUNT],
    /// Receiver of the member that signs this step next.
    waiter: Option<(Step, oneshot::Sender<usize>)>,
}

impl Observer {
    /// Returns the peer key of every observer.
    pub fn key() -> PublicKey {
        node_key().public_key()
    }

    /// Starts to listen for these peers, of which the first are the members of the validator.
    pub async fn start(
        genesis: &Genesis,
        validator: Address,
        peers: Vec<PeerId>,
        listen: SocketAddr,
        directory: PathBuf,
    ) -> Result<Self, StartError> {
        let swarm = Swarm::start(SwarmSettings {
            node_key: node_key(),
            chain_id: genesis.chain_id().to_string(),
            genesis: genesis.hash(),
            validator_proof: None,
            agent: "observer".to_owned(),
            listen_addresses: vec![listen],
            external_addresses: Vec::new(),
            bootstrap_peers: Vec::new(),
            persistent_peers: Vec::new(),
            private_peers: BTreeSet::new(),
            unconditional_peers: peers.iter().copied().collect(),
            allows_private_addresses: true,
            has_discovery: false,
            has_lan_discovery: false,
            has_nat_traversal: false,
            dns: DnsNames::default(),
            admission: Admission::default(),
            is_light: false,
            limits: ConnectionLimits {
                inbound_per_host_max: 256,
                inbound_per_subnet_max: 256,
                ..ConnectionLimits::default()
            },
            directory,
            clock: Clock::system(),
        });
        let swarm = swarm.await?;
        let index = genesis
            .validator_set()
            .find(&validator)
            .expect("the validator is in genesis");
        let observations = Arc::new(Mutex::new(Observations {
            validator: (validator, index),
            nodes: vec![NodeState::default(); peers.len()],
            peers,
            signatures: Signatures::default(),
            height: Height::default(),
            signed_at: Default::default(),
            waiter: None,
        }));
        for channel in Channel::ALL {
            let observations = Arc::clone(&observations);
            // Ends with the swarm.
            tokio::spawn(receive(swarm.channel(channel), channel, observations));
        }
        Ok(Self {
            swarm,
            observations,
        })
    }

    /// Returns the address that nodes connect to.
    pub fn address(&self) -> PeerAddress {
        self.swarm
            .handle()
            .advertised_address()
            .expect("the observer listens")
    }

    /// Locks the record of all messages.
    pub fn observations(&self) -> MutexGuard<'_, Observations> {
        let observations = self.observations.lock();
        observations.unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits for a new signature of this step, and returns the member that has sent it.
    pub async fn next_signer(&self, step: Step) -> usize {
        let (sender, signer) = oneshot::channel();
        self.observations().waiter = Some((step, sender));
        signer.await.expect("only one caller waits at a time")
    }
}

fn node_key() -> SecretKey {
    SecretKey::from_seed(&[0xff; SecretKey::SEED_BYTES])
}

async fn receive(mut network: SwarmChannel, channel: Channel, seen: Arc<Mutex<Observations>>) {
    while let Some(event) = network.next().await {
        let mut seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
        match (channel, event) {
            (Channel::Queries, Event::Disconnected(peer)) => {
                let node = seen.index_of(peer);
                seen.nodes[node].height = None;
            }
            (Channel::Transactions, _) | (_, Event::Connected(_) | Event::Disconnected(_)) => {}
            (_, Event::Received { from, bytes }) => {
                let node = seen.index_of(from);
                seen.on_message(
                    node,
                    NetworkMessage::decode(channel, &bytes)
                        .expect("honest nodes send valid messages"),
                );
            }
        }
    }
}

impl Observations {
    fn index_of(&self, peer: PeerId) -> usize {
        self.peers
            .iter()
            .position(|known| *known == peer)
            .expect("only the nodes of the network know the observer")
    }

    /// Returns the first time after `start` at which a member has sent a new signature for the highest height.
    pub fn first_signature_after(&self, member: usize, start: Instant) -> Option<Instant> {
        let times = &self.signed_at[member];
        times.get(times.partition_point(|at| *at < start)).copied()
    }

    fn on_message(&mut self, node: usize, message: NetworkMessage) {
        match message {
            NetworkMessage::Consensus(message) => {
                self.height = self.height.max(message.height());
                if let Some((signer, statement)) = message.statement()
                    && signer == self.validator.0
                {
                    self.on_signature((node < MEMBER_COUNT).then_some(node), statement);
                }
            }
            NetworkMessage::Relay(RelayMessage::Messages(messages)) => {
                for message in messages.into_vec() {
                    self.on_message(node, message.into());
                }
            }
            NetworkMessage::Block(BlockMessage::Compact(block)) => {
                self.on_certificate(block.parent_certificate);
            }
            NetworkMessage::Block(BlockMessage::ShortCompact(block)) => {
                self.on_certificate(block.parent_certificate);
            }
            NetworkMessage::Sync(SyncMessage::Status { height }) => {
                self.nodes[node].height = Some(height);
            }
            NetworkMessage::Block(_) | NetworkMessage::Sync(_) | NetworkMessage::Relay(_) => {}
        }
    }

    fn on_certificate(&mut self, certificate: Option<Certificate>) {
        if let Some(Certificate::Quorum {
            height,
            round,
            value,
            signers,
            ..
        }) = certificate
            && signers.contains(self.validator.1)
        {
            let precommit = Statement::Vote {
                kind: VoteKind::Precommit,
                height,
                round,
                value: Some(value),
            };
            self.on_signature(None, precommit);
        }
    }

    fn on_signature(&mut self, member: Option<usize>, statement: Statement) {
        let is_new = self.signatures.record(statement, member);
        let Some(member) = member.filter(|_| is_new && statement.height() == self.height) else {
            return;
        };
        self.signed_at[member].push(Instant::now());
        let step = statement.position().step;
        if let Some((_, waiter)) = self.waiter.take_if(|(wanted, _)| *wanted == step) {
            // Fails only if the test has timed out.
            let _ = waiter.send(member);
        }
    }
}
