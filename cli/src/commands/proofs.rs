//! `pyralog prove …`: writes a proof that anyone can verify with the genesis
//! document.

use std::path::Path;
use std::time::{Duration, Instant};

use pyralog_api::{PyralogClient, RpcErrorKind, Subject};
use pyralog_primitives::chain_proof::{ChainProof, Claim};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{Height, SignedTransactionId};
use serde::Serialize;

use super::claim;
use crate::args::{ProofSubject, ProofTarget};
use crate::context::Context;
use crate::error::CliError;
use pyralog_sdk::Timeout;
use pyralog_sdk::queries::is_about;
use pyralog_sdk::{NodeClient, RequestError};
use pyralog_terminal::files::{self, Access, StagedFile};
use pyralog_terminal::input;

/// Interval between requests for a proof that does not exist yet.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Serialize)]
struct SavedView {
    file: String,
    bytes: usize,
    kind: &'static str,
    /// Height of the header in the file.
    header_height: Height,
    /// Signed id of the transaction, which a proof of inclusion contains.
    #[serde(skip_serializing_if = "Option::is_none")]
    signed_transaction: Option<SignedTransactionId>,
}

pub(super) fn save(subject: &ProofSubject, context: &Context<'_>) -> Result<(), CliError> {
    let (subject, target) = resolve_subject(subject, context)?;
    let node = context.node()?;
    let proof = fetch(&node, &subject, target.timeout, context)?;
    if !is_about(&proof, &subject, &node)? {
        return Err(pyralog_sdk::Error::ProofMismatch.into());
    }
    write(&proof, target, context)
}

fn resolve_subject<'a>(
    subject: &'a ProofSubject,
    context: &Context<'_>,
) -> Result<(Subject, &'a ProofTarget), CliError> {
    Ok(match subject {
        ProofSubject::Account { account, target } => {
            let address = account.address(|| context.keyring())?;
            let key = StateKey::Account { address };
            (Subject::State { key }, target)
        }
        ProofSubject::Entry {
            namespace,
            key,
            target,
        } => {
            let key = StateKey::Entry {
                namespace: namespace.clone(),
                key: key.0.clone(),
            };
            (Subject::State { key }, target)
        }
        ProofSubject::Notarization { digest, target } => {
            let key = StateKey::Notarization { digest: *digest };
            (Subject::State { key }, target)
        }
        ProofSubject::Claim { digest, target } => {
            let key = StateKey::VerifiedClaim { digest: *digest };
            (Subject::State { key }, target)
        }
        ProofSubject::MissedBlocks { validator, target } => {
            let validator = validator.address(|| context.keyring())?;
            let key = StateKey::MissedBlocks { validator };
            (Subject::State { key }, target)
        }
        ProofSubject::Receipt {
            transaction,
            target,
        } => {
            let transaction = *transaction;
            (Subject::Receipt { transaction }, target)
        }
        ProofSubject::Transaction {
            transaction,
            target,
        } => {
            let transaction = *transaction;
            (Subject::Transaction { transaction }, target)
        }
        ProofSubject::Event {
            transaction,
            event,
            target,
        } => {
            let (transaction, event) = (*transaction, *event);
            (Subject::Event { transaction, event }, target)
        }
        ProofSubject::JournalEntry {
            journal,
            index,
            target,
        } => {
            let (journal, index) = (journal.clone(), *index);
            (Subject::JournalEntry { journal, index }, target)
        }
    })
}

/// Returns the lowest height of a header that commits to the current state.
///
/// A header commits to the state before its own block. So the state after the last block has
/// no proof yet; without transactions in it, the state before it is the same.
fn min_header_height(node: &NodeClient, subject: &Subject) -> Result<Height, RequestError> {
    if !matches!(
        subject,
        Subject::State { .. } | Subject::JournalEntry { .. }
    ) {
        return Ok(Height::new(0));
    }
    let head = node.request(PyralogClient::node_status)?.height;
    if head == Height::new(0) {
        return Ok(head);
    }
    let last = node.request(|client| client.block(Some(head)))?;
    let is_changed = !last.block.transactions.is_empty();
    Ok(Height::new(head.get() + u64::from(is_changed)))
}

/// Downloads a proof; waits until it exists and covers all blocks of now.
pub(super) fn fetch(
    node: &NodeClient,
    subject: &Subject,
    timeout: Timeout,
    context: &Context<'_>,
) -> Result<ChainProof, RequestError> {
    let begun = Instant::now();
    let height_min = min_header_height(node, subject)?;
    loop {
        let answer = node.request(|client| client.prove(subject.clone()));
        let is_early = match &answer {
            Ok(proof) => proof.0.header.height < height_min,
            Err(RequestError::Rpc(error)) => error.kind == RpcErrorKind::NotCommitted,
            Err(_) => false,
        };
        if !is_early || begun.elapsed() + POLL_INTERVAL > timeout.get() {
            context.console.clear_progress();
            if is_early && answer.is_ok() {
                context.console.warn(
                    "the proof is about the state before the last block; try again later for a \
                     newer one",
                );
            }
            return answer.map(|proof| proof.0);
        }
        let seconds = begun.elapsed().as_secs();
        let progress =
            format_args!("waiting for a header that commits to it: {seconds}s of {timeout}");
        context.console.progress(progress);
        std::thread::sleep(POLL_INTERVAL);
    }
}

fn write(proof: &ChainProof, target: &ProofTarget, context: &Context<'_>) -> Result<(), CliError> {
    let bytes = proof.encode();
    if input::is_stdin(&target.file) {
        return Ok(context.console.print_raw(&bytes)?);
    }
    write_file(&bytes, &target.file, target.force)?;
    let shown = target.file.display();
    let height = proof.header.height;
    context.console.info(format_args!(
        "wrote {shown}, with the header of height {height}; to verify it: \
         pyralog verify {shown} --genesis FILE"
    ));
    let signed_transaction = match &proof.claim {
        Claim::Transaction { transaction, .. } => Some(*transaction),
        _ => None,
    };
    if let Some(id) = signed_transaction {
        context.console.info(format_args!(
            "the proof identifies the transaction by its signed id, {id}"
        ));
    }
    let view = SavedView {
        signed_transaction,
        file: shown.to_string(),
        bytes: bytes.len(),
        kind: claim::kind(&proof.claim),
        header_height: height,
    };
    Ok(context.console.print("", &view)?)
}

/// Writes a proof file; replaces an existing one only if `force` is set.
pub(super) fn write_file(bytes: &[u8], file: &Path, force: bool) -> Result<(), CliError> {
    let path: &Path = &files::resolve_symlinks(file);
    let staged = StagedFile::new(path, bytes, Access::Default)?;
    if force {
        Ok(staged.replace()?)
    } else {
        Ok(staged.publish_new()?)
    }
}
