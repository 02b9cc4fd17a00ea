//! Shielded transactions in the mempool.

use std::convert::Infallible;
use std::sync::Arc;

use pyralog_chain::mempool::{
    Accounts, AdmissionQueue, AdmissionResult, AdmissionRules, EvictionReason, Limits, Mempool,
    PROOF_COUNT_MAX, Rejection, Source, Status, Submission,
};
use pyralog_chain::shielded::{InvalidShielded, ShieldedPool};
use pyralog_primitives::action::Action;
use pyralog_primitives::batch::KeyCache;
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::zk::FieldElement;
use pyralog_primitives::{Address, Amount, Hash, Height, TimestampMs};

use super::fixtures::{Chain, SAMPLES, SHIELDER, Samples, TRANSFER_KEY, changed};
use crate::fixtures::{body, key};

const NOW: TimestampMs = TimestampMs::new(1);

impl Accounts for Chain {
    type Error = Infallible;

    fn account(&self, address: &Address) -> Result<AccountState, Infallible> {
        let address = *address;
        Ok(self
            .read(&StateKey::Account { address })
            .unwrap_or_default())
    }

    fn contains(&self, key: &StateKey) -> Result<bool, Infallible> {
        Ok(self.store.0.borrow().contains_key(key))
    }

    fn shielded_pool(&self) -> Result<ShieldedPool, Infallible> {
        Ok(self.pool())
    }
}

struct Node {
    chain: Chain,
    queue: AdmissionQueue,
    pool: Mempool,
}

impl Node {
    fn after(history: &[&Transaction]) -> Self {
        let chain = Chain::after(history);
        let rules = AdmissionRules {
            genesis: chain.genesis.hash(),
            parameters: *chain.genesis.parameters(),
        };
        let pool = Mempool::new(rules, Limits::default(), Height::FIRST, Amount::new(10)).unwrap();
        Self {
            queue: AdmissionQueue::new(rules),
            pool: pool.with_statements(Arc::clone(&chain.ledger.rules().statements)),
            chain,
        }
    }

    fn submit(&mut self, source: u64, transaction: &Transaction) -> Submission {
        self.queue
            .submit(NOW, Source::new(source), transaction.clone(), &self.pool)
    }

    /// Verifies one batch. Returns the outcomes in the order of the sources.
    fn verify_batch(&mut self) -> Vec<&'static str> {
        let verified = self
            .queue
            .take_batch(1024, &self.pool)
            .verify(&mut KeyCache::default());
        let outcomes = self
            .queue
            .complete(NOW, verified, &mut self.pool, &self.chain)
            .unwrap();
        let names = outcomes.iter().map(|outcome| match &outcome.result {
            AdmissionResult::Admitted(_) => "admitted",
            AdmissionResult::Known => "known",
            AdmissionResult::Unverified => "unverified",
            AdmissionResult::Rejected(rejection) => rejection.reason(),
        });
        names.collect()
    }
}

/// Returns the transfer signed by another key, so that its proof is invalid.
fn forged(signer: u8) -> Transaction {
    changed(&SAMPLES.transfer, signer, |_, _| ())
}

#[test]
fn first_spend_of_a_note_is_admitted_without_an_account() {
    let Samples {
        shield,
        transfer,
        rival,
        ..
    } = &*SAMPLES;
    let mut node = Node::after(&[shield]);
    node.submit(1, transfer);
    node.submit(2, rival);
    assert_eq!(node.verify_batch(), ["admitted", "note_pending"]);
    assert_eq!(
        node.submit(3, rival),
        Submission::Rejected(Rejection::NotePending)
    );
    assert!(!Rejection::NotePending.is_peer_fault());
}

#[test]
fn block_evicts_the_pending_spend_of_its_notes() {
    let Samples {
        shield,
        transfer,
        rival,
        ..
    } = &*SAMPLES;
    let mut node = Node::after(&[shield]);
    node.submit(1, transfer);
    assert_eq!(node.verify_batch(), ["admitted"]);
    let writes = node.chain.commit(&[rival]).write_set;
    node.pool
        .on_shielded_changes(NOW, &writes, &node.chain.ledger.rules().statements);
    let reason = EvictionReason::Shielded(InvalidShielded::NoteSpent);
    assert_eq!(node.pool.status(&transfer.id()), Status::Evicted { reason });
    node.submit(1, transfer);
    assert_eq!(node.verify_batch(), ["note_spent"]);
}

