//! Store options, and the configuration of the storage engine.

use pyralog_io::memory::memory_limit;
use pyralog_primitives::ByteCount;
use rocksdb::{
    BlockBasedOptions, Cache, DBCompressionType, DBRecoveryMode, InfoLogger, LogLevel,
    Options as RocksOptions,
};

use crate::family::{AccessPattern, Family};

const MIB: usize = 1024 * 1024;

/// Options that an operator can set.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Size of the block cache. Too low: every account that a block touches is read from
    /// disk. A size up to the default shrinks to a sixteenth of the memory of the process.
    pub cache: ByteCount,
    /// Free disk space below which the store reports that space is low. The default
    /// covers a full write-ahead log, all memtables, and a compaction of the largest
    /// files with its inputs, twice: the data that is still written after transaction
    /// submission stops.
    pub reserve: ByteCount,
    /// Enables the event index, which makes blocks searchable by their events. Costs
    /// about as much as all other writes of a block of transfers.
    pub index_events: bool,
    /// Maximum number of files that the store may keep open; `None`: only the limit of
    /// the system applies. Too low: files are reopened for each read. Higher than the
    /// system allows: the store stops when it cannot open a file.
    pub open_file_count_max: Option<usize>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            cache: ByteCount::new(256 * 1024 * 1024),
            reserve: ByteCount::new(1024 * 1024 * 1024),
            index_events: true,
            open_file_count_max: None,
        }
    }
}

/// Maximum size of the write-ahead log. Too low: memtables are often flushed to small
/// files. Too high: a restart after a crash replays for longer.
const WAL_BYTES_MAX: u64 = 128 * 1024 * 1024;
/// Maximum size of all memtables together; further writes wait for the disk.
const MEMTABLES_BYTES_MAX: usize = 256 * MIB;
/// Minimum ratio of the memory of the process to the memtables, and to a block cache of the default size. Too low: a
/// node with two stores exceeds the limit of a small container. Too high: more reads and flushes.
const MEMORY_RATIO_MIN: usize = 16;
/// Size of a small memtable. Too low: more files and compactions. Too high: inserts miss the CPU cache,
/// and the families are flushed together, which delays blocks.
const SMALL_MEMTABLE_BYTES: usize = 8 * MIB;
/// Maximum size of an info log file of the engine.
const INFO_LOG_BYTES_MAX: usize = 4 * MIB;
const INFO_LOG_COUNT_MAX: usize = 4;
/// Number of open files reserved for files other than tables: the write-ahead log, the
/// manifest, the info log, directories, and compaction output. Too low: more files are
/// open than allowed. Too high: tables are reopened more often.
const NON_TABLE_FILE_COUNT: usize = 32;
/// Target size of a table file. Too low: files accumulate. Too high: a compaction takes
/// long.
const TABLE_FILE_BYTES: u64 = 64 * 1024 * 1024;
/// Bits per key of the Bloom filters: about one percent false positives.
const BLOOM_BITS_PER_KEY: f64 = 10.0;

/// Returns the options of the database.
pub(crate) fn database_options(shared: &SharedOptions) -> RocksOptions {
    // Do not preallocate files; a log would reserve 70 MiB.
    // Write a new manifest with each change of the files: it contains their first and last keys, and
    // those of erased rows must not stay.
    let mut options = RocksOptions::default()
        .get_options_from_string(
            "allow_fallocate=false;max_manifest_file_size=1;max_manifest_space_amp_pct=0",
        )
        .expect("the engine that is linked knows this option");
    options.set_paranoid_checks(true);
    // Replay a torn log up to the tear. `recovery` ensures that only unacknowledged
    // writes come after it.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // The manifest records which logs must exist.
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_db_write_buffer_size(MEMTABLES_BYTES_MAX.min(memory_limit() / MEMORY_RATIO_MIN));
    // Other messages contain keys, which may be personal data.
    options.set_log_level(LogLevel::Warn);
    options.set_max_log_file_size(INFO_LOG_BYTES_MAX);
    options.set_keep_log_file_num(INFO_LOG_COUNT_MAX);
    options.set_stats_dump_period_sec(0);
    options.set_stats_persist_period_sec(0);
    options.set_max_background_jobs(2);
    // With more threads, the engine starts them for each family, even for few files.
    options.set_max_file_opening_threads(1);
    // Write dirty pages continuously, not in one burst that would delay a commit.
    options.set_bytes_per_sync(1024 * 1024);
    options.set_max_open_files(shared.table_count_max);
    options
}

