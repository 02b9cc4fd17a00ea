//! Trace of a run: a hash of all events, and optional text.
//!
//! Invariant: equal runs have equal hashes, with or without text.

use std::fmt;

use pyralog_primitives::Hash;

use crate::time::Moment;

/// Receiver of the lines of a trace.
pub type TraceSink<'a> = &'a mut dyn FnMut(&str);

/// Trace of a run.
pub(crate) struct Trace<'a> {
    hasher: blake3::Hasher,
    /// Number of events.
    pub(crate) count: u64,
    sink: Option<TraceSink<'a>>,
}

impl fmt::Debug for Trace<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trace")
            .field("count", &self.count)
            .finish_non_exhaustive()
    }
}

impl<'a> Trace<'a> {
    pub(crate) fn new(reader: Option<TraceSink<'a>>) -> Self {
        Self {
            hasher: blake3::Hasher::new(),
            count: 0,
            sink: reader,
        }
    }

    /// Adds an event to the hash.
    pub(crate) fn record(&mut self, at: Moment, tag: u8, who: usize, digest: u64) {
        let mut bytes = [0; 25];
        bytes[..8].copy_from_slice(&at.get().to_le_bytes());
        bytes[8..16].copy_from_slice(&digest.to_le_bytes());
        bytes[16..24].copy_from_slice(&(who as u64).to_le_bytes());
        bytes[24] = tag;
        self.hasher.update(&bytes);
        self.count += 1;
    }

    /// Passes a line of text to the reader, if any.
    pub(crate) fn log(&mut self, at: Moment, words: impl FnOnce() -> String) {
        if let Some(sink) = &mut self.sink {
            sink(&format!("{:>16}  {}", at.to_string(), words()));
        }
    }

    pub(crate) fn hash(&self) -> Hash {
        Hash::new(*self.hasher.finalize().as_bytes())
    }
}
