//! Checker that watches all nodes during the whole run, and records their history.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, Metadata};
use std::io::{BufRead, BufReader};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use super::nemesis::RECOVERY_TIMEOUT;
use super::{NodeInfo, System};
use crate::net::process::ProcessState;
use crate::net::{CheckReport, NetError};
use crate::process_stats::{open_file_count, resident_memory};

/// Interval between two queries to a node. Too low: the checker is the main load. Too high: recovery times are coarse.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(400);
/// Timeout of a query. Too high: a node that was paused is seen late.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);
/// Growth of a resource between the second and the last third of a soak test that counts as a leak, in percent.
const GROWTH_PERCENT_MAX: u64 = 20;
const MIB: u64 = 1024 * 1024;

/// Property that must hold during the whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Invariant {
    Consistency,
    Durability,
    NoCrash,
    Recovery,
    NoFalseAccusation,
}

/// Response of a node to the checker.
#[derive(Clone, Debug)]
pub(super) struct NodeState {
    /// Final height, or version of the database.
    pub(super) position: u64,
    /// Summary of the data, which must be equal on all nodes at this position; or the reason why it is inconsistent.
    pub(super) digest: Result<String, String>,
}

impl NodeState {
    /// Returns the state of a node whose data no other node has to match.
    pub(super) const fn at(position: u64) -> Self {
        Self {
            position,
            digest: Ok(String::new()),
        }
    }
}

/// Observation of one node.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sample {
    pub(super) time: Duration,
    /// `None` if the node has not responded.
    pub(super) position: Option<u64>,
    /// `None` if the process has exited.
    pub(super) memory_mib: Option<u64>,
    pub(super) open_file_count: Option<u64>,
    pub(super) disk_kib: Option<u64>,
}

