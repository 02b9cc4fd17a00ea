//! Invariant: faulty validators that make honest validators disagree can be identified.
//!
//! The check uses all signed statements that honest validators signed or received. They prove
//! three kinds of faults at a height:
//! - *equivocation*: a validator signed two statements for one position;
//! - *amnesia*: a validator precommitted a block and prevoted another one in a later round,
//!   although no quorum had released its lock. A lock is released by a quorum of prevotes for
//!   the other block, in a round from the precommit on and before the later prevote
//!   (Tendermint), or by a quorum of view changes to the later round (PBFT);
//! - *hidden preparation*: a validator precommitted a block, and omitted it as its prepared
//!   block in the view change to a later round (PBFT).
//!
//! Invariants, while less than two thirds of the voting power is faulty:
//! - if honest validators disagree, the accused validators have at least a third of the power.
//!   If both blocks were decided in one round, the same holds for equivocation alone;
//! - no honest validator is ever accused.
//!
//! Proof of the first invariant: let one quorum precommit `v` in round `r`, and another quorum
//! precommit another block in `r` or later. In the same round, all validators in both quorums
//! equivocated. Otherwise each quorum contains an honest validator, which had received a
//! quorum of prevotes. So there is a first round `s`, not before `r`, in which a quorum
//! prevoted another block `w`. If `s = r`, all validators in this quorum and in the quorum of
//! prevotes for `v` equivocated. If `s > r`:
//! - in Tendermint, no quorum prevoted `w` from `r` on and before `s`. So all validators that
//!   precommitted `v` and prevoted `w` are guilty of amnesia;
//! - in PBFT, an honest validator prevoted `w`, justified by a quorum of view changes. Each
//!   validator in it that had precommitted `v` either hid this, or reported a block prepared in
//!   `r` or later. The latest such report has a proof, a quorum of prevotes before `s`. This
//!   quorum can only be for `v`, so an honest validator would not have prevoted `w`.
//!
//! Proof of the second invariant: an honest validator releases its lock only for these reasons,
//! and receives the messages that prove them first.
//!
//! Sources: `Accountability`, `EquivocationBy` and `AmnesiaBy` in
//! `spec/light-client/accountability/TendermintAcc_004_draft.tla`, and
//! `accountable_safety_1.ivy` and `accountable_safety_2.ivy` in `spec/ivy-proofs`, of
//! `cometbft/cometbft`. The argument for PBFT has no published source.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

use pyralog_consensus::Statement;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{Prepared, VoteKind};
use pyralog_primitives::{Address, BlockId, Height, Round, VotingPower};

use super::{BrokenInvariant, Invariant};
use crate::statements::Statements;

#[cfg(test)]
mod tests;

/// Provable fault of a validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ProvableFault {
    /// The validator signed two statements for one position.
    Equivocation,
    /// The validator precommitted a block and later prevoted another one without a released
    /// lock.
    Amnesia,
    /// The validator precommitted a block and omitted it in a later view change.
    HiddenPreparation,
}

impl fmt::Display for ProvableFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Equivocation => "equivocation",
            Self::Amnesia => "amnesia",
            Self::HiddenPreparation => "hidden preparation",
        })
    }
}

/// Returns the faults of a validator that the statements prove.
pub(crate) fn provable_faults(
    who: &Address,
    statements: &Statements,
    validators: &ValidatorSet,
) -> Vec<ProvableFault> {
    let mut provable_faults = Vec::new();
    if has_equivocated(who, statements) {
        provable_faults.push(ProvableFault::Equivocation);
    }
    if is_amnesic(who, statements, validators) {
        provable_faults.push(ProvableFault::Amnesia);
    }
    if has_hidden(who, statements) {
        provable_faults.push(ProvableFault::HiddenPreparation);
    }
    provable_faults
}

/// Returns all validators that the statements accuse, with their faults.
pub(crate) fn accuse(
    statements: &Statements,
    validators: &ValidatorSet,
) -> BTreeMap<Address, Vec<ProvableFault>> {
    let each = statements
        .signers()
        .map(|who| (*who, provable_faults(who, statements, validators)));
    each.filter(|(_, charges)| !charges.is_empty()).collect()
}

fn has_equivocated(who: &Address, statements: &Statements) -> bool {
    // Statements are sorted, so those for one position are adjacent.
    let sorted = statements.signed_by(who);
    let next = sorted.clone().skip(1);
    sorted
        .zip(next)
        .any(|(one, next)| one.position() == next.position())
}

fn is_amnesic(who: &Address, statements: &Statements, validators: &ValidatorSet) -> bool {
    let mut precommits = votes(who, VoteKind::Precommit, statements);
    precommits.any(|(bound, block)| {
        let mut prevotes = votes(who, VoteKind::Prevote, statements);
        prevotes.any(|(round, other)| {
            let is_contrary = round > bound && other != block;
            is_contrary && !is_released(bound..round, other, statements, validators)
        })
    })
}

