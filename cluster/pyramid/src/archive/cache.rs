//! Cache of decoded files.
//!
//! Each call of the archiver writes a *run*: files in the order of the keys. A scan alternates between one
//! file of each run. If these did not fit into the cache together, it would read a file for each version.
//! So the cache keeps only a window of a file if its table has many runs.

use std::collections::BTreeMap;

use pyralog_archive::ArchivedVersion;

use super::rows::Stub;

/// Memory for decoded files, unless the process has less than 32 times as much. Too low: scans read files several
/// times. Too high: less memory for queries.
const CACHE_BYTES_MAX: usize = 256 * 1024 * 1024;

/// Windows of files, of which the least recently used ones are dropped.
pub(super) struct FileCache {
    /// Windows by the numbers of their files.
    windows: BTreeMap<u64, Window>,
    bytes: usize,
    bytes_max: usize,
    use_count: u64,
}

/// Adjacent versions of a file.
struct Window {
    /// Position of the first version.
    start: usize,
    versions: Vec<ArchivedVersion>,
    bytes: usize,
    last_use: u64,
}

impl Default for FileCache {
    fn default() -> Self {
        Self {
            windows: BTreeMap::new(),
            bytes: 0,
            bytes_max: CACHE_BYTES_MAX.min(pyralog_io::memory::memory_limit() / 32),
            use_count: 0,
        }
    }
}

fn memory_bytes(versions: &[ArchivedVersion]) -> usize {
    let contents = versions.iter();
    let contents = contents.map(|version| version.salts.len() + version.values.len());
    size_of_val(versions) + contents.sum::<usize>()
}

impl FileCache {
    pub(super) fn get(&mut self, stub: Stub) -> Option<&ArchivedVersion> {
        let window = self.windows.get_mut(&stub.number)?;
        self.use_count += 1;
        window.last_use = self.use_count;
        let offset = (stub.position as usize).checked_sub(window.start)?;
        window.versions.get(offset)
    }

    /// Keeps the window around a stub from all versions of its file, whose table has `run_count` runs.
    /// Returns the version of the stub.
    pub(super) fn insert(
        &mut self,
        stub: Stub,
        file: Vec<ArchivedVersion>,
        run_count: usize,
    ) -> Option<&ArchivedVersion> {
        self.remove(stub.number);
        // Half of the cache, because the windows of a file differ in their sizes.
        let share = self.bytes_max / 2 / run_count.max(1);
        let window_count = memory_bytes(&file).div_ceil(share.max(1));
        let length = file.len().div_ceil(window_count.max(1)).max(1);
        let start = stub.position as usize / length * length;
        let mut versions: Vec<_> = file.into_iter().skip(start).take(length).collect();
        versions.shrink_to_fit();
        let bytes = memory_bytes(&versions);
        while self.bytes + bytes > self.bytes_max
            && let Some((&oldest, _)) = self.windows.iter().min_by_key(|(_, kept)| kept.last_use)
        {
            self.remove(oldest);
        }
        self.bytes += bytes;
        let window = Window {
            start,
            versions,
            bytes,
            last_use: 0,
        };
        self.windows.insert(stub.number, window);
        self.get(stub)
    }

    pub(super) fn remove(&mut self, number: u64) {
        self.bytes -= self.windows.remove(&number).map_or(0, |kept| kept.bytes);
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::{LeafIndex, TimestampMs};
    use pyralog_records::{Operation, TransactionNumber};

    use super::*;

    fn file(number: u64) -> Vec<ArchivedVersion> {
        let version = |position| ArchivedVersion {
            operation: Operation::Update,
            time: TimestampMs::new(0),
            transaction: TransactionNumber::new(number),
            record: LeafIndex::new(position),
            replaced_by: LeafIndex::new(0),
            salts: Vec::new(),
            values: vec![0; 100],
        };
        (0..100).map(version).collect()
    }

    #[test]
    fn scan_of_more_runs_than_fit_reads_each_file_a_few_times() {
        let forward: Vec<u32> = (0..100).collect();
        let backward = forward.iter().rev().copied().collect();
        for positions in [forward, backward] {
            let mut cache = FileCache {
                bytes_max: 10 * memory_bytes(&file(0)),
                ..FileCache::default()
            };
            let mut read_count = 0;
            for position in positions {
                for number in 0..20 {
                    let stub = Stub { number, position };
                    let found = cache.get(stub).cloned().or_else(|| {
                        read_count += 1;
                        cache.insert(stub, file(number), 20).cloned()
                    });
                    assert_eq!(found.as_ref(), file(number).get(position as usize));
                    assert!(cache.bytes <= cache.bytes_max);
                }
            }
            assert_eq!(read_count, 4 * 20);
        }
    }
}
