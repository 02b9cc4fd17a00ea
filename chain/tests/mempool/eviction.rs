//! Tests of eviction from a full pool.

use pyralog_chain::mempool::{
    AdmissionResult, EvictionReason, Limits, LimitsError, Mempool, Rejection, RemovalReason,
    RemovedTransaction, Standing, Status,
};
use pyralog_primitives::{Amount, ByteCount};

use crate::fixtures::{
    BASE_FEE, HEIGHT, MemoryAccounts, NOW, SMALL_POOL_BYTES, TransactionDraft, candidates, draft,
    must_admit, must_reject, rules, small_pool, standing, tip,
};

fn admit(
    pool: &mut Mempool,
    ledger: &MemoryAccounts,
    draft: TransactionDraft,
) -> Vec<RemovedTransaction> {
    match pool.admit(NOW, draft.pool_transaction(), ledger).unwrap() {
        AdmissionResult::Admitted(admitted) => admitted.removed,
        other => panic!("{other:?}"),
    }
}

/// Fills the pool with equal transactions of other senders until one more would not fit.
/// Returns their number.
fn fill_pool(pool: &mut Mempool, ledger: &MemoryAccounts, tip: u128) -> u64 {
    let weight = draft(1, 0).pool_transaction().weight().get();
    let mut number = 1_000;
    while pool.bytes().get() + weight <= SMALL_POOL_BYTES.get() {
        admit(pool, ledger, draft(number, 0).tip(tip));
        number += 1;
    }
    number - 1_000
}

fn funded_accounts() -> MemoryAccounts {
    MemoryAccounts::funded(1_300, 0)
}

fn evicted(draft: TransactionDraft, reason: EvictionReason) -> RemovedTransaction {
    let id = draft.pool_transaction().id();
    RemovedTransaction {
        id,
        reason: RemovalReason::Evicted { reason },
    }
}

#[test]
fn full_pool_evicts_latest_of_lowest_priority() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    let count = fill_pool(&mut pool, &ledger, 1_000);
    let same = must_reject(&mut pool, &ledger, draft(1, 0).tip(1_000));
    assert!(matches!(
        same,
        Rejection::PoolFull {
            standing: Standing::Ready,
            ..
        }
    ));
    let left = admit(&mut pool, &ledger, draft(1, 0).tip(1_001));
    let last = draft(1_000 + count - 1, 0).tip(1_000);
    assert_eq!(left, [evicted(last, EvictionReason::PoolFull)]);
}

#[test]
fn queue_tail_has_minimum_priority_of_queue() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    // The first has a low tip, so the high tips behind it do not protect the queue.
    for (nonce, tip) in [(0, 10), (1, 90_000), (2, 90_000)] {
        must_admit(&mut pool, &ledger, draft(1, nonce).tip(tip));
    }
    fill_pool(&mut pool, &ledger, 1_000);
    for (number, nonce, tip) in [(2, 2, 90_000), (3, 1, 90_000), (4, 0, 10)] {
        let left = admit(&mut pool, &ledger, draft(number, 0).tip(5_000));
        assert_eq!(
            left,
            [evicted(draft(1, nonce).tip(tip), EvictionReason::PoolFull)]
        );
    }
}

#[test]
fn gapped_transactions_are_evicted_first() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    must_admit(&mut pool, &ledger, draft(1, 1).tip(1_000_000));
    must_admit(
        &mut pool,
        &ledger,
        draft(2, 0).tip(900_000).base_fee_limit(99),
    );
    fill_pool(&mut pool, &ledger, 10);
    let left = admit(&mut pool, &ledger, draft(3, 0).tip(11));
    assert_eq!(
        left,
        [evicted(
            draft(1, 1).tip(1_000_000),
            EvictionReason::PoolFull
        )]
    );
    let left = admit(&mut pool, &ledger, draft(4, 0).tip(12));
    let underpriced = draft(2, 0).tip(900_000).base_fee_limit(99);
    assert_eq!(left, [evicted(underpriced, EvictionReason::PoolFull)]);
}

