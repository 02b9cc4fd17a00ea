use std::sync::Arc;
use std::time::Duration;

use pyralog_sql::write::LockPurpose;
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::*;

const ALL: [LockStrength; 4] = [
    LockStrength::KeyShare,
    LockStrength::Share,
    LockStrength::NoKeyUpdate,
    LockStrength::Update,
];

const TRANSACTION: LockScope = LockScope::Transaction;

fn row(number: u8) -> LockTarget {
    LockTarget::Key(Arc::new([number]))
}

async fn try_lock(
    table: &LockTable,
    owner: u64,
    target: u8,
    strength: LockStrength,
) -> Result<(), LockError> {
    let owner = LockOwner::of_session(0, owner);
    table
        .lock(owner, TRANSACTION, row(target), strength, LockWait::Fail)
        .await
}

#[tokio::test]
async fn session_takes_advisory_locks_several_times() {
    let table = LockTable::default();
    let (owner, number) = (LockOwner::of_session(0, 1), (false, 7));
    let target = LockTarget::Advisory(number);
    for scope in [LockScope::Session, LockScope::Session, TRANSACTION] {
        let locked = table.lock(
            owner,
            scope,
            target.clone(),
            LockStrength::Update,
            LockWait::Wait,
        );
        locked.await.unwrap();
    }
    let exclusive = LockStrength::Update;
    assert!(table.unlock(owner, number, exclusive) && table.unlock(owner, number, exclusive));
    assert!(!table.unlock(owner, number, exclusive));
    let other = LockOwner::of_session(0, 2);
    let refused = table.lock(
        other,
        TRANSACTION,
        target.clone(),
        LockStrength::Update,
        LockWait::Fail,
    );
    assert_eq!(refused.await, Err(LockError::NotAvailable));
    table.end_transaction(owner);
    let taken = table.lock(
        other,
        TRANSACTION,
        target,
        LockStrength::Update,
        LockWait::Fail,
    );
    taken.await.unwrap();
}

/// The table of conflicts in `PostgreSQL`'s documentation, section 13.3.2.
#[tokio::test]
async fn strengths_conflict_as_in_postgresql() {
    let conflicts = [
        [false, false, false, true],
        [false, false, true, true],
        [false, true, true, true],
        [true, true, true, true],
    ];
    for (held, row) in ALL.iter().zip(conflicts) {
        for (requested, conflicts) in ALL.iter().zip(row) {
            let table = LockTable::default();
            try_lock(&table, 1, 0, *held).await.unwrap();
            let second = try_lock(&table, 2, 0, *requested).await;
            assert_eq!(second.is_err(), conflicts, "{held:?}, {requested:?}");
            table.end_transaction(LockOwner::of_session(0, 1));
            table.end_transaction(LockOwner::of_session(0, 2));
            assert!(table.locks().targets.is_empty());
        }
    }
}

#[tokio::test]
async fn transaction_returns_to_earlier_locks() {
    let table = LockTable::default();
    let owner = LockOwner::of_session(0, 1);
    try_lock(&table, 1, 0, LockStrength::Share).await.unwrap();
    let position = table.summarize(owner).0;
    for target in [0, 1, 0] {
        let locked = try_lock(&table, 1, target, LockStrength::Update);
        locked.await.unwrap();
    }
    assert!(try_lock(&table, 2, 0, LockStrength::Share).await.is_err());
    table.release_since(owner, position);
    try_lock(&table, 2, 0, LockStrength::Share).await.unwrap();
    try_lock(&table, 2, 1, LockStrength::Update).await.unwrap();
    assert!(try_lock(&table, 2, 0, LockStrength::Update).await.is_err());
    table.end_transaction(owner);
    table.end_transaction(LockOwner::of_session(0, 2));
    let locks = table.locks();
    assert!(locks.targets.is_empty() && locks.held.is_empty());
}

#[tokio::test]
async fn key_checks_wait_for_changes_only() {
    let table = LockTable::default();
    let mode = |purpose| LockMode::of_row(LockStrength::Update, purpose);
    let lock = |owner, purpose| {
        let owner = LockOwner::of_session(0, owner);
        table.lock(owner, TRANSACTION, row(0), mode(purpose), LockWait::Fail)
    };
    lock(1, LockPurpose::Protect).await.unwrap();
    lock(2, LockPurpose::Await).await.unwrap();
    lock(1, LockPurpose::Change).await.unwrap();
    assert!(lock(2, LockPurpose::Await).await.is_err());
    table.end_transaction(LockOwner::of_session(0, 1));
    assert!(table.locks().targets.is_empty());
}

