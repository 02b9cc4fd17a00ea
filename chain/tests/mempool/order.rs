//! Tests of the order in which transactions are selected for a block.

use pyralog_chain::ChainConfig;
use pyralog_chain::ConsensusSchedule;
use pyralog_chain::TransactionSource;
use pyralog_chain::fees::default_tip;
use pyralog_chain::mempool::{Limits, Mempool, PoolTransaction, Standing, work_puzzle};
use pyralog_genesis::{Consensus, ConsensusKind};
use pyralog_genesis::{MembersParameters, Membership, MembershipParameters, Parameters};
use pyralog_primitives::{Amount, Height, Nonce, WorkNonce};
use pyralog_work::{Progress, Search, StepCount};

use crate::fixtures::{
    BASE_FEE, MemoryAccounts, address, candidates, draft, must_admit, pool, rules, small_pool,
    standing,
};

fn ids(all: &[PoolTransaction]) -> Vec<pyralog_primitives::TransactionId> {
    all.iter().map(PoolTransaction::id).collect()
}

#[test]
fn highest_tip_per_cost_is_first_and_equals_by_arrival() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(9, 0));
    let low = must_admit(&mut pool, &ledger, draft(1, 0).tip(1_000));
    let high = must_admit(&mut pool, &ledger, draft(2, 0).tip(3_000));
    let same = must_admit(&mut pool, &ledger, draft(3, 0).tip(3_000));
    // Twice the tip for more than twice the cost has a lower priority.
    let dear = must_admit(&mut pool, &ledger, draft(4, 0).tip(6_000).compute(21_000));
    let order = candidates(&mut pool, BASE_FEE);
    assert_eq!(ids(&order), ids(&[high, same, dear, low]));
}

#[test]
fn work_orders_transactions_with_equal_tips() {
    let with_work = |sender, effort| {
        let mut draft = draft(sender, 0).tip(0);
        draft.body.work = Some(WorkNonce::new(0));
        let puzzle = work_puzzle(&draft.body, effort).unwrap();
        let mut search = Search::new(puzzle, WorkNonce::new(0));
        let Progress::Found(nonce) = search.run(StepCount::new(u32::MAX)) else {
            panic!("no solution");
        };
        draft.body.work = Some(nonce);
        draft
    };
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(9, 0));
    let much = with_work(4, 3);
    let plain = must_admit(&mut pool, &ledger, draft(1, 0).tip(0));
    // The solution of another transaction is worth nothing.
    let mut copy = draft(2, 0).tip(0);
    copy.body.work = much.body.work;
    let copy = must_admit(&mut pool, &ledger, copy);
    let little = must_admit(&mut pool, &ledger, with_work(3, 1));
    let much = must_admit(&mut pool, &ledger, much);
    let tipped = must_admit(&mut pool, &ledger, draft(5, 0).tip(1));
    assert!(much.priority().get() >= 3);
    let order = candidates(&mut pool, BASE_FEE);
    assert_eq!(ids(&order), ids(&[tipped, much, little, plain, copy]));
}

#[test]
fn transactions_of_one_sender_are_in_nonce_order() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(9, 0));
    let third = must_admit(&mut pool, &ledger, draft(1, 2).tip(9_000));
    let first = must_admit(&mut pool, &ledger, draft(1, 0).tip(1_000));
    let second = must_admit(&mut pool, &ledger, draft(1, 1).tip(5_000));
    let other = must_admit(&mut pool, &ledger, draft(2, 0).tip(2_000));
    let order = candidates(&mut pool, BASE_FEE);
    assert_eq!(ids(&order), ids(&[other, first, second, third]));
}

#[test]
fn transaction_below_base_fee_waits_until_it_falls() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(9, 0));
    let first = must_admit(&mut pool, &ledger, draft(1, 0).base_fee_limit(100));
    let underpriced = must_admit(&mut pool, &ledger, draft(1, 1).base_fee_limit(99));
    let behind = must_admit(&mut pool, &ledger, draft(1, 2).base_fee_limit(500));
    let other = must_admit(&mut pool, &ledger, draft(2, 0).base_fee_limit(99));
    let at = |pool: &mut _, base| ids(&candidates(pool, Amount::new(base)));
    assert_eq!(at(&mut pool, 101), []);
    assert_eq!(at(&mut pool, 100), ids(std::slice::from_ref(&first)));
    assert_eq!(standing(&pool, &underpriced), Some(Standing::Underpriced));
    assert_eq!(standing(&pool, &behind), Some(Standing::Underpriced));
    let all = ids(&[first, underpriced, behind.clone(), other]);
    let mut found = at(&mut pool, 99);
    found.sort_unstable();
    let mut expected = all;
    expected.sort_unstable();
    assert_eq!(found, expected);
    assert_eq!(standing(&pool, &behind), Some(Standing::Ready));
    assert_eq!(at(&mut pool, 501), []);
}

