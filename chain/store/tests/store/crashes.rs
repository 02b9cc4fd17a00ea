//! Simulated power losses: the store always opens, is consistent, and has all acknowledged
//! writes.

use std::path::Path;

use pyralog_crashes::{Image, Journal, Mark, Recording, Scratch, Seed};
use pyralog_kit::scaled;
use pyralog_kv::Options;
use pyralog_primitives::{BlockId, Height};
use pyralog_store::Store;

use crate::chain::{Chain, SMALL, genesis, open};
use crate::history::{Scope, compare};

/// Expected contents of the store after an acknowledged operation.
struct Expected {
    chain: Chain,
    oldest: Height,
    /// Set if the store is initialized.
    has_state: bool,
}

impl Expected {
    fn matches(&self, store: &Store) -> bool {
        let Some(head) = store.head() else {
            return !self.has_state;
        };
        let block = self
            .chain
            .commits
            .last()
            .map_or(BlockId::ZERO, |last| last.block.id());
        self.has_state
            && (head.height, head.block) == (self.chain.head(), block)
            && store.oldest() == self.oldest
    }
}

/// Recorded history of a store.
struct RunRecorder {
    recording: Recording,
    expected_states: Vec<Expected>,
    chain: Chain,
    oldest: Height,
}

impl RunRecorder {
    /// Records that the last operation was acknowledged.
    fn acknowledge(&mut self, has_state: bool) {
        self.expected_states.push(Expected {
            chain: self.chain.clone(),
            oldest: self.oldest,
            has_state,
        });
        self.recording
            .mark(Mark::new(self.expected_states.len() as u64));
    }

    fn commit(&mut self, store: &Store, count: u64) {
        for _ in 0..count {
            store.commit(&self.chain.next()).unwrap();
            self.acknowledge(true);
        }
    }
}

/// Runs all operations of a store, and records all writes to the disk.
fn record_run(seed: u64, scratch: &Scratch) -> RecordedRun {
    let mut history = RunRecorder {
        recording: Recording::start(scratch.path()).unwrap(),
        expected_states: Vec::new(),
        chain: Chain::new(seed, SMALL),
        oldest: Height::new(0),
    };
    let dir = scratch.path().join(STORE);
    let store = open(&dir);
    history.acknowledge(false);
    let (writes, root) = history.chain.genesis_writes();
    store.initialize(&writes, root).unwrap();
    history.acknowledge(true);
    history.commit(&store, 12);
    let to = Height::new(7);
    history.chain.roll_back(to);
    store.rollback(to).unwrap();
    history.acknowledge(true);
    history.commit(&store, 6);
    history.oldest = Height::new(5);
    store.prune(history.oldest).unwrap();
    history.acknowledge(true);
    store.close().unwrap();
    let store = open(&dir);
    history.commit(&store, 3);
    store.checkpoint(&scratch.path().join(CHECKPOINT)).unwrap();
    history.acknowledge(true);
    let copied = history.expected_states.len();
    history.commit(&store, 3);
    drop(store);
    let store = open(&dir);
    history.oldest = Height::new(14);
    store.prune(history.oldest).unwrap();
    history.acknowledge(true);
    history.commit(&store, 3);
    drop(store);
    RecordedRun {
        journal: history.recording.finish().unwrap(),
        expected_states: history.expected_states,
        acknowledged_at_checkpoint: copied,
    }
}

/// Directories of the store and of its checkpoint.
const STORE: &str = "store";
const CHECKPOINT: &str = "copy";

/// Recorded disk writes with the expected contents.
struct RecordedRun {
    journal: Journal,
    expected_states: Vec<Expected>,
    /// Number of acknowledged operations up to the checkpoint.
    acknowledged_at_checkpoint: usize,
}

/// Returns the number of disk images to test.
fn image_count() -> usize {
    scaled(100, 1_000)
}

#[test]
fn power_loss_loses_no_acknowledged_write() {
    let live = Scratch::new().unwrap();
    let record = record_run(1, &live);
    let after = Scratch::new().unwrap();
    let images = record.journal.crashes(image_count(), Seed::new(1));
    for (number, image) in images.enumerate() {
        after.clear().unwrap();
        image.write_to(after.path()).unwrap();
        let depth = match number % 8 {
            0 => Scope::All,
            _ => Scope::Head,
        };
        check_image(&record, &after, &image, depth);
    }
}

fn check_image(record: &RecordedRun, after: &Scratch, image: &Image, depth: Scope) {
    let promised = image.last_mark().map_or(0, |mark| mark.get() as usize);
    let store = open_after(&after.path().join(STORE), image);
    let mut expected_states = record.expected_states.iter().enumerate();
    let Some((index, expected)) = expected_states.rfind(|(_, expected)| expected.matches(&store))
    else {
        // Before the first acknowledged operation the store is new and empty.
        assert!(
            promised == 0 && store.head().is_none(),
            "unexpected contents: {image}"
        );
        return;
    };
    assert!(index + 1 >= promised, "{} < {promised}: {image}", index + 1);
    if expected.has_state {
        if depth == Scope::All {
            // Resume an interrupted pruning; no row may be left over.
            store.prune(expected.oldest).unwrap();
        }
        compare(&store, &expected.chain, expected.oldest, depth);
    }
    let copy = after.path().join(CHECKPOINT);
    // Once the checkpoint was acknowledged, it must exist and be complete.
    if promised >= record.acknowledged_at_checkpoint || copy.join("data").exists() {
        let expected = &record.expected_states[record.acknowledged_at_checkpoint - 1];
        compare(
            &open_after(&copy, image),
            &expected.chain,
            expected.oldest,
            depth,
        );
    }
}

fn open_after(dir: &Path, image: &Image) -> Store {
    let store = Store::open(dir, genesis(), Options::default());
    store.unwrap_or_else(|error| panic!("{error}: {image}"))
}