/// Reports whether a quorum released a lock from the start of `rounds`, so that a validator may
/// prevote `block` in the round at their end.
fn is_released(
    rounds: Range<Round>,
    block: BlockId,
    statements: &Statements,
    validators: &ValidatorSet,
) -> bool {
    let mut prevote_power: BTreeMap<Round, u64> = BTreeMap::new();
    let mut view_change_power = 0;
    for who in statements.signers() {
        let power = power_of(who, validators);
        let prevotes = votes(who, VoteKind::Prevote, statements);
        for (round, _) in
            prevotes.filter(|(round, value)| rounds.contains(round) && *value == block)
        {
            *prevote_power.entry(round).or_default() += power;
        }
        if view_changes(who, statements).any(|(round, _)| round == rounds.end) {
            view_change_power += power;
        }
    }
    let mut powers = prevote_power.into_values().chain([view_change_power]);
    powers.any(|power| validators.is_quorum(VotingPower::new(power)))
}

fn has_hidden(who: &Address, statements: &Statements) -> bool {
    let mut precommits = votes(who, VoteKind::Precommit, statements);
    precommits.any(|(bound, block)| {
        let is_told = |prepared: Prepared| match prepared.round.cmp(&bound) {
            std::cmp::Ordering::Less => false,
            std::cmp::Ordering::Equal => prepared.value == block,
            std::cmp::Ordering::Greater => true,
        };
        let mut later = view_changes(who, statements).filter(|(round, _)| *round > bound);
        later.any(|(_, prepared)| !prepared.is_some_and(is_told))
    })
}

/// Returns the blocks that a validator voted for, with their rounds.
fn votes<'a>(
    who: &Address,
    wanted: VoteKind,
    statements: &'a Statements,
) -> impl Iterator<Item = (Round, BlockId)> + use<'a> {
    statements
        .signed_by(who)
        .filter_map(move |statement| match *statement {
            Statement::Vote {
                kind,
                round,
                value: Some(value),
                ..
            } if kind == wanted => Some((round, value)),
            _ => None,
        })
}

/// Returns the rounds of a validator's view changes, with the reported prepared blocks.
fn view_changes<'a>(
    who: &Address,
    statements: &'a Statements,
) -> impl Iterator<Item = (Round, Option<Prepared>)> + use<'a> {
    statements
        .signed_by(who)
        .filter_map(|statement| match *statement {
            Statement::ViewChange {
                round, prepared, ..
            } => Some((round, prepared)),
            _ => None,
        })
}

fn power_of(who: &Address, validators: &ValidatorSet) -> u64 {
    let index = validators.find(who);
    let member = index.and_then(|index| validators.get(index));
    member.map_or(0, |member| member.power.get())
}

/// Returns the total voting power of some validators.
fn power<'a>(some: impl Iterator<Item = &'a Address>, validators: &ValidatorSet) -> VotingPower {
    // This cannot overflow: the validators are distinct, and the total power is bounded.
    VotingPower::new(some.map(|who| power_of(who, validators)).sum())
}

/// Checks that an honest validator is not accused.
pub(crate) fn check_honest_not_accused(
    who: usize,
    height: Height,
    charges: &[ProvableFault],
) -> Result<(), BrokenInvariant> {
    let Some(charge) = charges.first() else {
        return Ok(());
    };
    let what =
        format!("received statements at height {height} accuse honest validator {who} of {charge}");
    Err(BrokenInvariant::new(Invariant::FalseAccusation, what))
}

/// Checks a disagreement of honest validators: if the faulty validators have between one and two
/// thirds of the voting power, the accused ones must have at least a third. If both blocks were
/// decided in the same round, only equivocation counts.
pub(crate) fn check_accountability(
    height: Height,
    rounds: [Round; 2],
    faulty: &[Address],
    accused: &BTreeMap<Address, Vec<ProvableFault>>,
    validators: &ValidatorSet,
) -> Result<(), BrokenInvariant> {
    let faulty = power(faulty.iter(), validators);
    if !validators.has_honest(faulty) || validators.is_quorum(faulty) {
        return Ok(());
    }
    let must_equivocate = rounds[0] == rounds[1];
    let named = accused
        .iter()
        .filter(|(_, charges)| !must_equivocate || charges.contains(&ProvableFault::Equivocation));
    let named = power(named.map(|(who, _)| who), validators);
    if validators.has_honest(named) {
        return Ok(());
    }
    let [one, other] = rounds;
    let total = validators.total_power();
    let what = format!(
        "honest validators disagree at height {height}, in rounds {one} and {other}, but the \
         accused validators have only {named} of {total} voting power: less than a third"
    );
    Err(BrokenInvariant::new(Invariant::Accountability, what))
}
