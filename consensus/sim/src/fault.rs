//! Faults with their start and duration.
//!
//! All faults of a run are generated before it starts. So they can be listed, and omitted one
//! by one to find those that cause a violation.

use std::fmt;

use pyralog_primitives::ByteCount;
use pyralog_safety::disk::Crash;

use crate::byzantine::Misconduct;
use crate::coverage::FaultKind;
use crate::group::{Group, ProcessId};
use crate::network::MessageKind;
use crate::time::{Moment, Span};

/// Scheduled fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fault {
    /// Index in the list of the seed, for `--faults`.
    pub index: usize,
    pub(crate) from: Moment,
    pub(crate) until: Moment,
    pub(crate) action: Action,
}

/// Effect of a fault.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    /// A percentage of the messages in a scope is lost.
    Lose { percent: u64, scope: Scope },
    /// A percentage is lost permanently: the messages of a sender to a receiver in one step of a
    /// round are all delivered, or all lost, even if they are sent again.
    PersistentLoss { filter: Filter, percent: u64 },
    /// At each height, only one validator learns that a block is final, and cannot tell others.
    /// In an earlier round, only one other validator sees a prepared block, and its view change
    /// is lost.
    LoneDecision,
    /// A percentage of the messages is delivered twice.
    Duplicate { percent: u64 },
    /// Each message has a random additional delay.
    Reorder { jitter: Span },
    /// The messages in a scope have an additional delay.
    Delay { extra: Span, scope: Scope },
    /// All messages from one group to another are lost.
    Cut { from: Group, to: Group },
    /// The network is partitioned into groups, which change after each `shift`.
    Partition { groups: u64, shift_interval: Span },
    /// The process crashes, immediately or during the next write.
    Crash {
        who: ProcessId,
        in_write: bool,
        tear: TornWrite,
    },
    /// The process crashes and never restarts.
    Stop { who: ProcessId, tear: TornWrite },
    /// The next sync fails, and the process exits.
    FailSync {
        who: ProcessId,
        file: File,
        tear: TornWrite,
    },
    /// Disk syncs are slower by a factor.
    SlowDisk { who: ProcessId, factor: u64 },
    /// The process is paused.
    Pause { who: ProcessId },
    /// The clock of the process runs at the wrong speed, given in thousandths.
    Skew { who: ProcessId, permille: u64 },
    /// The validator is Byzantine until the end of the run.
    Misbehave {
        who: ProcessId,
        misconduct: Misconduct,
    },
}

/// Messages that a sieve can drop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Filter {
    /// All messages.
    All,
    /// Messages needed to prepare a block: proposals, prevotes and view changes.
    Preparations,
    /// Proposals only.
    Proposals,
    /// Messages needed to decide: precommits and finalized blocks.
    Decisions,
}

/// Links that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    Everyone,
    One(ProcessId),
}

/// File of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum File {
    Log,
    Guard,
}

/// Effect of a power loss on unsynced data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TornWrite {
    Lost,
    Kept,
    Torn { percent: u64 },
    Zeroed { percent: u64 },
    Garbled { percent: u64 },
}

impl Scope {
    pub(crate) fn includes(self, from: ProcessId, to: ProcessId) -> bool {
        match self {
            Self::Everyone => true,
            Self::One(who) => who == from || who == to,
        }
    }
}

impl Filter {
    pub(crate) const fn includes(self, step: MessageKind) -> bool {
        match self {
            Self::All => true,
            Self::Preparations => matches!(
                step,
                MessageKind::ViewChange | MessageKind::Proposal | MessageKind::Prevote
            ),
            Self::Proposals => matches!(step, MessageKind::Proposal),
            Self::Decisions => matches!(step, MessageKind::Precommit | MessageKind::FinalBlock),
        }
    }
}

impl TornWrite {
    /// Returns the effect on a number of unsynced bytes.
    pub(crate) fn to_crash(self, unsynced: ByteCount) -> Crash {
        let part = |percent: u64| ByteCount::new(unsynced.get() * percent / 100);
        match self {
            Self::Lost => Crash::Lost,
            Self::Kept => Crash::Kept,
            Self::Torn { percent } => Crash::Torn {
                kept: part(percent),
            },
            Self::Zeroed { percent } => Crash::Zeroed {
                kept: part(percent),
                zeros: unsynced,
            },
            Self::Garbled { percent } => Crash::Garbled {
                kept: part(percent),
                garbage: unsynced,
                seed: percent,
            },
        }
    }
}

impl Fault {
    /// Returns the kind of the fault.
    pub fn kind(&self) -> FaultKind {
        match &self.action {
            Action::Lose { .. } => FaultKind::Loss,
            Action::PersistentLoss { .. } => FaultKind::PersistentLoss,
            Action::LoneDecision => FaultKind::LoneDecision,
            Action::Duplicate { .. } => FaultKind::Duplication,
            Action::Reorder { .. } => FaultKind::Reordering,
            Action::Delay { .. } => FaultKind::Delay,
            Action::Cut { .. } => FaultKind::Cut,
            Action::Partition { .. } => FaultKind::Partition,
            Action::Crash { in_write, .. } if *in_write => FaultKind::TornWrite,
            Action::Crash { .. } | Action::Stop { .. } => FaultKind::Crash,
            Action::FailSync { .. } => FaultKind::FailedSync,
            Action::SlowDisk { .. } => FaultKind::SlowDisk,
            Action::Pause { .. } => FaultKind::Pause,
            Action::Skew { .. } => FaultKind::Skew,
            Action::Misbehave { misconduct, .. } => misconduct.kind(),
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:>3}: {:<22} ", self.index, self.kind())?;
        match &self.action {
            Action::Misbehave { who, .. } => return write!(f, "{who}, all the time"),
            Action::Stop { .. } => write!(f, "from {} on, ", self.from)?,
            Action::Crash { .. } | Action::FailSync { .. } => {
                write!(f, "{} to {}, ", self.from, self.until)?;
            }
            _ => write!(f, "{} to {}, ", self.from, self.until)?,
        }
        match &self.action {
            Action::Lose { percent, scope } => write!(f, "{percent} % of {scope}"),
            Action::PersistentLoss { filter, percent } => write!(f, "{percent} % of {filter:?}"),
            Action::Duplicate { percent } => write!(f, "{percent} % of all"),
            Action::Reorder { jitter } => write!(f, "by up to {jitter}"),
            Action::Delay { extra, scope } => write!(f, "{extra} more for {scope}"),
            Action::Cut { from, to } => write!(f, "from {from} to {to}"),
            Action::Partition {
                groups,
                shift_interval: shift,
            } => {
                write!(f, "{groups} groups, drawn again every {shift}")
            }
            Action::Crash { who, tear, .. } | Action::Stop { who, tear } => {
                write!(f, "{who}, unsynced bytes: {tear:?}")
            }
            Action::FailSync { who, file, tear } => {
                write!(f, "{who}, {file:?}, unsynced bytes: {tear:?}")
            }
            Action::SlowDisk { who, factor } => write!(f, "{who}, {factor} times as slow"),
            Action::Pause { who } => write!(f, "{who}"),
            Action::Skew { who, permille } => {
                write!(f, "{who}, at {permille} thousandths of the right speed")
            }
            Action::LoneDecision => f.write_str("another one at each height"),
            Action::Misbehave { .. } => Ok(()),
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Everyone => f.write_str("all"),
            Self::One(who) => write!(f, "messages from and to {who}"),
        }
    }
}
