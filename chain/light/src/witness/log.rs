//! Append-only log of block headers, and its file.
//!
//! The file has one line for each entry: the SHA-256 hash of its headers in hexadecimal digits. So
//! an operator can append, compare and search it with the usual tools.

use crate::timestamp::TimestampedHeaders;
use pyralog_primitives::{Hash, LeafCount, LeafIndex};

use crate::witness::checkpoint::SignedCheckpoint;
use crate::witness::key::LogSigningKey;
use crate::witness::malformed::Malformed;
use crate::witness::merkle::{consistency_proof, inclusion_proof, leaf_hash, root};
use crate::witness::proof::TlogProof;

/// Maximum size of the file of a log, some 500,000 entries. Too low: the log ends, and another one
/// must begin. Too high: a command needs much memory and time.
pub const LOG_FILE_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Length of a line: hexadecimal digits and a line feed.
const LINE_BYTES: usize = 2 * Hash::BYTES + 1;

/// Error for an entry that exceeds the maximum size of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the log is full: its file cannot exceed {LOG_FILE_BYTES_MAX} bytes; create another log")]
pub struct LogFull;

/// Append-only log of the headers of proof files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Log {
    /// SHA-256 hash of the headers of each entry.
    entries: Vec<Hash>,
    /// Leaves of the Merkle tree, one for each entry.
    leaves: Vec<Hash>,
}

impl Log {
    /// Appends the headers of a proof file, unless the log contains them. Returns the index of
    /// their entry.
    pub fn append(&mut self, headers: &TimestampedHeaders) -> Result<LeafIndex, LogFull> {
        let hash = headers.sha256();
        if let Some(index) = self.entries.iter().position(|entry| *entry == hash) {
            return Ok(LeafIndex::new(index as u64));
        }
        if (self.entries.len() + 1) * LINE_BYTES > LOG_FILE_BYTES_MAX {
            return Err(LogFull);
        }
        let index = LeafIndex::new(self.size().get());
        self.push(hash);
        Ok(index)
    }

    fn push(&mut self, entry: Hash) {
        self.entries.push(entry);
        self.leaves.push(leaf_hash(entry.as_bytes()));
    }

    /// Returns the number of entries.
    pub fn size(&self) -> LeafCount {
        LeafCount::new(self.entries.len() as u64)
    }

    /// Encodes the file of the log.
    pub fn encode(&self) -> String {
        let lines = self.entries.iter().map(|entry| format!("{entry}\n"));
        lines.collect::<Vec<_>>().concat()
    }

    /// Decodes the file of the log.
    pub fn decode(text: &str) -> Result<Self, Malformed> {
        let mut log = Self::default();
        for line in text.split_inclusive('\n') {
            let entry = line.strip_suffix('\n').and_then(|hash| hash.parse().ok());
            let expected = "a log with one SHA-256 hash (64 hex digits) in each line";
            log.push(entry.ok_or_else(|| Malformed::new(expected, line))?);
        }
        Ok(log)
    }

    /// Signs the size and the root of the log. The caller has stored the log before: a log must
    /// never sign two histories.
    pub fn checkpoint(&self, key: &LogSigningKey) -> SignedCheckpoint {
        SignedCheckpoint::sign(self.size(), root(&self.leaves), key)
    }

    /// Returns the proof that the log still contains all entries of an older version of it.
    pub(crate) fn prove_consistency(&self, old_size: LeafCount) -> Vec<Hash> {
        let old_size = usize::try_from(old_size.get()).expect("the log fits into memory");
        consistency_proof(&self.leaves, old_size)
    }

    /// Creates the proof file for an entry, with the current checkpoint of this log.
    pub fn prove(&self, index: LeafIndex, checkpoint: SignedCheckpoint) -> TlogProof {
        let leaf = usize::try_from(index.get()).expect("the log fits into memory");
        let path = inclusion_proof(&self.leaves, leaf);
        TlogProof::new(index, path, checkpoint)
    }
}
