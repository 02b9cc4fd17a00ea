//! File format: a header, followed by frames of records.
//!
//! ```text
//! header = "PYRWAL" ‖ version u16 ‖ height u64 ‖ salt ‖ check
//! frame  = length of the body u32 ‖ check of the head ‖ check of the body ‖ body
//! body   = one or more entries
//! entry  = length u32 ‖ record
//!        | 0xffff_ffff ‖ height u64: a new height starts, and earlier records are obsolete
//! ```
//!
//! Numbers are little-endian. A check is the first 8 bytes of a keyed BLAKE3 hash. The
//! key is derived from the header, so frames of another log are invalid. The check of a
//! head includes its offset, so the head is valid nowhere else. The salt is secret: an
//! attacker who chooses the content of a logged block cannot compute a valid check, and
//! so cannot make a torn frame look like damage.

use std::ops::Range;

use pyralog_primitives::{ByteCount, Height};

use crate::wal::error::{Damage, OpenError};

/// Maximum size of a record. Too low: a proposal with its block does not fit. Too high:
/// one record fills the log.
pub const RECORD_BYTES_MAX: usize = 16 * 1024 * 1024 + 64 * 1024;
/// Maximum number of records of one height. Too low: a validator stops voting at a height
/// with some thousand rounds. Too high: a restart takes long to replay them.
pub const RECORD_COUNT_MAX: usize = 65_536;
/// Maximum size of the records of one height. Too low: a few large proposals fill the
/// log. Too high: a restart, which reads the log into memory, leaves too little memory
/// for the rest of the node.
pub const LOG_BYTES_MAX: usize = 64 * 1024 * 1024;
/// Maximum size of obsolete records of earlier heights when a new height starts in the
/// same file. Too low: the file is replaced more often, which costs three syncs. Too
/// high: a restart reads more useless data.
pub(crate) const OBSOLETE_BYTES_MAX: usize = 8 * 1024 * 1024;
/// Maximum size of the file.
pub(crate) const FILE_BYTES_MAX: usize = OBSOLETE_BYTES_MAX + LOG_BYTES_MAX;

/// Format version that this program reads and writes.
pub(crate) const VERSION: u16 = 3;
/// Size of a header.
pub(crate) const HEADER_BYTES: usize = 6 + 2 + 8 + SALT_BYTES + CHECKSUM_BYTES;
/// Size of a frame without its body.
pub(crate) const FRAME_HEAD_BYTES: usize = LENGTH_BYTES + 2 * CHECKSUM_BYTES;
/// Size of the length prefix of a record.
pub(crate) const LENGTH_BYTES: usize = 4;

/// Marker in place of a record length: a new height starts.
const NEW_HEIGHT_MARKER: u32 = u32::MAX;
const MAGIC: &[u8; 6] = b"PYRWAL";
const SALT_BYTES: usize = 16;
const CHECKSUM_BYTES: usize = 8;
const KEY_CONTEXT: &str = "pyralog 2026-12-19 write-ahead log v3";

/// Random bytes that make the checks of a log unpredictable.
pub type Salt = [u8; SALT_BYTES];

type Checksum = [u8; CHECKSUM_BYTES];

/// Computes and verifies the checks of one log.
#[derive(Clone, Debug)]
pub(crate) struct ChecksumKey {
    key: [u8; blake3::KEY_LEN],
}

impl ChecksumKey {
    fn from_header(header: &[u8]) -> Self {
        Self {
            key: blake3::derive_key(KEY_CONTEXT, header),
        }
    }

    fn checksum(&self, parts: &[&[u8]]) -> Checksum {
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        for part in parts {
            hasher.update(part);
        }
        let hash = hasher.finalize();
        *hash
            .as_bytes()
            .first_chunk()
            .expect("a hash is longer than a check")
    }

    fn head_checksum(&self, at: usize, length: [u8; LENGTH_BYTES]) -> Checksum {
        self.checksum(&[&as_u64(at).to_le_bytes(), &length])
    }

    fn body_checksum(&self, head: Checksum, body: &[u8]) -> Checksum {
        self.checksum(&[&head, body])
    }
}

