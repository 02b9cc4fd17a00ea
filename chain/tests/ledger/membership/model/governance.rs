//! Section "Governance".

use std::collections::BTreeMap;

use pyralog_chain::ActionError;
use pyralog_chain::membership::{ProposalState, ProposalStatus, TallyResult, ValidatorStatus};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::governance::{GovernanceAction, ProposalContent, Title, VoteOption};
use pyralog_primitives::staking::Registration;
use pyralog_primitives::{Address, Amount, Height, TimestampMs};

use super::{Model, TOKEN, WHOLE, ensure};

#[derive(Clone, Debug)]
pub(crate) struct Proposal {
    pub(crate) state: ProposalState,
    pub(super) votes: BTreeMap<Address, VoteOption>,
    /// Time from which it is due; `None` once it is closed.
    pub(super) due: Option<u64>,
}

impl Model {
    pub(super) fn execute_governance(
        &mut self,
        sender: Address,
        action: &GovernanceAction,
    ) -> Result<(), ActionError> {
        match action {
            GovernanceAction::SubmitProposal { title, content } => {
                self.propose(sender, title, content)
            }
            GovernanceAction::Vote { proposal, option } => {
                let index = usize::try_from(proposal.get()).unwrap().wrapping_sub(1);
                let proposal = self.proposals.get(index);
                let state = &proposal.ok_or(ActionError::UnknownProposal)?.state;
                let is_open =
                    state.status == ProposalStatus::Voting && self.time < state.voting_end.get();
                ensure(is_open, ActionError::VotingClosed)?;
                if self.has_staking {
                    let has_stake = self.delegations_of(sender).count() > 0;
                    ensure(has_stake, ActionError::NoStake)?;
                } else {
                    ensure(self.is_member(sender), ActionError::NotMember)?;
                    let due = &mut self.proposals[index].due;
                    *due = Some(self.time).min(*due);
                }
                for validator in self
                    .delegations_of(sender)
                    .map(|one| one.validator)
                    .collect::<Vec<_>>()
                {
                    self.unpaid_tallies += usize::from(self.tallies.insert((index, validator)));
                }
                if self.proposals[index]
                    .votes
                    .insert(sender, *option)
                    .is_none()
                {
                    self.pay_deposit(sender, 1)?;
                }
                Ok(())
            }
        }
    }

    fn is_member(&self, operator: Address) -> bool {
        let mut candidates = self.candidates.iter();
        candidates.any(|one| self.validators[one].operator == operator)
    }

    fn propose(
        &mut self,
        sender: Address,
        title: &Title,
        content: &ProposalContent,
    ) -> Result<(), ActionError> {
        let states = self.proposals.iter().map(|proposal| &proposal.state);
        let voting = states.filter(|state| state.status == ProposalStatus::Voting);
        if self.has_staking {
            ensure(voting.count() < 32, ActionError::TooManyProposals)?;
        } else {
            ensure(self.is_member(sender), ActionError::NotMember)?;
            let own = voting.filter(|state| state.proposer == sender);
            ensure(own.count() < 3, ActionError::TooManyProposals)?;
        }
        self.clone().apply_content(content)?;
        let mut deposit = 0;
        if self.has_staking {
            let voting = self
                .proposals
                .iter()
                .filter(|one| one.state.status == ProposalStatus::Voting);
            deposit = self.parameter("proposal_deposit") << (voting.count() / 4);
            self.debit(sender, deposit, ActionError::BalanceBelowDeposit)?;
            self.deposits += deposit;
        }
        let open = self.proposals.iter().filter(|one| one.due.is_some());
        ensure(open.count() < 1024, ActionError::TooManyProposals)?;
        let voting_end = self.time + self.period("voting_period");
        self.proposals.push(Proposal {
            state: ProposalState {
                title: title.clone(),
                content: content.clone(),
                proposer: sender,
                deposit: Amount::new(deposit),
                voting_end: TimestampMs::new(voting_end),
                status: ProposalStatus::Voting,
                totals: TallyResult::default(),
            },
            votes: BTreeMap::new(),
            due: Some(voting_end),
        });
        self.pay_deposit(sender, self.proposals.last().unwrap().state.encode().len())
    }