/// Resource of a node: its name, and its value in a sample.
pub(super) type Resource = (&'static str, fn(&Sample) -> Option<u64>);

pub(super) const RESOURCES: [Resource; 3] = [
    ("memory in MiB", |sample| sample.memory_mib),
    ("open files", |sample| sample.open_file_count),
    ("disk use in KiB", |sample| sample.disk_kib),
];

/// Observations of a run.
#[derive(Clone, Debug, Default)]
pub(super) struct History {
    /// Samples of each node.
    pub(super) samples: Vec<Vec<Sample>>,
    /// End and latency of acknowledged requests, by node.
    pub(super) latencies: Vec<Vec<(Duration, Duration)>>,
    /// Number of acknowledged transactions, by node.
    pub(super) acknowledged_counts: Vec<u64>,
}

/// Progress of the whole system at one moment.
#[derive(Clone, Debug)]
pub(super) struct Baseline {
    /// Highest position of each group.
    positions: BTreeMap<usize, u64>,
    acknowledged_counts: Vec<u64>,
}

pub(super) struct Checker {
    names: Vec<String>,
    /// Group of each node.
    groups: Vec<usize>,
    start: Instant,
    state: RefCell<State>,
}

#[derive(Default)]
struct State {
    history: History,
    /// Latest position of each node that has responded since its store was created.
    positions: BTreeMap<usize, u64>,
    /// First node that has reported each position of a group, with its digest.
    digests: BTreeMap<(usize, u64), (usize, String)>,
    may_exit: BTreeSet<usize>,
    /// First violation of each invariant.
    violations: BTreeMap<Invariant, String>,
}

impl Checker {
    pub(super) fn new(names: Vec<String>, groups: Vec<usize>) -> Self {
        let mut state = State::default();
        state.history.samples.resize(names.len(), Vec::new());
        state.history.acknowledged_counts.resize(names.len(), 0);
        state.history.latencies.resize(names.len(), Vec::new());
        Self {
            names,
            groups,
            start: Instant::now(),
            state: RefCell::new(state),
        }
    }

    /// Returns the time since the start of the run.
    pub(super) fn elapsed(&self) -> Duration {
        self.start.elapsed()
    }

    pub(super) fn record_violation(&self, invariant: Invariant, reason: impl AsRef<str>) {
        let text = format!(
            "at {:.1} s: {}",
            self.elapsed().as_secs_f64(),
            reason.as_ref()
        );
        self.state
            .borrow_mut()
            .violations
            .entry(invariant)
            .or_insert(text);
    }

    pub(super) fn has_violation(&self) -> bool {
        !self.state.borrow().violations.is_empty()
    }

    pub(super) fn allow_exit(&self, node: usize) {
        self.state.borrow_mut().may_exit.insert(node);
    }

    pub(super) fn forbid_exit(&self, node: usize) {
        self.state.borrow_mut().may_exit.remove(&node);
    }

    pub(super) fn nodes_that_may_exit(&self) -> BTreeSet<usize> {
        self.state.borrow().may_exit.clone()
    }

    pub(super) fn on_store_deleted(&self, node: usize) {
        self.state.borrow_mut().positions.remove(&node);
    }

    /// Records transactions that a node has reported as final or committed.
    pub(super) fn on_acknowledged(&self, node: usize, count: u64, latency: Duration) {
        let history = &mut self.state.borrow_mut().history;
        history.acknowledged_counts[node] += count;
        history.latencies[node].push((self.elapsed(), latency));
    }

    pub(super) fn baseline(&self) -> Baseline {
        Baseline {
            // The keys are sorted, so the last one of each group remains.
            positions: self.state.borrow().digests.keys().copied().collect(),
            acknowledged_counts: self.state.borrow().history.acknowledged_counts.clone(),
        }
    }

    /// Checks that every node has passed the baseline, and has acknowledged a transaction since.
    pub(super) fn check_progress_since(&self, baseline: &Baseline) -> Result<(), String> {
        let state = self.state.borrow();
        let is_silent = |node: usize| {
            state.history.acknowledged_counts[node] == baseline.acknowledged_counts[node]
        };
        let required = |node: usize| {
            baseline
                .positions
                .get(&self.groups[node])
                .copied()
                .unwrap_or(0)
        };
        let lag = |(node, name)| match state.positions.get(&node) {
            Some(position) if *position > required(node) => {
                is_silent(node).then(|| format!("{name} has acknowledged no transaction"))
            }
            Some(position) => Some(format!(
                "{name} is at {position}, and must pass {}",
                required(node)
            )),
            None => Some(format!("{name} has not responded")),
        };
        let problems: Vec<String> = self.names.iter().enumerate().filter_map(lag).collect();
        if problems.is_empty() {
            Ok(())
        } else {
            Err(problems.join("; "))
        }
    }

    /// Checks that a node runs, unless a fault has stopped it.
    pub(super) fn check_process(&self, system: &impl System, node: usize) {
        let has_exited = matches!(system.process(node).state(), Ok(ProcessState::Exited));
        // Several nodes can be parts of one process.
        let is_same = |other: &usize| system.process(*other) == system.process(node);
        if has_exited && !self.state.borrow().may_exit.iter().any(is_same) {
            let NodeInfo { name, log, .. } = &system.nodes()[node];
            self.record_violation(
                Invariant::NoCrash,
                format!("{name} has exited; see {}", log.display()),
            );
        }
    }

    /// Samples a node until the future is dropped.
    pub(super) async fn watch(&self, system: &impl System, node: usize) {
        loop {
            let process = system.process(node);
            let progress = timeout(QUERY_TIMEOUT, system.progress(node))
                .await
                .ok()
                .flatten();
            let is_alive = system
                .process(node)
                .state()
                .is_ok_and(|state| state != ProcessState::Exited);
            self.check_process(system, node);
            // A late response may be from before the store was deleted.
            let pid = (is_alive && system.process(node) == process).then(|| process.pid());
            let progress = progress.filter(|_| pid.is_some());
            let files = list_files(&system.nodes()[node].directory);
            let sample = Sample {
                time: self.elapsed(),
                position: progress.as_ref().map(|progress| progress.position),
                memory_mib: pid.and_then(resident_memory).map(|bytes| bytes.get() / MIB),
                open_file_count: pid.and_then(open_file_count),
                disk_kib: Some(
                    files
                        .iter()
                        .map(|(_, metadata)| metadata.blocks() * 512)
                        .sum::<u64>()
                        / 1024,
                ),
            };
            self.state.borrow_mut().history.samples[node].push(sample);
            if let Some(progress) = progress {
                self.on_progress(node, progress);
            }
            sleep(SAMPLE_INTERVAL).await;
        }
    }

    fn on_progress(&self, node: usize, NodeState { position, digest }: NodeState) {
        let name = &self.names[node];
        let before = self.state.borrow_mut().positions.insert(node, position);
        if let Some(before) = before.filter(|before| *before > position) {
            self.record_violation(
                Invariant::Durability,
                format!("{name} regressed from {before} to {position}"),
            );
        }
        let digest = match digest {
            Ok(digest) => digest,
            Err(reason) => {
                return self.record_violation(
                    Invariant::Consistency,
                    format!("{name} at {position}: {reason}"),
                );
            }
        };
        let (first, expected) = self
            .state
            .borrow_mut()
            .digests
            .entry((self.groups[node], position))
            .or_insert((node, digest.clone()))
            .clone();
        if digest != expected {
            self.record_violation(
                Invariant::Consistency,
                format!(
                    "at {position}, {} has {expected}, and {name} has {digest}",
                    self.names[first]
                ),
            );
        }
    }

    /// Searches the logs for panics. One in a task does not end its process.
    pub(super) fn check_logs(&self, nodes: &[NodeInfo]) -> Result<(), NetError> {
        for NodeInfo { log, .. } in nodes {
            let lines =
                BufReader::new(File::open(log).map_err(NetError::io("read", log))?).split(b'\n');
            let mut lines = lines
                .map_while(Result::ok)
                .map(|line| String::from_utf8_lossy(&line).into_owned());
            if let Some(line) = lines.find(|line| line.contains("panicked at")) {
                self.record_violation(Invariant::NoCrash, format!("{}: {line}", log.display()));
            }
        }
        Ok(())
    }

    /// Returns the first violation of an invariant as an error.
    pub(super) fn result_of(&self, invariant: Invariant) -> Result<(), String> {
        self.state
            .borrow()
            .violations
            .get(&invariant)
            .cloned()
            .map_or(Ok(()), Err)
    }

    /// Returns the result for each invariant.
    pub(super) fn results(&self) -> CheckReport {
        let recovery = format!(
            "all nodes made progress within {} s after each round",
            RECOVERY_TIMEOUT.as_secs()
        );
        let mut report = CheckReport::default();
        for (invariant, description) in [
            (
                Invariant::Consistency,
                "all nodes reported consistent data at all times",
            ),
            (
                Invariant::Durability,
                "no node rolled back what it had reported",
            ),
            (
                Invariant::NoCrash,
                "no node panicked, or exited without a fault",
            ),
            (Invariant::Recovery, &recovery),
            (
                Invariant::NoFalseAccusation,
                "no honest node was banned or accused of double-signing",
            ),
        ] {
            report.push(description, self.result_of(invariant));
        }
        report
    }

    /// Compares the peak of each resource of a node in the last third of the run with that in the second third.
    pub(super) fn check_resources_level_off(&self, node: usize, report: &mut CheckReport) {
        let state = self.state.borrow();
        let samples = &state.history.samples[node];
        let third = samples.len() / 3;
        for (name, value) in RESOURCES {
            let [before, after] = [&samples[third..2 * third], &samples[2 * third..]]
                .map(|part| part.iter().filter_map(value).max().unwrap_or(0));
            let result = if after * 100 <= before * (100 + GROWTH_PERCENT_MAX) {
                Ok(())
            } else {
                Err(format!("it grew by over {GROWTH_PERCENT_MAX} %"))
            };
            report.push(
                format!(
                    "peak {name} of {} in the last two thirds: {before}, {after}",
                    self.names[node]
                ),
                result,
            );
        }
    }

    pub(super) fn into_history(self) -> History {
        self.state.into_inner().history
    }
}

/// Returns the files in a directory tree, without those that disappear meanwhile.
pub(super) fn list_files(directory: &Path) -> Vec<(PathBuf, Metadata)> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => files.extend(list_files(&entry.path())),
            Ok(metadata) => files.push((entry.path(), metadata)),
            Err(_) => {}
        }
    }
    files
}

