//! Recovery: replays the segments, and distinguishes a torn write from corruption.
//!
//! A power loss can tear only the last frame, which was never acknowledged. Corruption of an acknowledged frame looks
//! the same, so recovery checks four markers:
//! - each segment header has the end of the previous segment;
//! - a [record](super::index::Record::FirstSegment) has the number of the oldest segment;
//! - no frame follows a torn one;
//! - the file `ACKNOWLEDGED` has the end of the last synced frame.
//!
//! `ACKNOWLEDGED` is not synced: after a power loss it may lag, but is never ahead. If the disk then also loses or
//! corrupts the end of the log, recovery treats that as a torn write.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use super::error::OpenError;
use super::index::{FramePosition, Index};
use super::segment::{AlignedBuffer, BLOCK_BYTES, Owner, Segment, frame_bytes, parse_name};

const ACKNOWLEDGED: &str = "ACKNOWLEDGED";
/// Directory of the logs in format 1.
const ROCKSDB_DIR: &str = "data";
const POSITION_BYTES: usize = 16;

/// File with the end of the last synced frame, followed by its hash.
pub(super) struct AcknowledgedFile(File);

impl AcknowledgedFile {
    pub(super) fn open(dir: &Path) -> io::Result<Self> {
        let mut options = OpenOptions::new();
        let options = options.read(true).write(true).create(true).truncate(false);
        options.open(dir.join(ACKNOWLEDGED)).map(Self)
    }

    /// Returns `None` if the file is new, or was torn by a power loss.
    fn read(&self) -> Option<FramePosition> {
        let mut bytes = [0; POSITION_BYTES + blake3::OUT_LEN];
        self.0.read_exact_at(&mut bytes, 0).ok()?;
        let (position, hash) = bytes.split_at(POSITION_BYTES);
        let end = borsh::from_slice(position).ok();
        end.filter(|_| blake3::hash(position) == *hash)
    }

    pub(super) fn write(&self, end: FramePosition) -> io::Result<()> {
        let mut bytes = borsh::to_vec(&end)?;
        bytes.extend(blake3::hash(&bytes).as_bytes());
        self.0.write_all_at(&bytes, 0)
    }
}

/// Content of a directory of logs.
pub(super) struct Recovered {
    pub(super) index: Index,
    /// Consecutive segments, each with the end of its last frame.
    pub(super) segments: Vec<(Segment, u64)>,
    /// Obsolete segments that a crash has left.
    pub(super) obsolete: BTreeSet<u64>,
}

fn list_segments(dir: &Path) -> io::Result<BTreeSet<u64>> {
    let mut numbers = BTreeSet::new();
    for entry in fs::read_dir(dir)? {
        numbers.extend(entry?.file_name().to_str().and_then(parse_name));
    }
    Ok(numbers)
}

/// Fails if a directory contains the logs of an earlier release.
pub(super) fn check_format(dir: &Path) -> Result<(), OpenError> {
    if dir.join(ROCKSDB_DIR).exists() {
        return Err(OpenError::UnsupportedFormat {
            path: dir.to_owned(),
            format: 1,
        });
    }
    Ok(())
}

/// Reads all segments, without changing them.
pub(super) fn recover(
    dir: &Path,
    owner: Owner,
    acknowledged: &AcknowledgedFile,
) -> Result<Recovered, OpenError> {
    let mut obsolete = list_segments(dir).map_err(OpenError::io(dir))?;
    let mut first = obsolete.last().copied().unwrap_or(0);
    while first > 0 && obsolete.contains(&(first - 1)) {
        first -= 1;
    }
    let mut index = Index::default();
    let mut segments: Vec<(Segment, u64)> = Vec::new();
    for number in obsolete.split_off(&first) {
        let segment = Segment::open(dir, number, owner)?;
        if let Some((previous, end)) = segments.last()
            && *end != segment.header.previous_end
        {
            let cause = format!("the frame at byte {end} is missing or invalid");
            return Err(OpenError::corrupt(&previous.path, cause));
        }
        let end = replay(&segment, &mut index).map_err(OpenError::io(&segment.path))?;
        segments.push((segment, end));
    }
    if first > index.first_segment {
        let cause = format!("segment {} is missing", first - 1);
        return Err(OpenError::corrupt(dir, cause));
    }
    let end = segments.last().map(|(segment, end)| FramePosition {
        segment: segment.header.number,
        offset: *end,
    });
    if let Some(expected) = acknowledged.read().filter(|expected| Some(*expected) > end) {
        let FramePosition { segment, offset } = expected;
        let cause = format!(
            "acknowledged writes before byte {offset} of segment {segment} are missing or invalid"
        );
        return Err(OpenError::corrupt(dir, cause));
    }
    if let Some((last, end)) = segments.last()
        && has_frame_after(last, *end).map_err(OpenError::io(&last.path))?
    {
        let cause = format!("the frame at byte {end} is invalid, and is not the last one");
        return Err(OpenError::corrupt(&last.path, cause));
    }
    let replayed = segments.extract_if(.., |(segment, _)| {
        segment.header.number < index.first_segment
    });
    obsolete.extend(replayed.map(|(segment, _)| segment.header.number));
    Ok(Recovered {
        index,
        segments,
        obsolete,
    })
}

/// Reports whether a frame begins after an offset. It was written only after the frame at the offset was durable.
fn has_frame_after(segment: &Segment, offset: u64) -> io::Result<bool> {
    let mut buffer = AlignedBuffer::default();
    for later in (offset..segment.file_bytes()?).step_by(BLOCK_BYTES).skip(1) {
        if segment.read_frame_header(later, &mut buffer)?.is_some() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Applies the valid frames at the start of a segment. Returns their end.
fn replay(segment: &Segment, index: &mut Index) -> io::Result<u64> {
    let mut buffer = AlignedBuffer::default();
    let mut frame = FramePosition {
        segment: segment.header.number,
        offset: Segment::START,
    };
    while let Some(body) = segment.read_frame(frame.offset, &mut buffer)? {
        index.replay(frame, body)?;
        frame.offset += frame_bytes(body.len());
    }
    Ok(frame.offset)
}
