//! Progress of a height, as the stored messages show it. It explains a stall, and affects no decision.

use std::collections::BTreeMap;

use pyralog_consensus::{Position, Step};
use pyralog_primitives::Epoch;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Address, Height, Round, VotingPower};

use super::store::HeightMessages;

/// Step that a height waits in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AwaitedStep {
    /// A step of the round in which most of the power is.
    Round(Round, Step),
    /// The attestations of an epoch.
    Epoch(Epoch),
}

/// Step that a height waits in, and the validators that it waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoundState {
    /// The height.
    pub height: Height,
    /// The step.
    pub step: AwaitedStep,
    /// Validators that have sent no message for this step; while a proposal is awaited, none for this height.
    pub missing: Vec<Address>,
    /// Power of the other validators.
    pub present_power: VotingPower,
    /// Power of all validators.
    pub total_power: VotingPower,
}

impl RoundState {
    pub(crate) fn new(
        height: Height,
        step: AwaitedStep,
        missing: Vec<Address>,
        set: &ValidatorSet,
    ) -> Self {
        let missing_power: u64 = missing
            .iter()
            .filter_map(|validator| set.member(validator))
            .map(|member| member.power.get())
            .sum();
        Self {
            height,
            step,
            missing,
            present_power: VotingPower::new(set.total_power().get() - missing_power),
            total_power: set.total_power(),
        }
    }

    pub(super) fn of_messages(height: Height, stored: &HeightMessages) -> Self {
        let set = stored.validators();
        let positions = |validator| {
            stored
                .entries_of(validator)
                .iter()
                .filter_map(|entry| Some(entry.message.statement()?.1.position()))
        };
        let members: Vec<_> = set
            .indexes()
            .filter_map(|index| Some((set.address(index)?, set.get(index)?.power.get())))
            .collect();
        let mut powers: BTreeMap<Round, u64> = BTreeMap::new();
        for &(validator, power) in &members {
            if let Some(last) = positions(validator).max() {
                *powers.entry(last.round).or_default() += power;
            }
        }
        let round = powers
            .into_iter()
            .max_by_key(|(_, power)| *power)
            .map_or(Round::FIRST, |(round, _)| round);
        let has_sent = |validator, step| {
            positions(validator).any(|position| {
                position
                    == Position {
                        height,
                        round,
                        step,
                    }
            })
        };
        let power_of = |step| {
            VotingPower::new(
                members
                    .iter()
                    .filter(|(validator, _)| has_sent(*validator, step))
                    .map(|(_, power)| power)
                    .sum(),
            )
        };
        let [view_changes, proposals, prevotes, precommits] = [
            Step::ViewChange,
            Step::Proposal,
            Step::Prevote,
            Step::Precommit,
        ]
        .map(power_of);
        let step = if set.is_quorum(prevotes) || precommits > prevotes {
            Step::Precommit
        } else if prevotes.get() + proposals.get() > 0 {
            Step::Prevote
        } else if view_changes.get() > 0 && !set.is_quorum(view_changes) {
            Step::ViewChange
        } else {
            Step::Proposal
        };
        let is_missing = |validator| {
            if step == Step::Proposal {
                positions(validator).next().is_none()
            } else {
                !has_sent(validator, step)
            }
        };
        let missing = members
            .iter()
            .map(|(validator, _)| *validator)
            .filter(|validator| is_missing(*validator));
        Self::new(
            height,
            AwaitedStep::Round(round, step),
            missing.collect(),
            set,
        )
    }
}
