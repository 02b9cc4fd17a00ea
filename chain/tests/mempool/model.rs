//! Slow reference model of the mempool: a list that is scanned for every query.

use std::collections::BTreeMap;

use pyralog_chain::mempool::{
    EvictionReason, Limits, NewTip, PoolTransaction, Priority, RETENTION_PERIOD, Rejection,
    RemovalReason, RemovedTransaction, Standing, Status,
};
use pyralog_genesis::Parameters;
use pyralog_primitives::state::AccountState;
use pyralog_primitives::{Address, Amount, Height, Nonce, TimestampMs, TransactionId};

#[derive(Clone, Debug)]
pub(crate) struct Pending {
    pub(crate) transaction: PoolTransaction,
    pub(crate) arrival: u64,
}

#[derive(Clone, Debug)]
pub(crate) struct Model {
    pub(crate) pending: Vec<Pending>,
    accounts: BTreeMap<Address, AccountState>,
    pub(crate) height: Height,
    pub(crate) base_fee: Amount,
    limits: Limits,
    parameters: Parameters,
    past: BTreeMap<TransactionId, (TimestampMs, Status)>,
    arrivals: u64,
}

/// Result of a submission to the model.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ModelResult {
    Admitted(Vec<RemovedTransaction>),
    Known,
    Rejected(Rejection),
}

/// Eviction order of queue tails: the lowest first.
type EvictionOrder = (Standing, u128, std::cmp::Reverse<u64>);

impl Model {
    pub(crate) fn new(limits: Limits, height: Height, base_fee: Amount) -> Self {
        Self {
            pending: Vec::new(),
            accounts: BTreeMap::new(),
            height,
            base_fee,
            limits,
            parameters: Parameters::default(),
            past: BTreeMap::new(),
            arrivals: 0,
        }
    }

    pub(crate) fn queue(&self, sender: Address) -> Vec<&Pending> {
        let own = |one: &&Pending| one.transaction.sender() == sender;
        let mut queue: Vec<&Pending> = self.pending.iter().filter(own).collect();
        queue.sort_by_key(|one| one.transaction.nonce());
        queue
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.pending
            .iter()
            .map(|one| one.transaction.weight().get())
            .sum()
    }

    pub(crate) fn gapped_bytes(&self) -> u64 {
        let gapped = self
            .standings()
            .into_iter()
            .filter(|(_, at)| *at == Standing::Gapped);
        gapped.map(|(one, _)| one.transaction.weight().get()).sum()
    }

    /// Returns all pending transactions with their status, by sender and nonce.
    pub(crate) fn standings(&self) -> Vec<(&Pending, Standing)> {
        let mut all: Vec<&Pending> = self.pending.iter().collect();
        all.sort_by_key(|one| (one.transaction.sender(), one.transaction.nonce()));
        let mut standings: Vec<(&Pending, Standing)> = Vec::new();
        for one in all {
            let sender = one.transaction.sender();
            let before = standings
                .last()
                .filter(|(other, _)| other.transaction.sender() == sender);
            let (expected, least) = match before {
                None => (self.accounts[&sender].nonce, Standing::Ready),
                Some((other, at)) => (other.transaction.nonce().next().unwrap(), *at),
            };
            let own = if one.transaction.nonce() != expected {
                Standing::Gapped
            } else if covers_base_fee(&one.transaction, self.base_fee) {
                Standing::Ready
            } else {
                Standing::Underpriced
            };
            standings.push((one, own.min(least)));
        }
        standings
    }

    pub(crate) fn standing(&self, one: &Pending) -> Standing {
        let all = self.standings();
        let own = all.iter().find(|(other, _)| other.arrival == one.arrival);
        own.unwrap().1
    }

    pub(crate) fn next_nonce(&self, sender: Address, account: AccountState) -> Nonce {
        let mut next = self.account(sender, account).nonce;
        while self.find(sender, next).is_some() {
            next = next.next().unwrap();
        }
        next
    }

