//! Logs in append-only [segment files](super::segment), with an [index](super::index) in memory.
//!
//! All groups append to the last segment, the *active* one. Garbage collection deletes the oldest segments, after it has
//! copied their live entries and the states of all groups to the active one.
//!
//! Invariants:
//! - the index contains only what is durable;
//! - segments become obsolete oldest first, so a record that deletes entries outlives them;
//! - no byte of a segment is written twice: after a restart, a new segment is active.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use borsh::BorshSerialize as _;
use pyralog_io::file::sync_dir;
use pyralog_io::lock::{LockError, LockFile};

use super::error::OpenError;
use super::index::{FramePosition, Index, Location, Record};
use super::recovery::{AcknowledgedFile, Recovered, check_format, recover};
use super::segment::{AlignedBuffer, Header, Owner, Segment, file_name, frame_bytes};
use super::{GcMode, GroupState, LogDisk, Write};
use crate::format::LogPosition;
use crate::types::{Entry, GroupId, LogId};

/// Length at which the next segment begins. Too low: many files, and syncs of the directory. Too high: deleted
/// entries take space for long.
pub(super) const SEGMENT_BYTES: u64 = 32 * 1024 * 1024;
/// Length of the entries in a frame, except for a single longer one. Too low: many syncs. Too high: reading an entry takes
/// long, because its whole frame is verified.
const FRAME_BYTES: usize = 1024 * 1024;
/// Size of the write buffer that is kept between writes. Too low: page faults. Too high: idle memory.
const BUFFER_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Directory of logs.
pub(super) struct Disk {
    dir: PathBuf,
    segment_bytes: u64,
    /// Held during garbage collection. Locked before `active`.
    gc_lock: Mutex<()>,
    /// Held during a write. Locked before `content`.
    active: Mutex<ActiveSegment>,
    /// Never held during IO.
    content: Mutex<Content>,
    _lock: LockFile,
}

/// Segment that is appended to.
struct ActiveSegment {
    segment: Arc<Segment>,
    end: u64,
    buffer: AlignedBuffer,
    acknowledged: AcknowledgedFile,
    /// Cause of the first failed write. No later write is attempted.
    failure: Option<String>,
}

