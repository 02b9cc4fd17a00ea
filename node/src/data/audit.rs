//! Audit: compares a database with its record log, and the log with the chain.

use std::collections::BTreeMap;
use std::fmt::{Display, Write as _};

use pyralog_genesis::{Genesis, format_time};
use pyralog_primitives::{Address, Height, LeafCount, TimestampMs};
use pyralog_pyramid::{AuditReport, PartitionId, PartitionSnapshot};
use pyralog_records::{Anchor, ColumnValues, push_value};
use pyralog_terminal::{Console, Exit, format_table};
use pyralog_types::parse_cell;
use serde::Serialize;

use pyralog_io::text::sanitize;
use pyralog_primitives::Hash;
use pyralog_sdk::queries::request_anchor;
use pyralog_sdk::rows::read_tree_head;
use pyralog_terminal::audit::AuditArgs;

use super::{DataError, open};
use crate::args::Args;
use crate::error::NodeError;
use crate::inputs::{ChainSpec, RemoteNode};

#[derive(Debug, clap::Args)]
pub(crate) struct AuditCommand {
    /// Data directory of a node, or a backup
    dir: std::path::PathBuf,
    #[command(flatten)]
    options: AuditArgs,
    #[command(flatten)]
    node: RemoteNode,
}

#[derive(Debug, clap::Args)]
pub(crate) struct TamperRow {
    /// Data directory of a node
    dir: std::path::PathBuf,
    /// Table, such as accounts or sales.orders
    table: String,
    /// Primary key; the values of several columns are separated by commas
    #[arg(allow_negative_numbers = true)]
    key: String,
    /// Column to change
    column: String,
    /// New value
    #[arg(allow_negative_numbers = true)]
    value: String,
}

/// Partition with all tables.
const PARTITION: PartitionId = PartitionId::new(0);
/// Reason why writing text into memory succeeds.
const STRING: &str = "writing to a string cannot fail";
/// Number of erasures that the text shows, the last ones. JSON has all.
const SHOWN_ERASURES_MAX: usize = 10;
/// Number of anchors that are read at once.
const ANCHORS_PER_READ: usize = 1_000;

#[derive(Serialize)]
struct AuditView {
    passed: bool,
    records: LeafCount,
    rows: u64,
    earlier_versions: u64,
    /// Content that earlier records replaced is deleted.
    oldest_version: LeafCount,
    anchors: u64,
    anchored_records: LeafCount,
    anchored_at: Option<TimestampMs>,
    anchored_height: Option<Height>,
    journal: Option<String>,
    owner: Option<Address>,
    keeper: Option<Address>,
    matching_tree_heads: usize,
    /// Tree heads that were signed after the backup.
    newer_tree_heads: usize,
    problems: Vec<String>,
    late_anchors: Vec<LateView>,
    erasures: Vec<ErasureView>,
    forks: Vec<ForkView>,
}

/// Restore behind the last anchor.
#[derive(Serialize)]
struct ForkView {
    journal: String,
    parent: String,
    records: LeafCount,
    anchored_at: TimestampMs,
}

#[derive(Serialize)]
struct ErasureView {
    time: TimestampMs,
    role: String,
    rows: u64,
    /// Whether the other columns of the rows remain.
    only_columns: bool,
}

#[derive(Serialize)]
struct LateView {
    records: u64,
    oldest: TimestampMs,
    anchored_at: TimestampMs,
}

pub(super) fn run(
    args: &Args,
    command: &AuditCommand,
    console: &Console,
) -> Result<Exit, NodeError> {
    let genesis = ChainSpec::of(args)?.genesis;
    let node = (!command.options.offline)
        .then(|| command.node.connect(args))
        .transpose()?;
    Ok(audit(command, &genesis, node.as_ref(), console)?)
}