    fn find(&self, sender: Address, nonce: Nonce) -> Option<&Pending> {
        let same =
            |one: &&Pending| one.transaction.sender() == sender && one.transaction.nonce() == nonce;
        self.pending.iter().find(same)
    }

    fn account(&self, sender: Address, account: AccountState) -> AccountState {
        if self.queue(sender).is_empty() {
            account
        } else {
            self.accounts[&sender]
        }
    }

    pub(crate) fn status(&self, id: TransactionId) -> Status {
        if let Some(one) = self.pending.iter().find(|one| one.transaction.id() == id) {
            let standing = self.standing(one);
            return Status::Pending { standing };
        }
        let past = self.past.get(&id);
        past.map_or(Status::Unknown, |(_, status)| status.clone())
    }

    fn evict_expired(&mut self, now: TimestampMs) {
        self.past
            .retain(|_, (time, _)| now.get() - time.get() < RETENTION_PERIOD.get());
    }

    fn record_removed(&mut self, now: TimestampMs, left: &[RemovedTransaction]) {
        for RemovedTransaction {
            id,
            reason: departure,
        } in left
        {
            let status = match departure.clone() {
                RemovalReason::Evicted { reason } => Status::Evicted { reason },
                RemovalReason::Replaced { by } => Status::Replaced { by },
                RemovalReason::Expired { valid_until } => Status::Expired { valid_until },
                RemovalReason::Included { height } => Status::Included { height },
            };
            self.past.insert(*id, (now, status));
        }
    }

    pub(crate) fn admit(
        &mut self,
        now: TimestampMs,
        transaction: &PoolTransaction,
        account: AccountState,
    ) -> ModelResult {
        self.evict_expired(now);
        self.submit(now, transaction, account, true)
    }

    fn submit(
        &mut self,
        now: TimestampMs,
        checked: &PoolTransaction,
        account: AccountState,
        make_room: bool,
    ) -> ModelResult {
        let id = checked.id();
        let pending = self.pending.iter().any(|one| one.transaction.id() == id);
        if pending || matches!(self.status(id), Status::Included { .. }) {
            return ModelResult::Known;
        }
        let before = (self.pending.clone(), self.accounts.clone(), self.arrivals);
        match self.try_submit(checked, account, make_room) {
            Ok(left) => {
                self.past.remove(&id);
                self.record_removed(now, &left);
                ModelResult::Admitted(left)
            }
            Err(rejection) => {
                (self.pending, self.accounts, self.arrivals) = before;
                let reason = rejection.clone();
                self.past.insert(id, (now, Status::Rejected { reason }));
                ModelResult::Rejected(rejection)
            }
        }
    }

    fn try_submit(
        &mut self,
        checked: &PoolTransaction,
        account: AccountState,
        make_room: bool,
    ) -> Result<Vec<RemovedTransaction>, Rejection> {
        let account = self.account(checked.sender(), account);
        self.check_terms(checked)?;
        check_nonce(checked, account.nonce)?;
        let mut left = Vec::new();
        let gone = self.find_displaced(checked)?;
        let sum = |queue: Vec<&Pending>| {
            let before = queue
                .into_iter()
                .filter(|one| one.transaction.nonce() < checked.nonce());
            let spends = before.map(|one| one.transaction.spends());
            let mut sum = 0u128;
            for spends in spends.chain([checked.spends()]) {
                sum = sum.checked_add(spends?.get())?;
            }
            Some(sum)
        };
        let needed = sum(self.queue(checked.sender()));
        if needed.is_none_or(|needed| needed > account.balance.get()) {
            return Err(Rejection::BalanceTooLow {
                needed: needed.map_or(Amount::MAX, Amount::new),
                balance: account.balance,
            });
        }
        if let Some((arrival, departure)) = gone {
            left.push(self.remove(arrival, departure));
        }
        let arrival = self.arrivals;
        self.arrivals += 1;
        self.pending.push(Pending {
            transaction: checked.clone(),
            arrival,
        });
        self.accounts.insert(checked.sender(), account);
        left.extend(self.drop_unpayable(checked.sender()));
        if make_room {
            left.extend(self.make_room(Some((arrival, checked)))?);
        }
        Ok(left)
    }

