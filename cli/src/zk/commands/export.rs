//! `pyralog zk export`: converts a proof and its claim to the form that transactions carry.

use pyralog_primitives::codec::{Bytes, List};
use pyralog_primitives::zk::{Groth16Proof, ProofWithInputs};
use pyralog_terminal::{Console, input};
use pyralog_zk::groth16::encode_field;
use serde_json::json;

use super::verify::check_limits;
use super::{check_stdin, write_all_files};
use crate::zk::args::ExportProof;
use crate::zk::claim::{self, VerifierInput};
use crate::zk::document::{DocumentFile, DocumentKind};
use crate::zk::error::ZkError;
use crate::zk::proof_file::{self, PROOF_FILE_BYTES_MAX};
use crate::zk::verify_error::VerifyError;

pub(super) fn run(args: &ExportProof, console: &Console) -> Result<(), ZkError> {
    check_stdin([Some(&args.proof), Some(&args.claim)])?;
    let document = DocumentFile::read(console, &args.claim, DocumentKind::Claim)?;
    let inputs = claim::read(&document)?.verifier_input;
    let inputs = inputs.map_err(|problem| VerifyError::Claim {
        file: document.name.clone(),
        problem,
    })?;
    let bytes = input::read(console, &args.proof, PROOF_FILE_BYTES_MAX)?;
    let name = input::display_name(&args.proof);
    let (id, proof) = proof_file::decode(&name, &bytes)?;
    check_limits(&name, id, proof.len(), document.statement)?;
    let exported = with_inputs(proof, &inputs).ok_or(ZkError::ProofLength {
        file: name,
        bytes: proof.len(),
    })?;
    let text = json!(exported).to_string() + "\n";
    write_all_files(&[(&args.file, text.as_bytes())], false)?;
    let file = args.file.display().to_string();
    console.info(format_args!("wrote {file}"));
    Ok(console.print("", &json!({ "file": file }))?)
}

/// Returns `None` if no transaction can carry a proof of this length.
fn with_inputs(proof: &[u8], inputs: &VerifierInput) -> Option<ProofWithInputs> {
    Some(match inputs {
        VerifierInput::Inputs(inputs) => ProofWithInputs::Groth16 {
            inputs: List::new(
                inputs
                    .iter()
                    .map(|input| encode_field(input.get()))
                    .collect(),
            )
            .ok()?,
            proof: Box::new(Groth16Proof::new(proof.try_into().ok()?)),
        },
        VerifierInput::Stark(claim) => ProofWithInputs::Stark {
            inputs: Bytes::new(claim.encode()).ok()?,
            proof: Bytes::new(proof.to_vec()).ok()?,
        },
    })
}
