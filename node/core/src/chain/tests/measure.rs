//! Benchmark of several nodes on one machine, as ratios to unavoidable costs. Asserts
//! nothing: it prints figures if `PYRALOG_MEASURE` is set, as `make bench` does. They are
//! meaningful only on an idle machine.

use std::fs::OpenOptions;
use std::io::Write;
use std::num::NonZeroUsize;
use std::path::Path;
use std::time::{Duration, Instant};

use pyralog_genesis::ConsensusKind;
use pyralog_limit::Costs;
use pyralog_p2p::{Channel, Event, MemoryNetwork, Network, PeerId};
use pyralog_primitives::Height;
use pyralog_primitives::transaction::Transaction;

use super::nodes::{TestNetwork, key};

/// Number of finality measurements.
const FINALITY_COUNT: usize = 200;
/// Size of the log record of a vote.
const RECORD_BYTES: usize = 300;
/// Number of senders in the load test.
const LOAD_SENDERS: u32 = 1_600;
const LOAD_NONCES: u64 = 40;
/// Number of transfers per submission: as many as fit into one queue of the mempool.
const BATCH_SIZE: usize = 400;
/// Number of validators.
const NODE_COUNT: u32 = 4;
/// Number of transfers used to measure the maximum rate of this machine.
const COST_COUNT: usize = 8 * 1024;

fn median(mut spans: Vec<Duration>) -> Duration {
    spans.sort_unstable();
    spans[spans.len() / 2]
}

/// Measures one append and sync, as the write-ahead log does it.
struct RawSync(std::fs::File);

impl RawSync {
    fn new(directory: &Path) -> Self {
        let path = directory.join("raw");
        let mut options = OpenOptions::new();
        Self(options.append(true).create(true).open(path).unwrap())
    }

    fn time(&mut self) -> Duration {
        let start = Instant::now();
        self.0.write_all(&[7; RECORD_BYTES]).unwrap();
        self.0.sync_data().unwrap();
        start.elapsed()
    }
}

/// Measures the latency of a message between two threads.
fn measure_hop() -> Duration {
    let hub = MemoryNetwork::new(Channel::Consensus);
    let [one, other] = [1, 2].map(|number| PeerId::new(key(number).public_key()));
    let (near, mut far) = (hub.join(one).unwrap(), hub.join(other).unwrap());
    let (sender, receiver) = std::sync::mpsc::sync_channel(1);
    let listener = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .build()
            .unwrap();
        while let Some(event) = runtime.block_on(far.next()) {
            match event {
                Event::Received { .. } => sender.send(Instant::now()).unwrap(),
                Event::Disconnected(_) => return,
                Event::Connected(_) => {}
            }
        }
    });
    let spans = (0..2_000).map(|_| {
        std::thread::sleep(Duration::from_micros(50));
        let start = Instant::now();
        near.send(other, vec![7; RECORD_BYTES].into()).unwrap();
        receiver.recv().unwrap().duration_since(start)
    });
    let span = median(spans.collect());
    drop(near);
    listener.join().unwrap();
    span
}

fn measure_finality(kind: ConsensusKind) {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = TestNetwork::new(kind, directory.path(), NODE_COUNT, 8);
    nodes.start_all();
    nodes.wait_until("the first blocks", |nodes| {
        nodes
            .running_nodes()
            .all(|node| node.feed.head().height.get() > 2)
    });
    let mut raw = RawSync::new(directory.path());
    let (mut spans, mut syncs) = (Vec::new(), Vec::new());
    for turn in 0..FINALITY_COUNT {
        // Start between two empty blocks.
        std::thread::sleep(Duration::from_millis(20));
        syncs.push(raw.time());
        let sender = u32::try_from(turn % 8).unwrap();
        let transfer = nodes.transfer(sender, (turn / 8) as u64);
        let id = transfer.id();
        let node = nodes.running_nodes().next().unwrap();
        let start = Instant::now();
        assert_eq!(node.submit(vec![transfer]), 1);
        while node.store.transaction_location(id).unwrap().is_none() {
            std::thread::sleep(Duration::from_micros(20));
        }
        spans.push(start.elapsed());
    }
    let (p50, sync, hop) = (median(spans), median(syncs), measure_hop());
    let floor = sync + 3 * hop;
    println!(
        "finality {kind} n=4: p50 {p50:?} from submission to the disk of the same node; sync {sync:?}, hop {hop:?}; \
         ratio to sync + 3 hops {:.2}",
        p50.as_secs_f64() / floor.as_secs_f64()
    );
    nodes.stop_all();
}

fn measure_throughput(kind: ConsensusKind) {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = TestNetwork::new(kind, directory.path(), NODE_COUNT, LOAD_SENDERS);
    // Each node receives transfers of different senders.
    let lots: Vec<Vec<Transaction>> = (0..NODE_COUNT)
        .map(|node| {
            let senders = (node..LOAD_SENDERS).step_by(NODE_COUNT as usize);
            let lot = (0..LOAD_NONCES)
                .flat_map(|nonce| senders.clone().map(move |sender| (sender, nonce)));
            lot.map(|(sender, nonce)| nodes.transfer(sender, nonce))
                .collect()
        })
        .collect();
    let total: usize = lots.iter().map(Vec::len).sum();
    let costs = Costs::measure(&lots[0][..COST_COUNT]).unwrap();
    nodes.start_all();
    nodes.wait_until("the first blocks", |nodes| {
        nodes
            .running_nodes()
            .all(|node| node.feed.head().height.get() > 2)
    });
    let start = Instant::now();
    std::thread::scope(|scope| {
        for (node, lot) in nodes.running_nodes().zip(&lots) {
            scope.spawn(move || {
                for portion in lot.chunks(BATCH_SIZE) {
                    node.submit_all(portion.to_vec());
                }
            });
        }
    });
    let mut counted = [(Height::new(0), 0); 4];
    nodes.wait_until("the last transfer", |nodes| {
        let nodes = nodes.running_nodes().zip(&mut counted);
        let counts = nodes.map(|(node, counted)| super::payments::final_count(node, counted));
        counts.min() == Some(total)
    });
    let count = f64::from(u32::try_from(total).unwrap());
    let rate = count / start.elapsed().as_secs_f64();
    let blocks = counted[0].0;
    let count = NonZeroUsize::new(NODE_COUNT as usize).unwrap();
    let limit = f64::from(u32::try_from(costs.limit(count)).unwrap());
    println!(
        "throughput {kind} n=4: {rate:.0} transfers/s in {blocks} blocks; {costs}, \
         so four nodes here do at most {limit:.0}/s; ratio {:.2}",
        rate / limit
    );
    nodes.assert_one_chain();
    nodes.stop_all();
}

#[test]
fn several_nodes_are_measured_if_requested() {
    if std::env::var_os("PYRALOG_MEASURE").is_none() {
        return;
    }
    for kind in [ConsensusKind::Pbft, ConsensusKind::Tendermint] {
        measure_finality(kind);
        measure_throughput(kind);
    }
}
