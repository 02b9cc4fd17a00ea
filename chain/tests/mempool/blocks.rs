//! Tests of pool updates by blocks, and of the resulting transaction status.

use pyralog_chain::mempool::{AdmissionQueue, Source};
use pyralog_chain::mempool::{
    AdmissionResult, EvictionReason, RETENTION_PERIOD, RemovalReason, RemovedTransaction, Standing,
    Status, Submission,
};
use pyralog_primitives::{Amount, Height, TimestampMs};

use crate::fixtures::{
    BASE_FEE, MemoryAccounts, NOW, address, draft, included, must_admit, must_reject, pool, rules,
    standing, tip,
};

fn later(milliseconds: u64) -> TimestampMs {
    TimestampMs::new(NOW.get() + milliseconds)
}

#[test]
fn included_transaction_leaves_pool_and_stays_known() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let first = must_admit(&mut pool, &ledger, draft(1, 0));
    let second = must_admit(&mut pool, &ledger, draft(1, 1));
    ledger.set(1, 1 << 60, 1);
    let height = Height::new(11);
    let block = [included(&first, height)];
    let left = pool
        .on_block(NOW, &tip(11, BASE_FEE, &block, &[]), &ledger)
        .unwrap();
    let departure = RemovalReason::Included { height };
    assert_eq!(
        left,
        [RemovedTransaction {
            id: first.id(),
            reason: departure
        }]
    );
    assert_eq!(pool.status(&first.id()), Status::Included { height });
    assert_eq!(standing(&pool, &second), Some(Standing::Ready));
    // Submitting it again is not an error.
    assert_eq!(
        pool.admit(NOW, first.clone(), &ledger),
        Ok(AdmissionResult::Known)
    );
    let again = AdmissionQueue::new(rules()).submit(
        NOW,
        Source::new(1),
        first.transaction().clone(),
        &pool,
    );
    assert_eq!(again, Submission::Known { id: first.id() });
    // After its record expires, its nonce is too low.
    let end = later(RETENTION_PERIOD.get());
    pool.on_block(end, &tip(12, BASE_FEE, &[], &[]), &ledger)
        .unwrap();
    assert_eq!(pool.status(&first.id()), Status::Unknown);
    assert_eq!(
        must_reject(&mut pool, &ledger, draft(1, 0)).reason(),
        "nonce_too_low"
    );
}

#[test]
fn replacement_by_another_proposer_is_reported() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let ours = must_admit(&mut pool, &ledger, draft(1, 0));
    let theirs = draft(1, 0).tip(7).pool_transaction();
    ledger.set(1, 1 << 60, 1);
    let block = [included(&theirs, Height::new(11))];
    pool.on_block(NOW, &tip(11, BASE_FEE, &block, &[]), &ledger)
        .unwrap();
    assert_eq!(
        pool.status(&ours.id()),
        Status::Replaced { by: theirs.id() }
    );
    let height = Height::new(11);
    assert_eq!(pool.status(&theirs.id()), Status::Included { height });
    assert!(pool.is_empty());
}

#[test]
fn only_changed_senders_are_read() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(50, 0));
    for number in 0..40 {
        must_admit(&mut pool, &ledger, draft(number, 0));
    }
    ledger.reads.set(0);
    let touched = [address(3), address(49), address(3)];
    pool.on_block(NOW, &tip(11, BASE_FEE, &[], &touched), &ledger)
        .unwrap();
    assert_eq!(ledger.reads.get(), 1, "one is pending, and is read once");
}

#[test]
fn account_is_not_read_if_block_empties_its_queue() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let drafts = [draft(1, 0), draft(2, 0), draft(2, 1)];
    let [only, first, _] = drafts.map(|draft| must_admit(&mut pool, &ledger, draft));
    ledger.set(1, 1 << 60, 1);
    ledger.set(2, 1 << 60, 1);
    ledger.reads.set(0);
    let block = [&only, &first].map(|one| included(one, Height::new(11)));
    let touched = [address(1), address(2)];
    pool.on_block(NOW, &tip(11, BASE_FEE, &block, &touched), &ledger)
        .unwrap();
    assert_eq!((ledger.reads.get(), pool.len()), (1, 1));
}

#[test]
fn account_is_read_once_for_all_its_pending_transactions() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(50, 0));
    for nonce in 0..40 {
        must_admit(&mut pool, &ledger, draft(1, nonce));
    }
    assert_eq!(ledger.reads.get(), 1);
}

#[test]
fn transactions_above_new_balance_are_evicted() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let all = [0, 1, 2].map(|nonce| must_admit(&mut pool, &ledger, draft(1, nonce)));
    let cost = 10_000_005;
    ledger.set(1, 2 * cost, 0);
    let touched = [address(1)];
    let left = pool
        .on_block(NOW, &tip(11, BASE_FEE, &[], &touched), &ledger)
        .unwrap();
    let balance = Amount::new(2 * cost);
    let reason = EvictionReason::BalanceTooLow { balance };
    let departure = RemovalReason::Evicted { reason };
    assert_eq!(
        left,
        [RemovedTransaction {
            id: all[2].id(),
            reason: departure
        }]
    );
    ledger.set(1, 2 * cost - 1, 0);
    pool.on_block(NOW, &tip(12, BASE_FEE, &[], &touched), &ledger)
        .unwrap();
    assert_eq!(pool.len(), 1);
    assert_eq!(standing(&pool, &all[0]), Some(Standing::Ready));
}

