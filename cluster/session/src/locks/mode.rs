//! Modes of locks, and their conflicts.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_sql::LockStrength;
use pyralog_sql::TableLockMode::{
    self, AccessExclusive, AccessShare, Exclusive, RowExclusive, RowShare, Share,
    ShareRowExclusive, ShareUpdateExclusive,
};
use pyralog_sql::write::LockPurpose;

/// All modes, from the weakest to the strongest.
const MODES: [TableLockMode; 8] = [
    AccessShare,
    RowShare,
    RowExclusive,
    ShareUpdateExclusive,
    Share,
    ShareRowExclusive,
    Exclusive,
    AccessExclusive,
];

/// Set of modes with a purpose. The four strengths of row locks conflict like four of the modes of tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct LockMode {
    /// Bit for each of [`MODES`].
    bits: u8,
    purpose: LockPurpose,
}

impl From<TableLockMode> for LockMode {
    fn from(mode: TableLockMode) -> Self {
        Self {
            bits: 1 << mode as u8,
            purpose: LockPurpose::Protect,
        }
    }
}

impl From<LockStrength> for LockMode {
    fn from(strength: LockStrength) -> Self {
        Self::from(match strength {
            LockStrength::KeyShare => AccessShare,
            LockStrength::Share => RowShare,
            LockStrength::NoKeyUpdate => Exclusive,
            LockStrength::Update => AccessExclusive,
        })
    }
}

impl LockMode {
    pub(crate) fn of_row(strength: LockStrength, purpose: LockPurpose) -> Self {
        Self {
            purpose,
            ..strength.into()
        }
    }

    /// Iterates over the modes in the set.
    pub(super) fn modes(self) -> impl Iterator<Item = TableLockMode> {
        MODES
            .into_iter()
            .filter(move |mode| self.bits & Self::from(*mode).bits != 0)
    }

    /// Reports whether the request only waits, and holds nothing afterwards.
    pub(super) fn is_await(self) -> bool {
        self.purpose == LockPurpose::Await
    }

    pub(super) fn is_blocked_by(self, other: Self) -> bool {
        match (self.purpose, other.purpose) {
            (LockPurpose::Await, other) => other == LockPurpose::Change,
            (_, LockPurpose::Await) => false,
            _ => self
                .modes()
                .any(|mode| conflicting_bits(mode) & other.bits != 0),
        }
    }

    /// Returns a lock that replaces both.
    pub(super) fn max(self, other: Self) -> Self {
        Self {
            bits: self.bits | other.bits,
            purpose: self.purpose.max(other.purpose),
        }
    }
}

/// Returns the modes that conflict with one. The strongest is on the left.
fn conflicting_bits(mode: TableLockMode) -> u8 {
    match mode {
        AccessShare => 0b1000_0000,
        RowShare => 0b1100_0000,
        RowExclusive => 0b1111_0000,
        ShareUpdateExclusive => 0b1111_1000,
        Share => 0b1110_1100,
        ShareRowExclusive => 0b1111_1100,
        Exclusive => 0b1111_1110,
        AccessExclusive => 0b1111_1111,
    }
}
