//! `pyralog prove range`: proves bounds of a hidden column. `verify` verifies the file.
//!
//! ```text
//! file = "PYRRNG" │ version 1 (u16) │ proof of a row │ field (u16) │ min, max (i64) │ Groth16 proof
//! ```

use std::path::Path;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_genesis::Genesis;
use pyralog_primitives::Hash;
use pyralog_primitives::codec::{Canonical, DecodeError, List};
use pyralog_primitives::zk::{Groth16Proof, ProofWithInputs};
use pyralog_prover::DevCircuit;
use pyralog_records::{
    Column, DisclosedField, DisclosedValue, DisclosedValues, ROW_PROOF_BYTES_MAX, RowProof,
};
use pyralog_terminal::{Console, format_table, input};
use pyralog_types::{cell_text, parse_cell};
use pyralog_zk::column_range::{Bounds, ColumnRange, ColumnRangeCircuit};
use pyralog_zk::groth16::{
    KeyError, Proof, UNSAFE_KEYS, VerifyingKey, development_keys, encode_field,
};
use serde::Serialize;
use serde_json::json;

use super::json_file;
use super::proofs::write_file;
use super::rows::quoted_name;
use crate::args::ProveRange;
use crate::describe::sanitize;
use crate::error::CliError;
use crate::proof_file_error::ProofFileError;
use pyralog_sdk::proving_key::ProvingKey;

const MAGIC: [u8; 8] = *b"PYRRNG\x01\x00";

/// Error of creating a range proof, or of its key.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RangeError {
    #[error(
        "{0} is not a proof of one version of a row; write it with `pyralog prove row`, without --history"
    )]
    NotOneVersion(String),
    #[error("the proof does not show a value of the column '{0}'; it is unknown, hidden or NULL")]
    NoValue(String),
    #[error(
        "the column has the type {0}; a range proof needs integer, bigint, date, timestamp or timestamptz"
    )]
    UnsupportedType(String),
    #[error(
        "invalid bound '{text}' for the type {type_name}; write it as in SQL, such as 100 or 2026-12-31"
    )]
    InvalidBound { text: String, type_name: String },
    #[error("the value is not within these bounds; no proof was written")]
    OutOfBounds,
    #[error("--min is above --max")]
    EmptyRange,
    #[error(
        "{0} has a range already, and a file has only one; pass the proof that `pyralog prove row` has written"
    )]
    HasRange(String),
    #[error("a range proof of this network needs the key of a ceremony; pass --verifying-key")]
    NeedsVerifyingKey,
    #[error("invalid verifying key: {0}")]
    VerifyingKey(#[from] KeyError),
}

/// Proof of a row, with bounds of one of its hidden columns.
#[derive(BorshSerialize, BorshDeserialize)]
pub(super) struct RangeProof {
    magic: [u8; 8],
    pub(super) row: RowProof,
    field: u16,
    bounds: [i64; 2],
    proof: Groth16Proof,
}

impl Canonical for RangeProof {
    const ENCODED_BYTES_MAX: usize = ROW_PROOF_BYTES_MAX;
}

/// Verified range, for output.
#[derive(Serialize)]
pub(super) struct RangeView {
    column: String,
    min: String,
    max: String,
    /// Hash of the verifying key.
    key: Hash,
    is_development_key: bool,
}

impl RangeView {
    pub(super) fn to_text(&self) -> String {
        let range = format!(
            "{} is from {} to {}",
            quoted_name(&self.column),
            self.min,
            self.max
        );
        let key = if self.is_development_key {
            "for development: anybody can forge the range".to_owned()
        } else {
            self.key.to_string()
        };
        format_table(&[("range", &range), ("range key", &key)])
    }
}

impl RangeProof {
    /// Decodes a file; `None` if it is another kind of file.
    pub(super) fn decode_file(bytes: &[u8]) -> Option<Result<Self, DecodeError>> {
        bytes.starts_with(&MAGIC).then(|| Self::decode(bytes))
    }

    /// Verifies the range. The caller must verify the proof of the row.
    pub(super) fn verify(
        &self,
        file: &str,
        key: &VerifyingKey,
    ) -> Result<RangeView, ProofFileError> {
        let verify = || {
            let mut columns = single_columns(&self.row)?;
            let (_, column, field) = columns.find(|(index, ..)| *index == self.field)?;
            let width = cell_width(column)?;
            let range = ColumnRange {
                hash: field.hash().get(),
                bounds: to_bounds(width, self.bounds)?,
            };
            key.verify(&Proof::decode(self.proof.as_bytes()).ok()?, &range.inputs())
                .ok()?;
            let [min, max] = self
                .bounds
                .map(|bound| cell_text(column.type_name.as_str(), &bound.to_le_bytes()[..width]));
            Some(RangeView {
                column: column.name.as_str().to_owned(),
                min: min?,
                max: max?,
                key: key.hash().get(),
                is_development_key: UNSAFE_KEYS.contains(&key.hash()),
            })
        };
        verify().ok_or_else(|| ProofFileError::InvalidRange {
            file: file.to_owned(),
        })
    }
}