/// Encodes the header of a log, and returns the checks of its frames.
pub(crate) fn encode_header(height: Height, salt: &Salt) -> (Vec<u8>, ChecksumKey) {
    let mut header = MAGIC.to_vec();
    header.extend(VERSION.to_le_bytes());
    header.extend(height.get().to_le_bytes());
    header.extend(salt);
    let checks = ChecksumKey::from_header(&header);
    header.extend(checks.checksum(&[]));
    (header, checks)
}

/// Frame that is being written: space for its head, then its body.
#[derive(Debug)]
pub(crate) struct FrameBuffer(Vec<u8>);

impl FrameBuffer {
    pub(crate) fn new() -> Self {
        Self(vec![0; FRAME_HEAD_BYTES])
    }

    /// Returns the length of the frame with its head.
    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Reports whether the frame has no entries.
    pub(crate) fn is_empty(&self) -> bool {
        self.len() == FRAME_HEAD_BYTES
    }

    /// Appends the entry that starts another height in the same file.
    pub(crate) fn push_new_height(&mut self, height: Height) {
        self.0.extend(NEW_HEIGHT_MARKER.to_le_bytes());
        self.0.extend(height.get().to_le_bytes());
    }

    /// Appends a record of `length` bytes, which `write` appends to its argument.
    pub(crate) fn push_record(&mut self, length: usize, write: impl FnOnce(&mut Vec<u8>)) {
        let end = self.len() + LENGTH_BYTES + length;
        self.0.reserve(LENGTH_BYTES + length);
        self.0.extend(as_u32(length).to_le_bytes());
        write(&mut self.0);
        assert_eq!(self.len(), end, "a record has its declared length");
    }

    /// Fills in the length and the checksums for offset `at`, and returns the encoded frame.
    pub(crate) fn finish(mut self, key: &ChecksumKey, at: usize) -> Vec<u8> {
        let (head, body) = self.0.split_at_mut(FRAME_HEAD_BYTES);
        let length = as_u32(body.len()).to_le_bytes();
        let checksum = key.head_checksum(at, length);
        head.copy_from_slice(
            &[&length[..], &checksum, &key.body_checksum(checksum, body)].concat(),
        );
        self.0
    }
}

/// Content of a log file.
#[derive(Debug)]
pub(crate) struct ParsedLog {
    pub(crate) height: Height,
    pub(crate) checksum_key: ChecksumKey,
    pub(crate) records: Vec<Vec<u8>>,
    /// Offset of the first frame of the height.
    pub(crate) begin: usize,
    /// End of the last complete frame. The bytes behind it were torn.
    pub(crate) end: usize,
}

/// Parses a log.
pub(crate) fn read(log: &[u8]) -> Result<ParsedLog, OpenError> {
    let (height, checks) = read_header(log)?;
    let mut found = ParsedLog {
        height,
        checksum_key: checks,
        records: Vec::new(),
        begin: HEADER_BYTES,
        end: HEADER_BYTES,
    };
    while found.end < log.len() {
        let at = found.end;
        let Some(body) = complete_frame(&found.checksum_key, log, at) else {
            return match find_damage(&found.checksum_key, log, at) {
                Some(what) => Err(found.damage_error(at, what)),
                None => Ok(found),
            };
        };
        let end = body.end;
        let read = found.read_entries(at, &log[body]);
        read.map_err(|what| found.damage_error(at, what))?;
        found.end = end;
    }
    Ok(found)
}

impl ParsedLog {
    fn damage_error(&self, at: usize, what: Damage) -> OpenError {
        OpenError::Damaged {
            height: self.height,
            at: byte_count(at),
            what,
        }
    }

    /// Reads the entries of the frame at this offset.
    fn read_entries(&mut self, at: usize, mut body: &[u8]) -> Result<(), Damage> {
        while !body.is_empty() {
            let (length, rest) = body.split_first_chunk().ok_or(Damage::Malformed)?;
            let length = u32::from_le_bytes(*length);
            body = if length == NEW_HEIGHT_MARKER {
                let (height, rest) = rest.split_first_chunk().ok_or(Damage::Malformed)?;
                self.height = Height::new(u64::from_le_bytes(*height));
                self.begin = at;
                self.records.clear();
                rest
            } else {
                let length = usize::try_from(length).ok();
                let split = length.and_then(|length| rest.split_at_checked(length));
                let (record, rest) = split.ok_or(Damage::Malformed)?;
                self.push(record)?;
                rest
            };
        }
        Ok(())
    }

