//! Queue of stake that has left a validator and is still liable for its offences.
//!
//! A slash cannot reach all of this stake in one block. It applies to an entry when the entry
//! completes, or earlier by a *sweep*: after each offence, blocks pass over the queue. Without the
//! sweep, slashed stake would keep its voting power at the destination of a redelegation.

use pyralog_genesis::StakeParameters;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Address, Amount, BasisPoints, Height};

use super::state::{QueuePosition, Sweep, Unbonding, UnbondingTarget};
use super::{ActionResult, MembershipExecutor, StateResult, subtract};
use crate::action_error::ActionError;
use crate::evidence::EvidenceWindow;
use crate::overlay::{StateError, StateReader};

/// Maximum number of unbondings that a block completes. Too low: payouts are late after a rush.
/// Too high: the end of a block writes too much.
pub(crate) const UNBONDINGS_PER_BLOCK_MAX: usize = 64;
/// Maximum number of positions that a block sweeps. Too low: a long queue delays slashes. Too high:
/// a block reads too much.
const SWEPT_PER_BLOCK_MAX: u64 = 256;
/// Maximum number of entries that the sweep of a block slashes. Too low: many small entries delay a
/// slash. Too high: the end of a block writes too much.
pub(crate) const SLASHED_PER_BLOCK_MAX: usize = 16;

impl<R: StateReader> MembershipExecutor<'_, R> {
    /// Appends stake that has left a validator to the unbonding queue.
    pub(super) fn enqueue(
        &mut self,
        parameters: &StakeParameters,
        delegator: Address,
        source: Address,
        target: UnbondingTarget,
    ) -> ActionResult<(), R> {
        // The election at the end of this epoch takes effect two heights later.
        let epoch_end = self
            .height
            .get()
            .next_multiple_of(parameters.epoch_blocks.get());
        let bonded_until = Height::new(epoch_end + 1);
        let period = self.rules.config.parameters.unbonding_blocks;
        let slash = self.validator(source)?.slash;
        let index = self.economy()?.queue_tail;
        let mut account = self.delegator(delegator)?;
        let added = account.unbondings.push(Unbonding {
            position: index,
            source,
            target,
            bonded_until,
            slashed_before: slash.map_or(BasisPoints::ZERO, |slash| slash.fraction),
            completion_height: Height::new(bonded_until.get() + period.get()),
            completion_time: self.time_after(parameters.unbonding_time),
        });
        added.map_err(|_| ActionError::TooManyUnbondings)?;
        self.put_delegator(delegator, &account);
        self.state.put(
            StateKey::UnbondingQueue { index },
            &QueuePosition { delegator },
        );
        Ok(self.update_economy(|economy| economy.queue_tail += 1)?)
    }

    /// Returns the account and the entry at a position of the queue.
    fn queue_entry(&self, index: u64) -> StateResult<(Address, Unbonding), R> {
        let key = StateKey::UnbondingQueue { index };
        let QueuePosition { delegator } = self.state.require(key.clone())?;
        let entries = self.delegator(delegator)?.unbondings;
        let entry = entries.iter().find(|entry| entry.position == index);
        Ok((delegator, *entry.ok_or(StateError::Corrupt { key })?))
    }

    /// Applies the slash of its source to an entry. Returns whether there was one to apply.
    fn slash_entry(
        &mut self,
        parameters: &StakeParameters,
        delegator: Address,
        entry: &mut Unbonding,
    ) -> StateResult<bool, R> {
        let (before, slash) = (*entry, self.validator(entry.source)?.slash);
        let Some(fraction) = entry.pending_fraction(slash) else {
            return Ok(false);
        };
        entry.slashed_before = fraction;
        let lost = match &mut entry.target {
            UnbondingTarget::Account { amount } => {
                let remaining = Amount::new(before.remaining(amount.get(), slash));
                subtract(std::mem::replace(amount, remaining), remaining).get()
            }
            UnbondingTarget::Validator { shares, .. } => {
                let remaining = before.remaining(*shares, slash);
                std::mem::replace(shares, remaining) - remaining
            }
        };
        let mut account = self.delegator(delegator)?;
        let stored = account.unbondings.as_mut_slice().iter_mut();
        stored
            .filter(|stored| stored.position == entry.position)
            .for_each(|stored| *stored = *entry);
        self.put_delegator(delegator, &account);
        let tokens = match entry.target {
            UnbondingTarget::Validator { destination, .. } if lost > 0 => {
                let record = self.validator(destination)?;
                self.redeem(parameters, delegator, account, record, lost)?
            }
            _ => Amount::new(lost),
        };
        self.burn(tokens)?;
        Ok(true)
    }

    /// Continues the sweep, or starts one if it is requested.
    pub(super) fn sweep_unbondings(&mut self, parameters: &StakeParameters) -> StateResult<(), R> {
        let economy = self.economy()?;
        let mut sweep = economy.sweep;
        if sweep.next.max(economy.queue_head) < sweep.end {
            sweep.next = sweep.next.max(economy.queue_head);
        } else if sweep.is_requested {
            sweep = Sweep {
                next: economy.queue_head,
                end: economy.queue_tail,
                is_requested: false,
            };
        } else {
            return Ok(());
        }
        let (end, mut slashed_count) = (sweep.end.min(sweep.next + SWEPT_PER_BLOCK_MAX), 0);
        while sweep.next < end && slashed_count < SLASHED_PER_BLOCK_MAX {
            let (delegator, mut entry) = self.queue_entry(sweep.next)?;
            slashed_count += usize::from(self.slash_entry(parameters, delegator, &mut entry)?);
            sweep.next += 1;
        }
        self.update_economy(|economy| economy.sweep = sweep)
    }

    /// Completes the unbondings that are due. The unbonding period never changes, so they are at the
    /// front of the queue.
    pub(super) fn complete_unbondings(
        &mut self,
        parameters: &StakeParameters,
    ) -> StateResult<(), R> {
        let economy = self.economy()?;
        for index in (economy.queue_head..economy.queue_tail).take(UNBONDINGS_PER_BLOCK_MAX) {
            let (delegator, mut entry) = self.queue_entry(index)?;
            if self.height < entry.completion_height || self.time < entry.completion_time {
                break;
            }
            let window = EvidenceWindow::read(self.state)?;
            if entry.bonded_until >= window.start || window.overdue_at(entry.bonded_until).is_some()
            {
                break;
            }
            self.slash_entry(parameters, delegator, &mut entry)?;
            if let UnbondingTarget::Account { amount } = entry.target {
                self.credit(delegator, amount)?;
            }
            let mut account = self.delegator(delegator)?;
            account.unbondings.retain(|entry| entry.position != index);
            self.put_delegator(delegator, &account);
            self.state.set(StateKey::UnbondingQueue { index }, None);
            self.update_economy(|economy| economy.queue_head += 1)?;
        }
        Ok(())
    }
}
