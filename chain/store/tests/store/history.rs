//! Comparison of a store with the test chain.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use pyralog_kv::Family;
use pyralog_primitives::Height;
use pyralog_primitives::action::{Key, Name};
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_store::{HistoryError, SearchTerm, Store, TransactionLocation, View, families};

use crate::chain::{Chain, State, account, root_of};

/// Scope of a comparison.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All heights, indexes and row counts.
    All,
    /// The current state and the last heights.
    Head,
}

/// Compares the store with the chain. Heights below `oldest` must be pruned.
pub(crate) fn compare(store: &Store, chain: &Chain, oldest: Height, depth: Scope) {
    let head = store.head().unwrap();
    assert_eq!(head.height, chain.head());
    assert_eq!(store.oldest(), oldest);
    assert_eq!(head.root, root_of(chain.state()));
    let tree = store.load_tree().expect("the state is the committed one");
    assert_eq!(tree.root(), head.root);
    compare_state(store, chain);
    let from = match depth {
        Scope::All => 0,
        Scope::Head => head.height.get().saturating_sub(2),
    };
    for height in from..=head.height.get() {
        let height = Height::new(height);
        compare_block(store, chain, height, oldest);
        compare_state_at(store, chain, height, oldest);
    }
    if depth == Scope::All {
        compare_events(store, chain, oldest);
        compare_counts(store, chain, oldest);
    }
}

/// Compares the numbers of rows: none is missing or left over.
fn compare_counts(store: &Store, chain: &Chain, oldest: Height) {
    let kept = |height: &u64| *height >= oldest.get();
    let kept_blocks = (1..).zip(&chain.commits).filter(|(height, _)| kept(height));
    let blocks: Vec<_> = kept_blocks.map(|(_, commit)| commit).collect();
    // The history of a height belongs to the state before it.
    let changes = (1..)
        .zip(&chain.commits)
        .filter(|(height, _)| *height > oldest.get());
    let changes: Vec<_> = changes
        .map(|(_, commit)| commit.write_set.count())
        .collect();
    let terms = blocks
        .iter()
        .map(|commit| search_terms(&commit.receipts).len());
    for (family, count) in store.verify().unwrap() {
        let expected = match family {
            families::BLOCKS
            | families::CERTIFICATES
            | families::RECEIPTS
            | families::BLOCK_IDS => blocks.len(),
            families::TRANSACTIONS => blocks.iter().map(|commit| commit.receipts.len()).sum(),
            families::EVENTS => terms.clone().sum(),
            families::STATE => chain.state().len(),
            families::VERSIONS => changes.iter().sum(),
            families::CHANGES => changes.len(),
            families::ROOTS => changes.len() + 1,
            Family::META => 1,
            _ => unreachable!("a chain has no other family"),
        };
        assert_eq!(count, expected as u64, "{family}");
    }
}

/// Returns the terms of all events of a block.
fn search_terms(receipts: &[Receipt]) -> BTreeSet<SearchTerm> {
    let outcomes = receipts.iter().map(|receipt| &receipt.outcome);
    outcomes.flat_map(search_terms_of).collect()
}

fn search_terms_of(outcome: &Outcome) -> BTreeSet<SearchTerm> {
    let Outcome::Applied { events } = outcome else {
        return BTreeSet::new();
    };
    let mut terms = BTreeSet::new();
    for event in events.iter() {
        terms.insert(SearchTerm::from_event_name(&event.name));
        for attribute in event.attributes.iter() {
            let (name, value) = (&attribute.name, &attribute.value);
            terms.insert(SearchTerm::from_attribute(&event.name, name, value));
        }
    }
    terms
}

/// Returns all keys that any state of the chain has, and an absent one.
fn keys(chain: &Chain) -> BTreeSet<StateKey> {
    let mut keys: BTreeSet<StateKey> = chain
        .states
        .iter()
        .flat_map(BTreeMap::keys)
        .cloned()
        .collect();
    keys.insert(account(u64::MAX));
    keys
}

fn compare_state(store: &Store, chain: &Chain) {
    let keys: Vec<StateKey> = keys(chain).into_iter().collect();
    let view = store.view().unwrap();
    let many = store.get_many(&keys).unwrap();
    for (key, found) in keys.iter().zip(&many) {
        assert_eq!(found.as_ref(), chain.state().get(key), "{key:?}");
        assert_eq!(&store.get(key).unwrap(), found, "{key:?}");
        assert_eq!(&view.get(key).unwrap(), found, "{key:?}");
    }
    for namespace in ["a", "a.b", "b"] {
        let namespace = Name::new(namespace).unwrap();
        compare_entries(store, chain.state(), &namespace);
    }
}

