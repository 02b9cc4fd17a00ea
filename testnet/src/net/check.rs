//! Consistency checks of a running network, through its RPC interface.
//!
//! 1. Liveness of nodes: every running node responds, and reaches the highest height that
//!    any node or client has seen.
//! 2. Progress: every running node then passes that height.
//! 3. Agreement: all running nodes have the same block at each height. Its id is the hash
//!    of its header, its parent is the previous block, and the validators of genesis
//!    signed its certificate. All nodes have the same state root after it, by the next
//!    header and by their status.
//! 4. Durability: transactions that were reported as final are at their recorded
//!    positions, on all nodes.
//!
//! Paused and exited nodes are not queried; the first line lists them. Blocks that a node
//! has pruned are skipped.

mod acknowledged;
mod certificates;
mod chain;
mod heads;
mod running_nodes;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use pyralog_primitives::Height;
use tokio::time::Instant;

pub use acknowledged::{AcknowledgedTransaction, InvalidAcknowledgedLine};

use self::certificates::Validators;
use self::heads::Heads;
use self::running_nodes::RunningNode;
use super::Net;
use super::error::NetError;
use super::names::NodeName;
use super::process::ProcessState;

/// Result of one check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckResult {
    /// Description of what was checked.
    pub description: String,
    /// Reason of the failure; `None` if the check passed.
    pub failure: Option<String>,
}

/// Results of all checks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CheckReport {
    results: Vec<CheckResult>,
}

impl CheckReport {
    /// Reports whether all checks passed.
    pub fn has_passed(&self) -> bool {
        self.results.iter().all(|claim| claim.failure.is_none())
    }

    /// Returns the results in order.
    pub fn results(&self) -> &[CheckResult] {
        &self.results
    }

    /// Appends the results of another report.
    pub(in crate::net) fn extend(&mut self, other: Self) {
        self.results.extend(other.results);
    }

    /// Adds the result of a check. Reports whether it passed.
    pub(in crate::net) fn push(
        &mut self,
        what: impl Into<String>,
        outcome: Result<(), String>,
    ) -> bool {
        let what = what.into();
        let wrong = outcome.err();
        let holds = wrong.is_none();
        self.results.push(CheckResult {
            description: what,
            failure: wrong,
        });
        holds
    }
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for claim in &self.results {
            match &claim.failure {
                None => writeln!(f, "ok    {}", claim.description)?,
                Some(wrong) => writeln!(f, "FAIL  {}\n      {wrong}", claim.description)?,
            }
        }
        Ok(())
    }
}

impl Net {
    /// Checks the running nodes. `patience` is the timeout for reaching the highest
    /// height, and again for passing it. An error means that the network could not be
    /// checked; failed checks are in the report.
    pub async fn check(&self, patience: Duration) -> Result<CheckReport, NetError> {
        let mut report = CheckReport::default();
        let (runners, others) = self.reloaded()?.running_nodes()?;
        if runners.is_empty() {
            return Err(NetError::NoRunningNode(self.name().clone()));
        }
        let acknowledged = self.acknowledged()?;
        let mut heads = Heads::default();
        let asked = heads.query_all(&runners).await;
        if !report.push(describe_nodes(&runners, &others), asked) {
            return Ok(report);
        }
        let told = acknowledged.iter().map(|told| told.height).max();
        let highest = heads.highest().max(told.unwrap_or(Height::new(0)));
        let what = format!("all running nodes reached height {highest}, the highest known");
        let end = Instant::now() + patience;
        let reached = heads.wait_for_height(highest, &runners, end).await;
        if report.push(what, reached) {
            let what = format!("chain advances: all running nodes passed height {highest}");
            let next = highest.next().unwrap_or(highest);
            let end = Instant::now() + patience;
            report.push(what, heads.wait_for_height(next, &runners, end).await);
        }
        let validators = Arc::new(Validators::from_genesis_file(&self.directory)?);
        let walked = chain::compare_chains(&runners, &heads, &validators).await;
        let what = "all nodes have the same block, with a valid certificate, and the same state at each height";
        match walked {
            Ok(range) => report.push(format!("{what}: {range}"), Ok(())),
            Err(wrong) => report.push(what, Err(wrong)),
        };
        if !acknowledged.is_empty() {
            let found = acknowledged::check_acknowledged(&runners, &acknowledged).await;
            let count = acknowledged.len();
            let what =
                format!("acknowledged transactions are at their recorded positions: {count}");
            report.push(what, found);
        }
        Ok(report)
    }

    /// Returns the running nodes, and the other ones.
    fn running_nodes(&self) -> Result<(Vec<RunningNode>, InactiveNodes), NetError> {
        let (mut runners, mut others) = (Vec::new(), Vec::new());
        for node in &self.record.nodes {
            match self.state_of(node)? {
                ProcessState::Running => runners.push(RunningNode::of(node)?),
                state => others.push((node.name, state)),
            }
        }
        Ok((runners, others))
    }
}

/// Nodes that are not queried.
type InactiveNodes = Vec<(NodeName, ProcessState)>;

fn describe_nodes(runners: &[RunningNode], others: &[(NodeName, ProcessState)]) -> String {
    let (count, all) = (runners.len(), runners.len() + others.len());
    let text = format!("{count} of {all} nodes are running, and all of them respond");
    if others.is_empty() {
        return text;
    }
    let others = others.iter().map(|(name, state)| format!("{name} {state}"));
    let others: Vec<String> = others.collect();
    format!("{text} (not queried: {})", others.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn report_shows_the_reason_below_a_failed_check() {
        let mut report = CheckReport::default();
        assert!(report.push("the sun shines", Ok(())));
        assert!(report.has_passed());
        assert!(!report.push("it is warm", Err("it is 3 °C".to_owned())));
        assert!(!report.has_passed());
        assert_eq!(
            report.to_string(),
            "ok    the sun shines\nFAIL  it is warm\n      it is 3 °C\n"
        );
    }
}
