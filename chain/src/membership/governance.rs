//! Life cycle of proposals.
//!
//! ```text
//! Voting ─▶ Queued ─ timelock ─▶ Executed | Failed
//!    └────▶ Rejected | NoQuorum | Vetoed
//! ```
//!
//! The content of a proposal is checked when it is submitted, and again when it is executed.

use pyralog_genesis::ParameterError;
use pyralog_primitives::governance::{
    GovernanceAction, ProposalContent, Title, Upgrade, VoteOption,
};
use pyralog_primitives::receipt::Event;
use pyralog_primitives::staking::Registration;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validators::{TOTAL_POWER_MAX, VALIDATOR_COUNT_MAX};
use pyralog_primitives::zk::{Relation, StatementId};
use pyralog_primitives::{Address, Amount, ProposalId, VotingPower};

use super::rewards::SUPPLY_MAX;
use super::state::{
    OpenProposal, OpenProposals, ProposalState, ProposalStatus, TallyResult, ValidatorState,
    ValidatorStatus,
};
use super::tally::{TallyOutcome, decide_by_members, decide_by_stake};
use super::{ActionResult, MembershipExecutor, StateResult, add, subtract};
use crate::action_error::{ActionError, ActionFailure};
use crate::config::ChainConfig;
use crate::consensus_schedule::NOTICE_BLOCKS_MIN;
use crate::events;
use crate::overlay::StateReader;
use crate::statements::StatementIds;

/// Maximum number of proposals under vote in a network with staking. Too low: a few deposits block
/// governance. Too high: a change of a delegation adjusts many tallies.
pub(crate) const VOTING_COUNT_MAX: usize = 32;
/// Maximum number of proposals of one member under vote. The limit is per member, so one member cannot
/// block its own removal. Too low: changes wait for each other. Too high: the open list overflows.
const MEMBER_VOTING_COUNT_MAX: usize = 3;
/// Maximum number of proposals that a block tallies or executes; the others wait for the next.
const DUE_PER_BLOCK_MAX: usize = 4;
/// Maximum voting power of a new member, so that a full consortium is a valid set.
const MEMBER_POWER_MAX: u64 = TOTAL_POWER_MAX.get() / VALIDATOR_COUNT_MAX as u64;

/// Checked change that a proposal makes.
enum Change {
    None,
    Config(Box<ChainConfig>),
    Spend {
        to: Address,
        amount: Amount,
    },
    Statement {
        statement: StatementId,
        relation: Relation,
        ids: StatementIds,
    },
    Members {
        leaving: Option<Box<ValidatorState>>,
        joining: Option<Box<ValidatorState>>,
    },
}

