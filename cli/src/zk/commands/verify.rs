//! `pyralog zk verify`: verifies a proof of a claim.

use pyralog_primitives::{Compute, GenesisHash};
use pyralog_zk::groth16::{KeyHash, Proof, PublicInput, VerifyingKey};
use pyralog_zk::stark::StarkError;
use pyralog_zk::statement::{Statement, StatementId, System};
use serde::Serialize;

use super::check_stdin;
use super::statements::not_proved_rows;
use crate::zk::args::VerifyClaim;
use crate::zk::catalog::KnownStatement;
use crate::zk::claim::{self, VerifierInput};
use crate::zk::document::{DocumentFile, DocumentKind};
use crate::zk::error::ZkError;
use crate::zk::keys::read_verifying_key;
use crate::zk::proof_file::{self, PROOF_FILE_BYTES_MAX};
use crate::zk::verify_error::VerifyError;
use pyralog_terminal::input;
use pyralog_terminal::{Console, genesis};
use pyralog_terminal::{Row, format_rows};

#[derive(Serialize)]
struct ProvedView<'a> {
    proved: bool,
    statement: KnownStatement,
    says: &'static str,
    chain_id: Option<&'a str>,
    /// Set if the network in the claim was compared with a genesis document.
    network_compared: bool,
    /// Maximum cost of verifying.
    compute: Compute,
    proof_bytes: usize,
    bits: String,
    hidden: &'static str,
    not_proved: &'static [&'static str],
}

/// Network for which a proof is verified.
struct Network {
    chain_id: String,
    /// Genesis hash, if a document was given.
    genesis: Option<GenesisHash>,
}

/// Inputs of the verification, without the proof.
struct VerifierInputs {
    claim: claim::ParsedClaim,
    claim_name: String,
    statement: KnownStatement,
    network: Option<Network>,
    /// The verifying key and its file name.
    key: Option<(Vec<u8>, String)>,
    /// Expected hash of the key, if it is not the development key.
    key_hash: Option<KeyHash>,
}

pub(super) fn run(args: &VerifyClaim, console: &Console) -> Result<(), ZkError> {
    let paths = [&args.proof, &args.claim].map(|path| Some(&**path));
    let others = [&args.verifying_key, &args.network.genesis].map(|path| path.as_deref());
    check_stdin([paths[0], paths[1], others[0], others[1]])?;
    let given = read_inputs(args, console)?;
    let bytes = input::read(console, &args.proof, PROOF_FILE_BYTES_MAX)?;
    let name = input::display_name(&args.proof);
    match check(&name, &bytes, &given) {
        Ok(held) => print_result(&given, &held, console),
        Err(refusal) => {
            console.print_rejected(refusal.step(), &refusal)?;
            Err(refusal.into())
        }
    }
}

/// Reads all inputs except the proof.
fn read_inputs(args: &VerifyClaim, console: &Console) -> Result<VerifierInputs, ZkError> {
    let opened = DocumentFile::read(console, &args.claim, DocumentKind::Claim)?;
    let statement = opened.statement;
    let claim = claim::read(&opened)?;
    let network = read_network(args, console)?;
    let key = match (&args.verifying_key, statement.circuit()) {
        (Some(path), Some(_)) => {
            let key = read_verifying_key(console, path, statement)?;
            Some((key, input::display_name(path)))
        }
        (None, Some(_)) => return Err(ZkError::NeedsVerifyingKey { statement }),
        (Some(_), None) => return Err(ZkError::NoKeyNeeded { statement }),
        (None, None) => None,
    };
    if key.is_some() && network.is_none() {
        return Err(ZkError::NeedsNetwork);
    }
    Ok(VerifierInputs {
        claim,
        claim_name: opened.name,
        statement,
        network,
        key,
        key_hash: args.key_hash.map(KeyHash::new),
    })
}

fn read_network(args: &VerifyClaim, console: &Console) -> Result<Option<Network>, ZkError> {
    let Some(path) = &args.network.genesis else {
        let id = args.network.chain_id.as_ref();
        return Ok(id.map(|id| Network {
            chain_id: id.to_string(),
            genesis: None,
        }));
    };
    let genesis = genesis::read(path, console)?;
    Ok(Some(Network {
        chain_id: genesis.chain_id().to_string(),
        genesis: Some(genesis.hash()),
    }))
}

/// Result of verifying a valid proof.
struct VerifiedProof {
    compute: Compute,
    proof_bytes: usize,
    network_compared: bool,
}

