//! Executes a block, transaction by transaction.
//!
//! Invariants:
//! - a valid transaction pays its fee and uses its nonce even if its actions fail; an
//!   invalid transaction changes nothing;
//! - the actions of a transaction are atomic;
//! - the token supply is conserved: receivers and the proposer gain what senders lose,
//!   except for the burned fees and the deposits, which are counted, and the rewards of miners.
//!
//! A transaction that would raise the written bytes of the block above
//! [`BLOCK_WRITE_BYTES_MAX`] is invalid in this block.
//!
//! The maximum fee is reserved before the actions run, so no action can spend it. Tips
//! are paid at the end of the block. The notes of a shielded transfer pay all of `fee_max`: a refund
//! would be lost with the one-time key that has signed it.

use std::collections::BTreeMap;

use pyralog_genesis::RULES_VERSION_MAX;
use pyralog_primitives::attestation::QuorumLink;
use pyralog_primitives::block::{Header, Seal};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::List;
use pyralog_primitives::receipt::{Event, Outcome, Receipt};
use pyralog_primitives::state::{AccountState, ChainState, StateKey};
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::vote::{Evidence, EvidenceError, Offence};
use pyralog_primitives::write_set::WriteSet;
use pyralog_primitives::{
    Address, Amount, ByteCount, Compute, Height, Nonce, PublicKey, TimestampMs, TransactionId,
};
use pyralog_tables::CatalogCache;

use crate::action::ActionExecutor;
use crate::action_error::{ActionError, ActionFailure};
use crate::compute::{TRANSACTION_COMPUTE, action_compute};
use crate::evidence::{EvidenceWindow, record_free_offence};
use crate::fees::{Usage, expect_within_supply, fee, next_base_fee};
use crate::history;
use crate::invalid_block::InvalidEvidence;
use crate::invalid_transaction::{Conditions, InvalidTransaction};
use crate::membership::{Economy, MembershipExecutor};
use crate::missed_blocks;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;
use crate::shielded;
use crate::write_size::{BLOCK_WRITE_BYTES_MAX, MEMBERSHIP_END_BYTES, receipt_bytes};

/// Block data available to transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockContext {
    /// Height of the block.
    pub height: Height,
    /// Timestamp of the block.
    pub time: TimestampMs,
    /// Proposer of the block, which receives the tips.
    pub proposer: Address,
}

/// Input for the execution of a transaction with a verified signature.
#[derive(Clone, Copy, Debug)]
pub struct ExecutableTransaction<'a> {
    /// The signed transaction body.
    pub body: &'a TransactionBody,
    /// Id of the transaction.
    pub id: TransactionId,
    /// Size of the signed transaction.
    pub bytes: ByteCount,
}

/// Reason why a transaction was not executed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExecuteError<E> {
    /// The transaction is invalid in this block; the state is unchanged.
    #[error(transparent)]
    Invalid(#[from] InvalidTransaction),
    /// The state cannot be read; execution of the block must stop.
    #[error(transparent)]
    State(#[from] StateError<E>),
}

/// Result of executing a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExecutionOutput {
    /// State changes of the block.
    pub writes: WriteSet,
    /// Receipts of the transactions, in block order.
    pub receipts: Vec<Receipt>,
    /// Total size of the state changes and the receipts.
    pub write_bytes: ByteCount,
}

/// Executes the transactions of one block in order.
#[derive(Debug)]
pub struct Execution<'a, R> {
    state: Overlay<R>,
    rules: &'a Rules,
    context: BlockContext,
    /// Set if the proposer is a miner, which need not be a validator.
    is_mined: bool,
    chain: ChainState,
    used: Usage,
    tips: Amount,
    receipts: Vec<Receipt>,
    /// Write capacity in use besides the state changes: the receipts, and a reserve for the end of the block.
    other_bytes: usize,
    /// Number of transactions by sender, if a rate limit replaces the base fee.
    sent_counts: BTreeMap<Address, u64>,
    catalogs: CatalogCache,
}

impl<'a, R: StateReader> Execution<'a, R> {
    /// Starts the execution of a block on the state after its parent.
    pub fn new(
        state: R,
        rules: &'a Rules,
        context: BlockContext,
    ) -> Result<Self, StateError<R::Error>> {
        let version = rules.config.parameters.rules_version;
        if version > RULES_VERSION_MAX {
            return Err(StateError::UnknownRules(version));
        }
        let state = Overlay::new(state);
        let chain = state.require(StateKey::Chain)?;
        Ok(Self {
            state,
            rules,
            context,
            is_mined: false,
            chain,
            used: Usage::default(),
            tips: Amount::ZERO,
            receipts: Vec::new(),
            other_bytes: if rules.config.membership.is_some() {
                MEMBERSHIP_END_BYTES
            } else {
                0
            },
            sent_counts: BTreeMap::new(),
            catalogs: CatalogCache::default(),
        })
    }