impl<R: StateReader> MembershipExecutor<'_, R> {
    pub(crate) fn run_governance(
        &mut self,
        sender: Address,
        action: &GovernanceAction,
    ) -> ActionResult<Event, R> {
        match action {
            GovernanceAction::SubmitProposal { title, content } => Ok(events::propose(
                sender,
                self.propose(sender, title, content)?,
            )),
            GovernanceAction::Vote { proposal, option } => {
                self.vote(sender, *proposal, *option)?;
                Ok(events::vote(sender, *proposal, *option))
            }
        }
    }

    pub(super) fn open_proposals(&self) -> StateResult<OpenProposals, R> {
        self.state.require(StateKey::OpenProposals)
    }

    pub(crate) fn check_member(&self, operator: Address) -> ActionResult<(), R> {
        if self
            .candidates()?
            .0
            .iter()
            .any(|member| member.operator == operator)
        {
            Ok(())
        } else {
            Err(ActionError::NotMember.into())
        }
    }

    fn propose(
        &mut self,
        proposer: Address,
        title: &Title,
        content: &ProposalContent,
    ) -> ActionResult<ProposalId, R> {
        let mut proposals = self.open_proposals()?;
        let voting = proposals.open.iter().filter(|open| open.is_voting);
        let (is_full, deposit) = if let Some(parameters) = self.stake_parameters() {
            // The deposit doubles with every four, so that taking all slots is expensive.
            let count = voting.count();
            let deposit = Amount::new(parameters.proposal_deposit.get() << (count / 4));
            (count >= VOTING_COUNT_MAX, deposit)
        } else {
            self.check_member(proposer)?;
            let own = voting.filter(|open| open.proposer == proposer);
            (own.count() >= MEMBER_VOTING_COUNT_MAX, Amount::ZERO)
        };
        if is_full {
            return Err(ActionError::TooManyProposals.into());
        }
        self.check_content(content, &self.rules.config)?;
        self.charge_deposit(proposer, deposit)?;
        proposals.count += 1;
        let proposal = ProposalId::new(proposals.count);
        let voting_end = self.time_after(self.membership.voting_period());
        let added = proposals.open.push(OpenProposal {
            proposal,
            proposer,
            is_voting: true,
            due: voting_end,
        });
        added.map_err(|_| ActionError::TooManyProposals)?;
        self.state.put(StateKey::OpenProposals, &proposals);
        let record = ProposalState {
            title: title.clone(),
            content: content.clone(),
            proposer,
            deposit,
            voting_end,
            status: ProposalStatus::Voting,
            totals: TallyResult::default(),
        };
        self.state.put(StateKey::Proposal { proposal }, &record);
        Ok(proposal)
    }

    fn vote(
        &mut self,
        voter: Address,
        proposal: ProposalId,
        option: VoteOption,
    ) -> ActionResult<(), R> {
        let record = self
            .state
            .read::<ProposalState>(&StateKey::Proposal { proposal })?;
        let record = record.ok_or(ActionError::UnknownProposal)?;
        if record.status != ProposalStatus::Voting || self.time >= record.voting_end {
            return Err(ActionError::VotingClosed.into());
        }
        self.record_vote(proposal, voter, option)?;
        if self.stake_parameters().is_none() {
            // In a consortium any vote may decide, so it makes a tally due.
            let mut proposals = self.open_proposals()?;
            let all = proposals.open.as_mut_slice().iter_mut();
            for open in all.filter(|open| open.proposal == proposal) {
                open.due = open.due.min(self.time);
            }
            self.state.put(StateKey::OpenProposals, &proposals);
        }
        Ok(())
    }

    /// Tallies and executes the proposals that are due, and activates an upgrade at its height.
    pub(super) fn advance_proposals(&mut self) -> StateResult<(), R> {
        let mut config = ChainConfig::clone(&self.rules.config);
        let mut proposals = self.open_proposals()?;
        for _ in 0..DUE_PER_BLOCK_MAX {
            let due = proposals
                .open
                .iter()
                .enumerate()
                .filter(|(_, open)| open.due <= self.time);
            let Some((index, &OpenProposal { proposal, .. })) =
                due.min_by_key(|(_, open)| open.due)
            else {
                break;
            };
            let mut record: ProposalState = self.state.require(StateKey::Proposal { proposal })?;
            if record.status == ProposalStatus::Voting {
                self.tally(proposal, &mut record)?;
            } else {
                record.status = match self.execute(&record.content, &mut config) {
                    Ok(()) => ProposalStatus::Executed {
                        height: self.height,
                    },
                    Err(ActionFailure::Action(error)) => {
                        ProposalStatus::Failed { code: error.code() }
                    }
                    Err(ActionFailure::State(error)) => return Err(error),
                };
            }
            let open = &mut proposals.open.as_mut_slice()[index];
            match record.status {
                ProposalStatus::Voting => open.due = record.voting_end,
                ProposalStatus::Queued { until } => (open.is_voting, open.due) = (false, until),
                _ => drop(proposals.open.remove(index)),
            }
            self.state.put(StateKey::Proposal { proposal }, &record);
            self.state.put(StateKey::OpenProposals, &proposals);
        }
        let is_reached = |upgrade: &mut Upgrade| Some(upgrade.height) <= self.height.next();
        if let Some(upgrade) = config.scheduled_upgrade.take_if(is_reached) {
            config.active_upgrade = Some(upgrade);
            config.upgrade_count = config.upgrade_count.saturating_add(1);
            config.parameters.rules_version = upgrade.rules_version;
        }
        config.consensus.advance(self.height);
        if config != *self.rules.config {
            self.state.put(StateKey::Config, &config);
        }
        Ok(())
    }

    /// Counts the votes. If they decide, sets the status, and refunds or burns the deposit.
    fn tally(&mut self, proposal: ProposalId, record: &mut ProposalState) -> StateResult<(), R> {
        record.totals = self.count_votes(proposal)?;
        let verdict = match self.stake_parameters() {
            Some(parameters) => decide_by_stake(&record.totals, parameters),
            None => decide_by_members(&record.totals, self.time >= record.voting_end),
        };
        record.status = match verdict {
            TallyOutcome::Undecided => return Ok(()),
            TallyOutcome::Passed => ProposalStatus::Queued {
                until: self.time_after(self.membership.timelock()),
            },
            TallyOutcome::NotPassed(status) => status,
        };
        if matches!(
            record.status,
            ProposalStatus::NoQuorum | ProposalStatus::Vetoed
        ) {
            self.update_economy(|economy| {
                economy.deposits = subtract(economy.deposits, record.deposit);
                economy.burned = add(economy.burned, record.deposit);
            })
        } else {
            self.refund_deposit(record.proposer, record.deposit)
        }
    }

    /// Applies the content of a proposal. It changes nothing if the check fails.
    fn execute(
        &mut self,
        content: &ProposalContent,
        config: &mut ChainConfig,
    ) -> ActionResult<(), R> {
        match self.check_content(content, config)? {
            Change::None => {}
            Change::Config(changed) => *config = *changed,
            Change::Spend { to, amount } => {
                let has_treasury = self.stake_parameters().is_some();
                self.update_economy(|economy| {
                    if has_treasury {
                        economy.treasury = subtract(economy.treasury, amount);
                    } else {
                        economy.issued = add(economy.issued, amount);
                    }
                })?;
                self.credit(to, amount)?;
            }
            Change::Statement {
                statement,
                relation,
                ids,
            } => {
                self.state.put(StateKey::Statement { statement }, &relation);
                self.state.put(StateKey::StatementIds, &ids);
            }
            Change::Members { leaving, joining } => {
                if let Some(mut record) = leaving {
                    self.remove_candidate(&mut record, ValidatorStatus::Removed)?;
                    self.put_validator(&record);
                }
                if let Some(mut record) = joining {
                    // Cannot fail: the list has room for more than a consortium.
                    self.add_candidate(&mut record)?;
                    self.put_validator(&record);
                }
            }
        }
        Ok(())
    }

    fn check_content(
        &self,
        content: &ProposalContent,
        config: &ChainConfig,
    ) -> ActionResult<Change, R> {
        let mut config = Box::new(config.clone());
        match *content {
            ProposalContent::Text => return Ok(Change::None),
            ProposalContent::SetParameter { ref name, value } => {
                let membership = config.membership.as_ref().unwrap_or(self.membership);
                let changed = membership.with_parameter(&config.parameters, name.as_str(), value);
                let (parameters, membership) = changed.map_err(|error| match error {
                    ParameterError::Unknown => ActionError::UnknownParameter,
                    ParameterError::Immutable => ActionError::ImmutableParameter,
                    ParameterError::Malformed(_) | ParameterError::OutOfBounds { .. } => {
                        ActionError::ParameterOutOfBounds
                    }
                    ParameterError::Inconsistent(_) => ActionError::ParameterInconsistent,
                })?;
                (config.parameters, config.membership) = (parameters, Some(membership));
            }
            ProposalContent::TreasurySpend { to, amount } => {
                let available = match (
                    self.stake_parameters(),
                    config.free_transactions_per_block(),
                ) {
                    (Some(_), _) => self.economy()?.treasury,
                    (None, Some(_)) => subtract(SUPPLY_MAX, self.economy()?.issued.min(SUPPLY_MAX)),
                    (None, None) => return Err(ActionError::UnsupportedAction.into()),
                };
                if amount > available {
                    return Err(ActionError::TreasuryTooLow.into());
                }
                return Ok(Change::Spend { to, amount });
            }
            ProposalContent::Upgrade(upgrade) => {
                self.check_upgrade(upgrade, &config)?;
                config.scheduled_upgrade = Some(upgrade);
            }
            ProposalContent::CancelConsensusChange => {
                config
                    .consensus
                    .scheduled
                    .take()
                    .ok_or(ActionError::NoConsensusChange)?;
            }
            ProposalContent::CancelUpgrade => {
                config
                    .scheduled_upgrade
                    .take()
                    .ok_or(ActionError::NoUpgrade)?;
            }
            ProposalContent::ChangeConsensus {
                height,
                ref kind,
                ref parameters,
            } => {
                config
                    .consensus
                    .schedule(self.height, height, kind.as_str(), parameters)?;
            }
            ProposalContent::AddMember {
                ref registration,
                power,
            } => {
                return self.check_members(None, Some((registration, Some(power))));
            }
            ProposalContent::RemoveMember { validator } => {
                return self.check_members(Some(validator), None);
            }
            ProposalContent::ReplaceMember {
                validator,
                ref registration,
            } => {
                return self.check_members(Some(validator), Some((registration, None)));
            }
            ProposalContent::RegisterStatement {
                statement,
                ref relation,
            } => {
                let registry = &self.rules.statements;
                return Ok(Change::Statement {
                    ids: registry.check_registration(self.state, statement, relation)?,
                    statement,
                    relation: relation.clone(),
                });
            }
        }
        Ok(Change::Config(config))
    }

    fn check_upgrade(&self, upgrade: Upgrade, config: &ChainConfig) -> Result<(), ActionError> {
        let notice = upgrade.height.get().saturating_sub(self.height.get());
        if notice == 0 {
            return Err(ActionError::UpgradeHeightPassed);
        }
        if config.consensus.current.kind().has_forks() && notice <= NOTICE_BLOCKS_MIN {
            return Err(ActionError::UpgradeTooSoon);
        }
        match upgrade
            .rules_version
            .get()
            .checked_sub(config.parameters.rules_version.get())
        {
            Some(0 | 1) => Ok(()),
            _ => Err(ActionError::InvalidRulesVersion),
        }
    }

    /// Checks a change of a consortium. Without a power, the member that joins gets that of the
    /// member that leaves.
    fn check_members(
        &self,
        leaving: Option<Address>,
        joining: Option<(&Registration, Option<VotingPower>)>,
    ) -> ActionResult<Change, R> {
        if self.stake_parameters().is_some() {
            return Err(ActionError::UnsupportedAction.into());
        }
        let mut others = self.candidates()?.0;
        others.retain(|member| Some(member.validator) != leaving);
        let leaving = leaving
            .map(|validator| self.find_validator(validator))
            .transpose()?
            .map(Box::new);
        if leaving
            .as_ref()
            .is_some_and(|record| record.status == ValidatorStatus::Removed)
        {
            return Err(ActionError::UnknownValidator.into());
        }
        let Some((registration, power)) = joining else {
            if others.is_empty() {
                return Err(ActionError::LastMember.into());
            }
            return Ok(Change::Members {
                leaving,
                joining: None,
            });
        };
        let mut record = self.check_registration(registration)?;
        let power = power
            .or(leaving.as_ref().map(|record| record.power()))
            .unwrap_or_default();
        if !(1..=MEMBER_POWER_MAX).contains(&power.get()) {
            return Err(ActionError::InvalidPower.into());
        }
        if others
            .iter()
            .any(|member| member.operator == record.operator)
        {
            return Err(ActionError::OperatorExists.into());
        }
        if others.len() >= VALIDATOR_COUNT_MAX {
            return Err(ActionError::TooManyMembers.into());
        }
        record.stake = Amount::from_tokens(power.get());
        Ok(Change::Members {
            leaving,
            joining: Some(Box::new(record)),
        })
    }
}