fn audit(
    command: &AuditCommand,
    genesis: &Genesis,
    node: Option<&pyralog_sdk::NodeClient>,
    console: &Console,
) -> Result<Exit, DataError> {
    let (pyramid, args) = (open(&command.dir)?, &command.options);
    let log = pyramid.snapshot(PARTITION)?;
    let mut problems = Vec::new();
    let journal = match &args.journal {
        Some(journal) => journal.clone(),
        None => Anchor::journal_name(pyramid.cluster().get()),
    };
    let anchors = stored_anchors(&log, genesis, pyramid.cluster().get(), &mut problems)?;
    let forks = find_forks(&anchors, pyramid.cluster().get(), &mut problems);
    // The holder of the keeper's key can start a fork with any history, so the auditor must name it.
    let journal = match anchors.last().filter(|last| last.journal != journal) {
        Some(last) => {
            problems.push(match last.fork() {
Some(fork) if args.journal.is_none() => format!("the database was restored, and its journal forks {fork}: later records of the old one may be lost or replaced; to accept that, pass --journal {}", last.journal),
_ => format!("the last anchor is in the journal {}, not in {journal}", last.journal),
});
            last.journal.clone()
        }
        None => journal,
    };
    if let Some(node) = node {
        let latest = request_anchor(&journal, genesis, node);
        let latest = latest.map_err(|error| match error {
            pyralog_sdk::Error::Node(error) => DataError::AuditNeedsNode(error),
            error => error.into(),
        })?;
        let reported = latest
            .as_ref()
            .map_or(0, |latest| latest.anchor.count.get());
        if let Some(stored) = anchors.last().filter(|last| last.count.get() > reported) {
            problems.push(format!(
                "the node reports {reported} anchored records, but the database has an anchor of {}: \
                 the node is behind or lies; use another one",
                stored.count
            ));
        }
        problems.extend(compare(
            &log,
            latest.as_ref().map(|latest| &latest.anchor),
            args.backup,
        )?);
    }
    if anchors.is_empty() {
        problems.push(format!(
            "the database has no anchor in the journal {journal}: the chain does not prove it"
        ));
    }
    let checked = check_tree_heads(&log, pyramid.cluster().get(), &anchors, args)?;
    problems.extend(checked.problems.iter().cloned());
    drop(log);
    let report = console.with_timer("reading all rows", || {
        pyramid.audit(&BTreeMap::from([(PARTITION, anchors)]))
    });
    let report = report?.remove(&PARTITION).unwrap_or_default();
    problems.extend(report.problems.iter().map(ToString::to_string));
    let view = AuditView {
        forks,
        ..AuditView::new(&report, &checked, problems)
    };
    console.print(&view.text(), &view)?;
    if view.passed {
        return Ok(Exit::Ok);
    }
    console.info(format_args!(
        "audit failed: {} problem(s)",
        view.problems.len()
    ));
    Ok(Exit::Runtime)
}

/// Compares the record log with the journal on the chain. Returns the difference.
fn compare(
    log: &PartitionSnapshot,
    latest: Option<&Anchor>,
    is_backup: bool,
) -> Result<Option<String>, DataError> {
    let Some(latest) = latest else {
        return Ok(None);
    };
    let (count, version) = (latest.count, log.version());
    if count > version {
        let problem = format!(
            "the chain has committed to {count} records, and this database has {version}: it is an \
             old copy (--backup accepts that), or records were removed"
        );
        return Ok((!is_backup).then_some(problem));
    }
    let root = log.record_root_at(count);
    let root = root.map_err(pyralog_pyramid::SnapshotError::from)?;
    let problem =
        format!("the first {count} records are not those that the chain has committed to");
    Ok((root != latest.root).then_some(problem))
}

/// Returns the forks of the journal, and checks that each continues from the anchor before it.
fn find_forks(anchors: &[Anchor], cluster: Hash, problems: &mut Vec<String>) -> Vec<ForkView> {
    let (mut journal, mut count, mut forks) = (
        &Anchor::journal_name(cluster),
        LeafCount::new(0),
        Vec::new(),
    );
    let mut owner = None;
    for anchor in anchors {
        // Any account can open a journal with the name of a fork.
        if let Some(owner) = owner
            .replace(anchor.owner)
            .filter(|owner| *owner != anchor.owner)
        {
            problems.push(format!(
                "the journal {} belongs to {}, but {journal} to {owner}",
                anchor.journal, anchor.owner
            ));
        }
        if anchor.journal != *journal {
            if anchor
                .fork()
                .is_some_and(|fork| fork.has_parent(journal) && fork.records == count)
            {
                forks.push(ForkView {
                    journal: anchor.journal.to_string(),
                    parent: journal.to_string(),
                    records: count,
                    anchored_at: anchor.time,
                });
            } else {
                problems.push(format!(
                    "the journal {} does not continue the first {count} records of {journal}",
                    anchor.journal
                ));
            }
        }
        (journal, count) = (&anchor.journal, anchor.count);
    }
    forks
}

