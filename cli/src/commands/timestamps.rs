//! `pyralog prove timestamp`: gets a timestamp of a proof file from an outside authority. `light
//! verify --timestamp` verifies it.

use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use hyper::Uri;
use pyralog_genesis::format_time;
use pyralog_light::timestamp::{
    CERTIFICATE_FILE_BYTES_MAX, RESPONSE_BYTES_MAX, Timestamp, TimestampedHeaders,
    TrustedCertificates,
};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::codec::Canonical as _;
use pyralog_primitives::{Hash, TimestampMs};
use pyralog_records::{ROW_PROOF_BYTES_MAX, RowProof};
use pyralog_tables::{AbsenceProof, SharedRowProof};
use serde::Serialize;

use super::proofs::write_file;
use crate::args::{TimestampProof, VerifyProof};
use crate::describe::sanitize;
use crate::error::CliError;
use crate::proof_file_error::ProofFileError;
use pyralog_sdk::http;
use pyralog_terminal::{Console, input};

/// Media type of a request (RFC 3161, 3.4).
const REQUEST_TYPE: &str = "application/timestamp-query";

#[derive(Serialize)]
struct RequestView {
    file: String,
    /// Hash that the authority signs.
    sha256: Hash,
}

#[derive(Serialize)]
struct SavedView {
    file: String,
    /// Hash that the authority signed.
    sha256: Hash,
    timestamp: TimestampView,
}

/// Verified timestamp.
#[derive(Serialize)]
pub(super) struct TimestampView {
    time: TimestampMs,
    /// Accuracy that the authority states, if any.
    accuracy_ms: Option<u64>,
    authority: String,
}

pub(super) fn request(args: &TimestampProof, console: &Console) -> Result<(), CliError> {
    let bytes = input::read(console, &args.file, ROW_PROOF_BYTES_MAX)?;
    let headers = read_headers(&input::display_name(&args.file), &bytes)?;
    let sha256 = headers.sha256();
    if let Some(file) = &args.request {
        if input::is_stdin(file) {
            return Ok(console.print_raw(&headers.request())?);
        }
        write_file(&headers.request(), file, args.force)?;
        let file = file.display().to_string();
        console.info(format_args!(
            "wrote {file}; to send it: curl -H 'Content-Type: {REQUEST_TYPE}' --data-binary \
             @{file} -o FILE.tsr URL"
        ));
        return Ok(console.print("", &RequestView { file, sha256 })?);
    }
    let trusted = args.authority_certificate.as_ref();
    let trusted = trusted.map(|file| read_certificates(file, console));
    let trusted = trusted.transpose()?;
    let url = args.authority.as_ref();
    let url = url.expect("the parser requires an authority or a request file");
    let response = send(url, headers.request())?;
    let timestamp = match &trusted {
        Some(trusted) => headers.verify(&response, trusted),
        None => headers.verify_without_authority(&response),
    };
    let timestamp = timestamp.map_err(|problem| ProofFileError::InvalidTimestamp {
        origin: url.to_string(),
        problem,
    })?;
    let target = args.timestamp.clone();
    let target = target.unwrap_or_else(|| default_target(&args.file, ".tsr"));
    if input::is_stdin(&target) {
        return Ok(console.print_raw(&response)?);
    }
    write_file(&response, &target, args.force)?;
    let timestamp = TimestampView::new(&timestamp);
    let (proof, file) = (args.file.display(), target.display().to_string());
    console.info(format_args!(
        "wrote {file}, a timestamp of {} by {}; to verify it: pyralog verify {proof} \
         --genesis FILE --timestamp {file} --authority-certificate FILE",
        format_time(timestamp.time),
        timestamp.authority
    ));
    let view = SavedView {
        file,
        sha256,
        timestamp,
    };
    Ok(console.print("", &view)?)
}

/// Returns the name of the proof file with this ending after it; - for standard input.
pub(super) fn default_target(file: &Path, ending: &str) -> PathBuf {
    let mut name = OsString::from(file);
    if !input::is_stdin(file) {
        name.push(ending);
    }
    name.into()
}

/// Decodes a proof file and returns its headers, without verifying anything.
pub(super) fn read_headers(file: &str, bytes: &[u8]) -> Result<TimestampedHeaders, ProofFileError> {
    if bytes.starts_with(&SharedRowProof::MAGIC) {
        let proof: SharedRowProof = super::shared::decode(file, bytes)?;
        return Ok(TimestampedHeaders::new([&proof.chain.header]));
    }
    if bytes.starts_with(&AbsenceProof::MAGIC) {
        let proof: AbsenceProof = super::shared::decode(file, bytes)?;
        return Ok(TimestampedHeaders::new([&proof.row.header]));
    }
    if RowProof::has_magic(bytes) {
        let proof = RowProof::decode(bytes).map_err(|problem| ProofFileError::Corrupt {
            file: file.to_owned(),
            problem,
        })?;
        let anchors = proof.anchors.iter();
        return Ok(TimestampedHeaders::new(
            anchors.map(|anchor| &anchor.header),
        ));
    }
    let proof = ChainProof::decode(bytes)
        .map_err(|problem| ProofFileError::from_decode_error(file.to_owned(), bytes, problem))?;
    Ok(TimestampedHeaders::new([&proof.header]))
}

fn read_certificates(file: &Path, console: &Console) -> Result<TrustedCertificates, CliError> {
    let bytes = input::read(console, file, CERTIFICATE_FILE_BYTES_MAX)?;
    TrustedCertificates::decode(&bytes).map_err(|problem| CliError::Certificates {
        file: input::display_name(file),
        problem,
    })
}

/// Sends a request to an authority and returns its response.
fn send(url: &Uri, request: Vec<u8>) -> Result<Vec<u8>, CliError> {
    let response = http::post(url, REQUEST_TYPE, request, RESPONSE_BYTES_MAX);
    let response = response.and_then(|(status, body)| {
        let failure = || format!("HTTP status {status}");
        status.is_success().then_some(body).ok_or_else(failure)
    });
    response.map_err(|problem| CliError::Authority {
        url: url.clone(),
        problem,
    })
}

/// Verifies the timestamp of the headers in a proof file, if the arguments name one.
pub(super) fn verify(
    headers: &TimestampedHeaders,
    args: &VerifyProof,
    console: &Console,
) -> Result<Option<TimestampView>, CliError> {
    let (Some(file), Some(certificates)) = (&args.timestamp, &args.authority_certificate) else {
        return Ok(None);
    };
    let trusted = read_certificates(certificates, console)?;
    let response = input::read(console, file, RESPONSE_BYTES_MAX)?;
    match headers.verify(&response, &trusted) {
        Ok(timestamp) => Ok(Some(TimestampView::new(&timestamp))),
        Err(problem) => {
            let refusal = ProofFileError::InvalidTimestamp {
                origin: input::display_name(file),
                problem,
            };
            console.print_rejected(refusal.step(), &refusal)?;
            Err(refusal.into())
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

impl TimestampView {
    fn new(timestamp: &Timestamp) -> Self {
        Self {
            time: timestamp.time,
            accuracy_ms: timestamp.accuracy.map(milliseconds),
            authority: sanitize(&timestamp.authority),
        }
    }
}

impl fmt::Display for TimestampView {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format_time(self.time))?;
        if let Some(accuracy) = self.accuracy_ms.filter(|accuracy| *accuracy > 0) {
            write!(f, " (± {accuracy} ms)")?;
        }
        write!(f, ", according to {}", self.authority)
    }
}
