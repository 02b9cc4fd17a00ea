//! Reference model of `docs/src/spec/membership.md`, made of maps and sums.
//!
//! It uses the types of the ledger only as plain data, and none of its arithmetic. It has no running
//! tallies, and a failed transaction restores a copy of the whole model.

mod election;
mod governance;
mod slashing;
mod staking;
mod state;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use num_bigint::BigUint;
use pyralog_chain::membership::{Offender, Sweep, Unbonding, ValidatorStatus};
use pyralog_chain::{ActionError, EvidenceWindow};
use pyralog_genesis::{Genesis, MembershipKind};
use pyralog_primitives::action::{Action, Key, Name, Value};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::governance::Upgrade;
use pyralog_primitives::staking::{Moniker, Registration};
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::vote::{Evidence, Offence};
use pyralog_primitives::{Address, GenesisHash, PublicKey};

use self::governance::Proposal;
use super::actions::TOKEN;
use crate::model::TransactionResult;

/// 100% in basis points.
const WHOLE: u128 = 10_000;
/// Scale of rates, ratios and reward indexes.
const SCALE: u128 = 1_000_000_000_000_000_000;

/// Voting power of each validator of a set.
pub(super) type Powers = BTreeMap<Address, u128>;

/// Returns `a × b ÷ c`, or `u128::MAX` if that is less.
fn mul_div(a: u128, b: u128, c: u128) -> u128 {
    u128::try_from(BigUint::from(a) * b / c).unwrap_or(u128::MAX)
}

fn ensure(condition: bool, error: ActionError) -> Result<(), ActionError> {
    if condition { Ok(()) } else { Err(error) }
}

#[derive(Clone, Debug)]
pub(super) struct Validator {
    name: Moniker,
    key: PublicKey,
    pub(super) operator: Address,
    pub(super) status: ValidatorStatus,
    stake: u128,
    shares: u128,
    pub(super) commission: u128,
    commission_raised_at: u64,
    reward_index: u128,
    rewards: u128,
    power_share: u128,
    window: u64,
    missed: u64,
    offence_height: Option<u64>,
    slashed_fraction: u128,
}