#[tokio::test]
async fn requests_are_granted_in_order() {
    let table = Arc::new(LockTable::default());
    try_lock(&table, 0, 0, LockStrength::Update).await.unwrap();
    let (sender, mut order) = tokio::sync::mpsc::channel(8);
    for (owner, strength) in [
        (1, LockStrength::Update),
        (2, LockStrength::Share),
        (3, LockStrength::Update),
    ] {
        let (table, sender) = (Arc::clone(&table), sender.clone());
        tokio::spawn(async move {
            let owner_id = LockOwner::of_session(0, owner);
            let locked = table
                .lock(owner_id, TRANSACTION, row(0), strength, LockWait::Wait)
                .await;
            locked.unwrap();
            sender.send(owner).await.unwrap();
            table.end_transaction(owner_id);
        });
        yield_now().await;
    }
    table.end_transaction(LockOwner::of_session(0, 0));
    for expected in 1..=3 {
        assert_eq!(order.recv().await, Some(expected));
    }
}

/// A reference to a row does not wait for a deletion that waits itself; a table has a fair queue.
#[tokio::test]
async fn only_requests_for_rows_overtake_waiting_ones() {
    let table = LockTable::default();
    let tables = LockTarget::Table(ObjectId::FIRST_USER);
    for (target, is_overtaking) in [(row(0), true), (tables, false)] {
        let lock = |owner, strength, wait| {
            let owner = LockOwner::of_session(0, owner);
            table.lock(owner, TRANSACTION, target.clone(), strength, wait)
        };
        let shared = LockStrength::KeyShare;
        lock(1, shared, LockWait::Wait).await.unwrap();
        let waiting = lock(2, LockStrength::Update, LockWait::Wait);
        let mut waiting = std::pin::pin!(waiting);
        let early = timeout(Duration::from_millis(1), &mut waiting).await;
        assert!(early.is_err());
        assert_eq!(table.waiting_count(), 1);
        let third = lock(3, shared, LockWait::Fail).await;
        assert_eq!(third.is_ok(), is_overtaking);
        table.end_transaction(LockOwner::of_session(0, 1));
        table.end_transaction(LockOwner::of_session(0, 3));
        waiting.await.unwrap();
        table.end_transaction(LockOwner::of_session(0, 2));
    }
}

#[tokio::test]
async fn abandoned_request_does_not_block_others() {
    let table = LockTable::default();
    try_lock(&table, 0, 0, LockStrength::Share).await.unwrap();
    let request = table.lock(
        LockOwner::of_session(0, 1),
        TRANSACTION,
        row(0),
        LockStrength::Update,
        LockWait::Wait,
    );
    let given_up = timeout(Duration::from_millis(1), request).await;
    assert!(given_up.is_err());
    try_lock(&table, 2, 0, LockStrength::Share).await.unwrap();
}

/// Sessions lock random rows, and begin again after a deadlock. None waits for ever, and no two
/// hold conflicting locks.
#[tokio::test]
async fn random_transactions_exclude_each_other_and_all_end() {
    let table = Arc::new(LockTable::default());
    let sessions = (0..16_u64).map(|session| {
        let table = Arc::clone(&table);
        tokio::spawn(async move {
            let mut rng = ChaCha8Rng::seed_from_u64(session);
            let mut deadlocks = 0;
            for transaction in 0..200 {
                let owner = LockOwner::of_session(0, transaction * 16 + session);
                for _ in 0..=rng.next_u32() % 5 {
                    let strength = ALL[rng.next_u32() as usize % 4];
                    let target = row((rng.next_u32() % 8) as u8);
                    let locked = table
                        .lock(owner, TRANSACTION, target.clone(), strength, LockWait::Wait)
                        .await;
                    if locked.is_err() {
                        deadlocks += 1;
                        break;
                    }
                    check_holders(&table.locks().targets[&target]);
                    yield_now().await;
                }
                table.end_transaction(owner);
            }
            deadlocks
        })
    });
    let mut deadlocks = 0;
    for session in sessions.collect::<Vec<_>>() {
        deadlocks += session.await.unwrap();
    }
    assert!(deadlocks > 10, "{deadlocks}");
    let locks = table.locks();
    assert!(locks.targets.is_empty() && locks.held.is_empty() && locks.waiting.is_empty());
}

fn check_holders(lock: &Lock) {
    let mode = |holder: &Holder| holder.mode().unwrap();
    for (owner, holder) in lock.holders.iter() {
        let mut others = lock.holders.iter().filter(|(other, _)| *other != owner);
        assert!(
            others.all(|(_, other)| !mode(holder).is_blocked_by(mode(other))),
            "{lock:?}"
        );
    }
}
