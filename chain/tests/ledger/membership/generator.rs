//! Random networks and blocks. Most actions are plausible in the state of the model, and many are
//! at a boundary.

use pyralog_chain::membership::{ProposalStatus, ValidatorStatus};
use pyralog_genesis::{
    GenesisParts, MembersParameters, MembershipKind, MembershipParameters, ParameterRange,
    StakeParameters,
};
use pyralog_primitives::action::{Action, Key, Name, Value};
use pyralog_primitives::codec::List;
use pyralog_primitives::governance::{ProposalContent, Upgrade, VoteOption};
use pyralog_primitives::staking::{Registration, StakingAction};
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{
    Address, Amount, BasisPoints, BlockCount, Compute, DurationMs, GenesisHash, Hash, Height,
    ParameterValue, VotingPower,
};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

use super::actions::{
    TOKEN, account, consensus_key, delegate, double_vote, propose, redelegate, registration,
    report, undelegate, unjail, validator, validator_number, vote,
};
use super::harness::Harness;
use super::model::Model;
use super::network::{DAY, Network, SECOND, genesis_parts};
use crate::fixtures::CHAIN_ID;

/// Accounts that genesis funds.
const FUNDED_COUNT: usize = 14;
const ACCOUNT_COUNT: usize = 20;
const VALIDATOR_COUNT: usize = 28;

/// Source of the genesis and the blocks of one network.
pub(super) struct Generator {
    rng: ChaCha8Rng,
    /// Milliseconds of which most periods and block intervals are a multiple, so that deadlines
    /// often equal the time of a block.
    tick: u64,
    /// Earlier evidence, for replays.
    evidence: Vec<Evidence>,
}

impl Generator {
    pub(super) fn new(seed: u64) -> Self {
        Self {
            rng: ChaCha8Rng::seed_from_u64(seed),
            tick: [SECOND, DAY / 8, 2 * DAY][usize::try_from(seed % 3).unwrap()],
            evidence: Vec::new(),
        }
    }

    fn below<T: TryFrom<u128> + TryInto<u128>>(&mut self, bound: T) -> T {
        let random = u128::from(self.rng.next_u64()) << 64 | u128::from(self.rng.next_u64());
        let bound: u128 = bound.try_into().ok().unwrap();
        T::try_from(random % bound.max(1)).ok().unwrap()
    }

    fn is_one_in(&mut self, count: u32) -> bool {
        self.below(count) == 0
    }

