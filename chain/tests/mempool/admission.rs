//! Tests of the admission queue: immediate results, results after verification, and
//! cached results.

use pyralog_chain::mempool::{
    AdmissionOutcome, AdmissionQueue, AdmissionResult, Batch, Mempool, OTHER_SOURCE_COUNT_MAX,
    PEER_BYTES_MAX, PEER_WEIGHT, PoolTransaction, SOURCE_BYTES_MAX, SOURCE_COUNT_MAX, Source,
    Status, Submission,
};
use pyralog_primitives::batch::KeyCache;
use pyralog_primitives::transaction::{Transaction, TransactionError};
use pyralog_primitives::{PublicKey, SecretKey, Signature, TimestampMs, WeakKey};

use crate::fixtures::{MemoryAccounts, NOW, draft, genesis, pool, rules};

pub(crate) fn key(number: u64) -> SecretKey {
    let mut seed = [1; SecretKey::SEED_BYTES];
    seed[..8].copy_from_slice(&number.to_le_bytes());
    SecretKey::from_seed(&seed)
}

/// Returns a transaction with a valid signature.
pub(crate) fn signed(number: u64, nonce: u64) -> Transaction {
    let key = key(number);
    let mut body = draft(1, nonce).body;
    body.sender = key.public_key();
    body.sign(&key).unwrap()
}

/// Returns a transaction with an invalid signature.
pub(crate) fn forged(number: u64, nonce: u64) -> Transaction {
    let mut transaction = signed(number, nonce);
    transaction.signature = Signature::new([9; Signature::BYTES]);
    transaction
}

pub(crate) fn funded_accounts(people: u64) -> MemoryAccounts {
    let mut accounts = MemoryAccounts::default();
    for number in 0..people {
        let account = pyralog_primitives::state::AccountState {
            balance: pyralog_primitives::Amount::from_tokens(1_000),
            nonce: pyralog_primitives::Nonce::new(0),
        };
        let address = key(number).public_key().address();
        accounts.accounts.insert(address, account);
    }
    accounts
}

pub(crate) struct Node {
    pub(crate) admission: AdmissionQueue,
    pub(crate) pool: Mempool,
    pub(crate) ledger: MemoryAccounts,
}

impl Node {
    pub(crate) fn new(people: u64) -> Self {
        Self {
            admission: AdmissionQueue::new(rules()),
            pool: pool(),
            ledger: funded_accounts(people),
        }
    }

    pub(crate) fn submit(&mut self, source: u64, transaction: Transaction) -> Submission {
        let source = Source::new(source);
        self.admission.submit(NOW, source, transaction, &self.pool)
    }

    pub(crate) fn complete(&mut self, batch: Batch) -> Vec<AdmissionOutcome> {
        let verified = batch.verify(&mut KeyCache::default());
        let (pool, ledger) = (&mut self.pool, &self.ledger);
        self.admission
            .complete(NOW, verified, pool, ledger)
            .unwrap()
    }

    /// Processes one batch, from the queues to the pool.
    pub(crate) fn process_batch(&mut self, count_max: usize) -> Vec<AdmissionOutcome> {
        let batch = self.admission.take_batch(count_max, &self.pool);
        self.complete(batch)
    }
}

fn is_admitted(fate: &AdmissionResult) -> bool {
    matches!(fate, AdmissionResult::Admitted(_))
}

fn is_bad_signature(fate: &AdmissionResult) -> bool {
    matches!(fate, AdmissionResult::Rejected(why) if why.reason() == "bad_signature")
}

#[test]
fn valid_transaction_is_admitted() {
    let mut node = Node::new(1);
    let (transaction, id) = (signed(0, 0), signed(0, 0).id());
    let signed_id = transaction.signed_id();
    assert_eq!(
        node.submit(1, transaction.clone()),
        Submission::Queued { signed_id }
    );
    assert_eq!(
        node.submit(1, transaction.clone()),
        Submission::AlreadyQueued { signed_id }
    );
    assert!(!node.admission.is_verified(&transaction.signed_id()));
    let outcomes = node.process_batch(8);
    assert_eq!(outcomes.len(), 1);
    assert_eq!((outcomes[0].source, outcomes[0].id), (Source::new(1), id));
    assert_eq!(outcomes[0].signed_id, transaction.signed_id());
    assert!(is_admitted(&outcomes[0].result));
    assert!(node.admission.is_verified(&transaction.signed_id()));
    assert_eq!(node.submit(2, transaction), Submission::Known { id });
    assert!(node.process_batch(8).is_empty());
}

