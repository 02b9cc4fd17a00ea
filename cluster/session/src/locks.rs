//! Locks of rows and tables, and advisory locks.
//!
//! A transaction holds its locks until it ends, or returns to an earlier savepoint; a session can
//! hold advisory locks for longer. A conflicting request waits in a queue; with `NOWAIT` it fails at
//! once. A request that would complete a cycle of waiting sessions fails with `deadlock detected`.
//!
//! Locks only order transactions, so that they rarely conflict. The partition decides from
//! versions whether a transaction applies, so lost locks cost a retry and never an update.
//!
//! Invariants:
//! - locks that conflict are never held by two transactions at the same time;
//! - no cycle of transactions waits for each other;
//! - requests that wait are granted in their order, if they conflict, unless this order causes a deadlock.
//!
//! A new request for a row waits only if a transaction holds a lock against it, like in `PostgreSQL`:
//! a reference to a row does not wait for another transaction that waits to delete it. Requests for
//! tables and advisory locks also wait for earlier ones in the queue.

mod mode;
mod status;

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_sql::catalog::ObjectId;
use pyralog_sql::{LockStrength, LockWait, TableLockMode};
use tokio::sync::oneshot;

pub(crate) use self::mode::LockMode;

/// Object of a lock.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize)]
pub(crate) enum LockTarget {
    /// Row or index entry, by its key.
    Key(#[borsh(serialize_with = "write_key", deserialize_with = "read_key")] Arc<[u8]>),
    /// Table, view or sequence.
    Table(ObjectId),
    /// Number of an advisory lock, and whether it consists of two numbers.
    Advisory((bool, i64)),
}

fn write_key(key: &Arc<[u8]>, writer: &mut impl io::Write) -> io::Result<()> {
    key.as_ref().serialize(writer)
}

fn read_key(reader: &mut impl io::Read) -> io::Result<Arc<[u8]>> {
    Vec::deserialize_reader(reader).map(Arc::from)
}

/// Number of locks of a session up to which it can take advisory ones. Too low: applications that lock
/// many objects fail. Too high: a session takes much memory.
const ADVISORY_COUNT_MAX: usize = 10_000;

/// Number of locks for which there is always memory. Too low: it is allocated often. Too high: nobody
/// notices.
const TARGET_CAPACITY_MIN: usize = 1_024;

/// Session that holds locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LockOwner {
    member: u16,
    session: u64,
    process_id: i32,
}

impl LockOwner {
    /// Names a session by the number of its member, and its own number there.
    pub(crate) const fn of_session(member: u16, session: u64) -> Self {
        Self {
            member,
            session,
            process_id: 0,
        }
    }

    /// Adds the number by which clients know the session.
    pub(crate) const fn with_process_id(self, process_id: i32) -> Self {
        Self { process_id, ..self }
    }

    pub(crate) const fn member(self) -> u16 {
        self.member
    }
}

/// Error of a lock request. The transaction holds its earlier locks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, BorshSerialize, BorshDeserialize)]
pub(crate) enum LockError {
    /// The transaction would wait for one that waits for it.
    #[error("deadlock detected")]
    Deadlock,
    /// Another transaction holds the lock, and the request must not wait.
    #[error("could not obtain lock")]
    NotAvailable,
    /// The session holds too many locks to take another advisory one.
    #[error("out of memory for locks")]
    TooMany,
    /// The request has waited for as long as the setting `lock_timeout` permits.
    #[error("canceling statement due to lock timeout")]
    Timeout,
    /// The session was interrupted while the request waited.
    #[error("canceling statement")]
    Canceled,
}

/// All locks of a database.
#[derive(Debug, Default)]
pub(crate) struct LockTable(Mutex<Locks>);

#[derive(Debug, Default)]
struct Locks {
    targets: HashMap<LockTarget, Lock>,
    held: BTreeMap<LockOwner, HeldLocks>,
    /// Target that each waiting transaction waits for.
    waiting: BTreeMap<LockOwner, LockTarget>,
}

/// Locks of a session.
#[derive(Debug, Default)]
struct HeldLocks {
    /// Locks of the transaction in the order in which it took them, with the modes before.
    log: Vec<(LockTarget, Option<LockMode>)>,
    /// Session-level advisory locks.
    advisory: BTreeSet<LockTarget>,
}

