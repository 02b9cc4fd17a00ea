//! `pyralog prove row`: downloads the proof of a row. `verify` verifies it.

use std::fmt::Write as _;

use pyralog_genesis::{Genesis, format_time};
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{Address, GenesisHash, Height, LeafIndex, TimestampMs};
use pyralog_records::{Operation, ProvedRow, ProvedValue, ProvedVersion, RowProof};
use pyralog_terminal::format_rows;
use pyralog_types::cell_text;
use serde::Serialize;
use serde_json::{Map, Value, json};
use tokio::runtime;

use super::proofs::write_file;
use super::shared;
use super::verify::WorkView;
use crate::args::ProveRow;
use crate::context::Context;
use crate::describe::{HEX_PREFIX, sanitize, value_preview};
use crate::error::CliError;
use crate::proof_file_error::ProofFileError;
use pyralog_sdk::rows::{RowRequest, query_proof};
use pyralog_terminal::{format_table, input};

/// Reason why writing text into memory succeeds.
const STRING: &str = "writing to a string cannot fail";
/// Start of the names of dropped columns.
pub(super) const DROPPED: &str = "........pg.dropped.";

#[derive(Serialize)]
struct SavedView {
    file: String,
    bytes: usize,
    /// Absent for a shared table.
    #[serde(skip_serializing_if = "Option::is_none")]
    record: Option<u64>,
}

pub(super) fn prove(args: &ProveRow, context: &Context<'_>) -> Result<(), CliError> {
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let (record, proof) = runtime
        .map_err(CliError::Runtime)?
        .block_on(request_proof(args, context))?;
    if input::is_stdin(&args.file) {
        return Ok(context.console.print_raw(&proof)?);
    }
    write_file(&proof, &args.file, args.force)?;
    let shown = args.file.display();
    context.console.info(format_args!(
        "wrote {shown}; to verify it: pyralog verify {shown} --genesis FILE"
    ));
    let view = SavedView {
        file: shown.to_string(),
        bytes: proof.len(),
        record,
    };
    Ok(context.console.print("", &view)?)
}

async fn request_proof(
    args: &ProveRow,
    context: &Context<'_>,
) -> Result<(Option<u64>, Vec<u8>), CliError> {
    let mut table = shared::connect_to_table(&args.table, &args.server, context).await?;
    if table.is_shared {
        let proof = shared::query_proof(&mut table, args).await;
        table.client.close().await;
        return Ok((None, proof?));
    }
    if args.absent {
        return Err(CliError::AbsenceInLocalTable);
    }
    let mut client = table.client;
    let request = RowRequest {
        table: &args.table,
        key: &args.key,
        columns: &args.columns,
        version: args.version,
        history: args.history,
        current: args.current,
    };
    let on_wait = || {
        context.console.progress(format_args!(
            "waiting until the chain has committed to the row"
        ));
    };
    let proof = query_proof(&mut client, &request, on_wait).await;
    context.console.clear_progress();
    client.close().await;
    let (record, proof) = proof?;
    Ok((Some(record), proof))
}

/// Returns a name so that it cannot be taken for a line of this program.
pub(super) fn quoted_name(name: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
    if name.chars().all(is_plain) {
        return name.to_owned();
    }
    format!("\"{}\"", sanitize(name))
}

/// Content of a proof file of a row, for JSON output.
#[derive(Serialize)]
pub(super) struct RowView {
    proved: bool,
    kind: &'static str,
    database: String,
    table: String,
    cluster: pyralog_primitives::Hash,
    versions: Vec<VersionView>,
    /// Whether the file has all versions before the latest one in it.
    has_all_earlier_versions: bool,
    /// Time at which the latest version in the file was the current one, if that is proved.
    current_at: Option<TimestampMs>,
    journal: String,
    /// Origin of the journal, if the database was restored behind its last anchor.
    fork: Option<ForkView>,
    owner: Address,
    keeper: Address,
    chain_id: String,
    genesis: GenesisHash,
}

#[derive(Serialize)]
struct ForkView {
    parent: String,
    records: pyralog_primitives::LeafCount,
}

#[derive(Serialize)]
struct VersionView {
    record: LeafIndex,
    operation: &'static str,
    /// Time of the transaction, by the clock of the database.
    written_at: TimestampMs,
    /// Time of the first known block after which the chain commits to the record.
    anchored_at: TimestampMs,
    height: Height,
    columns: Map<String, Value>,
}

/// Decodes and verifies a proof file of a row.
pub(super) fn verify(
    file: &str,
    bytes: &[u8],
    genesis: &Genesis,
) -> Result<(String, RowView), ProofFileError> {
    let proof = RowProof::decode(bytes).map_err(|problem| ProofFileError::Corrupt {
        file: file.to_owned(),
        problem,
    })?;
    let row = proof.verify(&genesis.trust_root());
    let row =
        row.map_err(|problem| ProofFileError::from_row_proof_error(file.to_owned(), problem))?;
    let view = RowView::new(&row, genesis);
    let mut text = text(&row, &view);
    let certificates = proof.anchors.iter().map(|anchor| &anchor.certificate);
    if let Some(work) = certificates
        .min_by_key(|certificate| certificate.work())
        .and_then(WorkView::of)
    {
        text.extend(["\n", &format_rows(&work.rows())]);
    }
    Ok((text, view))
}

