//! Consensus logs: records of the heights whose blocks are not durable yet.
//!
//! While a height is being decided, the block of the previous one may be final but not
//! durable. If all validators lost power at that moment without its records, they could
//! decide that height again, and differently. So there are two logs: one for odd heights,
//! one for even ones.
//!
//! Invariants:
//! - the records of a height are kept until the height after the next one starts, which
//!   happens only once the block of this height is durable;
//! - while the previous block is not durable, the log of a height contains its
//!   certificate: a validator that has signed at a later height could not sign again at
//!   the previous one to decide it;
//! - a log has no gaps: if an entry does not fit, no later entry is written;
//! - a log of a later height is never overwritten by an earlier one. If the chain was lost
//!   and the logs were not, the node uses them once it reaches their height.
//!
//! On a chain with forks, one log starts with a snapshot of the engine, and receives its later records. When
//! it has grown, the other one gets the next snapshot. So a crash leaves at least one complete log.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_consensus::Record;
use pyralog_primitives::Height;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{Canonical, DecodeError};
use pyralog_safety::disk::Disk;
use pyralog_safety::wal::{LOG_BYTES_MAX, OpenError, RECORD_BYTES_MAX, Salt, Wal, WalError};

/// Length of a log above which the validator proposes empty blocks. Too low: transactions
/// wait for the next height. Too high: the blocks of a few failed rounds leave no capacity
/// for another proposal.
const EMPTY_BLOCK_THRESHOLD_BYTES: usize = LOG_BYTES_MAX / 2;

/// Number of bytes that are appended to a snapshot, besides its own length, before the next one is written.
/// Too low: blocks are written many times. Too high: a restart reads more.
const SNAPSHOT_INTERVAL_BYTES: usize = 4 * 1024 * 1024;

/// An entry to write.
#[derive(Clone, Copy, Debug, BorshSerialize)]
pub(crate) enum Entry<'a> {
    /// A record of the engine.
    Record(&'a Record),
    /// A block that this node built, or that a quorum has prevoted for. The validator
    /// precommits a block only once it is in the log.
    Block(&'a Block),
    /// The certificate of the previous block, while that block is not durable.
    Certificate(&'a Certificate),
    /// The start of a snapshot of the engine for forks, with the number of earlier snapshots.
    Snapshot(u64),
    /// A record of the engine for forks.
    Forks(&'a pyralog_forks::Record),
}

/// An [`Entry`] that was read from a log.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) enum StoredEntry {
    Record(Box<Record>),
    Block(Box<Block>),
    Certificate(Box<Certificate>),
    Snapshot(u64),
    Forks(Box<pyralog_forks::Record>),
}

impl Canonical for StoredEntry {
    const ENCODED_BYTES_MAX: usize = RECORD_BYTES_MAX;
}

const _: () = assert!(Block::ENCODED_BYTES_MAX < RECORD_BYTES_MAX);
const _: () = assert!(Record::ENCODED_BYTES_MAX < RECORD_BYTES_MAX);

/// The two logs.
#[derive(Debug)]
pub struct ConsensusLogs<D> {
    by_parity: [Log<D>; 2],
    /// Index of the log of the current height; `None` if nothing is written at this
    /// height.
    current: Option<usize>,
    /// Set for each log with entries that must be durable before the next message is
    /// signed or sent.
    unsynced: [bool; 2],
    /// Error of the first entry of the current height that did not fit. Later entries
    /// would be meaningless without it, so none is written.
    full_error: Option<WalError>,
}

#[derive(Debug)]
struct Log<D> {
    wal: Wal<D>,
    /// Entries that were read at the start, until their height starts.
    stored: Vec<StoredEntry>,
    /// Total length of the entries.
    bytes: usize,
    /// Number and length of the snapshot with which the log starts.
    snapshot: Option<(u64, usize)>,
}

/// Error: the logs were not opened. The operator must act.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ConsensusLogsError {
    /// A log cannot be read.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// An entry cannot be decoded, although its checksum is valid.
    #[error(
        "cannot decode entry {index} of the consensus log of height {height}: {error}. Another \
         program or version has written it"
    )]
    Entry {
        /// Height of the log.
        height: Height,
        /// Index of the entry, counted from 0.
        index: usize,
        /// The decoding error.
        error: DecodeError,
    },
}