/// Position in the lock log of a transaction, to which a rollback to a savepoint returns.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub(crate) struct LockPosition(usize);

impl LockPosition {
    /// Converts a position in a log that continues another one at `start`.
    pub(crate) fn to_absolute(self, start: Self) -> Self {
        Self(self.0.saturating_add(start.0))
    }

    /// Reverses [`Self::to_absolute`]. All earlier positions become the start.
    pub(crate) fn to_relative(self, start: Self) -> Self {
        Self(self.0.saturating_sub(start.0))
    }
}

#[derive(Debug, Default)]
struct Lock {
    holders: Holders,
    queue: VecDeque<Waiter>,
}

/// Sessions that hold a lock: mostly one. A transaction may have millions of locks.
#[derive(Debug, Default)]
struct Holders(Vec<(LockOwner, Holder)>);

impl Holders {
    fn iter(&self) -> impl Iterator<Item = (LockOwner, &Holder)> {
        self.0.iter().map(|(owner, holder)| (*owner, holder))
    }

    fn get(&self, owner: LockOwner) -> Option<&Holder> {
        let mut holders = self.iter();
        holders.find_map(|(other, holder)| (other == owner).then_some(holder))
    }

    fn get_mut(&mut self, owner: LockOwner) -> Option<&mut Holder> {
        let mut holders = self.0.iter_mut();
        holders.find_map(|(other, holder)| (*other == owner).then_some(holder))
    }

    /// Returns a session, which is added if it is missing.
    fn get_or_insert(&mut self, owner: LockOwner) -> &mut Holder {
        let known = self.0.iter().position(|(other, _)| *other == owner);
        let position = known.unwrap_or_else(|| {
            self.0.reserve_exact(1);
            self.0.push((owner, Holder::default()));
            self.0.len() - 1
        });
        &mut self.0[position].1
    }

    fn remove(&mut self, owner: LockOwner) {
        self.0.retain(|(other, _)| *other != owner);
    }
}

/// Lock of a session. It is free when neither the transaction nor the session holds it.
#[derive(Debug, Default)]
struct Holder {
    transaction: Option<LockMode>,
    /// Number of times that the session holds the session-level shared lock.
    shared_count: u64,
    /// Number of times that the session holds the session-level exclusive lock.
    exclusive_count: u64,
}

impl Holder {
    /// Returns a mode that stands for all locks of the session; `None` if it has none.
    fn mode(&self) -> Option<LockMode> {
        let exclusive = (self.exclusive_count > 0).then_some(LockStrength::Update);
        let shared = (self.shared_count > 0).then_some(LockStrength::Share);
        let session = exclusive.into_iter().chain(shared).map(LockMode::from);
        session.chain(self.transaction).reduce(LockMode::max)
    }

    fn count_mut(&mut self, mode: LockMode) -> &mut u64 {
        if mode == LockStrength::Update.into() {
            &mut self.exclusive_count
        } else {
            &mut self.shared_count
        }
    }
}

/// Time for which a session takes a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum LockScope {
    /// Until the transaction ends.
    Transaction,
    /// Until the session unlocks it or ends.
    Session,
}

#[derive(Debug)]
struct Waiter {
    owner: LockOwner,
    scope: LockScope,
    mode: LockMode,
    granted: oneshot::Sender<()>,
}

impl Lock {
    /// Returns the transactions that prevent a lock: those that hold a conflicting one, and
    /// those in the first `queued` places of the queue that ask for one.
    fn blockers(
        &self,
        owner: LockOwner,
        mode: LockMode,
        queued: usize,
    ) -> impl Iterator<Item = LockOwner> {
        let holders = self.holders.iter();
        let holders = holders.filter_map(|(owner, holder)| Some((owner, holder.mode()?)));
        let queue = self.queue.iter().take(queued);
        let queue = queue.map(|waiter| (waiter.owner, waiter.mode));
        // A holder can strengthen its lock before waiting requests are granted.
        let has_priority = mode.is_await() || self.holders.get(owner).is_some();
        let queue = queue.filter(move |_| !has_priority);
        let conflicting = holders
            .chain(queue)
            .filter(move |(other, other_mode)| *other != owner && mode.is_blocked_by(*other_mode));
        conflicting.map(|(other, _)| other)
    }
}

