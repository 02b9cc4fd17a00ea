//! The write-ahead log.

use crate::disk::{Disk, DiskError};
use pyralog_primitives::{ByteCount, Height};

use crate::wal::error::{OpenError, WalError};
use crate::wal::frame::{
    ChecksumKey, FILE_BYTES_MAX, FrameBuffer, HEADER_BYTES, LENGTH_BYTES, LOG_BYTES_MAX,
    OBSOLETE_BYTES_MAX, RECORD_BYTES_MAX, RECORD_COUNT_MAX, Salt, byte_count, encode_header, read,
};

/// The write-ahead log of one height. See the [module](super).
#[derive(Debug)]
pub struct Wal<D> {
    disk: D,
    salt: Salt,
    current: Option<CurrentHeight>,
    is_poisoned: bool,
}

/// State of the current height.
#[derive(Debug)]
struct CurrentHeight {
    height: Height,
    checksum_key: ChecksumKey,
    /// Offset of the first frame of the height.
    start_height: usize,
    /// End of the durable frames.
    end: usize,
    records: usize,
    /// Entries that are not written yet.
    frame: FrameBuffer,
}

/// Content of a log when it was opened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// The height of the records; `None` if no height was ever started.
    pub height: Option<Height>,
    /// The records, in order.
    pub records: Vec<Vec<u8>>,
    /// Number of bytes removed from an incomplete frame at the end, which was never
    /// acknowledged.
    pub torn_bytes: ByteCount,
}

impl<D: Disk> Wal<D> {
    /// Opens the log on this disk, makes its records durable, and returns them. The salt
    /// must be random: it protects the files that this process creates.
    pub fn open(mut disk: D, salt: Salt) -> Result<(Self, Recovered), OpenError> {
        let Some(log) = disk.read(byte_count(FILE_BYTES_MAX))? else {
            let recovered = Recovered {
                height: None,
                records: Vec::new(),
                torn_bytes: ByteCount::default(),
            };
            return Ok((Self::new(disk, salt, None), recovered));
        };
        let found = read(&log)?;
        if found.end < log.len() {
            disk.truncate(byte_count(found.end))?;
        }
        // A killed process may have left bytes in the page cache that are not on disk,
        // and the engine is about to act on them.
        disk.sync()?;
        let current = CurrentHeight {
            height: found.height,
            checksum_key: found.checksum_key,
            start_height: found.begin,
            end: found.end,
            records: found.records.len(),
            frame: FrameBuffer::new(),
        };
        let recovered = Recovered {
            height: Some(found.height),
            records: found.records,
            torn_bytes: byte_count(log.len() - found.end),
        };
        Ok((Self::new(disk, salt, Some(current)), recovered))
    }

    const fn new(disk: D, salt: Salt, current: Option<CurrentHeight>) -> Self {
        Self {
            disk,
            salt,
            current,
            is_poisoned: false,
        }
    }

    /// Returns the height of the records.
    pub fn height(&self) -> Option<Height> {
        self.current.as_ref().map(|current| current.height)
    }

    /// Starts the log of another height and drops all earlier records, including unsynced
    /// ones. Durable after a [`Self::sync`]: until then, a crash leaves the earlier
    /// records.
    pub fn start_height(&mut self, height: Height) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        if let Some(current) = &mut self.current
            && current.end <= OBSOLETE_BYTES_MAX
        {
            current.height = height;
            current.start_height = current.end;
            current.records = 0;
            current.frame = FrameBuffer::new();
            current.frame.push_new_height(height);
            return Ok(());
        }
        let (header, checks) = encode_header(height, &self.salt);
        let replaced = self.disk.replace(&header);
        self.poison_unless(replaced)?;
        self.current = Some(CurrentHeight {
            height,
            checksum_key: checks,
            start_height: HEADER_BYTES,
            end: HEADER_BYTES,
            records: 0,
            frame: FrameBuffer::new(),
        });
        Ok(())
    }

    /// Appends a record. Durable only after a [`Self::sync`].
    pub fn append(&mut self, record: &[u8]) -> Result<(), WalError> {
        self.append_with(record.len(), |frame| frame.extend_from_slice(record))
    }

    /// Same as [`Self::append`], but `write` encodes the record directly into the write buffer.
    ///
    /// # Panics
    ///
    /// If `write` does not append exactly `length` bytes.
    pub fn append_with(
        &mut self,
        length: usize,
        write: impl FnOnce(&mut Vec<u8>),
    ) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        let current = self.current.as_mut().ok_or(WalError::NoHeight)?;
        if length > RECORD_BYTES_MAX {
            return Err(WalError::RecordTooLong {
                bytes: byte_count(length),
                bytes_max: byte_count(RECORD_BYTES_MAX),
            });
        }
        let end = current.end + current.frame.len() + LENGTH_BYTES + length;
        if end - current.start_height > LOG_BYTES_MAX || current.records == RECORD_COUNT_MAX {
            let height = current.height;
            return Err(WalError::Full { height });
        }
        current.frame.push_record(length, write);
        current.records += 1;
        Ok(())
    }

    /// Makes all appended records durable.
    pub fn sync(&mut self) -> Result<(), WalError> {
        self.check_not_poisoned()?;
        let Some(current) = &mut self.current else {
            return Ok(());
        };
        if current.frame.is_empty() {
            return Ok(());
        }
        let frame = std::mem::replace(&mut current.frame, FrameBuffer::new());
        let frame = frame.finish(&current.checksum_key, current.end);
        current.end += frame.len();
        let written = self.disk.append(&frame).and_then(|()| self.disk.sync());
        self.poison_unless(written)
    }

    fn check_not_poisoned(&self) -> Result<(), WalError> {
        if self.is_poisoned {
            Err(WalError::Poisoned)
        } else {
            Ok(())
        }
    }

    fn poison_unless(&mut self, written: Result<(), DiskError>) -> Result<(), WalError> {
        self.is_poisoned |= written.is_err();
        Ok(written?)
    }
}
