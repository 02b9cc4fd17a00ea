//! Test network of nodes in one process.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use pyralog_chain::mempool::{Limits, Source};
use pyralog_chain::transaction_compute;
use pyralog_driver::AnyEngine;
use pyralog_driver::{ConsensusLogs, LocalSigner, Salt, Settings};
use pyralog_genesis::{
    Account, Consensus, ConsensusKind, Genesis, GenesisParts, GenesisValidator, Parameters,
    RoundTiming,
};
use pyralog_kv::Options;
use pyralog_p2p::{Channel, MemoryNetwork, PeerId};
use pyralog_primitives::action::Action;
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{
    Amount, ByteCount, DurationMs, Height, Nonce, SecretKey, SignBytes, TimestampMs,
};
use pyralog_safety::guard::{Guard, guard_path};
use pyralog_signer::disk::FileDisk;
use pyralog_store::Store;
use pyralog_store::replica::ChainReplica;
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::watch;

use super::fuse::{Fuse, FusedChannel, FusedDisk, SignedStatements};
use crate::chain::{
    ChainComponents, Channels, Clock, Duty, Feed, proposal_delay, verifier_timeout,
};
use crate::pool::{self, PoolHandle, SubmitResult};
use crate::threads::{NamedThread, spawn};
use crate::tx_gossip;

/// Delay before a rejected submission is retried.
const RETRY_DELAY: Duration = Duration::from_millis(10);
const CHAIN: &str = "dev-several";
pub(super) const TIME: TimestampMs = TimestampMs::new(1_700_000_000_000);
/// First key index of senders, after those of validators.
const SENDER_FIRST: u32 = 1_000;
/// Timeout, longer than any step takes on a busy machine.
const TIMEOUT: Duration = Duration::from_mins(1);

pub(super) fn key(number: u32) -> SecretKey {
    let mut seed = [7; 32];
    seed[..4].copy_from_slice(&number.to_be_bytes());
    SecretKey::from_seed(&seed)
}

/// Network of validators, each running or stopped.
pub(super) struct TestNetwork {
    pub(super) genesis: Genesis,
    /// Simulated networks, one per channel.
    networks: [MemoryNetwork; Channel::ALL.len()],
    pub(super) statements: SignedStatements,
    pub(super) nodes: Vec<Node>,
}

/// A node of the test network.
pub(super) struct Node {
    number: u32,
    directory: PathBuf,
    pub(super) running: Option<RunningNode>,
}

/// Handles of a running node.
pub(super) struct RunningNode {
    pub(super) store: Arc<Store>,
    pub(super) feed: Arc<Feed>,
    pub(super) pool: PoolHandle,
    pub(super) fuse: Fuse,
    stop: watch::Sender<bool>,
    threads: Vec<NamedThread>,
}

impl TestNetwork {
    /// Creates a network with this number of validators; all nodes are stopped.
    pub(super) fn new(kind: ConsensusKind, directory: &Path, nodes: u32, senders: u32) -> Self {
        Self {
            genesis: genesis(kind, nodes, senders),
            networks: Channel::ALL.map(MemoryNetwork::new),
            statements: SignedStatements::default(),
            nodes: (0..nodes)
                .map(|number| Node {
                    number,
                    directory: directory.join(number.to_string()),
                    running: None,
                })
                .collect(),
        }
    }

    pub(super) fn start(&mut self, index: usize, fuse: Fuse) {
        let running = self.open(&self.nodes[index], fuse);
        self.nodes[index].running = Some(running);
    }