    fn push(&mut self, record: &[u8]) -> Result<(), Damage> {
        if record.len() > RECORD_BYTES_MAX {
            return Err(Damage::Malformed);
        }
        if self.records.len() == RECORD_COUNT_MAX {
            return Err(Damage::TooManyRecords);
        }
        self.records.push(record.to_vec());
        Ok(())
    }
}

fn read_header(log: &[u8]) -> Result<(Height, ChecksumKey), OpenError> {
    let Some(rest) = log.strip_prefix(MAGIC) else {
        return Err(OpenError::NotALog);
    };
    let Some((version, rest)) = rest.split_first_chunk() else {
        return Err(OpenError::DamagedHeader);
    };
    let found = u16::from_le_bytes(*version);
    let ours = VERSION;
    // Only the version number is known to be common to all formats.
    match found {
        // Version 0 never existed.
        0 => return Err(OpenError::DamagedHeader),
        VERSION => {}
        found if found > ours => return Err(OpenError::NewerVersion { found, ours }),
        found => return Err(OpenError::Older { found, ours }),
    }
    let Some((height, rest)) = rest.split_first_chunk() else {
        return Err(OpenError::DamagedHeader);
    };
    let Some(salt) = rest.first_chunk() else {
        return Err(OpenError::DamagedHeader);
    };
    let height = Height::new(u64::from_le_bytes(*height));
    let (expected, checks) = encode_header(height, salt);
    if log.starts_with(&expected) {
        Ok((height, checks))
    } else {
        Err(OpenError::DamagedHeader)
    }
}

/// Returns the end of the frame that the head at this offset announces, if there is a
/// valid head.
fn frame_end_at(checks: &ChecksumKey, log: &[u8], at: usize) -> Option<usize> {
    let head = log.get(at..)?;
    let (length, rest) = head.split_first_chunk::<LENGTH_BYTES>()?;
    let check = rest.first_chunk::<CHECKSUM_BYTES>()?;
    let body = usize::try_from(u32::from_le_bytes(*length)).ok()?;
    let fits = (LENGTH_BYTES..=LOG_BYTES_MAX).contains(&body);
    // The cheap test comes first, because this runs for each byte behind the corrupt
    // data.
    (fits && checks.head_checksum(at, *length) == *check).then(|| at + FRAME_HEAD_BYTES + body)
}

/// Returns the range of a frame's body, if the frame is complete.
fn complete_frame(checks: &ChecksumKey, log: &[u8], at: usize) -> Option<Range<usize>> {
    let end = frame_end_at(checks, log, at)?;
    let body = log.get(at + FRAME_HEAD_BYTES..end)?;
    let (head, rest) = log[at + LENGTH_BYTES..].split_first_chunk()?;
    let check = rest.first_chunk::<CHECKSUM_BYTES>()?;
    (checks.body_checksum(*head, body) == *check).then_some(at + FRAME_HEAD_BYTES..end)
}

/// Returns the reason why the corrupt data at this offset is damage; `None` if it can be
/// a frame that was being written when the power failed.
fn find_damage(checks: &ChecksumKey, log: &[u8], at: usize) -> Option<Damage> {
    if let Some(end) = frame_end_at(checks, log, at)
        && log.len() > end
    {
        let end = byte_count(end);
        return Some(Damage::TrailingBytes { end });
    }
    let behind = at + 1..log.len();
    let next = behind
        .into_iter()
        .find(|at| frame_end_at(checks, log, *at).is_some())?;
    let at = byte_count(next);
    Some(Damage::LaterFrame { at })
}

fn as_u32(length: usize) -> u32 {
    u32::try_from(length).expect("a log is shorter than 4 GiB")
}

fn as_u64(length: usize) -> u64 {
    u64::try_from(length).expect("a length in memory fits 64 bits")
}

/// Converts a length for display.
pub(crate) fn byte_count(length: usize) -> ByteCount {
    ByteCount::new(as_u64(length))
}
