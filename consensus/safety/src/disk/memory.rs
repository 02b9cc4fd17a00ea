//! An in-memory disk with controlled crashes and faults.
//!
//! Nothing in here is random: the test decides what a crash leaves and what fails, so
//! equal calls give equal disks.

use std::sync::{Arc, Mutex, MutexGuard};

use pyralog_primitives::ByteCount;

use crate::disk::interface::{Disk, DiskError, DiskOperation};

/// File name in error messages.
const FILE: &str = "the in-memory disk";

/// Effect of a power loss on the unsynced bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Crash {
    /// All are lost, and an unsynced truncation is undone.
    Lost,
    /// All are kept.
    Kept,
    /// The first bytes are kept.
    Torn {
        /// Number of bytes kept; capped at the number of unsynced bytes.
        kept: ByteCount,
    },
    /// The first bytes are kept, and zeros follow: the length reached the disk, the bytes
    /// did not.
    Zeroed {
        /// Number of bytes kept.
        kept: ByteCount,
        /// Number of zeros that follow; never beyond the appended length.
        zeros: ByteCount,
    },
    /// The first bytes are kept, and garbage follows.
    Garbled {
        /// Number of bytes kept.
        kept: ByteCount,
        /// Number of garbage bytes that follow; never beyond the appended length.
        garbage: ByteCount,
        /// Seed of the garbage.
        seed: u64,
    },
}

/// A fault of the next operation of a kind. Afterwards the disk is poisoned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The next append fails after writing the first bytes.
    Append {
        /// Number of bytes written; capped at the length of the append.
        written: ByteCount,
    },
    /// The next sync fails, and nothing has become durable.
    Sync,
    /// The next replacement fails.
    Replace {
        /// Set if the new content is in place despite the error.
        is_done: bool,
    },
}

impl Fault {
    const fn operation(self) -> DiskOperation {
        match self {
            Self::Append { .. } => DiskOperation::Appending,
            Self::Sync => DiskOperation::Syncing,
            Self::Replace { .. } => DiskOperation::Replacing,
        }
    }
}

/// Handle to an in-memory disk. Clones share the disk, so it outlives the process that
/// uses it: keep one handle and pass a clone to the process.
#[derive(Clone, Debug, Default)]
pub struct MemoryDisk(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Content of the file as a reader sees it; `None` if it does not exist.
    bytes: Option<Vec<u8>>,
    /// Number of durable bytes at the start of the file.
    durable_length: usize,
    /// Durable bytes removed by an unsynced truncation.
    truncated: Vec<u8>,
    fault: Option<Fault>,
    poisoned: Option<DiskOperation>,
}