    fn open(&self, node: &Node, fuse: Fuse) -> RunningNode {
        let genesis = &self.genesis;
        let options = Options::default();
        let memory_max = ByteCount::new(1 << 29);
        let store = node.directory.join("store");
        let replica = ChainReplica::open(&store, genesis, options, memory_max).unwrap();
        let head = crate::chain::ChainHead::load(&replica).unwrap();
        let metrics = Arc::new(Metrics::new("test"));
        let store = Arc::clone(replica.store());
        let pool = pool::start(Limits::default(), &head, &store, &metrics).unwrap();
        let pool_news = pool.events;
        let key = key(node.number);
        let own = PeerId::new(key.public_key());
        let (logs, signer) = open_consensus_data(&node.directory, genesis, key, &fuse);
        let proposer = own.get().address();
        let (stop, stopped) = watch::channel(false);
        let feed = Arc::new(Feed::new(head));
        let open = |channel: Channel| FusedChannel {
            channel,
            endpoint: self.networks[channel.index()].join(own).unwrap(),
            fuse: fuse.clone(),
            statements: self.statements.clone(),
        };
        let gossip = {
            let (channel, pool) = (open(Channel::Transactions), pool.handle.clone());
            let (news, stop) = (pool_news, stopped.clone());
            spawn("gossip", move |runtime| {
                runtime.block_on(tx_gossip::run(channel, pool, news, stop));
                Ok(())
            })
        };
        let parts = ChainComponents {
            engine_switch: |_, _, _| {},
            miner: None,
            app: None,
            settings: Settings {
                genesis: genesis.hash(),
                drift_max: genesis.parameters().time_drift_max,
                has_peers: true,
                is_miner: false,
                discarded_rounds: None,
                fallback_checkpoint: None,
            },
            replica,
            network: Some(Channels::open(open)),
            proposer: Some(proposer),
            duties: crate::chain::Duties::Alone(Duty {
                engine: AnyEngine::of(genesis.consensus(), Some(proposer)),
                signer: Some(signer),
                logs,
            }),
            is_standby: Arc::default(),
            skipped_upgrade: None,
            proposal_delay: proposal_delay(genesis.consensus()),
            verifier_timeout: verifier_timeout(genesis.consensus()),
            pool: pool.handle.clone(),
            feed: Arc::clone(&feed),
            metrics,
            syncing: Arc::default(),
            clock: Clock::start(),
            keep_blocks: None,
            snapshots: None,
            traces: None,
            stop: stopped,
        };
        let mut threads = parts.start_threads().unwrap();
        threads.extend(pool.threads);
        threads.push(gossip);
        RunningNode {
            store,
            feed,
            pool: pool.handle,
            fuse,
            stop,
            threads,
        }
    }

    pub(super) fn start_all(&mut self) {
        for index in 0..self.nodes.len() {
            self.start(index, Fuse::never());
        }
    }

    /// Stops a node and waits for its threads. Writes that are already queued complete,
    /// as if the process had been killed a moment later.
    pub(super) fn stop(&mut self, index: usize) {
        let Some(running) = self.nodes[index].running.take() else {
            return;
        };
        let RunningNode {
            stop,
            threads,
            pool,
            store,
            fuse,
            ..
        } = running;
        let _ = stop.send(true);
        drop((pool, store));
        for (name, thread) in threads {
            let ended = thread.join().unwrap();
            // The fuse may burn while the node stops.
            assert!(ended.is_ok() || fuse.is_burnt(), "{name}: {ended:?}");
        }
    }

    pub(super) fn stop_all(&mut self) {
        for index in 0..self.nodes.len() {
            self.stop(index);
        }
    }

    pub(super) fn running_nodes(&self) -> impl Iterator<Item = &RunningNode> {
        self.nodes.iter().filter_map(|node| node.running.as_ref())
    }

    /// Returns the transfer of a sender with this nonce.
    pub(super) fn transfer(&self, sender: u32, nonce: u64) -> Transaction {
        transfer(&self.genesis, sender, nonce, Height::new(900))
    }

    /// Waits until a condition is true.
    #[track_caller]
    pub(super) fn wait_until(&self, what: &str, mut holds: impl FnMut(&Self) -> bool) {
        let start = Instant::now();
        while !holds(self) {
            assert!(
                start.elapsed() < TIMEOUT,
                "{what} does not come: {}",
                self.heights()
            );
            std::thread::sleep(Duration::from_millis(2));
        }
    }

    fn heights(&self) -> String {
        let heights = self
            .running_nodes()
            .map(|node| node.feed.head().height.to_string());
        heights.collect::<Vec<_>>().join(", ")
    }

    /// Asserts that all nodes have the same chain, up to their heights.
    pub(super) fn assert_one_chain(&self) {
        let heads: Vec<_> = self.running_nodes().map(|node| node.feed.head()).collect();
        for one in &heads {
            for node in self.running_nodes() {
                if node.feed.head().height < one.height {
                    continue;
                }
                let certificate = node.store.certificate(one.height).unwrap();
                let block = certificate.map(|certificate| certificate.block_id());
                assert!(one.height.get() == 0 || block == Some(one.block), "a fork");
            }
        }
        let same = |other: &&Arc<crate::chain::ChainHead>| {
            heads
                .iter()
                .all(|head| head.height != other.height || head.state_root == other.state_root)
        };
        assert!(heads.iter().all(|head| same(&head)), "roots differ");
    }
}