#[test]
fn only_transactions_without_nonce_gap_are_selected() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(9, 5));
    let gapped = must_admit(&mut pool, &ledger, draft(1, 7));
    let first = must_admit(&mut pool, &ledger, draft(1, 5));
    assert_eq!(pool.next_nonce(&address(1), &ledger), Ok(Nonce::new(6)));
    assert_eq!(standing(&pool, &gapped), Some(Standing::Gapped));
    assert_eq!(
        ids(&candidates(&mut pool, BASE_FEE)),
        ids(std::slice::from_ref(&first))
    );
    let second = must_admit(&mut pool, &ledger, draft(1, 6));
    assert_eq!(pool.next_nonce(&address(1), &ledger), Ok(Nonce::new(8)));
    assert_eq!(pool.next_nonce(&address(2), &ledger), Ok(Nonce::new(5)));
    assert_eq!(
        ids(&candidates(&mut pool, BASE_FEE)),
        ids(&[first, second, gapped])
    );
}

#[test]
fn underpriced_transaction_and_its_followers_are_gossiped_once_the_base_fee_falls() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(9, 0));
    let first = must_admit(&mut pool, &ledger, draft(1, 0).base_fee_limit(500));
    let cheap = must_admit(&mut pool, &ledger, draft(1, 1).base_fee_limit(99));
    let last = must_admit(&mut pool, &ledger, draft(1, 2).base_fee_limit(500));
    let counts = [&first, &cheap, &last].map(|one| pool.ready_from(&one.id()).count());
    assert_eq!(counts, [1, 0, 0]);
    candidates(&mut pool, Amount::new(99));
    assert_eq!(ids(&pool.priced_since(BASE_FEE)), ids(&[cheap, last]));
}

#[test]
fn sender_with_long_queue_does_not_delay_others() {
    let (mut pool, ledger) = (small_pool(), MemoryAccounts::funded(9, 0));
    for nonce in 0..60 {
        must_admit(&mut pool, &ledger, draft(1, nonce).tip(2_000));
    }
    let other = must_admit(&mut pool, &ledger, draft(2, 0).tip(2_001));
    let order = candidates(&mut pool, BASE_FEE);
    assert_eq!(order[0].id(), other.id());
    assert!(order.len() > 1);
}

#[test]
fn sender_beyond_the_rate_limit_leaves_the_block_to_others() {
    let (mut pool, ledger) = (pool(), MemoryAccounts::funded(9, 0));
    let parameters = MembersParameters {
        free_transactions_per_block: 2,
        ..MembersParameters::default()
    };
    pool.set_config(&ChainConfig {
        upgrade_count: 0,
        has_application: false,
        parameters: Parameters::default(),
        membership: Some(Membership::new(MembershipParameters::Members(parameters))),
        scheduled_upgrade: None,
        active_upgrade: None,
        consensus: ConsensusSchedule::new(Consensus::with_defaults(ConsensusKind::Pbft)),
    });
    let [first, second, _] =
        [0, 1, 2].map(|nonce| must_admit(&mut pool, &ledger, draft(1, nonce).tip(9_000)));
    let other = must_admit(&mut pool, &ledger, draft(2, 0).tip(1_000));
    let order = candidates(&mut pool, BASE_FEE);
    assert_eq!(ids(&order), ids(&[first, second, other]));
}

#[test]
fn small_transactions_keep_a_large_one_out_only_by_paying_more_in_total() {
    let large = draft(0, 0)
        .compute(50_000_000)
        .tip(50_000)
        .fee_max(10_000_000_000);
    for (height, small_count, is_first) in [(11, 49, true), (11, 50, false), (12, 1, false)] {
        let mut pool =
            Mempool::new(rules(), Limits::default(), Height::new(height), BASE_FEE).unwrap();
        for one in (1..=small_count)
            .map(|sender| draft(sender, 0))
            .chain([large.clone()])
        {
            must_admit(&mut pool, &MemoryAccounts::funded(51, 0), one);
        }
        let mut pending = pool.block_candidates(BASE_FEE);
        let order: Vec<_> = std::iter::from_fn(|| pending.next_candidate(&|_, _| true)).collect();
        assert_eq!(
            (order.len() as u64, order[0].body == large.body),
            (small_count + 1, is_first)
        );
    }
}

#[test]
fn suggested_tip_exceeds_the_base_fee_only_in_a_busy_pool_and_clients_bound_it() {
    let (mut pool, ledger) = (small_pool(), MemoryAccounts::funded(9, 0));
    let claim = |sender| {
        draft(sender, 0)
            .compute(50_000_000)
            .tip(1 << 40)
            .fee_max(1 << 41)
    };
    must_admit(&mut pool, &ledger, claim(0));
    assert_eq!(pool.suggested_tip(), Amount::ZERO);
    must_admit(&mut pool, &ledger, claim(1));
    assert_eq!(pool.suggested_tip(), BASE_FEE);
    for sender in 2..5 {
        must_admit(&mut pool, &ledger, claim(sender).bytes(60_000));
    }
    assert!(pool.suggested_tip().get() > 20_000);
    assert_eq!(
        default_tip(&draft(5, 0).body, pool.suggested_tip()).get(),
        10_000_000
    );
}
