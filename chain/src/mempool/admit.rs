//! Admits transactions to the pool, with all checks in order.

use pyralog_primitives::state::AccountState;
use pyralog_primitives::transaction::{NONCE_GAP_MAX, Transaction};
use pyralog_primitives::{Amount, Nonce, TimestampMs};

use super::pool::{Mempool, RemovedEntry};
use super::pool_transaction::{PoolTransaction, Unverified};
use super::queue::{Arrival, Entry, Queue};
use super::rejection::Rejection;
use super::shielded::check_state;
use super::status::{EvictionReason, RemovalReason, RemovedTransaction};
use super::{Accounts, AdmissionResult};
use crate::shielded::InvalidShielded;

/// The sender's account, or the reason why the chain rejects the notes of the transaction.
pub(super) type AdmissionState = Result<AccountState, InvalidShielded>;

/// Divisor of the minimum price increase of a replacement: 10 %. Too low: each
/// replacement is gossiped to all nodes nearly for free. Too high: replacing a stuck
/// transaction is expensive.
const REPLACEMENT_DIVISOR: u128 = 10;

/// Result of an admitted transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Admitted {
    /// Transactions removed by the admission: the replaced one and the evicted ones.
    pub removed: Vec<RemovedTransaction>,
}

/// Slot for a new transaction in the sender's queue.
enum QueueSlot {
    Free,
    /// The nonce is taken; the transaction replaces the pending one.
    Replaces,
    /// The queue is full; the transaction displaces the last one, which is behind a nonce
    /// gap.
    Displaces(Nonce),
}

impl Mempool {
    /// Validates and admits a transaction. Reads the account only if the sender has no
    /// pending transactions. A read error changes nothing.
    pub fn admit<A: Accounts>(
        &mut self,
        now: TimestampMs,
        checked: PoolTransaction,
        accounts: &A,
    ) -> Result<AdmissionResult, A::Error> {
        let state = self.read_state(&checked, accounts)?;
        Ok(self.admit_with_state(now, checked, state))
    }

    /// Reads what the admission of a transaction needs from the chain.
    pub(super) fn read_state<A: Accounts>(
        &self,
        checked: &PoolTransaction,
        accounts: &A,
    ) -> Result<AdmissionState, A::Error> {
        let account = match self.queues.get(&checked.sender()) {
            Some(queue) => queue.account,
            None => accounts.account(&checked.sender())?,
        };
        Ok(check_state(checked.body(), accounts)?.map(|()| account))
    }

    /// Validates and admits a transaction with the result of [`Self::read_state`].
    pub(super) fn admit_with_state(
        &mut self,
        now: TimestampMs,
        checked: PoolTransaction,
        state: AdmissionState,
    ) -> AdmissionResult {
        self.past.evict_expired(now);
        let id = checked.id();
        if self.is_known(&id) {
            return AdmissionResult::Known;
        }
        let account = state.map_err(Rejection::from);
        match account.and_then(|account| self.insert_and_evict(checked, account)) {
            Ok(left) => {
                self.past.erase(&id);
                self.past.record(now, &left);
                AdmissionResult::Admitted(Admitted { removed: left })
            }
            Err(rejection) => {
                self.past.record_rejection(now, id, rejection.clone());
                AdmissionResult::Rejected(rejection)
            }
        }
    }

    fn insert_and_evict(
        &mut self,
        checked: PoolTransaction,
        account: AccountState,
    ) -> Result<Vec<RemovedTransaction>, Rejection> {
        let arrival = self.next_arrival;
        let gone = self.insert(checked, account)?;
        match self.make_room(arrival) {
            Ok(victims) => {
                let mut left: Vec<RemovedTransaction> =
                    gone.into_iter().map(|(_, left)| left).collect();
                left.extend(victims.iter().map(super::eviction::Victim::to_removed));
                Ok(left)
            }
            Err(rejection) => {
                self.restore(gone.into_iter().map(|(taken, _)| taken));
                self.next_arrival = arrival;
                Err(rejection)
            }
        }
    }

    /// Inserts a transaction into its sender's queue, regardless of the pool limits.
    /// Returns the transactions removed from this queue.
    pub(super) fn insert(
        &mut self,
        checked: PoolTransaction,
        account: AccountState,
    ) -> Result<Vec<(RemovedEntry, RemovedTransaction)>, Rejection> {
        let slot = self.check_admission(&checked, account)?;
        let (id, sender, nonce) = (checked.id(), checked.sender(), checked.nonce());
        let mut gone = Vec::new();
        let (nonce_gone, departure) = match slot {
            QueueSlot::Free => (None, RemovalReason::Replaced { by: id }),
            QueueSlot::Replaces => (Some(nonce), RemovalReason::Replaced { by: id }),
            QueueSlot::Displaces(last) => {
                let reason = EvictionReason::SenderLimit;
                (Some(last), RemovalReason::Evicted { reason })
            }
        };
        if let Some(taken) = nonce_gone.and_then(|nonce| self.remove(sender, nonce)) {
            let id = taken.id();
            gone.push((
                taken,
                RemovedTransaction {
                    id,
                    reason: departure,
                },
            ));
        }
        let arrival = self.next_arrival;
        self.next_arrival = Arrival(arrival.0 + 1);
        self.put(Entry::new(checked, arrival), account);
        gone.extend(self.remove_unpayable(sender));
        Ok(gone)
    }