impl Locks {
    /// Reports whether a request has to wait.
    fn is_blocked(&self, owner: LockOwner, target: &LockTarget, mode: LockMode) -> bool {
        let queued = match target {
            LockTarget::Key(_) => 0,
            LockTarget::Table(_) | LockTarget::Advisory(_) => usize::MAX,
        };
        let lock = self.targets.get(target);
        lock.is_some_and(|lock| lock.blockers(owner, mode, queued).next().is_some())
    }

    fn grant(&mut self, target: &LockTarget, owner: LockOwner, scope: LockScope, mode: LockMode) {
        if mode.is_await() {
            return;
        }
        let lock = self.targets.entry(target.clone()).or_default();
        let holder = lock.holders.get_or_insert(owner);
        let held = self.held.entry(owner).or_default();
        if scope == LockScope::Session {
            *holder.count_mut(mode) += 1;
            held.advisory.insert(target.clone());
            return;
        }
        let before = holder.transaction;
        let after = before.map_or(mode, |before| before.max(mode));
        if before != Some(after) {
            holder.transaction = Some(after);
            held.log.push((target.clone(), before));
        }
    }

    /// Changes a lock of a session, and releases it if the session no longer holds it.
    fn change(&mut self, owner: LockOwner, target: &LockTarget, change: impl Fn(&mut Holder)) {
        let Some(lock) = self.targets.get_mut(target) else {
            return;
        };
        let Some(holder) = lock.holders.get_mut(owner) else {
            return;
        };
        change(holder);
        if holder.mode().is_none() {
            lock.holders.remove(owner);
        }
        self.grant_waiting(target);
    }

    /// Releases the locks that a transaction has taken after a position.
    fn release_since(&mut self, owner: LockOwner, position: LockPosition) {
        let Some(held) = self.held.get_mut(&owner) else {
            return;
        };
        if held.log.len() <= position.0 {
            return;
        }
        let released = held.log.split_off(position.0);
        if held.log.is_empty() && held.advisory.is_empty() {
            self.held.remove(&owner);
        }
        for (target, before) in released.into_iter().rev() {
            self.change(owner, &target, |holder| holder.transaction = before);
        }
        if self.targets.len() < self.targets.capacity() / 16 {
            self.targets.shrink_to(TARGET_CAPACITY_MIN);
        }
    }

    /// Releases advisory locks that a session holds beyond its transactions, if `change` leaves
    /// none of a target.
    fn unlock(&mut self, owner: LockOwner, target: &LockTarget, change: impl Fn(&mut Holder)) {
        self.change(owner, target, change);
        let lock = self.targets.get(target);
        let holder = lock.and_then(|lock| lock.holders.get(owner));
        let is_held = holder.is_some_and(|holder| holder.shared_count + holder.exclusive_count > 0);
        if !is_held && let Some(held) = self.held.get_mut(&owner) {
            held.advisory.remove(target);
            if held.log.is_empty() && held.advisory.is_empty() {
                self.held.remove(&owner);
            }
        }
    }

    /// Returns the sessions that a session waits for. Only the first `queued_max` requests of the queue count.
    fn blockers(&self, owner: LockOwner, queued_max: usize) -> Vec<LockOwner> {
        let find = || {
            let lock = self.targets.get(self.waiting.get(&owner)?)?;
            let place = lock.queue.iter().position(|waiter| waiter.owner == owner)?;
            Some(
                lock.blockers(owner, lock.queue[place].mode, place.min(queued_max))
                    .collect(),
            )
        };
        find().unwrap_or_default()
    }

    /// Returns the [blockers](Self::blockers) of a session, and all sessions that they wait for, directly or not.
    fn transitive_blockers(&self, owner: LockOwner, queued_max: usize) -> BTreeSet<LockOwner> {
        let (mut seen, mut open) = (BTreeSet::new(), self.blockers(owner, queued_max));
        while let Some(next) = open.pop() {
            if seen.insert(next) {
                open.extend(self.blockers(next, usize::MAX));
            }
        }
        seen
    }

