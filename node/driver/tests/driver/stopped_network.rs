//! A stopped network: the content of its disks, from which a test can restart it
//! repeatedly.

use pyralog_consensus::Engine;
use pyralog_driver::{ConsensusLogs, Salt};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::{Address, Height};
use pyralog_safety::disk::MemoryDisk;

use crate::durable;
use crate::network::{MessageFilter, Network};
use crate::safety_checker::SafetyChecker;
use crate::store::Store;

/// The durable content of all nodes.
pub(crate) struct StoppedNetwork<E> {
    kind: ConsensusKind,
    new_engine: fn(Option<Address>) -> E,
    disks: Vec<[Option<Vec<u8>>; 3]>,
    stores: Vec<Store>,
    safety_checker: SafetyChecker,
}

impl<E: Engine> StoppedNetwork<E> {
    /// Returns what a power loss at this moment would leave.
    pub(crate) fn from_network(
        network: &Network<E>,
        kind: ConsensusKind,
        make: fn(Option<Address>) -> E,
    ) -> Self {
        let durable = |disk: &MemoryDisk| disk.content().map(|_| durable::durable_bytes(disk));
        let nodes = network.nodes.iter();
        Self {
            kind,
            new_engine: make,
            disks: nodes
                .clone()
                .map(|node| node.disks.each_ref().map(durable))
                .collect(),
            stores: nodes.map(|node| node.store.copy()).collect(),
            safety_checker: network.safety_checker.clone(),
        }
    }

    /// Returns the log of a height of one node.
    pub(crate) fn log(&self, node: usize, height: Height) -> Vec<u8> {
        let index = usize::from(height.get() % 2 == 1);
        self.disks[node][index].clone().unwrap()
    }

    /// Like [`Self::restored`], with another log of one node.
    pub(crate) fn with_log(&self, node: usize, height: Height, log: Vec<u8>) -> Network<E> {
        let mut network = self.restored();
        let index = usize::from(height.get() % 2 == 1);
        network.nodes[node].disks[index] = MemoryDisk::with_content(log);
        network
    }

    /// Returns the network with these disks. No node runs yet.
    pub(crate) fn restored(&self) -> Network<E> {
        let count = u8::try_from(self.disks.len()).unwrap();
        let mut network = Network::new(self.kind, self.new_engine, count);
        network.safety_checker = self.safety_checker.clone();
        for (node, (disks, store)) in network
            .nodes
            .iter_mut()
            .zip(self.disks.iter().zip(&self.stores))
        {
            let disk = |bytes: &Option<Vec<u8>>| match bytes {
                Some(bytes) => MemoryDisk::with_content(bytes.clone()),
                None => MemoryDisk::new(),
            };
            node.disks = disks.each_ref().map(disk);
            node.store = store.copy();
        }
        network
    }
}

/// Opens a log. Returns its content after repair, or the reason why it is rejected.
pub(crate) fn repair_log(log: Vec<u8>) -> Result<Vec<u8>, String> {
    let disk = MemoryDisk::with_content(log);
    let opened = ConsensusLogs::open([disk.clone(), MemoryDisk::new()], Salt::default());
    opened.map_err(|error| error.to_string())?;
    Ok(disk.content().unwrap())
}

/// Starts all nodes and runs them until all have this height. Returns an error if a node
/// does not start. Panics if the nodes make no progress or a validator contradicts a
/// message from before the restart.
pub(crate) fn start_and_run_to<E: Engine>(
    mut network: Network<E>,
    height: Height,
    passes: MessageFilter<'_>,
) -> Result<Network<E>, String> {
    for at in 0..network.nodes.len() {
        network.start(at)?;
    }
    let continues = network.run_until_height(height, 120_000, passes);
    let heights: Vec<_> = network
        .nodes
        .iter()
        .map(|node| node.store.height())
        .collect();
    assert!(continues, "no progress beyond {heights:?}");
    Ok(network)
}
