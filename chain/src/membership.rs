//! Validators that change: election, staking, slashing, rewards and governance.
//!
//! The rules apply to networks whose genesis has a membership. A block runs them in this order:
//!
//! 1. the parent certificate or the attestations jail for downtime (`downtime.rs`);
//! 2. evidence in the block slashes and tombstones (`slashing.rs`);
//! 3. transactions delegate (`staking.rs`), propose and vote (`governance.rs`);
//! 4. `end_block` pays tips, completes unbondings (`unbonding.rs`), decides and executes proposals, mints rewards at
//!    the end of an epoch (`rewards.rs`), and elects validators (`election.rs`).
//!
//! Invariants:
//! - balances, stakes, unpaid rewards, unbonding tokens, treasury and deposits add up to the issued
//!   tokens minus the burned ones, to the unit;
//! - the set that block *h* elects signs from height *h* + 2 on, and is never empty;
//! - stake can be slashed for as long as evidence from the heights at which it was bonded is valid;
//! - the work of a block does not depend on the number of delegators or voters.
//!
//! Failure model: a failed action is rolled back by its transaction. The steps of a block cannot
//! fail, except on a state that cannot be read.
//!
//! The rules follow the Cosmos SDK. Decision 39 lists the differences.

mod downtime;
mod election;
mod governance;
mod rewards;
mod slashing;
mod staking;
mod state;
mod tally;
mod unbonding;

use pyralog_genesis::{Genesis, Membership, MembershipParameters, StakeParameters};
use pyralog_primitives::codec::List;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::write_set::WriteSet;
use pyralog_primitives::{Address, Amount, DurationMs, Height, TimestampMs};

use election::Fallback;
pub(crate) use governance::VOTING_COUNT_MAX;
pub(crate) use state::CANDIDATE_COUNT_MAX;
pub use state::{
    Candidate, Candidates, Delegation, DelegatorState, Economy, Offender, Offenders, OpenProposal,
    OpenProposals, ProposalState, ProposalStatus, QueuePosition, Slash, Sweep, Tally, TallyResult,
    Unbonding, UnbondingTarget, ValidatorState, ValidatorStatus, VoteState,
};
pub(crate) use unbonding::{SLASHED_PER_BLOCK_MAX, UNBONDINGS_PER_BLOCK_MAX};

use crate::action_error::{ActionError, ActionFailure};
use crate::config::{ChainConfig, ValidatorSets};
use crate::evidence::EvidenceWindow;
use crate::fees::expect_within_supply;
use crate::history;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;

type StateResult<T, R> = Result<T, StateError<<R as StateReader>::Error>>;
type ActionResult<T, R> = Result<T, ActionFailure<<R as StateReader>::Error>>;

/// Applies the rules of a membership to the state during one block.
pub(crate) struct MembershipExecutor<'a, R> {
    state: &'a mut Overlay<R>,
    rules: &'a Rules,
    membership: &'a Membership,
    height: Height,
    time: TimestampMs,
}

impl<'a, R: StateReader> MembershipExecutor<'a, R> {
    /// Returns `None` if the validators of the network are fixed.
    pub(crate) fn new(
        state: &'a mut Overlay<R>,
        rules: &'a Rules,
        height: Height,
        time: TimestampMs,
    ) -> Option<Self> {
        Some(Self {
            state,
            rules,
            membership: rules.config.membership.as_ref()?,
            height,
            time,
        })
    }

    /// Pays the tips of a block to the validator that has proposed it.
    pub(crate) fn pay_proposer(&mut self, proposer: Address, tips: Amount) -> StateResult<(), R> {
        match self.stake_parameters() {
            Some(parameters) => self.pay_reward(parameters, proposer, tips),
            None if tips > Amount::ZERO => self.credit(self.validator(proposer)?.operator, tips),
            None => Ok(()),
        }
    }

    /// Ends a block. `burned_fees` is the total of all blocks; a mined block has no `proposer`.
    pub(crate) fn end_block(
        &mut self,
        burned_fees: Amount,
        proposer: Option<Address>,
    ) -> StateResult<(), R> {
        let mut is_epoch_end = false;
        if let Some(parameters) = self.stake_parameters() {
            self.sweep_unbondings(parameters)?;
            self.complete_unbondings(parameters)?;
            is_epoch_end = self
                .height
                .get()
                .is_multiple_of(parameters.epoch_blocks.get());
            if self.height == Height::FIRST {
                // Genesis may be long before the first block.
                let time = self.time;
                self.update_economy(|economy| economy.epoch_start = time)?;
            } else if is_epoch_end {
                self.mint_rewards(parameters, burned_fees)?;
            }
        }
        self.advance_proposals()?;
        let elected = match self.track_fallback(proposer)? {
            Fallback::Lasts => {
                EvidenceWindow::delay_election(self.state, self.height, is_epoch_end)?;
                None
            }
            Fallback::Absent if !is_epoch_end => self.change_within_epoch()?,
            Fallback::Absent | Fallback::Ends => self.elect()?,
        };
        self.advance_validator_sets(elected);
        Ok(())
    }

