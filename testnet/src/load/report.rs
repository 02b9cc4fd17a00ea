//! Report of the load test.

use std::fmt::{self, Write};

use pyralog_primitives::ByteCount;
use pyralog_testnet::process_stats::peak_memory;

use super::INSERTS;
use super::hardware_limit::HardwareLimit;
use super::latencies::{Latencies, Millis};
use super::measurement::PhaseMeasurement;
use super::reads::Reads;
use super::targets::Target;

/// Report of the load test.
#[derive(Debug)]
pub(crate) struct Report {
    nodes: Vec<String>,
    hardware_limit: HardwareLimit,
    /// Reads on idle nodes.
    idle: Reads,
    phases: Vec<PhaseMeasurement>,
    /// Highest peak memory of a node.
    memory: Option<ByteCount>,
}

impl Report {
    pub(super) fn new(
        targets: &[Target],
        kernel: HardwareLimit,
        idle: Reads,
        phases: Vec<PhaseMeasurement>,
    ) -> Self {
        let memory = targets.iter().filter_map(|target| peak_memory(target.pid?));
        Self {
            nodes: targets.iter().map(|target| target.name.clone()).collect(),
            hardware_limit: kernel,
            idle,
            phases,
            memory: memory.max(),
        }
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}\n", self.hardware_limit)?;
        self.counts(f)?;
        self.times(f)?;
        self.refusals(f)?;
        self.answers(f)?;
        self.finals(f)?;
        self.ratios(f)?;
        match self.memory {
            Some(most) => write!(f, "peak memory of a node: {} MB", most.get() / 1_000_000),
            None => write!(f, "peak memory of the node: unknown (give --pid)"),
        }
    }
}