    fn check_terms(&self, checked: &PoolTransaction) -> Result<(), Rejection> {
        let body = checked.body();
        let (valid_until, next) = (body.valid_until, Height::new(self.height.get() + 1));
        if valid_until < next {
            let height = next;
            return Err(Rejection::Expired {
                valid_until,
                height,
            });
        }
        let lifetime = self.parameters.transaction_lifetime_blocks_max.get();
        let max = Height::new(next.get() + lifetime);
        if valid_until > max {
            return Err(Rejection::ValidTooLong { valid_until, max });
        }
        Ok(())
    }

    /// Returns the transaction that must leave the sender's queue for the new one.
    fn find_displaced(
        &self,
        checked: &PoolTransaction,
    ) -> Result<Option<(u64, RemovalReason)>, Rejection> {
        if let Some(old) = self.find(checked.sender(), checked.nonce()) {
            let raised = |old: Amount| {
                let tenth = old.get() / 10 + u128::from(!old.get().is_multiple_of(10));
                Amount::new(old.get() + tenth.max(1))
            };
            let tip_min = raised(old.transaction.body().tip);
            let fee_max_min = raised(old.transaction.body().fee_max);
            let body = checked.body();
            if body.tip < tip_min || body.fee_max < fee_max_min {
                return Err(Rejection::ReplacementUnderpriced {
                    tip_min,
                    fee_max_min,
                });
            }
            let by = checked.id();
            return Ok(Some((old.arrival, RemovalReason::Replaced { by })));
        }
        let queue = self.queue(checked.sender());
        let max = self.limits.sender_count_max;
        if queue.len() < max {
            return Ok(None);
        }
        let last = queue[queue.len() - 1];
        if self.standing(last) == Standing::Gapped && checked.nonce() < last.transaction.nonce() {
            let reason = EvictionReason::SenderLimit;
            return Ok(Some((last.arrival, RemovalReason::Evicted { reason })));
        }
        Err(Rejection::SenderLimit { max })
    }

    fn remove(&mut self, arrival: u64, departure: RemovalReason) -> RemovedTransaction {
        let index = self.pending.iter().position(|one| one.arrival == arrival);
        let id = self.pending.remove(index.unwrap()).transaction.id();
        RemovedTransaction {
            id,
            reason: departure,
        }
    }

    fn drop_unpayable(&mut self, sender: Address) -> Vec<RemovedTransaction> {
        let balance = self
            .accounts
            .get(&sender)
            .copied()
            .unwrap_or_default()
            .balance;
        let mut sum = Some(0u128);
        let mut too_much = Vec::new();
        for one in self.queue(sender) {
            sum = sum.and_then(|sum| sum.checked_add(one.transaction.spends()?.get()));
            if sum.is_none_or(|sum| sum > balance.get()) {
                too_much.push(one.arrival);
            }
        }
        let reason = EvictionReason::BalanceTooLow { balance };
        let drop = |arrival| self.remove(arrival, RemovalReason::Evicted { reason });
        too_much.into_iter().rev().map(drop).collect()
    }

    /// Returns the bytes of the transactions without a gap that are not the first of their sender.
    fn follower_bytes(&self) -> u64 {
        let all = self.standings();
        all.windows(2)
            .filter(|pair| {
                pair[0].0.transaction.sender() == pair[1].0.transaction.sender()
                    && pair[1].1 != Standing::Gapped
            })
            .map(|pair| pair[1].0.transaction.weight().get())
            .sum()
    }