    fn check_admission(
        &self,
        checked: &PoolTransaction,
        account: AccountState,
    ) -> Result<QueueSlot, Rejection> {
        self.rules.check_terms(checked, self.next_height())?;
        self.check_shielded(checked)?;
        let queue = self.queues.get(&checked.sender());
        let account = queue.map_or(account, |queue| queue.account);
        check_nonce(checked.nonce(), account.nonce)?;
        let slot = self.find_slot(queue, checked)?;
        check_balance(queue, checked, &account)?;
        Ok(slot)
    }

    /// Returns the rejection that a shielded transaction would get even with a valid proof. Call it
    /// before [`super::AdmissionQueue::submit`]: one proof can be signed any number of times, and
    /// verifying it costs far more than these checks.
    pub fn precheck<A: Accounts>(
        &self,
        transaction: &Transaction,
        accounts: &A,
    ) -> Result<Option<Rejection>, A::Error> {
        let body = &transaction.body;
        if body.shielded_action().is_none() || self.is_known(&transaction.id()) {
            return Ok(None);
        }
        if let Err(rejection) = self.rules.check_form(body) {
            return Ok(Some(rejection));
        }
        let unverified = Unverified::new(transaction.clone());
        let checked = unverified.pool_transaction();
        let account = self.read_state(checked, accounts)?.map_err(Rejection::from);
        Ok(account
            .and_then(|account| self.check_admission(checked, account))
            .err())
    }

    fn find_slot(
        &self,
        queue: Option<&Queue>,
        checked: &PoolTransaction,
    ) -> Result<QueueSlot, Rejection> {
        let Some(queue) = queue else {
            return Ok(QueueSlot::Free);
        };
        let nonce = checked.nonce();
        if let Some(pending) = queue.get(nonce) {
            check_replacement(&pending.transaction, checked)?;
            return Ok(QueueSlot::Replaces);
        }
        let max = self.limits.sender_count_max;
        if queue.entries().len() < max {
            return Ok(QueueSlot::Free);
        }
        match queue.last_nonce() {
            Some(last) if nonce < last && queue.index_data.gapped_tail.is_some() => {
                Ok(QueueSlot::Displaces(last))
            }
            _ => Err(Rejection::SenderLimit { max }),
        }
    }
}

fn check_nonce(nonce: Nonce, next: Nonce) -> Result<(), Rejection> {
    // The last possible nonce is never used, so there is always a next one.
    if nonce < next || nonce.next().is_none() {
        return Err(Rejection::NonceTooLow { nonce, next });
    }
    let max = Nonce::new(next.get().saturating_add(NONCE_GAP_MAX));
    if nonce > max {
        return Err(Rejection::NonceTooHigh { nonce, next, max });
    }
    Ok(())
}

fn check_balance(
    queue: Option<&Queue>,
    checked: &PoolTransaction,
    account: &AccountState,
) -> Result<(), Rejection> {
    let before = queue.map_or(Some(Amount::ZERO), |queue| {
        queue.spent_before(checked.nonce())
    });
    let needed = before
        .zip(checked.spends())
        .and_then(|(before, spends)| before.checked_add(spends));
    let balance = account.balance;
    match needed {
        Some(needed) if needed <= balance => Ok(()),
        _ => Err(Rejection::BalanceTooLow {
            needed: needed.unwrap_or(Amount::MAX),
            balance,
        }),
    }
}

fn check_replacement(
    pending: &PoolTransaction,
    newcomer: &PoolTransaction,
) -> Result<(), Rejection> {
    let tip_min = min_replacement_amount(pending.body().tip);
    let fee_max_min = min_replacement_amount(pending.body().fee_max);
    if newcomer.body().tip < tip_min || newcomer.body().fee_max < fee_max_min {
        return Err(Rejection::ReplacementUnderpriced {
            tip_min,
            fee_max_min,
        });
    }
    Ok(())
}

/// Returns the amount plus 10 %, rounded up, and at least one unit more.
fn min_replacement_amount(amount: Amount) -> Amount {
    let more = amount.get().div_ceil(REPLACEMENT_DIVISOR).max(1);
    Amount::new(amount.get().saturating_add(more))
}