#[test]
fn transaction_that_the_pool_no_longer_covers_is_evicted_and_rejected() {
    let Samples {
        shield,
        transfer,
        rival,
        ..
    } = &*SAMPLES;
    let mut node = Node::after(&[shield]);
    node.submit(1, transfer);
    assert_eq!(node.verify_batch(), ["admitted"]);
    // A forger empties the pool.
    let theft = changed(rival, 20, |body, action| {
        body.fee_max = Amount::from_tokens(100);
        action.nullifiers = [1, 2].map(|byte| FieldElement::new([byte; 32]));
    });
    let writes = node.chain.commit(&[&theft]).write_set;
    node.pool
        .on_shielded_changes(NOW, &writes, &node.chain.ledger.rules().statements);
    assert!(node.pool.is_empty());
    node.submit(1, transfer);
    assert_eq!(node.verify_batch(), ["shielded_pool_balance_too_low"]);
}

#[test]
fn precheck_rejects_copies_of_a_proof_without_verifying_it() {
    let Samples {
        shield,
        transfer,
        unshield,
        ..
    } = &*SAMPLES;
    let mut node = Node::after(&[shield]);
    node.submit(1, transfer);
    assert_eq!(node.verify_batch(), ["admitted"]);
    let unfunded = changed(shield, 20, |_, action| {
        action.nullifiers = [1, 2].map(|byte| FieldElement::new([byte; 32]));
    });
    let copy = changed(transfer, TRANSFER_KEY, |body, _| {
        body.valid_until = Height::new(99);
    });
    for (transaction, reason) in [
        (transfer, None),
        (shield, Some("note_spent")),
        (unshield, Some("unknown_root")),
        (&unfunded, Some("balance_too_low")),
        (&copy, Some("replacement_underpriced")),
    ] {
        let rejection = node.pool.precheck(transaction, &node.chain).unwrap();
        assert_eq!(rejection.as_ref().map(Rejection::reason), reason);
    }
}

#[test]
fn lagging_node_does_not_blame_the_peer() {
    let mut node = Node::after(&[]);
    node.submit(1, &SAMPLES.transfer);
    assert_eq!(node.verify_batch(), ["unknown_root"]);
    node.pool = node.pool.with_statements(Arc::default());
    let no_pool = Rejection::Shielded(InvalidShielded::NoPool);
    assert_eq!(
        node.submit(1, &SAMPLES.transfer),
        Submission::Rejected(no_pool.clone())
    );
    let unknown_root = Rejection::Shielded(InvalidShielded::UnknownRoot);
    assert!(!no_pool.is_peer_fault() && !unknown_root.is_peer_fault());
}

#[test]
fn invalid_proof_is_a_forgery_and_does_not_reserve_the_note() {
    let mut node = Node::after(&[&SAMPLES.shield]);
    node.submit(1, &forged(20));
    node.submit(1, &forged(21));
    node.submit(2, &SAMPLES.transfer);
    assert_eq!(
        node.verify_batch(),
        ["invalid_proof", "unverified", "admitted"]
    );
    let rejection = Rejection::Shielded(InvalidShielded::InvalidProof);
    assert!(rejection.is_peer_fault() && !node.queue.is_verified(&forged(20).signed_id()));
    assert_eq!(node.submit(3, &forged(20)), Submission::Rejected(rejection));
}

#[test]
fn suspect_source_is_verified_too() {
    let mut node = Node::after(&[&SAMPLES.shield]);
    for signer in [20, 21] {
        node.submit(1, &forged(signer));
        assert_eq!(node.verify_batch(), ["invalid_proof"]);
    }
    node.submit(1, &SAMPLES.transfer);
    assert_eq!(node.verify_batch(), ["admitted"]);
}

#[test]
fn flood_of_proofs_does_not_fill_a_batch() {
    let mut node = Node::after(&[&SAMPLES.shield]);
    for height in (100..).take(PROOF_COUNT_MAX + 8) {
        let copy = changed(&SAMPLES.transfer, TRANSFER_KEY, |body, _| {
            body.valid_until = Height::new(height);
        });
        node.submit(1, &copy);
    }
    for nonce in 1..=50 {
        let actions = vec![Action::Notarize { digest: Hash::ZERO }];
        let body = body(&node.chain.genesis, SHIELDER, nonce, actions);
        node.submit(2, &body.sign(&key(SHIELDER)).unwrap());
    }
    let outcomes = node.verify_batch();
    assert_eq!(outcomes.len(), PROOF_COUNT_MAX + 50);
    assert_eq!(
        outcomes.iter().filter(|name| **name == "admitted").count(),
        1 + 50
    );
    assert_eq!(node.verify_batch(), ["replacement_underpriced"; 8]);
}

#[test]
fn reorg_evicts_the_spend_of_an_abandoned_note() {
    let mut node = Node::after(&[&SAMPLES.shield]);
    node.submit(1, &SAMPLES.transfer);
    assert_eq!(node.verify_batch(), ["admitted"]);
    assert!(
        node.pool
            .recheck_shielded(NOW, &node.chain)
            .unwrap()
            .is_empty()
    );
    node.pool.recheck_shielded(NOW, &Chain::after(&[])).unwrap();
    assert!(node.pool.is_empty());
}
