//! Validation of the storage engine's logs before the engine reads them.
//!
//! The write-ahead log and the manifest have the same format: blocks of 32 KiB that
//! contain fragments of records.
//!
//! ```text
//! fragment = checksum u32 ‖ length u16 ‖ kind u8 ‖ bytes
//! kind     = 1 whole record, 2 first, 3 middle, 4 last fragment
//! ```
//!
//! The engine checks the same, but with three flaws: it does not report the position; it
//! treats a length that exceeds the file as an unfinished write; and if corruption turns
//! a kind into that of a recycled log (5 to 8), which is one bit away, it reads the same
//! bytes forever (`RocksDB` 11.8.1, `ReadPhysicalRecord`).

use std::fs::File;
use std::io::Read;
use std::path::Path;

const BLOCK_BYTES: usize = 32 * 1024;
const HEADER_BYTES: usize = 7;

/// Result of checking a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogCheck {
    /// End of the last complete record before any corruption.
    pub(crate) valid_end: u64,
    /// Corrupt or torn part after it, if any.
    pub(crate) corruption: Option<LogCorruption>,
}

/// Corrupt or torn part after the last valid record of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogCorruption {
    /// Byte offset at which it starts.
    pub(crate) at: u64,
    /// Cause.
    pub(crate) cause: &'static str,
    /// Number of complete records after it.
    pub(crate) records_after: u32,
}

/// Checks a whole log.
pub(crate) fn check_log(path: &Path) -> std::io::Result<LogCheck> {
    check(File::open(path)?)
}

fn check(mut log: impl Read) -> std::io::Result<LogCheck> {
    let mut walk = LogScan::default();
    let mut block = Vec::with_capacity(BLOCK_BYTES);
    loop {
        block.clear();
        let mut part = log.by_ref().take(BLOCK_BYTES as u64);
        part.read_to_end(&mut block)?;
        walk.scan_block(&block);
        if block.len() < BLOCK_BYTES {
            return Ok(walk.finish());
        }
    }
}

/// State of a scan through a log.
#[derive(Default)]
struct LogScan {
    /// Offset of the current block.
    block_offset: u64,
    /// End of the last valid complete record.
    valid_end: u64,
    /// Set if the current record is incomplete.
    in_record: bool,
    corruption: Option<LogCorruption>,
}

impl LogScan {
    fn scan_block(&mut self, block: &[u8]) {
        let mut rest = block;
        // Fewer bytes than a header at the end of a block are padding.
        while rest.len() >= HEADER_BYTES {
            let at = self.block_offset + (block.len() - rest.len()) as u64;
            match parse_fragment(rest) {
                Ok((kind, length)) => {
                    rest = &rest[length..];
                    self.scan_fragment(kind, at, at + length as u64);
                }
                Err(cause) => {
                    self.mark_corrupt(at, cause);
                    rest = skip_invalid_fragment(rest);
                }
            }
        }
        if block.len() < BLOCK_BYTES && !rest.is_empty() {
            let at = self.block_offset + (block.len() - rest.len()) as u64;
            self.mark_corrupt(at, "a fragment begins and ends inside its header");
        }
        self.block_offset += block.len() as u64;
    }

    fn scan_fragment(&mut self, kind: FragmentKind, start: u64, end: u64) {
        let fits = self.in_record == matches!(kind, FragmentKind::Middle | FragmentKind::Last);
        if !fits {
            self.mark_corrupt(start, "a fragment does not continue the one before");
        }
        self.in_record = fits && matches!(kind, FragmentKind::First | FragmentKind::Middle)
            || kind == FragmentKind::First;
        let ends_record = kind == FragmentKind::Full || (fits && kind == FragmentKind::Last);
        if !ends_record {
            return;
        }
        match &mut self.corruption {
            None => self.valid_end = end,
            Some(disorder) => disorder.records_after += 1,
        }
    }

    fn mark_corrupt(&mut self, at: u64, cause: &'static str) {
        self.in_record = false;
        if self.corruption.is_none() {
            self.corruption = Some(LogCorruption {
                at,
                cause,
                records_after: 0,
            });
        }
    }

    fn finish(mut self) -> LogCheck {
        if self.in_record {
            let end = self.block_offset;
            self.mark_corrupt(end, "the last record has no end");
        }
        LogCheck {
            valid_end: self.valid_end,
            corruption: self.corruption,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FragmentKind {
    Full,
    First,
    Middle,
    Last,
}

/// Returns the bytes after an invalid fragment: at its claimed length, if a valid
/// fragment follows there; otherwise at the first offset from which only valid fragments
/// follow.
fn skip_invalid_fragment(rest: &[u8]) -> &[u8] {
    let length = usize::from(u16::from_le_bytes([rest[4], rest[5]]));
    let next = rest.get(HEADER_BYTES + length..).unwrap_or_default();
    if parse_fragment(next).is_ok() {
        return next;
    }
    // Garbage may look like a single fragment, but not like a sequence of them.
    (1..rest.len())
        .map(|start| &rest[start..])
        .find(|rest| are_fragments(rest))
        .unwrap_or_default()
}

/// Reports whether the bytes consist of valid fragments only.
fn are_fragments(mut rest: &[u8]) -> bool {
    let mut count = 0;
    while rest.len() >= HEADER_BYTES {
        let Ok((_, length)) = parse_fragment(rest) else {
            return false;
        };
        rest = &rest[length..];
        count += 1;
    }
    count > 0 && rest.iter().all(|byte| *byte == 0)
}

/// Parses the fragment at the start of the bytes. Returns its kind and its length
/// including the header.
fn parse_fragment(bytes: &[u8]) -> Result<(FragmentKind, usize), &'static str> {
    let (header, rest) = bytes
        .split_first_chunk::<HEADER_BYTES>()
        .ok_or("a fragment ends inside its header")?;
    let [c0, c1, c2, c3, l0, l1, kind] = *header;
    let length = usize::from(u16::from_le_bytes([l0, l1]));
    let kind = match kind {
        1 => FragmentKind::Full,
        2 => FragmentKind::First,
        3 => FragmentKind::Middle,
        4 => FragmentKind::Last,
        _ => return Err("a fragment has an unknown kind"),
    };
    if rest.len() < length {
        return Err("a fragment is longer than the rest of the log");
    }
    // The checksum covers the kind.
    let checked = &bytes[HEADER_BYTES - 1..HEADER_BYTES + length];
    if masked_crc32c(checked) == u32::from_le_bytes([c0, c1, c2, c3]) {
        Ok((kind, HEADER_BYTES + length))
    } else {
        Err("a checksum is wrong")
    }
}

/// Returns the checksum as the engine writes it: masked, so that it can be stored in checksummed data.
fn masked_crc32c(bytes: &[u8]) -> u32 {
    const MASK_DELTA: u32 = 0xa282_ead8;
    crc32c::crc32c(bytes)
        .rotate_right(15)
        .wrapping_add(MASK_DELTA)
}

#[cfg(test)]
mod tests;
