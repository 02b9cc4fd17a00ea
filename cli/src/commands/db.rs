//! `pyralog db`: serves a database, or inspects one that no process has open.

use std::collections::BTreeMap;
use std::path::Path;

use pyralog_kv::Options;
use pyralog_primitives::{Hash, LeafCount, TimestampMs};
use pyralog_pyramid::{PartitionId, PartitionSummary, Pyramid};
use pyralog_session::{Database, ROWS};
use pyralog_terminal::{Console, format_table};
use serde::Serialize;

use super::serve;
use crate::args::{CopyDatabase, DatabaseDir, DbCommand};
use crate::context::Context;
use crate::error::CliError;

pub(super) fn run(verb: &DbCommand, context: &Context<'_>) -> Result<(), CliError> {
    let console = context.console;
    match verb {
        DbCommand::Serve(args) => serve::run(args, context),
        DbCommand::Status(args) => status(args, console),
        DbCommand::Verify(args) => verify(args, console),
        DbCommand::Backup(args) => copy(args, console, "backup complete and verified"),
        DbCommand::Restore(args) => copy(args, console, "database restored and verified"),
        DbCommand::AcceptClock(args) => {
            if !args.dir.join(ROWS).is_dir() {
                let path = args.dir.clone();
                return Err(CliError::NoDatabase { path });
            }
            Database::accept_clock(&args.dir)?;
            console.info("clock accepted");
            Ok(())
        }
    }
}

pub(super) fn open(dir: &Path) -> Result<Pyramid, CliError> {
    let opened = Pyramid::open_existing(&dir.join(ROWS), Options::default());
    opened.map_err(|error| {
        if error.is_in_use() {
            CliError::DatabaseServed(error)
        } else {
            error.into()
        }
    })
}

/// Output of `status`.
#[derive(Serialize)]
struct StatusView {
    cluster: Hash,
    partitions: Vec<PartitionStatus>,
}

#[derive(Serialize)]
struct PartitionStatus {
    partition: u32,
    /// Number of records.
    version: LeafCount,
    /// Oldest version that can be read.
    oldest: LeafCount,
    /// Time of the last transaction.
    time: TimestampMs,
}

fn status(args: &DatabaseDir, console: &Console) -> Result<(), CliError> {
    let pyramid = open(&args.dir)?;
    let mut partitions = Vec::new();
    for id in pyramid.partition_ids() {
        let snapshot = pyramid.snapshot(id)?;
        partitions.push(PartitionStatus {
            partition: id.get(),
            version: snapshot.version(),
            oldest: snapshot.oldest_version(),
            time: snapshot.time(),
        });
    }
    let status = StatusView {
        cluster: pyramid.cluster().get(),
        partitions,
    };
    let mut text = format_table(&[
        ("cluster", &status.cluster),
        ("partitions", &status.partitions.len()),
    ]);
    for partition in &status.partitions {
        text.push('\n');
        text.push_str(&format_table(&[
            ("partition", &partition.partition),
            ("version", &partition.version),
            ("oldest version", &partition.oldest),
            ("last transaction", &partition.time),
        ]));
    }
    Ok(console.print(&text, &status)?)
}

/// Verified partition in the output of `verify`, `backup` and `restore`.
#[derive(Serialize)]
struct VerifiedView {
    partition: u32,
    version: LeafCount,
    rows: u64,
    index_entries: u64,
    earlier_versions: u64,
}

fn verify(args: &DatabaseDir, console: &Console) -> Result<(), CliError> {
    let pyramid = open(&args.dir)?;
    let summaries = console.with_timer("verifying", || pyramid.verify())?;
    print_verified(&summaries, console)?;
    console.info("every row matches its record");
    Ok(())
}

fn copy(args: &CopyDatabase, console: &Console, done: &str) -> Result<(), CliError> {
    let pyramid = open(&args.from)?;
    std::fs::create_dir_all(&args.to).map_err(|source| CliError::CreateDirectory {
        path: args.to.clone(),
        source,
    })?;
    console.with_timer("copying", || {
        pyramid.back_up::<CliError>(&args.to.join(ROWS))
    })?;
    let copy = open(&args.to)?;
    let summaries = console.with_timer("verifying the copy", || copy.verify())?;
    print_verified(&summaries, console)?;
    console.info(done);
    Ok(())
}

fn print_verified(
    summaries: &BTreeMap<PartitionId, PartitionSummary>,
    console: &Console,
) -> Result<(), CliError> {
    let view = |(id, summary): (&PartitionId, &PartitionSummary)| VerifiedView {
        partition: id.get(),
        version: summary.version,
        rows: summary.rows,
        index_entries: summary.index_entries,
        earlier_versions: summary.earlier_versions,
    };
    let views: Vec<VerifiedView> = summaries.iter().map(view).collect();
    let text = views.iter().map(|view| {
        format_table(&[
            ("partition", &view.partition),
            ("version", &view.version),
            ("rows and definitions", &view.rows),
            ("index entries", &view.index_entries),
            ("earlier versions", &view.earlier_versions),
        ])
    });
    let text = text.collect::<Vec<_>>().join("\n");
    Ok(console.print(&text, &views)?)
}
