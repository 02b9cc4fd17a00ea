//! Queue of one sender's pending transactions, in nonce order.

use pyralog_primitives::state::AccountState;
use pyralog_primitives::{Address, Amount, ByteCount, Nonce};
use smallvec::SmallVec;

use super::pool_transaction::PoolTransaction;
use super::priority::Priority;
use super::status::Standing;

/// Arrival number of a transaction, unique within the pool.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Arrival(pub(super) u64);

/// Queue entry with the fields that each queue update reads. They are stored inline,
/// because an update scans all entries and should not follow a pointer for each.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    pub(super) transaction: PoolTransaction,
    pub(super) arrival: Arrival,
    nonce: Nonce,
    priority: Priority,
    base_fee_limit: Amount,
    spends: Option<Amount>,
    weight: ByteCount,
}

impl Entry {
    pub(super) fn new(checked: PoolTransaction, arrival: Arrival) -> Self {
        Self {
            arrival,
            nonce: checked.nonce(),
            priority: checked.priority(),
            base_fee_limit: checked.base_fee_limit(),
            spends: checked.spends(),
            weight: checked.weight(),
            transaction: checked,
        }
    }
}

/// Pending transactions of one sender. A queue in the pool is never empty.
#[derive(Clone, Debug)]
pub(super) struct Queue {
    pub(super) sender: Address,
    /// Account of the sender after the last block that changed it.
    pub(super) account: AccountState,
    /// Entries in strictly ascending nonce order. Most senders have one, which is stored inline.
    entries: SmallVec<[Entry; 1]>,
    /// Index entries of this queue.
    pub(super) index_data: IndexData,
}

/// Data of a queue that the pool-wide indexes store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct IndexData {
    /// Number of transactions that follow the account's nonce without a gap.
    pub(super) ready: usize,
    /// First of these transactions.
    pub(super) head: Option<Head>,
    /// Last of these transactions, if none are behind a nonce gap.
    pub(super) ready_tail: Option<Tail>,
    /// Last transaction behind a nonce gap.
    pub(super) gapped_tail: Option<Tail>,
    /// Counted memory of the transactions behind a nonce gap.
    pub(super) gapped_weight: ByteCount,
    /// Counted memory of the *followers*: the transactions without a gap, except the head.
    pub(super) follower_weight: ByteCount,
}

/// Sender's next transaction, for block building.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    pub(super) priority: Priority,
    pub(super) base_fee_limit: Amount,
    pub(super) arrival: Arrival,
}

/// Sender's last transaction, for eviction. It can be included only after the earlier
/// ones, so its priority is the minimum over the queue: otherwise a high tip behind a
/// transaction that is never included would protect it from eviction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Tail {
    pub(super) priority: Priority,
    pub(super) base_fee_limit: Amount,
    pub(super) arrival: Arrival,
}

impl Queue {
    pub(super) fn new(sender: Address, account: AccountState) -> Self {
        Self {
            sender,
            account,
            entries: SmallVec::new(),
            index_data: IndexData::default(),
        }
    }

    pub(super) fn entries(&self) -> &[Entry] {
        &self.entries
    }

    /// Returns the position of a nonce, or the position to insert it at.
    pub(super) fn position(&self, nonce: Nonce) -> Result<usize, usize> {
        self.entries
            .binary_search_by_key(&nonce, |entry| entry.nonce)
    }

    pub(super) fn get(&self, nonce: Nonce) -> Option<&Entry> {
        Some(&self.entries[self.position(nonce).ok()?])
    }

    pub(super) fn insert(&mut self, entry: Entry) {
        let index = self
            .position(entry.nonce)
            .expect_err("whoever inserts has seen that the nonce is free");
        self.entries.insert(index, entry);
    }

    pub(super) fn remove(&mut self, nonce: Nonce) -> Option<Entry> {
        let index = self.position(nonce).ok()?;
        let entry = self.entries.remove(index);
        // The pool's memory limit counts entries, not capacity.
        if self.entries.len() * 4 <= self.entries.capacity() {
            self.entries.shrink_to_fit();
        }
        Some(entry)
    }

    /// Returns the last nonce in the queue.
    pub(super) fn last_nonce(&self) -> Option<Nonce> {
        Some(self.entries.last()?.nonce)
    }

    /// Returns the first nonce without a pending transaction.
    pub(super) fn next_nonce(&self) -> Nonce {
        Nonce::new(self.account.nonce.get() + self.index_data.ready as u64)
    }

    /// Returns the maximum spending of the transactions before this nonce. It never
    /// exceeds the balance.
    pub(super) fn spent_before(&self, nonce: Nonce) -> Option<Amount> {
        let before = |entry: &&Entry| entry.nonce < nonce;
        self.entries
            .iter()
            .take_while(before)
            .try_fold(Amount::ZERO, |sum, entry| sum.checked_add(entry.spends?))
    }

    /// Returns the first nonce that the balance does not cover. It does not cover the
    /// following ones either.
    pub(super) fn first_unpayable(&self) -> Option<Nonce> {
        let mut left = self.account.balance;
        for entry in &self.entries {
            let spends = entry.spends;
            match spends.and_then(|spends| left.checked_sub(spends)) {
                Some(rest) => left = rest,
                None => return Some(entry.nonce),
            }
        }
        None
    }

    /// Returns the status of the transaction at this position.
    pub(super) fn standing(&self, index: usize, base_fee: Amount) -> Standing {
        let covers = |entry: &Entry| entry.base_fee_limit >= base_fee;
        if index >= self.index_data.ready {
            Standing::Gapped
        } else if self.entries[..=index].iter().all(covers) {
            Standing::Ready
        } else {
            Standing::Underpriced
        }
    }

    /// Computes the index entries of this queue.
    pub(super) fn current_index_data(&self) -> IndexData {
        let follows = |(index, entry): &(usize, &Entry)| {
            let ahead = entry.nonce.get().checked_sub(self.account.nonce.get());
            ahead == Some(*index as u64)
        };
        let ready = self.entries.iter().enumerate().take_while(follows).count();
        let (front, behind) = self.entries.split_at(ready);
        let weight = |entry: &Entry| entry.weight.get();
        IndexData {
            ready,
            head: front.first().map(|entry| Head {
                priority: entry.priority,
                base_fee_limit: entry.base_fee_limit,
                arrival: entry.arrival,
            }),
            ready_tail: if behind.is_empty() { tail(front) } else { None },
            gapped_tail: tail(behind),
            gapped_weight: ByteCount::new(behind.iter().map(weight).sum()),
            follower_weight: ByteCount::new(front.iter().skip(1).map(weight).sum()),
        }
    }
}

fn tail(entries: &[Entry]) -> Option<Tail> {
    let last = entries.last()?;
    Some(Tail {
        priority: entries.iter().map(|entry| entry.priority).min()?,
        base_fee_limit: entries.iter().map(|entry| entry.base_fee_limit).min()?,
        arrival: last.arrival,
    })
}
