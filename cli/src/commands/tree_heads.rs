//! Signed tree heads: `pyralog light tree-heads`.

use pyralog_genesis::format_time;
use pyralog_primitives::tree_head::SignedTreeHead;
use pyralog_primitives::{Address, Hash, LeafCount, TimestampMs};
use pyralog_terminal::{Console, Exit, format_table, input};
use serde::Serialize;

use crate::args::CompareTreeHeads;
use crate::error::CliError;
use pyralog_sdk::rows::read_tree_head;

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

/// Verifies tree heads, and compares those of the same size.
pub(super) fn compare(args: &CompareTreeHeads, console: &Console) -> Result<Exit, CliError> {
    let heads = args
        .files
        .iter()
        .map(|path| Ok((path, read_tree_head(path)?)));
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