    pub(crate) const fn set_seal(&mut self, seal: Seal) {
        self.is_mined = seal.is_work();
    }

    /// Returns the price of a byte and of a unit of compute in this block.
    pub fn base_fee(&self) -> Amount {
        self.chain.base_fee
    }

    /// Returns the remaining capacity of the block.
    pub fn remaining_capacity(&self) -> Usage {
        Usage::block_capacity(&self.rules.config.parameters).minus(self.used)
    }

    /// Reports whether [`Self::apply`] would run the actions of a transaction, or fail to read the state.
    pub(crate) fn can_include(&self, body: &TransactionBody, bytes: ByteCount) -> bool {
        // Most candidates of a nearly full block fail here, without a read of the state.
        let left = self.remaining_capacity();
        bytes <= left.bytes
            && body.compute_max <= left.compute
            && body.valid_until >= self.context.height
            && !matches!(
                self.validate(body, bytes, body.sender.address()),
                Err(ExecuteError::Invalid(_))
            )
    }

    /// Checks that a transaction may be the next one. Returns the account of its sender, and the nonce after it.
    fn validate(
        &self,
        body: &TransactionBody,
        bytes: ByteCount,
        sender: Address,
    ) -> Result<(AccountState, Nonce), ExecuteError<R::Error>> {
        let account = self.state.account(sender)?;
        let next_nonce = self.check(body, bytes, &account)?;
        if let Some(action) = body.shielded_action() {
            let checked = shielded::check(&self.state, self.rules, action, body.fee_max)?;
            checked.map_err(InvalidTransaction::from)?;
        }
        Ok((account, next_nonce))
    }

    /// Executes the next transaction and adds its receipt.
    pub fn apply(
        &mut self,
        candidate: ExecutableTransaction<'_>,
    ) -> Result<(), ExecuteError<R::Error>> {
        let ExecutableTransaction { body, id, bytes } = candidate;
        let sender = body.sender.address();
        let (before, next_nonce) = self.validate(body, bytes, sender)?;
        let mut account = before;
        let unreserved = expect_within_supply(before.balance.checked_sub(body.sender_fee_max()));
        account.balance = unreserved;
        let (compute_used, outcome) = self.run(body, sender, &mut account)?;
        let is_free = self.rules.config.free_transactions_per_block().is_some();
        let base_fee = if is_free {
            Amount::ZERO
        } else {
            self.chain.base_fee
        };
        let paid = body
            .shielded_fee()
            .or(fee(base_fee, bytes, compute_used, body.tip));
        let fee_paid = paid.expect("it is at most fee_max, which the check compared it with");
        if let Outcome::Failed { .. } = outcome {
            self.state.rollback();
            account.balance = unreserved;
        }
        let refund = expect_within_supply(body.fee_max.checked_sub(fee_paid));
        account.balance = expect_within_supply(account.balance.checked_add(refund));
        account.nonce = next_nonce;
        self.state.put_account(sender, &account);
        let receipt = Receipt {
            transaction: id,
            fee_paid,
            compute_used,
            outcome,
        };
        self.add_receipt(receipt)?;
        if is_free {
            *self.sent_counts.entry(sender).or_default() += 1;
        }
        self.charge(fee_paid, body.tip);
        self.used = self.used.plus(bytes, compute_used);
        Ok(())
    }

    /// Adds the receipt of a transaction. Rolls back the transaction if the block would
    /// write too much.
    fn add_receipt(&mut self, receipt: Receipt) -> Result<(), InvalidTransaction> {
        let other_bytes = self.other_bytes + receipt_bytes(&receipt);
        let needed = byte_count(self.state.write_bytes() + other_bytes);
        if needed > BLOCK_WRITE_BYTES_MAX {
            self.state.rollback();
            return Err(InvalidTransaction::TooManyWrites { needed });
        }
        self.other_bytes = other_bytes;
        self.receipts.push(receipt);
        Ok(())
    }

