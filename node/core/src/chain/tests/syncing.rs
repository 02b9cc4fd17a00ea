//! Tests that a new node syncs from others, over loopback addresses.
//!
//! With `PYRALOG_MEASURE` set, as `make bench` does, it prints the sync rate, next to the
//! rate at which one node executes the same blocks from its own disk.
//! `PYRALOG_SYNC_BLOCKS`, `PYRALOG_SYNC_TRANSFERS` and `PYRALOG_SYNC_PEERS` set the
//! number of blocks, of transfers per block, and of serving peers.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::time::{Duration, Instant};

use pyralog_chain::FullBlock;
use pyralog_chain::mempool::Limits;
use pyralog_consensus::QuorumCertificate;
use pyralog_driver::AnyEngine;
use pyralog_driver::{BlockTemplate, ConsensusLogs, Executor, LocalSigner, Salt, Settings};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_kv::Options;
use pyralog_p2p::{Channel, Network, PeerId};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::vote::{Vote, VoteKind};
use pyralog_primitives::{BlockId, ByteCount, Height, Round, SignBytes, TimestampMs};
use pyralog_signer::disk::FileDisk;
use pyralog_store::Store;
use pyralog_store::replica::{ChainReplica, DurableState};
use pyralog_swarm::{
    Admission, Clock as SwarmClock, ConnectionLimits as SwarmLimits, DnsNames, PeerAddress, Swarm,
    SwarmSettings,
};
use pyralog_telemetry::metrics::Metrics;
use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::nodes::{TIME, genesis, key, transfer};
use crate::chain::{
    ChainComponents, Channels, Clock, Duty, Feed, proposal_delay, verifier_timeout,
};
use crate::pool::{self, PoolHandle};
use crate::sync_status::SyncStatus;
use crate::threads::NamedThread;
use crate::tx_gossip;

/// Number of validators of the chain; none of them runs.
const VALIDATOR_COUNT: u32 = 4;
/// First key index of nodes.
const NODE_FIRST: u32 = 5_000;
/// Timeout, longer than the few blocks of a test take.
const TIMEOUT: Duration = Duration::from_mins(2);

/// Length of the chain, and number of peers that have it.
#[derive(Clone, Copy)]
struct Plan {
    blocks: u64,
    transfers: u32,
    peers: u32,
}

fn open(directory: &Path, genesis: &Genesis) -> ChainReplica {
    let memory_max = ByteCount::new(1 << 29);
    ChainReplica::open(directory, genesis, Options::default(), memory_max).unwrap()
}

/// Returns a certificate signed by all validators.
fn certificate(genesis: &Genesis, height: Height, block: BlockId) -> Certificate {
    let kind = VoteKind::Precommit;
    let bytes = SignBytes::vote(genesis.hash(), kind, height, Round::FIRST, Some(block));
    let vote = |number| {
        let key = key(number);
        Vote {
            kind,
            height,
            round: Round::FIRST,
            value: Some(block),
            validator: key.public_key().address(),
            signature: key.sign(&bytes),
        }
    };
    let votes: Vec<Vote> = (0..VALIDATOR_COUNT).map(vote).collect();
    QuorumCertificate::assemble(
        kind,
        height,
        Round::FIRST,
        block,
        |voter| votes.iter().find(|vote| vote.validator == *voter),
        &genesis.validator_set(),
    )
    .into_final()
}

/// Creates a chain in a store: each sender has one transfer in each block.
fn create_chain(genesis: &Genesis, directory: &Path, plan: Plan) {
    let replica = open(directory, genesis);
    let store = Arc::clone(replica.store());
    let mut executor = Executor::new(replica.ledger, None);
    for raw in 1..=plan.blocks {
        let transfers = (0..plan.transfers)
            .map(|sender| transfer(genesis, sender, raw - 1, Height::new(raw + 100)));
        let template = BlockTemplate {
            time: TimestampMs::new(TIME.get() + raw * 1_000),
            proposer: key(0).public_key().address(),
            evidence: Vec::new(),
        };
        let transfers: Vec<_> = transfers.collect();
        let built = executor
            .build(template, &mut transfers.into_iter())
            .unwrap();
        let block = built.block;
        assert_eq!(block.transactions.len(), plan.transfers as usize);
        let (height, id) = (block.header.height, block.id());
        let certificate = certificate(genesis, height, id);
        let finalized = executor
            .finalize(&FullBlock::verified(block), certificate)
            .unwrap();
        store.commit(&finalized.batch).unwrap();
        executor.commit(height);
    }
}