    /// Returns the queue tail to evict next, with its eviction order.
    fn cheapest(&self, spares_heads: bool) -> (EvictionOrder, Priority, u64) {
        let all = self.standings();
        let ends = all.chunk_by(|(one, _), (other, _)| {
            one.transaction.sender() == other.transaction.sender()
        });
        ends.map(|queue| (tail_eviction_order(queue), queue.len() == 1))
            .min_by_key(|(worth, is_head)| {
                (
                    spares_heads && *is_head && worth.0.0 == Standing::Ready,
                    worth.0,
                )
            })
            .unwrap()
            .0
    }

    fn make_room(
        &mut self,
        newcomer: Option<(u64, &PoolTransaction)>,
    ) -> Result<Vec<RemovedTransaction>, Rejection> {
        let (mut left, mut owed, mut refused, mut price) = (Vec::new(), 0, None, Amount::ZERO);
        let mut owed_follower = 0;
        loop {
            let reason = if self.bytes() + owed > self.limits.bytes_max.get() {
                EvictionReason::PoolFull
            } else if self.gapped_bytes() > self.limits.gapped_bytes_max.get() {
                EvictionReason::GapsFull
            } else {
                break;
            };
            let followers = self.follower_bytes();
            let ((standing, _, _), priority, arrival) =
                self.cheapest(followers + owed_follower > self.limits.bytes_max.get() / 2);
            let gone = self.remove(arrival, RemovalReason::Evicted { reason });
            if let Some((_, checked)) = newcomer.filter(|(own, _)| *own == arrival) {
                owed = checked.weight().get();
                owed_follower = followers - self.follower_bytes();
                refused = Some(standing);
            } else if let (Some(_), Some((_, checked))) = (refused, newcomer) {
                price = match standing {
                    Standing::Ready => min_tip_above(priority, checked),
                    Standing::Underpriced | Standing::Gapped => Amount::ZERO,
                };
            }
            left.push(gone);
        }
        match refused {
            None => Ok(left),
            Some(standing) => Err(Rejection::PoolFull {
                standing,
                tip_min: price,
            }),
        }
    }

    pub(crate) fn on_block(
        &mut self,
        now: TimestampMs,
        tip: &NewTip<'_>,
        accounts: &BTreeMap<Address, AccountState>,
    ) -> Vec<RemovedTransaction> {
        self.evict_expired(now);
        let mut left = self.apply_tip(tip, accounts);
        left.extend(self.make_room(None).unwrap());
        self.record_removed(now, &left);
        left
    }

    pub(crate) fn on_reorg(
        &mut self,
        now: TimestampMs,
        tip: &NewTip<'_>,
        given_back: &[PoolTransaction],
        accounts: &BTreeMap<Address, AccountState>,
    ) -> (Vec<RemovedTransaction>, Vec<ModelResult>) {
        self.evict_expired(now);
        for checked in given_back {
            self.past.remove(&checked.id());
        }
        let mut left = self.apply_tip(tip, accounts);
        self.record_removed(now, &left);
        let mut answers = Vec::new();
        for checked in given_back {
            let account = accounts.get(&checked.sender()).copied().unwrap_or_default();
            answers.push(self.submit(now, checked, account, false));
        }
        let victims = self.make_room(None).unwrap();
        self.record_removed(now, &victims);
        left.extend(victims);
        (left, answers)
    }

    fn apply_tip(
        &mut self,
        tip: &NewTip<'_>,
        accounts: &BTreeMap<Address, AccountState>,
    ) -> Vec<RemovedTransaction> {
        (self.height, self.base_fee) = (tip.height, tip.base_fee);
        let mut left = Vec::new();
        for one in tip.included {
            let (id, height) = (one.id, one.height);
            left.push(RemovedTransaction {
                id,
                reason: RemovalReason::Included { height },
            });
            if let Some(old) = self.find(one.sender, one.nonce) {
                let (arrival, old) = (old.arrival, old.transaction.id());
                let lost = self.remove(arrival, RemovalReason::Replaced { by: id });
                left.extend((old != id).then_some(lost));
            }
        }
        let senders: Vec<Address> = self.accounts.keys().copied().collect();
        for sender in senders {
            let account = accounts.get(&sender).copied().unwrap_or_default();
            self.accounts.insert(sender, account);
            let next = account.nonce;
            let used = |one: &&Pending| one.transaction.nonce() < next;
            let used: Vec<u64> = self
                .queue(sender)
                .into_iter()
                .filter(used)
                .map(|one| one.arrival)
                .collect();
            for arrival in used {
                let reason = EvictionReason::NonceTooLow { next };
                left.push(self.remove(arrival, RemovalReason::Evicted { reason }));
            }
            left.extend(self.drop_unpayable(sender));
        }
        let mut expired: Vec<(Height, u64)> = self
            .pending
            .iter()
            .map(|one| (one.transaction.body().valid_until, one.arrival))
            .filter(|(valid_until, _)| *valid_until <= tip.height)
            .collect();
        expired.sort_unstable();
        for (valid_until, arrival) in expired {
            left.push(self.remove(arrival, RemovalReason::Expired { valid_until }));
        }
        left
    }

