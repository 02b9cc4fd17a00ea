//! `pyralog prove witness`: adds the headers of a proof file to a log, and gets cosignatures of its
//! checkpoint by outside witnesses. `verify --tlog-proof` verifies the result.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};

use hyper::Uri;
use pyralog_genesis::format_time;
use pyralog_light::timestamp::TimestampedHeaders;
use pyralog_light::witness::{
    LOG_FILE_BYTES_MAX, Log, LogSigningKey, Malformed, Policy, RESPONSE_BYTES_MAX, SignatureLine,
    SignedCheckpoint, Submission, TLOG_PROOF_BYTES_MAX, TlogProof, TlogProofError,
};
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_records::ROW_PROOF_BYTES_MAX;
use serde::Serialize;
use zeroize::Zeroizing;

use super::proofs::write_file;
use super::timestamps::{default_target, read_headers};
use crate::args::{VerifyProof, WitnessProof};
use crate::describe::sanitize;
use crate::error::CliError;
use crate::proof_file_error::ProofFileError;
use pyralog_sdk::http;
use pyralog_terminal::files::{Access, StagedFile};
use pyralog_terminal::{Console, ConsoleError, input};

/// Media type of a request. Witnesses ignore it.
const REQUEST_TYPE: &str = "text/plain; charset=utf-8";

/// Maximum size of the file with the signing key. Too low: a key with a long name is rejected. Too
/// high: a wrong file is read into memory.
const KEY_FILE_BYTES_MAX: usize = 1024;

#[derive(Serialize)]
struct SavedView {
    file: String,
    /// Verifier key of the log.
    log_key: String,
    /// Names of the witnesses, as they say.
    witnesses: Vec<String>,
}

/// Verified proof that witnesses saw the blocks.
#[derive(Serialize)]
pub(super) struct WitnessedView {
    time: TimestampMs,
    witnesses: Vec<String>,
    /// Index of the blocks in the log.
    index: LeafIndex,
    log_size: LeafCount,
}

/// Log in a directory with its signing key. The lock prevents that two processes append and sign
/// different histories.
struct LogDirectory {
    path: PathBuf,
    key: LogSigningKey,
    log: Log,
    _lock: File,
}

pub(super) fn request(args: &WitnessProof, console: &Console) -> Result<(), CliError> {
    let bytes = input::read(console, &args.file, ROW_PROOF_BYTES_MAX)?;
    let headers = read_headers(&input::display_name(&args.file), &bytes)?;
    let mut directory = LogDirectory::open(&args.log, console)?;
    let index = directory.log.append(&headers)?;
    directory.save()?;

    let LogDirectory { key, log, .. } = &directory;
    let mut checkpoint = log.checkpoint(key);
    let mut cosignatures = Vec::new();
    for url in &args.witnesses {
        cosignatures.extend(submit(url, log, &checkpoint, key)?);
    }
    let witnesses: Vec<String> = cosignatures
        .iter()
        .map(|line| sanitize(line.name()))
        .collect();
    checkpoint.add_cosignatures(cosignatures);
    let proof = log.prove(index, checkpoint).to_string();
    let log_key = key.verifier_key();
    if let Some(quorum) = NonZeroUsize::new(args.witness_keys.len()) {
        let trusted = Policy {
            log: log_key.clone(),
            witnesses: args.witness_keys.clone(),
            quorum,
        };
        check(proof.as_bytes(), &headers, &trusted, "the witnesses")?;
    }

    let target = args.tlog_proof.clone();
    let target = target.unwrap_or_else(|| default_target(&args.file, ".tlog-proof"));
    if input::is_stdin(&target) {
        return Ok(console.print_raw(proof.as_bytes())?);
    }
    write_file(proof.as_bytes(), &target, args.force)?;
    let (proof, file) = (args.file.display(), target.display().to_string());
    console.info(format_args!(
        "wrote {file}, cosigned by {}; to verify it: pyralog verify {proof} --genesis FILE \
         --tlog-proof {file} --log-key {log_key} --witness-key VKEY",
        witnesses.join(", ")
    ));
    let view = SavedView {
        file,
        log_key: log_key.to_string(),
        witnesses,
    };
    Ok(console.print("", &view)?)
}

