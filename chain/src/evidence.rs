//! Verifies and records offences of validators, from a block or from a transaction.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::state::{OffenceCount, OffenceState, StateKey};
use pyralog_primitives::validators::Validator;
use pyralog_primitives::vote::{EvidenceError, Offence};
use pyralog_primitives::{BasisPoints, Height, PublicKey, TimestampMs};
use serde::Serialize;

use crate::history::members_at;
use crate::invalid_block::InvalidEvidence;
use crate::overlay::{Overlay, StateError, StateReader};
use crate::rules::Rules;

/// Number of blocks between updates of the [`EvidenceWindow`].
const WINDOW_INTERVAL_BLOCKS: u64 = 16;

/// Number of samples in an evidence period. Too low: evidence and unbonding outlast their period by more. Too high:
/// a larger record.
const SAMPLE_COUNT_MAX: usize = 256;

/// Number of overdue elections that are kept apart. Too low: stake that has left between two of them waits for the
/// later one. Too high: a larger record.
const OVERDUE_COUNT_MAX: usize = 32;

/// Number of offences of one validator that blocks record; further ones need a report, which pays a deposit. Too low:
/// graver offences wait for a report. Too high: a validator fills the state for free, by accusing itself.
const FREE_OFFENCE_COUNT_MAX: u8 = 64;

/// Sampled times of past blocks. Whoever can speed up the chain must not make evidence expire early.
#[derive(Debug, Clone, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct EvidenceWindow {
    /// Height below which all blocks are older than the evidence period.
    pub start: Height,
    /// Later heights with their times, oldest first.
    pub samples: List<(Height, TimestampMs), SAMPLE_COUNT_MAX>,
    /// Elections that a fallback has delayed, oldest first, until their evidence expires.
    pub overdue: List<OverdueElection, OVERDUE_COUNT_MAX>,
}

/// Heights through which a set has stayed in force, so that stake which had left still counted toward its power.
#[derive(Debug, Clone, Copy, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize)]
pub struct OverdueElection {
    /// Last height of the set, had the election been on time.
    pub due: Height,
    /// Actual last height of the set, so far.
    pub last: Height,
}

impl Canonical for EvidenceWindow {
    const ENCODED_BYTES_MAX: usize = 8 + (4 + 16 * SAMPLE_COUNT_MAX) + (4 + 16 * OVERDUE_COUNT_MAX);
}

impl EvidenceWindow {
    pub(crate) fn read<R: StateReader>(state: &Overlay<R>) -> Result<Self, StateError<R::Error>> {
        Ok(state.read(&StateKey::EvidenceWindow)?.unwrap_or_default())
    }

    /// Returns the lowest height of which a block accepts evidence.
    fn oldest(&self, rules: &Rules, block: Height) -> Height {
        let age = rules.config.parameters.evidence_age_blocks_max;
        Height::new(block.get().saturating_sub(age.get())).min(self.start)
    }

    /// Returns the overdue election that covers a height.
    pub(crate) fn overdue_at(&self, height: Height) -> Option<&OverdueElection> {
        self.overdue
            .iter()
            .find(|one| (one.due..=one.last).contains(&height))
    }

    /// Records that a block holds no election, although one is due at this or an earlier height.
    pub(crate) fn delay_election<R: StateReader>(
        state: &mut Overlay<R>,
        height: Height,
        is_epoch_end: bool,
    ) -> Result<(), StateError<R::Error>> {
        let mut window = Self::read(state)?;
        // An election takes effect two heights later.
        let (due, last) = (Height::new(height.get() + 1), Height::new(height.get() + 2));
        let is_full = window.overdue.len() == OVERDUE_COUNT_MAX;
        match window.overdue.as_mut_slice().last_mut() {
            Some(latest) if latest.last == due || (is_epoch_end && is_full) => latest.last = last,
            _ if is_epoch_end => window
                .overdue
                .push(OverdueElection { due, last })
                .expect("the list is not full"),
            _ => return Ok(()),
        }
        state.put(StateKey::EvidenceWindow, &window);
        Ok(())
    }