#[cfg(test)]
mod tests {
    use super::*;

    fn checker_after(responses: &[(usize, u64, &str)]) -> Checker {
        let checker = Checker::new(vec!["a".to_owned(), "b".to_owned()], vec![0, 0]);
        for &(node, position, digest) in responses {
            respond(&checker, node, position, digest);
        }
        checker
    }

    fn respond(checker: &Checker, node: usize, position: u64, digest: &str) {
        let digest = Ok(digest.to_owned());
        checker.on_progress(node, NodeState { position, digest });
    }

    fn violated(checker: &Checker) -> Vec<Invariant> {
        checker.state.borrow().violations.keys().copied().collect()
    }

    #[test]
    fn different_data_at_one_position_is_a_violation() {
        assert_eq!(
            violated(&checker_after(&[(0, 5, "x"), (0, 6, "y"), (1, 5, "x")])),
            []
        );
        let checker = checker_after(&[(0, 5, "x"), (0, 6, "y"), (1, 5, "z")]);
        assert_eq!(violated(&checker), [Invariant::Consistency]);
        assert!(
            checker
                .results()
                .to_string()
                .contains("at 5, a has x, and b has z")
        );
    }

    #[test]
    fn only_a_node_without_its_store_may_go_back() {
        assert_eq!(
            violated(&checker_after(&[(0, 5, "x"), (0, 4, "w")])),
            [Invariant::Durability]
        );
        let checker = checker_after(&[(0, 5, "x")]);
        checker.on_store_deleted(0);
        respond(&checker, 0, 4, "w");
        assert_eq!(violated(&checker), []);
    }