/// Returns the anchors of a database, verified with the genesis document.
fn stored_anchors(
    log: &PartitionSnapshot,
    genesis: &Genesis,
    cluster: Hash,
    problems: &mut Vec<String>,
) -> Result<Vec<Anchor>, DataError> {
    let mut verified = Vec::new();
    let mut next = LeafCount::new(0);
    loop {
        let anchors = log.scan_anchors(next, ANCHORS_PER_READ);
        let anchors = anchors.map_err(pyralog_pyramid::SnapshotError::from)?;
        let Some((last, _)) = anchors.last() else {
            return Ok(verified);
        };
        next = LeafCount::new(last.count.get() + 1);
        for (stored, proof) in &anchors {
            match Anchor::verify(proof, &genesis.trust_root()) {
                Ok(anchor) if anchor.belongs_to(cluster) => verified.push(anchor),
                Ok(anchor) => problems.push(format!(
                    "the anchor of the first {} records is in the journal {}, which is not that of this database", stored.count, anchor.journal
                )),
                Err(error) => problems.push(format!(
                    "the anchor of the first {} records is invalid: {error}",
                    stored.count
                )),
            }
        }
    }
}

/// Result of comparing signed tree heads with a record log.
#[derive(Default)]
struct CheckedHeads {
    /// Number of heads that match.
    matching: usize,
    /// Number of heads that are newer than a backup.
    newer: usize,
    /// Differences.
    problems: Vec<String>,
}

/// Compares a record log with tree heads that its server has signed.
fn check_tree_heads(
    log: &PartitionSnapshot,
    cluster: Hash,
    anchors: &[Anchor],
    args: &AuditArgs,
) -> Result<CheckedHeads, DataError> {
    let mut checked = CheckedHeads::default();
    for path in &args.tree_heads {
        let file = read_tree_head(path)?;
        let (head, signer) = (&file.head, file.signer.address());
        let path = path.clone();
        // Anybody can sign a head. Only one by the server says something about it.
        if anchors.is_empty() {
            return Err(DataError::NoKnownSigner(path));
        }
        if head.cluster != cluster || !anchors.iter().any(|anchor| anchor.keeper == signer) {
            return Err(DataError::UnknownSigner { path, signer });
        }
        let (count, time) = (head.count, format_time(head.time));
        if count > log.version() {
            if args.backup {
                checked.newer += 1;
            } else {
                checked.problems.push(format!(
                    "the server has signed {count} records at {time}, and this database has {}: it is an \
                     old copy (--backup accepts that), or records were removed",
                    log.version()
                ));
            }
            continue;
        }
        let root = log.record_root_at(count);
        if root.map_err(pyralog_pyramid::SnapshotError::from)? == head.root {
            checked.matching += 1;
        } else {
            checked.problems.push(format!(
                "the first {count} records are not those that the server has signed at {time}"
            ));
        }
    }
    Ok(checked)
}

impl AuditView {
    fn new(report: &AuditReport, heads: &CheckedHeads, problems: Vec<String>) -> Self {
        let latest = report.latest_anchor.as_ref();
        let late = report.late_anchors.iter().map(|late| LateView {
            records: late.record_count,
            oldest: late.oldest,
            anchored_at: late.anchor.time,
        });
        let erasures = report.erasures.iter().map(|erased| ErasureView {
            time: erased.time,
            role: erased.role.clone(),
            rows: erased.row_count,
            only_columns: erased.only_columns,
        });
        Self {
            passed: problems.is_empty(),
            records: report.summary.version,
            rows: report.summary.rows,
            earlier_versions: report.summary.earlier_versions,
            oldest_version: report.summary.oldest,
            anchors: report.anchor_count,
            anchored_records: latest.map(|anchor| anchor.count).unwrap_or_default(),
            anchored_at: latest.map(|anchor| anchor.time),
            anchored_height: latest.map(|anchor| anchor.height),
            journal: latest.map(|anchor| anchor.journal.to_string()),
            owner: latest.map(|anchor| anchor.owner),
            keeper: latest.map(|anchor| anchor.keeper),
            matching_tree_heads: heads.matching,
            newer_tree_heads: heads.newer,
            problems,
            late_anchors: late.collect(),
            erasures: erasures.collect(),
            forks: Vec::new(),
        }
    }

