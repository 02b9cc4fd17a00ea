//! `pyralog node doctor`: finds problems of the node on this machine, and prints their remedies.
//!
//! [`files`] reads the home directory, [`machine`] compares the settings with the machine, and [`network`] asks the
//! running node. No check writes or locks a file, so all are safe beside a running validator.

mod files;
mod machine;
mod network;

use std::collections::BTreeSet;
use std::fmt::Display;
use std::time::UNIX_EPOCH;

use pyralog_primitives::TimestampMs;
use pyralog_terminal::{Exit, wrap};
use serde::Serialize;

use super::node_report::NodeReport;
use crate::args::RunDoctor;
use crate::context::Context;
use crate::describe::sanitize;
use crate::error::CliError;
use pyralog_sdk::RequestError;

/// Width of the text beside the two columns of the report, in a terminal of 80.
const TEXT_WIDTH: usize = 62;

/// Subject of some checks.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
enum Area {
    Config,
    Keys,
    Disk,
    Limits,
    Ports,
    Clock,
    Node,
    Peers,
}

const AREAS: [(Area, &str); 8] = [
    (Area::Config, "config"),
    (Area::Keys, "keys"),
    (Area::Disk, "disk"),
    (Area::Limits, "limits"),
    (Area::Ports, "ports"),
    (Area::Clock, "clock"),
    (Area::Node, "node"),
    (Area::Peers, "peers"),
];

#[derive(Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
enum Severity {
    Warning,
    Failure,
}

#[derive(Serialize)]
struct Finding {
    area: Area,
    severity: Severity,
    /// Stable name of the problem, for scripts.
    code: &'static str,
    problem: String,
    remedy: String,
}

#[derive(Default, Serialize)]
struct Report {
    checked: BTreeSet<Area>,
    findings: Vec<Finding>,
}

/// Adds findings of one area to a report.
struct Section<'r> {
    area: Area,
    findings: &'r mut Vec<Finding>,
}

impl Section<'_> {
    fn fail(&mut self, code: &'static str, problem: impl Display, remedy: impl Display) {
        self.add(Severity::Failure, code, problem, remedy);
    }

    fn warn(&mut self, code: &'static str, problem: impl Display, remedy: impl Display) {
        self.add(Severity::Warning, code, problem, remedy);
    }

    fn add(
        &mut self,
        severity: Severity,
        code: &'static str,
        problem: impl Display,
        remedy: impl Display,
    ) {
        self.findings.push(Finding {
            area: self.area,
            severity,
            code,
            problem: problem.to_string(),
            remedy: remedy.to_string(),
        });
    }
}

impl Report {
    /// Marks an area as checked.
    fn section(&mut self, area: Area) -> Section<'_> {
        self.checked.insert(area);
        Section {
            area,
            findings: &mut self.findings,
        }
    }

    fn count(&self, severity: Severity) -> usize {
        self.findings
            .iter()
            .filter(|finding| finding.severity == severity)
            .count()
    }

    fn to_text(&self) -> String {
        let mut rows = Vec::new();
        for (area, name) in AREAS {
            let start = rows.len();
            for finding in self.findings.iter().filter(|finding| finding.area == area) {
                let verdict = match finding.severity {
                    Severity::Warning => "warning",
                    Severity::Failure => "FAILED",
                };
                // Only the errors of local files have several lines. No text can reach the first two columns.
                let paragraphs = finding.problem.split(|c| c == '\n' && area == Area::Config);
                for (label, paragraphs) in [
                    ((name, verdict), paragraphs.collect()),
                    (("", "   fix:"), vec![finding.remedy.as_str()]),
                ] {
                    let lines = paragraphs
                        .into_iter()
                        .flat_map(|text: &str| wrap(&sanitize(text.trim()), TEXT_WIDTH));
                    rows.extend(
                        std::iter::once(label)
                            .chain(std::iter::repeat(("", "")))
                            .zip(lines),
                    );
                }
            }
            if rows.len() == start {
                let verdict = if self.checked.contains(&area) {
                    "ok"
                } else {
                    "skipped"
                };
                rows.push(((name, verdict), String::new()));
            }
        }
        let lines = rows.iter().map(|((name, verdict), text)| {
            format!("{name:8}{verdict:9}{text}").trim_end().to_owned()
        });
        let (failures, warnings) = (self.count(Severity::Failure), self.count(Severity::Warning));
        format!(
            "{}\n\nfailures: {failures}, warnings: {warnings}",
            lines.collect::<Vec<_>>().join("\n")
        )
    }
}

fn now() -> TimestampMs {
    let since_epoch = UNIX_EPOCH.elapsed().unwrap_or_default();
    TimestampMs::new(u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX))
}

pub(super) fn run(args: &RunDoctor, context: &Context<'_>) -> Result<Exit, CliError> {
    let (home, client) = (context.home()?, context.node()?);
    let mut report = Report::default();
    let chain = files::find_chain(&home, args.chain.as_deref())?;
    match &chain {
        Some(dir) => context.console.info(format_args!(
            "checking {} and {}",
            dir.display(),
            client.url()
        )),
        None => context.console.info(format_args!(
            "no node has started in {}; checking only the keys and {}",
            home.display(),
            client.url()
        )),
    }
    if home.exists() {
        files::check_keys(context, chain.as_deref(), &mut report)?;
    } else {
        let problem = format!("the home directory {} does not exist", home.display());
        report.section(Area::Config).warn(
            "no_home",
            problem,
            "pass that of the node with --home DIR",
        );
    }
    let chain = chain.map(|dir| files::check_chain(dir, &mut report));
    if let Some(chain) = chain.as_ref().filter(|chain| !chain.has_network()) {
        let is_running = network::check_database(&context.node_database()?, &mut report);
        machine::check(chain, !is_running, &mut report);
    } else {
        let genesis = chain.as_ref().and_then(|chain| chain.genesis.as_ref());
        let node = NodeReport::fetch(&client);
        // A node that is slow or fails a request still has its ports.
        let is_stopped = matches!(node, Err(RequestError::Unreachable { refused: true, .. }));
        let node = network::check_identity(node, genesis, &mut report);
        if let Some(chain) = &chain {
            machine::check(chain, is_stopped, &mut report);
        }
        let settings = chain.as_ref().and_then(|chain| chain.settings.as_ref());
        network::check(node.as_ref(), settings, &mut report);
    }
    context.console.print(&report.to_text(), &report)?;
    Ok(if report.count(Severity::Failure) == 0 {
        Exit::Ok
    } else {
        Exit::Runtime
    })
}
