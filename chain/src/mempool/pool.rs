//! The pool of pending transactions.
//!
//! All other modules change it only through [`Mempool::put`], [`Mempool::remove_from`] and
//! [`Mempool::set_account`], which keep queues, indexes and totals consistent.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::state::AccountState;
use pyralog_primitives::transaction::{NONCE_GAP_MAX, TRANSACTION_BYTES_MAX};
use pyralog_primitives::{
    Address, Amount, ByteCount, Height, Nonce, ShortId, SignedTransactionId, TimestampMs,
    TransactionId,
};

use super::Accounts;
use super::index::Indexes;
use super::key::{IdKey, Lookup};
use super::pool_transaction::{ACTION_OVERHEAD_BYTES, ENTRY_OVERHEAD_BYTES, PoolTransaction};
use super::queue::{Arrival, Entry, Queue};
use super::queues::{QueueId, Queues};
use super::rules::AdmissionRules;
use super::shielded::ShieldedIndex;
use super::status::{EvictionReason, Past, RemovalReason, RemovedTransaction, Standing, Status};
use crate::config::ChainConfig;
use crate::statements::StatementRegistry;

/// Capacity limits of the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum total memory, as counted by [`PoolTransaction::weight`]. Too low: a short
    /// burst of transactions is lost. Too high: the node needs the memory.
    pub bytes_max: ByteCount,
    /// Maximum memory for transactions behind nonce gaps, as part of the total. Too low:
    /// parallel submissions delay each other. Too high: transactions that cannot execute
    /// take the capacity.
    pub gapped_bytes_max: ByteCount,
    /// Maximum number of pending transactions per sender. Too low: a sender's burst takes
    /// many blocks. Values above the nonce window have no effect.
    pub sender_count_max: usize,
}

impl Default for Limits {
    fn default() -> Self {
        const MIB: u64 = 1024 * 1024;
        Self {
            bytes_max: ByteCount::new(256 * MIB),
            gapped_bytes_max: ByteCount::new(32 * MIB),
            sender_count_max: SENDER_COUNT_MAX,
        }
    }
}

/// Size of the nonce window: the account's next nonce, and the allowed gap after it.
const SENDER_COUNT_MAX: usize = 65;
const _: () = assert!(SENDER_COUNT_MAX as u64 == NONCE_GAP_MAX + 1);

/// Counted memory of the largest transaction.
const WEIGHT_MAX: u64 = TRANSACTION_BYTES_MAX as u64
    + ENTRY_OVERHEAD_BYTES.get()
    + ACTION_OVERHEAD_BYTES.get() * pyralog_primitives::action::ACTION_COUNT_MAX as u64;

/// Invalid pool limits. The operator must change the settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum LimitsError {
    /// The largest transaction does not fit.
    #[error(
        "the mempool size of {bytes_max} bytes is too small for the largest transaction; set at \
         least {}",
        WEIGHT_MAX
    )]
    TooSmall {
        /// The configured limit.
        bytes_max: ByteCount,
    },
    /// The limit per sender is zero.
    #[error("the limit of pending transactions per sender is 0; set at least 1")]
    NoSender,
}

impl Limits {
    fn check(&self) -> Result<(), LimitsError> {
        let bytes_max = self.bytes_max;
        if bytes_max.get() < WEIGHT_MAX {
            return Err(LimitsError::TooSmall { bytes_max });
        }
        if self.sender_count_max == 0 {
            return Err(LimitsError::NoSender);
        }
        Ok(())
    }
}

/// Pool of verified pending transactions. See the [module](super).
#[derive(Clone, Debug)]
pub struct Mempool {
    pub(super) rules: AdmissionRules,
    /// Maximum number of transactions of one sender in a block, if there is one.
    pub(super) rate_limit: Option<u64>,
    pub(super) limits: Limits,
    /// Height of the last block.
    pub(super) height: Height,
    pub(super) queues: Queues,
    ids: Lookup<IdKey, (QueueId, Nonce)>,
    /// Transactions by short id. On a collision the last insert wins, and removing either transaction
    /// removes the entry. The node then fetches the transaction of a block from a peer.
    short_ids: Lookup<ShortId, PoolTransaction>,
    /// Positions by the last height at which the transaction is valid.
    expiry: BTreeMap<(Height, Arrival), (QueueId, Nonce)>,
    pub(super) shielded: ShieldedIndex,
    pub(super) shielded_deposit: Amount,
    pub(super) statements: Arc<StatementRegistry>,
    pub(super) indexes: Indexes,
    weight: u64,
    pub(super) past: Past,
    pub(super) next_arrival: Arrival,
}