    fn text(&self) -> String {
        let anchored = match (self.anchored_at, self.anchored_height) {
            (Some(time), Some(height)) => format!(
                "{} records at {}, height {height}",
                self.anchored_records,
                format_time(time)
            ),
            _ => "nothing".to_owned(),
        };
        let result = if self.passed {
            "every row matches its record"
        } else {
            "FAILED"
        };
        let mut rows: Vec<(&str, &dyn Display)> = vec![
            ("result", &result),
            ("rows and definitions", &self.rows),
            ("earlier versions", &self.earlier_versions),
            ("records", &self.records),
            ("anchored", &anchored),
        ];
        if let (Some(journal), Some(owner), Some(keeper)) =
            (&self.journal, &self.owner, &self.keeper)
        {
            rows.extend([
                ("journal", journal as _),
                ("owner", owner as _),
                ("keeper", keeper as _),
            ]);
        }
        if self.oldest_version.get() > 0 {
            rows.push(("pruned before record", &self.oldest_version));
        }
        if self.matching_tree_heads > 0 {
            rows.push(("matching tree heads", &self.matching_tree_heads));
        }
        if self.newer_tree_heads > 0 {
            rows.push(("newer tree heads", &self.newer_tree_heads));
        }
        let whole = self.erasures.iter().filter(|erased| !erased.only_columns);
        let erased_count: u64 = whole.map(|erased| erased.rows).sum();
        if erased_count > 0 {
            rows.push(("erased rows", &erased_count));
        }
        let mut text = format_table(&rows);
        let hidden = self.erasures.len().saturating_sub(SHOWN_ERASURES_MAX);
        for erasure in &self.erasures[hidden..] {
            let (time, role) = (format_time(erasure.time), sanitize(&erasure.role));
            let content = if erasure.only_columns {
                "columns of "
            } else {
                ""
            };
            let rows = erasure.rows;
            writeln!(text, "erased: {content}{rows} row(s) at {time} by {role}").expect(STRING);
        }
        for ForkView {
            journal,
            parent,
            records,
            anchored_at,
        } in &self.forks
        {
            writeln!(
                text,
                "fork: {journal} continues {parent} after {records} records, since {}",
                format_time(*anchored_at)
            )
            .expect(STRING);
        }
        for late in &self.late_anchors {
            let (oldest, anchored) = (format_time(late.oldest), format_time(late.anchored_at));
            let count = late.records;
            writeln!(
                text,
                "late anchor: {count} records, the oldest from {oldest}, were anchored only at \
                 {anchored}"
            )
            .expect(STRING);
        }
        for problem in &self.problems {
            writeln!(text, "problem: {}", sanitize(problem)).expect(STRING);
        }
        text
    }
}

/// Changes a value on the disk.
pub(super) fn tamper(args: &TamperRow, console: &Console) -> Result<(), DataError> {
    let pyramid = open(&args.dir)?;
    let key: Vec<&str> = args.key.split(',').map(str::trim).collect();
    let key = format!("({})", key.join(", "));
    let mut is_known_column = false;
    let changed = pyramid.tamper(PARTITION, |schema, found, values| {
        let table = schema.table.as_str();
        let is_table = table == args.table || table.strip_prefix("public.") == Some(&args.table);
        if !is_table || found != key {
            return None;
        }
        let columns = schema.fields.iter().flat_map(|field| field.columns.iter());
        let mut changed = Vec::new();
        for (column, value) in columns.zip(ColumnValues::new(values).flatten()) {
            if column.name.as_str() == args.column {
                is_known_column = true;
                let cell = parse_cell(column.type_name.as_str(), &args.value)?;
                push_value(Some(&cell), &mut changed);
            } else {
                push_value(value, &mut changed);
            }
        }
        is_known_column.then_some(changed)
    })?;
    if !changed {
        return Err(DataError::NothingToTamper {
            table: args.table.clone(),
            key,
            column: args.column.clone(),
        });
    }
    console.info(format_args!(
        "changed {} of row {key} in {} on the disk, without a transaction",
        args.column, args.table
    ));
    Ok(())
}