fn compare_entries(store: &Store, state: &State, namespace: &Name) {
    let expected: Vec<_> = state
        .iter()
        .filter_map(|(key, value)| match key {
            StateKey::Entry { namespace: of, key } if of == namespace => Some((key, value)),
            _ => None,
        })
        .collect();
    let view = store.view().unwrap();
    let mut start = Key::default();
    let mut found = Vec::new();
    loop {
        let page = view.entries(namespace, &start, 2).unwrap();
        found.extend(
            page.iter()
                .map(|entry| (entry.key.clone(), entry.value.clone())),
        );
        let [_, last] = page.as_slice() else { break };
        // The smallest key after the last one.
        let mut next = last.key.to_vec();
        next.push(0);
        start = Key::new(next).unwrap();
    }
    let found: Vec<_> = found.iter().map(|(key, value)| (key, value)).collect();
    assert_eq!(found, expected);
}

fn compare_state_at(store: &Store, chain: &Chain, height: Height, oldest: Height) {
    let view = store.view().unwrap();
    let state = &chain.states[height.get() as usize];
    for key in keys(chain) {
        let found = view.get_at(&key, height);
        if height < oldest {
            let asked = height;
            assert_eq!(found, Err(HistoryError::Pruned { asked, oldest }));
            return;
        }
        assert_eq!(
            found.unwrap().as_ref(),
            state.get(&key),
            "{key:?} at {height}"
        );
    }
    let root = store.state_root(height).unwrap();
    assert_eq!(root, Some(root_of(state)), "{height}");
    compare_rows(&view, state, height);
}

/// Compares scans of a shared database.
fn compare_rows(view: &View, state: &State, height: Height) {
    let database = Name::from_static("a");
    let ranges: [(&[u8], &[u8]); 3] = [(&[], &[255; 9]), (&[0, 1], &[1, 0]), (&[1], &[255, 0, 0])];
    for ((start, end), is_reverse) in ranges
        .into_iter()
        .cycle()
        .zip([false, true, false, true, false, true])
    {
        let range = RowRange {
            database: &database,
            start,
            end,
            is_reverse,
        };
        let expected = collect_rows(|visit| range.scan(state, visit));
        assert_eq!(
            collect_rows(|visit| view.scan_rows_at(range, height, visit).unwrap()),
            expected,
            "{range:?} at {height}"
        );
        if height == view.head().height {
            assert_eq!(
                collect_rows(|visit| view.scan_rows(range, visit).unwrap()),
                expected,
                "{range:?}"
            );
        }
    }
}

fn collect_rows(scan: impl FnOnce(VisitRow<'_>)) -> Vec<(Vec<u8>, Vec<u8>)> {
    let mut rows = Vec::new();
    scan(&mut |key, value| {
        rows.push((key.to_vec(), value.to_vec()));
        ControlFlow::Continue(())
    });
    rows
}

fn compare_block(store: &Store, chain: &Chain, height: Height, oldest: Height) {
    let Some(index) = height.get().checked_sub(1) else {
        assert_eq!(store.block(height).unwrap(), None);
        return;
    };
    let commit = &chain.commits[index as usize];
    let kept = height >= oldest;
    let id = commit.block.id();
    assert_eq!(
        store.block(height).unwrap().as_ref(),
        kept.then_some(&*commit.block)
    );
    assert_eq!(
        store.certificate(height).unwrap().as_ref(),
        kept.then_some(&commit.certificate)
    );
    assert_eq!(
        store.receipts(height).unwrap().as_ref(),
        kept.then_some(&commit.receipts)
    );
    assert_eq!(store.block_height(id).unwrap(), kept.then_some(height));
    for (receipt, position) in commit.receipts.iter().zip(0..) {
        let place = TransactionLocation { height, position };
        let id = receipt.transaction;
        assert_eq!(
            store.transaction_location(id).unwrap(),
            kept.then_some(place)
        );
        assert_eq!(
            store.transaction_receipt(id).unwrap().as_ref(),
            kept.then_some(receipt)
        );
    }
}

/// Queries each term page by page.
fn compare_events(store: &Store, chain: &Chain, oldest: Height) {
    let mut expected: BTreeMap<SearchTerm, BTreeSet<TransactionLocation>> = BTreeMap::new();
    for commit in &chain.commits {
        let height = commit.block.header.height;
        for (receipt, position) in commit.receipts.iter().zip(0..) {
            for term in search_terms_of(&receipt.outcome) {
                let places = expected.entry(term).or_default();
                if height >= oldest {
                    places.insert(TransactionLocation { height, position });
                }
            }
        }
    }
    for (term, places) in expected {
        let mut found = Vec::new();
        let mut from = TransactionLocation {
            height: Height::new(0),
            position: 0,
        };
        loop {
            let page = store.transactions_by_event(term, from, 3).unwrap();
            assert!(page.locations.len() <= 3);
            found.extend(page.locations);
            let Some(next) = page.next else { break };
            from = next;
        }
        assert_eq!(found, places.into_iter().collect::<Vec<_>>());
    }
}