impl Validator {
    pub(super) fn worth(&self, shares: u128) -> u128 {
        mul_div(self.stake, shares, self.shares.max(1))
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Delegation {
    pub(super) delegator: Address,
    pub(super) validator: Address,
    pub(super) shares: u128,
    reward_index: u128,
}

/// Input of a block.
pub(super) struct BlockInput {
    pub(super) time: u64,
    pub(super) proposer: Address,
    /// Validators of the parent that are missing from its certificate.
    pub(super) missing: BTreeSet<Address>,
    pub(super) evidence: Vec<Evidence>,
    pub(super) transactions: Vec<Transaction>,
}

/// Valid evidence of a block, and the result of each transaction; `None` if it is invalid.
pub(super) struct BlockOutput {
    pub(super) evidence: Vec<Evidence>,
    pub(super) results: Vec<Option<TransactionResult>>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Model {
    genesis: Option<GenesisHash>,
    pub(super) has_staking: bool,
    pub(super) height: u64,
    time: u64,
    /// Parameters of this block.
    parameters: BTreeMap<&'static str, u128>,
    /// Parameters of the next block.
    pub(super) next_parameters: BTreeMap<&'static str, u128>,
    /// Minimum and maximum of each mutable parameter.
    bounds: BTreeMap<&'static str, [u128; 2]>,
    pub(super) scheduled_upgrade: Option<Upgrade>,
    pub(super) active_upgrade: Option<Upgrade>,
    /// Sets of this height and of the next two.
    pub(super) sets: [Powers; 3],
    pub(super) transition_count: u64,
    /// Elected sets by their first height.
    history: Rc<BTreeMap<u64, Powers>>,

    balances: BTreeMap<Address, u128>,
    nonces: BTreeMap<Address, u64>,
    owners: BTreeMap<Name, Address>,
    entries: BTreeMap<(Name, Key), Value>,
    base_fee: u128,
    burned_fees: u128,

    issued: u128,
    burned: u128,
    pub(super) treasury: u128,
    deposits: u128,
    inflation: u128,
    epoch_start: u64,

    pub(super) validators: BTreeMap<Address, Validator>,
    pub(super) candidates: Vec<Address>,
    has_list_changed: bool,
    next_removal: u64,
    unpaid_tallies: usize,
    evidence_window: EvidenceWindow,
    /// Number of each validator's offences that came in blocks.
    free_offences: BTreeMap<Address, u8>,
    /// Proposals and validators with a running tally, which has cost a deposit.
    tallies: BTreeSet<(usize, Address)>,
    /// All delegations, oldest first.
    pub(super) delegations: Vec<Delegation>,
    /// Pending unbondings with their accounts, oldest first.
    unbondings: Vec<(Address, Unbonding)>,
    completed_count: u64,
    sweep: Sweep,
    offences: BTreeMap<Offence, u64>,
    offenders: Vec<Offender>,
    pub(super) proposals: Vec<Proposal>,
    /// Rules that have applied. They show that a run is not trivial.
    pub(super) reached: BTreeSet<&'static str>,
}

impl Model {
    pub(super) fn new(genesis: &Genesis) -> Self {
        let membership = genesis.membership().unwrap();
        let mut model = Self {
            genesis: Some(genesis.hash()),
            has_staking: membership.kind() == MembershipKind::Stake,
            time: genesis.time().get(),
            base_fee: genesis.parameters().base_fee_initial.get(),
            ..Self::default()
        };
        for entry in membership.entries(genesis.parameters()) {
            model.parameters.insert(entry.name, entry.value.number());
            if let Some([min, max]) = entry.bounds {
                let bounds = [min.number(), max.number()];
                model.bounds.insert(entry.name, bounds);
            }
        }
        model.next_parameters = model.parameters.clone();
        for (address, balance) in genesis.accounts() {
            model.credit(*address, balance.get());
            model.issued += balance.get();
        }
        let mut validators = genesis.validators().to_vec();
        validators.sort_by_key(|validator| validator.public_key.address());
        for validator in validators {
            let (name, operator) = (validator.name.to_string(), validator.operator());
            let address = model.register(name.parse().unwrap(), validator.public_key, operator);
            let stake = validator.stake.get();
            if model.has_staking {
                model.validator_mut(address).commission = validator.commission.get();
                model.bond(operator, address, stake).unwrap();
                model.issued += stake;
            } else {
                model.validator_mut(address).stake = stake;
            }
            model.sets[2].insert(address, stake / TOKEN);
        }
        model.history = Rc::new([(0, model.sets[2].clone())].into());
        model.sets = [0, 1, 2].map(|_| model.sets[2].clone());
        if model.has_staking {
            let sum = model.parameter("inflation_min") + model.parameter("inflation_max");
            model.inflation = sum * (SCALE / WHOLE) / 2;
        }
        model
    }

    /// Executes a block in the steps of the section "Order of a block".
    pub(super) fn execute_block(&mut self, block: &BlockInput) -> BlockOutput {
        self.height += 1;
        self.time = block.time;
        self.parameters = self.next_parameters.clone();
        self.has_list_changed = false;
        let period = if self.has_staking {
            self.period("unbonding_time")
        } else {
            self.period("trusting_period") / 2 * 3
        };
        crate::model::sample(&mut self.evidence_window, self.height, self.time, period);
        if self.has_staking && self.height == 1 {
            self.epoch_start = self.time;
        }
        let [last, current, next] = self.sets.clone();
        self.transition_count += u64::from(last != current);
        self.sets = [current, next.clone(), next];
        if self.has_staking {
            self.count_downtime(&block.missing, block.proposer);
        }
        let operator = self.validators[&block.proposer].operator;
        let mut evidence = block.evidence.clone();
        evidence.sort_by_key(Canonical::encode);
        evidence.retain(|evidence| {
            let count = self
                .free_offences
                .get(&evidence.accused())
                .copied()
                .unwrap_or(0);
            let is_valid = count < 64 && self.report_evidence(operator, evidence).is_ok();
            if is_valid {
                self.free_offences.insert(evidence.accused(), count + 1);
            }
            is_valid
        });
        let (results, tips) = self.execute_transactions(&block.transactions);
        let is_epoch_end =
            self.has_staking && self.height.is_multiple_of(self.period("epoch_blocks"));
        if self.has_staking {
            self.reward(block.proposer, tips);
            self.sweep_unbondings();
            self.complete_unbondings();
        } else {
            self.credit(operator, tips);
        }
        if is_epoch_end {
            self.end_epoch();
        }
        self.process_proposals();
        self.elect_if_due(is_epoch_end);
        BlockOutput { evidence, results }
    }

    /// Executes the valid transactions and adjusts the base fee. Returns the results and the tips.
    fn execute_transactions(
        &mut self,
        transactions: &[Transaction],
    ) -> (Vec<Option<TransactionResult>>, u128) {
        let bytes_max = self.period("block_bytes_max") - 40 * 1024;
        let compute_max = self.period("block_compute_max");
        let rate_limit = self.parameters.get("free_transactions_per_block").copied();
        let rate_limit = rate_limit.filter(|limit| *limit > 0);
        let (mut bytes, mut compute, mut tips) = (0, 0, 0);
        let mut counts = BTreeMap::<Address, u128>::new();
        let mut results = Vec::new();
        for transaction in transactions {
            let (body, length) = (&transaction.body, transaction.encode().len() as u64);
            let sender = body.sender.address();
            let count = counts.entry(sender).or_default();
            let units = u128::from(length + body.compute_max.get());
            let is_valid = body.nonce.get() == self.nonces.get(&sender).copied().unwrap_or(0)
                && self.base_fee * units + body.tip.get() <= body.fee_max.get()
                && body.fee_max.get() <= self.balance(sender)
                && compute + body.compute_max.get() <= compute_max
                && bytes + length <= bytes_max
                && rate_limit.is_none_or(|limit| *count < limit);
            results.push(is_valid.then(|| {
                let price = rate_limit.map_or(self.base_fee, |_| 0);
                let result = self.execute_transaction(body, length, price);
                *count += 1;
                bytes += length;
                compute += result.1;
                tips += body.tip.get();
                result
            }));
        }
        let used = u128::from((bytes * 1000 / bytes_max).max(compute * 1000 / compute_max));
        let step = (self.base_fee * used.abs_diff(500) / 500 / 8).max(1);
        if used > 500 {
            self.base_fee += step;
        } else if used < 500 {
            self.base_fee -= step;
        }
        self.base_fee = self.base_fee.max(self.parameter("base_fee_min"));
        if rate_limit.is_some() {
            self.base_fee = self.parameter("base_fee_min");
        }
        (results, tips)
    }

    fn execute_transaction(
        &mut self,
        body: &TransactionBody,
        length: u64,
        price: u128,
    ) -> TransactionResult {
        let sender = body.sender.address();
        *self.nonces.entry(sender).or_default() += 1;
        *self.balances.get_mut(&sender).unwrap() -= body.fee_max.get();
        let before = self.clone();
        let (mut compute, mut failure) = (2000, None);
        for (index, action) in (0..).zip(body.actions.iter()) {
            compute += match action {
                Action::Transfer { .. } => 4000,
                Action::Put { key, value, .. } => 6000 + 20 * (key.len() + value.len()) as u64,
                Action::Delete { .. } => 6000,
                _ => 400_000,
            };
            if let Err(error) = self.execute_action(sender, action).and_then(|()| {
                (0..std::mem::take(&mut self.unpaid_tallies))
                    .try_for_each(|_| self.pay_deposit(sender, 64))
            }) {
                failure = Some((index, error));
                break;
            }
        }
        if failure.is_some() {
            *self = before;
        }
        let burned = price * u128::from(length + compute);
        let fee = burned + body.tip.get();
        self.credit(sender, body.fee_max.get() - fee);
        self.burned_fees += burned;
        (fee, compute, failure)
    }

    fn execute_action(&mut self, sender: Address, action: &Action) -> Result<(), ActionError> {
        match action {
            Action::Transfer { to, amount } => {
                let is_new = self.balance(*to) == 0 && !self.nonces.contains_key(to);
                self.debit(sender, amount.get(), ActionError::BalanceTooLow)?;
                self.credit(*to, amount.get());
                if is_new && amount.get() > 0 {
                    self.pay_deposit(sender, 24)?;
                }
                Ok(())
            }
            Action::Put {
                namespace,
                key,
                value,
            } => {
                match self.owners.insert(namespace.clone(), sender) {
                    Some(owner) => ensure(owner == sender, ActionError::ForeignNamespace)?,
                    None => self.pay_deposit(sender, namespace.as_str().len() + 20)?,
                }
                let entry = (namespace.clone(), key.clone());
                let key_bytes = namespace.as_str().len() + key.len();
                if let Some(old) = self.entries.insert(entry, value.clone()) {
                    self.refund_deposit(sender, key_bytes + old.len());
                }
                self.pay_deposit(sender, key_bytes + value.len())
            }
            Action::Delete { namespace, key } => {
                let owner = self.owners.get(namespace).unwrap_or(&sender);
                ensure(*owner == sender, ActionError::ForeignNamespace)?;
                let removed = self.entries.remove(&(namespace.clone(), key.clone()));
                self.refund_deposit(
                    sender,
                    namespace.as_str().len()
                        + key.len()
                        + removed.ok_or(ActionError::UnknownKey)?.len(),
                );
                self.reached.insert("state deposit returned");
                Ok(())
            }
            Action::Staking(action) => self.execute_staking(sender, action),
            Action::Governance(action) => self.execute_governance(sender, action),
            Action::ReportEvidence { evidence } => {
                self.report_evidence(sender, evidence)?;
                self.pay_deposit(sender, 8)
            }
            _ => unreachable!("the model of fixed validators has the other actions"),
        }
    }

    pub(super) fn parameter(&self, name: &str) -> u128 {
        self.parameters[name]
    }

    /// Returns a parameter that is a duration or a count.
    fn period(&self, name: &str) -> u64 {
        self.parameter(name).try_into().unwrap()
    }

    pub(super) fn balance(&self, address: Address) -> u128 {
        self.balances.get(&address).copied().unwrap_or(0)
    }

    fn credit(&mut self, address: Address, amount: u128) {
        *self.balances.entry(address).or_default() += amount;
    }

    fn debit(
        &mut self,
        from: Address,
        amount: u128,
        error: ActionError,
    ) -> Result<(), ActionError> {
        let rest = self.balance(from).checked_sub(amount).ok_or(error)?;
        self.balances.insert(from, rest);
        Ok(())
    }

    fn price(&self, bytes: usize) -> u128 {
        self.parameter("state_deposit") + bytes as u128 * self.parameter("state_byte_deposit")
    }

    fn refund_deposit(&mut self, sender: Address, bytes: usize) {
        self.deposits -= self.price(bytes);
        self.credit(sender, self.price(bytes));
    }

    fn pay_deposit(&mut self, sender: Address, bytes: usize) -> Result<(), ActionError> {
        let deposit = self.price(bytes);
        self.debit(sender, deposit, ActionError::BalanceBelowDeposit)?;
        self.deposits += deposit;
        Ok(())
    }

    fn validator_mut(&mut self, address: Address) -> &mut Validator {
        self.validators.get_mut(&address).unwrap()
    }

    fn find_validator(&self, address: Address) -> Result<&Validator, ActionError> {
        let validator = self.validators.get(&address);
        validator.ok_or(ActionError::UnknownValidator)
    }

    fn check_registration(&self, registration: &Registration) -> Result<(), ActionError> {
        let is_valid = registration.is_valid(self.genesis.unwrap());
        ensure(is_valid, ActionError::InvalidRegistration)?;
        let exists = self.validators.contains_key(&registration.key.address());
        ensure(!exists, ActionError::ValidatorExists)
    }

    /// Adds a candidate without stake.
    fn register(&mut self, name: Moniker, key: PublicKey, operator: Address) -> Address {
        let validator = Validator {
            name,
            key,
            operator,
            status: ValidatorStatus::Inactive,
            stake: 0,
            shares: 0,
            commission: 0,
            commission_raised_at: self.time,
            reward_index: 0,
            rewards: 0,
            power_share: 0,
            window: 0,
            missed: 0,
            offence_height: None,
            slashed_fraction: 0,
        };
        self.validators.insert(key.address(), validator);
        self.set_status(key.address(), ValidatorStatus::Candidate);
        key.address()
    }

    fn is_candidate(&self, address: Address) -> bool {
        self.validators[&address].status == ValidatorStatus::Candidate
    }

    fn is_punished(&self, address: Address) -> bool {
        matches!(
            self.validators[&address].status,
            ValidatorStatus::Jailed { .. } | ValidatorStatus::Tombstoned
        )
    }

    fn set_status(&mut self, address: Address, status: ValidatorStatus) {
        self.has_list_changed |= self.validators[&address].status != status;
        self.validator_mut(address).status = status;
        self.candidates.retain(|candidate| *candidate != address);
        if self.is_candidate(address) {
            self.candidates.push(address);
        }
    }
}
