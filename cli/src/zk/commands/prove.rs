//! `pyralog zk prove`: creates a proof from a claim and a witness.

use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use pyralog_zk::progress::Step;
use serde::Serialize;
use serde_json::Value;

use super::{check_free, check_stdin, write_all_files};
use crate::zk::args::ProveClaim;
use crate::zk::catalog::KnownStatement;
use crate::zk::claim::{self, CompletedClaim};
use crate::zk::document::{DocumentFile, DocumentKind};
use crate::zk::error::ZkError;
use crate::zk::keys::ProvingKeyFile;
use crate::zk::proof_file;
use crate::zk::task::{Blinding, SnarkTask, Stage, StarkTask, Task};
use crate::zk::worker::{self, Reporter};
use pyralog_terminal::Console;
use pyralog_terminal::input;

#[derive(Serialize)]
struct ProvedView {
    statement: KnownStatement,
    file: String,
    /// Size of the proof, without the file header.
    proof_bytes: usize,
    claim_file: Option<String>,
    /// The completed document.
    claim: Value,
}

pub(super) fn run(args: &ProveClaim, console: &Console) -> Result<(), ZkError> {
    let begun = Instant::now();
    check_stdin([Some(&args.claim), Some(&args.witness)])?;
    let saved = args.save_claim.as_deref();
    check_free(saved.into_iter().chain(proof_path(args)), args.force)?;
    let opened = DocumentFile::read(console, &args.claim, DocumentKind::Claim)?;
    let statement = opened.statement;
    if args.key.is_some() && statement.circuit().is_none() {
        return Err(ZkError::NoKeyNeeded { statement });
    }
    let completed = complete(args, &opened, console)?;
    let proof = match completed.task {
        Task::Snark(task) => prove_snark(args, statement, task, console)?,
        Task::Stark(task) => prove_stark(statement, task, console)?,
    };
    let made = ProofResult {
        statement,
        proof,
        claim: completed.text,
    };
    made.write(args)?;
    made.print_result(args, begun.elapsed(), console)
}

/// Returns the proof file, unless the proof goes to standard output.
fn proof_path(args: &ProveClaim) -> Option<&Path> {
    Some(&*args.proof).filter(|path| !input::is_stdin(path))
}

/// Checks the claim against the witness and completes it.
fn complete(
    args: &ProveClaim,
    claim: &DocumentFile,
    console: &Console,
) -> Result<CompletedClaim, ZkError> {
    let path = &args.witness;
    let is_secret = claim.statement.circuit().is_some();
    if is_secret && !input::is_stdin(path) {
        input::warn_if_others_can_read(console, path)?;
    }
    let witness =
        DocumentFile::read_for_statement(console, path, DocumentKind::Witness, claim.statement)?;
    let completed = claim::complete(claim, &witness)?;
    if completed.was_filled && args.save_claim.is_none() {
        let claim = claim.name.clone();
        return Err(ZkError::NeedsSaveClaim { claim });
    }
    Ok(completed)
}

fn prove_snark(
    args: &ProveClaim,
    statement: KnownStatement,
    task: SnarkTask,
    console: &Console,
) -> Result<Vec<u8>, ZkError> {
    let (Some(path), Some(circuit)) = (&args.key, statement.circuit()) else {
        return Err(ZkError::NeedsProvingKey { statement });
    };
    let file = ProvingKeyFile::read(path, statement, circuit)?;
    let mut blinding = Blinding::generate().map_err(ZkError::Randomness)?;
    let proof = worker::run(console, statement.name(), move |reporter| {
        // The prover checks for an interruption at its next step.
        let _ = reporter.report(Stage::ReadingKey);
        let key = file.parse(&task, &mut blinding)?;
        let watch = progress_callback(reporter, Stage::Snark);
        Ok::<_, ZkError>(task.prove(&key, blinding, &watch)?)
    })?;
    Ok(proof?.to_vec())
}

fn prove_stark(
    statement: KnownStatement,
    task: StarkTask,
    console: &Console,
) -> Result<Vec<u8>, ZkError> {
    let proof = worker::run(console, statement.name(), move |reporter| {
        let watch = progress_callback(reporter, Stage::Stark);
        task.prove(&watch)
    })?;
    proof.map_err(ZkError::Prove)
}

/// Reports the first stage, and each step of the prover after that.
fn progress_callback<T>(
    reporter: &Reporter<T>,
    stage: impl Fn(Option<Step>) -> Stage,
) -> impl Fn(Step) -> ControlFlow<()> {
    let _ = reporter.report(stage(None));
    move |step| reporter.report(stage(Some(step)))
}

/// Result of proving.
struct ProofResult {
    statement: KnownStatement,
    proof: Vec<u8>,
    claim: String,
}

impl ProofResult {
    /// Writes the claim first, so that a proof file never appears without its claim.
    fn write(&self, args: &ProveClaim) -> Result<(), ZkError> {
        let proof = proof_file::encode(self.statement, &self.proof);
        let saved = args.save_claim.as_deref();
        let claim = saved.map(|path| (path, self.claim.as_bytes()));
        let proof = proof_path(args).map(|path| (path, &*proof));
        let files: Vec<_> = claim.into_iter().chain(proof).collect();
        write_all_files(&files, args.force)
    }

    fn print_result(
        &self,
        args: &ProveClaim,
        took: Duration,
        console: &Console,
    ) -> Result<(), ZkError> {
        let claim = args.save_claim.as_ref().unwrap_or(&args.claim).display();
        let Some(file) = proof_path(args) else {
            return Ok(console.print_raw(&proof_file::encode(self.statement, &self.proof))?);
        };
        let (file, bytes) = (file.display(), self.proof.len());
        let rest = match self.statement.circuit() {
            Some(_) => " \\\n    --verifying-key FILE --genesis FILE",
            None => "",
        };
        console.info(format_args!(
            "wrote {file}, a proof of {bytes} bytes, in {:.1}s; to verify it:\n  \
             pyralog zk verify {file} --claim {claim}{rest}",
            took.as_secs_f64(),
        ));
        let view = ProvedView {
            statement: self.statement,
            file: file.to_string(),
            proof_bytes: bytes,
            claim_file: args
                .save_claim
                .as_ref()
                .map(|path| path.display().to_string()),
            claim: serde_json::from_str(&self.claim).expect("a written document is valid JSON"),
        };
        Ok(console.print("", &view)?)
    }
}
