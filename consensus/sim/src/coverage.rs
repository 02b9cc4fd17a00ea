//! Coverage counters: faults and events of a run.

use std::fmt;

/// Declares an enum of counters with their names.
macro_rules! counted {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $text:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name { $($(#[$variant_doc])* $variant,)* }

        impl $name {
            /// All variants, in order.
            pub const ALL: &[Self] = &[$(Self::$variant,)*];

            /// Returns the name.
            pub const fn name(self) -> &'static str {
                match self { $(Self::$variant => $text,)* }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.name())
            }
        }
    };
}

counted!(
    /// Kind of fault.
    FaultKind {
        /// Messages are lost.
        Loss = "loss",
        /// Certain messages are always lost, even if they are sent again.
        PersistentLoss = "sieve",
        /// Only one validator learns that a block is decided, or prepared.
        LoneDecision = "lone-decision",
        /// Messages are duplicated.
        Duplication = "duplication",
        /// Messages are reordered.
        Reordering = "reordering",
        /// Messages are delayed.
        Delay = "delay",
        /// Messages are lost in one direction.
        Cut = "cut",
        /// The network is partitioned.
        Partition = "partition",
        /// A process crashes and restarts.
        Crash = "crash",
        /// The power fails during a write.
        TornWrite = "torn-write",
        /// A sync fails.
        FailedSync = "failed-sync",
        /// Disk syncs are slow.
        SlowDisk = "slow-disk",
        /// A process is paused.
        Pause = "pause",
        /// A clock runs fast or slow.
        Skew = "skew",
        /// A validator signs two proposals in one round.
        EquivocatingProposals = "equivocating-proposals",
        /// A validator signs two votes in one step of a round.
        EquivocatingVotes = "equivocating-votes",
        /// A validator withholds proposals and votes from others.
        Withholding = "withholding",
        /// A validator sends nothing.
        Silence = "silence",
        /// A validator restarts without its log and guard.
        Amnesia = "amnesia",
        /// A validator floods others with useless messages.
        Spam = "spam",
        /// A validator proposes invalid blocks.
        InvalidBlocks = "invalid-blocks",
        /// A validator proposes blocks whose header names another proposer.
        FalseProposer = "false-proposer",
        /// A validator sends forged messages.
        Forgery = "forgery",
        /// A validator conceals its prepared block in view changes.
        HiddenPreparation = "hidden-preparation",
        /// A validator votes for every block, ignoring its lock.
        IgnoredLock = "ignored-lock",
        /// Two processes use the same validator key.
        Twins = "twins",
    }
);

counted!(
    /// Event or condition that the runs should cover.
    CoveragePoint {
        /// Completed run.
        Run = "runs",
        /// Run with signing guards.
        GuardedRun = "runs with a guard",
        /// Run with changing validator sets.
        ChangingRun = "runs with changing validators",
        /// Height with a different validator set than the one before.
        ChangedSet = "heights with other validators",
        /// Run with ed25519 signatures.
        SignedRun = "runs with ed25519",
        /// Finalized block.
        FinalBlock = "final blocks",
        /// Block finalized after the first round.
        LateBlock = "blocks final in a later round",
        /// Finalized block fetched from a peer with its certificate.
        FetchedBlock = "final blocks fetched from a peer",
        /// Body of a proposed block fetched from a peer.
        FetchedBody = "bodies fetched from a peer",
        /// Proposal that was rejected for its timestamp or proposer, although its block is valid.
        InvalidProposal = "fresh proposals found invalid",
        /// Restart with log records to replay.
        Replay = "restarts with records to replay",
        /// Log with a torn end.
        TornTail = "logs with a torn tail",
        /// Evidence of misbehavior.
        Evidence = "proofs of misconduct",
        /// Message that failed verification.
        Refused = "messages refused by verification",
    }
);

/// Counters of all faults and coverage points.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Coverage {
    faults: Vec<u64>,
    points: Vec<u64>,
}

impl Default for Coverage {
    fn default() -> Self {
        Self {
            faults: vec![0; FaultKind::ALL.len()],
            points: vec![0; CoveragePoint::ALL.len()],
        }
    }
}

impl Coverage {
    pub(crate) fn count_fault(&mut self, kind: FaultKind) {
        self.faults[kind as usize] += 1;
    }

    pub(crate) fn count_point(&mut self, point: CoveragePoint) {
        self.points[point as usize] += 1;
    }

    /// Returns how often a fault had an effect: messages lost, processes crashed, and so on.
    ///
    /// Bare integer: the unit depends on the kind.
    pub fn fault_count(&self, kind: FaultKind) -> u64 {
        self.faults[kind as usize]
    }

    /// Returns how often a coverage point was reached.
    ///
    /// Bare integer: the unit depends on the coverage point.
    pub fn point_count(&self, point: CoveragePoint) -> u64 {
        self.points[point as usize]
    }

    /// Adds the counters of another run.
    pub fn add(&mut self, other: &Self) {
        let pairs = self.faults.iter_mut().zip(&other.faults);
        let points = self.points.iter_mut().zip(&other.points);
        for (count, more) in pairs.chain(points) {
            *count += more;
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for point in CoveragePoint::ALL {
            writeln!(f, "  {point:<34} {:>12}", self.point_count(*point))?;
        }
        writeln!(f, "  faults that acted:")?;
        for kind in FaultKind::ALL {
            writeln!(f, "    {kind:<32} {:>12}", self.fault_count(*kind))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_of_runs_are_added() {
        let mut one = Coverage::default();
        one.count_fault(FaultKind::Loss);
        one.count_point(CoveragePoint::Refused);
        let mut sum = one.clone();
        sum.add(&one);
        assert_eq!(sum.fault_count(FaultKind::Loss), 2);
        assert_eq!(sum.fault_count(FaultKind::Twins), 0);
        assert_eq!(sum.point_count(CoveragePoint::Refused), 2);
    }
}