    /// Breaks the cycles that a new request has closed, by moving requests to the front of their queues. Returns
    /// whether none remains.
    fn resolve_deadlock(&mut self, owner: LockOwner) -> bool {
        let is_in_cycle = |locks: &Self, owner, queued_max| {
            locks
                .transitive_blockers(owner, queued_max)
                .contains(&owner)
        };
        let involved = self.transitive_blockers(owner, usize::MAX);
        if !involved.contains(&owner) {
            return true;
        }
        for other in involved {
            // At the front, a request waits only for the holders.
            if let Some(target) = self.waiting.get(&other).cloned()
                && !matches!(target, LockTarget::Key(_))
                && is_in_cycle(self, other, usize::MAX)
                && !is_in_cycle(self, other, 0)
                && let Some(lock) = self.targets.get_mut(&target)
            {
                lock.queue
                    .make_contiguous()
                    .sort_by_key(|waiter| waiter.owner != other);
                self.grant_waiting(&target);
            }
        }
        !is_in_cycle(self, owner, usize::MAX)
    }

    /// Grants a lock to all that wait for it and can have it now, in their order.
    fn grant_waiting(&mut self, target: &LockTarget) {
        let mut place = 0;
        while let Some(lock) = self.targets.get_mut(target) {
            let Some(waiter) = lock.queue.get(place) else {
                break;
            };
            let (owner, scope, mode) = (waiter.owner, waiter.scope, waiter.mode);
            let is_blocked = lock.blockers(owner, mode, place).next().is_some();
            if is_blocked && !waiter.granted.is_closed() {
                place += 1;
                continue;
            }
            let waiter = lock.queue.remove(place).expect("it was found above");
            self.waiting.remove(&owner);
            // Fails if the request was given up: then the next one may have the lock.
            if !is_blocked && waiter.granted.send(()).is_ok() {
                self.grant(target, owner, scope, mode);
            }
        }
        let is_free = |lock: &Lock| lock.holders.0.is_empty() && lock.queue.is_empty();
        if self.targets.get(target).is_some_and(is_free) {
            self.targets.remove(target);
        }
    }
}

impl LockTable {
    fn locks(&self) -> MutexGuard<'_, Locks> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes locks of rows and tables for a transaction, in their order, until one would have to wait.
    /// Returns the number of locks that it has taken.
    pub(crate) fn try_lock_batch(
        &self,
        owner: LockOwner,
        requests: impl Iterator<Item = (LockTarget, LockMode)>,
    ) -> usize {
        let mut locks = self.locks();
        let requests = requests.take_while(|(target, mode)| {
            let is_free = !locks.is_blocked(owner, target, *mode);
            if is_free {
                locks.grant(target, owner, LockScope::Transaction, *mode);
            }
            is_free
        });
        requests.count()
    }

    /// Takes a lock for a transaction, and waits for it if necessary. If the future is dropped,
    /// the transaction does not get the lock, or gets it and releases it with the others.
    pub(crate) async fn lock(
        &self,
        owner: LockOwner,
        scope: LockScope,
        target: LockTarget,
        mode: impl Into<LockMode>,
        wait: LockWait,
    ) -> Result<(), LockError> {
        let mode = mode.into();
        let receiver = {
            let mut locks = self.locks();
            let is_blocked = locks.is_blocked(owner, &target, mode);
            let held = locks.held.get(&owner);
            let held_count = held.map_or(0, |held| held.log.len() + held.advisory.len());
            if matches!(target, LockTarget::Advisory(_)) && held_count >= ADVISORY_COUNT_MAX {
                return Err(LockError::TooMany);
            }
            if !is_blocked {
                locks.grant(&target, owner, scope, mode);
                return Ok(());
            }
            if wait != LockWait::Wait {
                return Err(LockError::NotAvailable);
            }
            let (granted, receiver) = oneshot::channel();
            let waiter = Waiter {
                owner,
                scope,
                mode,
                granted,
            };
            let lock = locks.targets.entry(target.clone()).or_default();
            lock.queue.push_back(waiter);
            locks.waiting.insert(owner, target.clone());
            if !locks.resolve_deadlock(owner) {
                // The table removes requests whose channel is closed.
                drop(receiver);
                locks.grant_waiting(&target);
                return Err(LockError::Deadlock);
            }
            receiver
        };
        let mut request = QueuedRequest {
            table: self,
            target: &target,
            granted: Some(receiver),
        };
        let granted = request.granted.as_mut().expect("it was set above");
        granted.await.expect("a waiter stays until it is granted");
        request.granted = None;
        Ok(())
    }