    /// Checks and applies the content of a proposal. After an error, the model must be discarded.
    fn apply_content(&mut self, content: &ProposalContent) -> Result<(), ActionError> {
        let effect = match content {
            ProposalContent::Text => "text",
            ProposalContent::SetParameter { name, value } => {
                self.set_parameter(name.as_str(), value.get())?;
                "parameter set"
            }
            ProposalContent::TreasurySpend { to, amount }
                if self.next_parameters.get("free_transactions_per_block") > Some(&0) =>
            {
                ensure(
                    amount.get() <= (TOKEN << 60) - self.issued,
                    ActionError::TreasuryTooLow,
                )?;
                self.issued += amount.get();
                self.credit(*to, amount.get());
                "quota granted"
            }
            ProposalContent::TreasurySpend { to, amount } => {
                ensure(self.has_staking, ActionError::UnsupportedAction)?;
                ensure(amount.get() <= self.treasury, ActionError::TreasuryTooLow)?;
                self.treasury -= amount.get();
                self.credit(*to, amount.get());
                "treasury spent"
            }
            ProposalContent::Upgrade(upgrade) => {
                let is_ahead = upgrade.height.get() > self.height;
                ensure(is_ahead, ActionError::UpgradeHeightPassed)?;
                self.scheduled_upgrade = Some(*upgrade);
                "upgrade scheduled"
            }
            ProposalContent::ChangeConsensus { .. } | ProposalContent::CancelConsensusChange => {
                unreachable!("the model has one consensus")
            }
            ProposalContent::RegisterStatement { .. } => unreachable!("the model has no proofs"),
            ProposalContent::CancelUpgrade => {
                let cancelled = self.scheduled_upgrade.take();
                cancelled.ok_or(ActionError::NoUpgrade)?;
                "upgrade cancelled"
            }
            ProposalContent::AddMember {
                registration,
                power,
            } => {
                self.add_member(registration, power.get().into())?;
                "member added"
            }
            ProposalContent::RemoveMember { validator } => {
                self.remove_member(*validator)?;
                ensure(!self.candidates.is_empty(), ActionError::LastMember)?;
                "member removed"
            }
            ProposalContent::ReplaceMember {
                validator,
                registration,
            } => {
                self.remove_member(*validator)?;
                self.add_member(registration, self.validators[validator].stake / TOKEN)?;
                "member replaced"
            }
        };
        self.reached.insert(effect);
        Ok(())
    }

    fn set_parameter(&mut self, name: &str, value: u128) -> Result<(), ActionError> {
        let parameter = self.next_parameters.get_mut(name);
        *parameter.ok_or(ActionError::UnknownParameter)? = value;
        let bounds = self.bounds.get(name);
        let [min, max] = *bounds.ok_or(ActionError::ImmutableParameter)?;
        let is_within = (min..=max).contains(&value);
        ensure(is_within, ActionError::ParameterOutOfBounds)?;
        let next = &self.next_parameters;
        let mut is_consistent =
            next["transaction_bytes_max"] + 40 * 1024 <= next["block_bytes_max"];
        if self.has_staking {
            is_consistent &= next["voting_period"] + next["timelock"] < next["unbonding_time"];
            is_consistent &= next["inflation_min"] <= next["inflation_max"];
            is_consistent &= next["block_compute_max"] >= 40_000_000;
        }
        is_consistent &= next.get("free_transactions_per_block") <= Some(&0)
            || next["state_deposit"].min(next["state_byte_deposit"]) > 0;
        ensure(is_consistent, ActionError::ParameterInconsistent)
    }

    fn add_member(&mut self, registration: &Registration, power: u128) -> Result<(), ActionError> {
        ensure(!self.has_staking, ActionError::UnsupportedAction)?;
        self.check_registration(registration)?;
        ensure((1..=1 << 52).contains(&power), ActionError::InvalidPower)?;
        let operator = registration.operator;
        ensure(!self.is_member(operator), ActionError::OperatorExists)?;
        ensure(self.candidates.len() < 256, ActionError::TooManyMembers)?;
        let address = self.register(registration.name.clone(), registration.key, operator);
        self.validator_mut(address).stake = power * TOKEN;
        Ok(())
    }

    fn remove_member(&mut self, address: Address) -> Result<(), ActionError> {
        ensure(!self.has_staking, ActionError::UnsupportedAction)?;
        let is_removed = self.find_validator(address)?.status == ValidatorStatus::Removed;
        ensure(!is_removed, ActionError::UnknownValidator)?;
        self.set_status(address, ValidatorStatus::Removed);
        Ok(())
    }

