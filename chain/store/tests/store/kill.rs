//! Processes killed at random moments lose no acknowledged commit.

use std::path::Path;
use std::time::Duration;

use pyralog_crashes::process::{role, send_message, start};
use pyralog_kit::scaled;
use pyralog_primitives::Height;
use pyralog_store::Store;

use crate::chain::{Chain, ChainLimits, SMALL, new_store, open};
use crate::history::{Scope, compare};

const TEST: &str = "kill::killed_process_loses_no_acknowledged_commit";
/// Blocks that take long to write.
const LARGE: ChainLimits = ChainLimits {
    accounts: 3_000,
    writes: 600,
    transactions: 60,
    value_bytes: 200,
};
/// More blocks than a child process can commit before it is killed.
const BLOCKS: usize = 100_000;

fn round_count() -> u64 {
    scaled(4, 20)
}

#[test]
fn killed_process_loses_no_acknowledged_commit() {
    if let Some((seed, dir)) = role() {
        return commit_until_killed(seed.parse().unwrap(), &dir);
    }
    let mut killed_inside = 0;
    for round in 0..round_count() {
        let dir = tempfile::tempdir().unwrap();
        let mut started = start(TEST, &round.to_string(), dir.path());
        assert_eq!(started.next_message().as_deref(), Some("ready"));
        let delay = Duration::from_micros(round * 7_919 % 160 * 1_000 + round * 131);
        std::thread::sleep(delay);
        started.child.kill().unwrap();
        let mut acknowledged = 0;
        while let Some(message) = started.next_message() {
            acknowledged = message.parse().unwrap();
        }
        drop(started);
        let store = open(dir.path());
        let height = store.head().unwrap().height;
        assert!(
            height.get() >= acknowledged,
            "round {round}: {height} < {acknowledged}"
        );
        killed_inside += u64::from(height.get() > acknowledged);
        compare_with(round, height, &store);
    }
    println!("{killed_inside} kills between a commit and its acknowledgement");
}

/// Generates the same chain up to the height, and compares it with the store.
fn compare_with(seed: u64, height: Height, store: &Store) {
    let mut chain = Chain::new(seed, shape(seed));
    while chain.head() < height {
        chain.next();
    }
    compare(store, &chain, Height::new(0), Scope::Head);
    store.commit(&chain.next()).unwrap();
    compare(store, &chain, Height::new(0), Scope::Head);
}

fn shape(seed: u64) -> ChainLimits {
    if seed.is_multiple_of(2) { SMALL } else { LARGE }
}

fn commit_until_killed(seed: u64, dir: &Path) {
    let mut chain = Chain::new(seed, shape(seed));
    let store = new_store(dir, &chain);
    send_message("ready");
    for _ in 0..BLOCKS {
        store.commit(&chain.next()).unwrap();
        send_message(&chain.head().to_string());
    }
}