impl RunningNode {
    /// Submits transactions to the mempool; returns how many were admitted.
    pub(super) fn submit(&self, transactions: Vec<Transaction>) -> usize {
        let count = transactions.len();
        count - self.try_submit(transactions).len()
    }

    /// Submits transactions to the mempool until all are admitted.
    pub(super) fn submit_all(&self, mut waiting: Vec<Transaction>) {
        loop {
            waiting = self.try_submit(waiting);
            if waiting.is_empty() {
                return;
            }
            std::thread::sleep(RETRY_DELAY);
        }
    }

    /// Submits transactions to the mempool; returns those that were not admitted.
    fn try_submit(&self, transactions: Vec<Transaction>) -> Vec<Transaction> {
        let bytes = transactions.iter().map(Transaction::encoded_bytes);
        let bytes = ByteCount::new(bytes.map(ByteCount::get).sum());
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        let submitted = self
            .pool
            .submit(Source::new(0), transactions.clone(), bytes);
        let Ok(answers) = runtime.block_on(submitted) else {
            return transactions;
        };
        let answered = transactions.into_iter().zip(answers);
        let refused =
            answered.filter(|(_, answer)| !matches!(answer, SubmitResult::Accepted { .. }));
        refused.map(|(transaction, _)| transaction).collect()
    }
}

pub(super) fn genesis(kind: ConsensusKind, nodes: u32, senders: u32) -> Genesis {
    let validator = |number: u32| {
        let public_key = key(number).public_key();
        GenesisValidator {
            name: format!("v{number}").parse().unwrap(),
            operator: None,
            commission: pyralog_primitives::BasisPoints::ZERO,
            public_key,
            stake: Amount::from_tokens(1),
            possession: key(number).sign(&SignBytes::proof_of_possession(CHAIN, &public_key)),
        }
    };
    let account = |number: u32| Account {
        address: key(SENDER_FIRST + number).public_key().address(),
        balance: Amount::from_tokens(1_000_000),
    };
    // Short timeouts, so that a killed node costs little time.
    let timing = RoundTiming {
        timeout_propose: DurationMs::new(300),
        timeout_vote: DurationMs::new(150),
        timeout_step: DurationMs::new(100),
        empty_block_interval: DurationMs::new(50),
    };
    let consensus = match kind {
        ConsensusKind::Pbft => Consensus::Pbft(timing),
        ConsensusKind::Tendermint => Consensus::Tendermint(timing),
        _ => Consensus::with_defaults(kind),
    };
    Genesis::new(GenesisParts {
        chain_id: CHAIN.parse().unwrap(),
        time: TIME,
        consensus,
        parameters: Parameters::default(),
        membership: None,
        accounts: (0..senders).map(account).collect(),
        validators: (0..nodes).map(validator).collect(),
        bootstrap: Vec::new(),
        application: None,
    })
    .unwrap()
}

/// Returns the transfer of a sender with this nonce.
pub(super) fn transfer(
    genesis: &Genesis,
    sender: u32,
    nonce: u64,
    valid_until: Height,
) -> Transaction {
    let key = key(SENDER_FIRST + sender);
    let action = Action::Transfer {
        to: self::key(SENDER_FIRST).public_key().address(),
        amount: Amount::new(1),
    };
    let body = TransactionBody {
        version: Version::V1,
        genesis: genesis.hash(),
        sender: key.public_key(),
        nonce: Nonce::new(nonce),
        valid_until,
        fee_max: Amount::from_tokens(1),
        tip: Amount::new(1),
        compute_max: transaction_compute([&action]),
        actions: List::new(vec![action]).unwrap(),
        work: None,
    };
    body.sign(&key).unwrap()
}

type FusedFileDisk = FusedDisk<FileDisk>;

fn open_consensus_data(
    directory: &Path,
    genesis: &Genesis,
    key: SecretKey,
    fuse: &Fuse,
) -> (ConsensusLogs<FusedFileDisk>, LocalSigner<FusedFileDisk>) {
    let open = |path: &Path, fuse: Fuse| FusedDisk {
        disk: FileDisk::open(path).unwrap(),
        fuse,
    };
    // Open the existing files before the fuse can burn.
    let [even, odd] = ["even", "odd"].map(|name| open(&directory.join(name), fuse.clone()));
    let logs = ConsensusLogs::open([even, odd], Salt::default()).unwrap();
    let address = key.public_key().address();
    let path = guard_path(directory, genesis.hash(), address);
    let (guard, _) = Guard::open(open(&path, fuse.clone()), genesis.hash(), address).unwrap();
    (logs, LocalSigner::new(genesis.hash(), key, guard))
}