    fn check(
        &self,
        body: &TransactionBody,
        bytes: ByteCount,
        account: &AccountState,
    ) -> Result<Nonce, InvalidTransaction> {
        let conditions = Conditions {
            parameters: &self.rules.config.parameters,
            height: self.context.height,
            base_fee: self.chain.base_fee,
        };
        // Repeats a stateless check, because `shielded_action` ignores transactions with several actions.
        if !body.actions.is_empty() {
            body.check_actions()?;
        }
        let next_nonce = conditions.check(body, bytes, account)?;
        if let Some(max) = self.rules.config.free_transactions_per_block()
            && self.sent_counts.get(&body.sender.address()) >= Some(&max)
        {
            return Err(InvalidTransaction::RateLimited { max });
        }
        let left = self.remaining_capacity();
        if body.compute_max > left.compute {
            return Err(InvalidTransaction::NoComputeLeft {
                given: body.compute_max,
                left: left.compute,
            });
        }
        if bytes > left.bytes {
            return Err(InvalidTransaction::NoRoomLeft {
                bytes,
                left: left.bytes,
            });
        }
        Ok(next_nonce)
    }

    /// Runs the actions until one fails. Returns the compute used.
    fn run(
        &mut self,
        body: &TransactionBody,
        sender: Address,
        account: &mut AccountState,
    ) -> Result<(Compute, Outcome), StateError<R::Error>> {
        self.state.set_savepoint();
        let mut actions = ActionExecutor {
            state: &mut self.state,
            rules: self.rules,
            sender,
            account,
            height: self.context.height,
            time: self.context.time,
            fee_max: body.fee_max,
            compute_left: 0,
            catalogs: &mut self.catalogs,
        };
        let mut used = TRANSACTION_COMPUTE.get();
        let mut events: Vec<Event> = Vec::with_capacity(body.actions.len());
        for (number, action) in body.actions.iter().enumerate() {
            let next = used.saturating_add(action_compute(action).get());
            let stop = if next > body.compute_max.get() {
                used = body.compute_max.get();
                ActionFailure::Action(ActionError::ComputeExceeded)
            } else {
                actions.compute_left = body.compute_max.get() - next;
                let result = actions.run(action);
                used = body.compute_max.get() - actions.compute_left;
                match result {
                    Ok(event) => {
                        events.push(event);
                        continue;
                    }
                    Err(stop) => stop,
                }
            };
            return match stop {
                ActionFailure::State(error) => Err(error),
                ActionFailure::Action(error) => {
                    Ok((Compute::new(used), failed_outcome(number, error)))
                }
            };
        }
        let events = List::new(events).expect("one for each action, and those are fewer");
        Ok((Compute::new(used), Outcome::Applied { events }))
    }

    fn charge(&mut self, fee_paid: Amount, tip: Amount) {
        let burned = expect_within_supply(fee_paid.checked_sub(tip));
        self.chain.burned = expect_within_supply(self.chain.burned.checked_add(burned));
        self.tips = expect_within_supply(self.tips.checked_add(tip));
    }

