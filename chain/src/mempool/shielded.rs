//! Shielded transactions in the mempool.
//!
//! The mempool admits the first transaction for each nullifier, because per-sender limits do not bind
//! ephemeral keys. Only a transaction with the same sender and nonce can replace it.
//!
//! Invariant: a block can include any single pending shielded transaction. An invalid candidate
//! would displace valid ones and pay no fee.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::write_set::WriteSet;
use pyralog_primitives::zk::FieldElement;
use pyralog_primitives::{Address, Amount, Nonce, TimestampMs};

use super::Accounts;
use super::pool::Mempool;
use super::pool_transaction::PoolTransaction;
use super::rejection::Rejection;
use super::status::{EvictionReason, RemovalReason, RemovedTransaction};
use crate::shielded::{self, Checked, InvalidShielded, ShieldedPool};
use crate::statements::StatementRegistry;

/// Position of a pending transaction.
type Slot = (Address, Nonce);

/// Indexes of the pending shielded transactions.
#[derive(Clone, Debug, Default)]
pub(super) struct ShieldedIndex {
    by_nullifier: BTreeMap<FieldElement, Slot>,
    /// Ordered by the amount that leaves the shielded pool.
    by_value_out: BTreeSet<(Amount, Slot)>,
}

impl ShieldedIndex {
    pub(super) fn insert(&mut self, body: &TransactionBody, slot: Slot) {
        if let Some(action) = body.shielded_action() {
            self.by_nullifier
                .extend(action.nullifiers.map(|nullifier| (nullifier, slot)));
            let value_out = action.value_out(body.fee_max).unwrap_or(Amount::MAX);
            self.by_value_out.insert((value_out, slot));
        }
    }

    pub(super) fn remove(&mut self, body: &TransactionBody, slot: Slot) {
        if let Some(action) = body.shielded_action() {
            for nullifier in &action.nullifiers {
                self.by_nullifier.remove(nullifier);
            }
            let value_out = action.value_out(body.fee_max).unwrap_or(Amount::MAX);
            self.by_value_out.remove(&(value_out, slot));
        }
    }

    /// Returns the transactions that the writes of a block make invalid.
    fn invalidated_by(&self, writes: &WriteSet) -> Vec<(Slot, InvalidShielded)> {
        let Some(pool) = writes.get(&StateKey::ShieldedPool).flatten() else {
            return Vec::new();
        };
        let pool = ShieldedPool::decode(pool).expect("execution has just encoded it");
        let spent = writes.iter().filter_map(|(key, _)| match key {
            StateKey::Nullifier { nullifier } => self.by_nullifier.get(nullifier),
            _ => None,
        });
        let largest_first = self.by_value_out.iter().rev();
        let uncovered = largest_first.take_while(|(amount, _)| *amount > pool.balance);
        spent
            .map(|slot| (*slot, InvalidShielded::NoteSpent))
            .chain(uncovered.map(|(_, slot)| (*slot, InvalidShielded::PoolBalanceTooLow)))
            .collect()
    }
}

/// Checks a transaction against the shielded pool of the chain.
pub(super) fn check_state<A: Accounts>(body: &TransactionBody, chain: &A) -> Checked<A::Error> {
    let Some(action) = body.shielded_action() else {
        return Ok(Ok(()));
    };
    shielded::check_state(action, body.fee_max, &chain.shielded_pool()?, |key| {
        chain.contains(key)
    })
}

impl Mempool {
    /// Sets the statements of a new mempool. Without them, it rejects all shielded transactions.
    #[must_use]
    pub fn with_statements(mut self, statements: Arc<StatementRegistry>) -> Self {
        self.statements = statements;
        self
    }

    /// Evicts the shielded transactions that a block has made invalid.
    /// Call it after [`Self::on_block`], with the statements after the block.
    pub fn on_shielded_changes(
        &mut self,
        now: TimestampMs,
        writes: &WriteSet,
        statements: &Arc<StatementRegistry>,
    ) -> Vec<RemovedTransaction> {
        let before = std::mem::replace(&mut self.statements, Arc::clone(statements));
        let replaced = before
            .shielded_statement()
            .zip(statements.shielded_statement());
        let victims = match replaced {
            Some((found, expected)) if found != expected => {
                let invalid = InvalidShielded::WrongStatement { expected, found };
                let all = self.shielded.by_value_out.iter();
                all.map(|(_, slot)| (*slot, invalid)).collect()
            }
            _ => self.shielded.invalidated_by(writes),
        };
        self.evict_shielded(now, victims)
    }

    /// Checks all shielded transactions again. Call it after [`Self::on_reorg`], which may have undone their anchors.
    pub fn recheck_shielded<A: Accounts>(
        &mut self,
        now: TimestampMs,
        chain: &A,
    ) -> Result<Vec<RemovedTransaction>, A::Error> {
        let mut victims = Vec::new();
        for &(_, (sender, nonce)) in &self.shielded.by_value_out {
            let entry = self
                .queues
                .get(&sender)
                .and_then(|queue| queue.get(nonce))
                .expect("the index has only pending transactions");
            victims.extend(
                check_state(entry.transaction.body(), chain)?
                    .err()
                    .map(|invalid| ((sender, nonce), invalid)),
            );
        }
        Ok(self.evict_shielded(now, victims))
    }

    fn evict_shielded(
        &mut self,
        now: TimestampMs,
        victims: Vec<(Slot, InvalidShielded)>,
    ) -> Vec<RemovedTransaction> {
        let removed = victims
            .into_iter()
            .filter_map(|((sender, nonce), invalid)| {
                let reason = EvictionReason::Shielded(invalid);
                Some(RemovedTransaction {
                    id: self.remove(sender, nonce)?.id(),
                    reason: RemovalReason::Evicted { reason },
                })
            });
        let removed: Vec<RemovedTransaction> = removed.collect();
        self.past.record(now, &removed);
        removed
    }

    /// Runs the checks of a shielded transaction that need neither the chain nor its proof.
    pub(super) fn check_shielded(&self, transaction: &PoolTransaction) -> Result<(), Rejection> {
        let Some(action) = transaction.body().shielded_action() else {
            return Ok(());
        };
        shielded::check_stateless(action, &self.statements, self.shielded_deposit)?;
        let slot = (transaction.sender(), transaction.nonce());
        let mut spenders = action
            .nullifiers
            .iter()
            .filter_map(|one| self.shielded.by_nullifier.get(one));
        if spenders.any(|spender| *spender != slot) {
            return Err(Rejection::NotePending);
        }
        Ok(())
    }
}