/// Returns the options for opening read-only, without writing any file, not even an info
/// log.
pub(crate) fn read_only_options(shared: &SharedOptions) -> RocksOptions {
    let mut options = database_options(shared);
    options.set_info_logger(InfoLogger::new_callback_logger(LogLevel::Fatal, |_, _| {}));
    options
}

/// Returns the options of one family.
pub(crate) fn family_options(family: Family, cache: &Cache) -> RocksOptions {
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_cache_index_and_filter_blocks(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    table.set_format_version(6);
    // Without the delay, the engine rewrites a new bottommost file as soon as a snapshot is released.
    let mut options = RocksOptions::default()
        .get_options_from_string("bottommost_file_compaction_delay=3600")
        .expect("the engine that is linked knows this option");
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_bottommost_compression_type(DBCompressionType::Zstd);
    options.set_target_file_size_base(TABLE_FILE_BYTES);
    options.set_level_compaction_dynamic_level_bytes(true);
    match family.access() {
        AccessPattern::PointReads => {
            table.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
            options.set_memtable_whole_key_filtering(true);
            options.set_memtable_prefix_bloom_ratio(0.02);
            options.set_write_buffer_size(64 * MIB);
        }
        AccessPattern::RangeScans => options.set_write_buffer_size(64 * MIB),
        AccessPattern::LargeRows => {
            table.set_block_size(16 * 1024);
            options.set_write_buffer_size(32 * MIB);
        }
    }
    if family.has_small_memtables {
        options.set_write_buffer_size(SMALL_MEMTABLE_BYTES);
        // Twice the defaults, because memtables and their files are small.
        options.set_max_write_buffer_number(4);
        options.set_level_zero_file_num_compaction_trigger(8);
        options.set_level_zero_slowdown_writes_trigger(40);
        options.set_level_zero_stop_writes_trigger(72);
    }
    options.set_block_based_table_factory(&table);
    options
}

/// Settings that all families share.
pub(crate) struct SharedOptions {
    pub(crate) cache: Cache,
    /// Maximum number of open tables, as the engine expects it: −1 means unlimited.
    table_count_max: i32,
}

impl SharedOptions {
    pub(crate) fn of(options: &Options) -> Self {
        let mut bytes = usize::try_from(options.cache.get()).unwrap_or(usize::MAX);
        if options.cache <= Options::default().cache {
            bytes = bytes.min(memory_limit() / MEMORY_RATIO_MIN);
        }
        Self {
            cache: Cache::new_hyper_clock_cache(bytes, 0),
            table_count_max: options.table_count_max(),
        }
    }

    /// Creates settings for a second, temporary instance next to the open database.
    pub(crate) fn with_cache_bytes(options: &Options, cache_bytes: usize) -> Self {
        Self {
            cache: Cache::new_lru_cache(cache_bytes),
            table_count_max: options.table_count_max(),
        }
    }
}

impl Options {
    fn table_count_max(&self) -> i32 {
        const UNLIMITED: i32 = -1;
        self.open_file_count_max.map_or(UNLIMITED, |count| {
            let tables = count.saturating_sub(NON_TABLE_FILE_COUNT).max(1);
            i32::try_from(tables).unwrap_or(i32::MAX)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table_count_max(open_file_count_max: Option<usize>) -> i32 {
        let options = Options {
            open_file_count_max,
            ..Options::default()
        };
        options.table_count_max()
    }

    #[test]
    fn non_table_files_are_subtracted_from_the_open_file_limit() {
        assert_eq!(table_count_max(Some(96)), 64);
        assert_eq!(table_count_max(Some(0)), 1);
        assert_eq!(table_count_max(Some(usize::MAX)), i32::MAX);
        assert_eq!(table_count_max(None), -1);
    }
}
