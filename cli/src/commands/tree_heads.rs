//! Signed tree heads: `pyralog light tree-heads`, and their comparison with a database.

use std::path::{Path, PathBuf};

use pyralog_genesis::format_time;
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::text::decode_hex;
use pyralog_primitives::tree_head::SignedTreeHead;
use pyralog_primitives::{Address, Hash, LeafCount, TimestampMs};
use pyralog_pyramid::PartitionSnapshot;
use pyralog_records::Anchor;
use pyralog_terminal::{Console, ConsoleError, Exit, files, format_table, input};
use serde::Serialize;

use crate::args::CompareTreeHeads;
use crate::error::CliError;

/// Maximum size of a file with a tree head. Too low: valid ones are rejected. Too high: a wrong file takes
/// more memory.
const FILE_BYTES_MAX: usize = 4096;

#[derive(Serialize)]
struct HeadView {
    file: String,
    database: Hash,
    records: LeafCount,
    time: TimestampMs,
    signer: Address,
}

#[derive(Serialize)]
struct ComparisonView {
    passed: bool,
    heads: Vec<HeadView>,
    contradictions: Vec<String>,
}

/// Reads a head from a file with the digits that clients get, and verifies its signature.
fn read(path: &Path) -> Result<SignedTreeHead, CliError> {
    let bytes = std::fs::File::open(path)
        .and_then(|file| files::read_up_to(file, FILE_BYTES_MAX))
        .map_err(ConsoleError::io("read", path))?;
    let text = bytes.and_then(|bytes| String::from_utf8(bytes.to_vec()).ok());
    let digits = text.and_then(|text| decode_hex(text.trim()).ok());
    let signed = digits.and_then(|digits| SignedTreeHead::decode(&digits).ok());
    signed
        .filter(|signed| signed.verify().is_ok())
        .ok_or_else(|| CliError::InvalidTreeHead(path.to_owned()))
}

/// Verifies tree heads, and compares those of the same size.
pub(super) fn compare(args: &CompareTreeHeads, console: &Console) -> Result<Exit, CliError> {
    let heads = args.files.iter().map(|path| Ok((path, read(path)?)));
    let heads = heads.collect::<Result<Vec<_>, CliError>>()?;
    let mut contradictions = Vec::new();
    for (index, (path, head)) in heads.iter().enumerate() {
        for (other_path, other) in &heads[..index] {
            if head.proves_equivocation(other) {
                contradictions.push(format!(
                    "{} and {}: the key of {} has signed two different roots of {} records",
                    input::display_name(other_path),
                    input::display_name(path),
                    head.signer.address(),
                    head.head.count
                ));
            }
        }
    }
    let views = heads.iter().map(|(path, signed)| HeadView {
        file: input::display_name(path),
        database: signed.head.cluster,
        records: signed.head.count,
        time: signed.head.time,
        signer: signed.signer.address(),
    });
    let view = ComparisonView {
        passed: contradictions.is_empty(),
        heads: views.collect(),
        contradictions,
    };
    let mut text = String::new();
    for head in &view.heads {
        text += &format_table(&[
            ("file", &head.file as _),
            ("database", &head.database),
            ("records", &head.records),
            ("time", &format_time(head.time)),
            ("signer", &head.signer),
        ]);
        text.push('\n');
    }
    text += "the signatures are valid\n";
    let is_comparable = |one: &SignedTreeHead, two: &SignedTreeHead| {
        (one.signer, one.head.cluster, one.head.count)
            == (two.signer, two.head.cluster, two.head.count)
    };
    let has_pair = heads.iter().enumerate().any(|(index, (_, head))| {
        let mut others = heads[..index].iter();
        others.any(|(_, other)| is_comparable(head, other))
    });
    if !has_pair {
        text += "nothing was compared: no two are of the same database and number of records; to compare \
                 one with the data: pyralog audit --tree-head FILE\n";
    }
    for contradiction in &view.contradictions {
        text = text + "contradiction: " + contradiction + "\n";
    }
    console.print(&text, &view)?;
    Ok(if view.passed { Exit::Ok } else { Exit::Runtime })
}

/// Result of comparing signed tree heads with a record log.
#[derive(Default)]
pub(super) struct CheckedHeads {
    /// Number of heads that match.
    pub(super) matching: usize,
    /// Number of heads that are newer than a backup.
    pub(super) newer: usize,
    /// Differences.
    pub(super) problems: Vec<String>,
}

/// Compares a record log with tree heads that its server has signed.
pub(super) fn check(
    log: &PartitionSnapshot,
    (cluster, anchors): (Hash, &[Anchor]),
    (files, is_backup): (&[PathBuf], bool),
) -> Result<CheckedHeads, CliError> {
    let mut checked = CheckedHeads::default();
    for path in files {
        let file = read(path)?;
        let (head, signer) = (&file.head, file.signer.address());
        let path = path.clone();
        // Anybody can sign a head. Only one by the server says something about it.
        if anchors.is_empty() {
            return Err(CliError::NoKnownSigner(path));
        }
        if head.cluster != cluster || !anchors.iter().any(|anchor| anchor.keeper == signer) {
            return Err(CliError::UnknownSigner { path, signer });
        }
        let (count, time) = (head.count, format_time(head.time));
        if count > log.version() {
            if is_backup {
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