    pub(super) fn process_proposals(&mut self) {
        for _ in 0..4 {
            let all = self.proposals.iter().enumerate();
            let open = all.filter_map(|(index, proposal)| Some((proposal.due?, index)));
            let Some((_, index)) = open.filter(|(due, _)| *due <= self.time).min() else {
                break;
            };
            let status = match self.proposals[index].state.status {
                ProposalStatus::Voting if self.has_staking => self.tally_stake(index),
                ProposalStatus::Voting => self.tally_members(index),
                _ => self.execute_proposal(index),
            };
            self.reached.insert(status.as_str());
            let proposal = &mut self.proposals[index];
            proposal.state.status = status;
            proposal.due = match status {
                ProposalStatus::Voting => Some(proposal.state.voting_end.get()),
                ProposalStatus::Queued { until } => Some(until.get()),
                _ => None,
            };
            if status != ProposalStatus::Voting {
                proposal.votes.clear();
            }
        }
        let next = Height::new(self.height + 1);
        if let Some(upgrade) = self.scheduled_upgrade.take_if(|one| one.height == next) {
            self.active_upgrade = Some(upgrade);
            self.reached.insert("upgrade active");
        }
    }

    fn execute_proposal(&mut self, index: usize) -> ProposalStatus {
        let mut after = self.clone();
        if let Err(error) = after.apply_content(&self.proposals[index].state.content) {
            return ProposalStatus::Failed { code: error.code() };
        }
        *self = after;
        let height = Height::new(self.height);
        ProposalStatus::Executed { height }
    }

    fn queued(&self) -> ProposalStatus {
        let until = TimestampMs::new(self.time + self.period("timelock"));
        ProposalStatus::Queued { until }
    }

    fn store_totals(&mut self, index: usize, sums: [u128; 4], eligible: u128) {
        let [yes, no, abstain, veto] = sums.map(Amount::new);
        self.proposals[index].state.totals = TallyResult {
            yes,
            no,
            abstain,
            veto,
            eligible: Amount::new(eligible),
        };
    }

    fn tally_stake(&mut self, index: usize) -> ProposalStatus {
        let Proposal { state, votes, .. } = self.proposals[index].clone();
        let (mut sums, mut eligible) = ([0; 4], 0);
        for address in self.sets[1].keys().filter(|one| self.is_candidate(**one)) {
            let validator = &self.validators[address];
            let mut shares = [0; 4];
            for delegation in self.delegations.iter().filter(|d| d.validator == *address) {
                if let Some(option) = votes.get(&delegation.delegator) {
                    shares[*option as usize] += delegation.shares;
                }
            }
            let mut rest = validator.stake;
            for (sum, shares) in sums.iter_mut().zip(shares) {
                *sum += validator.worth(shares);
                rest -= validator.worth(shares);
            }
            if let Some(option) = votes.get(&validator.operator) {
                sums[*option as usize] += rest;
            }
            eligible += validator.stake;
        }
        self.store_totals(index, sums, eligible);
        let [yes, no, abstain, veto] = sums;
        let voted = yes + no + abstain + veto;
        let status = if voted == 0 || voted * WHOLE < eligible * self.parameter("quorum") {
            ProposalStatus::NoQuorum
        } else if veto * WHOLE > voted * self.parameter("veto_threshold") {
            ProposalStatus::Vetoed
        } else if yes * WHOLE > (voted - abstain) * self.parameter("pass_threshold") {
            self.queued()
        } else {
            ProposalStatus::Rejected
        };
        self.deposits -= state.deposit.get();
        match status {
            ProposalStatus::NoQuorum | ProposalStatus::Vetoed => self.burned += state.deposit.get(),
            _ => self.credit(state.proposer, state.deposit.get()),
        }
        status
    }

    fn tally_members(&mut self, index: usize) -> ProposalStatus {
        let (mut sums, mut total) = ([0; 4], 0);
        for address in &self.candidates {
            let validator = &self.validators[address];
            let power = validator.stake / TOKEN;
            if let Some(option) = self.proposals[index].votes.get(&validator.operator) {
                sums[*option as usize] += power;
            }
            total += power;
        }
        self.store_totals(index, sums.map(|power| power * TOKEN), total * TOKEN);
        let [yes, no, _, veto] = sums;
        let has_ended = self.time >= self.proposals[index].state.voting_end.get();
        if 3 * yes > 2 * total {
            self.queued()
        } else if 3 * (no + veto) >= total || has_ended {
            ProposalStatus::Rejected
        } else {
            ProposalStatus::Voting
        }
    }
}