/// Transaction removed from the pool, with the data to restore it.
#[derive(Clone, Debug)]
pub(super) struct RemovedEntry {
    pub(super) entry: Entry,
    pub(super) account: AccountState,
}

impl RemovedEntry {
    pub(super) fn id(&self) -> TransactionId {
        self.entry.transaction.id()
    }
}

impl Mempool {
    /// Creates an empty pool after the block at this height. `base_fee` is that of the
    /// next block.
    pub fn new(
        rules: AdmissionRules,
        limits: Limits,
        height: Height,
        base_fee: Amount,
    ) -> Result<Self, LimitsError> {
        limits.check()?;
        Ok(Self {
            rules,
            rate_limit: None,
            limits,
            height,
            queues: Queues::default(),
            ids: Lookup::new(),
            short_ids: Lookup::new(),
            expiry: BTreeMap::new(),
            shielded: ShieldedIndex::default(),
            shielded_deposit: Amount::ZERO,
            statements: Arc::default(),
            indexes: Indexes::new(base_fee),
            weight: 0,
            past: Past::new(),
            next_arrival: Arrival(0),
        })
    }

    /// Applies changed parameters to later transactions. Pending ones that no longer fit a block
    /// stay until they expire.
    pub fn set_config(&mut self, config: &ChainConfig) {
        self.rules.parameters = config.parameters;
        self.rate_limit = config.free_transactions_per_block();
        self.shielded_deposit = config.shielded_deposit();
    }

    /// Returns the number of pending transactions.
    pub fn len(&self) -> usize {
        self.ids.len()
    }

    /// Returns `true` if no transactions are pending.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the counted memory of all pending transactions; at most
    /// [`Limits::bytes_max`].
    pub fn bytes(&self) -> ByteCount {
        ByteCount::new(self.weight)
    }

    /// Returns the counted memory of transactions behind nonce gaps; at most
    /// [`Limits::gapped_bytes_max`].
    pub fn gapped_bytes(&self) -> ByteCount {
        self.indexes.gapped_weight()
    }

    /// Returns the base fee of the next block.
    pub fn base_fee(&self) -> Amount {
        self.indexes.base_fee()
    }

    /// Returns the height of the next block. It saturates at the maximum height, which no
    /// block reaches.
    pub fn next_height(&self) -> Height {
        self.height.next().unwrap_or(self.height)
    }

    /// Returns the pending transaction with this id.
    pub fn get(&self, id: &TransactionId) -> Option<&PoolTransaction> {
        let (queue, position) = self.locate(id)?;
        Some(&queue.entries()[position].transaction)
    }

    /// Returns the queue of a pending transaction, and its position in it.
    fn locate(&self, id: &TransactionId) -> Option<(&Queue, usize)> {
        let &(queue, nonce) = self.ids.get(&(*id).into())?;
        let queue = &self.queues[queue];
        Some((queue, queue.position(nonce).ok()?))
    }

    /// Returns the pending transaction with this id and signature. It may miss one whose short id
    /// has collided.
    pub fn get_signed(&self, id: &SignedTransactionId) -> Option<&PoolTransaction> {
        self.get_by_short_id((*id).into())
            .filter(|found| found.signed_id() == *id)
    }

    /// Returns a pending transaction with this short id.
    pub fn get_by_short_id(&self, id: ShortId) -> Option<&PoolTransaction> {
        self.short_ids.get(&id)
    }

    /// Returns a transaction and its sender's following ones, as far as blocks could
    /// include them in sequence. Returns none if an earlier one is missing, or does not cover the base fee.
    pub fn ready_from(&self, id: &TransactionId) -> impl Iterator<Item = &PoolTransaction> {
        let ready = || {
            let (queue, first) = self.locate(id)?;
            let ready = &queue.entries()[..queue.index_data.ready];
            let is_priced = |entry: &&Entry| entry.transaction.base_fee_limit() >= self.base_fee();
            ready.get(first..ready.iter().take_while(is_priced).count())
        };
        let ready = ready().unwrap_or_default();
        ready.iter().map(|entry| &entry.transaction)
    }

    /// Returns the status of a transaction.
    pub fn status(&self, id: &TransactionId) -> Status {
        match self.standing(id) {
            Some(standing) => Status::Pending { standing },
            None => self.past.status(id),
        }
    }

