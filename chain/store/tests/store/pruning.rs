//! Disk usage with pruning, and long rollbacks.

use std::path::Path;

use pyralog_primitives::Height;
use pyralog_store::Store;

use crate::chain::{Chain, ChainLimits, genesis, new_store, open, root_of};

/// Small blocks and a state that does not grow.
const TINY: ChainLimits = ChainLimits {
    accounts: 60,
    writes: 8,
    transactions: 2,
    value_bytes: 24,
};
const BLOCK_COUNT: u64 = 10_000;
const RETAINED_BLOCK_COUNT: u64 = 1_000;
/// Number of blocks between two prunings.
const PRUNE_INTERVAL: u64 = 100;

/// Returns the number of bytes that the files of a directory use on disk.
fn disk_usage(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let mut bytes = 0;
    for entry in std::fs::read_dir(dir).unwrap() {
        let entry = entry.unwrap();
        bytes += if entry.file_type().unwrap().is_dir() {
            disk_usage(&entry.path())
        } else {
            entry.metadata().unwrap().blocks() * 512
        };
    }
    bytes
}

/// Returns the disk usage without the engine's info logs.
fn data_usage(dir: &Path) -> u64 {
    let rocks = dir.join("data/rocks");
    let reports = std::fs::read_dir(&rocks)
        .unwrap()
        .map(|entry| entry.unwrap());
    let reports = reports.filter(|entry| entry.file_name().to_string_lossy().starts_with("LOG"));
    let reports: u64 = reports
        .map(|entry| entry.metadata().unwrap().len().next_multiple_of(4096))
        .sum();
    disk_usage(dir) - reports
}

/// Chain with the commits of the last heights.
struct Window {
    chain: Chain,
    /// Commits to repeat in a store that never prunes.
    recent_commits: Vec<pyralog_primitives::write_set::CommitBatch>,
}

#[test]
fn pruned_store_uses_at_most_twice_the_space_of_a_new_one() {
    let dir = tempfile::tempdir().unwrap();
    let (live, fresh) = (dir.path().join("live"), dir.path().join("fresh"));
    let chain = Chain::new(21, TINY);
    let store = new_store(&live, &chain);
    let mut window = Window {
        chain,
        recent_commits: Vec::new(),
    };
    let mut worst = 0;
    for height in 1..=BLOCK_COUNT {
        let commit = window.chain.next();
        store.commit(&commit).unwrap();
        window.recent_commits.push(commit);
        // Save memory: the test does not need old states.
        let states = window.chain.states.len();
        window.chain.states[states - 2].clear();
        if height == BLOCK_COUNT - RETAINED_BLOCK_COUNT {
            import_copy(&store, &fresh);
            window.recent_commits.clear();
        }
        if height > RETAINED_BLOCK_COUNT && height % PRUNE_INTERVAL == 0 {
            store
                .prune(Height::new(height - RETAINED_BLOCK_COUNT))
                .unwrap();
            if height > BLOCK_COUNT / 2 {
                worst = worst.max(data_usage(&live));
            }
        }
    }
    assert_eq!(store.head().unwrap().root, root_of(window.chain.state()));
    store.verify().unwrap();
    store.close().unwrap();
    let copy = open(&fresh);
    for commit in &window.recent_commits {
        copy.commit(commit).unwrap();
    }
    copy.close().unwrap();
    let (pruned, needed) = (data_usage(&live), data_usage(&fresh));
    println!("{pruned} bytes on disk, at worst {worst}; {needed} in a fresh copy");
    assert!(pruned <= 2 * needed, "{pruned} > 2 × {needed}");
    open(&live).load_tree().unwrap();
}

/// Files end at the heights of earlier prunings, so here some end with the oldest retained block.
#[test]
fn pruning_keeps_the_oldest_block_of_the_store_and_of_older_views() {
    const INTERVAL: u64 = 256;
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new(23, TINY);
    let store = new_store(dir.path(), &chain);
    for height in 1..=10 * INTERVAL {
        store.commit(&chain.next()).unwrap();
        if height > 2 * INTERVAL && height % INTERVAL == 0 {
            let view = store.view().unwrap();
            store.prune(Height::new(height - 2 * INTERVAL)).unwrap();
            assert!(store.block(store.oldest()).unwrap().is_some());
            let oldest = view.oldest().max(Height::FIRST);
            assert!(view.block(oldest).unwrap().is_some());
        }
    }
    store.verify().unwrap();
}

fn import_copy(store: &Store, dir: &Path) {
    let mut snapshot = Vec::new();
    store.view().unwrap().export(&mut snapshot).unwrap();
    let options = pyralog_kv::Options::default();
    pyralog_store::import(dir, genesis(), &options, &mut snapshot.as_slice()).unwrap();
}

#[test]
fn rollback_reverts_a_thousand_heights() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new(22, TINY);
    let store = new_store(dir.path(), &chain);
    for _ in 0..1_010 {
        store.commit(&chain.next()).unwrap();
    }
    let to = Height::new(7);
    let root = store.state_root(to).unwrap();
    store.rollback(to).unwrap();
    chain.roll_back(to);
    assert_eq!(root, Some(root_of(chain.state())));
    assert_eq!(store.load_tree().unwrap().root(), root.unwrap());
    crate::history::compare(&store, &chain, Height::new(0), crate::history::Scope::All);
    let counts = store.verify().unwrap();
    let heights = counts
        .iter()
        .filter(|(family, _)| family.name() == "blocks");
    assert_eq!(heights.map(|(_, count)| count).sum::<u64>(), 7);
    store.commit(&chain.next()).unwrap();
}