/// Result of starting a height.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum StartHeightOutcome {
    /// The log of the height is open. Contains its entries from before a restart.
    Open(Vec<StoredEntry>),
    /// The log belongs to this later height. Nothing is written at the current one.
    LogAhead(Height),
}

impl<D: Disk> ConsensusLogs<D> {
    /// Opens the logs on these disks. The salt must be random.
    pub fn open([even, odd]: [D; 2], salt: Salt) -> Result<Self, ConsensusLogsError> {
        Ok(Self {
            by_parity: [Log::open(even, salt)?, Log::open(odd, salt)?],
            current: None,
            unsynced: [false; 2],
            full_error: None,
        })
    }

    /// Starts a height, or continues it after a restart. The start itself becomes durable
    /// with the next sync.
    pub(crate) fn start_height(&mut self, height: Height) -> Result<StartHeightOutcome, WalError> {
        let index = index_of(height);
        let log = &mut self.by_parity[index];
        self.current = None;
        self.full_error = None;
        match log.wal.height() {
            Some(later) if later > height => return Ok(StartHeightOutcome::LogAhead(later)),
            Some(same) if same == height => {}
            _ => {
                log.wal.start_height(height)?;
                log.stored.clear();
                (log.bytes, log.snapshot) = (0, None);
            }
        }
        self.current = Some(index);
        Ok(StartHeightOutcome::Open(std::mem::take(&mut log.stored)))
    }

    /// Returns the records of the engine from before a restart, by height.
    pub(crate) fn records(&self) -> impl Iterator<Item = &Record> {
        let mut logs: Vec<&Log<D>> = self.by_parity.iter().collect();
        logs.sort_by_key(|log| log.wal.height());
        let stored = logs.into_iter().flat_map(|log| &log.stored);
        stored.filter_map(|entry| match entry {
            StoredEntry::Record(record) => Some(record.as_ref()),
            _ => None,
        })
    }

    /// Returns the records of the engine for forks from before a restart: blocks by height, then links by epoch.
    pub(crate) fn fork_records(&self) -> Vec<pyralog_forks::Record> {
        let stored = self.by_parity.iter().flat_map(|log| &log.stored);
        let mut records: Vec<_> = stored
            .filter_map(|entry| match entry {
                StoredEntry::Forks(record) => Some((**record).clone()),
                _ => None,
            })
            .collect();
        records.sort_by_key(|record| match record {
            pyralog_forks::Record::Block(block) => (false, block.header.height.get()),
            pyralog_forks::Record::Link(quorum) => (true, quorum.link.target.epoch.get()),
        });
        records
    }

    /// Replaces the older log with a durable snapshot, as far as it fits. Later entries follow it.
    pub(crate) fn write_snapshot(
        &mut self,
        records: impl Iterator<Item = pyralog_forks::Record>,
    ) -> Result<(), WalError> {
        self.sync()?;
        let numbers = self
            .by_parity
            .each_ref()
            .map(|log| log.snapshot.map(|(number, _)| number));
        let (index, number) = (
            usize::from(numbers[1] < numbers[0]),
            numbers[0].max(numbers[1]).map_or(0, |last| last + 1),
        );
        let log = &mut self.by_parity[index];
        // The log belongs to no height, so that any later engine replaces it.
        log.wal.start_height(Height::new(0))?;
        log.stored.clear();
        log.bytes = 0;
        (self.current, self.full_error) = (Some(index), None);
        self.append(Entry::Snapshot(number))?;
        for record in records {
            match self.append(Entry::Forks(&record)) {
                Err(WalError::Full { .. }) => break,
                appended => appended?,
            }
        }
        let log = &mut self.by_parity[index];
        log.snapshot = Some((number, log.bytes));
        self.sync()
    }

    /// Reports whether the current log has grown enough for the next snapshot.
    pub(crate) fn is_snapshot_due(&self) -> bool {
        let log = self.current.map(|index| &self.by_parity[index]);
        let snapshot = log.and_then(|log| Some((log.bytes, log.snapshot?.1)));
        snapshot.is_none_or(|(bytes, snapshot)| bytes > 2 * snapshot + SNAPSHOT_INTERVAL_BYTES)
    }