/// Submits a checkpoint to a witness, and returns its cosignatures.
fn submit(
    url: &Uri,
    log: &Log,
    checkpoint: &SignedCheckpoint,
    key: &LogSigningKey,
) -> Result<Vec<SignatureLine>, CliError> {
    let failure = |problem| CliError::WitnessUnreachable {
        url: url.clone(),
        problem,
    };
    let target = format!("{}/add-checkpoint", url.to_string().trim_end_matches('/'));
    let target: Uri = target
        .parse()
        .map_err(|_| failure("invalid URL".to_owned()))?;
    let mut submission = Submission::new(log, checkpoint);
    loop {
        let request = submission.request().into_bytes();
        let response = http::post(&target, REQUEST_TYPE, request, RESPONSE_BYTES_MAX);
        let (status, body) = response.map_err(failure)?;
        let result = submission.on_response(status.as_u16(), &body);
        let cosignatures = result.map_err(|problem| CliError::NotCosigned {
            url: url.clone(),
            problem: Box::new(problem),
            log_key: key.verifier_key().to_string(),
        })?;
        if let Some(cosignatures) = cosignatures {
            return Ok(cosignatures);
        }
    }
}

/// Verifies that witnesses saw the headers in a proof file, if the arguments name a file that says
/// so.
pub(super) fn verify(
    headers: &TimestampedHeaders,
    args: &VerifyProof,
    console: &Console,
) -> Result<Option<WitnessedView>, CliError> {
    let (Some(file), Some(log)) = (&args.tlog_proof, &args.log_key) else {
        return Ok(None);
    };
    let all = NonZeroUsize::new(args.witness_keys.len()).unwrap_or(NonZeroUsize::MIN);
    let trusted = Policy {
        log: log.clone(),
        quorum: args.quorum.unwrap_or(all),
        witnesses: args.witness_keys.clone(),
    };
    let proof = input::read(console, file, TLOG_PROOF_BYTES_MAX)?;
    match check(&proof, headers, &trusted, &input::display_name(file)) {
        Ok(witnessed) => Ok(Some(witnessed)),
        Err(refusal) => {
            console.print_rejected(refusal.step(), &refusal)?;
            Err(refusal.into())
        }
    }
}

fn check(
    proof: &[u8],
    headers: &TimestampedHeaders,
    trusted: &Policy,
    origin: &str,
) -> Result<WitnessedView, ProofFileError> {
    let proof = TlogProof::decode(proof).map_err(TlogProofError::from);
    let cosigned = proof.and_then(|proof| proof.verify(headers, trusted));
    let cosigned = cosigned.map_err(|problem| ProofFileError::InvalidTlogProof {
        origin: origin.to_owned(),
        problem,
    })?;
    Ok(WitnessedView {
        time: cosigned.time,
        witnesses: cosigned.witnesses,
        index: cosigned.index,
        log_size: cosigned.log_size,
    })
}

impl fmt::Display for WitnessedView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (time, witnesses) = (format_time(self.time), self.witnesses.join(", "));
        let (index, size) = (self.index, self.log_size);
        write!(
            f,
            "{time}, according to {witnesses} (index {index} in a log of size {size})"
        )
    }
}

impl LogDirectory {
    /// Opens a log. Creates it at first use.
    fn open(path: &Path, console: &Console) -> Result<Self, CliError> {
        fs::create_dir_all(path).map_err(ConsoleError::io("create", path))?;
        let lock = File::open(path).map_err(ConsoleError::io("open", path))?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(CliError::LogInUse(path.to_owned())),
            Err(TryLockError::Error(error)) => {
                return Err(ConsoleError::io("lock", path)(error).into());
            }
        }
        let (key_file, log_file) = (path.join("key"), path.join("log"));
        if !key_file.exists() {
            let mut seed = Zeroizing::new([0_u8; 32]);
            getrandom::fill(&mut *seed).map_err(CliError::Randomness)?;
            let key = LogSigningKey::from_seed(&seed);
            // The log first: if a key has no log, the log is lost, and must not begin again.
            if !log_file.exists() {
                StagedFile::new(&log_file, b"", Access::Default)?.publish_new()?;
            }
            StagedFile::new(&key_file, key.encode().as_bytes(), Access::Owner)?.publish_new()?;
            console.info(format_args!(
                "created a log in {}; its verifier key, for witnesses and verifiers: {}",
                path.display(),
                key.verifier_key()
            ));
        }
        let invalid = |file: &Path| {
            let path = file.to_owned();
            move |problem: Malformed| CliError::InvalidLog { path, problem }
        };
        let key = input::read_text(console, &key_file, KEY_FILE_BYTES_MAX)?;
        let log = input::read_text(console, &log_file, LOG_FILE_BYTES_MAX)?;
        Ok(Self {
            path: log_file.clone(),
            key: LogSigningKey::decode(&key).map_err(invalid(&key_file))?,
            log: Log::decode(&log).map_err(invalid(&log_file))?,
            _lock: lock,
        })
    }

    /// Writes the entries to the disk. Must happen before anything is signed.
    fn save(&self) -> Result<(), CliError> {
        let content = self.log.encode();
        Ok(StagedFile::new(&self.path, content.as_bytes(), Access::Default)?.replace()?)
    }
}