    fn choose<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        items.get(self.below(items.len())).copied()
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        self.choose(items).unwrap()
    }

    fn points(&mut self, choices: &[u128]) -> BasisPoints {
        BasisPoints::saturating(self.pick(choices))
    }

    fn ticks(&mut self, choices: &[u64]) -> DurationMs {
        DurationMs::new(self.pick(choices) * self.tick)
    }

    pub(super) fn genesis(&mut self, kind: MembershipKind, supply_tokens: u128) -> GenesisParts {
        let (voting_period, timelock) = (self.ticks(&[6, 12]), self.ticks(&[0, 3, 6]));
        let state_deposit = Amount::new(self.pick(&[1, TOKEN / 100, TOKEN, 3 * TOKEN]));
        let membership = match kind {
            MembershipKind::Members => MembershipParameters::Members(MembersParameters {
                voting_period,
                timelock,
                free_transactions_per_block: self.pick(&[0, 2]),
            }),
            MembershipKind::Stake => MembershipParameters::Stake(Box::new(StakeParameters {
                voting_period,
                timelock,
                proposal_deposit: Amount::from_tokens(5),
                epoch_blocks: BlockCount::new(self.pick(&[2, 5, 13])),
                validator_count_max: self.pick(&[4, 7, 12]),
                self_stake_min: Amount::from_tokens(self.pick(&[1, 10])),
                delegation_min: Amount::new(self.pick(&[TOKEN / 1000, TOKEN])),
                unbonding_time: self.ticks(&[25, 160, 180]),
                commission_min: self.points(&[0, 300, 500]),
                downtime_window_blocks: BlockCount::new(self.pick(&[37, 90])),
                downtime_missed_max: self.points(&[2000, 5000]),
                downtime_slash: self.points(&[1, 137, 500]),
                jail_duration: self.ticks(&[3, 10]),
                inflation_min: self.points(&[0, 201]),
                inflation_max: self.points(&[800, 10_000]),
                bonded_target: self.points(&[1500, 6000]),
                ..StakeParameters::default()
            })),
        };
        let part = supply_tokens * TOKEN / 32;
        let has_equal_stakes = self.is_one_in(3);
        let mut stakes = vec![part; 2 + self.below(6usize)];
        if !has_equal_stakes {
            stakes.fill_with(|| part / 2 + self.below(part));
        }
        let mut balances = vec![part; FUNDED_COUNT];
        balances[0] += supply_tokens * TOKEN - stakes.iter().chain(&balances).sum::<u128>();
        let mut parts = genesis_parts(membership, &balances, &stakes);
        let compute_min = if kind == MembershipKind::Stake {
            40_000_000
        } else {
            9_000_000
        };
        parts.parameters.block_compute_max = Compute::new(self.pick(&[compute_min, 50_000_000]));
        parts.parameters.state_deposit = state_deposit;
        let bound = ParameterRange {
            name: "base_fee_min".parse().unwrap(),
            min: ParameterValue::new(9),
            max: ParameterValue::new(30),
        };
        parts.membership.as_mut().unwrap().bounds = List::new(vec![bound]).unwrap();
        if kind == MembershipKind::Stake {
            for validator in &mut parts.validators {
                validator.commission = self.points(&[0, 1000, 3333, 10_000]);
                *validator = validator.clone().signed(
                    CHAIN_ID,
                    consensus_key(validator_number(validator.address())),
                );
            }
        }
        parts
    }

    /// Chooses the time, the proposer, the signers, the evidence and the transactions of a block.
    pub(super) fn fill_block(&mut self, harness: &mut Harness) {
        let Harness { network, model, .. } = harness;
        network.interval = match self.below(600) {
            0 => 400 * DAY,
            1..=12 => 1,
            _ => self.tick * self.pick(&[1, 2]),
        };
        let set: Vec<Address> = model.sets[1].keys().copied().collect();
        if self.is_one_in(20) {
            network.offline.insert(self.pick(&set));
        }
        network.offline.retain(|_| !self.is_one_in(50));
        let mut proposers = set.clone();
        proposers.retain(|one| !network.offline.contains(one) || self.is_one_in(20));
        network.proposer = self.choose(&proposers);
        while self.is_one_in(12) {
            network.evidence.push(self.evidence(network.hash(), model));
        }
        for _ in 0..self.below(14) {
            let (sender, first) = self.action(network.hash(), model, None);
            let mut actions = vec![first];
            while actions.len() < 4 && self.is_one_in(5) {
                actions.push(self.action(network.hash(), model, Some(sender)).1);
            }
            let tip = self.below(TOKEN / 20) * self.below(2);
            network.submit_with_tip(sender, actions, tip);
        }
        if self.is_one_in(3) {
            self.submit_votes(network, model);
        }
    }

    /// Lets many accounts vote on one proposal, mostly alike.
    fn submit_votes(&mut self, network: &mut Network, model: &Model) {
        let Some(proposal) = self.choose(&proposals_in_voting(model)) else {
            return;
        };
        let majority = if self.is_one_in(4) {
            self.pick(&VoteOption::ALL)
        } else {
            VoteOption::Yes
        };
        for sender in 0..ACCOUNT_COUNT {
            let operates = |one| model.validators[one].operator == account(sender);
            if model.candidates.iter().any(operates) && !self.is_one_in(10) {
                network.submit(sender, vote(proposal, majority));
            }
        }
    }

    /// Returns a sender and its action.
    fn action(
        &mut self,
        genesis: GenesisHash,
        model: &Model,
        sender: Option<usize>,
    ) -> (usize, Action) {
        let is_free = sender.is_none() && !self.is_one_in(8);
        let anyone = sender.unwrap_or_else(|| self.below(ACCOUNT_COUNT));
        let number = self.validator(model);
        let record = model.validators.get(&validator(number));
        let operator = record.filter(|_| is_free).map(|record| record.operator);
        let operator = operator.map_or(anyone, account_number);
        let staking_share = if model.has_staking { 60 } else { 2 };
        if self.below(100) < staking_share {
            return match self.below(20) {
                0..=1 => (operator, self.edit(model, number)),
                2..=4 => self
                    .unjail(model)
                    .filter(|_| is_free)
                    .unwrap_or((operator, unjail(number))),
                _ => (anyone, self.staking(genesis, model, anyone)),
            };
        }
        match self.below(20) {
            0..=7 => (anyone, self.plain(model, anyone)),
            8..=9 => (anyone, report(&self.evidence(genesis, model))),
            10..=13 => (operator, propose(self.content(genesis, model))),
            _ => {
                let any = self.below(model.proposals.len() as u64 + 2);
                let open = self.choose(&proposals_in_voting(model));
                let proposal = open.filter(|_| !self.is_one_in(6)).unwrap_or(any);
                let sender = self.pick(&[anyone, operator]);
                (sender, vote(proposal, self.pick(&VoteOption::ALL)))
            }
        }
    }

    /// Returns the number of a validator: usually a candidate, sometimes an unknown one.
    fn validator(&mut self, model: &Model) -> usize {
        match self.choose(&model.candidates) {
            Some(candidate) if !self.is_one_in(5) => validator_number(candidate),
            _ => self.below(VALIDATOR_COUNT),
        }
    }

    /// Returns an amount of at most about `whole`, often next to `min` or `whole`.
    fn amount(&mut self, whole: u128, min: u128) -> u128 {
        match self.below(30) {
            0 => self.pick(&[0, u128::MAX]),
            1..=3 => (min + self.below(3)).saturating_sub(1),
            4..=6 => (whole + self.below(3)).saturating_sub(1),
            7..=9 => (whole + self.below(3)).saturating_sub(min + 1),
            _ => self.below(whole) >> self.below(6u32),
        }
    }

    fn plain(&mut self, model: &Model, sender: usize) -> Action {
        let owner = if self.is_one_in(8) { 0 } else { sender };
        let namespace = Name::new(format!("n{owner}")).unwrap();
        let key = Key::new(vec![self.below(3)]).unwrap();
        match self.below(4) {
            0 => {
                let value = Value::new(vec![1; self.below(20)]).unwrap();
                Action::Put {
                    namespace,
                    key,
                    value,
                }
            }
            1 => Action::Delete { namespace, key },
            _ => Action::Transfer {
                to: account(self.below(ACCOUNT_COUNT + 10)),
                amount: Amount::new(self.amount(model.balance(account(sender)), TOKEN / 2)),
            },
        }
    }

    fn registration(&mut self, genesis: GenesisHash, operator: usize) -> Registration {
        let number = self.below(VALIDATOR_COUNT);
        let mut signed = registration(genesis, number, operator);
        match self.below(16) {
            0 => signed.operator = account(ACCOUNT_COUNT),
            1 => signed = registration(foreign_network(), number, operator),
            2 => signed = registration(genesis, number, self.below(ACCOUNT_COUNT)),
            _ => {}
        }
        signed
    }

    fn edit(&mut self, model: &Model, number: usize) -> Action {
        let record = model.validators.get(&validator(number));
        let commission = record.map_or(0, |record| record.commission);
        let rates = [
            0,
            300,
            400,
            600,
            commission,
            commission + 100,
            commission + 101,
        ];
        Action::Staking(StakingAction::EditValidator {
            validator: validator(number),
            name: self.is_one_in(3).then(|| "renamed".parse().unwrap()),
            commission: Some(self.points(&rates)).filter(|_| !self.is_one_in(6)),
        })
    }

    /// Returns the attempt of an operator to make its validator a candidate again.
    fn unjail(&mut self, model: &Model) -> Option<(usize, Action)> {
        let mut waiting: Vec<_> = model.validators.iter().collect();
        waiting.retain(|(_, record)| {
            matches!(
                record.status,
                ValidatorStatus::Jailed { .. } | ValidatorStatus::Inactive
            )
        });
        let (address, record) = self.choose(&waiting)?;
        let (operator, number) = (account_number(record.operator), validator_number(*address));
        if self.is_one_in(4) {
            return Some((
                operator,
                delegate(number, model.balance(record.operator) / 8),
            ));
        }
        Some((operator, unjail(number)))
    }

    fn staking(&mut self, genesis: GenesisHash, model: &Model, sender: usize) -> Action {
        let parameter = |name| model.next_parameters.get(name).copied().unwrap_or(TOKEN);
        let (balance, min) = (model.balance(account(sender)), parameter("delegation_min"));
        let mut own = model.delegations.clone();
        own.retain(|one| one.delegator == account(sender) && !self.is_one_in(10));
        let (source, worth) = match self.choose(&own) {
            Some(one) => {
                let worth = model.validators[&one.validator].worth(one.shares);
                (validator_number(one.validator), worth)
            }
            None => (self.validator(model), TOKEN),
        };
        let part = Some(self.amount(worth, min)).filter(|_| !self.is_one_in(6));
        match self.below(15) {
            0 => Action::Staking(StakingAction::CreateValidator {
                registration: Box::new(self.registration(genesis, sender)),
                commission: self.points(&[299, 500, 2000, 10_000]),
                amount: Amount::new(self.amount(balance, parameter("self_stake_min"))),
            }),
            1..=6 => delegate(self.validator(model), self.amount(balance, min)),
            7..=9 => undelegate(source, part),
            10..=12 => redelegate(source, self.validator(model), part),
            _ => Action::Staking(StakingAction::WithdrawRewards),
        }
    }

    /// Returns evidence. Little of it is valid, so that validators remain.
    fn evidence(&mut self, genesis: GenesisHash, model: &Model) -> Evidence {
        let mut accused = self.validator(model);
        let next = model.height + 1;
        let any = self.below(100);
        let mut height = next.saturating_sub(self.pick(&[1, 2, 100, any, any]));
        let mut network = genesis;
        let earlier = self.choose(&self.evidence.clone());
        match (self.below(24), earlier) {
            (0..=1, _) if model.candidates.len() > 3 || self.is_one_in(10) => {
                self.evidence.push(double_vote(genesis, accused, height));
            }
            (2..=4, Some(earlier)) => return earlier,
            (5..=7, Some(earlier)) => accused = validator_number(earlier.accused()),
            (8..=10, _) => accused = VALIDATOR_COUNT,
            (11..=14, _) => height = self.pick(&[next, next + 1, next.saturating_sub(101)]),
            (15..=18, _) => {
                let Evidence::DoubleVote { first, second } = double_vote(genesis, accused, height)
                else {
                    unreachable!("it is made of votes");
                };
                return Evidence::DoubleVote {
                    first: self.pick(&[first, second]),
                    second: first,
                };
            }
            _ => network = foreign_network(),
        }
        double_vote(network, accused, height)
    }

    fn content(&mut self, genesis: GenesisHash, model: &Model) -> ProposalContent {
        let validator = validator(self.validator(model));
        let is_for_members = model.has_staking == self.is_one_in(15);
        let operator = self.below(ACCOUNT_COUNT);
        match self.below(16) {
            0 => ProposalContent::Text,
            1..=2 => ProposalContent::Upgrade(Upgrade {
                release: "1.2.3".parse().unwrap(),
                height: Height::new(model.height + self.pick(&[1, 2, 6, 10, 20, 40])),
                rules_version: pyralog_primitives::RulesVersion::new(2),
            }),
            3..=4 => ProposalContent::CancelUpgrade,
            5..=7 if is_for_members => ProposalContent::AddMember {
                registration: self.registration(genesis, operator),
                power: VotingPower::new(self.pick(&[
                    0,
                    1,
                    30,
                    70,
                    1 << 45,
                    1 << 52,
                    (1 << 52) + 1,
                ])),
            },
            8..=9 if is_for_members => ProposalContent::RemoveMember { validator },
            10..=11 if is_for_members => {
                let old = model
                    .validators
                    .get(&validator)
                    .filter(|_| self.is_one_in(2));
                let operator = old.map_or(operator, |old| account_number(old.operator));
                ProposalContent::ReplaceMember {
                    validator,
                    registration: self.registration(genesis, operator),
                }
            }
            5..=7 => ProposalContent::TreasurySpend {
                to: account(self.below(ACCOUNT_COUNT + 10)),
                amount: Amount::new(self.amount(model.treasury, 1)),
            },
            _ => self.parameter_change(model),
        }
    }

    fn parameter_change(&mut self, model: &Model) -> ProposalContent {
        let tick = u128::from(self.tick);
        let changes: [(&str, &[u128]); 28] = [
            ("free_transactions_per_block", &[0, 1, 3, 65_537]),
            ("voting_period", &[0, 4 * tick, 9 * tick, 25 * tick]),
            ("timelock", &[0, 2 * tick, 19 * tick]),
            ("base_fee_min", &[8, 9, 30, 31]),
            ("block_compute_max", &[0, 8_000_000, 40_000_000]),
            ("block_bytes_max", &[168 * 1024 - 1, 168 * 1024]),
            ("state_deposit", &[1]),
            ("unbonding_blocks", &[200]),
            ("nonexistent", &[1]),
            ("epoch_blocks", &[3]),
            ("proposal_deposit", &[1, 20 * TOKEN]),
            ("quorum", &[100, 6000]),
            ("pass_threshold", &[4999, 6667]),
            ("veto_threshold", &[1000, 10_000]),
            ("validator_count_max", &[1, 5, 9, 257]),
            ("self_stake_min", &[TOKEN, 25 * TOKEN]),
            ("delegation_min", &[TOKEN / 1000, 2 * TOKEN]),
            ("commission_min", &[0, 400, 5000]),
            ("commission_daily_increase_max", &[100, 10_000]),
            ("double_sign_slash_min", &[1, 2500]),
            ("reporter_reward", &[0, 1000]),
            ("downtime_window_blocks", &[10, 61]),
            ("downtime_missed_max", &[1000, 3333]),
            ("downtime_slash", &[0, 500]),
            ("inflation_min", &[0, 801]),
            ("inflation_max", &[0, 200, 5000]),
            ("bonded_target", &[100, 10_000]),
            ("treasury_tax", &[0, 3333, 10_000]),
        ];
        let count = if model.has_staking { changes.len() } else { 10 };
        let (name, values) = self.pick(&changes[..count]);
        ProposalContent::SetParameter {
            name: name.parse().unwrap(),
            value: ParameterValue::new(self.pick(values)),
        }
    }
}

fn foreign_network() -> GenesisHash {
    GenesisHash::new(Hash::new([9; 32]))
}

fn account_number(address: Address) -> usize {
    (0..ACCOUNT_COUNT).find(|n| account(*n) == address).unwrap()
}

fn proposals_in_voting(model: &Model) -> Vec<u64> {
    let numbered = (1..).zip(&model.proposals);
    let voting = numbered.filter(|(_, one)| one.state.status == ProposalStatus::Voting);
    voting.map(|(number, _)| number).collect()
}
