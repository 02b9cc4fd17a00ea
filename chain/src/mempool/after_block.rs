//! Updates the pool after a new block or a reorganization.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use pyralog_primitives::state::AccountState;
use pyralog_primitives::{Address, Amount, Height, Nonce, TimestampMs, TransactionId};

use super::eviction::Victim;
use super::pool::{Mempool, RemovedEntry};
use super::pool_transaction::PoolTransaction;
use super::status::{EvictionReason, RemovalReason, RemovedTransaction};
use super::{Accounts, AdmissionResult, Admitted};

/// New chain tip that the pool is updated to.
#[derive(Clone, Copy, Debug)]
pub struct NewTip<'a> {
    /// Height of the block.
    pub height: Height,
    /// Base fee of the next block.
    pub base_fee: Amount,
    /// Transactions of the block; after a reorganization, of all blocks of the new
    /// branch.
    pub included: &'a [Included],
    /// Addresses of all changed accounts, of senders and receivers.
    pub touched: &'a [Address],
}

/// Transaction included in a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Included {
    /// Id of the transaction.
    pub id: TransactionId,
    /// Address of the sender.
    pub sender: Address,
    /// Nonce of the transaction.
    pub nonce: Nonce,
    /// Height of the block.
    pub height: Height,
}

/// Result of a reorganization.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReorgResult {
    /// Transactions removed from the pool.
    pub removed: Vec<RemovedTransaction>,
    /// Result for each transaction of the abandoned blocks, in their order.
    pub readmissions: Vec<(TransactionId, AdmissionResult)>,
}

impl Mempool {
    /// Updates the pool to a new block. Checks only senders whose accounts the block
    /// changed, and expired transactions. A read error changes nothing.
    pub fn on_block<A: Accounts>(
        &mut self,
        now: TimestampMs,
        tip: &NewTip<'_>,
        accounts: &A,
    ) -> Result<Vec<RemovedTransaction>, A::Error> {
        Ok(self.on_reorg(now, tip, Vec::new(), accounts)?.removed)
    }

    /// Updates the pool to another branch. Transactions of abandoned blocks are added
    /// again, in their order, if they are still valid on the new branch; the roots and
    /// nullifiers of shielded ones are not checked against it. A read error changes nothing.
    pub fn on_reorg<A: Accounts>(
        &mut self,
        now: TimestampMs,
        tip: &NewTip<'_>,
        readmissions: Vec<PoolTransaction>,
        accounts: &A,
    ) -> Result<ReorgResult, A::Error> {
        let read = self.read_touched(tip, accounts)?;
        let mut senders = BTreeMap::new();
        for checked in &readmissions {
            let sender = checked.sender();
            if let Entry::Vacant(vacant) = senders.entry(sender) {
                vacant.insert(accounts.account(&sender)?);
            }
        }
        self.past.evict_expired(now);
        for checked in &readmissions {
            self.past.erase(&checked.id());
        }
        let mut left = self.apply_tip(tip, read);
        self.past.record(now, &left);
        let given_back = self.readmit(now, readmissions, &senders);
        // Evicted last: the readmitted transactions may close nonce gaps of pending ones.
        let victims: Vec<RemovedTransaction> = self.trim().iter().map(Victim::to_removed).collect();
        self.past.record(now, &victims);
        left.extend(victims);
        Ok(ReorgResult {
            removed: left,
            readmissions: given_back,
        })
    }

    /// Reads the changed accounts of senders with pending transactions, ordered by address. Skips
    /// senders whose only pending nonce is in the block.
    fn read_touched<A: Accounts>(
        &self,
        tip: &NewTip<'_>,
        accounts: &A,
    ) -> Result<Vec<(Address, AccountState)>, A::Error> {
        let (mut addresses, mut emptied) = (Vec::new(), Vec::new());
        for Included { sender, nonce, .. } in tip.included {
            let Some(id) = self.queues.id_of(sender) else {
                continue;
            };
            let queue = &self.queues[id];
            if queue.entries().len() == 1 && queue.last_nonce() == Some(*nonce) {
                emptied.push(id);
            } else {
                addresses.push(*sender);
            }
        }
        emptied.sort_unstable();
        addresses.extend(tip.touched.iter().filter(|address| {
            let queue = self.queues.id_of(address);
            queue.is_some_and(|queue| emptied.binary_search(&queue).is_err())
        }));
        addresses.sort_unstable();
        addresses.dedup();
        let read = |address| Ok((address, accounts.account(&address)?));
        addresses.into_iter().map(read).collect()
    }

