//! Rollups: accounts outside the chain's state, whose batches the chain accepts with validity proofs.
//!
//! ```text
//! deposit, force withdrawal ─▶ queue of requests ─┐
//! signed transactions ─▶ sequencer ───────────────┴─▶ batch with proof ─▶ new root, payouts
//! ```
//!
//! Invariants:
//! - the chain stores every operation, so anybody can rebuild the accounts and prove the next batch;
//! - requests are processed once each, in order, and none can fail;
//! - while a request is overdue, anybody can submit a batch of requests, and every batch must process
//!   all overdue requests or be full of requests;
//! - a rollup pays out at most what it holds. Forged proofs can steal from it, but cannot raise the supply.
//!
//! Failure model: the sequencer can stop, censor and reorder transactions. It cannot move the tokens of
//! others, or keep them from withdrawing.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::action::Name;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::rollup::{
    RollupAction, RollupBatch, RollupKey, RollupOperation, RollupProof, RollupTransaction,
    signing_context,
};
use pyralog_primitives::state::StateKey;
use pyralog_primitives::zk::StatementId;
use pyralog_primitives::{
    Address, Amount, DurationMs, Hash, LeafCount, LeafIndex, RollupAccountId, TimestampMs,
};
use pyralog_zk::rollup::{
    AccountTree, NUMBER_LIMIT, RollupSystem, SignerData, Transition, snark_inputs,
};
use pyralog_zk::stark;
use serde::Serialize;

use crate::action::{ActionExecutor, check_period, period_end};
use crate::action_error::{ActionError, ActionFailure};
use crate::compute::full_batch_compute;
use crate::events;
use crate::fees::expect_within_supply;
use crate::overlay::StateReader;

/// Upper bound for the size of a transaction with a full STARK batch. If no two queries share a Merkle
/// node below the sixth level, the proof has about 122,000 bytes, and the operations 2,000.
const STARK_TRANSACTION_BYTES_MAX: u64 = 128 * 1024;

/// State of a rollup.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct RollupState {
    /// Account that orders transactions, and receives their fees.
    pub sequencer: Address,
    /// Statement of the proofs.
    pub statement: StatementId,
    /// Time after which a request is overdue.
    pub inclusion_delay: DurationMs,
    /// Fee of a request.
    pub request_fee: Amount,
    /// Root of the account tree.
    pub root: Hash,
    /// Tokens that the chain holds: all balances, and the deposits and fees of pending requests.
    pub balance: Amount,
    /// Number of registered accounts.
    pub account_count: LeafCount,
    /// Number of settled batches.
    pub batch_count: LeafCount,
    /// Number of all requests.
    pub request_count: LeafCount,
    /// Number of requests that batches have processed.
    pub processed_count: LeafCount,
}

impl Canonical for RollupState {
    const ENCODED_BYTES_MAX: usize = Address::BYTES + 4 + 8 + 16 + Hash::BYTES + 16 + 4 * 8;
}

/// Owner and key of a rollup account. They never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct RegisteredAccount {
    /// Account on the chain that deposits, and receives withdrawals.
    pub owner: Address,
    /// Key that signs transactions.
    pub key: RollupKey,
}

impl Canonical for RegisteredAccount {
    const ENCODED_BYTES_MAX: usize = Address::BYTES + RollupKey::BYTES;
}

/// Request that a batch must process. It never changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct PriorityRequest {
    /// The account.
    pub account: RollupAccountId,
    /// Amount to deposit; `None` withdraws the whole balance.
    pub deposit: Option<Amount>,
    /// Block time from which the request is overdue.
    pub deadline: TimestampMs,
}

impl Canonical for PriorityRequest {
    const ENCODED_BYTES_MAX: usize = 4 + 1 + 16 + 8;
}