/// Executes the blocks of a store into another one with the threads of a node: one
/// verifies and executes, another one commits.
fn replay(genesis: &Genesis, from: &Store, directory: &Path, blocks: u64) -> Duration {
    let replica = open(directory, genesis);
    let store = Arc::clone(replica.store());
    let mut executor: Executor<DurableState> = Executor::new(replica.ledger, None);
    let durable = AtomicU64::new(0);
    let (batches, commits) = sync_channel(super::super::COMMIT_QUEUE_CAPACITY);
    let start = Instant::now();
    std::thread::scope(|scope| {
        let durable = &durable;
        scope.spawn(move || {
            while let Ok((height, batch)) = commits.recv() {
                store.commit(&batch).unwrap();
                durable.store(height, Ordering::Release);
            }
        });
        for raw in 1..=blocks {
            let height = Height::new(raw);
            let block = from.block(height).unwrap().unwrap();
            let certificate = from.certificate(height).unwrap().unwrap();
            let body = FullBlock::unverified(Arc::new(block));
            let finalized = executor.finalize(&body, certificate).unwrap();
            batches.send((raw, finalized.batch)).unwrap();
            executor.commit(Height::new(durable.load(Ordering::Acquire)));
        }
        drop(batches);
    });
    start.elapsed()
}

/// A full node.
pub(super) struct FullNode {
    store: Arc<Store>,
    feed: Arc<Feed>,
    syncing: Arc<SyncStatus>,
    pub(super) pool: PoolHandle,
    pub(super) swarm: Swarm,
    pub(super) address: PeerAddress,
    stop: watch::Sender<bool>,
    threads: Vec<NamedThread>,
}

impl FullNode {
    /// Starts a node with the contents of its directory and these peers.
    pub(super) fn start(
        runtime: &Runtime,
        genesis: &Genesis,
        directory: &Path,
        number: u32,
        known: &[PeerAddress],
    ) -> Self {
        let swarm = swarm_settings(genesis, directory, number, known);
        let swarm = runtime.block_on(Swarm::start(swarm)).unwrap();
        let at = PeerAddress {
            peer: swarm.local_peer(),
            socket_address: swarm.handle().listen_addresses()[0],
        };
        let replica = open(&directory.join("store"), genesis);
        let head = crate::chain::ChainHead::load(&replica).unwrap();
        let metrics = Arc::new(Metrics::new("test"));
        let store = Arc::clone(replica.store());
        let pool = pool::start(Limits::default(), &head, &store, &metrics).unwrap();
        let disks = ["even", "odd"].map(|name| FileDisk::open(&directory.join(name)).unwrap());
        let (stop, stopped) = watch::channel(false);
        let (feed, syncing) = (Arc::new(Feed::new(head)), Arc::new(SyncStatus::default()));
        let gossip = (swarm.channel(Channel::Transactions), pool.handle.clone());
        runtime.spawn(tx_gossip::run(
            gossip.0,
            gossip.1,
            pool.events,
            stopped.clone(),
        ));
        let channels = Channels::open(|channel| swarm.channel(channel));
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
            network: Some(channels),
            proposer: None,
            duties: crate::chain::Duties::Alone(Duty {
                engine: AnyEngine::of(genesis.consensus(), None),
                signer: None::<LocalSigner<FileDisk>>,
                logs: ConsensusLogs::open(disks, Salt::default()).unwrap(),
            }),
            is_standby: Arc::default(),
            skipped_upgrade: None,
            proposal_delay: proposal_delay(genesis.consensus()),
            verifier_timeout: verifier_timeout(genesis.consensus()),
            pool: pool.handle.clone(),
            feed: Arc::clone(&feed),
            metrics,
            syncing: Arc::clone(&syncing),
            clock: Clock::start(),
            keep_blocks: None,
            snapshots: None,
            traces: None,
            stop: stopped,
        };
        let mut threads = parts.start_threads().unwrap();
        threads.extend(pool.threads);
        Self {
            store,
            feed,
            syncing,
            pool: pool.handle,
            swarm,
            address: at,
            stop,
            threads,
        }
    }

    fn height(&self) -> u64 {
        self.feed.head().height.get()
    }

    pub(super) fn stop(self) {
        let _ = self.stop.send(true);
        drop((self.pool, self.swarm));
        for (name, thread) in self.threads {
            let ended = thread.join().unwrap();
            assert!(ended.is_ok(), "{name}: {ended:?}");
        }
    }
}