#[test]
fn cached_ids_match_transaction() {
    for number in 0..20 {
        let transaction = signed(number, number);
        let checked = PoolTransaction::from_block(transaction.clone());
        assert_eq!(checked.id(), transaction.id());
        assert_eq!(checked.signed_id(), transaction.signed_id());
        assert_eq!(checked.sender(), transaction.body.sender.address());
        let encoded = pyralog_primitives::codec::Canonical::encode(&transaction);
        assert_eq!(checked.bytes().get(), encoded.len() as u64);
    }
}

#[test]
fn forged_signature_is_cached_but_not_under_transaction_id() {
    let mut node = Node::new(1);
    let (bad, id) = (forged(0, 0), forged(0, 0).id());
    let signed_id = bad.signed_id();
    assert_eq!(
        node.submit(1, bad.clone()),
        Submission::Queued { signed_id }
    );
    let outcomes = node.process_batch(8);
    assert!(is_bad_signature(&outcomes[0].result));
    assert_eq!(node.pool.status(&id), Status::Unknown);
    let Submission::Rejected(again) = node.submit(2, bad.clone()) else {
        panic!("it is remembered");
    };
    assert_eq!(again.reason(), "bad_signature");
    assert!(again.is_peer_fault());
    // The same body with a valid signature is accepted.
    let queued = Submission::Queued {
        signed_id: signed(0, 0).signed_id(),
    };
    assert_eq!(node.submit(2, signed(0, 0)), queued);
    assert!(is_admitted(&node.process_batch(8)[0].result));
    // After an hour the signature would be verified again.
    let mut node = Node::new(1);
    node.submit(1, bad.clone());
    node.process_batch(8);
    let later = TimestampMs::new(NOW.get() + 3_600_000);
    let offered = node
        .admission
        .submit(later, Source::new(1), bad, &node.pool);
    assert_eq!(offered, Submission::Queued { signed_id });
}

#[test]
fn invalid_key_bytes_have_their_own_error() {
    let mut node = Node::new(1);
    let mut bad = forged(0, 0);
    let no_point = (0..=u8::MAX)
        .map(|low| PublicKey::new([low; PublicKey::BYTES]))
        .find(|key| key.check_strength() == Err(WeakKey::NotAPoint))
        .unwrap();
    bad.body.sender = no_point;
    let expected = bad.check(genesis()).unwrap_err();
    assert!(matches!(expected, TransactionError::WeakSender(_)));
    node.submit(1, bad);
    assert_eq!(
        node.process_batch(8)[0].result,
        AdmissionResult::Rejected(expected.into())
    );
}

#[test]
fn verified_transaction_is_not_verified_again() {
    let mut node = Node::new(0);
    let transaction = signed(0, 0);
    node.submit(1, transaction.clone());
    // The account does not exist, so the transaction is rejected, and the rejection is
    // stored under its id.
    assert!(matches!(
        node.process_batch(8)[0].result,
        AdmissionResult::Rejected(_)
    ));
    assert!(matches!(
        node.pool.status(&transaction.id()),
        Status::Rejected { .. }
    ));
    node.ledger = funded_accounts(1);
    // After a forgery in the batch, unverified transactions have no result, verified ones
    // have.
    node.submit(1, forged(5, 0));
    node.submit(1, transaction);
    node.submit(1, signed(0, 1));
    let fates: Vec<AdmissionResult> = node
        .process_batch(8)
        .into_iter()
        .map(|outcome| outcome.result)
        .collect();
    assert!(is_bad_signature(&fates[0]));
    assert!(is_admitted(&fates[1]));
    assert_eq!(fates[2], AdmissionResult::Unverified);
}

