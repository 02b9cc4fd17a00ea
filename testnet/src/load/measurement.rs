//! Measurements of one phase.

use std::time::Duration;

use pyralog_testnet::process_stats;
use rustix::time::{ClockId, clock_gettime};
use tokio::time::{Instant, sleep_until};

use super::finality::Finality;
use super::outcomes::Outcomes;
use super::reads::Reads;

/// Measurements of one phase.
#[derive(Clone, Debug)]
pub(crate) struct PhaseMeasurement {
    pub(crate) name: String,
    /// Length of the measured interval.
    pub(crate) time: Duration,
    pub(crate) outcomes: Outcomes,
    pub(crate) finality: Finality,
    pub(crate) reads: Reads,
    pub(crate) cpu_usage: CpuUsage,
    /// Bytes that the nodes received from each other, until all transfers were final.
    pub(crate) received: Option<u64>,
}

impl PhaseMeasurement {
    /// Converts a count into a rate per second.
    pub(crate) fn per_second(&self, count: u64) -> u64 {
        count / self.time.as_secs().max(1)
    }

    /// Returns the number of transfers that became final per second.
    pub(crate) fn goodput(&self) -> u64 {
        self.per_second(self.finality.transactions)
    }
}

/// CPU use, in hundredths of a core.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CpuUsage {
    /// CPU use of the nodes, if their processes are known.
    pub(crate) nodes: Option<u128>,
    /// CPU use of this process: the load generator and the measurement.
    pub(crate) load: u128,
}

impl CpuUsage {
    /// Measures the CPU time between two instants, both in the future.
    pub(super) async fn between(pids: Vec<Option<u32>>, from: Instant, to: Instant) -> Self {
        let look = || {
            let nodes: Option<Duration> = pids
                .iter()
                .map(|pid| process_stats::cpu_time((*pid)?))
                .sum();
            (nodes, own_time())
        };
        sleep_until(from).await;
        let (nodes_before, own_before) = look();
        sleep_until(to).await;
        let (nodes_after, own_after) = look();
        let busy = |time: Duration| 100 * time.as_micros() / (to - from).as_micros().max(1);
        let nodes = nodes_before.zip(nodes_after);
        Self {
            nodes: nodes.map(|(before, after)| busy(after.saturating_sub(before))),
            load: busy(own_after.saturating_sub(own_before)),
        }
    }
}

/// Returns the CPU time of this process, on all cores.
fn own_time() -> Duration {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    Duration::try_from(time).expect("this clock is never negative")
}