/// Verifies the proof in a file against the claim.
fn check(file: &str, bytes: &[u8], given: &VerifierInputs) -> Result<VerifiedProof, VerifyError> {
    let (found, proof) = proof_file::decode(file, bytes)?;
    let (statement, compute) = check_limits(file, found, proof.len(), given.statement)?;
    let public = given.claim.verifier_input.as_ref();
    let public = public.map_err(|problem| VerifyError::Claim {
        file: given.claim_name.clone(),
        problem: *problem,
    })?;
    let network_compared = compare_network(given)?;
    verify(file, proof, public, &statement, given)?;
    Ok(VerifiedProof {
        compute,
        proof_bytes: proof.len(),
        network_compared,
    })
}

/// Checks the statement of the proof and its maximum cost, before the proof is decoded.
pub(super) fn check_limits(
    file: &str,
    found: StatementId,
    proof_bytes: usize,
    claimed: KnownStatement,
) -> Result<(Statement, Compute), VerifyError> {
    let file = || file.to_owned();
    if found != claimed.id() {
        return Err(VerifyError::WrongStatement {
            file: file(),
            found,
            claimed,
        });
    }
    let statement = claimed.statement();
    let admitted = statement.admit(proof_bytes, statement.compute_max);
    admitted
        .map(|compute| (statement, compute))
        .map_err(|problem| VerifyError::NotAdmitted {
            file: file(),
            problem,
        })
}

/// Compares the network of the claim with the selected one; returns `false` if there is
/// nothing to compare.
fn compare_network(given: &VerifierInputs) -> Result<bool, VerifyError> {
    let expected = given.network.as_ref().and_then(|network| network.genesis);
    let (Some(found), Some(expected)) = (given.claim.network, expected) else {
        return Ok(false);
    };
    if found == expected {
        return Ok(true);
    }
    Err(VerifyError::WrongNetwork {
        file: given.claim_name.clone(),
        found,
        expected,
    })
}

/// Runs the verifier.
fn verify(
    file: &str,
    proof: &[u8],
    public: &VerifierInput,
    statement: &Statement,
    given: &VerifierInputs,
) -> Result<(), VerifyError> {
    let verdict = match public {
        VerifierInput::Inputs(inputs) => {
            return verify_snark(file, proof, inputs, statement, given);
        }
        VerifierInput::Stark(claim) => claim.verify(proof),
    };
    verdict.map_err(|problem: StarkError| VerifyError::Stark {
        file: file.to_owned(),
        problem,
    })
}

fn verify_snark(
    file: &str,
    proof: &[u8],
    inputs: &[PublicInput],
    statement: &Statement,
    given: &VerifierInputs,
) -> Result<(), VerifyError> {
    let System::Groth16 {
        key: hash,
        inputs: count,
    } = statement.system
    else {
        unreachable!("only claims of circuits have public inputs");
    };
    let (Some((bytes, key_file)), Some(network)) = (&given.key, &given.network) else {
        unreachable!("the inputs of a circuit statement include a key and a network");
    };
    let key = VerifyingKey::decode(
        bytes,
        given.key_hash.unwrap_or(hash),
        count,
        &network.chain_id,
    );
    let key = key.map_err(|problem| VerifyError::Key {
        file: key_file.clone(),
        problem,
    })?;
    let proof = Proof::decode(proof).map_err(|problem| VerifyError::Malformed {
        file: file.to_owned(),
        problem,
    })?;
    let verdict = key.verify(&proof, inputs);
    verdict.map_err(|problem| VerifyError::Snark {
        file: file.to_owned(),
        problem,
    })
}

fn print_result(
    given: &VerifierInputs,
    held: &VerifiedProof,
    console: &Console,
) -> Result<(), ZkError> {
    let known = given.statement;
    let chain_id = given.network.as_ref().map(|network| &*network.chain_id);
    let mut rows: Vec<Row> = vec![
        ("proved", known.description().to_owned()),
        ("statement", format!("{known} (statement {})", known.id())),
        ("claim", given.claim_name.clone()),
    ];
    if let (Some(id), Some(_)) = (chain_id, known.circuit()) {
        rows.push(("network", network_text(id, held.network_compared)));
        rows.push(("key", "UNSAFE: anyone can forge proofs for it".to_owned()));
    }
    rows.extend([
        ("bits", known.security_level()),
        ("hidden", known.hidden_inputs().to_owned()),
    ]);
    rows.extend(not_proved_rows(known.not_proved()));
    let view = ProvedView {
        proved: true,
        statement: known,
        says: known.description(),
        chain_id,
        network_compared: held.network_compared,
        compute: held.compute,
        proof_bytes: held.proof_bytes,
        bits: known.security_level(),
        hidden: known.hidden_inputs(),
        not_proved: known.not_proved(),
    };
    Ok(console.print(&format_rows(&rows), &view)?)
}

fn network_text(chain_id: &str, compared: bool) -> String {
    if compared {
        format!("{chain_id}, the same as in the claim")
    } else {
        format!("{chain_id}; not compared with the network in the claim")
    }
}
