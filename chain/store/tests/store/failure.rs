//! Full disks: the store stops with the cause, and loses nothing.

use std::path::Path;

use pyralog_crashes::process::{role, send_message, start_with_file_size_limit};
use pyralog_kv::{DiskSpace, Options};
use pyralog_primitives::{ByteCount, Height};
use pyralog_store::{CommitError, PruneError, RollbackError, Store};

use crate::chain::{Chain, ChainLimits, SMALL, genesis, new_store, open};
use crate::history::{Scope, compare};

const TEST: &str = "failure::full_disk_stops_the_store_without_data_loss";
const SHAPE: ChainLimits = ChainLimits {
    accounts: 2_000,
    writes: 500,
    transactions: 20,
    value_bytes: 300,
};

#[test]
fn full_disk_stops_the_store_without_data_loss() {
    if let Some((_, dir)) = role() {
        return fill_disk(&dir);
    }
    let dir = tempfile::tempdir().unwrap();
    let mut started = start_with_file_size_limit(TEST, "fill", dir.path());
    let mut messages = Vec::new();
    while let Some(line) = started.next_message() {
        messages.push(line);
    }
    assert!(started.child.wait().unwrap().success(), "{messages:?}");
    let height: u64 = messages[0].parse().unwrap();
    assert!(height > 2, "{messages:?}");
    let stopped = format!(
        "the store is stopped: committing height {} failed: ",
        height + 1
    );
    assert!(messages[1].starts_with(&stopped), "{messages:?}");
    assert!(messages[1].contains("File too large"), "{messages:?}");

    let store = open(dir.path());
    let found = store.head().unwrap().height.get();
    assert!(
        found == height || found == height + 1,
        "{found}, {messages:?}"
    );
    let mut chain = Chain::new(1, SHAPE);
    while chain.head().get() < found {
        chain.next();
    }
    compare(&store, &chain, Height::new(0), Scope::Head);
    store.commit(&chain.next()).unwrap();
}

/// Commits until the disk is full, then checks that all later writes fail.
fn fill_disk(dir: &Path) {
    let mut chain = Chain::new(1, SHAPE);
    let store = new_store(dir, &chain);
    let (acknowledged, error) = loop {
        let before = chain.clone();
        if let Err(error) = store.commit(&chain.next()) {
            break (before, error);
        }
    };
    let CommitError::Stopped(stopped) = &error else {
        panic!("{error}");
    };
    send_message(&acknowledged.head().to_string());
    send_message(&error.to_string());
    assert_eq!(store.stopped(), Some(stopped));
    // Later writes fail with the same cause and are not attempted.
    assert_eq!(store.commit(&chain.next()), Err(error.clone()));
    let rollback = store.rollback(Height::new(1));
    assert_eq!(rollback, Err(RollbackError::Stopped(stopped.clone())));
    let prune = store.prune(Height::new(1));
    assert_eq!(prune, Err(PruneError::Stopped(stopped.clone())));
    // Acknowledged data can still be read.
    compare(&store, &acknowledged, Height::new(0), Scope::Head);
}

#[test]
fn free_space_below_the_reserve_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), genesis(), Options::default()).unwrap();
    let free = match store.disk_space().unwrap() {
        DiskSpace::Enough { free } | DiskSpace::Low { free, .. } => free,
    };
    drop(store);
    let reserve = ByteCount::new(u64::MAX);
    let options = Options {
        reserve,
        ..Options::default()
    };
    let store = Store::open(dir.path(), genesis(), options).unwrap();
    assert!(
        matches!(store.disk_space().unwrap(), DiskSpace::Low { reserve: reported, .. } if reported == reserve)
    );
    assert!(free < reserve);
    // Commits continue until one fails.
    let mut chain = Chain::new(3, SMALL);
    let (writes, root) = chain.genesis_writes();
    store.initialize(&writes, root).unwrap();
    store.commit(&chain.next()).unwrap();
    let reserve = ByteCount::new(1);
    let options = Options {
        reserve,
        ..Options::default()
    };
    drop(store);
    let store = Store::open(dir.path(), genesis(), options).unwrap();
    assert!(matches!(
        store.disk_space().unwrap(),
        DiskSpace::Enough { .. }
    ));
}
