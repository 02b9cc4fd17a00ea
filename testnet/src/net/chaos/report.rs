//! Result of a chaos test.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::checker::History;
use crate::net::CheckReport;
use crate::net::table::{Side, table};

/// Times from the fault of a member until its participant works again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FailoverTimes {
    /// Time until another member has committed a new SQL transaction.
    pub(super) commit: Duration,
    /// Time until another member has sent a new signature of the validator.
    pub(super) signature: Duration,
}

/// Failover of a participant, with the duties that the failed member had.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Failover {
    pub(super) times: FailoverTimes,
    pub(super) was_signer: bool,
    pub(super) was_leader: bool,
}

impl fmt::Display for Failover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let duties = match (self.was_signer, self.was_leader) {
            (true, true) => "signer, leader",
            (true, false) => "signer",
            (false, true) => "leader",
            (false, false) => "follower",
        };
        let [commit, signature] =
            [self.times.commit, self.times.signature].map(|time| time.as_secs_f64());
        write!(
            f,
            "{duties}: commit {commit:.2} s, signature {signature:.2} s"
        )
    }
}

/// Round that is over. Times count from the start of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultRoundRecord {
    /// Descriptions of the faults.
    pub faults: Vec<String>,
    /// Time at which they were injected.
    pub start: Duration,
    /// Time at which they were healed.
    pub healed: Duration,
    pub(super) failover: Option<Failover>,
    /// Time at which all nodes had made progress again; `None` if the run ended before.
    pub recovered: Option<Duration>,
}

impl FaultRoundRecord {
    /// Heading of the lines that rounds display.
    pub const HEADING: &str = "  start  duration  recovery  faults";

    /// Returns the faults and their failover, one in each line.
    pub(super) fn lines(&self) -> Vec<String> {
        let failover = self.failover.map(|failover| format!("({failover})"));
        self.faults.iter().cloned().chain(failover).collect()
    }

    /// Returns the start, the duration and the time to recover, as text.
    pub(super) fn times(&self) -> [String; 3] {
        let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
        let recovery = self
            .recovered
            .map(|recovered| seconds(recovered.saturating_sub(self.healed)));
        [
            format!("{} s", self.start.as_secs()),
            seconds(self.healed.saturating_sub(self.start)),
            recovery.unwrap_or_else(|| "none".to_owned()),
        ]
    }
}

impl fmt::Display for FaultRoundRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [start, duration, recovery] = self.times();
        let times = format!("{start:>7}  {duration:>8}  {recovery:>8}  ");
        write!(
            f,
            "{times}{}",
            self.lines().join(&format!("\n{:1$}", "", times.len()))
        )
    }
}

/// Result of a chaos test.
#[derive(Clone, Debug)]
pub struct ChaosReport {
    pub(super) title: String,
    pub(super) names: Vec<String>,
    pub(super) rounds: Vec<FaultRoundRecord>,
    pub(super) checks: CheckReport,
    pub(super) history: History,
    pub(super) directory: Option<PathBuf>,
}

impl ChaosReport {
    /// Returns the results of all checks.
    pub fn checks(&self) -> &CheckReport {
        &self.checks
    }

    /// Returns the directory with the logs and the data of a failed run.
    pub fn directory(&self) -> Option<&Path> {
        self.directory.as_deref()
    }

    /// Returns the percentiles of the failover times, followed by an empty line; nothing if the run has none.
    pub fn failover_table(&self) -> String {
        let all = || self.rounds.iter().filter_map(|round| round.failover);
        let (commit, signature) = (
            |one: Failover| one.times.commit,
            |one: Failover| one.times.signature,
        );
        let series: [(&str, Vec<Duration>); 4] = [
            ("SQL commit", all().map(commit).collect()),
            (
                "  if the leader failed",
                all().filter(|one| one.was_leader).map(commit).collect(),
            ),
            ("signature", all().map(signature).collect()),
            (
                "  if the signer failed",
                all().filter(|one| one.was_signer).map(signature).collect(),
            ),
        ];
        let series = series.into_iter().filter(|(_, times)| !times.is_empty());
        let rows: Vec<[String; 5]> = series
            .map(|(name, mut times)| {
                times.sort();
                let [p50, p99, max] = [50, 99, 100].map(|percent| {
                    let time = times[(times.len() * percent).div_ceil(100) - 1];
                    format!("{:.2} s", time.as_secs_f64())
                });
                [name.to_owned(), times.len().to_string(), p50, p99, max]
            })
            .collect();
        if rows.is_empty() {
            return String::new();
        }
        let headings = [
            ("from the fault to the next", Side::Left),
            ("faults", Side::Right),
            ("p50", Side::Right),
            ("p99", Side::Right),
            ("max", Side::Right),
        ];
        format!("{}\n", table(headings, &rows))
    }

    /// Returns the numbers of the run in one line.
    pub fn summary(&self) -> String {
        let recoveries = self
            .rounds
            .iter()
            .filter_map(|round| Some(round.recovered?.saturating_sub(round.healed)));
        format!(
            "{} rounds, {} acknowledged transactions, slowest recovery {:.1} s",
            self.rounds.len(),
            self.history.acknowledged_counts.iter().sum::<u64>(),
            recoveries.max().unwrap_or_default().as_secs_f64()
        )
    }
}
