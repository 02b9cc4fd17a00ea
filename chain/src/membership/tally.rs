//! Records and counts votes.
//!
//! With staking, a delegator votes with its shares, and the operator of a validator also with the
//! shares whose owners have not voted. For each proposal and validator, a running tally has the
//! shares that have voted. It follows every change of a delegation, so stake that moves counts once,
//! and the final count reads three records for each validator.
//!
//! In a consortium, the operator of each member votes with the member's power.

use pyralog_genesis::StakeParameters;
use pyralog_primitives::governance::VoteOption;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, Amount, BasisPoints, ProposalId};

use super::state::{ProposalStatus, Tally, TallyResult, VoteState};
use super::{ActionResult, MembershipExecutor, StateResult, add, subtract};
use crate::action_error::ActionError;
use crate::overlay::StateReader;

/// Result of a tally.
pub(super) enum TallyOutcome {
    Undecided,
    Passed,
    NotPassed(ProposalStatus),
}

impl<R: StateReader> MembershipExecutor<'_, R> {
    fn find_vote(
        &self,
        proposal: ProposalId,
        voter: Address,
    ) -> StateResult<Option<VoteOption>, R> {
        let vote = self
            .state
            .read::<VoteState>(&StateKey::Vote { proposal, voter })?;
        Ok(vote.map(|vote| vote.option))
    }

    fn update_tally(
        &mut self,
        proposal: ProposalId,
        validator: Address,
        change: impl FnOnce(&mut [u128; 4]),
    ) -> StateResult<(), R> {
        let key = StateKey::Tally {
            proposal,
            validator,
        };
        let mut tally: Tally = self.state.read(&key)?.unwrap_or_default();
        change(&mut tally.0);
        self.state.put(key, &tally);
        Ok(())
    }

    /// Stores a vote, and moves the voter's shares to its option.
    pub(super) fn record_vote(
        &mut self,
        proposal: ProposalId,
        voter: Address,
        option: VoteOption,
    ) -> ActionResult<(), R> {
        if self.stake_parameters().is_some() {
            let delegations = self.delegator(voter)?.delegations;
            if delegations.is_empty() {
                return Err(ActionError::NoStake.into());
            }
            let earlier = self.find_vote(proposal, voter)?;
            for delegation in delegations.iter() {
                self.update_tally(proposal, delegation.validator, |tally| {
                    if let Some(earlier) = earlier {
                        tally[earlier as usize] -= delegation.shares;
                    }
                    tally[option as usize] += delegation.shares;
                })?;
            }
        } else {
            self.check_member(voter)?;
        }
        self.state
            .put(StateKey::Vote { proposal, voter }, &VoteState { option });
        Ok(())
    }

    /// Adjusts the tallies of undecided proposals to a change of a delegation.
    pub(super) fn reweigh_votes(
        &mut self,
        delegator: Address,
        validator: Address,
        before: u128,
        after: u128,
    ) -> StateResult<(), R> {
        let proposals = self.open_proposals()?;
        for open in proposals.open.iter().filter(|open| open.is_voting) {
            if let Some(option) = self.find_vote(open.proposal, delegator)? {
                self.update_tally(open.proposal, validator, |tally| {
                    tally[option as usize] = tally[option as usize] - before + after;
                })?;
            }
        }
        Ok(())
    }

    /// Counts the votes on a proposal.
    pub(super) fn count_votes(&self, proposal: ProposalId) -> StateResult<TallyResult, R> {
        let validators = if self.stake_parameters().is_some() {
            self.candidates_in(&self.rules.validators.next)?
        } else {
            let members = self.candidates()?.0;
            let members = members
                .iter()
                .map(|member| self.validator(member.validator));
            members.collect::<Result<_, _>>()?
        };
        let mut by_option = [Amount::ZERO; 4];
        let mut eligible = Amount::ZERO;
        for record in validators {
            let key = StateKey::Tally {
                proposal,
                validator: record.address(),
            };
            let Tally(shares) = self.state.read(&key)?.unwrap_or_default();
            let stake = match self.stake_parameters() {
                Some(_) => record.stake,
                None => Amount::from_tokens(record.power().get()),
            };
            let mut inherited = stake;
            for (total, shares) in by_option.iter_mut().zip(shares) {
                *total = add(*total, record.tokens_from_shares(shares));
                inherited = subtract(inherited, record.tokens_from_shares(shares));
            }
            if let Some(option) = self.find_vote(proposal, record.operator)? {
                by_option[option as usize] = add(by_option[option as usize], inherited);
            }
            eligible = add(eligible, stake);
        }
        let [yes, no, abstain, veto] = by_option;
        Ok(TallyResult {
            yes,
            no,
            abstain,
            veto,
            eligible,
        })
    }
}

/// Decides a vote by stake at the end of its voting period.
pub(super) fn decide_by_stake(totals: &TallyResult, parameters: &StakeParameters) -> TallyOutcome {
    let [yes, no, abstain, veto] =
        [totals.yes, totals.no, totals.abstain, totals.veto].map(Amount::get);
    let voted = yes + no + abstain + veto;
    // The supply is below 2⁹⁰, so the products fit.
    let compare = |part: u128, fraction: BasisPoints, whole: u128| {
        (part * BasisPoints::MAX.get()).cmp(&(whole * fraction.get()))
    };
    if voted == 0 || compare(voted, parameters.quorum, totals.eligible.get()).is_lt() {
        TallyOutcome::NotPassed(ProposalStatus::NoQuorum)
    } else if compare(veto, parameters.veto_threshold, voted).is_gt() {
        TallyOutcome::NotPassed(ProposalStatus::Vetoed)
    } else if compare(yes, parameters.pass_threshold, voted - abstain).is_gt() {
        TallyOutcome::Passed
    } else {
        TallyOutcome::NotPassed(ProposalStatus::Rejected)
    }
}

/// Decides a vote of a consortium, as soon as more than two thirds of the power have voted yes or
/// a third has voted against.
pub(super) fn decide_by_members(totals: &TallyResult, has_voting_ended: bool) -> TallyOutcome {
    let eligible = totals.eligible.get();
    if totals.yes.get() * 3 > eligible * 2 {
        TallyOutcome::Passed
    } else if has_voting_ended || (totals.no.get() + totals.veto.get()) * 3 >= eligible {
        TallyOutcome::NotPassed(ProposalStatus::Rejected)
    } else {
        TallyOutcome::Undecided
    }
}
