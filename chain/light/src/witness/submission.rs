//! Submission of a checkpoint to a witness (c2sp.org/tlog-witness), without the HTTP.

use pyralog_primitives::LeafCount;

use crate::witness::checkpoint::SignedCheckpoint;
use crate::witness::log::Log;
use crate::witness::malformed::{Malformed, decode_text, encode_base64};
use crate::witness::note::SignatureLine;

/// Maximum size of a response. Too low: one with many cosignatures is rejected. Too high: a witness
/// can make clients use much memory, and its cosignatures do not fit into a `.tlog-proof` file.
pub const RESPONSE_BYTES_MAX: usize = 16 * 1024;

/// Submission of a checkpoint to one witness.
///
/// The caller sends [`Self::request`] in a POST request to `<URL of the witness>/add-checkpoint`,
/// and passes the response to [`Self::on_response`].
#[derive(Debug)]
pub struct Submission<'a> {
    log: &'a Log,
    checkpoint: &'a SignedCheckpoint,
    /// Size of the last checkpoint that the witness has cosigned.
    old_size: LeafCount,
    /// Whether the witness has reported this size.
    is_size_known: bool,
}

/// Error of a submission.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SubmissionError {
    /// The witness does not know the log or its key.
    #[error(
        "it does not know this log; ask its operator to add the key of the log, or use another witness"
    )]
    UnknownLog,
    /// The witness has cosigned another history of the log.
    #[error("it has cosigned another history of this log; create another log")]
    Inconsistent,
    /// The witness has cosigned a longer log.
    #[error(
        "it has cosigned this log with {known} entries, but the log has only {size}; restore its \
         latest version, or create another log"
    )]
    MissingEntries {
        /// Number of entries that the witness knows.
        known: LeafCount,
        /// Number of entries of the log.
        size: LeafCount,
    },
    /// The witness has another size than it reported before.
    #[error("another process submits checkpoints of this log; try again")]
    Conflict,
    /// The witness responds with another status.
    #[error("HTTP status {0}")]
    Status(u16),
    /// The response cannot be decoded.
    #[error("invalid response: {0}")]
    Malformed(#[from] Malformed),
}

impl<'a> Submission<'a> {
    /// Starts to submit the current checkpoint of a log.
    ///
    /// The first request assumes that the witness knows all entries but the last. If it does not,
    /// it responds with the size that it knows, and the second request is right.
    pub fn new(log: &'a Log, checkpoint: &'a SignedCheckpoint) -> Self {
        Self {
            log,
            checkpoint,
            old_size: LeafCount::new(log.size().get().saturating_sub(1)),
            is_size_known: false,
        }
    }

    /// Returns the body of the next request.
    pub fn request(&self) -> String {
        let proof = self.log.prove_consistency(self.old_size);
        let mut lines = format!("old {}\n", self.old_size);
        for hash in proof {
            lines.push_str(&encode_base64(hash.as_bytes()));
            lines.push('\n');
        }
        format!("{lines}\n{}", self.checkpoint)
    }

    /// Handles a response. Returns the cosignatures, not yet verified; or `None` if the caller must
    /// send another request.
    pub fn on_response(
        &mut self,
        status: u16,
        body: &[u8],
    ) -> Result<Option<Vec<SignatureLine>>, SubmissionError> {
        match status {
            200 => Ok(Some(SignatureLine::decode_all(decode_text(body)?)?)),
            409 => self.on_conflict(decode_text(body)?).map(|()| None),
            // The reference implementation uses 403 for unknown logs, too.
            403 | 404 => Err(SubmissionError::UnknownLog),
            422 => Err(SubmissionError::Inconsistent),
            _ => Err(SubmissionError::Status(status)),
        }
    }

    fn on_conflict(&mut self, text: &str) -> Result<(), SubmissionError> {
        let known = text.strip_suffix('\n').and_then(|size| size.parse().ok());
        let known = known.ok_or_else(|| Malformed::new("the size of the log", text))?;
        let size = self.log.size();
        if known > size {
            return Err(SubmissionError::MissingEntries { known, size });
        }
        if self.is_size_known {
            return Err(SubmissionError::Conflict);
        }
        (self.old_size, self.is_size_known) = (known, true);
        Ok(())
    }
}
