//! Slots and epochs of proof of stake. Both are counted from the Unix epoch, so they follow from a
//! timestamp alone.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::{DurationMs, Epoch, TimestampMs};

use crate::parameters::within_u64;

/// Division of time into slots and epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct Slots {
    /// Length of a slot.
    pub slot_duration: DurationMs,
    /// Number of slots in an epoch.
    pub epoch_slots: u64,
}

impl Slots {
    /// Returns the length of an epoch.
    pub const fn epoch_duration(&self) -> DurationMs {
        DurationMs::new(self.slot_duration.get() * self.epoch_slots)
    }

    /// Returns the epoch that contains a time.
    pub const fn epoch_at(&self, time: TimestampMs) -> Epoch {
        Epoch::new(time.get() / self.epoch_duration().get())
    }

    /// Returns the start of an epoch.
    pub const fn epoch_start(&self, epoch: Epoch) -> TimestampMs {
        TimestampMs::new(epoch.get().saturating_mul(self.epoch_duration().get()))
    }

    /// Returns the start of the slot that contains a time.
    pub const fn slot_start(&self, time: TimestampMs) -> TimestampMs {
        TimestampMs::new(time.get() - time.get() % self.slot_duration.get())
    }

    /// Returns the values in the order of the limits table.
    pub(crate) fn numbers(&self) -> Vec<u128> {
        vec![self.slot_duration.get().into(), self.epoch_slots.into()]
    }

    /// Inverse of [`Self::numbers`], for values within their limits.
    pub(crate) fn from_numbers(numbers: &[u128]) -> Self {
        Self {
            slot_duration: DurationMs::new(within_u64(numbers[0])),
            epoch_slots: within_u64(numbers[1]),
        }
    }
}