    /// Moves the window at the start of a block.
    pub(crate) fn advance<R: StateReader>(
        state: &mut Overlay<R>,
        rules: &Rules,
        height: Height,
        now: TimestampMs,
    ) -> Result<(), StateError<R::Error>> {
        if !height.get().is_multiple_of(WINDOW_INTERVAL_BLOCKS) {
            return Ok(());
        }
        let period = rules
            .config
            .parameters
            .evidence_period(rules.config.membership.as_ref())
            .get();
        let age = |(_, time): &(Height, TimestampMs)| now.get() - time.get();
        let before = Self::read(state)?;
        let mut window = before.clone();
        while window
            .samples
            .first()
            .is_some_and(|first| age(first) >= period)
        {
            window.start = window.samples.remove(0).0;
        }
        if window
            .samples
            .last()
            .is_none_or(|last| age(last) > period / SAMPLE_COUNT_MAX as u64)
        {
            window
                .samples
                .push((height, now))
                .expect("no more samples of this distance fit a period");
        }
        let oldest = window.oldest(rules, height);
        window.overdue.retain(|one| one.last >= oldest);
        if window != before {
            state.put(StateKey::EvidenceWindow, &window);
        }
        Ok(())
    }
}

type Checked<T, R> = Result<Result<T, InvalidEvidence>, StateError<<R as StateReader>::Error>>;

/// Returns the validators of a height, if a block may include evidence from it.
pub(crate) fn liable_members<R: StateReader>(
    state: &Overlay<R>,
    rules: &Rules,
    block: Height,
    height: Height,
) -> Checked<Vec<Validator>, R> {
    let oldest = EvidenceWindow::read(state)?.oldest(rules, block);
    if height >= block || height < oldest {
        return Ok(Err(InvalidEvidence::Age {
            height,
            block,
            oldest,
        }));
    }
    members_at(state, &rules.validators, height).map(Ok)
}

/// Records an offence, and returns the offender's share of the voting power at its height. `verify` checks
/// the evidence against the key of the accused. If the block may not include the evidence, returns the reason as
/// the inner error, and changes nothing.
pub(crate) fn record_offence<R: StateReader>(
    state: &mut Overlay<R>,
    rules: &Rules,
    block: Height,
    offence: Offence,
    verify: impl FnOnce(&PublicKey) -> Result<(), EvidenceError>,
) -> Checked<BasisPoints, R> {
    let members = match liable_members(state, rules, block, offence.height)? {
        Ok(members) => members,
        Err(reason) => return Ok(Err(reason)),
    };
    let accused = offence.validator;
    let Some(member) = members
        .iter()
        .find(|member| member.key.address() == accused)
    else {
        return Ok(Err(InvalidEvidence::UnknownValidator { accused }));
    };
    if let Err(error) = verify(&member.key) {
        return Ok(Err(error.into()));
    }
    let is_new = insert_offence(state, block, offence)?;
    Ok(is_new
        .then(|| power_share(member, &members))
        .ok_or(InvalidEvidence::Repeated))
}

/// Does the same as [`record_offence`] for the evidence of a block, which pays no deposit.
pub(crate) fn record_free_offence<R: StateReader>(
    state: &mut Overlay<R>,
    rules: &Rules,
    block: Height,
    offence: Offence,
    verify: impl FnOnce(&PublicKey) -> Result<(), EvidenceError>,
) -> Checked<BasisPoints, R> {
    let key = StateKey::OffenceCount {
        validator: offence.validator,
    };
    let OffenceCount { count } = state.read(&key)?.unwrap_or_default();
    if count >= FREE_OFFENCE_COUNT_MAX {
        return Ok(Err(InvalidEvidence::TooMany));
    }
    let recorded = record_offence(state, rules, block, offence, verify)?;
    if recorded.is_ok() {
        state.put(key, &OffenceCount { count: count + 1 });
    }
    Ok(recorded)
}

/// Stores a proven offence, and reports whether it is new.
pub(crate) fn insert_offence<R: StateReader>(
    state: &mut Overlay<R>,
    block: Height,
    offence: Offence,
) -> Result<bool, StateError<R::Error>> {
    let key = StateKey::Offence { offence };
    let is_new = state.get(&key)?.is_none();
    if is_new {
        state.put(key, &OffenceState { height: block });
    }
    Ok(is_new)
}

pub(crate) fn total_power(members: &[Validator]) -> u128 {
    members
        .iter()
        .map(|member| u128::from(member.power.get()))
        .sum()
}

pub(crate) fn power_share(member: &Validator, members: &[Validator]) -> BasisPoints {
    BasisPoints::saturating(
        u128::from(member.power.get()) * BasisPoints::MAX.get() / total_power(members),
    )
}
