//! Result of a chaos test.

use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::checker::History;
use crate::net::CheckReport;

/// Round that is over. Times count from the start of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultRoundRecord {
    /// Descriptions of the faults.
    pub faults: Vec<String>,
    /// Time at which they were injected.
    pub start: Duration,
    /// Time at which they were healed.
    pub healed: Duration,
    /// Time at which all nodes had made progress again; `None` if the run ended before.
    pub recovered: Option<Duration>,
}

impl FaultRoundRecord {
    /// Heading of the lines that rounds display.
    pub const HEADING: &str = "  start  duration  recovery  faults";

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
            self.faults.join(&format!("\n{:1$}", "", times.len()))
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