#[test]
fn gapped_transaction_never_displaces_executable_ones() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    fill_pool(&mut pool, &ledger, 10);
    let gapped = must_reject(&mut pool, &ledger, draft(1, 1).tip(1_000_000));
    assert!(matches!(
        gapped,
        Rejection::PoolFull {
            standing: Standing::Gapped,
            ..
        }
    ));
    let underpriced = must_reject(
        &mut pool,
        &ledger,
        draft(1, 0).tip(900_000).base_fee_limit(99),
    );
    assert!(matches!(
        underpriced,
        Rejection::PoolFull {
            standing: Standing::Underpriced,
            ..
        }
    ));
}

#[test]
fn transactions_furthest_below_base_fee_are_evicted_first() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    must_admit(
        &mut pool,
        &ledger,
        draft(1, 0).tip(900_000).base_fee_limit(50),
    );
    must_admit(&mut pool, &ledger, draft(2, 0).tip(1).base_fee_limit(90));
    fill_pool(&mut pool, &ledger, 10);
    let left = admit(&mut pool, &ledger, draft(3, 0).tip(11));
    let furthest = draft(1, 0).tip(900_000).base_fee_limit(50);
    assert_eq!(left, [evicted(furthest, EvictionReason::PoolFull)]);
}

#[test]
fn sender_with_gaps_displaces_nobody() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    let others = fill_pool(&mut pool, &ledger, 10) - 40;
    // Some space becomes free and is taken by gapped transactions.
    let mut pool = {
        let mut smaller = small_pool();
        for number in 0..others {
            must_admit(&mut smaller, &ledger, draft(1_000 + number, 0).tip(10));
        }
        std::mem::swap(&mut pool, &mut smaller);
        pool
    };
    for nonce in 1..=64 {
        let one = draft(1, nonce).tip(1_000_000).pool_transaction();
        pool.admit(NOW, one, &ledger).unwrap();
    }
    for number in 0..others {
        let one = draft(1_000 + number, 0).tip(10).pool_transaction();
        assert_eq!(standing(&pool, &one), Some(Standing::Ready));
    }
    assert!(pool.gapped_bytes() <= ByteCount::new(60_000));
    // Transactions of other senders displace them again.
    for number in 0..40 {
        must_admit(&mut pool, &ledger, draft(500 + number, 0).tip(0));
    }
}

#[test]
fn gapped_transactions_have_limited_memory() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    let mut number = 1;
    let left = loop {
        let left = admit(&mut pool, &ledger, draft(number, 1).tip(u128::from(number)));
        number += 1;
        if !left.is_empty() {
            break left;
        }
    };
    assert_eq!(
        left,
        [evicted(draft(1, 1).tip(1), EvictionReason::GapsFull)]
    );
    let weight = draft(1, 1).pool_transaction().weight().get();
    assert!(pool.gapped_bytes().get() + weight > 60_000);
    let cheap = must_reject(&mut pool, &ledger, draft(1_200, 1).tip(0));
    let Rejection::PoolFull { standing, tip_min } = cheap else {
        panic!("{cheap:?}");
    };
    assert_eq!((standing, tip_min), (Standing::Gapped, Amount::ZERO));
    // The same transaction without a gap is executable, so it is admitted.
    must_admit(&mut pool, &ledger, draft(1_200, 0).tip(0));
}

#[test]
fn transaction_that_closes_gap_keeps_following_ones() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    let behind = must_admit(&mut pool, &ledger, draft(1, 1).tip(5_000));
    fill_pool(&mut pool, &ledger, 10);
    let left = admit(&mut pool, &ledger, draft(1, 0).tip(5_000));
    assert_eq!(left.len(), 1);
    assert_eq!(standing(&pool, &behind), Some(Standing::Ready));
}