impl<R: StateReader> ActionExecutor<'_, R> {
    pub(crate) fn run_rollup(
        &mut self,
        name: &Name,
        action: &RollupAction,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let key = StateKey::Rollup {
            rollup: name.clone(),
        };
        let stored: Option<RollupState> = self.state.read(&key)?;
        let mut rollup = match (action, stored) {
            (RollupAction::Create { .. }, Some(_)) => return Err(ActionError::RollupExists.into()),
            (
                &RollupAction::Create {
                    statement,
                    inclusion_delay,
                    request_fee,
                },
                None,
            ) => self.new_rollup(statement, inclusion_delay, request_fee)?,
            (_, stored) => stored.ok_or(ActionError::UnknownRollup)?,
        };
        let event = match action {
            RollupAction::Create { .. } => events::create_rollup(name, self.sender),
            RollupAction::Register { key } => self.register(name, &mut rollup, *key)?,
            RollupAction::Deposit { amount } => {
                self.enqueue_request(name, &mut rollup, Some(*amount))?
            }
            RollupAction::ForceWithdrawal => self.enqueue_request(name, &mut rollup, None)?,
            RollupAction::SubmitBatch(batch) => self.settle_batch(name, &mut rollup, batch)?,
        };
        self.state.put(key, &rollup);
        Ok(event)
    }

    fn rollup_system(&self, statement: StatementId) -> Result<RollupSystem, ActionError> {
        let system = self.rules.statements.require(statement)?.rollup_system();
        system.ok_or(ActionError::WrongStatementKind)
    }

    fn new_rollup(
        &self,
        statement: StatementId,
        inclusion_delay: DurationMs,
        request_fee: Amount,
    ) -> Result<RollupState, ActionError> {
        let system = self.rollup_system(statement)?;
        check_period(inclusion_delay)?;
        let parameters = &self.rules.config.parameters;
        if full_batch_compute(system) > parameters.block_compute_max
            || system == RollupSystem::Stark
                && parameters.transaction_bytes_max.get() < STARK_TRANSACTION_BYTES_MAX
        {
            return Err(ActionError::LimitsTooLow);
        }
        let none = LeafCount::new(0);
        Ok(RollupState {
            sequencer: self.sender,
            statement,
            inclusion_delay,
            request_fee,
            root: AccountTree::new(system).root(),
            balance: Amount::ZERO,
            account_count: none,
            batch_count: none,
            request_count: none,
            processed_count: none,
        })
    }

    fn register(
        &mut self,
        name: &Name,
        rollup: &mut RollupState,
        key: RollupKey,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let (system, owner) = (self.rollup_system(rollup.statement)?, self.sender);
        let id_key = StateKey::RollupAccountId {
            rollup: name.clone(),
            owner,
        };
        if self.state.get(&id_key)?.is_some() {
            return Err(ActionError::RollupAccountExists.into());
        }
        if !system.is_valid_key(key) {
            return Err(ActionError::InvalidRollupKey.into());
        }
        let index = increment(&mut rollup.account_count).get();
        let account = u32::try_from(index)
            .ok()
            .filter(|_| index >> system.tree_depth() == 0);
        let account = RollupAccountId::new(account.ok_or(ActionError::RollupFull)?);
        self.state.put(id_key, &account);
        self.state.put(
            StateKey::RollupAccount {
                rollup: name.clone(),
                account,
            },
            &RegisteredAccount { owner, key },
        );
        Ok(events::rollup_account(
            "rollup_register",
            name,
            owner,
            account,
            None,
        ))
    }

    /// Adds a request of the sender to the queue.
    fn enqueue_request(
        &mut self,
        name: &Name,
        rollup: &mut RollupState,
        deposit: Option<Amount>,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let owner = self.sender;
        let account = self.state.read(&StateKey::RollupAccountId {
            rollup: name.clone(),
            owner,
        })?;
        let account = account.ok_or(ActionError::NoRollupAccount)?;
        for amount in [deposit.unwrap_or_default(), rollup.request_fee] {
            self.debit(amount)?;
            rollup.balance = expect_within_supply(rollup.balance.checked_add(amount));
        }
        if deposit.is_some() && rollup.balance.get() >= NUMBER_LIMIT.into() {
            return Err(ActionError::RollupFull.into());
        }
        let (index, deadline) = (
            increment(&mut rollup.request_count),
            period_end(self.time, rollup.inclusion_delay),
        );
        self.state.put(
            StateKey::RollupRequest {
                rollup: name.clone(),
                index,
            },
            &PriorityRequest {
                account,
                deposit,
                deadline,
            },
        );
        let event = deposit.map_or("rollup_force_withdrawal", |_| "rollup_deposit");
        Ok(events::rollup_account(event, name, owner, account, deposit))
    }

    fn settle_batch(
        &mut self,
        name: &Name,
        rollup: &mut RollupState,
        batch: &RollupBatch,
    ) -> Result<Event, ActionFailure<R::Error>> {
        let system = self.rollup_system(rollup.statement)?;
        let index = increment(&mut rollup.batch_count);
        if batch.index != index {
            return Err(ActionError::WrongBatchIndex.into());
        }
        let transitions = batch
            .operations
            .iter()
            .map(|operation| Transition::new(system, operation));
        let transitions: Option<Vec<_>> = transitions.collect();
        let transitions =
            transitions.filter(|all| (1..=system.batch_capacity()).contains(&all.len()));
        let transitions = transitions.ok_or(ActionError::InvalidBatch)?;
        let is_sequencer = self.sender == rollup.sequencer;
        if !is_sequencer && !self.has_overdue_request(name, rollup)? {
            return Err(ActionError::NotSequencer.into());
        }

        let (mut signed, mut payouts) = (Vec::new(), Vec::new());
        for operation in batch.operations.iter() {
            let (account, deposit) = match *operation {
                RollupOperation::Deposit { to, amount } => (to, Some(amount)),
                RollupOperation::ForcedWithdrawal { from, amount } => {
                    payouts.push((self.rollup_account(name, from)?.owner, amount));
                    (from, None)
                }
                RollupOperation::Transaction(_) if !is_sequencer => {
                    return Err(ActionError::NotSequencer.into());
                }
                RollupOperation::Transaction(transaction) => {
                    let key = self.rollup_account(name, transaction.from)?.key;
                    let recipient = self.rollup_account(name, transaction.recipient())?.owner;
                    let context = signing_context(self.rules.genesis, name, recipient);
                    signed.push((transaction, SignerData { key, context }));
                    payouts.push((rollup.sequencer, transaction.fee));
                    payouts.extend(
                        transaction
                            .to
                            .is_none()
                            .then_some((recipient, transaction.amount)),
                    );
                    continue;
                }
            };
            let request = self.next_request(name, rollup)?;
            if request
                .is_none_or(|request| (request.account, request.deposit) != (account, deposit))
            {
                return Err(ActionError::RequestMismatch.into());
            }
            increment(&mut rollup.processed_count);
            payouts.push((self.sender, rollup.request_fee));
        }
        let is_full_of_requests = signed.is_empty() && transitions.len() == system.batch_capacity();
        if !is_full_of_requests && self.has_overdue_request(name, rollup)? {
            return Err(ActionError::RequestOverdue.into());
        }

        self.verify_batch(rollup, batch, &transitions, &signed)?;
        rollup.root = batch.root;
        for (to, amount) in payouts {
            // Only a forged proof can exceed the balance.
            rollup.balance = rollup
                .balance
                .checked_sub(amount)
                .ok_or(ActionError::InvalidProof)?;
            self.credit(to, amount)?;
        }
        self.state.put(
            StateKey::RollupBatch {
                rollup: name.clone(),
                index,
            },
            &batch.operations,
        );
        Ok(events::rollup_batch(name, index, batch.root))
    }

    /// Verifies the proof of a batch, and its signatures.
    fn verify_batch(
        &self,
        rollup: &RollupState,
        batch: &RollupBatch,
        transitions: &[Transition],
        signed: &[(RollupTransaction, SignerData)],
    ) -> Result<(), ActionError> {
        let statement = self.rules.statements.require(rollup.statement)?;
        let roots = [rollup.root, batch.root];
        match (statement.rollup_system(), &batch.proof) {
            (Some(RollupSystem::Snark), RollupProof::Snark(proof)) => {
                let signer_data: Vec<_> = signed.iter().map(|(_, data)| *data).collect();
                let inputs = snark_inputs(roots, transitions, &signer_data);
                statement.verify_groth16(proof, &inputs.ok_or(ActionError::InvalidProof)?)
            }
            (Some(system @ RollupSystem::Stark), RollupProof::Stark { signatures, proof }) => {
                let mut pairs = signed.iter().zip(signatures.iter());
                if signatures.len() != signed.len()
                    || !pairs.all(|((transaction, data), signature)| {
                        system.is_valid_signature(transaction, data, signature)
                    })
                {
                    return Err(ActionError::InvalidRollupSignature);
                }
                stark::rollup::verify(roots, transitions, proof)
                    .map_err(|_| ActionError::InvalidProof)
            }
            _ => Err(ActionError::InvalidProof),
        }
    }

    fn rollup_account(
        &self,
        name: &Name,
        account: RollupAccountId,
    ) -> Result<RegisteredAccount, ActionFailure<R::Error>> {
        let registered = self.state.read(&StateKey::RollupAccount {
            rollup: name.clone(),
            account,
        })?;
        Ok(registered.ok_or(ActionError::NoRollupAccount)?)
    }

    /// Returns the oldest pending request.
    fn next_request(
        &self,
        name: &Name,
        rollup: &RollupState,
    ) -> Result<Option<PriorityRequest>, ActionFailure<R::Error>> {
        let index = LeafIndex::new(rollup.processed_count.get());
        Ok(self.state.read(&StateKey::RollupRequest {
            rollup: name.clone(),
            index,
        })?)
    }

    fn has_overdue_request(
        &self,
        name: &Name,
        rollup: &RollupState,
    ) -> Result<bool, ActionFailure<R::Error>> {
        let oldest = self.next_request(name, rollup)?;
        Ok(oldest.is_some_and(|request| request.deadline <= self.time))
    }
}

/// Counts one more item. Returns its index.
fn increment(count: &mut LeafCount) -> LeafIndex {
    let index = count.get();
    *count = LeafCount::new(index + 1);
    LeafIndex::new(index)
}
