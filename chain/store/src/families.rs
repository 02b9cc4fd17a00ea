//! Column families of a chain.

use pyralog_kv::AccessPattern::{LargeRows, PointReads, RangeScans};
use pyralog_kv::Family;

/// Blocks by height.
pub const BLOCKS: Family = Family::new("blocks", LargeRows).with_small_memtables();
/// Certificates by block height.
pub const CERTIFICATES: Family = Family::new("certificates", LargeRows).with_small_memtables();
/// Receipts by block height.
pub const RECEIPTS: Family = Family::new("receipts", LargeRows).with_small_memtables();
/// Heights by block id.
pub const BLOCK_IDS: Family = Family::new("block_ids", PointReads).with_small_memtables();
/// Transaction locations by transaction id.
pub const TRANSACTIONS: Family = Family::new("transactions", PointReads).with_small_memtables();
/// Event index: positions of matching transactions by term and height.
pub const EVENTS: Family = Family::new("events", RangeScans).with_small_memtables();
/// Current state values by state key.
pub const STATE: Family = Family::new("state", PointReads).with_small_memtables();
/// State history: the value before a height, by state key and height.
pub const VERSIONS: Family = Family::new("versions", RangeScans).with_small_memtables();
/// Changed state keys by height.
pub const CHANGES: Family = Family::new("changes", LargeRows).with_small_memtables();
/// State roots by height.
pub const ROOTS: Family = Family::new("roots", LargeRows).with_small_memtables();

/// All families of a chain.
pub const ALL: [Family; 11] = [
    BLOCKS,
    CERTIFICATES,
    RECEIPTS,
    BLOCK_IDS,
    TRANSACTIONS,
    EVENTS,
    STATE,
    VERSIONS,
    CHANGES,
    ROOTS,
    Family::META,
];