fn operation(version: &ProvedVersion<'_>) -> &'static str {
    match version.head.operation {
        Operation::Insert => "INSERT",
        Operation::Update => "UPDATE",
        Operation::Delete => "DELETE",
    }
}

pub(super) fn value_json(type_name: &str, value: ProvedValue<'_>) -> Value {
    match value {
        ProvedValue::Hidden => json!({ "hidden": true }),
        ProvedValue::Null => Value::Null,
        ProvedValue::Cell(cell) => json!(cell_or_hex(type_name, cell)),
        ProvedValue::Hashed { length, hash } => json!({ "length": length, "hash": hash }),
    }
}

fn cell_or_hex(type_name: &str, cell: &[u8]) -> String {
    cell_text(type_name, cell).unwrap_or_else(|| format!("{HEX_PREFIX}{}", encode_hex(cell)))
}

pub(super) fn value_text(type_name: &str, value: ProvedValue<'_>) -> String {
    match value {
        ProvedValue::Hidden => "(hidden)".to_owned(),
        ProvedValue::Null => "NULL".to_owned(),
        ProvedValue::Cell(cell) => {
            let text = value_preview(cell_or_hex(type_name, cell).as_bytes());
            // Otherwise it could look like a value that is hidden or NULL.
            let is_ambiguous = text == "NULL" || text.starts_with(['(', '\'']);
            if is_ambiguous {
                format!("'{text}'")
            } else {
                text
            }
        }
        ProvedValue::Hashed { length, hash } => format!("({length} bytes with the hash {hash})"),
    }
}

impl RowView {
    fn new(row: &ProvedRow<'_>, genesis: &Genesis) -> Self {
        let latest = &row.versions[0];
        let (schema, anchor) = (latest.schema, &latest.anchor);
        let versions = row.versions.iter().map(|version| VersionView {
            record: version.index,
            operation: operation(version),
            written_at: version.head.time,
            anchored_at: version.anchor.time,
            height: version.anchor.height,
            columns: version
                .columns
                .iter()
                .map(|(column, value)| {
                    let value = value_json(column.type_name.as_str(), *value);
                    (column.name.as_str().to_owned(), value)
                })
                .collect(),
        });
        Self {
            proved: true,
            kind: "row",
            database: schema.database.as_str().to_owned(),
            table: schema.table.as_str().to_owned(),
            cluster: schema.cluster,
            versions: versions.collect(),
            has_all_earlier_versions: row.is_complete(),
            current_at: row.latest.as_ref().map(|latest| latest.time),
            journal: anchor.journal.to_string(),
            fork: anchor.fork().map(|fork| ForkView {
                parent: fork.parent,
                records: fork.records,
            }),
            owner: anchor.owner,
            keeper: anchor.keeper,
            chain_id: genesis.chain_id().to_string(),
            genesis: genesis.hash(),
        }
    }
}

fn text(row: &ProvedRow<'_>, view: &RowView) -> String {
    let count = row.versions.len();
    let subject = match count {
        1 => "a version of a row".to_owned(),
        _ => format!("{count} versions of a row, the latest first"),
    };
    let (table, database) = (sanitize(&view.table), sanitize(&view.database));
    let mut text = format_table(&[
        ("proved", &subject),
        ("table", &format!("{table} of the database {database}")),
    ]);
    for version in &row.versions {
        let written = format_time(version.head.time);
        writeln!(text, "\n{} at {written}", operation(version)).expect(STRING);
        let is_deletion = version.head.operation == Operation::Delete;
        let shown = version.columns.iter().filter(|(column, _)| {
            let is_key = column.key_position > 0;
            (is_key || !is_deletion) && !column.name.as_str().starts_with(DROPPED)
        });
        let columns = shown.map(|(column, value)| {
            let name = format!("  {}", quoted_name(column.name.as_str()));
            (name, value_text(column.type_name.as_str(), *value))
        });
        let columns: Vec<(String, String)> = columns.collect();
        let rows = columns
            .iter()
            .map(|(name, value)| (name.as_str(), value as _));
        text.push_str(&format_table(&rows.collect::<Vec<_>>()));
        let anchor = &version.anchor;
        let (time, height, record) = (format_time(anchor.time), anchor.height, version.index);
        writeln!(
            text,
            "  anchored at {time}, height {height}, as record {record}"
        )
        .expect(STRING);
    }
    let older = match (view.has_all_earlier_versions, count) {
        (true, 1) => "there is none",
        (true, _) => "all are in the file",
        (false, _) => "some exist that are not in the file",
    };
    let (newer, not_proved) = match &row.latest {
        Some(latest) => (
            format!("none at {}, says the database", format_time(latest.time)),
            "that the row is still like this now, or that its content is true",
        ),
        None => (
            "unknown".to_owned(),
            "that the row is still like this, or that its content is true",
        ),
    };
    text.push('\n');
    text.push_str(&format_table(&[
        ("earlier versions", &older),
        ("later versions", &newer),
        ("journal", &view.journal),
        ("owner", &view.owner),
        ("network", &view.chain_id),
        ("genesis", &view.genesis),
        ("not proved", &not_proved),
    ]));
    if let Some(ForkView { parent, records }) = &view.fork {
        writeln!(text, "\nThe database was restored: this journal forks from {parent} after {records} records.\nLater records of that one may be lost or replaced.").expect("writing to a string cannot fail");
    }
    text
}
