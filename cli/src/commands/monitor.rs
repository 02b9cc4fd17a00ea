//! `pyralog audit --state`: watches the record log of a running database.

use std::cell::OnceCell;
use std::fmt::{Display, Write as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use pyralog_genesis::{Genesis, format_time};
use pyralog_primitives::action::Name;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::text::{decode_hex, encode_hex};
use pyralog_primitives::tree_head::SignedTreeHead;
use pyralog_primitives::{Address, DurationMs, LeafCount, TimestampMs};
use pyralog_records::{Anchor, AnchoredLog, MonitorProblem, MonitorState, TreeHeadUpdate};
use pyralog_terminal::files::{self, Access, StagedFile};
use pyralog_terminal::{Exit, format_table, genesis};
use serde::Serialize;
use tokio::runtime;
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::genesis::now;
use crate::args::AuditDatabase;
use crate::context::Context;
use crate::error::CliError;
use crate::password;
use pyralog_client::{Client, ServerUrl};
use pyralog_sdk::REQUEST_TIMEOUT;
use pyralog_sdk::queries::request_anchor;

/// Time between two checks. Too low: more load. Too high: alarms come late.
const CHECK_INTERVAL: Duration = Duration::from_mins(1);
/// Reason why writing text into memory succeeds.
const STRING: &str = "writing to a string cannot fail";

/// Error of a check, which has found nothing out.
#[derive(Debug, thiserror::Error)]
pub(crate) enum MonitorError {
    #[error("{} is not a state file of pyralog audit; choose another path", .0.display())]
    InvalidState(PathBuf),
    #[error(
        "the chain has no journal {0} yet: the database is not anchored, or the node is behind"
    )]
    NoJournal(Name),
    #[error("no response from {0}")]
    NoResponse(Box<ServerUrl>),
    #[error("{0} returned an invalid tree head; use the same version of pyralog on both sides")]
    InvalidTreeHead(Box<ServerUrl>),
}

#[derive(Serialize)]
struct CheckView {
    passed: bool,
    records: LeafCount,
    /// Time of the last record.
    time: TimestampMs,
    anchored_records: LeafCount,
    /// Time of the block that shows them.
    chain_time: TimestampMs,
    journal: String,
    owner: Address,
    keeper: Address,
    /// Time of the last record at the previous check.
    previous_time: Option<TimestampMs>,
    problems: Vec<String>,
    /// Files with the tree heads that contradict each other.
    evidence: Vec<PathBuf>,
}

/// Configuration of `pyralog audit --state`, with the cached password.
struct Monitor<'a> {
    context: &'a Context<'a>,
    args: &'a AuditDatabase,
    genesis: Genesis,
    url: ServerUrl,
    password: OnceCell<Zeroizing<String>>,
}

/// Everything that a check has compared.
struct Check {
    update: TreeHeadUpdate,
    anchored: AnchoredLog,
    result: Result<MonitorState, Vec<MonitorProblem>>,
}

pub(super) fn run(
    args: &AuditDatabase,
    state_file: &Path,
    context: &Context<'_>,
) -> Result<Exit, CliError> {
    let console = context.console;
    let monitor = Monitor {
        context,
        args,
        genesis: genesis::read(&args.genesis, console)?,
        url: args.url.clone().map_or_else(|| context.sql_server(), Ok)?,
        password: OnceCell::new(),
    };
    let mut state = read_state(state_file)?;
    let delay_max = Duration::from_mins(args.anchor_delay_max.into());
    let (mut last_check, mut last_error) = (Instant::now(), String::new());
    let mut is_first = true;
    loop {
        match monitor.check(state.as_ref()) {
            Ok(check) => {
                let mut view = CheckView::new(&check, state.as_ref());
                let Ok(new) = check.result else {
                    let earlier = state.as_ref().map(|state| &state.signed);
                    view.evidence = save_evidence(state_file, earlier, &check.update.signed)?;
                    console.clear_progress();
                    console.print(&view.text(), &view)?;
                    return Ok(Exit::Runtime);
                };
                StagedFile::new(state_file, &new.encode(), Access::Default)?.replace()?;
                if is_first {
                    console.print(&view.text(), &view)?;
                } else if !last_error.is_empty() {
                    console.info("connected again");
                }
                console.progress(format_args!(
                    "{} records, checked every minute",
                    view.records
                ));
                state = Some(new);
                (last_check, last_error, is_first) = (Instant::now(), String::new(), false);
            }
            Err(error) => {
                let text = error.to_string();
                if !args.follow || last_check.elapsed() > delay_max {
                    return Err(CliError::NotMonitored(Box::new(error)));
                }
                if text != last_error {
                    console.clear_progress();
                    console.info(format_args!("{text}; retrying every minute"));
                    last_error = text;
                }
            }
        }
        if !args.follow {
            return Ok(Exit::Ok);
        }
        thread::sleep(CHECK_INTERVAL);
    }
}

fn read_state(path: &Path) -> Result<Option<MonitorState>, CliError> {
    if !path.exists() {
        return Ok(None);
    }
    let bytes = files::read(path, MonitorState::ENCODED_BYTES_MAX)?;
    let state = MonitorState::decode(&bytes);
    let invalid = |_| MonitorError::InvalidState(path.to_owned()).into();
    state.map(Some).map_err(invalid)
}

