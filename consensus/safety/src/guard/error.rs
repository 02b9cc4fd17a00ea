//! Errors of the slashing protection, and who must act on them.

use crate::disk::DiskError;
use pyralog_consensus::Position;
use pyralog_primitives::{Address, ByteCount, GenesisHash};

use crate::guard::position::PositionText;
use crate::guard::signed::SigningRoot;

/// Reason why a guard file was not opened. The file is unchanged. The operator must act,
/// and must not sign with the key meanwhile.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum OpenError {
    /// The file has another format.
    #[error(
        "the file is no signing guard of Pyralog; check which program wrote it, and move it away"
    )]
    NotAGuard,
    /// A later version of this program wrote the file.
    #[error("the signing guard has format {found}, this program reads {ours}: update the program")]
    NewerVersion {
        /// The format of the file.
        found: u16,
        /// The format that this program reads.
        ours: u16,
    },
    /// The guard belongs to another network.
    #[error(
        "this is the signing guard for the network of genesis {found}, not of {expected}; each \
         network has a file of its own"
    )]
    GenesisMismatch {
        /// The network of the file.
        found: GenesisHash,
        /// The expected network.
        expected: GenesisHash,
    },
    /// The guard belongs to another key.
    #[error(
        "this is the signing guard of {found}, not of {expected}; each key has a file of its own"
    )]
    KeyMismatch {
        /// The key of the file.
        found: Address,
        /// The expected key.
        expected: Address,
    },
    /// Durable bytes have changed.
    #[error(
        "the signing guard is damaged at byte {at}, which a power loss cannot cause: {what}. Records \
         of signatures may be lost, so the key signs nothing. Check the disk. Do not delete the \
         file or restore an old copy: both can lead to double-signing. Move it away only \
         to import an interchange that includes the last signature; otherwise retire the key"
    )]
    Damaged {
        /// Offset of the damage.
        at: ByteCount,
        /// The kind of damage.
        what: Damage,
    },
    /// The file could not be read or repaired.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Kind of damage to a guard file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Damage {
    /// The file of the last attestation has a wrong checksum.
    #[error("the record of the last attestation is corrupt")]
    Attestation,
    /// The file was truncated to zero bytes.
    #[error("the file is empty")]
    EmptyFile,
    /// Both copies of the header are corrupt.
    #[error("both copies of the header are corrupt")]
    CorruptHeader,
    /// Both copies of a record are corrupt that was durable: later records follow it.
    #[error("both copies of a record are corrupt, and later records follow it")]
    CorruptRecord,
    /// Both copies have valid checksums but different content.
    #[error("the two copies of a record are valid but differ")]
    CopyMismatch,
    /// A record is out of order: records are written in the order of their positions.
    #[error("a record follows one of a later height, round or step")]
    OutOfOrder,
}

/// Reason why nothing was signed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GuardError {
    /// Signing is disabled because the node has not caught up with the chain. This is no
    /// fault: the driver enables signing once it has.
    #[error("signing is disabled until the node has caught up with the chain")]
    SigningDisabled,
    /// The key has signed another message at this position. The caller is at fault, or
    /// its log does not belong to this key.
    #[error(
        "refused to sign {asked} at {}: the key has already signed another message there ({}). A \
         single refusal costs only this vote. If it happens again, the key is in use on two \
         machines, or the write-ahead log is older than the guard",
        PositionText(position), signed_as(signed.as_ref())
    )]
    Conflict {
        /// The position.
        position: Position,
        /// The hash of the signed message; `None` if it is unknown.
        signed: Option<SigningRoot>,
        /// The hash of the message to sign.
        asked: SigningRoot,
    },
    /// The key has signed a message at a later position.
    #[error(
        "refused to sign at {}: the key has already signed at {}, which is later; if this happens \
         again, wait until the chain has passed that height",
        PositionText(position),
        PositionText(watermark)
    )]
    Regression {
        /// The position of the message to sign.
        position: Position,
        /// The highest signed position.
        watermark: Position,
    },
    /// An earlier write failed. The operator must act on that error.
    #[error("signing has stopped because an earlier write to the guard failed; restart the node")]
    Poisoned,
    /// A write failed, and signing stops. The operator must act.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

fn signed_as(root: Option<&SigningRoot>) -> String {
    root.map_or_else(
        || "unknown signing root".to_owned(),
        |root| format!("signing root {root}"),
    )
}

/// Reason why an interchange was not imported. The file is unchanged. After a disk error
/// its content is unknown, and the guard stops signing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The interchange belongs to another network.
    #[error("the interchange belongs to the network of genesis {found}, the guard to {expected}")]
    GenesisMismatch {
        /// The network of the interchange.
        found: GenesisHash,
        /// The network of the guard.
        expected: GenesisHash,
    },
    /// The interchange belongs to another key.
    #[error("the interchange belongs to the key of {found}, the guard to {expected}")]
    KeyMismatch {
        /// The key of the interchange.
        found: Address,
        /// The key of the guard.
        expected: Address,
    },
    /// An earlier write failed.
    #[error(
        "the guard accepts no more writes because an earlier one failed; start the program again"
    )]
    Poisoned,
    /// A write failed, and signing stops. The operator must act.
    #[error(transparent)]
    Disk(#[from] DiskError),
}

/// Reason why a text is no valid interchange. Its author is at fault.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InterchangeError {
    /// The text exceeds the size limit.
    #[error("the interchange has {bytes} bytes, the limit is {bytes_max}")]
    TooLong {
        /// The size of the text.
        bytes: ByteCount,
        /// The size limit.
        bytes_max: ByteCount,
    },
    /// The text is JSON of another format.
    #[error(
        "the text is no interchange of Pyralog, which has \"format\": \"pyralog-guard-interchange\""
    )]
    UnknownFormat,
    /// A later version of this program wrote the text.
    #[error("the interchange has version {found}, this program reads {ours}: update the program")]
    NewerVersion {
        /// The version of the text.
        found: u32,
        /// The version that this program reads.
        ours: u32,
    },
    /// The text is no JSON, or its fields are invalid.
    #[error("the interchange is malformed: {problem}; export it again")]
    Malformed {
        /// The error of the parser, with line and column.
        problem: String,
    },
    /// The interchange has more entries than allowed.
    #[error("the interchange has {found} entries, the limit is {max}")]
    TooManyEntries {
        /// The number of entries.
        found: usize,
        /// The maximum number of entries.
        max: usize,
    },
}
