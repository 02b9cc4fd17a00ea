//! Errors of the write-ahead log, and who must act on them.

use crate::disk::DiskError;
use pyralog_primitives::{ByteCount, Height};

/// Reason why a log was not opened. The file is unchanged. The operator must act.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The file has another format.
    #[error("the file is not a Pyralog write-ahead log; move it away, and keep the signing guard")]
    NotALog,
    /// A later version of this program wrote the file.
    #[error(
        "the write-ahead log has format {found}, this program reads {ours}: update the program"
    )]
    NewerVersion {
        /// The format of the file.
        found: u16,
        /// The format that this program reads.
        ours: u16,
    },
    /// An earlier version of this program wrote the file.
    #[error(
        "the write-ahead log has format {found}, this program reads {ours}. Run the version that \
         wrote it until the chain has passed the height that was being decided, then move the file \
         away; keep the signing guard"
    )]
    Older {
        /// The format of the file.
        found: u16,
        /// The format that this program reads.
        ours: u16,
    },
    /// The header is corrupt, so even the height is unknown.
    #[error(
        "the header of the write-ahead log is damaged, which a power loss cannot cause. Check the \
         disk, move the file away, and keep the signing guard: a validator then abstains until \
         the chain has passed the height that was being decided"
    )]
    DamagedHeader,
    /// Durable bytes have changed.
    #[error(
        "the write-ahead log of height {height} is damaged at byte {at}, which a power loss cannot \
         cause: {what}. Check the disk, move the file away, and keep the signing guard: a \
         validator then abstains until the chain has passed height {height}"
    )]
    Damaged {
        /// The height of the records.
        height: Height,
        /// Offset of the damage.
        at: ByteCount,
        /// The reason why it is no torn write.
        what: Damage,
    },
    /// The file could not be read or truncated.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Reason why corrupt data is not a torn write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// A later frame follows.
    #[error("a later frame follows at byte {at}")]
    LaterFrame {
        /// Offset of the later frame.
        at: ByteCount,
    },
    /// More bytes follow than the frame announced.
    #[error("the frame should end at byte {end}, but more bytes follow")]
    TrailingBytes {
        /// Announced end of the frame.
        end: ByteCount,
    },
    /// The checksums are valid, but the content is not.
    #[error("the checksum is valid, but the content is malformed")]
    Malformed,
    /// The log exceeds the maximum number of records.
    #[error("the log has more records than allowed")]
    TooManyRecords,
}

/// Reason why a record was not written.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WalError {
    /// No height has been started: a fault of the caller.
    #[error("the log has no height; start one before appending records")]
    NoHeight,
    /// The record is too long: a fault of the caller. The log remains usable.
    #[error("the record has {bytes} bytes, the limit is {bytes_max}")]
    RecordTooLong {
        /// The size of the record.
        bytes: ByteCount,
        /// The size limit.
        bytes_max: ByteCount,
    },
    /// The height has lasted too long. The log still accepts shorter records, and works
    /// again at the next height; the node should not vote without it.
    #[error(
        "the write-ahead log of height {height} is full; this validator cannot vote safely until the other \
         validators have decided the height"
    )]
    Full {
        /// The height.
        height: Height,
    },
    /// An earlier write failed. The operator must act on that error.
    #[error("the write-ahead log has stopped because an earlier write failed; restart the node")]
    Poisoned,
    /// A write failed, and the log stops. The operator must act.
    #[error(transparent)]
    Disk(#[from] DiskError),
}