    #[test]
    fn recovery_needs_progress_and_a_transaction_on_every_node() {
        let checker = checker_after(&[(0, 5, "x"), (1, 3, "v")]);
        let baseline = checker.baseline();
        respond(&checker, 0, 6, "y");
        respond(&checker, 1, 5, "x");
        let expected = "a has acknowledged no transaction; b is at 5, and must pass 5";
        assert_eq!(
            checker.check_progress_since(&baseline),
            Err(expected.to_owned())
        );
        respond(&checker, 1, 6, "y");
        checker.on_acknowledged(0, 1, Duration::ZERO);
        assert!(checker.check_progress_since(&baseline).is_err());
        checker.on_acknowledged(1, 1, Duration::ZERO);
        assert_eq!(checker.check_progress_since(&baseline), Ok(()));
    }

    #[test]
    fn steady_growth_is_a_leak_and_warm_up_is_not() {
        let checker = checker_after(&[]);
        checker.state.borrow_mut().history.samples[0] = (0..90)
            .map(|second| Sample {
                time: Duration::from_secs(second),
                position: None,
                memory_mib: Some(second),
                open_file_count: Some(second.min(40)),
                disk_kib: Some(second % 20),
            })
            .collect();
        let mut report = CheckReport::default();
        checker.check_resources_level_off(0, &mut report);
        let has_failed: Vec<bool> = report
            .results()
            .iter()
            .map(|result| result.failure.is_some())
            .collect();
        assert_eq!(has_failed, [true, false, false]);
    }
}