    /// Closes the log of the current height: later entries are ignored.
    pub(crate) fn seal(&mut self) -> Result<(), WalError> {
        self.sync()?;
        self.current = None;
        Ok(())
    }

    /// Returns the certificate of the block of this height, if the next height had started
    /// before a restart.
    pub(crate) fn certificate(&self, height: Height) -> Option<&Certificate> {
        let log = &self.by_parity[index_of(height.next()?)];
        let mut certificates = log.stored.iter().filter_map(|entry| match entry {
            StoredEntry::Certificate(certificate) => Some(certificate),
            _ => None,
        });
        certificates
            .find(|certificate| certificate.height() == height)
            .map(AsRef::as_ref)
    }

    /// Appends an entry to the log of the current height. After an entry that did not fit,
    /// this fails until the next height starts.
    pub(crate) fn append(&mut self, entry: Entry<'_>) -> Result<(), WalError> {
        let Some(index) = self.current else {
            return Ok(());
        };
        if let Some(full) = &self.full_error {
            return Err(full.clone());
        }
        let length = borsh::object_length(&entry).expect("all lengths fit u32");
        let log = &mut self.by_parity[index];
        let appended = log.wal.append_with(length, |frame| {
            entry
                .serialize(frame)
                .expect("writing to memory cannot fail");
        });
        match &appended {
            Ok(()) => {
                self.unsynced[index] = true;
                log.bytes += length;
            }
            Err(error @ (WalError::Full { .. } | WalError::RecordTooLong { .. })) => {
                self.full_error = Some(error.clone());
            }
            Err(_) => {}
        }
        appended
    }

    /// Reports whether new blocks of the current height should be empty, because the log
    /// is half full.
    pub(crate) fn is_half_full(&self) -> bool {
        self.current
            .is_some_and(|index| self.by_parity[index].bytes > EMPTY_BLOCK_THRESHOLD_BYTES)
    }

    /// Skips the pending sync of the previous height's log once its block is durable. A standby
    /// whose store lacks the block finds its certificate in the current log, because the current height
    /// has started before this call.
    pub(crate) fn on_durable(&mut self, height: Height) {
        if let Some(current) = self.current
            && self.by_parity[1 - current].wal.height() == Some(height)
        {
            self.unsynced[1 - current] = false;
        }
    }

    /// Reports whether there are entries to [sync](Self::sync).
    pub(crate) fn needs_sync(&self) -> bool {
        self.unsynced.contains(&true)
    }

    /// Makes all entries durable, also those of the previous height until its block is
    /// durable, because messages of the current height depend on them.
    pub(crate) fn sync(&mut self) -> Result<(), WalError> {
        for (log, is_unsynced) in self.by_parity.iter_mut().zip(&mut self.unsynced) {
            if std::mem::take(is_unsynced) {
                log.wal.sync()?;
            }
        }
        Ok(())
    }
}

/// Returns the index of the log of a height.
fn index_of(height: Height) -> usize {
    usize::from(height.get() % 2 == 1)
}

impl<D: Disk> Log<D> {
    fn open(disk: D, salt: Salt) -> Result<Self, ConsensusLogsError> {
        let (wal, recovered) = Wal::open(disk, salt)?;
        let height = recovered.height.unwrap_or_default();
        let decode = |(index, bytes): (usize, &Vec<u8>)| {
            let entry = StoredEntry::decode(bytes);
            entry.map_err(|error| ConsensusLogsError::Entry {
                height,
                index,
                error,
            })
        };
        let stored = recovered.records.iter().enumerate().map(decode);
        let stored: Vec<StoredEntry> = stored.collect::<Result<_, _>>()?;
        let bytes = recovered.records.iter().map(Vec::len).sum();
        let snapshot = match stored.first() {
            Some(StoredEntry::Snapshot(number)) => Some((*number, bytes)),
            _ => None,
        };
        Ok(Self {
            wal,
            stored,
            bytes,
            snapshot,
        })
    }
}

#[cfg(test)]
mod tests;
