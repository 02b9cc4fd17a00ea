//! Faults of a simulation, drawn before it starts.

use pyralog_primitives::ByteCount;
use pyralog_safety::disk::Crash;
use pyralog_seeds::Rng;

/// Simulated time, in microseconds.
pub(crate) type Micros = u64;

/// Time at which all faults end.
pub(crate) const FAULTS_END: Micros = 12_000_000;
const FAULT_COUNT_MAX: u64 = 12;
const SPAN_MAX: Micros = 3_000_000;
const AMNESIA_SPAN_MAX: Micros = 200_000;

/// Fault with its duration.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    pub(crate) from: Micros,
    pub(crate) until: Micros,
    pub(crate) kind: Kind,
}

/// Kind of a fault.
#[derive(Clone, Debug)]
pub(crate) enum Kind {
    /// A process loses all data that is not durable, and restarts.
    Crash { who: usize, tear: UnsyncedOutcome },
    /// A process restarts without its logs. Only one process of a simulation has this
    /// fault.
    Amnesia { who: usize },
    /// All processes crash at the same moment.
    Blackout { tear: UnsyncedOutcome },
    /// A process is paused, and then resumes.
    Pause { who: usize },
    /// Network partition: the processes whose bit is set receive no messages of the
    /// others.
    Partition { group: u64 },
    /// This percentage of messages is lost.
    Loss { percent: u64 },
    /// The disks of a process are slower by this factor.
    SlowDisk { who: usize, factor: u64 },
    /// The wall clock of a process is off by this much.
    Skew { who: usize, millis: i64 },
}

/// Effect of a power failure on bytes that were not synced.
#[derive(Clone, Copy, Debug)]
pub(crate) enum UnsyncedOutcome {
    Lost,
    Kept,
    Torn { percent: u64 },
    Zeroed { percent: u64 },
    Garbled { percent: u64, seed: u64 },
}

impl UnsyncedOutcome {
    fn draw(rng: &mut Rng) -> Self {
        let percent = rng.within(0..101);
        match rng.within(0..5) {
            0 => Self::Lost,
            1 => Self::Kept,
            2 => Self::Torn { percent },
            3 => Self::Zeroed { percent },
            _ => Self::Garbled {
                percent,
                seed: rng.next_u64(),
            },
        }
    }

    /// Returns the crash of a disk with `unsynced` unsynced bytes.
    pub(crate) fn crash(self, unsynced: ByteCount) -> Crash {
        let part = |percent: u64| ByteCount::new(unsynced.get() * percent / 100);
        let rest = |percent: u64| ByteCount::new(unsynced.get() - unsynced.get() * percent / 100);
        match self {
            Self::Lost => Crash::Lost,
            Self::Kept => Crash::Kept,
            Self::Torn { percent } => Crash::Torn {
                kept: part(percent),
            },
            Self::Zeroed { percent } => Crash::Zeroed {
                kept: part(percent),
                zeros: rest(percent),
            },
            Self::Garbled { percent, seed } => Crash::Garbled {
                kept: part(percent),
                garbage: rest(percent),
                seed,
            },
        }
    }
}

/// Draws the faults of a simulation with `count` processes. `has_amnesia` allows the loss
/// of logs.
pub(crate) fn draw(rng: &mut Rng, count: usize, has_amnesia: bool) -> Vec<Fault> {
    // If several processes abstained at a height, there might be no quorum left.
    let amnesiac = rng.index(count);
    let fault = |rng: &mut Rng| {
        let from = rng.within(0..FAULTS_END - 1_000_000);
        let until = (from + rng.within(50_000..SPAN_MAX)).min(FAULTS_END);
        let who = rng.index(count);
        let kind = match rng.within(0..12) {
            0..=2 => Kind::Crash {
                who,
                tear: UnsyncedOutcome::draw(rng),
            },
            3 => Kind::Blackout {
                tear: UnsyncedOutcome::draw(rng),
            },
            4 => Kind::Pause { who },
            5 | 6 => Kind::Partition {
                group: rng.within(1..1 << count),
            },
            7 => Kind::Loss {
                percent: rng.within(1..50),
            },
            8 => Kind::SlowDisk {
                who,
                factor: rng.within(2..50),
            },
            // A lone validator would abstain for ever.
            9 | 10 if has_amnesia && count > 1 => Kind::Amnesia { who: amnesiac },
            _ => Kind::Skew {
                who,
                millis: i64::try_from(rng.within(0..4_000)).unwrap_or_default() - 2_000,
            },
        };
        let until = match kind {
            // The restart must be soon enough to reach the same height.
            Kind::Amnesia { .. } => from + rng.within(10_000..AMNESIA_SPAN_MAX),
            _ => until,
        };
        Fault { from, until, kind }
    };
    let number = rng.within(0..=FAULT_COUNT_MAX);
    let mut faults: Vec<Fault> = (0..number).map(|_| fault(rng)).collect();
    // A process that is cut off restarts at the height at which it has signed, instead of syncing it.
    if let Some(first) = faults
        .iter()
        .find(|fault| matches!(fault.kind, Kind::Amnesia { .. }))
        && rng.one_in(2)
    {
        faults.push(Fault {
            from: first.from.saturating_sub(SPAN_MAX / 6),
            until: (first.until + SPAN_MAX / 2).min(FAULTS_END),
            kind: Kind::Partition {
                group: 1 << amnesiac,
            },
        });
    }
    faults
}
