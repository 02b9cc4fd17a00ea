//! Checkpoints and snapshots.

use std::fs;

use pyralog_kv::{CheckpointError, Options};
use pyralog_primitives::{GenesisHash, Height, StateRoot};
use pyralog_store::{ImportError, Store, import};

use crate::chain::{Chain, SMALL, State, genesis, new_store, open};
use crate::history::{Scope, compare};

/// Creates a store with some blocks, and its snapshot.
fn store_with_snapshot(chain: &mut Chain) -> (tempfile::TempDir, Store, Vec<u8>) {
    let dir = tempfile::tempdir().unwrap();
    let store = new_store(dir.path(), chain);
    for _ in 0..30 {
        store.commit(&chain.next()).unwrap();
    }
    let mut snapshot = Vec::new();
    let count = store.view().unwrap().export(&mut snapshot).unwrap();
    assert_eq!(count, chain.state().len() as u64);
    (dir, store, snapshot)
}

fn import_into(dir: &std::path::Path, snapshot: &[u8]) -> Result<(), ImportError> {
    import(dir, genesis(), &Options::default(), &mut &*snapshot).map(|_| ())
}

#[test]
fn checkpoint_is_an_independent_store() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new(11, SMALL);
    let store = new_store(&dir.path().join("live"), &chain);
    for _ in 0..20 {
        store.commit(&chain.next()).unwrap();
    }
    let copy = dir.path().join("copies/first");
    store.checkpoint(&copy).unwrap();
    let mut branch = chain.clone();
    let again = store.checkpoint(&copy);
    assert!(
        matches!(again, Err(CheckpointError::Exists { .. })),
        "{again:?}"
    );
    store.commit(&chain.next()).unwrap();
    let copied = open(&copy);
    compare(&copied, &branch, Height::new(0), Scope::All);
    copied.rollback(Height::new(4)).unwrap();
    branch.roll_back(Height::new(4));
    copied.commit(&branch.next()).unwrap();
    compare(&copied, &branch, Height::new(0), Scope::All);
    compare(&store, &chain, Height::new(0), Scope::All);
}

#[test]
fn imported_store_continues_from_the_snapshot_height() {
    let mut chain = Chain::new(12, SMALL);
    let (_live, store, snapshot) = store_with_snapshot(&mut chain);
    let dir = tempfile::tempdir().unwrap();
    let copy = dir.path().join("copy");
    let head = import(
        &copy,
        genesis(),
        &Options::default(),
        &mut snapshot.as_slice(),
    )
    .unwrap();
    assert_eq!(Some(head), store.head());
    let copied = open(&copy);
    assert_eq!(copied.head(), Some(head));
    copied.verify().unwrap();
    let mut again = Vec::new();
    copied.view().unwrap().export(&mut again).unwrap();
    assert!(again == snapshot, "equal states have equal snapshots");

    let base = chain.head();
    for _ in 0..12 {
        let commit = chain.next();
        copied.commit(&commit).unwrap();
        store.commit(&commit).unwrap();
    }
    // The store lacks the block of the snapshot, but has all later blocks and states.
    assert_eq!(copied.block(base).unwrap(), None);
    for key in chain.state().keys() {
        for height in base.get()..=chain.head().get() {
            let height = Height::new(height);
            assert_eq!(copied.get_at(key, height), store.get_at(key, height));
        }
    }
    copied.prune(Height::new(base.get() + 4)).unwrap();
    copied.rollback(Height::new(base.get() + 6)).unwrap();
    chain.roll_back(Height::new(base.get() + 6));
    compare(&copied, &chain, Height::new(base.get() + 4), Scope::Head);
    copied.verify().unwrap();
}

#[test]
fn imported_store_can_be_rolled_back_to_the_snapshot_height() {
    let mut chain = Chain::new(13, SMALL);
    let (_live, _store, snapshot) = store_with_snapshot(&mut chain);
    let dir = tempfile::tempdir().unwrap();
    import_into(dir.path(), &snapshot).unwrap();
    let copied = open(dir.path());
    let head = copied.head();
    let base = chain.head();
    for _ in 0..3 {
        copied.commit(&chain.next()).unwrap();
    }
    copied.rollback(base).unwrap();
    assert_eq!(copied.head(), head);
    copied.load_tree().unwrap();
    chain.roll_back(base);
    copied.commit(&chain.next()).unwrap();
    copied.prune(chain.head()).unwrap();
    copied.verify().unwrap();
}