#[test]
fn transaction_first_sent_by_forger_is_verified_for_next_source() {
    let mut node = Node::new(2);
    let honest = signed(0, 0);
    let signed_id = honest.signed_id();
    node.submit(1, forged(1, 0));
    assert_eq!(
        node.submit(1, honest.clone()),
        Submission::Queued { signed_id }
    );
    assert_eq!(
        node.submit(2, honest.clone()),
        Submission::AlreadyQueued { signed_id }
    );
    let outcomes = node.process_batch(8);
    assert!(is_bad_signature(&outcomes[0].result));
    assert_eq!(
        (outcomes[1].source, &outcomes[1].result),
        (Source::new(1), &AdmissionResult::Unverified)
    );
    let outcomes = node.process_batch(8);
    assert_eq!(outcomes.len(), 1);
    assert_eq!(outcomes[0].source, Source::new(2));
    assert!(is_admitted(&outcomes[0].result));
}

#[test]
fn all_sources_of_forgery_get_outcome() {
    let mut node = Node::new(1);
    for source in 1..=3 {
        node.submit(source, forged(0, 0));
    }
    let outcomes = node.process_batch(8);
    let sources: Vec<u64> = outcomes
        .iter()
        .map(|outcome| outcome.source.get())
        .collect();
    assert_eq!(sources, [1, 2, 3]);
    assert!(
        outcomes
            .iter()
            .all(|outcome| is_bad_signature(&outcome.result))
    );
}

#[test]
fn source_above_limit_is_busy() {
    let mut node = Node::new(1);
    let (transaction, signed_id) = (signed(0, 0), signed(0, 0).signed_id());
    assert_eq!(
        node.submit(0, transaction.clone()),
        Submission::Queued { signed_id }
    );
    for source in 1..=OTHER_SOURCE_COUNT_MAX as u64 {
        assert_eq!(
            node.submit(source, transaction.clone()),
            Submission::AlreadyQueued { signed_id }
        );
        assert_eq!(
            node.submit(source, transaction.clone()),
            Submission::AlreadyQueued { signed_id }
        );
    }
    assert_eq!(node.submit(99, transaction), Submission::Busy);
}

#[test]
fn account_read_error_changes_nothing() {
    let mut node = Node::new(2);
    node.submit(1, signed(0, 0));
    node.submit(1, forged(1, 0));
    let verified = node
        .admission
        .take_batch(8, &node.pool)
        .verify(&mut KeyCache::default());
    let before = format!("{:?} {:?}", node.admission, node.pool);
    node.ledger.fail_reads.set(true);
    let failed = node
        .admission
        .complete(NOW, verified, &mut node.pool, &node.ledger);
    let failed = failed.unwrap_err();
    assert_eq!(format!("{:?} {:?}", node.admission, node.pool), before);
    node.ledger.fail_reads.set(false);
    let (pool, ledger) = (&mut node.pool, &node.ledger);
    let outcomes = node
        .admission
        .complete(NOW, failed.verified, pool, ledger)
        .unwrap();
    assert!(is_admitted(&outcomes[0].result) && is_bad_signature(&outcomes[1].result));
}

#[test]
fn already_known_transaction_is_neither_verified_nor_admitted() {
    let mut node = Node::new(1);
    let (bad, good) = (forged(0, 0), signed(0, 0));
    node.submit(1, bad.clone());
    assert_eq!(node.admission.get(&bad.signed_id()), Some(&bad));
    assert_eq!(node.admission.get(&good.signed_id()), None);
    // A block, or another source, delivers the same body.
    let checked = PoolTransaction::from_block(good.clone());
    let fate = node.pool.admit(NOW, checked, &node.ledger).unwrap();
    assert!(is_admitted(&fate));
    let batch = node.admission.take_batch(8, &node.pool);
    // When the batch is completed, the pool no longer has the valid one.
    node.pool = pool();
    let outcomes = node.complete(batch);
    assert_eq!(outcomes.len(), 1);
    assert_eq!(outcomes[0].result, AdmissionResult::Known);
    assert!(node.pool.is_empty(), "nobody has verified it");
    assert_eq!(node.admission.get(&bad.signed_id()), None);
    assert!(!node.admission.is_verified(&bad.signed_id()));
    assert!(matches!(node.submit(1, good), Submission::Queued { .. }));
    assert!(is_admitted(&node.process_batch(8)[0].result));
}