/// Saves the last two tree heads beside the state, in the form that `pyralog audit --tree-head` accepts.
fn save_evidence(
    state: &Path,
    earlier: Option<&SignedTreeHead>,
    found: &SignedTreeHead,
) -> Result<Vec<PathBuf>, CliError> {
    let heads = [("earlier", earlier), ("found", Some(found))];
    let mut saved = Vec::new();
    for (name, head) in heads {
        if let Some(head) = head {
            let mut path = state.as_os_str().to_owned();
            path.push(format!(".{name}.head"));
            let path = PathBuf::from(path);
            let text = format!("{}\n", encode_hex(&head.encode()));
            StagedFile::new(&path, text.as_bytes(), Access::Default)?.replace()?;
            saved.push(path);
        }
    }
    Ok(saved)
}

impl Monitor<'_> {
    fn check(&self, earlier: Option<&MonitorState>) -> Result<Check, CliError> {
        let known = earlier.map_or(LeafCount::new(0), |earlier| earlier.peaks.count());
        let cluster = match earlier {
            Some(earlier) => earlier.signed.head.cluster,
            None => self.request_tree_head([known; 2])?.signed.head.cluster,
        };
        let journal = self
            .args
            .options
            .journal
            .clone()
            .unwrap_or_else(|| Anchor::journal_name(cluster));
        // Before the tree head, which then has at least the records of the anchor.
        let anchored = request_anchor(&journal, &self.genesis, &self.context.node()?)?;
        let anchored = anchored.ok_or(MonitorError::NoJournal(journal))?;
        let update = self.request_tree_head([known, anchored.anchor.count])?;
        let delay_max = DurationMs::new(u64::from(self.args.anchor_delay_max) * 60 * 1_000);
        let result = MonitorState::check(earlier, &update, &anchored, now(), delay_max);
        Ok(Check {
            update,
            anchored,
            result,
        })
    }

    /// Requests the tree head of the database, with consistency proofs from two earlier sizes.
    fn request_tree_head(&self, earlier: [LeafCount; 2]) -> Result<TreeHeadUpdate, CliError> {
        let runtime = runtime::Builder::new_current_thread().enable_all().build();
        let [first, second] = earlier;
        let statement = format!("SELECT tree_head({first}, {second})");
        let rows = async {
            let mut client =
                Client::connect_with(&self.url.clone().into(), &|| self.password(), &[]).await?;
            let rows = client.query(&statement).await?;
            client.close().await;
            Ok::<_, CliError>(rows)
        };
        let rows = async { timeout(REQUEST_TIMEOUT, rows).await };
        let rows = runtime.map_err(CliError::Runtime)?.block_on(rows);
        let rows = rows.map_err(|_| MonitorError::NoResponse(Box::new(self.url.clone())))??;
        let value = rows.into_iter().flatten().next().flatten();
        let update = value.and_then(|hex| decode_hex(hex.strip_prefix("\\x")?).ok());
        let update = update.and_then(|bytes| TreeHeadUpdate::decode(&bytes).ok());
        Ok(update.ok_or_else(|| MonitorError::InvalidTreeHead(Box::new(self.url.clone())))?)
    }

    /// Returns the password, for which it prompts once.
    fn password(&self) -> Result<Zeroizing<String>, CliError> {
        if let Some(password) = self.password.get() {
            return Ok(password.clone());
        }
        let file = self.args.password_file.as_ref();
        let password = password::get_for_server(self.context.console, file, &self.url.user)?;
        Ok(self.password.get_or_init(|| password).clone())
    }
}

impl CheckView {
    fn new(check: &Check, earlier: Option<&MonitorState>) -> Self {
        let (head, anchor) = (&check.update.signed.head, &check.anchored.anchor);
        let problems = check.result.as_ref().err().into_iter().flatten();
        Self {
            passed: check.result.is_ok(),
            records: head.count,
            time: head.time,
            anchored_records: anchor.count,
            chain_time: anchor.time,
            journal: anchor.journal.to_string(),
            owner: anchor.owner,
            keeper: anchor.keeper,
            previous_time: earlier.map(|earlier| earlier.signed.head.time),
            problems: problems.map(ToString::to_string).collect(),
            evidence: Vec::new(),
        }
    }

    fn text(&self) -> String {
        if !self.passed {
            let mut text = "result  FAILED\n".to_owned();
            for problem in &self.problems {
                writeln!(text, "problem: {problem}").expect(STRING);
            }
            for file in &self.evidence {
                writeln!(text, "evidence: {}", file.display()).expect(STRING);
            }
            return text;
        }
        let result = match self.previous_time {
            None => "passed for the first time: note the journal and its owner".to_owned(),
            Some(time) => format!("passed: still has all records up to {}", format_time(time)),
        };
        let time = format_time(self.chain_time);
        let anchored = format!(
            "{} records, according to the block of {time}",
            self.anchored_records
        );
        let rows: [(&str, &dyn Display); 6] = [
            ("result", &result),
            ("records", &self.records),
            ("anchored", &anchored),
            ("journal", &self.journal),
            ("owner", &self.owner),
            ("keeper", &self.keeper),
        ];
        format_table(&rows)
    }
}