    fn standing(&self, id: &TransactionId) -> Option<Standing> {
        let (queue, position) = self.locate(id)?;
        Some(queue.standing(position, self.base_fee()))
    }

    /// Reports whether the transaction is pending or in a block, so that submitting it
    /// again has no effect.
    pub fn is_known(&self, id: &TransactionId) -> bool {
        self.ids.contains(&(*id).into()) || self.past.is_included(id)
    }

    /// Evicts a pending transaction. Later ones of its sender then wait for its nonce.
    pub fn evict(
        &mut self,
        now: TimestampMs,
        id: &TransactionId,
        reason: EvictionReason,
    ) -> Option<RemovedTransaction> {
        let (sender, nonce) = self.get(id).map(|one| (one.sender(), one.nonce()))?;
        let removed = RemovedTransaction {
            id: self.remove(sender, nonce)?.id(),
            reason: RemovalReason::Evicted { reason },
        };
        self.past.record(now, std::slice::from_ref(&removed));
        Some(removed)
    }

    /// Returns the nonce for the sender's next transaction: the first that is neither on
    /// the chain nor pending.
    pub fn next_nonce<A: Accounts>(
        &self,
        sender: &Address,
        accounts: &A,
    ) -> Result<Nonce, A::Error> {
        match self.queues.get(sender) {
            Some(queue) => Ok(queue.next_nonce()),
            None => Ok(accounts.account(sender)?.nonce),
        }
    }

    /// Iterates over all pending transactions, by sender, then by nonce.
    pub fn pending(&self) -> impl Iterator<Item = &PoolTransaction> {
        let entries = self.queues.iter().flat_map(Queue::entries);
        entries.map(|entry| &entry.transaction)
    }

    /// Adds a transaction at a free nonce. `account` is used only if the sender has no
    /// other pending transactions.
    pub(super) fn put(&mut self, entry: Entry, account: AccountState) {
        let checked = &entry.transaction;
        let (sender, nonce) = (checked.sender(), checked.nonce());
        let queue = self.queues.id_or_insert(sender, account);
        self.weight += checked.weight().get();
        self.ids.insert(checked.id().into(), (queue, nonce));
        let signed_id = checked.signed_id();
        self.short_ids.insert(signed_id.into(), checked.clone());
        let last = (checked.body().valid_until, entry.arrival);
        self.expiry.insert(last, (queue, nonce));
        self.shielded.insert(checked.body(), (sender, nonce));
        self.queues[queue].insert(entry);
        self.reindex(queue);
    }

    /// Removes the transaction with this sender and nonce.
    pub(super) fn remove(&mut self, sender: Address, nonce: Nonce) -> Option<RemovedEntry> {
        self.remove_from(self.queues.id_of(&sender)?, nonce)
    }

    /// Removes the transaction with this nonce from a queue, and the queue if it is empty then.
    pub(super) fn remove_from(&mut self, queue: QueueId, nonce: Nonce) -> Option<RemovedEntry> {
        let entry = self.queues[queue].remove(nonce)?;
        let Queue {
            sender, account, ..
        } = self.queues[queue];
        self.reindex(queue);
        if self.queues[queue].entries().is_empty() {
            self.queues.remove(queue);
        }
        let checked = &entry.transaction;
        self.weight -= checked.weight().get();
        self.ids.remove(&checked.id().into());
        self.short_ids.remove(&checked.signed_id().into());
        self.expiry
            .remove(&(checked.body().valid_until, entry.arrival));
        self.shielded.remove(checked.body(), (sender, nonce));
        Some(RemovedEntry { entry, account })
    }

    pub(super) fn remove_last(&mut self, sender: Address) -> Option<RemovedEntry> {
        let queue = self.queues.id_of(&sender)?;
        self.remove_from(queue, self.queues[queue].last_nonce()?)
    }

    /// Updates the account of a queue after a block.
    pub(super) fn set_account(&mut self, queue: QueueId, account: AccountState) {
        self.queues[queue].account = account;
        self.reindex(queue);
    }

    /// Returns the first transaction that can no longer be included in a block.
    pub(super) fn first_expired(&self) -> Option<(QueueId, Nonce)> {
        let (&(valid_until, _), &first) = self.expiry.first_key_value()?;
        (valid_until < self.next_height()).then_some(first)
    }

    /// Updates the index entries of a changed queue.
    fn reindex(&mut self, id: QueueId) {
        let queue = &mut self.queues[id];
        let after = queue.current_index_data();
        self.indexes.update(id, &queue.index_data, &after);
        queue.index_data = after;
    }
}
