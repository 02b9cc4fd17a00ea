//! `pyralog validator evidence …`: saves, verifies and reports evidence of double-signing.

use std::path::Path;

use pyralog_api::PyralogClient;
use pyralog_primitives::action::Action;
use pyralog_primitives::vote::{Evidence, EvidenceError, VoteKind};
use pyralog_primitives::{GenesisHash, Height, PublicKey};
use pyralog_terminal::{Console, format_table, genesis, input};
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::json_file;
use super::membership_state::MembershipState;
use super::transactions::send;
use crate::args::EvidenceCommand;
use crate::context::Context;
use crate::error::CliError;

const WRITER: &str = "pyralog validator evidence save";

/// Evidence with all that its verification needs.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct EvidenceFile {
    genesis: GenesisHash,
    key: PublicKey,
    evidence: Evidence,
}

/// Reason why an evidence file proves nothing.
#[derive(Debug, thiserror::Error)]
pub(crate) enum EvidenceFileError {
    #[error("it is for the network {found}, not for {expected}")]
    WrongNetwork {
        expected: GenesisHash,
        found: GenesisHash,
    },
    #[error("its key is weak, so anyone could have signed it")]
    WeakKey,
    #[error(transparent)]
    Evidence(#[from] EvidenceError),
}

impl EvidenceFile {
    /// Reads a file, and verifies it for a network.
    fn read(path: &Path, expected: GenesisHash, console: &Console) -> Result<Self, CliError> {
        let case: Self = json_file::read(path, WRITER, console)?;
        let checked = if case.genesis != expected {
            Err(EvidenceFileError::WrongNetwork {
                expected,
                found: case.genesis,
            })
        } else if case.key.check_strength().is_err() {
            Err(EvidenceFileError::WeakKey)
        } else {
            case.evidence
                .verify(expected, &case.key)
                .map_err(Into::into)
        };
        let file = input::display_name(path);
        checked.map_err(|problem| CliError::InvalidEvidence { file, problem })?;
        Ok(case)
    }
}

pub(super) fn run(verb: &EvidenceCommand, context: &Context<'_>) -> Result<(), CliError> {
    match verb {
        EvidenceCommand::Save {
            height,
            file,
            index,
        } => save(*height, *index, file, context),
        EvidenceCommand::Verify { file, genesis } => verify(file, genesis, context.console),
        EvidenceCommand::Report { file, sending } => {
            let genesis = context.node()?.request(PyralogClient::node_status)?.genesis;
            let evidence = Box::new(EvidenceFile::read(file, genesis, context.console)?.evidence);
            send(Action::ReportEvidence { evidence }, None, sending, context)
        }
    }
}

fn save(height: Height, index: usize, file: &Path, context: &Context<'_>) -> Result<(), CliError> {
    let node = context.node()?;
    let block = node.request(|client| client.block(Some(height)))?.block;
    let actions = block
        .transactions
        .iter()
        .flat_map(|transaction| transaction.body.actions.iter());
    let reported = actions.filter_map(|action| match action {
        Action::ReportEvidence { evidence } => Some(&**evidence),
        _ => None,
    });
    let found = block.evidence.iter().chain(reported).nth(index);
    let what = match index {
        0 => "evidence of double-signing".to_owned(),
        _ => format!("evidence with index {index}"),
    };
    let evidence = *found.ok_or(pyralog_sdk::Error::NotFound { what, height })?;
    let accused = evidence.accused();
    let validators = node.request(PyralogClient::validators)?.validators;
    let key = match validators
        .iter()
        .find(|validator| validator.address == accused)
    {
        Some(validator) => validator.public_key,
        None => MembershipState::open(context)?.validator(accused)?.key,
    };
    let genesis = block.header.genesis;
    json_file::write(
        file,
        &EvidenceFile {
            genesis,
            key,
            evidence,
        },
        context.console,
    )
}

fn verify(file: &Path, genesis_file: &Path, console: &Console) -> Result<(), CliError> {
    let genesis = genesis::read(genesis_file, console)?;
    let case = EvidenceFile::read(file, genesis.hash(), console)?;
    let offence = case.evidence.offence();
    let messages = match offence.kind {
        VoteKind::Solo => "blocks",
        VoteKind::Prevote => "prevotes",
        VoteKind::Precommit => "precommits",
        VoteKind::Proposal => "proposals",
        VoteKind::Attestation => "attestations",
    };
    let initial = genesis
        .validators()
        .iter()
        .find(|validator| validator.public_key == case.key);
    let name = initial.map(|validator| validator.name.as_str());
    let text = format_table(&[
        (
            "proved",
            &format_args!("one key has signed two conflicting {messages}"),
        ),
        ("signer", &offence.validator),
        (
            "in genesis",
            &name.unwrap_or("no; the file does not prove that it was a validator"),
        ),
        ("network", genesis.chain_id()),
        ("height", &offence.height),
        ("round", &offence.round),
    ]);
    let view = json!({ "proved": true, "offence": offence, "key": case.key, "genesis_name": name });
    Ok(console.print(&text, &view)?)
}
