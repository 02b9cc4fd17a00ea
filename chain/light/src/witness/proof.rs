//! Proof that a cosigned log contains the headers of a proof file (c2sp.org/tlog-proof).

use std::collections::BTreeSet;
use std::fmt;
use std::num::NonZeroUsize;

use crate::timestamp::TimestampedHeaders;
use pyralog_primitives::text::excerpt;
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};

use crate::witness::checkpoint::{InvalidSignature, SignedCheckpoint};
use crate::witness::key::{LogKey, WitnessKey};
use crate::witness::malformed::{Malformed, decode_hash, decode_text, encode_base64};
use crate::witness::merkle::{leaf_hash, root_of_proof};

/// Maximum size of a `.tlog-proof` file. Too low: it has no room for the 16 signatures that the
/// standard demands, if they withstand quantum computers. Too high: verifying takes much time.
pub const TLOG_PROOF_BYTES_MAX: usize = 128 * 1024;

/// First line of the file.
const FIRST_LINE: &str = "c2sp.org/tlog-proof@v1\n";

/// Keys that a verifier trusts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Policy {
    /// Key of the log.
    pub log: LogKey,
    /// Keys of witnesses.
    pub witnesses: Vec<WitnessKey>,
    /// Number of them that must have cosigned the log.
    pub quorum: NonZeroUsize,
}

/// Content of a `.tlog-proof` file, not yet verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlogProof {
    index: LeafIndex,
    /// Siblings on the path from the entry to the root.
    path: Vec<Hash>,
    checkpoint: SignedCheckpoint,
}

/// Result of a verified proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cosigned {
    /// Time at which the headers existed, according to a quorum of the witnesses.
    pub time: TimestampMs,
    /// Names of the witnesses that cosigned the log.
    pub witnesses: Vec<String>,
    /// Index of the headers in the log.
    pub index: LeafIndex,
    /// Number of entries of the log. An auditor can ask for the headers of each.
    pub log_size: LeafCount,
}

/// Error of verifying a `.tlog-proof` file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TlogProofError {
    /// The file cannot be decoded.
    #[error("it is not a valid .tlog-proof file: {0}")]
    Malformed(#[from] Malformed),
    /// The log is not the trusted one.
    #[error("it is of the log {found}; the trusted key is of the log {expected}")]
    OtherLog {
        /// Name in the checkpoint, quoted.
        found: String,
        /// Name of the trusted key.
        expected: String,
    },
    /// The log did not sign the checkpoint with the trusted key.
    #[error("the trusted key of the log did not sign it")]
    Unsigned,
    /// A signature by a trusted key is invalid.
    #[error("invalid signature of {signer}")]
    InvalidSignature {
        /// Name of the key.
        signer: String,
    },
    /// The log does not contain the headers.
    #[error("it does not show that the log contains the block headers in this proof file")]
    NotIncluded,
    /// Too few witnesses cosigned the checkpoint.
    #[error(
        "it needs cosignatures of {quorum} trusted witnesses, but has {}",
        if found.is_empty() { "none".to_owned() } else { format!("only that of {}", found.join(", ")) }
    )]
    TooFewWitnesses {
        /// Number of trusted witnesses that must have cosigned it.
        quorum: NonZeroUsize,
        /// Names of those that did.
        found: Vec<String>,
    },
    /// The cosignatures are older than the block claims to be.
    #[error(
        "the block time is {} seconds after the cosignatures; one of the clocks is wrong",
        (block_time.get() - time.get()) / 1000
    )]
    BeforeBlock {
        /// Time of the cosignatures.
        time: TimestampMs,
        /// Time of the latest block.
        block_time: TimestampMs,
    },
}

impl From<InvalidSignature> for TlogProofError {
    fn from(error: InvalidSignature) -> Self {
        Self::InvalidSignature {
            signer: error.signer,
        }
    }
}