    fn membership(&mut self) -> Option<MembershipExecutor<'_, R>> {
        let BlockContext { height, time, .. } = self.context;
        MembershipExecutor::new(&mut self.state, self.rules, height, time)
    }

    /// Records the parent, and the validators that did not sign for it if the block has its certificate.
    /// Must be called before anything else.
    pub(crate) fn record_parent(
        &mut self,
        header: &Header,
        certificate: Option<&Certificate>,
    ) -> Result<(), StateError<R::Error>> {
        history::record_parent(&mut self.state, self.rules, header, certificate)?;
        let BlockContext {
            height,
            time,
            proposer,
        } = self.context;
        EvidenceWindow::advance(&mut self.state, self.rules, height, time)?;
        let voters = &self.rules.validators.last;
        match certificate {
            Some(Certificate::Quorum { signers, .. }) => {
                missed_blocks::record_missed_blocks(&mut self.state, signers, voters)?;
                self.membership().map_or(Ok(()), |mut membership| {
                    membership.track_votes(signers, proposer)
                })
            }
            Some(Certificate::Attested { quorum, .. })
                if !voters.is_quorum(quorum.signers.power(voters)) =>
            {
                self.membership().map_or(Ok(()), |mut membership| {
                    membership.jail_after_recovery(&quorum.signers)
                })
            }
            _ => Ok(()),
        }
    }

    /// Records the validators that are missing from the attestations of the block.
    pub(crate) fn record_attestations(
        &mut self,
        attestations: Option<&QuorumLink>,
    ) -> Result<(), StateError<R::Error>> {
        let Some(QuorumLink { signers, .. }) = attestations else {
            return Ok(());
        };
        missed_blocks::record_missed_blocks(
            &mut self.state,
            signers,
            &self.rules.validators.current,
        )?;
        let is_mined = self.is_mined;
        self.membership().map_or(Ok(()), |mut membership| {
            membership.track_attestations(signers, is_mined)
        })
    }

    /// Verifies evidence, and then does the same as [`Self::record_offence`].
    pub(crate) fn record_evidence(
        &mut self,
        evidence: &Evidence,
    ) -> Result<Result<(), InvalidEvidence>, StateError<R::Error>> {
        let genesis = self.rules.genesis;
        self.record_offence(evidence.offence(), |key| evidence.verify(genesis, key))
    }

    /// Records and punishes an offence, with the proposer's operator as the reporter. If the block must not
    /// include the evidence, returns the reason as the inner error, and changes nothing.
    pub(crate) fn record_offence(
        &mut self,
        offence: Offence,
        verify: impl FnOnce(&PublicKey) -> Result<(), EvidenceError>,
    ) -> Result<Result<(), InvalidEvidence>, StateError<R::Error>> {
        let BlockContext {
            height, proposer, ..
        } = self.context;
        let recorded = record_free_offence(&mut self.state, self.rules, height, offence, verify)?;
        let is_mined = self.is_mined;
        if let Ok(power_share) = recorded
            && let Some(mut membership) = self.membership()
        {
            let reporter = if is_mined {
                proposer
            } else {
                membership.validator(proposer)?.operator
            };
            membership.punish_double_signs(&[(offence, power_share)], reporter)?;
        }
        Ok(recorded.map(drop))
    }

    /// Returns the total of all deposits.
    pub(crate) fn deposits(&self) -> Result<Amount, StateError<R::Error>> {
        Ok(self.state.require::<Economy>(StateKey::Economy)?.deposits)
    }

    /// Discards the block and returns the receipt of its last transaction.
    pub fn into_last_receipt(mut self) -> Option<Receipt> {
        self.receipts.pop()
    }

    /// Finishes the block: updates the note tree, pays the tips, applies the rules of the membership, and sets the next
    /// base fee.
    pub fn finish(mut self) -> Result<ExecutionOutput, StateError<R::Error>> {
        shielded::update_note_tree(&mut self.state, self.context.height)?;
        let proposer = self.context.proposer;
        let (tips, burned, is_mined) = (self.tips, self.chain.burned, self.is_mined);
        let mining = self
            .rules
            .config
            .consensus
            .current
            .mining()
            .filter(|_| is_mined);
        let reward = mining.map_or(Amount::ZERO, |mining| mining.reward(self.context.height));
        let income = expect_within_supply(tips.checked_add(reward));
        if let Some(mut membership) = self.membership() {
            if is_mined {
                membership.pay_miner(proposer, tips, reward, burned)?;
            } else {
                membership.pay_proposer(proposer, tips)?;
            }
            membership.end_block(burned, (!is_mined).then_some(proposer))?;
        } else if income > Amount::ZERO {
            let mut account = self.state.account(proposer)?;
            account.balance = expect_within_supply(account.balance.checked_add(income));
            self.state.put_account(proposer, &account);
            if reward > Amount::ZERO {
                let mut economy: Economy = self.state.require(StateKey::Economy)?;
                economy.issued = expect_within_supply(economy.issued.checked_add(reward));
                self.state.put(StateKey::Economy, &economy);
            }
        }
        let config = &self.rules.config;
        self.chain.base_fee = match config.free_transactions_per_block() {
            // A fee that nobody pays could be raised for free, until no account can reserve it.
            Some(_) => config.parameters.base_fee_min,
            None => next_base_fee(self.chain.base_fee, self.used, &config.parameters),
        };
        self.state.put(StateKey::Chain, &self.chain);
        Ok(ExecutionOutput {
            write_bytes: byte_count(
                self.state.write_bytes() + self.receipts.iter().map(receipt_bytes).sum::<usize>(),
            ),
            writes: self.state.into_writes(),
            receipts: self.receipts,
        })
    }
}

fn byte_count(bytes: usize) -> ByteCount {
    ByteCount::new(bytes as u64)
}

pub(crate) fn failed_outcome(action: usize, error: ActionError) -> Outcome {
    Outcome::Failed {
        action: u16::try_from(action).expect("a transaction has at most 64 actions"),
        code: error.code(),
    }
}
