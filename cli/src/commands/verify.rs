//! `pyralog verify`: verifies a proof offline.

use std::fmt;

use pyralog_genesis::{Genesis, format_time};
use pyralog_primitives::HashCount;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::{Address, BlockId, GenesisHash, Height, TimestampMs, VotingPower};
use pyralog_records::{ROW_PROOF_BYTES_MAX, RowProof};
use pyralog_tables::{AbsenceProof, SharedRowProof};
use serde::Serialize;
use serde_json::Value;

use super::document_digest::hash_file;
use super::range::{self, RangeProof, RangeView};
use super::timestamps::TimestampView;
use super::witnesses::WitnessedView;
use super::{claim, rows, shared, timestamps, witnesses};
use crate::args::VerifyProof;
use pyralog_terminal::ConsoleError;

use crate::error::CliError;
use crate::proof_file_error::ProofFileError;
use pyralog_terminal::input;
use pyralog_terminal::{Console, genesis};
use pyralog_terminal::{Row, format_rows};

#[derive(Serialize)]
struct ProvedView<'a> {
    proved: bool,
    kind: &'static str,
    claim: Value,
    /// Height after which the claim holds, or of the block that contains its subject.
    height: Height,
    chain_id: &'a str,
    genesis: GenesisHash,
    header: HeaderView,
    signed_by: Vec<SignerView<'a>>,
    power: VotingPower,
    power_total: VotingPower,
    /// Present under proof of work, where nobody signs.
    #[serde(flatten)]
    work: Option<WorkView>,
}

/// Work that confirms a header.
#[derive(Clone, Copy, Serialize)]
pub(super) struct WorkView {
    confirmations: usize,
    /// Expected number of hashes.
    work: HashCount,
}

impl WorkView {
    /// Returns the work of a valid certificate, unless validators have signed it.
    pub(super) fn of(certificate: &Certificate) -> Option<Self> {
        matches!(certificate, Certificate::Work { .. }).then(|| Self {
            confirmations: certificate.descendants().len(),
            work: certificate.work(),
        })
    }

    pub(super) fn rows(self) -> [Row; 2] {
        [
            ("confirmations", self.confirmations.to_string()),
            (
                "work",
                format!(
                    "about {} hashes; compare with the network's difficulty",
                    self.work
                ),
            ),
        ]
    }
}

/// Header that commits to the claim.
#[derive(Serialize)]
struct HeaderView {
    block: BlockId,
    height: Height,
    time: TimestampMs,
}

#[derive(Serialize)]
struct SignerView<'a> {
    name: &'a str,
    address: Address,
    power: VotingPower,
}

impl fmt::Display for SignerView<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name {
            // Only the validators of genesis have a name that is known offline.
            "" => self.address.fmt(f),
            name => write!(f, "{name} ({})", self.address),
        }
    }
}

/// Verified proof, and what others say about its blocks.
#[derive(Serialize)]
struct ConfirmedView<'a, V> {
    #[serde(flatten)]
    proof: &'a V,
    #[serde(skip_serializing_if = "Option::is_none")]
    timestamp: Option<TimestampView>,
    #[serde(skip_serializing_if = "Option::is_none")]
    witnessed: Option<WitnessedView>,
}

/// Verified row with the range of a hidden column.
#[derive(Serialize)]
struct RowRangeView {
    #[serde(flatten)]
    row: rows::RowView,
    range: RangeView,
}

pub(super) fn verify(args: &VerifyProof, console: &Console) -> Result<(), CliError> {
    let optional = [
        &args.timestamp,
        &args.authority_certificate,
        &args.tlog_proof,
        &args.verifying_key,
    ];
    let files = [&args.file, &args.genesis].into_iter();
    let files = files.chain(optional.into_iter().flatten());
    if files.filter(|file| input::is_stdin(file)).count() > 1 {
        return Err(ConsoleError::StdinTwice.into());
    }
    let genesis = genesis::read(&args.genesis, console)?;
    let bytes = input::read(console, &args.file, ROW_PROOF_BYTES_MAX)?;
    let file = input::display_name(&args.file);
    let reject = |refusal: ProofFileError| match console.print_rejected(refusal.step(), &refusal) {
        Ok(()) => CliError::from(refusal),
        Err(error) => error.into(),
    };
    if args.document.is_none() {
        if bytes.starts_with(&SharedRowProof::MAGIC) {
            let (text, view) = shared::verify(&file, &bytes, &genesis).map_err(reject)?;
            return print_proved(text, &view, &bytes, args, console);
        }
        if bytes.starts_with(&AbsenceProof::MAGIC) {
            let (text, view) = shared::verify_absence(&file, &bytes, &genesis).map_err(reject)?;
            return print_proved(text, &view, &bytes, args, console);
        }
        if RowProof::has_magic(&bytes) {
            let (text, view) = rows::verify(&file, &bytes, &genesis).map_err(reject)?;
            return print_proved(text, &view, &bytes, args, console);
        }
        if let Some(decoded) = RangeProof::decode_file(&bytes) {
            let proof = decoded.map_err(|problem| {
                reject(ProofFileError::Corrupt {
                    file: file.clone(),
                    problem,
                })
            })?;
            let key = range::verifying_key(args.verifying_key.as_deref(), &genesis, console)?;
            let bytes = proof.row.encode();
            let (text, row) = rows::verify(&file, &bytes, &genesis).map_err(reject)?;
            let range = proof.verify(&file, &key).map_err(reject)?;
            let text = format!("{text}\n{}", range.to_text());
            return print_proved(text, &RowRangeView { row, range }, &bytes, args, console);
        }
    }
    let (proof, height) = verify_proof(&file, &bytes, &genesis).map_err(reject)?;
    if let Some(document) = &args.document {
        let digest = hash_file(document)?;
        if claim::notarized(&proof.claim) != Some(digest) {
            return Err(CliError::OtherDocument { digest });
        }
    }
    let view = proved_view(&proof, height, &genesis);
    let text = proof_text(&proof.claim, &view);
    print_proved(text, &view, &bytes, args, console)
}