#[test]
fn transactions_below_next_nonce_are_removed() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let old = must_admit(&mut pool, &ledger, draft(1, 1));
    let kept = must_admit(&mut pool, &ledger, draft(1, 2));
    ledger.set(1, 1 << 60, 2);
    pool.on_block(NOW, &tip(11, BASE_FEE, &[], &[address(1)]), &ledger)
        .unwrap();
    let next = pyralog_primitives::Nonce::new(2);
    let reason = EvictionReason::NonceTooLow { next };
    assert_eq!(pool.status(&old.id()), Status::Evicted { reason });
    assert_eq!(standing(&pool, &kept), Some(Standing::Ready));
}

#[test]
fn transaction_expires_after_its_last_block() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let first = must_admit(&mut pool, &ledger, draft(1, 0).valid_until(12));
    let second = must_admit(&mut pool, &ledger, draft(1, 1).valid_until(13));
    pool.on_block(NOW, &tip(11, BASE_FEE, &[], &[]), &ledger)
        .unwrap();
    assert_eq!(standing(&pool, &first), Some(Standing::Ready));
    let left = pool
        .on_block(NOW, &tip(12, BASE_FEE, &[], &[]), &ledger)
        .unwrap();
    let valid_until = Height::new(12);
    let departure = RemovalReason::Expired { valid_until };
    assert_eq!(
        left,
        [RemovedTransaction {
            id: first.id(),
            reason: departure
        }]
    );
    assert_eq!(pool.status(&first.id()), Status::Expired { valid_until });
    // The following transaction waits for another one with the missing nonce.
    assert_eq!(standing(&pool, &second), Some(Standing::Gapped));
}

#[test]
fn reorg_readmits_transactions_of_abandoned_blocks() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let all = [0, 1, 2, 3].map(|nonce| must_admit(&mut pool, &ledger, draft(1, nonce)));
    ledger.set(1, 1 << 60, 3);
    let block = all[..3].iter().map(|one| included(one, Height::new(11)));
    let block: Vec<_> = block.collect();
    pool.on_block(NOW, &tip(11, BASE_FEE, &block, &[address(1)]), &ledger)
        .unwrap();
    // The other branch includes only the first.
    ledger.set(1, 1 << 60, 1);
    let other = [included(&all[0], Height::new(11))];
    let given_back = all[..3].to_vec();
    let touched = [address(1)];
    let tip = tip(11, BASE_FEE, &other, &touched);
    let done = pool.on_reorg(NOW, &tip, given_back, &ledger).unwrap();
    assert_eq!(done.readmissions[0], (all[0].id(), AdmissionResult::Known));
    assert!(matches!(
        done.readmissions[1],
        (_, AdmissionResult::Admitted(_))
    ));
    let height = Height::new(11);
    assert_eq!(pool.status(&all[0].id()), Status::Included { height });
    for one in &all[1..] {
        assert_eq!(standing(&pool, one), Some(Standing::Ready));
    }
}

#[test]
fn reorg_does_not_readmit_transactions_invalid_on_new_branch() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::funded(3, 0));
    let ours = must_admit(&mut pool, &ledger, draft(1, 0));
    ledger.set(1, 1 << 60, 1);
    let block = [included(&ours, Height::new(11))];
    pool.on_block(NOW, &tip(11, BASE_FEE, &block, &[]), &ledger)
        .unwrap();
    let rival = draft(1, 0).tip(77).pool_transaction();
    let other = [included(&rival, Height::new(11))];
    let touched = [address(1)];
    let tip = tip(11, BASE_FEE, &other, &touched);
    let done = pool
        .on_reorg(NOW, &tip, vec![ours.clone()], &ledger)
        .unwrap();
    assert!(
        matches!(&done.readmissions[0].1, AdmissionResult::Rejected(why) if why.reason() == "nonce_too_low")
    );
    assert!(matches!(pool.status(&ours.id()), Status::Rejected { .. }));
}

#[test]
fn rejection_record_ends_after_an_hour_or_on_admission() {
    let (mut pool, mut ledger) = (pool(), MemoryAccounts::default());
    must_reject(&mut pool, &ledger, draft(1, 0));
    let id = draft(1, 0).pool_transaction().id();
    pool.on_block(
        later(RETENTION_PERIOD.get() - 1),
        &tip(11, BASE_FEE, &[], &[]),
        &ledger,
    )
    .unwrap();
    assert!(matches!(pool.status(&id), Status::Rejected { .. }));
    pool.on_block(
        later(RETENTION_PERIOD.get()),
        &tip(12, BASE_FEE, &[], &[]),
        &ledger,
    )
    .unwrap();
    assert_eq!(pool.status(&id), Status::Unknown);
    must_reject(&mut pool, &ledger, draft(1, 0));
    ledger.set(1, 1 << 60, 0);
    let taken = must_admit(&mut pool, &ledger, draft(1, 0));
    assert_eq!(standing(&pool, &taken), Some(Standing::Ready));
}