#[test]
fn truncated_or_corrupt_snapshot_is_rejected() {
    let mut chain = Chain::new(14, SMALL);
    let (_live, _store, snapshot) = store_with_snapshot(&mut chain);
    let dir = tempfile::tempdir().unwrap();
    let header = 6 + 2 + 32 + 8 + 32 + 32;
    for cut in [
        0,
        3,
        7,
        20,
        header - 1,
        header,
        header + 1,
        snapshot.len() - 1,
    ] {
        let error = import_into(dir.path(), &snapshot[..cut]).unwrap_err();
        let named = match cut {
            0..6 => matches!(error, ImportError::NotASnapshot),
            _ => matches!(error, ImportError::Truncated { .. }),
        };
        assert!(named, "{cut}: {error}");
    }
    for place in (0..snapshot.len()).step_by(snapshot.len() / 150) {
        let mut changed = snapshot.clone();
        changed[place] ^= 1 << (place % 8);
        let error = import_into(dir.path(), &changed).unwrap_err();
        let named = match place {
            0..6 => matches!(error, ImportError::NotASnapshot),
            6..8 => matches!(
                error,
                ImportError::NewerVersion { .. } | ImportError::NotASnapshot
            ),
            8..40 => matches!(error, ImportError::WrongNetwork { .. }),
            _ => matches!(
                error,
                ImportError::Corrupt { .. }
                    | ImportError::Truncated { .. }
                    | ImportError::RootMismatch { .. }
            ),
        };
        assert!(named, "{place}: {error}");
    }
    let mut longer = snapshot.clone();
    longer.push(0);
    let error = import_into(dir.path(), &longer).unwrap_err();
    assert!(matches!(error, ImportError::Corrupt { .. }), "{error}");
    // The failed imports created no store, so the import can be repeated.
    assert!(!dir.path().join("data").exists());
    import_into(dir.path(), &snapshot).unwrap();
    let error = import_into(dir.path(), &snapshot).unwrap_err();
    assert!(matches!(error, ImportError::NotEmpty { .. }), "{error}");
}

#[test]
fn snapshot_with_wrong_state_root_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let mut chain = Chain::new(15, SMALL);
    let store = new_store(&dir.path().join("live"), &chain);
    let state = State::new();
    let mut writes = pyralog_primitives::write_set::WriteSet::new();
    for key in chain.state().keys() {
        writes.set(key.clone(), None);
    }
    store
        .commit(&chain.next_with(writes, state, StateRoot::ZERO))
        .unwrap();
    let mut snapshot = Vec::new();
    store.view().unwrap().export(&mut snapshot).unwrap();
    // The root of an empty state is zero.
    import_into(&dir.path().join("right"), &snapshot).unwrap();

    let (writes, state) = chain.draw_state();
    let wrong_root = StateRoot::new(pyralog_primitives::Hash::new([7; 32]));
    store
        .commit(&chain.next_with(writes, state, wrong_root))
        .unwrap();
    let mut snapshot = Vec::new();
    store.view().unwrap().export(&mut snapshot).unwrap();
    let error = import_into(&dir.path().join("wrong"), &snapshot).unwrap_err();
    let ImportError::RootMismatch { claimed, .. } = error else {
        panic!("{error}");
    };
    assert_eq!(claimed, wrong_root);
    assert!(!dir.path().join("wrong/data").exists());
}

#[test]
fn import_into_a_non_empty_directory_is_rejected() {
    let mut chain = Chain::new(16, SMALL);
    let (_live, _store, snapshot) = store_with_snapshot(&mut chain);
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("letter"), "dear").unwrap();
    let error = import_into(dir.path(), &snapshot).unwrap_err();
    assert!(error.to_string().contains("letter"), "{error}");
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    let other = GenesisHash::ZERO;
    let empty = tempfile::tempdir().unwrap();
    let error = import(
        empty.path(),
        other,
        &Options::default(),
        &mut snapshot.as_slice(),
    );
    let error = error.unwrap_err();
    assert!(matches!(&error, ImportError::WrongNetwork { expected, .. } if *expected == other));
    assert_eq!(fs::read_dir(empty.path()).unwrap().count(), 0);
}