#[test]
fn queue_limit_includes_batches_in_flight() {
    let mut node = Node::new(0);
    let mut count = 0;
    while node.submit(1, draft(count, 0).transaction()) != Submission::Busy {
        count += 1;
    }
    let weight = draft(0, 0).pool_transaction().weight().get();
    assert_eq!(count, SOURCE_BYTES_MAX.get() / weight);
    let batch = node.admission.take_batch(3, &node.pool);
    assert_eq!(batch.len(), 3);
    assert_eq!(
        node.submit(1, draft(count, 0).transaction()),
        Submission::Busy
    );
    let signed_id = draft(count, 0).transaction().signed_id();
    assert_eq!(
        node.submit(2, draft(count, 0).transaction()),
        Submission::Queued { signed_id }
    );
    node.complete(batch);
    let after = draft(count + 1, 0);
    let signed_id = after.clone().transaction().signed_id();
    assert_eq!(
        node.submit(1, after.transaction()),
        Submission::Queued { signed_id }
    );
}

#[test]
fn peer_has_a_larger_queue() {
    let mut node = Node::new(0);
    let is_queued = |nonce: &u64| {
        let transaction = draft(1, *nonce).transaction();
        node.admission
            .submit(NOW, Source::peer(1), transaction, &node.pool)
            != Submission::Busy
    };
    let count = (0..1_000_000).take_while(is_queued).count() as u64;
    let weight = draft(1, 0).pool_transaction().weight().get();
    assert_eq!(count, PEER_BYTES_MAX.get() / weight);
}

#[test]
fn peers_and_clients_share_a_batch_by_weight() {
    let mut node = Node::new(0);
    let sources = [
        Source::peer(1),
        Source::peer(2),
        Source::new(1),
        Source::new(2),
    ];
    for (number, source) in (0..).zip(sources) {
        for nonce in 0..20 {
            let submission = node
                .admission
                .submit(NOW, source, signed(number, nonce), &node.pool);
            assert!(matches!(submission, Submission::Queued { .. }));
        }
    }
    let mut shares = |count_max| {
        let outcomes = node.process_batch(count_max);
        sources.map(|source| {
            outcomes
                .iter()
                .filter(|outcome| outcome.source == source)
                .count()
        })
    };
    assert_eq!(
        shares(2 * (PEER_WEIGHT + 1)),
        [PEER_WEIGHT, PEER_WEIGHT, 1, 1]
    );
    // Clients take the rest of a batch once the peers have nothing queued.
    assert_eq!(shares(1_000), [20 - PEER_WEIGHT, 20 - PEER_WEIGHT, 19, 19]);
}

#[test]
fn number_of_sources_is_limited() {
    let mut node = Node::new(0);
    for source in 0..SOURCE_COUNT_MAX as u64 {
        let offered = node.submit(source, draft(source, 0).transaction());
        assert!(matches!(offered, Submission::Queued { .. }));
    }
    assert_eq!(
        node.submit(1_000, draft(1_000, 0).transaction()),
        Submission::Busy
    );
    assert_eq!(node.admission.waiting_count(), SOURCE_COUNT_MAX);
    node.process_batch(SOURCE_COUNT_MAX);
    let offered = node.submit(1_000, draft(1_000, 0).transaction());
    assert!(matches!(offered, Submission::Queued { .. }));
}

#[test]
fn form_check_matches_full_check() {
    let mut node = Node::new(8);
    for (index, spoil) in [
        |one: &mut Transaction| one.body.genesis = pyralog_primitives::GenesisHash::ZERO,
        |one: &mut Transaction| one.body.actions = pyralog_primitives::codec::List::default(),
        |one: &mut Transaction| one.body.tip = pyralog_primitives::Amount::MAX,
        |one: &mut Transaction| one.body.sender = PublicKey::new([0; PublicKey::BYTES]),
        |one: &mut Transaction| one.signature = Signature::new([1; Signature::BYTES]),
    ]
    .into_iter()
    .enumerate()
    {
        let mut transaction = signed(index as u64, 0);
        spoil(&mut transaction);
        let expected = transaction.check(genesis()).unwrap_err();
        let found = match node.submit(1, transaction) {
            Submission::Rejected(rejection) => rejection,
            _ => match node.process_batch(1).remove(0).result {
                AdmissionResult::Rejected(rejection) => rejection,
                other => panic!("{other:?}"),
            },
        };
        assert_eq!(found, expected.into(), "{index}");
    }
}