/// Returns the verifying key in a file, or the development key.
pub(super) fn verifying_key(
    path: Option<&Path>,
    genesis: &Genesis,
    console: &Console,
) -> Result<VerifyingKey, CliError> {
    let bytes = match path {
        Some(path) => json_file::read_verifying_key(path, console)?.into_vec(),
        None if genesis.is_development() => {
            let [_, _, _, _, column_range] = development_keys();
            column_range
        }
        None => return Err(RangeError::NeedsVerifyingKey.into()),
    };
    Ok(
        VerifyingKey::decode_unregistered(&bytes, genesis.chain_id().as_str())
            .map_err(RangeError::from)?,
    )
}

pub(super) fn prove(args: &ProveRange, console: &Console) -> Result<(), CliError> {
    let bytes = input::read(console, &args.proof, ROW_PROOF_BYTES_MAX)?;
    if bytes.starts_with(&MAGIC) {
        return Err(RangeError::HasRange(input::display_name(&args.proof)).into());
    }
    let not_one_version = || RangeError::NotOneVersion(input::display_name(&args.proof));
    let mut row = RowProof::decode(&bytes).map_err(|_| not_one_version())?;
    let mut columns = single_columns(&row).ok_or_else(not_one_version)?;
    let no_value = || RangeError::NoValue(args.column.clone());
    let found = columns.find(|(_, column, _)| column.name.as_str() == args.column);
    drop(columns);
    let Some((
        field,
        column,
        shown @ DisclosedField::Shown {
            salt,
            columns: values,
        },
    )) = found
    else {
        return Err(no_value().into());
    };
    let type_name = column.type_name.as_str();
    let width =
        cell_width(column).ok_or_else(|| RangeError::UnsupportedType(sanitize(type_name)))?;
    let Some(Ok(DisclosedValue::Value(value))) = DisclosedValues::new(values).next() else {
        return Err(no_value().into());
    };
    let parse = |text: &Option<String>, extreme: i64| match text {
        None => Ok(extreme >> (64 - 8 * width)),
        Some(text) => parse_cell(type_name, text)
            .as_deref()
            .and_then(to_number)
            .ok_or_else(|| RangeError::InvalidBound {
                text: text.clone(),
                type_name: type_name.to_owned(),
            }),
    };
    let bounds = [parse(&args.min, i64::MIN)?, parse(&args.max, i64::MAX)?];
    if !bounds.is_sorted() {
        return Err(RangeError::EmptyRange.into());
    }
    let circuit = to_bounds(width, bounds)
        .and_then(|bounds| ColumnRangeCircuit::new(bounds, *salt.as_bytes(), value));
    let circuit = circuit.ok_or(RangeError::OutOfBounds)?;
    let inputs = circuit
        .range()
        .inputs()
        .map(|input| encode_field(input.get()));
    let proof = crate::proving_key::prove(
        &ProvingKey::new(
            DevCircuit::ColumnRange,
            args.proving_key.proving_key.as_deref(),
        ),
        circuit,
        console,
    )?;

    let hidden = DisclosedField::Hidden(shown.hash());
    row.records.as_mut_slice()[0].record.fields.as_mut_slice()[usize::from(field)] = hidden;
    let file = RangeProof {
        magic: MAGIC,
        row,
        field,
        bounds,
        proof,
    };
    write_file(&file.encode(), &args.file, args.force)?;
    if let Some(path) = &args.export {
        let inputs = List::new(inputs.to_vec()).expect("the circuit has few inputs");
        json_file::write_quietly(
            path,
            &ProofWithInputs::Groth16 {
                inputs,
                proof: Box::new(proof),
            },
        )?;
    }
    let shown = args.file.display().to_string();
    console.info(format_args!(
        "wrote {shown}; to verify it: pyralog verify {shown} --genesis FILE"
    ));
    Ok(console.print("", &json!({ "file": shown }))?)
}

/// Iterates over the fields that have one column, with their indexes; `None` unless the proof has exactly one
/// version of its row.
fn single_columns(row: &RowProof) -> Option<impl Iterator<Item = (u16, &Column, &DisclosedField)>> {
    let [proved] = &row.records[..] else {
        return None;
    };
    let schema = row
        .schemas
        .iter()
        .find(|schema| schema.hash() == proved.record.head.schema)?;
    let fields = (0..).zip(schema.fields.iter().zip(proved.record.fields.iter()));
    Some(
        fields.filter_map(|(index, (field, disclosed))| match &field.columns[..] {
            [column] => Some((index, column, disclosed)),
            _ => None,
        }),
    )
}

/// Returns the length of the cells of a column, if they are signed integers of a supported width.
fn cell_width(column: &Column) -> Option<usize> {
    let is_modifier = |c: char| c.is_ascii_digit() || c == '(' || c == ')';
    match column.type_name.as_str() {
        "integer" | "date" => Some(4),
        "bigint" => Some(8),
        other => {
            let zone = other
                .strip_prefix("timestamp")?
                .trim_start_matches(is_modifier);
            [" with time zone", " without time zone"]
                .contains(&zone)
                .then_some(8)
        }
    }
}

fn to_number(cell: &[u8]) -> Option<i64> {
    let narrow = cell
        .try_into()
        .map(|bytes| i32::from_le_bytes(bytes).into());
    narrow
        .or_else(|_| cell.try_into().map(i64::from_le_bytes))
        .ok()
}

fn to_bounds(width: usize, [min, max]: [i64; 2]) -> Option<Bounds> {
    Some(match width {
        4 => Bounds::I32([min.try_into().ok()?, max.try_into().ok()?]),
        _ => Bounds::I64([min, max]),
    })
}