#[test]
fn lower_base_fee_changes_eviction_order() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    let underpriced = must_admit(
        &mut pool,
        &ledger,
        draft(1, 0).tip(900_000).base_fee_limit(99),
    );
    let count = fill_pool(&mut pool, &ledger, 10);
    let lower = Amount::new(99);
    pool.on_block(NOW, &tip(11, lower, &[], &[]), &ledger)
        .unwrap();
    let left = admit(&mut pool, &ledger, draft(2, 0).tip(11));
    let last = draft(1_000 + count - 1, 0).tip(10);
    assert_eq!(left, [evicted(last, EvictionReason::PoolFull)]);
    assert_eq!(candidates(&mut pool, lower)[0].id(), underpriced.id());
}

#[test]
fn underpriced_status_follows_base_fee() {
    let ledger = funded_accounts();
    let generous = draft(1, 0).tip(900_000).base_fee_limit(BASE_FEE.get());
    let id = generous.clone().pool_transaction().id();
    for increases in [&[0][..], &[1], &[1, 2], &[1, 0], &[1, 0, 1]] {
        let mut pool = small_pool();
        must_admit(&mut pool, &ledger, generous.clone());
        fill_pool(&mut pool, &ledger, 10);
        for (increase, height) in increases.iter().zip(11..) {
            let base_fee = Amount::new(BASE_FEE.get() + increase);
            pool.on_block(NOW, &tip(height, base_fee, &[], &[]), &ledger)
                .unwrap();
        }
        let is_underpriced = increases.last() != Some(&0);
        let base_fee = pool.base_fee();
        let best = candidates(&mut pool, base_fee)[0].id();
        assert_eq!(best != id, is_underpriced, "{increases:?}");
        let removed = admit(&mut pool, &ledger, draft(2, 0).tip(11));
        assert_eq!(removed[0].id == id, is_underpriced, "{increases:?}");
    }
}

#[test]
fn eviction_has_reason_and_is_retryable() {
    let (mut pool, ledger) = (small_pool(), funded_accounts());
    let count = fill_pool(&mut pool, &ledger, 1_000);
    admit(&mut pool, &ledger, draft(1, 0).tip(9_000));
    let last = draft(1_000 + count - 1, 0).tip(1_000).pool_transaction();
    let reason = EvictionReason::PoolFull;
    assert_eq!(pool.status(&last.id()), Status::Evicted { reason });
    assert_eq!(
        (reason.reason(), reason.is_retryable()),
        ("pool_full", true)
    );
    assert!(!EvictionReason::NonceTooLow { next: last.nonce() }.is_retryable());
}

#[test]
fn invalid_limits_are_rejected() {
    let new = |limits| Mempool::new(rules(), limits, HEIGHT, BASE_FEE).err();
    let limits = Limits::default();
    assert_eq!(new(limits), None);
    let bytes_max = ByteCount::new(10_000);
    let small = Limits {
        bytes_max,
        ..limits
    };
    assert_eq!(new(small), Some(LimitsError::TooSmall { bytes_max }));
    let nobody = Limits {
        sender_count_max: 0,
        ..limits
    };
    assert_eq!(new(nobody), Some(LimitsError::NoSender));
}

#[test]
fn followers_with_high_tips_displace_no_head_from_half_of_the_pool() {
    let (mut pool, ledger) = (small_pool(), MemoryAccounts::funded(20, 0));
    let first = must_admit(&mut pool, &ledger, draft(0, 0).tip(0));
    for (sender, nonce) in (2..20).flat_map(|sender| (0..40).map(move |nonce| (sender, nonce))) {
        let flood = draft(sender, nonce).tip(1_000_000).valid_until(11);
        pool.admit(NOW, flood.pool_transaction(), &ledger).unwrap();
    }
    assert!(pool.bytes().get() > 290_000);
    assert_eq!(standing(&pool, &first), Some(Standing::Ready));
    must_admit(&mut pool, &ledger, draft(1, 0).tip(0));
}