pub(super) fn swarm_settings(
    genesis: &Genesis,
    directory: &Path,
    number: u32,
    known: &[PeerAddress],
) -> SwarmSettings {
    SwarmSettings {
        node_key: key(NODE_FIRST + number),
        chain_id: "dev-several".to_owned(),
        genesis: genesis.hash(),
        validator_proof: None,
        agent: "test".to_owned(),
        listen_addresses: vec!["127.0.0.1:0".parse().unwrap()],
        external_addresses: Vec::new(),
        bootstrap_peers: known.to_vec(),
        persistent_peers: Vec::new(),
        private_peers: std::collections::BTreeSet::<PeerId>::new(),
        unconditional_peers: std::collections::BTreeSet::new(),
        allows_private_addresses: true,
        has_discovery: false,
        has_lan_discovery: false,
        has_nat_traversal: false,
        dns: DnsNames::default(),
        admission: Admission::default(),
        is_light: false,
        limits: SwarmLimits::default(),
        directory: directory.join("peers"),
        clock: SwarmClock::system(),
    }
}

/// Creates a chain and syncs a new node from it. Returns the time that one node took to
/// execute the chain, and the time that the new node took to sync.
fn sync_new_node(plan: Plan, patience: Duration) -> (Duration, Duration) {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let genesis = genesis(ConsensusKind::Pbft, VALIDATOR_COUNT, plan.transfers.max(1));
    create_chain(&genesis, &path("0").join("store"), plan);
    // Each serving peer has executed the same blocks.
    let spans = (1..plan.peers.max(2)).map(|number| {
        let source = open(&path("0").join("store"), &genesis);
        let own = path(&number.to_string()).join("store");
        replay(&genesis, source.store(), &own, plan.blocks)
    });
    let replayed = spans.min().unwrap();
    let runtime = Runtime::new().unwrap();
    let givers: Vec<FullNode> = (0..plan.peers)
        .map(|number| {
            let own = path(&number.to_string());
            FullNode::start(&runtime, &genesis, &own, number, &[])
        })
        .collect();
    let known: Vec<PeerAddress> = givers.iter().map(|giver| giver.address).collect();
    let start = Instant::now();
    let late = FullNode::start(&runtime, &genesis, &path("late"), 99, &known);
    let mut was_syncing = false;
    while late.height() < plan.blocks {
        was_syncing |= late.syncing.is_syncing();
        assert!(start.elapsed() < patience, "it is at {}", late.height());
        std::thread::sleep(Duration::from_millis(2));
    }
    let synced = start.elapsed();
    assert!(was_syncing);
    while late.syncing.is_syncing() {
        assert!(start.elapsed() < patience, "it says that it is behind");
        std::thread::sleep(Duration::from_millis(2));
    }
    let last = Height::new(plan.blocks);
    let roots = givers.iter().chain([&late]).map(|node| {
        let block = node.store.certificate(last).unwrap().unwrap().block_id();
        (block, node.feed.head().state_root)
    });
    let roots: Vec<_> = roots.collect();
    assert!(roots.iter().all(|one| *one == roots[0]), "one chain");
    late.stop();
    givers.into_iter().for_each(FullNode::stop);
    (replayed, synced)
}

#[test]
fn new_node_syncs_from_two_peers_and_reports_it() {
    let plan = Plan {
        blocks: 150,
        transfers: 3,
        peers: 2,
    };
    sync_new_node(plan, TIMEOUT);
}

#[test]
fn syncing_is_measured_if_requested() {
    if std::env::var_os("PYRALOG_MEASURE").is_none() {
        return;
    }
    let number = |name, default| {
        let given = std::env::var(name).ok();
        given.map_or(default, |given| given.parse().expect("a number"))
    };
    let plan = Plan {
        blocks: number("PYRALOG_SYNC_BLOCKS", 300),
        transfers: u32::try_from(number("PYRALOG_SYNC_TRANSFERS", 300)).unwrap(),
        peers: u32::try_from(number("PYRALOG_SYNC_PEERS", 1)).unwrap(),
    };
    let (replayed, synced) = sync_new_node(plan, Duration::from_hours(2));
    let rate = |span: Duration| f64::from(u32::try_from(plan.blocks).unwrap()) / span.as_secs_f64();
    println!(
        "syncing: {} blocks of {} transfers from {} peers: {:.1} blocks/s; the same \
         from the own disk {:.1} blocks/s; ratio {:.2}",
        plan.blocks,
        plan.transfers,
        plan.peers,
        rate(synced),
        rate(replayed),
        rate(synced) / rate(replayed)
    );
}