impl MemoryDisk {
    /// Creates a disk without a file.
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates a disk with a durable file.
    pub fn with_content(bytes: Vec<u8>) -> Self {
        let state = State {
            durable_length: bytes.len(),
            bytes: Some(bytes),
            ..State::default()
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Returns the content of the file, even if the disk is poisoned.
    pub fn content(&self) -> Option<Vec<u8>> {
        self.state().bytes.clone()
    }

    /// Returns the number of bytes that are not durable yet.
    pub fn unsynced(&self) -> ByteCount {
        let state = self.state();
        let length = state.bytes.as_ref().map_or(0, Vec::len);
        byte_count(length - state.durable_length)
    }

    /// Simulates a power loss. Afterwards the remaining content is durable, and the disk
    /// works again.
    pub fn crash(&self, how: Crash) {
        let mut state = self.state();
        state.crash(how);
        state.fault = None;
        state.poisoned = None;
    }

    /// Simulates a process restart. All bytes remain, but unsynced ones are still not
    /// durable.
    pub fn restart(&self) {
        let mut state = self.state();
        state.fault = None;
        state.poisoned = None;
    }

    /// Makes the next operation of this kind fail.
    pub fn fail_next(&self, fault: Fault) {
        self.state().fault = Some(fault);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0
            .lock()
            .expect("the lock is never poisoned: no thread panics while it copies the state")
    }
}

impl State {
    fn crash(&mut self, how: Crash) {
        let Some(bytes) = &mut self.bytes else {
            return;
        };
        let pending = bytes.len() - self.durable_length;
        let first = |kept: ByteCount| size(kept).min(pending);
        let (kept, rest) = match how {
            Crash::Lost => {
                bytes.truncate(self.durable_length);
                bytes.append(&mut self.truncated);
                self.durable_length = bytes.len();
                return;
            }
            Crash::Kept => (pending, Vec::new()),
            Crash::Torn { kept } => (first(kept), Vec::new()),
            Crash::Zeroed { kept, zeros } => {
                let kept = first(kept);
                (kept, vec![0; size(zeros).min(pending - kept)])
            }
            Crash::Garbled {
                kept,
                garbage: length,
                seed,
            } => {
                let kept = first(kept);
                (kept, garbage(seed, size(length).min(pending - kept)))
            }
        };
        bytes.truncate(self.durable_length + kept);
        bytes.extend(rest);
        self.durable_length = bytes.len();
        self.truncated.clear();
    }

    fn check_not_poisoned(&self) -> Result<(), DiskError> {
        match self.poisoned {
            Some(operation) => Err(DiskError::Poisoned {
                doing: operation,
                file: FILE.to_owned(),
            }),
            None => Ok(()),
        }
    }

    /// Removes and returns the pending fault for this operation.
    fn take_fault(&mut self, doing: DiskOperation) -> Option<Fault> {
        let fault = self.fault.take_if(|fault| fault.operation() == doing)?;
        self.poisoned = Some(doing);
        Some(fault)
    }
}

fn disk_error(doing: DiskOperation, cause: &str) -> DiskError {
    DiskError::Failed {
        doing,
        file: FILE.to_owned(),
        cause: cause.to_owned(),
    }
}

impl Disk for MemoryDisk {
    fn read(&mut self, bytes_max: ByteCount) -> Result<Option<Vec<u8>>, DiskError> {
        let state = self.state();
        state.check_not_poisoned()?;
        let length = state.bytes.as_ref().map_or(0, Vec::len);
        if length > size(bytes_max) {
            return Err(DiskError::TooLarge {
                file: FILE.to_owned(),
                bytes: byte_count(length),
                bytes_max,
            });
        }
        Ok(state.bytes.clone())
    }

    fn append(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        let mut state = self.state();
        state.check_not_poisoned()?;
        let written = match state.take_fault(DiskOperation::Appending) {
            Some(Fault::Append { written }) => Some(size(written).min(bytes.len())),
            _ => None,
        };
        let Some(file) = &mut state.bytes else {
            state.poisoned = Some(DiskOperation::Appending);
            return Err(disk_error(
                DiskOperation::Appending,
                "the file does not exist",
            ));
        };
        file.extend_from_slice(&bytes[..written.unwrap_or(bytes.len())]);
        match written {
            Some(_) => Err(disk_error(DiskOperation::Appending, "injected fault")),
            None => Ok(()),
        }
    }

    fn sync(&mut self) -> Result<(), DiskError> {
        let mut state = self.state();
        state.check_not_poisoned()?;
        if state.take_fault(DiskOperation::Syncing).is_some() {
            return Err(disk_error(DiskOperation::Syncing, "injected fault"));
        }
        state.durable_length = state.bytes.as_ref().map_or(0, Vec::len);
        state.truncated.clear();
        Ok(())
    }

    fn truncate(&mut self, length: ByteCount) -> Result<(), DiskError> {
        let mut state = self.state();
        state.check_not_poisoned()?;
        let State {
            bytes: Some(bytes),
            durable_length: durable,
            truncated: cut,
            ..
        } = &mut *state
        else {
            state.poisoned = Some(DiskOperation::Truncating);
            return Err(disk_error(
                DiskOperation::Truncating,
                "the file does not exist",
            ));
        };
        let length = size(length).min(bytes.len());
        if length < *durable {
            let hidden = bytes[length..*durable].to_vec();
            cut.splice(0..0, hidden);
            *durable = length;
        }
        bytes.truncate(length);
        Ok(())
    }

    fn replace(&mut self, bytes: &[u8]) -> Result<(), DiskError> {
        let mut state = self.state();
        state.check_not_poisoned()?;
        let fault = state.take_fault(DiskOperation::Replacing);
        if fault != Some(Fault::Replace { is_done: false }) {
            state.bytes = Some(bytes.to_vec());
            state.durable_length = bytes.len();
            state.truncated.clear();
        }
        match fault {
            Some(_) => Err(disk_error(DiskOperation::Replacing, "injected fault")),
            None => Ok(()),
        }
    }
}

/// Returns pseudo-random bytes, by `SplitMix64`.
fn garbage(seed: u64, length: usize) -> Vec<u8> {
    let words = (1..).map(|step: u64| {
        let mut word = seed.wrapping_add(step.wrapping_mul(0x9e37_79b9_7f4a_7c15));
        word = (word ^ (word >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ (word >> 31)
    });
    words.flat_map(u64::to_le_bytes).take(length).collect()
}

fn size(count: ByteCount) -> usize {
    usize::try_from(count.get()).unwrap_or(usize::MAX)
}

fn byte_count(length: usize) -> ByteCount {
    ByteCount::new(u64::try_from(length).expect("a length in memory fits 64 bits"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a disk with `synced` durable and `pending` not.
    fn disk(synced: &[u8], pending: &[u8]) -> MemoryDisk {
        let mut disk = MemoryDisk::with_content(synced.to_vec());
        disk.append(pending).unwrap();
        disk
    }

    fn count(bytes: u64) -> ByteCount {
        ByteCount::new(bytes)
    }

    #[test]
    fn crash_affects_only_unsynced_bytes() {
        let kept = count(2);
        for (how, expected) in [
            (Crash::Lost, &b"abc"[..]),
            (Crash::Kept, b"abcdefgh"),
            (Crash::Torn { kept }, b"abcde"),
            (Crash::Torn { kept: count(99) }, b"abcdefgh"),
            (
                Crash::Zeroed {
                    kept,
                    zeros: count(2),
                },
                b"abcde\0\0",
            ),
            (
                Crash::Zeroed {
                    kept,
                    zeros: count(99),
                },
                b"abcde\0\0\0",
            ),
        ] {
            let disk = disk(b"abc", b"defgh");
            assert_eq!(disk.unsynced(), count(5));
            disk.crash(how);
            assert_eq!(disk.content().unwrap(), expected, "{how:?}");
            disk.crash(Crash::Lost);
            assert_eq!(disk.content().unwrap(), expected, "durable since: {how:?}");
        }
    }

    #[test]
    fn garbage_depends_on_the_seed_and_never_exceeds_the_append() {
        let garbled = |seed, garbage| {
            let disk = disk(b"abc", b"defgh");
            let kept = count(1);
            disk.crash(Crash::Garbled {
                kept,
                garbage,
                seed,
            });
            disk.content().unwrap()
        };
        let (one, other) = (garbled(1, count(99)), garbled(2, count(99)));
        assert_eq!(one, garbled(1, count(99)));
        assert_eq!((one.len(), &one[..4]), (8, &b"abcd"[..]));
        assert_ne!(one, other);
        assert_eq!(garbled(1, count(2)), one[..6]);
    }

    #[test]
    fn synced_and_replaced_content_survives_every_crash() {
        let mut disk = disk(b"abc", b"def");
        disk.sync().unwrap();
        disk.crash(Crash::Lost);
        assert_eq!(disk.content().unwrap(), b"abcdef");
        disk.append(b"g").unwrap();
        disk.replace(b"new").unwrap();
        disk.crash(Crash::Lost);
        assert_eq!(disk.content().unwrap(), b"new");
    }

    #[test]
    fn truncation_is_durable_after_a_sync() {
        let mut disk = disk(b"abcdef", b"gh");
        disk.truncate(count(5)).unwrap();
        disk.truncate(count(2)).unwrap();
        disk.append(b"xy").unwrap();
        assert_eq!(disk.content().unwrap(), b"abxy");
        let survivor = disk.clone();
        survivor.crash(Crash::Lost);
        assert_eq!(disk.content().unwrap(), b"abcdef");
        disk.truncate(count(2)).unwrap();
        disk.sync().unwrap();
        survivor.crash(Crash::Lost);
        assert_eq!(disk.content().unwrap(), b"ab");
    }

    #[test]
    fn killed_process_leaves_unsynced_bytes_in_place() {
        let disk = disk(b"abc", b"def");
        disk.restart();
        assert_eq!(disk.content().unwrap(), b"abcdef");
        disk.crash(Crash::Lost);
        assert_eq!(disk.content().unwrap(), b"abc");
    }

    #[test]
    fn poisoned_disk_fails_until_it_is_reopened() {
        let written = count(1);
        for fault in [
            Fault::Append { written },
            Fault::Sync,
            Fault::Replace { is_done: false },
        ] {
            let mut disk = disk(b"abc", b"");
            disk.fail_next(fault);
            let results = [disk.append(b"de"), disk.sync(), disk.replace(b"new")];
            let failures = results.iter().filter(|result| {
                matches!(result, Err(DiskError::Failed { doing, .. }) if *doing == fault.operation())
            });
            assert_eq!(failures.count(), 1, "{results:?}");
            for result in [
                disk.append(b"x"),
                disk.sync(),
                disk.truncate(count(0)),
                disk.replace(b"x"),
                disk.read(count(99)).map(|_| ()),
            ] {
                assert!(matches!(result, Err(DiskError::Poisoned { .. })));
            }
            disk.restart();
            assert_eq!(disk.sync(), Ok(()), "{fault:?}");
        }
    }

    #[test]
    fn failed_replacement_may_have_taken_effect() {
        for (is_done, expected) in [(false, b"old"), (true, b"new")] {
            let mut disk = disk(b"old", b"");
            disk.fail_next(Fault::Replace { is_done });
            disk.replace(b"new").unwrap_err();
            disk.crash(Crash::Lost);
            assert_eq!(disk.content().unwrap(), expected);
        }
    }

    #[test]
    fn missing_file_differs_from_an_empty_one_and_the_size_limit_applies() {
        let mut none = MemoryDisk::new();
        assert_eq!(none.read(count(0)), Ok(None));
        none.replace(b"").unwrap();
        assert_eq!(none.read(count(0)), Ok(Some(Vec::new())));
        none.append(b"abcd").unwrap();
        let error = none.read(count(3)).unwrap_err();
        assert!(error.to_string().contains("has 4 bytes, the limit is 3"));
        assert_eq!(none.read(count(4)), Ok(Some(b"abcd".to_vec())));
        let missing = MemoryDisk::new().append(b"x").unwrap_err();
        assert!(missing.to_string().contains("the file does not exist"));
    }
}