impl Report {
    fn counts(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:8}{:>10}{:>10}{:>11}{:>11}{:>9}{:>7}{:>7}{:>7}",
            "phase",
            "offered/s",
            "unsent/s",
            "accepted/s",
            "rejected/s",
            "final/s",
            "blocks",
            "nodes",
            "load"
        )?;
        for phase in &self.phases {
            let outcomes = &phase.outcomes;
            let nodes = phase.cpu_usage.nodes.map_or("-".to_owned(), hundredths);
            writeln!(
                f,
                "{:8}{:>10}{:>10}{:>11}{:>11}{:>9}{:>7}{:>7}{:>7}",
                phase.name,
                phase.per_second(outcomes.offered),
                phase.per_second(outcomes.unsent),
                phase.per_second(outcomes.accepted.len() as u64),
                phase.per_second(outcomes.rejected.values().sum()),
                phase.goodput(),
                phase.finality.blocks,
                nodes,
                hundredths(phase.cpu_usage.load),
            )?;
        }
        writeln!(
            f,
            "nodes, load: CPU cores used by the nodes and by the load generator\n"
        )
    }

    fn times(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:8}{:>27}{:>27}{:>18}",
            "ms", "final on receiving node", "final on all nodes", "submit    reads"
        )?;
        writeln!(
            f,
            "{:8}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}{:>9}",
            "phase", "p50", "p99", "p99.9", "p50", "p99", "p99.9", "p99", "p99"
        )?;
        let idle = Millis(self.idle.latencies.permille(990));
        writeln!(f, "{:8}{:>72}", "idle", idle)?;
        for phase in &self.phases {
            let answers = Latencies::new(phase.outcomes.response_times.clone());
            writeln!(
                f,
                "{:8}{}{}{:>9}{:>9}",
                phase.name,
                phase.finality.on_receiving_node,
                phase.finality.on_all_nodes,
                Millis(answers.permille(990)),
                Millis(phase.reads.latencies.permille(990)),
            )?;
        }
        writeln!(f, "latencies from the scheduled send time\n")
    }

    fn refusals(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for phase in &self.phases {
            for ((reason, retryable), count) in &phase.outcomes.rejected {
                let again = if *retryable { "retryable" } else { "permanent" };
                let count = phase.per_second(*count);
                writeln!(
                    f,
                    "rejected at {}: {count}/s {reason} ({again})",
                    phase.name
                )?;
            }
        }
        Ok(())
    }

    fn answers(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sum = |count: fn(&PhaseMeasurement) -> u64| self.phases.iter().map(count).sum::<u64>();
        let (lost, calls) = (
            sum(|phase| phase.outcomes.lost_requests),
            sum(|phase| phase.outcomes.requests),
        );
        let (lost_reads, reads) = (
            sum(|phase| phase.reads.lost),
            sum(|phase| phase.reads.count),
        );
        write!(
            f,
            "no response: {lost} of {calls} submit requests, {lost_reads} of {reads} reads"
        )?;
        match sum(|phase| phase.outcomes.lost) {
            0 => writeln!(f),
            transfers => writeln!(f, "; {transfers} transfers with unknown outcome"),
        }
    }

    /// Prints on how many nodes the accepted transfers are final.
    fn finals(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut line = String::new();
        for count in (0..=self.nodes.len()).rev() {
            let of_phase =
                |phase: &PhaseMeasurement| phase.finality.by_node_count.get(count).copied();
            let transfers: u64 = self.phases.iter().filter_map(of_phase).sum();
            if transfers > 0 || count == self.nodes.len() || count == 0 {
                let comma = if line.is_empty() { "" } else { ", " };
                write!(line, "{comma}{transfers} on {count}")?;
            }
        }
        writeln!(
            f,
            "accepted transfers that are final, by number of nodes: {line}"
        )
    }

    fn ratios(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = self.nodes.len();
        let (transfers, inserts) = match self.phases.split_last() {
            Some((last, others)) if last.name == INSERTS => (others, Some(last)),
            _ => (self.phases.as_slice(), None),
        };
        if let Some(best) = transfers.iter().max_by_key(|phase| phase.goodput()) {
            let (rate, limit) = (best.goodput(), self.hardware_limit.limit(nodes));
            writeln!(f, "highest final rate: {rate}/s, at {}", best.name)?;
            let share = ratio(
                rate.into(),
                self.hardware_limit.costs.verifications_per_second().into(),
            );
            writeln!(f, "final rate ÷ signatures verified by one core: {share}")?;
            let share = ratio(rate.into(), limit.into());
            writeln!(
                f,
                "final rate ÷ hardware limit of {nodes} nodes, {limit}/s: {share}"
            )?;
            if let Some(inserts) = inserts {
                writeln!(
                    f,
                    "final inserts ÷ transfers: {}",
                    ratio(inserts.goodput().into(), rate.into())
                )?;
            }
        }
        let levels = transfers.get(1..).unwrap_or_default();
        if let (Some(once), Some(most)) = (
            levels.iter().find(|phase| phase.name == "100 %"),
            levels.last().filter(|phase| phase.name != "100 %"),
        ) {
            let ratio = ratio(most.goodput().into(), once.goodput().into());
            writeln!(f, "final rate at {} ÷ {}: {ratio}", most.name, once.name)?;
        }
        if let Some(most) = transfers.last() {
            let busy = most.reads.latencies.permille(990);
            let idle = self.idle.latencies.permille(990);
            let times = ratio(busy.as_micros(), idle.as_micros());
            writeln!(f, "read p99 at {} ÷ idle: {times}", most.name)?;
        }
        for phase in transfers {
            if let Some(times) = self.received(phase) {
                writeln!(f, "received ÷ unique bytes at {}: {times}", phase.name)?;
            }
        }
        Ok(())
    }

    /// Returns the bytes that nodes received from each other, divided by the bytes of
    /// transfers that all nodes but one must receive.
    fn received(&self, phase: &PhaseMeasurement) -> Option<String> {
        let others = self.nodes.len() as u64 - 1;
        let unique =
            phase.finality.phase_transactions * self.hardware_limit.costs.bytes.get() * others;
        (unique > 0).then(|| Some(ratio(phase.received?.into(), unique.into())))?
    }
}

/// Returns the ratio with two decimals.
fn ratio(ours: u128, reference: u128) -> String {
    hundredths(100 * ours / reference.max(1))
}

fn hundredths(count: u128) -> String {
    format!("{}.{:02}", count / 100, count % 100)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ratio_has_two_decimals_and_accepts_zero() {
        assert_eq!(ratio(93, 100), "0.93");
        assert_eq!(ratio(1_205, 100), "12.05");
        assert_eq!(ratio(3, 0), "3.00");
    }
}