    /// Returns the number of sessions that wait.
    pub(crate) fn waiting_count(&self) -> usize {
        self.locks().waiting.len()
    }

    /// Returns the point at which a transaction is, for [`Self::release_since`], and whether its session holds
    /// session-level locks.
    pub(crate) fn summarize(&self, owner: LockOwner) -> (LockPosition, bool) {
        let locks = self.locks();
        let held = locks.held.get(&owner);
        held.map_or_else(Default::default, |held| {
            (LockPosition(held.log.len()), !held.advisory.is_empty())
        })
    }

    /// Reports whether a request would have to wait.
    pub(crate) fn is_blocked(&self, owner: LockOwner, target: &LockTarget, mode: LockMode) -> bool {
        self.locks().is_blocked(owner, target, mode)
    }

    /// Reports whether any transaction holds locks other than those of a plain query, or waits for one.
    pub(crate) fn has_transactions(&self) -> bool {
        let locks = self.locks();
        let has_strong_holder = |(target, lock): (&LockTarget, &Lock)| {
            let mut modes = lock
                .holders
                .iter()
                .filter_map(|(_, holder)| holder.transaction);
            modes.any(|mode| {
                !matches!(target, LockTarget::Table(_)) || mode != TableLockMode::AccessShare.into()
            })
        };
        !locks.waiting.is_empty() || locks.targets.iter().any(has_strong_holder)
    }

    /// Releases all locks of the sessions on a member.
    pub(crate) fn release_member(&self, member: u16) {
        let sessions = LockOwner::of_session(member, 0)..=LockOwner::of_session(member, u64::MAX);
        let owners: Vec<_> = (self.locks().held.range(sessions).map(|(owner, _)| *owner)).collect();
        for owner in owners {
            self.end_transaction(owner);
            self.unlock_all(owner);
        }
    }

    /// Releases the locks that a transaction has taken after a position.
    pub(crate) fn release_since(&self, owner: LockOwner, position: LockPosition) {
        self.locks().release_since(owner, position);
    }

    /// Releases the locks of the transaction of a session.
    pub(crate) fn end_transaction(&self, owner: LockOwner) {
        self.release_since(owner, LockPosition::default());
    }

    /// Releases the locks that a session holds beyond its transactions.
    pub(crate) fn unlock_all(&self, owner: LockOwner) {
        let mut locks = self.locks();
        let held = locks.held.get(&owner);
        for target in held.map_or_else(BTreeSet::new, |held| held.advisory.clone()) {
            locks.unlock(owner, &target, |holder| {
                (holder.shared_count, holder.exclusive_count) = (0, 0);
            });
        }
    }

    /// Releases an advisory lock that a session has taken once. Returns whether it had.
    pub(crate) fn unlock(
        &self,
        owner: LockOwner,
        number: (bool, i64),
        strength: LockStrength,
    ) -> bool {
        let mut locks = self.locks();
        let target = LockTarget::Advisory(number);
        let lock = locks.targets.get_mut(&target);
        let holder = lock.and_then(|lock| lock.holders.get_mut(owner));
        let has_lock = holder.is_some_and(|holder| *holder.count_mut(strength.into()) > 0);
        if has_lock {
            locks.unlock(owner, &target, |holder| {
                *holder.count_mut(strength.into()) -= 1;
            });
        }
        has_lock
    }
}

/// Request in the queue of a lock. It leaves the queue if its future is dropped.
struct QueuedRequest<'a> {
    table: &'a LockTable,
    target: &'a LockTarget,
    /// `None` once the lock is granted.
    granted: Option<oneshot::Receiver<()>>,
}

impl Drop for QueuedRequest<'_> {
    fn drop(&mut self) {
        if let Some(mut granted) = self.granted.take() {
            // The table removes requests whose channel is closed. If the lock was granted just
            // now, the transaction releases it with the others.
            granted.close();
            self.table.locks().grant_waiting(self.target);
        }
    }
}

#[cfg(test)]
#[allow(clippy::cast_possible_truncation, reason = "what tests count is small")]
mod tests;