struct Content {
    index: Index,
    segments: BTreeMap<u64, Arc<Segment>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Disk {
    /// Opens the logs in a directory, or creates it.
    pub(super) fn open(dir: &Path, owner: Owner, segment_bytes: u64) -> Result<Self, OpenError> {
        check_format(dir)?;
        let created = fs::create_dir_all(dir).and_then(|()| sync_dir(&dir.join("..")));
        created.map_err(OpenError::io(dir))?;
        let lock = LockFile::acquire(&dir.join("LOCK")).map_err(|error| match error {
            LockError::InUse(_) => OpenError::InUse(dir.to_owned()),
            LockError::Io { source, .. } => OpenError::io(dir)(source),
        })?;
        let acknowledged = AcknowledgedFile::open(dir).map_err(OpenError::io(dir))?;
        let recovered = recover(dir, owner, &acknowledged)?;
        let active = create_active_segment(dir, owner, &recovered).map_err(OpenError::io(dir))?;
        let active = Arc::new(active);
        let segments = recovered.segments.into_iter();
        let segments = segments.map(|(segment, _)| Arc::new(segment));
        let segments = segments.chain([Arc::clone(&active)]);
        Ok(Self {
            dir: dir.to_owned(),
            segment_bytes,
            gc_lock: Mutex::default(),
            content: Mutex::new(Content {
                index: recovered.index,
                segments: segments
                    .map(|segment| (segment.header.number, segment))
                    .collect(),
            }),
            active: Mutex::new(ActiveSegment {
                segment: active,
                end: Segment::START,
                buffer: AlignedBuffer::default(),
                acknowledged,
                failure: None,
            }),
            _lock: lock,
        })
    }

    /// Runs a write. After a failure, the system may have dropped unsynced data, so all later writes fail.
    fn write_or_poison(
        active: &mut ActiveSegment,
        write: impl FnOnce(&mut ActiveSegment) -> io::Result<()>,
    ) -> io::Result<()> {
        if let Some(cause) = &active.failure {
            return Err(io::Error::other(cause.clone()));
        }
        write(active).inspect_err(|error| active.failure = Some(error.to_string()))
    }

    /// Begins the next segment.
    fn rotate(&self, active: &mut ActiveSegment) -> io::Result<()> {
        Self::write_or_poison(active, |active| {
            let header = Header {
                number: active.segment.header.number + 1,
                previous_end: active.end,
                ..active.segment.header
            };
            active.segment = Arc::new(Segment::create(&self.dir, header)?);
            active.end = Segment::START;
            let segments = &mut lock(&self.content).segments;
            segments.insert(header.number, Arc::clone(&active.segment));
            Ok(())
        })
    }

    /// Writes records in order, and adds them to the index. A crash can leave a prefix that ends before an entry.
    fn append(&self, active: &mut ActiveSegment, records: &[Record]) -> io::Result<()> {
        let lengths = records.iter().map(borsh::object_length);
        let lengths = lengths.collect::<io::Result<Vec<_>>>()?;
        let (mut start, mut bytes) = (0, 0);
        for (next, record) in records.iter().enumerate() {
            if matches!(record, Record::Entry(..))
                && bytes > 0
                && bytes + lengths[next] > FRAME_BYTES
            {
                self.append_frame(active, &records[start..next], &lengths[start..next])?;
                (start, bytes) = (next, 0);
            }
            bytes += lengths[next];
        }
        self.append_frame(active, &records[start..], &lengths[start..])
    }

    /// Writes records with these encoded lengths in one frame.
    fn append_frame(
        &self,
        active: &mut ActiveSegment,
        records: &[Record],
        lengths: &[usize],
    ) -> io::Result<()> {
        if active.end >= self.segment_bytes {
            self.rotate(active)?;
        }
        Self::write_or_poison(active, |active| {
            if records.is_empty() {
                return Ok(());
            }
            let body_bytes = lengths.iter().sum();
            let frame = FramePosition {
                segment: active.segment.header.number,
                offset: active.end,
            };
            (active.segment).write_frame(
                frame.offset,
                &mut active.buffer,
                body_bytes,
                |mut body| (records.iter()).try_for_each(|record| record.serialize(&mut body)),
            )?;
            active.buffer.free_above(BUFFER_BYTES_MAX);
            active.end += frame_bytes(body_bytes);
            let offset = active.end;
            active
                .acknowledged
                .write(FramePosition { offset, ..frame })?;
            let records = records.iter().zip(lengths.iter().copied());
            lock(&self.content).index.apply(frame, records);
            Ok(())
        })
    }

    /// Deletes the segments before `first`. It rewrites one at a time, so that it needs little free space.
    fn delete_before(&self, first: u64) -> io::Result<()> {
        let content = lock(&self.content);
        let oldest = content.index.first_segment;
        let locations = content.index.locations();
        let mut live: Vec<_> = locations
            .filter(|(.., location)| location.frame.segment < first)
            .collect();
        drop(content);
        live.sort_by_key(|(.., location)| location.frame);
        let mut live = live.as_slice();
        for number in oldest..first {
            let (own, later) = live
                .split_at(live.partition_point(|(.., location)| location.frame.segment == number));
            self.rewrite(own)?;
            self.set_first_segment(number + 1)?;
            self.delete_segment(number)?;
            live = later;
        }
        Ok(())
    }

    /// Copies entries to the active segment, unless they were deleted or replaced meanwhile.
    fn rewrite(&self, entries: &[(GroupId, u64, Location)]) -> io::Result<()> {
        let segments = lock(&self.content).segments.clone();
        let mut rest = entries;
        while !rest.is_empty() {
            let count = count_until_bytes(rest.iter().map(|(.., location)| location), FRAME_BYTES);
            let (copied, later) = rest.split_at(count);
            let records = read_records(&segments, copied.iter().map(|(.., location)| *location))?;
            let mut active = lock(&self.active);
            let content = lock(&self.content);
            let unchanged = copied
                .iter()
                .zip(records)
                .filter(|((id, index, location), _)| {
                    let group = content.index.groups.get(id);
                    group.and_then(|group| group.entries.get(index)) == Some(location)
                });
            let records: Vec<_> = unchanged.map(|(_, record)| record).collect();
            drop(content);
            self.append(&mut active, &records)?;
            rest = later;
        }
        Ok(())
    }

    /// Copies the states of all groups to the active segment, and declares the segments before `first` obsolete.
    fn set_first_segment(&self, first: u64) -> io::Result<()> {
        let mut active = lock(&self.active);
        let content = lock(&self.content);
        let states = content.index.groups.iter();
        let states = states.map(|(id, group)| Record::state(*id, group.state));
        let records: Vec<_> = states.chain([Record::FirstSegment(first)]).collect();
        drop(content);
        self.append(&mut active, &records)
    }

    fn delete_segment(&self, number: u64) -> io::Result<()> {
        // Closing a deleted file takes long, so it is dropped without the lock.
        let _segment = lock(&self.content).segments.remove(&number);
        fs::remove_file(self.dir.join(file_name(number)))?;
        sync_dir(&self.dir)
    }
}

/// Makes the recovered segments durable, and creates the next one.
fn create_active_segment(dir: &Path, owner: Owner, recovered: &Recovered) -> io::Result<Segment> {
    let mut header = Header {
        owner,
        number: 0,
        previous_end: 0,
    };
    if let Some((last, end)) = recovered.segments.last() {
        // The process may have been killed before it synced its last frame, or the name of the segment.
        last.sync()?;
        sync_dir(dir)?;
        (header.number, header.previous_end) = (last.header.number + 1, *end);
    }
    for number in &recovered.obsolete {
        fs::remove_file(dir.join(file_name(*number)))?;
    }
    Segment::create(dir, header)
}

/// Returns the length of the shortest prefix of entries that has at least `bytes_max` bytes, or the number of all.
fn count_until_bytes<'a>(locations: impl Iterator<Item = &'a Location>, bytes_max: usize) -> usize {
    let mut bytes = 0;
    let within = locations.take_while(|location| {
        let is_taken = bytes < bytes_max;
        bytes += location.bytes;
        is_taken
    });
    within.count()
}