    /// Returns the parameters of staking; `None` in a consortium.
    fn stake_parameters(&self) -> Option<&'a StakeParameters> {
        match &self.membership.parameters {
            MembershipParameters::Stake(parameters) => Some(parameters),
            MembershipParameters::Members(_) => None,
        }
    }

    /// Returns a validator that the state refers to.
    pub(crate) fn validator(&self, validator: Address) -> StateResult<ValidatorState, R> {
        self.state.require(StateKey::Validator { validator })
    }

    /// Returns a validator that an action names.
    fn find_validator(&self, validator: Address) -> ActionResult<ValidatorState, R> {
        let found = self.state.read(&StateKey::Validator { validator })?;
        Ok(found.ok_or(ActionError::UnknownValidator)?)
    }

    fn put_validator(&mut self, record: &ValidatorState) {
        let validator = record.address();
        self.state.put(StateKey::Validator { validator }, record);
    }

    fn delegator(&self, delegator: Address) -> StateResult<DelegatorState, R> {
        let found = self.state.read(&StateKey::Delegator { delegator })?;
        Ok(found.unwrap_or_default())
    }

    fn put_delegator(&mut self, delegator: Address, record: &DelegatorState) {
        let key = StateKey::Delegator { delegator };
        if *record == DelegatorState::default() {
            self.state.set(key, None);
        } else {
            self.state.put(key, record);
        }
    }

    fn economy(&self) -> StateResult<Economy, R> {
        self.state.require(StateKey::Economy)
    }

    fn update_economy(&mut self, change: impl FnOnce(&mut Economy)) -> StateResult<(), R> {
        let mut economy = self.economy()?;
        change(&mut economy);
        self.state.put(StateKey::Economy, &economy);
        Ok(())
    }

    fn burn(&mut self, amount: Amount) -> StateResult<(), R> {
        self.update_economy(|economy| economy.burned = add(economy.burned, amount))
    }

    fn credit(&mut self, address: Address, amount: Amount) -> StateResult<(), R> {
        if amount > Amount::ZERO {
            let mut account = self.state.account(address)?;
            account.balance = add(account.balance, amount);
            self.state.put(StateKey::Account { address }, &account);
        }
        Ok(())
    }

    /// Takes tokens from an account; fails with `error` if it has too few.
    fn debit(
        &mut self,
        address: Address,
        amount: Amount,
        error: ActionError,
    ) -> ActionResult<(), R> {
        let mut account = self.state.account(address)?;
        account.balance = account.balance.checked_sub(amount).ok_or(error)?;
        self.state.put(StateKey::Account { address }, &account);
        Ok(())
    }

    fn charge_deposit(&mut self, payer: Address, amount: Amount) -> ActionResult<(), R> {
        self.debit(payer, amount, ActionError::BalanceBelowDeposit)?;
        Ok(self.update_economy(|economy| economy.deposits = add(economy.deposits, amount))?)
    }

    fn refund_deposit(&mut self, payer: Address, amount: Amount) -> StateResult<(), R> {
        self.update_economy(|economy| economy.deposits = subtract(economy.deposits, amount))?;
        self.credit(payer, amount)
    }

    fn time_after(&self, duration: DurationMs) -> TimestampMs {
        TimestampMs::new(self.time.get().saturating_add(duration.get()))
    }
}

/// Adds the economy, and the initial state of the membership if the network has one.
pub(crate) fn write_genesis_state(genesis: &Genesis, state: &mut WriteSet) {
    let Some(membership) = genesis.membership() else {
        let issued =
            expect_within_supply(Amount::checked_sum(genesis.accounts().values().copied()));
        state.put(
            StateKey::Economy,
            &Economy {
                issued,
                ..Economy::default()
            },
        );
        return;
    };
    let sets = ValidatorSets::of(genesis);
    let mut economy = Economy {
        issued: genesis.total_supply(),
        ..Economy::default()
    };
    let mut candidates = Vec::new();
    for initial in genesis.validators() {
        let name = initial
            .name
            .as_str()
            .parse()
            .expect("both names have the same rule");
        let (validator, operator) = (initial.address(), initial.operator());
        let mut record = ValidatorState::new(name, initial.public_key, operator, genesis.time());
        record.stake = initial.stake;
        record.commission = initial.commission;
        if let MembershipParameters::Stake(_) = membership.parameters {
            record.shares = initial.stake.get();
            let delegation = Delegation {
                validator,
                shares: record.shares,
                reward_index: 0,
            };
            let delegator = DelegatorState {
                delegations: List::new(vec![delegation]).expect("the list has room for one"),
                ..DelegatorState::default()
            };
            state.put(
                StateKey::Delegator {
                    delegator: operator,
                },
                &delegator,
            );
        } else {
            // The stake of a member is only its weight.
            economy.issued = subtract(economy.issued, initial.stake);
        }
        state.put(StateKey::Validator { validator }, &record);
        candidates.push(Candidate {
            validator,
            operator,
        });
    }
    if let MembershipParameters::Stake(parameters) = &membership.parameters {
        economy.inflation = rewards::initial_inflation(parameters);
    }
    let candidates = List::new(candidates).expect("the list has room for a validator set");
    state.put(StateKey::Candidates, &Candidates(candidates));
    state.put(StateKey::Economy, &economy);
    state.put(StateKey::OpenProposals, &OpenProposals::default());
    state.put(StateKey::Config, &ChainConfig::of(genesis));
    state.put(StateKey::ValidatorSets, &sets);
    history::write_genesis_state(state);
}

fn add(one: Amount, other: Amount) -> Amount {
    expect_within_supply(one.checked_add(other))
}

fn subtract(whole: Amount, part: Amount) -> Amount {
    expect_within_supply(whole.checked_sub(part))
}

/// Returns `a × b ÷ divisor`, rounded down; `None` if the divisor is zero or the result overflows.
fn mul_div(a: u128, b: u128, divisor: u128) -> Option<u128> {
    match a.checked_mul(b) {
        Some(product) => product.checked_div(divisor),
        None if divisor == 0 => None,
        None => (num_bigint::BigUint::from(a) * b / divisor).try_into().ok(),
    }
}

/// Returns the fraction `part ÷ whole` of a number, rounded down; zero if `whole` is zero.
fn pro_rata(number: u128, part: u128, whole: u128) -> u128 {
    debug_assert!(part <= whole);
    mul_div(number, part, whole).unwrap_or(0)
}