/// Prints a verified proof. Verifies before what others say about its blocks, if the arguments name
/// their files.
fn print_proved(
    mut text: String,
    view: &impl Serialize,
    proof: &[u8],
    args: &VerifyProof,
    console: &Console,
) -> Result<(), CliError> {
    let headers = timestamps::read_headers(&input::display_name(&args.file), proof)?;
    let timestamp = timestamps::verify(&headers, args, console)?;
    let witnessed = witnesses::verify(&headers, args, console)?;
    let subject = match headers.count() {
        1 => "the block",
        _ => "the blocks",
    };
    let rows = [
        timestamp
            .as_ref()
            .map(|time| ("timestamp", time.to_string())),
        witnessed
            .as_ref()
            .map(|seen| ("witnessed", seen.to_string())),
    ];
    let rows = rows.into_iter().flatten();
    let rows: Vec<Row> = rows
        .map(|(name, text)| (name, format!("{subject} existed at {text}")))
        .collect();
    if !rows.is_empty() {
        text.push('\n');
        text.push_str(&format_rows(&rows));
    }
    let view = ConfirmedView {
        proof: view,
        timestamp,
        witnessed,
    };
    Ok(console.print(&text, &view)?)
}

/// Verifies the path from the claim to the genesis document.
fn verify_proof(
    file: &str,
    bytes: &[u8],
    genesis: &Genesis,
) -> Result<(ChainProof, Height), ProofFileError> {
    let proof = ChainProof::decode(bytes)
        .map_err(|problem| ProofFileError::from_decode_error(file.to_owned(), bytes, problem))?;
    let height = proof
        .verify(&genesis.trust_root())
        .map_err(|problem| ProofFileError::from_proof_error(file.to_owned(), problem))?;
    Ok((proof, height))
}

fn proved_view<'a>(proof: &ChainProof, height: Height, genesis: &'a Genesis) -> ProvedView<'a> {
    let set = proof
        .validator_set_proof
        .as_ref()
        .map(|proof| proof.validators.clone());
    let set = set.unwrap_or_else(|| genesis.validator_set());
    let signed_by = signer_views(&proof.certificate, &set, genesis);
    let header = &proof.header;
    ProvedView {
        proved: true,
        kind: claim::kind(&proof.claim),
        claim: claim::to_json(&proof.claim),
        height,
        chain_id: genesis.chain_id().as_str(),
        genesis: genesis.hash(),
        header: HeaderView {
            block: header.id(),
            height: header.height,
            time: header.time,
        },
        // Cannot overflow: the total power of the set is bounded.
        power: VotingPower::new(signed_by.iter().map(|signer| signer.power.get()).sum()),
        signed_by,
        power_total: set.total_power(),
        work: WorkView::of(&proof.certificate),
    }
}

/// Returns the signers of a valid certificate.
fn signer_views<'a>(
    certificate: &Certificate,
    set: &ValidatorSet,
    genesis: &'a Genesis,
) -> Vec<SignerView<'a>> {
    let signers = certificate
        .signatures(FinalityRule::Majority, set)
        .into_iter()
        .flatten();
    let members = signers.filter_map(|(key, _)| set.member(&key.address()));
    let view = |member: &Validator| {
        let mut all = genesis.validators().iter();
        let named = all.find(|validator| validator.public_key == member.key);
        SignerView {
            name: named.map_or("", |validator| validator.name.as_str()),
            address: member.key.address(),
            power: member.power,
        }
    };
    members.map(view).collect()
}

fn proof_text(claim: &Claim, view: &ProvedView<'_>) -> String {
    let mut rows = claim::rows(claim);
    let when = match claim {
        Claim::Transaction { .. } => format!("in block {}", view.height),
        _ => format!("after block {}", view.height),
    };
    let header = &view.header;
    let (signed, total) = (view.power, view.power_total);
    let mut by: Vec<Row> = vec![
        ("holds", when),
        ("network", view.chain_id.to_owned()),
        ("genesis", view.genesis.to_string()),
        (
            "header",
            format!("height {}, {}", header.height, header.block),
        ),
        ("time", format_time(header.time)),
    ];
    match view.work {
        Some(work) => by.extend(work.rows()),
        None => by.push(("power signed", format!("{signed} of {total}"))),
    }
    let signers = view.signed_by.iter();
    by.extend(signers.map(|signer| ("signed by", signer.to_string())));
    rows.extend(by);
    format_rows(&rows)
}