    fn apply_tip(
        &mut self,
        tip: &NewTip<'_>,
        read: Vec<(Address, AccountState)>,
    ) -> Vec<RemovedTransaction> {
        self.height = tip.height;
        self.indexes.set_base_fee(tip.base_fee);
        let mut removed = Vec::with_capacity(tip.included.len());
        for included in tip.included {
            self.remove_included(included, &mut removed);
        }
        for (sender, account) in read {
            let Some(queue) = self.queues.id_of(&sender) else {
                continue;
            };
            self.set_account(queue, account);
            removed.extend(self.remove_used_nonces(sender, account.nonce));
            removed.extend(
                self.remove_unpayable(sender)
                    .into_iter()
                    .map(|(_, left)| left),
            );
        }
        removed.extend(self.remove_expired());
        removed
    }

    /// Records the inclusion, also of transactions that were not pending here, and
    /// removes the pending transaction with the same sender and nonce.
    fn remove_included(&mut self, included: &Included, removed: &mut Vec<RemovedTransaction>) {
        let Included {
            id,
            sender,
            nonce,
            height,
        } = *included;
        removed.push(RemovedTransaction {
            id,
            reason: RemovalReason::Included { height },
        });
        let loser = self.remove(sender, nonce).map(|taken| taken.id());
        removed.extend(
            loser
                .filter(|loser| *loser != id)
                .map(|loser| RemovedTransaction {
                    id: loser,
                    reason: RemovalReason::Replaced { by: id },
                }),
        );
    }

    /// Removes transactions whose nonces are below the account's next nonce.
    fn remove_used_nonces(&mut self, sender: Address, next: Nonce) -> Vec<RemovedTransaction> {
        let mut left = Vec::new();
        while let Some(nonce) = self.first_nonce(sender).filter(|nonce| *nonce < next) {
            let Some(taken) = self.remove(sender, nonce) else {
                break;
            };
            let reason = EvictionReason::NonceTooLow { next };
            left.push(RemovedTransaction {
                id: taken.id(),
                reason: RemovalReason::Evicted { reason },
            });
        }
        left
    }

    fn first_nonce(&self, sender: Address) -> Option<Nonce> {
        let first = self.queues.get(&sender)?.entries().first()?;
        Some(first.transaction.nonce())
    }

    /// Removes the end of a queue that the balance no longer covers.
    pub(super) fn remove_unpayable(
        &mut self,
        sender: Address,
    ) -> Vec<(RemovedEntry, RemovedTransaction)> {
        let mut gone = Vec::new();
        let Some(queue) = self.queues.get(&sender) else {
            return gone;
        };
        let balance = queue.account.balance;
        let Some(first) = queue.first_unpayable() else {
            return gone;
        };
        while self.last_nonce(sender).is_some_and(|last| last >= first) {
            let Some(taken) = self.remove_last(sender) else {
                break;
            };
            let reason = EvictionReason::BalanceTooLow { balance };
            let id = taken.id();
            let departure = RemovalReason::Evicted { reason };
            gone.push((
                taken,
                RemovedTransaction {
                    id,
                    reason: departure,
                },
            ));
        }
        gone
    }

    fn last_nonce(&self, sender: Address) -> Option<Nonce> {
        self.queues.get(&sender)?.last_nonce()
    }

    fn remove_expired(&mut self) -> Vec<RemovedTransaction> {
        let mut left = Vec::new();
        while let Some((queue, nonce)) = self.first_expired() {
            let Some(taken) = self.remove_from(queue, nonce) else {
                break;
            };
            let valid_until = taken.entry.transaction.body().valid_until;
            left.push(RemovedTransaction {
                id: taken.id(),
                reason: RemovalReason::Expired { valid_until },
            });
        }
        left
    }

    fn readmit(
        &mut self,
        now: TimestampMs,
        given_back: Vec<PoolTransaction>,
        senders: &BTreeMap<Address, AccountState>,
    ) -> Vec<(TransactionId, AdmissionResult)> {
        let mut fates = Vec::with_capacity(given_back.len());
        for checked in given_back {
            let (id, account) = (checked.id(), senders[&checked.sender()]);
            fates.push((id, self.readmit_one(now, checked, account)));
        }
        fates
    }

    fn readmit_one(
        &mut self,
        now: TimestampMs,
        checked: PoolTransaction,
        account: AccountState,
    ) -> AdmissionResult {
        let id = checked.id();
        if self.is_known(&id) {
            return AdmissionResult::Known;
        }
        match self.insert(checked, account) {
            Ok(gone) => {
                let left: Vec<RemovedTransaction> =
                    gone.into_iter().map(|(_, left)| left).collect();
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
}