    pub(crate) fn candidates(&self) -> Vec<TransactionId> {
        let offered = self
            .standings()
            .into_iter()
            .filter(|(_, at)| *at == Standing::Ready);
        // By sender and nonce.
        let mut open: Vec<&Pending> = offered.map(|(one, _)| one).collect();
        let mut chosen = Vec::new();
        while !open.is_empty() {
            let firsts =
                open.chunk_by(|one, other| one.transaction.sender() == other.transaction.sender());
            let best = firsts
                .map(|queue| queue[0])
                .max_by_key(|one| (one.transaction.priority(), std::cmp::Reverse(one.arrival)));
            let best = best.unwrap();
            chosen.push(best.transaction.id());
            open.retain(|one| one.arrival != best.arrival);
        }
        chosen
    }
}

fn check_nonce(checked: &PoolTransaction, next: Nonce) -> Result<(), Rejection> {
    let nonce = checked.nonce();
    if nonce < next {
        return Err(Rejection::NonceTooLow { nonce, next });
    }
    if nonce.get() - next.get() > 64 {
        let max = Nonce::new(next.get() + 64);
        return Err(Rejection::NonceTooHigh { nonce, next, max });
    }
    Ok(())
}

/// Returns the eviction order of a queue tail: the minimum over all transactions that it
/// waits for.
fn tail_eviction_order(queue: &[(&Pending, Standing)]) -> (EvictionOrder, Priority, u64) {
    let (last, standing) = queue[queue.len() - 1];
    let behind_gap = standing == Standing::Gapped;
    let peers = queue
        .iter()
        .filter(|(_, at)| (*at == Standing::Gapped) == behind_gap);
    let peers = peers.map(|(one, _)| &one.transaction);
    let priority = peers.clone().map(PoolTransaction::priority).min().unwrap();
    let limit = peers.map(PoolTransaction::base_fee_limit).min().unwrap();
    let value = if standing == Standing::Underpriced {
        limit.get()
    } else {
        priority.get()
    };
    let youngest = std::cmp::Reverse(last.arrival);
    ((standing, value, youngest), priority, last.arrival)
}

fn covers_base_fee(checked: &PoolTransaction, base_fee: Amount) -> bool {
    let units = checked.bytes().get() + checked.body().compute_max.get();
    let burned = base_fee.get().checked_mul(units.into());
    let worst = burned.and_then(|burned| burned.checked_add(checked.body().tip.get()));
    worst.is_some_and(|worst| worst <= checked.body().fee_max.get())
}

/// Finds the tip by bisection, using only the definition of a priority.
fn min_tip_above(priority: Priority, checked: &PoolTransaction) -> Amount {
    let units = u128::from(checked.bytes().get() + checked.body().compute_max.get());
    let is_above = |tip: u128| (tip << 32) / units > priority.get();
    let (mut low, mut high) = (0u128, 1 << 90);
    while low < high {
        let middle = u128::midpoint(low, high);
        if is_above(middle) {
            high = middle;
        } else {
            low = middle + 1;
        }
    }
    Amount::new(low)
}
