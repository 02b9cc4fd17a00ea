//! Tests with sources and senders that flood the mempool.

use std::collections::BTreeMap;

use pyralog_chain::mempool::{AdmissionResult, Source, Submission};
use pyralog_primitives::TransactionId;

use crate::admission::{Node, forged, signed};
use crate::fixtures::draft;

const FORGER: u64 = 0;

#[test]
fn forging_source_does_not_delay_honest_ones() {
    const SOURCES: u64 = 8;
    const TRANSACTIONS_PER_SOURCE: u64 = 12;
    let mut node = Node::new(SOURCES * TRANSACTIONS_PER_SOURCE + 1);
    let mut refused = 0;
    let mut garbage = 0;
    let mut honest: Vec<TransactionId> = Vec::new();
    for round in 0..TRANSACTIONS_PER_SOURCE {
        // The forger fills its queue before other sources submit anything.
        while node.submit(FORGER, forged_transaction(garbage)) != Submission::Busy {
            garbage += 1;
        }
        refused += 1;
        for source in 1..=SOURCES {
            let transaction = signed((source - 1) * TRANSACTIONS_PER_SOURCE + round, 0);
            let (id, signed_id) = (transaction.id(), transaction.signed_id());
            assert_eq!(
                node.submit(source, transaction),
                Submission::Queued { signed_id }
            );
            honest.push(id);
        }
        // A batch has capacity for one transaction of each source, so none waits longer.
        let outcomes = node.process_batch(usize::try_from(SOURCES).unwrap() + 1);
        let mut fates: BTreeMap<u64, Vec<AdmissionResult>> = BTreeMap::new();
        for outcome in outcomes {
            fates
                .entry(outcome.source.get())
                .or_default()
                .push(outcome.result);
        }
        for source in 1..=SOURCES {
            assert!(
                matches!(fates[&source][..], [AdmissionResult::Admitted(_)]),
                "{fates:?}"
            );
        }
        let AdmissionResult::Rejected(why) = &fates[&FORGER][0] else {
            panic!("{fates:?}");
        };
        assert_eq!(why.reason(), "bad_signature");
    }
    assert!(honest.iter().all(|id| node.pool.get(id).is_some()));
    assert_eq!(
        (refused, node.pool.len()),
        (TRANSACTIONS_PER_SOURCE, honest.len())
    );
}

/// Returns a transaction with an invalid signature, different for each number.
fn forged_transaction(number: u64) -> pyralog_primitives::transaction::Transaction {
    let mut transaction = draft(1, number).transaction();
    transaction.body.sender = crate::admission::key(0).public_key();
    transaction
}

#[test]
fn forger_is_blamed_once_per_batch_and_verified_separately_afterwards() {
    let mut node = Node::new(40);
    for number in 0..10 {
        node.submit(FORGER, forged(number, 1));
        node.submit(1, signed(number, 0));
    }
    let outcomes = node.process_batch(20);
    let of = |source: u64| {
        let source = Source::new(source);
        outcomes
            .iter()
            .filter(move |outcome| outcome.source == source)
    };
    let rejected =
        of(FORGER).filter(|outcome| matches!(outcome.result, AdmissionResult::Rejected(_)));
    assert_eq!(rejected.count(), 1);
    assert!(
        of(FORGER)
            .skip(1)
            .all(|outcome| outcome.result == AdmissionResult::Unverified)
    );
    assert!(of(1).all(|outcome| matches!(outcome.result, AdmissionResult::Admitted(_))));
    // Valid transactions of a suspected source are still admitted.
    node.submit(FORGER, signed(30, 0));
    node.submit(1, signed(31, 0));
    let outcomes = node.process_batch(20);
    assert!(
        outcomes
            .iter()
            .all(|outcome| matches!(outcome.result, AdmissionResult::Admitted(_)))
    );
    assert_eq!(outcomes.len(), 2);
}

#[test]
fn each_round_takes_one_transaction_per_source() {
    let mut node = Node::new(0);
    for number in 0..20 {
        node.submit(7, draft(number, 0).transaction());
    }
    for number in 0..3 {
        node.submit(8, draft(100 + number, 0).transaction());
    }
    node.submit(9, draft(200, 0).transaction());
    let outcomes_of = |node: &mut Node, count| {
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        for outcome in node.process_batch(count) {
            *counts.entry(outcome.source.get()).or_default() += 1;
        }
        counts
    };
    assert_eq!(
        outcomes_of(&mut node, 4),
        BTreeMap::from([(7, 2), (8, 1), (9, 1)])
    );
    assert_eq!(outcomes_of(&mut node, 4), BTreeMap::from([(7, 2), (8, 2)]));
    assert_eq!(outcomes_of(&mut node, 40), BTreeMap::from([(7, 16)]));
}