impl TlogProof {
    pub(crate) const fn new(
        index: LeafIndex,
        path: Vec<Hash>,
        checkpoint: SignedCheckpoint,
    ) -> Self {
        Self {
            index,
            path,
            checkpoint,
        }
    }

    /// Decodes a file, without verifying anything.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let text = decode_text(bytes)?;
        if bytes.len() > TLOG_PROOF_BYTES_MAX {
            return Err(Malformed::new("at most 128 KiB", text));
        }
        let expected = |expected| move || Malformed::new(expected, text);
        let text = text.strip_prefix(FIRST_LINE);
        let text = text.ok_or_else(expected("c2sp.org/tlog-proof@v1 in the first line"))?;
        let parts = text.split_once("\n\n");
        let (proof, checkpoint) = parts.ok_or_else(expected("an index and a checkpoint"))?;
        let mut lines = proof.split('\n');
        let index = lines.next().and_then(|line| line.strip_prefix("index "));
        let index = index.and_then(|index| index.parse().ok());
        Ok(Self {
            index: index.ok_or_else(expected("the index of an entry in the second line"))?,
            path: lines.map(decode_hash).collect::<Result<_, _>>()?,
            checkpoint: SignedCheckpoint::decode(checkpoint)?,
        })
    }

    /// Verifies that the log contains the headers, and that the log and a quorum of the witnesses
    /// signed its root.
    pub fn verify(
        &self,
        headers: &TimestampedHeaders,
        trusted: &Policy,
    ) -> Result<Cosigned, TlogProofError> {
        let checkpoint = &self.checkpoint;
        if checkpoint.origin != trusted.log.name() {
            return Err(TlogProofError::OtherLog {
                found: excerpt(&checkpoint.origin),
                expected: trusted.log.name().to_owned(),
            });
        }
        if !checkpoint.verify_log(&trusted.log)? {
            return Err(TlogProofError::Unsigned);
        }
        let leaf = leaf_hash(headers.sha256().as_bytes());
        let root = root_of_proof(leaf, self.index, checkpoint.size, &self.path);
        if root != Some(checkpoint.root) {
            return Err(TlogProofError::NotIncluded);
        }
        let (time, witnesses) = verify_witnesses(checkpoint, trusted)?;
        if headers.is_newer_than(time) {
            return Err(TlogProofError::BeforeBlock {
                time,
                block_time: headers.time(),
            });
        }
        Ok(Cosigned {
            time,
            witnesses,
            index: self.index,
            log_size: checkpoint.size,
        })
    }
}

/// Verifies the cosignatures by all trusted witnesses. Returns the time at which a quorum had seen
/// the checkpoint, and the names of all that did.
fn verify_witnesses(
    checkpoint: &SignedCheckpoint,
    trusted: &Policy,
) -> Result<(TimestampMs, Vec<String>), TlogProofError> {
    let (mut witnesses, mut times, mut keys) = (Vec::new(), Vec::new(), BTreeSet::new());
    for key in &trusted.witnesses {
        // A cosignature does not contain the name of the witness, so a key counts only once.
        if let Some(time) = checkpoint.verify_witness(key)?
            && keys.insert(key.public_key())
        {
            witnesses.push(key.name().to_owned());
            times.push(time);
        }
    }
    times.sort_unstable();
    // Fewer dishonest witnesses than a quorum cannot date the headers back.
    match times.get(trusted.quorum.get() - 1) {
        Some(time) => Ok((*time, witnesses)),
        None => Err(TlogProofError::TooFewWitnesses {
            quorum: trusted.quorum,
            found: witnesses,
        }),
    }
}

impl fmt::Display for TlogProof {
    /// Writes the content of the file.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{FIRST_LINE}index {}", self.index)?;
        for hash in &self.path {
            writeln!(f, "{}", encode_base64(hash.as_bytes()))?;
        }
        write!(f, "\n{}", self.checkpoint)
    }
}