/// Reads records, and verifies their frames.
fn read_records(
    segments: &BTreeMap<u64, Arc<Segment>>,
    locations: impl Iterator<Item = Location>,
) -> io::Result<Vec<Record>> {
    let (mut records, mut buffer) = (Vec::new(), AlignedBuffer::default());
    let mut locations = locations.peekable();
    while let Some(frame) = locations.peek().map(|location| location.frame) {
        let segment = &segments[&frame.segment];
        let body = segment.read_frame(frame.offset, &mut buffer)?;
        let body = body.ok_or_else(|| {
            let cause = format!("the frame at byte {} is invalid", frame.offset);
            io::Error::other(OpenError::corrupt(&segment.path, cause))
        })?;
        while let Some(location) = locations.next_if(|location| location.frame == frame) {
            records.push(borsh::from_slice(
                &body[location.start..][..location.bytes],
            )?);
        }
    }
    Ok(records)
}

impl Content {
    /// Returns the oldest segment to keep. Together, the older segments are at least half garbage, and so is the newest
    /// of them.
    fn gc_horizon(&self) -> u64 {
        let mut live = BTreeMap::<u64, u64>::new();
        for (.., location) in self.index.locations() {
            *live.entry(location.frame.segment).or_default() += location.bytes as u64;
        }
        let (mut first, mut live_bytes, mut bytes) = (self.index.first_segment, 0, 0);
        for (&next, segment) in self.segments.range(first + 1..) {
            // Each header has the length of the previous segment.
            let length = segment.header.previous_end;
            let live_length = live.get(&(next - 1)).copied().unwrap_or(0);
            (live_bytes, bytes) = (live_bytes + live_length, bytes + length);
            if 2 * live_bytes <= bytes && 2 * live_length <= length {
                first = next;
            }
        }
        first
    }
}

impl LogDisk for Disk {
    fn load(&self, group: GroupId) -> io::Result<(GroupState, Option<LogId>)> {
        let content = lock(&self.content);
        let Some(group) = content.index.groups.get(&group) else {
            return Ok((GroupState::default(), None));
        };
        let last = group.entries.last_key_value();
        let last = last.map(|(&index, &Location { term, .. })| LogPosition { term, index });
        Ok((group.state, last.map(LogId::from)))
    }

    fn read(&self, group: GroupId, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<Entry>> {
        let content = lock(&self.content);
        let Some(stored) = content.index.groups.get(&group) else {
            return Ok(Vec::new());
        };
        let locations = stored.entries.range(range).map(|(_, location)| location);
        let count = count_until_bytes(locations.clone(), bytes_max);
        let locations: Vec<_> = locations.take(count).copied().collect();
        // The files stay readable if they are deleted meanwhile.
        let segments = content.segments.clone();
        drop(content);
        let mut entries = Vec::<Entry>::with_capacity(count);
        for record in read_records(&segments, locations.into_iter())? {
            let Record::Entry(_, entry) = record else {
                unreachable!("the index locates entries only");
            };
            let entry = Entry::from(entry);
            let found = entry.log_id.index;
            let expected = entries.last().map_or(found, |last| last.log_id.index + 1);
            if found != expected {
                let cause = format!(
                    "the Raft log of group {group} has a gap: expected index {expected}, found {found}"
                );
                return Err(io::Error::new(io::ErrorKind::InvalidData, cause));
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    fn write(&self, writes: &[(GroupId, Write)]) -> io::Result<()> {
        self.append(&mut lock(&self.active), &Record::from_writes(writes))
    }

    fn collect_garbage(&self, mode: GcMode) -> io::Result<()> {
        let _collecting = lock(&self.gc_lock);
        let first = match mode {
            GcMode::Incremental => lock(&self.content).gc_horizon(),
            GcMode::Full => {
                let mut active = lock(&self.active);
                self.rotate(&mut active)?;
                active.segment.header.number
            }
        };
        self.delete_before(first)
    }
}

#[cfg(test)]
mod tests;
